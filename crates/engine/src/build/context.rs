//! Packs the context of a build into a tar stream.
//!
//! A separate thread reads the files, at most a few chunks ahead of the engine. The context is
//! never completely in memory.

use std::fs;
use std::io::{self, BufWriter, Read, Write};
use std::path::{Component, Path, PathBuf};

use bytes::Bytes;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;

use super::dockerignore::Ignore;
use crate::error::EngineError;
use hoist_compose::model::Build;

/// Name in the context for an inline Dockerfile or one from outside the context. `.dockerignore`
/// lists it too, so that the engine removes the file before the first `COPY`.
const FOREIGN_DOCKERFILE: &str = ".hoist.dockerfile";
const IGNORE_FILE: &str = ".dockerignore";
pub(crate) const CHUNK: usize = 128 * 1024;
const QUEUE: usize = 8;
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

pub(crate) type ChunkReceiver = mpsc::Receiver<io::Result<Bytes>>;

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
    pub(super) fn stream(self) -> (ChunkReceiver, JoinHandle<Result<(), EngineError>>) {
        in_background(move |writer| self.pack(writer))
    }

    fn pack(&self, writer: impl Write) -> Result<(), EngineError> {
        let mut archive = tar::Builder::new(BufWriter::with_capacity(CHUNK, writer));
        archive.follow_symlinks(false);
        for (name, content) in &self.extra {
            let mut header = tar::Header::new_gnu();
            header.set_size(content.len() as u64);
            header.set_mode(0o644);
            header.set_entry_type(tar::EntryType::Regular);
            archive
                .append_data(&mut header, name, content.as_slice())
                .map_err(|source| unreadable(&self.folder, source))?;
        }
        self.visit(&self.folder, "", &mut |path, name, metadata| {
            append(&mut archive, path, name, metadata, OWNER)
        })?;
        archive
            .into_inner()
            .and_then(|mut writer| writer.flush())
            .map_err(|source| unreadable(&self.folder, source))
    }

    /// Calls `found` with the path, name and metadata of everything that the engine gets from a folder.
    pub(super) fn visit(
        &self,
        folder: &Path,
        below: &str,
        found: &mut dyn FnMut(&Path, &str, &fs::Metadata) -> Result<(), EngineError>,
    ) -> Result<(), EngineError> {
        let mut entries = fs::read_dir(folder)
            .and_then(Iterator::collect::<io::Result<Vec<_>>>)
            .map_err(|source| unreadable(folder, source))?;
        entries.sort_by_key(fs::DirEntry::file_name);
        for entry in entries {
            let path = entry.path();
            let Some(name) = entry.file_name().to_str().map(str::to_owned) else {
                return Err(unreadable(
                    &path,
                    io::Error::new(io::ErrorKind::InvalidData, "its name is not UTF-8"),
                ));
            };
            let name = if below.is_empty() {
                name
            } else {
                format!("{below}/{name}")
            };
            if self.extra.iter().any(|(extra, _)| *extra == name) {
                continue;
            }
            let metadata = fs::symlink_metadata(&path).map_err(|source| unreadable(&path, source))?;
            let wanted = !self.ignore.excludes(&name) || self.always.contains(&name);
            if metadata.is_dir() {
                if wanted {
                    found(&path, &name, &metadata)?;
                }
                let needed = self.always.iter().any(|always| always.starts_with(&format!("{name}/")));
                if wanted || needed || self.ignore.may_include_again(&name) {
                    self.visit(&path, &name, found)?;
                }
            } else if wanted {
                found(&path, &name, &metadata)?;
            }
        }
        Ok(())
    }
}

/// Runs `pack` in a separate thread, and returns the chunks that it writes.
pub(crate) fn in_background(
    pack: impl FnOnce(&mut dyn Write) -> Result<(), EngineError> + Send + 'static,
) -> (ChunkReceiver, JoinHandle<Result<(), EngineError>>) {
    let (sender, receiver) = mpsc::channel(QUEUE);
    let packing = tokio::task::spawn_blocking(move || {
        let failed = sender.clone();
        let outcome = pack(&mut ChunkWriter { sender });
        if let Err(error) = &outcome {
            let _ = failed.blocking_send(Err(io::Error::other(error.to_string())));
        }
        outcome
    });
    (receiver, packing)
}

/// Adds a file, folder or symbolic link with the ids of a user and a group.
pub(crate) fn append(
    archive: &mut tar::Builder<impl Write>,
    path: &Path,
    name: &str,
    metadata: &fs::Metadata,
    (user, group): (u64, u64),
) -> Result<(), EngineError> {
    let wrong = |source| unreadable(path, source);
    let mut header = tar::Header::new_gnu();
    header.set_metadata(metadata);
    header.set_uid(user);
    header.set_gid(group);
    if metadata.is_symlink() {
        header.set_size(0);
        let target = fs::read_link(path).map_err(wrong)?;
        archive.append_link(&mut header, name, target).map_err(wrong)
    } else if metadata.is_dir() {
        header.set_size(0);
        archive.append_data(&mut header, name, io::empty()).map_err(wrong)
    } else if metadata.is_file() {
        let file = fs::File::open(path).map_err(wrong)?;
        let content = ExactLengthReader {
            inner: file.take(metadata.len()),
        };
        archive.append_data(&mut header, name, content).map_err(wrong)
    } else {
        // Skip sockets, pipes and devices, which have no content. The `docker` command skips
        // sockets too.
        Ok(())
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

/// Reads a file of known length, and fails if the file becomes shorter in the meantime. The archive
/// would otherwise be corrupt.
struct ExactLengthReader<R> {
    inner: io::Take<R>,
}

impl<R: Read> Read for ExactLengthReader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.inner.read(buffer)?;
        if count == 0 && !buffer.is_empty() && self.inner.limit() > 0 {
            return Err(io::Error::new(
                io::ErrorKind::UnexpectedEof,
                "it became shorter while it was read",
            ));
        }
        Ok(count)
    }
}

/// Passes chunks to the request, and blocks while the queue is full.
struct ChunkWriter {
    sender: mpsc::Sender<io::Result<Bytes>>,
}

impl Write for ChunkWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.sender
            .blocking_send(Ok(Bytes::copy_from_slice(bytes)))
            .map_err(|_| io::Error::from(io::ErrorKind::BrokenPipe))?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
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
