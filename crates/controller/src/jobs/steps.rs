//! Runs each step of a run as a Swarm service with one replica that is never restarted. Swarm's own
//! mode for jobs would repeat a failed one.

use super::{Job, backup_steps};
use hoist_engine::jobs::{DataCopy, JobState, Run, Step, exit_text};
use hoist_engine::observation::{ObservedService, ObservedTask, TaskState};
use hoist_engine::{Credentials, EngineError, labels, models};

/// The seconds that a step may wait for a host.
const PENDING_LIMIT: i64 = 120;
/// No node has this id.
const NOWHERE: &str = "node.id == ended";

/// Returns a step that does not start.
pub(super) fn refused(copy: Option<DataCopy>, reason: &str) -> Step {
    Step {
        copy,
        error: Some(reason.to_owned()),
        has_ended: true,
        ..Step::default()
    }
}

pub(super) fn only_on(constraint: String) -> Option<models::TaskSpecPlacement> {
    Some(models::TaskSpecPlacement {
        constraints: Some(vec![constraint]),
        ..Default::default()
    })
}

fn is_parked(task: Option<&models::TaskSpec>) -> bool {
    task.and_then(|task| task.placement.as_ref()?.constraints.as_ref())
        .is_some_and(|all| *all == [NOWHERE])
}

/// Returns a definition that ends the container but keeps its log. It holds no network or secret.
/// It also fits no host: Swarm starts even a completed replica again after its node is removed.
fn parked(found: &ObservedService) -> Option<models::ServiceSpec> {
    let container = models::TaskSpecContainerSpec {
        image: super::container_of(found)?.image.clone(),
        ..Default::default()
    };
    let task = models::TaskSpec {
        container_spec: Some(container),
        placement: only_on(NOWHERE.to_owned()),
        ..Default::default()
    };
    (!is_parked(found.spec.task_template.as_ref())).then(|| models::ServiceSpec {
        task_template: Some(task),
        ..found.spec.clone()
    })
}

/// Returns why an ended task has failed.
fn failure(task: &ObservedTask) -> Option<String> {
    Some(match (task.state, task.exit_code, &task.error) {
        (TaskState::Complete, ..) => return None,
        (TaskState::Failed, Some(code @ 1..), Some(error)) if error.contains("non-zero exit") => exit_text(code),
        (TaskState::Failed | TaskState::Rejected, _, Some(error)) => format!("{error:.300}"),
        _ => "its host was lost or drained".to_owned(),
    })
}

impl Job<'_> {
    /// Takes the current run as far as it can go now.
    pub(super) async fn follow(&self, state: &mut JobState) -> Result<(), EngineError> {
        let Some(mut run) = state.current.clone() else {
            return Ok(());
        };
        let mut end = None;
        while let Some(index) = run.steps.iter().position(|step| !step.has_ended) {
            let (name, why_stop) = (state.service_of(&run, index), self.why_stop(&run, index));
            let step = &mut run.steps[index];
            let rejections = step.rejected_by.len();
            match step.created {
                None if why_stop.is_some() && self.engine.service(&name).await?.is_none() => {
                    (step.error, step.has_ended) = (why_stop, true)
                }
                None => self.create(&name, step, state).await?,
                Some(created) => end = self.check(&name, step, created, why_stop).await?,
            }
            if !step.has_ended {
                state.current = Some(run);
                return Ok(());
            }
            let count = run.steps.len();
            let step = &mut run.steps[index];
            if let Some(backup) = &self.definition.backup {
                backup_steps::conclude(&mut run.steps, index, backup, state);
            } else if step.rejected_by.len() > rejections {
                // Nothing has started, so another host may try.
                let rejected_by = step.rejected_by.clone();
                step.error = None;
                run.steps.push(Step {
                    rejected_by,
                    ..Step::default()
                });
            }
            if run.steps.len() > count {
                // No service may exist before the state names it.
                state.current = Some(run);
                return Ok(());
            }
        }
        // The time of a task comes from the clock of its host.
        run.ended = Some(end.unwrap_or(self.now).min(self.now).max(run.started));
        let keys = |has_failed: bool| {
            let steps = run.steps.iter().filter(move |step| step.error.is_some() == has_failed);
            steps.flat_map(|step| &step.copy).map(|copy| &copy.key)
        };
        let complete = keys(false).filter(|key| keys(true).all(|failed| failed != *key));
        state.saved.extend(complete.map(|key| (key.clone(), run.started)));
        state
            .missed
            .take_if(|missed| run.error().is_none() && run.started > missed.due);
        tracing::info!(
            "{}: {}",
            self.service.name,
            run.error().as_deref().unwrap_or("succeeded")
        );
        (state.current, state.last) = (None, Some(run));
        Ok(())
    }

    fn why_stop(&self, run: &Run, index: usize) -> Option<String> {
        // One volume that takes too long must not cost the others their backups.
        let started = match self.definition.backup {
            Some(_) => run.steps[index].created.unwrap_or(self.now),
            None => run.started,
        };
        let limit = self
            .definition
            .timeout
            .filter(|limit| self.now > started.saturating_add_unsigned(*limit));
        let stopped = (self.is_stopped() && !run.ignores_stop).then(|| "stopped by `hoist stop`".to_owned());
        limit
            .map(|limit| format!("stopped at its time limit of {limit} s"))
            .or(stopped)
    }

    async fn create(&self, name: &str, step: &mut Step, state: &JobState) -> Result<(), EngineError> {
        let mut task = self.service.spec.task_template.clone().unwrap_or_default();
        self.adapt_to(step, state, &mut task).await?;
        let constraints = task
            .placement
            .get_or_insert_default()
            .constraints
            .get_or_insert_default();
        constraints.extend(step.rejected_by.iter().map(|node| format!("node.id != {node}")));
        // A job that extends a service must not get its requests.
        task.networks
            .iter_mut()
            .flatten()
            .for_each(|network| network.aliases = None);
        task.restart_policy = Some(models::TaskSpecRestartPolicy {
            condition: Some(models::TaskSpecRestartPolicyConditionEnum::NONE),
            ..Default::default()
        });
        // The image may have the healthcheck of a server.
        task.container_spec.get_or_insert_default().healthcheck = Some(models::HealthConfig {
            test: Some(vec!["NONE".to_owned()]),
            ..Default::default()
        });
        let spec = models::ServiceSpec {
            name: Some(name.to_owned()),
            labels: Some([(labels::RUN.to_owned(), self.service.name.clone())].into()),
            task_template: Some(task),
            mode: Some(models::ServiceSpecMode {
                replicated: Some(models::ServiceSpecModeReplicated { replicas: Some(1) }),
                ..Default::default()
            }),
            endpoint_spec: Some(models::EndpointSpec {
                mode: Some(models::EndpointSpecModeEnum::DNSRR),
                ports: None,
            }),
            ..Default::default()
        };
        match self.engine.create_service(spec, &Credentials::default()).await {
            Err(EngineError::Call {
                status: Some(400 | 404),
                message,
                ..
            }) => (step.error, step.has_ended) = (Some(message), true),
            Err(error) if !error.is_conflict() => return Err(error),
            _ => step.created = Some(self.now),
        }
        Ok(())
    }

    /// Returns the time at which the container has ended.
    async fn check(
        &self,
        name: &str,
        step: &mut Step,
        created: i64,
        why_stop: Option<String>,
    ) -> Result<Option<i64>, EngineError> {
        let Some(service) = self.engine.service(name).await? else {
            (step.error, step.has_ended) = (Some("its Swarm service was removed".to_owned()), true);
            return Ok(None);
        };
        let (tasks, nodes) = (self.engine.tasks_of(&[&service.id]).await?, self.engine.nodes().await?);
        let task = tasks.iter().rfind(|task| !is_parked(task.spec.as_deref()));
        let node = task.and_then(|task| nodes.iter().find(|node| task.node_id.as_ref() == Some(&node.id)));
        let is_lost = node.is_some_and(|node| !node.ready && !node.unknown);
        let error = match task {
            Some(task) if !task.may_run() || is_lost => {
                (step.has_ended, step.exit_code) = (true, task.exit_code);
                let has_others = self.definition.backup.is_none()
                    && self.label(labels::PINNED_TO).is_empty()
                    && nodes.iter().filter(|node| node.ready && node.active).count() > step.rejected_by.len() + 1;
                step.rejected_by.extend(
                    task.node_id
                        .clone()
                        .filter(|_| has_others && task.state == TaskState::Rejected),
                );
                failure(task)
            }
            None if step.task.is_some() || is_parked(service.spec.task_template.as_ref()) => {
                step.has_ended = true;
                Some("its task is gone".to_owned())
            }
            _ if node.is_none() && self.now - created > PENDING_LIMIT => {
                Some(match task.and_then(|task| task.error.clone()) {
                    Some(error) if step.rejected_by.is_empty() => error,
                    _ => "no host can start it; `hoist up` gives them its image and its files".to_owned(),
                })
            }
            _ => why_stop,
        };
        step.error = step.error.take().or(error);
        if let Some(task) = task {
            let container = task.container_id.clone().filter(|_| task.state >= TaskState::Running);
            (step.task, step.container) = (
                Some(task.id.clone()),
                node.map(|node| node.host_name().to_owned()).zip(container),
            );
        }
        if step.has_ended || step.error.is_some() {
            self.engine.modify_service(name, parked).await?;
        }
        Ok(task
            .filter(|task| task.state > TaskState::Running)
            .map(|task| task.since as i64))
    }
}
