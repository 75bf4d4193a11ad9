//! Reads the sources, and checks the rules of `docs/internals/architecture.md` that the compiler
//! cannot check.

mod imports;
mod names;
mod rules;
mod samples;
mod tokens;

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

/// The text of Rust files, by their path in the repository.
type Sources = BTreeMap<String, String>;

/// Reads all Rust files below these folders of the repository.
fn read(folders: &[&str]) -> Sources {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut unread: Vec<_> = folders.iter().map(|folder| root.join(folder)).collect();
    let mut sources = Sources::new();
    while let Some(folder) = unread.pop() {
        for entry in fs::read_dir(folder).unwrap().map(Result::unwrap) {
            let path = entry.path();
            if entry.file_type().unwrap().is_dir() {
                unread.push(path);
            } else if path.extension().is_some_and(|extension| extension == "rs") {
                let name = path.strip_prefix(root).unwrap().to_str().unwrap().to_owned();
                sources.insert(name, fs::read_to_string(&path).unwrap());
            }
        }
    }
    assert!(!sources.is_empty(), "no Rust files in {folders:?}");
    sources
}

#[track_caller]
fn assert_none(violations: &[String], advice: &str) {
    assert!(violations.is_empty(), "{advice}:\n{}", violations.join("\n"));
}

#[test]
fn files_of_deploy_have_no_import_cycle() {
    let cycles = rules::cycles(
        &imports::between_files(&without_former_paths("crates/deploy/src")),
        "crates/deploy/src/",
    );
    assert_none(
        &cycles,
        "move what these files share to a file that imports none of them",
    );
}

/// The re-exports that keep released paths lead in any direction.
fn without_former_paths(folder: &str) -> Sources {
    let mut sources = read(&[folder]);
    for text in sources.values_mut() {
        *text = text.replace("// Former paths.\n", "// ");
    }
    sources
}

#[test]
fn folders_of_deploy_import_only_lower_ones() {
    let upward = rules::upward_in_deploy(&imports::between_files(&without_former_paths("crates/deploy/src")));
    assert_none(&upward, "move what the lower folder needs, or the file that needs it");
}

#[test]
fn layers_import_only_lower_layers() {
    let imports = rules::against_layers(&imports::between_files(&without_former_paths("src")));
    assert_none(
        &imports,
        "these imports contradict the layers of docs/internals/architecture.md",
    );
}

#[test]
fn no_sibling_files_differ_only_by_a_plural() {
    let pairs = names::plural_siblings(&read(&["src", "crates", "tests"]));
    assert_none(&pairs, "rename one file of each pair after its content");
}

#[test]
fn no_failed_call_is_dropped_in_silence() {
    let mut sources = read(&["src", "crates/deploy/src", "crates/hosts/src", "crates/controller/src"]);
    sources.retain(|_, text| String::from_iter(text.split_whitespace()).contains(".await.ok()"));
    assert_none(
        &Vec::from_iter(sources.into_keys()),
        "handle the error, or use `logged` in place of `ok`",
    );
}

#[test]
fn only_known_work_does_without_the_lock() {
    let mut sources = read(&["src", "crates/deploy/src"]);
    sources.retain(|_, text| text.contains("Held::WAIVED") || text.contains("execute::execute("));
    let known = [
        // A pool without a leader, which cannot hold a lock.
        "hosts/remove_hosts.rs",
        // Released signatures, whose callers take the lock.
        "hosts/update_hosts.rs",
        "pipeline.rs",
        "pipeline/released.rs",
        "session.rs",
        // The containers and volumes of one backup or restore, under names that no other command uses.
        "session/repository/scratch.rs",
        // The registry for built images, which `build` and `push` need without changing a project.
        "steps/builds.rs",
        // A released signature too.
        "steps/execute.rs",
    ];
    let files = sources.keys().map(|file| file.trim_start_matches("crates/deploy/src/"));
    assert_eq!(Vec::from_iter(files), known, "take a `Held` from the caller");
}

#[test]
fn test_names_have_at_most_60_characters() {
    let names = names::long_test_names(&read(&["src", "crates", "tests"]));
    assert_none(&names, "shorten these names");
}
