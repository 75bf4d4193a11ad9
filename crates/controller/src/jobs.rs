//! Starts the runs of scheduled jobs and follows them.
//!
//! A run is in the job's state before anything starts, and that write has Swarm's version check. So
//! of several controllers, one decides on a run, and any may continue it.

mod backup;
mod backup_steps;
mod backup_task;
mod steps;
mod timetable;

use self::timetable::Obstacle;
use hoist_engine::error::cause_chain;
use hoist_engine::jobs::{self, Definition, JobState, Missed, Run, Step};
use hoist_engine::objects::VersionedConfig;
use hoist_engine::observation::{ObservedNode, ObservedService};
use hoist_engine::{Engine, EngineError, backups, labels, models};

/// A lock that was not renewed for these seconds is that of a killed command.
const LEASE: i64 = 60;

/// A job in one round.
struct Job<'a> {
    engine: &'a Engine,
    service: &'a ObservedService,
    definition: Definition,
    now: i64,
}

pub(crate) async fn round(engine: &Engine, now: i64) -> Result<(), EngineError> {
    let (services, states) = (engine.services(&[labels::JOB]).await?, engine.job_states().await?);
    for service in &services {
        let Some(definition) = Definition::of(service) else {
            continue;
        };
        let job = Job {
            engine,
            service,
            definition,
            now,
        };
        if let Err(error) = job.advance(states.iter().find(|(state, _)| state.is_of(service))).await {
            tracing::warn!("{}: {}", service.name, cause_chain(&error));
        }
    }
    engine.remove_old_runs().await
}

/// Returns the projects that a command changes now, each with that command.
pub(crate) async fn locks(engine: &Engine, now: i64) -> Result<Vec<(String, String)>, EngineError> {
    let held = engine
        .versioned_configs(&[labels::LOCK])
        .await?
        .into_iter()
        .filter_map(|mut lock| {
            let age = now - lock.updated_at.parse::<jiff::Timestamp>().ok()?.as_second();
            lock.labels
                .remove(labels::LOCK)
                .zip(lock.labels.remove(labels::LOCK_COMMAND))
                .filter(|_| age < LEASE)
        });
    Ok(held.collect())
}

pub(crate) fn container_of(service: &ObservedService) -> Option<&models::TaskSpecContainerSpec> {
    service.spec.task_template.as_ref()?.container_spec.as_ref()
}

fn mount_of<'a>(service: &'a ObservedService, source: &str) -> Option<&'a models::Mount> {
    container_of(service)?
        .mounts
        .iter()
        .flatten()
        .find(|mount| mount.source.as_deref() == Some(source))
}

impl Job<'_> {
    fn label(&self, label: &str) -> &str {
        self.service.labels.get(label).map_or("", String::as_str)
    }

    fn is_stopped(&self) -> bool {
        self.service.labels.contains_key(labels::STOPPED)
    }

    async fn advance(&self, stored: Option<&(JobState, VersionedConfig)>) -> Result<(), EngineError> {
        let (former, version) = stored.cloned().unzip();
        let mut state = former.clone().unwrap_or_else(|| JobState {
            project: self.label(labels::PROJECT).to_owned(),
            job: self.label(labels::SERVICE).to_owned(),
            ..JobState::default()
        });
        state.format = backups::WITH_MOMENTS;
        if let Some(backup) = self
            .definition
            .backup
            .as_ref()
            .filter(|own| own.repository != state.repository)
        {
            state.had_repository = state.expects_repository();
            (state.repository, state.saved) = (backup.repository.clone(), [].into());
        }
        // A run that cannot be followed must still cause missed ones.
        let followed = self.follow(&mut state).await;
        if timetable::has_work(&mut state, &self.definition, self.now) {
            let (obstacle, by_hand) = (self.obstacle(&state).await?, state.requested);
            if timetable::advance(
                &mut state,
                &self.definition,
                self.is_stopped(),
                obstacle.as_ref(),
                self.now,
            ) {
                state.current = Some(self.new_run(&state, obstacle, by_hand).await?);
            }
        }
        if Some(&state) != former.as_ref() {
            self.engine.store_job_state(&state, version.as_ref()).await?;
        }
        followed
    }

    async fn obstacle(&self, state: &JobState) -> Result<Option<Obstacle>, EngineError> {
        if state.current.is_some() {
            return Ok(Some(Obstacle::Passing(Missed::OVERLAP.to_owned())));
        }
        if let Some(hosts) = self.service.labels.get(labels::PINNED_TO) {
            let nodes = self.engine.nodes().await?;
            if !hosts
                .split(',')
                .filter_map(|host| ObservedNode::of_host(&nodes, host))
                .any(|node| node.ready && node.active)
            {
                return Ok(Some(Obstacle::Lasting(format!(
                    "{} ({hosts}) is down or drained",
                    Missed::NO_HOST
                ))));
            }
        }
        // The command may copy, move or delete the data.
        let blocks = |(project, command): &(String, String)| {
            *project == state.project && (command != jobs::VERIFY || self.definition.backup.is_some())
        };
        if let Some((_, command)) = locks(self.engine, self.now).await?.into_iter().find(blocks) {
            return Ok(Some(Obstacle::Passing(format!("`hoist {command}` was running"))));
        }
        let moves = self.engine.configs(&[labels::MOVED_VOLUME]).await?;
        let is_moving = moves
            .iter()
            .filter_map(|one| one.labels.get(labels::MOVED_VOLUME))
            .any(|name| mount_of(self.service, name).is_some());
        Ok(is_moving.then(|| Obstacle::Lasting(Missed::MOVING.to_owned())))
    }

    async fn new_run(&self, state: &JobState, obstacle: Option<Obstacle>, by_hand: bool) -> Result<Run, EngineError> {
        let steps = match (obstacle, &self.definition.backup) {
            (Some(obstacle), _) => vec![steps::refused(None, obstacle.reason())],
            (None, Some(backup)) => self.backup_steps(backup).await?,
            (None, None) => vec![Step::default()],
        };
        Ok(Run {
            // The clock of the former controller may have been ahead.
            started: self.now.max(state.last.as_ref().map_or(0, |last| last.started + 1)),
            ended: None,
            ignores_stop: self.is_stopped(),
            by_hand,
            steps,
        })
    }
}
