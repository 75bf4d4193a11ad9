//! Decides when Hoist itself stops the replicas of a Swarm service before an update.
//!
//! With `stop-first`, Swarm waits at most a minute for an old replica, whatever its grace period is. Then it starts
//! the new one (*swarmkit, restart supervisor*: `defaultOldTaskTimeout`). It has no setting that holds back one
//! replica, so Hoist can only stop them all.

use std::time::Duration;

use super::replicas;
use crate::data;
use hoist_compose::Project;
use hoist_engine::labels;
use hoist_engine::models::{ServiceSpec, ServiceSpecUpdateConfigOrderEnum as Order, TaskSpec};
use hoist_engine::observation::ObservedTask;

/// The longest grace period that Swarm's minute covers. A replica gets its signal some seconds late.
const COVERED: Duration = Duration::from_secs(50);
const DEFAULT_GRACE: Duration = Duration::from_secs(10);

/// Returns how long a replica may take to stop. That is a part of the definition that it has started with.
pub fn grace(task: &ObservedTask) -> Duration {
    let container = task.spec.as_ref().and_then(|own| own.container_spec.as_ref());
    let nanoseconds = container.and_then(|own| own.stop_grace_period);
    nanoseconds.map_or(DEFAULT_GRACE, |own| Duration::from_nanos(own.unsigned_abs()))
}

/// Returns whether the old replicas of a service must end before those of this definition start.
pub fn stops_first(spec: &ServiceSpec) -> bool {
    let order = spec.update_config.as_ref().and_then(|own| own.order);
    let is_system = (spec.labels.as_ref()).is_some_and(|own| own.contains_key(labels::SYSTEM));
    order != Some(Order::START_FIRST) && !replicas::is_job(spec) && !is_system
}

/// Returns the volumes and paths to which a service writes.
pub fn written_by(spec: &ServiceSpec) -> Vec<&str> {
    written(spec.task_template.as_ref())
}

/// Does the same for one replica.
pub fn written_by_task(task: &ObservedTask) -> Vec<&str> {
    written(task.spec.as_deref())
}

fn written(template: Option<&TaskSpec>) -> Vec<&str> {
    let written = data::mounted_in(template).filter(|(name, writes)| *writes && !data::is_system_path(name));
    written.map(|(name, _)| name).collect()
}

/// Returns whether a service writes to data without `x-shared`. Without its file, all data counts.
pub fn writes_alone(project: &Project, service: &str, spec: &ServiceSpec) -> bool {
    let is_exclusive = |own| {
        let all = data::exclusive(project, own);
        all.iter().any(|source| !data::has_several_writers(project, source))
    };
    !written_by(spec).is_empty() && project.services.get(service).is_none_or(is_exclusive)
}

/// Returns whether Swarm would replace that many replicas at once.
pub fn is_one_batch(spec: &ServiceSpec, replicas: usize) -> bool {
    let at_once = spec.update_config.as_ref().and_then(|own| own.parallelism).unwrap_or(1);
    at_once == 0 || replicas as u64 <= at_once.unsigned_abs()
}

/// Returns whether Hoist stops a service before it replaces these `tasks` with those of `spec`.
///
/// Replicas without data of their own keep their rolling update. They run side by side anyway.
pub fn is_needed(project: &Project, service: &str, spec: &ServiceSpec, tasks: &[&ObservedTask]) -> bool {
    let wanted = Vec::from_iter(tasks.iter().filter(|task| task.may_run() && !task.is_stopping()));
    stops_first(spec)
        && wanted.iter().any(|task| grace(task) > COVERED)
        && (is_one_batch(spec, wanted.len()) || writes_alone(project, service, spec))
}
