//! Defines [`Observation`]: the state of one project as its engines report it.
//!
//! [`observe`](mod@super::observe) fetches it. The planner compares it with the Compose files.

mod container;

use std::collections::{BTreeMap, BTreeSet};

pub use self::container::{ContainerDefinition, Health, ObservedContainer, SetAside};
pub use super::bind_source::{ObservedSource, PathContent};
use super::labels;
use crate::api::image_name::ImageName;
use crate::models;
use crate::transport::connection::EngineVersion;

/// The state of one project on all its engines.
#[derive(Debug, Clone, Default)]
pub struct Observation {
    /// The name of the only engine; `None` with a cluster.
    pub engine: Option<String>,
    /// The version of the only engine; `None` with a cluster, whose nodes report their versions.
    pub engine_version: Option<EngineVersion>,
    /// The cluster of the engines; `None` without one.
    pub cluster: Option<Cluster>,
    /// The ranges from which the cluster's networks get their subnets, in CIDR notation.
    pub address_ranges: Vec<String>,
    /// The prefix length of the subnets that the cluster assigns; `None` without a cluster.
    pub subnet_size: Option<u8>,
    /// All other Swarm services of the cluster, which may share networks with the project.
    pub other_services: Vec<ObservedService>,
    /// Swarm services of the project.
    pub services: Vec<ObservedService>,
    /// The Swarm services of the project's [trial replicas](labels::TRIAL).
    pub trials: Vec<ObservedService>,
    /// Tasks of [`Self::services`], newest first, including ended ones.
    pub tasks: Vec<ObservedTask>,
    /// Containers of the project that are not tasks of a Swarm service.
    pub containers: Vec<ObservedContainer>,
    /// Containers of the tasks of [`Self::services`].
    pub replicas: Vec<ObservedContainer>,
    /// Stopped containers that are kept until an upgrade is confirmed. See [`SetAside`].
    pub set_aside: Vec<ObservedContainer>,
    /// All networks of the cluster and of its engines, because the project can use external ones.
    pub networks: Vec<ObservedNetwork>,
    /// All volumes of the engines, because the project can use external ones.
    pub volumes: Vec<ObservedVolume>,
    /// Configs of the project.
    pub configs: Vec<ObservedObject>,
    /// Secrets of the project.
    pub secrets: Vec<ObservedObject>,
    /// Names of the configs that the cluster has, among the external ones of the project.
    pub external_configs: BTreeSet<String>,
    /// Names of the secrets that the cluster has, among the external ones of the project.
    pub external_secrets: BTreeSet<String>,
    /// The project's revisions that are stored in the cluster.
    pub revisions: Vec<ObservedObject>,
    /// The newest of them, with its content.
    pub last_revision: Option<crate::api::objects::VersionedConfig>,
    /// The pool's ingress.
    pub ingress: ObservedIngress,
    /// The jobs and alerts of all projects.
    pub unattended: Unattended,
    /// The services of the pool's registry mirror, each with its tasks.
    pub registry_mirror: Vec<(ObservedService, Vec<ObservedTask>)>,
    /// Available images, by engine name and then by requested name.
    pub images: BTreeMap<String, BTreeMap<ImageName, ObservedImage>>,
    /// The [keepers](crate::keepers) of all projects. Empty if the observation is only displayed.
    pub keepers: Vec<ObservedContainer>,
    /// The images that need a keeper, each with the hosts that should have it and do not.
    pub missing_images: BTreeMap<ImageName, BTreeSet<String>>,
    /// The processors for which this installation has the controller, if the hosts need several builds.
    #[doc(hidden)]
    pub controller_builds: Vec<&'static str>,
    /// The images that this command has pulled already. In a cluster, each value has the current
    /// digest.
    pub pulled: BTreeMap<ImageName, ImageName>,
    /// The exact images that come from another environment, by their name in the Compose file.
    pub promoted: BTreeMap<ImageName, ImageName>,
    /// The exact images that run and stay, because the command must not build their changed sources. By their name
    /// in the Compose file.
    pub kept_builds: BTreeMap<ImageName, ImageName>,
    /// The images whose builder has them, but not from the present sources.
    pub outdated_builds: BTreeSet<ImageName>,
    /// The commit that runs, if that of the project is one of its ancestors.
    pub later_commit: Option<hoist_base::git::Commit>,
    /// The Compose files of the last revision.
    pub deployed_files: Vec<String>,
    /// The attributes whose running values stand in no Compose file.
    pub supplied: hoist_base::difference::supplied::SuppliedAttributes,
    /// The values of the last revision that come from encrypted files.
    pub decrypted: BTreeSet<String>,
    /// The images with `x-build` on a pool, by their name in the Compose file.
    pub builds: BTreeMap<ImageName, ObservedBuild>,
    /// The sources of bind mounts that Hoist copies to hosts, by their path in the project folder.
    pub bind_sources: BTreeMap<std::path::PathBuf, ObservedSource>,
    /// The records of the project's volumes and paths.
    pub data_records: Vec<crate::api::data_records::DataRecord>,
    /// The examined sources of bind mounts, by their path on the hosts and then by host name.
    pub paths: BTreeMap<String, BTreeMap<String, PathContent>>,
    /// Before a first deployment: the other projects of the same folder, with their volumes.
    pub same_folder: BTreeMap<String, BTreeSet<String>>,
    /// Of the image that a service runs after the command, by service name. Only for those that may change.
    pub image_settings: BTreeMap<String, crate::images::ImageSettings>,
    /// The major version of PostgreSQL that has written the data of a service, by service name.
    pub postgres_versions: BTreeMap<String, u32>,
    /// The services that the same Compose files have deployed, and no longer have.
    pub departed: BTreeSet<String>,
    /// Hosts that are excluded because they do not answer and their nodes are not ready, with the
    /// reason.
    pub unreachable: Vec<(String, String)>,
    /// Hosts that are known to answer SSH. If the node of one is down, only its engine has failed.
    pub running_machines: BTreeSet<String>,
}

/// What a project runs on.
#[derive(Debug, Clone, Copy)]
pub enum Target<'a> {
    /// The one engine with this name.
    Engine(&'a str),
    /// The hosts of a pool.
    Cluster(&'a Cluster),
}

impl<'a> Target<'a> {
    /// Returns whether this is [`Target::Cluster`].
    pub fn is_cluster(self) -> bool {
        matches!(self, Target::Cluster(_))
    }

    /// Returns the name of the engine; `None` for a cluster.
    pub fn engine(self) -> Option<&'a str> {
        match self {
            Target::Engine(name) => Some(name),
            Target::Cluster(_) => None,
        }
    }
}

impl Observation {
    /// Returns the Swarm service with this name in the Compose file.
    #[doc(hidden)]
    pub fn service(&self, name: &str) -> Option<&ObservedService> {
        self.services
            .iter()
            .find(|found| found.labels.get(labels::SERVICE).is_some_and(|own| own == name))
    }

    /// Returns what the project runs on.
    pub fn target(&self) -> Target<'_> {
        match &self.cluster {
            Some(cluster) => Target::Cluster(cluster),
            None => Target::Engine(self.engine.as_deref().unwrap_or("local")),
        }
    }

    /// Returns the nodes of the cluster; none without one.
    pub fn nodes(&self) -> &[ObservedNode] {
        self.cluster.as_ref().map_or(&[], |cluster| &cluster.nodes)
    }

    /// Returns [`Self::containers`] without one-off containers, which are not replicas.
    pub fn replica_containers(&self) -> impl Iterator<Item = &ObservedContainer> {
        self.containers.iter().filter(|found| !found.is_one_off())
    }
}

/// The ingress of a cluster, for all projects.
#[derive(Debug, Clone, Default)]
pub struct ObservedIngress {
    /// Services of all projects with ingress routes (`dev.hoist.ingress`).
    pub services: Vec<ObservedService>,
    /// The services of the ingress itself (`dev.hoist.system`).
    pub system: Vec<ObservedService>,
    /// Tasks of [`Self::system`].
    pub tasks: Vec<ObservedTask>,
    /// Secrets of all projects. Routes name their certificates among them.
    pub secrets: Vec<ObservedObject>,
    /// Names of the configs of the ingress that no service uses. An interrupted change leaves them.
    pub unused_configs: Vec<String>,
    /// Ports that other services publish.
    pub published: Vec<ServicePort>,
    /// The controller. [`Self::tasks`] has its tasks too.
    pub controller: Option<ObservedService>,
    /// The certificates of `tls: auto`.
    pub acme: super::acme::Store,
}

/// What a cluster stores about jobs and alerts.
#[derive(Debug, Clone, Default)]
pub struct Unattended {
    /// When it was read, in seconds since 1970.
    pub now: i64,
    /// Those of the scheduled jobs.
    pub states: Vec<super::jobs::JobState>,
    /// The secrets with the label [`labels::NOTIFY`].
    pub receivers: Vec<ObservedObject>,
    /// Empty without receivers.
    pub alerts: super::alerts::Alerts,
    /// Empty if the pool has never had `x-pool.dns`.
    pub dns: super::dns::Dns,
    /// Those of all projects.
    pub previews: Vec<super::previews::Preview>,
}

impl Unattended {
    /// Returns the record of a project that is a preview.
    pub fn preview(&self, project: &str) -> Option<&super::previews::Preview> {
        self.previews.iter().find(|own| own.project == project)
    }
}

/// A port that a Swarm service publishes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServicePort {
    /// The port on the hosts.
    pub published: u16,
    /// `tcp`, `udp` or `sctp`.
    pub protocol: String,
    /// Whether the routing mesh publishes the port on every host. Otherwise only the hosts of
    /// replicas publish it.
    pub on_every_host: bool,
    /// The service's name in the cluster.
    pub service: String,
}

/// The cluster as one of its managers reports it.
#[derive(Debug, Clone, Default)]
pub struct Cluster {
    /// The id that Swarm assigned when the cluster was created.
    pub id: String,
    /// All nodes, including those that are down.
    pub nodes: Vec<ObservedNode>,
}

/// A node of the cluster (Engine API: *Node*).
#[derive(Debug, Clone, Default, PartialEq)]
pub struct ObservedNode {
    /// The id that Swarm assigned. A host that leaves and joins again gets a new one.
    pub id: String,
    /// The machine's host name. Hoist's name for the host is in the label `dev.hoist.host`.
    pub name: String,
    /// The node's own labels, which placement constraints read as `node.labels`.
    pub labels: BTreeMap<String, String>,
    /// Whether `Spec.Role` is `manager`, the desired role.
    pub manager: bool,
    /// Whether the other managers can reach it (`ManagerStatus.Reachability`). `None` if it is not
    /// a member of their Raft group, whatever its desired role is.
    pub reachable: Option<bool>,
    /// Whether the node leads the managers (`ManagerStatus.Leader`).
    pub leader: bool,
    /// Whether the engine answers its manager (`Status.State` is `ready`).
    pub ready: bool,
    /// Whether a new leader still waits to hear from the node (`Status.State` is `unknown`). The
    /// node is then neither ready nor down.
    pub unknown: bool,
    /// Whether `Spec.Availability` is `active`: the node is neither paused nor drained.
    pub active: bool,
    /// The IP address at which the managers see the node (`Status.Addr`).
    pub address: String,
    /// Docker's version, such as `29.1.3`.
    pub engine_version: String,
    /// Such as `linux`.
    pub operating_system: String,
    /// The kernel's name for it, such as `x86_64` or `aarch64`.
    pub architecture: String,
    /// Number of CPUs in units of 10⁻⁹ CPUs.
    pub nano_cpus: i64,
    /// Total memory in bytes.
    pub memory_bytes: i64,
    /// Number of generic resources by kind (`node-generic-resources` of the engine). `None` if the
    /// engine has not reported its resources.
    pub generic_resources: Option<BTreeMap<String, i64>>,
    /// The version that an update of the node must name.
    pub version: u64,
    /// Labels from the engine's own configuration (`labels` in `daemon.json`), which placement
    /// constraints read as `engine.labels`.
    pub engine_labels: BTreeMap<String, String>,
    /// The volume drivers of its engine; empty if it has not reported them.
    pub volume_drivers: Vec<String>,
}

impl ObservedNode {
    /// Returns a label that all nodes of a pool get. A host that is down may have a former value.
    pub fn shared_label<'a>(nodes: &'a [ObservedNode], name: &str) -> Option<&'a String> {
        nodes
            .iter()
            .filter(|node| node.ready || node.unknown)
            .find_map(|node| node.labels.get(name))
    }

    /// Returns the node of a host, by the host's name in Hoist.
    pub fn of_host<'a>(nodes: &'a [ObservedNode], host: &str) -> Option<&'a ObservedNode> {
        let mut own = nodes.iter().filter(|node| node.host_name() == host);
        // A recreated host has two nodes until the old one is removed from the cluster.
        let first = own.next();
        match first {
            Some(node) if !node.ready => own.find(|node| node.ready).or(first),
            _ => first,
        }
    }

    /// Returns Hoist's name for the host, otherwise the machine's host name. A node that never
    /// reported its host name has only an id.
    pub fn host_name(&self) -> &str {
        let own = [self.labels.get(labels::HOST), Some(&self.name)];
        let named = own.into_iter().flatten().find(|name| !name.is_empty());
        named.unwrap_or(&self.id)
    }
}

/// A Swarm service (Engine API: *Service*).
#[derive(Debug, Clone, Default)]
pub struct ObservedService {
    /// The id that Swarm assigned.
    pub id: String,
    /// The name in the cluster, such as `shop_web`. The name in the Compose file is in the label
    /// [`SERVICE`](labels::SERVICE).
    pub name: String,
    /// Labels of the service, not of its containers.
    pub labels: BTreeMap<String, String>,
    /// The version that an update of the service must name.
    pub version: u64,
    /// Desired number of replicas; `None` for a global service.
    pub replicas: Option<u64>,
    /// `UpdateStatus.State`, such as `updating` or `paused`; `None` if the service was never
    /// updated.
    pub update_state: Option<String>,
    /// `UpdateStatus.Message`, such as the reason why an update paused.
    pub update_message: Option<String>,
    /// The complete definition. An update sends it back with changes.
    pub spec: models::ServiceSpec,
}

/// A task of a Swarm service: one run of a replica (Engine API: *Task*).
#[derive(Debug, Clone, Default)]
pub struct ObservedTask {
    /// The id that Swarm assigned.
    pub id: String,
    /// [`ObservedService::id`] of its service.
    pub service_id: String,
    /// [`ObservedNode::id`] of its node; `None` until Swarm has chosen one.
    pub node_id: Option<String>,
    /// The replica's number as Swarm reports it; `None` for a global service.
    /// [`ObservedService::number_of`] returns the number to show.
    pub slot: Option<u64>,
    /// The current state, as the node reported it last.
    pub state: TaskState,
    /// The state that Swarm wants. If it is later than [`TaskState::Running`], Swarm stops the
    /// task.
    pub desired_state: TaskState,
    /// `Status.Err`, otherwise `Status.Message` if it contains more than the state.
    pub message: Option<String>,
    /// `Status.Err`: why the task failed, or cannot be placed.
    pub error: Option<String>,
    /// `None` until the node has created the container.
    pub container_id: Option<String>,
    /// `None` until the container has ended.
    pub exit_code: Option<i64>,
    /// The definition that the task was created from; `None` if the engine does not report it.
    pub spec: Option<Box<models::TaskSpec>>,
    /// `Status.Timestamp` in seconds since the epoch, with fraction.
    pub since: f64,
    /// The image's name in the definition, usually with a digest.
    pub image: String,
    /// Whether the service has a healthcheck. The task then counts as running only when it is
    /// healthy.
    pub health_checked: bool,
    /// Labels of the task and of its container.
    pub labels: BTreeMap<String, String>,
    /// Ports that are published on the task's own host (`mode: host`).
    pub ports: Vec<PublishedPort>,
}

/// Swarm's task states in their order (Engine API: *TaskState*).
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum TaskState {
    /// Created, but without network addresses yet.
    #[default]
    New,
    /// Network addresses are reserved.
    Allocated,
    /// Waiting for a node that satisfies its constraints and has enough resources.
    Pending,
    /// Assigned to a node.
    Assigned,
    /// The node has accepted the task.
    Accepted,
    /// The node pulls the image and creates the container.
    Preparing,
    /// The container can start.
    Ready,
    /// The container starts. With a healthcheck, until it is healthy.
    Starting,
    /// The container runs.
    Running,
    /// The container ended with exit code 0.
    Complete,
    /// Swarm stopped the container.
    Shutdown,
    /// The container ended with another exit code, or could not start.
    Failed,
    /// The node could not prepare the container, for example because it cannot pull the image.
    Rejected,
    /// The service was removed or has fewer replicas now. Swarm deletes the task.
    Remove,
    /// The node has been down for too long.
    Orphaned,
}

/// A port of a container that is published on its host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PublishedPort {
    /// The port in the container.
    pub target: u16,
    /// The port on the host.
    pub published: u16,
    /// `tcp`, `udp` or `sctp`.
    pub protocol: String,
    /// The host's address on which the port is published; `None` for a task, whose port is
    /// published on all addresses.
    pub host_ip: Option<String>,
}

/// A volume that is mounted in a container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MountedVolume {
    /// [`ObservedVolume::name`]
    pub name: String,
    /// The mount path in the container.
    pub target: String,
}

impl MountedVolume {
    /// Returns whether the volume is anonymous: from `volumes: [/data]`, or from a `VOLUME` of the
    /// image.
    pub fn is_anonymous(&self) -> bool {
        is_generated(&self.name)
    }
}

impl ObservedService {
    /// Returns the networks of the service's replicas: ids, or names if the definition contains
    /// names.
    pub fn networks(&self) -> impl Iterator<Item = &str> {
        let template = self.spec.task_template.as_ref();
        let attached = template.and_then(|template| template.networks.as_ref());
        attached
            .into_iter()
            .flatten()
            .filter_map(|network| network.target.as_deref())
    }
}

/// A network of the cluster or of one engine (Engine API: *Network*).
#[derive(Debug, Clone, Default)]
pub struct ObservedNetwork {
    /// The id that the engine or the cluster assigned.
    pub id: String,
    /// The name, which is not always unique on an engine.
    pub name: String,
    /// The name of the network's engine; `None` for a cluster network.
    pub host: Option<String>,
    /// Such as `overlay` or `bridge`.
    pub driver: String,
    /// The labels that the network was created with. They never change.
    pub labels: BTreeMap<String, String>,
    /// The settings of the network, as in a request to create it.
    pub definition: Box<models::NetworkCreateRequest>,
}

/// A volume of one engine (Engine API: *Volume*).
#[derive(Debug, Clone, Default)]
pub struct ObservedVolume {
    /// The name, which is unique on its engine.
    pub name: String,
    /// The name of the volume's engine.
    pub host: String,
    /// `local`, or the name of a plugin.
    pub driver: String,
    /// The labels that the volume was created with. They never change.
    pub labels: BTreeMap<String, String>,
    /// The options of the driver that the volume was created with.
    pub options: BTreeMap<String, String>,
    /// Creation time as the engine reports it. It distinguishes volumes with the same name.
    pub created: String,
}

/// Label of volumes that an engine created without a name. Older engines do not set it.
const ANONYMOUS: &str = "com.docker.volume.anonymous";

impl ObservedVolume {
    /// Returns whether the engine created the volume for a container that did not name it.
    pub fn is_anonymous(&self) -> bool {
        self.labels.contains_key(ANONYMOUS) || is_generated(&self.name)
    }
}

/// Returns whether an engine generated the volume's name: 64 hexadecimal digits.
fn is_generated(name: &str) -> bool {
    name.len() == 64 && name.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// A config or secret of the cluster.
#[derive(Debug, Clone)]
pub struct ObservedObject {
    /// The id that the cluster assigned. Services refer to it.
    pub id: String,
    /// The name, which is unique among the cluster's configs or secrets.
    pub name: String,
    /// The current labels. Unlike the content, they can change.
    pub labels: BTreeMap<String, String>,
}

/// An image of one engine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ObservedImage {
    /// `sha256:…`
    pub id: String,
    /// `name@sha256:…`; `None` if the image did not come from a registry.
    pub digest: Option<String>,
}

/// What the builders of an image have built for the platforms of a pool.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ObservedBuild {
    /// The id of the image, or with several platforms a name that stands for all builds. `None`
    /// while a build is missing.
    pub exact: Option<ImageName>,
    /// The platforms of the builds, and the size of the smallest one.
    pub properties: crate::images::ImageProperties,
}
