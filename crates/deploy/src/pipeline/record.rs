//! The last stage, after a success or a failure. The lock stores a failed change for `history`.

use super::Run;
use super::planner::Change;
use super::verify::Verified;
use crate::error::{DeployError, StepError};
use crate::event::Event;
use crate::session::Session;
use crate::steps::images::pruning;
use hoist_plan::operations::revision::hooks;

impl Run<'_> {
    pub(super) async fn record(
        &mut self,
        session: &Session,
        change: &Change<'_>,
        verified: Verified,
    ) -> Result<(), DeployError> {
        let (project, operator, observed) = (&*session.project, &session.operator, &verified.observed);
        let (planned, run) = (&change.planned, &mut self.so_far);
        run.has_begun = false;
        if let Some((words, held)) = planned.revision.as_ref().zip(self.held) {
            let keeping = session.keep_revision(held, words, observed, &verified.services, &planned.taken, run.changes);
            operator.events.phase("store the revision", keeping).await;
        }
        let reported = change
            .report
            .as_ref()
            .map_or(Ok(()), |report| report(observed, run.changes));
        session.report_addresses(verified.addresses);
        if self.description.reports_addresses {
            Box::pin(session.report_certificates(observed)).await;
        }
        reported?;
        if !run.failed_hosts.is_empty() {
            return Err(self.with_failed_hosts(None));
        }
        if let Some(before) = run.images_before.as_ref().filter(|_| run.changes > 0) {
            before.mark_new(project, operator, &session.pool.engines).await;
            pruning::after_deployment(project, operator, &before.answering(&session.pool.engines)).await;
        }
        if let Some(error) = run.failed_records.take() {
            return Err(DeployError::Provider(error));
        }
        if run.waits && self.description.intent.is_some_and(hoist_plan::Intent::deploys_sources) {
            crate::session::certificates::require(observed, &planned.covered)?;
        }
        if let Some(command) = self.name {
            operator.events.emit(Event::Finished {
                command,
                project: project.name.clone(),
                changes: run.changes + session.pool.changed,
                took: self.started.elapsed(),
            });
        }
        Ok(())
    }

    /// Goes back, or says how to. Reports what still serves. Returns the error of the command.
    pub(super) async fn record_failure(&mut self, error: DeployError) -> DeployError {
        let has_gone_back = Box::pin(self.go_back(&error)).await;
        let (run, may_roll_back) = (&self.so_far, self.description.may_roll_back && !has_gone_back);
        if let (DeployError::Steps { failed, .. }, true) = (&error, may_roll_back) {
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
                && (self.description.reports_addresses || self.description.may_roll_back)
                && has_failed
                && let Ok(observed) = session.observe().await
            {
                session.report_answering(session.probe_addresses(&observed).await);
                if matches!(error, DeployError::Steps { .. }) && may_roll_back {
                    session.name_the_way_back(&observed).await;
                }
            }
            if let Some(before) = &run.images_before {
                before
                    .mark_new(&self.project, &self.operator, &session.pool.engines)
                    .await;
            }
        }
        match error {
            DeployError::Interrupted { .. } => error,
            // Failed hosts are the likely cause, so they come first.
            _ if !run.failed_hosts.is_empty() => self.with_failed_hosts(Some(error)),
            _ => error,
        }
    }

    fn with_failed_hosts(&mut self, then: Option<DeployError>) -> DeployError {
        DeployError::Hosts {
            failed: std::mem::take(&mut self.so_far.failed_hosts),
            total: self.so_far.host_count,
            then: then.map(Box::new),
        }
    }
}
