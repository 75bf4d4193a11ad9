//! The request with which a node creates the container of a task (moby:
//! `daemon/cluster/executor/container`).

use serde_json::{Value, json};

use crate::fields::Fields;
use crate::state::cluster::SimulatedCluster;
use crate::state::networks::SimulatedNetwork;

/// The label prefix of containers that belong to tasks.
const SYSTEM: &str = "com.docker.swarm";

/// Returns the name of a task's container: `SERVICE.SLOT.TASK`, or `SERVICE.NODE.TASK` for a global
/// service.
pub(super) fn task_name(cluster: &SimulatedCluster, id: &str, node: Option<&str>) -> String {
    let task = &cluster.tasks[id];
    let service = cluster.services[&task.service].spec.text("Name");
    match (task.slot, node) {
        (0, Some(node)) => format!("{service}.{node}.{id}"),
        (slot, _) => format!("{service}.{slot}.{id}"),
    }
}

/// Returns a network as tasks refer to it (Engine API: *Network* of a task).
pub(super) fn attachment(network: &SimulatedNetwork) -> Value {
    let report = &network.report;
    let labels = report.get("Labels").filter(|labels| labels.is_object());
    let configs = report["IPAM"].items("Config").iter();
    let configs = configs.map(|pool| json!({"Subnet": pool["Subnet"], "Gateway": pool["Gateway"]}));
    let ipam = json!({"Driver": {"Name": "default"}, "Configs": configs.collect::<Vec<_>>()});
    json!({
        "ID": network.id, "CreatedAt": report["Created"], "UpdatedAt": report["Created"],
        "Spec": {
            "Name": report["Name"], "Labels": labels.unwrap_or(&json!({})), "DriverConfiguration": {"Name": "overlay"},
            "Attachable": report["Attachable"], "Internal": report["Internal"], "Ingress": report["Ingress"],
            "Scope": "swarm",
        },
        "DriverState": {"Name": "overlay", "Options": report["Options"]}, "IPAMOptions": ipam,
    })
}

/// Returns the *EndpointSettings* of a task's container on a network.
pub(super) fn endpoint(attached: &Value) -> Value {
    let address = attached.texts("Addresses").next().unwrap_or_default();
    let address = address.split('/').next().unwrap_or_default();
    json!({"IPAMConfig": {"IPv4Address": address}, "NetworkID": attached["Network"]["ID"]})
}

/// Returns the request for a task's container on a node.
pub(super) fn container_request(cluster: &SimulatedCluster, id: &str, node: &str, hostname: &str) -> Value {
    let task = &cluster.tasks[id];
    let container = &task.template["ContainerSpec"];
    let field = |name: &str| container.get(name).cloned().unwrap_or_default();
    let name = task_name(cluster, id, Some(node));
    let service = cluster.services[&task.service].spec.text("Name");
    let mut labels = field("Labels");
    for (name, value) in [
        ("task", ""),
        ("task.id", id),
        ("task.name", &name),
        ("node.id", node),
        ("service.id", &task.service),
        ("service.name", service),
    ] {
        labels[format!("{SYSTEM}.{name}")] = json!(value);
    }
    let of_host = task.ports.iter().filter(|port| port.text("PublishMode") == "host");
    let (mut exposed, mut bindings) = (json!({}), json!({}));
    for port in of_host {
        let key = format!("{}/{}", port.number("TargetPort"), port.text("Protocol"));
        let published = match port.number("PublishedPort") {
            0 => String::new(),
            number => number.to_string(),
        };
        exposed[&key] = json!({});
        bindings[&key] = json!([{"HostIp": "", "HostPort": published}]);
    }
    let limits = &task.template["Resources"]["Limits"];
    let pids = limits.get("Pids").filter(|pids| pids.as_i64() > Some(0));
    let dns = field("DNSConfig");
    let hosts = container.texts("Hosts").filter_map(|entry| {
        let mut words = entry.split_whitespace();
        let (address, name) = (words.next()?, words.next()?);
        Some(format!("{name}:{address}"))
    });
    let hosts: Vec<String> = hosts.collect();
    let log = &task.template["LogDriver"];
    let first = task.networks.first();
    let endpoints = first.map(|network| {
        let name = network["Network"]["Spec"].text("Name").to_owned();
        serde_json::Map::from_iter([(name, endpoint(network))])
    });
    let slot = task.slot.to_string();
    let placeholders = [
        ("Service.ID", task.service.as_str()),
        ("Service.Name", service),
        ("Node.ID", node),
        ("Node.Hostname", hostname),
        ("Task.ID", id),
        ("Task.Name", &name),
        ("Task.Slot", &slot),
    ];
    let expanded = |name: &str| expand(&field(name), &placeholders);
    json!({
        "Labels": labels, "StopSignal": field("StopSignal"), "Tty": field("TTY"), "OpenStdin": field("OpenStdin"),
        "User": field("User"), "Env": expanded("Env"), "Hostname": expanded("Hostname"), "WorkingDir": field("Dir"),
        "Image": field("Image"), "ExposedPorts": exposed, "Healthcheck": field("Healthcheck"),
        "Entrypoint": field("Command"), "Cmd": field("Args"),
        "HostConfig": {
            "GroupAdd": field("Groups"), "PortBindings": bindings, "Mounts": expanded("Mounts"),
            "ReadonlyRootfs": field("ReadOnly"), "Isolation": "default", "Init": field("Init"),
            "Sysctls": field("Sysctls"), "CapAdd": field("CapabilityAdd"), "CapDrop": field("CapabilityDrop"),
            "Dns": dns.get("Nameservers"), "DnsSearch": dns.get("Search"), "DnsOptions": dns.get("Options"),
            "ExtraHosts": if hosts.is_empty() { Value::Null } else { json!(hosts) }, "Ulimits": container.items("Ulimits"),
            "LogConfig": {"Type": log.text("Name"), "Config": log.get("Options")},
            "Memory": limits.number("MemoryBytes"), "NanoCpus": limits.number("NanoCPUs"), "PidsLimit": pids,
            "OomScoreAdj": field("OomScoreAdj"),
        },
        "NetworkingConfig": {"EndpointsConfig": endpoints.unwrap_or_default()},
    })
}

/// Replaces placeholders such as `{{.Task.Slot}}` in all texts of a value.
fn expand(value: &Value, placeholders: &[(&str, &str)]) -> Value {
    match value {
        Value::String(text) if text.contains("{{") => {
            let expanded = placeholders.iter().fold(text.clone(), |text, (name, value)| {
                let text = text.replace(&format!("{{{{.{name}}}}}"), value);
                text.replace(&format!("{{{{ .{name} }}}}"), value)
            });
            Value::String(expanded)
        }
        Value::Array(items) => items.iter().map(|item| expand(item, placeholders)).collect(),
        Value::Object(fields) => {
            let fields = fields
                .iter()
                .map(|(key, value)| (key.clone(), expand(value, placeholders)));
            Value::Object(fields.collect())
        }
        other => other.clone(),
    }
}
