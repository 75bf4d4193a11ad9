//! Translates servers to groups of `x-hosts`. Settings that all groups have in common become
//! `x-openstack`.

use std::time::Duration;

use indexmap::IndexMap;
use serde_yaml::{Mapping, Value as Yaml};

use crate::conversion::{OutputPath, at};
use hoist_compose::print::as_portable_yaml;
use hoist_compose::source::Place;
use hoist_compose::units;

use super::functions::{HeatValue, LocatedValue};
use super::translator::{Properties, ResourceRole, ServerOrContainer, Translator};
use super::{networks, types, user_data};

/// Settings by their key in `x-openstack`.
pub(crate) type ServerSettings = IndexMap<&'static str, Yaml>;

/// Order of the settings in the output.
const ORDER: &[&str] = &[
    "cloud",
    "image",
    "flavor",
    "keypair",
    "user",
    "network",
    "floating_ip",
    "ip_version",
    "allow",
    "publish_to",
    "security_groups",
    "availability_zone",
    "server_group",
    "boot_volume",
    "config_drive",
    "metadata",
    "user_data",
    "timeout",
];

/// Translates all servers.
pub(crate) fn translate(translator: &mut Translator<'_>) {
    let units = translator.units(types::SERVER);
    if units.is_empty() {
        return;
    }
    let timeout = waiting(translator);
    let mut groups = IndexMap::new();
    let mut section = Mapping::new();
    for unit in units {
        let Some(ResourceRole::Group(name)) = translator.roles.get(&unit.resource).cloned() else {
            continue;
        };
        if let Some(group) = existing(translator, &unit.resource, &name) {
            section.insert(Yaml::from(name), group);
            continue;
        }
        translator.has_servers = true;
        let count = unit.count.clone();
        let mut settings = server(translator, unit, &name);
        settings.extend(timeout.clone().map(|timeout| ("timeout", timeout)));
        groups.insert(name, (count, settings));
    }
    let common = common(translator, &mut groups);
    let mut shared = shared(&groups);
    shared.extend(common);
    for (name, (count, mut settings)) in groups {
        settings.retain(|key, _| !shared.contains_key(key));
        let mut group = Mapping::new();
        let count = count.map(|count| translator.count(&count, &name, &at(["x-hosts", &name])));
        group.extend(count.map(|count| (Yaml::from("count"), count)));
        // Placement constraints for the hosts of this group refer to this label.
        let labels = Mapping::from_iter([(Yaml::from("group"), Yaml::from(name.as_str()))]);
        group.insert(Yaml::from("labels"), Yaml::Mapping(labels));
        group.insert(Yaml::from("openstack"), Yaml::Mapping(in_order(settings)));
        section.insert(Yaml::from(name), Yaml::Mapping(group));
    }
    translator.openstack = shared;
    translator.conversion.extension(None, "x-hosts", Yaml::Mapping(section));
}

/// Translates an existing server (`external_id`) to a group with one SSH host.
fn existing(translator: &mut Translator<'_>, resource: &str, group: &str) -> Option<Yaml> {
    let id = translator.existing_id(resource)?;
    let id = translator.shown(&id);
    let template = translator.template;
    if let Some(shown) = translator.outline_properties(&template.resources[resource]) {
        let why = "Heat does not use the properties of an existing server";
        let what = format!("properties of {resource}");
        translator
            .conversion
            .note(at(["x-hosts", group]), &what, Some(&shown), why);
    }
    let address = translator.variable_for(resource, "address");
    let labels = Mapping::from_iter([(Yaml::from("group"), Yaml::from(group))]);
    let text = format!("Existing server {id}: Hoist connects to it over SSH, at the address that you set.");
    translator.conversion.add_comment(at(["x-hosts", group, "ssh"]), text);
    Some(Yaml::Mapping(Mapping::from_iter([
        (Yaml::from("labels"), Yaml::Mapping(labels)),
        (Yaml::from("ssh"), Yaml::Sequence(vec![Yaml::from(address)])),
    ])))
}

/// Removes the network, its IP version and the key pair from all groups, because all hosts of a
/// pool share them. Returns those of the first group that has any, and reports different ones.
fn common(
    translator: &mut Translator<'_>,
    groups: &mut IndexMap<String, (Option<LocatedValue>, ServerSettings)>,
) -> ServerSettings {
    let mut common = ServerSettings::new();
    for key in ["network", "keypair", "ip_version"] {
        let mut first: Option<(String, Yaml)> = None;
        for (name, (_, settings)) in groups.iter_mut() {
            let Some(value) = settings.shift_remove(key) else {
                continue;
            };
            let Some((owner, shared)) = &first else {
                first = Some((name.clone(), value));
                continue;
            };
            if *shared != value {
                let shown = serde_json::to_value(&value).map(|value| match value {
                    serde_json::Value::String(text) => text,
                    other => as_portable_yaml(&other),
                });
                let what = format!("{key} of {name}");
                let why = format!("all hosts of a pool share one `{key}`, that of `{owner}`");
                let resource = translator.template.resources.iter().find(|(resource, _)| {
                    matches!(translator.roles.get(*resource), Some(ResourceRole::Group(group)) if group == name)
                });
                if let Some((_, resource)) = resource {
                    translator.conversion.not_converted_value(
                        at(["x-hosts", name]),
                        &what,
                        shown.ok().as_deref(),
                        &why,
                        &resource.place,
                    );
                }
            }
        }
        common.extend(first.map(|(_, value)| (key, value)));
    }
    common
}

/// Returns the settings as a mapping, in the order of the output.
pub(crate) fn in_order(settings: ServerSettings) -> Mapping {
    let mut settings: Vec<(&str, Yaml)> = settings.into_iter().collect();
    settings.sort_by_key(|(key, _)| ORDER.iter().position(|known| known == key));
    settings
        .into_iter()
        .map(|(key, value)| (Yaml::from(key), value))
        .collect()
}

fn shared(groups: &IndexMap<String, (Option<LocatedValue>, ServerSettings)>) -> ServerSettings {
    let mut all = groups.values().map(|(_, settings)| settings);
    let mut shared = all.next().cloned().unwrap_or_default();
    for settings in all {
        shared.retain(|key, value| settings.get(key) == Some(value));
    }
    shared
}

/// Translates the timeout of wait conditions, which limits how long a host can take to become
/// ready.
fn waiting(translator: &mut Translator<'_>) -> Option<Yaml> {
    let mut longest: Option<Yaml> = None;
    let here = at(["x-openstack"]);
    for (kind, handle, timeout) in [
        (types::WAIT_CONDITION, "handle", "timeout"),
        ("AWS::CloudFormation::WaitCondition", "Handle", "Timeout"),
    ] {
        for name in translator.of_type(kind) {
            let mut properties = translator.open(&name);
            properties.take(handle);
            if let Some(found) = properties.take(timeout) {
                let seconds = found
                    .literal()
                    .and_then(|text| text.parse::<f64>().ok())
                    .filter(|s| *s >= 0.0);
                let value = match seconds.and_then(|seconds| Duration::try_from_secs_f64(seconds).ok()) {
                    Some(duration) => Some(Yaml::from(duration_text(duration))),
                    None => translator
                        .text(&found, &here)
                        .map(|text| Yaml::from(format!("{text}s"))),
                };
                if longest.is_some() && longest != value {
                    let why = "a pool has only one timeout, that of the first wait condition";
                    let what = format!("{timeout} of {name}");
                    translator.not_converted(here.clone(), &what, &found, why);
                }
                longest = longest.or(value);
            }
            translator.leftover(&here, &name, properties);
        }
    }
    for kind in [types::WAIT_CONDITION_HANDLE, "AWS::CloudFormation::WaitConditionHandle"] {
        for name in translator.of_type(kind) {
            let properties = translator.open(&name);
            translator.leftover(&here, &name, properties);
        }
    }
    if longest.is_some() {
        translator.conversion.add_comment(
            at(["x-openstack", "timeout"]),
            "Timeout of the wait condition: Hoist polls each host until its Docker Engine responds.",
        );
    }
    longest
}

/// Returns a duration as `10m`, not as `10m0s`.
fn duration_text(duration: Duration) -> String {
    let text = units::duration_text(duration);
    let text = text.strip_suffix("m0s").map(|text| format!("{text}m")).unwrap_or(text);
    text.strip_suffix("h0m").map(|text| format!("{text}h")).unwrap_or(text)
}

fn server(translator: &mut Translator<'_>, unit: ServerOrContainer, group: &str) -> ServerSettings {
    let here = at(["x-hosts", group]);
    let mut properties = unit.properties;
    let mut settings = ServerSettings::new();
    for key in ["image", "flavor"] {
        let text = translator.needed(&mut properties, key, &unit.resource, &here);
        settings.extend(text.map(|text| (key, Yaml::from(text))));
    }
    for (property, key) in [("admin_user", "user"), ("availability_zone", "availability_zone")] {
        if let Some(found) = properties.take(property) {
            settings.extend(translator.text(&found, &here).map(|text| (key, Yaml::from(text))));
        }
    }
    key_pair(translator, &mut properties, &mut settings, &here);
    if let Some(found) = properties.take("config_drive")
        && let Some(flag) = translator.flag(&found, &here)
    {
        settings.insert("config_drive", flag.into());
    }
    if let Some(found) = properties.take("metadata") {
        let pairs = translator.pairs(&found, &here).into_iter();
        let metadata = pairs.map(|(key, value)| (Yaml::from(key), Yaml::from(value)));
        settings.insert("metadata", Yaml::Mapping(metadata.collect()));
    }
    for property in ["block_device_mapping_v2", "block_device_mapping"] {
        if let Some(found) = properties.take(property) {
            block_devices(translator, found, property, &unit.resource, &mut settings, &here);
        }
    }
    for key in ["image", "flavor"] {
        let boots = key == "image" && settings.contains_key("boot_volume");
        if !boots && !settings.contains_key(key) {
            let place = translator.template.resources[&unit.resource].place.clone();
            let variable = translator.variable_for(&unit.resource, key);
            let text = format!("the server `{}` has no `{key}`: set the variable", unit.resource);
            translator.conversion.warn(here.clone(), &text, &place);
            settings.insert(key, Yaml::from(variable));
        }
    }
    networks::of_server(translator, &unit.resource, &mut properties, &mut settings, group);
    server_group(translator, &mut properties, &mut settings, &here);
    user_data::of_server(translator, &mut properties, &mut settings, &here);
    translator.leftover(&here, &unit.resource, properties);
    settings
}

fn key_pair(
    translator: &mut Translator<'_>,
    properties: &mut Properties,
    settings: &mut ServerSettings,
    here: &OutputPath,
) {
    let Some(found) = properties.take("key_name") else {
        return;
    };
    let in_template = found.resource().filter(|_| translator.names(&found, types::KEY_PAIR));
    match in_template.map(str::to_owned) {
        Some(name) => {
            let properties = translator.open(&name);
            translator.leftover(here, &name, properties);
        }
        None => settings.extend(translator.text(&found, here).map(|text| ("keypair", Yaml::from(text)))),
    }
}

fn server_group(
    translator: &mut Translator<'_>,
    properties: &mut Properties,
    settings: &mut ServerSettings,
    here: &OutputPath,
) {
    let Some(found) = properties.take("scheduler_hints") else {
        return;
    };
    let HeatValue::Map(hints) = &found.value else {
        return properties.put_back("scheduler_hints", found);
    };
    for (hint, (_, value)) in hints {
        if hint != "group" {
            let why = "Hoist supports only the scheduler hint `group`";
            let what = format!("scheduler_hints.{hint}");
            translator.not_converted(here.clone(), &what, value, why);
            continue;
        }
        let Some(group) = value.resource().map(str::to_owned) else {
            let key = networks::key_of(translator, value).unwrap_or("id");
            let group = translator.text(value, here);
            let group = group.map(|group| Mapping::from_iter([(Yaml::from(key), Yaml::from(group))]));
            settings.extend(group.map(|group| ("server_group", Yaml::Mapping(group))));
            continue;
        };
        let mut opened = translator.open(&group);
        let policy = opened.take_items("policies");
        let policy = policy.first().and_then(|policy| translator.text(policy, here));
        settings.insert(
            "server_group",
            Yaml::from(policy.unwrap_or_else(|| "anti-affinity".to_owned())),
        );
        translator.leftover(here, &group, opened);
    }
}

/// Translates the volume that a server boots from, in the newer or the older syntax of block
/// devices.
fn block_devices(
    translator: &mut Translator<'_>,
    found: LocatedValue,
    property: &str,
    server: &str,
    settings: &mut ServerSettings,
    here: &OutputPath,
) {
    for (number, device) in found.items().into_iter().enumerate() {
        let HeatValue::Map(mut map) = device.value.clone() else {
            continue;
        };
        let boots = match map.get("boot_index") {
            Some((_, index)) => index.literal().as_deref() == Some("0"),
            None => boots_by_name(&map, number, settings.contains_key("image")),
        };
        if boots && !settings.contains_key("boot_volume") {
            boot_volume(translator, &mut map, server, settings, here);
            for (key, (_, value)) in map {
                let what = format!("{property}.{key}");
                translator.not_converted(here.clone(), &what, &value, types::CLOUD);
            }
        } else {
            let why = crate::heat::volumes::ATTACHMENT;
            translator.not_converted(here.clone(), property, &device, why);
        }
    }
}

/// Returns whether a device without a `boot_index` is the boot device. This is the first disk by
/// its name, or the first device of a server without an image.
fn boots_by_name(map: &IndexMap<String, (Place, LocatedValue)>, number: usize, has_image: bool) -> bool {
    match map.get("device_name").and_then(|(_, name)| name.literal()) {
        Some(name) => ["vda", "sda", "xvda", "hda"].contains(&name.trim_start_matches("/dev/")),
        None => number == 0 && !has_image,
    }
}

/// Translates the boot volume: an existing volume, a volume of the template, or a new volume that
/// is created with the server.
fn boot_volume(
    translator: &mut Translator<'_>,
    map: &mut IndexMap<String, (Place, LocatedValue)>,
    server: &str,
    settings: &mut ServerSettings,
    here: &OutputPath,
) {
    let mut take = |key: &str| map.shift_remove(key).map(|(_, found)| found);
    take("boot_index");
    let (mut size, mut kind) = (take("volume_size"), take("volume_type"));
    let mut image = take("image").or(take("image_id"));
    let volume = take("volume_id");
    let (delete, name) = (take("delete_on_termination"), take("device_name"));
    let mut boot = Mapping::new();
    match volume
        .as_ref()
        .map(|volume| (volume, volume.resource().map(str::to_owned)))
    {
        Some((_, Some(name))) => {
            let mut opened = translator.open(&name);
            size = opened.take("size").or(size);
            kind = opened.take("volume_type").or(kind);
            image = opened.either("image", "imageRef").or(image);
            translator.leftover(here, &name, opened);
        }
        Some((existing, None)) => {
            let id = translator.text(existing, here);
            boot.extend(id.map(|id| (Yaml::from("id"), Yaml::from(id))));
            (size, kind) = (None, None);
        }
        None => {}
    }
    if let Some(size) = size {
        let size = translator.number(&size, here);
        let size = size.unwrap_or_else(|| Yaml::from(translator.variable_for(server, "volume_size")));
        boot.insert(Yaml::from("size"), size);
    }
    let kind = kind.and_then(|kind| translator.text(&kind, here));
    boot.extend(kind.map(|kind| (Yaml::from("type"), Yaml::from(kind))));
    let delete = delete.and_then(|delete| translator.flag(&delete, here));
    boot.extend(delete.map(|delete| (Yaml::from("delete_on_termination"), delete.into())));
    let device = name.and_then(|name| translator.text(&name, here));
    boot.extend(device.map(|device| (Yaml::from("device"), Yaml::from(device))));
    let exists = boot.contains_key("id");
    settings.insert("boot_volume", Yaml::Mapping(boot));
    match image.and_then(|image| translator.text(&image, here)) {
        Some(image) => {
            settings.insert("image", Yaml::from(image));
        }
        // Hoist cannot create a boot volume from a snapshot or from another volume, so it needs an
        // image.
        None if !exists && !settings.contains_key("image") => {
            let variable = translator.variable_for(server, "image");
            settings.insert("image", Yaml::from(variable));
        }
        None => {}
    }
}
