//! Reads the state of a simulated pool directly, without Hoist's code.

use std::collections::BTreeMap;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hoist_engine::labels;
use hoist_simulated_engine::{State, VirtualPool};
use serde_json::{Value, json};

use super::files::HOSTS;

/// Descriptions of objects, by a title such as `service shop_web`.
pub type Summary = BTreeMap<String, Value>;

/// A container of a project: that of a task, or one that Hoist has placed.
pub struct Container {
    pub id: String,
    pub host: &'static str,
    pub service: String,
    pub image: String,
    pub tagged_image: String,
    pub is_running: bool,
    pub is_paused: bool,
}

/// Lets enough time pass for all updates to end and for the lease of a lock to expire.
pub async fn settle(pool: &VirtualPool) {
    tokio::time::sleep(Duration::from_secs(90)).await;
    pool.with(|_| ());
}

/// Starts the containers that failed at the boot of their host, because it was not yet in contact
/// with the cluster that has their network. Among Hoist's commands, only `up` and `start` do that.
pub fn start_after_boot(state: &mut State) {
    for found in containers(state, "shop").iter().filter(|found| !found.is_running) {
        let path = format!("/containers/{}", found.id);
        let report = state.send(found.host, "GET", &format!("{path}/json"), &Value::Null);
        let report = report.unwrap_or_default();
        let is_task = !report["Config"]["Labels"][labels::TASK].is_null();
        if !is_task && text(&report["State"]["Error"]).starts_with("network ") {
            let started = state.send(found.host, "POST", &format!("{path}/start"), &Value::Null);
            // `down` may have removed the network while the host was off.
            assert!(started.err().is_none_or(|refusal| refusal.status == 404));
        }
    }
}

/// Returns the answer of the first manager that has one; `null` if there is no such object, or no
/// cluster.
pub fn of_cluster(state: &mut State, target: &str) -> Option<Value> {
    // A worker also lists networks, but only those that it uses.
    let mut hosts = HOSTS;
    hosts.sort_by_key(|host| !state.managers().contains(host));
    let mut answers = hosts.iter().map(|host| state.send(host, "GET", target, &Value::Null));
    answers.find_map(|answer| match answer {
        Err(refusal) if refusal.status == 404 => Some(Value::Null),
        answer => answer.ok(),
    })
}

pub fn items(list: Value) -> Vec<Value> {
    match list {
        Value::Array(items) => items,
        _ => Vec::new(),
    }
}

fn list(state: &mut State, target: &str) -> Vec<Value> {
    items(of_cluster(state, target).expect("a manager answers"))
}

pub fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

/// Returns the image of a listed container. A restored one has the digest of its revision in place of the tag.
fn tagged_image(state: &mut State, container: &Value) -> String {
    let image = text(&container["Image"]);
    let Some((repository, _)) = image.split_once('@').filter(|(name, _)| !name.contains(':')) else {
        return image;
    };
    let target = format!("/images/{}/json", text(&container["ImageID"]));
    // A host that has pulled the digest does not know the tag.
    let reports = HOSTS.map(|host| state.send(host, "GET", &target, &Value::Null).unwrap_or_default());
    let tags = reports
        .into_iter()
        .flat_map(|mut report| items(report["RepoTags"].take()));
    let tag = tags.map(|tag| text(&tag)).find(|tag| tag.starts_with(repository));
    tag.unwrap_or(image)
}

pub fn containers(state: &mut State, project: &str) -> Vec<Container> {
    let target = format!(
        r#"/containers/json?all=1&filters={{"label":["{}={project}"]}}"#,
        labels::PROJECT
    );
    let mut all = Vec::new();
    for host in HOSTS {
        let listed = items(state.send(host, "GET", &target, &Value::Null).unwrap_or_default());
        all.extend(listed.iter().map(|found| Container {
            id: text(&found["Id"]),
            host,
            service: text(&found["Labels"][labels::SERVICE]),
            image: text(&found["Image"]),
            tagged_image: tagged_image(state, found),
            is_running: found["State"] == "running",
            is_paused: found["State"] == "paused",
        }));
    }
    all
}

/// Returns the number of running replicas for each service and image of a project.
pub fn running(state: &mut State, project: &str) -> BTreeMap<String, usize> {
    let mut counts = BTreeMap::new();
    for found in containers(state, project).iter().filter(|found| found.is_running) {
        let image = found.tagged_image.split('@').next().unwrap_or_default();
        *counts.entry(format!("{} of {image}", found.service)).or_default() += 1;
    }
    counts
}

/// Describes a route of `shop` that has no healthy replica behind an open port.
pub fn broken_route(state: &mut State) -> Option<String> {
    let services = items(of_cluster(state, "/services").unwrap_or_default());
    services.iter().map(|found| &found["Spec"]).find_map(|spec| {
        let (name, routes) = (text(&spec["Name"]), spec["Labels"][labels::INGRESS].as_str()?);
        let ports = if routes.contains("9000") {
            &[80, 9000][..]
        } else {
            &[80]
        };
        let has_listeners = ports
            .iter()
            .all(|port| state.ready(&format!("hoist-ingress-{port}")) > 0);
        let serves = has_listeners && state.ready("hoist-ingress") > 0 && state.answering(&name) > 0;
        (!serves && spec["Mode"]["Replicated"]["Replicas"] != 0).then(|| format!("`{name}` does not answer"))
    })
}

/// Returns the names and digests of the images on all hosts.
pub fn images(state: &mut State) -> Vec<String> {
    let on_host = |host| items(state.send(host, "GET", "/images/json", &Value::Null).unwrap());
    let names = |mut image: Value| {
        ["RepoTags", "RepoDigests"]
            .map(|field| items(image[field].take()))
            .concat()
    };
    HOSTS
        .into_iter()
        .flat_map(on_host)
        .flat_map(names)
        .map(|name| text(&name))
        .collect()
}

/// Returns the revisions of `shop` by number, as their stored JSON.
pub fn revisions(state: &mut State) -> BTreeMap<u64, Value> {
    revisions_of(state, "shop")
}

/// Does the same as [`revisions`] for any project.
pub fn revisions_of(state: &mut State, project: &str) -> BTreeMap<u64, Value> {
    let target = format!(r#"/configs?filters={{"label":["{}={project}"]}}"#, labels::REVISION);
    let numbered = |config: Value| {
        let number = text(&config["Spec"]["Labels"][labels::REVISION_NUMBER])
            .parse()
            .unwrap();
        (number, config["Spec"]["Data"].clone())
    };
    list(state, &target).into_iter().map(numbered).collect()
}

/// Returns the stored JSON of a revision from [`revisions`].
pub fn content(revision: &Value) -> Value {
    let compressed = STANDARD.decode(text(revision)).unwrap();
    serde_json::from_reader(std::io::BufReader::new(flate2::read::GzDecoder::new(&compressed[..]))).unwrap()
}

/// Describes everything on the pool, except for what may differ between two correct runs: ids, the
/// hosts of replicas, ended tasks, images, and records of commands.
pub fn summary(state: &mut State) -> Summary {
    let mut all = Summary::new();
    for mut service in list(state, "/services") {
        let title = format!("service {}", text(&service["Spec"]["Name"]));
        // Only the last update of a release has its pace.
        if service["Spec"]["Labels"]
            .as_object_mut()
            .is_some_and(|own| own.remove(labels::PACE_OF_RELEASE).is_some())
        {
            service["Spec"]["UpdateConfig"]["Parallelism"] = 1.into();
        }
        flatten(&mut all, title, service["Spec"].take());
    }
    for node in list(state, "/nodes") {
        let title = format!("node {}", text(&node["Description"]["Hostname"]));
        flatten(&mut all, title, node["Spec"].clone());
    }
    let mut count = |title: String| {
        let number = all.entry(title).or_insert(json!(0));
        *number = json!(number.as_u64().unwrap_or_default() + 1);
    };
    for kind in ["config", "secret"] {
        for object in list(state, &format!("/{kind}s")) {
            let records = [
                labels::AUDIT,
                labels::FAILED_CHANGE,
                labels::REVISION,
                labels::LOCK,
                labels::LOCK_QUEUE,
            ];
            if !records
                .iter()
                .any(|label| object["Spec"]["Labels"].get(label).is_some())
            {
                count(format!("{kind} {}", without_version(&text(&object["Spec"]["Name"]))));
            }
        }
    }
    for network in list(state, "/networks")
        .iter()
        .filter(|network| network["Scope"] == "swarm" || network["Labels"].get(labels::PROJECT).is_some())
    {
        count(format!("network {}", text(&network["Name"])));
    }
    for host in HOSTS {
        if !state.is_running(host) {
            continue;
        }
        for found in items(state.send(host, "GET", "/containers/json?all=1", &Value::Null).unwrap()) {
            let image = tagged_image(state, &found);
            let image = image.split('@').next().unwrap_or_default();
            match (found["Labels"].get(labels::TASK), found["State"] == "running") {
                (Some(_), false) => {}
                (Some(_), true) => count(format!("running task of {image}")),
                (None, is_running) => {
                    let state = if is_running { "running" } else { "stopped" };
                    count(format!("{state} container {} of {image}", text(&found["Names"][0])));
                }
            }
        }
        let mut volumes = state.send(host, "GET", "/volumes", &Value::Null).unwrap();
        for volume in items(volumes["Volumes"].take()) {
            let name = text(&volume["Name"]);
            count(format!(
                "volume {name} with {}",
                state.volume_files(host, &name).unwrap()
            ));
        }
    }
    all
}

fn flatten(all: &mut Summary, title: String, value: Value) {
    let is_id = [
        "ConfigID",
        "SecretID",
        "Networks 0 Target",
        "Networks 1 Target",
        labels::MAC,
    ]
    .map(|end| title.ends_with(end));
    match value {
        _ if is_id.contains(&true) => {}
        // It is from the last replacement of the routers.
        Value::String(text) if text.starts_with("IDLE=") => {}
        // Each `restart` counts here, also a repeated one.
        Value::Number(count) if title.ends_with("ForceUpdate") => drop(all.insert(title, (count != 0.into()).into())),
        Value::Object(fields) => {
            for (key, value) in fields {
                flatten(all, format!("{title} {key}"), value);
            }
        }
        Value::Array(items) => {
            for (index, value) in items.into_iter().enumerate() {
                flatten(all, format!("{title} {index}"), value);
            }
        }
        Value::String(text) if title.contains("Constraints") || title.ends_with(labels::PINNED_TO) => {
            let anywhere = HOSTS.iter().fold(text, |text, host| text.replace(host, "HOST"));
            all.insert(title, anywhere.into());
        }
        Value::String(text) => drop(all.insert(title, without_version(&text).into())),
        value => drop(all.insert(title, value)),
    }
}

/// The name of a stored previous version ends with a counter of the cluster.
fn without_version(name: &str) -> &str {
    match name.starts_with("hoist-before-") {
        true => name.trim_end_matches(|digit: char| digit.is_ascii_digit()),
        false => name,
    }
}

/// Describes how two summaries differ; `None` if they are equal.
pub fn difference(found: &Summary, expected: &Summary) -> Option<String> {
    let shown = |value: Option<&Value>| value.map_or("missing".to_owned(), Value::to_string);
    let titles = found
        .keys()
        .chain(expected.keys().filter(|title| !found.contains_key(*title)));
    let lines: Vec<String> = titles
        .filter(|title| found.get(*title) != expected.get(*title))
        .map(|title| {
            format!(
                "{title}: {} instead of {}",
                shown(found.get(title)),
                shown(expected.get(title))
            )
        })
        .collect();
    (!lines.is_empty()).then(|| lines.join("; "))
}
