//! Reads the files of the project that services mount, as names and digests.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{fs, io};

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::error::DeployError;
use hoist_compose::Project;
use hoist_engine::Ignore;
use hoist_engine::local_files::{self, FileKind, FileState, below};
use hoist_plan::digest;
use hoist_plan::resources::project_files;

/// One version of a file, folder or symbolic link.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileEntry {
    pub state: FileState,
    /// The digest of a file, or the target of a link.
    pub content: String,
    /// Known only for the copy on a host.
    #[serde(default, skip_serializing_if = "Origin::is_unknown")]
    pub origin: Origin,
}

/// Why a host has a copied file. It decides whether the file is code, which Hoist may delete in a writable mount.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Origin {
    /// Git tracked it.
    Git,
    /// No container could write to it, then or since.
    ReadOnly,
    /// The checkout with this digest of its machine and folder had it, but not in Git.
    Checkout(String),
    /// It is no code, and a later checkout lacked it. The host may have the only copy.
    Left,
    #[default]
    Unknown,
}

impl Origin {
    fn is_unknown(&self) -> bool {
        *self == Origin::Unknown
    }

    pub fn is_code(&self) -> bool {
        matches!(self, Origin::Git | Origin::ReadOnly)
    }
}

impl FileEntry {
    /// Returns the properties that must be equal for a copy to be current. Excludes times, which
    /// differ between checkouts.
    pub fn version(&self) -> (FileKind, u32, &str) {
        (self.state.kind, self.state.mode, &self.content)
    }
}

/// The source of a bind mount on this machine.
#[derive(Clone, Default)]
pub struct BindSource {
    /// Absolute, without symbolic links.
    pub path: PathBuf,
    /// By their path in the `base_folder`. Empty if the source is missing or ignored.
    pub entries: BTreeMap<PathBuf, FileEntry>,
    pub ignore: Ignore,
    /// The files with secrets. Hosts lose their copies of those that `ignore` excludes.
    pub private: Ignore,
    /// Whether a container can write to it.
    pub writable: bool,
    /// Keyed digest of `description`.
    pub digest: Option<String>,
}

impl BindSource {
    /// Returns whether a file has secrets and stays out of the mount. `path` is relative to the project folder.
    pub(crate) fn withholds(&self, path: &Path) -> bool {
        let path = path.to_string_lossy();
        self.private.excludes(&path) && self.ignore.excludes(&path)
    }

    /// Returns a text that changes with the content; `None` if there is none.
    pub(super) fn description(&self) -> Option<String> {
        let versions: Vec<_> = self
            .entries
            .iter()
            .map(|(name, entry)| (name, entry.version()))
            .collect();
        (!versions.is_empty()).then(|| digest::canonical(&versions))
    }
}

pub(super) fn of(project: &Project, read: bool) -> Result<BTreeMap<PathBuf, BindSource>, DeployError> {
    let mut all = BTreeMap::new();
    for (name, writable) in project_files::sources(project) {
        let found = if read {
            source(project, &name)
        } else {
            Ok(BindSource::default())
        };
        let found = found.map_err(|error| DeployError::Content {
            kind: "bind mount",
            key: project_files::shown(&name),
            reason: format!("{error}; list the path in `.hoistignore` if the hosts do not need it"),
        })?;
        all.insert(name, BindSource { writable, ..found });
    }
    Ok(all)
}

/// Returns the patterns of a file like `.dockerignore` after `defaults`. The file may be missing.
pub(crate) fn read_patterns(path: &Path, defaults: &str) -> io::Result<Ignore> {
    let text = match fs::read_to_string(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => String::new(),
        other => other.map_err(|error| unreadable(path, error))?,
    };
    let parse = |text: &str| Ignore::parse(text).map_err(|reason| unreadable(path, reason));
    // The first error has the line numbers of the file.
    parse(&text).and_then(|_| parse(&format!("{defaults}\n{}", text.trim_start_matches('\u{feff}'))))
}

/// Returns the patterns of the files that the hosts do not get.
pub(crate) fn ignored(project: &Project) -> io::Result<Ignore> {
    let defaults = format!("**/.git\n{}", private_patterns(project));
    read_patterns(&project.directory.join(".hoistignore"), &defaults)
}

/// Returns a line for each file with secrets. A mount that names such a file asks for it.
fn private_patterns(project: &Project) -> String {
    let line = |path: &Path| Ignore::literal(&path.to_string_lossy());
    let private = (project.private_files.iter()).map(|file| hoist_compose::relative_path(&project.directory, file));
    let mut lines: Vec<String> = private.map(|file| line(&file)).collect();
    lines.push("**/.env".to_owned());
    for source in project_files::sources(project).into_keys() {
        if source.ends_with(".env") || lines.contains(&line(&source)) {
            lines.push(format!("!{}", line(&source)));
        }
    }
    lines.join("\n")
}

fn unreadable(path: &Path, reason: impl std::fmt::Display) -> io::Error {
    io::Error::other(format!("cannot read {}: {reason}", path.display()))
}

/// Returns the folder to which the `..` of `parent` lead. As in the loader, links play no part.
pub(crate) fn base_folder<'a>(project_folder: &'a Path, parent: &Path) -> &'a Path {
    let mut folders = project_folder.ancestors();
    folders.nth(parent.components().count()).unwrap_or(Path::new("/"))
}

fn source(project: &Project, source: &Path) -> io::Result<BindSource> {
    let (project_folder, ignore) = (&project.directory, ignored(project)?);
    let (parent, name) = project_files::split(source);
    let (folder, name) = (base_folder(project_folder, &parent), name.as_path());
    let path = match below(folder, name).canonicalize() {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(BindSource::default()),
        other => other?,
    };
    if !path.starts_with(folder.canonicalize()?) {
        return match ignore.excludes(&source.to_string_lossy()) {
            true => Ok(BindSource::default()),
            false => Err(io::Error::other(format!(
                "a symbolic link leads out of the project, to {}",
                path.display()
            ))),
        };
    }
    let lists = [(parent, ignore)];
    let mut entries = BTreeMap::new();
    for (inner, state) in local_files::scan(&path, name, &lists)? {
        let file = below(&path, inner.strip_prefix(name).unwrap_or(&inner));
        if inner.to_str().is_none() {
            return Err(unreadable(&file, "its name is not UTF-8"));
        }
        let content = content(&file, state.kind).map_err(|error| unreadable(&file, error))?;
        let origin = Origin::Unknown;
        entries.insert(inner, FileEntry { state, content, origin });
    }
    let [(_, ignore)] = lists;
    Ok(BindSource {
        path,
        entries,
        ignore,
        private: Ignore::parse(&private_patterns(project)).map_err(io::Error::other)?,
        ..BindSource::default()
    })
}

fn content(path: &Path, kind: FileKind) -> io::Result<String> {
    Ok(match kind {
        FileKind::Folder => String::new(),
        FileKind::Link => fs::read_link(path)?.display().to_string(),
        FileKind::File => {
            let mut hash = digest_io::IoWrapper(Sha256::new());
            io::copy(&mut fs::File::open(path)?, &mut hash)?;
            digest::hexadecimal(&hash.0.finalize())
        }
    })
}
