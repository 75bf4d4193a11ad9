//! Tests which replicas can leave a drained host, and whether they can do so without a gap.

use std::collections::BTreeMap;

use hoist::plan::operations::draining::{Draining, draining};
use hoist_engine::observation::{
    MountedVolume, ObservedContainer, ObservedNode, ObservedService, ObservedTask, TaskState,
};
use hoist_engine::{labels, models};

use crate::host_planning::{node, service, task};

fn drained(nodes: &[ObservedNode], services: &[ObservedService], tasks: &[ObservedTask]) -> Draining {
    draining("lab-2", nodes, services, tasks, &[])
}

fn anonymous(target: &str) -> Vec<MountedVolume> {
    vec![MountedVolume {
        name: "a".repeat(64),
        target: target.to_owned(),
    }]
}

#[test]
fn drain_lists_services_that_can_and_cannot_move() {
    let nodes = [
        node(1, &[("disk", "hdd")]),
        node(2, &[("disk", "ssd")]),
        node(3, &[("disk", "hdd")]),
    ];
    let mut pinned = service("db", Some(1), &[]);
    pinned.labels.insert(labels::PINNED_TO.into(), "lab-2".into());
    let services = [
        service("web", Some(3), &[]),
        pinned,
        service("fast", Some(1), &["node.labels.disk == ssd"]),
        service("agent", None, &[]),
        service("away", Some(1), &[]),
    ];
    let tasks = [
        task("web", 1),
        task("web", 2),
        task("web", 2),
        task("db", 2),
        task("fast", 2),
        task("agent", 1),
        task("agent", 2),
        task("away", 3),
    ];
    let container = ObservedContainer {
        id: "c".into(),
        name: "shop-raw-1".into(),
        host: "lab-2".into(),
        labels: [].into(),
        state: "running".into(),
        status: String::new(),
        health: None,
        image: String::new(),
        image_id: String::new(),
        created: 0,
        details: Default::default(),
        ports: Vec::new(),
        networks: [].into(),
        volumes: anonymous("/raw"),
        definition: None,
    };
    let mut replica = container.clone();
    replica.labels = BTreeMap::from([
        (labels::TASK.to_owned(), "t".to_owned()),
        (labels::TASK_SERVICE.to_owned(), services[0].id.clone()),
    ]);
    replica.volumes = anonymous("/data");
    let found = draining("lab-2", &nodes, &services, &tasks, &[container, replica]);
    assert_eq!(found.moves[0].data, ["/data"]);
    let moves: Vec<_> = (found.moves.iter())
        .map(|one| {
            (
                one.service.as_str(),
                one.replicas,
                one.running,
                one.here,
                one.overlap.is_ok(),
            )
        })
        .collect();
    assert_eq!(moves, [("web", 3, 3, 2, true)]);
    let stays: Vec<String> = found
        .stays
        .iter()
        .map(|stay| format!("{}: {}", stay.what, stay.why))
        .collect();
    assert_eq!(stays[0], "service db: its volumes are on this host");
    assert_eq!(
        stays[1],
        "service fast: no other host fits: lab-1 (`node.labels.disk == ssd` is not met), \
         lab-3 (`node.labels.disk == ssd` is not met)"
    );
    assert!(stays[2].starts_with("container shop-raw-1: "), "{stays:?}");
    assert!(stays[2].contains("without its data at `/raw`"), "{stays:?}");
    assert_eq!(stays.len(), 3);
}

#[test]
fn drain_moves_nothing_without_another_active_host() {
    let mut nodes = [node(1, &[]), node(2, &[])];
    nodes[0].active = false;
    let found = drained(&nodes, &[service("web", Some(1), &[])], &[task("web", 2)]);
    assert!(found.moves.is_empty());
    assert_eq!(found.stays[0].why, "no other host accepts replicas");
}

#[test]
fn drain_reports_why_replicas_cannot_overlap() {
    let nodes = [node(1, &[]), node(2, &[]), node(3, &[])];
    let mut published = service("web", Some(3), &[]);
    published.spec.endpoint_spec = Some(models::EndpointSpec {
        ports: Some(vec![models::EndpointPortConfig {
            published_port: Some(80),
            publish_mode: Some(models::EndpointPortConfigPublishModeEnum::HOST),
            ..Default::default()
        }]),
        ..Default::default()
    });
    let mut limited = service("few", Some(3), &[]);
    if let Some(placement) = limited
        .spec
        .task_template
        .as_mut()
        .and_then(|task| task.placement.as_mut())
    {
        placement.max_replicas = Some(1);
    }
    let everywhere = |name: &str| (1..=3).map(|node| task(name, node)).collect::<Vec<_>>();
    let tasks = [everywhere("web"), everywhere("few")].concat();
    let found = drained(&nodes, &[published.clone(), limited], &tasks);
    let gaps: Vec<&str> = found
        .moves
        .iter()
        .filter_map(|one| one.overlap.as_ref().err().map(String::as_str))
        .collect();
    assert_eq!(
        gaps,
        [
            "each replica publishes host port 80, and no other host has it free",
            "no capacity on the other hosts (`max_replicas_per_node: 1`)",
        ]
    );
    // If another host has the port free, the replicas can overlap.
    let found = drained(&nodes, &[published], &[task("web", 1), task("web", 2)]);
    assert_eq!(found.moves[0].overlap, Ok(()));
}

#[test]
fn drain_counts_what_other_services_have_taken() {
    let mut nodes = [node(1, &[]), node(2, &[])];
    nodes[0].memory_bytes = 3 << 30;
    let port = r#"{"EndpointSpec": {"Ports": [{"PublishedPort": 80, "PublishMode": "host"}]}}"#;
    let memory = r#"{"TaskTemplate": {"Resources": {"Reservations": {"MemoryBytes": 2147483648}}}}"#;
    for (spec, reason) in [(port, "host port 80"), (memory, "lab-1 has 1024 MiB of memory left")] {
        let spec: models::ServiceSpec = serde_json::from_str(spec).unwrap();
        let services = ["web", "staging"].map(|name| ObservedService {
            spec: spec.clone(),
            ..service(name, Some(1), &[])
        });
        let tasks = [task("web", 2), task("staging", 1)].map(|own| ObservedTask {
            spec: spec.task_template.clone().map(Box::new),
            ..own
        });
        let found = drained(&nodes, &services, &tasks);
        assert_eq!(found.outages("lab-2", true).len(), 1);
        assert!(
            found.moves[0].overlap.as_ref().unwrap_err().contains(reason),
            "{found:?}"
        );
    }
}

#[test]
fn drain_does_not_overlap_replicas_that_complete() {
    let nodes = [node(1, &[]), node(2, &[]), node(3, &[])];
    let done = ObservedTask {
        state: TaskState::Complete,
        desired_state: TaskState::Shutdown,
        ..task("import", 1)
    };
    let running = ObservedTask {
        slot: Some(2),
        ..task("import", 2)
    };
    let found = drained(&nodes, &[service("import", Some(2), &[])], &[done.clone(), running]);
    let overlap = found.moves[0].overlap.as_ref().unwrap_err();
    assert!(overlap.contains("do their work twice"), "{overlap}");
    // Completed tasks do not keep a service on the host.
    let done = ObservedTask {
        node_id: Some("n2".into()),
        ..done
    };
    assert_eq!(
        drained(&nodes, &[service("import", Some(1), &[])], &[done]),
        Draining::default()
    );
}

#[test]
fn drain_does_not_wait_for_replicas_beyond_the_requested_number() {
    let nodes = [1, 2, 3].map(|number| node(number, &[]));
    let tasks = [1, 2, 3].map(|number| task("web", number));
    let found = drained(&nodes, &[service("web", Some(2), &[])], &tasks);
    assert_eq!(found.moves[0].running, 2);
}
