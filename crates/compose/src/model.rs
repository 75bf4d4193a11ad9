//! Defines the typed project, which is the result of the loader.
//!
//! The types contain no positions in source files; [`Places`] returns these.

mod affinity;
mod attached;
pub mod cinder;
mod deploy;
mod encrypted;
mod environment;
mod file_object;
pub mod glance;
mod hook;
mod hosts;
mod image;
mod ingress;
mod limits;
mod openstack;
pub mod runtime;
mod unattended;
mod volume;
mod watch;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use hoist_base::difference::supplied::SuppliedAttributes;
use indexmap::IndexMap;
use serde_json::Value;

pub use affinity::{Affinity, AffinityRule, AffinityTarget};
pub use attached::{Link, ServiceNetwork, VolumesFrom, VolumesSource};
pub use deploy::{Deploy, DeployMode, EndpointMode, Resources, RestartCondition, RestartPolicy, UpdateConfig};
pub use encrypted::Encrypted;
pub use environment::{Environment, InheritedVariable, PreviewSettings};
pub use file_object::{FileObject, FileReference, FileSource};
pub use hook::{Hook, PreStart};
pub use hosts::{
    DockerApi, DockerInstall, DockerSettings, Firewall, GroupProvider, HostGroup, HostOrder, HostUpdates, ImagePruning,
    LocalHosts, Pool, PoolNetworks, SshHost, nftables_excludes_swarm,
};
pub use image::{Build, NamedContext, PullPolicy};
pub use ingress::{IngressOptions, IngressProtocol, IngressRoute, IngressTls, LoadBalancer, PoolAddress, PoolIngress};
pub use limits::{BlockIo, DeviceRate, DeviceRequest, GenericResource, MemoryUse, Scheduling};
pub use openstack::{
    Bastion, BootVolume, Cidr, CloudInterface, CloudName, CloudNetwork, CloudRouter, FloatingIp, IpVersion, NamedBy,
    NewNetwork, Openstack, ServerGroup, ServerGroupPolicy, ZONE_LABEL,
};
pub use unattended::{Backup, Concurrency, DnsZone, Dump, Job, Notify};
pub use volume::Volume;
pub use watch::{WatchAction, WatchRule};

use super::output::Canonical;
use super::places::Places;

/// A Compose application: loaded, merged and in canonical form.
#[derive(Debug, Clone)]
pub struct Project {
    /// Consists of lower-case letters, digits, dashes and underscores (Compose Specification,
    /// *name*).
    pub name: String,
    /// The directory that relative paths were resolved against.
    pub directory: PathBuf,
    /// The loaded files, in merge order.
    pub files: Vec<PathBuf>,
    /// The active services, in file order. Jobs are services without replicas.
    pub services: IndexMap<String, Service>,
    /// The names of inactive services: none of their profiles is active, or they are not selected.
    pub disabled: Vec<String>,
    /// The mounts of each inactive service. `volumes` may lack those that only such services use.
    pub disabled_mounts: Vec<Vec<Mount>>,
    /// The networks that services use. Includes `default` if a service names no network.
    pub networks: IndexMap<String, Network>,
    /// The named volumes that services use, by their key in the file.
    pub volumes: IndexMap<String, Volume>,
    /// The configs that services use, by their key in the file.
    pub configs: IndexMap<String, FileObject>,
    /// The secrets that services use, by their key in the file.
    pub secrets: IndexMap<String, FileObject>,
    /// The host groups of `x-hosts` by name. If there are none, Hoist uses the engine of the
    /// current Docker context.
    pub hosts: IndexMap<String, HostGroup>,
    /// The settings of `x-pool`, with defaults.
    pub pool: Pool,
    /// The settings of `x-openstack`. The groups in `hosts` already include them.
    pub openstack: Option<Openstack>,
    /// The settings of `x-backup`.
    pub backup: Option<Backup>,
    /// The receivers of alerts. Neither `hosts_part` nor a revision has them.
    pub notify: Notify,
    /// A Compose file with only `name`, `x-hosts`, `x-pool` and `x-openstack` of the project.
    pub hosts_part: String,
    /// The whole project as `hoist config` prints it, which is a valid Compose file.
    pub canonical: Canonical,
    /// Other top-level `x-` keys, as written.
    pub extensions: IndexMap<String, Value>,
    /// The positions of attributes in the source files, for messages.
    pub places: Places,
    /// Its relation to other deployments of the same files.
    pub environment: Environment,
    /// The environment of [`PreviewSettings::data`]. The caller of the loader adds it.
    #[doc(hidden)]
    pub data_source: Option<std::sync::Arc<Project>>,
    /// The commit that the files and the sources come from. The caller of the loader adds it.
    pub commit: Option<hoist_base::git::Commit>,
    /// The absolute paths of the files with secrets. The caller of the loader adds `.env`, and the files of the
    /// other environments.
    pub private_files: BTreeSet<PathBuf>,
    /// The override file that Docker Compose would read, and a pool does not. The caller of the loader adds it.
    pub unread_override: Option<PathBuf>,
    /// The attributes whose values stand in no Compose file.
    pub supplied: SuppliedAttributes,
    /// The values from files of SOPS.
    pub encrypted: Encrypted,
    /// The value of `DOCKER_DEFAULT_PLATFORM`.
    #[doc(hidden)]
    pub default_platform: Option<String>,
}

/// A service in canonical form. Each field has the name of its attribute in the Compose
/// Specification, unless its description names another one.
///
/// `None` means that the file does not set the attribute. Empty lists and mappings mean the same,
/// and `false` is the default of every flag.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Service {
    /// The key under `services`.
    pub name: String,
    /// The separator in generated names. `COMPOSE_COMPATIBILITY` selects it, not the file.
    pub separator: crate::Separator,
    /// Always set if there is neither `build` nor `provider`. For a service with only `build`,
    /// [`Service::image_name`] returns the name that docker compose uses.
    pub image: Option<String>,
    /// How to build the image. `None`: the image is pulled.
    pub build: Option<Build>,
    /// When to pull the image. `None`: if it is missing.
    pub pull_policy: Option<PullPolicy>,
    /// The operating system and architecture of the image, such as `linux/arm64`. `None`: those of
    /// the engine.
    pub platform: Option<String>,
    /// The arguments of the entrypoint. `None`: those of the image; empty: no arguments. The loader
    /// splits a command line into words.
    pub command: Option<Vec<String>>,
    /// The program to run, with its first arguments. `None`: that of the image; empty: no
    /// entrypoint.
    pub entrypoint: Option<Vec<String>>,
    /// `env_file` and `environment`, merged. `None` is a variable without a value.
    pub environment: IndexMap<String, Option<String>>,
    /// The directory in the container in which the command runs. `None`: that of the image.
    pub working_dir: Option<String>,
    /// The user that runs the command: `USER[:GROUP]`, as names or ids. `None`: that of the image.
    pub user: Option<String>,
    /// Additional groups of the user, as names or ids.
    pub group_add: Vec<String>,
    /// The host name in the container. `None`: the engine derives it from the id of the container.
    pub hostname: Option<String>,
    /// The NIS domain name in the container.
    pub domainname: Option<String>,
    /// A fixed name for the container, which allows only one replica. `None`: the name contains
    /// those of the project and the service.
    pub container_name: Option<String>,
    /// Labels of the containers: `label_file` and `labels`, merged.
    pub labels: IndexMap<String, String>,
    /// Annotations of the containers for the OCI runtime.
    pub annotations: IndexMap<String, String>,
    /// The published ports. The loader expands the short syntax and port ranges.
    pub ports: Vec<Port>,
    /// Ports for other containers only: `PORT[-PORT][/PROTOCOL]`.
    pub expose: Vec<String>,
    /// The attachments by key of [`Project::networks`]. Without `networks` and `network_mode`, the
    /// service is attached to `default`.
    pub networks: IndexMap<String, ServiceNetwork>,
    /// `none`, `host`, `service:NAME`, `container:NAME` or another mode of the engine. `None`: the
    /// service uses `networks`.
    pub network_mode: Option<String>,
    /// The MAC address on the network with the highest priority.
    pub mac_address: Option<String>,
    /// Additional names for services of the project.
    pub links: Vec<Link>,
    /// Additional names for containers outside the project.
    pub external_links: Vec<Link>,
    /// Host names and their addresses, for `/etc/hosts`. The address can be `host-gateway`.
    pub extra_hosts: Vec<(String, String)>,
    /// The addresses of DNS servers. Empty: those of the engine.
    pub dns: Vec<String>,
    /// The domains in which the container looks up short host names.
    pub dns_search: Vec<String>,
    /// Options for `/etc/resolv.conf`, such as `use-vc`.
    pub dns_opt: Vec<String>,
    /// The mounts of `volumes` and `tmpfs`.
    pub mounts: Vec<Mount>,
    /// The targets of the bind mounts and anonymous volumes with `x-shared`: the source is the same
    /// on all hosts, or need not be kept.
    pub shared_mounts: Vec<String>,
    /// The options of those entries of `tmpfs` that a mount cannot express, by target.
    pub tmpfs_options: IndexMap<String, String>,
    /// Services and containers whose volumes the containers also mount.
    pub volumes_from: Vec<VolumesFrom>,
    /// The configs that the containers get as files.
    pub configs: Vec<FileReference>,
    /// The secrets that the containers get as files.
    pub secrets: Vec<FileReference>,
    /// The services that must be ready before this one starts. Includes those that other attributes
    /// imply, such as `links` and `network_mode`. Contains only active services.
    pub depends_on: IndexMap<String, Dependency>,
    /// The health check of the containers. `None`: that of the image.
    pub healthcheck: Option<Healthcheck>,
    /// When the engine restarts a container, unless [`Deploy::restart_policy`] has a condition.
    pub restart: Option<Restart>,
    /// The signal that asks a container to stop, such as `SIGINT`. `None`: that of the image, or
    /// `SIGTERM`.
    pub stop_signal: Option<String>,
    /// The time between the stop signal and `SIGKILL`. `None`: the default of the engine, 10
    /// seconds.
    pub stop_grace_period: Option<Duration>,
    /// Commands to run in a container after it starts, in this order.
    pub post_start: Vec<Hook>,
    /// Containers that run to their end, in order, before the first replica of a new version.
    pub pre_start: Vec<PreStart>,
    /// Commands to run in a container before it stops, in this order.
    pub pre_stop: Vec<Hook>,
    /// `develop.watch`.
    pub watch: Vec<WatchRule>,
    /// Whether an init process forwards signals and reaps processes. `None`: the default of the
    /// engine.
    pub init: Option<bool>,
    /// Whether the root file system of the container is read-only.
    pub read_only: bool,
    /// Whether the command runs in a terminal.
    pub tty: bool,
    /// Whether standard input stays open, even if nothing is attached to it.
    pub stdin_open: bool,
    /// `attach: false`: an attached `up` hides the output of the service.
    pub detached: bool,
    /// Whether the container has access to all devices and capabilities of the host.
    pub privileged: bool,
    /// Linux capabilities in addition to the default ones, such as `NET_ADMIN`.
    pub cap_add: Vec<String>,
    /// Default Linux capabilities that the container does not get.
    pub cap_drop: Vec<String>,
    /// Options for security modules such as AppArmor and seccomp, as `KEY=VALUE` or `KEY:VALUE`.
    pub security_opt: Vec<String>,
    /// Devices of the host, always as `SOURCE:TARGET:PERMISSIONS`.
    pub devices: Vec<String>,
    /// Access rules for devices, in the format of the kernel: `c 1:3 mr`.
    pub device_cgroup_rules: Vec<String>,
    /// Requests for GPUs. `gpus: all` is one request for all of them.
    pub gpus: Vec<DeviceRequest>,
    /// The PID namespace: `host`, `service:NAME` or `container:NAME`. `None`: a private one.
    pub pid: Option<String>,
    /// The IPC namespace: `host`, `private`, `shareable`, `service:NAME` or `container:NAME`.
    /// `None`: the default of the engine.
    pub ipc: Option<String>,
    /// The UTS namespace, which contains the host name. `host` is that of the host; `None`: a
    /// private one.
    pub uts: Option<String>,
    /// The user namespace. `host` is that of the host; `None`: the default of the engine.
    pub userns_mode: Option<String>,
    /// The cgroup namespace: `host` or `private`. `None`: the default of the engine.
    pub cgroup: Option<String>,
    /// The cgroup that contains the cgroup of the container.
    pub cgroup_parent: Option<String>,
    /// The OCI runtime of the container, such as `runc` (`runtime` in the file).
    pub container_runtime: Option<String>,
    /// Options of the storage driver, such as `size`.
    pub storage_opt: IndexMap<String, String>,
    /// `cpuset` and the `cpu_…` attributes.
    pub scheduling: Scheduling,
    /// `memswap_limit`, `mem_swappiness` and `oom_kill_disable`.
    pub memory_use: MemoryUse,
    /// `blkio_config`: weights and rate limits for block devices.
    pub block_io: BlockIo,
    /// The size of `/dev/shm` in bytes. `None`: the default of the engine, 64 MiB.
    pub shm_size: Option<u64>,
    /// Kernel parameters of the container, such as `net.core.somaxconn`.
    pub sysctls: IndexMap<String, String>,
    /// Resource limits of the processes, by name without `RLIMIT_`, such as `nofile`.
    pub ulimits: IndexMap<String, Ulimit>,
    /// The permissions that new files of the processes do not get. `None`: the default of the runtime.
    pub umask: Option<u32>,
    /// Where the engine sends the output of the containers. `None`: the default of the engine.
    pub logging: Option<Logging>,
    /// From -1000 to 1000. The kernel kills processes with higher values first if memory runs out.
    pub oom_score_adj: Option<i64>,
    /// `deploy`, merged with the older attributes for the same settings, such as `scale`, `cpus`
    /// and `mem_limit`.
    pub deploy: Deploy,
    /// The affinity rules in the service's labels.
    pub affinity: Affinity,
    /// The profiles that activate the service. Empty: it is always active.
    pub profiles: Vec<String>,
    /// `x-runtime`: whether the service runs as a Swarm service or as containers.
    pub runtime: Option<RuntimeChoice>,
    /// `x-build.on`: the engine that builds the image.
    pub build_on: Option<String>,
    /// `x-ingress`: the ingress routes.
    pub ingress: Vec<IngressRoute>,
    /// `Some` for an entry of `jobs`.
    pub job: Option<Job>,
    /// Other `x-` keys of the service, as written.
    pub extensions: IndexMap<String, Value>,
}

/// The values of `x-runtime`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RuntimeChoice {
    /// `service`: a Swarm service, which the cluster places and restarts.
    Service,
    /// `container`: containers that Hoist places on hosts.
    Container,
}

impl Service {
    /// Returns `NAME` of `image: glance://NAME`.
    pub fn glance_image(&self) -> Option<&str> {
        self.image.as_ref()?.strip_prefix(glance::SCHEME)
    }

    /// Returns the name of the image on engines: `image`, or `PROJECT-SERVICE` for a service with
    /// only `build`. For an image in Glance, see [`glance::repository`].
    pub fn image_name(&self, project: &str) -> String {
        if let Some(name) = self.glance_image() {
            return glance::repository(name);
        }
        self.image
            .clone()
            .unwrap_or_else(|| format!("{project}{}{}", self.separator, self.name))
    }

    /// Returns the number of replicas: `deploy.replicas`, which includes `scale`, or 1.
    pub fn replicas(&self) -> u64 {
        self.deploy.replicas.unwrap_or(1)
    }
}

/// A single published port. The loader expands port ranges.
#[derive(Debug, Clone, PartialEq)]
pub struct Port {
    /// The port in the container.
    pub target: u16,
    /// `None`: the engine chooses a port.
    pub published: Option<u16>,
    /// The end of the range that begins with `published`. Each replica gets one port of it.
    pub last_published: Option<u16>,
    /// The host address to bind to. `None`: all addresses.
    pub host_ip: Option<String>,
    /// TCP if the file sets none.
    pub protocol: Protocol,
    /// `None`: the file sets no mode. Hoist then uses `ingress` if the routing mesh is available.
    pub mode: Option<PortMode>,
    /// A description for readers of the file. It has no effect.
    pub name: Option<String>,
}

/// The transport protocol of a published port.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Protocol {
    /// `tcp`.
    Tcp,
    /// `udp`.
    Udp,
    /// `sctp`.
    Sctp,
}

impl Protocol {
    /// Returns the name in Compose files and in the Engine API, such as `tcp`.
    pub fn as_str(self) -> &'static str {
        match self {
            Protocol::Tcp => "tcp",
            Protocol::Udp => "udp",
            Protocol::Sctp => "sctp",
        }
    }
}

/// The hosts of a cluster on which a port is published.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PortMode {
    /// All hosts: the routing mesh of Swarm forwards connections to a replica.
    Ingress,
    /// Only the hosts on which a replica runs.
    Host,
}

/// A mount in long form (Compose Specification, *volumes* and *tmpfs*).
#[derive(Debug, Clone, PartialEq)]
pub struct Mount {
    /// The source of the files, with its options.
    pub kind: MountKind,
    /// The path in the container.
    pub target: String,
    /// Whether the container cannot write to the mount.
    pub read_only: bool,
}

/// The types of mounts (`type`), with the options of each.
#[derive(Debug, Clone, PartialEq)]
pub enum MountKind {
    /// A named volume, which is a key of [`Project::volumes`]. `None`: an anonymous volume.
    Volume {
        /// A key of [`Project::volumes`].
        volume: Option<String>,
        /// `nocopy`: whether a new volume stays empty. Otherwise it gets the files of the image at
        /// the target.
        no_copy: bool,
        /// The path in the volume to mount. `None`: the whole volume.
        subpath: Option<String>,
    },
    /// A file or directory of the host.
    Bind {
        /// An absolute path.
        source: String,
        /// Whether a missing source is created as a directory. Otherwise it is an error.
        create_host_path: bool,
        /// The mount propagation, such as `rslave`. `None`: the default of the engine, `rprivate`.
        propagation: Option<String>,
        /// `None`: the default, which [`Recursive`] describes.
        recursive: Option<Recursive>,
    },
    /// A file system in memory.
    Tmpfs {
        /// The maximum size in bytes. `None`: the default of the engine.
        size: Option<u64>,
        /// The file mode of the directory, such as `0o1777`. `None`: the default of the engine.
        mode: Option<u32>,
    },
}

/// How a bind mount treats the mounts below its source, if the file changes the default. By default
/// they are included. In a read-only mount they are read-only if the kernel supports it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Recursive {
    /// They are not included.
    Disabled,
    /// They stay writable, even in a read-only mount.
    Writable,
    /// They are read-only. The container does not start if the kernel does not support it.
    Readonly,
}

/// An entry of `depends_on`.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Dependency {
    /// The state that the dependency must reach first.
    pub condition: DependencyCondition,
    /// Whether the service restarts after an update of the dependency.
    pub restart: bool,
    /// Whether the service cannot start without the dependency. The default is `true`.
    pub required: bool,
}

/// The states that a service can wait for (`condition` of `depends_on`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DependencyCondition {
    /// `service_started`: the containers run. This is the default.
    Started,
    /// `service_healthy`: the health checks of the containers succeed.
    Healthy,
    /// `service_completed_successfully`: the containers have exited with status 0.
    CompletedSuccessfully,
}

/// The health check of a container (Compose Specification, *healthcheck*). `None`: the value of the
/// image, or else the default of the engine.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Healthcheck {
    /// `["CMD", …]`, `["CMD-SHELL", text]` or `["NONE"]`; empty: the test of the image.
    pub test: Vec<String>,
    /// The time between two checks.
    pub interval: Option<Duration>,
    /// The time after which a check has failed.
    pub timeout: Option<Duration>,
    /// The time after the start during which failures do not count.
    pub start_period: Option<Duration>,
    /// The time between two checks during `start_period`.
    pub start_interval: Option<Duration>,
    /// The number of consecutive failures that make a container unhealthy.
    pub retries: Option<u64>,
    /// Whether there are no checks, not even those of the image: `disable: true` or `test: NONE`.
    pub disable: bool,
}

/// The restart policy of a container (Compose Specification, *restart*).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Restart {
    /// `no`.
    No,
    /// `always`: also after the engine restarts.
    Always,
    /// `unless-stopped`: like [`Restart::Always`], except for containers that were stopped by a
    /// command.
    UnlessStopped,
    /// `on-failure[:ATTEMPTS]`: if the exit status is not 0.
    OnFailure {
        /// The maximum number of restarts. `None`: unlimited.
        attempts: Option<u64>,
    },
}

/// An entry of `ulimits`, in the unit of the limit; -1 means unlimited. A single number sets both
/// fields.
#[derive(Debug, Clone, PartialEq)]
pub struct Ulimit {
    /// The limit that the kernel enforces. A process can raise it up to `hard`.
    pub soft: i64,
    /// The maximum of `soft`.
    pub hard: i64,
}

/// The destination of the output of containers (Compose Specification, *logging*).
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Logging {
    /// A logging driver of the engine, such as `json-file`. `None`: the default of the engine.
    pub driver: Option<String>,
    /// The settings of the driver, such as `max-size`.
    pub options: IndexMap<String, String>,
}

/// A top-level network (Compose Specification, *networks*).
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Network {
    /// The name in the engine: `name`, or else `PROJECT_KEY`; for an external network, the key.
    pub name: String,
    /// Whether the network exists independently of the project. It is then neither created nor
    /// deleted with it.
    pub external: bool,
    /// The network driver, such as `bridge` or `overlay`. `None`: the default of the engine.
    pub driver: Option<String>,
    /// The options of the driver.
    pub driver_opts: IndexMap<String, String>,
    /// Whether containers cannot reach addresses outside the network.
    pub internal: bool,
    /// Whether containers can join an overlay network. Otherwise only Swarm services can.
    pub attachable: bool,
    /// `None`: the default of the engine, which is `true`.
    pub enable_ipv4: Option<bool>,
    /// Whether containers get IPv6 addresses.
    pub enable_ipv6: bool,
    /// Labels of the network.
    pub labels: IndexMap<String, String>,
    /// `ipam.driver`: the driver that assigns addresses. `None`: the default of the engine.
    pub ipam_driver: Option<String>,
    /// `ipam.config`: the address ranges. Empty: the engine selects one.
    pub ipam: Vec<IpamPool>,
}

/// An address range of a network (`ipam.config`). `None`: the engine selects the value.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct IpamPool {
    /// The whole range, such as `172.28.0.0/16`.
    pub subnet: Option<String>,
    /// The address of the gateway.
    pub gateway: Option<String>,
    /// The part of the subnet from which containers get addresses, such as `172.28.5.0/24`.
    pub ip_range: Option<String>,
    /// Names and addresses that the engine assigns to no container.
    pub aux_addresses: IndexMap<String, String>,
}
