//! Builds the model of a pool from what its cluster and its engines report about all projects.

use std::collections::HashMap;

use super::model::{LocalVolume, PoolModel, PoolRules, Recovery, Workload};
use hoist_compose::model::Volume;
use hoist_engine::observation::{
    ObservedContainer, ObservedNode, ObservedService, ObservedTask, ObservedVolume, SetAside, TaskState,
};
use hoist_engine::{labels, models};
use hoist_plan::placement::{self, Reservation};
use hoist_plan::{data, ingress, registry_mirror};

/// The state of all projects on a pool.
#[derive(Debug, Clone, Default)]
pub struct PoolState {
    pub nodes: Vec<ObservedNode>,
    pub services: Vec<ObservedService>,
    pub tasks: Vec<ObservedTask>,
    pub containers: Vec<ObservedContainer>,
    /// Includes the paths with data: see [`data::as_volume`].
    pub volumes: Vec<ObservedVolume>,
    /// Ready hosts whose engines this machine has no connection to.
    pub unasked: Vec<String>,
}

impl PoolModel {
    /// Returns the model of a running pool. Replicas that wait for a host get one if they fit.
    pub fn observed(state: &PoolState, rules: PoolRules) -> PoolModel {
        let mut nodes = state.nodes.clone();
        // Puts `lab-2` before `lab-10`.
        nodes.sort_by_cached_key(|node| {
            let name = node.host_name();
            let stem = name.trim_end_matches(|letter: char| letter.is_ascii_digit());
            (stem.to_owned(), name.len(), name.to_owned())
        });
        let mut pool = PoolModel::new(nodes, rules);
        pool.unasked.clone_from(&state.unasked);
        pool.workloads = swarm_services(state, &pool.nodes);
        let replicas = state.containers.iter().filter(|container| {
            let is_replica = !container.is_task() && !container.is_one_off() && !container.service().is_empty();
            is_replica && container.is_running() && SetAside::read(&container.name).is_none()
        });
        for container in replicas {
            let project = container.labels.get(labels::PROJECT).map_or("", String::as_str);
            let named = container.volumes.iter().filter(|volume| !volume.is_anonymous());
            let mut ports: Vec<_> = (container.ports.iter())
                .map(|port| (port.published, port.protocol.clone()))
                .collect();
            // A container lists each port for IPv4 and for IPv6.
            ports.sort();
            ports.dedup();
            let workload = Workload {
                name: hoist_plan::swarm::service_spec::name(project, container.service()),
                ports,
                volumes: (named
                    .map(|volume| &volume.name)
                    .chain(&container.details.writable_binds))
                .cloned()
                .collect(),
                ..Workload::default()
            };
            pool.add_container(workload, &container.host);
        }
        for volume in state.volumes.iter().filter(|volume| holds_data(volume)) {
            pool.add_volume(&volume.name, &volume.host);
        }
        pool.settle();
        pool
    }

    /// Adds a container to the workload of that name, or else as the first of `workload`.
    pub(super) fn add_container(&mut self, workload: Workload, host: &str) {
        let Some(host) = self.index(host) else { return };
        let is_own = |known: &&mut Workload| known.recovery == Recovery::Container && known.name == workload.name;
        match self.workloads.iter_mut().find(is_own) {
            Some(known) => known.hosts.push(host),
            None => self.workloads.push(Workload {
                recovery: Recovery::Container,
                hosts: vec![host],
                ..workload
            }),
        }
    }

    pub(super) fn add_volume(&mut self, name: &str, host: &str) {
        let name = name.to_owned();
        let volume = self.index(host).map(|host| LocalVolume { name, host });
        let new = volume.filter(|volume| !self.volumes.contains(volume));
        self.volumes.extend(new);
    }
}

fn swarm_services(state: &PoolState, nodes: &[ObservedNode]) -> Vec<Workload> {
    let by_id: HashMap<&str, usize> = (nodes.iter().enumerate())
        .map(|(index, node)| (node.id.as_str(), index))
        .collect();
    let mut tasks: HashMap<&str, Vec<&ObservedTask>> = HashMap::new();
    let is_current =
        |task: &&ObservedTask| task.desired_state <= TaskState::Running && task.state <= TaskState::Running;
    for task in state.tasks.iter().filter(is_current) {
        tasks.entry(&task.service_id).or_default().push(task);
    }
    let workloads = state.services.iter().map(|service| {
        let mut workload = of_spec(&service.spec);
        for task in tasks.remove(service.id.as_str()).unwrap_or_default() {
            // The task of a global service has its node before it fits there.
            let node = task.node_id.as_deref().filter(|_| task.state > TaskState::Pending);
            match node.and_then(|node| by_id.get(node)) {
                Some(host) => workload.hosts.push(*host),
                None if workload.recovery == Recovery::Global => {}
                None => workload.pending += 1,
            }
        }
        workload
    });
    // A job that has completed must not start on further hosts.
    let mut workloads: Vec<Workload> = workloads
        .filter(|workload| !workload.hosts.is_empty() || workload.pending > 0)
        .collect();
    workloads.sort_by(|one, other| one.name.cmp(&other.name));
    workloads
}

/// Returns the workload of a Swarm service, without replicas.
pub(super) fn of_spec(spec: &models::ServiceSpec) -> Workload {
    let template = spec.task_template.clone().unwrap_or_default();
    let reserved = Reservation::of_task(&template);
    let rules = template.placement.unwrap_or_default();
    let mode = spec.mode.clone().unwrap_or_default();
    let condition = template.restart_policy.and_then(|policy| policy.condition);
    let spread = rules.preferences.into_iter().flatten();
    // `up` reports a label that is not valid. The ingress serves no routes for it.
    let routes = ingress::ClaimedRoute::of_spec(spec).into_iter();
    Workload {
        name: spec.name.clone().unwrap_or_default(),
        recovery: if mode.global.is_some() || mode.global_job.is_some() {
            Recovery::Global
        } else if condition == Some(models::TaskSpecRestartPolicyConditionEnum::NONE) {
            Recovery::NotRestarted
        } else {
            Recovery::Rescheduled
        },
        is_system: spec.labels.as_ref().is_some_and(|own| own.contains_key(labels::SYSTEM)),
        can_scale: false,
        constraints: rules.constraints.unwrap_or_default(),
        spread: spread.filter_map(|rule| rule.spread?.spread_descriptor).collect(),
        most_per_host: (rules.max_replicas.and_then(|most| u64::try_from(most).ok())).filter(|most| *most > 0),
        reserved,
        ports: placement::host_ports(spec),
        hosts: Vec::new(),
        pending: 0,
        volumes: data::mounted_by(spec).map(|(name, _)| name.to_owned()).collect(),
        routes: routes
            .map(|route| route.url(route.hosts.first().map_or("*", String::as_str)))
            .collect(),
    }
}

/// Returns whether a volume has data that is lost with its host.
fn holds_data(found: &ObservedVolume) -> bool {
    let volume = Volume {
        driver: Some(found.driver.clone()),
        driver_opts: found.options.clone().into_iter().collect(),
        ..Volume::default()
    };
    has_local_data(&volume)
        && !found.is_anonymous()
        && !registry_mirror::owns(&found.labels)
        && !found.labels.contains_key(labels::SCRATCH)
}

/// Returns whether a volume keeps data on a disk of its host.
pub(super) fn has_local_data(volume: &Volume) -> bool {
    volume.is_local() && volume.driver_opts.get("type").is_none_or(|kind| kind != "tmpfs")
}
