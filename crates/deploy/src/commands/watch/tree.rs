//! Tracks the files of one watched path.
//!
//! Events of the operating system only indicate which paths to check. A comparison with the last
//! state finds the changes, so temporary files of an atomic save and lost events do no harm.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};

use notify::{Config, EventKindMask, RecommendedWatcher, RecursiveMode, Watcher};
use tokio::sync::mpsc::UnboundedSender;

use hoist_engine::Ignore;
use hoist_engine::local_files::{self, FileKind, FileState, below};

/// A watched file or folder. Names are relative to it, so that of a single file is empty.
pub(super) struct Tree {
    pub root: PathBuf,
    pub files: BTreeMap<PathBuf, FileState>,
    /// The number of the batch in which each file last changed, including deleted files.
    changed: BTreeMap<PathBuf, u64>,
    ignored: Vec<(PathBuf, Ignore)>,
    included: Option<Ignore>,
    events: UnboundedSender<PathBuf>,
    watcher: Option<RecommendedWatcher>,
}

/// The changes that a container has not received.
#[derive(Default)]
pub(super) struct Delta<'a> {
    pub copied: Vec<&'a Path>,
    pub deleted: Vec<&'a Path>,
}

impl Tree {
    /// Starts to watch a path, which need not exist yet.
    pub fn open(
        path: &Path,
        ignored: Vec<(PathBuf, Ignore)>,
        included: Option<Ignore>,
        events: UnboundedSender<PathBuf>,
    ) -> io::Result<Tree> {
        let real = path
            .ancestors()
            .find_map(|above| Some(below(above.canonicalize().ok()?, path.strip_prefix(above).ok()?)));
        let mut tree = Tree {
            root: real.unwrap_or_else(|| path.to_owned()),
            files: BTreeMap::new(),
            changed: BTreeMap::new(),
            ignored,
            included,
            events,
            watcher: None,
        };
        tree.subscribe().map_err(io::Error::other)?;
        tree.files = tree.scan(Path::new(""))?;
        Ok(tree)
    }

    fn subscribe(&mut self) -> notify::Result<()> {
        let (events, root) = (self.events.clone(), self.root.clone());
        let forward = move |event: notify::Result<notify::Event>| {
            let paths = match event {
                Ok(event) if !event.need_rescan() => event.paths,
                _ => vec![root.clone()],
            };
            for path in paths
                .into_iter()
                .filter(|path| path.starts_with(&root) || root.starts_with(path))
            {
                // The receiver ends only with the command.
                let _ = events.send(path);
            }
        };
        let config = Config::default()
            .with_follow_symlinks(false)
            .with_event_kinds(EventKindMask::CORE);
        let mut watcher = RecommendedWatcher::new(forward, config)?;
        // Only a watch on the parent folder detects that the path is created or replaced.
        if let Some(above) = self.root.ancestors().skip(1).find(|above| above.is_dir()) {
            watcher.watch(above, RecursiveMode::NonRecursive)?;
        }
        if self.root.is_dir() {
            watcher.watch(&self.root, RecursiveMode::Recursive)?;
        }
        self.watcher = Some(watcher);
        Ok(())
    }

    fn scan(&self, name: &Path) -> io::Result<BTreeMap<PathBuf, FileState>> {
        let mut found = local_files::scan(&below(&self.root, name), name, &self.ignored)?;
        found.retain(|name, state| match name.as_os_str().is_empty() {
            // The target folder may be a mount point, and has files of the image.
            true => state.kind != FileKind::Folder,
            false => self
                .included
                .as_ref()
                .is_none_or(|patterns| patterns.excludes(&name.to_string_lossy())),
        });
        Ok(found)
    }

    /// Reads the paths of events again, and records their changes under the number of the batch.
    pub fn refresh(&mut self, paths: &BTreeSet<PathBuf>, batch: u64) -> io::Result<()> {
        let mut names: BTreeSet<&Path> = paths
            .iter()
            .filter_map(|path| path.strip_prefix(&self.root).ok())
            .collect();
        let mut outcome = Ok(());
        if paths.iter().any(|path| self.root.starts_with(path)) {
            outcome = self.subscribe().map_err(io::Error::other);
            names.insert(Path::new(""));
        }
        for name in names
            .iter()
            .filter(|name| !name.ancestors().skip(1).any(|above| names.contains(above)))
        {
            outcome = outcome.and(self.compare(name, batch));
        }
        outcome
    }

    fn compare(&mut self, name: &Path, batch: u64) -> io::Result<()> {
        let now = self.scan(name)?;
        let before = self
            .files
            .range(name.to_owned()..)
            .map(|(inner, _)| inner)
            .take_while(|inner| inner.starts_with(name));
        let gone: Vec<PathBuf> = before.filter(|inner| !now.contains_key(*inner)).cloned().collect();
        for inner in gone {
            self.files.remove(&inner);
            self.changed.insert(inner, batch);
        }
        for (inner, state) in now {
            if self.files.insert(inner.clone(), state) != Some(state) {
                self.changed.insert(inner, batch);
            }
        }
        Ok(())
    }

    /// Returns whether anything changed after this batch.
    pub fn changed_since(&self, batch: u64) -> bool {
        self.changed.values().any(|last| *last > batch)
    }

    /// Returns the changes after this batch. `all` adds the unchanged files.
    pub fn delta(&self, batch: u64, all: bool) -> Delta<'_> {
        let is_new = |name: &Path| self.changed.get(name).is_some_and(|last| *last > batch);
        let loses_content =
            |name: &Path| is_new(name) && self.files.get(name).is_none_or(|state| state.kind != FileKind::Folder);
        let mut delta = Delta::default();
        for name in self.changed.keys().filter(|name| is_new(name)) {
            if self.files.contains_key(name) {
                delta.copied.push(name);
            } else if !name.ancestors().skip(1).any(loses_content) {
                delta.deleted.push(name);
            }
        }
        if all {
            delta.copied = self.files.keys().map(PathBuf::as_path).collect();
        }
        delta
    }
}
