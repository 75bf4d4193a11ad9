//! Checks that replicas reach each other over their overlay networks, and finds the replica or the
//! host that is the cause if they do not.

use std::collections::{BTreeMap, BTreeSet};

use super::examination::{Examination, Replica};
use super::probes::{Answer, ProbeKind};
use super::{Check, Finding, Severity, on_host, paths, some_of};

/// An echo request and its result.
struct Ping<'a> {
    network: &'a str,
    ends: [&'a Replica; 2],
    full: bool,
    answered: bool,
}

impl Ping<'_> {
    fn hosts(&self) -> [&str; 2] {
        self.ends.map(|end| end.host.as_str())
    }

    fn is_between(&self, one: &str, other: &str) -> bool {
        self.hosts() == [one, other] || self.hosts() == [other, one]
    }

    fn involves(&self, replica: &Replica) -> bool {
        self.ends.iter().any(|end| end.container == replica.container)
    }

    fn evidence(&self) -> String {
        format!("{} {} {}", self.network, self.ends[0].container, self.ends[1].container)
    }
}

fn pings(examined: &Examination) -> Vec<Ping<'_>> {
    let pings = examined.results().filter_map(|(probe, answer)| match &probe.kind {
        ProbeKind::Ping {
            source,
            network,
            target,
            full,
        } if !matches!(answer, Answer::NotRun(_)) => Some(Ping {
            network,
            ends: [&examined.replicas[*source], &examined.replicas[*target]],
            full: *full,
            answered: *answer == Answer::Succeeded,
        }),
        _ => None,
    });
    pings.collect()
}

pub(super) fn check(examined: &Examination) -> Vec<Finding> {
    let mut blocked = paths::blocked(examined);
    blocked.retain(|one| [paths::VXLAN, paths::ESP].contains(&one.port));
    let mut all = pings(examined);
    // The finding about the port explains these.
    all.retain(|ping| !blocked.iter().any(|one| ping.is_between(one.from, one.to)));
    let (full, small): (Vec<&Ping>, Vec<&Ping>) = all.iter().partition(|ping| ping.full);
    let (answered, mut lost): (Vec<&Ping>, Vec<&Ping>) = small.into_iter().partition(|ping| ping.answered);
    let mut findings = too_large(examined, &full, &answered);
    for replica in &examined.replicas {
        for network in replica.addresses.keys() {
            let is_own = |ping: &Ping| ping.network == network && ping.involves(replica);
            let own: Vec<&Ping> = lost.iter().copied().filter(|ping| is_own(ping)).collect();
            if own.is_empty() || answered.iter().any(|ping| is_own(ping)) || !is_cause(replica, &own, &answered) {
                continue;
            }
            let address = replica.addresses[network];
            let cause = format!(
                "no replica on network {network} reaches it at {address}, on {}",
                replica.host
            );
            let finding = Finding::new(Severity::Error, Check::Overlay, &replica.name, cause, String::new());
            findings.push((finding.with_evidence([&replica.container])).by_service_restart(replica, examined));
            lost.retain(|ping| !is_own(ping));
        }
    }
    while let Some(finding) = worst_host(&mut lost) {
        findings.push(finding);
    }
    findings
}

/// Returns whether a replica that gets no packet through is the cause itself. Then one of its peers
/// reaches others on that network, and the path between their two hosts works for other replicas.
fn is_cause(replica: &Replica, lost: &[&Ping], answered: &[&Ping]) -> bool {
    lost.iter().any(|ping| {
        let [one, other] = ping.hosts();
        let peer = ping.ends[usize::from(ping.ends[0].container == replica.container)];
        let mut of_peer = (answered.iter()).filter(|found| found.network == ping.network && found.involves(peer));
        match one == other {
            true => of_peer.next().is_some(),
            false => {
                of_peer.any(|found| found.hosts()[0] != found.hosts()[1])
                    && answered.iter().any(|found| found.is_between(one, other))
            }
        }
    })
}

/// Reports the host that takes part in the most broken paths, and removes these from `lost`. A lost
/// echo does not show which of two hosts is the cause, so `--heal` needs a clear majority.
fn worst_host(lost: &mut Vec<&Ping>) -> Option<Finding> {
    let mut peers: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for ping in lost.iter() {
        let [one, other] = ping.hosts();
        peers.entry(one).or_default().insert(other);
        peers.entry(other).or_default().insert(one);
    }
    let (&host, others) = peers.iter().rev().max_by_key(|(_, others)| others.len())?;
    let is_clear = (others.iter()).all(|other| *other == host || peers[other].len() < others.len());
    let own: Vec<&Ping> = lost.extract_if(.., |ping| ping.hosts().contains(&host)).collect();
    let cause = format!(
        "its replicas and those of {} do not reach each other on {}{}",
        some_of(others),
        some_of(own.iter().map(|ping| ping.network)),
        if is_clear { "" } else { "; either host may be the cause" }
    );
    let finding = Finding::new(Severity::Error, Check::Overlay, host, cause, String::new());
    let mut finding = (finding.with_evidence(own.iter().map(|ping| ping.evidence()))).by_engine_restart(host);
    finding.cure.take_if(|_| !is_clear);
    Some(finding)
}

/// Reports networks that lose only large packets, although the path between the hosts carries them.
fn too_large(examined: &Examination, full: &[&Ping], answered: &[&Ping]) -> Vec<Finding> {
    let narrow = paths::narrow(examined);
    let mut by_network: BTreeMap<&str, Vec<&Ping>> = BTreeMap::new();
    for ping in full.iter().filter(|ping| !ping.answered) {
        let is_explained = narrow.iter().any(|(from, to, _)| ping.is_between(from, to));
        if !is_explained && answered.iter().any(|small| small.evidence() == ping.evidence()) {
            by_network.entry(ping.network).or_default().push(ping);
        }
    }
    let finding = |(network, lost): (&str, Vec<&Ping>)| {
        let between = some_of(lost.iter().map(|ping| ping.hosts().join(" to ")));
        let cause = format!("the network carries small packets, but loses those of its full size: {between}");
        let command = on_host(lost[0].hosts()[0], "ip link");
        let finding = Finding::new(Severity::Error, Check::Mtu, network, cause, command);
        finding.with_evidence(lost.iter().map(|ping| ping.evidence()))
    };
    by_network.into_iter().map(finding).collect()
}
