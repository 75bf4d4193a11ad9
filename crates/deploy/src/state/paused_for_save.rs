//! Lists the containers that `hoist save` has paused in a config, so that the next command finds them
//! if that one is killed.

use std::collections::BTreeMap;

use crate::event::{ContainerProgress, Events};
use hoist_engine::error::unless_missing;
use hoist_engine::objects::object_name;
use hoist_engine::{Engine, EngineError, Engines, Observation, labels};

/// The paused containers of one host.
pub struct PausedContainers {
    config: String,
    host: String,
    /// Their names by id.
    pub names: BTreeMap<String, String>,
}

/// Stores the names of containers by id, before they are paused.
pub async fn store(manager: &Engine, host: &str, names: &BTreeMap<String, String>) -> Result<(), EngineError> {
    let list = serde_json::json!((host, names)).to_string();
    let own = [(labels::PAUSED_FOR_SAVE.to_owned(), "true".to_owned())].into();
    let name = object_name(&format!("hoist-paused-for-save-{host}"));
    manager.ensure_config(&name, &own, list.as_bytes()).await
}

/// Returns the stored lists. They are signed, so only a newer version can have stored one that this
/// version cannot read. That one stays.
pub async fn all(manager: &Engine) -> Result<Vec<PausedContainers>, EngineError> {
    let configs = manager.versioned_configs(&[labels::PAUSED_FOR_SAVE]).await?;
    let lists = configs.into_iter().filter_map(|found| {
        let (host, names) = serde_json::from_slice(&found.content()).ok()?;
        let config = found.id;
        Some(PausedContainers { config, host, names })
    });
    Ok(lists.collect())
}

/// Returns whether a save has paused a container of the observed project. Makes no call if none is
/// paused.
pub(crate) async fn affects(observed: &Observation, engines: &Engines) -> Result<bool, EngineError> {
    let containers = observed.containers.iter().chain(&observed.replicas);
    let paused: Vec<_> = containers.filter(|found| found.state == "paused").collect();
    let Some(manager) = engines.manager.as_ref().filter(|_| !paused.is_empty()) else {
        return Ok(false);
    };
    let has_one = |list: &PausedContainers| paused.iter().any(|found| list.names.contains_key(&found.id));
    Ok(all(manager).await?.iter().any(has_one))
}

/// Lets the listed containers continue, and returns their number. A save holds the locks of all
/// projects, so no other one runs while the caller holds one of them.
pub async fn resume(engines: &Engines, events: &Events) -> Result<usize, EngineError> {
    let Some(manager) = &engines.manager else {
        return Ok(0);
    };
    let mut count = 0;
    for list in all(manager).await? {
        let Some(engine) = engines.hosts.get(&list.host) else {
            continue;
        };
        count += unpause(engine, &list.names, events).await?;
        unless_missing(manager.remove_config(&list.config).await)?;
    }
    Ok(count)
}

/// Lets those of the containers continue that are paused, and returns their number. Needs no manager.
pub async fn unpause(engine: &Engine, names: &BTreeMap<String, String>, events: &Events) -> Result<usize, EngineError> {
    let mut paused = engine.containers(&[]).await?;
    paused.retain(|found| found.state == "paused" && names.contains_key(&found.id));
    let mut outcome = Ok(());
    for found in &paused {
        let resumed = engine.unpause_container(&found.id).await;
        let report = |()| events.container(&found.name, &engine.name, ContainerProgress::Unpaused);
        outcome = outcome.and(resumed.map(report));
    }
    outcome.map(|()| paused.len())
}
