//! The stages that decide what to do: observe and plan.

use std::borrow::Cow;

use super::{Command, Hosts, Planned, Planner, Run};
use crate::error::DeployError;
use crate::pipeline::volume_changes::VolumeChanges;

use super::port_rules::PortRules;
use crate::session::Session;
use crate::state::paused_for_save;
use crate::steps::host_paths;
use hoist_engine::Observation;
use hoist_plan::operations::cloud_volumes::relabel;
use hoist_plan::swarm::trial;
use hoist_plan::{Action, Note};

impl Command<'_> {
    pub(super) async fn observe(
        self,
        run: &mut Run<'_>,
        planner: &impl Planner,
        session: &Session,
    ) -> Result<Observation, DeployError> {
        let (events, engines) = (&self.operator.events, &session.pool.engines);
        let observing = events.awaiting("each host to answer, or to count as down", planner.observe(session));
        let mut observed = events.phase("observe", observing).await?;
        run.repairs.clear();
        if let Some(foreseen) = &mut run.foreseen {
            foreseen.apply(session, &mut observed);
        }
        let may_repair = !run.is_dry_run() && planner.locking().covers_project();
        run.is_paused = may_repair && paused_for_save::affects(&observed, engines).await?;
        if run.is_paused && !run.locks_late {
            run.changes += paused_for_save::resume(engines, events).await?;
            observed = events.phase("observe", planner.observe(session)).await?;
        }
        Ok(observed)
    }

    /// Checks the hosts for the plan that will run or be shown.
    pub(super) async fn check<P: Planner>(
        self,
        run: &mut Run<'_>,
        planner: &P,
        session: &Session,
        observed: &Observation,
        mut planned: Planned<P::Sequence>,
    ) -> Result<Planned<P::Sequence>, DeployError> {
        planned.plan = self
            .operator
            .events
            .phase("check", session.check(observed, planned.plan))
            .await?;
        if let Some(intent) = planner.intent() {
            let stale = session.stale_images(intent, observed, &planned.plan).await;
            planned.plan.notes.extend(stale);
            planned.plan.notes.extend(session.unknown_origins(observed).await);
        }
        if let Some(checked) = &run.checked {
            planned.outages.retain(|own| !checked.outages.contains(own));
            planned.routes.extend(checked.routes.clone());
        }
        if run.is_dry_run() {
            Box::pin(super::address::show(planner, session, observed, &mut planned.plan)).await?;
            super::dns::show(planner, session, observed, &mut planned.plan);
            self.show_other_stages(run, session, observed, &mut planned).await?;
        }
        Ok(planned)
    }

    pub(super) async fn plan<P: Planner>(
        self,
        planner: &P,
        session: &Session,
        observed: &Observation,
    ) -> Result<Planned<P::Sequence>, DeployError> {
        let volumes = match planner.intent() {
            Some(intent) => {
                Box::pin(super::environments::check_sharing(session, observed, intent)).await?;
                Box::pin(VolumeChanges::plan(session, observed, intent)).await?
            }
            None => VolumeChanges::default(),
        };
        let mut after_volumes = Cow::Borrowed(observed);
        if !volumes.changes.is_empty()
            && let Some(cluster) = &mut after_volumes.to_mut().cluster
        {
            relabel(&mut cluster.nodes, &volumes.changes);
        }
        let mut planned = planner.plan(session, &after_volumes).await?;
        volumes.add_to(&mut planned, session, observed);
        for step in &planned.plan.steps {
            if let Action::SettleIngress { ingress } = &step.action {
                planned.outages.extend_from_slice(&ingress.outages);
            }
        }
        planned.outages.dedup();
        planned
            .plan
            .notes
            .retain(|note| !planned.outages.contains(&note.message));
        // A command without the lock may see the work of one that still runs.
        if planner.locking().covers_project() && planner.changes_definitions() {
            let applies_file = matches!(planner.hosts(self.project), Hosts::AsInFile(_));
            trial::remove_first(&mut planned.plan, observed);
            planned.port_rules =
                PortRules::plan(session, observed, &planned.plan, &planned.ports, applies_file).await?;
        }
        Ok(planned)
    }

    /// Adds to the plan of a dry run what the real command does outside its steps.
    async fn show_other_stages<Sequence>(
        self,
        run: &mut Run<'_>,
        session: &Session,
        observed: &Observation,
        planned: &mut Planned<Sequence>,
    ) -> Result<(), DeployError> {
        if let Some([removed, replaced]) = run.foreseen.as_ref().map(|own| &own.leaving) {
            planned.add_drains(session, observed, removed, true).await?;
            planned.add_drains(session, observed, replaced, false).await?;
        }
        let plan = &mut planned.plan;
        plan.put_first(plan.cloud_volumes.iter().map(|one| one.shown().into()).collect());
        planned.port_rules.show(plan);
        plan.notes.extend(planned.outages.iter().cloned().map(Note::of));
        if let Some(foreseen) = run.foreseen.take() {
            host_paths::note_new_folders(self.project, plan, &session.pool.engines, observed).await?;
            plan.put_first(foreseen.steps);
            plan.notes.extend(foreseen.notes);
        }
        Ok(())
    }
}
