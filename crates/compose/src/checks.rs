//! Checks references and conflicts across the whole project. `--no-consistency` skips these checks.
//!
//! The checks run on the active services of the converted tree, as in docker compose. They skip
//! values that an earlier stage has reported, and do not change the tree.

mod build;
mod cycles;
mod limits;
mod mounts;
mod services;

use std::collections::HashMap;

use super::findings::Findings;
use super::nearest;
use super::profiles::{self, Disabled};
use super::source::Place;
use super::tree::{Mapping, Node};

pub use limits::share_scale;

/// The project and the services that its profiles disable.
struct CheckedProject<'a> {
    project: &'a Node,
    disabled: &'a Disabled,
}

/// Checks the merged project.
pub fn check(project: &Node, disabled: &Disabled, findings: &mut Findings) {
    let whole = CheckedProject { project, disabled };
    for (name, entry) in whole.section("services").into_iter().flatten() {
        if !entry.value.is_invalid() {
            services::check(&whole, name, entry, findings);
            build::check(&whole, name, &entry.value, findings);
            limits::check(&entry.value, findings);
            mounts::check(&entry.value, findings);
        }
    }
    secrets(&whole, findings);
    cycles::check(project, findings);
}

impl<'a> CheckedProject<'a> {
    fn section(&self, kind: &str) -> Option<&'a Mapping> {
        self.project.get(kind)?.as_map()
    }

    /// Reports `name` if the section `kind` does not define it. `what` is the word for it in
    /// messages.
    fn defined(&self, kind: &str, what: &str, name: &str, place: &Place, findings: &mut Findings) {
        let known = self.project.get(kind);
        if known.is_some_and(Node::is_invalid) || known.is_some_and(|known| known.get(name).is_some()) {
            return;
        }
        let names = known.and_then(Node::as_map).into_iter().flat_map(|known| known.keys());
        let near = nearest::nearest(name, names.map(String::as_str));
        let hint = match near {
            Some(near) => format!("did you mean `{near}`?"),
            None if kind == "volumes" => {
                format!("write `./{name}` for a folder, or define a volume under the top-level `volumes:`")
            }
            None => format!("define it under the top-level `{kind}:`"),
        };
        findings.error_hint(format!("the {what} `{name}` is not defined"), place, hint);
    }

    /// Reports `name` if it is not an active service.
    fn service_exists(&self, name: &str, place: &Place, findings: &mut Findings) {
        let services = self.section("services");
        if services.is_some_and(|services| services.contains_key(name)) {
            return;
        }
        if let Some(entry) = self.disabled.get(name) {
            let profiles: Vec<String> = profiles::of(&entry.value).map(|name| format!("`{name}`")).collect();
            let message = format!("the service `{name}` is disabled: none of its profiles is active");
            let hint = format!("activate one of them with `--profile`: {}", profiles.join(", "));
            findings.error_hint(message, place, hint);
            return;
        }
        let known = services.into_iter().flat_map(Mapping::keys).chain(self.disabled.keys());
        let hint = nearest::hint(name, known.map(String::as_str));
        findings.error_optional_hint(format!("no service `{name}`"), place, hint);
    }
}

/// Reports secrets without a source, whether a service uses them or not.
fn secrets(whole: &CheckedProject<'_>, findings: &mut Findings) {
    for (name, entry) in whole.section("secrets").into_iter().flatten() {
        let is_set = |key: &str| {
            let node = entry.value.get(key);
            node.is_some_and(|node| node.is_invalid() || node.as_text().is_some_and(|text| !text.is_empty()))
        };
        let external = entry
            .value
            .get("external")
            .is_some_and(|node| node.is_true() || node.is_invalid());
        // `validate` reports secrets that have none of these keys.
        let mut sources = ["driver", "external", "environment"].iter();
        let is_valid = sources.any(|key| entry.value.get(key).is_some());
        if is_valid && !external && !is_set("file") && !is_set("environment") {
            findings.error_hint(
                format!("the secret `{name}` has neither `file` nor `environment`"),
                &entry.key,
                "set `file`, `environment` or `external: true`",
            );
        }
    }
}

/// Reports container names that two services share. Runs after the selection of services.
pub fn container_names(project: &Node, is_needed: impl Fn(&str) -> bool, findings: &mut Findings) {
    let mut seen: HashMap<&str, &str> = HashMap::new();
    let services = project.get("services").and_then(Node::as_map);
    for (name, entry) in services.into_iter().flatten() {
        let Some(node) = entry.value.get("container_name").filter(|_| is_needed(name)) else {
            continue;
        };
        let Some(container) = node.as_text().filter(|container| !container.is_empty()) else {
            continue;
        };
        if let Some(other) = seen.insert(container, name) {
            let message = format!("container name \"{container}\" is already in use by the service `{other}`");
            findings.error(message, &node.place);
        }
    }
}

#[cfg(test)]
mod tests;
