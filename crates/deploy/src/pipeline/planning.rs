//! The stages that decide what to do: observe and plan.

use std::borrow::Cow;

use super::{Hosts, Locking, Planned, Planner, Run};
use crate::error::DeployError;
use crate::pipeline::volume_changes::VolumeChanges;

use super::port_rules::PortRules;
use crate::lock::Acquisition;
use crate::session::Session;
use crate::state::paused_for_save;
use crate::steps::host_paths;
use hoist_engine::Observation;
use hoist_plan::operations::cloud_volumes::relabel;
use hoist_plan::swarm::trial;
use hoist_plan::{Action, Note};

impl Run<'_> {
    pub(super) async fn observe(
        &mut self,
        planner: &impl Planner,
        session: &Session,
    ) -> Result<Observation, DeployError> {
        let (events, engines) = (&self.operator.events, &session.pool.engines);
        let mut observed = events.phase("observe", planner.observe(session)).await?;
        self.repairs.clear();
        if let Some(foreseen) = &mut self.foreseen {
            foreseen.apply(session, &mut observed);
        }
        let may_repair = !self.is_dry_run() && planner.locking() != Locking::Never;
        self.is_paused = may_repair && paused_for_save::affects(&observed, engines).await?;
        if self.is_paused && !self.locks_late {
            self.changes += paused_for_save::resume(engines, events).await?;
            observed = events.phase("observe", planner.observe(session)).await?;
        }
        Ok(observed)
    }

    /// Returns the plan with the observation that it is for. `None` if the command had to wait for
    /// the lock: its previous holder may have changed anything.
    pub(super) async fn plan<P: Planner>(
        &mut self,
        planner: &P,
        session: &Session,
        mut observed: Observation,
    ) -> Result<Option<(Planned<P::Sequence>, Observation)>, DeployError> {
        let events = self.operator.events.clone();
        let mut planned = events
            .phase("plan", self.all_steps(planner, session, &observed))
            .await?;
        if let Some(lock) = self.lock
            && self.locks_late
            && (self.is_paused || !planned.changes_nothing())
        {
            if events.phase("lock", lock.take(&session.pool)).await? == Acquisition::AfterWaiting {
                return Ok(None);
            }
            self.locks_late = false;
            observed = self.observe(planner, session).await?;
            planned = events
                .phase("plan", self.all_steps(planner, session, &observed))
                .await?;
        }
        planned.plan = events.phase("check", session.check(&observed, planned.plan)).await?;
        if let Some(intent) = planner.intent() {
            let stale = session.stale_images(intent, &observed, &planned.plan).await;
            planned.plan.notes.extend(stale);
        }
        if self.is_dry_run() {
            self.show_other_stages(session, &observed, &mut planned).await?;
        }
        Ok(Some((planned, observed)))
    }

    async fn all_steps<P: Planner>(
        &self,
        planner: &P,
        session: &Session,
        observed: &Observation,
    ) -> Result<Planned<P::Sequence>, DeployError> {
        let volumes = match planner.intent() {
            Some(intent) => Box::pin(VolumeChanges::plan(session, observed, intent)).await?,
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
        // A command without the lock may see the work of one that still runs.
        if planner.locking() != Locking::Never {
            let applies_file = matches!(planner.hosts(self.project), Hosts::AsInFile(_));
            planned.plan.put_first(trial::removals(observed));
            planned.port_rules =
                PortRules::plan(session, observed, &planned.plan, &planned.ports, applies_file).await?;
        }
        Ok(planned)
    }

    /// Adds to the plan of a dry run what the real command does outside its steps.
    async fn show_other_stages<Sequence>(
        &mut self,
        session: &Session,
        observed: &Observation,
        planned: &mut Planned<Sequence>,
    ) -> Result<(), DeployError> {
        let plan = &mut planned.plan;
        plan.put_first(plan.cloud_volumes.iter().map(|one| one.shown().into()).collect());
        planned.port_rules.show(plan);
        plan.notes.extend(planned.outages.iter().cloned().map(Note::of));
        if let Some(foreseen) = self.foreseen.take() {
            host_paths::note_new_folders(self.project, plan, &session.pool.engines, observed).await?;
            plan.put_first(foreseen.steps);
            plan.notes.extend(foreseen.notes);
        }
        Ok(())
    }
}
