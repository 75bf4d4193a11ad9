//! Tests the prediction of failures, and the cures that it advises.

use hoist::deploy::commands::survive::rules;
use hoist::plan::placement::Reservation;
use hoist::plan::survival::{
    Cause, Cure, FailureDomain, Finding, Outcome, PoolModel, PoolState, Question, Recovery, Survival, Workload, predict,
};
use hoist_engine::Observation;
use hoist_engine::labels;
use hoist_engine::observation::{Cluster, ObservedNode};

use crate::planning::{node, project, up};

const GIB: i64 = 1 << 30;

/// Returns hosts with 4 CPUs and 8 GiB each, in two racks.
fn nodes(hosts: usize, managers: usize) -> Vec<ObservedNode> {
    let one = |index: usize| ObservedNode {
        manager: index < managers,
        nano_cpus: 4_000_000_000,
        memory_bytes: 8 * GIB,
        ..node(
            &format!("lab-{}", index + 1),
            &[(labels::GROUP, "lab"), ("rack", ["a", "b"][index % 2])],
        )
    };
    (0..hosts).map(one).collect()
}

/// Returns the pool after `up` of a file, to which the group `lab` is added.
fn deployed(nodes: Vec<ObservedNode>, file: &str) -> PoolModel {
    let project = project(&format!(
        "x-hosts: {{lab: {{count: {}, local: {{}}}}}}\n{file}",
        nodes.len()
    ));
    let state = PoolState {
        nodes: nodes.clone(),
        ..PoolState::default()
    };
    let observed = Observation {
        cluster: Some(Cluster {
            id: "c".to_owned(),
            nodes,
        }),
        ..Observation::default()
    };
    let mut pool = PoolModel::observed(&state, rules(&project));
    pool.apply(&project, &up(&project, &observed));
    pool.read_container_rules(&project);
    pool
}

/// Returns a pool with services that reserve this many GiB, and have replicas on these hosts.
fn with_memory(hosts: usize, services: &[(i64, &[usize])]) -> PoolModel {
    let mut pool = deployed(nodes(hosts, hosts.min(5)), "services: {}");
    let workload = |(index, (size, hosts)): (usize, &(i64, &[usize]))| Workload {
        name: format!("s{index}"),
        reserved: Reservation {
            memory: size * GIB,
            ..Reservation::default()
        },
        hosts: hosts.to_vec(),
        ..Workload::default()
    };
    pool.workloads = services.iter().enumerate().map(workload).collect();
    pool
}

fn by(domain: FailureDomain, at_once: usize) -> Question {
    Question {
        at_once,
        domains: vec![domain],
    }
}

/// Predicts the failure of each host, and checks that the cures help as the advice says.
fn survival(pool: &PoolModel, at_once: usize) -> Survival {
    let question = by(FailureDomain::Host, at_once);
    let survival = Survival::of(pool, &question);
    let cured = Survival::of(&pool.cured(&survival.advice.cures), &question);
    assert_eq!(cured.failed(), survival.advice.remaining.len());
    survival
}

fn causes(survival: &Survival) -> Vec<Cause> {
    let findings = survival.predictions.iter().flat_map(|prediction| &prediction.findings);
    let causes = findings.filter_map(|finding| match finding {
        Finding::ReplicasMissing { cause, .. } => Some(*cause),
        _ => None,
    });
    causes.collect()
}

fn more_hosts(hosts: usize) -> Cure {
    Cure::AddHosts {
        group: "lab".to_owned(),
        hosts,
        is_listed: false,
    }
}

#[test]
fn stateless_services_survive_one_of_three_hosts() {
    let file = "services: {web: {image: web, deploy: {replicas: 3}}, one: {image: web}, all: {image: web, deploy: {mode: global}}}";
    let found = survival(&deployed(nodes(3, 3), file), 1);
    assert_eq!((found.predictions.len(), found.failed()), (3, 0));
    let findings: Vec<_> = found.predictions.into_iter().flat_map(|one| one.findings).collect();
    let service = "shop_one".to_owned();
    assert_eq!(findings, [Finding::Interrupted { service }]);
}

#[test]
fn pairs_need_five_managers() {
    let found = survival(&deployed(nodes(3, 3), "services: {web: {image: web}}"), 2);
    assert_eq!(found.failed(), 3);
    assert_eq!(found.predictions[0].failure, "lab-1 + lab-2");
    assert_eq!(found.advice.cures, [more_hosts(2)]);
}

#[test]
fn single_manager_is_cured_by_managers_and_hosts() {
    let file = "x-pool: {managers: 1}\nservices: {web: {image: web, deploy: {replicas: 3}}}";
    let three = Cure::Managers { managers: 3 };
    let found = survival(&deployed(nodes(3, 1), file), 1);
    assert_eq!((found.failed(), causes(&found)), (1, vec![Cause::NoQuorum]));
    assert_eq!(found.advice.cures, std::slice::from_ref(&three));
    let found = survival(&deployed(nodes(2, 1), file), 1);
    assert_eq!(found.advice.cures, [three, more_hosts(1)]);
}

#[test]
fn manager_that_is_down_already_counts_against_the_quorum() {
    let mut pool = deployed(nodes(3, 3), "services: {}");
    pool.nodes[2].ready = false;
    let predictions = predict(&pool, &by(FailureDomain::Host, 1));
    let outcomes: Vec<_> = predictions.iter().map(|prediction| prediction.outcome()).collect();
    assert_eq!(outcomes, [Outcome::Fails; 2]);
}

#[test]
fn local_volume_is_lost_with_its_service_and_route() {
    let file = |options: &str| {
        format!(
            "services: {{db: {{image: db, volumes: ['data:/data'], x-ingress: {{port: 80}}}}}}\nvolumes: {{data: {options}}}"
        )
    };
    let found = survival(&deployed(nodes(3, 3), &file("{}")), 1);
    assert_eq!((found.failed(), causes(&found)), (1, vec![Cause::Pinned]));
    let failed = found.predictions.iter().find(|one| one.outcome() == Outcome::Fails);
    assert!(matches!(
        &failed.unwrap().findings[..],
        [
            Finding::VolumeLost { .. },
            Finding::ReplicasMissing { .. },
            Finding::RouteWithoutBackend { is_certain: true, .. }
        ]
    ));
    let volume = "shop_data".to_owned();
    assert_eq!(found.advice.cures, [Cure::ShareVolume { volume }]);
    assert!(found.advice.remaining.is_empty());
    let shared = file("{driver_opts: {type: nfs, o: addr=10.0.0.9, device: ':/data'}}");
    assert_eq!(survival(&deployed(nodes(3, 3), &shared), 1).failed(), 0);
}

#[test]
fn host_ports_and_limits_per_host_need_a_spare_host() {
    for rule in [
        "ports: ['80:80'], deploy: {replicas: 3}",
        "deploy: {replicas: 3, placement: {max_replicas_per_node: 1}}",
    ] {
        let found = survival(
            &deployed(nodes(3, 3), &format!("services: {{web: {{image: web, {rule}}}}}")),
            1,
        );
        assert_eq!(causes(&found), [Cause::NoCapacity; 3]);
        assert_eq!(found.advice.cures, [more_hosts(1)]);
    }
}

#[test]
fn containers_do_not_move_and_need_a_second_replica() {
    let found = survival(
        &deployed(nodes(3, 3), "services: {web: {image: web, x-runtime: container}}"),
        1,
    );
    assert_eq!((found.failed(), causes(&found)), (1, vec![Cause::Container]));
    let service = "shop_web".to_owned();
    assert_eq!(found.advice.cures, [Cure::Replicas { service, replicas: 2 }]);
}

#[test]
fn replicas_that_never_restart_stay_lost() {
    let found = survival(
        &deployed(nodes(3, 3), "services: {web: {image: web, restart: 'no'}}"),
        1,
    );
    assert_eq!(causes(&found), [Cause::NotRestarted]);
    let service = "shop_web".to_owned();
    assert_eq!(found.advice.cures, [Cure::Restart { service }]);
}

#[test]
fn only_eligible_host_is_cured_by_a_label() {
    for (mode, cause) in [("global", Cause::Global), ("replicated", Cause::NoEligibleHost)] {
        let mut nodes = nodes(3, 3);
        nodes[0].labels.insert("disk".to_owned(), "ssd".to_owned());
        let rules = format!("{{mode: {mode}, placement: {{constraints: [node.labels.disk == ssd]}}}}");
        let found = survival(
            &deployed(nodes, &format!("services: {{web: {{image: web, deploy: {rules}}}}}")),
            1,
        );
        assert_eq!(causes(&found), [cause]);
        assert!(matches!(&found.advice.cures[..], [Cure::Label { host, .. }] if host == "lab-2"));
    }
}

#[test]
fn drained_host_is_activated_before_one_is_added() {
    let mut nodes = nodes(3, 3);
    nodes[2].active = false;
    let file = "services: {web: {image: web, ports: ['80:80'], deploy: {replicas: 2}}}";
    let host = "lab-3".to_owned();
    assert_eq!(
        survival(&deployed(nodes, file), 1).advice.cures,
        [Cure::Activate { host }]
    );
}

#[test]
fn rack_with_most_managers_has_no_cure() {
    let pool = deployed(nodes(3, 3), "x-pool: {managers: 3}\nservices: {}");
    let found = Survival::of(&pool, &by(FailureDomain::Label("rack".to_owned()), 1));
    assert_eq!(found.predictions[0].hosts, ["lab-1", "lab-3"]);
    assert_eq!(found.failed(), 1);
    assert!(!found.advice.remaining.is_empty(), "{:?}", found.advice);
}

#[test]
fn groups_of_one_availability_zone_fail_together() {
    let file = "
x-openstack: {image: debian-12, flavor: small, availability_zone: north}
x-pool: {managers: 3}
x-hosts:
  web: {openstack: {}}
  db: {openstack: {}}
  far: {openstack: {availability_zone: south}}
services: {}";
    let mut pool = deployed(nodes(3, 3), "x-pool: {managers: 3}\nservices: {}");
    pool.rules = rules(&project(file));
    for (node, group) in pool.nodes.iter_mut().zip(["web", "db", "far"]) {
        node.labels.insert(labels::GROUP.to_owned(), group.to_owned());
    }
    assert_eq!(FailureDomain::Zone.values(&pool), 2);
    let found = Survival::of(&pool, &by(FailureDomain::Zone, 1));
    let [north, south] = &found.predictions[..] else {
        panic!("{:?}", found.predictions)
    };
    assert_eq!(north.hosts, ["lab-1", "lab-2"]);
    assert_eq!(south.hosts, ["lab-3"]);
    assert_eq!([north.outcome(), south.outcome()], [Outcome::Fails, Outcome::Survives]);
}

#[test]
fn result_can_depend_on_the_order_of_the_scheduler() {
    let first = |pool: &PoolModel| predict(pool, &by(FailureDomain::Host, 1)).remove(0).outcome();
    // 4 and 2 GiB are free. The replica of 2 GiB may take the host that the one of 4 GiB needs.
    assert_eq!(
        first(&with_memory(3, &[(4, &[0, 1]), (2, &[0]), (6, &[2])])),
        Outcome::MayFail
    );
    // 4 GiB are free on both hosts.
    assert_eq!(first(&with_memory(3, &[(4, &[0, 1, 2]), (2, &[0])])), Outcome::Survives);
    // 4 and 1 GiB are free. Each replica fits, but not both.
    assert_eq!(
        first(&with_memory(3, &[(4, &[0, 1]), (2, &[0]), (7, &[2])])),
        Outcome::Fails
    );
}

#[test]
fn larger_flavor_is_offered_where_hosts_have_one() {
    let mut pool = with_memory(3, &[(3, &[0, 0, 1, 1, 2, 2])]);
    let advice = survival(&pool, 1).advice;
    assert_eq!((advice.cures, advice.instead_of_hosts), (vec![more_hosts(1)], None));
    pool.rules.groups[0].has_flavor = true;
    let flavor = survival(&pool, 1).advice.instead_of_hosts;
    assert!(matches!(flavor, Some(Cure::Flavor { memory, nano_cpus: 4_000_000_000, .. }) if memory == 12 * GIB));
}

#[test]
fn host_of_unknown_size_never_counts_as_large_enough() {
    let mut pool = with_memory(3, &[(1, &[0])]);
    pool.nodes.iter_mut().for_each(|node| node.memory_bytes = 0);
    let found = survival(&pool, 1);
    assert_eq!(found.predictions[0].outcome(), Outcome::MayFail);
    assert!(found.notes[0].contains("unknown"), "{:?}", found.notes);
}

/// Returns a pool whose hosts are filled at random.
fn random_pool(random: &mut fastrand::Rng, hosts: usize, services: usize, replicas: u64) -> PoolModel {
    let mut pool = deployed(nodes(hosts, 5), "services: {}");
    pool.workloads = (0..services)
        .map(|index| Workload {
            name: format!("s{index}"),
            reserved: Reservation {
                nano_cpus: random.i64(0..8) * 100_000_000,
                memory: random.i64(0..12) * GIB / 8,
                ..Reservation::default()
            },
            most_per_host: (random.u8(..5) == 0).then(|| random.u64(1..4)),
            ports: (random.u8(..8) == 0)
                .then(|| (random.u16(80..82), "tcp".to_owned()))
                .into_iter()
                .collect(),
            constraints: (random.u8(..5) == 0)
                .then(|| "node.labels.rack == a".to_owned())
                .into_iter()
                .collect(),
            recovery: Recovery::Rescheduled,
            pending: random.u64(1..=replicas),
            ..Workload::default()
        })
        .collect();
    pool.settle();
    pool
}

/// Gives each lost replica, in a random order, a random host on which it fits. Returns the number
/// of replicas of each service.
fn schedule(pool: &PoolModel, failed: &[String], random: &mut fastrand::Rng) -> Vec<u64> {
    let is_up = |host: &usize| !failed.contains(&pool.nodes[*host].name);
    let (mut on, mut lost) = (vec![Vec::new(); pool.nodes.len()], Vec::new());
    for workload in &pool.workloads {
        for host in &workload.hosts {
            if is_up(host) { &mut on[*host] } else { &mut lost }.push(workload);
        }
    }
    random.shuffle(&mut lost);
    for new in lost {
        let fits = |host: &usize| {
            let all = || on[*host].iter().chain([&new]);
            let own = all().filter(|other| other.name == new.name).count() as u64;
            (new.constraints.is_empty() || pool.nodes[*host].labels["rack"] == "a")
                && all().map(|one| one.reserved.memory).sum::<i64>() <= 8 * GIB
                && all().map(|one| one.reserved.nano_cpus).sum::<i64>() <= 4_000_000_000
                && new.most_per_host.is_none_or(|most| own <= most)
                && (new.ports.is_empty() || on[*host].iter().all(|other| other.ports != new.ports))
        };
        let open: Vec<usize> = (0..pool.nodes.len()).filter(is_up).filter(fits).collect();
        if let Some(host) = random.choice(open) {
            on[host].push(new);
        }
    }
    let count = |own: &Workload| on.iter().flatten().filter(|other| other.name == own.name).count() as u64;
    pool.workloads.iter().map(count).collect()
}

/// The simulated cluster has one order. This test has many, and pools too large to try them all.
#[test]
fn every_greedy_order_ends_within_the_predicted_range() {
    let mut outcomes = [0; 3];
    for seed in 0..60 {
        let mut random = fastrand::Rng::with_seed(seed);
        let hosts = random.usize(5..10);
        let pool = random_pool(&mut random, hosts, hosts + hosts / 2, 8);
        for prediction in predict(&pool, &by(FailureDomain::Host, 1 + usize::from(seed % 4 == 0))) {
            outcomes[prediction.outcome() as usize] += 1;
            for _ in 0..5 {
                let after = schedule(&pool, &prediction.hosts, &mut random);
                let mut is_whole = true;
                for (workload, after) in pool.workloads.iter().zip(after) {
                    let before = workload.hosts.len() as u64;
                    let range = prediction.findings.iter().find_map(|finding| match finding {
                        Finding::ReplicasMissing {
                            service, least, most, ..
                        } if *service == workload.name => Some(*least..=*most),
                        _ => None,
                    });
                    let range = range.unwrap_or(before..=before);
                    assert!(
                        range.contains(&after),
                        "seed {seed}: {after} of {workload:?}: {prediction:?}"
                    );
                    is_whole &= after == before;
                }
                assert!(
                    !is_whole || prediction.outcome() != Outcome::Fails,
                    "seed {seed}: {prediction:?}"
                );
            }
        }
    }
    assert!(outcomes.iter().all(|seen| *seen > 20), "{outcomes:?}");
}
