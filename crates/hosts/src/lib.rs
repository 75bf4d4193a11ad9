//! Lists, creates and removes the hosts of a pool through [`Provider`]s.
//!
//! This module handles machines, addresses, logins and host keys. Docker on the hosts is the task
//! of `bootstrap`. `plan` and `bootstrap` use the data types of this module ([`Host`], [`Login`]),
//! and nothing here depends on them.

pub mod error;
pub mod groups;
mod jump;
mod key_pair;
pub mod local;
pub mod openstack;
pub mod patch_status;
pub mod providers;
mod records;
pub mod resources;
pub mod ssh;
mod zones;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use futures_util::future::{BoxFuture, ready};

pub use error::HostError;
pub use groups::{HostDifference, HostReplacement, difference};
pub use jump::Jump;
pub use key_pair::KeyPair;
pub use local::LocalProvider;
pub use openstack::OpenstackProvider;
pub use providers::Providers;
pub use resources::{HostChanges, OnChange, PortUse, ResourceAction, ResourceChange};
pub use ssh::{SshProvider, UnknownHostKeys};

/// One machine of a pool.
#[derive(Debug, Clone, PartialEq)]
pub struct Host {
    /// `GROUP-NUMBER`, unique in the pool. Machines that Hoist creates have it as their host name,
    /// and the host's cluster node has it as the label `dev.hoist.host`.
    pub name: String,
    pub group: String,
    pub pool: String,
    pub provider: ProviderKind,
    /// The provider's id of the machine: container id, server id or `user@address:port`.
    pub id: String,
    pub login: Login,
    /// The address at which the other hosts reach this host; `None` if bootstrap has to ask the
    /// host.
    pub private_address: Option<String>,
    /// The group's labels. Placement constraints can use them as `node.labels.KEY`.
    pub labels: BTreeMap<String, String>,
    /// The properties that the machine was created with and that cannot change (`image`, `flavor`),
    /// as written in the file; empty if the file did not set them. They are compared with the
    /// result of [`groups::creation_settings`] for the group. A missing key is not compared. A key
    /// that only this map has names a file whose content has changed (`user_data`).
    pub creation_settings: BTreeMap<String, String>,
    /// Whether the machine is running, according to the provider. Always true for `ssh` hosts that
    /// the file lists.
    pub running: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum ProviderKind {
    Local,
    Ssh,
    Openstack,
}

/// How to log in to a host over SSH.
#[derive(Debug, Clone, PartialEq)]
pub struct Login {
    /// An IP address, a DNS name or an alias of the user's SSH configuration.
    pub address: String,
    /// `None` means the port of the SSH configuration, or else 22.
    pub port: Option<u16>,
    /// `None` means the user of the SSH configuration.
    pub user: Option<String>,
    pub identity_file: Option<PathBuf>,
    pub host_key: HostKey,
    /// The machine through which SSH connects. `None` leaves that to the SSH configuration.
    pub jump: Option<Jump>,
}

/// How the host's key is verified. It is always verified.
#[derive(Debug, Clone, PartialEq)]
pub enum HostKey {
    /// Accept only this key (`ssh-ed25519 AAAA…`). While a key is replaced, a second line has the
    /// next.
    Pinned(String),
    /// Accept only keys in the user's `known_hosts`.
    KnownHosts,
    /// Accept an unknown key and add it to the user's `known_hosts`. Refuse a changed key.
    /// The operator is told the fingerprint.
    AcceptNew(Warn),
}

/// Shows a warning to the operator. All values compare as equal, because they are not part of a
/// host's identity.
#[derive(Clone)]
pub struct Warn(Arc<dyn Fn(String) + Send + Sync>);

impl Warn {
    pub fn new(show: impl Fn(String) + Send + Sync + 'static) -> Warn {
        Warn(Arc::new(show))
    }

    pub fn show(&self, message: String) {
        (self.0)(message);
    }
}

impl Default for Warn {
    fn default() -> Warn {
        Warn::new(drop)
    }
}

impl PartialEq for Warn {
    fn eq(&self, _: &Warn) -> bool {
        true
    }
}

impl std::fmt::Debug for Warn {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Warn")
    }
}

/// A host to create, or to start again if it exists and is stopped.
#[derive(Debug, Clone, PartialEq)]
pub struct HostRequest {
    pub name: String,
    pub group: String,
    pub pool: String,
    pub labels: BTreeMap<String, String>,
    /// The group's settings for its provider.
    pub settings: hoist_compose::model::GroupProvider,
}

/// A step in the creation of a host. `deploy` forwards it as an event.
#[derive(Debug, Clone, PartialEq)]
pub enum CreateProgress {
    /// Preparing a shared resource, such as the network or the host image. Contains a short
    /// description.
    Preparing(String),
    /// Requesting the machine.
    Creating,
    /// The machine exists and is booting.
    Booting,
}

/// Receives each progress message of a provider.
pub type OnProviderProgress<'a> = &'a (dyn Fn(CreateProgress) + Send + Sync);

/// Lists, creates and removes hosts. Every resource that a provider creates is marked with the
/// pool's name, so that later runs find it.
///
/// A provider makes no decisions: [`difference`] determines which hosts to create, remove or
/// replace. Before a caller uses [`Self::remove`], it has drained the host and removed it from the
/// cluster. A provider only has to report the properties that each host was created with
/// ([`Host::creation_settings`]).
pub trait Provider: Send + Sync {
    fn kind(&self) -> ProviderKind;

    /// Lists the pool's existing hosts by name, each with its [`Host::creation_settings`].
    ///
    /// The provider stores these properties with the machine when it creates it (as labels or
    /// metadata), as written in the file. Comparing it therefore needs no further call.
    fn list<'a>(&'a self, pool: &'a str) -> BoxFuture<'a, Result<Vec<Host>, HostError>>;

    /// Returns the resources to create, change and remove in addition to the hosts, for display in
    /// the plan. Changes nothing.
    ///
    /// This covers shared resources (network, rules, keys) and those of single hosts (ports,
    /// addresses). The result is empty if everything matches the file. Fails if one of the changes
    /// is known to be impossible.
    fn resources<'a>(
        &'a self,
        pool: &'a str,
        hosts: &'a HostChanges,
    ) -> BoxFuture<'a, Result<Vec<ResourceChange>, HostError>>;

    /// Returns the same as [`Self::resources`], and makes the changes that need not wait for a host
    /// to be created or removed. By default, all of them wait.
    ///
    /// Each `up` calls this before it creates any host, and again after it has removed hosts.
    fn update_resources<'a>(
        &'a self,
        pool: &'a str,
        hosts: &'a HostChanges,
        _done: OnChange<'a>,
    ) -> BoxFuture<'a, Result<Vec<ResourceChange>, HostError>> {
        self.resources(pool, hosts)
    }

    /// Returns the rules that [`Self::update_ports`] would create and remove.
    fn port_changes<'a>(&'a self, _ports: &'a PortUse) -> BoxFuture<'a, Result<Vec<ResourceChange>, HostError>> {
        Box::pin(ready(Ok(Vec::new())))
    }

    /// Opens the ports that the project needs, and closes those that nothing uses any more.
    /// [`Self::update_resources`] opens the ports of the file, but leaves others open.
    fn update_ports<'a>(&'a self, _ports: &'a PortUse, _done: OnChange<'a>) -> BoxFuture<'a, Result<(), HostError>> {
        Box::pin(ready(Ok(())))
    }

    /// Creates one host, or reuses what an interrupted run has left of it. Callers may create
    /// several hosts in parallel.
    fn create<'a>(
        &'a self,
        request: &'a HostRequest,
        progress: OnProviderProgress<'a>,
    ) -> BoxFuture<'a, Result<Host, HostError>>;

    /// Returns the host's public SSH key if others may know the private one, so that it must be
    /// replaced.
    fn exposed_host_key(&self, _host: &Host) -> Option<String> {
        None
    }

    /// Stores the keys that a host with an exposed key may have from now on. The replacement is
    /// complete if both are equal.
    fn pin_host_keys<'a>(
        &'a self,
        _host: &'a Host,
        _current: &'a str,
        _next: &'a str,
    ) -> BoxFuture<'a, Result<(), HostError>> {
        Box::pin(ready(Ok(())))
    }

    /// Returns what a plan should say besides its changes, after [`Self::resources`].
    fn notes(&self) -> BoxFuture<'_, Vec<String>> {
        Box::pin(ready(Vec::new()))
    }

    /// Returns this provider if it is that of a cloud.
    fn as_cloud(&self) -> Option<&OpenstackProvider> {
        None
    }

    /// Returns the hosts that seem to exist although [`Self::list`] lacks them, each with the
    /// reason.
    fn unlisted(&self) -> BoxFuture<'_, Result<Vec<(String, String)>, HostError>> {
        Box::pin(ready(Ok(Vec::new())))
    }

    /// Removes one host and all resources that belong only to it. Removing a host that no longer
    /// exists is no error. A replacement can then use the same name.
    fn remove<'a>(&'a self, host: &'a Host) -> BoxFuture<'a, Result<(), HostError>>;

    /// Removes the machine of a host that [`Self::create`] creates again. The host keeps its
    /// addresses if the provider can reserve them.
    fn remove_machine<'a>(&'a self, host: &'a Host) -> BoxFuture<'a, Result<(), HostError>> {
        self.remove(host)
    }

    /// Closes the ports that were opened on the pool's hosts for a deleted project. Returns the
    /// number of removed rules.
    fn withdraw<'a>(&'a self, project: &'a str) -> BoxFuture<'a, Result<usize, HostError>>;

    /// Removes the shared resources after the pool's last host was removed.
    fn remove_shared<'a>(&'a self, pool: &'a str, done: OnChange<'a>) -> BoxFuture<'a, Result<(), HostError>>;
}
