//! Tests placement with examples and properties.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;

use super::*;
use crate::PlanError;
use hoist_compose::model::Service;

fn node(name: &str, labels: &[(&str, &str)]) -> ObservedNode {
    ObservedNode {
        id: format!("id-{name}"),
        name: name.into(),
        labels: labels
            .iter()
            .map(|(key, value)| ((*key).into(), (*value).into()))
            .collect(),
        manager: name == "a",
        ready: true,
        active: true,
        address: "10.0.0.1".into(),
        engine_version: "20.10".into(),
        operating_system: "linux".into(),
        architecture: "x86_64".into(),
        version: 1,
        ..ObservedNode::default()
    }
}

fn service(constraints: &[&str]) -> Service {
    let mut service = Service {
        name: "web".into(),
        ..Service::default()
    };
    service.deploy.constraints = constraints.iter().map(|text| (*text).into()).collect();
    service
}

/// Returns a demand without any rules.
fn demand(replicas: u64, present: &BTreeMap<u64, String>) -> PlacementRequest<'_> {
    PlacementRequest {
        service: "web",
        count: ReplicaCount::Replicas(replicas),
        constraints: &[],
        spread: &[],
        most_per_host: None,
        reserved: Reservation::default(),
        ports: &[],
        only: None,
        present,
        affinity: HostAffinity::default(),
    }
}

fn none_present() -> BTreeMap<u64, String> {
    BTreeMap::new()
}

#[test]
fn constraints_match_node_attributes() {
    let nodes = [
        node("a", &[("tier", "Web")]),
        node("b", &[("tier", "db")]),
        node("c", &[]),
    ];
    let fits = |rules: &[&str]| -> Vec<String> {
        fitting(&service(rules), &nodes)
            .map(|nodes| nodes.iter().map(|node| node.name.clone()).collect())
            .unwrap_or_default()
    };
    assert_eq!(fits(&[]), ["a", "b", "c"]);
    assert_eq!(fits(&["node.labels.tier == web"]), ["a"]);
    assert_eq!(fits(&["node.labels.tier != web"]), ["b", "c"]);
    assert_eq!(fits(&["node.role==worker", "node.hostname != c"]), ["b"]);
    assert_eq!(fits(&["node.id == id-c"]), ["c"]);
    assert_eq!(fits(&["node.ip == 10.0.0.0/8", "node.id != id-c"]), ["a", "b"]);
}

#[test]
fn placement_error_gives_a_reason_for_each_host() {
    let mut nodes = [node("a", &[]), node("b", &[])];
    nodes[1].ready = false;
    let error = fitting(&service(&["node.labels.disk == ssd"]), &nodes).unwrap_err();
    assert_eq!(
        error.to_string(),
        "service `web` fits no host: a (`node.labels.disk == ssd` is not met), b (is down)"
    );
}

#[test]
fn least_loaded_host_is_chosen_first() {
    let nodes = [node("a", &[]), node("b", &[])];
    let mut placer = Placer::new(&nodes);
    let none_present = none_present();
    assert_eq!(placer.place(&demand(3, &none_present)).unwrap(), ["a", "b", "a"]);
    assert_eq!(placer.place(&demand(2, &none_present)).unwrap(), ["b", "a"]);
    assert!(placer.place(&demand(0, &none_present)).unwrap().is_empty());
}

#[test]
fn replicas_spread_over_zones_before_hosts() {
    let nodes = [
        node("a", &[("zone", "north")]),
        node("b", &[("zone", "north")]),
        node("c", &[("zone", "north")]),
        node("d", &[("zone", "south")]),
    ];
    let (none_present, spread) = (none_present(), ["node.labels.zone".to_owned()]);
    let demand = PlacementRequest {
        spread: &spread,
        ..demand(6, &none_present)
    };
    assert_eq!(
        Placer::new(&nodes).place(&demand).unwrap(),
        ["a", "d", "b", "d", "c", "d"]
    );
}

#[test]
fn existing_replicas_move_only_from_a_drained_host() {
    let mut nodes = [node("a", &[]), node("b", &[]), node("c", &[])];
    let present = BTreeMap::from([(1, "c".to_owned()), (2, "c".to_owned()), (3, "b".to_owned())]);
    assert_eq!(
        Placer::new(&nodes).place(&demand(4, &present)).unwrap(),
        ["c", "c", "b", "a"]
    );
    nodes[2].active = false;
    assert_eq!(
        Placer::new(&nodes).place(&demand(3, &present)).unwrap(),
        ["a", "a", "b"],
        "only those of the drained host move"
    );
}

#[test]
fn reported_generic_resources_limit_placement() {
    let mut nodes = [node("a", &[]), node("b", &[]), node("c", &[])];
    let has = |number| Some(BTreeMap::from([("gpu".to_owned(), number)]));
    (nodes[0].generic_resources, nodes[1].generic_resources) = (has(3), Some(BTreeMap::new()));
    nodes[2].generic_resources = has(1);
    let none_present = none_present();
    let mut placer = Placer::new(&nodes);
    let reserved = |number| Reservation {
        generic: BTreeMap::from([("gpu".to_owned(), number)]),
        ..Reservation::default()
    };
    placer.occupy("a", &reserved(1), &[]);
    let one_each = |replicas| PlacementRequest {
        reserved: reserved(1),
        ..demand(replicas, &none_present)
    };
    assert_eq!(placer.place(&one_each(3)).map(|hosts| hosts.len()), Ok(3));
    let full = placer.place(&one_each(1)).unwrap_err();
    let reasons = ["a", "b", "c"].map(|host| (host.to_owned(), "has 0 `gpu` left to reserve".to_owned()));
    assert_eq!(
        full,
        PlacementFailure::Full {
            placed: 0,
            reasons: reasons.to_vec()
        }
    );
    // Resources that a host does not report are not checked.
    let unknown = [node("d", &[])];
    assert!(Placer::new(&unknown).place(&one_each(9)).is_ok());
}

#[test]
fn placement_error_lists_exhausted_resources() {
    let mut nodes = [node("a", &[]), node("b", &[]), node("c", &[])];
    nodes[0].memory_bytes = 1 << 30;
    nodes[1].nano_cpus = 1_000_000_000;
    let (none_present, ports) = (none_present(), [(80, "tcp".to_owned())]);
    let mut placer = Placer::new(&nodes);
    placer.occupy("c", &Reservation::default(), &ports);
    let large = PlacementRequest {
        reserved: Reservation {
            nano_cpus: 600_000_000,
            memory: 600 << 20,
            ..Reservation::default()
        },
        ports: &ports,
        ..demand(3, &none_present)
    };
    let reason = |host: &str, rule: &str| (host.to_owned(), rule.to_owned());
    let full = PlacementFailure::Full {
        placed: 2,
        reasons: vec![
            reason("a", "has 424 MiB of memory left to reserve"),
            reason("b", "has 0.4 CPUs left to reserve"),
            reason("c", "port 80/tcp is taken"),
        ],
    };
    assert_eq!(placer.place(&large), Err(full));
    // A failed placement is not counted.
    let two = PlacementRequest {
        count: ReplicaCount::Replicas(2),
        ..large
    };
    assert_eq!(placer.place(&two).unwrap(), ["a", "b"]);
}

#[test]
fn global_service_fails_if_a_matching_host_is_full() {
    let nodes = [
        node("a", &[("tier", "web")]),
        node("b", &[]),
        node("c", &[("tier", "web")]),
    ];
    let (none_present, constraints) = (none_present(), ["node.labels.tier == web".to_owned()]);
    let ports = [(53, "udp".to_owned())];
    let everywhere = PlacementRequest {
        count: ReplicaCount::EveryHost,
        constraints: &constraints,
        ports: &ports,
        ..demand(0, &none_present)
    };
    let mut placer = Placer::new(&nodes);
    assert_eq!(placer.place(&everywhere).unwrap(), ["a", "c"]);
    assert!(matches!(
        placer.place(&everywhere),
        Err(PlacementFailure::Full { placed: 0, .. })
    ));
}

#[test]
fn invalid_constraint_is_reported() {
    let nodes = [node("a", &[])];
    let (none_present, constraints) = (none_present(), ["node.role is manager".to_owned()]);
    let demand = PlacementRequest {
        constraints: &constraints,
        ..demand(1, &none_present)
    };
    let refusal = Placer::new(&nodes).place(&demand);
    assert!(matches!(
        refusal,
        Err(PlacementFailure::Unreadable(PlanError::Constraint { .. }))
    ));
}

/// A pool and services. They are small, so that every rule applies often.
#[derive(Debug, Clone)]
struct PlacementCase {
    nodes: Vec<ObservedNode>,
    services: Vec<ServiceCase>,
}

#[derive(Debug, Clone)]
struct ServiceCase {
    replicas: u64,
    constraints: Vec<String>,
    spread: Vec<String>,
    most_per_host: Option<u64>,
    reserved: Reservation,
    ports: Vec<ClaimedPort>,
    present: BTreeMap<u64, String>,
}

impl ServiceCase {
    fn demand(&self) -> PlacementRequest<'_> {
        PlacementRequest {
            service: "any",
            count: ReplicaCount::Replicas(self.replicas),
            constraints: &self.constraints,
            spread: &self.spread,
            most_per_host: self.most_per_host,
            reserved: self.reserved.clone(),
            ports: &self.ports,
            only: None,
            present: &self.present,
            affinity: HostAffinity::default(),
        }
    }
}

fn cases() -> impl Strategy<Value = PlacementCase> {
    let host = (0..3u8, 0..2u8, any::<bool>(), prop::option::of(1..4i64));
    let request = (
        0..7u64,
        prop::option::of(0..2u8),
        any::<bool>(),
        prop::option::of(1..3u64),
        0..3i64,
        prop::option::of(80..82u16),
        prop::collection::btree_map(1..7u64, 0..6usize, 0..4),
    );
    (prop::collection::vec(host, 1..6), prop::collection::vec(request, 1..5)).prop_map(|(hosts, requests)| {
        let nodes = hosts
            .into_iter()
            .enumerate()
            .map(|(index, (zone, disk, active, cpus))| {
                let (zone, disk) = (zone.to_string(), disk.to_string());
                let mut node = node(&format!("h{index}"), &[("zone", &zone), ("disk", &disk)]);
                node.active = active || index == 0;
                node.nano_cpus = cpus.unwrap_or(0);
                node
            });
        let services =
            requests.into_iter().map(
                |(replicas, disk, zones, most_per_host, nano_cpus, port, present)| ServiceCase {
                    replicas,
                    constraints: disk
                        .map(|disk| format!("node.labels.disk == {disk}"))
                        .into_iter()
                        .collect(),
                    spread: zones.then(|| "node.labels.zone".to_owned()).into_iter().collect(),
                    most_per_host,
                    reserved: Reservation {
                        nano_cpus,
                        ..Reservation::default()
                    },
                    ports: port.map(|port| (port, "tcp".to_owned())).into_iter().collect(),
                    present: present
                        .into_iter()
                        .map(|(number, host)| (number, format!("h{host}")))
                        .collect(),
                },
            );
        PlacementCase {
            nodes: nodes.collect(),
            services: services.collect(),
        }
    })
}

proptest! {
    /// No placement breaks a rule of a service, whatever was placed before.
    #[test]
    fn placement_satisfies_all_rules(case in cases()) {
        let mut placer = Placer::new(&case.nodes);
        let mut cpus: BTreeMap<String, i64> = BTreeMap::new();
        let mut ports: BTreeSet<(String, ClaimedPort)> = BTreeSet::new();
        for request in &case.services {
            let Ok(hosts) = placer.place(&request.demand()) else { continue };
            prop_assert_eq!(hosts.len() as u64, request.replicas);
            let mut own: BTreeMap<&str, u64> = BTreeMap::new();
            for host in &hosts {
                let node = case.nodes.iter().find(|node| node.name == *host).unwrap();
                prop_assert!(node.active && node.ready);
                for constraint in &request.constraints {
                    prop_assert_eq!(format!("node.labels.disk == {}", node.labels["disk"]), constraint.clone());
                }
                let count = own.entry(host).or_default();
                *count += 1;
                prop_assert!(request.most_per_host.is_none_or(|most| *count <= most));
                let reserved = cpus.entry(host.clone()).or_default();
                *reserved += request.reserved.nano_cpus;
                prop_assert!(node.nano_cpus == 0 || request.reserved.nano_cpus == 0 || *reserved <= node.nano_cpus);
                for port in &request.ports {
                    prop_assert!(ports.insert((host.clone(), port.clone())), "{:?} twice on {}", port, host);
                }
            }
        }
    }

    /// The same input gives the same hosts.
    #[test]
    fn placement_is_deterministic(case in cases()) {
        let place = || {
            let mut placer = Placer::new(&case.nodes);
            case.services.iter().map(|request| placer.place(&request.demand())).collect::<Vec<_>>()
        };
        prop_assert_eq!(place(), place());
    }

    /// A second placement that starts from the result of the first moves nothing.
    #[test]
    fn repeated_placement_moves_no_replicas(case in cases()) {
        let mut placer = Placer::new(&case.nodes);
        let first: Vec<_> = case.services.iter().map(|request| placer.place(&request.demand())).collect();
        let mut placer = Placer::new(&case.nodes);
        for (request, first) in case.services.iter().zip(first) {
            let Ok(first) = first else { continue };
            let request = ServiceCase {
                present: (1..).zip(first.iter().cloned()).collect(),
                ..request.clone()
            };
            prop_assert_eq!(placer.place(&request.demand()), Ok(first));
        }
    }

    /// If there is only one service, a replica moves only if a rule excludes its host or the host
    /// is full.
    #[test]
    fn replica_moves_only_if_its_host_is_full_or_excluded(case in cases()) {
        let request = &case.services[0];
        let mut placer = Placer::new(&case.nodes);
        let Ok(hosts) = placer.place(&request.demand()) else { return Ok(()) };
        let fits = |host: &str| {
            let constraints: Vec<&str> = request.constraints.iter().map(String::as_str).collect();
            let service = Service { name: "any".into(), ..service(&constraints) };
            fitting(&service, &case.nodes).is_ok_and(|nodes| nodes.iter().any(|node| node.name == host))
        };
        let mut kept: BTreeMap<&str, u64> = BTreeMap::new();
        for (number, host) in request.present.iter().filter(|(number, _)| **number <= request.replicas) {
            if hosts[*number as usize - 1] == *host {
                *kept.entry(host).or_default() += 1;
                continue;
            }
            let node = case.nodes.iter().find(|node| node.name == *host);
            let here = kept.get(host.as_str()).copied().unwrap_or(0);
            let full = node.is_some_and(|node| {
                request.most_per_host.is_some_and(|most| here >= most)
                    || (!request.ports.is_empty() && here > 0)
                    || (node.nano_cpus > 0
                        && request.reserved.nano_cpus > 0
                        && (here as i64 + 1) * request.reserved.nano_cpus > node.nano_cpus)
            });
            prop_assert!(full || !fits(host), "replica {} left {} for nothing", number, host);
        }
    }
}
