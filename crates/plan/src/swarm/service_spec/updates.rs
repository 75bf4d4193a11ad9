//! Converts the update and rollback settings of a Swarm service: order, pace and failure action.

use super::{ServiceInputs, host_port};
use crate::engine_types::nanoseconds;
use crate::swarm::update_order;
use hoist_compose::model::{Service, UpdateConfig};
use hoist_engine::models;

/// Returns the order of an update or rollback.
///
/// Services with an ingress route default to start-first, unless a replica and its successor cannot
/// run at the same time. With Swarm's default, stop-first, requests to a single replica would fail.
fn order<'a>(given: Option<&'a str>, service: &Service, around: &ServiceInputs) -> Option<&'a str> {
    let apart = around.has_data || host_port(service, around.ipvs).is_some();
    match (given, &around.ingress) {
        (None, Some(_)) if !apart => Some(update_order::START_FIRST),
        (given, _) => given,
    }
}

/// Returns the update settings. Apart from the order, missing values get Swarm's defaults (Engine
/// API: *UpdateConfig*).
pub(super) fn update_config(service: &Service, around: &ServiceInputs) -> models::ServiceSpecUpdateConfig {
    let default = UpdateConfig::default();
    let update = service.deploy.update.as_ref().unwrap_or(&default);
    models::ServiceSpecUpdateConfig {
        parallelism: Some(parallelism(update)),
        delay: update.delay.map(nanoseconds),
        failure_action: update.failure_action.as_deref().and_then(|action| action.parse().ok()),
        monitor: update.monitor.map(nanoseconds),
        max_failure_ratio: update.max_failure_ratio,
        order: order(update.order.as_deref(), service, around).and_then(|order| order.parse().ok()),
    }
}

/// Returns the rollback settings. `None` if neither the file nor an ingress route requires any.
pub(super) fn rollback_config(service: &Service, around: &ServiceInputs) -> Option<models::ServiceSpecRollbackConfig> {
    let default = UpdateConfig::default();
    let given = service.deploy.rollback.as_ref();
    let rollback = given.unwrap_or(&default);
    let order = order(rollback.order.as_deref(), service, around);
    (given.is_some() || order.is_some()).then(|| models::ServiceSpecRollbackConfig {
        parallelism: Some(parallelism(rollback)),
        delay: rollback.delay.map(nanoseconds),
        failure_action: rollback
            .failure_action
            .as_deref()
            .and_then(|action| action.parse().ok()),
        monitor: rollback.monitor.map(nanoseconds),
        max_failure_ratio: rollback.max_failure_ratio,
        order: order.and_then(|order| order.parse().ok()),
    })
}

/// Returns how many replicas change at once. Default: 1.
fn parallelism(config: &UpdateConfig) -> i64 {
    config
        .parallelism
        .map_or(1, |count| i64::try_from(count).unwrap_or(i64::MAX))
}

/// Changes the order to stop-first, for replicas that cannot run at the same time. A start-first
/// update of them would never finish.
pub(super) fn stop_first(spec: &mut models::ServiceSpec) {
    use models::{
        ServiceSpecRollbackConfigOrderEnum as RollbackOrder, ServiceSpecUpdateConfigOrderEnum as UpdateOrder,
    };
    if let Some(update) = spec.update_config.as_mut() {
        update.order = update.order.map(|_| UpdateOrder::STOP_FIRST);
    }
    if let Some(rollback) = spec.rollback_config.as_mut() {
        rollback.order = rollback.order.map(|_| RollbackOrder::STOP_FIRST);
    }
}

/// Makes an update replace all replicas at once and ignore failures.
///
/// Swarm treats a replica that completes within the monitoring period as failed. It would then
/// pause the update or roll it back.
pub(super) fn update_at_once(spec: &mut models::ServiceSpec) {
    if let Some(update) = spec.update_config.as_mut() {
        update.parallelism = Some(0);
        update.failure_action = Some(models::ServiceSpecUpdateConfigFailureActionEnum::CONTINUE);
    }
}
