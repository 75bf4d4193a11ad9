//! Runs Hoist and a local host inside a virtual machine. Local hosts have the control groups of
//! their machine, and those of the virtual machine have version 2.

use std::process::Command;

use hoist_test_support::{docker_command, run, user_folder, wait_for};

use crate::vm::WAIT_LIMIT;
use crate::vm::machines::{Machine, Machines};

const HOST: &str = "hoist-nested-lab-1";

const COMPOSE: &str = r#"
name: nested
x-hosts:
  lab: {count: 1, local: {image: "hoist-test-host:13"}}
services:
  web:
    image: busybox
    command: [sh, -c, 'echo served >/tmp/index.html && exec httpd -f -h /tmp']
    ports: ["8080:80"]
    healthcheck: {test: [CMD, wget, -q, -O, /dev/null, "http://127.0.0.1/"], interval: 20s, timeout: 15s, retries: 5}
    stop_grace_period: 1s
    deploy: {resources: {limits: {memory: 32M}}}
"#;

#[test]
fn local_host_runs_on_cgroup_version_2() {
    let machines = Machines::boot("13-docker", 1500);
    let machine = &machines.all[0];
    if !machines.kept {
        start_engine(machine);
    }
    install_project(machine);

    hoist(machine, "up --wait --wait-timeout 600");
    let privileged = machine.root(&format!(
        "docker inspect --format '{{{{.HostConfig.Privileged}}}}' {HOST}"
    ));
    assert_eq!(privileged, "true");
    let file_system = machine.root(&format!("docker exec {HOST} stat -f -c %T /sys/fs/cgroup"));
    assert_eq!(file_system, "cgroup2fs");
    assert_eq!(page(machine).as_deref(), Ok("served"));
    let replica = healthy_replica(machine).unwrap();

    // `dd` allocates one block.
    let allocate = |size| format!("exec -T web sh -c 'dd if=/dev/zero of=/dev/null count=1 bs={size}; echo $?'");
    assert_eq!(hoist(machine, &allocate("8M")), "0");
    assert_eq!(hoist(machine, &allocate("64M")), "137");

    machine.root(&format!("docker restart {HOST}"));
    wait_for("a new replica is healthy", WAIT_LIMIT, || {
        match healthy_replica(machine)? {
            id if id == replica => Err("the engine lists the former replica".to_owned()),
            _ => Ok(()),
        }
    });
    assert_eq!(page(machine).as_deref(), Ok("served"));

    hoist(machine, "down -v --hosts");
    let left = machine
        .root("docker ps --all --quiet; docker volume ls --quiet; docker network ls --quiet --filter type=custom");
    assert_eq!(left, "");
}

/// Starts the engine with runc, as on an operator's machine, and loads the images.
fn start_engine(machine: &Machine) {
    machine.root("rm /usr/local/sbin/runc && systemctl start docker");
    let mut save = docker_command(&["save", "hoist-test-host:13", "busybox"]);
    machine.pipe(&mut save, "docker load --quiet");
}

/// Copies the program and the Compose file to the machine.
fn install_project(machine: &Machine) {
    let folder = user_folder();
    let program = folder.path().join("hoist");
    // The machine receives files slowly, and symbols are most of the program.
    let mut strip = Command::new("strip");
    run(strip.arg("-o").arg(&program).arg(env!("CARGO_BIN_EXE_hoist"))).succeeds();
    std::fs::write(folder.path().join("compose.yaml"), COMPOSE).unwrap();
    let mut tar = Command::new("tar");
    tar.current_dir(folder.path())
        .args(["-cf", "-", "hoist", "compose.yaml"]);
    machine.pipe(&mut tar, "tar -x --no-same-owner -C /srv");
}

/// Runs `hoist` on the machine and returns its stdout. The test fails if the command fails.
#[track_caller]
fn hoist(machine: &Machine, arguments: &str) -> String {
    let result = machine.run(&format!("cd /srv && ./hoist --progress plain {arguments}"));
    println!("{result}");
    result.succeeds().stdout.trim().to_owned()
}

/// Requests the page from the machine, at the address of the local host.
fn page(machine: &Machine) -> Result<String, String> {
    let address = machine.root(&format!(
        "docker inspect --format '{{{{index .Config.Labels \"dev.hoist.address\"}}}}' {HOST}"
    ));
    // The machine has no HTTP client.
    machine.try_root(&format!(
        "docker run --rm --network host busybox wget -q -T 20 -O - http://{address}:8080/"
    ))
}

/// Returns the id of the replica, if it is healthy.
fn healthy_replica(machine: &Machine) -> Result<String, String> {
    let id = machine.try_root(&format!("docker exec {HOST} docker ps --quiet --filter health=healthy"))?;
    if id.is_empty() {
        Err("no replica is healthy".to_owned())
    } else {
        Ok(id)
    }
}
