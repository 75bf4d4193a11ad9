//! Stores the deployed state as a revision. A deployment does not fail if that is impossible.

use super::DeploymentSession;
use crate::error::DeployError;
use crate::event::Event;
use crate::state::format;
use crate::state::revisions::{KEPT, Revisions};
use hoist_compose::Service;
use hoist_engine::error::cause_chain;
use hoist_engine::observation::ObservedNode;
use hoist_engine::{Observation, labels};
use hoist_plan::operations::revision::{self, Applied, Revision};

impl DeploymentSession<'_> {
    /// Stores the deployed state as a revision, unless it equals the last one. If that fails, only
    /// warns.
    ///
    /// `command` is the text of the command. `taken` tells which services the command took from the
    /// Compose file.
    pub(crate) async fn keep_revision(&self, command: &str, observed: &Observation, taken: &dyn Fn(&Service) -> bool) {
        self.warn_if_not_stored(self.try_to_keep(command, observed, taken).await);
    }

    /// Does the same as [`Self::keep_revision`] after a command that found nothing to do. An
    /// earlier command may have deployed the running state and stopped before it could store a
    /// revision.
    pub(crate) async fn keep_missed_revision(
        &self,
        command: &str,
        observed: &Observation,
        taken: &dyn Fn(&Service) -> bool,
    ) {
        let keep = async {
            let revisions = self.revisions();
            let last = revisions.last_services(observed).await;
            let is_stored = matches!(&last, Ok(Some(services)) if *services == revision::running(observed));
            if is_stored && observed.revisions.len() <= KEPT {
                return Ok(());
            }
            // This command may hold no lock, so nothing has checked the format yet.
            format::check(&self.operator.state, &self.pool.engines).await?;
            last?;
            match is_stored {
                // An interrupted command has left too many.
                true => revisions.drop_old(revisions.all().await?).await,
                false => self.try_to_keep(command, observed, taken).await,
            }
        };
        self.warn_if_not_stored(keep.await);
    }

    fn revisions(&self) -> Revisions {
        Revisions::of(&self.project.name, self.operator, &self.pool.engines)
    }

    fn warn_if_not_stored(&self, kept: Result<(), DeployError>) {
        if let Err(error) = kept {
            self.operator.events.emit(Event::Warning {
                message: format!(
                    "this deployment cannot be stored as a revision: {}",
                    cause_chain(&error)
                ),
                hint: None,
            });
        }
    }

    /// Returns a host that has gone down during this command, unless all services are Swarm services.
    fn lost_host<'a>(&self, observed: &'a Observation) -> Option<&'a str> {
        let in_swarm = |name| (observed.services.iter()).any(|found| found.labels.get(labels::SERVICE) == Some(name));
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
        taken: &dyn Fn(&Service) -> bool,
    ) -> Result<(), DeployError> {
        let (project, operator) = (self.project, self.operator);
        let revisions = self.revisions();
        let mut all = revisions.all().await?;
        let last = all.last();
        let before = last.map(|revision| &revision.applied);
        let unusable = |reason| DeployError::Content {
            kind: "project",
            key: project.name.clone(),
            reason,
        };
        if let Some(host) = self.lost_host(observed) {
            let reason = format!("host `{host}` has stopped answering, so its containers cannot be counted");
            return Err(unusable(reason));
        }
        let applied = revision::applied(project, observed, self.digests(), &all, taken).map_err(unusable)?;
        if before == Some(&applied) || applied.services.is_empty() {
            return revisions.drop_old(all).await;
        }
        let changed = applied
            .changed_since(before.unwrap_or(&Applied::default()))
            .map_err(unusable)?;
        let revision = Revision {
            number: last.map_or(0, |last| last.number) + 1,
            at: jiff::Timestamp::now().strftime("%Y-%m-%dT%H:%M:%SZ").to_string(),
            user: operator.user.clone(),
            machine: operator.machine.clone(),
            command: command.to_owned(),
            files: project.files.iter().map(|file| file.display().to_string()).collect(),
            directory: project.directory.display().to_string(),
            changed,
            applied,
        };
        revisions.add(&revision).await?;
        all.push(revision);
        revisions.drop_old(all).await
    }
}
