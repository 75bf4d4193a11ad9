//! Checks how services reach each other by name on hosts with IPVS.

use super::Pool;
use crate::vm::machines::Machine;
use crate::vm::page;

/// How long IPVS remembers an idle connection in these tests, in seconds. Its default is 900.
const IPVS_TIMEOUT: u32 = 15;

/// Deploys more services next to those of the pool's file. Each has a name, and attributes without an image.
fn deploy(pool: &Pool, services: &[(&str, &str)]) {
    let lines: Vec<String> = services
        .iter()
        .map(|(name, attributes)| format!("  {name}: {{image: hoist-vm-web, {attributes}}}\n"))
        .collect();
    pool.project
        .write("more.yaml", &format!("services:\n{}", lines.concat()));
    let files = ["-f", "compose.yaml", "-f", "more.yaml"];
    pool.run(&[&files[..], &["up", "--remove-orphans", "--wait-timeout", "600"]].concat())
        .succeeds();
}

fn remove_added_services(pool: &Pool) {
    pool.run(&["up", "--remove-orphans"]).succeeds();
}

/// Runs a command in the replica of `relay`, which each machine has.
fn in_replica(machine: &Machine, command: &str) -> String {
    let id = machine.containers("mixed_relay").remove(0);
    machine.root(&format!("docker exec {id} {command}"))
}

fn set_ipvs_timeout(machine: &Machine, seconds: u32) {
    machine.root(&format!(
        "network=$(docker network inspect --format '{{{{.ID}}}}' mixed_default | cut -c 1-9)
         nsenter --net=/run/docker/netns/lb_$network ipvsadm --set {seconds} 0 0"
    ));
}

pub fn idle_connection_outlasts_ipvs(pool: &Pool) {
    let virtual_ip = "deploy: {endpoint_mode: vip}";
    let sysctls = "sysctls: {net.ipv4.tcp_keepalive_time: 5, net.ipv4.tcp_keepalive_intvl: 5}";
    let keepalive = format!("{virtual_ip}, environment: [KEEPALIVE=1], {sysctls}");
    deploy(pool, &[("plain", ""), ("balanced", virtual_ip), ("kept", &keepalive)]);
    let machine = &pool.machines.all[0];
    set_ipvs_timeout(machine, IPVS_TIMEOUT);
    let outcome = in_replica(
        machine,
        &format!("perl /idle.pl {} plain balanced kept", IPVS_TIMEOUT * 2),
    );
    set_ipvs_timeout(machine, 900);
    assert_eq!(
        outcome.lines().collect::<Vec<_>>(),
        [
            "plain caller answers",
            "balanced balancer dead",
            "kept balancer answers"
        ]
    );
    assert_eq!(in_replica(machine, "cat /proc/sys/net/ipv4/tcp_keepalive_time"), "600");
    remove_added_services(pool);
}

pub fn service_listens_on_its_own_name(pool: &Pool) {
    let check = "healthcheck: {test: [CMD, bash, -c, ': </dev/tcp/checked/80'], interval: 10s, timeout: 60s}";
    let checked = format!("environment: [LISTEN=checked], {check}");
    deploy(pool, &[("named", "environment: [LISTEN=named]"), ("checked", &checked)]);
    for machine in &pool.machines.all {
        let outcome = in_replica(machine, "perl /idle.pl 0 named checked");
        assert_eq!(outcome, "named caller answers\nchecked caller answers");
    }
    remove_added_services(pool);
}

/// An engine keeps wrong DNS records if it knows replicas of one service in both modes.
pub fn names_resolve_after_a_change_of_mode(pool: &Pool) {
    let pair = "deploy: {replicas: 2}";
    deploy(pool, &[("single", "deploy: {endpoint_mode: vip}"), ("pair", pair)]);
    let published = format!("{pair}, ports: ['8083:80']");
    deploy(pool, &[("single", "environment: [VERSION=2]"), ("pair", &published)]);
    let virtual_ips =
        pool.machines.all[0].root("docker service inspect --format '{{.Endpoint.VirtualIPs}}' mixed_pair");
    for machine in &pool.machines.all {
        let addresses = |name: &str| in_replica(machine, &format!("getent hosts {name} | cut -d ' ' -f 1"));
        assert_eq!(addresses("single"), addresses("tasks.single"));
        let of_pair = addresses("pair");
        assert!(
            virtual_ips.contains(&format!(" {of_pair}/")),
            "{of_pair} is none of {virtual_ips}"
        );
        page(machine, 8083).unwrap();
    }
    remove_added_services(pool);
}
