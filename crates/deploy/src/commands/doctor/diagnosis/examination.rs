//! Defines [`Examination`]: what the engines and hosts of a pool report to `hoist doctor`.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};

use hoist_engine::labels;
use hoist_engine::observation::{
    ObservedContainer, ObservedNetwork, ObservedNode, ObservedService, ObservedTask, TaskState,
};
use hoist_engine::quorum::QuorumAnswer;

/// The state of a pool at one time.
#[derive(Debug, Clone, Default)]
pub struct Examination {
    /// The project of the Compose file.
    pub project: String,
    /// Unix time on this machine.
    pub now: i64,
    /// Why this machine may not use the pool, and what to do.
    pub refusal: Option<(String, String)>,
    /// Unix time at which the pool's CA expires, if the pool uses TLS.
    pub ca_expires: Option<i64>,
    /// The file of the CA key on this machine, if it is damaged.
    pub damaged_ca_key: Option<std::path::PathBuf>,
    pub hosts: Vec<ExaminedHost>,
    /// The names of the hosts that the file has, and their provider does not.
    pub missing_hosts: Vec<String>,
    /// `None` if no manager has a leader.
    pub cluster: Option<Result<ClusterState, String>>,
    /// The data of the project on hosts that are gone.
    pub lost_data: Vec<hoist_plan::data::LostData>,
    /// How running services lose or damage data.
    pub hazards: Vec<hoist_plan::problem::Problem>,
    /// Why [`Self::lost_data`] is not known.
    pub data_unchecked: Option<String>,
    /// Why the report of the routers is not known.
    pub routes_unchecked: Option<String>,
    /// What the kernels of the hosts cannot do.
    pub kernel_notes: Vec<hoist_plan::problem::Problem>,
    /// What is wrong with the pool's address.
    pub address_problems: Vec<hoist_plan::problem::Problem>,
    /// What is wrong with the DNS records of the project's routes.
    pub record_problems: Vec<hoist_plan::problem::Problem>,
    /// What is wrong with the firewall rules of hosts.
    pub firewall_problems: Vec<hoist_plan::problem::Problem>,
    /// The running containers on overlay networks.
    pub replicas: Vec<Replica>,
    pub probes: Vec<Probe>,
    /// The answer to each of [`Self::probes`].
    pub answers: Vec<Answer>,
}

/// One host of the pool.
#[derive(Debug, Clone)]
pub struct ExaminedHost {
    pub name: String,
    /// Whether the provider reports the machine as running.
    pub running: bool,
    /// What its engine says about the cluster. `None` without a connection.
    pub answer: Option<QuorumAnswer>,
    pub containers: Result<Vec<ObservedContainer>, String>,
    /// What the host reports over SSH.
    pub health: Result<HostHealth, String>,
    /// The test datagrams that have arrived. `None` if the host could not record them.
    pub arrivals: Option<BTreeSet<Arrival>>,
}

/// The output of `provision/doctor/health.sh`, and the host's clock.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct HostHealth {
    pub file_systems: Vec<FileSystem>,
    /// Total and available memory in bytes.
    pub memory: Option<(u64, u64)>,
    /// The host's clock is ahead of this machine's by between these numbers of seconds.
    pub clock: Option<(f64, f64)>,
    /// The state of `docker.service`, such as `active`.
    pub engine_unit: String,
    /// The address that the engine has told its cluster.
    pub address: Option<IpAddr>,
    /// The network interface over which the host reaches the others.
    pub interface: Option<String>,
    /// Unix times at which the certificates of the Docker API and of the node expire.
    pub engine_certificate: Option<i64>,
    pub node_certificate: Option<i64>,
    /// Whether `unattended-upgrades` reboots the host after updates that require it.
    pub reboots_by_itself: bool,
    /// Whether the engine keeps all logs of a container that has no `logging`.
    pub keeps_all_logs: bool,
    /// Why the host cannot send probes.
    pub cannot_probe: Option<String>,
}

/// The capacity of a file system.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct FileSystem {
    pub path: String,
    pub bytes: u64,
    pub free_bytes: u64,
    /// 0 if the file system has no limit.
    pub inodes: u64,
    pub free_inodes: u64,
}

/// A datagram that has passed the firewall of its receiver.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Arrival {
    /// The position in [`Examination::hosts`].
    pub sender: usize,
    pub port: u16,
    /// Bytes of the whole IP packet.
    pub size: u16,
}

/// The objects of all projects, as a manager reports them.
#[derive(Debug, Clone, Default)]
pub struct ClusterState {
    /// The time of the manager.
    pub now: Option<i64>,
    pub acme: hoist_engine::acme::Store,
    pub jobs: Vec<hoist_engine::jobs::JobState>,
    /// The report of a router.
    pub unserved: hoist_engine::routers::Unserved,
    pub nodes: Vec<ObservedNode>,
    pub services: Vec<ObservedService>,
    /// Newest first.
    pub tasks: Vec<ObservedTask>,
    /// The addresses of tasks, by task id and network id.
    pub addresses: BTreeMap<String, BTreeMap<String, Ipv4Addr>>,
    /// The overlay networks.
    pub networks: Vec<ObservedNetwork>,
    /// The labels of the configs that lock projects.
    pub locks: Vec<BTreeMap<String, String>>,
    /// The ids of the containers that `hoist save` has paused.
    pub paused_for_save: BTreeSet<String>,
}

/// A running container on overlay networks.
#[derive(Debug, Clone, Default)]
pub struct Replica {
    pub container: String,
    /// Such as `shop_web.1` or `shop-db-1`.
    pub name: String,
    pub host: String,
    /// The name of its service in the cluster. `None` if the container is not a task.
    pub swarm_service: Option<String>,
    pub labels: BTreeMap<String, String>,
    /// Addresses by network name, without the network of the routing mesh.
    pub addresses: BTreeMap<String, Ipv4Addr>,
    pub has_anonymous_volume: bool,
    /// The path of its network namespace on its host. `None` if it cannot be determined.
    pub namespace: Option<String>,
    /// The container may have its own firewall, so a lost packet is no evidence of a fault.
    pub filters_packets: bool,
}

/// A test that one host runs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Probe {
    pub host: String,
    pub kind: ProbeKind,
}

/// `source` and `target` are positions in [`Examination::replicas`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ProbeKind {
    /// Connects to a TCP port of another host.
    Connect { peer: String, address: IpAddr, port: u16 },
    /// Sends IP packets of these sizes to a UDP port of another host.
    Datagrams {
        peer: String,
        address: IpAddr,
        port: u16,
        sizes: Vec<u16>,
    },
    /// Resolves the name of a replica's service, or of a container that is not a task.
    Resolve {
        source: usize,
        network: String,
        target: usize,
    },
    /// Sends an ICMP echo request. With `full`, it is as large as the network allows.
    Ping {
        source: usize,
        network: String,
        target: usize,
        full: bool,
    },
    /// Sends TCP segments that are as large as the network allows.
    Segments {
        source: usize,
        network: String,
        target: usize,
    },
    /// Reads the table of the host's load balancer for a network.
    Backends { network: String, network_id: String },
    /// Connects to a published port of the host itself.
    Published {
        service: String,
        address: IpAddr,
        port: u16,
        request: Request,
    },
}

/// What a probe sends to a published port.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Request {
    Nothing,
    Http { host: String, path: String },
    Tls { host: String },
}

/// The result of a probe.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Answer {
    Succeeded,
    Addresses {
        found: BTreeSet<Ipv4Addr>,
        truncated: bool,
    },
    Status(u16),
    /// The Unix time at which the presented certificate expires.
    Expires(i64),
    Failed(String),
    NotRun(String),
}

pub(super) fn has_ipvs(examined: &Examination, host: &str) -> bool {
    let label = examined.node(host).and_then(|node| node.labels.get(labels::IPVS));
    label.is_some_and(|value| value == "true")
}

impl Examination {
    pub(super) fn state(&self) -> Option<&ClusterState> {
        self.cluster.as_ref()?.as_ref().ok()
    }

    pub(super) fn nodes(&self) -> &[ObservedNode] {
        self.state().map_or(&[], |state| &state.nodes)
    }

    pub(super) fn node(&self, host: &str) -> Option<&ObservedNode> {
        ObservedNode::of_host(self.nodes(), host)
    }

    pub(super) fn host(&self, name: &str) -> Option<&ExaminedHost> {
        self.hosts.iter().find(|host| host.name == name)
    }

    pub(super) fn results(&self) -> impl Iterator<Item = (&Probe, &Answer)> {
        self.probes.iter().zip(&self.answers)
    }

    /// Returns the address at which the other hosts reach a member whose engine runs.
    pub fn address(&self, host: &ExaminedHost) -> Option<IpAddr> {
        let health = host.health.as_ref().ok();
        let runs = health.map_or(host.containers.is_ok(), |health| health.engine_unit == "active");
        let cannot_listen = matches!(
            host.answer,
            Some(QuorumAnswer::Locked | QuorumAnswer::CertificateExpired | QuorumAnswer::Outside)
        );
        let of_node = || self.node(&host.name)?.address.parse().ok();
        let address = health.and_then(|health| health.address).or_else(of_node);
        address.filter(|_| runs && !cannot_listen)
    }

    /// Returns the containers that run on overlay networks, without those that start or stop. The
    /// addresses of tasks are those that the cluster has assigned, whatever their engines report.
    pub fn running_replicas(&self) -> Vec<Replica> {
        let Some(state) = self.state() else { return Vec::new() };
        let tasks: BTreeMap<&String, &ObservedTask> = state.tasks.iter().map(|task| (&task.id, task)).collect();
        let of_container = |container: &ObservedContainer| {
            let mut replica = Replica {
                container: container.id.clone(),
                name: container.name.clone(),
                host: container.host.clone(),
                labels: container.labels.clone(),
                has_anonymous_volume: !hoist_plan::resources::anonymous_volumes::paths([container]).is_empty(),
                ..Replica::default()
            };
            let task = container.labels.get(labels::TASK);
            if let Some(task) = task {
                let task = tasks.get(task).filter(|task| is_serving(task))?;
                let service = state.services.iter().find(|service| service.id == task.service_id)?;
                let number = task
                    .slot
                    .map_or_else(|| container.host.clone(), |slot| slot.to_string());
                replica.name = format!("{}.{number}", service.name);
                replica.swarm_service = Some(service.name.clone());
            }
            let address = |network: &ObservedNetwork| match task {
                Some(task) => state.addresses.get(task)?.get(&network.id).copied(),
                None => container.networks.get(&network.name)?.parse().ok(),
            };
            let networks = state.networks.iter().filter(|network| !is_of_mesh(network));
            replica.addresses = networks
                .filter_map(|network| Some((network.name.clone(), address(network)?)))
                .collect();
            (!replica.addresses.is_empty()).then_some(replica)
        };
        let ready = (self.hosts.iter()).filter(|host| self.node(&host.name).is_some_and(|node| node.ready));
        let containers = ready.flat_map(|host| host.containers.iter().flatten());
        let running = containers.filter(|container| container.state == "running" && !container.is_one_off());
        let mut replicas: Vec<Replica> = running.filter_map(of_container).collect();
        replicas.sort_by(|one, other| one.name.cmp(&other.name));
        replicas
    }

    /// Returns the addresses on a network that the tasks of these services may still use. A host
    /// that neither its managers nor this machine can reach counts as lost.
    pub(super) fn possible_addresses(
        &self,
        network: &str,
        counts: impl Fn(&ObservedService, &ObservedNetwork) -> bool,
    ) -> BTreeSet<Ipv4Addr> {
        let Some(state) = self.state() else {
            return BTreeSet::new();
        };
        let Some(network) = state.networks.iter().find(|found| found.name == network) else {
            return BTreeSet::new();
        };
        let services = state.services.iter().filter(|service| counts(service, network));
        let services: BTreeSet<&String> = services.map(|service| &service.id).collect();
        let is_alive = |task: &&ObservedTask| {
            let node = state.nodes.iter().find(|node| task.node_id.as_ref() == Some(&node.id));
            let answers = |name| self.host(name).is_some_and(|host| host.containers.is_ok());
            task.state <= TaskState::Running && node.is_some_and(|node| node.ready || answers(node.host_name()))
        };
        let tasks = state.tasks.iter().filter(|task| services.contains(&task.service_id));
        let address = |task: &ObservedTask| state.addresses.get(&task.id)?.get(&network.id).copied();
        tasks.filter(is_alive).filter_map(address).collect()
    }
}

/// Returns whether a task runs and is meant to stay.
pub(super) fn is_serving(task: &ObservedTask) -> bool {
    task.state == TaskState::Running && task.desired_state == TaskState::Running
}

/// Returns whether this is the network of the routing mesh, which has no DNS records.
pub(super) fn is_of_mesh(network: &ObservedNetwork) -> bool {
    network.definition.ingress == Some(true)
}
