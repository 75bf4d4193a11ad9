//! Errors of the host providers.

use super::openstack::CloudError;
use hoist_engine::EngineError;

/// An error of a provider. The message names the host or the pool.
#[derive(Debug, thiserror::Error)]
pub enum HostError {
    /// The local provider needs a Docker Engine on this machine.
    #[error("local hosts need a Docker Engine on this machine")]
    NoLocalEngine(#[source] EngineError),
    /// The operator's engine has its networks elsewhere.
    #[error("local hosts are containers, and this machine cannot reach their addresses: {reason}")]
    ContainersUnreachable { reason: &'static str },
    /// A call to the local engine failed while a host was created or removed.
    #[error("host `{host}`: {action} failed")]
    Local {
        host: String,
        action: String,
        #[source]
        source: Box<EngineError>,
    },
    /// A call to the local engine failed while all hosts of a pool or their shared resources were
    /// listed or removed.
    #[error("pool `{pool}`: {action} failed")]
    LocalPool {
        pool: String,
        action: String,
        #[source]
        source: Box<EngineError>,
    },
    /// The base image of local hosts is not on the engine and cannot be pulled.
    #[error("the base image `{image}` of local hosts cannot be pulled")]
    BaseImage {
        image: String,
        #[source]
        source: Box<EngineError>,
    },
    /// The machine was created but stopped while it booted. `output` has its last lines.
    #[error("host `{host}` stopped while it booted")]
    StoppedAtBoot { host: String, output: Vec<String> },
    /// A file of the pool's state cannot be written or read.
    #[error("{action} {} failed", path.display())]
    State {
        action: &'static str,
        path: std::path::PathBuf,
        #[source]
        source: std::io::Error,
    },
    /// A program that Hoist needs is missing or failed.
    #[error("`{program}` failed: {reason}")]
    Program { program: String, reason: String },
    /// Resources on the local engine resemble those of the pool, but the operator has no record of
    /// them.
    #[error("pool `{pool}`: this machine has no record of {}, although the pool labels match", resources.join(", "))]
    Unrecorded { pool: String, resources: Vec<String> },
    /// The requested `ssh` host is not in the file.
    #[error("host `{host}` is not in the file")]
    NotInFile { host: String },
    /// `x-pool.address` cannot be set up, or leads to no host.
    #[error("the pool's address {address}: {reason}")]
    Address {
        address: String,
        reason: String,
        hint: String,
    },
    /// The records of `x-pool.dns` cannot be made or removed.
    #[error("DNS is not up to date: {reason}")]
    Dns { reason: String, hint: String },
    /// An error of a cloud or of its configuration.
    #[error(transparent)]
    Cloud(Box<CloudError>),
    /// This version does not support the group's provider.
    #[error("group `{group}`: this version does not support the provider `{provider}`")]
    Unsupported { group: String, provider: &'static str },
}

/// The cloud error is boxed, because its variants are much larger than the others.
impl From<CloudError> for HostError {
    fn from(error: CloudError) -> Self {
        HostError::Cloud(Box::new(error))
    }
}

impl HostError {
    /// Returns what the user can do about the error.
    pub fn hint(&self) -> Option<String> {
        match self {
            HostError::Cloud(error) => error.hint(),
            HostError::Address { hint, .. } | HostError::Dns { hint, .. } => Some(hint.clone()),
            HostError::Unrecorded { .. } => Some(
                "if an operator of the pool created these resources, run `hoist --adopt hosts trust`, or `hoist \
                 --adopt pki migrate` for a pool of an older version; otherwise remove them with `docker`"
                    .into(),
            ),
            HostError::ContainersUnreachable { .. } => Some(
                "run Hoist on a Linux machine with an engine of its own, use `ssh:` instead of `local:`, or remove \
                 `x-hosts` to run on this engine alone"
                    .into(),
            ),
            HostError::NoLocalEngine(_) => {
                Some("start Docker on this machine, or use `ssh:` instead of `local:` for the group".into())
            }
            HostError::BaseImage { image, .. } => Some(format!(
                "load it with `docker load` or `docker import - {image}`, or choose another image with `local: \
                 {{image: …}}`"
            )),
            HostError::StoppedAtBoot { .. } => Some(
                "check the log lines above; on a machine with many local hosts, raise `fs.inotify.max_user_instances`"
                    .into(),
            ),
            HostError::Program { program, .. } if program.starts_with("ssh") => {
                Some("install the OpenSSH client (`openssh-client`)".into())
            }
            _ => None,
        }
    }
}
