//! Checks how a router finds and checks its replicas, and what its own healthcheck says. It runs alone in a
//! container, next to `replicas.pl`.

use std::time::Duration;

use hoist::plan::ingress::system;
use hoist_test_support::{Cleanup, docker, inside, try_inside};

use super::routers::{IMAGE, claims, wait_inside};

/// Starts a router with one route, as Swarm does, and waits until it has the replica 127.0.0.2. `/tmp/healthcheck`
/// runs its healthcheck.
fn start(name: &str, health: Option<&str>) -> Cleanup {
    let mut web = claims().remove(0);
    web.routes.remove(0);
    web.routes[0].health = health.map(str::to_owned);
    let system = system(&[web], 1).unwrap().unwrap();
    let config = system.configs.iter().find(|own| own.content.contains("stats socket"));
    let container = system.routers.spec.task_template.unwrap().container_spec.unwrap();
    let (command, check) = (container.command.unwrap(), container.healthcheck.unwrap().test.unwrap());
    let script = r#"printf '%s\n' "$0" >/tmp/config; printf 'set -- 8404 "$@"\n%s' "$1" >/tmp/healthcheck
        mkdir /run/routers; echo 127.0.0.2 >/tmp/address; : >/tmp/accepted
        printf %s "$2" >/tmp/replicas.pl; perl /tmp/replicas.pl &
        exec bash -c "$3" router "$4" /tmp/config"#;
    let cleanup = Cleanup::default();
    cleanup.container(name);
    let run = ["run", "--detach", "--network=none", "--name", name];
    let variables = ["--env=LISTENERS=127.0.0.1", "--env=SOCKETS=/run/routers/own"];
    let program = [
        "--user=0",
        IMAGE,
        "bash",
        "-c",
        script,
        &config.unwrap().content,
        &check[3],
    ];
    let scripts = [include_str!("replicas.pl"), &command[2], &command[4]];
    docker(&[&run[..], &variables, &program, &scripts].concat());
    wait_inside(name, "bash /tmp/healthcheck once | grep -qx unserved:");
    cleanup
}

#[test]
fn busy_connections_do_not_keep_a_replica_that_dns_has_replaced() {
    let name = "hoist-engine-test-replaced-replica";
    let _cleanup = start(name, None);
    docker(&["exec", "--detach", name, "perl", "/tmp/replicas.pl", "80"]);
    let all_from = |own| format!("[ $(tail -n 100 /tmp/answers | grep -cx {own}) = 100 ]");
    wait_inside(name, &all_from("127.0.0.2"));
    inside(name, "echo 127.0.0.3 >/tmp/new && mv /tmp/new /tmp/address");
    wait_inside(name, &all_from("127.0.0.3"));
    assert_eq!(inside(name, "sort -u /tmp/answers | xargs"), "127.0.0.2 127.0.0.3");
}

#[test]
fn three_routers_at_rest_check_a_replica_once_a_second() {
    let names = ["hoist-engine-test-resting-router", "hoist-engine-test-resting-health"];
    let _cleanups = [start(names[0], None), start(names[1], Some("/"))];
    std::thread::sleep(Duration::from_secs(3));
    let count = |name| {
        // Without `health`, HAProxy resets the connection before the replica can accept it. This is `ActiveOpens`.
        let opened = "mawk '/^Tcp: [0-9]/ { print $6 }' /proc/net/snmp";
        let checks = if name == names[0] {
            opened
        } else {
            "wc -l </tmp/accepted"
        };
        let counted = inside(name, &format!("{checks}; date +%s.%N"));
        let (checks, time) = counted.split_once('\n').unwrap();
        (checks.parse::<f64>().unwrap(), time.parse::<f64>().unwrap())
    };
    let before = names.map(count);
    std::thread::sleep(Duration::from_secs(20));
    for (name, before) in names.into_iter().zip(before) {
        let now = count(name);
        let (checks, seconds) = (now.0 - before.0, now.1 - before.1);
        assert!(
            (1.0..=seconds / 3.0 + 1.0).contains(&checks),
            "{name}: {checks} in {seconds} s"
        );
    }
}

#[test]
fn healthcheck_stays_until_its_answer_changes() {
    let name = "hoist-engine-test-watching-router";
    let _cleanup = start(name, Some("/"));
    let check = || inside(name, "timeout 60 bash /tmp/healthcheck");
    let watch = || {
        let script = "rm -f /tmp/ended; bash /tmp/healthcheck >/tmp/said; echo $? >>/tmp/said; mv /tmp/said /tmp/ended";
        docker(&["exec", "--detach", name, "bash", "-c", script]);
        wait_inside(name, "test -s /dev/shm/failures");
    };
    let ended = || {
        wait_inside(name, "test -e /tmp/ended");
        inside(name, "xargs </tmp/ended")
    };
    assert_eq!(check(), "unserved:");
    assert_eq!(inside(name, "ls /run/routers/newest/"), "80");

    watch();
    // As a former version of Hoist asks.
    assert_eq!([check(), check()], ["unserved:"; 2]);
    assert_eq!(try_inside(name, "sleep 4; test -e /tmp/ended").code, Some(1));
    inside(name, "touch /tmp/ill");
    assert_eq!(ended(), "unserved: shop_web=8000 0");

    watch();
    inside(name, "rm /tmp/ill");
    assert_eq!(ended(), "unserved: 0");

    watch();
    // A late answer counts for a minute.
    inside(
        name,
        "kill -STOP $(grep -lx haproxy /proc/*/comm | cut -d/ -f3); sleep 30",
    );
    assert_eq!(ended(), "1");
}
