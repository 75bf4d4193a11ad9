//! Errors of the host bootstrap. Each names its host or pool, and most have a hint.

use super::pki::TrustError;
use super::ssh::failure::{LIMITED, TOO_MANY_KEYS, UNAPPROVED};
use super::ssh::tunnel::FORWARDING;
use hoist_engine::EngineError;

/// An error while a host is bootstrapped or joins its cluster.
#[derive(Debug, thiserror::Error)]
pub enum BootstrapError {
    /// There is no SSH connection to the host.
    #[error("{}: {reason}", no_ssh(host, address, *seconds))]
    NoSsh {
        host: String,
        address: String,
        /// Time for which the host did not answer. `None` if `ssh` itself fails on this machine,
        /// for example because it is not installed.
        seconds: Option<u64>,
        reason: String,
    },
    /// The SSH server refused the login.
    #[error("host `{host}` ({address}) refused the SSH key: {reason}")]
    LoginRefused {
        host: String,
        address: String,
        reason: String,
    },
    /// The host key is unknown, and unknown keys are not accepted.
    #[error("host `{host}` ({address}) has an unknown SSH host key")]
    UnknownHostKey {
        host: String,
        address: String,
        reason: String,
    },
    /// The host key differs from the known one.
    #[error("host `{host}` ({address}): the SSH host key has changed")]
    ChangedHostKey {
        host: String,
        address: String,
        reason: String,
    },
    /// sudo is missing or refuses to run without a password.
    #[error("host `{host}`: user `{user}` cannot become root: {reason}")]
    NoRoot { host: String, user: String, reason: String },
    /// The host lacks something that Hoist cannot install.
    #[error("host `{host}` cannot run Docker: {reason}")]
    Unsupported { host: String, reason: String },
    /// The host cannot get a protection that the file asks for, such as encryption or a firewall.
    #[error("host `{host}`: {reason}")]
    Unprotected { host: String, reason: String, hint: String },
    /// Something on the host or on the way to it keeps it from working in the cluster.
    #[error("host `{host}`: {reason}")]
    Obstacle { host: String, reason: String, hint: String },
    /// Docker could not be installed. `output` has the last lines of the package manager.
    #[error("host `{host}`: Docker could not be installed after {attempts} {}: {reason}", if *attempts == 1 { "attempt" } else { "attempts" })]
    Install {
        host: String,
        attempts: u32,
        reason: String,
        output: Vec<String>,
    },
    /// The host's `daemon.json` is not valid JSON. Hoist does not change it.
    #[error("host `{host}`: /etc/docker/daemon.json is not valid JSON: {reason}")]
    DaemonJson { host: String, reason: String },
    /// A step failed on the host.
    #[error("host `{host}`: {step} failed: {reason}")]
    Step {
        host: String,
        step: &'static str,
        reason: String,
        output: Vec<String>,
    },
    /// The engine answers but cannot run a container.
    #[error("host `{host}`: its engine cannot run a container: {reason}")]
    FirstContainer { host: String, reason: String },
    /// The Docker API's port is unreachable from this machine.
    #[error("host `{host}`: the Docker API at {address}:{port} does not answer: {reason}")]
    ApiUnreachable {
        host: String,
        address: String,
        port: u16,
        reason: String,
    },
    /// The Docker API accepted a client without a certificate. Hoist has closed the port.
    #[error("host `{host}`: the Docker API at {address}:{port} accepts connections without a certificate")]
    ApiOpen { host: String, address: String, port: u16 },
    /// A call to the host's engine failed.
    #[error("host `{host}`: {action} failed")]
    Engine {
        host: String,
        action: String,
        #[source]
        source: Box<EngineError>,
    },
    /// The file gives a machine another name than it has in the cluster.
    #[error("the machine at {address} is host `{name}` of the cluster, but the Compose file names it `{host}`")]
    OtherName {
        host: String,
        address: String,
        name: String,
    },
    /// The file gives a new machine the name of one that is still in the cluster.
    #[error("the machine at {address} cannot be host `{host}`: the machine at {holder} has that name in the cluster")]
    NameTaken {
        host: String,
        address: String,
        holder: String,
    },
    /// The host would have to leave the cluster and join it again, and the operator did not ask for
    /// that. `alternative` is a remedy without data loss.
    #[error("host `{host}` cannot return to the cluster: {reason}")]
    MustRejoin {
        host: String,
        reason: String,
        alternative: Option<String>,
    },
    /// The cluster cannot be created, joined or changed.
    #[error("pool `{pool}`: {reason}")]
    Cluster { pool: String, reason: String },
    /// The addresses of overlay networks collide with a network of a host.
    #[error("pool `{pool}`: {reason}")]
    AddressOverlap {
        pool: String,
        reason: String,
        cluster_exists: bool,
    },
    /// This machine may not use the pool or a host, or certificates are unusable.
    #[error("pool `{pool}`: {problem}")]
    Trust { pool: String, problem: TrustError },
}

fn no_ssh(host: &str, address: &str, seconds: Option<u64>) -> String {
    match seconds {
        Some(seconds) => format!("host `{host}` ({address}) did not answer SSH within {seconds} s"),
        None => format!("cannot connect to host `{host}` ({address}) with SSH"),
    }
}

/// What apt, and curl in dnf and zypper, say without DNS.
const NO_DNS: [&str; 2] = ["Temporary failure resolving", "Could not resolve"];

/// sshd refuses to forward a Unix socket if either option forbids it.
const ALLOW_FORWARDING: &str = "set both `AllowTcpForwarding` and `AllowStreamLocalForwarding` to `local` or `yes` in the \
                                host's /etc/ssh/sshd_config and sshd_config.d, and run `sudo systemctl reload ssh` there";

/// Returns a function that wraps the error of a failed call with the host and the attempted action.
pub(crate) fn during(host: &str, action: &'static str) -> impl FnOnce(EngineError) -> BootstrapError {
    let host = host.to_owned();
    move |source| BootstrapError::Engine {
        host,
        action: action.to_owned(),
        source: Box::new(source),
    }
}

impl BootstrapError {
    /// Returns the error of a step that failed without output.
    pub(crate) fn step(host: &str, step: &'static str, reason: impl std::fmt::Display) -> BootstrapError {
        BootstrapError::Step {
            host: host.to_owned(),
            step,
            reason: reason.to_string(),
            output: Vec::new(),
        }
    }

    /// Returns what the user can do about the error.
    pub fn hint(&self) -> Option<String> {
        let hint = match self {
            BootstrapError::NoSsh { address, reason, .. } if reason.contains(LIMITED) => format!(
                "do not connect for 30 s, check that `ssh {address}` works, and run the same command again; \
                 `sudo ufw insert 1 allow from YOUR_ADDRESS to any port 22` on the host lifts ufw's limit for you"
            ),
            BootstrapError::NoSsh { reason, .. } if reason.contains(UNAPPROVED) => {
                "unlock your SSH agent or password manager, run the same command again, and approve the login or touch \
                 the key when it asks"
                    .to_string()
            }
            BootstrapError::LoginRefused { reason, .. } if reason.contains(TOO_MANY_KEYS) => {
                "your SSH agent offers more keys than the host tries: set the host's `identity_file` to the right one; \
                 for a key that only the agent has, name a file with its public key (see `ssh-add -L`)"
                    .to_string()
            }
            BootstrapError::Step { step: FORWARDING, .. } => format!("{ALLOW_FORWARDING}, or remove `api: ssh` from `x-pool.docker`"),
            BootstrapError::NoSsh {
                address, seconds: None, ..
            } => format!("make sure that `ssh {address}` works on this machine; run `hoist up` again to continue"),
            BootstrapError::NoSsh { address, .. } => format!(
                "check that the machine is running and that `ssh {address}` works from here; run `hoist up` again to \
                 continue"
            ),
            BootstrapError::LoginRefused { .. } => {
                "set the host's `user` and `identity_file`, or load the key into the SSH agent".to_string()
            }
            BootstrapError::UnknownHostKey { address, .. } => {
                format!("compare the key, then log in once with `ssh {address}` or use `--accept-new-host-keys`")
            }
            BootstrapError::ChangedHostKey { address, .. } => format!(
                "if the machine was recreated, run `ssh-keygen -R {address}` to remove its old key; otherwise another \
                 machine may be answering at its address"
            ),
            BootstrapError::NoRoot { user, .. } => {
                format!(
                    "write `{user} ALL=(ALL) NOPASSWD: ALL` to /etc/sudoers.d/{user} on the host, or log in as root"
                )
            }
            BootstrapError::Unsupported { .. } => {
                "fix the host or remove it from `x-hosts`; with `install: never`, Hoist uses the installed Docker"
                    .to_string()
            }
            BootstrapError::Unprotected { hint, .. } | BootstrapError::Obstacle { hint, .. } => hint.clone(),
            BootstrapError::Install { output, .. } if output.iter().any(|line| line.starts_with("curl: (")) => {
                "the host cannot reach Docker's repository, and all new hosts of one command use the same source: let it \
                 reach download.docker.com, or set `x-pool.docker.install: distro`"
                    .to_string()
            }
            BootstrapError::Install { reason, output, .. } if output.iter().chain([reason]).any(|line| NO_DNS.iter().any(|own| line.contains(own))) => {
                "the host cannot resolve names: give it a DNS server (on OpenStack, `network.dns`), and run the same command again".to_string()
            }
            BootstrapError::Install { .. } => {
                "fix the host's package sources and run the same command again to continue; the full output is in \
                 /var/log/hoist-install.log on the host"
                    .to_string()
            }
            BootstrapError::DaemonJson { .. } => {
                "fix or remove the file on the host; Hoist does not change invalid files".to_string()
            }
            BootstrapError::Step { host, .. } => format!(
                "run the same command again to continue; if the error stays, remove its cause with `hoist hosts ssh {host}`"
            ),
            BootstrapError::FirstContainer { host, reason } => {
                let see_log = format!(
                    "see the log with `hoist hosts ssh {host} sudo journalctl -u docker`, fix the host and run the same \
                     command again"
                );
                if reason.to_lowercase().contains("apparmor") {
                    format!(
                        "install the package `apparmor` (`apparmor-parser` on SUSE) on the host, or remove `install: never` \
                         so that Hoist installs it; {see_log}"
                    )
                } else {
                    see_log
                }
            }
            BootstrapError::ApiUnreachable { port, .. } => format!(
                "open port {port} for this machine (firewall, security group), or set `x-pool: {{docker: {{api: ssh}}}}`, which \
                 needs only port 22, and an sshd without `AllowTcpForwarding no`"
            ),
            BootstrapError::ApiOpen { .. } => {
                "remove the configuration that exposes the API, such as an `ExecStart` option or a proxy; Hoist has \
                 closed the port"
                    .to_string()
            }
            BootstrapError::Engine { .. } => return None,
            BootstrapError::OtherName { .. } => {
                "list the machine only once, with its original group and `number`. To rename it, first remove it from \
                 the pool, because services with local volumes are pinned to the host name"
                    .to_string()
            }
            BootstrapError::NameTaken { .. } => "remove `number` of this machine, or set an unused number".to_string(),
            BootstrapError::MustRejoin { alternative, .. } => format!(
                "{}run `hoist hosts up --rejoin` to add the host to the cluster again. This restarts its replicas and \
                 removes labels set with `hoist hosts label`. The host keeps its name and its named volumes",
                alternative
                    .as_ref()
                    .map(|first| format!("{first}; otherwise "))
                    .unwrap_or_default()
            ),
            BootstrapError::Cluster { .. } => {
                "run `hoist hosts ls` to see the state of each host; docs/manual/recovery.md explains how to fix it"
                    .to_string()
            }
            BootstrapError::AddressOverlap { cluster_exists, .. } => match cluster_exists {
                true => "give the host other addresses, or remove it from `x-hosts`".to_string(),
                false => "set `x-pool.networks.pool` to a range that no host uses".to_string(),
            },
            BootstrapError::Trust { problem, .. } => problem.hint().to_string(),
        };
        Some(hint)
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn host_without_dns_gets_no_hint_about_packages() {
        let error = super::BootstrapError::Install {
            host: "web-1".to_owned(),
            attempts: 3,
            reason: "E: Unable to locate package docker.io".to_owned(),
            output: vec!["  Temporary failure resolving 'packages.test'".to_owned()],
        };
        assert!(error.hint().unwrap().contains("`network.dns`"));
    }
}
