use super::*;
use hoist_engine::local_files::FileState;

const SITE: &str = "site";

/// What one `up` does to the copy of `./site`.
#[derive(Debug, Default, PartialEq)]
struct Outcome {
    deleted: Vec<PathBuf>,
    set_aside: Vec<PathBuf>,
}

/// Deploys from the checkout `id`. A file is `NAME=CONTENT`, and Git tracks those that end with `.php`.
fn up(manifest: &mut Manifest, id: &str, writable: bool, files: &[&str]) -> Outcome {
    let mut source = BindSource::default();
    for file in files {
        let (name, content) = file.split_once('=').unwrap();
        let entry = FileEntry {
            state: FileState {
                kind: FileKind::File,
                mode: 0o644,
                size: 1,
                modified: (1, 0),
            },
            content: content.to_owned(),
            origin: Origin::Unknown,
        };
        source.entries.insert(Path::new(SITE).join(name), entry);
    }
    let code = source.entries.keys().filter(|name| name.extension().is_some());
    let checkout = Checkout {
        id: id.to_owned(),
        tracked: code.cloned().collect(),
        writable: if writable { vec![SITE.into()] } else { Vec::new() },
    };
    manifest.writable.extend(checkout.writable.clone());
    manifest.update_origins(Path::new(""), Path::new(SITE), &source, &checkout);
    let changes = manifest.changes(Path::new(""), Path::new(SITE), &source, &checkout);
    let replaced = manifest.replaced_data(&changes, &checkout);
    let mut outcome = Outcome {
        set_aside: replaced.into_iter().map(Path::to_owned).collect(),
        ..Outcome::default()
    };
    for (path, new) in changes {
        if let Some(new) = new {
            manifest.entries.insert(path, new);
        } else {
            manifest.entries.remove(&path);
            outcome.deleted.push(path);
        }
    }
    outcome
}

fn in_site(name: &str) -> [PathBuf; 1] {
    [Path::new(SITE).join(name)]
}

#[test]
fn only_code_is_deleted_once_a_mount_was_writable() {
    for (first, then) in [(true, true), (true, false), (false, true)] {
        let mut manifest = Manifest::default();
        up(&mut manifest, "ann", first, &["a.php=1", "b.php=1", "photo=1"]);
        assert_eq!(up(&mut manifest, "ci", then, &["a.php=1"]).deleted, in_site("b.php"));
        assert_eq!(manifest.entries[&in_site("photo")[0]].origin, Origin::Left);
    }
}

#[test]
fn files_that_were_copied_read_only_are_deleted() {
    let mut manifest = Manifest::default();
    up(&mut manifest, "ann", true, &["photo=1"]);
    up(&mut manifest, "ann", false, &["photo=1", "bundle=1"]);
    assert_eq!(up(&mut manifest, "ann", false, &["a.php=1"]).deleted, in_site("bundle"));
}

#[test]
fn manifest_without_origins_keeps_files_until_git_tells() {
    let state = r#"{"state": {"kind": "File", "mode": 420, "size": 1, "modified": [1, 0]}, "content": "1"}"#;
    let stored = format!(
        r#"{{"entries": {{"site/a.php": {state}, "site/b.php": {state}, "site/photo": {state}}}, "pending": {{}},
            "versions": {{"site": "1-rw"}}, "writable": ["site"], "linked": [], "restoring": []}}"#
    );
    let mut manifest: Manifest = serde_json::from_str(&stored).unwrap();
    assert_eq!(up(&mut manifest, "ci", true, &["a.php=1"]), Outcome::default());
    assert_eq!(up(&mut manifest, "ci", true, &["c.php=1"]).deleted, in_site("a.php"));
}

#[test]
fn data_of_another_checkout_is_set_aside() {
    let mut manifest = Manifest::default();
    up(&mut manifest, "ann", true, &["a.php=1", "db=1", "cache/page=1"]);
    let edited = up(&mut manifest, "ann", true, &["a.php=2", "db=2", "cache/page=2"]);
    assert_eq!(edited, Outcome::default());
    let replaced = up(&mut manifest, "bob", true, &["a.php=3", "db=3", "cache/page=3"]);
    assert_eq!(replaced.set_aside, in_site("db"));
}
