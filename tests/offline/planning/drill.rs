//! Tests the twin, the schedule and the verdict of a drill.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use hoist::plan::drill::schedule::{Fault, HostFault, schedule};
use hoist::plan::drill::twin::{self, Twin, TwinOptions};
use hoist::plan::drill::verdict::{Availability, Data, Measurements, Sample, Verdict};
use hoist_compose::model::{GroupProvider, RuntimeChoice};

use crate::planning::{cluster, project, up};

const PRODUCTION: &str = "
x-pool: {name: production, managers: 3, docker: {daemon: {log-driver: syslog}}}
x-openstack: {cloud: real-cloud, image: debian, flavor: large}
x-hosts:
  lab: {count: 20, labels: {tier: web}, openstack: {}}
  store: {ssh: [root@203.0.113.7]}
services:
  web:
    image: shop/web:1
    build: {context: ., tags: ['shop/web:latest']}
    ports: ['203.0.113.7:80:80']
    volumes: ['uploads:/uploads', '/srv/real:/real:ro']
    logging: {driver: gelf, options: {gelf-address: 'udp://203.0.113.9:12201'}}
    deploy: {replicas: 12, placement: {constraints: [node.labels.disk == ssd]}}
    depends_on: [report]
  worker: {image: 'shop/web:1', privileged: true, devices: [/dev/sda], networks: [lan], secrets: [token]}
  db: {image: db, volumes: ['data:/data', 'disk:/disk']}
  report: {image: 'glance://report'}
  sidecar: {image: db, network_mode: 'service:report'}
volumes:
  uploads: {driver_opts: {type: nfs, o: addr=203.0.113.8, device: ':/uploads'}}
  disk: {driver_opts: {type: ext4, device: /dev/sdb}}
  data: {external: true}
networks: {lan: {external: true}}
secrets: {token: {external: true}}
";

fn twin_of(file: &str) -> Twin {
    let real = project(file);
    let options = TwinOptions {
        outside_access: true,
        name: twin::name(&real, Path::new("/state")),
        most_hosts: 4,
        host_image: None,
    };
    twin::of(&real, &options).unwrap()
}

#[test]
fn twin_knows_nothing_that_leads_to_the_real_pool() {
    let twin = twin_of(PRODUCTION).project;
    assert!(twin.name.starts_with("drill-shop-") && twin.pool.name == twin.name);
    assert!((twin.hosts.values()).all(|group| matches!(group.provider, GroupProvider::Local(_))));
    let parts = (
        &twin.hosts,
        &twin.pool,
        &twin.openstack,
        &twin.hosts_part,
        twin.canonical.yaml(),
    );
    let all = format!(
        "{parts:?} {:?}",
        (&twin.services, &twin.volumes, &twin.networks, &twin.secrets)
    );
    for real in [
        "203.0.113",
        "production",
        "real-cloud",
        "/dev/sd",
        "shop/web",
        "syslog",
        "external: true",
    ] {
        assert!(!all.contains(real), "{real}: {all}");
    }
    assert!(!twin.services["worker"].privileged);
}

#[test]
fn twin_says_what_it_changes_and_leaves_out() {
    let twin = twin_of(PRODUCTION);
    let changes = twin.changes.join("\n");
    for expected in [
        "group `lab` has local hosts: 3 for 20",
        "service `report` is left out",
        "service `sidecar` is left out",
        "volume `uploads` is not mounted",
        "volume `data` is a new, empty",
        "`/srv/real`",
        "network `lan`",
        "secret `token`",
        "`privileged`, `devices`",
        "the constraint `node.labels.disk == ssd`, 8 of its 12 replicas",
    ] {
        assert!(changes.contains(expected), "{expected}: {changes}");
    }
    assert_eq!(twin.project.services["web"].shared_mounts, ["/uploads"]);
}

#[test]
fn twin_keeps_runtimes_and_can_be_planned() {
    let twin = twin_of(&PRODUCTION.replace(", secrets: [token]", "")).project;
    let runtime = |name: &str| twin.services[name].runtime;
    assert_eq!(
        (runtime("worker"), runtime("db")),
        (Some(RuntimeChoice::Container), None)
    );
    assert!(!up(&twin, &cluster(4)).is_empty());
}

fn names(names: &[&str]) -> Vec<String> {
    names.iter().map(|name| (*name).to_owned()).collect()
}

#[test]
fn seed_alone_decides_the_schedule() {
    let of = |seed| schedule(seed, &names(&["a", "b", "c"]), &names(&["db", "web"]));
    assert_eq!(of(7), schedule(7, &names(&["c", "a", "b"]), &names(&["web", "db"])));
    let different: BTreeSet<String> = (0..20).map(|seed| format!("{:?}", of(seed))).collect();
    assert_eq!(different.len(), 20);
}

#[test]
fn schedule_has_each_host_service_and_kind_of_fault() {
    for seed in 0..50 {
        let hosts = names(&["a", "b", "c", "d", "e"][..=seed % 5]);
        let (mut hit, mut kinds) = (BTreeSet::new(), Vec::new());
        for fault in schedule(seed as u64, &hosts, &names(&["web"])) {
            match fault {
                Fault::KillReplica { service, .. } => hit.insert(service),
                Fault::Host { host, kind } => {
                    kinds.push(kind);
                    hit.insert(host)
                }
            };
        }
        assert_eq!(hit.len(), hosts.len() + 1);
        let all = [HostFault::Kill, HostFault::RestartEngine, HostFault::CutOff];
        assert!(all.iter().all(|kind| kinds.contains(kind)), "{kinds:?}");
    }
}

/// Returns one sample for each second: `+` is good.
fn samples(pattern: &str) -> Vec<Sample> {
    let sample = |(second, sign)| Sample {
        at: Duration::from_secs(second),
        is_good: sign == '+',
    };
    (0..).zip(pattern.chars()).map(sample).collect()
}

fn with_requests(pattern: &str) -> Measurements {
    // Answers arrive in any order.
    let requests = vec![samples(pattern).into_iter().rev().collect()];
    Measurements {
        requests,
        ..Measurements::default()
    }
}

#[test]
fn short_gaps_change_the_numbers_but_not_the_verdict() {
    let verdict = Verdict::of("web", &with_requests("+--+-+-----++"));
    assert_eq!((verdict.requests, verdict.lost_requests), (13, 8));
    assert_eq!((verdict.unanswered.as_secs(), verdict.longest_outage.as_secs()), (8, 5));
    assert_eq!(
        (verdict.availability, verdict.data),
        (Availability::Available, Data::None)
    );
    for long in ["+----------+", "+-----------"] {
        assert_eq!(
            Verdict::of("web", &with_requests(long)).availability,
            Availability::Interrupted
        );
    }
}

#[test]
fn loss_of_all_replicas_interrupts_however_short_it_is() {
    let measured = Measurements {
        lost_all_replicas: true,
        readiness: samples("+--+"),
        ..Measurements::default()
    };
    let verdict = Verdict::of("db", &measured);
    assert_eq!(
        (verdict.availability, verdict.unanswered.as_secs()),
        (Availability::Interrupted, 2)
    );
    assert!(verdict.passes());
}

#[test]
fn lost_data_or_a_needed_up_fails_the_drill() {
    let verdict = |change: fn(&mut Measurements)| {
        let mut measured = with_requests("++");
        measured.marked.insert("/data".to_owned());
        change(&mut measured);
        let verdict = Verdict::of("db", &measured);
        (verdict.availability, verdict.data, verdict.passes())
    };
    assert_eq!(verdict(|_| ()), (Availability::Available, Data::Kept, true));
    assert_eq!(
        verdict(|all| all.lost = all.marked.clone()),
        (Availability::Available, Data::Lost, false)
    );
    assert_eq!(
        verdict(|all| all.needed_up = true),
        (Availability::NeedsUp, Data::Kept, false)
    );
    assert_eq!(
        verdict(|all| all.stayed_down = true),
        (Availability::Broken, Data::Kept, false)
    );
}
