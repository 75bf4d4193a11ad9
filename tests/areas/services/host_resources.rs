//! Tests service settings on one engine: kernel resources, namespaces, shared volumes, links and
//! hooks. `docker inspect` shows the results.

use hoist_test_support::docker;
use serde_json::{Value, json};

use crate::shared::projects::project;

const COMPOSE: &str = "
x-tiny: &tiny
  image: busybox:latest
  command: [sh, -c, \"trap 'exit 0' TERM; tail -f /dev/null & wait\"]
services:
  files:
    <<: *tiny
    volumes: [/shared]
  tuned:
    <<: *tiny
    cpu_shares: 512
    cpuset: '0'
    cpu_period: 50000
    cpu_quota: 25000
    mem_limit: 64m
    mem_reservation: 32m
    memswap_limit: 128m
    mem_swappiness: 10
    oom_kill_disable: true
    blkio_config: {weight: 300}
    device_cgroup_rules: ['c 1:3 mr']
    mac_address: '02:42:ac:11:00:77'
    uts: host
    cgroup: private
    runtime: runc
    volumes: ['kept:/kept']
    volumes_from: ['files:ro']
    links: ['files:archive']
    post_start:
      - command: [sh, -c, 'echo \"$$WHO $$(id -u) $$(pwd)\" > hooked']
        environment: {WHO: hook}
        user: '1000'
        working_dir: /tmp
    pre_stop:
      - command: [sh, -c, 'echo bye > /kept/bye']
volumes:
  kept:
";

const BROKEN: &str = "
services:
  broken:
    image: busybox:latest
    command: [sh, -c, \"trap 'exit 0' TERM; tail -f /dev/null & wait\"]
    post_start:
      - command: [sh, -c, 'test -e /repaired || { echo no such file >&2; exit 3; }']
";

#[test]
fn kernel_settings_links_and_hooks_are_applied() {
    let project = project("host-resources", COMPOSE);
    project.hoist(&["up"]);
    let container = &project.local_containers("tuned")[0];
    let files = &project.local_containers("files")[0];
    let files = files["Id"].as_str().unwrap();
    let expected = [
        ("CpuShares", json!(512)),
        ("CpusetCpus", json!("0")),
        ("CpuPeriod", json!(50_000)),
        ("CpuQuota", json!(25_000)),
        ("Memory", json!(64 << 20)),
        ("MemoryReservation", json!(32 << 20)),
        ("DeviceCgroupRules", json!(["c 1:3 mr"])),
        ("UTSMode", json!("host")),
        ("CgroupnsMode", json!("private")),
        ("Runtime", json!("runc")),
        ("VolumesFrom", json!([format!("{files}:ro")])),
    ];
    for (field, expected) in expected {
        assert_eq!(container["HostConfig"][field], expected, "{field}");
    }
    // If the kernel lacks a controller, the engine ignores the setting and prints a warning.
    for (field, expected) in [
        ("MemorySwap", json!(128 << 20)),
        ("MemorySwappiness", json!(10)),
        ("OomKillDisable", json!(true)),
        ("BlkioWeight", json!(300)),
    ] {
        let found = &container["HostConfig"][field];
        let discarded = [json!(null), json!(-1), json!(0), json!(false)].contains(found);
        assert!(*found == expected || discarded, "{field}: {found}");
    }
    let network = format!("{}_default", project.name);
    assert_eq!(
        container["NetworkSettings"]["Networks"][&network]["MacAddress"],
        "02:42:ac:11:00:77"
    );
    let mounts = container["Mounts"].as_array().unwrap();
    let shared = mounts.iter().find(|mount| mount["Destination"] == "/shared");
    assert_eq!(
        shared.map(|mount| &mount["RW"]),
        Some(&Value::Bool(false)),
        "{mounts:?}"
    );
    let id = container["Id"].as_str().unwrap();
    docker(&["exec", id, "ping", "-c", "1", "archive"]);
    assert_eq!(docker(&["exec", id, "cat", "/tmp/hooked"]), "hook 1000 /tmp");

    // Hoist does not change a running container and does not run its hooks again.
    docker(&["exec", id, "rm", "/tmp/hooked"]);
    project.hoist(&["up"]);
    assert_eq!(project.local_containers("tuned")[0]["Id"], id);
    docker(&["exec", id, "test", "!", "-e", "/tmp/hooked"]);

    project.hoist(&["down"]);
    let volume = format!("{}_kept:/kept", project.name);
    let content = docker(&["run", "--rm", "--volume", &volume, "busybox:latest", "cat", "/kept/bye"]);
    assert_eq!(content, "bye");
    project.hoist(&["down", "-v"]);
}

#[test]
fn failed_post_start_hook_is_retried_by_next_up() {
    let project = project("failing-start", BROKEN);
    let failed = project.run(&["up"]);
    failed.exits(32);
    for words in [
        "`post_start` failed",
        "hook exited with status 3: `sh -c",
        "no such file",
    ] {
        assert!(failed.stderr.contains(words), "{words}: {failed}");
    }
    let container = &project.local_containers("broken")[0];
    assert_eq!(container["State"]["Running"], false);
    let id = container["Id"].as_str().unwrap();
    docker(&["cp", "/dev/null", &format!("{id}:/repaired")]);
    project.hoist(&["up"]);
    let container = &project.local_containers("broken")[0];
    assert_eq!(container["Id"], id);
    assert_eq!(container["State"]["Running"], true);
    project.hoist(&["down"]);
}
