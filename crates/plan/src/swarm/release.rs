//! Decides which defaults new replicas get, and which shorten the release of a service with routes.
//!
//! They depend on the image and on the hosts, so `deploy` completes them. They are no part of
//! the digest of a definition, and never a reason to replace a replica.

pub mod capacity;
pub mod log_limit;
pub(crate) mod network_defaults;
pub mod quick_checks;

use super::trial;
use crate::{Action, Plan, Step, comparison};
use hoist_compose::Project;
use hoist_engine::Observation;
use hoist_engine::models::ServiceSpecUpdateConfigOrderEnum::START_FIRST;

/// The defaults of one change of a service.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Release {
    /// The change replaces the replicas.
    pub replaces: bool,
    /// New replicas get [`quick_checks`].
    pub quick_checks: bool,
    /// New replicas get a [`log_limit`] if their hosts have none.
    pub limits_log: bool,
    /// Once the trial replica has passed, the replicas are replaced together, up to their [`capacity`].
    pub together: bool,
    /// The number of services that share the spare capacity. 0 unless new replicas start first.
    pub shares: u64,
    /// The free addresses of the service's fullest network.
    pub addresses: u64,
    /// The update ends once the old replicas are told to stop.
    pub leaves_old: bool,
}

/// Completes the releases of a plan whose addresses are counted.
pub(crate) fn share_capacity(plan: &mut Plan, project: &Project, observed: &Observation) {
    let overlapping = plan.steps.iter_mut().filter_map(|Step { action, reason, .. }| {
        let Action::UpdateService { service, .. } = action else {
            return None;
        };
        let overlaps = (service.force || comparison::replaces_replicas(&reason.differences))
            && service.spec.update_config.as_ref()?.order == Some(START_FIRST)
            && trial::has_routes_to_lose(observed.service(&service.service)?, service)
            && trial::is_possible(project, service);
        overlaps.then_some(service)
    });
    let overlapping = Vec::from_iter(overlapping);
    let shares = overlapping.len() as u64;
    let stopping = observed
        .tasks
        .iter()
        .chain(&observed.ingress.tasks)
        .filter(|task| task.is_stopping());
    // Each host may need one more, for its load balancer or for a new router.
    let taken = stopping.count() + observed.nodes().len();
    for planned in overlapping {
        let service = &project.services[&planned.service];
        let is_foreign = |name: &String| {
            let mut all = project.networks.iter();
            all.any(|(key, network)| network.name == *name && !service.networks.contains_key(key))
        };
        let left = plan
            .addresses
            .iter()
            .filter(|own| !is_foreign(&own.network))
            .map(|own| own.left);
        // A `delay` would mean nothing without batches, and `hoist cancel` stops between two of them.
        let has_pace = service
            .deploy
            .update
            .as_ref()
            .is_some_and(|own| own.parallelism.is_some() || own.delay.is_some());
        planned.release = Release {
            together: !has_pace && planned.in_service.is_none() && planned.replicas != Some(1),
            addresses: left.min().unwrap_or(usize::MAX).saturating_sub(taken) as u64,
            shares,
            ..planned.release
        };
    }
}
