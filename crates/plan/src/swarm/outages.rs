//! Finds the routes and services that the updates of a plan leave without a replica.

use super::replicas::can_update;
use super::slow_stop;
use super::trial::has_routes_to_lose;
use crate::{Action, Plan, Step, comparison};
use hoist_compose::Project;
use hoist_engine::Observation;
use hoist_engine::models::ServiceSpecUpdateConfigOrderEnum::START_FIRST;

/// Describes each service with routes whose replicas all stop before a new one starts.
pub fn of_updates(observed: &Observation, plan: &Plan) -> Vec<String> {
    let outage = |step: &Step| {
        let Action::UpdateService { service, id, .. } = &step.action else {
            return None;
        };
        let current = observed.services.iter().find(|found| found.id == *id)?;
        let pace = service.spec.update_config.clone().unwrap_or_default();
        let at_once = u64::try_from(pace.parallelism.unwrap_or(1)).ok()?;
        let replicas = current.replicas?.max(service.replicas?);
        let stops_all = !can_update(&current.spec, &service.spec)
            || (pace.order != Some(START_FIRST) && (at_once == 0 || at_once >= replicas));
        let replaces = service.force || comparison::replaces_replicas(&step.reason.differences);
        let serves = (observed.replicas.iter()).any(|found| found.service() == service.service && found.is_running());
        (stops_all && replaces && serves && has_routes_to_lose(current, service)).then(|| {
            let name = &service.service;
            format!("the routes of `{name}` do not answer during its update, because its old replicas stop first")
        })
    };
    plan.steps.iter().filter_map(outage).collect()
}

/// Describes each service with several replicas that loses its rolling update to a [slow stop](slow_stop).
#[doc(hidden)]
pub fn of_slow_stops(project: &Project, observed: &Observation, plan: &Plan) -> Vec<String> {
    let outage = |step: &Step| {
        let Action::UpdateService { service, id, .. } = &step.action else {
            return None;
        };
        let (name, spec) = (&service.service, &service.spec);
        let mut tasks = Vec::from_iter(observed.tasks.iter().filter(|task| task.service_id == *id));
        tasks.retain(|task| task.may_run() && !task.is_stopping());
        let replaces = service.force || comparison::replaces_replicas(&step.reason.differences);
        let loses_turns = !slow_stop::is_one_batch(spec, tasks.len());
        (replaces && loses_turns && slow_stop::is_needed(project, name, spec, &tasks)).then(|| {
            format!(
                "all replicas of `{name}` stop before a new one starts, because they write to data without \
                 `x-shared`, and their `stop_grace_period` is over 50 s"
            )
        })
    };
    plan.steps.iter().filter_map(outage).collect()
}
