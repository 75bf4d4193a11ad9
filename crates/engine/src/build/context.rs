//! Packs the context of a build into a tar stream.
//!
//! A separate thread reads the files, at most a few chunks ahead of the engine. The context is
//! never completely in memory.

use std::fs;
use std::io::{self, Write};
use std::path::{Component, Path, PathBuf};

use tokio::task::JoinHandle;

use super::dockerignore::Ignore;
use crate::archive::{ChunkReceiver, Entry, Packer, Unreadable, in_background, walk_below};
use crate::error::EngineError;
use hoist_compose::model::Build;

/// Name in the context for an inline Dockerfile or one from outside the context. `.dockerignore`
/// lists it too, so that the engine removes the file before the first `COPY`.
const FOREIGN_DOCKERFILE: &str = ".hoist.dockerfile";
pub(super) const IGNORE_FILE: &str = ".dockerignore";
/// The `docker` command sets the same owner. The build cache then does not depend on the user.
const OWNER: (u64, u64) = (0, 0);

/// The files to send, and the name of the Dockerfile among them.
#[derive(Debug)]
pub(super) struct ContextPlan {
    folder: PathBuf,
    ignore: Ignore,
    /// Files that are sent even if `.dockerignore` excludes them, because the engine needs them.
    always: Vec<String>,
    /// Generated files: name and content.
    extra: Vec<(String, Vec<u8>)>,
    pub(super) dockerfile: String,
}

impl ContextPlan {
    /// Reads the ignore file, and the Dockerfile if it is outside the context.
    /// `DOCKERFILE.dockerignore` takes precedence over `.dockerignore`.
    pub(super) fn new(build: &Build) -> Result<ContextPlan, EngineError> {
        let folder = build.context.clone();
        check_folder(&folder)?;
        let path = dockerfile_path(build);
        let foreign = build.dockerfile_inline.clone().map(String::into_bytes);
        let inside = relative(&folder, &path);
        let foreign = match (&inside, foreign) {
            (_, Some(text)) => Some(text),
            (Some(_), None) if build.additional_contexts.is_empty() => {
                // Check the file before the upload, so that the error contains its path.
                fs::metadata(&path).map_err(|source| unreadable(&path, source))?;
                None
            }
            (_, None) => Some(fs::read(&path).map_err(|source| unreadable(&path, source))?),
        };
        let foreign = foreign.map(|text| super::named_contexts::replace(text, &build.additional_contexts));
        let (ignore_text, ignore) = read_ignore(&folder, own_ignore_file(build))?;
        let mut plan = ContextPlan {
            folder,
            ignore,
            always: vec![IGNORE_FILE.to_owned()],
            extra: Vec::new(),
            dockerfile: FOREIGN_DOCKERFILE.to_owned(),
        };
        match (foreign, inside) {
            (Some(text), _) => {
                let mut hidden = format!("{}\n{FOREIGN_DOCKERFILE}\n", ignore_text.trim_end());
                if !plan.folder.join(IGNORE_FILE).exists() {
                    hidden.push_str(IGNORE_FILE);
                    hidden.push('\n');
                }
                plan.extra.push((IGNORE_FILE.to_owned(), hidden.into_bytes()));
                plan.extra.push((FOREIGN_DOCKERFILE.to_owned(), text));
            }
            (None, Some(inside)) => {
                plan.always.push(inside.clone());
                plan.dockerfile = inside;
            }
            (None, None) => {}
        }
        Ok(plan)
    }

    /// Starts to pack the context. The handle returns the error if packing fails. Packing stops
    /// when the receiver is dropped.
    pub(super) fn stream(self) -> (ChunkReceiver, JoinHandle<Result<(), Unreadable>>) {
        in_background(move |writer| self.pack(writer))
    }

    fn pack(&self, writer: impl Write) -> Result<(), Unreadable> {
        let (mut packer, failed) = (Packer::new(writer), Unreadable::at(&self.folder));
        for (name, content) in &self.extra {
            packer.add_bytes(name, content, 0o644, OWNER).map_err(&failed)?;
        }
        self.visit(|entry| packer.add(entry, Some(OWNER)).map(drop))?;
        packer.finish().map(drop).map_err(failed)
    }

    /// Calls `found` for everything that the engine gets from the folder.
    pub(super) fn visit(&self, mut found: impl FnMut(&Entry<'_>) -> io::Result<()>) -> Result<(), Unreadable> {
        walk_below(&self.folder, Path::new(""), &mut |entry| {
            let name = entry.text_name()?;
            if self.extra.iter().any(|(extra, _)| extra == name) {
                return Ok(false);
            }
            if !self.ignore.excludes(name) || self.always.iter().any(|always| always == name) {
                return found(entry).map(|()| true);
            }
            let is_needed = self.always.iter().any(|always| Path::new(always).starts_with(name));
            Ok(is_needed || self.ignore.may_include_again(name))
        })
    }
}

pub(crate) fn unreadable(path: &Path, source: io::Error) -> EngineError {
    EngineError::BuildContext {
        path: path.to_owned(),
        source,
    }
}

/// Returns whether the engine fetches a context itself: a Git repository or an archive.
pub(super) fn is_remote(context: &Path) -> bool {
    let context = context.to_string_lossy();
    ["http://", "https://", "git://", "ssh://", "git@", "github.com/"]
        .iter()
        .any(|prefix| context.starts_with(prefix))
}

/// Returns the metadata of a context, and fails if it is not a folder.
pub(super) fn check_folder(folder: &Path) -> Result<fs::Metadata, EngineError> {
    let metadata = fs::metadata(folder).and_then(|metadata| match metadata.is_dir() {
        true => Ok(metadata),
        false => Err(io::Error::new(io::ErrorKind::NotADirectory, "it is not a folder")),
    });
    metadata.map_err(|source| unreadable(folder, source))
}

fn dockerfile_path(build: &Build) -> PathBuf {
    build.context.join(build.dockerfile.as_deref().unwrap_or("Dockerfile"))
}

/// Returns the Dockerfile; `None` if it is in a remote context.
pub(super) fn read_dockerfile(build: &Build) -> Result<Option<Vec<u8>>, EngineError> {
    let path = dockerfile_path(build);
    match &build.dockerfile_inline {
        Some(text) => Ok(Some(text.clone().into_bytes())),
        None if is_remote(&build.context) => Ok(None),
        None => fs::read(&path).map(Some).map_err(|source| unreadable(&path, source)),
    }
}

/// Returns the path of `DOCKERFILE.dockerignore` in the folder of the Dockerfile, if it exists.
pub(super) fn own_ignore_file(build: &Build) -> Option<PathBuf> {
    let mut path = dockerfile_path(build).into_os_string();
    path.push(IGNORE_FILE);
    Some(PathBuf::from(path)).filter(|path| build.dockerfile_inline.is_none() && path.is_file())
}

/// Returns the text and the patterns of the file `own`, or else of the folder's `.dockerignore`.
pub(super) fn read_ignore(folder: &Path, own: Option<PathBuf>) -> Result<(String, Ignore), EngineError> {
    let path = own.unwrap_or_else(|| folder.join(IGNORE_FILE));
    let text = match fs::read_to_string(&path) {
        Ok(text) => text,
        Err(error) if error.kind() == io::ErrorKind::NotFound => String::new(),
        Err(error) => return Err(unreadable(&path, error)),
    };
    let ignore =
        Ignore::parse(&text).map_err(|reason| unreadable(&path, io::Error::new(io::ErrorKind::InvalidData, reason)))?;
    Ok((text, ignore))
}

/// Returns `path` relative to `folder`; `None` if it is outside. Does not resolve symbolic links.
fn relative(folder: &Path, path: &Path) -> Option<String> {
    let mut parts: Vec<Component<'_>> = Vec::new();
    for component in path.components() {
        match component {
            Component::CurDir => {}
            Component::ParentDir => {
                parts.pop();
            }
            other => parts.push(other),
        }
    }
    let plain: PathBuf = parts.into_iter().collect();
    let inside = plain.strip_prefix(folder).ok()?.to_str()?;
    Some(inside.to_owned())
}

#[cfg(test)]
mod tests {
    use std::io::Read;

    use super::*;

    fn folder(files: &[(&str, &str)]) -> tempfile::TempDir {
        let folder = tempfile::tempdir().unwrap();
        for (name, text) in files {
            let path = folder.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        folder
    }

    fn packed(build: &Build) -> (String, Vec<(String, String)>) {
        let plan = ContextPlan::new(build).unwrap();
        let mut bytes = Vec::new();
        plan.pack(&mut bytes).unwrap();
        let mut archive = tar::Archive::new(bytes.as_slice());
        let entries = archive
            .entries()
            .unwrap()
            .map(|entry| {
                let mut entry = entry.unwrap();
                let name = entry.path().unwrap().to_str().unwrap().to_owned();
                let mut text = String::new();
                entry.read_to_string(&mut text).unwrap();
                (name, text)
            })
            .collect();
        (plan.dockerfile, entries)
    }

    fn names(entries: &[(String, String)]) -> Vec<&str> {
        entries.iter().map(|(name, _)| name.trim_end_matches('/')).collect()
    }

    #[test]
    fn dockerignore_excludes_files_except_the_dockerfile() {
        let folder = folder(&[
            ("Dockerfile", "FROM scratch"),
            (".dockerignore", "*\n!src\nsrc/secret\n!keep/me"),
            ("src/main.rs", "main"),
            ("src/secret", "no"),
            ("keep/me", "yes"),
            ("keep/not", "no"),
        ]);
        let (dockerfile, entries) = packed(&Build {
            context: folder.path().to_owned(),
            ..Build::default()
        });
        assert_eq!(dockerfile, "Dockerfile");
        assert_eq!(
            names(&entries),
            [".dockerignore", "Dockerfile", "keep/me", "src", "src/main.rs"]
        );
    }

    #[test]
    fn dockerfile_outside_the_context_is_hidden_from_copy() {
        let folder = folder(&[("context/file", "x"), ("other/Dockerfile", "FROM other")]);
        let (dockerfile, entries) = packed(&Build {
            context: folder.path().join("context"),
            dockerfile: Some("../other/Dockerfile".into()),
            ..Build::default()
        });
        assert_eq!(names(&entries), [".dockerignore", dockerfile.as_str(), "file"]);
        assert_eq!(entries[1].1, "FROM other");
        assert_eq!(entries[0].1, format!("\n{dockerfile}\n.dockerignore\n"));
    }

    #[test]
    fn inline_dockerfile_replaces_the_file() {
        let folder = folder(&[("Dockerfile", "FROM wrong"), (".dockerignore", "a")]);
        let (dockerfile, entries) = packed(&Build {
            context: folder.path().to_owned(),
            dockerfile_inline: Some("FROM right".into()),
            ..Build::default()
        });
        let text = |name: &str| entries.iter().find(|(entry, _)| entry == name).unwrap().1.clone();
        assert_eq!(text(&dockerfile), "FROM right");
        assert_eq!(text(".dockerignore"), format!("a\n{dockerfile}\n"));
    }

    #[test]
    fn dockerfile_specific_ignore_file_takes_precedence() {
        let folder = folder(&[
            ("docker/Dockerfile", "FROM scratch"),
            ("docker/Dockerfile.dockerignore", "b"),
            (".dockerignore", "a"),
            ("a", ""),
            ("b", ""),
        ]);
        let (dockerfile, entries) = packed(&Build {
            context: folder.path().to_owned(),
            dockerfile: Some("docker/Dockerfile".into()),
            ..Build::default()
        });
        assert_eq!(dockerfile, "docker/Dockerfile");
        assert!(
            names(&entries).contains(&"a") && !names(&entries).contains(&"b"),
            "{entries:?}"
        );
    }

    #[test]
    fn symlinks_are_kept_and_files_are_owned_by_root() {
        let folder = folder(&[("Dockerfile", "FROM scratch")]);
        std::os::unix::fs::symlink("nowhere", folder.path().join("link")).unwrap();
        let plan = ContextPlan::new(&Build {
            context: folder.path().to_owned(),
            ..Build::default()
        })
        .unwrap();
        let mut bytes = Vec::new();
        plan.pack(&mut bytes).unwrap();
        let mut archive = tar::Archive::new(bytes.as_slice());
        let link = archive
            .entries()
            .unwrap()
            .map(Result::unwrap)
            .find(|entry| entry.path().unwrap().ends_with("link"));
        let link = link.unwrap();
        assert_eq!(link.link_name().unwrap().unwrap().to_str(), Some("nowhere"));
        assert_eq!((link.header().uid().unwrap(), link.header().gid().unwrap()), (0, 0));
    }

    #[test]
    fn missing_dockerfile_error_contains_its_path() {
        let folder = folder(&[("file", "x")]);
        let error = ContextPlan::new(&Build {
            context: folder.path().to_owned(),
            ..Build::default()
        })
        .unwrap_err();
        assert!(error.to_string().contains("/Dockerfile"), "{error}");
    }
}
