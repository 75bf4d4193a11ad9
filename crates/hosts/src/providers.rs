//! Creates the providers that the groups of one file need.
//!
//! The local engine is only requested if a group is `local`.

use std::path::Path;
use std::sync::Arc;

use super::groups::sort_hosts;
use super::local::LocalProvider;
use super::openstack::{Caller, CloudInputs, OpenstackProvider, SpecInputs};
use super::ssh::{SshProvider, UnknownHostKeys};
use super::{Host, HostError, Provider, ProviderKind};
use hoist_compose::model::HostGroup;
use hoist_engine::{Engine, EngineError};

/// The providers of one file's groups.
pub struct Providers {
    pool: String,
    by_kind: Vec<Arc<dyn Provider>>,
}

/// The operator's machine, as far as providers need it.
#[derive(Clone, Copy)]
pub struct OperatorMachine<'a> {
    /// Hoist's state directory.
    pub state: &'a Path,
    pub unknown_host_keys: &'a UnknownHostKeys,
    /// Accept hosts that this machine has no record of.
    pub adopt: bool,
    pub clouds: &'a CloudInputs,
    pub caller: &'a Caller,
    /// Returns the script that installs Docker in the image of local hosts, if there is one.
    pub install_script: &'a dyn Fn() -> Option<String>,
}

impl Providers {
    /// Creates the providers without calling any of them. `local_engine` returns the operator's own
    /// engine, and is called only if a group is `local`.
    ///
    /// # Errors
    ///
    /// The local engine is unavailable, or a provider cannot fulfil a group's settings.
    pub fn new(
        asked: SpecInputs<'_>,
        machine: OperatorMachine<'_>,
        local_engine: impl FnOnce() -> Result<Engine, EngineError>,
    ) -> Result<Providers, HostError> {
        let SpecInputs { groups, pool, .. } = asked;
        let has = |kind| groups.values().any(|group| ProviderKind::of(&group.provider) == kind);
        let mut by_kind: Vec<Arc<dyn Provider>> = Vec::new();
        if has(ProviderKind::Local) {
            let engine = local_engine().map_err(HostError::NoLocalEngine)?;
            let local = LocalProvider::new(engine, machine.state.to_owned()).with_docker((machine.install_script)());
            let local = local.around(&pool.ingress.address);
            by_kind.push(Arc::new(local.adopting(machine.adopt, machine.caller.warn.clone())));
        }
        if has(ProviderKind::Ssh) {
            by_kind.push(Arc::new(SshProvider::new(groups, pool, machine.unknown_host_keys, &[])));
        }
        if let Some(openstack) = OpenstackProvider::new(asked, machine)? {
            by_kind.push(Arc::new(openstack));
        }
        Ok(Providers {
            pool: pool.name.clone(),
            by_kind,
        })
    }

    /// Returns no providers, for a viewer.
    #[doc(hidden)]
    pub fn none(pool: &str) -> Providers {
        Providers {
            pool: pool.to_owned(),
            by_kind: Vec::new(),
        }
    }

    /// Returns the same providers with another one for `ssh` groups, if the file has such groups.
    pub fn with_ssh(&self, ssh: SshProvider) -> Providers {
        let ssh: Arc<dyn Provider> = Arc::new(ssh);
        let chosen = self
            .all()
            .map(|provider| if provider.kind() == ssh.kind() { &ssh } else { provider });
        Providers {
            pool: self.pool.clone(),
            by_kind: chosen.cloned().collect(),
        }
    }

    /// Returns the provider of a group.
    pub fn of_group(&self, group: &HostGroup) -> Result<Arc<dyn Provider>, HostError> {
        self.of(&group.name, ProviderKind::of(&group.provider))
    }

    /// Returns the provider of an existing host.
    pub fn of_host(&self, host: &Host) -> Result<Arc<dyn Provider>, HostError> {
        self.of(&host.group, host.provider)
    }

    fn of(&self, group: &str, kind: ProviderKind) -> Result<Arc<dyn Provider>, HostError> {
        self.all()
            .find(|provider| provider.kind() == kind)
            .cloned()
            .ok_or_else(|| unsupported(group, kind))
    }

    /// Returns whether a provider has rules for the ports of its hosts.
    pub fn filter_ports(&self) -> bool {
        self.cloud().is_some()
    }

    /// Returns the provider of the OpenStack groups.
    pub fn cloud(&self) -> Option<&OpenstackProvider> {
        self.all().find_map(|provider| provider.as_cloud())
    }

    /// Returns every provider that the file needs.
    pub fn all(&self) -> impl Iterator<Item = &Arc<dyn Provider>> {
        self.by_kind.iter()
    }

    /// Lists the pool's hosts of all these providers, sorted by group and number.
    pub async fn list(&self) -> Result<Vec<Host>, HostError> {
        let lists = self.all().map(|provider| provider.list(&self.pool));
        let mut hosts = futures_util::future::try_join_all(lists).await?.concat();
        sort_hosts(&mut hosts);
        Ok(hosts)
    }
}

pub(crate) fn unsupported(group: &str, kind: ProviderKind) -> HostError {
    HostError::Unsupported {
        group: group.to_owned(),
        provider: kind.as_str(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hoist_compose::model::{DockerSettings, GroupProvider, Openstack, Pool};

    fn providers(group: (&str, GroupProvider)) -> (Result<Providers, HostError>, HostGroup) {
        let group = HostGroup {
            name: group.0.into(),
            count: 1,
            labels: [].into(),
            provider: group.1,
        };
        let pool = Pool {
            name: "dev".into(),
            managers: None,
            encrypt: None,
            firewall: Default::default(),
            docker: DockerSettings::default(),
            networks: Default::default(),
            host_updates: Default::default(),
            prune: None,
            secrets_in_memory: false,
            ingress: Default::default(),
        };
        let asked = SpecInputs {
            groups: &[(group.name.clone(), group.clone())].into(),
            pool: &pool,
            project: "shop",
            published: &[],
        };
        let machine = OperatorMachine {
            state: Path::new("."),
            unknown_host_keys: &UnknownHostKeys::Refuse,
            adopt: false,
            clouds: &CloudInputs::default(),
            caller: &Caller::default(),
            install_script: &|| None,
        };
        (Providers::new(asked, machine, || panic!("no group is local")), group)
    }

    #[test]
    fn openstack_provider_is_created_without_login() {
        let settings = Openstack {
            allow: hoist_compose::model::Cidr::any(),
            ..Openstack::default()
        };
        let (providers, group) = providers(("web", GroupProvider::Openstack(Box::new(settings))));
        assert_eq!(
            providers.unwrap().of_group(&group).unwrap().kind(),
            ProviderKind::Openstack
        );
    }

    #[test]
    fn local_engine_is_not_required_without_local_groups() {
        let (providers, group) = providers(("db", GroupProvider::Ssh(Vec::new())));
        assert_eq!(providers.unwrap().of_group(&group).unwrap().kind(), ProviderKind::Ssh);
    }
}
