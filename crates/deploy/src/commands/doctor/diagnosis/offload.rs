//! Finds the hosts whose overlay networks carry pings, but no TCP.
//!
//! The kernel computes the checksum of a ping itself, and leaves those of TCP to the network card. Some
//! cards and hypervisors get them wrong inside VXLAN.

use std::collections::{BTreeMap, BTreeSet};

use super::examination::Examination;
use super::probes::{Answer, ProbeKind};
use super::{Check, Finding, Severity, on_host, some_of};
use hoist_plan::shell::word;

pub(super) fn check(examined: &Examination) -> Vec<Finding> {
    let lost = lost_by_host(examined);
    // The answer passes the card of the other host, so a faulty host loses segments with each of its peers.
    let most = lost.values().map(BTreeSet::len).max().unwrap_or_default();
    let worst: Vec<_> = lost.iter().filter(|(_, peers)| peers.len() == most).collect();
    let finding = |&(host, peers): &(&&str, &BTreeSet<&str>)| {
        let interface = examined
            .host(host)
            .and_then(|host| host.health.as_ref().ok()?.interface.as_deref());
        let cause = format!(
            "its replicas and those of {} exchange pings, but no TCP; usually a network card computes wrong \
             checksums for VXLAN{}. `ethtool` turns that off until the next boot",
            some_of(peers),
            if worst.len() > 1 { ", on either host" } else { "" },
        );
        let command = on_host(
            host,
            &format!("ethtool -K {} tx off", word(interface.unwrap_or("INTERFACE"))),
        );
        Finding::new(Severity::Error, Check::Overlay, host, cause, command).with_evidence(peers)
    };
    worst.iter().map(finding).collect()
}

/// Returns for each host the others with which it loses segments, although pings of the same size pass.
fn lost_by_host(examined: &Examination) -> BTreeMap<&str, BTreeSet<&str>> {
    let mut pinged = BTreeSet::new();
    let mut failed = BTreeSet::new();
    for (probe, answer) in examined.results() {
        match (&probe.kind, answer) {
            (
                ProbeKind::Ping {
                    source,
                    network,
                    target,
                    full: true,
                },
                Answer::Succeeded,
            ) => pinged.insert((*source, network, *target)),
            (
                ProbeKind::Segments {
                    source,
                    network,
                    target,
                },
                Answer::Failed(_),
            ) => failed.insert((*source, network, *target)),
            _ => continue,
        };
    }
    let mut lost: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for &(source, _, target) in failed.intersection(&pinged) {
        let [one, other] = [source, target].map(|index| examined.replicas[index].host.as_str());
        lost.entry(one).or_default().insert(other);
        lost.entry(other).or_default().insert(one);
    }
    lost
}
