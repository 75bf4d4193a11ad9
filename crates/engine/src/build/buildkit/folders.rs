//! Defines the folders that the engine can ask for during a build.

use std::collections::HashMap;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use hoist_compose::model::{Build, NamedContext};
use sha2::{Digest, Sha256};

use crate::build::context::{check_folder, is_remote, own_ignore_file, read_dockerfile, read_ignore};
use crate::build::dockerignore::Ignore;
use crate::build::named_contexts;
use crate::error::EngineError;

/// The names under which the frontend asks for the context and for the folder of the Dockerfile.
const CONTEXT: &str = "context";
pub(super) const DOCKERFILE: &str = "dockerfile";

/// The content of a folder.
pub(super) enum Folder {
    /// A context. Hoist applies its ignore file itself, so that no engine can get those files.
    Disk { root: PathBuf, ignore: Ignore },
    /// Names and contents, sorted by name. The real folder of a Dockerfile can be outside of the
    /// context, so the engine does not get it.
    Memory(Vec<(String, Vec<u8>)>),
}

/// The folders of one build, by the names that the engine uses.
pub(super) struct Folders {
    by_name: HashMap<String, Arc<Folder>>,
    /// Is the same for builds of the same folders. The engine keeps the files under this key, and
    /// asks only for those that have changed.
    pub(super) key: String,
}

impl Folders {
    pub(super) fn of(build: &Build, has_named_contexts: bool) -> Result<Folders, EngineError> {
        let mut by_name = HashMap::new();
        let mut key = Sha256::new();
        let mut add = |name: String, root: &Path, own: Option<PathBuf>| {
            let metadata = check_folder(root)?;
            // Other machines can use the same path on the same engine.
            key.update(root.as_os_str().as_bytes());
            key.update(metadata.ino().to_be_bytes());
            let (text, ignore) = read_ignore(root, own)?;
            let root = root.to_owned();
            by_name.insert(name, Arc::new(Folder::Disk { root, ignore }));
            Ok::<_, EngineError>(text)
        };
        let mut ignored = None;
        if !is_remote(&build.context) {
            ignored = Some(add(CONTEXT.to_owned(), &build.context, own_ignore_file(build))?);
        }
        for (index, context) in build.additional_contexts.values().enumerate() {
            if let NamedContext::Files(root) = context
                && !is_remote(root)
            {
                add(additional(index), root, None)?;
            }
        }
        if let Some(mut text) = read_dockerfile(build)? {
            if !has_named_contexts {
                text = named_contexts::replace(text, &build.additional_contexts);
            }
            let name = dockerfile_name(build);
            let mut files = vec![(name.clone(), text)];
            // Without this file, or with an empty one, the frontend reads that of the context.
            files.extend(ignored.map(|text| (format!("{name}.dockerignore"), format!("{text}\n").into_bytes())));
            by_name.insert(DOCKERFILE.to_owned(), Arc::new(Folder::Memory(files)));
        }
        Ok(Folders {
            by_name,
            key: named_contexts::short_digest(&key.finalize()),
        })
    }

    pub(super) fn get(&self, name: &str) -> Option<Arc<Folder>> {
        self.by_name.get(name).cloned()
    }
}

/// Returns the name of the folder for an entry of `additional_contexts`.
pub(super) fn additional(index: usize) -> String {
    format!("context-{index}")
}

/// Returns the name of the Dockerfile in its folder. It appears in the builder's messages.
pub(super) fn dockerfile_name(build: &Build) -> String {
    let name = build.dockerfile.as_deref().and_then(|path| Path::new(path).file_name());
    name.and_then(OsStr::to_str).unwrap_or("Dockerfile").to_owned()
}
