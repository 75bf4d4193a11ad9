//! Makes the containers that Hoist places on a pool return after a crash or a reboot, as the replicas of Swarm do.
//!
//! The default is no part of a definition's digest, and never a reason to replace a container.

use crate::plan_builder::readiness;
use crate::swarm::runtime::{self, Runtime};
use crate::{Action, ContainerPlan, Readiness};
use hoist_compose::model::{Project, Service};
use hoist_engine::models::{RestartPolicy, RestartPolicyNameEnum};
use hoist_engine::observation::ObservedContainer;

/// Returns whether a service gets the default: its file has no policy, and it need not complete.
pub(crate) fn apply_to(project: &Project, service: &Service) -> bool {
    !project.hosts.is_empty()
        && service.restart.is_none()
        && service.deploy.restart_policy.is_none()
        && service.job.is_none()
        && readiness(project, service) == Readiness::Running
        && matches!(runtime::of(project, service), Ok(Runtime::Container { .. }))
}

pub(super) fn add(planned: &mut ContainerPlan) {
    planned.body.host_config.get_or_insert_default().restart_policy = Some(RestartPolicy {
        name: Some(RestartPolicyNameEnum::UNLESS_STOPPED),
        maximum_retry_count: None,
    });
}

/// Returns the action for a container that lacks the default.
pub(super) fn for_existing(project: &Project, service: &Service, found: &ObservedContainer) -> Option<Action> {
    let policy = found.definition.as_ref()?.host_config.restart_policy.as_ref();
    let lacks_one = matches!(
        policy.and_then(|policy| policy.name),
        None | Some(RestartPolicyNameEnum::NO | RestartPolicyNameEnum::EMPTY)
    );
    (lacks_one && apply_to(project, service)).then(|| Action::EnableRestarts {
        service: service.name.clone(),
        host: found.host.clone(),
        name: found.name.clone(),
        id: found.id.clone(),
    })
}
