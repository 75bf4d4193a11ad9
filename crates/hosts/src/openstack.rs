//! The `openstack` provider: hosts are servers in a cloud. It also manages the network, rules and
//! keys that they share.
//!
//! An ownership mark finds all resources of a pool (`openstack/mark.rs`), and records confirm its
//! servers (`openstack/ownership.rs`). Hoist logs in with the first call that needs it. A file can
//! therefore be read and checked without access to the cloud.

mod apply;
#[doc(hidden)]
pub mod balancer;
mod caller;
mod change;
mod cloud_spec;
mod configuration;
mod designate;
mod difference;
mod error;
pub mod glance;
mod group_inputs;
mod host;
#[doc(hidden)]
pub mod in_memory;
mod location;
mod login_key;
mod lookup;
mod mark;
mod observed;
pub mod offers;
mod ownership;
mod planning;
mod quota;
mod removal;
mod request;
mod resource_creator;
mod rules;
mod server_body;
mod server_settings;
mod servers;
mod session;
mod survey;
mod user_data;
pub mod volumes;
mod watch;

use std::sync::Arc;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use tokio::sync::{Mutex, OnceCell};

use super::groups::sort_hosts;
use super::providers::{OperatorMachine, unsupported};
use super::{
    Host, HostChanges, HostError, HostKey, HostRequest, Jump, OnChange, OnProviderProgress, PortUse, Provider,
    ProviderKind, ResourceChange,
};
pub use caller::Caller;
use change::{CloudAction, CloudChange};
use cloud_spec::CloudSpec;
pub use cloud_spec::PublishedHostPort;
pub use cloud_spec::SpecInputs;
pub use configuration::CloudInputs;
pub use designate::CloudZone;
pub use error::CloudError;
use hoist_compose::model::{Bastion, GroupProvider};
use location::LocationRecord;
use observed::{ObservedCloud, SecurityGroup, Server};
use ownership::Ownership;
use request::{CloudRequest, CloudService};
use resource_creator::ResourceCreator;
use server_body::ServerInputs;
pub(super) use server_settings::creation_settings;
use session::CloudSession;

/// The servers of one pool in one cloud.
#[derive(Debug)]
pub struct OpenstackProvider {
    cloud_spec: CloudSpec,
    inputs: CloudInputs,
    /// The logged-in client for creating resources. The first call creates it.
    creator: OnceCell<ResourceCreator>,
    /// The last list of servers. Queries of shared resources reuse it.
    listed: Mutex<Vec<Server>>,
    /// The security groups that the last plan has found and not changed. The next query of ports reuses them.
    unchanged_groups: Mutex<Option<Vec<SecurityGroup>>>,
    /// The last plan since the servers were listed. The next update makes exactly its changes.
    planned: Mutex<Option<(HostChanges, planning::CloudPlan)>>,
    caller: Caller,
    location: LocationRecord,
    ownership: Ownership,
    jump: Jump,
    /// What the last update of the resources has prepared for new servers.
    server_inputs: Mutex<Option<Arc<ServerInputs>>>,
}

impl OpenstackProvider {
    /// Creates the provider for a file; `None` if no group uses OpenStack. Makes no API call.
    ///
    /// # Errors
    ///
    /// The file's settings are incomplete or contradict each other.
    pub fn new(asked: SpecInputs<'_>, machine: OperatorMachine<'_>) -> Result<Option<OpenstackProvider>, CloudError> {
        let Some(mut cloud_spec) = cloud_spec::read(asked)? else {
            return Ok(None);
        };
        for (group, settings) in &cloud_spec.groups {
            // Commands such as `ps` and `down` work without the file.
            if let Ok(Some(content)) = group_inputs::read_user_data(settings) {
                cloud_spec.user_data.insert(group.clone(), mark::short_digest(content));
            }
        }
        let jump = Jump::default();
        if let Some(Bastion::Existing(entry)) = &cloud_spec.first().bastion {
            jump.set(Some(crate::ssh::bastion(entry, asked.pool, machine.unknown_host_keys)));
        }
        Ok(Some(OpenstackProvider {
            jump,
            location: LocationRecord::new(machine.state, &cloud_spec.pool),
            ownership: Ownership::new(machine.state, &cloud_spec.pool, machine.adopt),
            cloud_spec,
            inputs: machine.clouds.clone(),
            caller: machine.caller.clone(),
            creator: OnceCell::new(),
            listed: Mutex::default(),
            unchanged_groups: Mutex::default(),
            planned: Mutex::default(),
            server_inputs: Mutex::default(),
        }))
    }

    async fn creator(&self) -> Result<&ResourceCreator, CloudError> {
        self.creator
            .get_or_try_init(|| async {
                let access = self.inputs.access(self.cloud_spec.first())?;
                Ok(ResourceCreator::new(
                    CloudSession::open(&access, self.caller.clone()).await?,
                    &self.cloud_spec.pool,
                    self.ownership.clone(),
                ))
            })
            .await
    }

    async fn list_hosts(&self) -> Result<Vec<Host>, CloudError> {
        let creator = self.creator().await?;
        self.location.check(&location::of(&creator.session)?)?;
        let servers = survey::servers(creator).await?;
        let mut names: Vec<&str> = servers
            .iter()
            .filter_map(|server| Some(server.metadata.get(mark::HOST)?.as_str()))
            .collect();
        names.sort_unstable();
        names.dedup();
        let of_names = names.into_iter().filter_map(|name| Server::of_host(&servers, name));
        let mut hosts: Vec<Host> = of_names.filter_map(|server| self.host_of(server)).collect();
        sort_hosts(&mut hosts);
        if self.cloud_spec.bastion.is_some() {
            self.jump.set(hosts.iter().find(|host| self.is_bastion(host)).cloned());
        }
        (*self.listed.lock().await, *self.planned.lock().await) = (servers, None);
        Ok(hosts)
    }

    /// Stores on this machine in which region and project the pool is.
    #[doc(hidden)]
    pub fn remember_location(&self) -> Result<(), CloudError> {
        let session = self.creator.get().map(|creator| &creator.session);
        session.map_or(Ok(()), |session| self.location.store(&location::of(session)?))
    }

    async fn observe(&self) -> Result<ObservedCloud, CloudError> {
        let listed = self.listed.lock().await.clone();
        Box::pin(survey::resources(&self.creator().await?.session, listed)).await
    }

    async fn update(&self, hosts: &HostChanges, done: OnChange<'_>) -> Result<Vec<ResourceChange>, CloudError> {
        let creator = self.creator().await?;
        let plan = match self.planned.lock().await.take() {
            Some((for_hosts, plan)) if for_hosts == *hosts => plan,
            _ => self.plan(hosts).await?,
        };
        if !plan.group_inputs.is_empty() {
            (self.caller.report)(creator.session.describe());
        }
        self.remember_location()?;
        let references = apply::apply(creator, &self.cloud_spec, &plan.cloud, &plan.difference, done).await?;
        if plan.changes_addresses() {
            servers::wait_for_addresses(creator, &self.observe().await?, self.cloud_spec.first().timeout).await?;
        }
        if !plan.balancer.is_empty() {
            Box::pin(self.update_balancer(done)).await?;
        }
        let shown = plan.shown();
        *self.server_inputs.lock().await = Some(Arc::new(ServerInputs {
            cloud_spec: self.cloud_spec.clone(),
            references,
            group_inputs: plan.group_inputs,
            keypair: plan.keypair,
        }));
        Ok(shown)
    }

    async fn create_host(&self, request: &HostRequest, progress: OnProviderProgress<'_>) -> Result<Host, HostError> {
        if !is_openstack(request) || !self.cloud_spec.groups.contains_key(&request.group) {
            return Err(unsupported(&request.group, ProviderKind::of(&request.settings)));
        }
        let server_inputs = self.server_inputs.lock().await.clone();
        let server_inputs = server_inputs.ok_or_else(|| server_body::unplanned(request))?;
        let server = servers::create(self.creator().await?, &server_inputs, request, progress).await?;
        let host = self.host_of(&server).ok_or_else(|| CloudError::Answer {
            action: format!("create server `{}`", server.name),
            reason: "the server lacks the metadata that it was created with".into(),
        })?;
        if self.is_bastion(&host) {
            self.jump.set(Some(host.clone()));
        }
        Ok(Host {
            labels: request.labels.clone(),
            ..host
        })
    }

    /// Stores the keys in the server's metadata, for other operators, and then in its record.
    async fn pin(&self, host: &Host, current: &str, next: &str) -> Result<(), CloudError> {
        let creator = self.creator().await?;
        let body = serde_json::json!({"metadata": {mark::HOST_KEY: current, mark::NEXT_HOST_KEY: next}});
        let action = format!("store the SSH host key of host `{}`", host.name);
        let request = CloudRequest::post(
            CloudService::Compute,
            format!("servers/{}/metadata", host.id),
            body,
            action,
        );
        // The call can be repeated after a lost answer.
        creator.session.create(&request, || async { Ok(None) }).await?;
        if self.is_bastion(host) {
            let mut bastion = host.clone();
            bastion.login.host_key = HostKey::Pinned(format!("{current}\n{next}"));
            self.jump.set(Some(bastion));
        }
        self.ownership.pin(&host.id, current, next)
    }

    /// Returns the pool's security group with the changes for these ports; `None` if it has none yet.
    async fn rules_for(&self, ports: &PortUse) -> Result<Option<(String, Vec<CloudChange>)>, CloudError> {
        let known = self.unchanged_groups.lock().await.take();
        let security_groups = match known {
            Some(groups) => groups,
            None => survey::security_groups(&self.creator().await?.session)
                .await?
                .unwrap_or_default(),
        };
        let cloud = ObservedCloud {
            security_groups,
            ..ObservedCloud::default()
        };
        let group = lookup::own_security_group(&self.cloud_spec, &cloud);
        Ok(group.map(|group| {
            (
                group.id.clone(),
                rules::of_ports(&self.cloud_spec, ports, group).changes(),
            )
        }))
    }

    async fn change_rules(&self, ports: &PortUse, done: OnChange<'_>) -> Result<(), CloudError> {
        let (creator, (group, changes)) = (self.creator().await?, self.rules_for(ports).await?.unwrap_or_default());
        for change in changes {
            match &change.action {
                CloudAction::OpenPort(rule) => apply::open(creator, &group, rule).await?,
                CloudAction::Remove { kind, id } => creator.remove(*kind, id).await?,
                _ => continue,
            }
            done(change.shown());
        }
        Ok(())
    }

    async fn withdraw(&self, project: &str) -> Result<usize, CloudError> {
        let creator = self.creator().await?;
        let cloud = self.observe().await?;
        apply::withdraw(creator, &cloud.security_groups, project).await
    }
}

fn is_openstack(request: &HostRequest) -> bool {
    matches!(request.settings, GroupProvider::Openstack(_))
}

impl Provider for OpenstackProvider {
    fn kind(&self) -> ProviderKind {
        ProviderKind::Openstack
    }

    fn list<'a>(&'a self, _pool: &'a str) -> BoxFuture<'a, Result<Vec<Host>, HostError>> {
        async { Ok(self.list_hosts().await?) }.boxed()
    }

    fn resources<'a>(
        &'a self,
        _pool: &'a str,
        hosts: &'a HostChanges,
    ) -> BoxFuture<'a, Result<Vec<ResourceChange>, HostError>> {
        Box::pin(async {
            let plan = self.plan(hosts).await?;
            Ok(self.planned.lock().await.insert((hosts.clone(), plan)).1.shown())
        })
    }

    fn update_resources<'a>(
        &'a self,
        _pool: &'a str,
        hosts: &'a HostChanges,
        done: OnChange<'a>,
    ) -> BoxFuture<'a, Result<Vec<ResourceChange>, HostError>> {
        async move { Ok(self.update(hosts, done).await?) }.boxed()
    }

    fn port_changes<'a>(&'a self, ports: &'a PortUse) -> BoxFuture<'a, Result<Vec<ResourceChange>, HostError>> {
        async {
            let (_, changes) = self.rules_for(ports).await?.unwrap_or_default();
            Ok(changes.iter().map(CloudChange::shown).collect())
        }
        .boxed()
    }

    fn update_ports<'a>(&'a self, ports: &'a PortUse, done: OnChange<'a>) -> BoxFuture<'a, Result<(), HostError>> {
        async move { Ok(self.change_rules(ports, done).await?) }.boxed()
    }

    fn create<'a>(
        &'a self,
        request: &'a HostRequest,
        progress: OnProviderProgress<'a>,
    ) -> BoxFuture<'a, Result<Host, HostError>> {
        self.create_host(request, progress).boxed()
    }

    fn notes(&self) -> BoxFuture<'_, Vec<String>> {
        self.plan_notes().boxed()
    }

    fn as_cloud(&self) -> Option<&OpenstackProvider> {
        Some(self)
    }

    fn unlisted(&self) -> BoxFuture<'_, Result<Vec<(String, String)>, HostError>> {
        async { Ok(survey::unlisted(self.creator().await?, &self.observe().await?).await?) }.boxed()
    }

    fn exposed_host_key(&self, host: &Host) -> Option<String> {
        self.ownership.exposed_key(&host.id)
    }

    fn pin_host_keys<'a>(
        &'a self,
        host: &'a Host,
        current: &'a str,
        next: &'a str,
    ) -> BoxFuture<'a, Result<(), HostError>> {
        async move { Ok(self.pin(host, current, next).await?) }.boxed()
    }

    fn remove<'a>(&'a self, host: &'a Host) -> BoxFuture<'a, Result<(), HostError>> {
        async { Ok(removal::host(self.creator().await?, &self.cloud_spec, host).await?) }.boxed()
    }

    fn remove_machine<'a>(&'a self, host: &'a Host) -> BoxFuture<'a, Result<(), HostError>> {
        async { Ok(removal::server(self.creator().await?, host).await?) }.boxed()
    }

    fn remove_shared<'a>(&'a self, _pool: &'a str, done: OnChange<'a>) -> BoxFuture<'a, Result<(), HostError>> {
        let removing = async move {
            self.remove_pool(done).await?;
            self.ownership.forget_all()?;
            Ok(self.location.store("")?)
        };
        removing.boxed()
    }

    fn withdraw<'a>(&'a self, project: &'a str) -> BoxFuture<'a, Result<usize, HostError>> {
        async { Ok(self.withdraw(project).await?) }.boxed()
    }
}
