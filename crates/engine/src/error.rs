//! Errors of calls to an engine.

use std::path::PathBuf;

/// For a failure that the caller can do without. It must not take that `None` for an empty answer.
#[doc(hidden)]
pub trait Logged<T> {
    /// Does the same as [`Result::ok`], and logs the error for `-v`.
    fn logged(self) -> Option<T>;
}

impl<T, E: std::error::Error> Logged<T> for Result<T, E> {
    #[track_caller]
    fn logged(self) -> Option<T> {
        let place = std::panic::Location::caller();
        self.inspect_err(|error| log_ignored(error, place)).ok()
    }
}

fn log_ignored(error: &dyn std::error::Error, place: &std::panic::Location<'_>) {
    tracing::debug!(%place, "ignored: {}", cause_chain(error));
}

/// An error of one engine. The message names the engine and contains the cause.
#[derive(Debug, thiserror::Error)]
pub enum EngineError {
    /// No engine responds at the endpoint.
    #[error("{} {endpoint} ({engine})", if is_tls_refusal(source.as_ref()) { "TLS fails with" } else { "no Docker Engine answers at" })]
    Unreachable {
        /// Hoist's name for the engine's host.
        engine: String,
        /// The address that was tried, such as `tcp://10.0.0.2:2376`.
        endpoint: String,
        /// Why the connection failed, or that the time limit was exceeded.
        #[source]
        source: Box<dyn std::error::Error + Send + Sync>,
    },
    /// The TLS files are unusable.
    #[error("the TLS configuration for {engine} is invalid: {reason}")]
    Identity {
        /// Hoist's name for the engine's host.
        engine: String,
        /// Which file is unusable, and why.
        reason: String,
    },
    /// The Docker context cannot be used.
    #[error("the Docker context `{context}` cannot be used: {reason}")]
    Context {
        /// The context's name; `current` if `config.json` cannot be read.
        context: String,
        /// What is wrong with the context or its files.
        reason: String,
    },
    /// The engine refused a call, or the call failed.
    #[error("{engine}: {action} failed: {message}")]
    Call {
        /// Hoist's name for the engine's host.
        engine: String,
        /// The purpose of the call, such as ``start container `web` ``.
        action: String,
        /// The HTTP status of the refusal; `None` for other failures.
        status: Option<u16>,
        /// The engine's message, or what is wrong with its response.
        message: String,
    },
    /// The cluster's managers have no majority. Nothing in the cluster can be read or changed.
    #[error("{engine}: {action} failed: the cluster has no leader because too few of its managers answer ({message})")]
    NoQuorum {
        /// Hoist's name for the host of the manager that was asked.
        engine: String,
        /// The purpose of the call, as in [`EngineError::Call`].
        action: String,
        /// The manager's message.
        message: String,
    },
    /// The image is not available on the engine and cannot be pulled.
    #[error("the image `{image}` cannot be pulled on {engine}: {reason}")]
    Image {
        /// Hoist's name for the engine's host.
        engine: String,
        /// The requested name of the image.
        image: String,
        /// The message of the registry or of the engine.
        reason: String,
    },
    /// The registry has the image for each platform, but not the index that lists them.
    #[error("the index of the image `{image}` cannot be pushed: {reason}")]
    Index {
        /// The name of the index.
        image: String,
        /// The message of the registry, or why it does not answer.
        reason: String,
    },
    /// An image cannot be copied from another engine.
    #[error("the image `{image}` cannot be copied to {engine}: {reason}")]
    Copy {
        /// Hoist's name for the host that should get the image.
        engine: String,
        /// The name of the image.
        image: String,
        /// Why the last attempt failed.
        reason: String,
    },
    /// A build failed.
    #[error("building `{image}` failed: {reason}")]
    Build {
        /// The name of the image to build.
        image: String,
        /// The builder's error message.
        reason: String,
        /// The last lines of the build's output, at most 20.
        output: Vec<String>,
    },
    /// A build needs something that the engine or this machine lacks.
    #[error("`{image}` cannot be built: {reason}")]
    BuildRefused {
        /// The name of the image to build.
        image: String,
        /// The setting, and what it needs.
        reason: String,
        /// What to do.
        hint: &'static str,
    },
    /// The build context cannot be read.
    #[error("the build context {} cannot be read", path.display())]
    BuildContext {
        /// The file or folder that cannot be read.
        path: PathBuf,
        /// Why it cannot be read.
        #[source]
        source: std::io::Error,
    },
}

fn is_tls_refusal(cause: &dyn std::error::Error) -> bool {
    crate::tls::refusal("", &cause_chain(cause)).is_some()
}

/// Treats a resource that no longer exists as removed.
pub fn unless_missing(removed: Result<(), EngineError>) -> Result<(), EngineError> {
    if_exists(removed).map(drop)
}

/// Returns `None` for a resource that does not exist.
pub(crate) fn if_exists<T>(answer: Result<T, EngineError>) -> Result<Option<T>, EngineError> {
    match answer {
        Err(error) if error.is_not_found() => Ok(None),
        other => other.map(Some),
    }
}

const OTHER_STORE: &str = "that engine has another image store, which would give it another id";

impl EngineError {
    /// Returns the error of an image that is in use under its id, which `engine` cannot give it.
    pub fn other_store(engine: &str, image: &crate::ImageName) -> EngineError {
        EngineError::Copy {
            engine: engine.to_owned(),
            image: image.to_string(),
            reason: OTHER_STORE.to_owned(),
        }
    }

    /// Returns whether the object does not exist.
    pub fn is_not_found(&self) -> bool {
        // Managers may pass on this response of the cluster with another status code.
        matches!(self, EngineError::Call { status: Some(404), .. })
            || matches!(self, EngineError::Call { status: Some(_), message, .. } if message.trim_end().ends_with(" not found"))
    }

    /// Returns whether the object already exists or is in use.
    pub fn is_conflict(&self) -> bool {
        matches!(self, EngineError::Call { status: Some(409), .. })
    }

    /// Returns whether the engine does not support the call, such as reading logs of a log driver
    /// that stores none.
    pub fn is_not_implemented(&self) -> bool {
        matches!(self, EngineError::Call { status: Some(501), .. })
    }

    /// Returns whether the engine could not be reached. The same call may succeed later.
    pub fn is_unreachable(&self) -> bool {
        matches!(self, EngineError::Unreachable { .. })
    }

    /// Returns whether someone else changed an object of the cluster between reading and updating
    /// it.
    pub fn is_out_of_sequence(&self) -> bool {
        matches!(self, EngineError::Call { message, .. } if message.contains("update out of sequence"))
    }

    /// Returns whether the engine is not in a cluster.
    pub fn is_out_of_cluster(&self) -> bool {
        matches!(self, EngineError::Call { message, .. } if message.contains("not part of a swarm"))
    }

    /// Returns whether the object cannot be removed yet because it is in use.
    pub fn is_in_use(&self) -> bool {
        let EngineError::Call { message, .. } = self else {
            return false;
        };
        self.is_conflict() || message.contains("in use") || message.contains("active endpoints")
    }

    /// Returns a hint on how to fix the error.
    pub fn hint(&self) -> Option<String> {
        if let EngineError::Image { reason, .. } | EngineError::Index { reason, .. } | EngineError::Build { reason, .. } =
            self
            && let Some(hint) = crate::rate_limit::hint(reason)
        {
            return Some(hint);
        }
        Some(match self {
            EngineError::Unreachable { engine, endpoint, .. } if endpoint.ends_with(crate::Endpoint::FORWARDED_SOCKET) => {
                format!(
                    "run `hoist hosts ssh {engine} docker version` to see why: Docker must run there, and the user must \
                     be in the group `docker`"
                )
            }
            EngineError::Unreachable { endpoint, .. } if endpoint.starts_with("unix://") => {
                "start the Docker Engine of this machine, or choose another one with `docker context use` or `DOCKER_HOST`".into()
            }
            EngineError::Unreachable { .. } => "run `hoist hosts ls` to see the state of the hosts; run `hoist up` to repair them".into(),
            EngineError::Identity { .. } => "run `hoist up` to recreate missing certificates".into(),
            EngineError::Context { .. } => "run `docker context ls` to list the contexts of this machine".into(),
            EngineError::NoQuorum { .. } => "start more of the cluster's managers: more than half of them must answer".into(),
            EngineError::Image { .. } => {
                "check the name of the image, log in to the registry with `docker login`, or build the image on this \
                 machine (Hoist copies local images to the hosts)".into()
            }
            EngineError::Index { .. } => {
                "this machine pushes the index: check that it reaches the registry, trusts its certificate and has a \
                 `docker login`".into()
            }
            EngineError::Copy { reason, .. } if reason.contains("no space left") => {
                "free disk space on the host, for example with `hoist image prune`".into()
            }
            EngineError::Copy { reason, .. } if reason == OTHER_STORE => {
                "run `hoist up` for the project of this image on the machine that has built it, which gives it a name \
                 for both stores; then run the same command again".into()
            }
            EngineError::Copy { .. } => "run the same command again; it skips the hosts that have the image".into(),
            EngineError::Build { .. } => "fix the Dockerfile and run the same command again".into(),
            EngineError::BuildRefused { hint, .. } => (*hint).into(),
            EngineError::BuildContext { .. } => "check `build.context` of the service".into(),
            EngineError::Call { .. } => return None,
        })
    }
}

/// Formats an error and its causes in one line. Omits causes whose text is already part of the
/// line.
pub fn cause_chain(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(error) = cause {
        let words = error.to_string();
        if !text.contains(&words) {
            text.push_str(": ");
            text.push_str(&words);
        }
        cause = error.source();
    }
    text
}

/// Cuts a message of Swarm, the engine or its runtime where it begins to quote the environment. What
/// follows can have the value, or parts of it.
pub(crate) fn without_environment(message: String) -> String {
    const SIGNS: [&str; 3] = ["expanding env", "invalid environment variable", "setenv"];
    let Some(start) = SIGNS.iter().filter_map(|sign| message.find(sign)).min() else {
        return message;
    };
    let is_name =
        |name: &&str| !name.is_empty() && name.chars().all(|one| one.is_alphanumeric() || "_.-".contains(one));
    let quoted = message[start..]
        .split_once('"')
        .and_then(|(_, rest)| rest.split(['=', '"']).next());
    match quoted.filter(is_name) {
        Some(name) => format!(
            "{}the value of the variable `{name}` is not accepted",
            &message[..start]
        ),
        None => format!("{}a variable of the environment is not accepted", &message[..start]),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hint_for_a_forwarded_socket_is_about_its_host() {
        let hint = |socket: &str| {
            let (engine, endpoint) = ("web-1".into(), format!("unix:///run/{socket}"));
            let source = "reset".into();
            EngineError::Unreachable {
                engine,
                endpoint,
                source,
            }
            .hint()
            .unwrap()
        };
        assert!(hint(crate::Endpoint::FORWARDED_SOCKET).contains("hoist hosts ssh web-1"));
        assert!(hint("docker.sock").contains("of this machine"));
    }
}
