//! Decides by the replicas of a Swarm service whether it is settled, or must run again.

use crate::{Readiness, ServicePlan};
use hoist_compose::model::{Project, Restart, RestartCondition, Service};
use hoist_engine::observation::{ObservedNode, ObservedService, ObservedTask, TaskState};
use hoist_engine::{Observation, models};

pub use hoist_engine::replicas::{Replicas, is_half_updated as is_stopped, is_job, replica_of};

/// Returns the failed tasks of replicas that should run, and that Swarm does not restart.
pub fn missing<'a>(
    service: &ObservedService,
    tasks: impl IntoIterator<Item = &'a ObservedTask>,
    nodes: &[ObservedNode],
) -> Vec<&'a ObservedTask> {
    let mut counted = Replicas::of(&service.spec, tasks);
    let lacks_replicas = (service.replicas).is_none_or(|wanted| counted.current + counted.completed < wanted);
    let is_wanted = lacks_replicas && !is_job(&service.spec) && !super::stopped::is_stopped(service);
    counted.given_up.retain(|task| {
        let is_active = |node: &ObservedNode| node.active && task.node_id.as_ref() == Some(&node.id);
        let has_failed = matches!(task.state, TaskState::Failed | TaskState::Rejected);
        is_wanted && has_failed && (service.replicas.is_some() || nodes.iter().any(is_active))
    });
    counted.given_up
}

/// Returns whether a service of the project is a Swarm job that has not completed.
pub(crate) fn is_unfinished_job(observed: &Observation, service: &str) -> bool {
    observed.service(service).is_some_and(|found| {
        let own = observed.tasks.iter().filter(|task| task.service_id == found.id);
        is_job(&found.spec) && Replicas::of(&found.spec, own).current > 0
    })
}

/// Returns whether an update can change a service, or it has to be created again. Swarm cannot change
/// `deploy.mode`, and not always `deploy.endpoint_mode`.
pub fn can_update(now: &models::ServiceSpec, wanted: &models::ServiceSpec) -> bool {
    let kind = |spec: &models::ServiceSpec| {
        let mode = spec.mode.clone().unwrap_or_default();
        let global = mode.global.is_some();
        (global, mode.replicated_job.is_some(), mode.global_job.is_some())
    };
    kind(now) == kind(wanted) && super::endpoint_mode::can_update(now, wanted)
}

/// Returns whether a change can be rolled back later. This is impossible for a job, which would run
/// again, and for a change of the mode, which Swarm does not support.
pub(crate) fn can_roll_back(now: &models::ServiceSpec, wanted: &models::ServiceSpec) -> bool {
    !is_job(now) && can_update(now, wanted)
}

/// Returns whether enough replicas run or have completed, and none has to be replaced. `hosts`:
/// number of hosts that the service fits.
pub(crate) fn is_settled(
    running: &ObservedService,
    tasks: &[ObservedTask],
    planned: &ServicePlan,
    hosts: usize,
) -> bool {
    let own = || tasks.iter().filter(|task| task.service_id == running.id);
    let replicas = Replicas::of(&running.spec, own());
    let global_job = running.spec.mode.as_ref().is_some_and(|mode| mode.global_job.is_some());
    let wanted = match planned.replicas {
        Some(replicas) => replicas,
        // Swarm does not start a global job on hosts that join after the job has started.
        None if global_job => 1,
        None => hosts as u64,
    };
    let enough = match planned.must_be {
        Readiness::Completed => replicas.current == 0 && replicas.completed >= wanted,
        _ => replicas.running + replicas.completed >= wanted,
    };
    enough && !own().any(|task| task.is_left_over(running))
}

/// Returns why ended replicas must run again although nothing has changed: they failed and are not
/// restarted, or they stopped although the service serves requests. `None` if there are no such
/// replicas.
pub(crate) fn why_run_again(
    running: &ObservedService,
    tasks: &[ObservedTask],
    service: &Service,
    wanted: u64,
) -> Option<&'static str> {
    let own = tasks.iter().filter(|task| task.service_id == running.id);
    let replicas = Replicas::of(&running.spec, own);
    if !replicas.given_up.is_empty() && replicas.current + replicas.completed < wanted {
        let failed = replicas.given_up.iter().any(|task| task.state != TaskState::Shutdown);
        return Some(if failed { "last run failed" } else { "not running" });
    }
    let stopped = replicas.completed > 0 && replicas.current < wanted;
    (stopped && serves(service)).then_some("not running")
}

/// Returns whether a replica that exits with code 0 has done its work, and is not down.
pub fn may_complete(project: &Project, service: &Service) -> bool {
    let always_runs = match &service.deploy.restart_policy {
        Some(policy) => policy.condition == Some(RestartCondition::Any),
        None => {
            matches!(service.restart, Some(Restart::Always | Restart::UnlessStopped))
                || crate::containers::default_restarts::apply_to(project, service)
        }
    };
    crate::plan_builder::readiness(project, service) == Readiness::Completed || !(serves(service) || always_runs)
}

/// Returns whether the service serves requests. If it does, a replica that exited with code 0 was
/// stopped and has not completed.
pub(crate) fn serves(service: &Service) -> bool {
    let checked = service.healthcheck.as_ref().is_some_and(|check| !check.disable);
    checked || !service.ports.is_empty() || !service.ingress.is_empty()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn task(replica: (u64, &str), state: TaskState, desired: TaskState) -> ObservedTask {
        ObservedTask {
            service_id: "s".to_owned(),
            node_id: Some(replica.1.to_owned()),
            slot: Some(replica.0).filter(|slot| *slot > 0),
            state,
            desired_state: desired,
            ..ObservedTask::default()
        }
    }

    fn count(mode: &serde_json::Value, tasks: &[ObservedTask]) -> (u64, u64, u64, usize) {
        let spec = serde_json::from_value(serde_json::json!({"Mode": mode})).unwrap();
        let replicas = Replicas::of(&spec, tasks);
        let failed = replicas.given_up.len();
        (replicas.current, replicas.running, replicas.completed, failed)
    }

    #[test]
    fn newest_task_determines_the_replica_state() {
        use TaskState::{Complete, Failed, Ready, Remove, Running, Shutdown};
        let tasks = [
            // Restarted after a failure, and about to run.
            task((1, "a"), Ready, Running),
            task((1, "b"), Failed, Shutdown),
            // Succeeded at the second attempt.
            task((2, "a"), Complete, Shutdown),
            task((2, "a"), Failed, Shutdown),
            // Failed, without another attempt.
            task((3, "a"), Failed, Shutdown),
            task((3, "a"), Complete, Shutdown),
            task((4, "a"), Running, Running),
            // The service was scaled down.
            task((5, "a"), Running, Remove),
        ];
        let replicated = serde_json::json!({"Replicated": {"Replicas": 4}});
        assert_eq!(count(&replicated, &tasks), (2, 1, 1, 1));
    }

    #[test]
    fn replica_counts_as_running_if_its_replacement_fails() {
        use TaskState::{Failed, Running, Shutdown};
        let tasks = [task((1, "a"), Failed, Shutdown), task((1, "b"), Running, Running)];
        let replicated = serde_json::json!({"Replicated": {"Replicas": 1}});
        assert_eq!(count(&replicated, &tasks), (1, 1, 0, 0));
    }

    #[test]
    fn global_service_has_one_replica_per_host() {
        let done = |node| task((0, node), TaskState::Complete, TaskState::Shutdown);
        let tasks = [done("a"), done("b"), done("a")];
        for mode in ["Global", "GlobalJob"] {
            assert_eq!(count(&serde_json::json!({mode: {}}), &tasks), (0, 0, 2, 0));
        }
        let job = serde_json::json!({"ReplicatedJob": {"TotalCompletions": 1}});
        assert_eq!(count(&job, &tasks), (0, 0, 1, 0));
    }
}
