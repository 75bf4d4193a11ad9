//! The `local` provider: hosts are containers on the operator's own engine, each with systemd and
//! sshd.
//!
//! Labels find the resources of a pool, and records in the state directory confirm them
//! (`local/ownership.rs`). The pool's client key is there too, and Hoist replaces it if it is lost.
//!
//! The SSH keys are copied into a container before its first start. A container that was never
//! started may lack them, so it does not count as a host and is created again.
//!
//! The provider does not install anything inside a host; `bootstrap` does.

mod addresses;
mod boot;
mod container;
mod image;
mod keys;
mod network;
mod ownership;
mod reach;
mod resources;
mod subnets;

use std::path::PathBuf;

use futures_util::FutureExt;
use futures_util::future::{BoxFuture, ready, try_join_all};
use tokio::sync::{Mutex, OnceCell};

use super::groups::sort_hosts;
use super::key_pair::KeyPair;
use super::providers::unsupported;
use super::records::Records;
use super::{
    CreateProgress, Host, HostChanges, HostError, HostRequest, OnChange, OnProviderProgress, Provider, ProviderKind,
    ResourceChange, Warn,
};
use addresses::Addresses;
use container::{ADDRESS, AUTHORIZED_KEYS, ContainerInputs, HOST_KEY_FILE, LOGIN_USER_ID, Privilege};
use hoist_compose::model::{GroupProvider, PoolAddress};
use hoist_engine::containers::UploadedFile;
use hoist_engine::error::{cause_chain, unless_missing};
use hoist_engine::labels::{HOST, POOL};
use hoist_engine::observation::ObservedContainer;
use hoist_engine::{Engine, EngineError, RetryPolicy, retry};
use keys::ClientKey;
use network::PoolNetwork;
use ownership::{HostRecord, has_host_name};

/// How many addresses to try if the engine refuses some that seem free.
const ADDRESS_TRIES: usize = 8;

/// The local hosts on one engine.
#[derive(Debug)]
pub struct LocalProvider {
    engine: Engine,
    state: PathBuf,
    adopt: bool,
    warn: Warn,
    images: image::HostImages,
    addresses: Addresses,
    client_keys: Mutex<()>,
    /// The privilege that this machine allows; `None` until the first host was created.
    privilege: Mutex<Option<Privilege>>,
    /// Why this machine cannot reach the hosts.
    obstacle: OnceCell<Option<&'static str>>,
}

impl LocalProvider {
    /// Creates the provider. `state` is Hoist's state directory; a pool's client key is
    /// `pools/POOL/id_ed25519` in it.
    pub fn new(engine: Engine, state: PathBuf) -> LocalProvider {
        LocalProvider {
            engine,
            state,
            adopt: false,
            warn: Warn::default(),
            images: image::HostImages::default(),
            addresses: Addresses::default(),
            client_keys: Mutex::default(),
            privilege: Mutex::default(),
            obstacle: OnceCell::new(),
        }
    }

    /// Sets whether hosts without a record are adopted, and the receiver of warnings about them.
    pub fn adopting(self, adopt: bool, warn: Warn) -> LocalProvider {
        LocalProvider { adopt, warn, ..self }
    }

    /// Gives a new pool the network of its virtual address.
    pub(crate) fn around(mut self, address: &PoolAddress) -> LocalProvider {
        if let PoolAddress::Virtual(address) = address {
            self.addresses.shared = Some(*address);
        }
        self
    }

    /// Sets the script that installs Docker in host images. Without one, all hosts are bare.
    pub fn with_docker(self, install_script: Option<String>) -> LocalProvider {
        let images = image::HostImages::with_docker(install_script);
        LocalProvider { images, ..self }
    }

    async fn list_hosts(&self, pool: &str) -> Result<Vec<Host>, HostError> {
        let (listed, network) = tokio::join!(self.sorted_containers(pool), self.check_existing_network(pool));
        let (containers, ignored) = listed?;
        for name in ignored {
            self.warn.show(format!(
                "ignoring container `{name}`: it has the labels of pool `{pool}`, but is not a host"
            ));
        }
        network?;
        let key = keys::client_key_file(&self.state, pool);
        if !containers.is_empty() && !key.exists() {
            self.client_key(pool).await?;
        }
        let hosts = containers.iter().filter(|container| is_complete(container));
        let mut hosts: Vec<Host> = hosts.filter_map(|found| container::host_of(found, &key)).collect();
        sort_hosts(&mut hosts);
        Ok(hosts)
    }

    async fn create_host(&self, request: &HostRequest, progress: OnProviderProgress<'_>) -> Result<Host, HostError> {
        let GroupProvider::Local(settings) = &request.settings else {
            return Err(unsupported(&request.group, ProviderKind::of(&request.settings)));
        };
        let key = self.client_key(&request.pool).await?;
        let found = match self.find(request).await? {
            Some(incomplete) if !is_complete(&incomplete) => {
                self.discard(&incomplete.id, request).await?;
                None
            }
            found => found,
        };
        match found {
            Some(found) => self.resume(&found, request, progress).await?,
            None => {
                self.check_reach(request, progress).await?;
                // Get the image first, so that nothing is created if it is unavailable.
                let images = &self.images;
                let image = images
                    .ensure(&self.engine, &request.name, settings, progress, &self.warn)
                    .await?;
                let network = self.network(request, progress).await?;
                progress(CreateProgress::Creating);
                self.create_container(request, &image, &network, &key).await?;
                progress(CreateProgress::Booting);
                self.watch_boot(request).await?;
            }
        }
        let created = self.find(request).await?;
        created
            .and_then(|created| container::host_of(&created, &key.file))
            .ok_or_else(|| HostError::Local {
                host: request.name.clone(),
                action: "finding its container".into(),
                source: Box::new(call_failed(
                    &self.engine,
                    "list containers",
                    "the container no longer exists, or lacks Hoist's labels",
                )),
            })
    }

    /// Starts a stopped host or unpauses a paused one. Does nothing if the host is running.
    async fn resume(
        &self,
        found: &ObservedContainer,
        request: &HostRequest,
        progress: OnProviderProgress<'_>,
    ) -> Result<(), HostError> {
        let failed = |source| failed(&request.name, "starting its existing container", source);
        match found.state.as_str() {
            "exited" => {
                progress(CreateProgress::Booting);
                self.engine.start_container(&found.id).await.map_err(failed)?;
                self.watch_boot(request).await
            }
            // The container exits right after each start.
            "restarting" => self.watch_boot(request).await,
            "paused" => self.engine.unpause_container(&found.id).await.map_err(failed),
            _ => Ok(()),
        }
    }

    async fn create_container(
        &self,
        request: &HostRequest,
        image: &str,
        network: &PoolNetwork,
        key: &ClientKey,
    ) -> Result<(), HostError> {
        // If a user removed the container by hand, its volumes remain and contain the state of an
        // old cluster.
        self.remove_volumes(&request.pool, &request.name).await?;
        let host_key = KeyPair::generate(&request.name).await?;
        let nameservers = container::nameservers();
        let failed = |source| failed(&request.name, "creating its container", source);
        let mut tries = ADDRESS_TRIES;
        loop {
            tries -= 1;
            let reserve = self
                .addresses
                .reserve(&self.engine, &request.pool, &request.name, network);
            let address = reserve.await.map_err(failed)?;
            let inputs = ContainerInputs {
                request,
                image,
                network: &network.name,
                address,
                host_key: &host_key.public,
                nameservers: &nameservers,
            };
            let files = [
                file(HOST_KEY_FILE, 0o600, 0, &host_key.private),
                file(
                    &format!("{HOST_KEY_FILE}.pub"),
                    0o644,
                    0,
                    &format!("{}\n", host_key.public),
                ),
                authorized_keys(&format!("{}\n", key.public)),
            ];
            match self.start_new(&inputs, &files).await {
                Ok(()) => return Ok(()),
                Err(error) if is_address_taken(&error) && tries > 0 => {
                    self.addresses.refuse(&request.pool, &request.name, address).await;
                }
                Err(error) => {
                    self.remove_volumes(&request.pool, &request.name).await?;
                    return Err(error);
                }
            }
        }
    }

    async fn network(&self, request: &HostRequest, progress: OnProviderProgress<'_>) -> Result<PoolNetwork, HostError> {
        let pool = &request.pool;
        let on_create = || {
            progress(CreateProgress::Preparing("network".into()));
            self.change_records(pool, |records| records.put_new(&network::name(pool)))
        };
        let network = self.addresses.network(&self.engine, pool, on_create).await?;
        self.check_network(pool, &network).map(|()| network)
    }

    /// Starts a new container. The first host of a run tries full privilege, and all others use the
    /// privilege that worked.
    async fn start_new(&self, inputs: &ContainerInputs<'_>, files: &[UploadedFile]) -> Result<(), HostError> {
        let mut known = self.privilege.lock().await;
        if let Some(privilege) = *known {
            drop(known);
            return self.start_with(inputs, files, privilege).await;
        }
        match self.start_with(inputs, files, Privilege::Full).await {
            Ok(()) => *known = Some(Privilege::Full),
            Err(error) if is_address_taken(&error) => return Err(error),
            Err(refused) => {
                tracing::debug!(
                    refused = cause_chain(&refused),
                    "cannot start a privileged container, trying without `SYS_RESOURCE`"
                );
                // There is no third way, so the other hosts need not wait for the result.
                *known = Some(Privilege::ByParts);
                drop(known);
                self.start_with(inputs, files, Privilege::ByParts).await?;
            }
        }
        Ok(())
    }

    async fn start_with(
        &self,
        inputs: &ContainerInputs<'_>,
        files: &[UploadedFile],
        privilege: Privilege,
    ) -> Result<(), HostError> {
        let name = container::container_name(&inputs.request.pool, &inputs.request.name);
        let body = inputs.body(privilege);
        let failed = |source| failed(&inputs.request.name, "creating its container", source);
        let created = self.engine.create_container(&name, None, body).await.map_err(failed)?;
        let record = HostRecord {
            name: inputs.request.name.clone(),
            container: created.id.clone(),
            host_key: inputs.host_key.to_owned(),
        };
        let started = async {
            self.change_records(&inputs.request.pool, |records| records.put(&created.id, &record))?;
            self.engine.upload(&created.id, "/", files).await.map_err(failed)?;
            self.engine.start_container(&created.id).await.map_err(failed)
        };
        if let Err(error) = started.await {
            self.remove_container(&created.id, &inputs.request.name).await?;
            return Err(error);
        }
        Ok(())
    }

    /// Returns the pool's client key, and creates it if it is missing. Existing hosts accept the
    /// new key before it is stored, so an interrupted run changes nothing.
    async fn client_key(&self, pool: &str) -> Result<ClientKey, HostError> {
        let _one_at_a_time = self.client_keys.lock().await;
        let path = keys::client_key_file(&self.state, pool);
        if let Some(key) = keys::read_client_key(&path).await? {
            return Ok(key);
        }
        let pair = KeyPair::generate(&format!("hoist-{pool}")).await?;
        let (hosts, _) = self.sorted_containers(pool).await?;
        let replaced = hosts.iter().filter(|host| is_complete(host)).map(|host| {
            let name = host.labels.get(HOST).map_or(pool, String::as_str);
            self.admit(&host.id, name, &pair.public)
        });
        try_join_all(replaced).await?;
        keys::write_client_key(&path, &pair).await
    }

    /// Adds a client key to a host's accepted keys. Other operators' keys stay.
    async fn admit(&self, container: &str, host: &str, public: &str) -> Result<(), HostError> {
        let failed = |source| failed(host, "adding the pool's new SSH key", source);
        let accepted = boot::read_file(&self.engine, container, AUTHORIZED_KEYS)
            .await
            .map_err(failed)?;
        let files = [authorized_keys(&format!("{accepted}{public}\n"))];
        self.engine.upload(container, "/", &files).await.map_err(failed)
    }

    async fn watch_boot(&self, request: &HostRequest) -> Result<(), HostError> {
        let Some(container) = self.find(request).await? else {
            return Ok(());
        };
        let address = container.labels.get(ADDRESS).cloned().unwrap_or_default();
        match boot::watch(&self.engine, &container, &address).await {
            Ok(boot::BootOutcome::Stopped { output }) => Err(HostError::StoppedAtBoot {
                host: request.name.clone(),
                output,
            }),
            Ok(boot::BootOutcome::Up | boot::BootOutcome::Slow) => Ok(()),
            Err(source) => Err(failed(&request.name, "waiting for it to boot", source)),
        }
    }

    async fn find(&self, request: &HostRequest) -> Result<Option<ObservedContainer>, HostError> {
        let (own, _) = self.sorted_containers(&request.pool).await?;
        Ok(own
            .into_iter()
            .find(|found| found.labels.get(HOST) == Some(&request.name)))
    }

    async fn discard(&self, container: &str, request: &HostRequest) -> Result<(), HostError> {
        self.remove_container(container, &request.name).await?;
        self.remove_volumes(&request.pool, &request.name).await
    }

    async fn remove_container(&self, container: &str, host: &str) -> Result<(), HostError> {
        let removed = self.engine.remove_container(container, true, true).await;
        unless_missing(removed).map_err(|source| failed(host, "removing its container", source))
    }

    async fn remove_volumes(&self, pool: &str, host: &str) -> Result<(), HostError> {
        for volume in container::volume_names(pool, host) {
            unless_missing(self.engine.remove_volume(&volume, true).await)
                .map_err(|source| failed(host, "removing its volumes", source))?;
        }
        Ok(())
    }

    async fn remove_host(&self, host: &Host) -> Result<(), HostError> {
        self.remove_container(&host.id, &host.name).await?;
        self.remove_volumes(&host.pool, &host.name).await?;
        self.addresses.forget_host(&host.pool, &host.name).await;
        Ok(())
    }

    async fn remove_pool(&self, pool: &str, done: OnChange<'_>) -> Result<(), HostError> {
        self.addresses.forget_pool(pool).await;
        let network = network::find(&self.engine, pool).await;
        let network = network.map_err(|source| pool_failed(pool, "finding its network", source))?;
        // Remove what an interrupted run has left. The engine may still be processing requests of
        // that run, so retry.
        let emptied = retry(RetryPolicy::default(), EngineError::is_in_use, || async {
            let labelled = self.engine.containers(&[&label(POOL, pool), HOST]).await?;
            for left in labelled.iter().filter(|left| has_host_name(left, pool)) {
                unless_missing(self.engine.remove_container(&left.id, true, true).await)?;
            }
            network::remove(&self.engine, pool).await
        });
        emptied
            .await
            .map_err(|source| pool_failed(pool, "removing its network", source))?;
        if network.is_some() {
            done(ResourceChange::removed_with_pool("network", &network::name(pool)));
        }
        // Remove the volumes of containers that were removed by hand.
        let failed = |source| pool_failed(pool, "removing its volumes", source);
        let left = self.engine.volumes(&[&label(POOL, pool), HOST]).await.map_err(failed)?;
        let prefix = container::container_name(pool, "");
        for volume in left.iter().filter(|volume| volume.name.starts_with(&prefix)) {
            unless_missing(self.engine.remove_volume(&volume.name, true).await).map_err(failed)?;
            done(ResourceChange::removed_with_pool("volume", &volume.name));
        }
        self.change_records(pool, Records::remove_all)?;
        keys::remove_client_key(&keys::client_key_file(&self.state, pool))
    }
}

/// Returns whether the container was started at least once and therefore has its keys.
fn is_complete(container: &ObservedContainer) -> bool {
    !matches!(container.state.as_str(), "created" | "dead" | "removing")
}

/// Detects the error by its text, because the engine has no status code for it.
fn is_address_taken(error: &HostError) -> bool {
    cause_chain(error).contains("Address already in use")
}

fn label(key: &str, value: &str) -> String {
    format!("{key}={value}")
}

/// Returns the error of a call whose failure Hoist has found, not the engine.
fn call_failed(engine: &Engine, action: &str, message: &str) -> EngineError {
    EngineError::Call {
        engine: engine.name.clone(),
        action: action.to_owned(),
        status: None,
        message: message.to_owned(),
    }
}

fn authorized_keys(keys: &str) -> UploadedFile {
    file(AUTHORIZED_KEYS, 0o600, LOGIN_USER_ID, keys)
}

fn file(path: &str, mode: u32, owner: u64, content: &str) -> UploadedFile {
    UploadedFile {
        path: path.to_owned(),
        content: content.as_bytes().to_vec(),
        mode,
        user: owner,
        group: owner,
    }
}

fn failed(host: &str, action: &str, source: EngineError) -> HostError {
    if source.is_unreachable() {
        return HostError::NoLocalEngine(source);
    }
    HostError::Local {
        host: host.to_owned(),
        action: action.to_owned(),
        source: Box::new(source),
    }
}

fn pool_failed(pool: &str, action: &str, source: EngineError) -> HostError {
    if source.is_unreachable() {
        return HostError::NoLocalEngine(source);
    }
    HostError::LocalPool {
        pool: pool.to_owned(),
        action: action.to_owned(),
        source: Box::new(source),
    }
}

impl Provider for LocalProvider {
    fn kind(&self) -> ProviderKind {
        ProviderKind::Local
    }

    fn list<'a>(&'a self, pool: &'a str) -> BoxFuture<'a, Result<Vec<Host>, HostError>> {
        self.list_hosts(pool).boxed()
    }

    fn resources<'a>(
        &'a self,
        pool: &'a str,
        hosts: &'a HostChanges,
    ) -> BoxFuture<'a, Result<Vec<ResourceChange>, HostError>> {
        resources::missing(self, pool, hosts).boxed()
    }

    fn create<'a>(
        &'a self,
        request: &'a HostRequest,
        progress: OnProviderProgress<'a>,
    ) -> BoxFuture<'a, Result<Host, HostError>> {
        self.create_host(request, progress).boxed()
    }

    fn remove<'a>(&'a self, host: &'a Host) -> BoxFuture<'a, Result<(), HostError>> {
        self.remove_host(host).boxed()
    }

    /// Does nothing: local hosts have no firewall rules for projects.
    fn withdraw<'a>(&'a self, _project: &'a str) -> BoxFuture<'a, Result<usize, HostError>> {
        ready(Ok(0)).boxed()
    }

    fn remove_shared<'a>(&'a self, pool: &'a str, done: OnChange<'a>) -> BoxFuture<'a, Result<(), HostError>> {
        self.remove_pool(pool, done).boxed()
    }
}
