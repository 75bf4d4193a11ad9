//! Configs and secrets of the cluster. Only their labels can change.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use indexmap::IndexMap;
use serde_json::{Value, json};

use super::{Meta, SimulatedCluster};
use crate::call::{ApiCall, ApiResult, Refusal, SimulatedResponse};
use crate::fields::{Fields, has_labels};
use crate::schema::form;
use crate::state::State;
use crate::state::identity::find;
use crate::state::reported::Reported;
use crate::state::routes::unknown;

/// The largest config or secret in bytes.
const LARGEST: usize = 500 * 1024;

#[derive(Debug, Clone)]
pub(super) struct ConfigOrSecret {
    /// *ConfigSpec* or *SecretSpec*
    pub spec: Value,
    meta: Meta,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ConfigOrSecretKind {
    Config,
    Secret,
}

impl ConfigOrSecretKind {
    fn word(self) -> &'static str {
        match self {
            ConfigOrSecretKind::Config => "config",
            ConfigOrSecretKind::Secret => "secret",
        }
    }

    fn specification(self) -> &'static str {
        match self {
            ConfigOrSecretKind::Config => "ConfigSpec",
            ConfigOrSecretKind::Secret => "SecretSpec",
        }
    }

    fn of(self, cluster: &SimulatedCluster) -> &IndexMap<String, Reported<ConfigOrSecret>> {
        match self {
            ConfigOrSecretKind::Config => &cluster.configs,
            ConfigOrSecretKind::Secret => &cluster.secrets,
        }
    }

    fn of_mut(self, cluster: &mut SimulatedCluster) -> &mut IndexMap<String, Reported<ConfigOrSecret>> {
        match self {
            ConfigOrSecretKind::Config => &mut cluster.configs,
            ConfigOrSecretKind::Secret => &mut cluster.secrets,
        }
    }

    /// Returns the references of a service's containers: the field with the list, and the field with
    /// the id.
    fn references(self) -> (&'static str, &'static str) {
        match self {
            ConfigOrSecretKind::Config => ("Configs", "ConfigID"),
            ConfigOrSecretKind::Secret => ("Secrets", "SecretID"),
        }
    }
}

impl State {
    pub(super) fn object_route(&mut self, host: usize, call: &ApiCall, path: &[&str]) -> ApiResult {
        let kind = match path.first() {
            Some(&"configs") => ConfigOrSecretKind::Config,
            _ => ConfigOrSecretKind::Secret,
        };
        match (call.method.as_str(), &path[1..]) {
            ("GET", []) => self.list_objects(host, kind, call),
            ("POST", ["create"]) => self.create_object(host, kind, call),
            ("GET", [name]) => {
                let id = self.object_id(host, kind, name)?;
                self.object_report(host, kind, &id).map(SimulatedResponse::Report)
            }
            ("POST", [name, "update"]) => self.update_object(host, kind, name, call),
            ("DELETE", [name]) => self.remove_object(host, kind, name),
            _ => Err(unknown(call)),
        }
    }

    /// Returns the content of the secret that a task has under this file name.
    pub(in crate::state) fn mounted_secret(&self, task: &str, file: &str) -> Option<Vec<u8>> {
        let cluster = self.cluster.as_ref()?;
        let references = cluster.tasks.get(task)?.template["ContainerSpec"].items("Secrets");
        let reference = references.iter().find(|one| one["File"].text("Name") == file)?;
        let secret = cluster.secrets.get(reference.text("SecretID"))?;
        STANDARD.decode(secret.spec.text("Data")).ok()
    }

    fn object_id(&self, host: usize, kind: ConfigOrSecretKind, wanted: &str) -> Result<String, Refusal> {
        let objects = kind.of(self.managed(host)?).iter();
        let found = find(
            wanted,
            objects.map(|(id, object)| (id.as_str(), object.spec.text("Name"))),
        );
        let missing = |_| Refusal::not_found(format!("{} {wanted} not found", kind.word()));
        found.map(str::to_owned).map_err(missing)
    }

    fn object_report(&self, host: usize, kind: ConfigOrSecretKind, id: &str) -> Result<Bytes, Refusal> {
        let object = &kind.of(self.managed(host)?)[id];
        let api = self.hosts[host].api;
        object.report(api, || {
            let mut spec = object.spec.clone();
            let name = match kind {
                ConfigOrSecretKind::Config => "ClusterConfig",
                ConfigOrSecretKind::Secret => {
                    spec["Data"] = Value::Null;
                    "Secret"
                }
            };
            let report = object.meta.report(json!({"ID": id, "Spec": spec}));
            form(name, report, api)
        })
    }

    fn list_objects(&self, host: usize, kind: ConfigOrSecretKind, call: &ApiCall) -> ApiResult {
        let filters = call.filters()?;
        if let Some(other) = filters.keys().find(|name| !["label", "name"].contains(&name.as_str())) {
            return Err(Refusal::not_simulated(format!(
                "the filter `{other}` for {}s",
                kind.word()
            )));
        }
        let objects = kind.of(self.managed(host)?).iter();
        let wanted = objects.filter(|(_, object)| {
            let name = object.spec.text("Name");
            let begins = |beginning: &String| name.starts_with(beginning.as_str());
            let named = filters.get("name").is_none_or(|names| names.iter().any(begins));
            named && has_labels(object.spec.field("Labels"), filters.get("label"))
        });
        let reports = wanted.map(|(id, _)| self.object_report(host, kind, id));
        SimulatedResponse::list(reports)
    }

    fn create_object(&mut self, host: usize, kind: ConfigOrSecretKind, call: &ApiCall) -> ApiResult {
        let mut spec = form(kind.specification(), call.json()?, self.hosts[host].api)?;
        if spec["Labels"].is_null() {
            spec["Labels"] = json!({});
        }
        let name = spec.text("Name").to_owned();
        let ends_well = |end: Option<char>| end.is_some_and(|end| end.is_ascii_alphanumeric());
        let valid = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
        if name.len() > 64
            || !name.chars().all(valid)
            || !ends_well(name.chars().next())
            || !ends_well(name.chars().last())
        {
            return Err(Refusal::of_manager(
                "InvalidArgument",
                "invalid name, only 64 [a-zA-Z0-9-_.] characters allowed, and the start and end character must be \
                 [a-zA-Z0-9]",
            ));
        }
        let content = STANDARD.decode(spec.text("Data"));
        let content = content.map_err(|error| Refusal::invalid(error.to_string()))?;
        if content.len() >= LARGEST || (kind == ConfigOrSecretKind::Secret && content.is_empty()) {
            return Err(Refusal::of_manager(
                "InvalidArgument",
                format!(
                    "{} data must be larger than 0 and less than {LARGEST} bytes",
                    kind.word()
                ),
            ));
        }
        let mut existing = kind.of(self.managed(host)?).values();
        if existing.any(|other| other.spec.text("Name") == name) {
            let message = format!("{} {name} already exists", kind.word());
            return Err(Refusal::of_manager("AlreadyExists", message));
        }
        let id = self.ids.of_cluster();
        let meta = self.new_meta();
        let objects = kind.of_mut(self.cluster_mut()?);
        objects.insert(id.clone(), ConfigOrSecret { spec, meta }.into());
        SimulatedResponse::created(&id)
    }

    fn update_object(&mut self, host: usize, kind: ConfigOrSecretKind, wanted: &str, call: &ApiCall) -> ApiResult {
        let id = self.object_id(host, kind, wanted)?;
        let spec = form(kind.specification(), call.json()?, self.hosts[host].api)?;
        let object = &kind.of(self.managed(host)?)[&id];
        let same_data = spec.lacks("Data") || spec["Data"] == object.spec["Data"];
        if spec["Name"] != object.spec["Name"] || !same_data {
            return Err(Refusal::of_manager(
                "InvalidArgument",
                "only updates to Labels are allowed",
            ));
        }
        let meta = object.meta;
        meta.check(call)?;
        let meta = self.changed(meta);
        let object = &mut kind.of_mut(self.cluster_mut()?)[&id];
        object.spec["Labels"] = match &spec["Labels"] {
            Value::Null => json!({}),
            labels => labels.clone(),
        };
        object.meta = meta;
        Ok(SimulatedResponse::Empty(200))
    }

    fn remove_object(&mut self, host: usize, kind: ConfigOrSecretKind, wanted: &str) -> ApiResult {
        let id = self.object_id(host, kind, wanted)?;
        let (list, field) = kind.references();
        let cluster = self.cluster_mut()?;
        let users = cluster.services.values().filter(|service| {
            let container = &service.spec["TaskTemplate"]["ContainerSpec"];
            container
                .items(list)
                .iter()
                .any(|reference| reference.text(field) == id)
        });
        let users: Vec<&str> = users.map(|service| service.spec.text("Name")).collect();
        if !users.is_empty() {
            let services = if users.len() == 1 { "service" } else { "services" };
            let (word, name) = (kind.word(), kind.of(cluster)[&id].spec.text("Name"));
            let message = format!(
                "{word} '{name}' is in use by the following {services}: {}",
                users.join(", ")
            );
            return Err(Refusal::of_manager("InvalidArgument", message));
        }
        kind.of_mut(cluster).shift_remove(&id);
        SimulatedResponse::done()
    }
}

/// Checks that the configs and secrets of a service exist.
pub(super) fn check_references(cluster: &SimulatedCluster, spec: &Value) -> Result<(), Refusal> {
    for (kind, name_field) in [
        (ConfigOrSecretKind::Secret, "SecretName"),
        (ConfigOrSecretKind::Config, "ConfigName"),
    ] {
        let (list, id_field) = kind.references();
        let references = spec["TaskTemplate"]["ContainerSpec"].items(list).iter();
        let missing = references.filter(|reference| {
            let found = kind.of(cluster).get(reference.text(id_field));
            found.is_none_or(|object| object.spec["Name"] != reference[name_field])
        });
        let missing: Vec<&str> = missing.map(|reference| reference.text(name_field)).collect();
        if !missing.is_empty() {
            let plural = if missing.len() == 1 { "" } else { "s" };
            let message = format!("{}{plural} not found: {}", kind.word(), missing.join(", "));
            return Err(Refusal::of_manager("InvalidArgument", message));
        }
    }
    Ok(())
}
