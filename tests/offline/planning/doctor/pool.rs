//! Builds the examination of a healthy pool, and plants faults in it.
//!
//! The hosts `a`, `b` and `c` are managers. Replica N of `shop_web` has the address `10.0.1.N`, and
//! each host has two.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;

use hoist::plan::diagnosis::examination::{
    Arrival, ClusterState, Examination, ExaminedHost, FileSystem, HostHealth, Replica,
};
use hoist::plan::diagnosis::probes::{self, Answer, Probe, ProbeKind};
use hoist_engine::labels;
use hoist_engine::observation::{
    ObservedContainer, ObservedNetwork, ObservedNode, ObservedService, ObservedTask, TaskState,
};
use hoist_engine::quorum::QuorumAnswer;

pub const NOW: i64 = 1_800_000_000;

pub fn healthy() -> Examination {
    let own: BTreeMap<String, String> = [
        (labels::PROJECT.into(), "shop".into()),
        (labels::SERVICE.into(), "web".into()),
    ]
    .into();
    let mut state = ClusterState::default();
    state.services.push(ObservedService {
        id: "s".into(),
        name: "shop_web".into(),
        labels: own.clone(),
        replicas: Some(6),
        ..ObservedService::default()
    });
    state.networks.push(ObservedNetwork {
        id: "n".into(),
        name: "shop_default".into(),
        ..ObservedNetwork::default()
    });
    let mut hosts = Vec::new();
    for (number, name) in (1..).zip(["a", "b", "c"]) {
        state.nodes.push(ObservedNode {
            id: name.into(),
            name: name.into(),
            reachable: Some(true),
            leader: number == 1,
            ready: true,
            active: true,
            address: format!("192.0.2.{number}"),
            ..ObservedNode::default()
        });
        let containers = [number, number + 3].map(|slot: u8| {
            let id = format!("t{slot}");
            state.tasks.push(ObservedTask {
                id: id.clone(),
                service_id: "s".into(),
                node_id: Some(name.into()),
                slot: Some(slot.into()),
                state: TaskState::Running,
                desired_state: TaskState::Running,
                since: 1_800_000_000.0,
                ..ObservedTask::default()
            });
            (state.addresses).insert(id.clone(), [("n".into(), Ipv4Addr::new(10, 0, 1, slot))].into());
            ObservedContainer {
                id: format!("c{slot}"),
                host: name.into(),
                state: "running".into(),
                labels: own.clone().into_iter().chain([(labels::TASK.into(), id)]).collect(),
                ..ObservedContainer::default()
            }
        });
        hosts.push(ExaminedHost {
            name: name.into(),
            running: true,
            answer: Some(QuorumAnswer::Nodes(Vec::new())),
            containers: Ok(containers.into()),
            health: Ok(good_health(number)),
            arrivals: None,
        });
    }
    probed(Examination {
        project: "shop".into(),
        now: NOW,
        hosts,
        cluster: Some(Ok(state)),
        ..Examination::default()
    })
}

fn good_health(number: u8) -> HostHealth {
    HostHealth {
        file_systems: vec![FileSystem {
            path: "/var/lib/docker".into(),
            bytes: 100 << 30,
            free_bytes: 50 << 30,
            inodes: 1_000_000,
            free_inodes: 500_000,
        }],
        memory: Some((8 << 30, 4 << 30)),
        clock: Some((-0.01, 0.01)),
        engine_unit: "active".into(),
        address: Some([192, 0, 2, number].into()),
        ..HostHealth::default()
    }
}

/// Plans the probes again, and answers them as a working network does.
pub fn probed(mut examined: Examination) -> Examination {
    examined.replicas = examined.running_replicas();
    examined.probes = probes::plan(&examined, true);
    let found: BTreeSet<Ipv4Addr> =
        (examined.replicas.iter().flat_map(|one| one.addresses.values().copied())).collect();
    let answer = |probe: &Probe| match probe.kind {
        ProbeKind::Resolve { .. } | ProbeKind::Backends { .. } => Answer::Addresses {
            found: found.clone(),
            truncated: false,
        },
        _ => Answer::Succeeded,
    };
    examined.answers = examined.probes.iter().map(answer).collect();
    let names: Vec<String> = examined.hosts.iter().map(|host| host.name.clone()).collect();
    for host in &mut examined.hosts {
        let mut arrivals = BTreeSet::new();
        for probe in &examined.probes {
            if let ProbeKind::Datagrams { peer, port, sizes, .. } = &probe.kind
                && *peer == host.name
            {
                let (sender, port) = (names.iter().position(|name| *name == probe.host).unwrap(), *port);
                arrivals.extend(sizes.iter().map(|&size| Arrival { sender, port, size }));
            }
        }
        host.arrivals = host.health.is_ok().then_some(arrivals);
    }
    examined
}

pub fn state(examined: &mut Examination) -> &mut ClusterState {
    examined.cluster.as_mut().unwrap().as_mut().unwrap()
}

pub fn health(examined: &mut Examination, host: usize) -> &mut HostHealth {
    examined.hosts[host].health.as_mut().unwrap()
}

/// Changes the answers of probes.
pub fn answer(examined: &mut Examination, change: impl Fn(&Probe, &mut Answer)) {
    (examined.probes.iter().zip(&mut examined.answers)).for_each(|(probe, answer)| change(probe, answer));
}

/// Changes the DNS answers of each host.
pub fn with_records(mut examined: Examination, change: impl Fn(&str, &mut BTreeSet<Ipv4Addr>)) -> Examination {
    answer(&mut examined, |probe, answer| {
        if let Answer::Addresses { found, .. } = answer {
            change(&probe.host, found);
        }
    });
    examined
}

pub fn lose_datagrams(examined: &mut Examination, receiver: &str, is_lost: impl Fn(&Arrival) -> bool) {
    let host = examined.hosts.iter_mut().find(|host| host.name == receiver).unwrap();
    host.arrivals.as_mut().unwrap().retain(|arrival| !is_lost(arrival));
}

/// `is_lost` gets the two replicas, and whether the packet has full size.
pub fn lose_pings(examined: &mut Examination, is_lost: impl Fn([&Replica; 2], bool) -> bool) {
    let replicas = examined.replicas.clone();
    answer(examined, |probe, answer| {
        if let ProbeKind::Ping {
            source, target, full, ..
        } = probe.kind
            && is_lost([&replicas[source], &replicas[target]], full)
        {
            *answer = Answer::Failed("no answer".into());
        }
    });
}

/// Loses the TCP segments from and to the replicas of a host.
pub fn lose_segments(examined: &mut Examination, host: &str) {
    let replicas = examined.replicas.clone();
    answer(examined, |probe, answer| {
        if let ProbeKind::Segments { source, target, .. } = probe.kind
            && [source, target].iter().any(|index| replicas[*index].host == host)
        {
            *answer = Answer::Failed("no answer".into());
        }
    });
}
