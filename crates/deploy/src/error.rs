//! Defines the errors of deployments.
//!
//! A partial failure does not undo the completed steps. The error lists what failed or was skipped.

mod backup;
mod patch;
mod step;
mod summary;
mod unattended;

pub use backup::BackupError;
pub use patch::EngineRefusal;
pub use step::{RestoredReplicas, StepError, StepFailure};
pub use unattended::UnattendedError;

use crate::holder::{Holder, locked_subject};
use crate::polling::Interrupted;
use hoist_bootstrap::BootstrapError;
use hoist_bootstrap::recovery::NoRecovery;
use hoist_compose::{Place, Project};
use hoist_engine::EngineError;
use hoist_hosts::HostError;
use hoist_plan::PlanError;
use hoist_plan::hazard::Hazard;
use hoist_plan::operations::in_service::{Decision, UpgradeState};
use hoist_plan::operations::rolling::{Scales, UpgradeError};
use hoist_plan::operations::volume_move::VolumeMoveError;

/// A planning error with its location in the Compose file.
#[derive(Debug)]
pub struct LocatedError {
    pub error: PlanError,
    /// The location of the attribute, or of its nearest parent.
    pub place: Option<Place>,
}

impl LocatedError {
    /// Adds its location in the project's files to each planning error.
    pub fn all(project: &Project, errors: Vec<PlanError>) -> DeployError {
        let place = |error: &PlanError| project.places.nearest(&error.path()?).cloned();
        let located = errors.into_iter().map(|error| LocatedError {
            place: place(&error),
            error,
        });
        DeployError::Plan(located.collect())
    }

    /// Fails if there are any hazards.
    pub(crate) fn refuse(project: &Project, hazards: Vec<Hazard>) -> Result<(), DeployError> {
        if hazards.is_empty() {
            return Ok(());
        }
        Err(LocatedError::all(
            project,
            hazards.into_iter().map(PlanError::from).collect(),
        ))
    }

    pub(crate) fn is_hazard(&self) -> bool {
        matches!(self.error, PlanError::Hazard(_))
    }
}

/// The likely reason why a cluster has no leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LeaderLoss {
    /// All managers answer and are electing a leader.
    Election,
    /// A manager waits for the cluster's unlock key.
    Locked,
    /// Some hosts do not answer and may be managers.
    HostsUnreachable,
    /// All hosts answer, but too few of them are managers that can lead.
    ManagersGone,
}

impl LeaderLoss {
    /// Returns a hint about how to solve the problem.
    pub fn hint(self) -> &'static str {
        match self {
            LeaderLoss::Election => {
                "wait until the managers have elected a leader (up to half a minute), then run the same command again"
            }
            LeaderLoss::Locked => {
                "run `hoist hosts ssh HOST sudo docker swarm unlock` and enter the unlock key of the cluster \
                 (docs/manual/recovery.md); running replicas are not affected"
            }
            LeaderLoss::HostsUnreachable => {
                "start or reconnect the missing managers: more than half of all managers must answer. Running replicas are not \
                 affected. Do not remove hosts: one of them may have the only copy of the cluster state. If the missing \
                 managers are permanently lost, run `hoist recover` to see the recovery steps"
            }
            LeaderLoss::ManagersGone => {
                "run `hoist recover` to see the recovery steps: the remaining hosts cannot elect a leader by themselves. Running \
                 replicas are not affected"
            }
        }
    }
}

/// The reason why a deployment failed.
#[derive(Debug, thiserror::Error)]
pub enum DeployError {
    /// Some hosts could not be created or prepared. The others are ready.
    #[error("{} of {total} hosts failed: {}", failed.len(), failed.iter().map(|failure| failure.host.as_str()).collect::<Vec<_>>().join(", "))]
    Hosts {
        failed: Vec<HostFailure>,
        total: usize,
        /// The error that occurred later, on the hosts that are ready.
        then: Option<Box<DeployError>>,
    },
    /// The pool's hosts cannot be listed, or their shared resources cannot be created.
    #[error(transparent)]
    Provider(HostError),
    /// The cluster cannot be created, joined or reached.
    #[error(transparent)]
    Cluster(BootstrapError),
    /// The project cannot run on these hosts as the Compose file defines it.
    #[error("the project cannot run on these hosts")]
    Plan(Vec<LocatedError>),
    /// A volume cannot move to another host. Its data has not changed.
    #[error(transparent)]
    VolumeMove(VolumeMoveError),
    /// A pool cannot be saved or restored.
    #[error(transparent)]
    Backup(#[from] BackupError),
    #[error(transparent)]
    Unattended(#[from] UnattendedError),
    /// A rolling upgrade cannot start. Nothing was changed.
    #[error(transparent)]
    Upgrade(UpgradeError),
    /// A batch of a rolling upgrade did not come up.
    #[error("the upgrade from `{old}` to `{new}` was {}; replicas: {} of `{old}`, {} of `{new}`", if *rolled_back { "rolled back" } else { "stopped" }, stands.old, stands.new)]
    UpgradeStopped {
        old: String,
        new: String,
        /// The current replicas of both services.
        stands: Scales,
        rolled_back: bool,
        cause: Box<DeployError>,
    },
    /// The state of a named service does not allow the command. Nothing was changed.
    #[error("{}", not_upgraded(service, *decision, *state, *runs))]
    NotUpgraded {
        service: String,
        decision: Decision,
        state: Option<UpgradeState>,
        runs: bool,
    },
    /// Some steps failed. The steps that depend on them were skipped.
    #[error("{} failed", failed.iter().map(|failure| failure.subject.as_str()).collect::<Vec<_>>().join(", "))]
    Steps {
        failed: Vec<StepFailure>,
        skipped: Vec<String>,
    },
    /// With `--strict`: the changes are complete, but engines dropped or altered attributes.
    #[error("{}", attributes.join("; "))]
    NotApplied { attributes: Vec<String> },
    /// The services run, but names with `tls: auto` have no certificate that clients accept.
    #[error("no valid certificate for {}", names.join(", "))]
    NoCertificate { names: Vec<String> },
    /// An engine does not answer, or a call outside any step failed.
    #[error(transparent)]
    Engine(#[from] EngineError),
    /// An image must be built, but there is no engine to build it.
    #[error("building `{image}` needs a Docker Engine on this machine")]
    NoBuilder {
        image: String,
        #[source]
        source: EngineError,
    },
    /// `x-build.on` or `--on` names nothing that can build.
    #[error("service `{service}`: its builder `{builder}` is no host, group or Docker context")]
    NoSuchBuilder {
        service: String,
        builder: String,
        #[source]
        source: Box<EngineError>,
    },
    /// An image cannot be built, sent, pushed or removed as requested.
    #[error("image `{image}`: {reason}")]
    Image {
        image: String,
        reason: String,
        hint: &'static str,
    },
    /// Images cannot be pruned while a command changes another project of the pool.
    #[error("a command changes project `{project}` on the same hosts, and may need their old images")]
    OtherProjectLocked { project: String },
    /// Required content cannot be read or written, such as a config, secret, revision or lock.
    #[error("{kind} `{key}`: {reason}")]
    Content {
        kind: &'static str,
        key: String,
        reason: String,
    },
    /// The command would harm another environment, or cannot take its images.
    #[error("{message}")]
    Environment { message: String, hint: String },
    /// A newer version of Hoist has stored data that this one must not change.
    #[error(
        "a newer version of Hoist has changed {place} to storage format {format}, which this version does not know"
    )]
    NewerFormat { place: &'static str, format: String },
    /// The project has no service with this name.
    #[error("no such service: {service} (project `{project}`)")]
    NoSuchService {
        service: String,
        project: String,
        known: Vec<String>,
    },
    /// The service has no running replica, or none with this number.
    #[error("service \"{service}\" is not running{}", index.map(|index| format!(" container #{index}")).unwrap_or_default())]
    NotRunning { service: String, index: Option<u64> },
    /// `start` finds nothing of a service.
    #[error("service \"{service}\" has no container to start")]
    NotCreated { service: String },
    /// The command finds no container to act on.
    #[error("no containers for project \"{project}\"")]
    NoContainers { project: String },
    /// The command cannot change a Swarm service on some hosts only.
    #[error("`--host` does not apply to service `{service}`: Swarm decides where its replicas run")]
    PlacedBySwarm { service: String },
    /// `pre_stop` hooks failed. Their containers have stopped anyway.
    #[error("`pre_stop` failed: {}", hooks.join("; "))]
    PreStopFailed { hooks: Vec<String> },
    /// Audit records were changed or removed.
    #[error("the audit records of pool `{pool}` are incomplete: {}", faults.join("; "))]
    AuditBroken { pool: String, faults: Vec<String> },
    /// No revision with this number is stored.
    #[error("project `{project}` has no revision {number}")]
    NoSuchRevision {
        project: String,
        number: u64,
        known: Vec<u64>,
    },
    /// The operator interrupted.
    #[error("interrupted; unfinished: {}", unfinished.join(", "))]
    Interrupted { unfinished: Vec<String> },
    /// Another command holds the project's lock.
    #[error("project `{project}` is locked by {holder}")]
    Locked { project: String, holder: Box<Holder> },
    /// The lock of the project or pool was removed or taken over while this command held it.
    #[error("the lock of {} {}; unfinished: {}", locked_subject(project), where_to(to.as_deref()), unfinished.join(", "))]
    LockLost {
        project: String,
        to: Option<Box<Holder>>,
        unfinished: Vec<String>,
    },
    /// The project's pool has no hosts.
    #[error("pool `{pool}` has no hosts yet")]
    NoHosts { pool: String },
    /// The pool has hosts, but no manager of its cluster answers.
    #[error("no manager of pool `{pool}` answers{}", because(reasons))]
    NotReady {
        pool: String,
        reasons: Vec<(String, String)>,
    },
    /// Hosts belong to a cluster, but too few of its managers answer to elect a leader.
    #[error("the cluster of pool `{pool}` has no leader: {}", hosts.iter().map(|(host, state)| format!("{host} ({state})")).collect::<Vec<_>>().join(", "))]
    NoLeader {
        pool: String,
        hosts: Vec<(String, String)>,
        loss: LeaderLoss,
    },
    /// A cluster without a leader cannot be recovered yet.
    #[error(transparent)]
    NoRecovery(NoRecovery),
    /// Other projects run on the pool.
    #[error("pool `{pool}` still runs {}", projects.iter().map(|name| format!("`{name}`")).collect::<Vec<_>>().join(", "))]
    PoolInUse {
        pool: String,
        projects: Vec<String>,
        /// The commands that remove those of the same files.
        removals: Vec<String>,
    },
    /// The pool's hosts are to be removed, but they run services of the project that the Compose
    /// file does not define.
    #[error("project `{project}` still has running services that are not in the file: {}", services.iter().map(|name| format!("`{name}`")).collect::<Vec<_>>().join(", "))]
    ServicesLeft { project: String, services: Vec<String> },
    /// Hosts that are to be removed hold data or may hold data. Each has a reason.
    #[error("{}", hosts.iter().map(|(host, blocker)| format!("host `{host}`: {blocker}")).collect::<Vec<_>>().join("; "))]
    HostsHoldData { hosts: Vec<(String, String)> },
    /// A command would delete what it cannot see. Each host has a reason. Nothing was changed.
    #[error("cannot check what would be deleted on {}", hosts.iter().map(|(host, why)| format!("host `{host}` ({why})")).collect::<Vec<_>>().join(", "))]
    Unchecked { hosts: Vec<(String, String)> },
    /// The Compose file defines no hosts, so there is no pool.
    #[error("project `{project}` has no pool of hosts because it does not define `x-hosts`")]
    NoGroups { project: String },
    /// The engine that would run the hosts of a drill may be a host of a real pool.
    #[error("a drill does not run on engine `{engine}`, because it is a member of a Swarm cluster")]
    DrillOnCluster { engine: String },
    /// A drill cannot cause a fault or measure its effect.
    #[error("the drill cannot continue: {reason}")]
    Drill { reason: String },
    /// The command names all hosts of the pool.
    #[error("`hoist hosts rm` cannot remove all hosts of pool `{pool}`")]
    WholePool { pool: String },
    /// The operator must not set or remove this label by hand.
    #[error("the label `{key}` of host `{host}` {reason}")]
    LabelReserved { host: String, key: String, reason: String },
    /// Some hosts did not answer a read-only command. The others did.
    #[error("{} of the pool's hosts did not answer", silent.len())]
    Silent { silent: Vec<EngineError> },
    /// `hosts patch --engine` must not or cannot install the version.
    #[error("cannot install Docker {version}: {refusal}")]
    EngineRefused { version: String, refusal: EngineRefusal },
    /// The pool has no host with this name.
    #[error("no host `{host}` in pool `{pool}`")]
    NoSuchHost {
        host: String,
        pool: String,
        known: Vec<String>,
    },
}

impl Interrupted {
    /// Returns the error of a command that has not finished with `subject`.
    pub fn during(self, subject: &str) -> DeployError {
        DeployError::Interrupted {
            unfinished: vec![subject.to_owned()],
        }
    }
}

impl DeployError {
    /// Returns the error of a command that has failed at one of `total` hosts.
    pub(crate) fn of_host(host: &str, error: HostFailureCause, total: usize) -> DeployError {
        match error {
            HostFailureCause::Interrupted => Interrupted.during(&format!("host `{host}`")),
            error => DeployError::of_hosts(vec![HostFailure::new(host, error)], total),
        }
    }

    pub(crate) fn of_hosts(failed: Vec<HostFailure>, total: usize) -> DeployError {
        DeployError::Hosts {
            failed,
            total,
            then: None,
        }
    }

    pub(crate) fn content(kind: &'static str, key: impl ToString, reason: impl ToString) -> DeployError {
        DeployError::Content {
            kind,
            key: key.to_string(),
            reason: reason.to_string(),
        }
    }
}

impl From<Interrupted> for StepError {
    fn from(_: Interrupted) -> Self {
        StepError::Interrupted
    }
}

impl From<Interrupted> for HostFailureCause {
    fn from(_: Interrupted) -> Self {
        HostFailureCause::Interrupted
    }
}

fn because(reasons: &[(String, String)]) -> String {
    let hosts: Vec<String> = reasons.iter().map(|(host, why)| format!("{host} ({why})")).collect();
    match hosts.is_empty() {
        true => String::new(),
        false => format!(": {}", hosts.join(", ")),
    }
}

fn where_to(holder: Option<&Holder>) -> String {
    holder.map_or_else(|| "was removed".to_owned(), |holder| format!("was taken by {holder}"))
}

fn not_upgraded(service: &str, decision: Decision, state: Option<UpgradeState>, runs: bool) -> String {
    let nothing = match decision {
        Decision::Confirm => "there is nothing to confirm",
        Decision::RollBack => "there is nothing to roll back to",
        Decision::Cancel => "there is nothing to cancel",
        Decision::Resume => "there is nothing to resume",
    };
    match (state, runs) {
        (Some(state), _) => format!("service `{service}` is in state `{}`: {nothing}", state.as_str()),
        (None, true) => format!("service `{service}` was not upgraded in place: {nothing}"),
        (None, false) => format!("service `{service}` does not run: {nothing}"),
    }
}

/// A host that could not be prepared or changed.
#[derive(Debug)]
pub struct HostFailure {
    pub host: String,
    pub error: HostFailureCause,
}

impl HostFailure {
    pub(crate) fn new(host: &str, error: HostFailureCause) -> HostFailure {
        let host = host.to_owned();
        HostFailure { host, error }
    }

    pub(crate) fn is_interruption(&self) -> bool {
        matches!(self.error, HostFailureCause::Interrupted)
    }
}

/// The reason why an operation on a host failed.
#[derive(Debug, thiserror::Error)]
pub enum HostFailureCause {
    #[error(transparent)]
    Provider(#[from] HostError),
    #[error(transparent)]
    Bootstrap(#[from] BootstrapError),
    /// A server that runs does not let Hoist in. `console` has its last lines.
    #[error("{error}")]
    ServerLogin {
        error: Box<BootstrapError>,
        hint: String,
        console: Vec<String>,
    },
    /// Replicas on the host do not stop or move.
    #[error("host `{host}` is not empty: {reason}")]
    NotEmpty { host: String, reason: String },
    /// Replicas of the host fit on no other host.
    #[error("without host `{host}`, service `{service}` runs {running} of {wanted} replicas: {reason}")]
    ReplicasDoNotFit {
        host: String,
        service: String,
        running: u64,
        wanted: u64,
        /// The cluster's own message.
        reason: String,
    },
    /// The host's engine must not stop now, or has not come back after its restart.
    #[error("host `{host}` was not updated: {reason}")]
    NotUpdated { host: String, reason: String },
    /// The hosts were updated, but something does not run or answer as before.
    #[error("services did not recover after the update of {}: {reason}", hosts.join(", "))]
    NotRecovered { hosts: Vec<String>, reason: String },
    /// The host is not replaced because it holds data.
    #[error("host `{host}` was not replaced: {blocker}")]
    HoldsData { host: String, blocker: String },
    /// No other host can keep the cluster running in the meantime.
    #[error("host `{host}` was not replaced: it is the only host of the pool")]
    OnlyHost { host: String },
    /// The operator interrupted.
    #[error("interrupted")]
    Interrupted,
}

impl HostFailureCause {
    /// Returns a hint about how to solve the problem.
    pub fn hint(&self) -> Option<String> {
        Some(match self {
            HostFailureCause::Provider(error) => return error.hint(),
            HostFailureCause::Bootstrap(error) => return error.hint(),
            HostFailureCause::ServerLogin { hint, .. } => hint.clone(),
            HostFailureCause::NotEmpty { .. } => {
                "check `hoist hosts ls`, then run the same command again to continue".into()
            }
            HostFailureCause::ReplicasDoNotFit { service, .. } => format!(
                "lower `deploy.replicas` of `{service}`, relax its `deploy.placement` or `deploy.resources`, or add a host first"
            ),
            HostFailureCause::NotUpdated { .. } | HostFailureCause::NotRecovered { .. } => {
                "check `hoist ps` and `hoist hosts ls`; Hoist has stopped updating hosts".into()
            }
            HostFailureCause::HoldsData { host, .. } => {
                format!(
                    "move its data away with `hoist volumes move VOLUME HOST`, or delete it with `hoist hosts rm --force {host}`"
                )
            }
            HostFailureCause::OnlyHost { .. } => {
                "increase `count` of its group first, or remove the whole pool with `hoist hosts down`".into()
            }
            HostFailureCause::Interrupted => return None,
        })
    }
}
