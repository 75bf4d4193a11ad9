//! Errors of the `openstack` provider. Each message names the attempted action and quotes the
//! cloud's answer.

use std::time::Duration;

const MORE_QUOTA: &str = "request a higher quota, or create fewer or smaller hosts";
pub(super) const NO_ROUTER: &str = "remove `floating_ip` if this machine reaches the network itself, or let Hoist \
    create a network with a router: `network: {name: app}`";

/// An error of a cloud, or of its settings in the file or on the operator's machine.
#[derive(Debug, thiserror::Error)]
pub enum CloudError {
    /// The cloud's configuration is missing or invalid.
    #[error("{message}")]
    Configuration { message: String, hint: String },
    /// A group's settings are unsupported or contradict each other.
    #[error("group `{group}`: {message}")]
    Settings {
        group: String,
        message: String,
        hint: String,
    },
    /// The addresses of all hosts depend on a setting that differs from the file.
    #[error("`{key}` cannot change on an existing pool: {old} → {new}")]
    Fixed {
        key: &'static str,
        old: String,
        new: String,
    },
    /// The cloud refused the operator's credentials.
    #[error("OpenStack refuses the login with `{cloud}`: {reason}")]
    Login { cloud: String, reason: String },
    /// The cloud did not answer, even after retries.
    #[error("cannot {action}: no answer from the cloud: {reason}")]
    NoAnswer { action: String, reason: String },
    /// Nothing accepts connections at the address of a service.
    #[error("{service} is not listening at {url}")]
    NotListening { service: &'static str, url: String },
    /// The operator ended the command during a call or a wait.
    #[error("interrupted while waiting for the cloud: {action}")]
    Interrupted { action: String },
    /// The planned changes exceed quotas of the cloud's project. Each shortage has its numbers.
    #[error("the quota of the cloud is too small: {}", shortages.join("; "))]
    Quota { shortages: Vec<String> },
    /// The cloud refused the call.
    #[error("cannot {action}: the cloud returned {status}: {message}")]
    Refused {
        action: String,
        status: u16,
        message: String,
    },
    /// The cloud's answer does not match its API.
    #[error("cannot {action}: invalid answer from the cloud: {reason}")]
    Answer { action: String, reason: String },
    /// The cloud lacks a resource that the file names.
    #[error("no {kind} `{name}` in the cloud")]
    Missing {
        kind: &'static str,
        name: String,
        /// Names of existing resources, for the hint.
        known: Vec<String>,
    },
    /// The name matches several resources of the cloud.
    #[error("{kind} `{name}` matches {count} resources in the cloud")]
    Ambiguous {
        kind: &'static str,
        name: String,
        count: usize,
        ids: Vec<String>,
    },
    /// Nova could not build the server.
    #[error("server `{server}` is in state ERROR: {fault}")]
    ServerFault { server: String, fault: String },
    /// The server did not reach the expected state in time.
    #[error(
        "server `{server}` is still {status} after {}",
        crate::openstack::error::seconds(waited)
    )]
    NeverActive {
        server: String,
        /// The server's status, and Nova's current task if there is one.
        status: String,
        waited: Duration,
    },
    /// A file that the settings name cannot be read.
    #[error("{action} {} failed", path.display())]
    File {
        action: &'static str,
        path: std::path::PathBuf,
        #[source]
        source: std::io::Error,
    },
}

pub(super) fn seconds(waited: &Duration) -> String {
    format!("{} s", waited.as_secs())
}

impl CloudError {
    pub(super) fn answer(action: &str, reason: impl std::fmt::Display) -> CloudError {
        CloudError::Answer {
            action: action.to_owned(),
            reason: reason.to_string(),
        }
    }

    pub(super) fn file(action: &'static str, path: &std::path::Path, source: std::io::Error) -> CloudError {
        CloudError::File {
            action,
            path: path.to_owned(),
            source,
        }
    }

    pub(super) fn fixed(key: &'static str, old: &str, new: &str) -> CloudError {
        CloudError::Fixed {
            key,
            old: old.to_owned(),
            new: new.to_owned(),
        }
    }

    /// Returns the HTTP status if the cloud refused the call.
    pub fn status(&self) -> Option<u16> {
        match self {
            CloudError::Refused { status, .. } => Some(*status),
            _ => None,
        }
    }

    /// Returns whether the resource does not exist.
    pub fn is_not_found(&self) -> bool {
        self.status() == Some(404)
    }

    /// Returns whether the cloud lacks the call, or its policy denies it to this user.
    pub fn is_not_offered(&self) -> bool {
        matches!(self.status(), Some(403 | 404))
    }

    /// Returns what the user can do about the error.
    pub fn hint(&self) -> Option<String> {
        Some(match self {
            CloudError::Configuration { hint, .. } | CloudError::Settings { hint, .. } => hint.clone(),
            CloudError::Login { .. } => {
                "check the password, token or application credential, the project and the domains in `clouds.yaml` \
                 and in the `OS_*` variables, which override it; quote a password that resembles a number"
                    .into()
            }
            CloudError::NotListening { .. } => "check that the cloud is running, and check `auth_url` and `interface` \
                in its settings"
                .into(),
            CloudError::Fixed { .. } => "restore the previous value; to move the project, deploy it with another \
                `x-pool.name`, or delete the hosts and their data first with `hoist down --hosts --volumes`"
                .into(),
            CloudError::Quota { .. } => MORE_QUOTA.into(),
            CloudError::NoAnswer { .. } | CloudError::Interrupted { .. } => {
                "run the same command again to continue; existing resources are reused".into()
            }
            CloudError::Refused { message, .. } | CloudError::ServerFault { fault: message, .. }
                if message.to_lowercase().contains("quota") =>
            {
                MORE_QUOTA.into()
            }
            CloudError::Refused { status: 406, .. } => "Hoist needs version 2.52 of Nova's API; remove `type` from \
                `boot_volume`, which needs 2.67"
                .into(),
            CloudError::Refused {
                status: 404, message, ..
            } if message.contains("not reachable from") => NO_ROUTER.into(),
            CloudError::Refused {
                status: 403, message, ..
            } if message.contains("port_security_enabled") => {
                "remove `port_security`: only the owner of the network may set it".into()
            }
            CloudError::Refused {
                status: 403, message, ..
            } if message.contains("_port:") => "only the owner of the \
                network may give a port its former address; `hoist hosts rm --force HOST` deletes the server with its \
                data, and `hoist up` creates another"
                .into(),
            CloudError::Refused { status: 403, .. } => {
                "ask the cloud's operator for the required role: the cloud's policy denies this action to your user"
                    .into()
            }
            CloudError::Missing { known, .. } if !known.is_empty() => {
                let shown: Vec<String> = known.iter().take(12).map(|name| format!("`{name}`")).collect();
                format!("use an existing one: {}", shown.join(", "))
            }
            CloudError::Ambiguous { ids, .. } => format!("use the id instead of the name: {}", ids.join(", ")),
            CloudError::ServerFault { .. } => {
                "run the same command again to recreate it; if it fails again, ask the cloud's operator".into()
            }
            CloudError::NeverActive { .. } => {
                "run the same command again to continue waiting; `timeout` in `x-openstack` sets the limit".into()
            }
            _ => return None,
        })
    }
}
