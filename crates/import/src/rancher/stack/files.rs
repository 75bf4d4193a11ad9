//! Reads the sections and services of the files of a stack, in version 1 or 2.

use std::cmp::Reverse;

use indexmap::IndexMap;

use crate::conversion::Conversion;
use crate::rancher::{keys, questions, values};
use hoist_compose::source::Place;
use hoist_compose::tree::{Entry, Mapping, Node};

use super::{ServiceKeys, Stack, place_of};

/// Sections next to `services`.
const SECTIONS: [&str; 3] = ["volumes", "networks", "secrets"];

impl Stack {
    /// Reads all files. Returns `None` after an error if none of them defines services.
    pub(super) fn read_files(&mut self, documents: &[Node], conversion: &mut Conversion) -> Option<()> {
        for (number, document) in in_order(documents, conversion).into_iter().enumerate() {
            self.read_document(document, number > 0 || images(document) == 0, conversion);
        }
        let (message, hint) = match documents {
            [only] if images(only) == 0 && is_rancher_compose(only) => (
                "the stack has no images: its `docker-compose.yml` is missing or empty",
                Some("put `docker-compose.yml` next to this file, or name both files".to_owned()),
            ),
            _ if self.services.is_empty() => ("the stack has no services", None),
            _ => return Some(()),
        };
        conversion.error(message, &documents.first()?.place, hint);
        None
    }

    fn read_document(&mut self, document: &Node, adding: bool, conversion: &mut Conversion) {
        let Some(mapping) = document.as_map() else {
            return conversion.error(
                format!("a stack must be a mapping, not {}", document.kind()),
                &document.place,
                None,
            );
        };
        let newer = document.get("services").is_some();
        let services = services_of(document).unwrap_or_default();
        for (name, entry) in mapping
            .iter()
            .filter(|(name, _)| newer || !services.contains_key(*name))
        {
            match name.as_str() {
                "version" => {}
                "services" if entry.value.is_null() || entry.value.as_map().is_some() => {}
                "volumes" => self.resources.entry("volumes").or_default().push(entry.value.clone()),
                "networks" if entry.value.as_map().is_none_or(Mapping::is_empty) => {}
                "networks" => {
                    conversion.not_converted_entry(Vec::new(), name, entry, keys::ONE_NETWORK);
                }
                "secrets" => self.resources.entry("secrets").or_default().push(entry.value.clone()),
                "catalog" | ".catalog" => catalogue(name, entry, conversion),
                "hosts" | "dependencies" | "kubernetes" | "stacks" => {
                    let why = "only Rancher's catalogue and hosts use it";
                    conversion.not_converted_entry(Vec::new(), name, entry, why);
                }
                _ => {
                    let known = ["version", "services", "volumes", "networks", "secrets", "catalog"];
                    let why = values::unknown(name, &known);
                    conversion.not_converted_entry(Vec::new(), name, entry, &why);
                }
            }
        }
        for (name, entry) in services {
            self.read_service(&name, &entry.key, &entry.value, adding, conversion);
        }
    }

    fn read_service(&mut self, name: &str, place: &Place, node: &Node, adding: bool, conversion: &mut Conversion) {
        if node.as_map().is_none() && !node.is_null() {
            let why = format!(
                "a service must be a mapping, not {}; check the indentation",
                node.kind()
            );
            return conversion.not_converted_value(Vec::new(), name, Some(&values::shown(node)), &why, place);
        }
        let keys = self.services.entry(name.to_owned()).or_insert_with(|| ServiceKeys {
            place: place.clone(),
            values: IndexMap::new(),
        });
        for (key, entry) in node.as_map().into_iter().flatten() {
            // `hostname` belongs to the container in the first file, and is an external address in
            // the second.
            let own = if adding && key == "hostname" {
                format!("{}{key}", keys::SECOND)
            } else {
                key.clone()
            };
            if let Some((_, old)) = keys.values.get_mut(&own)
                && ["labels", "environment"].contains(&key.as_str())
                && let (Some(old), Some(new)) = (old.as_map_mut(), entry.value.as_map())
            {
                for (part, entry) in new {
                    if let Some(old) = old.insert(part.clone(), entry.clone()) {
                        replaced(name, part, &old.key, &old.value, &entry.value, conversion);
                    }
                }
                continue;
            }
            let new = (entry.key.clone(), entry.value.clone());
            if let Some((place, old)) = keys.values.insert(own, new) {
                replaced(name, key, &place, &old, &entry.value, conversion);
            }
        }
    }
}

/// Reports a value of the first file if the second file has another one.
fn replaced(service: &str, key: &str, place: &Place, old: &Node, new: &Node, conversion: &mut Conversion) {
    if old.to_json() != new.to_json() {
        let why = "the other file of the stack has another value, which replaces it";
        conversion.not_converted_value(place_of(service), key, Some(&values::shown(old)), why, place);
    }
}

/// Counts the services of a file that have an image or a build.
fn images(document: &Node) -> usize {
    let services = services_of(document).unwrap_or_default();
    let has_image = |entry: &&Entry| entry.value.get("image").or(entry.value.get("build")).is_some();
    services.values().filter(has_image).count()
}

/// Sorts the files, whose order on the command line does not matter: first the file that defines
/// the services, then the files that add to it.
fn in_order<'d>(documents: &'d [Node], conversion: &mut Conversion) -> Vec<&'d Node> {
    let additions = |document: &Node| {
        let services = services_of(document).unwrap_or_default();
        services.values().filter(|entry| adds(&entry.value)).count()
    };
    let mut ordered: Vec<&Node> = documents.iter().collect();
    ordered.sort_by_key(|document| {
        (
            Reverse(images(document)),
            is_rancher_compose(document),
            additions(document),
        )
    });
    for other in ordered.iter().skip(1) {
        // An image in `rancher-compose.yml` replaces the image of the other file.
        if images(other) > 0 && additions(other) == 0 && !is_rancher_compose(other) {
            let hint = "import one `docker-compose.yml` and one `rancher-compose.yml`".to_owned();
            conversion.error("a second file defines images", &other.place, Some(hint));
        }
    }
    ordered
}

/// Returns whether name or content show that a file is the second file of a stack.
pub(crate) fn is_rancher_compose(document: &Node) -> bool {
    let name = crate::file_name(document.place.source.name.as_ref());
    name.starts_with("rancher-compose") || questions::catalogue(document).is_some()
}

/// Returns the services of a file. They are below `services` in version 2, and at the top level in
/// version 1.
pub(crate) fn services_of(document: &Node) -> Option<Mapping> {
    let mapping = document.as_map()?;
    if let Some(services) = document.get("services") {
        return services.as_map().cloned();
    }
    let is_section = |name: &str, node: &Node| {
        name == "version"
            || name == ".catalog"
            || ((name == "catalog" || SECTIONS.contains(&name)) && !is_service(node))
    };
    Some(
        mapping
            .iter()
            .filter(|(name, entry)| !is_section(name, &entry.value))
            .map(|(n, e)| (n.clone(), e.clone()))
            .collect(),
    )
}

/// Returns whether a node is probably a service of one of the two files.
pub(crate) fn is_service(node: &Node) -> bool {
    node.get("image").or(node.get("build")).is_some() || adds(node)
}

/// Returns whether a service has keys that belong in `rancher-compose.yml`.
fn adds(node: &Node) -> bool {
    const TELLING: [&str; 10] = [
        "scale",
        "lb_config",
        "load_balancer_config",
        "health_check",
        "external_ips",
        "upgrade_strategy",
        "start_on_create",
        "retain_ip",
        "scale_policy",
        "metadata",
    ];
    TELLING.iter().any(|key| node.get(key).is_some())
}

/// Reports the catalogue section without its questions, which are already answered.
fn catalogue(name: &str, entry: &Entry, conversion: &mut Conversion) {
    let mut rest = entry.value.clone();
    if let Some(mapping) = rest.as_map_mut() {
        mapping.shift_remove("questions");
        if mapping.is_empty() {
            return;
        }
    }
    let why = "it belongs to Rancher's catalogue";
    conversion.not_converted_value(Vec::new(), name, Some(&values::shown(&rest)), why, &entry.value.place);
}
