//! Runs 60 commands in a row, as in a day of work, and checks the engines after each one.

use std::collections::{BTreeMap, HashSet};
use std::path::Path;
use std::process::Command;

use hoist_test_support::{Project, docker, json};
use serde_json::Value;

use crate::shared::sequence::{FOLDER, label, sorted, step};

/// Everything that is compared after a step, by a name for messages.
type Facts = BTreeMap<String, String>;

fn objects(project: &Project, list: &[&str]) -> Vec<Value> {
    let ids = docker(&[list, &["--quiet", "--filter", &label(project)]].concat());
    let words: Vec<&str> = [list[0], "inspect"].into_iter().chain(ids.lines()).collect();
    match ids.is_empty() {
        true => Vec::new(),
        false => json(&docker(&words)).as_array().unwrap().clone(),
    }
}

/// Returns the state of the engine. `seen` has the ids of earlier steps, so that replacements show.
fn engine_facts(project: &Project, seen: &mut HashSet<Value>) -> Facts {
    let lists: [&[&str]; 3] = [&["container", "ls", "--all"], &["network", "ls"], &["volume", "ls"]];
    let items = |value: &Value| value.as_array().cloned().unwrap_or_default();
    let fields = |value: &Value| value.as_object().cloned().unwrap_or_default();
    let mut facts = Facts::new();
    for object in lists.iter().flat_map(|list| objects(project, list)) {
        let mut note = |key: &str, value: String| facts.insert(format!("{} {key}", object["Name"]), value);
        let id = object.get("Id").unwrap_or(&object["CreatedAt"]);
        note("is new", seen.insert(id.clone()).to_string());
        if let Some(started) = object.pointer("/State/StartedAt") {
            note(
                "was started",
                (object["State"]["Running"] == true && seen.insert(started.clone())).to_string(),
            );
        }
        for path in [
            "/Driver",
            "/State/Status",
            "/State/ExitCode",
            "/Config/Cmd",
            "/Config/Image",
            "/HostConfig/Devices/0/PathInContainer",
        ] {
            note(path, format!("{:?}", object.pointer(path)));
        }
        note("environment", sorted(items(&object["Config"]["Env"])));
        for (key, value) in fields(object.get("Labels").unwrap_or(&object["Config"]["Labels"])) {
            match key.as_str() {
                // Hoist adds labels of its own.
                key if key.starts_with("dev.hoist.") => None,
                // These differ between two runs or two builds of Docker Compose too.
                "com.docker.compose.slug" | "com.docker.compose.version" => note(&key, "set".to_owned()),
                // Nothing reads the hash of a container of `run`.
                "com.docker.compose.config-hash"
                    if object["Config"]["Labels"]["com.docker.compose.oneoff"] == "True" =>
                {
                    None
                }
                _ => note(&key, value.to_string()),
            };
        }
        for mount in items(&object["Mounts"]) {
            let is_anonymous = mount["Name"].as_str().is_some_and(|name| name.len() == 64);
            let source = match is_anonymous {
                true => format!("new: {}", seen.insert(mount["Name"].clone())),
                false => mount["Source"].to_string(),
            };
            note(
                &mount["Destination"].to_string(),
                format!("{} {source} {}", mount["Type"], mount["RW"]),
            );
        }
        for (network, endpoint) in fields(&object["NetworkSettings"]["Networks"]) {
            // Older engines add the short id.
            let is_name = |alias: &Value| alias.as_str() != id.as_str().unwrap().get(..12);
            note(
                &network,
                sorted(items(&endpoint["Aliases"]).into_iter().filter(is_name)),
            );
        }
    }
    facts
}

#[test]
fn sixty_steps_have_the_results_of_docker_compose() {
    let project = crate::shared::one_engine::project("sequence", "");
    project.copy_folder(Path::new(FOLDER));
    let lines: Vec<&str> = include_str!("sequence.txt").lines().collect();
    assert_eq!(lines.len(), 60);
    let record = |program: fn(&Project, &[&str]) -> Command| {
        let mut seen = HashSet::new();
        let steps = lines.iter().map(|line| {
            let result = step(&project, line, program);
            let mut facts = engine_facts(&project, &mut seen);
            facts.insert("exit code".to_owned(), format!("{:?}", result.code));
            // Docker Compose prints services and logs in any order, and the width of prefixes depends on it.
            facts.insert(
                "stdout".to_owned(),
                sorted(
                    result
                        .stdout
                        .lines()
                        .map(|line| format!("{:?}", line.split_whitespace().collect::<Vec<_>>())),
                ),
            );
            // The first prints a random id, and the second Hoist's plan.
            if line.starts_with("run -d") || line.starts_with("--dry-run") {
                facts.remove("stdout");
            }
            facts
        });
        let steps: Vec<Facts> = steps.collect();
        std::fs::remove_file(project.path("site/fetched")).unwrap();
        steps
    };
    let (expected, found) = (
        record(crate::shared::one_engine::docker_compose),
        record(Project::command),
    );

    let failed = lines
        .iter()
        .zip(&expected)
        .filter(|(_, facts)| facts["exit code"] != "Some(0)");
    let failed: Vec<_> = failed.map(|(line, _)| line).collect();
    assert_eq!(failed.len(), 5, "only five steps are meant to fail: {failed:#?}");

    let mut differences = indexmap::IndexMap::new();
    for ((line, expected), found) in lines.iter().zip(&expected).zip(&found) {
        for key in expected.keys().chain(found.keys()) {
            if expected.get(key) != found.get(key) {
                let difference = format!("{key}: expected {:?}, found {:?}", expected.get(key), found.get(key));
                differences.entry(difference).or_insert(line);
            }
        }
    }
    let report: Vec<String> = differences
        .iter()
        .map(|(what, line)| format!("`{line}`: {what}"))
        .collect();
    assert!(report.is_empty(), "{}", report.join("\n"));
}
