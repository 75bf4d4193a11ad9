//! Errors that prevent a plan. Each names the service and has a hint.

use super::hazard::Hazard;
use super::ingress::IngressError;
use super::preflight::PreflightError;

/// A reason why the project cannot run on these hosts.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PlanError {
    /// A rule excludes every host.
    #[error("service `{service}` fits no host: {}", with_rules(reasons))]
    NoHost {
        service: String,
        reasons: Vec<(String, String)>,
    },
    /// No host can take the container of `hoist run`.
    #[error("no host can run a container of `{service}`: {}", with_rules(reasons))]
    NoHostToRun {
        service: String,
        reasons: Vec<(String, String)>,
    },
    /// The hosts that fit do not have enough capacity for all replicas.
    #[error("service `{service}`: {} can be placed: {}", match replicas { Some(replicas) => format!("only {placed} of {replicas} replicas"), None => "not all replicas".to_owned() }, with_rules(reasons))]
    HostsFull {
        service: String,
        /// Replicas that fit on a host.
        placed: u64,
        /// `None` for a global service.
        replicas: Option<u64>,
        reasons: Vec<(String, String)>,
    },
    /// A placement constraint has invalid syntax.
    #[error(
        "service `{service}`: invalid placement constraint `{constraint}`: expected `ATTRIBUTE == VALUE` or `ATTRIBUTE != VALUE`"
    )]
    Constraint { service: String, constraint: String },
    /// The service publishes a host port and has more replicas than hosts.
    #[error(
        "service `{service}`: each of its {replicas} replicas publishes host port {port}, but the service fits only {hosts} {}", if *hosts == 1 { "host" } else { "hosts" }
    )]
    TooFewHostsForPort {
        service: String,
        port: u16,
        replicas: u64,
        hosts: usize,
    },
    /// `hoist scale` names a job that already started. With another number of replicas the whole
    /// job would run again.
    #[error(
        "service `{service}` is a job and cannot be scaled: a different number of replicas would run the whole job again"
    )]
    JobScaled { service: String },
    /// A command gives replicas to an entry of `jobs`.
    #[error("`{service}` is a job, and has no replicas")]
    JobWithReplicas { service: String },
    /// The controller can start only what Swarm can run.
    #[error("job `{service}` cannot have a schedule, because it needs containers that Hoist places for `{attribute}`")]
    JobBeyondSwarm { service: String, attribute: String },
    /// `hoist run` with a command or options, whose container the controller cannot see.
    #[error("a scheduled run of job `{service}` could overlap this one")]
    JobScheduled { service: String },
    /// `hoist run` names a job with `manual: false`, or its `dependent`.
    #[error(
        "job `{service}` has `manual: false`, so it runs only on its schedule{}",
        dependent.as_ref().map(|name| format!(", and not before `{name}`")).unwrap_or_default()
    )]
    JobOnlyScheduled { service: String, dependent: Option<String> },
    /// `run` describes the run in progress.
    #[error("job `{service}` is running already: {run}")]
    JobRunning { service: String, run: String },
    /// `hoist scale` or `--scale` names a global service.
    #[error("service `{service}` is global and cannot be scaled: it has one replica on each host")]
    GlobalScaled { service: String },
    /// An overlay network must be encrypted, but hosts cannot do that. `path` is the attribute.
    #[error("overlay networks cannot be encrypted: the kernel of {} has no ESP", hosts.join(", "))]
    NoEsp { hosts: Vec<String>, path: String },
    /// A new network would be encrypted, but the engines disagree on how.
    #[error("overlay networks cannot be encrypted: {conflict}")]
    EngineMix { conflict: String },
    /// The service's volumes are on different hosts.
    #[error("service `{service}`: its volumes are on different hosts: {}", volumes.iter().map(|(volume, host)| format!("`{volume}` on {host}")).collect::<Vec<_>>().join(", "))]
    VolumesApart {
        service: String,
        volumes: Vec<(String, String)>,
    },
    /// The placement constraints exclude the host that has the volume.
    #[error("service `{service}`: its volume `{volume}` is on `{host}`, but the service cannot run there ({rule})")]
    VolumeElsewhere {
        service: String,
        volume: String,
        host: String,
        rule: String,
    },
    /// The host with the service's data cannot provide it.
    #[error("{0}")]
    DataLost(crate::data::LostData),
    /// Containers have written to a path on several hosts, and no record says which one counts.
    #[error("service `{service}`: several hosts have their own data in `{volume}`: {}", hosts.join(", "))]
    DataAmbiguous {
        service: String,
        volume: String,
        hosts: Vec<String>,
    },
    /// Each replica has a volume with its number, and the replicas need several hosts.
    #[error(
        "service `{service}` needs several hosts, but Swarm cannot keep each replica with its own volume `{volume}`"
    )]
    SlotVolumesApart { service: String, volume: String },
    /// A hard affinity requires containers that are on no host yet.
    #[error("service `{service}` has an affinity to {who}, but no matching container is running")]
    AffinityUnmet { service: String, who: String },
    /// An interrupted move left the volume on two hosts.
    #[error("service `{service}`: the move of its volume `{volume}` from `{from}` to `{to}` was interrupted")]
    VolumeMoveInterrupted {
        service: String,
        volume: String,
        from: String,
        to: String,
    },
    /// Services depend on each other in a cycle.
    #[error("circular dependency between services: {}", path.join(" → "))]
    DependencyCycle { path: Vec<String> },
    /// `x-runtime` requests a runtime that cannot run the service.
    #[error("service `{service}`: `x-runtime: service` is not possible: {reason}")]
    RuntimeImpossible { service: String, reason: String },
    /// An external network or volume does not exist.
    #[error("{}", match *kind { "network" => format!("network {name} declared as external, but could not be found"), _ => format!("external {kind} `{name}` does not exist") })]
    ExternalMissing {
        kind: &'static str,
        /// Key in the Compose file.
        key: String,
        name: String,
    },
    /// A network has the name of one in the file, but neither Hoist nor Compose created it for
    /// that.
    #[error("network `{name}` exists, but does not belong to this project")]
    ForeignNetwork { key: String, name: String },
    /// The service shares something with one that has no container, and that the command leaves
    /// out.
    #[error("cannot share {shared} with service {partner}: container missing")]
    PartnerMissing {
        service: String,
        partner: String,
        attribute: &'static str,
        shared: &'static str,
    },
    /// The source of a bind mount does not exist, and `create_host_path` is false.
    #[error("service `{service}`: the bind mount source `{path}` does not exist on {}", hosts.join(", "))]
    PathMissing {
        service: String,
        path: String,
        hosts: Vec<String>,
    },
    /// The change is possible, but would do harm.
    #[error("{0}")]
    Hazard(Box<Hazard>),
    /// The ingress routes are invalid.
    #[error(transparent)]
    Ingress(#[from] IngressError),
    /// An engine or the cluster does not support what the file asks for.
    #[error(transparent)]
    Preflight(Box<PreflightError>),
}

impl From<PreflightError> for PlanError {
    fn from(error: PreflightError) -> Self {
        PlanError::Preflight(Box::new(error))
    }
}

impl From<Hazard> for PlanError {
    fn from(hazard: Hazard) -> Self {
        PlanError::Hazard(Box::new(hazard))
    }
}

impl PlanError {
    /// Returns whether a program or container outside the project uses a published port.
    pub fn is_port_in_use(&self) -> bool {
        use PreflightError::{PortInUse, PortOfOrphan};
        matches!(self, PlanError::Preflight(error) if matches!(**error, PortInUse { .. } | PortOfOrphan { .. }))
    }

    /// Returns whether the replicas of a service need more hosts than they may use.
    pub(crate) fn is_lack_of_hosts_for(&self, name: &str) -> bool {
        matches!(self, PlanError::TooFewHostsForPort { service, .. } | PlanError::HostsFull { service, .. } if service == name)
    }

    /// Returns the attribute path that the error is about. If the file does not contain that
    /// attribute, its nearest parent is meant.
    pub fn path(&self) -> Option<String> {
        let (service, attribute) = match self {
            PlanError::NoHost { service, .. } | PlanError::Constraint { service, .. } => {
                (service, "deploy.placement.constraints")
            }
            PlanError::HostsFull { service, .. } | PlanError::NoHostToRun { service, .. } => (service, "deploy"),
            PlanError::JobScaled { service } | PlanError::GlobalScaled { service } => (service, "deploy.mode"),
            PlanError::JobWithReplicas { service }
            | PlanError::JobBeyondSwarm { service, .. }
            | PlanError::JobScheduled { service }
            | PlanError::JobOnlyScheduled { service, .. }
            | PlanError::JobRunning { service, .. } => (service, "triggers"),
            PlanError::TooFewHostsForPort { service, .. } => (service, "ports"),
            PlanError::VolumesApart { service, .. }
            | PlanError::VolumeElsewhere { service, .. }
            | PlanError::VolumeMoveInterrupted { service, .. }
            | PlanError::DataAmbiguous { service, .. }
            | PlanError::SlotVolumesApart { service, .. }
            | PlanError::PathMissing { service, .. } => (service, "volumes"),
            PlanError::DataLost(lost) => (&lost.service, "volumes"),
            PlanError::AffinityUnmet { service, .. } => (service, "labels"),
            PlanError::RuntimeImpossible { service, .. } => (service, "x-runtime"),
            PlanError::DependencyCycle { path } => (path.first()?, "depends_on"),
            PlanError::PartnerMissing { service, attribute, .. } => (service, *attribute),
            PlanError::ForeignNetwork { key, .. } => return Some(format!("networks.{key}")),
            PlanError::EngineMix { .. } => return Some("x-hosts".to_owned()),
            PlanError::NoEsp { path, .. } => return Some(path.clone()),
            PlanError::ExternalMissing { kind, key, .. } => return Some(format!("{kind}s.{key}")),
            PlanError::Hazard(hazard) => return Some(hazard.path.clone()),
            PlanError::Ingress(error) => (error.service()?, "x-ingress"),
            PlanError::Preflight(error) => return Some(error.path()),
        };
        Some(format!("services.{service}.{attribute}"))
    }

    /// Returns a hint: how to fix the error.
    pub fn hint(&self) -> String {
        match self {
            PlanError::NoHost { .. } => "change `deploy.placement.constraints`, add matching labels to hosts (`labels` in `x-hosts`, or `hoist hosts label`), or activate drained hosts with `hoist hosts activate`".into(),
            PlanError::NoHostToRun { .. } => "choose a host that has the service's volumes, and publish only ports \
                that are free on that host".into(),
            PlanError::HostsFull { .. } => "lower `deploy.replicas` or the reservations, raise `max_replicas_per_node`, or add hosts".into(),
            PlanError::Constraint { .. } => "use a constraint such as `node.labels.tier == web`".into(),
            PlanError::TooFewHostsForPort { .. } => {
                "lower `deploy.replicas`, add hosts to the group, or remove `published` so that each host chooses a port".into()
            }
            PlanError::JobWithReplicas { service } => format!("start it with `hoist run {service}`"),
            PlanError::JobBeyondSwarm { attribute, .. } => format!("remove `{attribute}` or `triggers`"),
            PlanError::JobScheduled { service } => {
                format!("run `hoist stop {service}` before it, and `hoist start {service}` after it")
            }
            PlanError::JobOnlyScheduled { dependent: None, .. } => "remove `manual` from its `triggers`".into(),
            PlanError::JobOnlyScheduled { dependent: Some(name), .. } => {
                format!("remove `manual` from its `triggers`, or run `hoist run --no-deps {name}`")
            }
            PlanError::JobRunning { service, .. } => format!("wait for its end: `hoist logs --follow {service}`"),
            PlanError::JobScaled { service } => {
                format!("run `hoist up --scale {service}=N` or change `deploy.replicas` to run the whole job again with N replicas")
            }
            PlanError::GlobalScaled { .. } => {
                "add or remove hosts, or change `deploy.mode` to `replicated` and run `hoist up`".into()
            }
            PlanError::EngineMix { .. } => crate::engine_releases::one_version(),
            PlanError::NoEsp { .. } => "use a kernel with the module `esp4`, or allow unencrypted traffic: set \
                `x-pool.encrypt: false` and remove `encrypted` from `driver_opts`".into(),
            PlanError::VolumesApart { .. } => "run `hoist volumes move VOLUME HOST` to move all of them to one host".into(),
            PlanError::VolumeElsewhere { volume, .. } => {
                format!("change the constraint, or run `hoist volumes move {volume} HOST` to move the data to a host that meets it")
            }
            PlanError::DataLost(lost) => lost.hint(),
            PlanError::DataAmbiguous { .. } => "choose one with the placement constraint \
                `node.labels.dev.hoist.host == HOST`, or set `x-shared: true` on the mount if any will do".into(),
            PlanError::SlotVolumesApart { .. } => "remove the placeholder from the name: with \
                `max_replicas_per_node: 1`, each replica has the volume of its host".into(),
            PlanError::AffinityUnmet { .. } => {
                "add the other service to `depends_on` and set `x-runtime: container` for it, or start it first".into()
            }
            PlanError::VolumeMoveInterrupted { volume, to, .. } => format!("run `hoist volumes move {volume} {to}` to continue"),
            PlanError::DependencyCycle { .. } => "remove one of the `depends_on` entries".into(),
            PlanError::RuntimeImpossible { .. } => "use `x-runtime: container`, or remove `x-runtime`".into(),
            PlanError::Hazard(hazard) => hazard.hint(),
            PlanError::Ingress(error) => error.hint(),
            PlanError::Preflight(error) => error.hint(),
            PlanError::PathMissing { .. } => {
                "create the path on these hosts, or set `bind.create_host_path: true` to create an empty folder".into()
            }
            PlanError::PartnerMissing { partner, .. } => format!("remove `--no-deps`, or add `{partner}` to the \
                command"),
            PlanError::ForeignNetwork { .. } => "set `external: true` to use it, or choose another `name`".into(),
            PlanError::ExternalMissing { .. } => "create it first, or remove `external: true`".into(),
        }
    }
}

/// Lists hosts, each with the rule that excludes it.
fn with_rules(reasons: &[(String, String)]) -> String {
    let hosts = reasons.iter().map(|(host, rule)| format!("{host} ({rule})"));
    hosts.collect::<Vec<_>>().join(", ")
}
