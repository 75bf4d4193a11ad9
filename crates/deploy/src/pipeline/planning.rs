//! The stages that make the plan for services: observe, plan and check.

use std::sync::Arc;

use super::planner::{Change, Observes, Sequence};
use super::volume_changes::VolumeChanges;
use super::{Planned, Run, address, dns_records, environments, former_backups, monitored, port_rules};
use crate::error::DeployError;
use crate::session::Session;
use crate::session::inspection::Changing;
use crate::state::paused_for_save;
use crate::steps::{execute, host_paths};
use hoist_engine::Observation;
use hoist_plan::operations::cloud_volumes::relabel;
use hoist_plan::swarm::trial;
use hoist_plan::{Action, Note, registry_mirror};

/// Returns whether [`Run::inspect`] may pull an image.
pub(super) fn pulls(changing: &[Changing<'_>]) -> bool {
    changing.iter().any(|(_, next)| next.is_pulled)
}

impl<'a> Run<'a> {
    pub(super) async fn observation(&self, session: &Session) -> Result<Observation, DeployError> {
        match self.description.observes {
            Observes::Nothing => Ok(Observation::default()),
            Observes::Cluster => session.observe_cluster().await,
            Observes::Existing => session.observe_existing().await,
            Observes::Everything => session.observe().await,
        }
    }

    /// Returns the project as it is once its Cinder volumes have had these changes.
    pub(super) async fn observe(&mut self, session: &Session) -> Result<(Observation, VolumeChanges), DeployError> {
        let (events, engines) = (&session.operator.events, &session.pool.engines);
        let silent = session.survey.iter().flat_map(|survey| survey.silent_hosts());
        let names: Vec<String> = silent.map(|host| format!("`{host}`")).collect();
        let hosts = if names.is_empty() {
            "each host".to_owned()
        } else {
            names.join(", ")
        };
        let subject = format!("{hosts} to answer, or to count as down");
        let observing = events.awaiting(&subject, self.observation(session));
        let mut observed = events.phase("observe", observing).await?;
        self.so_far.repairs.clear();
        if let Some(foreseen) = &mut self.so_far.foreseen {
            foreseen.apply(session, &mut observed);
        }
        let may_repair = !self.is_dry_run() && self.description.locking.covers_project();
        self.so_far.is_paused = may_repair && paused_for_save::affects(&observed, engines).await?;
        if self.so_far.is_paused && self.held.is_some() {
            self.so_far.changes += paused_for_save::resume(engines, events).await?;
            observed = events.phase("observe", self.observation(session)).await?;
        }
        let Some(intent) = self.description.intent else {
            return Ok((observed, VolumeChanges::default()));
        };
        Box::pin(environments::check_sharing(session, &observed, intent)).await?;
        let volumes = Box::pin(VolumeChanges::plan(session, &observed, intent)).await?;
        if let Some(cluster) = &mut observed.cluster {
            relabel(&mut cluster.nodes, &volumes.changes);
        }
        Ok((observed, volumes))
    }

    pub(super) async fn may_change<'b>(&self, session: &'b Session, observed: &Observation) -> Vec<Changing<'b>> {
        match (self.description.observes, self.description.intent) {
            (Observes::Everything, Some(intent)) => session.may_change(observed, intent).await,
            _ => Vec::new(),
        }
    }

    /// Starts the pool's registry mirror, through which [`Self::inspect`] pulls. Returns whether the pool has changed.
    pub(super) async fn provide_mirror(
        &mut self,
        session: &Session,
        observed: &Observation,
    ) -> Result<bool, DeployError> {
        let (Some(held), Some(intent), false) = (self.held, self.description.intent, self.so_far.has_mirror) else {
            return Ok(false);
        };
        let Some(plan) = registry_mirror::before_pulls(&session.project, session.situation(observed), intent) else {
            return Ok(false);
        };
        self.list_images(session).await;
        self.so_far.has_mirror = true;
        self.so_far.changes += execute::whole(held, &plan, &session.step_context()).await?;
        Ok(true)
    }

    /// Returns the session for the other stages, whose project has its implicit volumes, and the error of an image that
    /// cannot be pulled.
    pub(super) async fn inspect(
        &mut self,
        session: &Arc<Session>,
        observed: &mut Observation,
        changing: Vec<Changing<'_>>,
    ) -> Result<(Arc<Session>, Option<DeployError>), DeployError> {
        if !matches!(self.description.observes, Observes::Everything) {
            return Ok((Arc::clone(session), None));
        }
        if pulls(&changing) {
            self.list_images(session).await;
        }
        let inspecting = session.inspect(observed, self.description.intent, changing);
        let inspected = self.operator.events.phase("inspect images", inspecting).await?;
        let session = inspected.session.unwrap_or_else(|| Arc::clone(session));
        self.so_far.session = Some(Arc::clone(&session));
        Ok((session, inspected.unpulled))
    }

    /// Asks the planner, and adds the steps for what its services need outside the cluster.
    pub(super) async fn plan<'b>(
        &self,
        session: &'b Arc<Session>,
        observed: &'b Observation,
        volumes: VolumeChanges,
    ) -> Result<Change<'b>, DeployError>
    where
        'a: 'b,
    {
        let planning = self.planner.plan(session, observed);
        let mut change = session.operator.events.phase("plan", planning).await?;
        let (planned, applies_file) = (&mut change.planned, self.host_options().is_some());
        if self.description.intent.is_some() {
            environments::check_preview(&session.project, observed, &planned.plan)?;
        }
        // A command without the lock may see the work of one that still runs.
        let changes_definitions = self.description.changes_definitions && self.description.locking.covers_project();
        if changes_definitions {
            trial::remove_first(&mut planned.plan, observed);
        }
        volumes.add_to(planned, session, observed);
        for step in &planned.plan.steps {
            if let Action::SettleIngress { ingress } = &step.action {
                planned.outages.extend_from_slice(&ingress.outages);
            }
        }
        planned.outages.dedup();
        (planned.plan.notes).retain(|note| !planned.outages.contains(&note.message));
        let watched = monitored::pending(session, observed, self.description.intent, &planned.covered).await;
        planned.services.extend(watched);
        if changes_definitions || applies_file {
            // A step may fail, or a sequence may change routes in a way that the plan does not know.
            let has_changes = !planned.changes_nothing() || session.pool.changed > 0;
            let balancer = Box::pin(address::plan(session, observed, &planned.plan, applies_file)).await?;
            let records = Box::pin(dns_records::plan(session, observed, &mut planned.plan, applies_file)).await;
            let following = balancer.into_iter().chain(records);
            let is_due = |action: &Action| {
                has_changes || !action.only_checks() || matches!(action, Action::SettleRecords { checks_all: true, .. })
            };
            planned.plan.put_last(following.filter(is_due));
        }
        if changes_definitions {
            Box::pin(port_rules::plan(
                session,
                observed,
                &mut planned.plan,
                &planned.ports,
                applies_file,
            ))
            .await?;
        }
        Ok(change)
    }

    /// Returns whether the command has planned without the lock, and needs it after all.
    pub(super) async fn has_put_off_the_lock(
        &mut self,
        session: &Session,
        observed: &Observation,
        planned: &Planned<Sequence>,
    ) -> bool {
        std::mem::take(&mut self.locks_late)
            && !self.is_dry_run()
            && (!planned.changes_nothing()
                || self.so_far.is_paused
                || planned.revision.is_some() && session.needs_revision(observed).await)
    }

    /// Checks the hosts for the plan. A dry run gets the plan for the hosts in front of it.
    pub(super) async fn check(
        &mut self,
        session: &Session,
        observed: &Observation,
        planned: &mut Planned<Sequence>,
    ) -> Result<(), DeployError> {
        let checking = session.check(observed, std::mem::take(&mut planned.plan));
        planned.plan = self.operator.events.phase("check", checking).await?;
        if let Some(intent) = self.description.intent {
            former_backups::check(session, observed, intent, &planned.plan).await?;
            if observed.target().is_cluster()
                && !planned.plan.standing_notes.is_empty()
                && let Ok(Some(last)) = session.revisions().last(observed).await
            {
                hoist_plan::standing_notes::drop_known(&mut planned.plan, &session.project, &last);
            }
            let stale = session.stale_images(intent, observed, &planned.plan).await;
            planned.plan.notes.extend(stale);
            planned.plan.notes.extend(session.unknown_origins(observed).await);
        }
        if let Some(checked) = &self.so_far.checked {
            planned.outages.retain(|own| !checked.outages.contains(own));
            planned.routes.extend(checked.routes.clone());
        }
        if let Some([removed, replaced]) = self.so_far.foreseen.as_ref().map(|own| &own.leaving) {
            planned.add_drains(session, observed, removed, true).await?;
            planned.add_drains(session, observed, replaced, false).await?;
        }
        let plan = &mut planned.plan;
        if self.is_dry_run() {
            plan.notes.extend(planned.outages.iter().cloned().map(Note::of));
        }
        if let Some(foreseen) = self.so_far.foreseen.take() {
            host_paths::note_new_folders(&self.project, plan, &session.pool.engines, observed).await?;
            plan.put_first(foreseen.plan.steps);
            plan.notes.extend(foreseen.plan.notes);
        }
        Ok(())
    }
}
