//! Collects the services whose replicas may move, and everything else that uses capacity of the
//! hosts.

use std::collections::BTreeMap;

use crate::containers::shared_host;
use crate::data::location::Location;
use crate::data::{self, DataSource, Ties};
use crate::operations::in_service;
use crate::placement::{ClaimedPort, Placer, Reservation, claimed_ports, host_ports};
use crate::resources::anonymous_volumes;
use crate::running_service::node_of;
use hoist_compose::model::{DeployMode, Project, Service};
use hoist_engine::observation::{Cluster, ObservedNode, ObservedService, ObservedTask, TaskState};
use hoist_engine::{Observation, labels};

/// A service whose replicas may move.
#[derive(Debug, Clone)]
pub struct MovableService {
    /// Name in the Compose file.
    pub service: String,
    pub runs_as: RunsAs,
    pub constraints: Vec<String>,
    pub spread: Vec<String>,
    pub most_per_host: Option<u64>,
    pub reserved: Reservation,
    pub ports: Vec<ClaimedPort>,
    /// Current hosts of its replicas, by number.
    pub at: BTreeMap<u64, String>,
}

/// The runtime of a service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RunsAs {
    /// A Swarm service with this id.
    Service(String),
    Containers,
}

/// Returns the project's services whose replicas may move, in the order of the file. If `only` is
/// not empty, returns only those services.
pub fn running(project: &Project, observed: &Observation, cluster: &Cluster, only: &[String]) -> Vec<MovableService> {
    let upgraded = in_service::states(observed);
    let wanted = |service: &&Service| {
        let named = only.is_empty() || only.contains(&service.name);
        // Moving a replica would continue an upgrade that is paused or not confirmed.
        named && !upgraded.contains_key(&service.name)
    };
    let ties = Ties::current(project, observed);
    let is_written = |source: &DataSource| !Location::of(project, source, observed).hosts_with_files().is_empty();
    let moves = |service: &&Service| {
        anonymous_volumes::of_service(observed, &service.name).is_empty()
            && ties.sources(&service.name).is_empty()
            && !data::of_service(project, service).iter().any(is_written)
    };
    let services = project.services.values().filter(wanted).filter(moves);
    let found = services.filter_map(|service| match observed.service(&service.name) {
        Some(found) => of_cluster(service, found, &observed.tasks, cluster),
        None => of_containers(project, service, observed),
    });
    found.filter(|running| !running.at.is_empty()).collect()
}

fn of_cluster(
    service: &Service,
    found: &ObservedService,
    tasks: &[ObservedTask],
    cluster: &Cluster,
) -> Option<MovableService> {
    let replicated = found.spec.mode.as_ref().is_none_or(|mode| mode.replicated.is_some());
    if !replicated || found.labels.contains_key(labels::PINNED_TO) {
        return None;
    }
    let template = found.spec.task_template.clone().unwrap_or_default();
    let placement = template.placement.clone().unwrap_or_default();
    let runs = |task: &&ObservedTask| {
        task.service_id == found.id && task.state == TaskState::Running && task.desired_state == TaskState::Running
    };
    let at = tasks
        .iter()
        .filter(runs)
        .filter_map(|task| Some((task.slot?, host_of(cluster, task)?.to_owned())));
    let descriptors = placement.preferences.unwrap_or_default().into_iter();
    Some(MovableService {
        service: service.name.clone(),
        runs_as: RunsAs::Service(found.id.clone()),
        constraints: placement.constraints.unwrap_or_default(),
        spread: descriptors
            .filter_map(|preference| preference.spread?.spread_descriptor)
            .collect(),
        most_per_host: placement
            .max_replicas
            .and_then(|most| u64::try_from(most).ok())
            .filter(|most| *most > 0),
        reserved: Reservation::of_task(&template),
        ports: host_ports(&found.spec),
        at: at.collect(),
    })
}

fn of_containers(project: &Project, service: &Service, observed: &Observation) -> Option<MovableService> {
    let shared =
        shared_host::partners(service).next().is_some() || shared_host::users(project, service).next().is_some();
    if service.deploy.mode != DeployMode::Replicated
        || shared
        || !service.volumes_from.is_empty()
        || !service.affinity.containers.is_empty()
    {
        return None;
    }
    let own = observed
        .containers
        .iter()
        .filter(|found| found.labels.get(labels::SERVICE) == Some(&service.name));
    let at = own.filter(|found| found.state == "running").filter_map(|found| {
        let number = found.labels.get(labels::CONTAINER_NUMBER)?.parse().ok()?;
        Some((number, found.host.clone()))
    });
    Some(MovableService {
        service: service.name.clone(),
        runs_as: RunsAs::Containers,
        constraints: service.deploy.constraints.clone(),
        spread: service.deploy.spread.clone(),
        most_per_host: service.deploy.max_replicas_per_node,
        reserved: Reservation::of_service(service),
        ports: claimed_ports(service),
        at: at.collect(),
    })
}

/// Returns the cluster's hosts with their load: the Swarm services and tasks of all projects, and
/// the project's containers.
pub fn everything<'a>(
    cluster: &'a Cluster,
    services: &[ObservedService],
    tasks: &[ObservedTask],
    containers: &[MovableService],
) -> Placer<'a> {
    let mut placer = Placer::new(&cluster.nodes);
    let current = tasks
        .iter()
        .filter(|task| task.desired_state <= TaskState::Running && task.state <= TaskState::Running);
    for task in current {
        let Some(host) = host_of(cluster, task) else { continue };
        let service = services.iter().find(|service| service.id == task.service_id);
        let template = service.and_then(|service| service.spec.task_template.as_ref());
        let ports: Vec<ClaimedPort> = task
            .ports
            .iter()
            .map(|port| (port.published, port.protocol.clone()))
            .collect();
        placer.occupy(host, &template.map(Reservation::of_task).unwrap_or_default(), &ports);
    }
    for service in containers
        .iter()
        .filter(|service| service.runs_as == RunsAs::Containers)
    {
        for host in service.at.values() {
            placer.occupy(host, &service.reserved, &service.ports);
        }
    }
    placer
}

fn host_of<'a>(cluster: &'a Cluster, task: &ObservedTask) -> Option<&'a str> {
    node_of(&cluster.nodes, task).map(ObservedNode::host_name)
}
