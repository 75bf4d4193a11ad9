//! The `ssh` provider: existing machines that the file lists.
//!
//! It never creates, changes or removes a machine, and never connects to one; `bootstrap` does.

mod known_machine;

use std::collections::BTreeMap;

use futures_util::FutureExt;
use futures_util::future::{BoxFuture, ready};
use indexmap::IndexMap;

use super::groups::host_name;
use super::{
    CreateProgress, Host, HostChanges, HostError, HostKey, HostRequest, Login, OnChange, OnProviderProgress, Provider,
    ProviderKind, ResourceChange, Warn,
};
use hoist_compose::Project;
use hoist_compose::model::{GroupProvider, HostGroup, Pool, SshHost};
use hoist_engine::observation::ObservedNode;
pub use known_machine::KnownMachine;

/// How to handle a machine whose host key is neither in the file nor in `known_hosts`.
#[derive(Debug, Clone, PartialEq, Default)]
pub enum UnknownHostKeys {
    #[default]
    Refuse,
    /// Accept the key, because the operator explicitly requested it.
    Accept(Warn),
}

/// The machines that one file lists.
#[derive(Debug)]
pub struct SshProvider {
    hosts: Vec<Host>,
}

impl SshProvider {
    /// Creates the provider. Machines that are `known` keep their names, and stay hosts of the pool
    /// even if their group no longer lists them.
    pub fn new(
        groups: &IndexMap<String, HostGroup>,
        pool: &Pool,
        unknown: &UnknownHostKeys,
        known: &[KnownMachine],
    ) -> SshProvider {
        let mut hosts = Vec::new();
        for group in groups.values() {
            let GroupProvider::Ssh(entries) = &group.provider else {
                continue;
            };
            let host = |number, entry: &SshHost| {
                host(
                    &host_name(&group.name, number),
                    &group.name,
                    &pool.name,
                    &group.labels,
                    entry,
                    unknown,
                )
            };
            let known: Vec<&KnownMachine> = known.iter().filter(|machine| machine.group == group.name).collect();
            let numbers = known_machine::numbers(entries, &known);
            hosts.extend(numbers.iter().zip(entries).map(|(number, entry)| host(*number, entry)));
            for machine in known.iter().filter(|machine| !numbers.contains(&machine.number)) {
                let lost_address = entries.iter().any(|entry| machine.is_at(&entry.host, entry.port));
                hosts.push(Host {
                    running: !machine.down && !lost_address,
                    ..host(machine.number, &machine.entry(entries.first()))
                });
            }
        }
        SshProvider { hosts }
    }
}

/// Returns the host of a node whose group the file lacks. Parts of its login that the node has not
/// recorded are those of the file's first machine.
#[doc(hidden)]
pub fn of_node(node: &ObservedNode, project: &Project, unknown: &UnknownHostKeys) -> Option<Host> {
    let machine = KnownMachine::of_node(node)?;
    let first = project.hosts.values().find_map(|group| match &group.provider {
        GroupProvider::Ssh(entries) => entries.first(),
        _ => None,
    });
    let (pool, entry) = (&project.pool.name, machine.entry(first));
    Some(host(
        node.host_name(),
        &machine.group,
        pool,
        &BTreeMap::new(),
        &entry,
        unknown,
    ))
}

/// Returns the jump host that `bastion` names.
#[doc(hidden)]
pub fn bastion(machine: &SshHost, pool: &Pool, unknown: &UnknownHostKeys) -> Host {
    host("bastion", "", &pool.name, &BTreeMap::new(), machine, unknown)
}

fn host(
    name: &str,
    group: &str,
    pool: &str,
    labels: &BTreeMap<String, String>,
    machine: &SshHost,
    unknown: &UnknownHostKeys,
) -> Host {
    let host_key = match (&machine.host_key, unknown) {
        (Some(key), _) => HostKey::Pinned(key.clone()),
        (None, UnknownHostKeys::Refuse) => HostKey::KnownHosts,
        (None, UnknownHostKeys::Accept(warn)) => HostKey::AcceptNew(warn.clone()),
    };
    Host {
        name: name.to_owned(),
        group: group.to_owned(),
        pool: pool.to_owned(),
        provider: ProviderKind::Ssh,
        id: machine_id(machine),
        login: Login {
            jump: None,
            address: machine.host.clone(),
            port: machine.port,
            user: machine.user.clone(),
            identity_file: machine.identity_file.clone(),
            host_key,
        },
        private_address: machine.private_address.clone(),
        labels: labels.clone(),
        creation_settings: BTreeMap::new(),
        running: true,
    }
}

/// Returns `[USER@]HOST[:PORT]` with the parts that the file specifies. An IPv6 address with a port
/// is in brackets.
fn machine_id(machine: &SshHost) -> String {
    let user = machine.user.as_ref().map(|user| format!("{user}@")).unwrap_or_default();
    match machine.port {
        Some(port) if machine.host.contains(':') => format!("{user}[{}]:{port}", machine.host),
        Some(port) => format!("{user}{}:{port}", machine.host),
        None => format!("{user}{}", machine.host),
    }
}

impl Provider for SshProvider {
    fn kind(&self) -> ProviderKind {
        ProviderKind::Ssh
    }

    fn list<'a>(&'a self, pool: &'a str) -> BoxFuture<'a, Result<Vec<Host>, HostError>> {
        let hosts = self.hosts.iter().filter(|host| host.pool == pool).cloned();
        ready(Ok(hosts.collect())).boxed()
    }

    /// Returns nothing: this provider manages no other resources.
    fn resources<'a>(
        &'a self,
        _pool: &'a str,
        _hosts: &'a HostChanges,
    ) -> BoxFuture<'a, Result<Vec<ResourceChange>, HostError>> {
        ready(Ok(Vec::new())).boxed()
    }

    /// Returns the existing machine.
    fn create<'a>(
        &'a self,
        request: &'a HostRequest,
        progress: OnProviderProgress<'a>,
    ) -> BoxFuture<'a, Result<Host, HostError>> {
        let named = |host: &&Host| host.pool == request.pool && host.name == request.name;
        let found = self.hosts.iter().find(named).cloned();
        if found.is_some() {
            progress(CreateProgress::Booting);
        }
        ready(found.ok_or_else(|| HostError::NotInFile {
            host: request.name.clone(),
        }))
        .boxed()
    }

    /// Does nothing, because Hoist did not create the machine.
    fn remove<'a>(&'a self, _host: &'a Host) -> BoxFuture<'a, Result<(), HostError>> {
        ready(Ok(())).boxed()
    }

    /// Does nothing: Hoist manages no firewall rules for these machines.
    fn withdraw<'a>(&'a self, _project: &'a str) -> BoxFuture<'a, Result<usize, HostError>> {
        ready(Ok(0)).boxed()
    }

    fn remove_shared<'a>(&'a self, _pool: &'a str, _done: OnChange<'a>) -> BoxFuture<'a, Result<(), HostError>> {
        ready(Ok(())).boxed()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hoist_compose::model::DockerSettings;

    fn machine(host: &str) -> SshHost {
        SshHost {
            host: host.into(),
            number: 1,
            has_number: false,
            user: None,
            port: None,
            identity_file: None,
            host_key: None,
            private_address: None,
        }
    }

    fn provider(machines: Vec<SshHost>, unknown: UnknownHostKeys) -> SshProvider {
        let group = HostGroup {
            name: "db".into(),
            count: u32::try_from(machines.len()).unwrap(),
            labels: [("disk".to_owned(), "ssd".to_owned())].into(),
            provider: GroupProvider::Ssh(machines),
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
        SshProvider::new(&[("db".to_owned(), group)].into(), &pool, &unknown, &[])
    }

    #[tokio::test]
    async fn hosts_are_listed_in_file_order() {
        let second = SshHost {
            number: 2,
            ..machine("10.0.0.5")
        };
        let provider = provider(vec![machine("10.0.0.6"), second], UnknownHostKeys::Refuse);
        let hosts = provider.list("dev").await.unwrap();
        let addresses: Vec<_> = hosts
            .iter()
            .map(|h| (h.name.as_str(), h.login.address.as_str()))
            .collect();
        assert_eq!(addresses, [("db-1", "10.0.0.6"), ("db-2", "10.0.0.5")]);
        assert_eq!(hosts[0].labels["disk"], "ssd");
        assert!(hosts[0].running);
        assert!(provider.list("other").await.unwrap().is_empty());
    }

    #[tokio::test]
    async fn host_key_from_the_file_is_always_pinned() {
        let mut pinned = machine("a");
        pinned.host_key = Some("ssh-ed25519 AAAA".into());
        for (unknown, other) in [
            (UnknownHostKeys::Refuse, HostKey::KnownHosts),
            (
                UnknownHostKeys::Accept(Warn::default()),
                HostKey::AcceptNew(Warn::default()),
            ),
        ] {
            let hosts = provider(vec![pinned.clone(), machine("b")], unknown)
                .list("dev")
                .await
                .unwrap();
            assert_eq!(hosts[0].login.host_key, HostKey::Pinned("ssh-ed25519 AAAA".into()));
            assert_eq!(hosts[1].login.host_key, other);
        }
    }

    #[test]
    fn machine_id_contains_user_host_and_port() {
        let mut full = machine("fd00::1");
        assert_eq!(machine_id(&full), "fd00::1");
        full.port = Some(2222);
        full.user = Some("debian".into());
        assert_eq!(machine_id(&full), "debian@[fd00::1]:2222");
        full.host = "db.example.org".into();
        assert_eq!(machine_id(&full), "debian@db.example.org:2222");
    }

    #[tokio::test]
    async fn ssh_hosts_are_adopted_and_never_deleted() {
        let provider = provider(vec![machine("a")], UnknownHostKeys::Refuse);
        let mut request = HostRequest {
            name: "db-1".into(),
            group: "db".into(),
            pool: "dev".into(),
            labels: [].into(),
            settings: GroupProvider::Ssh(Vec::new()),
        };
        let host = provider.create(&request, &|_| {}).await.unwrap();
        assert_eq!(host, provider.list("dev").await.unwrap()[0]);
        provider.remove(&host).await.unwrap();
        assert_eq!(provider.list("dev").await.unwrap().len(), 1);
        request.name = "db-2".into();
        let error = provider.create(&request, &|_| {}).await.unwrap_err();
        assert_eq!(error.to_string(), "host `db-2` is not in the file");
    }
}
