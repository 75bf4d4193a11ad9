//! Finds what interrupted commands of Hoist have left in a cluster.
//!
//! A running command has the same objects. So they are a warning only if that command would hold
//! the lock of their project, and nobody holds it.

use super::examination::{ClusterState, Examination};
use super::{Check, Finding, Severity, hoist_for, on_host, on_manager, up, word};
use hoist_engine::labels;
use hoist_plan::ingress;

pub(super) fn check(examined: &Examination) -> Vec<Finding> {
    let Some(state) = examined.state() else {
        return Vec::new();
    };
    let mut findings = of_services(examined, state);
    let mut add = |severity, subject: &str, cause: String, command: String| {
        findings.push(Finding::new(severity, Check::Orphan, subject, cause, command));
    };
    for lock in &state.locks {
        let value = |label| lock.get(label).map_or("", String::as_str);
        let (project, since) = (value(labels::LOCK), value(labels::LOCK_SINCE));
        let holder = format!("{}@{}", value(labels::LOCK_USER), value(labels::LOCK_MACHINE));
        let (kind, subject, command) = match project {
            labels::LOCK_OF_POOL => ("pool", "pool", "hoist unlock --pool".to_owned()),
            _ => ("project", project, format!("{} unlock", hoist_for(project, examined))),
        };
        let cause = format!("{holder} has locked the {kind} since {since}; unlock it only if that command has ended");
        add(Severity::Note, subject, cause, command);
    }
    for node in &state.nodes {
        let name = node.host_name();
        if node.labels.contains_key(labels::UPDATING) {
            let cause = "an update of the host is running or was interrupted".to_owned();
            add(Severity::Note, name, cause, "hoist hosts up".to_owned());
        }
        let is_current = examined.host(name).is_some() && examined.node(name).is_some_and(|own| own.id == node.id);
        if !node.ready && examined.missing_hosts.iter().any(|missing| missing == name) {
            let cause = "the machine of this host is gone".to_owned();
            add(Severity::Warning, name, cause, "hoist up".to_owned());
        } else if !node.ready && !is_current {
            let cause = "the cluster lists a node that is down and belongs to no host of the pool".to_owned();
            let command = on_manager(examined, &format!("docker node rm {}", word(&node.id)));
            add(Severity::Warning, name, cause, command);
        }
    }
    for network in (state.networks.iter()).filter(|network| network.labels.contains_key(labels::RELAY)) {
        let command = on_manager(examined, &format!("docker network rm {}", word(&network.id)));
        let cause = "the network belongs to a copy of an image that is running or was interrupted".to_owned();
        add(Severity::Note, &network.name, cause, command);
    }
    for container in examined.hosts.iter().flat_map(|host| host.containers.iter().flatten()) {
        // A killed save leaves its locks too, so they do not tell whether it still runs.
        if container.state == "paused" && state.paused_for_save.contains(&container.id) {
            let cause = "a `hoist save` that is running or was killed has paused the container".to_owned();
            let command = up(examined, &container.labels);
            add(Severity::Warning, &container.name, cause, command);
        }
        // Without its holder, Swarm would delete the data that `stop` or `down` has kept.
        if container.volumes.iter().any(|volume| volume.is_anonymous())
            && container.labels.contains_key(labels::HOLDS_VOLUME)
        {
            continue;
        }
        let kinds = [(labels::RELAY, "an image"), (labels::HOLDS_VOLUME, "a volume")];
        if let Some((_, kind)) = kinds.iter().find(|(label, _)| container.labels.contains_key(*label)) {
            let cause = format!("the container belongs to a copy of {kind} that is running or was interrupted");
            let command = on_host(&container.host, &format!("docker rm --force {}", word(&container.name)));
            add(Severity::Note, &container.name, cause, command);
        }
    }
    findings
}

fn of_services(examined: &Examination, state: &ClusterState) -> Vec<Finding> {
    let mut findings = Vec::new();
    for service in &state.services {
        let project = service.labels.get(labels::PROJECT);
        let is_locked = (state.locks.iter()).any(|lock| project.is_none() || lock.get(labels::LOCK) == project);
        let hoist = hoist_for(project.unwrap_or(&examined.project), examined);
        let has = |label| service.labels.contains_key(label);
        let (severity, cause, command) = if has(labels::REPLICAS_BEFORE) {
            (
                Severity::Note,
                "it has extra replicas from a drain that is running or was interrupted",
                "up",
            )
        } else if has(labels::REPLICAS_MOVING) {
            // The service is down either way, and a killed move leaves its lock.
            let cause = match is_locked {
                true => "a move of a volume that is running or was killed has stopped it",
                false => "an interrupted move of a volume has left it stopped",
            };
            (Severity::Warning, cause, "up")
        } else if is_locked {
            continue;
        } else if has(labels::OFF_HOST) {
            (
                Severity::Warning,
                "an interrupted move of a replica has left its placement changed",
                "rebalance",
            )
        } else if has(labels::SYSTEM) && service.name.starts_with(&format!("{}-connect-", ingress::NAME)) {
            (
                Severity::Warning,
                "an interrupted change of the ingress has left this service",
                "up",
            )
        } else {
            continue;
        };
        let command = format!("{hoist} {command}");
        let finding = Finding::new(severity, Check::Orphan, &service.name, cause.to_owned(), command);
        findings.push(finding);
    }
    findings
}
