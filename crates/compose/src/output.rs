//! Converts a loaded project to its canonical form, which `hoist config` prints and service hashes
//! use.
//!
//! `schema` defines the attributes, their order, and when they are printed, as in docker compose.
//! The `values` stage has already converted the values.

mod order;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use serde_json::{Map, Value as Json};

use super::jobs::as_written;
use super::print;
use super::schema::{AdditionalKeys, Key, Object, Printed, ROOT, SERVICE, TargetType, Type};
use super::tree::{Entry, Mapping, Node, Put, Value};
use super::values::go_text;

/// The canonical form of a loaded project. Clones share the data.
#[derive(Debug, Clone)]
pub struct Canonical {
    tree: Arc<Node>,
    /// In a project with hosts: the relative sources of bind mounts outside the project folder,
    /// such as `../shared`, by their absolute path. Unlike absolute sources, they are not paths of
    /// the hosts.
    pub outer_sources: BTreeMap<String, PathBuf>,
}

/// Changes all texts but keys.
fn each_text(value: &mut Json, change: &impl Fn(&mut String)) {
    match value {
        Json::String(text) => change(text),
        Json::Array(items) => items.iter_mut().for_each(|item| each_text(item, change)),
        Json::Object(entries) => entries.values_mut().for_each(|entry| each_text(entry, change)),
        _ => {}
    }
}

/// The output format. Apart from the syntax, JSON omits `x-` keys below the top level and includes
/// more fields that the file does not set.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum CanonicalFormat {
    Yaml,
    Json,
}

impl Canonical {
    pub(crate) fn new(tree: Arc<Node>) -> Self {
        Canonical {
            tree,
            outer_sources: BTreeMap::new(),
        }
    }

    #[cfg(test)]
    pub(crate) fn tree(&self) -> &Node {
        &self.tree
    }

    /// Returns the project as YAML. Every `$` is doubled, so that the text loads again.
    pub fn yaml(&self) -> String {
        print::as_yaml(&self.yaml_data()).replace('$', "$$")
    }

    /// Returns the project as YAML that always loads to the same project, without its `notify`.
    ///
    /// This is not true for [`Canonical::yaml`], which reproduces the output of docker compose.
    /// That output doubles `$` in keys and moves names that begin with `x-`. Some of its strings do
    /// not load.
    pub fn loadable_yaml(&self) -> String {
        let writer = CanonicalWriter {
            moves_extensions: false,
            ..CanonicalWriter::of(CanonicalFormat::Yaml)
        };
        let mut data = writer.object(&self.tree, &ROOT);
        let services = data
            .get_mut("services")
            .and_then(Json::as_object_mut)
            .into_iter()
            .flatten();
        let mounts = services.filter_map(|(_, service)| service.get_mut("volumes")?.as_array_mut());
        for source in mounts.flatten().filter_map(|mount| mount.get_mut("source")) {
            if let Some(relative) = source.as_str().and_then(|path| self.outer_sources.get(path)) {
                *source = relative.display().to_string().into();
            }
        }
        to_store(as_written(data))
    }

    /// Returns the project as JSON. Every `$` is doubled.
    pub fn json(&self) -> String {
        print::as_json(&self.json_data()).replace('$', "$$")
    }

    /// Returns the data that [`Canonical::yaml`] prints.
    pub fn yaml_data(&self) -> Json {
        as_written(CanonicalWriter::of(CanonicalFormat::Yaml).object(&self.tree, &ROOT))
    }

    /// Returns the data that [`Canonical::json`] prints, with the top-level keys in alphabetical
    /// order.
    fn json_data(&self) -> Json {
        let Json::Object(project) = as_written(CanonicalWriter::of(CanonicalFormat::Json).object(&self.tree, &ROOT))
        else {
            return Json::Null;
        };
        let mut output: Map<String, Json> = project.into_iter().filter(|(key, _)| key != "models").collect();
        for (key, entry) in extensions(&self.tree) {
            output.insert(
                key.clone(),
                CanonicalWriter::of(CanonicalFormat::Json).plain(&entry.value),
            );
        }
        output.sort_keys();
        Json::Object(output)
    }

    /// Returns a service that prevents JSON output: its build has an SSH key with a path, which
    /// docker compose cannot convert to JSON.
    pub fn service_without_json(&self) -> Option<&str> {
        let services = self.tree.get("services").and_then(Node::as_map)?;
        let found = services.iter().find(|(_, entry)| {
            let build = entry.value.get("build");
            let keys = build.and_then(|build| build.get("ssh")).and_then(Node::as_map);
            keys.into_iter()
                .flat_map(|keys| keys.values())
                .any(|path| path.value.scalar_text().is_some_and(|path| !path.is_empty()))
        });
        found.map(|(name, _)| name.as_str())
    }

    /// Returns a service as in JSON output, with the fields in the order of docker compose. Returns
    /// `None` if the service does not exist.
    pub fn service(&self, name: &str) -> Option<Json> {
        let service = self.tree.get("services")?.get(name)?;
        Some(CanonicalWriter::of(CanonicalFormat::Json).object(service, &SERVICE))
    }

    /// Returns an entry of `networks` or `volumes` as in JSON output.
    pub(crate) fn resource(&self, section: &str, key: &str) -> Option<Json> {
        let Type::Map(object) = ROOT.keys.iter().find(|known| known.name == section)?.loaded else {
            return None;
        };
        Some(CanonicalWriter::of(CanonicalFormat::Json).object(self.tree.get(section)?.get(key)?, object))
    }
}

/// Returns the host settings of a loaded project as a separate Compose file.
pub(crate) fn hosts_part(tree: &Node) -> String {
    let keys = [
        "name",
        "x-hosts",
        "x-openstack",
        "x-pool",
        crate::model::Environment::KEY,
    ]
    .iter();
    let stated = keys.filter_map(|key| {
        Some((
            (*key).to_owned(),
            CanonicalWriter::of(CanonicalFormat::Yaml).plain(tree.get(key)?),
        ))
    });
    to_store(Json::Object(stated.collect()))
}

/// Returns a file that loads again. It lacks all of [`crate::model::Notify`]: URLs may have tokens, and the secrets may
/// be missing.
fn to_store(mut data: Json) -> String {
    let mut take = |key| data.get_mut("x-pool")?.as_object_mut()?.shift_remove(key);
    let (webhooks, heartbeat) = (take("notify").unwrap_or_default(), take("heartbeat"));
    take("metrics");
    take("dns");
    if let Some(Json::Object(acme)) = data.pointer_mut("/x-pool/acme") {
        acme.shift_remove("external_account");
    }
    let urls = Vec::from_iter(
        webhooks
            .as_array()
            .into_iter()
            .flatten()
            .chain(&heartbeat)
            .filter_map(|one| one.get("url")),
    );
    // They may come from an anchor.
    for (_, value) in data
        .as_object_mut()
        .into_iter()
        .flatten()
        .filter(|(key, _)| key.starts_with("x-"))
    {
        each_text(value, &|text| {
            if urls.iter().any(|url| url.as_str() == Some(text)) {
                text.clear()
            }
        });
    }
    // Keys are not interpolated.
    each_text(&mut data, &|text| *text = text.replace('$', "$$"));
    print::as_loadable_yaml(&data)
}

/// Returns any tree as YAML with sorted keys, as `--no-interpolate` prints it.
pub(crate) fn plain_yaml(tree: &Node) -> String {
    print::as_yaml(&as_written(CanonicalWriter::of(CanonicalFormat::Yaml).plain(tree)))
}

/// Returns any tree as JSON with sorted keys.
pub(crate) fn plain_json(tree: &Node) -> String {
    print::as_json(&as_written(CanonicalWriter::of(CanonicalFormat::Json).plain(tree)))
}

fn extensions(node: &Node) -> impl Iterator<Item = (&String, &Entry)> {
    let mapping = node.as_map().into_iter().flatten();
    mapping.filter(|(key, _)| key.starts_with("x-"))
}

#[derive(Clone, Copy)]
struct CanonicalWriter {
    format: CanonicalFormat,
    /// See [`CanonicalWriter::names`].
    moves_extensions: bool,
}

impl CanonicalWriter {
    fn of(format: CanonicalFormat) -> Self {
        CanonicalWriter {
            format,
            moves_extensions: true,
        }
    }

    fn object(self, node: &Node, object: &Object) -> Json {
        let mut output = Map::new();
        for key in object.keys {
            let stated = node.get(key.name).filter(|node| !node.is_null() && !node.is_invalid());
            if let Some(value) = self.attribute(stated, key, node) {
                let name = match (object.capital_in_json, self.format) {
                    (true, CanonicalFormat::Json) => capital(key.name),
                    _ => key.name.to_owned(),
                };
                output.insert(name, value);
            }
        }
        if object.others == AdditionalKeys::Extensions && self.format == CanonicalFormat::Yaml {
            let mut keys: Vec<_> = extensions(node).collect();
            keys.sort_by(|(one, _), (other, _)| order::natural(one, other));
            for (key, entry) in keys {
                output.insert(key.clone(), self.plain(&entry.value));
            }
        }
        Json::Object(output)
    }

    fn attribute(self, stated: Option<&Node>, key: &Key, around: &Node) -> Option<Json> {
        let value = |node: &Node| self.value(node, key.loaded);
        let filled = || stated.map(value).filter(|value| !is_zero(value, key.loaded));
        match (key.printed, self.format) {
            (Printed::Extension | Printed::Never, _) => None,
            (Printed::OrElse(text), _) => filled().or_else(|| stated.is_none().then(|| text.into())),
            (Printed::Stated, _) | (Printed::NullInJson, CanonicalFormat::Yaml) => stated.map(value),
            (Printed::NullInJson, CanonicalFormat::Json) => Some(stated.map_or(Json::Null, value)),
            (Printed::Filled, _) | (Printed::AlwaysInJson, CanonicalFormat::Yaml) => filled(),
            (Printed::AlwaysInJson, CanonicalFormat::Json) => {
                Some(stated.map_or_else(|| value(&Node::empty_map(&around.place)), value))
            }
            (Printed::Always, _) => Some(stated.map_or_else(|| zero(key.loaded), value)),
        }
    }

    fn value(self, node: &Node, loaded: Type) -> Json {
        match loaded {
            Type::Object(object) => self.object(node, object),
            Type::List(object) => {
                let items = node.as_list().unwrap_or_default();
                Json::Array(items.iter().map(|item| self.object(item, object)).collect())
            }
            Type::Map(object) => self.map(node, |entry| self.object(entry, object)),
            Type::OptionalMap(object) => self.names(node, |entry| match entry.is_null() {
                true => Json::Null,
                false => self.object(entry, object),
            }),
            Type::TextMap | Type::Environment | Type::StrictTextMap => self.names(node, |entry| match &entry.value {
                Value::Null => Json::Null,
                _ => Json::String(go_text(entry)),
            }),
            Type::Options => self.names(node, |entry| match &entry.value {
                Value::List(_) => self.plain(entry),
                _ => Json::Array(vec![Json::String(go_text(entry))]),
            }),
            Type::Ulimits => self.names(node, |entry| self.ulimit(entry)),
            Type::SshKeys => self.ssh_keys(node),
            Type::EnvFiles(_) => {
                let files = node.as_list().unwrap_or_default();
                Json::Array(files.iter().map(|file| self.env_file(file)).collect())
            }
            Type::Hosts => {
                let lines = node.as_list().unwrap_or_default().iter().filter_map(Node::as_text);
                let mut lines: Vec<&str> = lines.collect();
                lines.sort_unstable();
                lines.into()
            }
            _ => self.plain(node),
        }
    }

    /// Converts a mapping and sorts its keys as the format requires.
    fn map(self, node: &Node, value: impl Fn(&Node) -> Json) -> Json {
        let Some(mapping) = node.as_map() else {
            return Json::Null;
        };
        let present = mapping.iter().filter(|(_, entry)| !entry.value.is_invalid());
        self.sorted(
            present
                .map(|(key, entry)| (key.as_str(), value(&entry.value)))
                .collect(),
        )
    }

    /// Converts a mapping whose keys are names from the file, such as labels.
    ///
    /// docker compose treats names that begin with `x-` as extensions and prints them under
    /// `#extensions`. Entries from lists are not affected; their key and value have the same
    /// position.
    fn names(self, node: &Node, value: impl Fn(&Node) -> Json) -> Json {
        let is_extension =
            |key: &String, entry: &Entry| key.starts_with("x-") && entry.key.start != entry.value.place.start;
        let Some(mapping) = node.as_map() else {
            return Json::Null;
        };
        if !self.moves_extensions || !mapping.iter().any(|(key, entry)| is_extension(key, entry)) {
            return self.map(node, value);
        }
        let mut plain = mapping.clone();
        plain.retain(|key, entry| !is_extension(key, entry));
        let mut extensions = mapping.clone();
        extensions.retain(|key, entry| is_extension(key, entry));
        plain.put("#extensions", Node::new(Value::map(extensions), node.place.clone()));
        self.map(&Node::new(Value::map(plain), node.place.clone()), value)
    }

    fn sorted(self, mut entries: Vec<(&str, Json)>) -> Json {
        self.sort(&mut entries);
        Json::Object(
            entries
                .into_iter()
                .map(|(key, value)| (key.to_owned(), value))
                .collect(),
        )
    }

    fn sort(self, entries: &mut [(&str, Json)]) {
        match self.format {
            CanonicalFormat::Yaml => entries.sort_by(|(one, _), (other, _)| order::natural(one, other)),
            CanonicalFormat::Json => entries.sort_by_key(|(one, _)| *one),
        }
    }

    /// Converts a limit to `{soft, hard}`, or to a single number if that is not 0.
    fn ulimit(self, node: &Node) -> Json {
        let number = |node: Option<&Node>| match node.map(|node| &node.value) {
            Some(Value::Integer(number)) => i64::try_from(*number).unwrap_or_default(),
            _ => 0,
        };
        let single = number(Some(node));
        if single != 0 {
            return single.into();
        }
        let mut limits = Map::new();
        for key in ["soft", "hard"] {
            let limit = number(node.get(key));
            if limit != 0 || self.format == CanonicalFormat::Yaml {
                limits.insert(key.to_owned(), limit.into());
            }
        }
        Json::Object(limits)
    }

    fn ssh_keys(self, node: &Node) -> Json {
        let Some(mapping) = node.as_map() else {
            return Json::Null;
        };
        // docker compose prints the order of a Go map. For few keys this is usually the order of
        // the file.
        let lines = mapping.iter().map(|(name, entry)| match entry.value.as_text() {
            Some(path) if !path.is_empty() => format!("{name}: {path}"),
            _ => name.clone(),
        });
        lines.collect()
    }

    /// Converts an environment file to its path only, if the file is required.
    fn env_file(self, node: &Node) -> Json {
        let path = node.get("path").map_or(Json::Null, |path| self.plain(path));
        let mut entry = Map::new();
        entry.insert("path".to_owned(), path);
        if !node.get("required").is_none_or(Node::is_true) {
            entry.insert("required".to_owned(), Json::Bool(false));
        }
        if let Some(format) = node.get("format").and_then(Node::as_text) {
            entry.insert("format".to_owned(), format.into());
        }
        Json::Object(entry)
    }

    /// Converts a value as written, with sorted keys.
    fn plain(self, node: &Node) -> Json {
        match &node.value {
            Value::List(items) => Json::Array(items.iter().map(|item| self.plain(item)).collect()),
            Value::Map(mapping) => self.plain_map(mapping),
            Value::Timestamp(text) if self.format == CanonicalFormat::Yaml => print::bare(text),
            Value::Float(number) if self.format == CanonicalFormat::Yaml && number.is_nan() => print::bare(".nan"),
            Value::Float(number) if self.format == CanonicalFormat::Yaml && number.is_infinite() => {
                print::bare(if *number > 0.0 { ".inf" } else { "-.inf" })
            }
            _ => node.to_json(),
        }
    }

    fn plain_map(self, mapping: &Mapping) -> Json {
        self.sorted(
            mapping
                .iter()
                .map(|(key, entry)| (key.as_str(), self.plain(&entry.value)))
                .collect(),
        )
    }
}

/// Converts `path` to `Path`.
fn capital(name: &str) -> String {
    let mut characters = name.chars();
    let first = characters.next().map(|first| first.to_ascii_uppercase());
    first.into_iter().chain(characters).collect()
}

/// Returns the value to print for an attribute that the file does not set.
fn zero(loaded: Type) -> Json {
    match loaded {
        Type::Scalar(scalar) => match scalar.becomes {
            TargetType::Boolean => Json::Bool(false),
            TargetType::Bytes => "0".into(),
            _ => 0.into(),
        },
        Type::Map(_) => Json::Object(Map::new()),
        _ => "".into(),
    }
}

/// Returns whether a value equals the zero value of its type.
fn is_zero(value: &Json, loaded: Type) -> bool {
    match value {
        Json::Null => true,
        Json::Bool(value) => !value,
        Json::Number(number) => number.as_f64() == Some(0.0),
        Json::String(text) => match loaded {
            Type::Scalar(scalar) if scalar.becomes == TargetType::Duration => text == "0s",
            Type::Scalar(scalar) if scalar.becomes == TargetType::Bytes => text == "0",
            _ => text.is_empty(),
        },
        Json::Array(items) => items.is_empty(),
        Json::Object(entries) => entries.is_empty(),
    }
}
