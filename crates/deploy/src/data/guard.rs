//! Keeps Swarm from starting a replica on other data when a host joins or is drained.
//!
//! This covers the services of all projects, so it reads no Compose file.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::{BoxFuture, try_join_all};
use tokio::time::Instant;

use super::paths;
use crate::operator::Operator;
use hoist_bootstrap::Admission;
use hoist_engine::data_records::DataRecord;
use hoist_engine::observation::{ObservedNode, ObservedService, ObservedVolume, PathContent, TaskState};
use hoist_engine::{Engine, EngineError, labels, models};
use hoist_plan::data;
use hoist_plan::swarm::pin;

const REPLACEMENT_LIMIT: Duration = Duration::from_secs(60);

/// Checks the data of hosts before their new nodes get their names.
pub(crate) struct DataAdmission {
    /// From before the hosts joined. Global services create their volumes on a new node at once.
    volumes: Vec<ObservedVolume>,
}

impl DataAdmission {
    pub async fn of(engines: Vec<Engine>) -> Result<DataAdmission, EngineError> {
        let lists: Vec<_> = engines.iter().map(|engine| engine.volumes(&[])).collect();
        let volumes = try_join_all(lists).await?.concat();
        Ok(DataAdmission { volumes })
    }
}

impl Admission for DataAdmission {
    fn admit<'a>(
        &'a self,
        manager: &'a Engine,
        engine: &'a Engine,
        id: &'a str,
    ) -> BoxFuture<'a, Result<(), EngineError>> {
        let volumes = &self.volumes;
        Box::pin(async move { NewNode { engine, id, volumes }.admit(manager).await })
    }
}

/// A host whose node is new, and does not have the host's name yet.
struct NewNode<'a> {
    engine: &'a Engine,
    id: &'a str,
    volumes: &'a [ObservedVolume],
}

impl NewNode<'_> {
    async fn has(&self, name: &str) -> Result<bool, EngineError> {
        if data::is_path(name) {
            return Ok(paths::content(self.engine, name).await? != PathContent::Empty);
        }
        Ok(self
            .volumes
            .iter()
            .any(|found| found.host == self.engine.name && data::names_volume(name, found)))
    }

    /// Confirms the data that the machine has brought back, and keeps the services off it whose
    /// data it lacks.
    async fn admit(&self, manager: &Engine) -> Result<(), EngineError> {
        let host = &self.engine.name;
        let (mut records, pinned) =
            tokio::try_join!(manager.data_records(None), manager.services(&[labels::PINNED_TO]))?;
        for record in &mut records {
            if let Some(holder) = record.holders.get_mut(host)
                && self.has(&record.name).await?
            {
                self.id.clone_into(&mut holder.node);
                manager.store_data_record(record).await?;
            }
        }
        for service in &pinned {
            let is_own = pin::hosts(&service.labels).contains(&(host, false));
            if !(is_own && self.has_data_of(service, &records).await?) {
                keep_off(manager, service, host).await?;
            }
        }
        Ok(())
    }

    async fn has_data_of(&self, service: &ObservedService, records: &[DataRecord]) -> Result<bool, EngineError> {
        let label = |name| service.labels.get(name).map_or("", String::as_str);
        let own = records.iter().filter(|record| record.project == label(labels::PROJECT));
        let holders = own.filter_map(|record| record.holders.get(&self.engine.name));
        let holders: Vec<_> = holders
            .filter(|holder| holder.services.contains(label(labels::SERVICE)))
            .collect();
        if !holders.is_empty() {
            return Ok(holders.iter().all(|holder| holder.node == self.id));
        }
        // Without records, any of its data shows that this is the same disk.
        let names: Vec<&str> = data::mounted_by(&service.spec).map(|(name, _)| name).collect();
        let has_volumes = names.iter().any(|name| !data::is_path(name));
        for name in names {
            if data::is_path(name) != has_volumes && !data::is_system_path(name) && self.has(name).await? {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// Makes sure that a pinned service does not start on a host.
pub async fn keep_off(manager: &Engine, service: &ObservedService, host: &str) -> Result<(), EngineError> {
    if pin::without_host(service, host).is_none() {
        return Ok(());
    }
    let waiting = match service.replicas {
        Some(2..) => waiting_tasks(manager, service).await?,
        _ => BTreeSet::new(),
    };
    // A waiting task keeps its constraints until the update reaches it, and a rolling update stops
    // at the first task that fits no host. Running tasks that still fit are never replaced.
    let excluding = |found: &ObservedService| {
        let mut spec = pin::without_host(found, host)?;
        if !waiting.is_empty() {
            let update = spec.update_config.get_or_insert_default();
            (update.parallelism, update.order) = (Some(0), None);
        }
        Some(spec)
    };
    manager.modify_service(&service.id, excluding).await?;
    if waiting.is_empty() {
        return Ok(());
    }
    let replaced = until_replaced(manager, service, &waiting).await;
    let with_own_pace = |found: &ObservedService| {
        Some(models::ServiceSpec {
            update_config: service.spec.update_config.clone(),
            ..found.spec.clone()
        })
    };
    manager.modify_service(&service.id, with_own_pace).await.and(replaced)
}

/// Returns the ids of a service's tasks that would start on any host that fits.
async fn waiting_tasks(manager: &Engine, service: &ObservedService) -> Result<BTreeSet<String>, EngineError> {
    let mut tasks = manager.tasks_of(&[&service.id]).await?;
    tasks.retain(|task| task.node_id.is_none() && task.desired_state <= TaskState::Running);
    Ok(tasks.into_iter().map(|task| task.id).collect())
}

async fn until_replaced(
    manager: &Engine,
    service: &ObservedService,
    tasks: &BTreeSet<String>,
) -> Result<(), EngineError> {
    let deadline = Instant::now() + REPLACEMENT_LIMIT;
    while !waiting_tasks(manager, service).await?.is_disjoint(tasks) {
        if Instant::now() > deadline {
            return Err(EngineError::Call {
                engine: manager.name.clone(),
                action: format!("keep service {} off a host without its data", service.name),
                status: None,
                message: "the cluster does not replace its waiting replicas; scale it to 0".to_owned(),
            });
        }
        tokio::time::sleep(Duration::from_millis(250)).await;
    }
    Ok(())
}

/// Handles the services that have written to a path of a host and are not pinned. One with a single
/// replica, which a former version of Hoist has deployed, gets its pin. The others get a warning.
/// Without the host's `engine`, all writable paths count as written.
pub(crate) async fn before_drain(
    manager: &Engine,
    node: &ObservedNode,
    engine: Option<&Engine>,
    operator: &Operator,
) -> Result<(), EngineError> {
    let (host, mut services) = (node.host_name(), manager.services(&[labels::PROJECT]).await?);
    services.retain(|found| {
        found.replicas.is_some()
            && !found.labels.contains_key(labels::PINNED_TO)
            && !writable_paths(&found.spec).is_empty()
    });
    if services.is_empty() {
        return Ok(());
    }
    let (records, tasks) = tokio::try_join!(manager.data_records(None), manager.tasks_on(&node.id))?;
    services.retain(|found| tasks.iter().any(|task| task.service_id == found.id));
    let mut is_written = BTreeMap::new();
    for service in &services {
        let project = service.labels.get(labels::PROJECT);
        for path in writable_paths(&service.spec) {
            if (records.iter()).any(|record| record.shared && record.name == path && Some(&record.project) == project) {
                continue;
            }
            if let Some(engine) = engine.filter(|_| !is_written.contains_key(&path)) {
                let content = paths::content(engine, &path).await;
                is_written.insert(path.clone(), matches!(content, Ok(PathContent::Written) | Err(_)));
            }
            if is_written.get(&path) == Some(&false) {
                continue;
            }
            if service.replicas == Some(1) {
                let pinned = |found: &ObservedService| {
                    let mut spec = found.spec.clone();
                    pin::set(&mut spec, &[host.to_owned()], &[]);
                    Some(spec)
                };
                manager.modify_service(&service.id, pinned).await?;
                break;
            }
            operator.events.warn(format!(
                "the data of service {} in {} stays on `{host}`: other hosts have their own copy",
                service.name,
                data::shown(&path)
            ));
        }
    }
    Ok(())
}

fn writable_paths(spec: &models::ServiceSpec) -> BTreeSet<String> {
    let mounts = data::mounted_by(spec);
    let paths = mounts.filter(|(name, writes)| *writes && data::is_path(name) && !data::is_system_path(name));
    paths.map(|(path, _)| hoist_compose::normal_path(path)).collect()
}
