//! Tests that copied images outlive `docker system prune --all`, and return if they are removed.

use std::time::Duration;

use hoist_test_support::{get, inside, wait_for};

use crate::shared::alerts::Lab;

/// The job's image has another id than that of the service, and declares a volume.
const FILE: &str = "
services:
  web: {image: busybox, init: true, command: [httpd, -f, -h, /etc], x-ingress: {port: 80}}
jobs:
  tick:
    build: {dockerfile_inline: \"FROM busybox\\nVOLUME /scratch\"}
    command: [echo, tick]
    triggers: {schedule: ['0 0 1 1 *']}";

#[test]
fn copied_images_outlive_pruning_and_come_back() {
    let lab = Lab::new("pruning", 2, 236);
    lab.project.cleanup.image(&format!("{}-tick", lab.project.name));
    lab.write(FILE);
    lab.hoist("up");
    let hosts = lab.project.hosts();
    let worker = &hosts[1];
    let assert_works = || {
        assert!(!lab.hoist("status").contains("is missing"));
        assert!(lab.hoist("run tick").contains("tick\n"));
        let images = inside(&worker.id, "docker image ls --quiet | sort --unique | wc -l");
        assert!(images.parse::<u8>().unwrap() >= 3, "{images} images");
        assert!(get(&format!("{}:80", worker.address), "/hostname").is_ok());
    };

    // No router runs on a drained host.
    lab.hoist("hosts drain lab-2");
    inside(&worker.id, "systemctl restart docker");
    wait_for("the keepers", Duration::from_secs(60), || {
        let running = inside(&worker.id, "docker ps --format '{{.Names}}'");
        (running.matches("hoist-keeper").count() == 3)
            .then_some(())
            .ok_or(running)
    });
    for host in &hosts {
        inside(&host.id, "docker system prune --all --force");
    }
    lab.hoist("hosts activate lab-2");
    assert_works();

    lab.hoist("hosts drain lab-2");
    inside(
        &worker.id,
        "docker rm --force --volumes $(docker ps --all --quiet) && docker system prune --all --force",
    );
    crate::shared::viewer::Viewer::of(&lab.project)
        .sees(&lab.project, "the image of the ingress is missing on lab-2\"");
    let status = lab.run("status").output();
    for user in ["the controller", "the ingress"] {
        assert!(
            status.contains(&format!("the image of {user} is missing on lab-2")),
            "{status}"
        );
    }
    lab.hoist("up");
    lab.hoist("hosts activate lab-2");
    assert!(
        lab.run("status")
            .output()
            .contains("the image of job `tick` is missing on lab-2")
    );
    lab.hoist("up");
    assert_works();
    assert!(lab.hoist("up").contains("nothing to change"));

    // The receivers of alerts keep the controller.
    lab.hoist("down");
    assert_eq!(
        inside(&worker.id, "docker ps --quiet --filter name=hoist-keeper | wc -l"),
        "1"
    );
}
