//! Decides which services a failed release restores, and which must keep their new version.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::{FailedChange, FailedResult, Revision, running};
use crate::operations::in_service;
use crate::plan_builder::readiness;
use crate::resources::{images, project_files};
use crate::running_service::RunningService;
use crate::{Readiness, databases};
use hoist_compose::jobs::BACKUP;
use hoist_compose::model::{Project, Service};
use hoist_engine::observation::TaskState;
use hoist_engine::{ImageName, Observation, labels};

/// The services whose replicas must start again because their mounted files went back, each with its former
/// [`labels::MOUNTED_FILES`].
pub type Reloads = BTreeMap<String, Option<String>>;

/// What follows a failed release. Its record has it, so that the next command can complete it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Return {
    /// The last revision at that time. A later one ends the return.
    pub after: u64,
    /// The revision to restore. It is an earlier one if other files have deployed to the project since.
    pub to: u64,
    /// The services that get the version of that revision, or are removed if it lacks them.
    pub services: BTreeSet<String>,
    pub staying: BTreeMap<String, Stay>,
}

/// Why a changed service does not go back.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Stay {
    /// Its new image may have converted its data.
    Database,
    /// It runs once, like a hook, and the former migration may not know the present data.
    RunsOnce,
    /// Its file has `failure_action: pause` or `continue`.
    FailureAction,
    /// It is not new, and the revision lacks it.
    #[serde(other)]
    NotInRevision,
}

/// The facts about a release that has failed.
pub struct FailedRelease<'a> {
    pub project: &'a Project,
    /// The services that the command has changed, or was meant to.
    pub involved: &'a BTreeSet<String>,
    pub before: &'a Observation,
    pub after: &'a Observation,
    /// All revisions.
    pub kept: &'a [Revision],
}

/// Returns whether the file of a service asks to leave a failed update as it is.
pub fn keeps_failed_update(service: &Service) -> bool {
    let action = service
        .deploy
        .update
        .as_ref()
        .and_then(|update| update.failure_action.as_deref());
    matches!(action, Some("pause" | "continue"))
}

/// Returns the services that exist only on one side, or with another version or number of replicas.
pub fn differing(revision: &Revision, observed: &Observation) -> BTreeSet<String> {
    let (recorded, now) = (&revision.applied.services, running(observed));
    let differs = |name: &&String| match (recorded.get(*name), now.get(*name)) {
        (Some(then), Some(now)) => !then.is_version_of(now) || then.replicas != now.replicas,
        _ => true,
    };
    recorded.keys().chain(now.keys()).filter(differs).cloned().collect()
}

fn mounted_files<'a>(running: &RunningService<'a>) -> Option<&'a String> {
    let of_container = || Some(&running.first_container()?.labels);
    let all = running.service.map(|found| &found.labels).or_else(of_container)?;
    all.get(labels::MOUNTED_FILES)
}

impl FailedRelease<'_> {
    /// Returns the revision that the release has left. A first deployment has none.
    pub fn former_revision(&self) -> Option<&Revision> {
        let is_of_these_files = |name: &String| {
            name != BACKUP && (self.project.services.contains_key(name) || self.involved.contains(name))
        };
        (self.kept.iter()).rfind(|revision| revision.applied.services.keys().any(is_of_these_files))
    }

    /// Plans the return to [`Self::former_revision`]. `former` is its project.
    pub fn plan_return(&self, revision: &Revision, former: &Project) -> Return {
        let mut services = &differing(revision, self.after) & self.involved;
        // The data does not go back, so new backups continue.
        services.retain(|name| name != BACKUP || revision.applied.services.contains_key(name));
        let mut staying: BTreeMap<String, Stay> = (services.iter())
            .filter_map(|name| Some((name.clone(), self.why_stay(self.project.services.get(name)?, revision)?)))
            .collect();
        // A renamed database has the files of the one that has left.
        if staying.values().any(|stay| *stay == Stay::Database) {
            let has_left = |service: &&Service| {
                services.contains(&service.name) && !self.project.services.contains_key(&service.name)
            };
            let left = former.services.values().filter(has_left);
            let left = left.filter(|service| databases::of(former, service, self.before).is_some());
            staying.extend(left.map(|service| (service.name.clone(), Stay::Database)));
        }
        services.retain(|name| !staying.contains_key(name));
        Return {
            after: self.kept.last().map_or(0, |last| last.number),
            to: revision.number,
            services,
            staying,
        }
    }

    /// Returns a service that mounts a source and keeps running in its new version.
    pub fn needs_new_files<'r>(&self, back: &'r Return, source: &Path) -> Option<&'r String> {
        let running = back.staying.iter().filter(|(_, stay)| **stay != Stay::RunsOnce);
        running.map(|(name, _)| name).find(|name| {
            let service = self.project.services.get(*name);
            service.is_some_and(|service| project_files::mounts(self.project, service, source))
        })
    }

    /// Returns the services whose replicas may have read the new files of these sources at their start. Other replicas
    /// keep running, as they did when the files changed. `touched`: the services that the release had steps for.
    pub fn reloads(&self, back: &Return, former: &Project, sources: &[PathBuf], touched: &BTreeSet<String>) -> Reloads {
        let mut reloads = Reloads::new();
        for (name, service) in &former.services {
            let (then, now) = (
                RunningService::of(self.before, name),
                RunningService::of(self.after, name),
            );
            let has_started = match now.service {
                Some(found) => self.after.tasks.iter().any(|task| {
                    task.service_id == found.id && self.before.tasks.iter().all(|known| known.id != task.id)
                }),
                None => touched.contains(name),
            };
            let label = mounted_files(&then);
            if (has_started || label != mounted_files(&now))
                && sources
                    .iter()
                    .any(|source| project_files::mounts(former, service, source))
                && readiness(former, service) != Readiness::Completed
                && !back.staying.contains_key(name)
            {
                reloads.insert(name.clone(), label.cloned());
            }
        }
        reloads
    }

    fn why_stay(&self, service: &Service, revision: &Revision) -> Option<Stay> {
        let name = &service.name;
        let recorded = revision.applied.services.get(name);
        let is_known = || {
            RunningService::of(self.before, name).exists()
                && self.kept.iter().any(|other| other.applied.services.contains_key(name))
        };
        if self.has_opened_data(service, recorded.and_then(|then| then.image.as_deref())) {
            Some(Stay::Database)
        } else if keeps_failed_update(service) {
            Some(Stay::FailureAction)
        } else if recorded.is_none() {
            is_known().then_some(Stay::NotInRevision)
        } else {
            let runs_once = service.job.is_none() && readiness(self.project, service) == Readiness::Completed;
            runs_once.then_some(Stay::RunsOnce)
        }
    }

    /// Returns whether a database has run on its data with another image than the former one.
    fn has_opened_data(&self, service: &Service, former_image: Option<&str>) -> bool {
        let Some(database) = databases::of(self.project, service, self.before) else {
            return false;
        };
        let now = RunningService::of(self.after, &service.name);
        let has_run = match now.service {
            Some(found) => self.after.tasks.iter().any(|task| {
                task.service_id == found.id
                    && images::image_of(found) == Some(ImageName::parse(&task.image))
                    && task.state >= TaskState::Starting
                    && task.container_id.is_some()
            }),
            None => now.containers.iter().any(|found| found.state != "created"),
        };
        let image = running(self.after)
            .remove(&service.name)
            .and_then(|applied| applied.image);
        has_run && image.as_deref() != former_image && !database.mounts(self.project, service, self.before).is_empty()
    }
}

impl Return {
    /// Returns that of the last failure, unless a revision has followed it. `failed`: the oldest first.
    pub fn pending<'a>(failed: &'a [FailedChange], last: &Revision) -> Option<&'a Return> {
        let change = failed
            .iter()
            .rfind(|change| change.result == FailedResult::Failed && !change.is_plain_rollback())?;
        change.goes_back.as_ref().filter(|pending| pending.after == last.number)
    }

    /// Returns the services that are not back yet. `revision` is the one of [`Self::to`].
    pub fn unfinished(&self, revision: &Revision, observed: &Observation) -> BTreeSet<String> {
        let upgraded = in_service::states(observed);
        let mut services = &differing(revision, observed) & &self.services;
        services.retain(|name| !upgraded.contains_key(name));
        services
    }

    /// Returns a sentence for each service that stays.
    pub fn explain_staying(&self) -> Vec<String> {
        let to = self.to;
        let sentence = |(name, stay): (&String, &Stay)| match stay {
            Stay::Database => format!("`{name}` is not taken back, because a new image has opened its data"),
            Stay::RunsOnce => format!("`{name}` does not run again in its former version"),
            Stay::FailureAction => format!("`{name}` keeps the new version, as its `failure_action` says"),
            Stay::NotInRevision => format!("`{name}` keeps the new version, because revision {to} lacks it"),
        };
        self.staying.iter().map(sentence).collect()
    }
}
