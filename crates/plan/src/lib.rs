//! Plans changes: compares a project with an observation and returns the steps as a [`Plan`].
//!
//! Decides how each Compose service runs (Swarm service or containers), on which hosts, and in
//! which order. Does no I/O, so the same input always gives the same plan.

mod affinity;
pub mod backups;
pub mod comparison;
pub mod containers;
pub mod controller;
pub mod data;
pub mod databases;
pub mod dependencies;
pub mod digest;
#[doc(hidden)]
pub mod dns_records;
pub mod engine_releases;
mod engine_types;
pub mod error;
pub mod hazard;
pub mod ingress;
mod intent;
pub mod jobs;
mod one_off;
pub mod operations;
pub mod order;
pub mod placement;
mod plan_builder;
pub mod pre_start;
pub mod preflight;
#[doc(hidden)]
pub mod previews;
pub mod problem;
mod queries;
pub mod registry_mirror;
pub mod replacement;
pub mod resources;
mod running_service;
mod same_code;
pub mod shell;
pub mod standing_notes;
pub mod swarm;

use std::collections::{BTreeMap, BTreeSet};

use hoist_compose::Place;
use hoist_engine::{ImageName, labels, models};
use hoist_hosts::{PortUse, ResourceChange};
use operations::in_service;
use resources::host_paths;
use swarm::{replicas, spec_parts};

pub use comparison::{Consequence, Difference, Reason};
pub use containers::container_spec::{INTERFACE_NAME, hook_command};
pub use containers::secret_folder;
pub use engine_types::compose_labels;
pub use error::PlanError;
pub use intent::{Intent, UpOptions};
pub use one_off::OneOff;
pub use operations::down::{DownPlanOptions, down, left_running};
pub use operations::up::up;
pub use plan_builder::Situation;
#[doc(hidden)]
pub use queries::Turn;
pub use swarm::update_pace::UpdatePace;

/// The ordered steps from the observed state to the desired one.
#[derive(Debug, Clone, Default)]
pub struct Plan {
    pub steps: Vec<Step>,
    /// Services that need no change.
    pub unchanged: Vec<String>,
    /// Running containers that need no change, with their hosts.
    pub running: Vec<(String, String)>,
    /// Host paths that must exist before the first step runs.
    pub host_paths: Vec<host_paths::HostPath>,
    /// Records of volumes and paths that must be stored before the first step runs.
    pub data_records: Vec<hoist_engine::data_records::DataRecord>,
    /// Anonymous volumes that no step copies, and that must outlast their replicas. Each has a name for messages.
    pub set_aside: BTreeMap<hoist_engine::data_records::AnonymousVolume, String>,
    /// The record of a preview, which must be stored before the other records.
    pub preview: Option<hoist_engine::previews::Preview>,
    /// The keys of volumes and paths that start empty. The pipeline gives their backups a new generation.
    pub starting_empty: BTreeSet<String>,
    /// The changes of Cinder volumes, as in [`Action::ChangeCloudVolumes`].
    pub cloud_volumes: Vec<operations::cloud_volumes::VolumeChange>,
    /// The data of services that wait for their host.
    pub waiting: Vec<data::LostData>,
    /// The new requirements of the plan that only the hosts can confirm.
    pub requirements: preflight::requirements::Requirements,
    /// The addresses of the project's networks in a cluster, after the plan.
    pub addresses: Vec<preflight::addresses::AddressUse>,
    /// The subnets of the cluster's address range, after the plan.
    pub range: Option<preflight::addresses::RangeUse>,
    /// The services whose steps start once the trial replica of another one has passed, each with that one.
    pub follows_trial: BTreeSet<(String, String)>,
    /// The messages of those notes that stay true until the file changes.
    pub standing_notes: BTreeSet<String>,
    /// Notes for the operator, such as a reason for a deviation from the Compose file.
    pub notes: Vec<Note>,
    /// The container that `hoist run` creates after the steps.
    pub one_off: Option<Box<ContainerPlan>>,
}

/// One step of a plan.
#[derive(Debug, Clone)]
pub struct Step {
    pub action: Action,
    /// Indices of the steps that must succeed first.
    pub after: Vec<usize>,
    /// Why the step is necessary: `new`, `environment.MODE: a → b`, `not in the file`.
    pub reason: Reason,
}

impl From<ResourceChange> for Step {
    fn from(resource: ResourceChange) -> Step {
        let why = resource.why.clone();
        Step::new(Action::ChangeResource { resource }, why)
    }
}

impl Step {
    /// Returns a step that waits for no other.
    pub fn new(action: Action, reason: impl Into<Reason>) -> Step {
        Step {
            action,
            after: Vec::new(),
            reason: reason.into(),
        }
    }
}

/// A message that is printed once with the plan.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Note {
    pub message: String,
    /// Attribute path in the Compose file that the message is about, if there is one.
    pub path: Option<String>,
    /// Location of that attribute, or of its nearest parent in the file.
    pub place: Option<Place>,
    /// Attributes that differ from the file and stay as they are.
    pub differences: Vec<Difference>,
}

impl Note {
    /// Returns a note that is about no place in the file.
    pub fn of(message: String) -> Note {
        Note {
            message,
            path: None,
            place: None,
            differences: Vec::new(),
        }
    }
}

/// The action of a step.
#[derive(Debug, Clone)]
pub enum Action {
    /// Starts an existing host that is stopped.
    StartHost {
        host: String,
    },
    /// Creates a host. Includes bootstrap and joining the cluster.
    CreateHost {
        host: String,
        group: String,
        provider: &'static str,
    },
    /// Removes a host from the cluster and deletes it.
    RemoveHost {
        host: String,
    },
    /// Bootstraps an existing host: installs and configures Docker and joins the host to the
    /// cluster.
    BootstrapHost {
        host: String,
    },
    /// Replaces a host with a new one of the same name, after the old one is drained.
    ReplaceHost {
        host: String,
        group: String,
        provider: &'static str,
    },
    /// Changes the number of managers of the cluster.
    ChangeManagers {
        to: usize,
    },
    /// Creates, changes or removes a provider resource other than a host.
    ChangeResource {
        resource: ResourceChange,
    },
    /// Signs further certificates for the operators, and gives them to the hosts.
    RenewCertificates,
    /// Moves the replicas off a host, which then gets no new ones.
    DrainHost {
        host: String,
    },
    ActivateHost {
        host: String,
    },
    LabelHost {
        host: String,
        change: hoist_engine::nodes::NodeChange,
    },
    /// Creates the cloud's rules for ports, before a version that publishes them starts.
    OpenPorts {
        ports: PortUse,
        changes: Vec<ResourceChange>,
    },
    /// Removes the rules that nothing needs when the step runs.
    ClosePorts {
        ports: PortUse,
        changes: Vec<ResourceChange>,
    },
    /// Creates, grows and moves Cinder volumes.
    ChangeCloudVolumes {
        changes: Vec<operations::cloud_volumes::VolumeChange>,
    },
    RemoveCloudVolumes {
        changes: Vec<ResourceChange>,
    },
    /// Points the load balancer at the ports and hosts that the pool has when the step runs.
    SettleBalancer {
        applies_file: bool,
        changes: Vec<ResourceChange>,
    },
    /// Gives the names that routes have when the step runs their DNS records.
    SettleRecords {
        /// Also reads the records that were right when they were last read.
        checks_all: bool,
        changes: Vec<ResourceChange>,
    },
    /// Fills new volumes and paths of a preview from the last snapshots of the project `from`.
    RestoreData {
        from: String,
        /// As they are afterwards. Until then, their holders are incomplete.
        records: Vec<hoist_engine::data_records::DataRecord>,
    },
    /// Removes all of a preview, if it has still expired when the step has its lock.
    RemovePreview {
        preview: hoist_engine::previews::Preview,
        /// Otherwise a failure is a warning, because it does not concern the command's own project.
        is_required: bool,
    },
    BuildImage {
        image: ImageName,
        service: String,
    },
    /// Makes an image available on these hosts: pulls it there, or streams it from the operator's
    /// engine.
    ProvideImage {
        image: ImageName,
        /// The service that has the image. If several have it, one that builds it.
        service: String,
        hosts: Vec<String>,
    },
    CreateNetwork {
        network: Box<NetworkPlan>,
    },
    CreateVolume {
        volume: Box<VolumePlan>,
    },
    /// Stops a service, and copies its anonymous volume into a named one.
    CarryOver {
        carry_over: Box<data::carry_over::CarryOver>,
    },
    /// Updates the hosts' copies of a file or folder that services mount.
    CopyFiles {
        /// Relative to the project folder.
        source: std::path::PathBuf,
        hosts: Vec<String>,
        /// None of the hosts has a former version.
        is_new: bool,
    },
    CreateObject {
        object: ObjectPlan,
    },
    /// Changes the labels of a config or secret. Its content never changes.
    RelabelObject {
        object: ObjectPlan,
        id: String,
    },
    /// Runs one `pre_start` hook to its end.
    PreStart {
        hook: Box<pre_start::HookPlan>,
    },
    CreateService {
        service: Box<ServicePlan>,
    },
    UpdateService {
        service: Box<ServicePlan>,
        id: String,
        version: u64,
    },
    /// Waits for a service that is up to date but whose replicas do not all run yet, for example
    /// after an interrupted run.
    AwaitService {
        service: Box<ServicePlan>,
        id: String,
    },
    /// Waits until the containers of the service `name` meet a condition in `depends_on` of
    /// `service`.
    AwaitDependency {
        service: String,
        name: String,
        dependency: hoist_compose::model::Dependency,
    },
    CreateContainer {
        container: Box<ContainerPlan>,
    },
    /// Replaces containers with new ones, at the service's update pace.
    ReplaceContainers {
        service: String,
        pace: UpdatePace,
        /// Keep the replaced containers until the operator confirms the change or rolls it back.
        in_place: bool,
        replacements: Vec<ContainerReplacement>,
    },
    StartContainer {
        service: String,
        host: String,
        name: String,
        id: String,
        must_be: Readiness,
        /// Stop the container first.
        restart: bool,
    },
    /// Gives a container without a restart policy the default one of a pool. It keeps running.
    EnableRestarts {
        service: String,
        host: String,
        name: String,
        id: String,
    },
    RemoveContainer {
        service: String,
        host: String,
        name: String,
        id: String,
        grace: Option<std::time::Duration>,
    },
    /// Stops a container and keeps it until the operator confirms the change or rolls it back.
    SetAsideContainer {
        service: String,
        host: String,
        name: String,
        id: String,
        grace: Option<std::time::Duration>,
    },
    RemoveService {
        service: String,
        name: String,
        id: String,
    },
    /// Creates or updates the services of the pool's registry mirror.
    SettleRegistryMirror {
        upstream: String,
        is_new: bool,
    },
    /// Creates, updates or removes the pool's controller, for the duties that it has when the step runs.
    SettleController {
        controller: controller::ControllerPlan,
    },
    /// Updates the pool's ingress to the routes that services claim when the step runs.
    SettleIngress {
        ingress: ingress::IngressPlan,
    },
    /// Starts and removes the keepers of images, for the services that exist when the step runs.
    KeepImages,
    RemoveNetwork {
        name: String,
        host: Option<String>,
        id: String,
        /// Containers that are disconnected first, by host and id. Later steps replace them.
        disconnect: Vec<(String, String)>,
    },
    RemoveVolume {
        name: String,
        host: String,
    },
    /// Removes an anonymous volume, unless another container uses it.
    RemoveAnonymousVolume {
        /// The container that mounted it and the mount path: `shop-db-1:/data`.
        mount: String,
        name: String,
        host: String,
    },
    RemoveObject {
        kind: ObjectKind,
        name: String,
        id: String,
    },
}

impl Action {
    /// Returns the image that the action builds or provides.
    fn image(&self) -> Option<&ImageName> {
        match self {
            Action::BuildImage { image, .. } | Action::ProvideImage { image, .. } => Some(image),
            _ => None,
        }
    }

    /// Returns the service that the action changes or waits for, by its name in the file.
    pub fn service(&self) -> Option<&str> {
        match self {
            Action::CreateService { service }
            | Action::UpdateService { service, .. }
            | Action::AwaitService { service, .. } => Some(&service.service),
            Action::PreStart { hook } => Some(&hook.service),
            Action::CreateContainer { container } => Some(&container.service),
            Action::ReplaceContainers { service, .. }
            | Action::StartContainer { service, .. }
            | Action::EnableRestarts { service, .. }
            | Action::AwaitDependency { service, .. }
            | Action::RemoveContainer { service, .. }
            | Action::SetAsideContainer { service, .. }
            | Action::RemoveService { service, .. } => Some(service),
            _ => None,
        }
    }

    /// Returns the containers that the action creates.
    pub fn containers(&self) -> Vec<&ContainerPlan> {
        match self {
            Action::CreateContainer { container } => vec![container],
            Action::ReplaceContainers { replacements, .. } => {
                replacements.iter().map(|replacement| &replacement.container).collect()
            }
            _ => Vec::new(),
        }
    }
}

/// A new container that replaces an old one.
#[derive(Debug, Clone)]
pub struct ContainerReplacement {
    pub container: ContainerPlan,
    /// Id of the old container. `old_host` is its host.
    pub old: String,
    pub old_host: String,
    pub reason: Reason,
    /// Give the new container new anonymous volumes instead of those of the old one.
    pub renew_volumes: bool,
    /// How long the old container may take to stop. `None`: its own grace period.
    pub grace: Option<std::time::Duration>,
}

/// A network to create.
#[derive(Debug, Clone)]
pub struct NetworkPlan {
    pub name: String,
    /// The engine to create it on. `None`: a network of the whole cluster.
    pub host: Option<String>,
    pub request: models::NetworkCreateRequest,
    /// The id of the network with this name that an earlier step removes.
    pub replaces: Option<String>,
}

/// A volume to create on one host.
#[derive(Debug, Clone)]
pub struct VolumePlan {
    pub name: String,
    pub host: String,
    pub request: models::VolumeCreateRequest,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ObjectKind {
    Config,
    Secret,
}

/// A Swarm config or secret to create. The plan does not hold its content: `deploy` finds that by
/// the key.
#[derive(Debug, Clone)]
pub struct ObjectPlan {
    pub kind: ObjectKind,
    /// Key in the Compose file.
    pub key: String,
    /// Name in the cluster. Contains the digest of the content.
    pub name: String,
    pub labels: BTreeMap<String, String>,
}

/// A Swarm service to create or update.
#[derive(Debug, Clone)]
pub struct ServicePlan {
    /// Name in the Compose file.
    pub service: String,
    /// Image name from the Compose file. `deploy` puts the exact image into `spec` once it is
    /// available.
    pub image: ImageName,
    /// The exact image, if known: the id of an image built on the operator's engine, or the image
    /// that runs now.
    pub exact_image: Option<ImageName>,
    /// Replace the replicas even if nothing differs.
    pub force: bool,
    pub spec: models::ServiceSpec,
    /// `None` for a global service.
    pub replicas: Option<u64>,
    pub must_be: Readiness,
    /// Options of an upgrade in place. If set, the previous specification is kept until the
    /// operator confirms the change or rolls it back.
    pub in_service: Option<in_service::InService>,
    #[doc(hidden)]
    pub release: swarm::release::Release,
}

impl ServicePlan {
    /// Returns the plan of a service that must run, without an exact image or an upgrade.
    fn new(service: &str, image: &str, spec: models::ServiceSpec, replicas: Option<u64>) -> ServicePlan {
        ServicePlan {
            service: service.to_owned(),
            image: ImageName::parse(image),
            exact_image: None,
            force: false,
            spec,
            replicas,
            must_be: Readiness::Running,
            in_service: None,
            release: Default::default(),
        }
    }

    /// Returns the plan for a specification that already ran, independent of any Compose file. Its
    /// image is exact, so no registry is queried for it.
    pub fn from_previous_spec(service: &str, spec: models::ServiceSpec) -> ServicePlan {
        let image = spec_parts::label(&spec, labels::STACK_IMAGE);
        let image = image.cloned().unwrap_or_default();
        let mode = spec.mode.clone().unwrap_or_default();
        let replicated = mode.replicated.and_then(|replicated| replicated.replicas);
        let completions = mode.replicated_job.and_then(|job| job.total_completions);
        let count = replicated.or(completions).and_then(|count| u64::try_from(count).ok());
        ServicePlan {
            must_be: match replicas::is_job(&spec) {
                true => Readiness::Completed,
                false => Readiness::Running,
            },
            ..ServicePlan::new(service, &image, spec, count)
        }
    }
}

/// A container to create.
#[derive(Debug, Clone)]
pub struct ContainerPlan {
    pub service: String,
    pub number: u64,
    pub host: String,
    pub name: String,
    pub image: ImageName,
    pub platform: Option<String>,
    /// The request to the engine. `service:NAME` in it stands for the first container of that
    /// service on the same host. It appears where namespaces or volumes are shared.
    pub body: models::ContainerCreateBody,
    /// Networks after the first. The container joins them before it starts.
    pub networks: Vec<(String, models::EndpointSettings)>,
    /// Configs and secrets. They are copied into the container before it starts.
    pub files: Vec<(ObjectKind, hoist_compose::model::FileReference)>,
    pub must_be: Readiness,
    /// Start this container and wait until it is healthy before the old one stops.
    pub starts_first: bool,
}

/// The state that a service must reach before its dependents start.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Readiness {
    /// Created, and not started.
    Created,
    /// Started, whatever happens then.
    Started,
    /// Running and, if it has a healthcheck, healthy.
    Running,
    /// Exited with code 0.
    Completed,
}
