use indexmap::IndexMap;

use super::*;
use crate::openstack::PublishedHostPort;
use crate::openstack::cloud_spec::NetworkSpec;
use hoist_compose::model::Openstack;

fn cidr(text: &str) -> Cidr {
    Cidr::parse(text).unwrap()
}

fn cloud_spec() -> CloudSpec {
    let settings = Openstack {
        allow: vec![cidr("203.0.113.9/24")],
        publish_to: vec![cidr("0.0.0.0/0")],
        ..Openstack::default()
    };
    CloudSpec {
        address: Default::default(),
        pool: "dev".into(),
        project: "shop".into(),
        network: NetworkSpec::Existing {
            network: None,
            subnet: None,
        },
        published: vec![PublishedHostPort {
            protocol: "tcp",
            port: 80,
        }],
        hosts_filter: false,
        bastion: None,
        docker_port: Some(2376),
        encrypt: false,
        labels: IndexMap::new(),
        user_data: IndexMap::new(),
        groups: IndexMap::from([("web".to_owned(), settings)]),
    }
}

fn shown(cloud_spec: &CloudSpec) -> Vec<String> {
    wanted(cloud_spec, &[]).iter().map(ToString::to_string).collect()
}

/// Returns a security group with these rules, in the format that Neutron returns.
fn group(rules: &[TrafficRule], pool: &str) -> SecurityGroup {
    let kept = rules.iter().enumerate().map(|(number, rule)| SecurityGroupRule {
        id: number.to_string(),
        description: Some(match &rule.project {
            None => mark::of_pool(pool),
            Some(project) => mark::of_project(pool, project),
        }),
        direction: "ingress".into(),
        ethertype: rule.ether_type.into(),
        protocol: Some(rule.protocol.into()),
        port_range_min: rule.port,
        port_range_max: rule.port,
        remote_ip_prefix: match &rule.from {
            TrafficSource::Prefix(prefix) => Some(prefix.to_string()),
            TrafficSource::Pool => None,
        },
        remote_group_id: matches!(rule.from, TrafficSource::Pool).then(|| "group".to_owned()),
    });
    SecurityGroup {
        id: "group".into(),
        rules: kept.collect(),
        ..SecurityGroup::default()
    }
}

#[test]
fn rules_cover_management_cluster_and_published_ports() {
    assert_eq!(
        shown(&cloud_spec()),
        [
            "22/tcp from 203.0.113.0/24",
            "2376/tcp from 203.0.113.0/24",
            "2377/tcp between hosts",
            "7946/tcp between hosts",
            "7946/udp between hosts",
            "4789/udp between hosts",
            "80/tcp from 0.0.0.0/0",
        ]
    );
}

#[test]
fn ssh_api_closes_docker_port_and_encryption_opens_esp() {
    let cloud_spec = CloudSpec {
        docker_port: None,
        encrypt: true,
        ..cloud_spec()
    };
    let rules = shown(&cloud_spec);
    assert!(!rules.iter().any(|rule| rule.starts_with("2376")), "{rules:?}");
    assert!(rules.contains(&"esp between hosts".to_owned()), "{rules:?}");
}

#[test]
fn ipv4_and_ipv6_have_separate_rules() {
    let mut cloud_spec = cloud_spec();
    let settings = &mut cloud_spec.groups[0];
    settings.publish_to = Cidr::any();
    settings.ip_version = Some(hoist_compose::model::IpVersion::V6);
    let ipv6_rules: Vec<TrafficRule> = wanted(&cloud_spec, &[])
        .into_iter()
        .filter(|rule| rule.ether_type == "IPv6")
        .collect();
    assert_eq!(ipv6_rules.len(), 5);
    assert_eq!(ipv6_rules.last().unwrap().to_string(), "80/tcp from ::/0");
}

#[test]
fn complete_security_group_needs_no_changes() {
    let cloud_spec = cloud_spec();
    let existing = group(&wanted(&cloud_spec, &[]), "dev");
    assert_eq!(difference(&cloud_spec, &[], &existing), RuleDifference::default());
}

#[test]
fn changed_published_port_replaces_its_rule() {
    let mut cloud_spec = cloud_spec();
    let existing = group(&wanted(&cloud_spec, &[]), "dev");
    cloud_spec.published[0].port = 8080;
    let found = difference(&cloud_spec, &[], &existing);
    assert_eq!(found.open.len(), 1);
    assert_eq!(found.open[0].to_string(), "8080/tcp from 0.0.0.0/0");
    // The old version still serves its port.
    assert_eq!(found.close, []);

    let mut ports = PortUse {
        needed: cloud_spec.published.iter().cloned().collect(),
        ..PortUse::default()
    };
    assert_eq!(of_ports(&cloud_spec, &ports, &existing), found);
    ports.kept = Some([].into());
    let closed = of_ports(&cloud_spec, &ports, &existing).close;
    assert_eq!(closed, [("6".to_owned(), "80/tcp from 0.0.0.0/0".to_owned())]);
}

#[test]
fn shared_port_closes_with_the_last_project_that_uses_it() {
    let mut cloud_spec = cloud_spec();
    let (existing, shared) = (group(&wanted(&cloud_spec, &[]), "dev"), cloud_spec.published.clone());
    let mut closed = |project: &str, of_others: &[PublishedHostPort], own: &[PublishedHostPort]| {
        cloud_spec.project = project.into();
        let ports = PortUse {
            needed: [].into(),
            kept: Some(of_others.iter().cloned().collect()),
            shared: own.iter().cloned().collect(),
        };
        of_ports(&cloud_spec, &ports, &existing).close.len()
    };
    assert_eq!(closed("shop", &shared, &shared), 0);
    assert_eq!(closed("blog", &[], &[]), 0);
    assert_eq!(closed("blog", &[], &shared), 1);
}

#[test]
fn rules_of_other_projects_and_users_are_kept() {
    let mut existing = group(&wanted(&cloud_spec(), &[]), "dev");
    let other = |description: Option<String>| SecurityGroupRule {
        id: "x".into(),
        description,
        direction: "ingress".into(),
        ethertype: "IPv4".into(),
        protocol: Some("tcp".into()),
        port_range_min: Some(9000),
        port_range_max: Some(9000),
        ..SecurityGroupRule::default()
    };
    existing.rules.push(other(Some(mark::of_project("dev", "blog"))));
    existing.rules.push(other(None));
    assert_eq!(difference(&cloud_spec(), &[], &existing), RuleDifference::default());
    assert_eq!(
        of_project(&existing, "dev", "blog"),
        [("x".to_owned(), "9000/tcp from anywhere".to_owned())]
    );
}

#[test]
fn published_port_needs_no_second_rule_if_already_open() {
    let mut cloud_spec = cloud_spec();
    cloud_spec.groups[0].allow = vec![cidr("0.0.0.0/0")];
    cloud_spec.published[0].port = 22;
    let ssh_rules: Vec<String> = shown(&cloud_spec)
        .into_iter()
        .filter(|rule| rule.starts_with("22/"))
        .collect();
    assert_eq!(ssh_rules, ["22/tcp from 0.0.0.0/0"]);
}
