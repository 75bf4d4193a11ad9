//! Remembers what the steps of a command have started and replaced, for the stages that judge and undo a release.

use std::collections::BTreeMap;
use std::path::PathBuf;

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::state::contents::bind_sources::FileEntry;
use hoist_engine::Excerpt;
use hoist_engine::observation::ObservedTask;

#[derive(Default)]
pub(crate) struct Started {
    /// By service name. `None`: a replica of this version has lived long enough.
    pub replicas: Mutex<BTreeMap<String, Option<NewReplicas>>>,
    /// Such as `` `pre_start[0]` of `web` ``.
    pub hooks: Mutex<Vec<String>>,
    /// What the hosts had before, by the source of a bind mount.
    pub files: Mutex<BTreeMap<PathBuf, Vec<FormerCopy>>>,
}

/// What one host had before the update of a bind mount's source.
pub(crate) struct FormerCopy {
    pub host: String,
    /// The changes that undo the update. `None` deletes a path.
    pub reverse: BTreeMap<PathBuf, Option<FileEntry>>,
    /// The versions of the sources in the host's manifest.
    pub versions: BTreeMap<PathBuf, Option<String>>,
    pub files: Excerpt,
}

/// The replicas of a new version without a healthcheck.
#[derive(Clone)]
pub(crate) struct NewReplicas {
    /// Since when all of them run.
    pub since: Instant,
    /// Empty for containers that Hoist places.
    pub tasks: Vec<ObservedTask>,
    /// They have replaced those of another version.
    pub are_successors: bool,
}

impl NewReplicas {
    pub fn from_now() -> NewReplicas {
        NewReplicas {
            since: Instant::now(),
            tasks: Vec::new(),
            are_successors: false,
        }
    }
}

impl Started {
    pub fn add_replicas(&self, service: &str, new: NewReplicas) {
        self.replicas.lock().insert(service.to_owned(), Some(new));
    }

    pub fn has_lived(&self, service: &str) {
        self.replicas.lock().insert(service.to_owned(), None);
    }

    pub fn add_hook(&self, service: &str, hook: &str) {
        let (mut hooks, name) = (self.hooks.lock(), format!("`{hook}` of `{service}`"));
        if !hooks.contains(&name) {
            hooks.push(name);
        }
    }
}
