//! Volumes of an engine. They never change after their creation, except for their files.

use serde_json::{Value, json};

use super::State;
use super::containers::StoredFiles;
use crate::call::{ApiCall, ApiResult, Refusal, SimulatedResponse};
use crate::fields::{Fields, has_labels};
use crate::schema::form;

#[derive(Debug, Clone)]
pub(super) struct SimulatedVolume {
    /// As the API reports it, without the name.
    report: Value,
    pub files: StoredFiles,
}

impl SimulatedVolume {
    /// Returns whether its data is on the host, and not in a mounted file system.
    pub(super) fn is_local(&self) -> bool {
        self.report.text("Driver") == "local" && self.report["Options"].lacks("device")
    }
}

impl State {
    pub(super) fn create_volume(&mut self, host: usize, call: &ApiCall) -> ApiResult {
        let request = form("VolumeCreate", call.json()?, self.hosts[host].api)?;
        let name = match request.text("Name") {
            "" => self.ids.of_engine(),
            name => name.to_owned(),
        };
        self.ensure_volume(host, &name, &request)?;
        Ok(SimulatedResponse::Json(201, self.volume_report(host, &name)?))
    }

    /// Creates a volume unless it exists. The options are those of *VolumeCreate*.
    pub(super) fn ensure_volume(&mut self, host: usize, name: &str, options: &Value) -> Result<(), Refusal> {
        if name.len() < 2 {
            return Err(Refusal::invalid(format!(
                "create {name}: volume name is too short, names should be at least two alphanumeric characters"
            )));
        }
        let valid = |c: char| c.is_ascii_alphanumeric() || "_.-".contains(c);
        if !name.starts_with(|c: char| c.is_ascii_alphanumeric()) || !name.chars().all(valid) {
            return Err(Refusal::invalid(format!(
                "create {name}: \"{name}\" includes invalid characters for a local volume name, only \
                 \"[a-zA-Z0-9][a-zA-Z0-9_.-]\" are allowed. If you intended to pass a host directory, use absolute path"
            )));
        }
        let driver = match options.text("Driver") {
            "" => "local",
            driver => driver,
        };
        if driver != "local" && !self.hosts[host].volume_drivers.contains(driver) {
            return Err(Refusal::not_found(format!(
                "create {name}: error looking up volume plugin {driver}: plugin \"{driver}\" not found"
            )));
        }
        if self.hosts[host].volumes.contains_key(name) {
            return Ok(());
        }
        let mut names = options["DriverOpts"].as_object().into_iter().flat_map(|all| all.keys());
        if let Some(unknown) =
            names.find(|own| driver == "local" && !["device", "o", "size", "type"].contains(&own.as_str()))
        {
            return Err(Refusal::invalid(format!(
                "create {name}: invalid option: \"{unknown}\""
            )));
        }
        self.check_space(host, "mkdir /var/lib/docker/volumes")?;
        let created = self.tick_on(host);
        let options_of = |name: &str| options.get(name).cloned().unwrap_or_default();
        let report = json!({
            "CreatedAt": created.strftime("%Y-%m-%dT%H:%M:%SZ").to_string(),
            "Driver": driver,
            "Labels": options_of("Labels"),
            "Mountpoint": format!("/var/lib/docker/volumes/{name}/_data"),
            "Options": options_of("DriverOpts"),
            "Scope": "local",
        });
        let files = StoredFiles::default();
        self.hosts[host]
            .volumes
            .insert(name.to_owned(), SimulatedVolume { report, files });
        Ok(())
    }

    pub(super) fn volume_report(&self, host: usize, name: &str) -> Result<Value, Refusal> {
        let volume = self.hosts[host].volumes.get(name);
        let volume = volume.ok_or_else(|| Refusal::not_found(format!("get {name}: no such volume")))?;
        let mut report = volume.report.clone();
        report["Name"] = json!(name);
        form("Volume", report, self.hosts[host].api)
    }

    pub(super) fn list_volumes(&self, host: usize, call: &ApiCall) -> ApiResult {
        let filters = call.filters()?;
        if let Some(other) = filters.keys().find(|name| *name != "label") {
            return Err(Refusal::not_simulated(format!("the filter `{other}` for volumes")));
        }
        let volumes = self.hosts[host].volumes.iter();
        let wanted = volumes.filter(|(_, volume)| has_labels(volume.report.get("Labels"), filters.get("label")));
        let reports = wanted.map(|(name, _)| self.volume_report(host, name));
        let reports = reports.collect::<Result<Vec<Value>, _>>()?;
        SimulatedResponse::ok(json!({"Volumes": reports, "Warnings": null}))
    }

    pub(super) fn remove_volume(&mut self, host: usize, name: &str, call: &ApiCall) -> ApiResult {
        if !self.hosts[host].volumes.contains_key(name) {
            return match call.flag("force") {
                true => SimulatedResponse::done(),
                false => Err(Refusal::not_found(format!("get {name}: no such volume"))),
            };
        }
        let users = self.hosts[host].containers.values();
        let users = users.filter(|container| container.mounts.iter().any(|mount| mount.text("Name") == name));
        let users: Vec<&str> = users.map(|container| container.id.as_str()).collect();
        if !users.is_empty() {
            let users = users.join(", ");
            return Err(Refusal::conflict(format!(
                "remove {name}: volume is in use - [{users}]"
            )));
        }
        self.hosts[host].volumes.shift_remove(name);
        SimulatedResponse::done()
    }
}
