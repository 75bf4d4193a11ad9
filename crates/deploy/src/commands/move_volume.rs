//! Runs `volumes move`:
//!
//! 1. Stop the services that use the volume.
//! 2. Copy its content and compare both sides.
//! 3. Store a marker and the new host in the cluster: the copy is complete.
//! 4. Start the services on the new host.
//! 5. Remove the old copy.
//!
//! After an interruption, the same command continues. Without the marker, the old copy is valid and
//! the new one is created again. With it, the new copy is valid. If a step before the marker fails,
//! the services start on the old host again.

mod attaching;
mod checks;
mod copying;
mod records;
mod starting;

use std::sync::Arc;

use crate::data::paths;
use crate::error::{DeployError, StepError};
use crate::event::{ResourceKind, ResourceProgress, ServiceProgress};
use crate::lock::held::Held;
use crate::step_context::StepContext;

use crate::operator::Operator;
use crate::pipeline::planner::{Description, Planner, Planning};
use crate::pipeline::{self, Command, Planned};
use crate::session::Session;
use crate::steps::container_files;
use crate::steps::{hooks, remove_resource};
use crate::wait::condition::at_most;
use crate::wait::old_replicas;
use futures_util::future::{BoxFuture, LocalBoxFuture};
use hoist_compose::Project;
use hoist_engine::error::unless_missing;
use hoist_engine::observation::ObservedService;
use hoist_engine::{Engine, Observation, labels};
use hoist_plan::data::{self, Ties};
use hoist_plan::operations::volume_move::{self, MovingVolume, Stage, VolumeMove, VolumeMoveError};
use hoist_plan::swarm::replicas::Replicas;
use hoist_plan::{Plan, digest};

/// Moves a volume to a host, together with other volumes that its services use.
///
/// # Errors
///
/// - [`DeployError::VolumeMove`] if the move is impossible or the copy differs from the source.
/// - An engine refuses a call. If the copy is not complete yet, the data stays on the old host.
pub fn move_volume<'a>(
    project: Arc<Project>,
    operator: &'a Operator,
    volume: &'a str,
    to: &'a str,
) -> LocalBoxFuture<'a, Result<(), DeployError>> {
    Box::pin(async move {
        check(&project)?;
        let words = format!("volumes move {volume} {to}");
        let command = Command::new(&project, operator, Some("volumes move"), &words);
        command.change(&Moving { volume, to }).await
    })
}

/// Plans [`move_volume`] without changing anything.
///
/// # Errors
///
/// The same as [`move_volume`], as far as they occur while querying engines.
pub fn planned<'a>(
    project: &'a Arc<Project>,
    operator: &'a Operator,
    volume: &'a str,
    to: &'a str,
) -> BoxFuture<'a, Result<VolumeMove, DeployError>> {
    Box::pin(async move {
        check(project)?;
        Ok(pipeline::dry_run(project, operator, &Moving { volume, to })
            .await?
            .sequence)
    })
}

fn check(project: &Project) -> Result<(), DeployError> {
    match project.hosts.is_empty() {
        true => Err(DeployError::VolumeMove(VolumeMoveError::OneEngine {
            project: project.name.clone(),
        })),
        false => Ok(()),
    }
}

struct Moving<'a> {
    volume: &'a str,
    to: &'a str,
}

impl Planner for Moving<'_> {
    fn describe(&self, _: &Project) -> Result<Description<'_>, DeployError> {
        Ok(Description {
            reports_addresses: false,
            ..Description::DEPLOYING
        })
    }

    fn plan<'a>(&'a self, session: &'a Arc<Session>, observed: &'a Observation) -> Planning<'a> {
        Box::pin(async move {
            let mut own = observed.clone();
            if !session.is_dry_run && crate::data::backups::await_run(&session.step_context(), observed).await? {
                own = session.observe().await?;
            }
            // The new host may have data of its own at a path.
            let ties = Ties::current(&session.project, &own);
            paths::examine(ties.all_sources(), &session.pool.engines, &mut own).await?;
            let observed = &own;
            if let Some(name) = attaching::volume(&session.project, self.volume) {
                let planned = Box::pin(attaching::plan(session, observed, name, self.to)).await?;
                return Ok(planned.run_by(move |held, moving| attaching::move_containers(held, session, own, moving)));
            }
            let context = session.step_context();
            let marks = context.manager()?.configs(&[labels::MOVED_VOLUME]).await?;
            let moving = volume_move::volume_move(&session.project, observed, &marks, self.volume, self.to);
            let mut planned = Planned::new(Plan::default(), moving.map_err(DeployError::VolumeMove)?);
            let moving = &planned.sequence;
            checks::check_jobs(&session.project, observed, moving)?;
            checks::check_hosts(&context, moving).await?;
            if !is_done(moving, observed) {
                planned.services = moving.services.iter().cloned().collect();
            }
            if copies(moving) {
                let runs = |name: &&String| {
                    let mut all = observed.replicas.iter().chain(observed.replica_containers());
                    all.any(|found| found.service() == *name && found.is_running())
                };
                let stops = |name| format!("service `{name}` stops while its data is copied");
                planned.outages = moving.services.iter().filter(runs).map(stops).collect();
            }
            Ok(planned.run_by(move |held, moving| async move { Box::pin(change(held, session, &own, &moving)).await }))
        })
    }
}

async fn change(
    held: &Held,
    session: &Session,
    observed: &Observation,
    planned: &VolumeMove,
) -> Result<usize, DeployError> {
    let context = session.step_context();
    for mark in &planned.stale_marks {
        unless_missing(context.manager()?.remove_config(mark).await)?;
    }
    let running = RunningMove {
        held,
        session,
        context: &context,
        planned,
    };
    if is_done(planned, observed) {
        return Ok(0);
    }
    let from = planned
        .volumes
        .iter()
        .find_map(|moving_volume| from(&moving_volume.stage));
    if let Err(error) = running.stop_and_copy(observed).await {
        // Start the stopped services again on the host that has their data.
        let has_all = |host: &&str| {
            (planned.volumes.iter()).all(|one| matches!(&one.stage, Stage::Copy { from, .. } if from == host))
        };
        if let Some(from) = from.filter(has_all) {
            running.start(from).await?;
        }
        return Err(error);
    }
    // Once the first copy is marked as complete, the move cannot be rolled back.
    running.mark_all().await?;
    running.hand_over(observed).await?;
    running.start(&planned.to).await?;
    running.clean_up().await?;
    Ok(planned
        .volumes
        .iter()
        .filter(|moving_volume| moving_volume.stage != Stage::OnTarget)
        .count()
        .max(1))
}

fn from(stage: &Stage) -> Option<&str> {
    match stage {
        Stage::Copy { from, .. } | Stage::Copied { from } => Some(from),
        Stage::Return { .. } | Stage::OnTarget => None,
    }
}

/// Returns the name of the config that marks a copy as complete.
fn mark(volume: &str) -> String {
    format!("hoist-moved-{}", &digest::of(&volume)[..16])
}

/// Returns whether the data and all services are on the new host, and none is stopped for the move.
fn is_done(planned: &VolumeMove, observed: &Observation) -> bool {
    let services = services(planned, observed).all(|service| {
        let pinned = service.labels.get(labels::PINNED_TO) == Some(&planned.to);
        has_ended(service, observed) || (pinned && !service.labels.contains_key(labels::REPLICAS_MOVING))
    });
    let own = |name: Option<&String>| name.is_some_and(|name| planned.services.contains(name));
    let mut containers = observed
        .replica_containers()
        .filter(|found| own(found.labels.get(labels::SERVICE)));
    planned.is_complete() && services && containers.all(|found| found.host == planned.to && found.state == "running")
}

fn copies(planned: &VolumeMove) -> bool {
    (planned.volumes.iter()).any(|one| matches!(one.stage, Stage::Copy { .. }))
}

fn services<'a>(
    planned: &'a VolumeMove,
    observed: &'a Observation,
) -> impl DoubleEndedIterator<Item = &'a ObservedService> {
    planned.services.iter().filter_map(|name| observed.service(name))
}

/// A volume move in progress.
struct RunningMove<'a> {
    held: &'a Held,
    session: &'a Session,
    context: &'a StepContext,
    planned: &'a VolumeMove,
}

impl RunningMove<'_> {
    /// Stops the services and copies all volumes that are not copied yet.
    async fn stop_and_copy(&self, observed: &Observation) -> Result<(), DeployError> {
        if copies(self.planned) {
            // A credential helper may take long, so ask it while the services still run.
            for service in services(self.planned, observed) {
                let _asked_only_once = self.context.credentials.for_service(&service.spec).await;
            }
            self.stop(observed).await?;
        }
        for moving_volume in &self.planned.volumes {
            match &moving_volume.stage {
                Stage::Copy { from, discard } => self.copy(moving_volume, from, *discard).await?,
                Stage::Return { unfinished } => self.remove(self.context.engine(unfinished)?, moving_volume).await?,
                Stage::Copied { .. } | Stage::OnTarget => {}
            }
        }
        Ok(())
    }

    /// Marks all copies as complete. Volumes that services use together are only valid together.
    async fn mark_all(&self) -> Result<(), DeployError> {
        for moving_volume in &self.planned.volumes {
            if let Stage::Copy { from, .. } = &moving_volume.stage {
                self.mark(moving_volume, from).await?;
            }
        }
        Ok(())
    }

    /// Stops the services that mount the volumes, dependents first.
    async fn stop(&self, observed: &Observation) -> Result<(), DeployError> {
        let manager = self.context.manager()?;
        for service in services(self.planned, observed).rev() {
            let name = service.labels.get(labels::SERVICE).unwrap_or(&service.name);
            let (id, limit) = (Some(service.id.as_str()), self.context.timeout);
            let until_ended = || Box::pin(old_replicas::until_ended(self.context, name, id, &service.spec, limit));
            let stopped = until_ended().await;
            stopped.map_err(|error| self.failure(name, error))?;
            if has_ended(service, observed) || service.spec.mode.as_ref().is_some_and(|mode| mode.replicated.is_none())
            {
                continue;
            }
            self.context.report_progress(name, ServiceProgress::Updating);
            manager.modify_service(&service.id, volume_move::stopped).await?;
            let stopped = self.context.wait_for_tasks(name, at_most(&service.id, 0)).await;
            stopped.map_err(|error| self.failure(name, error))?;
            until_ended().await.map_err(|error| self.failure(name, error))?;
        }
        for name in self.planned.services.iter().rev() {
            let own = observed
                .containers
                .iter()
                .filter(|found| found.labels.get(labels::SERVICE) == Some(name));
            for found in own.filter(|found| found.state != "exited" && found.state != "created") {
                let engine = self.context.engine(&found.host)?;
                let before = hooks::pre_stop(self.context, engine, &found.id).await;
                before.map_err(|error| self.failure(name, error))?;
                unless_missing(engine.stop_container(&found.id, None).await)?;
            }
        }
        Ok(())
    }

    async fn mark(&self, moving_volume: &MovingVolume, from: &str) -> Result<(), DeployError> {
        let all = [
            (labels::MOVED_VOLUME, moving_volume.name.as_str()),
            (labels::MOVED_FROM, from),
            (labels::MOVED_TO, self.planned.to.as_str()),
        ];
        let all = all.map(|(label, value)| (label.to_owned(), value.to_owned())).into();
        let created = self
            .context
            .manager()?
            .create_config(&mark(&moving_volume.name), &all, b"complete")
            .await;
        match created {
            Err(error) if !error.is_conflict() => Err(error.into()),
            _ => Ok(()),
        }
    }

    /// Removes each old copy and then its marker, which has no meaning without both copies.
    async fn clean_up(&self) -> Result<(), DeployError> {
        for moving_volume in &self.planned.volumes {
            let Some(from) = from(&moving_volume.stage) else {
                continue;
            };
            self.report_progress(moving_volume, ResourceProgress::Removing);
            self.remove(self.context.engine(from)?, moving_volume).await?;
            unless_missing(self.context.manager()?.remove_config(&mark(&moving_volume.name)).await)?;
            self.report_progress(moving_volume, ResourceProgress::Removed);
        }
        Ok(())
    }

    /// Removes a copy and the stopped containers that use it.
    async fn remove(&self, engine: &Engine, moving_volume: &MovingVolume) -> Result<(), DeployError> {
        for found in crate::data::users(engine, &moving_volume.name).await? {
            if found.state != "running" {
                unless_missing(container_files::remove_with_secrets(self.context, engine, &found.id).await)?;
            }
        }
        if data::is_path(&moving_volume.name) {
            paths::delete(engine, &moving_volume.name).await?;
            return self.record_deletion(&moving_volume.name, &engine.name).await;
        }
        engine.release_volume(&moving_volume.name).await?;
        let removed =
            remove_resource::remove_when_unused(self.context, || engine.remove_volume(&moving_volume.name, false))
                .await;
        removed.map_err(|error| self.failure(&moving_volume.name, error))
    }

    fn report_progress(&self, moving_volume: &MovingVolume, progress: ResourceProgress) {
        let name = &moving_volume.name;
        self.context.events.resource(ResourceKind::Volume, name, progress);
    }

    fn interrupted(&self) -> DeployError {
        let volumes = self
            .planned
            .volumes
            .iter()
            .map(|moving_volume| format!("volume `{}`", moving_volume.key));
        DeployError::Interrupted {
            unfinished: volumes.collect(),
        }
    }

    fn failure(&self, name: &str, error: StepError) -> DeployError {
        match error.of_service(name) {
            DeployError::Interrupted { .. } => self.interrupted(),
            failed => failed,
        }
    }
}

/// Returns whether all replicas of a service have ended by themselves. A move neither stops nor
/// starts such services, because jobs would run again.
fn has_ended(service: &ObservedService, observed: &Observation) -> bool {
    let stopped_here = service.labels.contains_key(labels::REPLICAS_MOVING);
    let own = observed.tasks.iter().filter(|task| task.service_id == service.id);
    !stopped_here && Replicas::of(&service.spec, own).have_ended()
}
