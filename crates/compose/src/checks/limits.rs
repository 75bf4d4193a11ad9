//! Checks replicas and resource limits, which a service can set in two attributes.

use crate::findings::Findings;
use crate::tree::{Node, Put, Value};

pub fn check(service: &Node, findings: &mut Findings) {
    replicas(service, findings);
    doubled_limits(service, findings);
}

fn replicas(service: &Node, findings: &mut Findings) {
    let scale = service.get("scale");
    let replicas = service.get("deploy").and_then(|deploy| deploy.get("replicas"));
    for (name, node) in [("scale", scale), ("replicas", replicas)] {
        if let (Some(wanted), Some(node)) = (number(node), node)
            && wanted < 0
        {
            findings.error(format!("`{name}` must be 0 or more, not {wanted}"), &node.place);
        }
    }
    if let (Some(left), Some(right), Some(scale)) = (number(scale), number(replicas), scale)
        && left != right
    {
        let message = format!("`scale` is {left}, but `deploy.replicas` is {right}");
        findings.error_hint(message, &scale.place, "set only `deploy.replicas`");
    }
    let wanted = number(scale).or(number(replicas)).unwrap_or(1);
    if let Some(name) = service.get("container_name").filter(|name| name.as_text() != Some(""))
        && wanted > 1
    {
        let message = format!("`container_name` allows only one replica, not {wanted}: container names are unique");
        findings.error_hint(message, &name.place, "remove `container_name`");
    }
}

fn number(node: Option<&Node>) -> Option<i128> {
    match node?.value {
        Value::Integer(number) => Some(number),
        _ => None,
    }
}

/// Compares the limits of the service (`mem_limit`) with those of `deploy.resources`. If the
/// section in `deploy.resources` exists, a missing limit counts as 0, as in docker compose.
fn doubled_limits(service: &Node, findings: &mut Findings) {
    let resources = service.get("deploy").and_then(|deploy| deploy.get("resources"));
    for (old, kind, new) in [
        ("cpus", "limits", "cpus"),
        ("mem_limit", "limits", "memory"),
        ("mem_reservation", "reservations", "memory"),
        ("pids_limit", "limits", "pids"),
    ] {
        let (Some(left), Some(section)) = (service.get(old), resources.and_then(|resources| resources.get(kind)))
        else {
            continue;
        };
        if section.as_map().is_none() {
            continue;
        }
        let right = section.get(new);
        if left.is_invalid() || right.is_some_and(Node::is_invalid) {
            continue;
        }
        let (amount, other) = (amount(Some(left)), amount(right));
        if amount != 0.0 && amount.to_bits() != other.to_bits() {
            let message = match right {
                Some(_) => format!("`{old}` and `deploy.resources.{kind}.{new}` have different values"),
                None => format!("`{old}` is set, but `deploy.resources.{kind}` has no `{new}`"),
            };
            let hint = format!("set only `deploy.resources.{kind}.{new}`");
            findings.error_hint(message, &left.place, hint);
        }
    }
}

fn amount(node: Option<&Node>) -> f64 {
    let text = node.and_then(Node::scalar_text);
    text.and_then(|text| text.parse().ok()).unwrap_or(0.0)
}

/// Copies `scale` to `deploy.replicas` if the service has `deploy`.
pub fn share_scale(project: &mut Node) {
    for service in project.values_mut("services") {
        let scale = service
            .get("scale")
            .and_then(|scale| Some((number(Some(scale))?, scale.place.clone())));
        let deploy = service.get_mut("deploy").and_then(Node::as_map_mut);
        if let (Some((scale, place)), Some(deploy)) = (scale, deploy) {
            deploy.put("replicas", Node::new(Value::Integer(scale), place));
        }
    }
}
