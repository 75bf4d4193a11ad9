//! Checks the paths between hosts in both directions: the ports of the cluster, and the MTU.

use std::collections::{BTreeMap, BTreeSet};

use super::examination::{Answer, Examination, ExaminedHost, Probe, ProbeKind, has_ipvs, is_of_mesh};
use super::{Check, Finding, Severity, on_host, some_of};
use hoist_bootstrap::prober::{GOSSIP, MANAGEMENT};
use hoist_engine::observation::ObservedNetwork;
use hoist_engine::quorum::QuorumAnswer;
use hoist_plan::resources::encryption::is_encrypted;

pub(super) use hoist_bootstrap::prober::{ESP, VXLAN};

/// The size of a packet that fits through every path.
const SMALL: u16 = 100;
/// The MTUs of common tunnels and clouds.
const COMMON_MTUS: [u16; 16] = [
    576, 1000, 1200, 1280, 1300, 1350, 1380, 1400, 1420, 1442, 1450, 1460, 1492, 1500, 8950, 9000,
];
const MTU_OPTION: &str = "com.docker.network.driver.mtu";

/// Returns the size of the largest packets that a network sends between hosts. The engine subtracts
/// the overhead of VXLAN and ESP from the option itself (*moby*, overlay driver: `maxMTU`).
fn mtu_of(network: &ObservedNetwork) -> u16 {
    let option = network.definition.options.as_ref().and_then(|all| all.get(MTU_OPTION));
    let option = option.and_then(|mtu| mtu.parse().ok()).filter(|mtu| *mtu > SMALL);
    option.unwrap_or(1500)
}

/// Returns the networks that can carry traffic. The routing mesh needs IPVS and a service.
fn networks(examined: &Examination) -> Vec<&ObservedNetwork> {
    let Some(state) = examined.state() else {
        return Vec::new();
    };
    let has_mesh = examined.hosts.iter().any(|host| has_ipvs(examined, &host.name));
    let is_used = |network: &ObservedNetwork| state.addresses.values().any(|own| own.contains_key(&network.id));
    let carries = |network: &&ObservedNetwork| !is_of_mesh(network) || (has_mesh && is_used(network));
    state.networks.iter().filter(carries).collect()
}

pub(super) fn probes(examined: &Examination, measure: bool) -> Vec<Probe> {
    let mut sizes: BTreeSet<u16> = networks(examined).into_iter().map(mtu_of).chain([SMALL]).collect();
    let largest = sizes.last().copied().unwrap_or(SMALL);
    sizes.extend(COMMON_MTUS.iter().filter(|size| measure && **size < largest));
    let members = (examined.hosts.iter()).filter_map(|host| Some((host, examined.address(host)?)));
    let members: Vec<_> = members.collect();
    let encrypts = networks(examined)
        .iter()
        .any(|network| is_encrypted(&network.definition));
    let mut probes = Vec::new();
    for (peer, address) in &members {
        let manages = peer.answer.as_ref().is_some_and(QuorumAnswer::manages)
            || examined.node(&peer.name).is_some_and(|node| node.reachable.is_some());
        let connect = |port| ProbeKind::Connect {
            peer: peer.name.clone(),
            address: *address,
            port,
        };
        let send = |port, sizes| ProbeKind::Datagrams {
            peer: peer.name.clone(),
            address: *address,
            port,
            sizes,
        };
        let mut kinds = vec![
            connect(GOSSIP),
            send(GOSSIP, vec![SMALL]),
            send(VXLAN, sizes.iter().copied().collect()),
        ];
        kinds.extend(encrypts.then(|| send(ESP, vec![SMALL])));
        kinds.extend(manages.then(|| connect(MANAGEMENT)));
        for (host, _) in members.iter().filter(|(host, _)| host.name != peer.name) {
            probes.extend(kinds.iter().map(|kind| Probe {
                host: host.name.clone(),
                kind: kind.clone(),
            }));
        }
    }
    probes
}

/// A port that one host cannot reach on another.
pub(super) struct Blocked<'a> {
    pub from: &'a str,
    pub to: &'a str,
    pub port: u16,
    protocol: &'static str,
    reason: &'a str,
}

/// Returns the size of the largest datagram that has arrived, or 0. `None` if that is unknown.
fn largest(examined: &Examination, from: &str, to: &str, port: u16) -> Option<u16> {
    let sender = examined.hosts.iter().position(|host| host.name == from)?;
    let arrivals = examined.host(to)?.arrivals.as_ref()?.iter();
    let own = arrivals.filter(|arrival| (arrival.sender, arrival.port) == (sender, port));
    Some(own.map(|arrival| arrival.size).max().unwrap_or(0))
}

pub(super) fn blocked(examined: &Examination) -> Vec<Blocked<'_>> {
    let blocked = examined.results().filter_map(|(probe, answer)| {
        let (to, port, protocol, reason) = match (&probe.kind, answer) {
            (ProbeKind::Connect { peer, port, .. }, Answer::Failed(reason)) => (peer, *port, "tcp", reason.as_str()),
            (ProbeKind::Datagrams { peer, port, .. }, Answer::Succeeded)
                if largest(examined, &probe.host, peer, *port) == Some(0) =>
            {
                (peer, *port, "udp", "no datagram arrives")
            }
            _ => return None,
        };
        Some(Blocked {
            from: &probe.host,
            to,
            port,
            protocol,
            reason,
        })
    });
    blocked.collect()
}

/// Returns whether some engines cannot exchange their records with either protocol.
pub(super) fn is_isolated(examined: &Examination) -> bool {
    let mut paths = BTreeSet::new();
    let mut of_gossip = blocked(examined).into_iter().filter(|one| one.port == GOSSIP);
    of_gossip.any(|one| !paths.insert((one.from, one.to)))
}

/// Returns the paths that drop the largest packets of a network, with the largest size that passes.
pub(super) fn narrow(examined: &Examination) -> Vec<(&str, &str, u16)> {
    let narrow = examined
        .results()
        .filter_map(|(probe, answer)| match (&probe.kind, answer) {
            (ProbeKind::Datagrams { peer, port, sizes, .. }, Answer::Succeeded) => {
                let passes = largest(examined, &probe.host, peer, *port)?;
                (0 < passes && passes < *sizes.iter().max()?).then_some((probe.host.as_str(), peer.as_str(), passes))
            }
            _ => None,
        });
    narrow.collect()
}

pub(super) fn check(examined: &Examination) -> Vec<Finding> {
    let mut by_port: BTreeMap<_, Vec<Blocked>> = BTreeMap::new();
    for one in blocked(examined) {
        by_port.entry((one.to, one.port, one.protocol)).or_default().push(one);
    }
    let mut findings: Vec<Finding> = by_port.values().map(|all| port(examined, all)).collect();
    let mut by_receiver: BTreeMap<&str, Vec<(&str, u16)>> = BTreeMap::new();
    for (from, to, passes) in narrow(examined) {
        by_receiver.entry(to).or_default().push((from, passes));
    }
    findings.extend(by_receiver.iter().map(|(to, senders)| mtu(examined, to, senders)));
    let is_deaf = |host: &&ExaminedHost| {
        let can_probe = host.health.as_ref().is_ok_and(|health| health.cannot_probe.is_none());
        can_probe && host.arrivals.is_none() && examined.hosts.len() > 1 && examined.address(host).is_some()
    };
    findings.extend(examined.hosts.iter().filter(is_deaf).map(|host| {
        let cause = "its UDP ports and its MTU are not checked: the host cannot record datagrams".to_owned();
        Finding::unchecked(Check::Port, &host.name, cause).with_evidence(["recording"])
    }));
    findings
}

fn port(examined: &Examination, all: &[Blocked]) -> Finding {
    let Blocked { to, port, protocol, .. } = all[0];
    let effect = match port {
        MANAGEMENT => "nodes reach this manager there",
        GOSSIP => "engines exchange DNS records and routes there",
        ESP => "encrypted networks send their packets with it, and some providers cannot pass it",
        _ => "overlay networks send their packets there",
    };
    let (what, filter) = match port {
        ESP => ("ESP".to_owned(), "esp".to_owned()),
        _ => (format!("port {port}/{protocol}"), format!("{protocol} --dport {port}")),
    };
    let (senders, reasons) = (all.iter().map(|one| one.from), all.iter().map(|one| one.reason));
    let cause = format!(
        "{what} cannot be reached from {} ({}); {effect}",
        some_of(senders),
        some_of(reasons)
    );
    let sources = all.iter().filter_map(|one| examined.address(examined.host(one.from)?));
    let sources: Vec<_> = sources.collect();
    let program = match sources.iter().all(std::net::IpAddr::is_ipv4) {
        true => "iptables",
        false => "ip6tables",
    };
    let sources: Vec<String> = sources.iter().map(ToString::to_string).collect();
    let rule = format!("{program} -I INPUT -s {} -p {filter} -j ACCEPT", sources.join(","));
    let finding = Finding::new(Severity::Error, Check::Port, to, cause, on_host(to, &rule));
    finding.with_evidence(all.iter().map(|one| format!("{} {port}/{protocol}", one.from)))
}

fn mtu(examined: &Examination, to: &str, senders: &[(&str, u16)]) -> Finding {
    let passes = senders.iter().map(|(_, passes)| *passes).min().unwrap_or(SMALL);
    let mut affected = networks(examined);
    affected.retain(|network| mtu_of(network) > passes);
    let needed = affected.iter().copied().map(mtu_of).max().unwrap_or_default();
    let cause = format!(
        "packets of {needed} bytes from {} do not arrive, but packets of {passes} bytes do; raise the MTU of the \
         path, or set `x-pool.networks.mtu: {passes}`, which recreates {} and restarts their services",
        some_of(senders.iter().map(|(from, _)| from)),
        some_of(affected.iter().map(|network| &network.name)),
    );
    let finding = Finding::new(Severity::Error, Check::Mtu, to, cause, "hoist up");
    finding.with_evidence(senders.iter().map(|(from, _)| from))
}
