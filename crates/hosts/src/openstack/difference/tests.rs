use indexmap::IndexMap;

use super::*;
use crate::openstack::cloud_spec::{NetworkSpec, RouterSpec};
use crate::openstack::lookup::network_of;
use crate::openstack::observed::{
    FixedIp, Gateway, NeutronFloatingIp as ObservedFloatingIp, NeutronNetwork, NeutronRouter, NeutronSubnet,
};
use hoist_compose::model::{Cidr, CloudName, FloatingIp, GroupProvider, NamedBy, Openstack, ServerGroupPolicy};

fn name(text: &str) -> CloudName {
    CloudName {
        text: text.into(),
        by: NamedBy::Either,
    }
}

fn cloud_spec() -> CloudSpec {
    let settings = Openstack {
        floating_ip: FloatingIp::From(name("public")),
        server_group: Some(ServerGroup::New(ServerGroupPolicy::SoftAntiAffinity)),
        ..Openstack::default()
    };
    CloudSpec {
        address: Default::default(),
        pool: "dev".into(),
        project: "shop".into(),
        network: NetworkSpec::New {
            name: "app".into(),
            cidr: Cidr::parse("10.20.0.0/24").unwrap(),
            dns: vec!["1.1.1.1".into(), "9.9.9.9".into()],
            router: RouterSpec::New {
                name: "app".into(),
                external: None,
            },
        },
        published: Vec::new(),
        hosts_filter: false,
        bastion: None,
        docker_port: None,
        encrypt: false,
        labels: IndexMap::new(),
        user_data: IndexMap::new(),
        groups: IndexMap::from([("web".to_owned(), settings)]),
    }
}

fn marked() -> Option<String> {
    Some(mark::of_pool("dev"))
}

/// A cloud with an external network and all shared resources of the pool, except security group
/// rules.
fn complete() -> ObservedCloud {
    ObservedCloud {
        networks: vec![public(), network("n1", "app", marked())],
        subnets: vec![NeutronSubnet {
            id: "s1".into(),
            name: "app".into(),
            description: marked(),
            network_id: "n1".into(),
            cidr: "10.20.0.0/24".into(),
            dns_nameservers: vec!["9.9.9.9".into(), "1.1.1.1".into()],
            ..NeutronSubnet::default()
        }],
        routers: vec![NeutronRouter {
            id: "r1".into(),
            name: "app".into(),
            description: marked(),
            gateway: Some(Gateway {
                network_id: "e1".into(),
            }),
            ..NeutronRouter::default()
        }],
        ports: vec![NeutronPort {
            id: "p0".into(),
            network_id: "n1".into(),
            device_id: "r1".into(),
            fixed_ips: vec![FixedIp {
                subnet_id: "s1".into(),
                ip_address: "10.20.0.1".into(),
            }],
            ..NeutronPort::default()
        }],
        security_groups: vec![SecurityGroup {
            id: "g1".into(),
            name: "hoist-dev".into(),
            description: marked(),
            ..SecurityGroup::default()
        }],
        ..ObservedCloud::default()
    }
}

fn public() -> NeutronNetwork {
    NeutronNetwork {
        external: true,
        ..network("e1", "public", None)
    }
}

fn network(id: &str, name: &str, description: Option<String>) -> NeutronNetwork {
    NeutronNetwork {
        id: id.into(),
        name: name.into(),
        description,
        ..NeutronNetwork::default()
    }
}

fn shared(cloud_spec: &CloudSpec, observed: &ObservedCloud) -> Result<Vec<CloudChange>, CloudError> {
    Ok(compare(cloud_spec, observed, &HostChanges::default(), None)?
        .all()
        .cloned()
        .collect())
}

fn with_hosts(observed: &ObservedCloud, hosts: &[&str], key: Option<&LoginKey>) -> Vec<CloudChange> {
    let hosts = HostChanges {
        create: hosts.iter().map(|host| request(host)).collect(),
        ..HostChanges::default()
    };
    compare(&cloud_spec(), observed, &hosts, key)
        .unwrap()
        .all()
        .cloned()
        .collect()
}

fn kinds(changes: &[CloudChange]) -> Vec<&'static str> {
    let shown = changes.iter().map(|change| change.shown().kind);
    shown.filter(|kind| *kind != "rule").collect()
}

fn request(host: &str) -> HostRequest {
    HostRequest {
        name: host.into(),
        group: "web".into(),
        pool: "dev".into(),
        labels: [].into(),
        settings: GroupProvider::Openstack(Box::default()),
    }
}

#[test]
fn missing_resources_are_created_in_dependency_order() {
    let existing = ObservedCloud {
        networks: vec![public()],
        ..ObservedCloud::default()
    };
    let changes = shared(&cloud_spec(), &existing).unwrap();
    let order = ["network", "subnet", "router", "router interface", "security group"];
    assert_eq!(kinds(&changes), order);
}

#[test]
fn existing_resources_need_no_changes() {
    assert!(kinds(&shared(&cloud_spec(), &complete()).unwrap()).is_empty());
}

#[test]
fn interrupted_setup_creates_only_missing_resources() {
    let mut existing = complete();
    existing.ports.clear();
    assert_eq!(kinds(&shared(&cloud_spec(), &existing).unwrap()), ["router interface"]);
    existing.routers.clear();
    assert_eq!(
        kinds(&shared(&cloud_spec(), &existing).unwrap()),
        ["router", "router interface"]
    );
    existing.subnets.clear();
    assert_eq!(
        kinds(&shared(&cloud_spec(), &existing).unwrap()),
        ["subnet", "router", "router interface"]
    );
}

#[test]
fn network_of_another_owner_is_not_reused() {
    let existing = ObservedCloud {
        networks: vec![
            public(),
            network("n9", "app", None),
            network("n8", "app", Some(mark::of_pool("other"))),
        ],
        ..ObservedCloud::default()
    };
    assert_eq!(kinds(&shared(&cloud_spec(), &existing).unwrap())[0], "network");
}

#[test]
fn nameservers_can_change_but_the_subnet_range_cannot() {
    let mut existing = complete();
    existing.subnets[0].dns_nameservers = vec!["8.8.8.8".into()];
    let changes = shared(&cloud_spec(), &existing).unwrap();
    assert!(
        changes[0].why.text == "network.dns: [8.8.8.8] → [1.1.1.1, 9.9.9.9]",
        "{changes:?}"
    );
    existing.subnets[0].cidr = "10.9.0.0/24".into();
    let refused = shared(&cloud_spec(), &existing).unwrap_err().to_string();
    assert!(refused.contains("10.9.0.0/24 → 10.20.0.0/24"), "{refused}");
}

#[test]
fn missing_network_error_lists_existing_networks() {
    let cloud_spec = CloudSpec {
        network: NetworkSpec::Existing {
            network: Some(name("ap")),
            subnet: None,
        },
        ..cloud_spec()
    };
    let error = shared(&cloud_spec, &complete()).unwrap_err();
    assert_eq!(error.to_string(), "no network `ap` in the cloud");
    assert_eq!(error.hint().as_deref(), Some("use an existing one: `public`, `app`"));
}

#[test]
fn network_is_found_by_its_subnet() {
    let of_subnet = |text: &str| CloudSpec {
        network: NetworkSpec::Existing {
            network: None,
            subnet: Some(name(text)),
        },
        ..cloud_spec()
    };
    let mut existing = complete();
    existing.networks.push(network("n2", "other", None));
    let found = network_of(&of_subnet("app"), &existing).unwrap();
    assert_eq!(found.map(|network| network.id.as_str()), Some("n1"));
    let error = network_of(&of_subnet("ap"), &existing).unwrap_err();
    assert_eq!(error.to_string(), "no subnet `ap` in the cloud");
}

#[test]
fn network_can_be_omitted_if_only_one_exists() {
    let cloud_spec = CloudSpec {
        network: NetworkSpec::Existing {
            network: None,
            subnet: None,
        },
        ..cloud_spec()
    };
    let mut existing = complete();
    assert_eq!(
        network_of(&cloud_spec, &existing)
            .unwrap()
            .map(|network| network.id.as_str()),
        Some("n1")
    );
    existing.networks.push(network("n2", "other", None));
    let error = network_of(&cloud_spec, &existing).unwrap_err();
    assert_eq!(error.hint().as_deref(), Some("set `network` to one of `app`, `other`"));
}

#[test]
fn each_new_host_gets_its_own_port_and_floating_ip() {
    let key = LoginKey {
        name: "key".into(),
        public: Some("ssh-ed25519 AAAA".into()),
    };
    let changes = with_hosts(&complete(), &["web-1", "web-2"], Some(&key));
    let expected = ["keypair", "server group", "port", "floating IP", "port", "floating IP"];
    assert_eq!(kinds(&changes), expected);
}

#[test]
fn incomplete_host_keeps_its_port_and_floating_ip() {
    let mut existing = complete();
    existing.ports.push(NeutronPort {
        id: "p1".into(),
        name: "dev-web-1".into(),
        network_id: "n1".into(),
        security_groups: vec!["g1".into()],
        description: marked(),
        ..NeutronPort::default()
    });
    let changes = |existing: &ObservedCloud| kinds(&with_hosts(existing, &["web-1"], None));
    assert_eq!(changes(&existing), ["server group", "floating IP"]);
    existing.floating_ips.push(ObservedFloatingIp {
        port_id: Some("p1".into()),
        ..ObservedFloatingIp::default()
    });
    assert_eq!(changes(&existing), ["server group"]);
}

#[test]
fn only_free_addresses_of_own_groups_are_released() {
    let address = |name: &str, description, port: Option<&str>| ObservedFloatingIp {
        id: name.into(),
        address: name.into(),
        network_id: "e1".into(),
        description: Some(description),
        port_id: port.map(Into::into),
        tags: Vec::new(),
    };
    let floating_ips = vec![
        address("spare", mark::of_pool("dev"), None),
        address("detached", mark::of_host("dev", "web-1"), None),
        address("left over", mark::of_host("dev", "web-2"), None),
        address("moved by hand", mark::of_host("dev", "web-3"), Some("foreign")),
        address("other project", mark::of_host("dev", "db-1"), None),
        address("other pool", mark::of_host("prod", "web-1"), None),
    ];
    let observed = ObservedCloud {
        floating_ips,
        ..complete()
    };
    let changes = |hosts| -> Vec<String> {
        let changes = with_hosts(&observed, hosts, None);
        let changes = changes.iter().filter(|change| change.shown().kind == "floating IP");
        changes
            .map(|change| format!("{}: {}", change.name, change.why))
            .collect()
    };
    assert_eq!(
        changes(&["web-1"]),
        ["detached: not attached to `web-1`", "left over: no longer required"]
    );
    assert_eq!(
        changes(&["web-1", "web-4"])[1..],
        ["left over: not attached to `web-4`"]
    );
}

#[test]
fn former_network_is_removed_unless_it_is_in_use() {
    let mut observed = complete();
    observed.networks.push(network("n2", "other", None));
    observed.ports[0].device_owner = "network:router_interface".into();
    let on = |network| CloudSpec {
        network: NetworkSpec::Existing {
            network: Some(name(network)),
            subnet: None,
        },
        ..cloud_spec()
    };
    assert_eq!(
        kinds(&shared(&on("other"), &observed).unwrap()),
        ["router interface", "network", "router"]
    );
    assert!(kinds(&shared(&on("app"), &observed).unwrap()).is_empty());
    observed.ports.push(NeutronPort {
        id: "foreign".into(),
        network_id: "n1".into(),
        ..NeutronPort::default()
    });
    assert!(kinds(&shared(&on("other"), &observed).unwrap()).is_empty());
}

/// A server that an older version has created: its metadata has few settings.
fn older_server() -> Server {
    let server = serde_json::json!({
        "id": "s", "name": "dev-web-1", "status": "ACTIVE", "flavor": {"original_name": "small"},
        "metadata": {"hoist-host": "web-1", "hoist-group": "web", "hoist-port": "22", "backup": "daily"},
        "addresses": {"app": [{"addr": "10.20.0.5", "version": 4}, {"addr": "fd00::5", "version": 6}]},
    });
    serde_json::from_value(server).unwrap()
}

#[test]
fn older_server_is_compared_once_its_settings_are_stored() {
    let (mut cloud_spec, mut server) = (cloud_spec(), older_server());
    cloud_spec.groups[0].metadata.insert("owner".into(), "ann".into());
    assert!(server_settings::outdated(&cloud_spec, "web", &server).is_empty());
    server
        .metadata
        .extend(server_settings::update(&cloud_spec, "web", &server, None).unwrap().set);

    cloud_spec.groups[0].metadata.clear();
    cloud_spec.groups[0].config_drive = Some(true);
    let update = server_settings::update(&cloud_spec, "web", &server, None).unwrap();
    assert_eq!(update.remove, ["owner", "hoist-keys-1"]);
    assert!(update.set.is_empty(), "{update:?}");
    assert!(
        server_settings::outdated(&cloud_spec, "web", &server)
            .keys()
            .eq(["config_drive"])
    );

    cloud_spec.groups[0].ip_version = Some(hoist_compose::model::IpVersion::V6);
    let error = server_settings::update(&cloud_spec, "web", &server, None).unwrap_err();
    assert_eq!(
        error.to_string(),
        "`ip_version` cannot change on an existing pool: 4 → 6"
    );
}

#[test]
fn resized_server_is_outdated_until_the_file_agrees() {
    let (mut cloud_spec, mut server) = (cloud_spec(), older_server());
    server
        .metadata
        .extend(["hoist-flavor", mark::FLAVOR_NAME].map(|key| (key.to_owned(), "tiny".to_owned())));
    cloud_spec.groups[0].flavor = Some(name("tiny"));
    assert_eq!(
        server_settings::outdated(&cloud_spec, "web", &server)["flavor"],
        "small"
    );
    cloud_spec.groups[0].flavor = Some(name("small"));
    assert!(server_settings::outdated(&cloud_spec, "web", &server).is_empty());
}
