//! Compares the DNS answers and the load balancers of each host with the replicas that exist.
//!
//! A stale address belongs to no replica any more. A missing one belongs to a running replica.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;

use super::examination::{Examination, Replica};
use super::probes::{Answer, ProbeKind};
use super::{Check, Finding, Severity, some_of};
use hoist_engine::models::EndpointSpecModeEnum;
use hoist_engine::observation::{ObservedNetwork, ObservedService};
use hoist_plan::swarm::endpoint_mode;

/// The wrong answers of one host, as text and as evidence.
type Faults<'a> = BTreeMap<&'a str, BTreeSet<String>>;
/// By replica and network: the replicas that have asked for it, and those whose answer lacks it.
type Gaps<'a> = BTreeMap<(usize, &'a str), [BTreeSet<usize>; 2]>;

pub(super) fn check(examined: &Examination) -> Vec<Finding> {
    let mut findings = Vec::new();
    let silent = silent_resolvers(examined, &mut findings);
    let mut faults = Faults::new();
    let mut gaps = Gaps::new();
    let mut by_name: BTreeMap<String, Vec<usize>> = BTreeMap::new();
    for (index, replica) in examined.replicas.iter().enumerate() {
        by_name.entry(replica.dns_name()).or_default().push(index);
    }
    let (nothing, mut possible) = (BTreeSet::new(), BTreeMap::new());
    for (probe, answer) in examined.results() {
        let ProbeKind::Resolve {
            source,
            network,
            target,
        } = &probe.kind
        else {
            continue;
        };
        let (found, truncated) = match answer {
            Answer::Addresses { found, truncated } => (found, *truncated),
            // The engine forwards a name without records to other servers, which may not answer.
            Answer::Failed(_) if !silent.contains(source) => (&nothing, false),
            _ => continue,
        };
        let (host, target) = (probe.host.as_str(), &examined.replicas[*target]);
        let name = target.dns_name();
        let possible = possible.entry((name.clone(), network));
        let possible = possible.or_insert_with(|| possible_addresses(examined, target, network));
        for stale in found.difference(possible) {
            let fault = format!("{name} has the stale address {stale}");
            faults.entry(host).or_default().insert(fault);
        }
        for &index in by_name[&name].iter().filter(|_| !truncated) {
            let Some(address) = examined.replicas[index].addresses.get(network) else {
                continue;
            };
            let [asked, lacking] = gaps.entry((index, network)).or_default();
            asked.insert(*source);
            lacking.extend((!found.contains(address)).then_some(*source));
        }
    }
    findings.extend(missing(examined, &gaps, &mut faults));
    findings.extend(of_hosts(Check::Dns, "its DNS answers are wrong", faults));
    findings.extend(of_hosts(
        Check::VirtualIp,
        "its load balancers are wrong",
        balancers(examined),
    ));
    findings
}

/// Reports the replicas that not even their own host knows; a new replica fixes that. Adds the other
/// missing addresses to the faults of the hosts that lack them.
fn missing<'a>(examined: &'a Examination, gaps: &Gaps, faults: &mut Faults<'a>) -> Vec<Finding> {
    let host = |index: &usize| examined.replicas[*index].host.as_str();
    let is_detached = |key: &(usize, &str)| {
        let is_unknown = |[asked, lacking]: &[BTreeSet<usize>; 2]| {
            asked == lacking && lacking.iter().any(|source| host(source) == host(&key.0))
        };
        gaps.get(key).is_some_and(is_unknown)
    };
    let mut findings = Vec::new();
    for (&(index, network), [_, lacking]) in gaps {
        let replica = &examined.replicas[index];
        let fault = format!(
            "{} lacks {} ({})",
            replica.dns_name(),
            replica.addresses[network],
            replica.name
        );
        if is_detached(&(index, network)) {
            let cause = format!("{fault} on all hosts of network {network}");
            let finding = Finding::new(Severity::Error, Check::Dns, &replica.name, cause, String::new());
            findings.push((finding.with_evidence([&replica.container])).by_service_restart(replica, examined));
            continue;
        }
        // A replica outside the network gets no answers, whatever its host knows.
        for source in lacking.iter().filter(|source| !is_detached(&(**source, network))) {
            faults.entry(host(source)).or_default().insert(fault.clone());
        }
    }
    findings
}

/// Reports the hosts with wrong records. If several have the same wrong record, a restarted engine
/// would learn it from the others again, so `--heal` leaves it.
fn of_hosts(check: Check, summary: &str, faults: Faults) -> Vec<Finding> {
    let finding = |(host, own): (&&str, &BTreeSet<String>)| {
        let cause = format!("{summary}: {}", some_of(own));
        let finding = Finding::new(Severity::Error, check, host, cause, String::new());
        let mut finding = finding.with_evidence(own).by_engine_restart(host);
        let is_shared = |fault| faults.iter().any(|(other, all)| other != host && all.contains(fault));
        finding.cure.take_if(|_| own.iter().all(is_shared));
        finding
    };
    faults.iter().map(finding).collect()
}

/// Reports the replicas whose resolver answers no query at all, and returns them.
fn silent_resolvers(examined: &Examination, findings: &mut Vec<Finding>) -> BTreeSet<usize> {
    let (mut failed, mut answered) = (BTreeSet::new(), BTreeSet::new());
    for (probe, answer) in examined.results() {
        match (&probe.kind, answer) {
            (ProbeKind::Resolve { source, .. }, Answer::Failed(_)) => failed.insert(*source),
            (ProbeKind::Resolve { source, .. }, Answer::Addresses { .. }) => answered.insert(*source),
            _ => continue,
        };
    }
    let silent = &failed - &answered;
    let mut by_host: BTreeMap<&str, Vec<&Replica>> = BTreeMap::new();
    for replica in silent.iter().map(|index| &examined.replicas[*index]) {
        by_host.entry(&replica.host).or_default().push(replica);
    }
    for (host, replicas) in by_host {
        let finding =
            |subject: &str, cause: String| Finding::new(Severity::Error, Check::Dns, subject, cause, String::new());
        if replicas.len() > 1 && answered.iter().all(|index| examined.replicas[*index].host != host) {
            let cause = "the engine's resolver answers none of its replicas".to_owned();
            findings.push(finding(host, cause).by_engine_restart(host));
            continue;
        }
        for replica in replicas {
            let cause = format!("the engine's resolver does not answer this replica, on {host}");
            let finding = finding(&replica.name, cause).with_evidence([&replica.container]);
            findings.push(finding.by_service_restart(replica, examined));
        }
    }
    silent
}

/// Returns the addresses that the name of a replica may have. Other services can have it as an alias.
fn possible_addresses(examined: &Examination, replica: &Replica, network: &str) -> BTreeSet<Ipv4Addr> {
    let name = replica.swarm_service.as_ref().unwrap_or(&replica.name);
    let has_name = |service: &ObservedService, _: &ObservedNetwork| {
        let template = service.spec.task_template.iter();
        let attachments = template.flat_map(|template| template.networks.iter().flatten());
        let aliases = attachments.flat_map(|attachment| attachment.aliases.iter().flatten());
        aliases.chain([&service.name]).any(|own| own.eq_ignore_ascii_case(name))
    };
    let mut possible = examined.possible_addresses(network, has_name);
    if replica.swarm_service.is_none() {
        // The list of containers has no aliases, so any of them may have this name.
        let containers = examined.replicas.iter().filter(|other| other.swarm_service.is_none());
        possible.extend(containers.filter_map(|other| other.addresses.get(network)));
    }
    possible
}

fn has_virtual_ip(service: &ObservedService) -> bool {
    endpoint_mode::of(&service.spec) == EndpointSpecModeEnum::VIP
}

/// Compares the backends of each host's virtual IPs with the replicas of their services.
fn balancers(examined: &Examination) -> Faults<'_> {
    let services = examined.state().into_iter().flat_map(|state| &state.services);
    let balanced: BTreeSet<&String> = (services.filter(|one| has_virtual_ip(one)).map(|one| &one.name)).collect();
    let is_balanced = |replica: &&Replica| {
        replica
            .swarm_service
            .as_ref()
            .is_some_and(|name| balanced.contains(name))
    };
    let mut faults = Faults::new();
    for (probe, answer) in examined.results() {
        let (ProbeKind::Backends { network, .. }, Answer::Addresses { found, .. }) = (&probe.kind, answer) else {
            continue;
        };
        let possible = examined.possible_addresses(network, |_, _| true);
        let stale = (found.difference(&possible)).map(|address| format!("{network} has the stale backend {address}"));
        let missing = examined.replicas.iter().filter(is_balanced).filter_map(|replica| {
            let address = replica.addresses.get(network).filter(|own| !found.contains(own))?;
            Some(format!("{network} lacks the backend {address} ({})", replica.name))
        });
        for fault in stale.chain(missing) {
            faults.entry(&probe.host).or_default().insert(fault);
        }
    }
    faults
}
