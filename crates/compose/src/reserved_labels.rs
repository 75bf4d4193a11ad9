//! Refuses labels with the prefixes of Hoist and Docker. Both identify objects by such labels, so a
//! file could use them to pose as another project, a host or an ingress route.

use super::findings::Findings;
use super::tree::Node;

const PREFIXES: [&str; 2] = ["dev.hoist.", "com.docker."];

/// Returns whether only Hoist and Docker may set a label.
pub fn is_reserved(label: &str) -> bool {
    prefix_of(label).is_some()
}

fn prefix_of(label: &str) -> Option<&'static str> {
    let label = label.trim_start().to_ascii_lowercase();
    PREFIXES.into_iter().find(|prefix| label.starts_with(prefix))
}

/// Checks all labels of a project whose `label_file` is resolved.
///
/// Docker Compose accepts these labels, so they are errors only for commands that deploy (`unusable`).
/// In `x-hosts` they are errors for all commands.
pub(crate) fn check(project: &Node, findings: &mut Findings, unusable: &mut Findings) {
    let section = |name: &str| {
        let entries = project.get(name).and_then(Node::as_map).into_iter().flatten();
        entries.map(|(_, entry)| &entry.value)
    };
    for service in section("services") {
        let mounts = service.get("volumes").and_then(Node::as_list).unwrap_or_default();
        let mounts = mounts.iter().map(|mount| mount.get("volume"));
        let parts = [Some(service), service.get("deploy"), service.get("build")];
        for part in parts.into_iter().chain(mounts).flatten() {
            check_labels(part, unusable);
        }
    }
    for resource in ["networks", "volumes", "configs", "secrets"]
        .into_iter()
        .flat_map(section)
    {
        check_labels(resource, unusable);
    }
    for group in section("x-hosts") {
        check_labels(group, findings);
    }
}

fn check_labels(owner: &Node, findings: &mut Findings) {
    for (label, entry) in owner.get("labels").and_then(Node::as_map).into_iter().flatten() {
        if let Some(prefix) = prefix_of(label) {
            let message = format!("the label `{label}` has the reserved prefix `{prefix}`");
            let hint = "remove the label, or use a prefix of your own, such as `com.example.`";
            findings.error_hint(message, &entry.key, hint);
        }
    }
}
