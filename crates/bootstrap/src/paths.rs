//! Tests whether the traffic of a cluster passes between hosts. They need not be members yet.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::Path;
use std::time::Duration;

use futures_util::future::join_all;

use crate::prober::{ESP, GOSSIP, Prober, STEP_LIMIT, VXLAN, within};
use crate::{BootstrapError, SshSession};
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
}

/// Tests the paths, with ESP if the pool `encrypts`. Returns the hosts that cannot take part, each
/// with the reason. Port 2377 is left to the join, which fails without it.
///
/// # Errors
///
/// [`BootstrapError::Obstacle`] if traffic is dropped, or [`BootstrapError::MustRejoin`] if the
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
    let has_moved: Vec<bool> = opened.iter().map(|opened| matches!(opened, Ok((_, true)))).collect();
    let mut probers: Vec<_> = opened.into_iter().map(|opened| Ok(opened?.0)).collect();
    // A stateful firewall takes ESP for an answer once its host has sent some. So one direction
    // must pass before the other one is tried.
    let (second, first) = (flows(ends, encrypts).into_iter()).partition(|flow| flow.port == ESP && flow.from > flow.to);
    for mut dropped in [first, second] {
        for limits in ATTEMPTS {
            dropped = attempt(ends, &mut probers, dropped, limits).await;
        }
        if let Some(flow) = dropped
            .iter()
            .find(|flow| has_moved[flow.to] && has_nothing(&dropped, flow))
        {
            let End { host, address, .. } = &ends[flow.to];
            return Err(BootstrapError::MustRejoin {
                host: host.name.clone(),
                reason: format!("it no longer has the address {address}, to which the other hosts send"),
                alternative: Some(format!("give the machine the address {address} again")),
            });
        }
        if let Some(error) = obstacle(ends, &dropped) {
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

/// Also returns whether a member lacks its address.
async fn open(end: &End<'_>, runtime_directory: &Path, token: u32) -> Result<(Prober, bool), String> {
    let login = async {
        let session = SshSession::connect(end.host, runtime_directory, LOGIN_LIMIT, &|_| ()).await?;
        let mut shell = session.root_shell("testing the paths between hosts").await?;
        Ok((shell.run(ABILITIES).await?, shell))
    };
    let (lines, shell) = within(LOGIN_LIMIT + STEP_LIMIT, Box::pin(login)).await?;
    if !lines.iter().any(|line| line == "perl") {
        return Err("it has no Perl with the modules Socket and Fcntl".to_owned());
    }
    let has_moved = end.is_member && !lines.iter().any(|line| line.parse() == Ok(end.address));
    Ok((Prober::start(shell, token).await?, has_moved))
}

fn flows(ends: &[End<'_>], encrypts: bool) -> Vec<Flow> {
    let only_members = ends.iter().all(|end| end.is_member);
    let pairs = (0..ends.len()).flat_map(|from| (0..ends.len()).map(move |to| (from, to)));
    let pairs =
        pairs.filter(|&(from, to)| from != to && (only_members || !ends[from].is_member || !ends[to].is_member));
    let kinds = || PORTS.into_iter().chain(encrypts.then_some((ESP, false)));
    pairs
        .flat_map(|(from, to)| kinds().map(move |(port, is_tcp)| Flow { from, to, port, is_tcp }))
        .collect()
}

/// Returns the flows that do not pass. All hosts have sent before the first one reports.
async fn attempt(
    ends: &[End<'_>],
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
        let arrivals = prober.as_mut().ok()?.arrivals(end.address, travel).await;
        arrivals.map_err(|reason| *prober = Err(reason)).ok()
    });
    let received = join_all(received).await;
    let is_dropped = |(number, flow): &(usize, Flow)| match (results.get(number), &received[flow.to]) {
        // Nothing listens before a host has joined, so a refusal has passed too.
        (Some(result), Some(_)) if flow.is_tcp => result != "ok" && !result.contains("refused"),
        (Some(_), Some(all)) => !(all.iter()).any(|&[sender, port, _]| (sender.into(), port) == (flow.from, flow.port)),
        _ => false,
    };
    flows
        .into_iter()
        .enumerate()
        .filter(is_dropped)
        .map(|(_, flow)| flow)
        .collect()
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
    if dropped.iter().any(|flow| flow.port == ESP) {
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
