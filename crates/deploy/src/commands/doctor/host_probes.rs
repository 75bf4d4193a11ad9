//! Runs the programs of `provision/doctor/` on the hosts, and reads their answers.
//!
//! All hosts record datagrams before the first one sends, and report after the last one has sent.
//! So a slow host cannot make a port seem blocked.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

use base64::Engine;
use futures_util::future::join_all;

use crate::commands::doctor::diagnosis::examination::{Arrival, Examination, FileSystem, HostHealth};
use crate::commands::doctor::diagnosis::probes::{Answer, ProbeKind, Request};
use crate::operator::Operator;
use hoist_bootstrap::SshSession;
use hoist_bootstrap::pki::Certificate;
use hoist_bootstrap::prober::{Prober, STEP_LIMIT, within};
use hoist_engine::error::{Logged, cause_chain};
use hoist_hosts::Host;

const HEALTH: &str = include_str!("../../../../../provision/doctor/health.sh");

/// Logs in to a host, reads its state, and starts to record datagrams that contain `token`.
pub(super) async fn open(
    host: &Host,
    operator: &Operator,
    token: u32,
) -> (Result<HostHealth, String>, Result<Prober, String>) {
    let read = async |session: SshSession| {
        let mut shell = session.root_shell("examining the host").await?;
        let mut health = parse_health(&shell.run(HEALTH).await?);
        let now = || jiff::Timestamp::now().as_duration().as_secs_f64();
        let (before, time, after) = (now(), shell.run("date +%s.%N").await?, now());
        let time = time.first().and_then(|time| time.parse::<f64>().ok());
        health.clock = time
            .filter(|time| time.is_finite())
            .map(|time| (time - after, time - before));
        Ok((health, shell))
    };
    let read = if host.running {
        match SshSession::connect(host, &operator.runtime, operator.ssh_timeout, &|_| ()).await {
            Ok(session) => within(STEP_LIMIT, Box::pin(read(session))).await,
            Err(error) => Err(cause_chain(&error)),
        }
    } else {
        Err("the machine is stopped".to_owned())
    };
    let (health, shell) = match read {
        Ok(read) => read,
        Err(reason) => return (Err(reason.clone()), Err(reason)),
    };
    (Ok(health), Prober::start(shell, token).await)
}

/// Runs the probes of an examination, and adds their answers. `probers`: one for each host.
pub(super) async fn run(examined: &mut Examination, mut probers: Vec<Result<Prober, String>>, thorough: bool) {
    // Seconds to wait for an answer, and for the last datagrams.
    let (limit, travel) = if thorough { (3, 0.5) } else { (1, 0.05) };
    let not_run = |kind: &ProbeKind| match kind {
        ProbeKind::Resolve { source, .. } | ProbeKind::Ping { source, .. } | ProbeKind::Segments { source, .. } => {
            let replica = &examined.replicas[*source];
            let id: String = replica.container.chars().take(12).collect();
            format!("cannot enter the network namespace of {} ({id})", replica.name)
        }
        _ => "a probe has no result".to_owned(),
    };
    let sent = (probers.iter_mut().zip(&examined.hosts).enumerate()).map(async |(sender, (prober, host))| {
        let own = (examined.probes.iter().enumerate()).filter(|(_, probe)| probe.host == host.name);
        let requests =
            (own.clone()).filter_map(|(number, probe)| Some((number, request(examined, sender, &probe.kind)?)));
        let requests = requests.collect();
        let printed = match prober {
            Ok(prober) => prober.run(limit, requests).await,
            Err(reason) => Err(reason.clone()),
        };
        let answers = own.map(
            |(number, probe)| match printed.as_ref().map(|results| results.get(&number)) {
                Err(reason) => (number, Answer::NotRun(reason.clone())),
                Ok(None) => (number, Answer::NotRun(not_run(&probe.kind))),
                Ok(Some(result)) => (number, parse_answer(&probe.kind, result)),
            },
        );
        let answers: Vec<(usize, Answer)> = answers.collect();
        if let Err(reason) = printed {
            *prober = Err(reason);
        }
        answers
    });
    let answers: BTreeMap<usize, Answer> = join_all(sent).await.into_iter().flatten().collect();
    let received = probers.into_iter().zip(&examined.hosts).map(async |(prober, host)| {
        let arrivals = prober
            .ok()?
            .arrivals(examined.address(host)?, travel)
            .await
            .map_err(std::io::Error::other)
            .logged()?;
        let arrival = |[sender, port, size]: [u16; 3]| Arrival {
            sender: sender.into(),
            port,
            size,
        };
        Some(arrivals.into_iter().map(arrival).collect())
    });
    let received: Vec<Option<BTreeSet<Arrival>>> = join_all(received).await;
    (examined.hosts.iter_mut().zip(received)).for_each(|(host, arrivals)| host.arrivals = arrivals);
    examined.answers = answers.into_values().collect();
}

/// Returns the line that requests a probe. `None` if a name or path would change its meaning.
fn request(examined: &Examination, sender: usize, kind: &ProbeKind) -> Option<String> {
    let namespace = |source: &usize| examined.replicas[*source].namespace.clone();
    let on_host = |kind: &str, address: &IpAddr, port: &u16, rest: &[String]| {
        [
            &["-".to_owned(), kind.to_owned(), address.to_string(), port.to_string()],
            rest,
        ]
        .concat()
    };
    let words = match kind {
        ProbeKind::Connect { address, port, .. } => on_host("connect", address, port, &[]),
        ProbeKind::Datagrams {
            address, port, sizes, ..
        } => {
            let numbers = std::iter::once(sender.to_string()).chain(sizes.iter().map(u16::to_string));
            on_host("datagrams", address, port, &numbers.collect::<Vec<_>>())
        }
        ProbeKind::Published {
            address, port, request, ..
        } => match request {
            Request::Nothing => on_host("connect", address, port, &[]),
            Request::Http { host, path } => on_host("connect", address, port, &[host.clone(), path.clone()]),
            Request::Tls { host } => on_host("certificate", address, port, std::slice::from_ref(host)),
        },
        // With the name of a network, the engine answers only from the records of that network.
        ProbeKind::Resolve {
            source,
            network,
            target,
        } => {
            let name = format!("{}.{network}", examined.replicas[*target].dns_name());
            vec![namespace(source)?, "resolve".to_owned(), name]
        }
        ProbeKind::Ping {
            source,
            network,
            target,
            full,
        } => {
            let address = examined.replicas[*target].addresses.get(network)?;
            vec![
                namespace(source)?,
                "ping".to_owned(),
                address.to_string(),
                u8::from(*full).to_string(),
            ]
        }
        ProbeKind::Segments {
            source,
            network,
            target,
        } => {
            let address = examined.replicas[*target].addresses.get(network)?;
            vec![namespace(source)?, "segments".to_owned(), address.to_string()]
        }
        // The namespace of a load balancer is next to those of the containers.
        ProbeKind::Backends { network_id, .. } => {
            let own = (examined.replicas.iter()).filter(|replica| replica.host == examined.hosts[sender].name);
            let (folder, _) = own
                .filter_map(|replica| replica.namespace.as_ref())
                .next()?
                .rsplit_once('/')?;
            vec![format!("{folder}/lb_{}", network_id.get(..9)?), "backends".to_owned()]
        }
    };
    let is_word = |word: &String| !word.is_empty() && word.chars().all(|letter| letter.is_ascii_graphic());
    words.iter().all(is_word).then(|| words.join(" "))
}

fn parse_answer(kind: &ProbeKind, result: &str) -> Answer {
    let (verdict, text) = result.split_once(' ').unwrap_or((result, ""));
    let unreadable = || Answer::NotRun("the result of a probe cannot be read".to_owned());
    match (verdict, kind) {
        ("ok", ProbeKind::Resolve { .. } | ProbeKind::Backends { .. }) => Answer::Addresses {
            found: text.split(' ').filter_map(|address| address.parse().ok()).collect(),
            truncated: text.starts_with('+'),
        },
        ("ok", ProbeKind::Published { request, .. }) => match request {
            Request::Nothing => Answer::Succeeded,
            Request::Http { .. } => text.parse().map_or_else(|_| unreadable(), Answer::Status),
            Request::Tls { .. } => expiry(text).map_or_else(unreadable, Answer::Expires),
        },
        ("ok", _) => Answer::Succeeded,
        ("failed", _) => Answer::Failed(text.to_owned()),
        _ => Answer::NotRun(text.to_owned()),
    }
}

/// Returns the expiry of the first certificate in a PEM file in Base64.
fn expiry(encoded: &str) -> Option<i64> {
    let bytes = base64::engine::general_purpose::STANDARD.decode(encoded).ok()?;
    Some(Certificate::first(&String::from_utf8_lossy(&bytes))?.expires)
}

fn parse_health(lines: &[String]) -> HostHealth {
    let mut health = HostHealth::default();
    let mut seen = BTreeSet::new();
    for (name, value) in lines.iter().filter_map(|line| line.split_once(' ')) {
        let numbers: Vec<u64> = value.split(' ').map_while(|number| number.parse().ok()).collect();
        match (name, &numbers[..], value.split_once(' ')) {
            ("disk", &[device, block, blocks, free, inodes, free_inodes], _) if seen.insert(device) => {
                health.file_systems.push(FileSystem {
                    path: value.splitn(7, ' ').last().unwrap_or_default().to_owned(),
                    bytes: blocks.saturating_mul(block),
                    free_bytes: free.saturating_mul(block),
                    inodes,
                    free_inodes,
                });
            }
            ("memory", &[total, free], _) => {
                health.memory = Some((total.saturating_mul(1024), free.saturating_mul(1024)))
            }
            ("engine", ..) => value.clone_into(&mut health.engine_unit),
            ("member", ..) => {
                let with_port = value.parse::<SocketAddr>().map(|address| address.ip());
                health.address = with_port.or_else(|_| value.parse()).ok();
            }
            // A certificate that cannot be read is as useless as an expired one.
            ("certificate", _, Some(("engine", text))) => health.engine_certificate = Some(expiry(text).unwrap_or(0)),
            ("certificate", _, Some(("node", text))) => health.node_certificate = Some(expiry(text).unwrap_or(0)),
            ("interface", ..) => health.interface = Some(value.to_owned()),
            ("logs", ..) => health.keeps_all_logs = true,
            ("reboots", ..) => health.reboots_by_itself = true,
            ("no-perl", ..) => health.cannot_probe = Some(value.to_owned()),
            _ => {}
        }
    }
    health
}
