//! The stage that runs the plan for services.

use super::executor::{self, ServiceSteps, Target};
use super::planner::Change;
use super::{Run, monitored};
use crate::data::backups;
use crate::error::DeployError;
use crate::hosts::{handover, paths};
use crate::session::Session;
use crate::steps::execute;
use hoist_engine::Observation;
use hoist_plan::Action;

impl<'a> Run<'a> {
    /// Returns the state afterwards.
    pub(super) async fn change_services<'b>(
        &mut self,
        session: &Session,
        observed: &Observation,
        change: &mut Change<'b>,
    ) -> Result<Observation, DeployError>
    where
        'a: 'b,
    {
        let sequence = std::mem::replace(&mut change.planned.sequence, Box::new(()));
        let (operator, planned, context) = (&session.operator, &change.planned, session.step_context());
        let plan = &planned.plan;
        Box::pin(paths::before_new_networks(operator, &session.pool, plan)).await?;
        operator.announce_outages(&planned.outages).await?;
        self.so_far.waits = super::verify::waits(self.description.intent, observed);
        let Some(held) = self.held else {
            execute::announce(plan, &context);
            return Ok(observed.clone());
        };
        if !plan.is_empty() || change.work.is_some() {
            self.list_images(session).await;
        }
        Box::pin(backups::before(plan, &context, observed)).await?;
        (self.so_far.has_begun, self.so_far.context) = (true, Some(context.clone()));
        let closing = (plan.steps).partition_point(|step| !matches!(step.action, Action::ClosePorts { .. }));
        let following = plan.steps[..closing].partition_point(|step| {
            !matches!(
                step.action,
                Action::SettleBalancer { .. } | Action::SettleRecords { .. }
            )
        });
        let mut on = ServiceSteps {
            session,
            observed,
            plan: (!change.runs_own_steps).then_some(plan),
            context,
            command_step: change.command_step,
            kills: change.kills.clone(),
            failed_records: None,
        };
        let work = async {
            if on.plan.is_some() {
                execute::begin(held, plan, &on.context).await?;
            }
            let changes = executor::run(held, &plan.steps[..following], Target::Services(&mut on)).await?;
            match change.work.take() {
                Some(work) => Ok(changes + work(held, sequence).await?),
                None => Ok::<_, DeployError>(changes),
            }
        };
        let executed = operator.events.phase("execute", work).await;
        // After a failure, the other services still need their listeners and names. No port closes then, because
        // either version may run.
        let followed = executor::run(held, &plan.steps[following..closing], Target::Services(&mut on)).await;
        self.so_far.failed_records = on.failed_records.take();
        self.so_far.changes += handover::after(executed.is_ok(), followed, operator)? + executed?;
        // A build changes a pool only through the steps that take its image.
        if session.project.hosts.is_empty() {
            let counted = plan.images();
            let built = self.so_far.built.iter();
            self.so_far.changes += built.filter(|image| !counted.contains(image)).count();
        }
        if self.so_far.changes == 0 && plan.is_empty() && plan.data_records.is_empty() && planned.services.is_empty() {
            return Ok(observed.clone());
        }
        let mut after = operator.events.phase("observe", self.observation(session)).await?;
        crate::data::confirm_created(&session.project, &session.pool.engines, &mut after).await?;
        if self.so_far.waits {
            let new = monitored::pending(session, &after, self.description.intent, &planned.covered).await;
            Box::pin(monitored::watch(session, &new, observed, &after)).await?;
        }
        let mut on = ServiceSteps { observed: &after, ..on };
        self.so_far.changes += executor::run(held, &plan.steps[closing..], Target::Services(&mut on)).await?;
        Ok(after)
    }
}
