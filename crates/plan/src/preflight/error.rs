//! Errors of the checks before the first change. Each has the path of its attribute and a hint.

/// Something that the engines or the cluster do not support.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PreflightError {
    /// An engine would silently ignore the attribute.
    #[error(
        "service `{service}`: `{attribute}` requires Docker {needs} or later, but {}; older engines {otherwise}",
        hosts.iter().map(|(host, has)| format!("{host} has {has}")).collect::<Vec<_>>().join(", ")
    )]
    EngineTooOld {
        service: String,
        /// The attribute path in the file.
        path: String,
        /// The attribute without the names of the service and its lists: `volume.subpath`.
        attribute: String,
        needs: String,
        /// Hosts that are too old, with their versions.
        hosts: Vec<(String, String)>,
        /// Whether placement constraints can keep the service off these hosts.
        avoidable: bool,
        /// The behaviour of these engines instead.
        otherwise: &'static str,
    },
    /// The engines would create an empty volume instead.
    #[error("external volume `{name}` does not exist on {}", hosts.join(", "))]
    VolumeMissing {
        /// Key in the Compose file.
        key: String,
        name: String,
        hosts: Vec<String>,
    },
    /// Only the cluster can give external configs and secrets to a service.
    #[error("service `{service}` runs as containers, which cannot get the external {kind} `{name}`")]
    ObjectForContainers {
        service: String,
        kind: &'static str,
        name: String,
    },
    /// The name of the service in the cluster is invalid.
    #[error("the cluster does not accept the service name `{name}`: {reason}")]
    ServiceName {
        service: String,
        name: String,
        reason: &'static str,
    },
    /// The name of a network in the cluster is invalid.
    #[error("the cluster does not accept the network name `{name}`: {reason}")]
    NetworkName {
        /// Key in the Compose file.
        key: String,
        name: String,
        reason: &'static str,
    },
    /// The kernel does not accept the host name.
    #[error("service `{service}`: `hostname` has {length} characters, but the limit is 64")]
    HostnameTooLong { service: String, length: usize },
    /// The driver creates networks on one host only.
    #[error("network `{key}`: its driver `{driver}` cannot connect the hosts of a cluster")]
    NetworkDriver { key: String, driver: String },
    /// The replicas would wait for ever.
    #[error("volume `{key}`: no host of service `{service}` has the driver `{driver}`")]
    VolumeDriver {
        service: String,
        key: String,
        driver: String,
    },
    /// Networks of a cluster always have IPv4 addresses.
    #[error("network `{key}`: `enable_ipv4: false` is not possible in a cluster")]
    ClusterNeedsIpv4 { key: String },
    /// The cluster drops the attribute.
    #[error("network `{key}`: a cluster ignores `aux_addresses`, and may assign these addresses to replicas")]
    AuxiliaryAddresses { key: String },
    /// The addresses that the cluster assigns replace all others.
    #[error("service `{service}` cannot have `link_local_ips` in `{key}`, which is a cluster-wide network")]
    LinkLocalAddresses { service: String, key: String },
    /// The network exists, but not where the service needs it.
    #[error("service `{service}` cannot use the network `{name}`, which exists only on {}", hosts.join(", "))]
    LocalNetwork {
        service: String,
        /// Key in the Compose file.
        key: String,
        name: String,
        hosts: Vec<String>,
    },
    /// Only Swarm services replace the placeholder.
    #[error("service `{service}` runs as containers, in which `{placeholder}` has no meaning")]
    Placeholder {
        service: String,
        /// The attribute path in the file.
        path: String,
        placeholder: String,
    },
    /// A service that is no longer in the file publishes the port.
    #[error("service `{service}` cannot publish port {port}: `{orphan}` holds it, and is no longer in the file")]
    PortOfOrphan {
        service: String,
        /// Index in the service's `ports`.
        index: usize,
        port: u16,
        orphan: String,
    },
    /// Another project publishes the port.
    #[error("service `{service}` cannot publish port {port}/{protocol}: service `{by}` of the cluster publishes it")]
    PortPublished {
        service: String,
        /// Index in the service's `ports`.
        index: usize,
        port: u16,
        protocol: &'static str,
        /// Name in the cluster.
        by: String,
    },
    /// The engine binds only the last host port of a replica's port.
    #[doc(hidden)]
    #[error("service `{service}` cannot publish its port {target} on two ports of its host: Swarm keeps only the last")]
    TargetTwice {
        service: String,
        /// Index in the service's `ports`.
        index: usize,
        target: u16,
    },
    /// Ingress routes lead only to Swarm services.
    #[error(
        "service `{service}` cannot have `x-ingress`: it runs as containers, because `{user}` shares its namespaces or volumes"
    )]
    SharedWithIngress { service: String, user: String },
    /// A volume or a constraint keeps two services apart that must run on one host.
    #[error("service `{service}` shares namespaces or volumes with `{partner}`, which has no container on {host}")]
    PartnerElsewhere {
        service: String,
        partner: String,
        host: String,
    },
    /// The operator scales a service with a `container_name`.
    #[error("service `{service}`: `container_name` allows only one replica, not {replicas}")]
    NamedReplicas { service: String, replicas: usize },
    /// Swarm cannot change the address range of a cluster.
    #[error("`x-pool.networks` is {wanted}, but the cluster was created with {has} and cannot change it")]
    RangeChanged { has: String, wanted: String },
    /// Swarm cannot change the size of the subnets that it assigns.
    #[error("`x-pool.networks.size` is {wanted}, but the cluster was created with {has} and cannot change it")]
    SubnetSizeChanged { has: u8, wanted: u8 },
    /// A new network would get no subnet.
    #[error("new networks need {needed} of the /{size} subnets of the cluster's range {range}, which has {free} left")]
    RangeFull {
        range: String,
        size: u8,
        free: usize,
        needed: usize,
    },
    /// Some replicas would get no address in the network of the routing mesh or of ingress routes.
    #[error("network `{name}` needs {needed} addresses ({}), but has only {available}", uses.join(", "))]
    IngressNetworkFull {
        name: String,
        available: usize,
        needed: usize,
        uses: Vec<String>,
    },
    /// The addresses of a new network are in use.
    #[error("network `{key}`: its subnet {subnet} overlaps {other}")]
    SubnetOverlaps {
        key: String,
        path: String,
        subnet: String,
        other: String,
    },
    /// Some replicas would get no address.
    #[error("network `{key}` needs {needed} addresses ({}), but has only {available}", uses.join(", "))]
    SubnetTooSmall {
        key: String,
        available: usize,
        needed: usize,
        uses: Vec<String>,
    },
    /// Programs or containers outside the project listen on the port.
    #[error("service `{service}`: port {port}/{protocol} is already in use by {}", holders.join(", "))]
    PortInUse {
        service: String,
        path: String,
        port: u16,
        protocol: &'static str,
        holders: Vec<String>,
    },
    /// The hosts cannot run the programs of the image.
    #[error("service `{service}`: its image `{image}` is for {}, but {}", platforms.join(", "), hosts.join(", "))]
    Platform {
        service: String,
        image: String,
        platforms: Vec<String>,
        hosts: Vec<String>,
    },
    /// The image does not fit on the disks.
    #[error(
        "service `{service}`: disk space is low for its image `{image}`{}: {}",
        mebibytes.map(|size| format!(" ({size} MiB)")).unwrap_or_default(),
        hosts.join(", ")
    )]
    DiskSpace {
        service: String,
        image: String,
        mebibytes: Option<u64>,
        hosts: Vec<String>,
    },
}

impl PreflightError {
    /// Returns the path of the attribute that the error is about.
    pub fn path(&self) -> String {
        match self {
            PreflightError::EngineTooOld { path, .. }
            | PreflightError::Placeholder { path, .. }
            | PreflightError::SubnetOverlaps { path, .. }
            | PreflightError::PortInUse { path, .. } => path.clone(),
            PreflightError::VolumeMissing { key, .. } => format!("volumes.{key}"),
            PreflightError::ObjectForContainers { service, kind, .. } => format!("services.{service}.{kind}s"),
            PreflightError::ServiceName { service, .. } | PreflightError::PartnerElsewhere { service, .. } => {
                format!("services.{service}")
            }
            PreflightError::NetworkName { key, .. } => format!("networks.{key}.name"),
            PreflightError::HostnameTooLong { service, .. } => format!("services.{service}.hostname"),
            PreflightError::VolumeDriver { key, .. } => format!("volumes.{key}.driver"),
            PreflightError::NetworkDriver { key, .. } => format!("networks.{key}.driver"),
            PreflightError::AuxiliaryAddresses { key } => format!("networks.{key}.ipam.config"),
            PreflightError::LinkLocalAddresses { service, key } => {
                format!("services.{service}.networks.{key}.link_local_ips")
            }
            PreflightError::ClusterNeedsIpv4 { key } => format!("networks.{key}.enable_ipv4"),
            PreflightError::LocalNetwork { service, key, .. } => format!("services.{service}.networks.{key}"),
            PreflightError::PortPublished { service, index, .. }
            | PreflightError::TargetTwice { service, index, .. }
            | PreflightError::PortOfOrphan { service, index, .. } => format!("services.{service}.ports.{index}"),
            PreflightError::SharedWithIngress { service, .. } => format!("services.{service}.x-ingress"),
            PreflightError::NamedReplicas { service, .. } => format!("services.{service}.container_name"),
            PreflightError::RangeChanged { .. }
            | PreflightError::RangeFull { .. }
            | PreflightError::IngressNetworkFull { .. } => "x-pool.networks".into(),
            PreflightError::SubnetSizeChanged { .. } => "x-pool.networks.size".into(),
            PreflightError::SubnetTooSmall { key, .. } => format!("networks.{key}.ipam.config.0.subnet"),
            PreflightError::Platform { service, .. } | PreflightError::DiskSpace { service, .. } => {
                format!("services.{service}.image")
            }
        }
    }

    /// Returns a hint: how to fix the error.
    pub fn hint(&self) -> String {
        match self {
            PreflightError::EngineTooOld {
                attribute, avoidable, ..
            } => {
                let avoid = match avoidable {
                    true => " exclude these hosts with `deploy.placement.constraints`,",
                    false => "",
                };
                format!("upgrade Docker there,{avoid} or remove `{attribute}`")
            }
            PreflightError::VolumeMissing { name, .. } => {
                format!(
                    "create it with `docker volume create {name}` on the host that has its data, or remove `external: true`"
                )
            }
            PreflightError::ObjectForContainers { kind, .. } => {
                format!("define the {kind} with `file` or `environment` instead of `external`")
            }
            PreflightError::ServiceName { .. } => {
                "rename the service, or set `x-runtime: container` to run it as containers".into()
            }
            PreflightError::NetworkName { .. } => "set another `name` for the network".into(),
            PreflightError::HostnameTooLong { .. } => "use a shorter name".into(),
            PreflightError::VolumeDriver { .. } => "install it on the hosts with `docker plugin install`, or remove \
                `driver`; on OpenStack, `driver: cinder` needs no plugin"
                .into(),
            PreflightError::NetworkDriver { .. } => "remove `driver` to use an overlay network".into(),
            PreflightError::AuxiliaryAddresses { .. } => "remove `aux_addresses`, and set an `ip_range` that excludes \
                these addresses"
                .into(),
            PreflightError::LinkLocalAddresses { .. } => "remove `link_local_ips`, or use `ipv4_address`".into(),
            PreflightError::ClusterNeedsIpv4 { .. } => "remove `enable_ipv4`".into(),
            PreflightError::LocalNetwork { name, .. } => {
                format!(
                    "remove the network on that host with `docker network rm {name}`, or use a network with \
                    another `name`"
                )
            }
            PreflightError::Placeholder { .. } => {
                "use a literal value: only Swarm services replace placeholders".into()
            }
            PreflightError::PortOfOrphan { orphan, .. } => {
                format!("run `hoist up --remove-orphans` to remove `{orphan}`, or publish another port")
            }
            PreflightError::PortPublished { .. } => "publish another port, or remove the other service".into(),
            PreflightError::TargetTwice { .. } => "remove one of them, or set `x-runtime: container`; in an \
                override file, `ports: !override` replaces the inherited ones"
                .into(),
            PreflightError::SharedWithIngress { .. } => {
                "publish the service with `ports`, or connect both services with a network or a named volume".into()
            }
            PreflightError::PartnerElsewhere { .. } => {
                "run both services on one host: change their constraints or replicas, or use `hoist volumes \
                 move`"
                    .into()
            }
            PreflightError::NamedReplicas { .. } => "remove `container_name`".into(),
            PreflightError::RangeChanged { has, .. } => {
                format!(
                    "set it to {has} and give individual networks a `subnet` in `ipam.config`, or deploy to a new \
                    pool"
                )
            }
            PreflightError::SubnetSizeChanged { has, .. } => {
                format!(
                    "set it to {has} and give individual networks a `subnet` in `ipam.config`, or deploy to a new pool"
                )
            }
            PreflightError::RangeFull { .. } => {
                "remove unused networks, or give the new ones a `subnet` outside this range in `ipam.config`".into()
            }
            PreflightError::IngressNetworkFull { .. } => {
                "run fewer replicas, or publish their ports with `mode: host`; docs/manual/networks.md has more options"
                    .into()
            }
            PreflightError::SubnetOverlaps { .. } => {
                "choose another `subnet`, or remove `subnet` to have one assigned \
                automatically"
                    .into()
            }
            PreflightError::SubnetTooSmall { .. } => {
                "run fewer replicas, or give the network a larger `subnet` and `ip_range` in `ipam.config`".into()
            }
            PreflightError::PortInUse { .. } => "stop the program that uses the port, or publish another port".into(),
            PreflightError::Platform { .. } => {
                "use an image for the hosts' platform, or exclude these hosts with a constraint such as \
                 `node.platform.arch == x86_64`; `build` makes one unless `platform`, `build.platforms` or \
                 `DOCKER_DEFAULT_PLATFORM` names another"
                    .into()
            }
            PreflightError::DiskSpace { .. } => "free disk space there, for example with `docker image prune`".into(),
        }
    }
}
