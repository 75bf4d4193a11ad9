//! Tests the planned changes to the hosts of a pool, from the Compose file and the existing hosts.
//! The planning functions have no side effects, so these tests need no engine.

mod drain;

use std::collections::BTreeMap;

use hoist::bootstrap;
use hoist::hosts::groups::{difference, host_name};
use hoist::hosts::{Host, HostDifference, HostKey, Login, ProviderKind, ResourceAction, ResourceChange};
use hoist::plan::operations::host_updates;
use hoist::plan::operations::hosts::{HostsSituation, apply_host_changes, nodes_after_start, notes, steps};
use hoist::plan::resources::host_data::{HostData, keep_hosts_with_data};
use hoist::plan::resources::images::hosts_without_image;
use hoist::plan::{Action, Step};
use hoist_compose::model::{DockerSettings, GroupProvider, HostGroup, HostUpdates, LocalHosts, Pool};
use hoist_engine::observation::{
    Cluster, ObservedImage, ObservedNode, ObservedService, ObservedTask, ObservedVolume, TaskState,
};
use hoist_engine::{ImageName, Observation, labels, models};

fn host(number: u32, image: &str) -> Host {
    Host {
        name: host_name("lab", number),
        group: "lab".into(),
        pool: "dev".into(),
        provider: ProviderKind::Local,
        id: format!("id-{number}"),
        login: Login {
            jump: None,
            address: format!("10.213.0.{number}"),
            port: None,
            user: None,
            identity_file: None,
            host_key: HostKey::KnownHosts,
        },
        private_address: None,
        labels: [].into(),
        creation_settings: [("image".to_owned(), image.to_owned())].into(),
        running: true,
    }
}

/// Compares a group of `count` hosts on Debian 12 with existing hosts.
fn changes(count: u32, existing: &[Host]) -> HostDifference {
    let group = HostGroup {
        name: "lab".into(),
        count,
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
    difference(&[("lab".to_owned(), group)].into(), &pool, existing)
}

fn situation(difference: &HostDifference) -> HostsSituation<'_> {
    HostsSituation {
        difference,
        unready: &[],
        resources: &[],
        managers: None,
        held: &[],
        not_replaced: &[],
        replace: false,
    }
}

fn lines(steps: &[Step]) -> Vec<String> {
    let messages = steps.iter().map(|step| {
        let what = match &step.action {
            Action::CreateHost { host, .. } => format!("create {host}"),
            Action::StartHost { host } => format!("start {host}"),
            Action::BootstrapHost { host } => format!("bootstrap {host}"),
            Action::RemoveHost { host } => format!("remove {host}"),
            Action::ReplaceHost { host, .. } => format!("replace {host}"),
            Action::ChangeManagers { to } => format!("{to} managers"),
            Action::ChangeResource { resource } => {
                format!("{:?} {} {}", resource.change, resource.kind, resource.name)
            }
            other => format!("{other:?}"),
        };
        format!("{what}: {}", step.reason)
    });
    messages.collect()
}

fn volume(name: &str, host: &str) -> ObservedVolume {
    ObservedVolume {
        name: name.into(),
        host: host.into(),
        driver: "local".into(),
        labels: [].into(),
        created: String::new(),
        options: BTreeMap::new(),
    }
}

fn node(number: u32, extra: &[(&str, &str)]) -> ObservedNode {
    let mut labels = BTreeMap::from([(labels::HOST.to_owned(), host_name("lab", number))]);
    labels.extend(
        extra
            .iter()
            .map(|(key, value)| ((*key).to_owned(), (*value).to_owned())),
    );
    ObservedNode {
        id: format!("n{number}"),
        name: host_name("lab", number),
        labels,
        manager: number <= 3,
        reachable: (number <= 3).then_some(true),
        leader: number == 1,
        ready: true,
        active: true,
        address: format!("10.213.0.{number}"),
        engine_version: "20.10".into(),
        operating_system: "linux".into(),
        architecture: "x86_64".into(),
        version: 1,
        engine_labels: [].into(),
        ..ObservedNode::default()
    }
}

fn service(name: &str, replicas: Option<u64>, constraints: &[&str]) -> ObservedService {
    let mode = match replicas {
        Some(replicas) => models::ServiceSpecMode {
            replicated: Some(models::ServiceSpecModeReplicated {
                replicas: i64::try_from(replicas).ok(),
            }),
            ..Default::default()
        },
        None => models::ServiceSpecMode {
            global: Some(Default::default()),
            ..Default::default()
        },
    };
    ObservedService {
        id: format!("id-{name}"),
        name: name.into(),
        labels: [].into(),
        version: 1,
        replicas,
        update_state: None,
        update_message: None,
        spec: models::ServiceSpec {
            mode: Some(mode),
            task_template: Some(models::TaskSpec {
                placement: Some(models::TaskSpecPlacement {
                    constraints: Some(constraints.iter().map(|text| (*text).to_owned()).collect()),
                    ..Default::default()
                }),
                ..Default::default()
            }),
            ..Default::default()
        },
    }
}

fn task(service: &str, node: u32) -> ObservedTask {
    ObservedTask {
        id: format!("{service}-{node}"),
        service_id: format!("id-{service}"),
        node_id: Some(format!("n{node}")),
        slot: Some(1),
        state: TaskState::Running,
        desired_state: TaskState::Running,
        image: "web".into(),
        ..ObservedTask::default()
    }
}

#[test]
fn resources_are_created_before_and_removed_after_hosts() {
    let found = changes(2, &[host(1, "debian:12"), host(3, "debian:12"), host(4, "debian:12")]);
    let resource = |kind, name: &str, change, why: &str| ResourceChange {
        kind,
        name: name.into(),
        change,
        why: why.into(),
    };
    let resources = [
        resource("port", "lab-4", ResourceAction::Remove, "of a removed host"),
        resource("network", "hoist-dev", ResourceAction::Create, "missing"),
        resource("security group", "hoist-dev", ResourceAction::Change, "port 443 opens"),
    ];
    let unready = [(host(1, "debian:12"), "its settings changed".into())];
    let situation = HostsSituation {
        resources: &resources,
        unready: &unready,
        managers: Some((3, 1)),
        ..situation(&found)
    };
    assert_eq!(
        lines(&steps(&situation)),
        [
            "Create network hoist-dev: missing",
            "Change security group hoist-dev: port 443 opens",
            "bootstrap lab-1: its settings changed",
            "1 managers: 3 → 1",
            "remove lab-4: exceeds `count` of its group",
            "Remove port lab-4: of a removed host",
        ]
    );
}

#[test]
fn changed_image_replaces_hosts_only_on_request() {
    let found = changes(3, &[host(1, "debian:13"), host(2, "debian:12")]);
    let without = situation(&found);
    assert_eq!(lines(&steps(&without)), ["create lab-3: missing"]);
    let messages = notes(&without);
    assert_eq!(messages.len(), 1);
    assert!(
        messages[0].differences[0].to_string() == "image: debian:13 → debian:12"
            && messages[0].message.contains("--replace-hosts"),
        "{messages:?}"
    );
    let with = HostsSituation {
        replace: true,
        ..without
    };
    assert_eq!(
        lines(&steps(&with)),
        ["create lab-3: missing", "replace lab-1: image: debian:13 → debian:12"]
    );
    assert!(notes(&with).is_empty());
}

#[test]
fn host_with_data_is_not_removed_or_replaced() {
    let existing = [
        host(1, "debian:13"),
        host(2, "debian:12"),
        host(3, "debian:12"),
        host(4, "debian:12"),
    ];
    let mut found = changes(2, &existing);
    let data = BTreeMap::from([
        ("lab-1".to_owned(), HostData::of(&[volume("shop_db", "lab-1")])),
        ("lab-3".to_owned(), HostData::Unknown("it does not run".into())),
        ("lab-4".to_owned(), HostData::of(&[])),
    ]);
    let (held, not_replaced) = keep_hosts_with_data(&mut found, &data);
    let names: Vec<&str> = found.keep.iter().map(|host| host.name.as_str()).collect();
    assert_eq!(names, ["lab-1", "lab-2", "lab-3"]);
    let situation = HostsSituation {
        held: &held,
        not_replaced: &not_replaced,
        replace: true,
        ..situation(&found)
    };
    assert_eq!(
        lines(&steps(&situation)),
        ["remove lab-4: exceeds `count` of its group"]
    );
    let messages: Vec<String> = notes(&situation).into_iter().map(|note| note.message).collect();
    assert_eq!(messages.len(), 2);
    assert!(
        messages[0].contains("host `lab-3`") && messages[0].contains("it does not run"),
        "{messages:?}"
    );
    assert!(
        messages[1].contains("host `lab-1`") && messages[1].contains("volume `shop_db`"),
        "{messages:?}"
    );
    // Without `--replace-hosts`, the note lists this host with the others that keep their old
    // image.
    let later = notes(&HostsSituation {
        replace: false,
        ..situation
    });
    assert!(
        later[1].differences[0].to_string() == "image: debian:13 → debian:12",
        "{later:?}"
    );
}

#[test]
fn only_named_local_volumes_count_as_data() {
    let mut anonymous = volume("nameless", "lab-1");
    anonymous
        .labels
        .insert("com.docker.volume.anonymous".into(), String::new());
    let mut remote = volume("share", "lab-1");
    remote.driver = "nfs".into();
    let all = [
        volume("shop_b", "lab-1"),
        volume(&"0f".repeat(32), "lab-1"),
        anonymous,
        remote,
        volume("shop_a", "lab-1"),
    ];
    let data = HostData::of(&all);
    assert_eq!(data, HostData::Volumes(vec!["shop_a".into(), "shop_b".into()]));
    assert_eq!(
        data.blocker(ProviderKind::Local).as_deref(),
        Some("removing it deletes volumes `shop_a`, `shop_b`")
    );
    assert_eq!(HostData::of(&[]).blocker(ProviderKind::Local), None);
}

#[test]
fn hosts_to_remove_are_excluded_from_placement() {
    let found = changes(2, &[host(1, "debian:12"), host(3, "debian:12"), host(4, "debian:12")]);
    let mut observed = Observation::default();
    observed.cluster.get_or_insert_default().nodes = vec![node(1, &[]), node(3, &[]), node(4, &[])];
    apply_host_changes(&mut observed, &found);
    let nodes = observed.cluster.unwrap().nodes;
    let names: Vec<&str> = nodes.iter().map(|node| node.name.as_str()).collect();
    assert_eq!(names, ["lab-1", "lab-3"]);
}

#[test]
fn new_host_is_planned_with_the_processor_of_the_pool() {
    let existing = ObservedNode {
        architecture: "riscv64".into(),
        ..node(1, &[])
    };
    let mut observed = Observation::default();
    observed.cluster.get_or_insert_default().nodes = vec![existing];
    apply_host_changes(&mut observed, &changes(2, &[host(1, "debian:12")]));
    assert_eq!(observed.cluster.unwrap().nodes[1].architecture, "riscv64");
}

#[test]
fn new_hosts_are_planned_with_their_names_as_labels() {
    let mut observed = Observation::default();
    apply_host_changes(&mut observed, &changes(2, &[host(1, "debian:12")]));
    let nodes = observed.cluster.unwrap().nodes;
    let names = (nodes.iter()).map(|node| [labels::GROUP, labels::HOST].map(|key| node.labels.get(key).cloned()));
    let expected = [["lab", "lab-1"], ["lab", "lab-2"]].map(|names| names.map(|name| Some(name.to_owned())));
    assert_eq!(Vec::from_iter(names), expected);
}

#[test]
fn node_without_host_name_is_not_ready() {
    let found = changes(1, &[host(1, "debian:12")]);
    let nameless = ObservedNode {
        id: "2ts8wyp".to_owned(),
        active: true,
        ..ObservedNode::default()
    };
    let mut observed = Observation::default();
    observed.cluster.get_or_insert_default().nodes = vec![node(1, &[]), nameless];
    apply_host_changes(&mut observed, &found);
    let nodes = observed.cluster.unwrap().nodes;
    let ready: Vec<bool> = nodes.iter().map(|node| node.ready).collect();
    assert_eq!(ready, [true, false]);
    assert_eq!(nodes[1].host_name(), "2ts8wyp");
}

#[test]
fn stopped_host_is_started_instead_of_created() {
    let mut stopped = host(2, "debian:12");
    stopped.running = false;
    let difference = changes(3, &[host(1, "debian:12"), stopped]);
    assert_eq!(
        lines(&steps(&situation(&difference))),
        ["start lab-2: stopped, will be started", "create lab-3: missing"]
    );
}

/// Compares a group of three with its hosts, of which `lab-2` is stopped.
fn second_is_stopped() -> HostDifference {
    let mut hosts = [1, 2, 3].map(|number| host(number, "debian:12"));
    hosts[1].running = false;
    changes(3, &hosts)
}

#[test]
fn stopped_and_new_hosts_count_as_possible_managers() {
    let mut nodes = [1, 2, 3].map(|number| node(number, &[]));
    (nodes[1].ready, nodes[1].reachable) = (false, Some(false));
    let change = |difference| bootstrap::manager_change(&nodes_after_start(&nodes, &difference), 3);
    assert_eq!(change(second_is_stopped()), None);
    assert_eq!(change(changes(3, &[host(1, "debian:12")])), Some(3));
}

#[test]
fn stopped_host_lacks_only_new_images() {
    let mut web = service("web", Some(1), &[]);
    let template = web.spec.task_template.get_or_insert_default();
    template.container_spec.get_or_insert_default().image = Some("sha256:old".into());
    let name = ImageName::parse("web");
    for (id, lacking) in [("sha256:old", 0), ("sha256:new", 1)] {
        let image = ObservedImage {
            id: id.into(),
            digest: None,
        };
        let mut observed = Observation {
            services: vec![web.clone()],
            images: [("local".into(), [(name.clone(), image)].into())].into(),
            ..Observation::default()
        };
        apply_host_changes(&mut observed, &second_is_stopped());
        let hosts = hosts_without_image(&observed, &name, id, ["lab-2".to_owned()].into_iter());
        assert_eq!(hosts.len(), lacking, "{id}");
    }
}

#[test]
fn stopped_host_has_an_image_that_runs_under_an_alias() {
    let (mut web, name) = (service("web", Some(1), &[]), ImageName::parse("web"));
    let alias = hoist::plan::resources::own_names::of_builds("shop", &name, &["sha256:classic"]);
    web.spec
        .task_template
        .get_or_insert_default()
        .container_spec
        .get_or_insert_default()
        .image = Some(alias.to_string());
    let images = [&name, &alias].map(|own| {
        (
            own.clone(),
            ObservedImage {
                id: "sha256:containerd".into(),
                digest: None,
            },
        )
    });
    let mut observed = Observation {
        services: vec![web],
        images: [("lab-1".into(), images.into())].into(),
        ..Observation::default()
    };
    apply_host_changes(&mut observed, &second_is_stopped());
    assert!(hosts_without_image(&observed, &name, alias.as_str(), ["lab-2".to_owned()].into_iter()).is_empty());
}

#[test]
fn plan_notes_describe_effects_of_engine_restarts() {
    let mut db = service("db", Some(1), &[]);
    db.labels.insert(labels::PINNED_TO.to_owned(), "lab-2".to_owned());
    let observed = Observation {
        cluster: Some(Cluster {
            nodes: (1..=4).map(|number| node(number, &[])).collect(),
            ..Cluster::default()
        }),
        services: vec![service("web", Some(2), &[]), db],
        tasks: vec![task("web", 1), task("web", 4), task("db", 2)],
        ..Observation::default()
    };
    let messages = |hosts: &[&str], pace: &HostUpdates, all_at_once| {
        let notes = host_updates::notes(hosts, &observed, pace, all_at_once);
        notes.into_iter().map(|note| note.message).collect::<Vec<_>>()
    };
    let all = ["lab-1", "lab-2", "lab-3", "lab-4"];
    assert_eq!(
        messages(&all, &HostUpdates::default(), false),
        [
            "if engines have to restart, they restart in this order, each after the previous one serves again: lab-4, lab-2, lab-3, lab-1",
            "if the engine of `lab-4` restarts, 1 replica of web moves to another host first",
            "if the engine of `lab-2` restarts, service db is briefly unavailable (its volumes are on this host)",
            "if the engine of `lab-1` restarts, 1 replica of web moves to another host first",
        ]
    );
    let undrained = HostUpdates {
        drain: false,
        ..HostUpdates::default()
    };
    assert_eq!(
        messages(&["lab-1"], &undrained, false),
        ["if the engine of `lab-1` restarts, 1 of 2 replicas of web keep running"]
    );
    let at_once = messages(&all, &HostUpdates::default(), true);
    assert!(at_once[0].contains("at the same time"), "{at_once:?}");
    assert!(
        messages(&["new-1"], &HostUpdates::default(), false).is_empty(),
        "the host is not in the cluster yet"
    );
}

#[test]
fn number_of_managers_stays_odd_when_hosts_change() {
    let nodes: Vec<ObservedNode> = (1..=4).map(|number| node(number, &[])).collect();
    let change = |hosts: usize| bootstrap::manager_change(&nodes[..hosts], bootstrap::usual_managers(hosts));
    assert_eq!(
        [change(4), change(3), change(2), change(1)],
        [None, None, Some(1), None]
    );
    // With two managers, the cluster would not survive the loss of either.
    assert_eq!(bootstrap::manager_change(&nodes[..2], 3), Some(1));
}
