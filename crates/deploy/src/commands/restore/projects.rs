//! Recreates the configs, secrets and revisions of a saved project, and deploys it.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::Restoring;
use crate::commands::save_file::inventory::{self, NewNames, SavedObject, SavedProject, SavedSource, SavedVolume};
use crate::commands::up::FromFile;
use crate::error::DeployError;
use crate::lock::Lock;
use crate::pipeline::Command;
use crate::state::contents::bind_sources::BindSource;
use crate::state::contents::{Contents, keyed_digest};
use crate::state::known_projects;
use crate::state::revisions::{self, Revisions};
use hoist_compose::Project;
use hoist_engine::error::cause_chain;
use hoist_engine::{labels, observe};
use hoist_plan::data::implicit;
use hoist_plan::operations::revision::Revision;
use hoist_plan::resources::project_files;
use hoist_plan::{Intent, ObjectKind};

/// A saved project with the hosts of the new pool.
pub(super) struct RestoredProject<'a> {
    pub saved: &'a SavedProject,
    pub project: Project,
    pub contents: Contents,
    revisions: Vec<Revision>,
    current: Revision,
}

impl<'a> RestoredProject<'a> {
    pub(super) fn load(saved: &'a SavedProject, volumes: &[SavedVolume], target: &Project) -> Result<Self, String> {
        let moved = |revision: &Revision| {
            let mut moved = revision.clone();
            moved.applied.project = inventory::on_hosts_of(target, &revision.applied.project)?;
            Ok::<_, String>(moved)
        };
        let current = moved(&saved.current)?;
        // In its former folder, the project has the same project files and paths of hosts.
        let base = Project {
            name: saved.name.clone(),
            directory: current.directory.clone().into(),
            files: current.files.iter().map(Into::into).collect(),
            ..target.clone()
        };
        let project = revisions::load(&base, &current).map_err(|error| cause_chain(&error))?;
        let implicit = volumes.iter().filter(|volume| {
            volume.labels.contains_key(labels::IMPLICIT) && volume.labels.get(labels::PROJECT) == Some(&saved.name)
        });
        let keys: Vec<String> = implicit
            .filter_map(|volume| volume.labels.get(labels::VOLUME).cloned())
            .collect();
        let project = Arc::unwrap_or_clone(implicit::with_keys(&Arc::new(project), &keys));
        Ok(RestoredProject {
            contents: contents(saved, &project)?,
            revisions: saved.revisions.iter().map(moved).collect::<Result<_, _>>()?,
            saved,
            project,
            current,
        })
    }

    pub(super) fn intent(&self) -> Intent {
        revisions::restorable::intent_of(&self.project, &self.current)
    }
}

/// Returns all contents of a project from the backup alone.
fn contents(saved: &SavedProject, project: &Project) -> Result<Contents, String> {
    let mut contents = Contents::default();
    let applied = &saved.current.applied;
    for (kind, names) in [
        (ObjectKind::Config, &applied.configs),
        (ObjectKind::Secret, &applied.secrets),
        (ObjectKind::Secret, &saved.certificates),
    ] {
        for (key, name) in names {
            let mut own = saved.objects(kind).iter().filter(|object| !object.external);
            if let Some(object) = own.find(|object| object.name == *name) {
                contents.insert(kind, key, object.content.clone());
            }
        }
    }
    contents.read_pool_files(project).map_err(|error| cause_chain(&error))?;
    if let Some(key) = contents.first_missing(project) {
        return Err(format!("it lacks the content of `{key}` of project `{}`", saved.name));
    }
    for (name, writable) in project_files::sources(project) {
        let copy = saved.files.iter().find(|copy| copy.path == name);
        contents.sources.insert(name, saved_source(copy, writable)?);
    }
    Ok(contents)
}

/// Returns a source with the files that Hoist had copied to the saved host.
pub(super) fn saved_source(copy: Option<&SavedSource>, writable: bool) -> Result<BindSource, String> {
    let entries = copy
        .map(|copy| serde_json::from_value(copy.entries.clone()))
        .transpose();
    Ok(BindSource {
        // No file of this machine can be below this path.
        path: "/dev/null/backup".into(),
        entries: entries.map_err(|error| error.to_string())?.unwrap_or_default(),
        writable,
        ..BindSource::default()
    })
}

impl Restoring<'_> {
    /// Returns whether an earlier run has deployed the project. Adds it to `existing` if the pool has
    /// another project of that name.
    pub(super) async fn is_restored(
        &self,
        restored: &RestoredProject<'_>,
        existing: &mut Vec<String>,
    ) -> Result<bool, DeployError> {
        let name = &restored.saved.name;
        let stored = Revisions::of(name, self.operator, &self.pool.engines).all().await?;
        if stored.iter().any(|revision| revision.command == self.words) {
            return Ok(true);
        }
        // The file with the hosts may have changed since an interrupted run.
        let is_saved = |found: &Revision| {
            let identity = |one: &Revision| (one.number, one.at.clone(), one.machine.clone());
            restored.revisions.iter().any(|own| identity(own) == identity(found))
        };
        let observed = observe(&self.pool.engines, name, &[], None).await?;
        let runs = !observed.services.is_empty() || !observed.containers.is_empty();
        if !stored.iter().all(is_saved) || (runs && stored.len() < restored.revisions.len()) {
            existing.push(format!("project `{name}`"));
        }
        Ok(false)
    }

    /// Creates the configs, secrets and revisions under their new names. `images` has the new
    /// references of images.
    pub(super) async fn store(
        &self,
        restored: &mut RestoredProject<'_>,
        images: &BTreeMap<String, String>,
    ) -> Result<(), DeployError> {
        let saved = restored.saved;
        let mut names = NewNames {
            images: images.clone(),
            ..NewNames::default()
        };
        for (kind, names) in [
            (ObjectKind::Config, &mut names.configs),
            (ObjectKind::Secret, &mut names.secrets),
        ] {
            for object in saved.objects(kind) {
                names.insert(object.name.clone(), self.create(&saved.name, kind, object).await?);
            }
        }
        let store = Revisions::of(&saved.name, self.operator, &self.pool.engines);
        let (stored, failed) = tokio::try_join!(store.all(), store.failed())?;
        for change in saved.failed.iter().filter(|change| !failed.contains(change)) {
            store.add_failed(change).await?;
        }
        for revision in &mut restored.revisions {
            names.apply(&mut revision.applied);
            if !stored.iter().any(|found| found.number == revision.number) {
                store.add(revision).await?;
            }
        }
        names.apply(&mut restored.current.applied);
        Ok(())
    }

    /// Creates a config or secret unless it exists, and returns its name.
    async fn create(&self, project: &str, kind: ObjectKind, object: &SavedObject) -> Result<String, DeployError> {
        let digest = keyed_digest(&self.key, &object.content);
        let (name, mut all) = (object.name_with(&digest), object.labels.clone());
        if object.external {
            let existing = match kind {
                ObjectKind::Config => self.manager.existing_configs(&[&name]).await?,
                ObjectKind::Secret => self.manager.existing_secrets(&[&name]).await?,
            };
            if !existing.is_empty() {
                self.note(format!("external `{name}` exists on this pool, and keeps its content"));
                return Ok(name);
            }
        } else {
            all.extend([
                (labels::PROJECT.to_owned(), project.to_owned()),
                (labels::STACK_NAMESPACE.to_owned(), project.to_owned()),
                (labels::CONTENT_DIGEST.to_owned(), digest),
            ]);
        }
        let created = match kind {
            ObjectKind::Config => self.manager.create_config(&name, &all, &object.content).await,
            ObjectKind::Secret => self.manager.create_secret(&name, &all, &object.content).await,
        };
        match created {
            Err(error) if !error.is_conflict() => Err(error.into()),
            _ => Ok(name),
        }
    }

    pub(super) async fn deploy(&self, restored: RestoredProject<'_>, lock: &Lock) -> Result<(), DeployError> {
        let intent = restored.intent();
        let project = Arc::new(restored.project);
        let command = Command::new(&project, self.operator, Some("restore"), self.words);
        let planner = FromFile {
            intent: &intent,
            contents: Some(&restored.contents),
            words: self.words,
        };
        let deployed = command.change_under(lock, &planner).await;
        // The paths in `x-hosts` start at the folder of the file with the new hosts.
        let known = Project {
            directory: self.target.directory.clone(),
            ..Project::clone(&project)
        };
        deployed.and(known_projects::remember(&self.operator.state, &known))?;
        self.name_images(&project).await?;
        self.mark_as_restored(&project.name).await
    }

    /// Adds a revision of this command if the deployment equals the last saved one and so has added
    /// none. A later run recognizes a complete project by it.
    async fn mark_as_restored(&self, project: &str) -> Result<(), DeployError> {
        let store = Revisions::of(project, self.operator, &self.pool.engines);
        let mut all = store.all().await?;
        let Some(last) = all.last().filter(|last| last.command != self.words) else {
            return Ok(());
        };
        let revision = Revision {
            number: last.number.saturating_add(1),
            at: jiff::Timestamp::now().strftime("%Y-%m-%dT%H:%M:%SZ").to_string(),
            user: self.operator.user.clone(),
            machine: self.operator.machine.clone(),
            command: self.words.to_owned(),
            changed: Vec::new(),
            ..last.clone()
        };
        store.add(&revision).await?;
        all.push(revision);
        store.drop_old(all).await
    }
}
