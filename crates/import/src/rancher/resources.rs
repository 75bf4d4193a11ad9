//! Translates the top-level sections `volumes` and `secrets`.

use docker_compose_types::{ComposeSecret, ComposeSecrets, ExternalVolume, Labels, MapOrEmpty, SingleValue};
use indexmap::IndexMap;
use serde_yaml::Value as Yaml;

use crate::conversion::{Conversion, OutputPath, at, empty_volume};
use hoist_compose::source::Place;
use hoist_compose::tree::{Entry, Node};

use super::stack::{Stack, warn_if_variable};
use super::values;

/// Translates both sections.
pub(crate) fn translate(stack: &mut Stack, conversion: &mut Conversion) {
    for (section, nodes) in std::mem::take(&mut stack.resources) {
        for (text, entry) in nodes.iter().filter_map(Node::as_map).flatten() {
            let name = &stack.key(section, text);
            // A name with a variable cannot be a key.
            let called = Some(text.clone()).filter(|text| text.contains('$'));
            if let Some(node) = entry.value.get("external").filter(|node| node.as_map().is_none()) {
                warn_if_variable(conversion, at([section, name]), "external", node, "`true`");
            }
            match section {
                "volumes" => volume(name, called, entry, conversion),
                _ => secret(name, called, entry, conversion),
            }
        }
    }
}

/// Warns about a volume driver that runs as a service of Rancher.
pub(crate) fn check_driver(driver: &str, place: &Place, at: OutputPath, conversion: &mut Conversion) {
    if ["rancher-", "convoy-"].iter().any(|prefix| driver.contains(prefix)) {
        let text = format!("the volume driver `{driver}` requires Rancher: use `local`, or a plugin of your hosts");
        conversion.warn(at, &text, place);
    }
}

fn options(node: &Node) -> IndexMap<String, Option<SingleValue>> {
    values::pairs(node)
        .into_iter()
        .map(|(key, text)| (key, Some(SingleValue::String(text))))
        .collect()
}

/// Reads `external: true`, or the older `external: {name: …}`.
fn external(node: &Node) -> (bool, Option<String>) {
    let named = node.get("name").and_then(values::text);
    match values::flag(node) {
        Some(flag) => (flag, None),
        None if values::shown(node).is_empty() => (false, None),
        None => (
            true,
            named.or_else(|| values::text(node).filter(|text| !super::affinity::varies(text))),
        ),
    }
}

fn volume(name: &str, called: Option<String>, entry: &Entry, conversion: &mut Conversion) {
    let known = conversion.compose.volumes.0.shift_remove(name);
    let mut volume = match known {
        Some(MapOrEmpty::Map(volume)) => volume,
        _ => empty_volume(),
    };
    volume.name = volume.name.take().or(called);
    let exists = entry.value.get("external").is_some_and(|node| external(node).0);
    for (key, entry) in entry.value.as_map().into_iter().flatten() {
        match key.as_str() {
            "driver" | "driver_opts" | "labels" if exists => {
                conversion.not_converted_entry(at(["volumes", name]), key, entry, "an external volume already exists");
            }
            "driver" => {
                volume.driver = values::text(&entry.value);
                check_driver(
                    &values::shown(&entry.value),
                    &entry.value.place,
                    at(["volumes", name]),
                    conversion,
                );
            }
            "driver_opts" => volume.driver_opts = options(&entry.value),
            "external" => {
                let (is, named) = external(&entry.value);
                volume.external = is.then_some(ExternalVolume::Bool(true));
                volume.name = named.or(volume.name.take());
            }
            "name" => volume.name = values::text(&entry.value),
            "labels" => volume.labels = Labels::Map(values::pairs(&entry.value)),
            "per_container" => {
                if values::flag(&entry.value) != Some(false) {
                    let why =
                        "replicas on one host share a volume; use `tmpfs`, or a separate service for each replica";
                    conversion.not_converted(at(["volumes", name]), "per_container", why, &entry.key);
                }
            }
            _ => unknown(
                conversion,
                name,
                key,
                entry,
                &["driver", "driver_opts", "external", "per_container", "labels"],
            ),
        }
    }
    let plain = volume == empty_volume();
    let volume = if plain {
        MapOrEmpty::Empty
    } else {
        MapOrEmpty::Map(volume)
    };
    conversion.compose.volumes.0.insert(name.to_owned(), volume);
}

fn secret(name: &str, called: Option<String>, entry: &Entry, conversion: &mut Conversion) {
    for (key, part) in entry.value.as_map().into_iter().flatten() {
        match key.as_str() {
            "file" => {
                let file = values::text(&part.value).unwrap_or_default();
                let secrets = conversion.compose.secrets.get_or_insert_with(ComposeSecrets::default);
                secrets.0.insert(name.to_owned(), Some(ComposeSecret::File(file)));
            }
            "external" => {
                let (is_external, named) = external(&part.value);
                if !is_external {
                    continue;
                }
                let path = |key: &str| at(["secrets", name, key]);
                conversion.untyped(path("external"), Yaml::from(true));
                if let Some(named) = named.or(called.clone()).filter(|named| named != name) {
                    conversion.untyped(path("name"), Yaml::from(named));
                }
            }
            _ => unknown(conversion, name, key, part, &["file", "external"]),
        }
    }
}

fn unknown(conversion: &mut Conversion, owner: &str, key: &str, entry: &Entry, known: &[&str]) {
    let what = format!("{key} of {owner}");
    let why = values::unknown(key, known);
    conversion.not_converted_entry(Vec::new(), &what, entry, &why);
}
