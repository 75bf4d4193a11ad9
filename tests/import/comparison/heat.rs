//! Compares the servers and containers of a Heat template with the result.
//!
//! Only scalars and parameters are compared. The cases compare the results of functions.

use hoist_compose::tree::Node;

use super::{ImportComparison, VariableValues, at, bare, entries, pairs, resolved, texts};

/// Properties of a server, each with its key in `x-openstack`.
const SERVER: [(&str, &str); 8] = [
    ("image", "image"),
    ("ImageId", "image"),
    ("flavor", "flavor"),
    ("InstanceType", "flavor"),
    ("key_name", "keypair"),
    ("KeyName", "keypair"),
    ("availability_zone", "availability_zone"),
    ("AvailabilityZone", "availability_zone"),
];

pub fn compare(comparison: &mut ImportComparison<'_>, template: &Node, sources: &[Node]) {
    let values = |node: &Node| -> Option<String> {
        let Some(name) = node.get("get_param").or_else(|| node.get("Ref")) else {
            return node.scalar_text();
        };
        let name = name.as_text()?;
        let mut given = sources.iter().filter_map(|source| {
            at(source, &["parameters", name]).or_else(|| at(source, &["parameter_defaults", name]))
        });
        let given = given.rfind(|node| node.as_map().is_none());
        let parameter = at(template, &["parameters", name]).or_else(|| at(template, &["Parameters", name]))?;
        let default = parameter.get("default").or_else(|| parameter.get("Default"));
        let hidden = parameter.get("hidden").or_else(|| parameter.get("NoEcho")).is_some();
        given.or(default.filter(|_| !hidden))?.scalar_text()
    };
    for (name, entry) in entries(either(template, "resources", "Resources")) {
        // A group repeats the definition of one resource.
        let definition = either(&entry.value, "properties", "Properties")
            .and_then(|properties| either(properties, "resource_def", "resource"))
            .filter(|definition| definition.as_map().is_some())
            .unwrap_or(&entry.value);
        let kind = either(definition, "type", "Type")
            .and_then(Node::as_text)
            .unwrap_or_default();
        let Some(properties) = either(definition, "properties", "Properties") else {
            continue;
        };
        let is_server = matches!(
            kind,
            "OS::Nova::Server" | "AWS::EC2::Instance" | "Rackspace::Cloud::Server"
        );
        let (found, copies): (_, &[&str]) = match kind {
            "DockerInc::Docker::Container" => (comparison.service(name).cloned(), &["deploy", "replicas"]),
            _ if is_server => (group(comparison, name), &["count"]),
            _ => continue,
        };
        let Some(found) = found else {
            comparison.require(false, name, &entry.key, &entry.value);
            continue;
        };
        let count = entry
            .value
            .get("properties")
            .and_then(|group| either(group, "count", "desired_capacity"));
        if let Some((node, count)) = count.and_then(|node| Some((node, values(node)?))) {
            let copies = at(&found, copies).and_then(Node::scalar_text);
            let holds = resolved(copies.as_deref().unwrap_or("1"), &VariableValues::new()) == count;
            comparison.require(holds, &format!("count of {name}"), &node.place, node);
        }
        if !is_server {
            container(comparison, name, properties, &values);
        } else if entry.value.get("external_id").is_none() {
            // A pool has one key pair. The warning about another one is at the name of its server.
            let is_named = comparison.is_named(&entry.key, &bare(entry));
            let keys = SERVER.iter().filter(|(_, key)| !(is_named && *key == "keypair"));
            for (property, key) in keys {
                let Some((node, value)) = properties.get(property).and_then(|node| Some((node, values(node)?))) else {
                    continue;
                };
                let found = at(&found, &["openstack", key]).or_else(|| at(&comparison.result, &["x-openstack", key]));
                let found = found.and_then(Node::scalar_text).unwrap_or_default();
                let holds = resolved(&found, &VariableValues::new()) == value;
                comparison.require(holds, &format!("{property} of {name}"), &node.place, node);
            }
        }
    }
}

/// Returns the value of a key that has two names.
fn either<'n>(node: &'n Node, one: &str, other: &str) -> Option<&'n Node> {
    node.get(one).or_else(|| node.get(other))
}

/// Returns the text of a scalar or of a parameter.
type Evaluate<'v> = dyn Fn(&Node) -> Option<String> + 'v;

/// Returns the host group for a server.
fn group(comparison: &ImportComparison<'_>, server: &str) -> Option<Node> {
    let name = server.to_lowercase().replace(|c: char| !c.is_ascii_alphanumeric(), "-");
    at(&comparison.result, &["x-hosts", name.trim_matches('-')]).cloned()
}

fn container(comparison: &mut ImportComparison<'_>, name: &str, properties: &Node, values: &Evaluate<'_>) {
    let found = comparison.service(name).cloned().expect("the caller found it");
    let result = |text: &str| resolved(text, &VariableValues::new());
    if let Some((node, image)) = properties.get("image").and_then(|node| Some((node, values(node)?))) {
        let holds = found.get("image").and_then(Node::scalar_text).map(|text| result(&text)) == Some(image);
        comparison.require(holds, &format!("image of {name}"), &node.place, node);
    }
    if let Some(node) = properties.get("cmd")
        && let Some(words) = node
            .as_list()
            .and_then(|list| list.iter().map(values).collect::<Option<Vec<_>>>())
    {
        let command = found.get("command").map(texts).unwrap_or_default();
        let holds = command.iter().map(|word| result(word)).eq(words);
        comparison.require(holds, &format!("cmd of {name}"), &node.place, node);
    }
    let environment = found.get("environment").map(pairs).unwrap_or_default();
    for item in properties.get("env").and_then(Node::as_list).unwrap_or_default() {
        // The index of a copy is not replaced, or it is 0.
        let Some(text) = item.scalar_text().filter(|text| !text.contains('%')) else {
            continue;
        };
        let holds = environment
            .iter()
            .any(|pair| format!("{}={}", result(&pair.key), result(&pair.value)) == text);
        comparison.require(holds, &format!("env of {name}: {text}"), &item.place, item);
    }
    let ports = found.get("ports").and_then(Node::as_list).unwrap_or_default();
    for (port, entry) in entries(properties.get("port_bindings")) {
        let Some(host) = entry.value.scalar_text() else {
            continue;
        };
        let port = port.trim_suffix("/tcp");
        let holds = ports.iter().any(|found| {
            let part = |key: &str| found.get(key).and_then(Node::scalar_text).unwrap_or_default();
            found.scalar_text().as_deref() == Some(&format!("{host}:{port}"))
                || (part("published") == host && port.starts_with(&part("target")))
        });
        comparison.require(
            holds,
            &format!("port_bindings of {name}: {port}"),
            &entry.key,
            &entry.value,
        );
    }
    let volumes = found.get("volumes").map(texts).unwrap_or_default();
    for (source, entry) in entries(properties.get("volumes")) {
        let Some(target) = entry.value.scalar_text() else {
            continue;
        };
        let holds = volumes.contains(&format!("{source}:{target}"));
        comparison.require(holds, &format!("volumes of {name}: {source}"), &entry.key, &entry.value);
    }
}
