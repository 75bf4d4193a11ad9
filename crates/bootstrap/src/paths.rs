//! Tests whether the traffic of a cluster passes between hosts. They need not be members yet.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::Path;
use std::time::Duration;

use futures_util::future::join_all;

use crate::prober::{ESP, GOSSIP, Prober, STEP_LIMIT, VXLAN, within};
use crate::{BootstrapError, SshSession};
use hoist_engine::error::cause_chain;
use hoist_engine::in_memory;
use hoist_hosts::Host;

const LOGIN_LIMIT: Duration = Duration::from_secs(10);

/// Seconds to wait for a connection, and for the last datagrams. What passes is not tried again.
const ATTEMPTS: [(u8, f32); 3] = [(1, 0.0), (1, 0.3), (3, 1.0)];

/// Each port, and whether it is one of TCP.
const PORTS: [(u16, bool); 3] = [(GOSSIP, true), (GOSSIP, false), (VXLAN, false)];

/// Prints the addresses of the host, and whether it can run the probes.
const ABILITIES: &str = "PATH=$PATH:/usr/sbin:/sbin; ip -o addr show | tr -s ' /' ' ' | cut -d ' ' -f 4
perl -MSocket -MFcntl -e 1 && echo perl";

const COMMON_NETWORK: &str = "connect the hosts by a private network or WireGuard, and set each one's `private_address` to its \
                              address there";

/// A host to test.
pub struct End<'a> {
    pub host: &'a Host,
    /// Where the other hosts send to.
    pub address: IpAddr,
    /// Whether it is in the cluster. While hosts join, paths between members are left out.
    pub is_member: bool,
}

/// One kind of traffic in one direction, by the indices of the ends.
#[derive(Clone, Copy)]
struct Flow {
    from: usize,
    to: usize,
    port: u16,
    is_tcp: bool,
    /// The source address of its datagrams, if that is not the address of the sender in the cluster.
    other_source: Option<IpAddr>,
}

/// Tests the paths, with ESP if the pool `encrypts`. Returns the hosts that cannot take part, each
/// with the reason. Port 2377 is left to the join, which fails without it.
///
/// # Errors
///
/// [`BootstrapError::Obstacle`] if traffic is dropped or would be of no use, or [`BootstrapError::MustRejoin`] if the
/// cause is a changed address.
pub async fn check(
    ends: &[End<'_>],
    encrypts: bool,
    runtime_directory: &Path,
) -> Result<Vec<(String, String)>, BootstrapError> {
    // Simulated hosts exchange no packets.
    if ends.len() < 2 || in_memory::current().is_some() {
        return Ok(Vec::new());
    }
    let token = jiff::Timestamp::now().subsec_nanosecond().unsigned_abs() + 1;
    let opened = join_all(ends.iter().map(|end| open(end, runtime_directory, token))).await;
    let lacks_address: Vec<bool> = opened.iter().map(|opened| matches!(opened, Ok((_, true)))).collect();
    let mut probers: Vec<_> = opened.into_iter().map(|opened| Ok(opened?.0)).collect();
    // A stateful firewall takes ESP for an answer once its host has sent some. So one direction
    // must pass before the other one is tried.
    let (second, first) = (flows(ends, encrypts).into_iter()).partition(|flow| flow.port == ESP && flow.from > flow.to);
    for mut dropped in [first, second] {
        for limits in ATTEMPTS {
            dropped = attempt(ends, &lacks_address, &mut probers, dropped, limits).await;
        }
        if let Some(flow) = dropped
            .iter()
            .find(|flow| ends[flow.to].is_member && lacks_address[flow.to] && has_nothing(&dropped, flow))
        {
            let End { host, address, .. } = &ends[flow.to];
            return Err(BootstrapError::MustRejoin {
                host: host.name.clone(),
                reason: format!("it no longer has the address {address}, to which the other hosts send"),
                alternative: Some(format!("give the machine the address {address} again")),
            });
        }
        let is_reached = |end: &usize| {
            !dropped
                .iter()
                .any(|flow| flow.to == *end && has_nothing(&dropped, flow))
        };
        let translated = (0..ends.len()).find(|end| encrypts && lacks_address[*end] && is_reached(end));
        let error = translated.map(|end| behind_nat(&ends[end]));
        if let Some(error) = error
            .or_else(|| other_source(ends, &dropped))
            .or_else(|| obstacle(ends, &dropped))
        {
            return Err(error);
        }
    }
    let all = ends.iter().zip(probers);
    Ok(all
        .filter_map(|(end, prober)| Some((end.host.name.clone(), prober.err()?)))
        .collect())
}

/// Returns whether no port passes on the path of a flow. Behind NAT, a host never has its address.
fn has_nothing(dropped: &[Flow], flow: &Flow) -> bool {
    let same = dropped
        .iter()
        .filter(|other| (other.from, other.to) == (flow.from, flow.to));
    same.filter(|other| other.port != ESP).count() == PORTS.len()
}

/// Also returns whether the host lacks its address.
async fn open(end: &End<'_>, runtime_directory: &Path, token: u32) -> Result<(Prober, bool), String> {
    let session = SshSession::connect(end.host, runtime_directory, LOGIN_LIMIT, &|_| ()).await;
    let session = session.map_err(|error| cause_chain(&error))?;
    let start = async {
        let mut shell = session.root_shell("testing the paths between hosts").await?;
        Ok((shell.run(ABILITIES).await?, shell))
    };
    let (lines, shell) = within(STEP_LIMIT, Box::pin(start)).await?;
    if !lines.iter().any(|line| line == "perl") {
        return Err("it has no Perl with the modules Socket and Fcntl".to_owned());
    }
    let lacks_address = !lines.iter().any(|line| line.parse() == Ok(end.address));
    Ok((Prober::start(shell, token).await?, lacks_address))
}

fn flows(ends: &[End<'_>], encrypts: bool) -> Vec<Flow> {
    let only_members = ends.iter().all(|end| end.is_member);
    let pairs = (0..ends.len()).flat_map(|from| (0..ends.len()).map(move |to| (from, to)));
    let pairs =
        pairs.filter(|&(from, to)| from != to && (only_members || !ends[from].is_member || !ends[to].is_member));
    let kinds = || PORTS.into_iter().chain(encrypts.then_some((ESP, false)));
    pairs
        .flat_map(|(from, to)| {
            kinds().map(move |(port, is_tcp)| Flow {
                from,
                to,
                port,
                is_tcp,
                other_source: None,
            })
        })
        .collect()
}

/// Returns the flows that do not pass. All hosts have sent before the first one reports.
async fn attempt(
    ends: &[End<'_>],
    lacks_address: &[bool],
    probers: &mut [Result<Prober, String>],
    flows: Vec<Flow>,
    (connecting, travel): (u8, f32),
) -> Vec<Flow> {
    if flows.is_empty() {
        return flows;
    }
    let sent = probers.iter_mut().enumerate().map(async |(sender, prober)| {
        let own = flows.iter().enumerate().filter(|(_, flow)| flow.from == sender);
        let requests = Vec::from_iter(own.map(|(number, flow)| match (flow.is_tcp, ends[flow.to].address) {
            (true, address) => (number, format!("- connect {address} {}", flow.port)),
            (false, address) => (number, format!("- datagrams {address} {} {sender} 100", flow.port)),
        }));
        let results = prober.as_mut().ok()?.run(connecting, requests).await;
        let results = results.and_then(
            |all| match all.values().find_map(|result| result.strip_prefix("skipped ")) {
                Some(reason) => Err(reason.to_owned()),
                None => Ok(all),
            },
        );
        results.map_err(|reason| *prober = Err(reason)).ok()
    });
    let results: BTreeMap<usize, String> = join_all(sent).await.into_iter().flatten().flatten().collect();
    let received = probers.iter_mut().zip(ends).map(async |(prober, end)| {
        let arrivals = prober.as_mut().ok()?.arrivals_with_sources(end.address, travel).await;
        arrivals.map_err(|reason| *prober = Err(reason)).ok()
    });
    let received = join_all(received).await;
    let failed = |(number, flow): (usize, Flow)| {
        let (result, arrivals) = (results.get(&number)?, received[flow.to].as_ref()?);
        if flow.is_tcp {
            // Nothing listens before a host has joined, so a refusal has passed too.
            return (result != "ok" && !result.contains("refused")).then_some(flow);
        }
        let arrived =
            (arrivals.iter()).find(|([sender, port, _], _)| (usize::from(*sender), *port) == (flow.from, flow.port));
        // A member's firewall drops other sources, so then only the sender knows, unless NAT changes them.
        let sent_from = result.strip_prefix("ok ").and_then(|source| source.parse().ok());
        let source = arrived
            .map(|(_, source)| *source)
            .or(sent_from.filter(|_| !lacks_address[flow.from]));
        let other_source = source.filter(|source| *source != ends[flow.from].address);
        (arrived.is_none() || other_source.is_some()).then_some(Flow { other_source, ..flow })
    };
    flows.into_iter().enumerate().filter_map(failed).collect()
}

/// NAT cannot correct the UDP checksum inside ESP, so the receiver discards each packet (moby#37115).
fn behind_nat(end: &End<'_>) -> BootstrapError {
    BootstrapError::Obstacle {
        host: end.host.name.clone(),
        reason: format!(
            "it is behind NAT, since none of its interfaces has {}, and encrypted networks carry nothing through NAT",
            end.address
        ),
        hint: format!(
            "{COMMON_NETWORK}; `x-pool.encrypt: false` also works, but then others can read the traffic on its way"
        ),
    }
}

/// The kernel discards VXLAN from another address than the one that the engine has told it (moby#53004).
fn other_source(ends: &[End<'_>], dropped: &[Flow]) -> Option<BootstrapError> {
    let (flow, source) = dropped.iter().find_map(|flow| Some((flow, flow.other_source?)))?;
    let (End { host, address, .. }, receiver) = (&ends[flow.from], &ends[flow.to].host.name);
    Some(BootstrapError::Obstacle {
        host: host.name.clone(),
        reason: format!(
            "its packets to {receiver} come from {source}, but overlay networks accept only its address in the cluster, {address}"
        ),
        hint: format!("set its `private_address` to {source}, or give its route to the other hosts `src {address}`"),
    })
}

/// Returns the error for the host that misses the most.
fn obstacle(ends: &[End<'_>], dropped: &[Flow]) -> Option<BootstrapError> {
    let of = |to: usize| dropped.iter().filter(move |flow| flow.to == to);
    let receivers: BTreeSet<usize> = dropped.iter().map(|flow| flow.to).collect();
    let worst = receivers.iter().copied().rev().max_by_key(|to| of(*to).count())?;
    let kind = |flow: &Flow| match (flow.port, flow.is_tcp) {
        (ESP, _) => "ESP (IP protocol 50)".to_owned(),
        (port, true) => format!("{port}/tcp"),
        (port, false) => format!("{port}/udp"),
    };
    let name = |end: usize| ends[end].host.name.clone();
    let (kinds, senders) = (
        listed(of(worst).map(kind)),
        listed(of(worst).map(|flow| name(flow.from))),
    );
    let mut reason = format!("{kinds} from {senders} does not arrive at {}", ends[worst].address);
    if receivers.len() > 1 {
        let others = listed(receivers.into_iter().filter(|to| *to != worst).map(name));
        reason.push_str(&format!("; traffic to {others} is dropped too"));
    }
    let mut hint = format!(
        "allow {} between all hosts, in their own firewalls and in that of their provider",
        listed(dropped.iter().map(kind))
    );
    if of(worst).any(|flow| has_nothing(dropped, flow)) {
        hint.push_str(&format!(
            "; if they have no route to {}, {COMMON_NETWORK}",
            ends[worst].address
        ));
    } else if dropped.iter().any(|flow| flow.port == ESP) {
        hint.push_str("; if the provider cannot pass ESP, use a private network and set `x-pool.encrypt: false`");
    }
    Some(BootstrapError::Obstacle {
        host: name(worst),
        reason,
        hint,
    })
}

fn listed(items: impl Iterator<Item = String>) -> String {
    Vec::from_iter(items.collect::<BTreeSet<_>>()).join(", ")
}
