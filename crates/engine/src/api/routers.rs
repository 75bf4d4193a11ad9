//! Reads what the routers of the ingress know about routes, and where a replica listens.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

use super::logs::LogLine;
use crate::error::{EngineError, cause_chain};
use crate::models;
use crate::state::acme::ROUTERS;
use crate::state::observation::{Health, Observation, ObservedTask};
use crate::transport::connection::{Engine, Engines};

/// The Swarm services with a route whose check no replica passes, each with the port of that route.
pub type Unserved = BTreeMap<String, u16>;

/// The most routers on one host that have been replaced and still finish their connections.
pub const MOST_OLD: usize = 12;

/// Returns the stopping routers that their host has in addition to the newest `kept`. `tasks`: newest first.
pub fn old_beyond(tasks: &[ObservedTask], kept: usize) -> Vec<&ObservedTask> {
    let mut counts = BTreeMap::<_, usize>::new();
    let old = tasks.iter().filter(|task| task.is_stopping());
    old.filter(|task| *counts.entry(&task.node_id).and_modify(|count| *count += 1).or_insert(1) > kept)
        .collect()
}

/// A line of the access log: see `log-format` in `provision/ingress/router.cfg.j2`.
pub struct Request<'a> {
    /// From the client to the milliseconds.
    pub text: &'a str,
    /// The name in the cluster.
    pub service: &'a str,
    /// `-` if no replica got it.
    pub address: &'a str,
}

impl Request<'_> {
    /// Returns `None` for any other line.
    pub fn of(line: &LogLine) -> Option<Request<'_>> {
        line.text.split(' ').next()?.parse::<IpAddr>().ok()?;
        let (rest, address) = line.text.rsplit_once(' ')?;
        let (text, backend) = rest.rsplit_once(' ')?;
        Some(Request {
            text,
            service: backend.rsplit_once('.')?.0,
            address,
        })
    }
}

/// Reads the output of `provision/ingress/watch.sh`. Routers of former versions print nothing.
fn parse(output: &str) -> Unserved {
    let entries = output.split_whitespace().filter_map(|entry| entry.split_once('='));
    entries
        .filter_map(|(name, port)| Some((name.to_owned(), port.parse().ok()?)))
        .collect()
}

/// Returns the report of the first of these hosts whose router answers.
///
/// # Errors
///
/// No host gives a report, and one of them could not be asked. The text is for the operator.
pub async fn unserved(hosts: Vec<&Engine>) -> Result<Unserved, String> {
    let mut outcome = Ok(Unserved::new());
    for host in hosts {
        match host.unserved().await {
            Ok(Some(report)) => return Ok(report),
            Ok(None) => {}
            Err(error) => {
                outcome = Err(format!(
                    "cannot check whether the routes answer: {}",
                    cause_chain(&error)
                ))
            }
        }
    }
    outcome
}

/// Does the same as [`unserved`] if a project has routes. The first host is busy with the cluster's calls.
///
/// # Errors
///
/// The same.
pub async fn of_project(engines: &Engines, observed: &Observation) -> Result<Unserved, String> {
    let has_routes = observed
        .services
        .iter()
        .any(|own| own.labels.contains_key(crate::labels::INGRESS));
    let mut hosts = Vec::from_iter(engines.hosts.values().rev());
    hosts.retain(|host| has_routes && observed.images.contains_key(&host.name));
    unserved(hosts).await
}

/// Reads one line of `/proc/net/tcp` or `tcp6`, if it is that of a listening socket.
fn listener(line: &str) -> Option<SocketAddr> {
    let [_, own, _, "0A", ..] = Vec::from_iter(line.split_whitespace())[..] else {
        return None;
    };
    let (address, port) = own.split_once(':')?;
    let mut bytes = hex::decode(address).ok()?;
    bytes.chunks_mut(4).for_each(<[u8]>::reverse);
    let address = <[u8; 4]>::try_from(bytes)
        .map(IpAddr::from)
        .or_else(|bytes| <[u8; 16]>::try_from(bytes).map(IpAddr::from));
    let own = SocketAddr::new(address.ok()?.to_canonical(), u16::from_str_radix(port, 16).ok()?);
    // The engine's DNS server is in each container.
    (own.ip() != IpAddr::from([127, 0, 0, 11])).then_some(own)
}

impl Engine {
    /// Returns the report of this host's router; `None` if it has none.
    #[doc(hidden)]
    pub async fn unserved(&self) -> Result<Option<Unserved>, EngineError> {
        let mut all = self
            .containers(&[&format!("com.docker.swarm.service.name={ROUTERS}")])
            .await?;
        all.retain(|found| found.state == "running" && found.health == Some(Health::Healthy));
        let Some(router) = all.iter().max_by_key(|found| found.created) else {
            return Ok(None);
        };
        let details = self.inspect_container(&router.id).await?;
        let last = details.state.and_then(|state| state.health?.log?.pop()?.output);
        let last = parse(&last.unwrap_or_default());
        // That check may be from before the command that has just ended. A viewer is not told how to repeat it.
        let Some(check) = details
            .config
            .and_then(|own| own.healthcheck?.test)
            .filter(|_| !last.is_empty())
        else {
            return Ok(Some(last));
        };
        let once = check.into_iter().skip(1).chain(["once".to_owned()]);
        Ok(Some(parse(&self.output_of(&router.id, once.collect()).await?)))
    }

    /// Returns the TCP sockets on which a container listens; none if its image lacks `cat`.
    #[doc(hidden)]
    pub async fn listeners(&self, container: &str) -> BTreeSet<SocketAddr> {
        let command = ["cat", "/proc/net/tcp", "/proc/net/tcp6"].map(str::to_owned);
        let tables = self.output_of(container, command.into()).await;
        tables.unwrap_or_default().lines().filter_map(listener).collect()
    }

    async fn output_of(&self, container: &str, words: Vec<String>) -> Result<String, EngineError> {
        let (command, mut output) = (
            models::ExecConfig {
                cmd: Some(words),
                ..Default::default()
            },
            Vec::new(),
        );
        let running = self.exec(container, command, |part| {
            if !part.stderr && output.len() < 1 << 20 {
                output.extend(part.bytes);
            }
        });
        let ended = tokio::time::timeout(std::time::Duration::from_secs(15), running).await;
        ended.map_err(|_| self.refused("run a command in a container", None, "it does not end"))??;
        Ok(String::from_utf8_lossy(&output).into_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_listeners_of_the_program_count() {
        let table = "  sl  local_address rem_address   st tx_queue
            0: 0100007F:0BB8 00000000:0000 0A 00000000:00000000
            1: 0B00007F:9C41 00000000:0000 0A 00000000:00000000
            2: 0300800A:0BB8 0400800A:D431 01 00000000:00000000
            0: 00000000000000000000000001000000:0050 00000000000000000000000000000000:0000 0A 0";
        let found = Vec::from_iter(table.lines().filter_map(listener).map(|own| own.to_string()));
        assert_eq!(found, ["127.0.0.1:3000", "[::1]:80"]);
    }
}
