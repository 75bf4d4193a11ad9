//! Translates the number of replicas and their updates: `scale`, `scale_policy`, `start_on_create`,
//! `upgrade_strategy`, `drain_timeout_ms`.

use docker_compose_types::UpdateConfig;
use serde_yaml::Value as Yaml;

use crate::conversion::{Conversion, at};
use hoist_compose::tree::Node;

use super::affinity::varies;
use super::stack::{ServiceKeys, place_of, warn_if_variable};
use super::values;

/// Translates these keys to `deploy`.
pub(crate) fn translate(keys: &mut ServiceKeys, name: &str, conversion: &mut Conversion) {
    replicas(keys, name, conversion);
    if let Some(node) = keys.take("upgrade_strategy") {
        upgrade(&node, name, conversion);
    }
    if let Some(node) = keys.take("drain_timeout_ms") {
        drain(&node, name, conversion);
    }
    if let Some(node) = keys.take("milli_cpu_reservation") {
        let Some(milli) = values::text(&node).and_then(|text| text.parse::<f64>().ok()) else {
            let why = "it is not a number; set `deploy.resources.reservations.cpus` to the number of processors";
            conversion.not_converted_node(place_of(name), "milli_cpu_reservation", &node, why);
            return;
        };
        let service = conversion.service(name);
        let resources = service.deploy.get_or_insert_default().resources.get_or_insert_default();
        let reservations = resources.reservations.get_or_insert_default();
        reservations.cpus = Some((milli / 1000.0).to_string());
        // `mem_reservation` must not differ from the reservations in `deploy`, so the value moves
        // there.
        reservations.memory = service.mem_reservation.take();
    }
}

/// Translates the time for which a balancer of Rancher drains a container before the engine stops
/// it.
fn drain(node: &Node, name: &str, conversion: &mut Conversion) {
    conversion.service(name).stop_grace_period = values::milliseconds(node);
    let text = "drain_timeout_ms: Hoist's ingress drains a replica before it stops; this time applies only to the stop";
    conversion.add_comment(at(["services", name, "stop_grace_period"]), text);
}

fn replicas(keys: &mut ServiceKeys, name: &str, conversion: &mut Conversion) {
    let policy = keys.take("scale_policy");
    let smallest = policy.as_ref().and_then(|node| node.get("min")).cloned();
    let scale = keys.take("scale").or(smallest);
    container_name(keys, scale.as_ref(), name, conversion);
    let stopped = keys
        .get("start_on_create")
        .is_some_and(|node| values::flag(node) == Some(false));
    if !stopped && let Some(node) = keys.get("start_on_create") {
        warn_if_variable(conversion, place_of(name), "start_on_create", node, "`true`");
        if values::flag(node).is_some() || values::text(node).is_some_and(|text| varies(&text)) {
            keys.take("start_on_create");
        }
    }
    let global = conversion
        .service(name)
        .deploy
        .as_ref()
        .is_some_and(|deploy| deploy.mode.as_deref() == Some("global"));
    if let Some(policy) = &policy {
        conversion.not_converted_node(
            place_of(name),
            "scale_policy",
            policy,
            "Hoist does not scale automatically; use `hoist scale`",
        );
    }
    if stopped
        && global
        && let Some(node) = keys.take("start_on_create")
    {
        let why = "a global service starts on each host, unless it has `profiles`";
        conversion.not_converted(place_of(name), "start_on_create: false", why, &node.place);
    }
    if stopped && let Some(node) = keys.take("start_on_create") {
        conversion.service(name).deploy.get_or_insert_default().replicas = Some(0);
        let scale = scale.as_ref().and_then(values::text).unwrap_or_else(|| "1".to_owned());
        let why = format!("the service has 0 replicas; run `hoist scale {name}={scale}` to start it");
        conversion.not_converted(
            at(["services", name, "deploy", "replicas"]),
            "start_on_create: false",
            &why,
            &node.place,
        );
    } else if let Some(scale) = scale {
        if global {
            let why = "a global service runs once on each host";
            return conversion.not_converted_node(place_of(name), "scale", &scale, why);
        }
        match values::number(&scale) {
            Yaml::Number(number) => {
                conversion.service(name).deploy.get_or_insert_default().replicas = number.as_i64();
            }
            variable => conversion.untyped(at(["services", name, "deploy", "replicas"]), variable),
        }
    }
}

/// Translates `container_name`. Drops it if the service can have several replicas, because a name
/// must be unique.
fn container_name(keys: &mut ServiceKeys, scale: Option<&Node>, name: &str, conversion: &mut Conversion) {
    let Some(node) = keys.take("container_name") else {
        return;
    };
    let Some(own) = values::text(&node) else {
        return keys.put_back("container_name", node);
    };
    let scale = scale.and_then(values::text);
    if scale.is_none_or(|scale| scale == "0" || scale == "1") {
        conversion.service(name).container_name = Some(own);
        return;
    }
    let why = "Hoist generates the container names of replicas, as Rancher does";
    conversion.not_converted_value(place_of(name), "container_name", Some(&own), why, &node.place);
}

fn upgrade(node: &Node, name: &str, conversion: &mut Conversion) {
    let path = |key: &str| at(["services", name, "deploy", "update_config", key]);
    let mut config = UpdateConfig::default();
    let mut untyped = Vec::new();
    for (key, entry) in node.as_map().into_iter().flatten() {
        match key.as_str() {
            "batch_size" => match values::number(&entry.value) {
                Yaml::Number(number) => config.parallelism = number.as_i64(),
                variable => untyped.push((path("parallelism"), variable)),
            },
            "interval_millis" => config.delay = values::milliseconds(&entry.value),
            "start_first" => {
                warn_if_variable(conversion, place_of(name), key, &entry.value, "`false`");
                let order = if values::flag(&entry.value) == Some(true) {
                    "start-first"
                } else {
                    "stop-first"
                };
                untyped.push((path("order"), Yaml::from(order)));
            }
            _ => {
                let what = format!("upgrade_strategy.{key}");
                let why = "it is the state of an upgrade, which Hoist stores in the cluster";
                conversion.not_converted_entry(place_of(name), &what, entry, why);
            }
        }
    }
    conversion.service(name).deploy.get_or_insert_default().update_config = Some(config);
    for (path, value) in untyped {
        conversion.untyped(path, value);
    }
}
