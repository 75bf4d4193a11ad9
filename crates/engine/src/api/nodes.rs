//! Lists, changes and removes the nodes of a cluster. The engine must be a manager.

use std::collections::BTreeMap;

use bollard::query_parameters::{DeleteNodeOptions, ListNodesOptions, UpdateNodeOptions};

use crate::error::EngineError;
use crate::models;
use crate::state::observation::ObservedNode;
use crate::transport::connection::Engine;
use crate::transport::retry::{CHANGED_MEANWHILE, retry};

/// A node's availability for tasks (Engine API: *NodeSpec*, `Availability`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Availability {
    /// The node gets new tasks.
    Active,
    /// The node keeps its tasks but gets no new ones.
    Pause,
    /// The node's tasks move to other nodes.
    Drain,
}

/// A change of one node. `None` and empty values keep the current settings.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct NodeChange {
    /// Whether the node gets new tasks and keeps its current ones.
    pub availability: Option<Availability>,
    /// `true` promotes the node to manager, `false` demotes it to worker.
    pub manager: Option<bool>,
    /// Labels to add or to overwrite.
    pub set_labels: BTreeMap<String, String>,
    /// Keys of labels to remove. Missing ones are ignored.
    pub remove_labels: Vec<String>,
}

impl Engine {
    /// Lists all nodes of the cluster, including those that are down.
    pub async fn nodes(&self) -> Result<Vec<ObservedNode>, EngineError> {
        let listed = self
            .docker
            .list_nodes(None::<ListNodesOptions>)
            .await
            .map_err(self.failed("list nodes"))?;
        Ok(listed.into_iter().map(observed_node).collect())
    }

    /// Changes the settings that differ, and returns whether there were any. Repeats the change if
    /// the node's version changes at the same time. This also happens without a user's change.
    pub async fn change_node(&self, node: &str, change: &NodeChange) -> Result<bool, EngineError> {
        let action = format!("change node `{node}`");
        let modify = || async {
            let found = self.docker.inspect_node(node).await;
            let found = found.map_err(self.failed(action.clone()))?;
            let version = found.version.and_then(|version| version.index).unwrap_or_default();
            let before = found.spec.unwrap_or_default();
            let mut spec = before.clone();
            change.apply(&mut spec);
            if spec == before {
                return Ok(false);
            }
            let options = UpdateNodeOptions {
                version: i64::try_from(version).unwrap_or(i64::MAX),
            };
            let updated = self.docker.update_node(node, spec, options).await;
            updated.map(|()| true).map_err(self.failed(action.clone()))
        };
        retry(CHANGED_MEANWHILE, EngineError::is_out_of_sequence, modify).await
    }

    /// Removes a node from the cluster. `force` includes nodes that are still up.
    pub async fn remove_node(&self, node: &str, force: bool) -> Result<(), EngineError> {
        self.docker
            .delete_node(node, Some(DeleteNodeOptions { force }))
            .await
            .map_err(self.failed(format!("remove node `{node}`")))
    }
}

impl NodeChange {
    fn apply(&self, spec: &mut models::NodeSpec) {
        if let Some(availability) = self.availability {
            spec.availability = Some(match availability {
                Availability::Active => models::NodeSpecAvailabilityEnum::ACTIVE,
                Availability::Pause => models::NodeSpecAvailabilityEnum::PAUSE,
                Availability::Drain => models::NodeSpecAvailabilityEnum::DRAIN,
            });
        }
        if let Some(manager) = self.manager {
            spec.role = Some(if manager {
                models::NodeSpecRoleEnum::MANAGER
            } else {
                models::NodeSpecRoleEnum::WORKER
            });
        }
        let labels = spec.labels.get_or_insert_default();
        for name in &self.remove_labels {
            labels.remove(name);
        }
        for (name, value) in &self.set_labels {
            labels.insert(name.clone(), value.clone());
        }
    }
}

fn observed_node(node: models::Node) -> ObservedNode {
    let spec = node.spec.unwrap_or_default();
    let description = node.description.unwrap_or_default();
    let status = node.status.unwrap_or_default();
    let engine = description.engine.unwrap_or_default();
    let platform = description.platform.unwrap_or_default();
    let resources = description.resources.unwrap_or_default();
    let reachable = |status: &models::ManagerStatus| status.reachability == Some(models::Reachability::REACHABLE);
    // A leader's connection to itself can have no real address.
    let reported = status.addr.unwrap_or_default();
    let advertised = node
        .manager_status
        .as_ref()
        .and_then(|status| status.addr.as_ref()?.parse::<std::net::SocketAddr>().ok());
    let advertised = advertised.filter(|_| matches!(reported.as_str(), "0.0.0.0" | "127.0.0.1"));
    ObservedNode {
        id: node.id.unwrap_or_default(),
        name: description.hostname.unwrap_or_default(),
        labels: spec.labels.unwrap_or_default().into_iter().collect(),
        manager: spec.role == Some(models::NodeSpecRoleEnum::MANAGER),
        reachable: node.manager_status.as_ref().map(reachable),
        leader: node.manager_status.and_then(|status| status.leader).unwrap_or_default(),
        ready: status.state == Some(models::NodeState::READY),
        unknown: status.state == Some(models::NodeState::UNKNOWN),
        active: spec.availability == Some(models::NodeSpecAvailabilityEnum::ACTIVE),
        address: advertised.map_or(reported, |address| address.ip().to_string()),
        engine_version: engine.engine_version.unwrap_or_default(),
        operating_system: platform.os.unwrap_or_default(),
        architecture: platform.architecture.unwrap_or_default(),
        nano_cpus: resources.nano_cpus.unwrap_or_default(),
        memory_bytes: resources.memory_bytes.unwrap_or_default(),
        generic_resources: Some(generic_resources(
            resources.generic_resources.as_deref().unwrap_or_default(),
        )),
        version: node.version.and_then(|version| version.index).unwrap_or_default(),
        volume_drivers: (engine.plugins.into_iter().flatten())
            .filter_map(|plugin| plugin.name.filter(|_| plugin.typ.as_deref() == Some("Volume")))
            .collect(),
        engine_labels: engine.labels.unwrap_or_default().into_iter().collect(),
    }
}

/// Counts generic resources by kind. A named resource counts as one.
pub fn generic_resources(resources: &[models::GenericResourcesInner]) -> BTreeMap<String, i64> {
    let mut all = BTreeMap::new();
    for resource in resources {
        let counted = resource.discrete_resource_spec.as_ref();
        let counted = counted.and_then(|spec| Some((spec.kind.clone()?, spec.value.unwrap_or(0))));
        let named = resource.named_resource_spec.as_ref();
        let named = named.and_then(|spec| Some((spec.kind.clone()?, 1)));
        for (kind, number) in counted.into_iter().chain(named) {
            *all.entry(kind).or_default() += number;
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_change_without_effect_keeps_the_spec() {
        let mut spec = models::NodeSpec {
            labels: Some([("tier".to_owned(), "web".to_owned())].into()),
            role: Some(models::NodeSpecRoleEnum::WORKER),
            availability: Some(models::NodeSpecAvailabilityEnum::ACTIVE),
            ..models::NodeSpec::default()
        };
        let before = spec.clone();
        let mut change = NodeChange {
            availability: Some(Availability::Active),
            manager: Some(false),
            set_labels: [("tier".to_owned(), "web".to_owned())].into(),
            remove_labels: vec!["absent".into()],
        };
        change.apply(&mut spec);
        assert_eq!(spec, before);
        change.remove_labels = vec!["tier".into()];
        change.set_labels.clear();
        change.apply(&mut spec);
        assert_eq!(spec.labels, Some([].into()));
    }
}
