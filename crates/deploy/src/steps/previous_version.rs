//! Stores the version of a Swarm service from before an upgrade in place, as a config of the
//! cluster. A label on the service names the config.
//!
//! Swarm itself stores only one previous specification and loses it with any further change, even
//! scaling. The config stays until the upgrade is confirmed or rolled back.

use std::collections::BTreeMap;

use crate::error::StepError;
use crate::step_context::StepContext;
use hoist_engine::error::unless_missing;
use hoist_engine::observation::ObservedService;
use hoist_engine::{Engine, EngineError, labels};
use hoist_plan::ServicePlan;
use hoist_plan::operations::in_service::PreUpgradeState;

/// Stores the current version of a service and returns the name of the config. If an unconfirmed
/// upgrade has stored a version already, keeps that one.
pub(crate) async fn keep(manager: &Engine, now: &ObservedService, planned: &ServicePlan) -> Result<String, StepError> {
    let before = match now.labels.get(labels::UPGRADED) {
        // A rollback restores the version from before the first unconfirmed upgrade.
        Some(kept) => match read(manager, &planned.service, kept).await? {
            Some(before) if before.update_config == planned.spec.update_config => return Ok(kept.clone()),
            Some(before) => before.spec,
            None => now.spec.clone(),
        },
        None => now.spec.clone(),
    };
    let before = PreUpgradeState {
        spec: before,
        update_config: planned.spec.update_config.clone(),
    };
    let name = format!(
        "hoist-before-{}-{}",
        now.id.chars().take(12).collect::<String>(),
        now.version
    );
    let project = now.labels.get(labels::PROJECT).cloned().unwrap_or_default();
    let all = BTreeMap::from([
        (labels::PROJECT.to_owned(), project.clone()),
        (labels::STACK_NAMESPACE.to_owned(), project),
        (labels::KEPT.to_owned(), planned.service.clone()),
    ]);
    let content = serde_json::json!(before).to_string().into_bytes();
    match manager.create_config(&name, &all, &content).await {
        // An interrupted run has stored it already, and the service has not changed since.
        Err(error) if error.is_conflict() => {}
        other => drop(other?),
    }
    Ok(name)
}

/// Reads a stored version of a service. `None` if the config no longer exists.
async fn read(manager: &Engine, service: &str, config: &str) -> Result<Option<PreUpgradeState>, StepError> {
    let Some(content) = manager.config_content(config).await? else {
        return Ok(None);
    };
    let before = serde_json::from_slice(&content);
    before.map(Some).map_err(|error| StepError::PreviousVersionLost {
        service: service.to_owned(),
        unreadable: Some(error),
    })
}

/// Returns the version of a service from before its upgrade.
pub(crate) async fn of_service(
    manager: &Engine,
    service: &str,
    found: &ObservedService,
) -> Result<PreUpgradeState, StepError> {
    let kept = match found.labels.get(labels::UPGRADED) {
        Some(kept) => read(manager, service, kept).await?,
        None => None,
    };
    kept.ok_or_else(|| StepError::PreviousVersionLost {
        service: service.to_owned(),
        unreadable: None,
    })
}

/// Removes the configs with previous versions of a service.
pub(crate) async fn remove(context: &StepContext, service: &str) -> Result<(), StepError> {
    let manager = context.manager()?;
    let project = format!("{}={}", labels::PROJECT, context.project.name);
    let kept = format!("{}={service}", labels::KEPT);
    for config in manager.configs(&[&project, &kept]).await? {
        unless_missing(manager.remove_config(&config.id).await)?;
    }
    Ok(())
}

/// Removes the project's previous versions that no service refers to. An attempt that was repeated
/// or interrupted leaves them. No other step may be storing a version of these services meanwhile.
pub(crate) async fn remove_unused(manager: &Engine, project: &str, service: Option<&str>) -> Result<(), EngineError> {
    let project = format!("{}={project}", labels::PROJECT);
    let kept = service.map_or(labels::KEPT.to_owned(), |service| format!("{}={service}", labels::KEPT));
    let configs = manager.configs(&[&project, &kept]).await?;
    if configs.is_empty() {
        return Ok(());
    }
    let services = manager.services(&[&project]).await?;
    for config in configs {
        let refers = |found: &ObservedService| found.labels.get(labels::UPGRADED) == Some(&config.name);
        if !services.iter().any(refers) {
            unless_missing(manager.remove_config(&config.id).await)?;
        }
    }
    Ok(())
}
