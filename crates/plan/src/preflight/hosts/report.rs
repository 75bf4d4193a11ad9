//! Defines what a host reports before a change, and parses the output of `provision/usage.sh`.

use std::collections::BTreeMap;
use std::net::IpAddr;

use hoist_compose::model::Cidr;
use hoist_engine::ImageName;
use hoist_engine::observation::ObservedContainer;

/// Programs that listen on ports for containers and services. The engine reports those owners by
/// name.
const ENGINE_PROGRAMS: [&str; 2] = ["dockerd", "docker-proxy"];
/// A route with a shorter prefix counts as a default route: VPNs split theirs into two `/1` routes.
const SHORTEST_PREFIX: u8 = 8;

/// The resources in use on a host. Values that it did not report are empty or `None`.
#[derive(Debug, Clone, Default)]
pub struct HostReport {
    /// Containers of all projects.
    pub containers: Vec<ObservedContainer>,
    /// The size in bytes of the layers that the host lacks, for copied images that may not fit.
    pub missing_bytes: BTreeMap<ImageName, u64>,
    /// Free bytes for the engine's data.
    pub free_disk: Option<u64>,
    pub(super) sockets: Vec<Socket>,
    pub(super) routes: Vec<Cidr>,
    /// The networks that the host has an address in.
    pub(super) networks: Vec<Cidr>,
    /// Whether the kernel runs programs of other architectures with an emulator.
    pub(super) emulates: Option<bool>,
}

/// A socket on which a program listens.
#[derive(Debug, Clone)]
pub(super) struct Socket {
    pub protocol: String,
    /// `None`: all IPv4 and IPv6 addresses.
    pub address: Option<IpAddr>,
    pub port: u16,
    pub program: Option<String>,
}

impl HostReport {
    /// Parses the output of `provision/usage.sh`. Ignores lines in another format.
    pub fn parse(output: &str) -> HostReport {
        let mut report = HostReport::default();
        for line in output.lines() {
            match line.split_whitespace().collect::<Vec<_>>()[..] {
                ["socket", protocol, _, _, _, local, ..] => {
                    report.sockets.extend(socket(protocol, local, line.split('"').nth(1)))
                }
                ["route", to, ..] => {
                    let to = Cidr::parse(to).filter(|to| to.prefix >= SHORTEST_PREFIX);
                    report.routes.extend(to);
                    // The kernel adds such a route for each address of an interface.
                    report.networks.extend(to.filter(|_| line.contains(" proto kernel ")));
                }
                ["disk", blocks, size] => {
                    report.free_disk = blocks
                        .parse::<u64>()
                        .ok()
                        .and_then(|blocks| blocks.checked_mul(size.parse().ok()?))
                }
                ["emulates", answer] => report.emulates = answer.parse().ok(),
                _ => {}
            }
        }
        report
    }
}

/// Parses a local address as `ss` prints it: `*:80`, `[::1]:80` or `127.0.0.53%lo:53`.
fn socket(protocol: &str, local: &str, program: Option<&str>) -> Option<Socket> {
    if program.is_some_and(|name| ENGINE_PROGRAMS.contains(&name)) {
        return None;
    }
    let (address, port) = local.rsplit_once(':')?;
    Some(Socket {
        protocol: protocol.to_owned(),
        address: match address.split('%').next()?.trim_matches(['[', ']']) {
            "*" => None,
            address => Some(address.parse::<IpAddr>().ok()?.to_canonical()),
        },
        port: port.parse().ok()?,
        program: program.map(str::to_owned),
    })
}
