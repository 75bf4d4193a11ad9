//! Builds the rows of `ps` from an observation. `port` and `monitor` use them too.

use std::collections::BTreeMap;
use std::net::IpAddr;

use crate::wait::published::reached_at;
use hoist_compose::Project;
use hoist_engine::listing::ListedPort;
use hoist_engine::logs::replica_name;
use hoist_engine::observation::{Health, ObservedContainer, ObservedService, ObservedTask, TaskState};
use hoist_engine::{Observation, health, labels};
use hoist_hosts::Host;
use hoist_plan::ingress;
use hoist_plan::operations::in_service;
use hoist_plan::resources::images::{self, short_id};
use hoist_plan::swarm::replicas;

/// The address of ingress routes, which answer on every host.
const EVERY_HOST: &str = "*";

/// Ports of the routing mesh, by service id.
pub type MeshPorts = BTreeMap<String, Vec<ListedPort>>;

/// One replica of a service.
#[derive(Debug, Clone, Default)]
pub struct ReplicaStatus {
    /// `web.1` for a Swarm service, otherwise the name of the container.
    pub name: String,
    pub service: String,
    pub number: Option<u64>,
    /// The task state from the cluster, used if the task has no container or its host does not
    /// answer. The state is `unknown` if the host is down.
    pub container: ObservedContainer,
    /// Whether the replica runs or should run. `ps` lists the others only on request.
    pub is_current: bool,
    pub exit_code: i64,
    /// The address at which clients reach the host; empty without a pool.
    pub address: String,
    /// The reason why it does not run, if the engine reports one.
    pub message: Option<String>,
    /// The state of an unconfirmed upgrade of the service.
    pub upgrade: Option<&'static str>,
}

impl ReplicaStatus {
    /// Returns whether it runs, and is healthy if it has a healthcheck.
    pub fn is_ready(&self) -> bool {
        self.is_current
            && self.container.state == "running"
            && matches!(self.container.health, None | Some(Health::Healthy))
    }

    /// Returns whether it belongs to a job, and has done its work.
    pub fn has_completed(&self, project: &Project) -> bool {
        let is_job = |service| replicas::may_complete(project, service);
        self.container.state == "exited"
            && self.container.exit_code() == Some(0)
            && self.message.is_none()
            && project.services.get(&self.service).is_some_and(is_job)
    }

    /// Returns the sorted ports, with the addresses at which clients reach them.
    pub fn ports(&self) -> Vec<ListedPort> {
        let all = &self.container.details.ports;
        let is_published = |port: &ListedPort| {
            let mut same = all
                .iter()
                .filter(|other| other.target == port.target && other.protocol == port.protocol);
            same.any(|other| other.published > 0)
        };
        let mut ports = all.clone();
        ports.retain(|port| port.published > 0 || !is_published(port));
        for port in &mut ports {
            if !self.address.is_empty() && port.address.parse().is_ok_and(|ip: IpAddr| ip.is_unspecified()) {
                port.address.clone_from(&self.address);
            }
        }
        ports.sort();
        ports.dedup();
        ports
    }

    /// Returns where a port of the container is published. An ingress route is the last choice.
    pub fn published(&self, target: u16, protocol: &str) -> Option<ListedPort> {
        let ports = self.ports().into_iter();
        let matching = ports.filter(|port| port.target == target && port.protocol == protocol && port.published > 0);
        let mut port = matching.min_by_key(|port| port.address == EVERY_HOST)?;
        if port.address == EVERY_HOST {
            port.address.clone_from(&self.address);
        }
        Some(port)
    }
}

/// Returns the replicas of a project in any state, sorted by name. `hosts` are those of the pool.
pub fn replicas(observed: &Observation, hosts: &[Host], mesh: &MeshPorts) -> Vec<ReplicaStatus> {
    let mut rows: Vec<ReplicaStatus> = observed.containers.iter().map(container_row).collect();
    for service in &observed.services {
        let mut shared = ingress_routes(service);
        shared.extend(mesh.get(&service.id).into_iter().flatten().cloned());
        let tasks = || observed.tasks.iter().filter(|task| task.service_id == service.id);
        let missing = replicas::missing(service, tasks(), observed.nodes());
        for task in tasks() {
            let mut row = task_row(service, task, observed);
            if row.is_current {
                row.container.details.ports.extend_from_slice(&shared);
            }
            row.is_current |= missing.iter().any(|other| other.id == task.id);
            rows.push(row);
        }
    }
    let states = in_service::states(observed);
    for row in &mut rows {
        row.upgrade = states.get(&row.service).map(|state| state.as_str());
    }
    sorted_with_addresses(rows, hosts)
}

/// Returns the replicas that the engines of the hosts list. Used for a cluster without a leader, in
/// which replicas continue to run. The message of each row names this source.
pub fn replicas_by_engine(containers: &[ObservedContainer], hosts: &[Host]) -> Vec<ReplicaStatus> {
    let rows = containers.iter().map(container_row).map(|mut row| {
        // Only the cluster knows the name of an image that a service runs by its id.
        if row.container.image.starts_with("sha256:") {
            row.container.image = short_id(&row.container.image);
        }
        row.message = Some("reported by its engine: the cluster has no leader".to_owned());
        row
    });
    sorted_with_addresses(rows.collect(), hosts)
}

fn sorted_with_addresses(mut rows: Vec<ReplicaStatus>, hosts: &[Host]) -> Vec<ReplicaStatus> {
    for row in &mut rows {
        row.address = reached_at(hosts, &row.container.host, &row.address).to_owned();
    }
    rows.sort_by(|one, other| one.name.cmp(&other.name));
    rows
}

fn ingress_routes(service: &ObservedService) -> Vec<ListedPort> {
    // Show the rest of the row even if another version of Hoist wrote the label.
    let claims = ingress::claims(std::slice::from_ref(service)).unwrap_or_default();
    let routes = claims
        .into_iter()
        .flat_map(|claim| claim.routes)
        .map(|route| ListedPort {
            target: route.port,
            address: EVERY_HOST.to_owned(),
            published: route.listen,
            protocol: "tcp".to_owned(),
        });
    routes.collect()
}

fn container_row(container: &ObservedContainer) -> ReplicaStatus {
    ReplicaStatus {
        name: replica_name(container),
        service: container.service().to_owned(),
        number: container.number(),
        container: container.clone(),
        is_current: container.is_running() && !container.is_one_off() || container.failed_start().is_some(),
        message: container.failed_start().map(str::to_owned),
        exit_code: container.exit_code().filter(|_| !container.is_running()).unwrap_or(0),
        ..ReplicaStatus::default()
    }
}

fn task_row(service: &ObservedService, task: &ObservedTask, observed: &Observation) -> ReplicaStatus {
    let mut nodes = observed.nodes().iter();
    let node = nodes.find(|node| Some(&node.id) == task.node_id.as_ref());
    let found = observed
        .replicas
        .iter()
        .find(|found| found.labels.get(labels::TASK) == Some(&task.id));
    let mut container = found.cloned().unwrap_or_else(|| assumed_container(task));
    container.host = node.map(|node| node.host_name().to_owned()).unwrap_or_default();
    container.image = images::shown_for(service, task);
    if node.is_some_and(|node| !node.ready) && task.state == TaskState::Running {
        container.state = "unknown".to_owned();
        container.status = "Host is down".to_owned();
        container.health = None;
    }
    let name = service.labels.get(labels::SERVICE).unwrap_or(&service.name);
    let number = service.number_of(task);
    let is_working_job = task.desired_state == TaskState::Complete && task.state <= TaskState::Running;
    ReplicaStatus {
        name: match number {
            Some(number) => format!("{name}.{number}"),
            None => format!("{name}.{}", container.host),
        },
        service: name.clone(),
        number,
        container,
        is_current: task.desired_state <= TaskState::Running || is_working_job,
        exit_code: task.exit_code.unwrap_or(0),
        address: node.map(|node| node.address.clone()).unwrap_or_default(),
        message: health::error_of(service, task, observed.nodes()),
        upgrade: None,
    }
}

/// Describes a task whose container no engine has listed.
fn assumed_container(task: &ObservedTask) -> ObservedContainer {
    let (state, status) = match (task.state, task.exit_code) {
        (TaskState::Running, _) => ("running", "Up".to_owned()),
        (TaskState::Failed | TaskState::Complete, Some(code)) => ("exited", format!("Exited ({code})")),
        (state, _) if state < TaskState::Running => ("created", format!("{state:?}")),
        (state, _) => ("exited", format!("{state:?}")),
    };
    let mut container = ObservedContainer {
        id: task.container_id.clone().unwrap_or_default(),
        labels: task.labels.clone(),
        state: state.to_owned(),
        status,
        // Swarm reports a task as running only once its healthcheck succeeds.
        health: (task.health_checked && task.state == TaskState::Running).then_some(Health::Healthy),
        created: task.since as i64,
        ..ObservedContainer::default()
    };
    container.details.ports.extend(task.ports.iter().map(|port| ListedPort {
        target: port.target,
        address: "0.0.0.0".to_owned(),
        published: port.published,
        protocol: port.protocol.clone(),
    }));
    container
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replicas_listed_by_engines_have_their_cluster_names() {
        let container = |task: &str, host: &str| {
            let labels = [(labels::SERVICE, "web"), (labels::TASK, "x"), (labels::TASK_NAME, task)];
            ObservedContainer {
                host: host.to_owned(),
                labels: labels.map(|(key, value)| (key.to_owned(), value.to_owned())).into(),
                ..ObservedContainer::default()
            }
        };
        let found = [
            container("shop_web.2.x1", "lab-2"),
            container("shop_web.n7.x2", "lab-3"),
        ];
        let rows = replicas_by_engine(&found, &[]);
        let names: Vec<&str> = rows.iter().map(|row| row.name.as_str()).collect();
        assert_eq!(names, ["web.2", "web.lab-3"]);
    }
}
