//! States how large a project may be. Without limits, a small file can exhaust time and memory.

use std::io::{self, Read};

use crate::findings::Findings;
use crate::model::{Project, Service};
use crate::source::{Diagnostic, Place};
use crate::tree::{Node, Value};

/// The most bytes of a Compose file or an environment file.
pub const FILE_BYTES: usize = 8 << 20;
/// The most bytes of a project after aliases, `extends`, `include`, `env_file` and ranges of ports
/// are expanded.
pub const EXPANDED_BYTES: usize = 32 << 20;
/// The most services of a project.
pub const SERVICES: usize = 10_000;
/// The most replicas of all services of a project.
pub const REPLICAS: u64 = 20_000;
/// The most bytes of the definitions of all replicas. A plan has one for each container.
pub const REPLICA_BYTES: u64 = 128 << 20;

/// What each value counts in addition to its text.
pub(crate) const VALUE_BYTES: usize = 32;
/// What an included file counts at least. Files that include each other twice multiply.
pub(crate) const LEAST_FILE_BYTES: usize = 4096;

/// Reads a file or stream to its end.
///
/// # Errors
///
/// It cannot be read, or has more than [`FILE_BYTES`].
pub fn read(from: impl Read) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    from.take(FILE_BYTES as u64 + 1).read_to_end(&mut bytes)?;
    if bytes.len() > FILE_BYTES {
        let message = format!("it is larger than the limit of {} MiB", FILE_BYTES >> 20);
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, message));
    }
    Ok(bytes)
}

pub(crate) fn too_large(place: Place) -> Diagnostic {
    let message = format!(
        "the project is too large: it expands to more than {} MiB",
        EXPANDED_BYTES >> 20
    );
    Diagnostic::error(message, Some(place)).hint(
        "each use of an alias, `extends`, `include` or `env_file` is a copy; move large values to `configs` with `file`",
    )
}

/// Counts a copy of a value. Returns whether the project is still within its limits.
pub(crate) fn count(node: &Node, place: &Place, findings: &mut Findings) -> bool {
    count_bytes(size(node), place, findings)
}

pub(crate) fn count_bytes(bytes: usize, place: &Place, findings: &mut Findings) -> bool {
    findings.expanded += bytes;
    if findings.expanded > EXPANDED_BYTES {
        exceed(too_large(place.clone()), findings);
    }
    !findings.is_too_large
}

fn exceed(error: Diagnostic, findings: &mut Findings) {
    if !std::mem::replace(&mut findings.is_too_large, true) {
        findings.push(error);
    }
}

fn size(node: &Node) -> usize {
    let content = match &node.value {
        Value::Text(text) => text.len(),
        Value::List(items) => items.iter().map(size).sum(),
        Value::Map(entries) => entries.iter().map(|(key, entry)| key.len() + size(&entry.value)).sum(),
        _ => 0,
    };
    VALUE_BYTES + content
}

pub(crate) fn check_services(document: &Node, findings: &mut Findings) {
    if let Some(services) = document.get("services").and_then(Node::as_map)
        && let Some((_, surplus)) = services.get_index(SERVICES)
    {
        let message = format!("the project has {} services; the limit is {SERVICES}", services.len());
        let error = Diagnostic::error(message, Some(surplus.key.clone()));
        exceed(
            error.hint("split it into several projects, which can share a pool"),
            findings,
        );
    }
}

/// Refuses the deployment of too many or too large replicas, at the service that has the most.
pub(crate) fn check_replicas(project: &Project, tree: &Node, findings: &mut Findings) {
    let node = |service: &Service| tree.get("services")?.get(&service.name);
    let replicas = |service: &&Service| service.deploy.replicas.unwrap_or(1);
    let sum = |each: &dyn Fn(&Service) -> usize| {
        let all = project
            .services
            .values()
            .map(|service| replicas(&service).saturating_mul(each(service) as u64));
        all.fold(0, u64::saturating_add)
    };
    let total = sum(&|_| 1);
    let message = if total > REPLICAS {
        format!("the project has {total} replicas; the limit is {REPLICAS}")
    } else if sum(&|service| node(service).map_or(0, size) + VALUE_BYTES * ports_in_ranges(service)) > REPLICA_BYTES {
        format!(
            "the definitions of all replicas exceed the limit of {} MiB",
            REPLICA_BYTES >> 20
        )
    } else {
        return;
    };
    let most = project.services.values().max_by_key(replicas).and_then(node);
    let number = most.and_then(|service| service.get("scale").or_else(|| service.get("deploy")?.get("replicas")));
    let error = Diagnostic::error(message, number.or(most).map(|node| node.place.clone()));
    findings
        .refused
        .push(error.hint("lower the number of replicas, or split the project"));
}

fn ports_in_ranges(service: &Service) -> usize {
    let lengths = service.expose.iter().filter_map(|entry| {
        let (first, last) = entry.split('/').next()?.split_once('-')?;
        Some((first.parse::<u16>().ok()?..=last.parse().ok()?).len())
    });
    lengths.sum()
}
