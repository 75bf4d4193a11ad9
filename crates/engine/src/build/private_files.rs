//! Finds the secrets that a build would copy from its contexts.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use super::context::{IGNORE_FILE, own_ignore_file, read_dockerfile, read_ignore};
use super::dockerfile::{self, FileCopy};
use super::dockerignore::{Ignore, clean};
use crate::error::EngineError;
use hoist_compose::model::{Build, NamedContext};

/// Paths relative to their context, by the `.dockerignore` that could list them. That file may be missing.
pub type PrivateCopies = BTreeMap<PathBuf, BTreeSet<String>>;

/// Returns which of the `private` files a build would copy, although no `!` in `.dockerignore` asks for them. The `.env`
/// and `.git` of each copied folder count too.
///
/// # Errors
///
/// The Dockerfile or a `.dockerignore` cannot be read.
pub fn private_copies(build: &Build, private: &BTreeSet<PathBuf>) -> Result<PrivateCopies, EngineError> {
    let mut found = PrivateCopies::new();
    let Some(text) = read_dockerfile(build)? else {
        return Ok(found);
    };
    let arguments = (build.args.iter()).filter_map(|(name, value)| Some((name.clone(), value.clone()?)));
    for copy in dockerfile::copies(
        &String::from_utf8_lossy(&text),
        &arguments.collect(),
        build.target.as_deref(),
    ) {
        let (context, ignore_file) = match copy.from.as_ref().map(|name| build.additional_contexts.get(name)) {
            None => (&build.context, own_ignore_file(build)),
            Some(Some(NamedContext::Files(folder))) => (folder, None),
            Some(_) => continue,
        };
        let ignore_file = ignore_file.unwrap_or_else(|| context.join(IGNORE_FILE));
        let mut names = copied(context, &copy, private);
        if names.is_empty() {
            continue;
        }
        let (_, ignore) = read_ignore(context, Some(ignore_file.clone()))?;
        names.retain(|name| !ignore.excludes(&content_of(name)) && !ignore.asks_for(name));
        if !names.is_empty() {
            found.entry(ignore_file).or_default().append(&mut names);
        }
    }
    Ok(found)
}

/// Returns the private paths of a context that the sources of an instruction match.
fn copied(context: &Path, copy: &FileCopy, private: &BTreeSet<PathBuf>) -> BTreeSet<String> {
    let matches = |pattern: &str, name: &str| {
        clean(pattern).is_empty() || Ignore::parse(pattern).is_ok_and(|patterns| patterns.excludes(name))
    };
    let folders = (copy.sources.iter().map(|source| context.join(clean(source)))).chain([context.to_owned()]);
    let usual = folders.flat_map(|folder| [folder.join(".env"), folder.join(".git")]);
    // The `.git` of a work tree or a submodule is only a link, and `.env` can be the folder of a Python environment.
    let usual = usual.filter(|path| path.is_dir() == path.ends_with(".git"));
    let names = usual.chain(private.iter().cloned()).filter_map(|path| {
        // A link is copied as a link, so only the place of its target counts.
        let (path, context) = (path.canonicalize().ok()?, context.canonicalize().ok()?);
        let is_content = path.is_file() || path.ends_with(".git");
        is_content.then_some(path.strip_prefix(context).ok()?.to_str()?.to_owned())
    });
    names
        .filter(|name| copy.sources.iter().any(|source| matches(source, name)))
        .filter(|name| !(copy.excluded.iter()).any(|pattern| matches(&format!("**/{pattern}"), name)))
        .collect()
}

/// Returns a file that stands for a path. `.git/*` leaves out all that matters of that folder.
fn content_of(name: &str) -> String {
    if Path::new(name).ends_with(".git") {
        format!("{name}/config")
    } else {
        name.to_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_files_that_a_needed_stage_copies_count() {
        let folder = tempfile::tempdir().unwrap();
        for name in [".env", ".git/config", "keys/db.txt", "app/.env", "app/main"] {
            let path = folder.path().join(name);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, "").unwrap();
        }
        let private = ["keys/db.txt", "missing.txt"]
            .map(|name| folder.path().join(name))
            .into();
        let all = ".env .git keys/db.txt";
        for (instructions, ignore, expected) in [
            ("COPY . /a", "", all),
            ("ADD --chown=1 [\"./\", \"/a b\"]", "", all),
            ("COPY * /a/", "", all),
            ("COPY . /a", ".env\n.git/*\n**/*.txt", ""),
            ("COPY . /a", ".*\n!.env", "keys/db.txt"),
            ("COPY . /a", "*\n!keys", "keys/db.txt"),
            ("COPY . /a", "!.env\n!.git\n!keys/*", ""),
            ("COPY --exclude=.* . /a", "", "keys/db.txt"),
            ("COPY app/main package*.json /a/", "", ""),
            ("COPY app /a", "", "app/.env"),
            ("ARG FROM=app/main\nCOPY $FROM /a", "", "keys/db.txt"),
            ("COPY <<END /a\nCOPY . /a\nEND", "", ""),
            ("COPY --from=busybox . /a", "", ""),
            ("COPY . /a\nFROM busybox", "", ""),
            ("COPY . /a\nFROM first", "", all),
            ("COPY . /a\nFROM busybox\nCOPY --from=0 /a/app /a", "", all),
            (
                "COPY . /a\nFROM busybox\nRUN --mount=from=first,target=/a true",
                "",
                all,
            ),
        ] {
            std::fs::write(folder.path().join(IGNORE_FILE), ignore).unwrap();
            let build = Build {
                context: folder.path().to_owned(),
                dockerfile_inline: Some(format!("FROM busybox AS first\n{instructions}")),
                args: [("FROM".to_owned(), Some("keys".to_owned()))].into(),
                ..Build::default()
            };
            let names: Vec<String> = private_copies(&build, &private)
                .unwrap()
                .into_values()
                .flatten()
                .collect();
            assert_eq!(names.join(" "), expected, "{instructions} with {ignore:?}");
        }
    }
}
