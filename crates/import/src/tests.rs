//! Tests that every known property of the input changes the output or causes a message.

mod hostile;
mod stacks;

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use super::{ImportRequest, InputKind, heat, import};

/// Returns the output with all warnings, or the errors.
fn outcome(from: InputKind, files: &[(&str, String)]) -> String {
    let read = |_: &Path| Err(io::Error::from(io::ErrorKind::NotFound));
    let request = ImportRequest {
        files: files
            .iter()
            .map(|(name, text)| (PathBuf::from(name), text.clone()))
            .collect(),
        from: Some(from),
        directory: PathBuf::from("/srv/app"),
        read: &read,
        answers: None,
    };
    let messages = |found: &[hoist_compose::Diagnostic]| -> String {
        found.iter().map(|found| format!("{}\n", found.message)).collect()
    };
    match import(&request) {
        Ok(imported) => format!("{}\n{}", imported.text, messages(&imported.warnings)),
        Err(errors) => format!("refused: {}", messages(&errors)),
    }
}

/// Returns a template with resources of all types. One of them gets `property` with this value, or
/// loses the property if there is no value.
fn template(kind: &str, property: &str, value: Option<&str>) -> String {
    type SampleResource = (&'static str, &'static str, &'static [(&'static str, &'static str)]);
    const RESOURCES: &[SampleResource] = &[
        ("net", "OS::Neutron::Net", &[]),
        (
            "subnet",
            "OS::Neutron::Subnet",
            &[("network", "{get_resource: net}"), ("cidr", "10.0.0.0/24")],
        ),
        ("router", "OS::Neutron::Router", &[]),
        (
            "gateway",
            "OS::Neutron::RouterGateway",
            &[("router_id", "{get_resource: router}"), ("network", "public")],
        ),
        (
            "interface",
            "OS::Neutron::RouterInterface",
            &[
                ("router", "{get_resource: router}"),
                ("subnet", "{get_resource: subnet}"),
            ],
        ),
        ("port", "OS::Neutron::Port", &[("network", "{get_resource: net}")]),
        ("address", "OS::Neutron::FloatingIP", &[("floating_network", "public")]),
        (
            "association",
            "OS::Neutron::FloatingIPAssociation",
            &[
                ("floatingip_id", "{get_resource: address}"),
                ("port_id", "{get_resource: port}"),
            ],
        ),
        ("old_address", "OS::Nova::FloatingIP", &[("pool", "ext")]),
        (
            "old_association",
            "OS::Nova::FloatingIPAssociation",
            &[
                ("server_id", "{get_resource: second}"),
                ("floating_ip", "{get_resource: old_address}"),
            ],
        ),
        ("second", "OS::Nova::Server", &[("image", "i"), ("flavor", "f")]),
        ("guard", "OS::Neutron::SecurityGroup", &[]),
        (
            "rule",
            "OS::Neutron::SecurityGroupRule",
            &[
                ("security_group", "{get_resource: guard}"),
                ("port_range_min", "22"),
                ("port_range_max", "22"),
                ("remote_ip_prefix", "10.0.0.0/8"),
            ],
        ),
        ("key", "OS::Nova::KeyPair", &[("name", "k")]),
        ("apart", "OS::Nova::ServerGroup", &[]),
        ("handle", "OS::Heat::WaitConditionHandle", &[]),
        (
            "wait",
            "OS::Heat::WaitCondition",
            &[("handle", "{get_resource: handle}"), ("timeout", "60")],
        ),
        ("part", "OS::Heat::SoftwareConfig", &[]),
        ("cloud", "OS::Heat::CloudConfig", &[]),
        (
            "mime",
            "OS::Heat::MultipartMime",
            &[(
                "parts",
                "[{config: {get_resource: part}}, {config: {get_resource: cloud}}]",
            )],
        ),
        ("disk", "OS::Cinder::Volume", &[]),
        (
            "attachment",
            "OS::Cinder::VolumeAttachment",
            &[
                ("instance_uuid", "{get_resource: second}"),
                ("volume_id", "{get_resource: disk}"),
            ],
        ),
        ("random", "OS::Heat::RandomString", &[]),
        (
            "group",
            "OS::Heat::ResourceGroup",
            &[
                ("count", "3"),
                (
                    "resource_def",
                    "{type: 'DockerInc::Docker::Container', properties: {image: x}}",
                ),
            ],
        ),
        (
            "scaling",
            "OS::Heat::AutoScalingGroup",
            &[
                ("min_size", "2"),
                ("max_size", "3"),
                (
                    "resource",
                    "{type: 'DockerInc::Docker::Container', properties: {image: x}}",
                ),
            ],
        ),
        ("aws_handle", "AWS::CloudFormation::WaitConditionHandle", &[]),
        (
            "aws_wait",
            "AWS::CloudFormation::WaitCondition",
            &[("Handle", "{get_resource: aws_handle}")],
        ),
        ("box", "DockerInc::Docker::Container", &[("image", "x")]),
        (
            "server",
            "OS::Nova::Server",
            &[
                ("image", "i"),
                ("flavor", "f"),
                ("key_name", "{get_resource: key}"),
                ("networks", "[{port: {get_resource: port}}]"),
                ("security_groups", "[{get_resource: guard}]"),
                ("scheduler_hints", "{group: {get_resource: apart}}"),
                ("user_data", "{get_resource: mime}"),
                (
                    "block_device_mapping_v2",
                    "[{boot_index: 0, volume_id: {get_resource: disk}}]",
                ),
            ],
        ),
    ];
    let mut text = "heat_template_version: 2018-08-31\nresources:\n".to_owned();
    let mut found = false;
    for (name, own, properties) in RESOURCES {
        text.push_str(&format!("  {name}:\n    type: {own}\n    properties:\n      "));
        let mut pairs: Vec<(&str, &str)> = properties.to_vec();
        // There are two servers. The test changes the last one.
        if *own == kind && *name != "second" {
            found = true;
            pairs.retain(|(key, _)| *key != property);
            pairs.extend(value.map(|value| (property, value)));
        }
        let pairs: Vec<String> = pairs.iter().map(|(key, value)| format!("'{key}': {value}")).collect();
        text.push_str(&format!("{{{}}}\n", pairs.join(", ")));
    }
    assert!(found, "the template has no {kind}");
    text
}

/// Returns a value that differs from the property's default.
fn sample(kind: &str, property: &str) -> &'static str {
    match (kind, property) {
        (_, "privileged" | "tty" | "open_stdin" | "read_only" | "stdin_once" | "config_drive") => "true",
        (_, "shared" | "save_private_key" | "multiattach" | "distributed" | "ha" | "no_fixed_ips") => "true",
        (_, "admin_state_up" | "enable_dhcp" | "port_security_enabled" | "stateful") => "false",
        (_, "memory" | "cpu_shares" | "count" | "Count" | "size" | "length") => "7",
        (_, "timeout" | "Timeout") => "99",
        (_, "port_bindings") => "{80: 8080}",
        (_, "links" | "volumes") => "{/a: /b}",
        (_, "restart_policy") => "{Name: always}",
        (_, "devices") => "[{path_on_host: /dev/kvm}]",
        (_, "docker_endpoint") => "'tcp://10.1.1.1:2376'",
        (_, "metadata" | "personality" | "value_specs" | "options" | "cloud_config") => "{a: b}",
        (_, "networks") => "[{network: other}]",
        (_, "scheduler_hints") => "{different_host: x}",
        (_, "block_device_mapping_v2") => "[{boot_index: 0, image: other, volume_size: 5}]",
        (_, "external_gateway_info") => "{network: elsewhere}",
        (_, "rules") if kind.ends_with("SecurityGroup") => {
            "[{protocol: tcp, port_range_min: 22, port_range_max: 22, remote_ip_prefix: 9.9.9.0/24}]"
        }
        (_, "rules") => "{max_server_per_host: 2}",
        (_, "policies") => "[affinity]",
        (_, "port_range_min") => "23",
        (_, "port_range_max") => "21",
        (_, "direction") => "egress",
        (_, "ethertype") => "IPv6",
        (_, "protocol") => "icmp",
        (_, "remote_ip_prefix") => "8.8.0.0/16",
        (_, "ip_version") => "6",
        (_, "user_data_format") => "HEAT_CFNTOOLS",
        (_, "desired_capacity" | "min_size" | "max_size" | "cooldown") => "7",
        (_, "block_device_mapping") => "[{device_name: vdb, volume_id: x}]",
        (_, "resource_def" | "resource") => "{type: 'DockerInc::Docker::Container', properties: {image: other}}",
        (_, "subnet_id" | "subnet") => "{get_resource: subnet}",
        (_, "router" | "router_id") => "{get_resource: router}",
        (_, "network" | "network_id" | "floating_network" | "floating_network_id") if kind.ends_with("FloatingIP") => {
            "elsewhere"
        }
        (_, "parts") => "[{config: 'echo hello'}]",
        (_, "server_id") => "{get_resource: second}",
        (_, "env" | "dns" | "cap_add" | "cap_drop" | "cmd" | "volumes_from" | "port_specs") => "['9=9']",
        _ => "sample",
    }
}

/// Properties that have no effect here, or that repeat another property.
const WITHOUT_EFFECT: &[(&str, &str)] = &[
    // The handle is only a name. A wait condition without one has the same effect.
    ("OS::Heat::WaitCondition", "handle"),
    ("AWS::CloudFormation::WaitCondition", "Handle"),
    // The address prefix already determines it.
    ("OS::Neutron::SecurityGroupRule", "ethertype"),
    // The repeated resource does not contain the index here.
    ("OS::Heat::ResourceGroup", "index_var"),
];

#[test]
fn every_heat_property_has_effect_or_message() {
    let mut ignored = Vec::new();
    // Most templates without the property are the same.
    let mut known = BTreeMap::new();
    for kind in heat::TYPES {
        for (property, _) in kind.properties {
            if WITHOUT_EFFECT.contains(&(kind.name, *property)) {
                continue;
            }
            let with = template(kind.name, property, Some(sample(kind.name, property)));
            let without = template(kind.name, property, None);
            let of_without = known
                .entry(without)
                .or_insert_with_key(|without| outcome(InputKind::Heat, &[("t.yaml", without.clone())]));
            if outcome(InputKind::Heat, &[("t.yaml", with)]) == *of_without {
                ignored.push(format!("{} {property}", kind.name));
            }
        }
    }
    assert_eq!(ignored, Vec::<String>::new());
}

#[test]
fn docker_container_type_has_25_properties() {
    let container = heat::TYPES
        .iter()
        .find(|kind| kind.name == "DockerInc::Docker::Container");
    assert_eq!(container.map(|kind| kind.properties.len()), Some(25));
}

#[test]
fn every_heat_attribute_has_effect_or_message() {
    let base = |parameter: &str, resource: &str, output: &str, section: &str| {
        let text = format!(
            "heat_template_version: 2018-08-31\nparameters: {{p: {{type: string, default: d{parameter}}}}}\nresources:\n  \
             box: {{type: 'DockerInc::Docker::Container', properties: {{image: {{get_param: p}}}}{resource}}}\n\
             outputs: {{o: {{value: v{output}}}}}\n{section}"
        );
        outcome(InputKind::Heat, &[("t.yaml", text)])
    };
    let plain = base("", "", "", "");
    for attribute in [
        "label: l",
        "description: d",
        "hidden: true",
        "constraints: [{length: {max: 5}}]",
        "immutable: true",
        "tags: [a]",
        "schema: {}",
    ] {
        assert_ne!(base(&format!(", {attribute}"), "", "", ""), plain, "{attribute}");
    }
    for attribute in [
        "metadata: {a: b}",
        "deletion_policy: Retain",
        "update_policy: {a: b}",
        "external_id: x",
        "condition: c",
        "description: d",
    ] {
        assert_ne!(base("", &format!(", {attribute}"), "", ""), plain, "{attribute}");
    }
    for attribute in ["description: d", "condition: c"] {
        assert_ne!(base("", "", &format!(", {attribute}"), ""), plain, "{attribute}");
    }
    for section in ["description: d", "parameter_groups: []", "conditions: {c: true}"] {
        assert_ne!(base("", "", "", &format!("{section}\n")), plain, "{section}");
    }
}

#[test]
fn hidden_default_appears_in_no_output() {
    for default in [
        "hunter2secret",
        "'hunter2secret'",
        "\"hunter2secret\"",
        "|\n      hunter2secret\n      more hunter2secret",
        "hunter2old\n    default: hunter2secret",
    ] {
        let text = format!(
            "heat_template_version: 2018-08-31\nparameters:\n  p:\n    type: string\n    default: {default}\n    hidden: true\n\
             resources:\n  box:\n    type: DockerInc::Docker::Container\n    properties: {{image: x, env: [{{get_param: p}}], \
             labels: 1}}\n"
        );
        let masked = super::heat::without_secrets(Path::new("t.yaml"), &text);
        assert!(!masked.contains("hunter2"), "{masked}");
        assert_eq!(masked.len(), text.len());
        assert!(
            masked.contains("hidden: true") && masked.contains("type: string"),
            "{masked}"
        );
        let output = outcome(InputKind::Heat, &[("t.yaml", text)]);
        assert!(!output.contains("hunter2"), "{output}");
    }
}

#[test]
fn unusual_values_survive_import() {
    let env = "['A=yes', 'B=0440', 'C=on', 'D=1e3', 'E=# no comment', 'F=a: b', 'G=comment-0: null', \"H=x\\ny\"]";
    let text = format!(
        "heat_template_version: 2018-08-31\nresources:\n  box:\n    type: DockerInc::Docker::Container\n    properties: \
         {{image: x, stdin_once: true, env: {env}}}\n"
    );
    let read = |_: &Path| Err(io::Error::from(io::ErrorKind::NotFound));
    let files = vec![(PathBuf::from("t.yaml"), text)];
    let imported = import(&ImportRequest {
        files,
        from: None,
        directory: PathBuf::from("/srv/app"),
        read: &read,
        answers: None,
    })
    .expect("the template is valid");
    let loaded = hoist_compose::load(&hoist_compose::LoadRequest {
        files: vec![(PathBuf::from("compose.yaml"), imported.text.clone())],
        directory: PathBuf::from("/srv/app"),
        name: None,
        environment: BTreeMap::new(),
        profiles: Vec::new(),
        services: Vec::new(),
        stages: hoist_compose::Stages::default(),
        read: &read,
    })
    .expect("the output loads");
    let environment = &loaded.project.services["box"].environment;
    let value = |name: &str| environment[name].clone().expect("the variable has a value");
    assert_eq!(
        ["A", "B", "C", "D", "E", "F", "G", "H"].map(value),
        [
            "yes",
            "0440",
            "on",
            "1e3",
            "# no comment",
            "a: b",
            "comment-0: null",
            "x\ny"
        ]
    );
    assert!(imported.text.contains("# stdin_once of box: true"), "{}", imported.text);
}
