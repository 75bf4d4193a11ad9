use super::*;
use crate::UpOptions;
use crate::replacement::replicas_before;
use hoist_engine::models;
use hoist_engine::observation::{ObservedNode, ObservedService};
use hoist_test_support::compose_text::loaded;

const FILE: &str = "
name: shop
services:
  blue: {image: 'shop:1', networks: {default: {aliases: [web]}}}
  green: {image: 'shop:2'}
  busy: {image: 'shop:2', ports: ['80:80']}
  everywhere: {image: 'shop:2', deploy: {mode: global}}
";

fn project() -> Project {
    loaded(FILE).project
}

fn running(name: &str, replicas: u64, more: &[(&str, &str)]) -> ObservedService {
    let labels = [(labels::SERVICE, name)].into_iter().chain(more.iter().copied());
    ObservedService {
        id: format!("id-of-{name}"),
        name: format!("shop_{name}"),
        labels: labels.map(|(key, value)| (key.to_owned(), value.to_owned())).collect(),
        version: 1,
        replicas: Some(replicas),
        update_state: None,
        update_message: None,
        spec: models::ServiceSpec {
            task_template: Some(models::TaskSpec {
                networks: Some(vec![models::NetworkAttachmentConfig {
                    target: Some("shop_default".to_owned()),
                    aliases: Some(vec![name.to_owned(), "web".to_owned()]),
                    driver_opts: None,
                }]),
                ..Default::default()
            }),
            ..Default::default()
        },
    }
}

fn observation(services: Vec<ObservedService>) -> Observation {
    Observation {
        cluster: Some(Default::default()),
        services,
        ..Default::default()
    }
}

/// Returns a host whose kernel has no IPVS, so that ports are published on the hosts themselves.
fn node() -> ObservedNode {
    ObservedNode {
        id: "node".to_owned(),
        name: "lab-1".to_owned(),
        labels: [(labels::IPVS.to_owned(), "false".to_owned())].into(),
        manager: true,
        leader: true,
        ready: true,
        active: true,
        address: "10.0.0.1".to_owned(),
        engine_version: "26.1".to_owned(),
        operating_system: "linux".to_owned(),
        architecture: "x86_64".to_owned(),
        version: 1,
        ..ObservedNode::default()
    }
}

fn upgrade(old: &str, new: &str) -> UpgradeRequest {
    UpgradeRequest {
        old: old.to_owned(),
        new: new.to_owned(),
        batch: NonZeroU64::MIN,
        scale: None,
        update_links: true,
    }
}

fn start(observed: &Observation, upgrade: &UpgradeRequest) -> Result<Rolling, UpgradeError> {
    let project = project();
    begin(&project, &project.services[upgrade.new.as_str()], observed, upgrade)
}

#[test]
fn new_service_takes_over_network_aliases() {
    let rolling =
        start(&observation(vec![running("blue", 3, &[])]), &upgrade("blue", "green")).expect("the upgrade starts");
    assert_eq!(rolling.now, Scales { old: 3, new: 0 });
    assert_eq!(rolling.last, 3);
    assert_eq!(rolling.replacement.names, ["blue", "web"]);
    let unlinked = UpgradeRequest {
        update_links: false,
        ..upgrade("blue", "green")
    };
    let rolling = start(&observation(vec![running("blue", 3, &[])]), &unlinked).expect("the upgrade starts");
    assert!(rolling.replacement.names.is_empty());
}

#[test]
fn inherited_aliases_are_passed_on() {
    let blue = running("blue", 1, &[(labels::ANSWERS_FOR, "azure,web")]);
    let rolling = start(&observation(vec![blue]), &upgrade("blue", "green")).expect("the upgrade starts");
    assert_eq!(rolling.replacement.names, ["blue", "web", "azure"]);
}

#[test]
fn interrupted_upgrade_can_continue_or_be_reversed() {
    let replacement = Replacement {
        new: "green".to_owned(),
        old: "blue".to_owned(),
        first: 2,
        last: 5,
        earlier: vec!["azure".to_owned()],
        names: vec!["blue".to_owned()],
    };
    let kept = replacement.labels();
    let kept: Vec<(&str, &str)> = kept.iter().map(|(key, value)| (key.as_str(), value.as_str())).collect();
    let observed = observation(vec![running("blue", 1, &[]), running("green", 4, &kept)]);

    let on = start(&observed, &upgrade("blue", "green")).expect("the upgrade continues");
    assert_eq!((on.now, on.last), (Scales { old: 1, new: 4 }, 5));
    assert_eq!(on.replacement, replacement);

    let back = start(&observed, &upgrade("green", "blue")).expect("the upgrade is reversed");
    assert_eq!((back.now, back.last), (Scales { old: 4, new: 1 }, 2));
    // The running replicas must not be replaced for a new alias.
    assert!(back.replacement.names.is_empty());
}

#[test]
fn replaced_service_stays_at_zero_if_the_file_has_both() {
    let replaces = [(labels::REPLACES, "blue"), (labels::REPLACES_EARLIER, "azure,cyan")];
    let observed = |blue, green| observation(vec![running("blue", blue, &[]), running("green", green, &replaces)]);
    let found = |project: &Project, observed: &Observation, options: &UpOptions| {
        replaced_by(project, observed, &options.into(), "blue")
    };
    let (both, all) = (project(), UpOptions::default());
    assert_eq!(found(&both, &observed(0, 2), &all).as_deref(), Some("green"));
    // `azure` was replaced by `blue`, and `blue` by `green`.
    let azure = replaced_by(&both, &observed(0, 2), &(&all).into(), "azure");
    assert_eq!(azure.as_deref(), Some("green"));
    // Neither service has replicas, or both have.
    assert_eq!(found(&both, &observed(0, 0), &all), None);
    assert_eq!(found(&both, &observed(1, 2), &all), None);
    let named = UpOptions {
        services: vec!["blue".to_owned()],
        ..UpOptions::default()
    };
    let stopped = UpOptions {
        scale: [("green".to_owned(), 0)].into(),
        ..UpOptions::default()
    };
    for options in [named, stopped] {
        assert_eq!(found(&both, &observed(0, 2), &options), None);
    }
    let alone = loaded("name: shop\nservices: {blue: {image: 'shop:1'}}").project;
    assert_eq!(found(&alone, &observed(0, 2), &all), None);
    assert_eq!(replicas_before(&observed(0, 2), "blue"), None);
}

#[test]
fn impossible_upgrade_is_rejected_with_a_reason() {
    let observed = observation(vec![running("blue", 2, &[])]);
    let refused = |upgrade: &UpgradeRequest| {
        start(&observed, upgrade)
            .expect_err("the upgrade is rejected")
            .to_string()
    };
    assert!(refused(&upgrade("blue", "everywhere")).contains("once on every host"));
    assert!(refused(&upgrade("blue", "blue")).contains("replace itself"));
    assert!(refused(&upgrade("busy", "green")).contains("is not running"));
    let global = ObservedService {
        replicas: None,
        ..running("blue", 0, &[])
    };
    let refused = start(&observation(vec![global]), &upgrade("blue", "green")).expect_err("the upgrade is rejected");
    assert_eq!(
        refused,
        UpgradeError::Global {
            service: "blue".to_owned()
        }
    );
}

#[test]
fn shared_host_port_requires_one_host_per_replica() {
    let mut blue = running("blue", 1, &[]);
    blue.spec.endpoint_spec = Some(models::EndpointSpec {
        mode: None,
        ports: Some(vec![models::EndpointPortConfig {
            published_port: Some(80),
            ..Default::default()
        }]),
    });
    let mut observed = observation(vec![blue]);
    observed.cluster.get_or_insert_default().nodes = vec![node()];
    let refused = start(&observed, &upgrade("blue", "busy")).expect_err("there is one host");
    let UpgradeError::HostPort {
        port, needed, hosts, ..
    } = refused
    else {
        panic!("{refused:?}");
    };
    assert_eq!((port, needed, hosts), (80, 2, 1));
}
