//! Compares the host groups of a file with the existing hosts of the pool.
//!
//! Pure: it uses only names, numbers and settings. The caller decides when to remove or replace a
//! host.

use std::collections::{BTreeMap, BTreeSet};

use indexmap::IndexMap;

use super::{Host, HostRequest, ProviderKind};
use hoist_base::difference::{Consequence, Difference, Reason};
use hoist_compose::model::{Bastion, CloudNetwork, GroupProvider, HostGroup, Pool};

/// The difference between the hosts that exist and those that a file requests.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct HostDifference {
    /// Hosts to create, in the file's order. Stopped hosts are among them: creating such a host
    /// starts it again.
    pub create: Vec<HostRequest>,
    /// Names of the hosts in [`Self::create`] that exist but are stopped.
    pub stopped: BTreeSet<String>,
    /// Hosts of this file's groups, in the file's order and with the file's current labels. They
    /// are followed by hosts of groups that only other projects of the pool define.
    pub keep: Vec<Host>,
    /// Hosts beyond their group's count or no longer in its list, and hosts of a group whose
    /// provider has changed.
    pub remove: Vec<Host>,
    /// Hosts of [`Self::keep`] whose creation settings differ from the file.
    pub replace: Vec<HostReplacement>,
}

/// A host that no longer matches its group's settings.
#[derive(Debug, Clone, PartialEq)]
pub struct HostReplacement {
    pub host: Host,
    /// The request for the new host, with the same name.
    pub request: HostRequest,
    /// The differences, such as `image: debian:12 → debian:13`.
    pub why: Reason,
}

impl ProviderKind {
    /// Returns the provider for a group's settings.
    pub fn of(settings: &GroupProvider) -> ProviderKind {
        match settings {
            GroupProvider::Local(_) => ProviderKind::Local,
            GroupProvider::Ssh(_) => ProviderKind::Ssh,
            GroupProvider::Openstack(_) => ProviderKind::Openstack,
        }
    }

    /// Returns the provider's key in the file.
    pub fn as_str(self) -> &'static str {
        match self {
            ProviderKind::Local => "local",
            ProviderKind::Ssh => "ssh",
            ProviderKind::Openstack => "openstack",
        }
    }
}

/// Returns the name of the host with this number. Numbers start at 1.
pub fn host_name(group: &str, number: u32) -> String {
    format!("{group}-{number}")
}

/// Returns the settings of a group that cannot change on an existing machine. If they differ from
/// the machine's [`Host::creation_settings`], the machine must be replaced.
pub fn creation_settings(settings: &GroupProvider) -> BTreeMap<String, String> {
    match settings {
        GroupProvider::Local(local) => [("image".to_owned(), local.image.clone())].into(),
        // Hoist does not create these machines, so it cannot replace them.
        GroupProvider::Ssh(_) => BTreeMap::new(),
        GroupProvider::Openstack(cloud) => super::openstack::creation_settings(cloud),
    }
}

/// Describes how the host differs from its group's settings; `None` if nothing differs or the
/// host's properties are unknown.
fn differs(host: &Host, settings: &GroupProvider) -> Option<Reason> {
    let has_former_default = host
        .creation_settings
        .get("image")
        .is_some_and(|image| image == "debian:12");
    if has_former_default && matches!(settings, GroupProvider::Local(local) if local.has_default_image) {
        return None;
    }
    let wanted = creation_settings(settings);
    let compared = host
        .creation_settings
        .iter()
        .filter_map(|(key, old)| match wanted.get(key) {
            Some(new) => Difference::between(key, old, new, Consequence::NeedsConsent),
            None => Some(Difference::hidden(key, Consequence::NeedsConsent)),
        });
    let differences: Vec<Difference> = compared.collect();
    (!differences.is_empty()).then(|| differences.into())
}

/// Returns the number in a host's name; `None` if [`host_name`] would not create that name.
pub fn host_number(host: &Host) -> Option<u32> {
    number_in(&host.group, &host.name)
}

/// Does the same as [`host_number`] for the name of a host in this group.
pub fn number_in(group: &str, name: &str) -> Option<u32> {
    let number = name.strip_prefix(group)?.strip_prefix('-')?.parse().ok()?;
    (host_name(group, number) == name).then_some(number)
}

/// Sorts hosts by group and then by number: `web-2` before `web-10`.
pub fn sort_hosts(hosts: &mut [Host]) {
    hosts.sort_by_cached_key(|host| {
        let number = host_number(host).unwrap_or(u32::MAX);
        (host.group.clone(), number, host.name.clone())
    });
}

/// Compares the groups of one file with the hosts of its pool. Keeps hosts whose group is not in
/// the file, because they belong to another project of the pool.
///
/// Each group keeps its hosts with the lowest numbers, up to its count. New hosts get the lowest
/// free numbers. If a host from the middle is removed and the count is reduced by one, no other
/// host is affected.
pub fn difference(groups: &IndexMap<String, HostGroup>, pool: &Pool, existing: &[Host]) -> HostDifference {
    let mut difference = HostDifference::default();
    for group in groups.values() {
        for number in numbers(group, existing) {
            let name = host_name(&group.name, number);
            let request = HostRequest {
                name,
                group: group.name.clone(),
                pool: pool.name.clone(),
                labels: group.labels.clone(),
                settings: group.provider.clone(),
            };
            match existing
                .iter()
                .find(|host| host.name == request.name && is_of(host, group))
            {
                Some(host) if host.running => {
                    let host = Host {
                        labels: group.labels.clone(),
                        ..host.clone()
                    };
                    if let Some(why) = differs(&host, &group.provider) {
                        difference.replace.push(HostReplacement {
                            host: host.clone(),
                            request,
                            why,
                        });
                    }
                    difference.keep.push(host);
                }
                found => {
                    difference.stopped.extend(found.map(|host| host.name.clone()));
                    difference.create.push(request);
                }
            }
        }
    }
    for host in existing {
        match groups.get(&host.group) {
            None => difference.keep.push(host.clone()),
            Some(group) => {
                let wanted = is_of(host, group)
                    && host_number(host).is_some_and(|number| numbers(group, existing).contains(&number));
                if !wanted {
                    difference.remove.push(host.clone());
                }
            }
        }
    }
    crate::zones::assign(groups, existing, &mut difference);
    difference
}

/// Returns the numbers of the group's hosts after all changes.
fn numbers(group: &HostGroup, existing: &[Host]) -> BTreeSet<u32> {
    let count = usize::try_from(group.count).unwrap_or(usize::MAX);
    let there: BTreeSet<u32> = (existing.iter())
        .filter(|host| is_of(host, group) && is_listed(host, group))
        .filter_map(host_number)
        .filter(|number| *number > 0)
        .collect();
    let mut numbers: BTreeSet<u32> = there.into_iter().take(count).collect();
    for free in 1.. {
        if numbers.len() >= count {
            break;
        }
        numbers.insert(free);
    }
    numbers
}

/// Returns whether the file still has the machine of a host. Only `ssh` groups list machines.
pub fn is_listed(host: &Host, group: &HostGroup) -> bool {
    let GroupProvider::Ssh(entries) = &group.provider else {
        return true;
    };
    host.running
        && entries
            .iter()
            .any(|entry| entry.host == host.login.address && entry.port == host.login.port)
}

fn is_of(host: &Host, group: &HostGroup) -> bool {
    host.group == group.name && host.provider == ProviderKind::of(&group.provider)
}

/// Returns the name of the host through which the operator reaches the others.
pub fn bastion(groups: &IndexMap<String, HostGroup>) -> Option<String> {
    groups.values().find_map(|group| match &group.provider {
        GroupProvider::Openstack(own) if own.bastion == Some(Bastion::FirstHost) && group.count > 0 => {
            Some(host_name(&group.name, 1))
        }
        _ => None,
    })
}

/// Returns whether overlay networks should be encrypted. By default, they are if other machines may
/// share the network of the hosts, which is any network that Hoist did not create.
pub fn wants_encryption(groups: &IndexMap<String, HostGroup>, pool: &Pool) -> bool {
    let is_shared = |group: &HostGroup| match &group.provider {
        GroupProvider::Local(_) => false,
        GroupProvider::Ssh(_) => true,
        GroupProvider::Openstack(settings) => !matches!(settings.network, Some(CloudNetwork::New(_))),
    };
    pool.encrypt.unwrap_or_else(|| groups.values().any(is_shared))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{HostKey, Login};
    use hoist_compose::model::{DockerSettings, LocalHosts};

    fn group(name: &str, count: u32) -> (String, HostGroup) {
        let group = HostGroup {
            name: name.into(),
            count,
            labels: [("tier".to_owned(), name.to_owned())].into(),
            provider: GroupProvider::Local(LocalHosts {
                has_default_image: false,
                image: "debian:12".into(),
                bare: false,
            }),
        };
        (name.into(), group)
    }

    fn pool() -> Pool {
        Pool {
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
        }
    }

    fn host(group: &str, number: u32) -> Host {
        Host {
            name: host_name(group, number),
            group: group.into(),
            pool: "dev".into(),
            provider: ProviderKind::Local,
            id: format!("id-{group}-{number}"),
            login: Login {
                jump: None,
                address: "10.213.0.2".into(),
                port: None,
                user: None,
                identity_file: None,
                host_key: HostKey::KnownHosts,
            },
            private_address: None,
            labels: [].into(),
            creation_settings: [].into(),
            running: true,
        }
    }

    fn names<'a>(hosts: impl IntoIterator<Item = &'a Host>) -> Vec<&'a str> {
        hosts.into_iter().map(|host| host.name.as_str()).collect()
    }

    fn wanted(difference: &HostDifference) -> Vec<&str> {
        difference.create.iter().map(|request| request.name.as_str()).collect()
    }

    #[test]
    fn empty_pool_gets_all_hosts_in_file_order() {
        let difference = difference(&[group("web", 2), group("db", 1)].into(), &pool(), &[]);
        assert_eq!(wanted(&difference), ["web-1", "web-2", "db-1"]);
        assert_eq!(difference.create[0].pool, "dev");
        assert!(difference.keep.is_empty() && difference.remove.is_empty());
    }

    #[test]
    fn missing_host_is_recreated_and_others_are_kept() {
        let existing = [host("web", 1), host("web", 3)];
        let difference = difference(&[group("web", 3)].into(), &pool(), &existing);
        assert_eq!(wanted(&difference), ["web-2"]);
        assert_eq!(names(&difference.keep), ["web-1", "web-3"]);
    }

    #[test]
    fn smaller_count_removes_highest_host_numbers() {
        let existing = [host("web", 1), host("web", 2), host("web", 10)];
        let difference = difference(&[group("web", 1)].into(), &pool(), &existing);
        assert_eq!(names(&difference.keep), ["web-1"]);
        assert_eq!(names(&difference.remove), ["web-2", "web-10"]);
    }

    #[test]
    fn gap_in_host_numbers_is_kept_if_the_count_matches() {
        let existing = [host("web", 1), host("web", 3)];
        let difference = difference(&[group("web", 2)].into(), &pool(), &existing);
        assert_eq!(names(&difference.keep), ["web-1", "web-3"]);
        assert!(difference.create.is_empty() && difference.remove.is_empty());
    }

    #[test]
    fn host_of_the_former_default_image_stays() {
        for (image, has_default_image, stays) in [
            ("debian:12", true, true),
            ("debian:12", false, false),
            ("own", true, false),
        ] {
            let mut host = host("web", 1);
            host.creation_settings.insert("image".into(), image.into());
            let local = LocalHosts {
                image: "debian:13".into(),
                has_default_image,
                bare: false,
            };
            assert_eq!(differs(&host, &GroupProvider::Local(local)).is_none(), stays);
        }
    }

    #[test]
    fn host_with_another_image_is_kept_and_listed_for_replacement() {
        let mut existing = [host("web", 1), host("web", 2), host("web", 3)];
        existing[0].creation_settings.insert("image".into(), "debian:13".into());
        existing[1].creation_settings.insert("image".into(), "debian:12".into());
        let difference = difference(&[group("web", 3)].into(), &pool(), &existing);
        assert_eq!(names(&difference.keep), ["web-1", "web-2", "web-3"]);
        let [replacement] = &difference.replace[..] else {
            panic!("{:?}", difference.replace)
        };
        assert_eq!(replacement.host.name, "web-1");
        assert_eq!(replacement.request.name, "web-1");
        assert_eq!(replacement.why.text, "image: debian:13 → debian:12");
    }

    #[test]
    fn hosts_of_undeclared_groups_are_kept() {
        let existing = [host("cache", 1), host("web", 1)];
        let difference = difference(&[group("web", 1)].into(), &pool(), &existing);
        assert_eq!(names(&difference.keep), ["web-1", "cache-1"]);
        assert!(difference.remove.is_empty());
    }

    #[test]
    fn group_name_is_not_confused_with_a_host_name() {
        let existing = [host("web-1", 1)];
        let difference = difference(&[group("web", 1)].into(), &pool(), &existing);
        assert_eq!(wanted(&difference), ["web-1"]);
        assert_eq!(names(&difference.keep), ["web-1-1"]);
    }

    #[test]
    fn stopped_host_is_requested_again() {
        let mut stopped = host("web", 1);
        stopped.running = false;
        let difference = difference(&[group("web", 1)].into(), &pool(), &[stopped]);
        assert_eq!(wanted(&difference), ["web-1"]);
        assert!(difference.keep.is_empty() && difference.remove.is_empty());
        assert_eq!(difference.stopped, ["web-1".to_owned()].into());
    }

    #[test]
    fn kept_hosts_get_the_labels_from_the_file() {
        let difference = difference(&[group("web", 1)].into(), &pool(), &[host("web", 1)]);
        assert_eq!(difference.keep[0].labels["tier"], "web");
    }

    #[test]
    fn provider_change_recreates_the_hosts() {
        let (name, mut web) = group("web", 1);
        web.provider = GroupProvider::Ssh(Vec::new());
        let difference = difference(&[(name, web)].into(), &pool(), &[host("web", 1)]);
        assert_eq!(wanted(&difference), ["web-1"]);
        assert_eq!(names(&difference.remove), ["web-1"]);
    }

    #[test]
    fn hosts_are_sorted_by_group_and_number() {
        let mut hosts = [host("web", 10), host("web", 2), host("db", 1)];
        sort_hosts(&mut hosts);
        assert_eq!(names(&hosts), ["db-1", "web-2", "web-10"]);
    }

    #[test]
    fn malformed_host_names_have_no_number() {
        let mut malformed = host("web", 1);
        for name in ["web-01", "web-+1", "web", "web-1x"] {
            malformed.name = name.into();
            assert_eq!(host_number(&malformed), None, "{name}");
        }
    }
}
