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
        /// What these engines do instead.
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
    /// Engines do not copy files into a container with a read-only root file system.
    #[error("service `{service}` runs as containers, which cannot get `{attribute}` together with `read_only`")]
    ReadOnlyContainers {
        service: String,
        /// `configs` or `secrets`.
        attribute: &'static str,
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
    /// Networks of a cluster always have IPv4 addresses.
    #[error("network `{key}`: `enable_ipv4: false` is not possible in a cluster")]
    ClusterNeedsIpv4 { key: String },
    /// The cluster drops the attribute.
    #[error("network `{key}`: a cluster ignores `aux_addresses`, and may assign them to replicas")]
    AuxiliaryAddresses { key: String },
    /// The addresses that the cluster assigns replace all others.
    #[error("service `{service}` cannot have `link_local_ips` in `{key}`, which is a network of the cluster")]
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
}

impl PreflightError {
    /// Returns the path of the attribute that the error is about.
    pub fn path(&self) -> String {
        match self {
            PreflightError::EngineTooOld { path, .. } | PreflightError::Placeholder { path, .. } => path.clone(),
            PreflightError::VolumeMissing { key, .. } => format!("volumes.{key}"),
            PreflightError::ObjectForContainers { service, kind, .. } => format!("services.{service}.{kind}s"),
            PreflightError::ReadOnlyContainers { service, .. } => format!("services.{service}.read_only"),
            PreflightError::ServiceName { service, .. } => format!("services.{service}"),
            PreflightError::NetworkName { key, .. } => format!("networks.{key}.name"),
            PreflightError::HostnameTooLong { service, .. } => format!("services.{service}.hostname"),
            PreflightError::NetworkDriver { key, .. } => format!("networks.{key}.driver"),
            PreflightError::AuxiliaryAddresses { key } => format!("networks.{key}.ipam.config"),
            PreflightError::LinkLocalAddresses { service, key } => {
                format!("services.{service}.networks.{key}.link_local_ips")
            }
            PreflightError::ClusterNeedsIpv4 { key } => format!("networks.{key}.enable_ipv4"),
            PreflightError::LocalNetwork { service, key, .. } => format!("services.{service}.networks.{key}"),
            PreflightError::PortPublished { service, index, .. } => format!("services.{service}.ports.{index}"),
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
                format!("install a newer Docker there,{avoid} or remove `{attribute}`")
            }
            PreflightError::VolumeMissing { name, .. } => {
                format!(
                    "create it with `docker volume create {name}` on the host that has its data, or remove `external: true`"
                )
            }
            PreflightError::ObjectForContainers { kind, .. } => {
                format!("define the {kind} with `file` or `environment` instead of `external`")
            }
            PreflightError::ReadOnlyContainers { attribute, .. } => {
                format!("remove `read_only`, or mount the files with `volumes` instead of `{attribute}`")
            }
            PreflightError::ServiceName { .. } => {
                "rename the service, or set `x-runtime: container` to run it as containers".into()
            }
            PreflightError::NetworkName { .. } => "set another `name` for the network".into(),
            PreflightError::HostnameTooLong { .. } => "use a shorter name".into(),
            PreflightError::NetworkDriver { .. } => "remove `driver` to use an overlay network".into(),
            PreflightError::AuxiliaryAddresses { .. } => "remove them, and set an `ip_range` without them".into(),
            PreflightError::LinkLocalAddresses { .. } => "remove them, or use `ipv4_address`".into(),
            PreflightError::ClusterNeedsIpv4 { .. } => "remove `enable_ipv4`".into(),
            PreflightError::LocalNetwork { name, .. } => {
                format!("remove it there with `docker network rm {name}`, or use a network with another `name`")
            }
            PreflightError::Placeholder { .. } => {
                "write the value itself: only Swarm services replace placeholders".into()
            }
            PreflightError::PortPublished { .. } => "publish another port, or remove the other service".into(),
        }
    }
}
