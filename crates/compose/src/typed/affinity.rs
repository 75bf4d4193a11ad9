//! Reads Rancher's scheduling labels (`io.rancher.scheduler.*`) of a service.
//!
//! If `deploy` has an equivalent setting, the label sets it; otherwise it becomes an affinity rule.
//! An unknown rule only causes a warning, because the file is still valid.

use super::read::entries;
use crate::findings::Findings;
use crate::model::{AffinityRule, AffinityTarget, DeployMode, Service};
use crate::source::Place;
use crate::tree::Node;

const GLOBAL: &str = "io.rancher.scheduler.global";
const AFFINITY: &str = "io.rancher.scheduler.affinity:";
/// Labels that Rancher sets on containers. They contain the names of the stack and the service.
const OF_SERVICE: [&str; 2] = ["io.rancher.stack_service.name", "io.rancher.project_service.name"];

/// Applies the labels of a service. `node` is the service in the tree.
pub fn apply(service: &mut Service, node: &Node, findings: &mut Findings) {
    for (key, entry) in entries(node, "labels") {
        let value = entry.value.scalar_text().unwrap_or_default();
        if key == GLOBAL && value.eq_ignore_ascii_case("true") && service.deploy.mode == DeployMode::Replicated {
            service.deploy.mode = DeployMode::Global;
        }
        if let Some(rule) = key.strip_prefix(AFFINITY) {
            let pairs = value.split(',').map(str::trim).filter(|pair| !pair.is_empty());
            for pair in pairs {
                one_rule(service, rule, pair, &entry.value.place, findings);
            }
        }
    }
}

fn one_rule(service: &mut Service, rule: &str, pair: &str, place: &Place, findings: &mut Findings) {
    let (rule, near) = rule.strip_suffix("_ne").map_or((rule, true), |rule| (rule, false));
    let (subject, hard) = rule
        .strip_suffix("_soft")
        .map_or((rule, true), |subject| (subject, false));
    let (key, value) = pair
        .split_once('=')
        .map_or((pair, ""), |(key, value)| (key.trim(), value.trim()));
    let target = match subject {
        "host_label" if key.is_empty() || value.is_empty() => {
            let message = format!("the rule `{pair}` lacks a host label or its value: it has no effect");
            findings.warning_hint(message, place, "write `KEY=VALUE`");
            return;
        }
        "host_label" => {
            let constraint = format!("node.labels.{key} {} {value}", if near { "==" } else { "!=" });
            match hard {
                true => service.deploy.constraints.push(constraint),
                false => service.affinity.preferred.push(constraint),
            }
            return;
        }
        "container" => AffinityTarget::Name(pair.to_owned()),
        "container_label" if OF_SERVICE.contains(&key) => {
            let name = value.rsplit('/').next().unwrap_or(value);
            let own = name == service.name || name == "${service_name}" || name == "$${service_name}";
            AffinityTarget::Service(if own { service.name.clone() } else { name.to_owned() })
        }
        "container_label" => AffinityTarget::Label {
            key: key.to_owned(),
            value: value.to_owned(),
        },
        _ => {
            let message = format!("Rancher's scheduler has no rule `{subject}`: the label has no effect");
            findings.warning_hint(message, place, "use `host_label`, `container_label` or `container`");
            return;
        }
    };
    if target != AffinityTarget::Service(service.name.clone()) {
        service.affinity.containers.push(AffinityRule { target, near, hard });
        return;
    }
    match (near, hard) {
        // A service that excludes hosts with its own replicas runs at most once per host.
        (false, true) => {
            let most = service.deploy.max_replicas_per_node.unwrap_or(1);
            service.deploy.max_replicas_per_node = Some(most.min(1));
        }
        // Replicas are spread over the hosts anyway.
        (false, false) => {}
        (true, _) => findings.warning("an affinity rule of a service for itself has no effect", place),
    }
}

#[cfg(test)]
mod tests {
    use crate::model::{AffinityRule, AffinityTarget, DeployMode, Service};
    use crate::testing::loaded;

    fn service(labels: &str) -> Service {
        let text = format!("services:\n  db: {{image: x}}\n  web: {{image: x, labels: {{{labels}}}}}\n");
        loaded(&text).project.services["web"].clone()
    }

    fn affinity(rule: &str, value: &str) -> Service {
        service(&format!("'io.rancher.scheduler.affinity:{rule}': '{value}'"))
    }

    #[test]
    fn host_rule_with_an_empty_side_is_no_constraint() {
        let constraints = affinity("host_label", "disk=, =a, zone=b").deploy.constraints;
        assert_eq!(constraints, ["node.labels.zone == b"]);
    }

    #[test]
    fn labels_with_deploy_equivalent_set_deploy() {
        let labels = affinity("host_label", "disk=ssd, zone=a").deploy.constraints;
        assert_eq!(labels, ["node.labels.disk == ssd", "node.labels.zone == a"]);
        let labels = affinity("host_label_ne", "role=db").deploy.constraints;
        assert_eq!(labels, ["node.labels.role != db"]);
        assert_eq!(
            service("io.rancher.scheduler.global: 'true'").deploy.mode,
            DeployMode::Global
        );
        assert_eq!(
            service("io.rancher.scheduler.global: 'false'").deploy.mode,
            DeployMode::Replicated
        );
        for own in ["shop/web", "$${stack_name}/$${service_name}"] {
            let alone = affinity("container_label_ne", &format!("io.rancher.stack_service.name={own}"));
            assert_eq!(alone.deploy.max_replicas_per_node, Some(1), "{own}");
            assert!(alone.affinity.containers.is_empty());
        }
    }

    #[test]
    fn other_scheduling_labels_become_affinity_rules() {
        assert_eq!(
            affinity("host_label_soft_ne", "disk=hdd").affinity.preferred,
            ["node.labels.disk != hdd"]
        );
        let db = AffinityTarget::Service("db".into());
        let label = AffinityTarget::Label {
            key: "tier".into(),
            value: "data".into(),
        };
        for (rule, value, target, near, hard) in [
            (
                "container_label",
                "io.rancher.stack_service.name=shop/db",
                &db,
                true,
                true,
            ),
            (
                "container_label_ne",
                "io.rancher.stack_service.name=shop/db",
                &db,
                false,
                true,
            ),
            ("container_label_soft", "tier=data", &label, true, false),
            ("container_label_soft_ne", "tier=data", &label, false, false),
            (
                "container_ne",
                "cache",
                &AffinityTarget::Name("cache".into()),
                false,
                true,
            ),
        ] {
            let expected = AffinityRule {
                target: target.clone(),
                near,
                hard,
            };
            assert_eq!(affinity(rule, value).affinity.containers, [expected], "{rule}");
        }
    }
}
