//! What scenarios compare: outcomes and orders, and lower limits of durations.
//!
//! | view | content |
//! |---|---|
//! | `tasks SERVICE` | the state of the update, and the tasks of each replica |
//! | `slots SERVICE` | the numbers of the replicas |
//! | `order SERVICE` | for each replica, the order of the starts and stops of its containers |
//! | `pace SERVICE` | the most replicas that the last update has replaced at once |
//! | `delay SERVICE SECONDS` | whether the last update has waited that long between replicas |
//! | `gap SERVICE SECONDS` | whether each container has started that long after its predecessor's end |
//! | `grace SERVICE SECONDS` | whether each container has ended that long after its successor's creation |
//! | `wait SERVICE SECONDS` | whether the last update has started a container that long after its creation, within 20 s |
//! | `events SERVICE` | the events of the containers of a service |
//! | `container NAME`, `log NAME`, `events-of NAME` | the state, the log and the events of a container |
//! | `places SERVICE` | how tasks and running containers are spread over hosts |
//! | `nodes` | the state of each node, or the error of the manager |

use std::collections::BTreeMap;

use hoist_simulated_engine::comparable;
use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

use super::scenarios::{Cluster, outcome};

/// Events whose number and order are certain. `kill` and `stop` race with `die`.
const EVENTS: [&str; 7] = ["create", "start", "die", "destroy", "pause", "unpause", "health_status"];

/// Reads from one host.
struct Reader<'a> {
    cluster: &'a mut dyn Cluster,
    host: usize,
}

/// Returns a view of one or more objects, such as `web,agent`. Their names lack that of the scenario.
pub fn views(cluster: &mut dyn Cluster, host: usize, scenario: &str, name: &str, arguments: &str) -> Value {
    let objects = arguments.split(',');
    objects
        .map(|object| view(cluster, host, scenario, name, object))
        .collect()
}

fn view(cluster: &mut dyn Cluster, host: usize, scenario: &str, view: &str, arguments: &str) -> Value {
    let (name, seconds) = arguments.split_once(' ').unwrap_or((arguments, "0"));
    let (name, least) = (
        format!("{scenario}-{name}"),
        SignedDuration::from_secs(seconds.parse().unwrap()),
    );
    let mut reader = Reader { cluster, host };
    match view {
        "tasks" => reader.service(&name),
        "slots" => reader
            .replicas(&name)
            .iter()
            .map(|tasks| tasks[0]["Slot"].clone())
            .collect(),
        "order" => reader.order(&name),
        "wait" => {
            let waits = |(created, started): (Timestamp, Timestamp)| started.duration_since(created);
            let waited = reader.replacements(&name).into_iter().map(waits).max();
            json!(waited.map(|time| (least..least + SignedDuration::from_secs(20)).contains(&time)))
        }
        "pace" => {
            let spans = reader.replacements(&name);
            let at_once = |at: &Timestamp| spans.iter().filter(|(from, to)| (from..to).contains(&at)).count();
            json!(spans.iter().map(|(created, _)| at_once(created)).max())
        }
        "delay" => {
            let spans = reader.replacements(&name);
            spans.windows(2).map(|pair| pair[1].0 >= pair[0].1 + least).collect()
        }
        "gap" | "grace" => reader.successions(&name, view, least),
        "events" => reader.events(&format!(r#""label":["com.docker.swarm.service.name={name}"]"#)),
        "events-of" => reader.events(&format!(r#""container":["{name}"]"#)),
        "container" => {
            let container = reader.get(&format!("/containers/{name}/json"));
            let state = &container["State"];
            json!({
                "state": state["Status"], "code": state["ExitCode"], "health": state["Health"]["Status"],
                "restarts": container["RestartCount"],
            })
        }
        "log" => {
            let tails = ["all", "1"].map(|tail| reader.get(&format!("/containers/{name}/logs?stdout=1&tail={tail}")));
            json!(tails)
        }
        "places" => reader.places(&name),
        "nodes" => reader.nodes(),
        other => panic!("unknown view `{other}`"),
    }
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// Returns a time, unless it is Go's zero time.
fn time(value: &Value) -> Option<Timestamp> {
    text(value).parse().ok().filter(|at| *at > Timestamp::UNIX_EPOCH)
}

fn version(task: &Value) -> String {
    format!("v{}", text(&task["Spec"]["ContainerSpec"]["Labels"]["v"]))
}

fn without_ids(message: &Value) -> String {
    text(&comparable(&json!({ "message": message }))["message"]).to_owned()
}

/// Sorts the descriptions of replicas, because Swarm takes them in random order.
fn sorted(replicas: impl Iterator<Item = String>) -> Value {
    let mut replicas: Vec<String> = replicas.collect();
    replicas.sort();
    json!(replicas)
}

impl Reader<'_> {
    fn get(&mut self, path: &str) -> Value {
        self.cluster
            .call(self.host, "GET", path, &Value::Null)
            .unwrap_or_default()
    }

    fn list(&mut self, path: &str) -> Vec<Value> {
        serde_json::from_value(self.get(path)).unwrap_or_default()
    }

    /// Returns the tasks of each replica, the oldest first.
    fn replicas(&mut self, service: &str) -> Vec<Vec<Value>> {
        let mut tasks = self.list(&format!(r#"/tasks?filters={{"service":["{service}"]}}"#));
        tasks.sort_by_key(|task| time(&task["CreatedAt"]));
        let mut replicas: BTreeMap<Option<u64>, Vec<Value>> = BTreeMap::new();
        for task in tasks {
            replicas.entry(task["Slot"].as_u64()).or_default().push(task);
        }
        replicas.into_values().collect()
    }

    fn service(&mut self, name: &str) -> Value {
        let service = self.get(&format!("/services/{name}"));
        let describe = |task: &Value| {
            let status = &task["Status"];
            let (state, desired) = (text(&status["State"]), text(&task["DesiredState"]));
            let described = format!("{} {state}/{desired} {}", version(task), without_ids(&status["Err"]));
            described.trim_end().to_owned()
        };
        let replicas = self.replicas(name);
        let replicas = replicas
            .iter()
            .map(|tasks| tasks.iter().map(describe).collect::<Vec<_>>().join(", "));
        json!({
            "version": service["Spec"]["TaskTemplate"]["ContainerSpec"]["Labels"]["v"],
            "update": service["UpdateStatus"]["State"], "message": without_ids(&service["UpdateStatus"]["Message"]),
            "has previous": service["PreviousSpec"].is_object(), "replicas": sorted(replicas),
        })
    }

    /// Returns when the container of a task has started and ended, and its exit code.
    fn run_of(&mut self, task: &Value) -> (Option<Timestamp>, Option<Timestamp>, Value) {
        let container = text(&task["Status"]["ContainerStatus"]["ContainerID"]);
        let state = self.get(&format!("/containers/{container}/json"))["State"].take();
        (
            time(&state["StartedAt"]),
            time(&state["FinishedAt"]),
            state["ExitCode"].clone(),
        )
    }

    /// Suits only containers that run until they are stopped: a slow engine records the start of a
    /// short command after its end.
    fn order(&mut self, service: &str) -> Value {
        let replicas = self.replicas(service);
        sorted(replicas.iter().map(|tasks| {
            let mut changes = BTreeMap::new();
            for task in tasks {
                let (started, ended, code) = self.run_of(task);
                changes.extend(started.map(|at| (at, format!("start {}", version(task)))));
                changes.extend(ended.map(|at| (at, format!("end {} ({code})", version(task)))));
            }
            changes.into_values().collect::<Vec<_>>().join(", ")
        }))
    }

    /// Returns when the newest task of each replica was created and began to run, in that order.
    fn replacements(&mut self, service: &str) -> Vec<(Timestamp, Timestamp)> {
        let replicas = self.replicas(service);
        let newest = replicas.iter().filter_map(|tasks| tasks.last());
        let span = |task: &Value| Some((time(&task["CreatedAt"])?, time(&task["Status"]["Timestamp"])?));
        let mut spans: Vec<_> = newest.filter_map(span).collect();
        spans.sort();
        spans
    }

    fn successions(&mut self, service: &str, view: &str, least: SignedDuration) -> Value {
        let replicas = self.replicas(service);
        let pairs = replicas.iter().flat_map(|tasks| tasks.windows(2));
        let lasts = |pair: &[Value]| {
            let ((_, ended, _), (started, ..)) = (self.run_of(&pair[0]), self.run_of(&pair[1]));
            Some(match view {
                "gap" => started? >= ended? + least,
                _ => ended? >= time(&pair[1]["CreatedAt"])? + least,
            })
        };
        pairs.map(lasts).collect()
    }

    fn events(&mut self, filter: &str) -> Value {
        let now = time(&self.get("/info")["SystemTime"]).unwrap();
        let until = format!("{}.{:09}", now.as_second(), now.subsec_nanosecond());
        let events = self.list(&format!(
            r#"/events?since=1&until={until}&filters={{"type":["container"],{filter}}}"#
        ));
        let mut containers: BTreeMap<&str, Vec<String>> = BTreeMap::new();
        for event in &events {
            let (action, attributes) = (text(&event["Action"]), &event["Actor"]["Attributes"]);
            if EVENTS.iter().any(|known| action.starts_with(known)) {
                let version = || vec![format!("v{}", text(&attributes["v"]))];
                let own = containers.entry(text(&event["Actor"]["ID"])).or_insert_with(version);
                own.push(
                    format!("{action} {}", text(&attributes["exitCode"]))
                        .trim_end()
                        .to_owned(),
                );
            }
        }
        sorted(containers.values().map(|events| events.join(", ")))
    }

    /// Returns the numbers of running tasks and containers of the hosts, from the lowest. The choice
    /// among equal hosts is not defined.
    fn places(&mut self, service: &str) -> Value {
        let tasks = self.replicas(service).concat();
        let filter = format!(r#"filters={{"label":["com.docker.swarm.service.name={service}"]}}"#);
        sorted((0..self.cluster.hosts()).map(|host| {
            let mut own = Reader {
                cluster: self.cluster,
                host,
            };
            let node = own.get("/info")["Swarm"]["NodeID"].take();
            let runs = |task: &&Value| task["DesiredState"] == "running" && task["Status"]["State"] == "running";
            let tasks = tasks.iter().filter(runs).filter(|task| task["NodeID"] == node).count();
            match node.is_null() {
                true => "stopped".to_owned(),
                false => format!(
                    "{tasks} tasks, {} containers",
                    own.list(&format!("/containers/json?{filter}")).len()
                ),
            }
        }))
    }

    fn nodes(&mut self) -> Value {
        let nodes = match self.cluster.call(self.host, "GET", "/nodes", &Value::Null) {
            Ok(Value::Array(nodes)) => nodes,
            other => return outcome(other),
        };
        let describe = |node: &Value| {
            let (status, manager) = (&node["Status"], &node["ManagerStatus"]);
            let words = [&node["Spec"]["Role"], &manager["Reachability"], &status["State"]];
            words.map(text).join(" ").trim_end().to_owned()
        };
        let leaders = nodes.iter().filter(|node| node["ManagerStatus"]["Leader"] == true);
        json!({"nodes": sorted(nodes.iter().map(describe)), "leaders": leaders.count()})
    }
}
