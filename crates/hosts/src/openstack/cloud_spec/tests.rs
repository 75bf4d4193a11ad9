use super::*;
use hoist_compose::model::{DockerSettings, LocalHosts, NewNetwork};

fn settings() -> Openstack {
    Openstack {
        allow: vec![Cidr::parse("203.0.113.0/24").unwrap()],
        ..Openstack::default()
    }
}

fn asked(groups: &[(&str, u32, Openstack)]) -> Result<Option<CloudSpec>, CloudError> {
    let groups = groups
        .iter()
        .map(|(name, count, settings)| {
            let group = HostGroup {
                name: (*name).to_owned(),
                count: *count,
                labels: [].into(),
                provider: GroupProvider::Openstack(Box::new(settings.clone())),
            };
            (group.name.clone(), group)
        })
        .collect();
    let pool = Pool {
        name: "dev".into(),
        managers: None,
        encrypt: None,
        firewall: Default::default(),
        docker: DockerSettings::default(),
        networks: Default::default(),
        host_updates: Default::default(),
        prune: None,
        secrets_in_memory: false,
        ingress: Default::default(),
    };
    read(SpecInputs {
        groups: &groups,
        pool: &pool,
        project: "shop",
        published: &[],
    })
}

fn refusal(groups: &[(&str, u32, Openstack)]) -> String {
    let error = asked(groups).unwrap_err();
    assert!(error.hint().is_some(), "{error}");
    error.to_string()
}

#[test]
fn cloud_spec_is_empty_without_openstack_groups() {
    let group = HostGroup {
        name: "lab".into(),
        count: 1,
        labels: [].into(),
        provider: GroupProvider::Local(LocalHosts {
            has_default_image: false,
            image: "debian:12".into(),
            bare: false,
        }),
    };
    let pool = Pool {
        name: "dev".into(),
        managers: None,
        encrypt: None,
        firewall: Default::default(),
        docker: DockerSettings::default(),
        networks: Default::default(),
        host_updates: Default::default(),
        prune: None,
        secrets_in_memory: false,
        ingress: Default::default(),
    };
    let asked = SpecInputs {
        groups: &[("lab".to_owned(), group)].into(),
        pool: &pool,
        project: "shop",
        published: &[],
    };
    assert_eq!(read(asked).unwrap(), None);
}

#[test]
fn missing_allow_is_rejected() {
    let message = refusal(&[("web", 1, Openstack::default())]);
    assert!(message.starts_with("group `web`: `allow` is missing"), "{message}");
}

#[test]
fn shared_settings_must_match_between_groups() {
    let other = Openstack {
        network: Some(CloudNetwork::Existing {
            network: Some(CloudName {
                text: "other".into(),
                by: NamedBy::Either,
            }),
            subnet: None,
        }),
        ..settings()
    };
    let message = refusal(&[("web", 1, settings()), ("db", 1, other)]);
    assert_eq!(message, "group `db`: `network` differs from that of group `web`");
    let larger = Openstack {
        root_disk: Some(40),
        ..settings()
    };
    assert_eq!(
        asked(&[("web", 1, settings()), ("db", 1, larger)])
            .unwrap()
            .unwrap()
            .groups
            .len(),
        2
    );
}

#[test]
fn new_network_and_router_get_the_pool_name_by_default() {
    let from = CloudName {
        text: "public".into(),
        by: NamedBy::Either,
    };
    let created = Openstack {
        network: Some(CloudNetwork::New(NewNetwork {
            name: None,
            cidr: Cidr::parse("10.20.0.0/24").unwrap(),
            dns: Vec::new(),
            router: CloudRouter::New {
                name: None,
                external: None,
            },
        })),
        floating_ip: FloatingIp::From(from.clone()),
        ..settings()
    };
    let NetworkSpec::New { name, router, .. } = asked(&[("web", 1, created)]).unwrap().unwrap().network else {
        panic!("the network must be new")
    };
    assert_eq!(name, "dev");
    let external = Some(from);
    assert_eq!(
        router,
        RouterSpec::New {
            name: "dev".into(),
            external
        }
    );
}

#[test]
fn unsupported_settings_are_rejected_by_key() {
    let volume = |name: Option<&str>, id: Option<&str>| Openstack {
        boot_volume: Some(hoist_compose::model::BootVolume {
            size: None,
            kind: None,
            device: None,
            delete_on_termination: true,
            existing: id.map(|id| CloudName {
                text: id.into(),
                by: NamedBy::Id,
            }),
            name: name.map(str::to_owned),
        }),
        ..settings()
    };
    assert!(refusal(&[("web", 1, volume(Some("root"), None))]).contains("`name` of `boot_volume`"));
    assert!(refusal(&[("web", 2, volume(None, Some("v1")))]).contains("cannot boot several hosts"));
    assert!(asked(&[("web", 1, volume(None, Some("v1")))]).is_ok());
    let own = Openstack {
        metadata: [("hoist-pool".to_owned(), "x".to_owned())].into(),
        ..settings()
    };
    assert!(refusal(&[("web", 1, own)]).contains("`hoist-pool`"));
}

#[test]
fn resource_id_takes_precedence_over_name() {
    let all = [("1", "one"), ("one", "other"), ("3", "twice"), ("4", "twice")];
    let find = |text: &str, by| {
        let wanted = CloudName { text: text.into(), by };
        named(&all, &wanted, "network", |resource| (resource.0, resource.1)).map(|resource| resource.0)
    };
    assert_eq!(find("one", NamedBy::Either).unwrap(), "one");
    assert_eq!(find("one", NamedBy::Name).unwrap(), "1");
    assert_eq!(
        find("other", NamedBy::Id).unwrap_err().to_string(),
        "no network `other` in the cloud"
    );
    let twice = find("twice", NamedBy::Either).unwrap_err();
    assert_eq!(twice.to_string(), "network `twice` matches 2 resources in the cloud");
}
