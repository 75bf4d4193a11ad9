//! Builds the rows of `hosts ls` and `volumes ls` from an observation. `ui` formats them.

use std::collections::{BTreeMap, BTreeSet};

use hoist_compose::model::cinder;
use hoist_compose::{Project, Service};
use hoist_engine::observation::{ObservedNode, ObservedVolume};
use hoist_engine::quorum::QuorumAnswer;
use hoist_engine::{Observation, Quorum, labels};
use hoist_hosts::Host;
use hoist_plan::data::location::Location;
use hoist_plan::data::{self, DataSource};
use hoist_plan::resources::volumes::{is_instance, mounted};

/// One host of a pool.
#[derive(Debug, Clone, PartialEq)]
pub struct HostStatus {
    pub name: String,
    pub group: String,
    pub provider: String,
    pub address: String,
    /// `manager (leader)`, `manager` or `worker`. Empty if the host is not in the cluster.
    pub role: String,
    /// The state of the host:
    ///
    /// - `ready`, `reconnecting`, `down`, `draining`, `drained`, `stopped`, `not joined` or
    ///   `error`.
    /// - `no answer` if the engine is silent but the cluster has not marked the host as down.
    /// - `no leader`, `locked` or `certificate expired` if the cluster cannot be queried.
    pub state: String,
    pub engine_version: String,
    pub labels: Vec<String>,
    /// Number of running replicas of all projects.
    pub replicas: u64,
}

/// One named volume or path of a project on one host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VolumeStatus {
    /// The volume's name on the engine, or the path on the host.
    pub name: String,
    /// The key in the Compose file. Empty if the engine does not know it.
    pub volume: String,
    pub host: String,
    pub driver: String,
    /// Services that mount the volume, in the Compose file or on its host.
    pub services: Vec<String>,
}

/// Returns the paths that may have data on a pool: those of the file, and those of former versions
/// of it.
pub(super) fn paths(project: &Project, observed: &Observation) -> Vec<DataSource> {
    let mut all = Vec::from_iter(data::of_project(project));
    for record in observed.data_records.iter().filter(|record| !record.shared) {
        if !all.iter().any(|source| source.name == record.name) {
            all.push(DataSource::of_record(record));
        }
    }
    all.retain(|source| source.is_path() && observed.target().is_cluster());
    all
}

/// Returns the volumes of a project, sorted by name and host.
pub fn volumes(project: &Project, observed: &Observation) -> Vec<VolumeStatus> {
    let row = |found: &ObservedVolume| {
        let is_it = |key: &&str| is_instance(project, key, found);
        let mounting = project
            .services
            .values()
            .filter(|service| mounted(service).iter().any(is_it));
        let mut services: BTreeSet<String> = mounting.map(|service| service.name.clone()).collect();
        for container in observed.containers.iter().chain(&observed.replicas) {
            if container.host == found.host && container.volumes.iter().any(|volume| volume.name == found.name) {
                services.insert(container.service().to_owned());
            }
        }
        VolumeStatus {
            name: found.name.clone(),
            volume: found.labels.get(labels::VOLUME).cloned().unwrap_or_default(),
            host: found.host.clone(),
            driver: if cinder::is_device(found.options.get("device")) {
                "cinder"
            } else {
                &found.driver
            }
            .to_owned(),
            services: services.into_iter().collect(),
        }
    };
    let mut rows: Vec<VolumeStatus> = observed.volumes.iter().map(row).collect();
    for source in paths(project, observed) {
        let location = Location::of(project, &source, observed);
        let mut holders = location.holders();
        let mounts = |service: &&Service| data::binds(project, service).iter().any(|(own, _)| *own == source);
        let mut spread: BTreeSet<String> = project
            .services
            .values()
            .filter(mounts)
            .map(|own| own.name.clone())
            .collect();
        spread.retain(|name| !holders.values().any(|holder| holder.services.contains(name)));
        rows.extend(location.copies().into_iter().map(|copy| {
            VolumeStatus {
                services: (&holders.remove(&copy.host).unwrap_or_default().services | &spread)
                    .into_iter()
                    .collect(),
                name: copy.name,
                volume: source.key.clone(),
                host: copy.host,
                driver: "bind".to_owned(),
            }
        }));
    }
    rows.sort_by(|one, other| (&one.name, &one.host).cmp(&(&other.name, &other.host)));
    rows
}

/// Returns the hosts of a pool, in the pool's order.
///
/// `replicas` contains the number of running replicas by host name. Shows all labels of the cluster
/// node, or the labels from the Compose file for a host outside the cluster.
pub fn hosts(
    hosts: &[Host],
    nodes: &[ObservedNode],
    quorum: &Quorum,
    replicas: &BTreeMap<String, u64>,
) -> Vec<HostStatus> {
    let row = |host: &Host| {
        let node = ObservedNode::of_host(nodes, &host.name);
        let answer = quorum.answers.get(&host.name);
        let replicas = replicas.get(&host.name).filter(|_| host.running).copied().unwrap_or(0);
        HostStatus {
            name: host.name.clone(),
            group: host.group.clone(),
            provider: host.provider.as_str().to_owned(),
            address: host.login.address.clone(),
            role: host_role(node, answer).to_owned(),
            state: host_state(host, node, answer, replicas).to_owned(),
            engine_version: node.map(|node| node.engine_version.clone()).unwrap_or_default(),
            labels: node
                .map_or(&host.labels, |node| &node.labels)
                .iter()
                .filter(|(key, _)| !key.starts_with(labels::OWN))
                .map(|(key, value)| format!("{key}={value}"))
                .collect(),
            replicas,
        }
    };
    hosts.iter().map(row).collect()
}

/// Returns the role that the cluster reports. Without a leader, uses the engine's own answer.
fn host_role(node: Option<&ObservedNode>, answer: Option<&QuorumAnswer>) -> &'static str {
    match (node, answer) {
        (Some(node), _) if node.leader => "manager (leader)",
        (Some(node), _) if node.manager => "manager",
        (Some(_), _) | (None, Some(QuorumAnswer::Worker)) => "worker",
        (None, Some(answer)) if answer.manages() => "manager",
        (None, _) => "",
    }
}

fn host_state(host: &Host, node: Option<&ObservedNode>, answer: Option<&QuorumAnswer>, replicas: u64) -> &'static str {
    match (node, answer) {
        _ if !host.running => "stopped",
        (_, Some(QuorumAnswer::Locked)) => "locked",
        (_, Some(QuorumAnswer::CertificateExpired)) => "certificate expired",
        // A new leader has not heard from all hosts yet.
        (Some(node), Some(answer)) if !node.ready && answer.is_member() => "reconnecting",
        (Some(node), _) if !node.ready => "down",
        (_, Some(answer)) if answer.is_tls_failure() => "TLS fails",
        (Some(_), Some(QuorumAnswer::Silent(_))) => "no answer",
        (Some(node), _) if !node.active && replicas > 0 => "draining",
        (Some(node), _) if !node.active => "drained",
        (Some(_), _) => "ready",
        (None, Some(QuorumAnswer::Degraded(_))) => "error",
        (None, Some(QuorumAnswer::Silent(_))) => "no answer",
        (
            None,
            Some(QuorumAnswer::NoLeader | QuorumAnswer::Preparing | QuorumAnswer::Undecided | QuorumAnswer::Worker),
        ) => "no leader",
        (None, Some(QuorumAnswer::Nodes(_) | QuorumAnswer::Outside | QuorumAnswer::NoEngine) | None) => "not joined",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn host(name: &str, running: bool) -> Host {
        let login = hoist_hosts::Login {
            jump: None,
            address: "10.0.0.5".to_owned(),
            port: None,
            user: None,
            identity_file: None,
            host_key: hoist_hosts::HostKey::KnownHosts,
        };
        Host {
            name: name.to_owned(),
            group: "lab".to_owned(),
            pool: "dev".to_owned(),
            provider: hoist_hosts::ProviderKind::Local,
            id: name.to_owned(),
            login,
            private_address: None,
            labels: BTreeMap::new(),
            creation_settings: BTreeMap::new(),
            running,
        }
    }

    fn shown(existing: &[Host], nodes: &[ObservedNode], answers: &[(&str, QuorumAnswer)]) -> Vec<(String, String)> {
        let answers = answers.iter().cloned().map(|(name, answer)| (name.to_owned(), answer));
        let quorum = Quorum {
            answers: answers.collect(),
        };
        let rows = hosts(existing, nodes, &quorum, &BTreeMap::new());
        rows.into_iter().map(|row| (row.role, row.state)).collect()
    }

    #[test]
    fn hosts_show_no_leader_instead_of_not_joined() {
        let all = [
            host("lab-1", true),
            host("lab-2", true),
            host("lab-3", false),
            host("lab-4", true),
        ];
        let silent = QuorumAnswer::Silent(String::new());
        let answers = [
            ("lab-1", QuorumAnswer::NoLeader),
            ("lab-2", silent),
            ("lab-4", QuorumAnswer::Worker),
        ];
        let row = |role: &str, state: &str| (role.to_owned(), state.to_owned());
        assert_eq!(
            shown(&all, &[], &answers),
            [
                row("manager", "no leader"),
                row("", "no answer"),
                row("", "stopped"),
                row("worker", "no leader")
            ]
        );
    }

    #[test]
    fn silent_host_is_reported_before_its_node_is_down() {
        let node = ObservedNode {
            name: "lab-1".to_owned(),
            ready: true,
            active: true,
            manager: true,
            ..ObservedNode::default()
        };
        let silent = [("lab-1", QuorumAnswer::Silent(String::new()))];
        let rows = shown(&[host("lab-1", true)], &[node], &silent);
        assert_eq!(rows, [("manager".to_owned(), "no answer".to_owned())]);
    }
}
