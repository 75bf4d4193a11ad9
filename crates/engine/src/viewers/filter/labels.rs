//! Lists the labels that a viewer gets. Those of a Compose file are none of them.

use serde_json::{Map, Value, json};

use super::Filter;
use crate::state::labels::*;
use crate::viewers::fields::{pick, text};

/// They have names, numbers, times and routes.
const AS_THEY_ARE: &[&str] = &[
    PROJECT,
    SERVICE,
    CONTAINER_NUMBER,
    ONE_OFF,
    NETWORK,
    VOLUME,
    TASK,
    TASK_NAME,
    TASK_SERVICE,
    TASK_SERVICE_NAME,
    STACK_IMAGE,
    PINNED_TO,
    REPLICAS_BEFORE,
    REPLICAS_MOVING,
    STOPPED,
    STOPPED_FOR_UPDATE,
    INGRESS,
    TRIAL,
    PREVIEW,
    SYSTEM,
    RUN,
    REPLACES,
    REPLACES_FROM,
    REPLACES_TO,
    UPGRADED,
    ROLLING_BACK,
    CANCELLED,
    REPLICATED_JOB,
    COPIED_FROM,
    COPIED_FROM_CREATED,
    LOCK,
    LOCK_USER,
    LOCK_MACHINE,
    LOCK_COMMAND,
    LOCK_SINCE,
    LOCK_PROCESS,
    LOCK_PROCESS_START,
    LOCK_BOOT,
    LOCK_NAMESPACE,
    REVISION,
    REVISION_NUMBER,
    FAILED_CHANGE,
    FAILED_CHANGE_AT,
    DATA,
];
/// Those of Hoist on a node.
const OF_NODES: [&str; 11] = [
    POOL, GROUP, HOST, IPVS, ESP, MTU, FIREWALL, ADDRESS, BALANCER, VRRP, UPDATING,
];
const OF_JOB: &str = "schedule|timezone|timeout|catch_up|concurrency backup.sources.*";

/// Changes the JSON in a label.
pub(super) fn reduced(label: &Value, reduce: impl FnOnce(&Value) -> Value) -> Value {
    json!(reduce(&text(label).parse().unwrap_or_default()).to_string())
}

impl Filter {
    pub(super) fn labels(&self, all: &Value) -> Value {
        let copy = |(key, value): (&String, &Value)| {
            let value = match key.as_str() {
                key if AS_THEY_ARE.contains(&key) => json!(text(value)),
                CONFIG_HASH | DIGEST => json!(self.signer.disguise(text(value))),
                JOB => reduced(value, |own| pick(own, OF_JOB)),
                _ => return None,
            };
            Some((key.clone(), value))
        };
        all.as_object().into_iter().flatten().filter_map(copy).collect()
    }

    /// Files place their services by the other labels of a host. That of a Cinder volume may name any project.
    pub(super) fn labels_of_node(&self, all: &Value) -> Value {
        let is_of_volume = |key: &str| self.project.is_none() && key.starts_with(hoist_compose::model::cinder::LABEL);
        let mut own = all.as_object().cloned().unwrap_or_else(Map::new);
        own.retain(|key, _| !key.starts_with(OWN) || OF_NODES.contains(&key.as_str()) || is_of_volume(key));
        own.into()
    }
}
