//! Derives the desired cloud resources from the file: the settings of its groups, and the ports
//! that the project publishes.
//!
//! Pure. The loader has already checked each group's settings (`hoist_compose::model::Openstack`).
//! This module checks the settings that all groups of a pool share, and rejects those that the
//! provider does not support.

use indexmap::IndexMap;

use super::error::CloudError;
use hoist_compose::model::{
    Cidr, CloudName, CloudNetwork, CloudRouter, DockerApi, FloatingIp, GroupProvider, HostGroup, IpVersion, NamedBy,
    Openstack, Pool, PoolAddress,
};

/// Nova allows 60 characters in a tag, and the ownership mark needs some of them.
const LONGEST_POOL: usize = 48;

/// A port that the project publishes on its hosts.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct PublishedHostPort {
    /// `tcp`, `udp` or `sctp`.
    pub protocol: &'static str,
    pub port: u16,
}

/// The desired state of one file's OpenStack resources.
#[derive(Debug, Clone, PartialEq)]
pub struct CloudSpec {
    pub pool: String,
    pub project: String,
    pub network: NetworkSpec,
    pub address: PoolAddress,
    pub published: Vec<PublishedHostPort>,
    /// The Docker API's port, if it is used over the network.
    pub docker_port: Option<u16>,
    pub encrypt: bool,
    /// Whether the firewall of the hosts lets no more through than `allow` and `publish_to`.
    pub hosts_filter: bool,
    /// The host of the pool through which the others are reached.
    pub bastion: Option<String>,
    pub groups: IndexMap<String, Openstack>,
    /// The labels of each group, as JSON.
    pub labels: IndexMap<String, String>,
    /// The digest of each group's `user_data`, if the file is readable. The provider adds them.
    pub user_data: IndexMap<String, String>,
}

#[derive(Debug, Clone, PartialEq)]
pub enum NetworkSpec {
    /// An existing network, which Hoist does not change. If both are `None`, the project's only
    /// network is used.
    Existing {
        network: Option<CloudName>,
        subnet: Option<CloudName>,
    },
    New {
        name: String,
        cidr: Cidr,
        dns: Vec<String>,
        router: RouterSpec,
    },
}

#[derive(Debug, Clone, PartialEq)]
pub enum RouterSpec {
    None,
    Existing(CloudName),
    New {
        name: String,
        /// `None` means the only external network of the cloud.
        external: Option<CloudName>,
    },
}

/// The parts of a file that the provider needs.
#[derive(Debug, Clone, Copy)]
pub struct SpecInputs<'a> {
    pub groups: &'a IndexMap<String, HostGroup>,
    pub pool: &'a Pool,
    pub project: &'a str,
    pub published: &'a [PublishedHostPort],
}

/// Derives the desired resources of a file; `None` if no group uses OpenStack.
///
/// # Errors
///
/// [`CloudError::Settings`]: a setting is missing, unsupported, or different between groups that
/// must share it.
pub fn read(asked: SpecInputs<'_>) -> Result<Option<CloudSpec>, CloudError> {
    let mut groups: IndexMap<String, Openstack> = IndexMap::new();
    for group in asked.groups.values() {
        if let GroupProvider::Openstack(settings) = &group.provider {
            groups.insert(group.name.clone(), (**settings).clone());
        }
    }
    let Some((first_name, first)) = groups.first() else {
        return Ok(None);
    };
    for (name, settings) in &groups {
        check_shared(first_name, first, name, settings)?;
        check_supported(asked.groups, name, settings)?;
    }
    if asked.pool.name.len() > LONGEST_POOL {
        return Err(wrong(
            first_name,
            format!("the pool's name is longer than {LONGEST_POOL} characters, which is too long for a server tag"),
            "set a shorter name: `x-pool: {name: …}`",
        ));
    }
    if first.allow.is_empty() {
        return Err(wrong(
            first_name,
            "`allow` is missing: without it, SSH and the Docker API would be open to all addresses",
            "set the addresses that may reach them, such as your own: `x-openstack: {allow: [203.0.113.7/32]}`",
        ));
    }
    let docker = &asked.pool.docker;
    Ok(Some(CloudSpec {
        pool: asked.pool.name.clone(),
        project: asked.project.to_owned(),
        network: network(&asked.pool.name, first),
        address: asked.pool.ingress.address.clone(),
        published: asked.published.to_vec(),
        docker_port: (docker.api != DockerApi::Ssh).then_some(docker.port),
        encrypt: crate::groups::wants_encryption(asked.groups, asked.pool),
        hosts_filter: hosts_filter(asked.pool, first),
        bastion: crate::groups::bastion(asked.groups),
        labels: (groups.keys())
            .map(|name| (name.clone(), serde_json::json!(asked.groups[name].labels).to_string()))
            .collect(),
        user_data: IndexMap::new(),
        groups,
    }))
}

impl CloudSpec {
    /// Returns the first group's settings, for the settings that all groups share.
    pub fn first(&self) -> &Openstack {
        &self.groups[0]
    }

    /// Returns whether Hoist gives this name to the server group of one of the file's groups.
    pub fn owns_server_group(&self, name: &str) -> bool {
        let mut groups = self.groups.keys();
        groups.any(|group| super::mark::shared_resource(&self.pool, Some(group)) == name)
    }

    /// Returns whether the file names a floating IP.
    pub fn names_address(&self, address: &str) -> bool {
        let mut all = self.groups.values().flat_map(|settings| &settings.floating_addresses);
        all.any(|named| named.to_string() == address)
    }

    /// Returns whether a floating IP that Hoist has allocated for a host must outlive it.
    pub fn keeps_address(&self, host: Option<&str>, address: &str) -> bool {
        let own = host.and_then(|host| self.groups.get(host.rsplit_once('-')?.0));
        self.names_address(address) || own.unwrap_or(self.first()).keep_floating_ips
    }

    /// Returns the IP version of the hosts' login addresses: 4 or 6.
    pub fn ip_version(&self) -> u8 {
        if self.first().ip_version == Some(IpVersion::V6) {
            6
        } else {
            4
        }
    }
}

fn hosts_filter(pool: &Pool, settings: &Openstack) -> bool {
    let is_within = |inner: &[Cidr], outer: &[Cidr]| {
        inner.iter().all(|one| {
            outer
                .iter()
                .any(|other| other.prefix <= one.prefix && other.overlaps(*one))
        })
    };
    let firewall = &pool.firewall;
    firewall.enabled == Some(true)
        && is_within(&firewall.allow, &settings.allow)
        && is_within(
            &firewall.publish_to.clone().unwrap_or_else(Cidr::any),
            &settings.publish_to,
        )
}

fn network(pool: &str, settings: &Openstack) -> NetworkSpec {
    let created = match &settings.network {
        None => {
            return NetworkSpec::Existing {
                network: None,
                subnet: None,
            };
        }
        Some(CloudNetwork::Existing { network, subnet }) => {
            return NetworkSpec::Existing {
                network: network.clone(),
                subnet: subnet.clone(),
            };
        }
        Some(CloudNetwork::New(created)) => created,
    };
    let router = match &created.router {
        CloudRouter::None => RouterSpec::None,
        CloudRouter::Existing(router) => RouterSpec::Existing(router.clone()),
        CloudRouter::New { name, external } => RouterSpec::New {
            name: name.clone().unwrap_or_else(|| pool.to_owned()),
            external: external.clone().or_else(|| floating_from(settings).cloned()),
        },
    };
    NetworkSpec::New {
        name: created.name.clone().unwrap_or_else(|| pool.to_owned()),
        cidr: Cidr {
            address: created.cidr.network(),
            ..created.cidr
        },
        dns: created.dns.iter().map(ToString::to_string).collect(),
        router,
    }
}

/// Returns the external network from which these servers get floating IPs.
pub fn floating_from(settings: &Openstack) -> Option<&CloudName> {
    match &settings.floating_ip {
        FloatingIp::From(network) => Some(network),
        FloatingIp::Unset | FloatingIp::None => None,
    }
}

/// Checks that all groups have the same shared settings. All hosts of a pool use one cloud, one
/// network and one security group.
fn check_shared(first_name: &str, first: &Openstack, name: &str, other: &Openstack) -> Result<(), CloudError> {
    let differs = [
        ("cloud", first.cloud != other.cloud),
        ("region", first.region != other.region),
        ("interface", first.interface != other.interface),
        ("cacert", first.cacert != other.cacert),
        ("insecure", first.insecure != other.insecure),
        ("network", first.network != other.network),
        ("allow", first.allow != other.allow),
        ("publish_to", first.publish_to != other.publish_to),
        ("keypair", first.keypair != other.keypair),
        ("private_key_file", first.private_key_file != other.private_key_file),
        ("bastion", first.bastion != other.bastion),
        ("ip_version", first.ip_version != other.ip_version),
    ];
    match differs.iter().find(|(_, differs)| *differs) {
        None => Ok(()),
        Some((key, _)) => Err(wrong(
            name,
            format!("`{key}` differs from that of group `{first_name}`"),
            format!("set `{key}` only in `x-openstack`: it must be the same for all hosts of a pool"),
        )),
    }
}

fn check_supported(groups: &IndexMap<String, HostGroup>, name: &str, settings: &Openstack) -> Result<(), CloudError> {
    if let Some(key) = settings.metadata.keys().find(|key| key.starts_with("hoist-")) {
        return Err(wrong(
            name,
            format!("the metadata key `{key}` is reserved for Hoist"),
            "use a key that does not start with `hoist-`",
        ));
    }
    let Some(volume) = &settings.boot_volume else {
        return Ok(());
    };
    if volume.name.is_some() {
        return Err(wrong(
            name,
            "`name` of `boot_volume` is not supported: Nova creates the volume together with the server, without a name",
            "remove `name`",
        ));
    }
    if volume.existing.is_some() && groups[name].count > 1 {
        return Err(wrong(
            name,
            "one volume (`id` of `boot_volume`) cannot boot several hosts",
            "set `count: 1`, or remove `id` to create a volume for each host",
        ));
    }
    Ok(())
}

fn wrong(group: &str, message: impl Into<String>, hint: impl Into<String>) -> CloudError {
    CloudError::Settings {
        group: group.to_owned(),
        message: message.into(),
        hint: hint.into(),
    }
}

/// Finds the one resource that the file names. If the file does not specify `id` or `name`, an id
/// takes precedence.
///
/// # Errors
///
/// [`CloudError::Missing`] with the existing names, or [`CloudError::Ambiguous`].
pub fn named<'a, T>(
    all: &'a [T],
    wanted: &CloudName,
    kind: &'static str,
    key: impl Fn(&T) -> (&str, &str),
) -> Result<&'a T, CloudError> {
    if wanted.by != NamedBy::Name
        && let Some(found) = all.iter().find(|resource| key(resource).0 == wanted.text)
    {
        return Ok(found);
    }
    let of_name = |resource: &&T| wanted.by != NamedBy::Id && key(resource).1 == wanted.text;
    let found: Vec<&T> = all.iter().filter(of_name).collect();
    match found[..] {
        [one] => Ok(one),
        [] => Err(CloudError::Missing {
            kind,
            name: wanted.text.clone(),
            known: all.iter().map(|resource| key(resource).1.to_owned()).collect(),
        }),
        _ => Err(CloudError::Ambiguous {
            kind,
            name: wanted.text.clone(),
            count: found.len(),
            ids: found.iter().map(|resource| key(resource).0.to_owned()).collect(),
        }),
    }
}

#[cfg(test)]
mod tests;
