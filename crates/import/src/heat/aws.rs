//! Renames resource types of Heat that are compatible with AWS, and their properties, to the types
//! of OpenStack that mean the same.

use indexmap::IndexMap;

use crate::conversion::{Conversion, at};
use hoist_compose::print::as_portable_yaml;
use hoist_compose::source::Place;
use hoist_compose::tree::{Entry, Mapping, Node, Value};

use super::nested::mapping_of;
use super::template::{HeatTemplate, Resource};
use super::types;

/// Properties with the same meaning, each with its name in the type of OpenStack.
type PropertyNames = &'static [(&'static str, &'static str)];

/// Properties and other attributes of a launch configuration.
type LaunchConfiguration = (Node, Vec<(String, Place, Node)>);

const LAUNCH: &str = "AWS::AutoScaling::LaunchConfiguration";
const SERVER: PropertyNames = &[
    ("ImageId", "image"),
    ("InstanceType", "flavor"),
    ("KeyName", "key_name"),
    ("AvailabilityZone", "availability_zone"),
    ("SecurityGroups", "security_groups"),
    ("SecurityGroupIds", "security_groups"),
    ("UserData", "user_data"),
    ("SubnetId", "networks"),
];
const GROUP: PropertyNames = &[
    ("MinSize", "min_size"),
    ("MaxSize", "max_size"),
    ("DesiredCapacity", "desired_capacity"),
    ("Size", "desired_capacity"),
    ("Cooldown", "cooldown"),
    ("LaunchConfigurationName", "resource"),
];
const SECURITY_GROUP: PropertyNames = &[("GroupDescription", "description"), ("SecurityGroupIngress", "rules")];
const ASSOCIATION: PropertyNames = &[
    ("InstanceId", "port_id"),
    ("EIP", "floatingip_id"),
    ("AllocationId", "floatingip_id"),
];
const RULE: PropertyNames = &[
    ("IpProtocol", "protocol"),
    ("FromPort", "port_range_min"),
    ("ToPort", "port_range_max"),
    ("CidrIp", "remote_ip_prefix"),
    ("SourceSecurityGroupId", "remote_group_id"),
    ("SourceSecurityGroupName", "remote_group_id"),
];

/// Renames the servers, groups of servers, addresses and security groups of a template.
pub(crate) fn rename(template: &mut HeatTemplate, conversion: &mut Conversion) {
    let launches: IndexMap<String, LaunchConfiguration> = template
        .resources
        .iter()
        .filter(|(_, resource)| resource.kind == LAUNCH)
        .filter_map(|(name, resource)| Some((name.clone(), (resource.properties.clone()?, resource.rest.clone()))))
        .collect();
    let mut used = Vec::new();
    for (name, resource) in &mut template.resources {
        match resource.kind.as_str() {
            "AWS::EC2::Instance" => {
                properties(resource, name, SERVER, conversion);
                if let Some(node) = resource.properties.as_mut().and_then(|node| node.get_mut("networks")) {
                    *node = mapping_of("subnet", node.clone());
                }
                types::SERVER.clone_into(&mut resource.kind);
            }
            "AWS::EC2::EIP" => {
                properties(resource, name, &[("InstanceId", "port_id")], conversion);
                types::FLOATING_IP.clone_into(&mut resource.kind);
            }
            "AWS::EC2::EIPAssociation" => {
                properties(resource, name, ASSOCIATION, conversion);
                types::FLOATING_IP_ASSOCIATION.clone_into(&mut resource.kind);
            }
            "AWS::EC2::SecurityGroup" => {
                properties(resource, name, SECURITY_GROUP, conversion);
                if let Some(node) = resource.properties.as_mut().and_then(|node| node.get_mut("rules")) {
                    match &mut node.value {
                        Value::List(rules) => rules.iter_mut().for_each(|rule| *rule = renamed(rule, RULE).0),
                        _ => *node = renamed(node, RULE).0,
                    }
                }
                types::SECURITY_GROUP.clone_into(&mut resource.kind);
            }
            "AWS::AutoScaling::AutoScalingGroup" | "OS::Heat::InstanceGroup" => {
                let launch = resource.properties.as_ref();
                let launch = launch.and_then(|node| referred(node.get("LaunchConfigurationName")?));
                let Some((launch, (of, rest))) = launch.and_then(|name| launches.get_key_value(&name)) else {
                    continue;
                };
                used.push(launch.clone());
                resource.rest.extend(rest.iter().cloned());
                properties(resource, name, GROUP, conversion);
                let (server, others) = renamed(of, SERVER);
                report(&others, launch, conversion);
                if let Some(node) = resource.properties.as_mut().and_then(|node| node.get_mut("resource")) {
                    let place = node.place.clone();
                    let kind = Node {
                        value: Value::Text(types::SERVER.to_owned()),
                        ..node.clone()
                    };
                    *node = mapping_of("type", kind);
                    if let Some(definition) = node.as_map_mut() {
                        let entry = Entry {
                            key: place,
                            value: server,
                        };
                        definition.insert("properties".to_owned(), entry);
                    }
                }
                types::AUTO_SCALING_GROUP.clone_into(&mut resource.kind);
            }
            _ => {}
        }
    }
    template.resources.retain(|name, _| !used.contains(name));
    template.left_out.extend(used);
}

/// Renames the properties of a resource, and reports those without an equivalent.
fn properties(resource: &mut Resource, name: &str, names: PropertyNames, conversion: &mut Conversion) {
    if let Some(node) = &resource.properties {
        let (new, others) = renamed(node, names);
        report(&others, name, conversion);
        resource.properties = Some(new);
    }
}

/// Returns the mapping with the new names, and the entries that have none.
fn renamed(node: &Node, names: PropertyNames) -> (Node, Mapping) {
    let (mut new, mut others) = (Mapping::default(), Mapping::default());
    for (key, entry) in node.as_map().into_iter().flatten() {
        match names.iter().find(|(old, _)| old == key) {
            Some((_, name)) => new.insert((*name).to_owned(), entry.clone()),
            None => others.insert(key.clone(), entry.clone()),
        };
    }
    let value = Value::Map(Box::new(new));
    (Node { value, ..node.clone() }, others)
}

fn report(others: &Mapping, name: &str, conversion: &mut Conversion) {
    for (key, entry) in others {
        let why = match key.as_str() {
            "NetworkInterfaces" => "Hoist creates the ports of its hosts itself; set `network` in `x-openstack`",
            "Volumes" | "BlockDeviceMappings" => crate::heat::volumes::ATTACHMENT,
            _ => "it has no equivalent in `x-openstack`",
        };
        let shown = entry.value.scalar_text();
        let shown = shown.unwrap_or_else(|| as_portable_yaml(&entry.value.to_json()));
        let what = format!("{key} of {name}");
        conversion.not_converted_value(at([]), &what, Some(&shown), why, &entry.key);
    }
}

/// Returns the resource that a value refers to.
fn referred(node: &Node) -> Option<String> {
    let name = node.get("Ref").or_else(|| node.get("get_resource")).unwrap_or(node);
    name.as_text().map(str::to_owned)
}
