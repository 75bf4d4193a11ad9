//! Turns a revision into what the pipeline needs to run it again.

use std::collections::BTreeSet;

use crate::error::DeployError;
use crate::operator::Operator;
use crate::state::contents::{Contents, in_cluster, withheld};
use crate::state::digest_key;
use hoist_compose::model::{FileObject, FileSource};
use hoist_compose::{Project, Service};
use hoist_engine::jobs::BACKUP;
use hoist_engine::{Engines, ImageName, labels};
use hoist_plan::operations::revision::{self, AppliedService, Digests, ObjectNames, Revision};
use hoist_plan::swarm::runtime::{self, Runtime};
use hoist_plan::swarm::service_changes;
use hoist_plan::{Intent, ObjectKind};

pub(crate) struct Restorable {
    pub project: Project,
    pub contents: Contents,
    pub intent: Intent,
}

impl Restorable {
    /// `all`: the kept revisions. With `dry_run`, the contents are only good for a plan.
    pub async fn of(
        revision: &Revision,
        all: &[Revision],
        project: &Project,
        operator: &Operator,
        engines: &Engines,
        dry_run: bool,
    ) -> Result<Restorable, DeployError> {
        let mut former = super::load(project, revision)?;
        former.disabled.extend(revision.services_of_other_files(all));
        // The data does not go back, so its backups continue as they are.
        if !former.services.contains_key(BACKUP) {
            former.disabled.push(BACKUP.to_owned());
        }
        let mut usable = revision.clone();
        if let Some(manager) = &engines.manager {
            // Verify the configs of the revision, because someone may have replaced one.
            let verified = manager
                .configs(&[&format!("{}={}", labels::PROJECT, project.name)])
                .await?;
            (usable.applied.configs).retain(|_, name| verified.iter().any(|config| config.name == *name));
            recall_contents(&mut former, &usable);
        }
        let read = async |replaced: &[(ObjectKind, String)]| {
            let mut contents = in_cluster::lost(&former, &usable.applied, replaced, engines, dry_run).await?;
            if engines.manager.is_some() {
                super::check_files(&former, project, &contents, &operator.state, revision.number)?;
            }
            if dry_run {
                contents = contents.with_files(&withheld::assuming(&former, Some(revision)))?;
            }
            // The sources of bind mounts are not read, so the hosts keep what they have.
            let contents = contents.with_files(&former)?.with_sources(&former, false)?;
            Ok::<_, DeployError>(contents.with_digests(&digest_key::of_project(&former, operator)?))
        };
        let mut contents = read(&[]).await?;
        // Containers get the files of this machine, unless those have changed and the cluster has the right content.
        let replaced = changed_contents(&former, &contents, revision);
        if engines.manager.is_some() && !replaced.is_empty() {
            contents = read(&replaced).await?;
        }
        for (kind, key) in changed_contents(&former, &contents, revision) {
            let kind = if kind == ObjectKind::Config { "config" } else { "secret" };
            let message = format!("{kind} `{key}` uses its current content: Hoist does not store former contents");
            operator.events.warn(message);
        }
        Ok(Restorable {
            intent: intent_of(&former, revision),
            project: former,
            contents,
        })
    }

    /// Leaves all services but these as they are. `existing`: those that run now.
    pub fn limit_to(&mut self, services: &BTreeSet<String>, existing: impl Iterator<Item = String>) {
        let others = existing.filter(|name| !services.contains(name) && !self.project.services.contains_key(name));
        let others: Vec<String> = others.collect();
        self.project.disabled.retain(|name| !services.contains(name));
        self.project.disabled.extend(others);
        if let Intent::Restore { only, .. } = &mut self.intent {
            only.clone_from(services);
        }
    }
}

/// Returns the intent to run the exact images and numbers of replicas of a revision.
pub(crate) fn intent_of(former: &Project, revision: &Revision) -> Intent {
    let services = &revision.applied.services;
    // Revisions count the containers of global services too, but these cannot be scaled.
    let is_global = |name: &String| former.services.get(name).is_some_and(service_changes::is_global);
    let replicas = |(name, applied): (&String, &AppliedService)| {
        if is_global(name) {
            return None;
        }
        Some((name.clone(), applied.replicas?))
    };
    let image = |(name, applied): (&String, &AppliedService)| {
        let image = applied.image.as_deref()?;
        Some((name.clone(), ImageName::parse(image)))
    };
    Intent::Restore {
        replicas: services.iter().filter_map(replicas).collect(),
        images: services.iter().filter_map(image).collect(),
        only: BTreeSet::new(),
        reloads: [].into(),
    }
}

/// Makes configs and secrets refer to the existing objects in the cluster, which still have the
/// contents of the revision. This works only for those that no container uses, because containers
/// get their contents from files.
fn recall_contents(former: &mut Project, revision: &Revision) {
    let is_placed = |service: &&Service| !matches!(runtime::of(former, service), Ok(Runtime::Service));
    let (mut configs, mut secrets) = (BTreeSet::new(), BTreeSet::new());
    for service in former.services.values().filter(is_placed) {
        configs.extend(service.configs.iter().map(|reference| reference.source.clone()));
        secrets.extend(service.secrets.iter().map(|reference| reference.source.clone()));
    }
    for (all, names, in_containers) in [
        (&mut former.configs, &revision.applied.configs, configs),
        (&mut former.secrets, &revision.applied.secrets, secrets),
    ] {
        for (key, object) in all.iter_mut().filter(|(key, _)| !in_containers.contains(*key)) {
            if let Some(name) = names.get(key) {
                *object = FileObject {
                    name: name.clone(),
                    external: true,
                    source: FileSource::External,
                    labels: object.labels.clone(),
                };
            }
        }
    }
}

/// Returns the names that configs and secrets with these contents have in the cluster.
pub(crate) fn names_of(project: &Project, contents: &Contents) -> (ObjectNames, ObjectNames) {
    let digests = Digests {
        configs: &contents.config_digests,
        secrets: &contents.secret_digests,
    };
    revision::object_names(project, digests)
}

/// Returns the keys of the contents that are not those of the revision.
fn changed_contents(former: &Project, contents: &Contents, revision: &Revision) -> Vec<(ObjectKind, String)> {
    let (configs, secrets) = names_of(former, contents);
    let mut changed = Vec::new();
    for (kind, now, then) in [
        (ObjectKind::Config, configs, &revision.applied.configs),
        (ObjectKind::Secret, secrets, &revision.applied.secrets),
    ] {
        let differing = now
            .into_iter()
            .filter(|(key, name)| then.get(key).is_some_and(|then| then != name));
        changed.extend(differing.map(|(key, _)| (kind, key)));
    }
    changed
}
