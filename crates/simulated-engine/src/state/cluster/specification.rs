//! Converts service specifications to the form that a cluster stores and returns (moby:
//! `daemon/cluster/convert/service.go`, `ServiceSpecToGRPC` and `serviceSpecFromGRPC`).

use serde_json::{Value, json};

use crate::call::Refusal;
use crate::fields::Fields;
use crate::schema::form;
use crate::version::ApiVersion;

/// Returns the specification with defaults. Empty lists, maps and texts disappear.
pub(super) fn stored(request: Value, version: ApiVersion) -> Result<Value, Refusal> {
    let mut spec = form("ServiceSpec", request, version)?;
    if spec["Labels"].is_null() {
        spec["Labels"] = json!({});
    }
    let template = &mut spec["TaskTemplate"];
    if !["", "container"].contains(&template.text("Runtime")) {
        return Err(Refusal::not_simulated("services that run no containers"));
    }
    let Some(container) = template.get_mut("ContainerSpec") else {
        return Err(Refusal::invalid("mismatched Runtime and *Spec fields"));
    };
    fill_container(container)?;
    template["Runtime"] = json!("container");
    if let Some(policy) = template.get_mut("RestartPolicy") {
        fill_choice(
            policy,
            "Condition",
            &["any", "none", "on-failure"],
            "invalid RestartCondition",
        )?;
        if policy.lacks("MaxAttempts") {
            policy["MaxAttempts"] = json!(0);
        }
    }
    for config in ["UpdateConfig", "RollbackConfig"] {
        if let Some(config) = spec.get_mut(config) {
            let actions = ["pause", "continue", "rollback"];
            fill_choice(config, "FailureAction", &actions, "unrecognized update failure action")?;
            let orders = ["stop-first", "start-first"];
            fill_choice(config, "Order", &orders, "unrecognized update order")?;
        }
    }
    if let Some(endpoint) = spec.get_mut("EndpointSpec") {
        fill_choice(endpoint, "Mode", &["vip", "dnsrr"], "invalid resolution mode")?;
        let ports = endpoint.get_mut("Ports").and_then(Value::as_array_mut);
        for port in ports.into_iter().flatten() {
            fill_choice(port, "Protocol", &["tcp", "udp", "sctp"], "invalid protocol")?;
            fill_choice(port, "PublishMode", &["ingress", "host"], "invalid publish mode")?;
        }
    }
    spec["Mode"] = mode(&spec["Mode"])?;
    Ok(spec)
}

/// Sets a field to the first choice if it is empty.
fn fill_choice(fields: &mut Value, name: &str, choices: &[&str], problem: &str) -> Result<(), Refusal> {
    match fields.text(name) {
        "" => fields[name] = json!(choices[0]),
        given if choices.contains(&given) => {}
        other => return Err(Refusal::invalid(format!("{problem}: \"{other}\""))),
    }
    Ok(())
}

fn fill_container(container: &mut Value) -> Result<(), Refusal> {
    if container.lacks("Isolation") {
        container["Isolation"] = json!("default");
    }
    for config in container.items("Configs") {
        if config.lacks("File") && config.get("Runtime").is_none() {
            return Err(Refusal::invalid("invalid Config: either File or Runtime should be set"));
        }
    }
    let mounts = container.get_mut("Mounts").and_then(Value::as_array_mut);
    for mount in mounts.into_iter().flatten() {
        fill_choice(
            mount,
            "Type",
            &["bind", "volume", "tmpfs", "npipe"],
            "invalid MountType",
        )?;
        let Some(options) = mount.get_mut("BindOptions") else {
            continue;
        };
        // Without any option, the cluster does not store that there were options.
        match options.as_object().is_some_and(serde_json::Map::is_empty) {
            true => {
                mount.as_object_mut().and_then(|mount| mount.remove("BindOptions"));
            }
            false if options.lacks("Propagation") => options["Propagation"] = json!("rprivate"),
            false => {}
        }
    }
    Ok(())
}

fn mode(requested: &Value) -> Result<Value, Refusal> {
    let modes = requested.as_object().map_or(0, serde_json::Map::len);
    if modes > 1 {
        return Err(Refusal::invalid("must specify only one service mode"));
    }
    if let Some(job) = requested.get("ReplicatedJob") {
        let concurrent = job.get("MaxConcurrent").and_then(Value::as_u64).unwrap_or(1);
        let total = job
            .get("TotalCompletions")
            .and_then(Value::as_u64)
            .unwrap_or(concurrent);
        return Ok(json!({"ReplicatedJob": {"MaxConcurrent": concurrent, "TotalCompletions": total}}));
    }
    if requested.get("Global").is_some() || requested.get("GlobalJob").is_some() {
        return Ok(requested.clone());
    }
    let replicas = requested.get("Replicated").and_then(|mode| mode.get("Replicas"));
    Ok(json!({"Replicated": {"Replicas": replicas.and_then(Value::as_u64).unwrap_or(1)}}))
}

/// How many replicas a service has, and whether they run to completion.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ServiceMode {
    Replicated(u64),
    Global,
    ReplicatedJob(u64),
    GlobalJob,
}

impl ServiceMode {
    pub(super) fn of(spec: &Value) -> ServiceMode {
        let mode = &spec["Mode"];
        let number = |mode: &Value, name: &str| mode.get(name).and_then(Value::as_u64).unwrap_or_default();
        if let Some(job) = mode.get("ReplicatedJob") {
            ServiceMode::ReplicatedJob(number(job, "TotalCompletions"))
        } else if let Some(replicated) = mode.get("Replicated") {
            ServiceMode::Replicated(number(replicated, "Replicas"))
        } else if mode.get("GlobalJob").is_some() {
            ServiceMode::GlobalJob
        } else {
            ServiceMode::Global
        }
    }

    pub(super) fn is_job(self) -> bool {
        matches!(self, ServiceMode::ReplicatedJob(_) | ServiceMode::GlobalJob)
    }

    pub(super) fn is_global(self) -> bool {
        matches!(self, ServiceMode::Global | ServiceMode::GlobalJob)
    }
}
