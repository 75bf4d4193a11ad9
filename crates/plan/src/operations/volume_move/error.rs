//! Defines the reasons why a volume cannot move.

use crate::data::LostData;

/// Why a volume cannot move.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum VolumeMoveError {
    #[error("project `{project}` runs on one engine: its volumes cannot move to another host")]
    OneEngine { project: String },
    #[error("no volume `{volume}` in project `{project}`")]
    NoSuchVolume {
        volume: String,
        project: String,
        known: Vec<String>,
    },
    #[error("no host `{host}` in the cluster")]
    NoSuchHost { host: String, known: Vec<String> },
    #[error("volume `{volume}` is not on any host yet")]
    Nowhere { volume: String },
    #[error("volume `{volume}` is not a local volume: its driver or options determine where its data is stored")]
    NotLocal { volume: String },
    #[error("volume `{volume}` is on several hosts: {}", hosts.join(", "))]
    Several { volume: String, hosts: Vec<String> },
    #[error("service `{service}` runs on every host, with a volume `{volume}` on each")]
    EveryHost { service: String, volume: String },
    #[error(
        "service `{service}` has an unconfirmed upgrade: its previous version needs the volume on its current host"
    )]
    Unconfirmed { service: String },
    #[error("service `{service}` is a running job: stopping it would discard its work")]
    JobRunning { service: String },
    #[error("{0}")]
    Lost(LostData),
    #[error("service `{service}` uses `{volume}`, and would not move with it")]
    UserStays { service: String, volume: String },
    #[error("`{path}` is a symbolic link on `{host}`")]
    Link { path: String, host: String },
    #[error("volume `{volume}` on `{host}` keeps its data in `{folder}`, and would not move with it")]
    Bound {
        volume: String,
        host: String,
        folder: String,
    },
    #[error("host `{host}` {reason}")]
    HostUnfit { host: String, reason: String },
    #[error("service `{service}` cannot run on `{host}`: {rule}")]
    Excluded {
        service: String,
        host: String,
        rule: String,
    },
    #[error("host `{host}` already has another volume `{volume}` with its own data")]
    Taken { volume: String, host: String },
    #[error("volume `{volume}` on `{host}` is also used by {user}, which does not belong to this project")]
    InUse { volume: String, host: String, user: String },
    #[error(
        "the copy of volume `{volume}` on `{host}` differs from the data that was read on `{from}`, and was removed"
    )]
    Differs { volume: String, host: String, from: String },
}

impl VolumeMoveError {
    /// Returns a hint: what to do about the error.
    pub fn hint(&self) -> Option<String> {
        Some(match self {
            VolumeMoveError::OneEngine { .. } => "add hosts under `x-hosts`".into(),
            VolumeMoveError::NoSuchVolume { known, .. } if known.is_empty() => {
                "the project has no named volumes".into()
            }
            VolumeMoveError::NoSuchVolume { known, .. } => {
                format!("use one of the project's volumes: {}", known.join(", "))
            }
            VolumeMoveError::NoSuchHost { known, .. } => {
                format!("use one of the cluster's hosts: {}", known.join(", "))
            }
            VolumeMoveError::Nowhere { .. } => "run `hoist up` to create it on the host of its service".into(),
            VolumeMoveError::Lost(lost) => lost.hint(),
            VolumeMoveError::UserStays { service, .. } => format!(
                "enable its profile if it has one; otherwise run `hoist down {service}` before the move, and `hoist up` after it"
            ),
            VolumeMoveError::Link { .. } => "replace the link with a folder or a mount point".into(),
            VolumeMoveError::Bound { folder, .. } => format!(
                "let its services mount `{folder}` directly and run `hoist up`; then run `docker volume rm` on that \
                 host, which keeps the folder"
            ),
            VolumeMoveError::Several { volume, .. } | VolumeMoveError::Taken { volume, .. }
                if volume.starts_with(['.', '/']) =>
            {
                "find the folders with `hoist volumes ls`, then move those that you do not need away on their hosts"
                    .into()
            }
            VolumeMoveError::Several { .. } | VolumeMoveError::Taken { .. } => {
                "check the data in these volumes, then run `docker volume rm` on the hosts whose copy you do not \
                 need"
                    .into()
            }
            VolumeMoveError::HostUnfit { .. } => "run `hoist hosts ls` to see the state of the hosts".into(),
            VolumeMoveError::Unconfirmed { service } => {
                format!("run `hoist confirm {service}` or `hoist rollback {service}` first")
            }
            VolumeMoveError::JobRunning { .. } => {
                "move the volume once the job has completed (`hoist ps --all`)".into()
            }
            VolumeMoveError::Excluded { .. } => {
                "change `deploy.placement.constraints`, or add a matching label to the host".into()
            }
            VolumeMoveError::InUse { .. } => "remove that container first".into(),
            VolumeMoveError::Differs { .. } => {
                "make sure that nothing else writes to the volume, and run the same command again".into()
            }
            VolumeMoveError::NotLocal { .. } | VolumeMoveError::EveryHost { .. } => return None,
        })
    }
}
