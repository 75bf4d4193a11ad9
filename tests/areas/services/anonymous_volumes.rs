//! Tests anonymous volumes on one engine. A replica keeps its data when Hoist replaces its
//! container.

use std::time::Duration;

use hoist_test_support::{Project, Running, docker, inside};
use serde_json::Value;

use crate::shared::projects::project;

const COMPOSE: &str = "
services:
  db:
    image: \"${IMAGE}\"
    command: [sh, -c, \"trap 'exit 0' TERM; tail -f /dev/null & wait\"]
    volumes: [/file]
    environment: {VERSION: \"${VERSION}\"}
    deploy: {replicas: 2}
";

/// Builds an image, with an anonymous volume if `volume` is a `VOLUME` instruction.
fn image(project: &Project, tag: &str, volume: Option<&str>) -> String {
    let name = format!("{}-image:{tag}", project.name);
    let id = docker(&["create", "busybox:latest"]);
    let label = format!("LABEL tag={tag}");
    let mut words = vec!["commit", "--change", &label];
    if let Some(volume) = volume {
        words.extend(["--change", volume]);
    }
    words.extend([id.as_str(), &name]);
    docker(&words);
    docker(&["rm", &id]);
    project.cleanup.image(&name);
    name
}

/// Lists the containers of the service by number. Their volumes are removed at the end of the test.
fn replicas(project: &Project) -> Vec<Value> {
    let found = project.local_containers("db");
    for volume in found.iter().flat_map(volumes_of) {
        project.cleanup.volume(&volume);
    }
    found
}

fn volumes_of(container: &Value) -> Vec<String> {
    let mounts = container["Mounts"].as_array().unwrap().iter();
    mounts.map(|mount| mount["Name"].as_str().unwrap().to_owned()).collect()
}

fn id(container: &Value) -> &str {
    container["Id"].as_str().unwrap()
}

fn write(container: &Value, path: &str, word: &str) {
    inside(id(container), &format!("echo {word} >{path}/word"));
}

/// Returns the word in the volume, or an empty string.
fn read(container: &Value, path: &str) -> String {
    inside(id(container), &format!("cat {path}/word 2>/dev/null || true"))
}

fn exists(volume: &str) -> bool {
    let listed = docker(&["volume", "ls", "--quiet"]);
    listed.lines().any(|line| line == volume)
}

#[test]
fn replicas_keep_anonymous_volumes_when_replaced() {
    let project = project("nameless", COMPOSE);
    let first = image(&project, "1", Some("VOLUME /image"));
    let second = image(&project, "2", Some("VOLUME /image"));
    let without = image(&project, "3", None);
    let hoist = |words: &[&str], image: &str, version: &str| {
        let result = project.run_with(&[("IMAGE", image), ("VERSION", version)], words);
        result.succeeds().stderr.clone()
    };
    let words = || {
        assert_eq!(replicas(&project).len(), 2);
        data_of_running_replicas(&project)
    };
    let kept = ["file-1 image-1", "file-2 image-2"];

    hoist(&["up"], &first, "1");
    for (container, number) in replicas(&project).iter().zip(1..) {
        write(container, "/file", &format!("file-{number}"));
        write(container, "/image", &format!("image-{number}"));
    }
    let original = replicas(&project);
    // Change the definition, then nothing, then the image.
    hoist(&["up"], &first, "2");
    assert_eq!(words(), kept);
    hoist(&["up", "--force-recreate"], &first, "2");
    assert_eq!(words(), kept);
    hoist(&["up"], &second, "2");
    assert_eq!(words(), kept);
    let now = replicas(&project);
    assert!(now.iter().zip(&original).all(|(one, other)| id(one) != id(other)));

    // Roll back one upgrade and confirm another one.
    for decision in ["rollback", "confirm"] {
        hoist(&["up", "--upgrade"], &second, decision);
        assert_eq!(data_of_running_replicas(&project), kept, "before {decision}");
        hoist(&[decision], &second, decision);
        assert_eq!(words(), kept, "after {decision}");
    }

    // Simulate an interruption after Hoist removed the old container and before it renamed the new
    // one. Then kill Hoist at different moments.
    docker(&["rename", id(&replicas(&project)[0]), "0123456789ab_interim"]);
    hoist(&["up"], &second, "interim");
    assert_eq!(words(), kept);
    for moment in 0..4 {
        let version = format!("cut-{moment}");
        let mut command = project.command(&["up"]);
        let running = Running::start(command.env("IMAGE", &second).env("VERSION", &version));
        std::thread::sleep(Duration::from_millis(250 + 300 * moment));
        running.kill();
        let names: Vec<String> = replicas(&project)
            .iter()
            .map(|found| found["Name"].to_string())
            .collect();
        println!("killed at moment {moment}: {names:?}");
        hoist(&["up"], &second, &version);
        assert_eq!(words(), kept, "{version}");
    }

    // The new image has no such volume. Hoist keeps the old volumes and prints their names.
    let before = replicas(&project);
    let messages = hoist(&["up"], &without, "3");
    assert_eq!(words(), ["file-1 ", "file-2 "]);
    for container in &before {
        let mounts = container["Mounts"].as_array().unwrap();
        let of_image = mounts.iter().find(|mount| mount["Destination"] == "/image").unwrap();
        let name = of_image["Name"].as_str().unwrap();
        assert!(exists(name) && messages.contains(name), "{name}: {messages}");
    }

    anonymous_volumes_are_removed_only_on_request(&project, &first, &hoist);
}

/// Returns the words in both volumes of each running replica, ordered by container number.
fn data_of_running_replicas(project: &Project) -> Vec<String> {
    let mut all = project.local_containers("db");
    all.retain(|found| found["State"]["Running"] == true);
    all.iter()
        .map(|found| format!("{} {}", read(found, "/file"), read(found, "/image")))
        .collect()
}

fn anonymous_volumes_are_removed_only_on_request(
    project: &Project,
    image: &str,
    hoist: &dyn Fn(&[&str], &str, &str) -> String,
) {
    let all = || replicas(project).iter().flat_map(volumes_of).collect::<Vec<_>>();
    let before = all();
    hoist(&["up", "-V"], image, "4");
    assert!(replicas(project).iter().all(|found| read(found, "/file").is_empty()));
    assert!(!before.iter().any(|volume| exists(volume)));

    let before = all();
    assert_eq!(before.len(), 4);
    hoist(&["down"], image, "4");
    assert!(before.iter().all(|volume| exists(volume)));

    hoist(&["up"], image, "4");
    hoist(&["up"], image, "5");
    let now = all();
    assert!(!now.iter().any(|volume| before.contains(volume)));
    hoist(&["down", "-v"], image, "5");
    assert!(!now.iter().any(|volume| exists(volume)));
    assert!(before.iter().all(|volume| exists(volume)));
}
