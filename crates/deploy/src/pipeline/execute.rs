//! The stage that changes a project.

use super::{Command, Planned, Planner, Run, monitored};
use crate::data::backups;
use crate::error::DeployError;
use crate::hosts::{handover, paths};
use crate::pipeline::volume_changes;
use crate::session::Session;
use hoist_engine::Observation;

impl Command<'_> {
    /// Returns the state afterwards. After a failure, all ports stay open, because either version may
    /// run.
    pub(super) async fn execute<P: Planner>(
        self,
        run: &mut Run<'_>,
        planner: &P,
        session: &Session,
        planned: &Planned<P::Sequence>,
        observed: Observation,
    ) -> Result<Observation, DeployError> {
        let (operator, plan) = (self.operator, &planned.plan);
        Box::pin(paths::before_new_networks(operator, &session.pool, plan)).await?;
        operator.announce_outages(&planned.outages).await?;
        Box::pin(backups::before(plan, &session.step_context(), &observed)).await?;
        run.has_begun = true;
        run.waits = super::verify::waits(planner.intent(), &observed);
        let work = async {
            let opened = planned.port_rules.open(session).await?;
            let attached = Box::pin(volume_changes::apply(session, &plan.cloud_volumes)).await?;
            let steps = planner.run_steps(session, &observed, planned).await?;
            Ok::<_, DeployError>(
                opened + attached + steps + Box::pin(planner.carry_out(session, &observed, &planned.sequence)).await?,
            )
        };
        let counted = plan.images();
        let executed = operator.events.phase("execute", work).await;
        // After a failure, the other services still need their ports and names.
        let followed = super::address::follow(planner, session).await;
        run.changes += handover::after(executed.is_ok(), followed, operator)?;
        if !operator.interrupt.is_cancelled() {
            let pointed = Box::pin(super::dns::follow(planner, session, &observed))
                .await
                .map(|(changes, failure)| {
                    run.failed_records = failure;
                    changes
                });
            run.changes += handover::after(executed.is_ok(), pointed, operator)?;
        }
        run.changes += executed?;
        run.changes += run.built.iter().filter(|image| !counted.contains(image)).count();
        if run.changes == 0 && planned.changes_nothing() {
            return Ok(observed);
        }
        let after = operator.events.phase("observe", planner.observe(session)).await?;
        if run.waits {
            let new = monitored::pending(session, &after, planner.intent(), &planned.covered).await;
            Box::pin(monitored::watch(session, &new, &observed, &after)).await?;
        }
        run.changes += planned.port_rules.close(session, &after).await?;
        Ok(after)
    }
}
