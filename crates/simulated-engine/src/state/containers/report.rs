//! Reports of containers, as the API lists and inspects them (moby: `daemon/inspect.go`,
//! `container/view.go`).

use bytes::Bytes;
use jiff::Timestamp;
use serde_json::{Map, Value, json};

use super::{RunState, SimulatedContainer, SimulatedHealth};
use crate::call::{ApiCall, ApiResult, Refusal, SimulatedResponse};
use crate::fields::{Fields, has_labels};
use crate::schema::form;
use crate::state::State;
use crate::state::reported::Reported;

/// Go's zero time.
pub(in crate::state) const NEVER: &str = "0001-01-01T00:00:00Z";

impl RunState {
    fn word(self) -> &'static str {
        match self {
            RunState::Created => "created",
            RunState::Running => "running",
            RunState::Paused => "paused",
            RunState::Restarting => "restarting",
            RunState::Exited => "exited",
        }
    }
}

impl SimulatedHealth {
    fn word(self) -> &'static str {
        match self {
            SimulatedHealth::Starting => "starting",
            SimulatedHealth::Healthy => "healthy",
            SimulatedHealth::Unhealthy => "unhealthy",
        }
    }
}

fn time(at: Option<Timestamp>) -> String {
    at.map_or_else(|| NEVER.to_owned(), |at| at.to_string())
}

impl SimulatedContainer {
    fn state_report(&self) -> Value {
        let failing = self.health == Some(SimulatedHealth::Unhealthy) && self.is_running();
        let failures = if failing { 3 } else { 0 };
        let log = failing.then(|| json!([{"Start": NEVER, "End": NEVER, "ExitCode": 1, "Output": ""}]));
        let health = self.health.map(|health| {
            json!({"Status": health.word(), "FailingStreak": failures, "Log": log.unwrap_or_else(|| json!([]))})
        });
        let mut report = json!({
            "Status": self.state.word(), "Running": self.is_running(), "Paused": self.state == RunState::Paused,
            "Restarting": self.state == RunState::Restarting, "ExitCode": self.exit_code, "Error": self.error,
            "Pid": if self.is_running() { 1000 + self.starts } else { 0 },
            "StartedAt": time(self.started), "FinishedAt": time(self.finished),
        });
        if let Some(health) = health {
            report["Health"] = health;
        }
        report
    }

    /// Describes the state in words: `Up 3 minutes (healthy)`.
    fn status(&self, now: Timestamp) -> String {
        let since = |at: Option<Timestamp>| duration(at.map_or(0, |at| now.duration_since(at).as_secs()));
        let health = match self.health {
            None => "",
            Some(SimulatedHealth::Starting) => " (health: starting)",
            Some(SimulatedHealth::Healthy) => " (healthy)",
            Some(SimulatedHealth::Unhealthy) => " (unhealthy)",
        };
        match self.state {
            RunState::Created => "Created".to_owned(),
            RunState::Running => format!("Up {}{health}", since(self.started)),
            RunState::Paused => format!("Up {} (Paused)", since(self.started)),
            RunState::Restarting => format!("Restarting ({}) {} ago", self.exit_code, since(self.finished)),
            RunState::Exited => format!("Exited ({}) {} ago", self.exit_code, since(self.finished)),
        }
    }

    fn port_summaries(&self) -> Value {
        let mut all = Vec::new();
        for (port, bindings) in self.ports.as_object().into_iter().flatten() {
            let (number, protocol) = port.split_once('/').unwrap_or((port, "tcp"));
            let number: u64 = number.parse().unwrap_or_default();
            let inside = json!({"PrivatePort": number, "Type": protocol});
            match bindings.as_array() {
                None => all.push(inside),
                Some(bindings) => all.extend(bindings.iter().map(|binding| {
                    let mut port = inside.clone();
                    port["IP"] = binding["HostIp"].clone();
                    port["PublicPort"] = json!(binding.text("HostPort").parse::<u64>().unwrap_or_default());
                    port
                })),
            }
        }
        Value::Array(all)
    }
}

/// Describes a duration like `units.HumanDuration` of `go-units`.
fn duration(seconds: i64) -> String {
    match seconds {
        ..1 => "Less than a second".to_owned(),
        1 => "1 second".to_owned(),
        2..60 => format!("{seconds} seconds"),
        60..120 => "About a minute".to_owned(),
        120..3600 => format!("{} minutes", seconds / 60),
        3600..7200 => "About an hour".to_owned(),
        7200..172_800 => format!("{} hours", seconds / 3600),
        _ => format!("{} days", seconds / 86_400),
    }
}

impl State {
    pub(in crate::state) fn inspect_container(&self, host: usize, wanted: &str) -> ApiResult {
        let container = &self.hosts[host].containers[&self.container_id(host, wanted)?];
        let (own, api) = (&self.hosts[host], self.hosts[host].api);
        if container.service == "hoist-ingress" && container.is_ready() {
            let mut report = own.container_report(details(container));
            report["State"]["Health"]["Log"] =
                json!([{"Start": NEVER, "End": NEVER, "ExitCode": 0, "Output": self.unserved(host)}]);
            return SimulatedResponse::ok(form("ContainerInspect", report, api)?);
        }
        let report = container.report(api, || {
            form("ContainerInspect", own.container_report(details(container)), api)
        });
        report.map(SimulatedResponse::Report)
    }

    pub(in crate::state) fn list_containers(&self, host: usize, call: &ApiCall) -> ApiResult {
        let filters = call.filters()?;
        let known = ["label", "volume", "network", "name"];
        if let Some(other) = filters.keys().find(|name| !known.contains(&name.as_str())) {
            return Err(Refusal::not_simulated(format!("the filter `{other}` for containers")));
        }
        let any = |filter: &str, matches: &dyn Fn(&String) -> bool| {
            filters.get(filter).is_none_or(|values| values.iter().any(matches))
        };
        let wanted = |container: &&Reported<SimulatedContainer>| {
            let has_volume = |name: &String| {
                let mut mounts = container.mounts.iter();
                mounts.any(|mount| mount.text("Name") == name || mount.text("Destination") == name)
            };
            let has_network = |wanted: &String| {
                let mut networks = container.endpoints.iter();
                networks
                    .any(|(name, endpoint)| name == wanted || endpoint.text("NetworkID").starts_with(wanted.as_str()))
            };
            (call.flag("all") || container.is_running())
                && has_labels(container.config.get("Labels"), filters.get("label"))
                && any("volume", &has_volume)
                && any("network", &has_network)
                && any("name", &|name| container.name.contains(name.trim_start_matches('/')))
        };
        let newest_first = self.hosts[host].containers.values().rev();
        let reports = newest_first
            .filter(wanted)
            .map(|container| self.summary(host, container));
        SimulatedResponse::list(reports)
    }

    fn summary(&self, host: usize, container: &Reported<SimulatedContainer>) -> Result<Bytes, Refusal> {
        let name = container.config.text("Image");
        // The name may belong to another image by now.
        let is_current = self
            .image(host, name)
            .is_some_and(|image| image.id == container.image_id);
        let image = if is_current { name } else { &container.image_id };
        let (api, status) = (self.hosts[host].api, container.status(self.clock(host)));
        container.report((api, image, &status), || {
            let report = self.hosts[host].container_report(summary(container, image, &status));
            form("ContainerSummary", report, api)
        })
    }
}

fn details(container: &SimulatedContainer) -> Value {
    let id = &container.id;
    let command: Vec<&str> = container.command().collect();
    let (path, arguments) = command.split_first().map_or(("", &[][..]), |(path, rest)| (path, rest));
    let file = |name: &str| match container.started {
        Some(_) => format!("/var/lib/docker/containers/{id}/{name}"),
        None => String::new(),
    };
    let log = match container.host_config["LogConfig"].text("Type") {
        "json-file" => file(&format!("{id}-json.log")),
        _ => String::new(),
    };
    let sandbox = container.started.map_or("", |_| id);
    let mut settings = json!({
        "SandboxID": sandbox, "Networks": container.endpoints, "Ports": container.ports,
        "SandboxKey": match sandbox {
            "" => String::new(),
            sandbox => format!("/var/run/docker/netns/{}", &sandbox[..12]),
        },
    });
    if let (Some(bridge), Some(settings)) = (container.endpoints.get("bridge"), settings.as_object_mut()) {
        // These fields exist twice, because the default bridge was once the only network.
        let own = [
            "EndpointID",
            "Gateway",
            "GlobalIPv6Address",
            "GlobalIPv6PrefixLen",
            "IPAddress",
            "IPPrefixLen",
            "IPv6Gateway",
            "MacAddress",
        ];
        settings.extend(own.map(|field| (field.to_owned(), bridge[field].clone())));
    }
    json!({
        "Id": id, "Created": container.created.to_string(), "Path": path, "Args": arguments,
        "State": container.state_report(), "Image": container.image_id,
        "ResolvConfPath": file("resolv.conf"), "HostnamePath": file("hostname"), "HostsPath": file("hosts"),
        "LogPath": log, "Name": format!("/{}", container.name), "RestartCount": container.restarts,
        "Driver": "overlay2", "Platform": "linux", "HostConfig": container.host_config,
        "GraphDriver": {"Data": null, "Name": "overlay2"}, "Mounts": container.mounts,
        "Config": container.config, "NetworkSettings": settings,
    })
}

fn summary(container: &SimulatedContainer, image: &str, status: &str) -> Value {
    let quoted = |word: &str| match word.contains(' ') {
        true => format!("'{word}'"),
        false => word.to_owned(),
    };
    let mut command = container.command();
    let program = command.next().unwrap_or_default().to_owned();
    let command = std::iter::once(program).chain(command.map(quoted));
    let networks: Map<String, Value> = container
        .endpoints
        .iter()
        .map(|(name, endpoint)| {
            let mut endpoint = endpoint.clone();
            for hidden in ["Aliases", "Links", "DriverOpts", "DNSNames"] {
                endpoint[hidden] = Value::Null;
            }
            (name.clone(), endpoint)
        })
        .collect();
    json!({
        "Id": container.id, "Names": [format!("/{}", container.name)], "Image": image, "ImageID": container.image_id,
        "Command": command.collect::<Vec<_>>().join(" "), "Created": container.created.as_second(),
        "Ports": container.port_summaries(), "Labels": container.config["Labels"],
        "State": container.state.word(), "Status": status,
        "HostConfig": {"NetworkMode": container.host_config["NetworkMode"]},
        "NetworkSettings": {"Networks": networks}, "Mounts": container.mounts,
    })
}
