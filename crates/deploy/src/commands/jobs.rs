//! Lets the controller start a run of a scheduled job, so that it overlaps no other, and follows it.

use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;

use crate::error::{DeployError, LocatedError, UnattendedError};
use crate::operator::Operator;
use crate::pool::{self, Pool};
use crate::state::audit;
use hoist_compose::Project;
use hoist_engine::jobs::{self, Definition, JobState, Run};
use hoist_engine::{Engine, LogLine, LogOptions, labels, observe};
use hoist_plan::swarm::service_spec;

/// Time limit for a start that no other run delays. It allows for a new controller.
const START_LIMIT: Duration = Duration::from_secs(120);
const INTERVAL: Duration = Duration::from_millis(500);
/// How long the log may stay silent after its container has ended. Its host may be lost.
const LOG_LIMIT: Duration = Duration::from_secs(3);

/// A job that the controller of a pool runs.
pub struct ScheduledJob {
    project: Arc<Project>,
    name: String,
    pool: Pool,
    manager: Engine,
}

impl ScheduledJob {
    /// Returns the job if it is deployed with a schedule.
    ///
    /// # Errors
    ///
    /// No manager answers.
    pub async fn find(project: &Arc<Project>, name: &str, operator: &Operator) -> Result<Option<Self>, DeployError> {
        if project.hosts.is_empty() {
            return Ok(None);
        }
        let pool = pool::reached(project, operator).await?;
        let Some(manager) = pool.engines.manager.clone() else {
            return Ok(None);
        };
        let found = manager.service(&service_spec::name(&project.name, name)).await?;
        let (project, name) = (Arc::clone(project), name.to_owned());
        Ok(found.as_ref().and_then(Definition::of).map(|_| ScheduledJob {
            project,
            name,
            pool,
            manager,
        }))
    }

    async fn change(&self, change: impl FnMut(&mut JobState)) -> Result<JobState, DeployError> {
        Ok(self
            .manager
            .change_job_state(&self.project.name, &self.name, change)
            .await?)
    }

    /// Asks for a run, and returns its [`Run::started`]. `words` is the command for the audit.
    ///
    /// # Errors
    ///
    /// The controller does not start it, or the operator interrupts. The request is withdrawn then.
    pub async fn start(&self, words: String, operator: &Operator) -> Result<i64, DeployError> {
        self.check_containers().await?;
        if !self.manager.has_controller().await? {
            return Err(UnattendedError::NoController.into());
        }
        audit::record_access(&self.project, operator, &self.pool.engines, words).await;
        let newest = |state: &JobState| state.current.as_ref().or(state.last.as_ref()).map(|run| run.started);
        let (before, title) = (self.change(|_| ()).await?, jobs::title(&self.name));
        if before.current.is_some() {
            operator
                .events
                .warn(format!("{title} is running; the new run starts after it"));
        }
        let mut wait = operator.wait_for("the controller to start the run", START_LIMIT, INTERVAL);
        let error = loop {
            let state = self
                .change(|state| state.requested |= !state.job.is_empty() && newest(state) == newest(&before))
                .await?;
            match newest(&state) {
                Some(started) if Some(started) > newest(&before) => return Ok(started),
                _ if state.current.is_some() => {
                    wait = operator.wait_for("the controller to start the run", START_LIMIT, INTERVAL)
                }
                _ => {}
            }
            match wait.again().await {
                Ok(true) => {}
                Ok(false) => {
                    break UnattendedError::NoAnswer {
                        what: format!("started {title}"),
                    }
                    .into();
                }
                Err(stop) => break stop.during(&title),
            }
        };
        self.change(|state| state.requested = false).await?;
        Err(error)
    }

    /// Fails if the job runs in a container of `hoist run`, which the controller cannot see.
    async fn check_containers(&self) -> Result<(), DeployError> {
        let own = format!("{}={}", labels::PROJECT, self.project.name);
        let (all, _silent) = observe::containers_by_engine(&self.pool.engines, &[&own]).await;
        let running = hoist_plan::jobs::running_by_hand(&all, &self.name);
        running.map_or(Ok(()), |error| Err(LocatedError::all(&self.project, vec![error])))
    }

    /// Passes on the output of a run, and returns the run at its end.
    ///
    /// # Errors
    ///
    /// The job is removed, or the operator interrupts, which does not stop the run.
    pub async fn follow(
        &self,
        started: i64,
        operator: &Operator,
        mut print: impl FnMut(LogLine),
    ) -> Result<Run, DeployError> {
        let following = async {
            for index in 0.. {
                let has_begun = |run: &Run| {
                    run.steps
                        .get(index)
                        .map_or(run.ended.is_some(), |own| own.has_ended || own.container.is_some())
                };
                let run = self.until(started, has_begun).await?;
                let Some(step) = run.steps.get(index) else { break };
                let Some((host, id)) = &step.container else { continue };
                let Some(engine) = self.pool.engines.hosts.get(host) else {
                    continue;
                };
                let mut lines = engine.logs_of(
                    id,
                    &LogOptions {
                        follow: true,
                        ..LogOptions::default()
                    },
                );
                loop {
                    match tokio::time::timeout(LOG_LIMIT, lines.next()).await {
                        Ok(Some(Ok(line))) => print(line),
                        Ok(Some(Err(error))) => operator.events.warn(format!("output is missing: {error}")),
                        Err(_) if !self.until(started, |_| true).await?.steps[index].has_ended => {}
                        Ok(None) | Err(_) => break,
                    }
                }
            }
            self.until(started, |run| run.ended.is_some()).await
        };
        let subject = format!("{}, which keeps running", jobs::title(&self.name));
        operator.unless_interrupted(&subject, Box::pin(following)).await?
    }

    async fn until(&self, started: i64, holds: impl Fn(&Run) -> bool) -> Result<Run, DeployError> {
        loop {
            let state = self.change(|_| ()).await?;
            match state
                .current
                .into_iter()
                .chain(state.last)
                .find(|run| run.started == started)
            {
                Some(run) if holds(&run) => return Ok(run),
                Some(_) => tokio::time::sleep(INTERVAL).await,
                None => return Err(self.failure("the pool no longer knows this run".to_owned())),
            }
        }
    }

    /// Returns the error of a run that has failed for this reason.
    pub fn failure(&self, reason: String) -> DeployError {
        UnattendedError::RunFailed {
            job: self.name.clone(),
            reason,
        }
        .into()
    }
}
