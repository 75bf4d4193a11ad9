//! Combines many attributes to one Compose file with few services.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::values;
use crate::services::attributes::{Case, Runtime};

/// One of the two values of each attribute.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Side {
    Before,
    After,
}

/// The files before and after the change.
pub struct Files {
    base: Value,
    runtime: Runtime,
    /// The attributes of each service. It has a network, volume, config and secret of its own.
    services: Vec<Vec<Case>>,
}

impl Files {
    /// Gives each attribute to the first service that has no conflicting one.
    pub fn new(base: &Value, cases: &[&Case], runtime: Runtime) -> Files {
        let mut services: Vec<Vec<Case>> = Vec::new();
        for case in cases {
            let fits = |others: &&mut Vec<Case>| !others.iter().any(|other| values::conflict(case, other));
            match services.iter_mut().find(fits) {
                Some(others) => others.push(**case),
                None => services.push(vec![**case]),
            }
        }
        Files {
            base: base.clone(),
            runtime,
            services,
        }
    }

    /// Returns the paths that the plan must show for the change.
    pub fn shown(&self) -> BTreeSet<String> {
        let paths = self.services.iter().enumerate().flat_map(|(number, cases)| {
            cases
                .iter()
                .flat_map(move |case| case.shown_paths().map(move |path| values::real(case, path, number)))
        });
        paths.collect()
    }

    /// Returns the text of the Compose file.
    pub fn compose(&self, side: Side) -> String {
        let mut idle = json!({"image": "busybox:latest", "command": ["sleep", "1d"], "stop_signal": "SIGKILL"});
        if self.runtime == Runtime::Container {
            idle["x-runtime"] = "container".into();
        }
        let mut file = self.base.clone();
        file["services"]["db"] = idle.clone();
        for (number, cases) in self.services.iter().enumerate() {
            file["services"][format!("web{number}")] = idle.clone();
            for case in cases {
                let mut text = values::real(case, &part(case, side), number);
                // An engine drops its copy of an overlay network only after `down` has ended. Until then, it
                // refuses a bridge network with the same subnet. A bridge in 10.213.0.0/16, the range of the local
                // hosts, could cut this host off.
                if self.runtime == Runtime::OneEngine {
                    let (overlay, bridge) = (format!("10.1{number}."), format!("10.{}.", 30 + number));
                    text = text.replace(&overlay, &bridge).replace("fd00:1", "fd00:2");
                }
                merge(&mut file, serde_yaml::from_str(&text).unwrap());
            }
        }
        serde_yaml::to_string(&file).unwrap()
    }
}

/// Returns the part of the file with the attribute and the resources that it needs. `#` stands for
/// the number of the service.
fn part(case: &Case, side: Side) -> String {
    let lines = if side == Side::Before { case.before } else { case.after }.replace("\n   ", ",");
    let source = |usual| {
        if lines.starts_with("content") || lines.starts_with("environment") {
            ""
        } else {
            usual
        }
    };
    let (service, resources) = match case.attribute.split('.').next().unwrap() {
        "networks" => ("networks: [front]", format!("networks: {{front: {{{lines}}}}}")),
        "volumes" => ("volumes: ['data#:/data']", format!("volumes: {{data#: {{{lines}}}}}")),
        "configs" => (
            "configs: [{source: app#, target: /app}]",
            format!("configs: {{app#: {{{}{lines}}}}}", source("content: text, ")),
        ),
        "secrets" => (
            "secrets: [{source: key#, target: key}]",
            format!("secrets: {{key#: {{{}{lines}}}}}", source("environment: KEY, ")),
        ),
        _ => (lines.as_str(), resources_of(case).to_owned()),
    };
    format!("services: {{web#: {{{service}}}}}\n{resources}")
}

/// Returns the resources that an attribute of a service refers to.
fn resources_of(case: &Case) -> &'static str {
    match case.after.split(':').next().unwrap() {
        "networks" if case.after.contains("ipv6") => {
            "networks: {front: {enable_ipv6: true, ipam: {config: [{subnet: 10.9.0.0/24}, {subnet: 'fd00::/64'}]}}}"
        }
        "networks" => "networks: {front: {ipam: {config: [{subnet: 10.9.0.0/24}]}}, back: {}}",
        // The folder has the subfolders for `subpath`.
        "volumes" => "volumes: {data: {driver_opts: {type: none, o: bind, device: /srv}}}",
        "configs" => "configs: {app: {content: text}, same: {content: text}}",
        "secrets" => "secrets: {key: {environment: KEY}, same: {environment: KEY}}",
        _ => "",
    }
}

fn merge(into: &mut Value, more: Value) {
    match (into, more) {
        (Value::Object(into), Value::Object(more)) => {
            for (key, value) in more {
                merge(into.entry(key).or_insert(Value::Null), value);
            }
        }
        (into, more) => *into = more,
    }
}
