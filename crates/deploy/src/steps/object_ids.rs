//! Adds the ids of configs and secrets to a service's references.
//!
//! The cluster requires id and name (Engine API: *ContainerSpec.Secrets*, *ContainerSpec.Configs*).
//! The plan knows only the names, because some objects are created just before the service.

use std::collections::HashMap;

use crate::error::StepError;
use hoist_engine::{Engine, models};

/// Adds the ids to the specification.
///
/// # Errors
///
/// The cluster has no config or secret with one of the names.
pub(crate) async fn fill_in(manager: &Engine, service: &str, spec: &mut models::ServiceSpec) -> Result<(), StepError> {
    let template = spec.task_template.as_mut();
    let Some(container) = template.and_then(|template| template.container_spec.as_mut()) else {
        return Ok(());
    };
    let missing = |kind: &str, name: &str| StepError::failed(service, format!("the cluster has no {kind} `{name}`"));
    if let Some(references) = container.configs.as_mut().filter(|references| !references.is_empty()) {
        let names: Vec<&str> = references
            .iter()
            .filter_map(|reference| reference.config_name.as_deref())
            .collect();
        let ids = manager.config_ids(&names).await?;
        for reference in references {
            let name = reference.config_name.as_deref().unwrap_or_default();
            let id = ids.get(name).ok_or_else(|| missing("config", name))?;
            reference.config_id = Some(id.clone());
        }
    }
    if let Some(references) = container.secrets.as_mut().filter(|references| !references.is_empty()) {
        let secrets = manager.secrets(&[]).await?.into_iter();
        let ids: HashMap<_, _> = secrets.map(|secret| (secret.name, secret.id)).collect();
        for reference in references {
            let name = reference.secret_name.as_deref().unwrap_or_default();
            let id = ids.get(name).ok_or_else(|| missing("secret", name))?;
            reference.secret_id = Some(id.clone());
        }
    }
    Ok(())
}
