//! Creates containers (moby: `daemon/create.go`).

use std::sync::Arc;

use hoist_engine::labels;
use indexmap::IndexMap;
use serde_json::{Value, json};

use super::files::StoredFiles;
use super::settings;
use super::{RunState, SimulatedContainer};
use crate::call::{ApiCall, ApiResult, Refusal, SimulatedResponse};
use crate::fields::Fields;
use crate::schema::form;
use crate::state::State;
use crate::state::images::{merge, stored};

/// Paths that containers cannot read.
const MASKED_PATHS: [&str; 10] = [
    "/proc/asound",
    "/proc/acpi",
    "/proc/kcore",
    "/proc/keys",
    "/proc/latency_stats",
    "/proc/timer_list",
    "/proc/timer_stats",
    "/proc/sched_debug",
    "/proc/scsi",
    "/sys/firmware",
];
/// Paths that containers cannot write.
const READONLY_PATHS: [&str; 5] = ["/proc/bus", "/proc/fs", "/proc/irq", "/proc/sys", "/proc/sysrq-trigger"];

/// Returns the name of the service that a container with these labels is a replica of.
fn service_of(labels: &Value) -> String {
    match labels.text("com.docker.swarm.service.name") {
        "" if labels.text(labels::ONE_OFF) == "True" => String::new(),
        "" => format!("{}_{}", labels.text(labels::PROJECT), labels.text(labels::SERVICE)),
        name => name.to_owned(),
    }
}

impl State {
    pub(in crate::state) fn create_container(&mut self, host: usize, call: &ApiCall) -> ApiResult {
        let (id, warnings) = self.new_container(host, call.parameter("name"), call.json()?)?;
        Ok(SimulatedResponse::Json(201, json!({"Id": id, "Warnings": warnings})))
    }

    /// Creates a container from a *ContainerCreate* request. Returns its id and the warnings.
    pub(in crate::state) fn new_container(
        &mut self,
        host: usize,
        name: &str,
        request: Value,
    ) -> Result<(String, Vec<String>), Refusal> {
        let version = self.hosts[host].api;
        let mut config = form("ContainerCreate", request, version)?;
        let mut take = |name| config.as_object_mut().and_then(|fields| fields.remove(name));
        let (host_config, networking) = (take("HostConfig"), take("NetworkingConfig"));
        let has_host_config = host_config.is_some();
        let mut host_config = match host_config {
            Some(host_config) => host_config,
            None => form("HostConfig", Value::Null, version)?,
        };
        if host_config.lacks("NetworkMode") {
            host_config["NetworkMode"] = json!("default");
        }
        if has_host_config && config["Volumes"].is_null() {
            config["Volumes"] = json!({});
        }
        settings::check_modes(&config, &host_config)?;
        settings::check_config(&config)?;
        self.check_host_config(host, &host_config)?;
        for field in &self.hosts[host].discarded {
            host_config[field] = Value::Null;
        }
        let warnings = settings::adjust_resources(&mut host_config)?;
        if has_host_config && host_config.lacks("Runtime") {
            host_config["Runtime"] = json!("runc");
        }
        settings::check_networking(networking.as_ref())?;
        settings::fill_defaults(&mut host_config);

        let image = config.text("Image");
        let image = self.image(host, image).ok_or_else(|| State::no_image(image))?;
        let image_id = image.id.clone();
        merge(&mut config, &stored(&image.config, version)?);
        if config.texts("Entrypoint").eq([""]) {
            config["Entrypoint"] = Value::Null;
        }
        if config.lacks("Entrypoint") && config.lacks("Cmd") {
            return Err(Refusal::invalid("No command specified"));
        }
        settings::fill_log_config(&mut host_config)?;

        self.check_space(host, "mkdir /var/lib/docker/overlay2")?;
        let id = self.ids.of_engine();
        let name = self.free_name(host, name, &id)?;
        if config.lacks("Hostname") {
            config["Hostname"] = match host_config.text("NetworkMode") {
                "host" => json!(self.hosts.get_index(host).map(|(name, _)| name)),
                _ => json!(id[..12]),
            };
        }
        if !host_config.flag("Privileged") {
            host_config["MaskedPaths"] = json!(MASKED_PATHS);
            host_config["ReadonlyPaths"] = json!(READONLY_PATHS);
        }
        let mounts = self.mount_points(host, &config, &host_config)?;
        let endpoints = self.first_endpoints(host, &host_config, networking.as_ref())?;
        let created = self.tick_on(host);
        let mut attributes = config["Labels"].clone();
        attributes["image"] = config["Image"].clone();
        let container = SimulatedContainer {
            id: id.clone(),
            name,
            image_id,
            service: service_of(&config["Labels"]),
            attributes: Arc::new(attributes),
            log: Vec::new(),
            is_stopping: false,
            starts: 0,
            config,
            host_config,
            endpoints,
            ports: json!({}),
            mounts,
            files: StoredFiles::default(),
            state: RunState::Created,
            exit_code: 0,
            restarts: 0,
            health: None,
            error: String::new(),
            created,
            started: None,
            finished: None,
            ended_with: 0,
        };
        self.hosts[host].containers.insert(id.clone(), container.into());
        self.record_event(host, &id, "create");
        Ok((id, warnings))
    }

    /// Checks a container's name, or generates one (moby: `daemon/names.go`).
    pub(super) fn free_name(&self, host: usize, name: &str, id: &str) -> Result<String, Refusal> {
        let name = name.trim_start_matches('/');
        if name.is_empty() {
            return Ok(format!("unnamed_{}", &id[..12]));
        }
        let valid = |c: char| c.is_ascii_alphanumeric() || "_.-".contains(c);
        if name.len() < 2 || !name.starts_with(|c: char| c.is_ascii_alphanumeric()) || !name.chars().all(valid) {
            return Err(Refusal::invalid(format!(
                "Invalid container name ({name}), only [a-zA-Z0-9][a-zA-Z0-9_.-] are allowed"
            )));
        }
        let mut others = self.hosts[host].containers.values();
        match others.find(|other| other.name == name) {
            None => Ok(name.to_owned()),
            Some(other) => Err(Refusal::conflict(format!(
                "Conflict. The container name \"/{name}\" is already in use by container \"{}\". You have to remove \
                 (or rename) that container to be able to reuse that name.",
                other.id
            ))),
        }
    }

    /// Returns the networks that a new container will join (moby: `updateContainerNetworkSettings`).
    fn first_endpoints(
        &self,
        host: usize,
        host_config: &Value,
        networking: Option<&Value>,
    ) -> Result<IndexMap<String, Value>, Refusal> {
        let mode = host_config.text("NetworkMode");
        if mode.starts_with("container:") {
            return Ok(IndexMap::new());
        }
        let known = self.network(host, mode).ok();
        let name = match mode {
            "default" => "bridge",
            mode => known.map_or(mode, |network| network.name()),
        };
        let requested = networking
            .into_iter()
            .flat_map(|found| found.entries("EndpointsConfig"));
        let mut endpoints: IndexMap<String, Value> = requested
            .map(|(network, endpoint)| {
                let is_mode = network == mode || known.is_some_and(|known| known.id == *network);
                (if is_mode { name } else { network }.to_owned(), endpoint.clone())
            })
            .collect();
        if endpoints.is_empty() {
            let endpoint = form("EndpointSettings", Value::Null, self.hosts[host].api)?;
            endpoints.insert(name.to_owned(), endpoint);
        }
        Ok(endpoints)
    }
}
