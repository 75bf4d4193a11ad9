//! Selects the active services by their profiles (Compose Specification, *profiles*).

use std::collections::BTreeSet;

use super::tree::{Mapping, Node};
use super::typed::read::entries;

/// Inactive services by name.
pub type Disabled = Mapping;

/// Removes the services whose profiles are not active, and returns them.
pub fn choose(project: &mut Node, active: &[String]) -> Disabled {
    let services = project.get_mut("services").and_then(Node::as_map_mut);
    let mut disabled = services.map(std::mem::take).unwrap_or_default();
    enable(project, &mut disabled, active);
    disabled
}

/// Restores the disabled services that have one of the active profiles.
pub fn enable(project: &mut Node, disabled: &mut Disabled, active: &[String]) {
    let Some(services) = project.get_mut("services").and_then(Node::as_map_mut) else {
        return;
    };
    for (name, entry) in std::mem::take(disabled) {
        let to = if is_active(&entry.value, active) {
            &mut *services
        } else {
            &mut *disabled
        };
        to.insert(name, entry);
    }
}

/// Returns the profiles of all services in alphabetical order.
pub fn all(project: &Node) -> Vec<String> {
    let named: BTreeSet<&str> = entries(project, "services")
        .flat_map(|(_, entry)| of(&entry.value))
        .collect();
    named.into_iter().map(str::to_owned).collect()
}

/// Returns the profiles of a service.
pub fn of(service: &Node) -> impl Iterator<Item = &str> {
    let profiles = service.get("profiles").and_then(Node::as_list).unwrap_or_default();
    profiles.iter().filter_map(Node::as_text)
}

fn is_active(service: &Node, active: &[String]) -> bool {
    let mut profiles = of(service).peekable();
    profiles.peek().is_none()
        || active.iter().any(|name| name == "*")
        || profiles.any(|name| active.iter().any(|active| active == name))
}
