//! Compares the requirements of a plan with what the hosts report.
//!
//! A finding is an error only if the change cannot succeed. Otherwise it is a note. Values that a
//! host does not report are not checked.

mod report;

use std::collections::BTreeMap;
use std::net::IpAddr;

pub use report::HostReport;

use super::PreflightError;
use super::requirements::{RequiredImage, RequiredPort, RequiredSubnet, Requirements};
use crate::resources::platforms;
use crate::{Note, PlanError};
use hoist_compose::Project;
use hoist_engine::images::ImageProperties;
use hoist_engine::observation::{ObservedContainer, ObservedNode};
use hoist_engine::{ImageName, Observation, labels};

const MEBIBYTE: u64 = 1 << 20;
/// The assumed size of an image in a registry, in bytes. Less free space only causes a note.
const USUAL_IMAGE: u64 = 256 * MEBIBYTE;

/// The answers to the queries for a plan's requirements.
#[derive(Debug, Clone, Default)]
pub struct Reports {
    /// By host name.
    pub hosts: BTreeMap<String, HostReport>,
    pub images: BTreeMap<ImageName, ImageProperties>,
}

impl Reports {
    fn of<'a>(&'a self, hosts: &'a [String]) -> impl Iterator<Item = (&'a String, &'a HostReport)> {
        hosts.iter().filter_map(|host| self.hosts.get_key_value(host))
    }
}

struct HostFinding {
    error: PreflightError,
    /// Whether the change cannot succeed.
    certain: bool,
}

/// Checks the requirements, and returns notes about those that may not be met.
///
/// # Errors
///
/// All requirements that are certainly not met.
pub fn check(
    project: &Project,
    observed: &Observation,
    required: &Requirements,
    reports: &Reports,
) -> Result<Vec<Note>, Vec<PlanError>> {
    let ports = required.ports.iter().map(|port| port_in_use(port, observed, reports));
    let platforms = required.images.iter().map(|image| platform(image, observed, reports));
    let disks = required.images.iter().map(|image| disk(image, reports));
    let overlaps = required.subnets.iter().map(|subnet| host_network(subnet, reports));
    let (mut errors, mut notes) = (Vec::new(), Vec::new());
    for HostFinding { error, certain } in ports.chain(platforms).chain(disks).chain(overlaps).flatten() {
        match certain {
            true => errors.push(error.into()),
            false => notes.push((format!("{error}; {}", error.hint()), error.path())),
        }
    }
    notes.extend(
        required
            .subnets
            .iter()
            .filter_map(|subnet| Some((hidden_route(subnet, reports)?, subnet.path.clone()))),
    );
    let note = |(message, path): (String, String)| Note {
        message,
        place: project.places.nearest(&path).cloned(),
        path: Some(path),
        differences: Vec::new(),
    };
    match errors.is_empty() {
        true => Ok(notes.into_iter().map(note).collect()),
        false => Err(errors),
    }
}

fn port_in_use(wanted: &RequiredPort, observed: &Observation, reports: &Reports) -> Option<HostFinding> {
    let holders = reports.of(&wanted.hosts).filter_map(|(host, report)| {
        let holder = container_on_port(wanted, report).or_else(|| {
            // The program may be a container of the project that the plan replaces.
            let mut own = observed.containers.iter().chain(&observed.replicas);
            let may_be_own = own.any(|found| found.host == *host && found.networks.contains_key("host"));
            program_on_port(wanted, report).filter(|_| !may_be_own)
        })?;
        Some(if observed.target().is_cluster() {
            format!("{holder} on {host}")
        } else {
            holder
        })
    });
    let holders: Vec<String> = holders.collect();
    (!holders.is_empty()).then(|| HostFinding {
        certain: holders.len() > wanted.spare_hosts,
        error: PreflightError::PortInUse {
            service: wanted.service.clone(),
            path: wanted.path.clone(),
            port: wanted.port,
            protocol: wanted.protocol,
            holders,
        },
    })
}

/// Returns whether a socket prevents publishing the port. `address` is `None` for all addresses.
fn conflicts(wanted: &RequiredPort, protocol: &str, address: Option<IpAddr>, port: u16) -> bool {
    let own = wanted.address.unwrap_or(IpAddr::from([0; 4]));
    let overlaps = |held: IpAddr| {
        // The routing mesh forwards packets from other machines before they reach a socket.
        let bypassed = wanted.routing_mesh && held.is_loopback();
        held.is_ipv4() == own.is_ipv4() && (held == own || held.is_unspecified() || own.is_unspecified()) && !bypassed
    };
    (protocol, port) == (wanted.protocol, wanted.port) && address.is_none_or(overlaps)
}

fn container_on_port(wanted: &RequiredPort, report: &HostReport) -> Option<String> {
    let holds = |found: &&ObservedContainer| {
        found.ports.iter().any(|port| {
            let address = port.host_ip.as_ref().and_then(|address| address.parse().ok());
            conflicts(wanted, &port.protocol, address, port.published)
        })
    };
    // The ingress listener of a removed route may still be stopping.
    let mut others = report
        .containers
        .iter()
        .filter(|found| !found.labels.contains_key(labels::SYSTEM));
    others.find(holds).map(|found| format!("container `{}`", found.name))
}

fn program_on_port(wanted: &RequiredPort, report: &HostReport) -> Option<String> {
    let mut sockets = report.sockets.iter();
    let found = sockets.find(|held| conflicts(wanted, &held.protocol, held.address, held.port))?;
    Some(
        found
            .program
            .as_ref()
            .map_or_else(|| "a program".to_owned(), |name| format!("program `{name}`")),
    )
}

/// Returns an error if the subnet of a network overlaps one that a host has an address in.
fn host_network(wanted: &RequiredSubnet, reports: &Reports) -> Option<HostFinding> {
    let key = wanted.key.clone()?;
    let other = reports.of(&wanted.hosts).find_map(|(host, report)| {
        let own = report.networks.iter().find(|own| own.overlaps(wanted.subnet))?;
        Some(format!("the network {own} of host {host}"))
    })?;
    Some(HostFinding {
        certain: true,
        error: PreflightError::SubnetOverlaps {
            key,
            path: wanted.path.clone(),
            subnet: wanted.subnet.to_string(),
            other,
        },
    })
}

/// Returns a message if a subnet overlaps a route. The network works nevertheless.
fn hidden_route(wanted: &RequiredSubnet, reports: &Reports) -> Option<String> {
    reports.of(&wanted.hosts).find_map(|(host, report)| {
        let route = report.routes.iter().find(|route| route.overlaps(wanted.subnet))?;
        Some(format!(
            "{} overlaps the route to {route} on {host}: containers cannot reach machines whose addresses \
             belong to one of their networks; choose other addresses if they must",
            wanted.subnet
        ))
    })
}

/// Any eligible host counts, because a replica can move there at any time.
fn platform(wanted: &RequiredImage, observed: &Observation, reports: &Reports) -> Option<HostFinding> {
    let of_image = &reports.images.get(&wanted.image)?.platforms;
    let nodes = &observed.cluster.as_ref()?.nodes;
    let mismatched = reports.of(&wanted.hosts).filter_map(|(host, report)| {
        // The architecture of a host that is only planned is unknown.
        let node = ObservedNode::of_host(nodes, host).filter(|node| !node.id.is_empty())?;
        let runnable = platforms::runnable(&node.operating_system, &node.architecture);
        let runs = report.emulates == Some(true) || runnable.iter().any(|own| of_image.contains(own));
        runnable.first().filter(|_| !runs).map(|own| format!("{host} is {own}"))
    });
    let hosts: Vec<String> = mismatched.collect();
    (!hosts.is_empty() && !of_image.is_empty()).then(|| HostFinding {
        certain: true,
        error: PreflightError::Platform {
            service: wanted.service.clone(),
            image: wanted.image.to_string(),
            platforms: of_image.iter().cloned().collect(),
            hosts,
        },
    })
}

fn disk(wanted: &RequiredImage, reports: &Reports) -> Option<HostFinding> {
    let size = reports.images.get(&wanted.image).and_then(|image| image.size);
    let short = reports.of(&wanted.hosts).filter_map(|(host, report)| {
        let missing = report.missing_bytes.get(&wanted.image).copied();
        // An engine keeps the archive until it has unpacked all layers.
        let needed = missing.or(size).map_or(USUAL_IMAGE, |bytes| 2 * bytes).max(MEBIBYTE);
        let free = report.free_disk.filter(|free| *free < needed)?;
        let least = missing.unwrap_or(0);
        Some((
            format!("{host} has {} MiB free", free / MEBIBYTE),
            free < least.max(MEBIBYTE),
        ))
    });
    let (hosts, full): (Vec<String>, Vec<bool>) = short.unzip();
    // A copy fails if it fails on one host.
    let spare_hosts = if wanted.copied { 0 } else { wanted.spare_hosts };
    (!hosts.is_empty()).then(|| HostFinding {
        certain: full.into_iter().filter(|full| *full).count() > spare_hosts,
        error: PreflightError::DiskSpace {
            service: wanted.service.clone(),
            image: wanted.image.to_string(),
            mebibytes: size.map(|size| size.div_ceil(MEBIBYTE)),
            hosts,
        },
    })
}
