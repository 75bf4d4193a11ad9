//! Short names for the settings of services in scenarios.

use serde_json::{Value, json};

/// The name in a scenario, and the place in the specification.
const PLACES: [(&str, &str); 18] = [
    ("v", "TaskTemplate.ContainerSpec.Labels.v"),
    ("init", "TaskTemplate.ContainerSpec.Init"),
    ("restart", "TaskTemplate.RestartPolicy.Condition"),
    ("attempts", "TaskTemplate.RestartPolicy.MaxAttempts"),
    ("constraints", "TaskTemplate.Placement.Constraints"),
    ("per_node", "TaskTemplate.Placement.MaxReplicas"),
    ("networks", "TaskTemplate.Networks"),
    ("force", "TaskTemplate.ForceUpdate"),
    ("labels", "Labels"),
    ("mode", "Mode"),
    ("replicas", "Mode.Replicated.Replicas"),
    ("endpoint", "EndpointSpec"),
    ("update", "UpdateConfig"),
    ("order", "UpdateConfig.Order"),
    ("parallelism", "UpdateConfig.Parallelism"),
    ("on_failure", "UpdateConfig.FailureAction"),
    ("ratio", "UpdateConfig.MaxFailureRatio"),
    ("rollback", "RollbackConfig"),
];
/// The same for durations, which scenarios give in seconds.
const DURATIONS: [(&str, &str); 5] = [
    ("grace", "TaskTemplate.ContainerSpec.StopGracePeriod"),
    ("interval", "TaskTemplate.ContainerSpec.Healthcheck.Interval"),
    ("restart_delay", "TaskTemplate.RestartPolicy.Delay"),
    ("delay", "UpdateConfig.Delay"),
    ("monitor", "UpdateConfig.Monitor"),
];

/// Returns a service with one replica of version `v` 1, whose stops and updates end quickly.
pub fn new_service(name: &str) -> Value {
    let config = json!({"Parallelism": 1, "Monitor": 200_000_000});
    json!({
        "Name": name, "UpdateConfig": config, "RollbackConfig": config,
        "TaskTemplate": {"ContainerSpec": {
            "Image": "sim-check:1", "Args": ["sh", "-c", "sleep 3600"], "Labels": {"v": "1"},
            "StopGracePeriod": 1_000_000,
        }},
    })
}

/// Applies the JSON object of a line. Besides the names above, `run` is the script of the
/// containers, `check` that of their healthcheck, and `broken` mounts a path that does not exist.
pub fn apply(spec: &mut Value, settings: &str) {
    let settings: serde_json::Map<String, Value> = serde_json::from_str(settings).expect(settings);
    for (name, value) in settings {
        let place =
            |places: &[(&str, &'static str)]| places.iter().find(|(known, _)| *known == name).map(|(_, place)| *place);
        match (name.as_str(), place(&PLACES), place(&DURATIONS)) {
            ("run", ..) => set(spec, "TaskTemplate.ContainerSpec.Args", json!(["sh", "-c", value])),
            ("check", ..) => {
                set(
                    spec,
                    "TaskTemplate.ContainerSpec.Healthcheck.Test",
                    json!(["CMD-SHELL", value]),
                );
                // A check that is slow under load must not count as failed.
                set(
                    spec,
                    "TaskTemplate.ContainerSpec.Healthcheck.Timeout",
                    json!(600_000_000_000_u64),
                );
                set(spec, "TaskTemplate.ContainerSpec.Healthcheck.Retries", json!(1));
            }
            ("broken", ..) => {
                let mount = json!({"Type": "bind", "Source": "/sim-check-none", "Target": "/a"});
                let mounts = if value == true { json!([mount]) } else { json!([]) };
                set(spec, "TaskTemplate.ContainerSpec.Mounts", mounts);
            }
            (_, Some(place), _) => set(spec, place, value),
            (_, _, Some(place)) => set(spec, place, json!((value.as_f64().unwrap() * 1e9) as u64)),
            _ => panic!("unknown setting `{name}`"),
        }
    }
}

fn set(spec: &mut Value, place: &str, value: Value) {
    *place.split('.').fold(spec, |outer, name| &mut outer[name]) = value;
}
