//! Changes one attribute after the other, for every attribute that Hoist honours: the plan must
//! show exactly this attribute, and afterwards the engines must have the same objects as after a
//! first deployment of the changed file.

use std::collections::BTreeSet;

use futures_util::{StreamExt, stream};
use hoist::plan::{Plan, UpOptions};
use hoist_simulated_engine::Simulation;
use serde_json::Value;

use crate::attributes::{CASES, Case, NOT_IN_OBJECTS, Runtime};
use crate::deploy::{plan, up, up_with};

/// Number of attributes that are tested at the same time. Most of the time, a deployment waits.
const AT_ONCE: usize = 12;

async fn simulation(runtime: Runtime) -> Simulation {
    let host = "lab-1";
    let simulation = match runtime {
        Runtime::OneEngine => Simulation::one_engine(host).await,
        Runtime::Service | Runtime::Container => Simulation::cluster(&[host]).await,
    };
    simulation.change(|state| {
        state.make_path(host, "/a");
        state.support_real_time(host);
        state.offer_resource(host, "gpu", 4);
        state.offer_resource(host, "fpga", 4);
        state.install_volume_driver(host, "nfs");
        state.install_volume_driver(host, "other");
    });
    simulation
}

/// Returns a Compose file in which the section of the attribute has these lines.
fn compose(case: &Case, lines: &str, runtime: Runtime) -> String {
    let (kind, _) = case.attribute.split_once('.').unwrap();
    let section = |name: &str, usual: &str| match kind == name {
        true => format!(
            "{{{}{lines}}}",
            if usual.is_empty() {
                String::new()
            } else {
                format!("{usual}, ")
            }
        ),
        false => format!("{{{usual}}}"),
    };
    let uses = match kind {
        "networks" => "networks: [front]",
        "volumes" => "volumes: ['data:/data']",
        "configs" => "configs: [{source: app, target: /app}]",
        "secrets" => "secrets: [key]",
        _ => lines,
    };
    let image = if uses.starts_with("image") { "" } else { "image: web:1" };
    let runs_in = if runtime == Runtime::Container {
        "x-runtime: container"
    } else {
        ""
    };
    let has_content = |lines: &str| kind == "configs" && (lines.contains("content") || lines.contains("environment"));
    let content = if has_content(lines) { "" } else { "content: text" };
    let environment = if kind == "secrets" && lines.contains("environment") {
        ""
    } else {
        "environment: KEY"
    };
    let pools = "enable_ipv6: true, ipam: {config: [{subnet: 10.9.0.0/24}, {subnet: 'fd00::/64'}]}";
    let front = section("networks", if kind == "networks" { "" } else { pools });
    format!(
        "services:\n  web:\n    {image}\n    {runs_in}\n    {uses}\n  db: {{image: 'db:1', x-runtime: {}}}\n\
         networks:\n  front: {front}\n  back: {{}}\n\
         volumes:\n  data: {}\n\
         configs:\n  app: {}\n  same: {{content: text}}\n\
         secrets:\n  key: {}\n  same: {{environment: KEY}}\n",
        if runtime == Runtime::OneEngine {
            "service"
        } else {
            "container"
        },
        section("volumes", ""),
        section("configs", content),
        section("secrets", environment),
    )
    .replace("x-runtime: service", "labels: {}")
}

/// Returns the attributes that differ, according to the plan.
pub fn shown(plan: &Plan) -> BTreeSet<String> {
    let of_steps = plan.steps.iter().flat_map(|step| &step.reason.differences);
    let of_notes = plan.notes.iter().flat_map(|note| &note.differences);
    of_steps
        .chain(of_notes)
        .map(|difference| difference.path.clone())
        .collect()
}

/// Changes one attribute on a running project. Returns what is wrong.
async fn change(case: &Case, runtime: Runtime) -> Result<(), String> {
    let (before, after) = (compose(case, case.before, runtime), compose(case, case.after, runtime));
    let (running, fresh) = (simulation(runtime).await, simulation(runtime).await);
    let failed = |what: &str, error: String| format!("{what}: {error}");
    up(&running, &before)
        .await
        .map_err(|error| failed("first deployment", error.to_string()))?;
    let options = UpOptions {
        recreate_volumes: true,
        start_empty: vec!["data".to_owned()],
        ..UpOptions::default()
    };
    let planned = up_with(&running, &after, &options).await;
    let planned = planned.map_err(|error| failed("change", error.to_string()))?;
    let expected: BTreeSet<String> = case.shown_paths().map(str::to_owned).collect();
    if shown(&planned) != expected {
        let reasons = reasons(&planned);
        return Err(format!(
            "shows {:?} instead of {expected:?}, {reasons:?}",
            shown(&planned)
        ));
    }
    let left = plan(&running, &after).await;
    if !left.is_empty() || !shown(&left).is_empty() {
        return Err(format!(
            "something is left to do: {:?}, {:?}",
            shown(&left),
            reasons(&left)
        ));
    }
    up(&fresh, &after)
        .await
        .map_err(|error| failed("fresh deployment", error.to_string()))?;
    let (changed, fresh) = (without_history(running.objects()), without_history(fresh.objects()));
    let mut differences = Vec::new();
    collect_differences("", &changed, &fresh, &mut differences);
    match differences.is_empty() {
        true => Ok(()),
        false => Err(format!(
            "differs from a fresh deployment:\n    {}",
            differences.join("\n    ")
        )),
    }
}

/// Removes the leftovers of an earlier version: ended replicas, former definitions, images and the
/// data of anonymous volumes. Removes assigned addresses, too.
fn without_history(mut objects: Value) -> Value {
    let is_cluster = objects.get("cluster").is_some();
    for (kind, objects) in objects.as_object_mut().into_iter().flatten() {
        if kind == "cluster" {
            for (_, service) in objects["services"].as_object_mut().into_iter().flatten() {
                remove(service, &["PreviousSpec", "UpdateStatus", "Endpoint"]);
            }
            // Data keeps its record if the file no longer mounts it.
            objects["configs"]
                .as_object_mut()
                .unwrap()
                .retain(|name, _| !name.starts_with("hoist-data-"));
            let tasks = objects["tasks"].as_object_mut().unwrap();
            tasks.retain(|_, task| task["DesiredState"] != "shutdown");
            for (_, task) in tasks {
                remove(task, &["NetworksAttachments"]);
                // Replicas that satisfy new constraints keep running with the former ones.
                remove(&mut task["Spec"], &["Placement"]);
            }
            continue;
        }
        remove(objects, &["images"]);
        let containers = objects["containers"].as_object_mut().unwrap();
        containers.retain(|_, container| container["State"]["Status"] != "exited");
        for (_, container) in containers {
            remove(&mut container["Config"]["Labels"], &["com.docker.compose.replace"]);
            for (_, network) in container["NetworkSettings"]["Networks"]
                .as_object_mut()
                .into_iter()
                .flatten()
            {
                remove(network, &["IPAddress", "GlobalIPv6Address"]);
                if is_cluster {
                    remove(network, &["IPAMConfig"]);
                }
            }
        }
        for (_, network) in objects["networks"].as_object_mut().unwrap() {
            remove(network, &["Containers"]);
        }
        let volumes = objects["volumes"].as_object_mut().unwrap();
        volumes.retain(|name, volume| {
            // A volume keeps its data if the file gives it another name.
            let is_anonymous = volume["Labels"].get("com.docker.volume.anonymous").is_some();
            !is_anonymous && name != "one"
        });
    }
    objects
}

fn remove(object: &mut Value, fields: &[&str]) {
    for field in fields {
        object.as_object_mut().unwrap().remove(*field);
    }
}

fn reasons(plan: &Plan) -> Vec<&str> {
    plan.steps.iter().map(|step| step.reason.text.as_str()).collect()
}

fn collect_differences(path: &str, one: &Value, other: &Value, into: &mut Vec<String>) {
    match (one, other) {
        // Routers remember the former names.
        _ if path.ends_with(hoist_engine::labels::NAME_OWNERS) => {}
        (Value::Object(one), Value::Object(other)) => {
            for key in one.keys().chain(other.keys().filter(|key| !one.contains_key(*key))) {
                let none = Value::Null;
                let (one, other) = (one.get(key).unwrap_or(&none), other.get(key).unwrap_or(&none));
                collect_differences(&format!("{path}/{key}"), one, other, into);
            }
        }
        _ if one == other => {}
        _ => into.push(format!("{path}: {one} instead of {other}")),
    }
}

async fn change_all(runtime: Runtime) {
    let cases = CASES.iter().filter(|case| case.runtimes.contains(&runtime));
    let number = cases.clone().count();
    let wrong: Vec<String> = stream::iter(cases)
        .map(|case| async move {
            let changed = change(case, runtime).await;
            changed.err().map(|error| format!("{}: {error}", case.attribute))
        })
        .buffer_unordered(AT_ONCE)
        .filter_map(|wrong| async { wrong })
        .collect()
        .await;
    assert!(
        wrong.is_empty(),
        "{} of {number} attributes:\n{}",
        wrong.len(),
        wrong.join("\n")
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn changed_attribute_of_a_swarm_service_is_shown_and_applied() {
    change_all(Runtime::Service).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn changed_attribute_of_a_placed_container_is_shown_and_applied() {
    change_all(Runtime::Container).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn changed_attribute_on_one_engine_is_shown_and_applied() {
    change_all(Runtime::OneEngine).await;
}

/// An attribute is tested itself, or with its own attributes or entries.
#[test]
fn every_honoured_attribute_has_two_values() {
    let page = include_str!("../../docs/reference/compose-support.md");
    let rows = page.lines().filter_map(|line| {
        let mut cells = line.strip_prefix("| `")?.splitn(3, " | ");
        let (attribute, support) = (cells.next()?.trim_end_matches('`'), cells.next()?);
        let in_objects =
            support.starts_with("honoured") && !["loader", "builder"].iter().any(|by| support.ends_with(by));
        in_objects.then_some(attribute)
    });
    let is_below = |path: &str, of: &str| {
        path.strip_prefix(of)
            .is_some_and(|rest| rest.is_empty() || rest.starts_with(['.', '[']))
    };
    let covers = |tested: &str, attribute: &str| {
        let attribute = attribute.replace("x-ingress[]", "x-ingress");
        let plain = attribute.trim_end_matches("[]").trim_end_matches(".*");
        is_below(tested, plain) || NOT_IN_OBJECTS.iter().any(|(name, _)| is_below(&attribute, name))
    };
    let tested: Vec<&str> = CASES
        .iter()
        .map(|case| case.attribute)
        .chain(NOT_IN_OBJECTS.iter().map(|(name, _)| *name))
        .collect();
    let missing: Vec<&str> = rows
        .filter(|row| !tested.iter().any(|tested| covers(tested, row)))
        .collect();
    assert_eq!(missing, [""; 0]);
}
