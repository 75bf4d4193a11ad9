//! Gives new replicas on a pool their [limit for logs](hoist_plan::swarm::release::log_limit).

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;

use crate::error::StepError;
use crate::step_context::StepContext;
use hoist_engine::error::{Logged, cause_chain};
use hoist_engine::models::ServiceSpec;
use hoist_engine::observation::{ObservedTask, TaskState};
use hoist_plan::swarm::release::capacity;
use hoist_plan::swarm::release::log_limit::{self, LogDefault};
use hoist_plan::{ContainerPlan, ServicePlan};

const ANSWER_LIMIT: Duration = Duration::from_secs(5);

/// Sets or removes the limit of a service. `tasks` is `None` for a new one.
///
/// # Errors
///
/// A host of a new service does not answer. An existing service then keeps what it has, so that a full disk prevents
/// no rollback.
pub(super) async fn of_service(
    context: &StepContext,
    planned: &ServicePlan,
    tasks: Option<&[ObservedTask]>,
    spec: &mut ServiceSpec,
) -> Result<(), StepError> {
    if !planned.release.limits_log
        || (!log_limit::is_set(spec) && are_limited_by_hosts(context, tasks.unwrap_or_default()).await)
    {
        return Ok(());
    }
    let nodes = context.log_defaults.nodes(context.manager()?).await?;
    let hosts = capacity::eligible(spec, nodes).into_iter();
    let answers = join_all(hosts.map(|node| context.log_defaults.of(node.host_name()))).await;
    let defaults = match answers.into_iter().collect::<Result<Option<Vec<_>>, _>>() {
        Err(error) if tasks.is_some() => {
            context.events.warn_with(
                format!(
                    "cannot tell whether the hosts of `{}` limit logs: {}",
                    planned.service,
                    cause_chain(&error)
                ),
                "Hoist asks again with the next change that replaces its replicas",
            );
            None
        }
        answers => answers?,
    };
    match defaults {
        Some(defaults) if log_limit::is_due(&defaults) => log_limit::set(spec),
        Some(defaults) if !defaults.is_empty() => log_limit::unset(spec),
        _ => {}
    }
    Ok(())
}

/// Returns whether the running replicas show that their hosts take care of logs. That is usual, and needs no helper.
async fn are_limited_by_hosts(context: &StepContext, tasks: &[ObservedTask]) -> bool {
    let shows_default = |task: &&ObservedTask| {
        task.state == TaskState::Running && task.spec.as_ref().is_some_and(|spec| spec.log_driver.is_none())
    };
    let by_node: BTreeMap<_, _> = tasks
        .iter()
        .filter(shows_default)
        .map(|task| (&task.node_id, task))
        .collect();
    let defaults = join_all(by_node.into_values().map(|task| default_of(context, task))).await;
    let is_limited = |default: &Option<LogDefault>| matches!(default, Some(LogDefault::Rotated | LogDefault::Chosen));
    !defaults.is_empty() && defaults.iter().all(is_limited)
}

async fn default_of(context: &StepContext, task: &ObservedTask) -> Option<LogDefault> {
    let engine = context.engine_of_task(task).await?.with_timeout(ANSWER_LIMIT);
    let config = engine.log_config(task.container_id.as_ref()?).await.logged()?;
    Some(LogDefault::of(&config))
}

/// Returns the container with the limit, if it needs one.
pub(super) async fn of_container(
    context: &StepContext,
    mut planned: ContainerPlan,
) -> Result<ContainerPlan, StepError> {
    let config = &mut planned.body.host_config.get_or_insert_default().log_config;
    if context.engines.manager.is_some()
        && config.is_none()
        && context.log_defaults.of(&planned.host).await? == Some(LogDefault::Unlimited)
    {
        *config = Some(log_limit::of_container());
    }
    Ok(planned)
}
