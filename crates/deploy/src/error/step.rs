//! Defines why a step of a plan failed.

use super::DeployError;
use hoist_engine::error::cause_chain;
use hoist_engine::{EngineError, ImageName, rate_limit};
use hoist_plan::data::LostData;
use hoist_plan::ingress::IngressError;

/// A step that failed.
#[derive(Debug)]
pub struct StepFailure {
    /// The subject of the step, such as "service `web`" or "network `shop_default`".
    pub subject: String,
    pub error: StepError,
}

/// The reason why a step failed.
#[derive(Debug, thiserror::Error)]
pub enum StepError {
    #[error(transparent)]
    Engine(#[from] EngineError),
    /// Replicas exit right after their start.
    #[error("service `{service}`: {reason}")]
    ServiceFailed {
        service: String,
        reason: String,
        log: Vec<String>,
    },
    /// A job, or a service that others wait for, did not exit with code 0.
    #[error("service `{service}` did not complete: {reason}")]
    NotCompleted {
        service: String,
        reason: String,
        log: Vec<String>,
    },
    /// A hook has failed before the first replica of a new version.
    #[error("service `{service}`: `pre_start[{index}]` failed: {reason}")]
    PreStartFailed {
        service: String,
        index: usize,
        reason: String,
        log: Vec<String>,
    },
    /// A service does not meet the condition that another one has in `depends_on`.
    #[error("dependency failed to start: {reason}")]
    DependencyFailed {
        service: String,
        reason: String,
        log: Vec<String>,
    },
    /// Another process uses a published port of the host.
    #[error("service `{service}`: a published port is already in use{}: {reason}", on(host.as_deref()))]
    PortTaken {
        service: String,
        /// `None` for the single engine of a project without a pool.
        host: Option<String>,
        reason: String,
    },
    /// The healthcheck fails. `log` contains the last log lines and the output of the last probe.
    #[error("service `{service}` is not healthy: {reason}")]
    Unhealthy {
        service: String,
        reason: String,
        log: Vec<String>,
    },
    /// A route does not answer from inside the pool, or a replica fails its check.
    #[error("service `{service}` does not serve its route: {reason}")]
    RouteFailed {
        service: String,
        reason: String,
        log: Vec<String>,
    },
    /// No host fits. `reason` is the cluster's own message.
    #[error("service `{service}` cannot be scheduled: {reason}")]
    NoHost { service: String, reason: String },
    /// The service waits for the host with its data.
    #[error("{0}")]
    WaitsForData(LostData),
    /// The cluster cannot connect a replica to one of its networks.
    #[error("service `{service}` cannot be scheduled: one of its networks has no address left")]
    NoAddress { service: String },
    /// No host, registry or local engine provides the image.
    #[error("the image `{image}` of service `{service}` cannot be pulled: {reason}")]
    ImageMissing {
        image: String,
        service: String,
        reason: String,
    },
    /// An image cannot be loaded from Glance. `image` is `glance://NAME`.
    #[error("the image `{image}` cannot be loaded: {reason}")]
    Glance {
        image: String,
        reason: String,
        hint: Option<String>,
    },
    /// The service was not up within the time limit.
    #[error("service `{service}` is not up after {seconds} s: {last}")]
    TimedOut {
        service: String,
        seconds: u64,
        last: String,
        log: Vec<String>,
    },
    /// The engine paused or rolled back the update.
    #[error("service `{service}`: the update was stopped: {reason}")]
    UpdateStopped {
        service: String,
        reason: String,
        log: Vec<String>,
        /// The previous version is kept, so the upgrade can be resumed or rolled back.
        next_commands: bool,
    },
    /// An update failed, and the previous version was restored.
    #[error("service `{service}`: the update failed and was rolled back: {reason}; {runs}")]
    RolledBack {
        service: String,
        reason: String,
        log: Vec<String>,
        runs: RestoredReplicas,
    },
    /// The new version has failed clearly more requests than the one before, which was restored.
    #[error("service `{service}` was rolled back: {figures}; {runs}")]
    FailsRequests {
        service: String,
        figures: String,
        runs: RestoredReplicas,
    },
    /// The same, but the restored version fails clearly more requests than it did before.
    #[doc(hidden)]
    #[error("service `{service}` was rolled back: {figures}; the restored version now fails too: {restored}")]
    RestoredFails {
        service: String,
        figures: String,
        restored: String,
    },
    /// Another command cancelled the upgrade with `hoist cancel`.
    #[error("service `{service}`: its upgrade was cancelled")]
    Cancelled { service: String },
    /// The version before an upgrade is no longer stored or cannot be read.
    #[error("service `{service}`: its previous version {}", if unreadable.is_some() { "cannot be read" } else { "is no longer stored" })]
    PreviousVersionLost {
        service: String,
        #[source]
        unreadable: Option<serde_json::Error>,
    },
    /// A host does not remove the network that a new one replaces.
    #[error("network `{network}` cannot be recreated: {host} still has the former one")]
    NetworkKept { network: String, host: String },
    /// The cluster accepted a network, but cannot set it up.
    #[error("network `{network}`: the cluster does not assign its subnets")]
    NetworkNotAllocated { network: String },
    /// Copying a file of the project would destroy data that a container wrote.
    #[error("`{name}` changed both on this machine and on {host}")]
    FileConflict {
        name: String,
        host: String,
        on_host: String,
    },
    /// The ingress routes of several projects conflict.
    #[error(transparent)]
    Ingress(#[from] IngressError),
    /// The operator interrupted.
    #[error("interrupted")]
    Interrupted,
}

/// Replicas of the previous version after a rollback.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct RestoredReplicas {
    /// Replicas that run and, if they have a healthcheck, are healthy.
    pub up: u64,
    pub wanted: u64,
    /// The service has a healthcheck.
    pub checked: bool,
}

impl std::fmt::Display for RestoredReplicas {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let RestoredReplicas { up, wanted, checked } = self;
        let state = if *checked { "healthy" } else { "running" };
        let runs = if up < wanted { "is not fully up" } else { "runs again" };
        write!(f, "the previous version {runs}: {up} of {wanted} {state}")
    }
}

fn on(host: Option<&str>) -> String {
    host.map_or_else(String::new, |host| format!(" on `{host}`"))
}

impl StepError {
    /// Returns the failure of a service that has no log to show.
    pub(crate) fn failed(service: &str, reason: impl Into<String>) -> StepError {
        let (service, reason, log) = (service.to_owned(), reason.into(), Vec::new());
        StepError::ServiceFailed { service, reason, log }
    }

    pub(crate) fn image_missing(image: impl ToString, service: &str, reason: impl Into<String>) -> StepError {
        StepError::ImageMissing {
            image: image.to_string(),
            service: service.to_owned(),
            reason: reason.into(),
        }
    }

    /// Replaces Swarm's reason why a service has no host, if the plan knows the cause.
    pub(crate) fn explained_by(self, waiting: &[LostData]) -> StepError {
        let is_cause =
            |lost: &&LostData| matches!(&self, StepError::NoHost { service, .. } if *service == lost.service);
        waiting
            .iter()
            .find(is_cause)
            .cloned()
            .map_or(self, StepError::WaitsForData)
    }

    /// Adds to a failed route what that means for the service.
    pub(crate) fn and(mut self, consequence: &str) -> StepError {
        if let StepError::RouteFailed { reason, .. } = &mut self {
            *reason = format!("{reason}; {consequence}");
        }
        self
    }

    /// Converts the error to that of a command that changes this service.
    pub(crate) fn of_service(self, service: &str) -> DeployError {
        let subject = format!("service `{service}`");
        match self {
            StepError::Interrupted => DeployError::Interrupted {
                unfinished: vec![subject],
            },
            error => DeployError::Steps {
                failed: vec![StepFailure { subject, error }],
                skipped: Vec::new(),
            },
        }
    }

    /// Returns the problem without the service or image name, for displays that show the name
    /// already.
    pub fn reason(&self) -> String {
        match self {
            StepError::ServiceFailed { reason, .. }
            | StepError::Unhealthy { reason, .. }
            | StepError::RouteFailed { reason, .. } => reason.clone(),
            StepError::PreStartFailed { index, reason, .. } => format!("`pre_start[{index}]` failed: {reason}"),
            StepError::NotCompleted { reason, .. } => format!("did not complete: {reason}"),
            StepError::PortTaken { host, .. } => format!("a published port is already in use{}", on(host.as_deref())),
            StepError::NoAddress { .. } => "no address left".to_owned(),
            StepError::FileConflict { host, .. } => format!("a file was changed on {host}"),
            StepError::NoHost { .. } => "no eligible host".to_owned(),
            StepError::WaitsForData(lost) => format!("its data is on {}", lost.host),
            StepError::ImageMissing { .. } | StepError::Engine(EngineError::Image { .. }) => {
                "the image cannot be pulled".to_owned()
            }
            StepError::Engine(EngineError::Copy { engine, .. }) => format!("the image cannot be copied to {engine}"),
            StepError::Glance { .. } => "the image cannot be loaded from Glance".to_owned(),
            StepError::TimedOut { seconds, last, .. } => format!("not up after {seconds} s: {last}"),
            StepError::UpdateStopped { reason, .. } => format!("the update was stopped: {reason}"),
            StepError::RolledBack { reason, .. } => format!("the update was rolled back: {reason}"),
            StepError::FailsRequests { figures, .. } => format!("rolled back: {figures}"),
            StepError::RestoredFails { figures, restored, .. } => {
                format!("rolled back: {figures}; the restored version fails too: {restored}")
            }
            StepError::Engine(EngineError::Build { .. }) => "the build failed".to_owned(),
            StepError::Engine(error) => cause_chain(error),
            StepError::Cancelled { .. } => "its upgrade was cancelled".to_owned(),
            StepError::PreviousVersionLost { unreadable: None, .. } => {
                "the previous version is no longer stored".to_owned()
            }
            StepError::PreviousVersionLost { .. } => "the previous version cannot be read".to_owned(),
            StepError::NetworkKept { .. }
            | StepError::NetworkNotAllocated { .. }
            | StepError::DependencyFailed { .. }
            | StepError::Ingress(_)
            | StepError::Interrupted => self.to_string(),
        }
    }

    /// Returns the last lines of output that belong to the failure.
    pub fn log(&self) -> &[String] {
        match self {
            StepError::ServiceFailed { log, .. }
            | StepError::NotCompleted { log, .. }
            | StepError::PreStartFailed { log, .. }
            | StepError::DependencyFailed { log, .. }
            | StepError::Unhealthy { log, .. }
            | StepError::RouteFailed { log, .. }
            | StepError::TimedOut { log, .. }
            | StepError::UpdateStopped { log, .. }
            | StepError::RolledBack { log, .. } => log,
            StepError::Engine(EngineError::Build { output, .. }) => output,
            _ => &[],
        }
    }

    /// Returns a hint about how to solve the problem.
    pub fn hint(&self) -> Option<String> {
        if let StepError::ImageMissing { reason, .. }
        | StepError::UpdateStopped {
            reason,
            next_commands: false,
            ..
        }
        | StepError::RolledBack { reason, .. }
        | StepError::Engine(EngineError::Build { reason, .. }) = self
            && let Some(hint) = rate_limit::hint(reason)
        {
            return Some(hint);
        }
        let is_full = |text: &String| text.to_lowercase().contains("no space left on device");
        if !matches!(self, StepError::Engine(_)) && (is_full(&self.to_string()) || self.log().iter().any(is_full)) {
            let hint = "a disk is full; `hoist doctor` names those of hosts. Free space there, such as with \
                        `docker image prune`, and run the same command again";
            return Some(hint.into());
        }
        Some(match self {
            StepError::Engine(EngineError::Build { .. }) => {
                "see the last lines of the build above, fix the cause, and run `hoist up --build` again".into()
            }
            StepError::Engine(error) => return error.hint(),
            StepError::ServiceFailed { service, .. } => {
                format!("see `hoist logs {service}`, fix the service, and run `hoist up` again to continue")
            }
            StepError::FailsRequests { service, .. } => {
                format!("see `hoist logs {service}`, which still has the new version's lines; fix it, and deploy again")
            }
            StepError::RestoredFails { service, .. } => format!(
                "see `hoist logs {service}`; a migration or another service may have broken it, so deploy a version \
                 that fits the present data, or restore that data"
            ),
            StepError::PreStartFailed { .. } => {
                "the new version was not started; fix the hook, and run the same command again".to_owned()
            }
            StepError::NotCompleted { service, .. } => {
                format!("see `hoist logs {service}`, fix the service, and run `hoist up` to run it again")
            }
            StepError::DependencyFailed { service, .. } => {
                format!("see `hoist logs {service}`, its `healthcheck`, and the `condition` in `depends_on`")
            }
            StepError::PortTaken { .. } => {
                "stop the program that uses the port, or publish another port under `ports`".into()
            }
            StepError::Unhealthy { service, .. } => {
                format!("see `hoist logs {service}` and the `healthcheck` of the service")
            }
            StepError::RouteFailed { service, .. } => {
                format!("see `hoist logs {service}`, and `port` and `health` in `x-ingress` of the service")
            }
            StepError::NoAddress { .. } => {
                "run fewer replicas, or give the network a larger `subnet` in `ipam.config`".into()
            }
            StepError::WaitsForData(lost) => lost.hint(),
            StepError::NoHost { .. } => {
                "check `hoist hosts ls`, and `deploy.placement` and `deploy.resources` of the service".into()
            }
            StepError::ImageMissing { image, .. } if ImageName::parse(image).is_id() => {
                "load the image on this machine with `docker load`, or run `hoist history` to choose another revision"
                    .into()
            }
            StepError::ImageMissing { .. } => {
                "check the name of the image, log in to the registry with `docker login`, or build the image on this \
                 machine (Hoist copies local images to the hosts)"
                    .into()
            }
            StepError::Glance { hint, .. } => return hint.clone(),
            StepError::TimedOut { .. } => "check `hoist ps`, or use `--wait-timeout` to wait longer".into(),
            StepError::UpdateStopped {
                service,
                next_commands: true,
                ..
            } => format!(
                "run `hoist resume {service}` to continue the upgrade, or `hoist rollback {service}` to restore the previous version"
            ),
            StepError::UpdateStopped { .. } | StepError::RolledBack { .. } => {
                "fix the service and run `hoist up` again".into()
            }
            StepError::NetworkKept { network, host } => {
                format!(
                    "run `docker network inspect {network}` on {host}, then remove the containers that use the \
                    network, or restart the engine"
                )
            }
            StepError::NetworkNotAllocated { .. } => {
                "check `ipam` of the network: its subnets must be free, and some engines accept only IPv4".into()
            }
            StepError::Cancelled { service } => {
                format!(
                    "run `hoist resume {service}` to continue the upgrade, or `hoist rollback {service}` to restore the previous version"
                )
            }
            StepError::PreviousVersionLost { service, .. } => {
                format!(
                    "run `hoist confirm {service}` to keep the current version, or `hoist history` to list the revisions that you can restore"
                )
            }
            StepError::FileConflict { host, on_host, .. } => {
                format!(
                    "to keep the host's version, list the file or its folder in `.hoistignore`; to replace it, delete `{on_host}` on {host}"
                )
            }
            StepError::Ingress(error) => error.hint(),
            StepError::Interrupted => return None,
        })
    }
}
