//! Converts the definition of a service to and from the JSON that pools store and that digests cover.
//!
//! That JSON has the key `HealthCheck` where the Engine API has `Healthcheck`. With the API's key, the
//! digests of running services would change, and a rollback would drop the stored healthcheck.

use hoist_engine::models::ServiceSpec;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use serde_json::{Value, json};

const STORED: &str = "HealthCheck";
const OF_API: &str = "Healthcheck";

pub(crate) fn json(spec: &ServiceSpec) -> Value {
    renamed(json!(spec), OF_API, STORED)
}

pub(crate) fn serialize<S: Serializer>(spec: &ServiceSpec, serializer: S) -> Result<S::Ok, S::Error> {
    json(spec).serialize(serializer)
}

pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<ServiceSpec, D::Error> {
    let spec = renamed(Value::deserialize(deserializer)?, STORED, OF_API);
    serde_json::from_value(spec).map_err(de::Error::custom)
}

fn renamed(mut spec: Value, from: &str, to: &str) -> Value {
    if let Some(Value::Object(container)) = spec.pointer_mut("/TaskTemplate/ContainerSpec")
        && let Some(check) = container.remove(from)
    {
        container.insert(to.to_owned(), check);
    }
    spec
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::operations::in_service::PreUpgradeState;
    use crate::swarm::spec_parts;

    #[test]
    fn stored_version_keeps_its_healthcheck() {
        let container = json!({"Image": "web:1", "HealthCheck": {"Test": ["CMD", "true"]}});
        let stored = json!({"spec": {"TaskTemplate": {"ContainerSpec": container}}, "update_config": null});
        let state: PreUpgradeState = serde_json::from_value(stored.clone()).unwrap();
        let check = spec_parts::container(&state.spec).unwrap().healthcheck.clone();
        assert_eq!(check.unwrap().test.unwrap(), ["CMD", "true"]);
        assert_eq!(json!(state), stored);
    }
}
