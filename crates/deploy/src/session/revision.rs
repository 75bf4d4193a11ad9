//! Stores the deployed state as a revision. A deployment does not fail if that is impossible.

use std::collections::BTreeSet;

use super::Session;
use crate::error::DeployError;
use crate::lock::held::Held;
use crate::state::format;
use crate::state::revisions::{KEPT, Revisions};
use hoist_base::git::Commit;
use hoist_compose::Service;
use hoist_engine::Observation;
use hoist_engine::error::{Logged, cause_chain};
use hoist_engine::observation::ObservedNode;
use hoist_plan::operations::in_service;
use hoist_plan::operations::revision::{self, Revision, encrypted};

impl Session {
    /// Stores the deployed state as a revision, unless it equals the last one. If that fails, only
    /// warns.
    ///
    /// Only the definitions of the `verified` services count as applied, and those in `taken` come
    /// from the Compose file. A command without `changes` completes an earlier one that has stopped
    /// before its revision.
    pub(crate) async fn keep_revision(
        &self,
        _: &Held,
        command: &str,
        observed: &Observation,
        verified: &BTreeSet<String>,
        taken: &BTreeSet<String>,
        changes: usize,
    ) {
        let keep = async {
            let revisions = self.revisions();
            if changes == 0 {
                let last = revisions.last(observed).await?;
                match last.is_some_and(|last| self.describes(&last, observed)) {
                    true if observed.revisions.len() <= KEPT => return Ok(()),
                    // An interrupted command has left too many.
                    true => return revisions.drop_old(revisions.all().await?).await,
                    false => {}
                }
            }
            self.try_to_keep(command, observed, verified, taken).await
        };
        self.warn_if_not_stored(keep.await);
    }

    /// Returns whether [`Self::keep_revision`] has something to do for a command without changes.
    pub(crate) async fn needs_revision(&self, observed: &Observation) -> bool {
        let last = self.revisions().last(observed).await.logged().flatten();
        if observed.revisions.len() <= KEPT && last.is_some_and(|last| self.describes(&last, observed)) {
            return false;
        }
        // The lock would refuse a newer format, but the services are as they should be.
        let known = format::check(&self.operator.state, &self.pool.engines).await;
        let is_known = known.is_ok();
        self.warn_if_not_stored(known);
        is_known
    }

    fn describes(&self, last: &Revision, observed: &Observation) -> bool {
        last.applied.services == revision::running(observed) && self.has_origins_of(last, observed)
    }

    /// The same images can become promoted ones, and the same values encrypted ones.
    fn has_origins_of(&self, last: &Revision, observed: &Observation) -> bool {
        let unmarked = self.project.encrypted.values.difference(&last.decrypted);
        self.promoted_now(observed).is_none_or(|now| now == last.promoted)
            && !encrypted::among(unmarked, &last.applied.project).is_ok_and(|found| !found.is_empty())
    }

    /// Returns [`Observation::later_commit`].
    pub(super) fn later_commit(&self, last: Option<&Revision>) -> Option<Commit> {
        let (deployed, running) = (self.project.commit.as_ref()?, last?.commit.as_ref()?);
        deployed
            .precedes(running, &self.project.directory)
            .then(|| running.clone())
    }

    /// Returns the services that run with another definition than the last revision has.
    pub(crate) async fn unrecorded(&self, observed: &Observation) -> BTreeSet<String> {
        let last = self.revisions().last_services(observed).await;
        revision::unrecorded(observed, &last.ok().flatten().unwrap_or_default())
    }

    /// Names the command that undoes a failed change, if something has changed.
    pub(crate) async fn name_the_way_back(&self, observed: &Observation) {
        let Ok(Some(last)) = self.revisions().all().await.map(|mut all| all.pop()) else {
            return;
        };
        let mut changed = revision::unrecorded(observed, &last.applied.services);
        let upgraded = in_service::states(observed);
        let is_scaled = |(name, now): (&String, &revision::AppliedService)| {
            (last.applied.services.get(name)).is_some_and(|then| then.replicas != now.replicas)
        };
        // The errors of unconfirmed upgrades have their own hints.
        changed.retain(|service| !upgraded.contains_key(service));
        if !changed.is_empty() || (upgraded.is_empty() && revision::running(observed).iter().any(is_scaled)) {
            let number = last.number;
            let option = if upgraded.is_empty() {
                String::new()
            } else {
                format!(" --to {number}")
            };
            let hint =
                format!("run `hoist rollback{option}` to return to revision {number}, the last one that was applied");
            self.operator.events.add_to_error(hint);
        }
    }

    pub(crate) fn revisions(&self) -> Revisions {
        Revisions::of(&self.project.name, &self.operator, &self.pool.engines)
    }

    fn warn_if_not_stored(&self, kept: Result<(), DeployError>) {
        if let Err(error) = kept {
            self.operator.events.warn(format!(
                "this deployment cannot be stored as a revision: {}",
                cause_chain(&error)
            ));
        }
    }

    /// Returns a host that has gone down during this command, unless all services are Swarm services.
    fn lost_host<'a>(&self, observed: &'a Observation) -> Option<&'a str> {
        let in_swarm = |name: &String| observed.service(name).is_some();
        if self.project.services.keys().all(in_swarm) {
            return None;
        }
        let mut hosts = observed.unreachable.iter().map(|(host, _)| host.as_str());
        hosts.find(|host| ObservedNode::of_host(&self.pool.nodes, host).is_some_and(|node| node.ready))
    }

    async fn try_to_keep(
        &self,
        command: &str,
        observed: &Observation,
        verified: &BTreeSet<String>,
        taken: &BTreeSet<String>,
    ) -> Result<(), DeployError> {
        let (project, operator) = (&*self.project, &self.operator);
        let revisions = self.revisions();
        let mut all = revisions.all().await?;
        let last = all.last();
        let before = last.map(|revision| &revision.applied);
        let unusable = |reason: String| DeployError::content("project", &project.name, reason);
        if let Some(host) = self.lost_host(observed) {
            let reason = format!("host `{host}` has stopped answering, so its containers cannot be counted");
            return Err(unusable(reason));
        }
        let services = revision::without_unverified(observed, &all, verified);
        if taken.is_empty() && before.is_some_and(|last| revision::are_same(&last.services, &services)) {
            return revisions.drop_old(all).await;
        }
        let is_taken = |service: &Service| taken.contains(&service.name);
        let applied = revision::applied_with(project, services, self.digests(), &all, &is_taken).map_err(unusable)?;
        let before = last.map(|last| last.as_seen_from(project, &applied.project));
        let is_same = before.as_ref() == Some(&applied) && last.is_some_and(|last| self.has_origins_of(last, observed));
        if is_same || applied.services.is_empty() {
            return revisions.drop_old(all).await;
        }
        let changed = applied.changed_since(&before.unwrap_or_default()).map_err(unusable)?;
        let decrypted = all
            .iter()
            .flat_map(|own| &own.decrypted)
            .chain(&project.encrypted.values);
        let mut supplied = project.supplied.clone();
        if let Some(last) = last
            && !applied.services.keys().all(|service| taken.contains(service))
        {
            supplied.add(&last.supplied);
        }
        let revision = Revision {
            supplied,
            number: last.map_or(0, |last| last.number) + 1,
            at: jiff::Timestamp::now().strftime("%Y-%m-%dT%H:%M:%SZ").to_string(),
            user: operator.user.clone(),
            machine: operator.machine.clone(),
            command: command.to_owned(),
            files: project.files.iter().map(|file| file.display().to_string()).collect(),
            directory: project.directory.display().to_string(),
            commit: if taken.is_empty() {
                revision::commit_of(&applied, &all)
            } else {
                project.commit.clone()
            },
            changed,
            promoted: self
                .promoted_now(observed)
                .unwrap_or_else(|| super::promoted::as_before(&applied, &all)),
            decrypted: encrypted::among(decrypted, &applied.project).map_err(unusable)?,
            applied,
        };
        let sources = Box::pin(self.sources_digest(observed, &revision.applied)).await;
        revisions.add_with_sources(&revision, sources).await?;
        all.push(revision);
        revisions.drop_old(all).await
    }
}
