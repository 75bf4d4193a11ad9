//! Reads `x-hosts`, `x-pool` and `x-openstack` into typed host groups and pool settings.
//!
//! The tree keeps the values as written, for the output of `hoist config`. This module reads
//! converted copies of them.

pub(crate) mod address;
mod ingress;
mod networks;
mod openstack;
mod registry_mirror;
mod ssh;

use std::collections::BTreeMap;

use indexmap::IndexMap;

use super::findings::Findings;
use super::model::{
    Cidr, DockerApi, DockerInstall, DockerSettings, Firewall, GroupProvider, HostGroup, HostOrder, HostUpdates,
    ImagePruning, LocalHosts, Openstack, Pool, Protocol, ZONE_LABEL,
};
use super::names;
use super::paths::Base;
use super::schema;
use super::source::Place;
use super::tree::{Entry, Node, Value};
use super::typed::read::{text, whole};
use super::units;

/// The maximum number of hosts in a group.
const MOST: i128 = 100;

const DEFAULT_IMAGE: &str = "debian:13";

/// Returns the groups of `x-hosts`.
pub fn groups(project: &Node, base: &Base<'_>, findings: &mut Findings) -> IndexMap<String, HostGroup> {
    let Some(groups) = project.get("x-hosts") else {
        return IndexMap::new();
    };
    let groups = schema::converted_copy(groups, &schema::HOSTS, "x-hosts", findings);
    let defaults = converted_openstack(project, findings);
    let mut read = IndexMap::new();
    for (name, entry) in groups.as_map().into_iter().flatten() {
        if let Some(group) = group(name, entry, defaults.as_ref(), base, findings) {
            read.insert(name.clone(), group);
        }
    }
    read
}

/// Returns the settings of `x-openstack`, which are the defaults of every `openstack` group.
pub fn openstack(project: &Node, base: &Base<'_>, findings: &mut Findings) -> Option<Openstack> {
    let settings = converted_openstack(project, findings)?;
    Some(openstack::settings(&settings, base, findings))
}

fn converted_openstack(project: &Node, findings: &mut Findings) -> Option<Node> {
    let settings = project.get("x-openstack")?;
    Some(schema::converted_copy(
        settings,
        &schema::OPENSTACK_SETTINGS,
        "x-openstack",
        findings,
    ))
}

fn group(
    name: &str,
    entry: &Entry,
    defaults: Option<&Node>,
    base: &Base<'_>,
    findings: &mut Findings,
) -> Option<HostGroup> {
    if !names::is_group_name(name) {
        findings.error_hint(
            format!("invalid group name `{name}`"),
            &entry.key,
            "use lower-case letters, digits and dashes, such as `web-2`",
        );
    }
    let node = &entry.value;
    let mapping = node.as_map()?;
    let providers: Vec<&str> = ["local", "ssh", "openstack"]
        .into_iter()
        .filter(|key| mapping.contains_key(*key))
        .collect();
    let provider = match providers[..] {
        [provider] => provider,
        [] if mapping.values().any(|entry| entry.value.is_invalid()) => return None,
        [] => {
            findings.error_hint(
                format!("the group `{name}` has no provider"),
                &entry.key,
                "set one of `local`, `ssh` and `openstack`",
            );
            return None;
        }
        [first, second, ..] => {
            let message = format!("the group `{name}` has both `{first}` and `{second}`: a group has one provider");
            findings.error(message, &mapping[second].key);
            return None;
        }
    };
    let settings = &mapping[provider].value;
    let provider = match provider {
        "local" => GroupProvider::Local(LocalHosts {
            image: text(settings, "image").unwrap_or_else(|| DEFAULT_IMAGE.to_owned()),
            has_default_image: settings.get("image").is_none(),
            bare: settings.get("bare").is_some_and(Node::is_true),
        }),
        "ssh" => GroupProvider::Ssh(ssh::hosts(name, settings, base, findings)),
        _ => {
            let laid = openstack::merged_over(defaults, settings);
            openstack::require(name, &laid, findings);
            if let Some(zones) = laid.get("availability_zone").filter(|zones| zones.as_list().is_some())
                && labels(node, &mut Findings::default()).contains_key(ZONE_LABEL)
            {
                let message =
                    format!("a list of zones sets the label `{ZONE_LABEL}`, which the group `{name}` sets too");
                findings.error_hint(message, &zones.place, "remove it from `labels`");
            }
            GroupProvider::Openstack(Box::new(openstack::settings(&laid, base, findings)))
        }
    };
    let listed = settings.as_list().map(<[Node]>::len);
    let count = count(node, listed, findings);
    Some(HostGroup {
        name: name.to_owned(),
        count,
        labels: labels(node, findings),
        provider,
    })
}

/// Returns the number of hosts in a group. `listed` is the number of entries in an `ssh` group.
fn count(group: &Node, listed: Option<usize>, findings: &mut Findings) -> u32 {
    let listed = listed.and_then(|listed| u32::try_from(listed).ok());
    let Some(node) = group.get("count") else {
        return listed.unwrap_or(1);
    };
    let Some(count) = whole::<u32>(group, "count", 0, MOST, findings) else {
        return 0;
    };
    match listed {
        Some(listed) if listed != count => {
            let message = format!("`count` is {count}, but `ssh` lists {listed}");
            findings.error_hint(message, &node.place, "remove `count`");
            listed
        }
        _ => count,
    }
}

/// Returns the labels of a group. They become node labels, which constraints compare without
/// quotes.
fn labels(group: &Node, findings: &mut Findings) -> BTreeMap<String, String> {
    let mut labels = BTreeMap::new();
    let Some(node) = group.get("labels") else { return labels };
    let mut add = |key: &str, value: String, place: &Place| {
        if key.is_empty() || key.contains(|c: char| c.is_whitespace() || c == '=') {
            findings.error(format!("invalid label name `{key}`"), place);
        } else {
            labels.insert(key.to_owned(), value);
        }
    };
    for (key, entry) in node.as_map().into_iter().flatten() {
        add(key, entry.value.scalar_text().unwrap_or_default(), &entry.key);
    }
    for item in node.as_list().unwrap_or_default() {
        let Some(line) = item.as_text() else { continue };
        let (key, value) = line.split_once('=').unwrap_or((line, ""));
        add(key, value.to_owned(), &item.place);
    }
    labels
}

fn port(node: &Node, findings: &mut Findings) -> Option<u16> {
    whole(node, "port", 1, 65_535, findings)
}

fn daemon(docker: &Node, findings: &mut Findings) -> Option<serde_json::Map<String, serde_json::Value>> {
    let node = docker.get("daemon")?;
    let serde_json::Value::Object(settings) = node.to_json() else {
        return None;
    };
    if super::model::nftables_excludes_swarm(&settings) {
        findings.error_hint(
            "Swarm supports `firewall-backend: nftables` only as an experiment",
            &node.get("firewall-backend")?.place,
            "remove this key; the default, `iptables`, also works on systems with nftables",
        );
    }
    Some(settings)
}

/// Returns the settings of `x-pool`, with defaults.
pub fn pool(project: &Node, project_name: &str, base: &Base<'_>, findings: &mut Findings) -> Pool {
    let empty = Node::empty_map(&project.place);
    let node = project.get("x-pool").unwrap_or(&empty);
    let node = &schema::converted_copy(node, &schema::POOL_SETTINGS, "x-pool", findings);
    let docker = node.get("docker").unwrap_or(&empty);
    if let Some(name) = node.get("name")
        && let Some(text) = name.as_text()
        && !names::is_group_name(text)
    {
        let hint = "use lower-case letters, digits and dashes";
        findings.error_hint(format!("invalid pool name `{text}`"), &name.place, hint);
    }
    let defaults = DockerSettings::default();
    let api = match text(docker, "api").as_deref() {
        Some("ssh") => DockerApi::Ssh,
        Some("insecure-tcp") => DockerApi::InsecureTcp,
        _ => DockerApi::Tls,
    };
    // Docker's standard ports: 2375 without TLS, 2376 with TLS.
    let usual_port = if api == DockerApi::InsecureTcp {
        2375
    } else {
        defaults.port
    };
    Pool {
        name: text(node, "name").unwrap_or_else(|| project_name.to_owned()),
        managers: managers(node, findings),
        encrypt: node.get("encrypt").map(Node::is_true),
        firewall: firewall(node, findings),
        networks: networks::settings(node, findings),
        docker: DockerSettings {
            install: match text(docker, "install").as_deref() {
                Some("distro") => DockerInstall::Distro,
                Some("docker-ce") => DockerInstall::DockerCe,
                Some("never") => DockerInstall::Never,
                _ => DockerInstall::Auto,
            },
            version: text(docker, "version"),
            api,
            port: port(docker, findings).unwrap_or(usual_port),
            daemon: daemon(docker, findings).unwrap_or(defaults.daemon),
            registry_mirror: registry_mirror::upstream(node, findings),
        },
        ingress: ingress::settings(node, base, findings),
        host_updates: host_updates(node, findings),
        secrets_in_memory: text(node, "container_secrets").as_deref() == Some("memory"),
        prune: image_pruning(node.get("prune").unwrap_or(&empty), findings),
    }
}

/// Behind a bastion, the Docker API goes through SSH.
pub fn apply_bastion(project: &mut crate::Project, tree: &Node, findings: &mut Findings) {
    let has_bastion =
        |group: &HostGroup| matches!(&group.provider, GroupProvider::Openstack(own) if own.bastion.is_some());
    if !project.hosts.values().any(has_bastion) {
        return;
    }
    let api = ["x-pool", "docker", "api"].into_iter().try_fold(tree, Node::get);
    if let Some(api) = api.filter(|_| project.pool.docker.api != DockerApi::Ssh) {
        let message = "with `bastion`, the Docker API goes through SSH";
        findings.error_hint(message, &api.place, "remove `api`");
    }
    project.pool.docker.api = DockerApi::Ssh;
}

fn image_pruning(settings: &Node, findings: &mut Findings) -> Option<ImagePruning> {
    if matches!(settings.value, Value::Bool(false)) {
        return None;
    }
    let mut rule = ImagePruning::default();
    if let Some(node) = settings.get("keep")
        && let Value::Integer(number) = node.value
    {
        match u32::try_from(number) {
            Ok(keep) => rule.keep = keep,
            Err(_) => findings.error(format!("`keep` must be a number of images, not {number}"), &node.place),
        }
    }
    if let Some(node) = settings.get("older_than")
        && let Some(text) = node.scalar_text()
    {
        match units::parse_duration(&text) {
            Some(age) => rule.older_than = age,
            None => findings.error(
                format!("`older_than` must be a time such as `7d`, not `{text}`"),
                &node.place,
            ),
        }
    }
    Some(rule)
}

fn firewall(pool: &Node, findings: &mut Findings) -> Firewall {
    let enabled = pool.get("firewall");
    let allowed = pool.get("allow").and_then(Node::as_list).unwrap_or_default();
    if let Some(node) = enabled.filter(|node| node.is_true() && allowed.is_empty()) {
        let hint = "list the networks of the operators in `x-pool.allow`, such as `[203.0.113.0/24]`";
        findings.error_hint("`firewall` needs `allow`", &node.place, hint);
    }
    for key in ["allow", "publish_to", "open_ports"] {
        if let Some(node) = pool.get(key).filter(|_| enabled.is_none()) {
            let hint = "set `firewall: true` in `x-pool`";
            findings.error_hint(format!("`{key}` has no effect without `firewall`"), &node.place, hint);
        }
    }
    Firewall {
        enabled: enabled.map(Node::is_true),
        allow: cidrs(pool, "allow", findings).unwrap_or_default(),
        publish_to: cidrs(pool, "publish_to", findings),
        open_ports: open_ports(pool, findings),
        metadata_access: pool.get("metadata_access").is_some_and(Node::is_true),
        confines_containers: false,
    }
}

fn open_ports(pool: &Node, findings: &mut Findings) -> Vec<(u16, Protocol)> {
    let mut ports = Vec::new();
    for node in pool.get("open_ports").and_then(Node::as_list).unwrap_or_default() {
        let Some(text) = node.as_text() else { continue };
        let parsed = text.split_once('/').and_then(|(port, name)| {
            let protocol = [Protocol::Tcp, Protocol::Udp]
                .into_iter()
                .find(|own| own.as_str() == name)?;
            Some((port.parse::<std::num::NonZeroU16>().ok()?.get(), protocol))
        });
        match parsed {
            Some(port) => ports.push(port),
            None => findings.error(
                format!("`open_ports` must have a port and `tcp` or `udp`, such as `51820/udp`, not `{text}`"),
                &node.place,
            ),
        }
    }
    ports
}

pub(crate) fn cidrs(settings: &Node, key: &str, findings: &mut Findings) -> Option<Vec<Cidr>> {
    let mut cidrs = Vec::new();
    for node in settings.get(key)?.as_list()? {
        match node.as_text().map(Cidr::parse) {
            Some(Some(cidr)) => cidrs.push(cidr),
            Some(None) => no_cidr(key, node, findings),
            None => {}
        }
    }
    Some(cidrs)
}

fn no_cidr(key: &str, node: &Node, findings: &mut Findings) {
    let text = node.as_text().unwrap_or_default();
    let message = format!("`{key}` must be a network such as `203.0.113.0/24`, not `{text}`");
    findings.error(message, &node.place);
}

fn host_updates(pool: &Node, findings: &mut Findings) -> HostUpdates {
    let defaults = HostUpdates::default();
    let Some(node) = pool.get("host_updates") else {
        return defaults;
    };
    HostUpdates {
        order: match text(node, "order").as_deref() {
            Some("as-listed") => HostOrder::AsListed,
            _ => defaults.order,
        },
        drain: node.get("drain").map_or(defaults.drain, Node::is_true),
        parallelism: positive(node, "parallelism", findings).unwrap_or(defaults.parallelism),
        delay: (node.get("delay"))
            .and_then(|node| units::parse_duration(node.as_text()?))
            .unwrap_or(defaults.delay),
        max_unavailable: positive(node, "max_unavailable", findings),
    }
}

/// Returns a number of hosts from 1 to [`MOST`].
fn positive(node: &Node, key: &str, findings: &mut Findings) -> Option<u32> {
    whole(node, key, 1, MOST, findings)
}

fn managers(pool: &Node, findings: &mut Findings) -> Option<u32> {
    let number: u32 = whole(pool, "managers", 1, 7, findings)?;
    if number.is_multiple_of(2) {
        let message = format!(
            "a cluster with {number} managers tolerates no more failures than one with {}",
            number - 1
        );
        findings.warning(message, &pool.get("managers")?.place);
    }
    Some(number)
}
