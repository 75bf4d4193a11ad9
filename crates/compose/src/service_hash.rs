//! Calculates the label `com.docker.compose.config-hash` of containers, networks and volumes.
//!
//! The input is the canonical JSON of the service, with the keys in the order of docker compose.
//! Keys that do not change the containers are excluded.

use serde_json::{Map, Value};
use sha2::{Digest, Sha256};

use super::model::Project;
use super::print;
use super::schema::SERVICE;

/// The excluded keys. They affect images, the number of replicas, or when services start, but not
/// the configuration of containers.
const LEFT_OUT: [&str; 5] = ["build", "pull_policy", "scale", "depends_on", "profiles"];
/// Returns the hash of a service. `platform` is the default platform of builds. It applies to
/// services with `build` that do not set `platform`.
pub fn hash(service: &Value, platform: Option<&str>) -> String {
    hash_by(service, platform, Generation::Two)
}

/// The major versions of docker compose, whose hashes differ for bind mounts.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Generation {
    Two,
    Five,
}

/// Leaves out `create_host_path` if it has the default of this generation.
fn spell_bind_options(mounts: &mut Value, generation: Generation) {
    for mount in mounts.as_array_mut().into_iter().flatten() {
        if let Some(Value::Object(bind)) = mount.get_mut("bind") {
            bind.retain(|key, value| key != "create_host_path" || *value != (generation == Generation::Five));
        }
    }
}

fn hash_by(service: &Value, platform: Option<&str>, generation: Generation) -> String {
    let mut counted = Map::new();
    let built = service.get("build").is_some() && service.get("platform").is_none();
    let mut platform = platform.filter(|_| built);
    for (key, value) in service.as_object().into_iter().flatten() {
        if follows_platform(key)
            && let Some(platform) = platform.take()
        {
            counted.insert("platform".to_owned(), platform.into());
        }
        if LEFT_OUT.contains(&key.as_str()) {
            continue;
        }
        let mut value = value.clone();
        if key == "deploy"
            && let Some(deploy) = value.as_object_mut()
        {
            deploy.shift_remove("replicas");
        }
        if key == "volumes" {
            spell_bind_options(&mut value, generation);
        }
        counted.insert(key.clone(), value);
    }
    if let Some(platform) = platform {
        counted.insert("platform".to_owned(), platform.into());
    }
    of_json(&Value::Object(counted))
}

/// Returns the hash of a service's containers. It includes the ids of the containers that share
/// their namespaces or volumes, which `container_of` returns by service.
pub fn of_container(project: &Project, service: &str, container_of: impl Fn(&str) -> Option<String>) -> Option<String> {
    let service = with_partners(project, service, container_of)?;
    Some(hash(&service, project.default_platform.as_deref()))
}

/// Returns whether docker compose 2 or 5 gives this hash to the containers of a service.
pub fn is_of_container(
    found: &str,
    project: &Project,
    service: &str,
    container_of: impl Fn(&str) -> Option<String>,
) -> bool {
    with_partners(project, service, container_of).is_some_and(|service| {
        [Generation::Two, Generation::Five]
            .into_iter()
            .any(|generation| hash_by(&service, project.default_platform.as_deref(), generation) == found)
    })
}

fn with_partners(project: &Project, service: &str, container_of: impl Fn(&str) -> Option<String>) -> Option<Value> {
    let mut service = project.canonical.service(service)?;
    for key in ["network_mode", "pid", "ipc"] {
        if let Some(partner) = service[key].as_str().and_then(|mode| mode.strip_prefix("service:")) {
            service[key] = format!("container:{}", container_of(partner)?).into();
        }
    }
    let sources = service.get_mut("volumes_from").and_then(Value::as_array_mut);
    for source in sources.into_iter().flatten() {
        let mut parts = source.as_str()?.split(':');
        *source = match parts.next()? {
            "container" => parts.next()?.into(),
            partner => container_of(partner)?.into(),
        };
    }
    Some(service)
}

/// Returns the hash of the network with this key.
pub fn of_network(project: &Project, key: &str) -> Option<String> {
    Some(of_json(&project.canonical.resource("networks", key)?))
}

/// Returns the hash of the volume with this key. It includes the default driver.
pub fn of_volume(project: &Project, key: &str) -> Option<String> {
    let volume = project.canonical.resource("volumes", key)?;
    let mut counted = Map::new();
    counted.insert("name".to_owned(), volume["name"].clone());
    counted.insert("driver".to_owned(), "local".into());
    counted.extend(volume.as_object()?.clone());
    Some(of_json(&Value::Object(counted)))
}

fn of_json(value: &Value) -> String {
    let text = compact(&print::as_json(value));
    let digest = Sha256::digest(text.as_bytes());
    digest.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Returns whether a key comes after `platform` in the order of docker compose.
fn follows_platform(name: &str) -> bool {
    let mut keys = SERVICE.keys.iter().skip_while(|key| key.name != "platform");
    name != "platform" && keys.any(|key| key.name == name)
}

/// Removes the white space between the tokens of a JSON text.
fn compact(json: &str) -> String {
    let mut in_string = false;
    let mut escaped = false;
    let keep = |character: &char| {
        if !in_string {
            in_string = *character == '"';
            return !character.is_ascii_whitespace();
        }
        in_string = escaped || *character != '"';
        escaped = *character == '\\' && !escaped;
        true
    };
    json.chars().filter(keep).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn hash_ignores_keys_without_effect_on_containers() {
        let plain = json!({"image": "x", "deploy": {"resources": {}}});
        let more = json!({"profiles": ["a"], "build": {}, "image": "x", "scale": 3, "deploy": {"replicas": 3, "resources": {}}});
        assert_eq!(hash(&plain, None), hash(&more, None));
        assert_ne!(
            hash(&plain, None),
            hash(&json!({"image": "y", "deploy": {"resources": {}}}), None)
        );
    }

    #[test]
    fn default_platform_is_hashed_like_explicit_platform() {
        let own = json!({"build": {}, "image": "x", "platform": "linux/arm64", "ports": []});
        let other = json!({"build": {}, "image": "x", "ports": []});
        assert_eq!(hash(&own, Some("linux/amd64")), hash(&other, Some("linux/arm64")));
        assert_ne!(hash(&other, None), hash(&other, Some("linux/arm64")));
        assert_eq!(
            hash(&json!({"image": "x"}), Some("linux/arm64")),
            hash(&json!({"image": "x"}), None)
        );
    }

    #[test]
    fn compact_json_keeps_spaces_in_strings() {
        assert_eq!(
            compact("{\n  \"a b\": \"c \\\" d\",\n \"e\": [ ]\n}"),
            r#"{"a b":"c \" d","e":[]}"#
        );
    }
}
