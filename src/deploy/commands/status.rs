//! Builds the rows of `ps`, `hosts ls` and `volumes ls` from an observation. `ui` formats them.

use std::collections::BTreeMap;
use std::net::IpAddr;

use crate::deploy::wait::published::reached_at;
use crate::hosts::Host;
use crate::plan::ingress;
use crate::plan::operations::in_service;
use crate::plan::resources::images::short_id;
use crate::plan::resources::volumes::{is_instance, mounted};
use hoist_compose::Project;
use hoist_engine::observation::{
    ObservedContainer, ObservedNode, ObservedService, ObservedTask, ObservedVolume, PublishedPort, TaskState,
};
use hoist_engine::quorum::Answer;
use hoist_engine::{Observation, Quorum, labels};

/// One replica of a service.
#[derive(Debug, Clone, PartialEq)]
pub struct ReplicaStatus {
    /// `web.1` for a Swarm service, otherwise the name of the container.
    pub name: String,
    pub service: String,
    pub image: String,
    pub host: String,
    /// For example `running`, `starting` or `exited (1)`.
    pub state: String,
    /// `healthy`, `unhealthy` or `starting`. `None` without a healthcheck or if the engine does not
    /// report it.
    pub health: Option<String>,
    /// Age of the container in seconds, or time in this state if its start time is unknown.
    pub for_seconds: u64,
    /// For example `10.0.0.1:8080->80/tcp`.
    pub ports: Vec<String>,
    /// The reason why it does not run, if the engine reports one.
    pub message: Option<String>,
    /// The state of an unconfirmed upgrade of the service.
    pub upgrade: Option<&'static str>,
}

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

/// One named volume of a project on one host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VolumeStatus {
    /// The volume's name on the engine.
    pub name: String,
    /// The key in the Compose file. Empty if the engine does not know it.
    pub volume: String,
    pub host: String,
    pub driver: String,
    /// Services in the Compose file that mount the volume.
    pub services: Vec<String>,
}

/// Returns the volumes of a project, sorted by name and host.
pub fn volumes(project: &Project, observed: &Observation) -> Vec<VolumeStatus> {
    let row = |found: &ObservedVolume| {
        let is_it = |key: &&str| is_instance(project, key, found);
        let mounting = project
            .services
            .values()
            .filter(|service| mounted(service).iter().any(is_it));
        VolumeStatus {
            name: found.name.clone(),
            volume: found.labels.get(labels::VOLUME).cloned().unwrap_or_default(),
            host: found.host.clone(),
            driver: found.driver.clone(),
            services: mounting.map(|service| service.name.clone()).collect(),
        }
    };
    let mut rows: Vec<VolumeStatus> = observed.volumes.iter().map(row).collect();
    rows.sort_by(|one, other| (&one.name, &one.host).cmp(&(&other.name, &other.host)));
    rows
}

/// Start times of containers in seconds since the epoch, by container id.
pub type Started = BTreeMap<String, f64>;

/// Returns the replicas of a project, sorted by service and name. Omits those that have ended,
/// unless `all` is set.
///
/// `hosts` are those of the pool. `started` contains the start times of running containers, because
/// the cluster's own times change with its leader.
pub fn replicas(
    observed: &Observation,
    hosts: &[Host],
    started: &Started,
    all: bool,
    now_seconds: f64,
) -> Vec<ReplicaStatus> {
    let seen = Seen {
        hosts,
        started,
        now: now_seconds,
    };
    let mut rows: Vec<ReplicaStatus> = Vec::new();
    let nodes = observed.cluster.as_ref().map_or(&[][..], |cluster| &cluster.nodes);
    for service in &observed.services {
        let name = service.labels.get(labels::SERVICE).unwrap_or(&service.name);
        let image = service.labels.get(labels::STACK_IMAGE);
        for task in observed.tasks.iter().filter(|task| task.service_id == service.id) {
            let current = task.desired_state <= TaskState::Running;
            if current || all {
                let number = service.number_of(task);
                let mut row = task_row(name, number, image.unwrap_or(&task.image), task, nodes, &seen);
                row.ports.extend(ingress_routes(service));
                rows.push(row);
            }
        }
    }
    for container in &observed.containers {
        if all || container.state != "exited" {
            rows.push(container_row(container, &seen));
        }
    }
    let states = in_service::states(observed);
    for row in &mut rows {
        row.upgrade = states.get(&row.service).map(|state| state.as_str());
    }
    rows.sort_by(|one, other| (&one.service, &one.name).cmp(&(&other.service, &other.name)));
    rows
}

/// Returns the ports of ingress routes, such as `*:443->8000/tcp`. They answer on every host.
fn ingress_routes(service: &ObservedService) -> Vec<String> {
    // Show the rest of the row even if another version of Hoist wrote the label.
    let claims = ingress::claims(std::slice::from_ref(service)).unwrap_or_default();
    let routes = claims.into_iter().flat_map(|claim| claim.routes);
    routes
        .map(|route| format!("*:{}->{}/tcp", route.listen, route.port))
        .collect()
}

/// Data for the rows that is not in the observation.
struct Seen<'a> {
    hosts: &'a [Host],
    started: &'a Started,
    now: f64,
}

impl Seen<'_> {
    /// Returns the seconds since a container started. `otherwise` is the time to use if its start
    /// time is unknown.
    fn age(&self, container: Option<&String>, otherwise: f64) -> u64 {
        let started = container.and_then(|id| self.started.get(id)).copied();
        (self.now - started.unwrap_or(otherwise)).max(0.0) as u64
    }
}

fn task_row(
    service: &str,
    number: Option<u64>,
    image: &str,
    task: &ObservedTask,
    nodes: &[ObservedNode],
    seen: &Seen<'_>,
) -> ReplicaStatus {
    let node = nodes.iter().find(|node| Some(&node.id) == task.node_id.as_ref());
    let host = node.map(|node| node.host_name().to_owned()).unwrap_or_default();
    let name = match number {
        Some(number) => format!("{service}.{number}"),
        None => format!("{service}.{host}"),
    };
    let lost = node.is_some_and(|node| !node.ready) && task.state == TaskState::Running;
    let state = match (lost, task.state, task.exit_code) {
        (true, _, _) => "host is down".to_owned(),
        (_, TaskState::Failed | TaskState::Complete, Some(code)) => format!("exited ({code})"),
        (_, state, _) => format!("{state:?}").to_lowercase(),
    };
    let address = node.map_or("", |node| reached_at(seen.hosts, &host, &node.address));
    let ports = task.ports.iter().map(|port| shown_port(address, port)).collect();
    ReplicaStatus {
        name,
        service: service.to_owned(),
        image: image.to_owned(),
        host,
        state,
        // Swarm reports a task as running only once its healthcheck succeeds.
        health: task.health_checked.then(|| {
            if task.state == TaskState::Running {
                "healthy"
            } else {
                "starting"
            }
            .to_owned()
        }),
        for_seconds: seen.age(task.container_id.as_ref(), task.since),
        ports,
        message: task.error.clone(),
        upgrade: None,
    }
}

fn container_row(container: &ObservedContainer, seen: &Seen<'_>) -> ReplicaStatus {
    ReplicaStatus {
        name: container.name.clone(),
        service: container.labels.get(labels::SERVICE).cloned().unwrap_or_default(),
        image: container.image.clone(),
        host: container.host.clone(),
        state: container.state.clone(),
        health: container.health.map(|health| format!("{health:?}").to_lowercase()),
        for_seconds: seen.age(Some(&container.id), container.created as f64),
        ports: container
            .ports
            .iter()
            .map(|port| {
                let ip = port.host_ip.as_deref().unwrap_or("0.0.0.0");
                let everywhere = ip.parse().is_ok_and(|ip: IpAddr| ip.is_unspecified());
                let address = if everywhere {
                    reached_at(seen.hosts, &container.host, ip)
                } else {
                    ip
                };
                shown_port(address, port)
            })
            .collect(),
        message: None,
        upgrade: None,
    }
}

fn shown_port(address: &str, port: &PublishedPort) -> String {
    format!("{address}:{}->{}/{}", port.published, port.target, port.protocol)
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
fn host_role(node: Option<&ObservedNode>, answer: Option<&Answer>) -> &'static str {
    match (node, answer) {
        (Some(node), _) if node.leader => "manager (leader)",
        (Some(node), _) if node.manager => "manager",
        (Some(_), _) | (None, Some(Answer::Worker)) => "worker",
        (None, Some(answer)) if answer.manages() => "manager",
        (None, _) => "",
    }
}

fn host_state(host: &Host, node: Option<&ObservedNode>, answer: Option<&Answer>, replicas: u64) -> &'static str {
    match (node, answer) {
        _ if !host.running => "stopped",
        (_, Some(Answer::Locked)) => "locked",
        (_, Some(Answer::CertificateExpired)) => "certificate expired",
        // A new leader has not heard from all hosts yet.
        (Some(node), Some(answer)) if !node.ready && answer.is_member() => "reconnecting",
        (Some(node), _) if !node.ready => "down",
        (_, Some(answer)) if answer.is_tls_failure() => "TLS fails",
        (Some(_), Some(Answer::Silent(_))) => "no answer",
        (Some(node), _) if !node.active && replicas > 0 => "draining",
        (Some(node), _) if !node.active => "drained",
        (Some(_), _) => "ready",
        (None, Some(Answer::Troubled(_))) => "error",
        (None, Some(Answer::Silent(_))) => "no answer",
        (None, Some(Answer::NoLeader | Answer::Preparing | Answer::Undecided | Answer::Worker)) => "no leader",
        (None, Some(Answer::Nodes(_) | Answer::Outside | Answer::NoEngine) | None) => "not joined",
    }
}

/// Returns the replicas that the engines of the hosts list. Used for a cluster without a leader, in
/// which replicas continue to run. The message of each row names this source.
pub fn replicas_by_engine(
    containers: &[ObservedContainer],
    hosts: &[Host],
    started: &Started,
    all: bool,
    now_seconds: f64,
) -> Vec<ReplicaStatus> {
    let seen = Seen {
        hosts,
        started,
        now: now_seconds,
    };
    let shown = containers.iter().filter(|found| all || found.state != "exited");
    let mut rows: Vec<ReplicaStatus> = shown
        .map(|container| {
            let mut row = container_row(container, &seen);
            if let Some(task) = container.labels.get(labels::TASK_NAME) {
                // The format is `shop_web.1.TASK`, or `shop_web.NODE.TASK` for a global service.
                let slot = task.rsplit('.').nth(1).filter(|slot| slot.parse::<u64>().is_ok());
                row.name = format!("{}.{}", row.service, slot.unwrap_or(&container.host));
            }
            // Only the cluster knows the name of an image that a service runs by its id.
            if row.image.starts_with("sha256:") {
                row.image = short_id(&row.image);
            }
            row.message = Some("reported by its engine: the cluster has no leader".to_owned());
            row
        })
        .collect();
    rows.sort_by(|one, other| (&one.service, &one.name).cmp(&(&other.service, &other.name)));
    rows
}

#[cfg(test)]
mod tests {
    use super::*;

    fn host(name: &str, running: bool) -> Host {
        let login = crate::hosts::Login {
            address: "10.0.0.5".to_owned(),
            port: None,
            user: None,
            identity_file: None,
            host_key: crate::hosts::HostKey::KnownHosts,
        };
        Host {
            name: name.to_owned(),
            group: "lab".to_owned(),
            pool: "dev".to_owned(),
            provider: crate::hosts::ProviderKind::Local,
            id: name.to_owned(),
            login,
            private_address: None,
            labels: BTreeMap::new(),
            shape: BTreeMap::new(),
            running,
        }
    }

    fn shown(existing: &[Host], nodes: &[ObservedNode], answers: &[(&str, Answer)]) -> Vec<(String, String)> {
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
        let silent = Answer::Silent(String::new());
        let answers = [
            ("lab-1", Answer::NoLeader),
            ("lab-2", silent),
            ("lab-4", Answer::Worker),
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
        let silent = [("lab-1", Answer::Silent(String::new()))];
        let rows = shown(&[host("lab-1", true)], &[node], &silent);
        assert_eq!(rows, [("manager".to_owned(), "no answer".to_owned())]);
    }

    #[test]
    fn replicas_listed_by_engines_have_their_cluster_names() {
        let container = |task: &str, host: &str| {
            let labels = [(labels::SERVICE, "web"), (labels::TASK_NAME, task)];
            ObservedContainer {
                id: task.to_owned(),
                name: task.to_owned(),
                host: host.to_owned(),
                labels: labels.map(|(key, value)| (key.to_owned(), value.to_owned())).into(),
                state: "running".to_owned(),
                status: String::new(),
                health: None,
                image: "web".to_owned(),
                image_id: String::new(),
                created: 10,
                ports: Vec::new(),
                networks: BTreeMap::new(),
                volumes: Vec::new(),
                definition: None,
            }
        };
        let found = [
            container("shop_web.2.x1", "lab-2"),
            container("shop_web.n7.x2", "lab-3"),
        ];
        let rows = replicas_by_engine(&found, &[], &Started::new(), false, 70.0);
        let names: Vec<&str> = rows.iter().map(|row| row.name.as_str()).collect();
        assert_eq!(names, ["web.2", "web.lab-3"]);
        assert_eq!(rows[0].for_seconds, 60);
    }
}
