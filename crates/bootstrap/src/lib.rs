//! Turns bare machines into members of a Swarm cluster: SSH, Docker installation, certificates and
//! cluster membership.
//!
//! The scripts and files that Hoist sends to hosts are the templates in `provision/`. This module
//! does not depend on a Compose project: callers pass [`BootstrapSettings`] and [`JoinOptions`].

pub mod applied_settings;
mod bootstrap_digest;
mod close_machine;
pub mod disks;
mod docker;
pub mod error;
pub mod esp;
mod facts;
mod files;
pub mod firewall;
#[doc(hidden)]
pub mod first_boot;
pub mod glance_download;
pub mod host_key;
mod interfaces;
mod membership;
pub mod patch;
pub mod paths;
pub mod pki;
mod preflight;
pub mod prober;
mod ready;
mod ssh;
mod templates;
#[doc(hidden)]
pub mod viewers;
#[doc(hidden)]
pub mod vrrp;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;

pub use bootstrap_digest::bootstrap_digest;
pub use close_machine::{close_machine, close_machine_later};
pub use docker::install::{image_install_script, install_script, is_version};
#[doc(hidden)]
pub use docker::source::DockerSource;
pub use error::BootstrapError;
pub use interfaces::Interfaces;
pub use membership::{
    AbsentHosts, Admission, JoinOptions, JoinedCluster, OnHostProgress, check_name, join, join_with, known_cluster,
    label_differences, leave, manager_change, manager_count, nodes_over_ssh, recovery, remove_host, restore_from,
    settle_managers, stored_state, usual_managers,
};
pub use pki::CertificateStore;
#[doc(hidden)]
pub use ready::Bootstrap;
pub use ready::{bootstrap, prepare};
#[doc(hidden)]
pub use ssh::logins::SharedLogins;
pub use ssh::options::{Route, interactive, real_address, route};
pub use ssh::pipeline;
pub use ssh::reach::reach;
pub use ssh::root_shell::RootShell;
pub use ssh::session::{ScriptOutput, SshSession, in_memory};
pub use ssh::tunnel::Tunnel;

use hoist_engine::{Endpoint, Engine};
use hoist_hosts::Host;

/// The desired state of every host of a pool.
#[derive(Debug, Clone, PartialEq)]
pub struct BootstrapSettings {
    pub pool: String,
    pub install: Install,
    /// A version pattern such as `28.*`.
    pub version: Option<String>,
    pub api: Api,
    /// The port of the Docker API.
    pub port: u16,
    /// Settings merged into the host's `daemon.json`. They override existing settings, except the
    /// TLS settings.
    pub daemon: serde_json::Map<String, serde_json::Value>,
    /// How long to wait until a host answers SSH.
    pub ssh_timeout: std::time::Duration,
    /// Take over hosts that are not known as the pool's.
    pub adopt: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Install {
    Auto,
    Distro,
    DockerCe,
    Never,
}

impl Install {
    /// Returns the value as in the Compose file.
    fn as_str(self) -> &'static str {
        match self {
            Install::Auto => "auto",
            Install::Distro => "distro",
            Install::DockerCe => "docker-ce",
            Install::Never => "never",
        }
    }
}

/// How clients reach the Docker API.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Api {
    Tls,
    Ssh,
    InsecureTcp,
}

impl Api {
    /// Returns the value as in the Compose file.
    fn as_str(self) -> &'static str {
        match self {
            Api::Tls => "tls",
            Api::Ssh => "ssh",
            Api::InsecureTcp => "insecure-tcp",
        }
    }
}

/// Facts that a host reports about itself.
#[derive(Debug, Clone, PartialEq)]
pub struct Facts {
    /// `ID` of os-release, such as `debian` or `fedora`.
    pub distribution: String,
    /// `VERSION_ID` of os-release, such as `12`.
    pub distribution_version: String,
    /// `apt`, `dnf` or `zypper`; `None` if the host has none of them.
    pub package_manager: Option<String>,
    /// Output of `uname -m`.
    pub architecture: String,
    pub kernel: String,
    pub user: String,
    pub sudo: Sudo,
    pub systemd: bool,
    pub ipvs: bool,
    /// Whether the kernel supports ESP, which encrypted overlay networks need.
    pub esp: bool,
    /// Whether the kernel enforces AppArmor profiles.
    pub apparmor: bool,
    /// `enforcing` or `permissive`; `None` if the kernel has no SELinux or it is disabled.
    pub selinux: Option<String>,
    /// 1 or 2.
    pub cgroup_version: u8,
    /// Free bytes on the file system that holds Docker's data.
    pub free_disk: u64,
    /// Total memory in bytes.
    pub memory: u64,
    pub hostname: String,
    /// The address of the interface with the default route.
    pub private_address: Option<IpAddr>,
    pub interfaces: Interfaces,
    /// The version of the installed Docker Engine.
    pub docker_version: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Sudo {
    /// The user is root.
    Root,
    /// `sudo -n` works.
    Passwordless,
    /// sudo is installed and asks for a password.
    AsksForPassword,
    /// sudo is not installed.
    Missing,
}

/// A step of a host's bootstrap. `deploy` forwards it as an event.
#[derive(Debug, Clone, PartialEq)]
pub enum BootstrapProgress {
    /// Waiting for SSH. `reason` is why the last attempt failed, if there was one.
    WaitingForSsh {
        reason: Option<String>,
    },
    WaitingForCloudInit,
    ReadingFacts,
    InstallingDocker {
        attempt: u32,
    },
    /// The package manager refreshes its lists and searches them for updates.
    CheckingUpdates,
    /// The package manager installs updates of the operating system.
    UpdatingPackages,
    Rebooting,
    WritingFiles,
    StartingDocker,
    /// The engine reloads its settings; containers keep running.
    ReloadingDocker,
    /// The change needs an engine restart, so it is postponed.
    Deferred {
        reason: &'static str,
    },
    VerifyingApi,
    StartingFirstContainer,
    /// The host is ready. `changed` is false if there was nothing to do.
    Ready {
        changed: bool,
        engine_version: String,
    },
    Joining,
    /// The host is a member, but its engine has no connection to the managers.
    Reconnecting,
    Joined,
    /// A message about the host for the user, reported once per run.
    Notice(String),
}

/// Receives each progress message.
pub type OnBootstrapProgress<'a> = &'a (dyn Fn(BootstrapProgress) + Send + Sync);

/// A host with a running engine whose API was verified. [`bootstrap`] and [`prepare`] create it.
#[derive(Debug, Clone)]
pub struct ReadyHost {
    pub host: Host,
    pub facts: Facts,
    /// The address at which the other hosts reach this host.
    pub private_address: String,
    pub endpoint: Endpoint,
    pub engine: Engine,
    /// With `api: ssh`, the tunnel that [`Self::engine`] uses. The engine is reachable until the
    /// tunnel is dropped.
    pub tunnel: Option<Arc<Tunnel>>,
    /// The node labels that record this bootstrap: its digest and its settings.
    pub bootstrap_labels: BTreeMap<String, String>,
    /// Whether this run changed anything on the host.
    pub changed: bool,
    /// Whether the engine had the state of a cluster before this run.
    #[doc(hidden)]
    pub was_member: bool,
    /// The directory for the sockets of further SSH connections to the host.
    pub(crate) runtime_directory: PathBuf,
}

/// The result of [`prepare`].
#[derive(Debug)]
pub enum Prepared {
    Ready(ReadyHost),
    /// The engine is in a cluster and would have to stop. Nothing was changed.
    Deferred(Deferred),
}

/// A host whose bootstrap was postponed.
#[derive(Debug)]
pub struct Deferred {
    /// Why the engine has to stop.
    pub reason: &'static str,
    /// The host in its current state; `None` if its engine is unreachable until it is changed.
    pub host: Option<ReadyHost>,
}

/// The folder on a host with the engine's key and certificates. Only root can read it.
const PKI_FOLDER: &str = "/etc/hoist/pki";

#[cfg(test)]
fn test_host() -> (Host, BootstrapSettings) {
    let login = hoist_hosts::Login {
        jump: None,
        address: "10.0.0.5".to_string(),
        port: None,
        user: Some("debian".to_string()),
        identity_file: None,
        host_key: hoist_hosts::HostKey::KnownHosts,
    };
    let host = Host {
        name: "web-1".to_string(),
        group: "web".to_string(),
        pool: "dev".to_string(),
        provider: hoist_hosts::ProviderKind::Ssh,
        id: "debian@10.0.0.5:22".to_string(),
        login,
        private_address: None,
        labels: Default::default(),
        creation_settings: Default::default(),
        running: true,
    };
    let settings = BootstrapSettings {
        pool: "dev".to_string(),
        install: Install::Auto,
        version: None,
        api: Api::Tls,
        port: 2376,
        daemon: serde_json::Map::new(),
        ssh_timeout: std::time::Duration::from_secs(60),
        adopt: false,
    };
    (host, settings)
}

#[cfg(test)]
fn test_survey() -> facts::HostSurvey {
    facts::HostSurvey {
        facts: Facts {
            distribution: "debian".to_string(),
            distribution_version: "12".to_string(),
            package_manager: Some("apt".to_string()),
            architecture: "x86_64".to_string(),
            kernel: "6.1".to_string(),
            user: "debian".to_string(),
            sudo: Sudo::Passwordless,
            systemd: true,
            ipvs: false,
            esp: false,
            apparmor: false,
            selinux: None,
            cgroup_version: 2,
            free_disk: 10 << 30,
            memory: 1 << 30,
            hostname: "web-1".to_string(),
            private_address: Some(IpAddr::from([10, 0, 0, 5])),
            interfaces: Interfaces::default(),
            docker_version: None,
        },
        state: facts::BootstrapState::default(),
    }
}

#[cfg(test)]
fn test_ready_host() -> ReadyHost {
    let (host, settings) = test_host();
    let endpoint = Endpoint::Tcp {
        address: "10.0.0.5".to_string(),
        port: 2376,
    };
    ReadyHost {
        bootstrap_labels: applied_settings::node_labels(&host, &settings),
        engine: Engine::new("web-1", &endpoint).unwrap(),
        host,
        facts: test_survey().facts,
        private_address: "10.0.0.5".to_string(),
        endpoint,
        tunnel: None,
        changed: false,
        was_member: false,
        runtime_directory: PathBuf::new(),
    }
}

#[cfg(test)]
fn test_node() -> hoist_engine::observation::ObservedNode {
    hoist_engine::observation::ObservedNode {
        id: "n1".to_string(),
        name: "web-1".to_string(),
        labels: Default::default(),
        manager: false,
        ready: true,
        active: true,
        address: "10.0.0.5".to_string(),
        engine_version: "28.0.1".to_string(),
        operating_system: "linux".to_string(),
        architecture: "x86_64".to_string(),
        version: 1,
        engine_labels: Default::default(),
        ..hoist_engine::observation::ObservedNode::default()
    }
}
