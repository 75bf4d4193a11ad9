//! Keeps the hosts' copies of the files that services mount from the project folder.
//!
//! Copies change in place, so running containers see the changes. Hoist replaces and deletes only
//! files that are still as it has written them. Where containers could write, it deletes only code.

mod checkout;
pub mod copied_files;
pub(crate) mod former;
mod manifest;
pub mod saved_copy;

use std::collections::BTreeSet;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use futures_util::TryStreamExt;
use futures_util::future::{join_all, try_join_all};

use self::checkout::Checkout;
use self::manifest::{Changes, Manifest, PRIVATE};
use crate::error::StepError;
use crate::state::contents::Contents;
use crate::state::contents::bind_sources::{BindSource, base_folder};
use crate::step_context::StepContext;
use crate::steps::container_files::empty;
use hoist_engine::local_files::{FileKind, FileState, below};
use hoist_engine::observation::ObservedSource;
use hoist_engine::{Engine, EngineError, Engines, HostFolder, Observation};
use hoist_plan::resources::project_files::{PARENTS, TREE, host_folder, on_host, place, shown, split};
use hoist_plan::shell::word;

/// `down` deletes the copies of sources with up to this many `..`.
const PARENT_LEVELS: usize = 8;

fn answering<'a>(engines: &'a Engines, observed: &Observation) -> Vec<&'a Engine> {
    let answers = |engine: &&Engine| observed.unreachable.iter().all(|(host, _)| *host != engine.name);
    engines
        .hosts
        .values()
        .filter(|_| engines.manager.is_some())
        .filter(answers)
        .collect()
}

/// Adds to an observation which hosts have the sources. Changes nothing on them.
pub(crate) async fn observe(
    engines: &Engines,
    project: &str,
    contents: &Contents,
    observed: &mut Observation,
) -> Result<(), EngineError> {
    let engines = answering(engines, observed);
    for (name, source) in &contents.sources {
        let (root, inner) = place(project, name);
        let marker = format!("{root}/{}", manifest::marker(&inner));
        let version = format!("{marker}/{}", manifest::version(source));
        let copy = on_host(project, name);
        let (marked, existing, same) = tokio::try_join!(
            hosts_with(&engines, &marker),
            hosts_with(&engines, &copy),
            hosts_with(&engines, &version)
        )?;
        let (present, current) = (&marked & &existing, &same & &existing);
        let found = ObservedSource {
            digest: source.digest.clone(),
            is_file: source
                .entries
                .get(&inner)
                .is_some_and(|entry| entry.state.kind == FileKind::File),
            present,
            current,
        };
        observed.bind_sources.insert(name.clone(), found);
    }
    Ok(())
}

async fn hosts_with(engines: &[&Engine], path: &str) -> Result<BTreeSet<String>, EngineError> {
    let queries: Vec<_> = engines.iter().map(|engine| engine.has_path(path)).collect();
    let answers = try_join_all(queries).await?;
    Ok(engines
        .iter()
        .zip(answers)
        .filter(|(_, has)| *has)
        .map(|(engine, _)| engine.name.clone())
        .collect())
}

/// Updates the copies of one source on all these hosts at the same time.
pub(crate) async fn update(context: &StepContext, name: &Path, hosts: &[String]) -> Result<(), StepError> {
    let Some(source) = context.contents.sources.get(name) else {
        return Ok(());
    };
    let checkout = &Checkout::of(context, name, source);
    // A host that could not be prepared is reported elsewhere.
    let updates: Vec<_> = hosts
        .iter()
        .filter_map(|host| context.engine(host).ok())
        .map(|engine| with_copy(context, engine, name, source, checkout, async |copy| copy.run().await))
        .collect();
    join_all(updates).await.into_iter().collect()
}

/// Opens the copy of a source on a host for `work`.
async fn with_copy(
    context: &StepContext,
    engine: &Engine,
    name: &Path,
    source: &BindSource,
    checkout: &Checkout,
    work: impl AsyncFnOnce(MirrorUpdate<'_>) -> Result<(), StepError>,
) -> Result<(), StepError> {
    let (root, inner) = place(&context.project.name, name);
    let folder = engine.open_folder(&root, true).await?;
    let update = MirrorUpdate {
        context,
        engine,
        folder: &folder,
        parent: &split(name).0,
        name: &inner,
        source,
        checkout,
    };
    let updated = work(update).await;
    let closed = folder.close().await;
    updated?;
    Ok(closed?)
}

/// The update of one source on one host.
struct MirrorUpdate<'a> {
    context: &'a StepContext,
    engine: &'a Engine,
    folder: &'a HostFolder,
    /// The `..` at the start of the source. All names are relative to that folder.
    parent: &'a Path,
    name: &'a Path,
    source: &'a BindSource,
    checkout: &'a Checkout,
}

impl MirrorUpdate<'_> {
    async fn run(&self) -> Result<(), StepError> {
        let mut manifest = Manifest::read(self.folder).await?;
        if self.source.writable {
            manifest.writable.insert(self.name.to_owned());
        }
        self.link_existing_data(&mut manifest).await?;
        let mut left = Vec::new();
        if !manifest.is_behind_link(self.name) {
            if self.folder.state(&below(TREE, self.name)).await?.is_none() {
                // Someone has deleted the copy to get a new one.
                manifest.entries.retain(|name, _| !name.starts_with(self.name));
            }
            left = manifest.update_origins(self.parent, self.name, self.source, self.checkout);
            let changes = manifest.changes(self.parent, self.name, self.source, self.checkout);
            let withheld = changes
                .keys()
                .filter(|path| self.source.withholds(&self.parent.join(path)));
            let withheld: Vec<PathBuf> = withheld.cloned().collect();
            if !changes.is_empty() {
                self.apply(&mut manifest, changes).await?;
            }
            if let Some(first) = withheld.first() {
                self.context.events.note(format!(
                    "{} has lost its copy of {}, which may hold secrets; a line with `!` in `.hoistignore` keeps it",
                    self.engine.name,
                    self.with_others(first, withheld.len())
                ));
            }
        }
        let path = self.on_host(self.name);
        if !self.engine.has_path(&path).await? {
            self.engine.make_folder(&path).await?;
        }
        manifest
            .versions
            .insert(self.name.to_owned(), Some(manifest::version(self.source)));
        manifest.write(self.folder).await?;
        if let Some(first) = left.first() {
            self.context.events.note(format!(
                "{} keeps {}: this checkout lacks it, but it may be data; it is in `{}`",
                self.engine.name,
                self.with_others(first, left.len()),
                self.on_host(self.name)
            ));
        }
        Ok(())
    }

    /// Names the first of several files.
    fn with_others(&self, first: &Path, count: usize) -> String {
        let first = shown(&below(self.parent, first));
        match count {
            1 => format!("`{first}`"),
            _ => format!("`{first}` (and {} more)", count - 1),
        }
    }

    /// Copies files that are about to be overwritten into a new folder of the host.
    async fn set_aside(&self, names: &[&Path]) -> Result<(), StepError> {
        let Some(first) = names.first() else { return Ok(()) };
        let root = place(&self.context.project.name, self.parent).0;
        let time = jiff::Timestamp::now().strftime("%Y-%m-%dT%H-%M-%SZ");
        let path = format!("{root}/{PRIVATE}/replaced/{time}");
        // An engine reads or writes the files of a container for one call at a time, so this needs a second helper.
        let aside = self.engine.open_folder(&path, true).await?;
        let copying = async {
            for name in names {
                self.context.check_interrupt()?;
                let copy = below(TREE, name);
                if self.folder.state(&copy).await?.is_some() {
                    // The engine creates the parent folders of a file.
                    aside.write(&[empty(name.display().to_string(), 0o600)]).await?;
                    let archive = self.folder.pack(&copy).map_err(io::Error::other);
                    aside.unpack(name.parent().unwrap_or(Path::new("")), archive).await?;
                }
            }
            Ok::<_, StepError>(())
        };
        let copied = copying.await;
        let closed = aside.close().await;
        copied?;
        closed?;
        self.context.events.note(format!(
            "{} may be data of another checkout, so {} keeps its former content in `{path}`",
            self.with_others(first, names.len()),
            self.engine.name
        ));
        Ok(())
    }

    /// Keeps using existing data that the host has at the same absolute path as this machine.
    /// Former versions of Hoist mounted that path, and a copy would hide what containers wrote
    /// there.
    async fn link_existing_data(&self, manifest: &mut Manifest) -> Result<(), EngineError> {
        let original = below(base_folder(&self.context.project.directory, self.parent), self.name);
        let (text, copy) = (original.display().to_string(), below(TREE, self.name));
        if !self.engine.has_path(&text).await? {
            if manifest.linked.contains(self.name) && !self.engine.has_path(&self.on_host(self.name)).await? {
                self.folder.delete(&copy).await?;
                manifest.linked.remove(self.name);
            }
            return Ok(());
        }
        if !manifest.is_behind_link(self.name) && self.folder.state(&copy).await?.is_none() {
            let existing = self.engine.open_folder(&text, false).await?;
            let has_files = existing.has_files(Path::new("")).await;
            existing.close().await?;
            if has_files? || self.source.entries.is_empty() {
                manifest.linked.insert(self.name.to_owned());
                manifest.write(self.folder).await?;
            }
        }
        if manifest.linked.contains(self.name) {
            if self.folder.state(&copy).await?.is_none() {
                // Write an empty file first, so that the engine creates the link's parent folders.
                self.folder.write(&[empty(copy.display().to_string(), 0o600)]).await?;
                self.folder.link(&copy, &original).await?;
            }
            self.context.events.warn_with(
                format!(
                    "`{}` is not copied to {}: containers use the existing `{text}` of that host",
                    shown(&below(self.parent, self.name)),
                    self.engine.name
                ),
                "to use the files of this machine, move that path away on the host",
            );
        }
        Ok(())
    }

    async fn apply(&self, manifest: &mut Manifest, changes: Changes) -> Result<(), StepError> {
        let kept_folders = self.check(manifest, &changes).await?;
        Box::pin(self.set_aside(&manifest.replaced_data(&changes, self.checkout))).await?;
        Box::pin(self.hold_former(manifest, &changes)).await?;
        self.begin(manifest, &changes, &kept_folders).await?;
        let mut files = Vec::new();
        for (name, new) in changes {
            manifest.pending.remove(&name);
            let Some(new) = new else {
                manifest.entries.remove(&name);
                continue;
            };
            // A container may have changed the owner of a folder with data, as databases do.
            let has_data = new.state.kind == FileKind::Folder
                && kept_folders.contains(&name)
                && self.folder.has_files(&below(TREE, &name)).await?;
            let original = below(&self.source.path, name.strip_prefix(self.name).unwrap_or(&name));
            if !has_data {
                files.push((below(TREE, &name), original));
            } else if let Ok(own) = original.metadata() {
                let (host, path) = (&self.engine.name, self.on_host(&name));
                let (mode, user, group) = (new.state.mode, own.uid(), own.gid());
                let script = format!("sudo install -d -o {user} -g {group} -m {mode:o} {}", word(&path));
                let name = shown(&below(self.parent, &name));
                self.context.events.warn_with(
                    format!("`{name}` has files on {host}, so it keeps its owner and mode there"),
                    format!("to change them, run `hoist hosts ssh {host} {}`", word(&script)),
                );
            }
            manifest.entries.insert(name, new);
        }
        Ok(self.folder.send(files).await?)
    }

    /// Marks the changes as begun, and deletes what has no new version.
    async fn begin(
        &self,
        manifest: &mut Manifest,
        changes: &Changes,
        kept_folders: &BTreeSet<PathBuf>,
    ) -> Result<(), StepError> {
        for (source, version) in &mut manifest.versions {
            version.take_if(|_| changes.keys().any(|name| name.starts_with(source)));
        }
        manifest.pending.extend(changes.clone());
        manifest.write(self.folder).await?;
        // In reverse order, the content of a folder is handled before the folder itself.
        for (name, new) in changes.iter().rev() {
            self.context.check_interrupt()?;
            let copy = below(TREE, name);
            let goes_with_parent = name
                .parent()
                .is_some_and(|parent| changes.get(parent) == Some(&None) && !manifest.may_hold_data(parent));
            let stays_folder = new.as_ref().is_some_and(|new| new.state.kind == FileKind::Folder);
            let has_data = !stays_folder && kept_folders.contains(name) && self.folder.has_files(&copy).await?;
            match new {
                Some(_) if has_data => return Err(self.conflict(name)),
                None if !has_data && !goes_with_parent => self.folder.delete(&copy).await?,
                _ => {}
            }
        }
        Ok(())
    }

    /// Fails if a container has written one of the files. Then nothing changes, because a mix of
    /// two versions would ruin a database. Returns the existing folders that may hold data.
    async fn check(&self, manifest: &Manifest, changes: &Changes) -> Result<BTreeSet<PathBuf>, StepError> {
        let names: BTreeSet<&Path> = changes.keys().flat_map(|name| name.ancestors()).collect();
        let mut folders: BTreeSet<PathBuf> = BTreeSet::new();
        for name in names {
            if !manifest.may_hold_data(name) || name.parent().is_some_and(|parent| !folders.contains(parent)) {
                continue;
            }
            match self.folder.state(&below(TREE, name)).await? {
                Some(found) if found.kind == FileKind::Folder => {
                    folders.insert(name.to_owned());
                }
                // A symbolic link in place of a folder is a conflict too: it would redirect the
                // files.
                Some(found) if !is_replaceable(&found, name, manifest, changes) => return Err(self.conflict(name)),
                _ => {}
            }
        }
        Ok(folders)
    }

    fn on_host(&self, name: &Path) -> String {
        on_host(&self.context.project.name, &below(self.parent, name))
    }

    fn conflict(&self, name: &Path) -> StepError {
        StepError::FileConflict {
            name: shown(&below(self.parent, name)),
            host: self.engine.name.clone(),
            on_host: self.on_host(name),
        }
    }
}

fn is_replaceable(found: &FileState, name: &Path, manifest: &Manifest, changes: &Changes) -> bool {
    let Some(new) = changes.get(name) else { return false };
    let known = [
        manifest.entries.get(name),
        manifest.pending.get(name).and_then(Option::as_ref),
        new.as_ref(),
    ];
    // Engines create empty files as mount points.
    found.size == 0 || known.into_iter().flatten().any(|entry| found.is_copy_of(&entry.state))
}

/// Deletes the copies of a project that no longer runs, except those that may hold data. Skips the
/// `deleted` hosts, on which nothing stays.
pub(crate) async fn remove(context: &StepContext, observed: &Observation, deleted: &[&str]) -> Result<(), EngineError> {
    let mut engines = answering(&context.engines, observed);
    engines.retain(|engine| !deleted.contains(&engine.name.as_str()));
    remove_below(context, &engines, Path::new("")).await?;
    let hosts = hosts_with(&engines, &format!("{}/{PARENTS}", host_folder(&context.project.name))).await?;
    engines.retain(|engine| hosts.contains(&engine.name));
    for level in 1..=PARENT_LEVELS {
        remove_below(context, &engines, Path::new(&"../".repeat(level))).await?;
    }
    Ok(())
}

async fn remove_below(context: &StepContext, engines: &[&Engine], parent: &Path) -> Result<(), EngineError> {
    let project = &context.project.name;
    let root = &place(project, parent).0;
    let hosts = hosts_with(engines, &format!("{root}/{PRIVATE}")).await?;
    let removals = hosts.iter().map(|host| async move {
        let folder = context.engine(host)?.open_folder(root, true).await?;
        let kept = remove_unwritten(&folder).await;
        folder.close().await.and(kept)
    });
    let mut kept = BTreeSet::new();
    for removed in join_all(removals).await {
        kept.extend(removed?.into_iter().map(|name| below(parent, name)));
    }
    for name in kept {
        let message = format!(
            "`{}` stays on the hosts in `{}`, because containers could write to it",
            shown(&name),
            on_host(project, &name)
        );
        context.events.note(message);
    }
    Ok(())
}

/// Returns the sources that stay.
async fn remove_unwritten(folder: &HostFolder) -> Result<BTreeSet<PathBuf>, EngineError> {
    let mut manifest = Manifest::read(folder).await?;
    if manifest.writable.is_empty() {
        folder.delete(Path::new(PRIVATE)).await?;
        return Ok(BTreeSet::new());
    }
    let unwritten = manifest.versions.keys().filter(|name| {
        !name
            .ancestors()
            .any(|above| manifest.versions.contains_key(above) && manifest.may_hold_data(above))
    });
    let unwritten: Vec<PathBuf> = unwritten.cloned().collect();
    let stays = |name: &PathBuf| !unwritten.iter().any(|source| name.starts_with(source));
    manifest.versions.retain(|name, _| stays(name));
    manifest.entries.retain(|name, _| stays(name));
    manifest.linked.retain(stays);
    manifest.write(folder).await?;
    for name in &unwritten {
        folder.delete(&below(TREE, name)).await?;
    }
    Ok(manifest.writable)
}
