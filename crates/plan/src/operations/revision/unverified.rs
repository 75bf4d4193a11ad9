//! Keeps failed changes out of the revisions, and finds the revision before one.

use std::collections::{BTreeMap, BTreeSet};

use super::{Applied, AppliedService, FailedChange, Revision, running};
use crate::problem::{Problem, Severity};
use crate::swarm::replicas::Replicas;
use hoist_base::git::Commit;
use hoist_engine::{Observation, labels};

impl AppliedService {
    /// Returns whether a running service is this one, whatever its number of replicas.
    pub(super) fn is_version_of(&self, running: &AppliedService) -> bool {
        // The same image of a container has a digest only while its name points to it.
        let by_id = |service: &AppliedService| service.image.as_ref().is_some_and(|image| image.starts_with("sha256:"));
        self.has_definition_of(running) && (self.image == running.image || by_id(self) != by_id(running))
    }
}

/// Returns whether the running services are the recorded ones, with as many replicas.
pub fn are_same(recorded: &BTreeMap<String, AppliedService>, running: &BTreeMap<String, AppliedService>) -> bool {
    let is_same = |(name, now): (&String, &AppliedService)| {
        (recorded.get(name)).is_some_and(|then| then.is_version_of(now) && then.replicas == now.replicas)
    };
    recorded.len() == running.len() && running.iter().all(is_same)
}

/// Returns the commit of the newest revision with the versions of these services, or else of the last one.
pub fn commit_of(applied: &Applied, kept: &[Revision]) -> Option<Commit> {
    let has_them = |revision: &&Revision| {
        let recorded = &revision.applied.services;
        (applied.services.iter()).all(|(name, now)| recorded.get(name).is_some_and(|then| then.is_version_of(now)))
    };
    kept.iter().rfind(has_them).or(kept.last())?.commit.clone()
}

/// Returns the services that exist in another version than `last` has.
pub fn unrecorded(observed: &Observation, last: &BTreeMap<String, AppliedService>) -> BTreeSet<String> {
    let differs = |(name, now): &(String, AppliedService)| !last.get(name).is_some_and(|then| then.is_version_of(now));
    running(observed)
        .into_iter()
        .filter(differs)
        .map(|(name, _)| name)
        .collect()
}

/// Does the same as [`unrecorded`], without the upgrades that wait for a decision.
#[doc(hidden)]
pub fn changed_since(last: Option<&Revision>, observed: &Observation) -> Vec<String> {
    let upgraded = crate::operations::in_service::states(observed);
    let all = unrecorded(observed, last.map_or(&BTreeMap::new(), |own| &own.applied.services));
    all.into_iter().filter(|name| !upgraded.contains_key(name)).collect()
}

impl FailedChange {
    /// Returns the problem of the services that it has left behind. Without any, it is a note until the next
    /// revision.
    #[doc(hidden)]
    pub fn problem(&self, services: &[String], last: Option<&Revision>) -> Option<Problem> {
        if services.is_empty() {
            let last = last.filter(|last| last.at < self.at && self.result == super::FailedResult::Failed)?;
            let cause = format!(
                "`hoist {}` has failed at {}; the services are those of revision {}",
                self.command, self.at, last.number
            );
            return Some(Problem::new(Severity::Note, "project", cause, "hoist history"));
        }
        if let Some(back) = &self.goes_back
            && services.iter().all(|name| back.staying.contains_key(name))
        {
            let cause = format!(
                "`hoist {}` has failed; {}",
                self.command,
                back.explain_staying().join("; ")
            );
            return Some(Problem::new(Severity::Warning, "project", cause, "hoist up"));
        }
        let cause = format!(
            "`hoist {}` has stopped halfway, after it changed {}",
            self.command,
            services.join(", ")
        );
        let command = match (last, &self.goes_back) {
            (None, _) => "hoist up".to_owned(),
            (Some(_), Some(_)) => "hoist rollback".to_owned(),
            (Some(last), None) => format!("hoist rollback --to {}", last.number),
        };
        Some(Problem::new(Severity::Warning, "project", cause, command))
    }
}

/// Names the revision before the last one, for a `rollback` that has nothing to undo.
#[doc(hidden)]
pub fn way_back(kept: &[Revision]) -> Option<crate::Note> {
    let Revision {
        number, command, at, ..
    } = kept.iter().nth_back(1)?;
    Some(crate::Note::of(format!(
        "no failed change or unconfirmed upgrade is left to undo; `hoist rollback --to {number}` restores the \
         revision before this one (`hoist {command}`, {at})"
    )))
}

/// Returns the services for a new revision. One that is not `verified` may be what a failed command
/// has left, so it counts in the version of the newest revision that has it. If none has it, it
/// counts unless it is down.
pub fn without_unverified(
    observed: &Observation,
    kept: &[Revision],
    verified: &BTreeSet<String>,
) -> BTreeMap<String, AppliedService> {
    let mut services = running(observed);
    services.retain(|name, now| {
        let newest = kept
            .iter()
            .rev()
            .find_map(|revision| revision.applied.services.get(name));
        match newest {
            _ if verified.contains(name) => {}
            Some(then) if !then.is_version_of(now) => now.clone_from(then),
            Some(_) => {}
            None => return !is_down(observed, name),
        }
        true
    });
    services
}

fn is_down(observed: &Observation, name: &str) -> bool {
    let mut own =
        (observed.services.iter()).filter(|found| found.labels.get(labels::SERVICE).is_some_and(|own| own == name));
    let lacks_replicas = own.any(|found| {
        let now = Replicas::of(
            &found.spec,
            observed.tasks.iter().filter(|task| task.service_id == found.id),
        );
        now.running + now.completed == 0 && found.replicas != Some(0)
    });
    let mut containers = observed.replica_containers().filter(|found| found.service() == name);
    lacks_replicas || containers.any(|found| found.state == "restarting")
}

/// Returns the last revision if a failed change may have moved the project away from it.
pub fn before_failure(kept: &[Revision], failed: &[FailedChange], observed: &Observation) -> Option<u64> {
    let last = kept.last()?;
    // A rollback of an upgrade leaves the last revision on purpose, and its repetition completes it.
    let mut changes = failed.iter().filter(|change| !change.is_plain_rollback()).peekable();
    changes.peek()?;
    let now = running(observed);
    // Commands that succeeded later have left such a version as it is.
    let is_unknown = |(name, now): (&String, &AppliedService)| {
        let mut versions = kept.iter().filter_map(|revision| revision.applied.services.get(name));
        !versions.any(|then| then.is_version_of(now))
    };
    // After an interrupted rollback, the services can match the revision and lack replicas. Only an
    // in-service upgrade has a rollback of its own that completes that.
    let has_moved = !are_same(&last.applied.services, &now);
    let has_failed_since = changes.any(|change| change.at >= last.at && (has_moved || !change.is_in_service()));
    (has_failed_since || now.iter().any(is_unknown)).then_some(last.number)
}
