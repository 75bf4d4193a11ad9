//! The last stage, after a success or a failure. The lock stores a failed change for `history`.

use super::verify::Verified;
use super::{Planned, Planner, Run};
use crate::error::DeployError;
use crate::event::Event;
use crate::session::Session;
use crate::steps::images::pruning;

impl Run<'_> {
    pub(super) async fn record<P: Planner>(
        &mut self,
        planner: &P,
        session: &Session,
        planned: &Planned<P::Sequence>,
        verified: Verified,
    ) -> Result<(), DeployError> {
        let (project, operator, observed) = (self.project, &self.operator, &verified.observed);
        self.has_begun = false;
        if let Some(words) = &planned.revision {
            let keeping = session.keep_revision(words, observed, &verified.services, &planned.taken, self.changes);
            operator.events.phase("store the revision", keeping).await;
        }
        let reported = planner.report(session, observed, &planned.sequence, self.changes);
        session.report_addresses(verified.addresses);
        if planner.reports_addresses() {
            Box::pin(session.report_certificates(observed)).await;
        }
        reported?;
        if !self.failed_hosts.is_empty() {
            return Err(self.with_failed_hosts(None));
        }
        if let Some(before) = self.images_before.as_ref().filter(|_| self.changes > 0) {
            before.mark_new(project, operator, &session.pool.engines).await;
            pruning::after_deployment(project, operator, &session.pool.engines).await;
        }
        if let Some(command) = self.name {
            operator.events.emit(Event::Finished {
                command,
                project: project.name.clone(),
                changes: self.changes + session.pool.changed,
                took: self.started.elapsed(),
            });
        }
        Ok(())
    }

    /// Reports what still serves and how to go back. Returns the error of the command.
    pub(super) async fn record_failure(&mut self, error: DeployError) -> DeployError {
        if let Some(session) = &self.session {
            let has_failed = matches!(error, DeployError::Steps { .. } | DeployError::UpgradeStopped { .. });
            if self.has_begun
                && self.waits
                && has_failed
                && let Ok(observed) = session.observe().await
            {
                session.report_answering(session.probe_addresses(&observed).await);
                // An upgrade and a rollback have their own ways on.
                if matches!(error, DeployError::Steps { .. }) && self.name != Some("rollback") {
                    session.name_the_way_back(&observed).await;
                }
            }
            if let Some(before) = &self.images_before {
                before
                    .mark_new(self.project, &self.operator, &session.pool.engines)
                    .await;
            }
        }
        match error {
            DeployError::Interrupted { .. } => error,
            // Failed hosts are the likely cause, so they come first.
            _ if !self.failed_hosts.is_empty() => self.with_failed_hosts(Some(error)),
            _ => error,
        }
    }

    fn with_failed_hosts(&mut self, then: Option<DeployError>) -> DeployError {
        DeployError::Hosts {
            failed: std::mem::take(&mut self.failed_hosts),
            total: self.host_count,
            then: then.map(Box::new),
        }
    }
}
