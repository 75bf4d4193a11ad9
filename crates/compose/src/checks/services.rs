//! Checks a service for undefined references and contradictions.

use super::CheckedProject;
use crate::findings::Findings;
use crate::model::glance;
use crate::reserved_labels::is_reserved;
use crate::tree::{Entry, Node};
use crate::typed::read::{entries, list};

pub fn check(whole: &CheckedProject<'_>, name: &str, entry: &Entry, findings: &mut Findings) {
    let service = &entry.value;
    let mistyped = service
        .as_map()
        .is_some_and(|keys| keys.values().any(|entry| entry.value.is_invalid()));
    let image = service.get("image").is_some_and(|image| image.as_text() != Some(""));
    if !mistyped && !image && service.get("build").is_none() && service.get("provider").is_none() {
        findings.error_hint(
            format!("the service `{name}` has neither `image` nor `build`"),
            &entry.key,
            "set `image` or `build`",
        );
    }
    glance_image(service, findings);
    depends_on(whole, service, findings);
    networks(whole, service, findings);
    healthcheck(service, findings);
    watch(service, findings);
    for mount in list(service, "volumes") {
        let is_volume = mount.get("type").and_then(Node::as_text) == Some("volume");
        if let (true, Some(source)) = (is_volume, mount.get("source"))
            && let Some(volume) = source.as_text().filter(|volume| !volume.is_empty())
        {
            whole.defined("volumes", "volume", volume, &source.place, findings);
        }
    }
    for (kind, what) in [("configs", "config"), ("secrets", "secret")] {
        for item in list(service, kind) {
            match item.get("source") {
                Some(source) => {
                    if let Some(name) = source.as_text() {
                        whole.defined(kind, what, name, &source.place, findings);
                    }
                }
                None if item.is_invalid() => {}
                None => findings.error(format!("an entry of `{kind}` needs `source`"), &item.place),
            }
        }
    }
    for reference in crate::ingress::secret_references(service) {
        if let Some(name) = reference.as_text() {
            whole.defined("secrets", "secret", name, &reference.place, findings);
        }
    }
    for (model, entry) in entries(service, "models") {
        whole.defined("models", "model", model, &entry.key, findings);
    }
    constraints(whole, service, findings);
}

fn glance_image(service: &Node, findings: &mut Findings) {
    let Some(image) = service.get("image") else { return };
    let (message, hint) = match image.as_text().and_then(|text| text.strip_prefix(glance::SCHEME)) {
        Some("") => ("`glance://` names no image", "add the name or id of an image in Glance"),
        Some(_) if service.get("build").is_some() => (
            "an image in Glance cannot have `build`",
            "remove `build`, and store the built image with `hoist image to-glance`",
        ),
        _ => return,
    };
    findings.error_hint(message, &image.place, hint);
}

fn depends_on(whole: &CheckedProject<'_>, service: &Node, findings: &mut Findings) {
    for (dependency, entry) in entries(service, "depends_on").filter(|(_, entry)| !entry.value.is_invalid()) {
        let required = entry.value.get("required").is_some_and(Node::is_true);
        if required || !whole.disabled.contains_key(dependency) {
            whole.service_exists(dependency, &entry.key, findings);
        }
    }
}

fn networks(whole: &CheckedProject<'_>, service: &Node, findings: &mut Findings) {
    let networks = service.get("networks").and_then(Node::as_map);
    for (network, entry) in networks.into_iter().flatten() {
        whole.defined("networks", "network", network, &entry.key, findings);
    }
    let mode = service.get("network_mode").filter(|mode| mode.as_text() != Some(""));
    if let Some(mode) = mode {
        if networks.is_some_and(|networks| !networks.is_empty()) {
            let message = "`network_mode` and `networks` are mutually exclusive";
            findings.error(message, &mode.place);
        }
        if let Some(name) = mode.as_text().and_then(|text| text.strip_prefix("service:")) {
            whole.service_exists(name, &mode.place, findings);
        }
    }
}

fn healthcheck(service: &Node, findings: &mut Findings) {
    let test = service
        .get("healthcheck")
        .and_then(|healthcheck| healthcheck.get("test"));
    let first = test.and_then(Node::as_list).and_then(|test| test.first());
    if let Some(first) = first
        && let Some(text) = first.as_text()
        && !matches!(text, "CMD" | "CMD-SHELL" | "NONE")
    {
        let message = format!("a list in `test` must begin with `CMD`, `CMD-SHELL` or `NONE`, not `{text}`");
        let hint = "use a string to run the command in a shell";
        findings.error_hint(message, &first.place, hint);
    }
}

fn watch(service: &Node, findings: &mut Findings) {
    let Some(develop) = service.get("develop") else { return };
    for watch in list(develop, "watch") {
        let action = watch.get("action").and_then(Node::as_text);
        let target = watch.get("target").is_some_and(|target| target.as_text() != Some(""));
        if let (false, Some(action)) = (target, action)
            && !matches!(action, "rebuild" | "restart")
        {
            let message = format!("the action `{action}` needs `target`, the path in the container");
            findings.error(message, &watch.place);
        }
    }
}

const BY_HAND: &str = "set it in `labels` of a group, or on a single host with `hoist hosts label`";

/// Checks placement constraints against the labels of the host groups. An unknown label is only a
/// warning, because `hoist hosts label` can set it.
fn constraints(whole: &CheckedProject<'_>, service: &Node, findings: &mut Findings) {
    let Some(groups) = whole.section("x-hosts") else {
        return;
    };
    let placement = service.get("deploy").and_then(|deploy| deploy.get("placement"));
    let constraints = placement
        .and_then(|placement| placement.get("constraints"))
        .and_then(Node::as_list);
    for constraint in constraints.unwrap_or_default() {
        let Some(text) = constraint.as_text() else { continue };
        let Some((left, right)) = text.split_once("==") else {
            if !text.contains("!=") {
                let message = format!("invalid placement constraint `{text}`");
                let hint = "write `node.labels.KEY == VALUE` or `node.labels.KEY != VALUE`";
                findings.error_hint(message, &constraint.place, hint);
            }
            continue;
        };
        let label = left.trim().strip_prefix("node.labels.");
        // Hoist sets its own labels, and no group may.
        let Some(label) = label.filter(|label| !is_reserved(label)) else {
            continue;
        };
        let values = groups
            .values()
            .filter_map(|group| group.value.get("labels")?.get(label)?.scalar_text());
        let mut values = values.peekable();
        if values.peek().is_none() {
            let message = format!("no group of `x-hosts` has the label `{label}`");
            findings.warning_hint(message, &constraint.place, BY_HAND);
        } else if !values.any(|value| value == right.trim()) {
            let message = format!(
                "no group of `x-hosts` has the label `{label}` with the value `{}`",
                right.trim()
            );
            findings.warning_hint(message, &constraint.place, BY_HAND);
        }
    }
}
