//! Mounts of containers (moby: `daemon/volumes.go`, `volume/mounts/linux_parser.go`).

use indexmap::IndexMap;
use serde_json::{Value, json};

use crate::call::Refusal;
use crate::fields::Fields;
use crate::state::State;
use crate::version::ApiVersion;

const PROPAGATIONS: [&str; 6] = ["private", "rprivate", "shared", "rshared", "slave", "rslave"];

impl State {
    /// Checks an entry of `HostConfig.Mounts`.
    pub(super) fn check_mount(&self, host: usize, mount: &Value) -> Result<(), Refusal> {
        let (kind, source, target) = (mount.text("Type"), mount.text("Source"), mount.text("Target"));
        let invalid = |reason: String| {
            let message = format!("invalid mount config for type \"{kind}\": {reason}");
            Err(Refusal::invalid(message))
        };
        if target.is_empty() {
            return invalid("field Target must not be empty".to_owned());
        }
        if cleaned(target) == "/" {
            return invalid("invalid specification: destination can't be '/'".to_owned());
        }
        if !target.starts_with('/') {
            return invalid(format!("invalid mount path: '{target}' mount path must be absolute"));
        }
        match kind {
            "bind" if source.is_empty() => invalid("field Source must not be empty".to_owned()),
            "bind" if !source.starts_with('/') => {
                invalid(format!("invalid mount path: '{source}' mount path must be absolute"))
            }
            "bind" => {
                let options = mount.get("BindOptions");
                let creates = options.is_some_and(|options| options.flag("CreateMountpoint"));
                match creates || self.has_path(host, source) {
                    true => Ok(()),
                    false => invalid(format!("bind source path does not exist: {source}")),
                }
            }
            "volume" if source.is_empty() && mount.flag("ReadOnly") => {
                invalid("must not set ReadOnly mode when using anonymous volumes".to_owned())
            }
            "tmpfs" if !source.is_empty() => invalid("field Source must not be specified".to_owned()),
            "volume" | "tmpfs" | "image" => Ok(()),
            _ => invalid("mount type unknown".to_owned()),
        }
    }

    pub(super) fn has_path(&self, host: usize, path: &str) -> bool {
        let path = cleaned(path);
        let paths = &self.hosts[host].paths;
        paths.iter().any(|known| {
            let below = known.strip_prefix(path.as_str());
            below.is_some_and(|rest| rest.is_empty() || rest.starts_with('/') || path == "/")
        })
    }

    /// Returns the mounts of a new container as *MountPoint*, and creates missing volumes.
    pub(super) fn mount_points(
        &mut self,
        host: usize,
        config: &Value,
        host_config: &Value,
    ) -> Result<Vec<Value>, Refusal> {
        let mut points: IndexMap<String, Value> = IndexMap::new();
        for from in host_config.texts("VolumesFrom") {
            let (container, mode) = from.split_once(':').unwrap_or((from, "rw"));
            let found = self.container(host, container);
            let found = found.map_err(|error| Refusal::invalid(error.message))?;
            for mount in &found.mounts {
                if mount.text("Type") == "tmpfs" {
                    // Engines look up a volume with an empty name.
                    return Err(Refusal::not_found("get: no such volume"));
                }
                let mut mount = mount.clone();
                mount["RW"] = json!(mount.flag("RW") && mode != "ro");
                mount["Mode"] = json!("");
                points.insert(mount.text("Destination").to_owned(), mount);
            }
        }
        let mut requested: Vec<String> = Vec::new();
        let binds: Vec<Value> = host_config.texts("Binds").map(bind).collect::<Result<_, _>>()?;
        for mount in binds.iter().chain(host_config.items("Mounts")) {
            let target = cleaned(mount.text("Target"));
            if requested.contains(&target) {
                return Err(Refusal::invalid(format!("Duplicate mount point: {target}")));
            }
            let point = self.mount_point(host, mount, &target)?;
            requested.push(target.clone());
            points.insert(target, point);
        }
        for (target, _) in config.entries("Volumes") {
            let target = cleaned(target);
            if !points.contains_key(&target) {
                let anonymous = json!({"Type": "volume", "Mode": ""});
                let point = self.mount_point(host, &anonymous, &target)?;
                points.insert(target, point);
            }
        }
        Ok(points.into_values().collect())
    }

    fn mount_point(&mut self, host: usize, mount: &Value, target: &str) -> Result<Value, Refusal> {
        let (kind, source) = (mount.text("Type"), mount.text("Source"));
        let writable = !mount.flag("ReadOnly");
        if kind != "volume" {
            let is_bind = kind == "bind";
            if is_bind {
                self.hosts[host].paths.insert(cleaned(source));
            }
            let propagation = mount
                .get("BindOptions")
                .map_or("", |options| options.text("Propagation"));
            let propagation = match (is_bind, propagation) {
                (true, "") => "rprivate",
                (_, given) => given,
            };
            return Ok(json!({
                "Type": kind, "Source": if is_bind { cleaned(source) } else { String::new() },
                "Destination": target, "Mode": mount.text("Mode"), "RW": writable, "Propagation": propagation,
            }));
        }
        let options = mount.get("VolumeOptions");
        let driver = options.and_then(|options| options.get("DriverConfig"));
        let mut labels = options
            .and_then(|options| options.get("Labels"))
            .cloned()
            .unwrap_or_default();
        let name = match source {
            "" => {
                if self.hosts[host].api >= ApiVersion::V1_42 {
                    labels["com.docker.volume.anonymous"] = json!("");
                }
                self.ids.of_engine()
            }
            name => name.to_owned(),
        };
        let request = json!({
            "Driver": driver.map_or("", |driver| driver.text("Name")),
            "DriverOpts": driver.and_then(|driver| driver.get("Options")), "Labels": labels,
        });
        self.ensure_volume(host, &name, &request)?;
        let mode = match mount.get("Mode").and_then(Value::as_str) {
            None => "z",
            Some(mode) => mode,
        };
        let folder = self.volume_report(host, &name)?.text("Mountpoint").to_owned();
        Ok(json!({
            "Type": "volume", "Name": name, "Source": folder, "Destination": target, "Driver": "local",
            "Mode": mode, "RW": writable, "Propagation": "",
        }))
    }
}

/// Converts an entry of `HostConfig.Binds`, `SOURCE:TARGET[:OPTIONS]`, to a mount.
fn bind(entry: &str) -> Result<Value, Refusal> {
    let invalid = || Refusal::failed(format!("invalid volume specification: '{entry}'"));
    let parts: Vec<&str> = entry.split(':').collect();
    let (source, target, mode) = match parts.as_slice() {
        [source, target] if !source.is_empty() => (*source, *target, None),
        [source, target, mode] if !source.is_empty() => (*source, *target, Some(*mode)),
        _ => return Err(invalid()),
    };
    if !target.starts_with('/') {
        return Err(invalid());
    }
    let options: Vec<&str> = mode.into_iter().flat_map(|mode| mode.split(',')).collect();
    let propagation = options.iter().find(|option| PROPAGATIONS.contains(option));
    let is_path = source.starts_with('/');
    let mut mount = json!({
        "Type": if is_path { "bind" } else { "volume" }, "Source": source, "Target": target,
        "ReadOnly": options.contains(&"ro"),
    });
    if let Some(mode) = mode.or(is_path.then_some("")) {
        mount["Mode"] = json!(mode);
    }
    if let Some(propagation) = propagation {
        mount["BindOptions"] = json!({ "Propagation": propagation });
    }
    Ok(mount)
}

/// Removes repeated and final slashes.
pub(super) fn cleaned(path: &str) -> String {
    let parts: Vec<&str> = path
        .split('/')
        .filter(|part| !part.is_empty() && *part != ".")
        .collect();
    format!("/{}", parts.join("/"))
}
