//! Compares the settings of a server with the file. Pure.
//!
//! Nova does not report everything that a server was created with, so the server's metadata keeps
//! these settings as written in the file. If one differs, the server must be replaced, unless it
//! meets the new value anyway. Then only its metadata changes.

use std::collections::BTreeMap;

use super::cloud_spec::CloudSpec;
use super::error::CloudError;
use super::mark;
use super::observed::{NeutronPort, Server};
use hoist_base::difference::{Consequence, Difference};
use hoist_compose::model::{BootVolume, IpVersion, Openstack, ServerGroup};

/// Maximum length of a metadata value.
const LONGEST_VALUE: usize = 255;
/// The prefix of metadata with digests of the file's metadata keys. They tell a key that was
/// deleted from the file from one that the cloud or another tool has set.
const OWN_KEYS: &str = "hoist-keys-";
const USER_DATA: &str = "user_data";

/// Returns the settings that apply when a server is created, as text; empty if they are not set.
pub fn creation_settings(settings: &Openstack) -> BTreeMap<String, String> {
    // A new key does not compile until it is listed here.
    let Openstack {
        image,
        flavor,
        availability_zone,
        zones,
        server_group,
        boot_volume,
        root_disk,
        config_drive,
        keypair,
        user,
        port,
        ip_version,
        // Compared in this module, but not as text.
        user_data: _,
        metadata: _,
        // Compared in `difference`.
        network: _,
        floating_ip: _,
        floating_addresses: _,
        keep_floating_ips: _,
        bastion: _,
        port_security: _,
        security_groups: _,
        allow: _,
        publish_to: _,
        // Compared in `location`.
        cloud: _,
        region: _,
        // These configure the connection from this machine, not a resource.
        interface: _,
        cacert: _,
        insecure: _,
        timeout: _,
        private_key_file: _,
    } = settings;
    let server_group = server_group.as_ref().map(|group| match group {
        ServerGroup::New(policy) => policy.as_str(),
        ServerGroup::Existing(name) => &name.text,
    });
    let all = [
        ("image", text(image)),
        ("flavor", text(flavor)),
        ("availability_zone", text(availability_zone) + &zones.join(", ")),
        ("server_group", text(&server_group)),
        ("boot_volume", text(&boot_volume.as_ref().map(volume_text))),
        ("root_disk", text(root_disk)),
        ("config_drive", text(config_drive)),
        ("keypair", text(keypair)),
        ("user", text(user)),
        ("port", port.to_string()),
        (
            "ip_version",
            if *ip_version == Some(IpVersion::V6) { "6" } else { "4" }.to_owned(),
        ),
    ];
    all.map(|(key, value)| (key.to_owned(), value)).into()
}

fn text(value: &Option<impl ToString>) -> String {
    value.as_ref().map(ToString::to_string).unwrap_or_default()
}

fn volume_text(volume: &BootVolume) -> String {
    let all = [
        ("id", text(&volume.existing)),
        ("size", text(&volume.size)),
        ("type", text(&volume.kind)),
        ("device", text(&volume.device)),
        ("delete_on_termination", volume.delete_on_termination.to_string()),
    ];
    let set = all.iter().filter(|(_, value)| !value.is_empty());
    format!(
        "{{{}}}",
        set.map(|(key, value)| format!("{key}: {value}"))
            .collect::<Vec<_>>()
            .join(", ")
    )
}

/// Returns the metadata key of a setting.
fn record_key(setting: &str) -> String {
    format!("hoist-{}", setting.replace('_', "-"))
}

/// Returns whether the group of a server has a list of zones, for files that lack the group.
pub fn has_several_zones(server: &Server) -> bool {
    server
        .recorded(&record_key("availability_zone"))
        .is_some_and(|zones| zones.contains(", "))
}

/// Returns the creation settings of a group that can be compared, with the digest of its user data.
fn wanted(cloud_spec: &CloudSpec, group: &str) -> BTreeMap<String, String> {
    let settings = &cloud_spec.groups[group];
    let mut wanted = creation_settings(settings);
    let digest = match settings.user_data {
        None => Some(String::new()),
        Some(_) => cloud_spec.user_data.get(group).cloned(),
    };
    wanted.extend(digest.map(|digest| (USER_DATA.to_owned(), digest)));
    if settings.user.is_none() {
        // The server's metadata has the default user of its image.
        wanted.remove("user");
    }
    wanted
}

/// Returns the server's value of a setting if only a new server can have the value `new`.
fn unmet(pool: &str, settings: &Openstack, server: &Server, key: &str, new: &str) -> Option<String> {
    let recorded = server.recorded(&record_key(key));
    let old = match key {
        "flavor" if server.flavor.name == new => return None,
        "flavor"
            if server
                .recorded(mark::FLAVOR_NAME)
                .is_some_and(|name| name != server.flavor.name) =>
        {
            &server.flavor.name
        }
        "availability_zone" | "config_drive" if new.is_empty() => return None,
        "availability_zone" if server.zone.as_ref().is_some_and(|zone| settings.zones.contains(zone)) => return None,
        // The user of the image was guessed wrong.
        "user" if server.was_never_reached() => return None,
        // A shelved server is in no zone. Administrators can write `ZONE:HOST`.
        "availability_zone" => server
            .zone
            .as_deref()
            .filter(|zone| !zone.is_empty() && new.split(':').next() != Some(zone))?,
        // Each operator imports another key.
        "keypair" => server
            .key_name
            .as_deref()
            .filter(|name| *name == new || !mark::is_keypair(pool, name))
            .unwrap_or_default(),
        "root_disk" => {
            let size = match &settings.boot_volume {
                None if server.flavor.disk > 0 => server.flavor.disk,
                Some(volume) if volume.size.is_some() || volume.existing.is_some() => return None,
                _ => recorded?.parse().unwrap_or(0),
            };
            return (size < u64::from(settings.root_disk?)).then(|| text(&(size > 0).then_some(size)));
        }
        // `update` refuses a change that has an effect.
        "ip_version" => return None,
        _ => recorded?,
    };
    (old != new).then(|| old.to_owned())
}

/// Returns the settings for which a server must be replaced, with the server's values.
pub fn outdated(cloud_spec: &CloudSpec, group: &str, server: &Server) -> BTreeMap<String, String> {
    let Some(settings) = cloud_spec.groups.get(group) else {
        return BTreeMap::new();
    };
    let all = wanted(cloud_spec, group).into_iter();
    all.filter_map(|(key, new)| unmet(&cloud_spec.pool, settings, server, &key, &new).map(|old| (key, old)))
        .collect()
}

/// Returns the metadata of a group's servers that follows from the file.
///
/// # Errors
///
/// A value is too long.
pub fn metadata(cloud_spec: &CloudSpec, group: &str) -> Result<BTreeMap<String, String>, CloudError> {
    let mut metadata: BTreeMap<String, String> = cloud_spec.groups[group].metadata.clone().into_iter().collect();
    let digests: Vec<String> = metadata.keys().map(mark::short_digest).collect();
    for (number, part) in (1..).zip(digests.chunks(LONGEST_VALUE / "01234567 ".len())) {
        metadata.insert(format!("{OWN_KEYS}{number}"), part.join(" "));
    }
    metadata.extend(
        cloud_spec
            .labels
            .get(group)
            .map(|labels| (mark::LABELS.to_owned(), labels.clone())),
    );
    metadata.extend(
        wanted(cloud_spec, group)
            .into_iter()
            .map(|(key, value)| (record_key(&key), value)),
    );
    match metadata.iter().find(|(_, value)| value.chars().count() > LONGEST_VALUE) {
        None => Ok(metadata),
        Some((key, value)) => Err(CloudError::Settings {
            group: group.to_owned(),
            message: format!(
                "`{}` has {} characters, but a metadata value of a server can have only {LONGEST_VALUE}",
                path(key),
                value.chars().count()
            ),
            hint: "use a shorter value".into(),
        }),
    }
}

/// Returns the attribute of the file that a metadata key stands for.
fn path(key: &str) -> String {
    key.strip_prefix("hoist-")
        .map_or_else(|| format!("metadata.{key}"), |setting| setting.replace('-', "_"))
}

/// Returns the metadata with the addresses of a server's port.
pub fn addresses(port: &NeutronPort) -> impl Iterator<Item = (String, String)> {
    let all = [
        (mark::ADDRESS, port.ipv4_address()),
        (mark::MAC_ADDRESS, Some(&port.mac_address)),
    ];
    all.into_iter()
        .filter_map(|(key, value)| Some((key.to_owned(), value?.to_owned())))
}

/// The changes of a server's metadata.
#[derive(Debug, Default)]
pub struct MetadataUpdate {
    pub set: BTreeMap<String, String>,
    pub remove: Vec<String>,
    pub differences: Vec<Difference>,
}

/// Returns the changes that an existing server allows. A setting that an older version of Hoist did
/// not store is assumed to match the file.
///
/// # Errors
///
/// A value is too long, or the server would get another address in the cluster.
pub fn update(
    cloud_spec: &CloudSpec,
    group: &str,
    server: &Server,
    port: Option<&NeutronPort>,
) -> Result<MetadataUpdate, CloudError> {
    let version = cloud_spec.ip_version();
    if let Some(old) = server
        .recorded(&record_key("ip_version"))
        .and_then(|old| old.parse::<u8>().ok())
        && server.fixed_address(old) != server.fixed_address(version)
    {
        return Err(CloudError::fixed("ip_version", &old.to_string(), &version.to_string()));
    }
    let wanted = metadata(cloud_spec, group)?;
    let outdated = outdated(cloud_spec, group, server);
    let mut update = MetadataUpdate::default();
    let difference = |key: &str, old: &str, new: &str| {
        Difference::between(&path(key), old, new, Consequence::ChangedInPlace).filter(|_| !key.starts_with(OWN_KEYS))
    };
    for (key, new) in &wanted {
        let old = server.recorded(key);
        if old == Some(new) || outdated.contains_key(&path(key)) {
            continue;
        }
        update.set.insert(key.clone(), new.clone());
        if old.is_some() || !key.starts_with("hoist-") {
            update.differences.extend(difference(key, old.unwrap_or_default(), new));
        }
    }
    let own_keys = server.metadata.iter().filter(|(key, _)| key.starts_with(OWN_KEYS));
    let own_keys: Vec<&str> = own_keys.flat_map(|(_, digests)| digests.split(' ')).collect();
    for (key, old) in server.metadata.iter().filter(|(key, _)| !wanted.contains_key(*key)) {
        if key.starts_with(OWN_KEYS) || own_keys.contains(&mark::short_digest(key).as_str()) {
            update.remove.push(key.clone());
            update.differences.extend(difference(key, old, ""));
        }
    }
    // After an interruption, the next run must still know the keys of the file.
    update.remove.sort_by_key(|key| key.starts_with(OWN_KEYS));
    let addresses = port.into_iter().flat_map(addresses);
    update
        .set
        .extend(addresses.filter(|(key, _)| !server.metadata.contains_key(key)));
    Ok(update)
}
