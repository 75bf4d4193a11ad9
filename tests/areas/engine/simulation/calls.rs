//! Reads calls of the Engine API from a file and sends them to an engine.
//!
//! Each line of a file contains method, path and JSON. A line that begins with a space continues the
//! previous one. These words stand for values that only the engine knows:
//!
//! | word | value |
//! |---|---|
//! | `@version` | the version of the object in the path |
//! | `@configs/NAME`, `@secrets/NAME` | the id of an object |
//! | `@node` | the id of the only node |
//! | `@container` | the id of the first container of a task |
//!
//! The line `SETTLE` waits until the cluster has started and stopped all tasks.

use std::cmp::Reverse;
use std::io::{Read, Write};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::{Duration, Instant};

use hoist_simulated_engine::comparable;
use hoist_test_support::wait_for;
use serde_json::{Value, json};

/// One line of a file.
pub struct Call {
    pub method: String,
    pub path: String,
    pub body: String,
}

/// Reads the calls of a file.
pub fn calls(text: &str) -> Vec<Call> {
    let mut lines: Vec<String> = Vec::new();
    for line in text.lines().filter(|line| !line.starts_with('#')) {
        match (line.strip_prefix(' '), lines.last_mut()) {
            (Some(more), Some(last)) => last.push_str(more),
            _ => lines.push(line.to_owned()),
        }
    }
    let call = |line: String| {
        let mut words = line.splitn(3, ' ').map(str::to_owned);
        let mut next = || words.next().unwrap_or_default();
        Call {
            method: next(),
            path: next(),
            body: next(),
        }
    };
    lines.into_iter().map(call).collect()
}

/// Sends a call and returns the status and the text of the answer. With HTTP/1.0, the answer ends
/// with the connection.
pub fn try_send(socket: &Path, method: &str, path: &str, body: &str) -> std::io::Result<(u16, String)> {
    let mut stream = UnixStream::connect(socket)?;
    let encoded = |c: char| match c {
        '"' | '{' | '}' | '[' | ']' => format!("%{:02X}", u32::from(c)),
        other => other.to_string(),
    };
    let (path, length) = (path.chars().map(encoded).collect::<String>(), body.len());
    let head = format!("{method} {path} HTTP/1.0\r\nContent-Type: application/json\r\nContent-Length: {length}");
    stream.write_all(format!("{head}\r\n\r\n{body}").as_bytes())?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer)?;
    let (head, body) = answer.split_once("\r\n\r\n").unwrap();
    Ok((head.split(' ').nth(1).unwrap().parse().unwrap(), body.to_owned()))
}

/// Sends a call and returns the status and the answer.
pub fn send(socket: &Path, method: &str, path: &str, body: &str) -> (u16, Value) {
    let (status, body) = try_send(socket, method, path, body).unwrap();
    // A temporary engine keeps its data next to its socket.
    let own_folder = format!("{}/data", socket.parent().unwrap().display());
    let mut answer = serde_json::from_str(&body.replace(&own_folder, "/var/lib/docker")).unwrap_or_default();
    sort(&mut answer);
    (status, answer)
}

/// Sorts a list whose order is random on real engines: networks by name, and tasks and their
/// containers by replica, the newest first.
fn sort(answer: &mut Value) {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    if let Value::Array(items) = answer {
        items.sort_by_key(|item| {
            let task = text(&item["Labels"]["com.docker.swarm.task.name"]);
            let replica = task.rsplit_once('.').map_or("", |(replica, _)| replica);
            let network = item.get("Scope").map_or_else(String::new, |_| text(&item["Name"]));
            let created = Reverse(text(&item["CreatedAt"]));
            (network, replica.to_owned(), item["Slot"].as_u64(), created)
        });
    }
}

/// Sends all calls to an engine and returns the answers in a comparable form.
pub fn answers(socket: &Path, calls: &[Call]) -> Vec<Value> {
    // These objects exist already. Their reports connect their ids with their names.
    let mut known = ["/images/json", "/networks", "/nodes"].map(|path| send(socket, "GET", path, "").1);
    // The image of the calls may have further names on this machine.
    for image in known[0].as_array_mut().into_iter().flatten() {
        if let Some(names) = image["RepoTags"].as_array_mut() {
            names.sort_by_key(|name| name != "busybox:latest");
        }
    }
    let answer = |call: &Call| {
        if call.method == "SETTLE" {
            settle(socket);
            return Value::Null;
        }
        let mut read = |path: &str| send(socket, "GET", path, "").1;
        let path = resolved(&mut read, &call.path, &call.path);
        let (status, answer) = send(socket, &call.method, &path, &resolved(&mut read, &path, &call.body));
        json!({"status": status, "answer": answer})
    };
    let answers: Vec<Value> = calls.iter().map(answer).collect();
    let mut all = comparable(&json!({"known": known, "answers": answers}));
    match all["answers"].take() {
        Value::Array(answers) => answers,
        other => panic!("{other}"),
    }
}

/// Replaces the words that stand for values of the engine. `path` is the path of the call.
pub fn resolved(read: &mut dyn FnMut(&str) -> Value, path: &str, text: &str) -> String {
    let id = |object: &Value, field: &str| object[field].as_str().unwrap_or("none").to_owned();
    let mut resolved = text.to_owned();
    while let Some(start) = resolved.find('@') {
        let rest = &resolved[start + 1..];
        let names_object = rest.starts_with("configs/") || rest.starts_with("secrets/");
        let is_end = |c: char| !(c.is_ascii_alphanumeric() || c == '-' || (c == '/' && names_object));
        let word = &rest[..rest.find(is_end).unwrap_or(rest.len())];
        let value = match word {
            "version" => {
                let path = if text == path { &resolved } else { path };
                read(path.split("/update").next().unwrap())["Version"]["Index"].to_string()
            }
            "node" => id(&read("/nodes")[0], "ID"),
            "container" => {
                let tasks = "/containers/json?all=1&filters={\"label\":[\"com.docker.swarm.task\"]}";
                id(&read(tasks)[0], "Id")
            }
            object => id(&read(&format!("/{object}")), "ID"),
        };
        resolved = format!("{}{value}{}", &resolved[..start], &rest[word.len()..]);
    }
    resolved
}

/// Waits until the cluster has started and stopped all tasks.
fn settle(socket: &Path) {
    let list = |path: &str| match send(socket, "GET", path, "").1 {
        Value::Array(items) => items,
        other => panic!("{path}: {other}"),
    };
    let is_updating = |service: &Value| service["UpdateStatus"]["State"] == "updating";
    // A cluster creates tasks shortly after it has answered, so the state must last for a while.
    let mut since = Instant::now();
    wait_for("the tasks", Duration::from_secs(100), || {
        let tasks = list("/tasks");
        let containers = list("/containers/json?all=1&filters={\"label\":[\"com.docker.swarm.task\"]}");
        let task_of = |container: &Value| container["Labels"]["com.docker.swarm.task.id"].clone();
        // The cluster learns later than the engine that a container has ended.
        let runs = |task: &Value| {
            let mut running = containers.iter().filter(|container| container["State"] == "running");
            running.any(|container| task_of(container) == task["ID"])
        };
        let is_settled = |task: &Value| {
            let state = task["Status"]["State"].as_str().unwrap();
            match task["DesiredState"].as_str().unwrap() {
                "running" => state == "pending" || (state == "running" && runs(task)),
                "shutdown" => ["complete", "failed", "rejected", "shutdown"].contains(&state),
                desired => state == desired,
            }
        };
        let has_task = |container: &Value| tasks.iter().any(|task| task["ID"] == task_of(container));
        let settled = tasks.iter().all(is_settled) && containers.iter().all(has_task);
        if !settled || list("/services").iter().any(is_updating) {
            since = Instant::now();
        }
        match since.elapsed() > Duration::from_secs(1) {
            true => Ok(()),
            false => Err(format!("{tasks:#?}")),
        }
    });
}
