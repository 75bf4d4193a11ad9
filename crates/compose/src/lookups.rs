//! Looks up variables without a value in one set of files: in lists of `environment`, and as
//! sources of secrets and configs.
//!
//! An included set has its own variables, so the lookup runs before the set joins the project. The
//! mapping form of `environment` is completed later, on the whole project.

use std::collections::BTreeMap;

use super::tree::{Node, Put, Value};

/// Adds the values to entries of `environment` lists that are only a name.
pub fn entries(project: &mut Node, variables: &BTreeMap<String, String>) {
    for service in project.values_mut("services") {
        for item in service.items_mut("environment") {
            if let Some(name) = item.as_text()
                && let Some(value) = variables.get(name)
            {
                item.value = Value::Text(format!("{name}={value}"));
            }
        }
    }
}

/// Sets `content` of the configs in an included set from their variable. As in docker compose, the
/// validation of the project then reports two sources for these configs.
pub fn contents(project: &mut Node, variables: &BTreeMap<String, String>) {
    for config in project.values_mut("configs") {
        let name = config.get("environment").cloned();
        if let Some(name) = name
            && let Some(value) = name.as_text().and_then(|name| variables.get(name))
            && let Some(config) = config.as_map_mut()
        {
            config.put("content", Node::text(value, &name.place));
        }
    }
}

/// Saves the variables that secrets of an included set refer to, for the including project.
pub fn remember(project: &Node, variables: &BTreeMap<String, String>, outside: &mut BTreeMap<String, String>) {
    let secrets = project.get("secrets").and_then(Node::as_map);
    for secret in secrets.into_iter().flat_map(|secrets| secrets.values()) {
        if let Some(name) = secret.value.get("environment").and_then(Node::as_text)
            && let Some(value) = variables.get(name)
        {
            outside.entry(name.to_owned()).or_insert_with(|| value.clone());
        }
    }
}
