//! The last stage, after a success or a failure. The lock stores a failed change for `history`.

use super::verify::Verified;
use super::{Command, Planned, Planner, Run};
use crate::error::{DeployError, StepError};
use crate::event::Event;
use crate::session::Session;
use crate::steps::images::pruning;
use hoist_plan::operations::revision::hooks;

impl Command<'_> {
    pub(super) async fn record<P: Planner>(
        self,
        run: &mut Run<'_>,
        planner: &P,
        session: &Session,
        planned: &Planned<P::Sequence>,
        verified: Verified,
    ) -> Result<(), DeployError> {
        let (project, operator, observed) = (self.project, self.operator, &verified.observed);
        run.has_begun = false;
        if let Some(words) = &planned.revision {
            let keeping = session.keep_revision(words, observed, &verified.services, &planned.taken, run.changes);
            operator.events.phase("store the revision", keeping).await;
        }
        let reported = planner.report(session, observed, &planned.sequence, run.changes);
        session.report_addresses(verified.addresses);
        if planner.reports_addresses() {
            Box::pin(session.report_certificates(observed)).await;
        }
        reported?;
        if !run.failed_hosts.is_empty() {
            return Err(self.with_failed_hosts(run, None));
        }
        if let Some(before) = run.images_before.as_ref().filter(|_| run.changes > 0) {
            before.mark_new(project, operator, &session.pool.engines).await;
            pruning::after_deployment(project, operator, &session.pool.engines).await;
        }
        if let Some(error) = run.failed_records.take() {
            return Err(DeployError::Provider(error));
        }
        if let Some(command) = self.name {
            operator.events.emit(Event::Finished {
                command,
                project: project.name.clone(),
                changes: run.changes + session.pool.changed,
                took: run.started.map(|own| own.elapsed()).unwrap_or_default(),
            });
        }
        Ok(())
    }

    /// Reports what still serves and how to go back. Returns the error of the command.
    pub(super) async fn record_failure(
        self,
        run: &mut Run<'_>,
        planner: &impl Planner,
        error: DeployError,
    ) -> DeployError {
        if let (DeployError::Steps { failed, .. }, true) = (&error, planner.may_roll_back()) {
            let rolled_back = failed.iter().filter_map(|step| match &step.error {
                StepError::RolledBack { service, .. }
                | StepError::FailsRequests { service, .. }
                | StepError::RestoredFails { service, .. } => self.project.services.get(service),
                _ => None,
            });
            if let Some(message) = hooks::that_stay(rolled_back, true) {
                self.operator.events.warn(message);
            }
        }
        if let Some(session) = &run.session {
            let has_failed = matches!(error, DeployError::Steps { .. } | DeployError::UpgradeStopped { .. });
            if run.has_begun
                && run.waits
                && (planner.reports_addresses() || planner.may_roll_back())
                && has_failed
                && let Ok(observed) = session.observe().await
            {
                session.report_answering(session.probe_addresses(&observed).await);
                if matches!(error, DeployError::Steps { .. }) && planner.may_roll_back() {
                    session.name_the_way_back(&observed).await;
                }
            }
            if let Some(before) = &run.images_before {
                before
                    .mark_new(self.project, self.operator, &session.pool.engines)
                    .await;
            }
        }
        match error {
            DeployError::Interrupted { .. } => error,
            // Failed hosts are the likely cause, so they come first.
            _ if !run.failed_hosts.is_empty() => self.with_failed_hosts(run, Some(error)),
            _ => error,
        }
    }

    fn with_failed_hosts(self, run: &mut Run<'_>, then: Option<DeployError>) -> DeployError {
        DeployError::Hosts {
            failed: std::mem::take(&mut run.failed_hosts),
            total: run.host_count,
            then: then.map(Box::new),
        }
    }
}
