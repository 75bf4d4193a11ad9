//! Tests that every known key of a Rancher stack changes the output or causes a message.

use super::outcome;
use crate::{InputKind, rancher};

/// Returns a value for a key of a Rancher service.
fn rancher_sample(key: &str) -> &'static str {
    match key {
        "build" => "{context: ., args: {a: b}}",
        "labels" | "sysctls" | "log_opt" | "metadata" | "service_schemas" | "storage_driver" | "network_driver" => {
            "{a: b}"
        }
        "environment" => "{A: b}",
        "health_check" => "{port: 80}",
        "lb_config" => "{port_rules: [{source_port: 80, target_port: 80, service: other}]}",
        "load_balancer_config" => "{haproxy_config: {global: x}}",
        "logging" => "{driver: x}",
        "cpus" => "0.5",
        "healthcheck" => "{test: x}",
        "storage_opt" => "{size: 1g}",
        "stop_grace_period" => "5s",
        "networks" => "[front]",
        "secrets" => "[token]",
        "ulimits" => "{nproc: 5}",
        "upgrade_strategy" => "{batch_size: 2}",
        "scale_policy" => "{min: 2, max: 3}",
        "links" | "depends_on" => "[other]",
        "external_links" => "[a/b]",
        "external_ips" => "[192.0.2.1]",
        "volumes" => "['/a:/b']",
        "volumes_from" => "[other]",
        "disks" => "[{size: 10g}]",
        "net" | "network_mode" => "host",
        "start_on_create" => "false",
        "privileged" | "read_only" | "stdin_open" | "tty" | "init" | "oom_kill_disable" | "retain_ip" => "true",
        "scale"
        | "cpu_shares"
        | "cpu_quota"
        | "cpu_period"
        | "mem_swappiness"
        | "oom_score_adj"
        | "blkio_weight"
        | "drain_timeout_ms"
        | "milli_cpu_reservation" => "5",
        "extends" => "{service: other}",
        "restart" | "user" | "hostname" | "domainname" | "container_name" | "working_dir" | "pid" | "ipc" => "x",
        "memswap_limit" | "mem_limit" | "mem_reservation" | "shm_size" => "64m",
        _ => "[\"/x:5\"]",
    }
}

fn stack(key: &str, value: &str) -> String {
    let files = |first: &str, second: &str| {
        let first = format!("version: '2'\nservices:\n  web: {{image: x{first}}}\n  other: {{image: y}}\n");
        let second = format!("version: '2'\nservices:\n  web: {{{second}}}\n");
        outcome(
            InputKind::Rancher,
            &[("docker-compose.yml", first), ("rancher-compose.yml", second)],
        )
    };
    match key.strip_prefix("rancher:") {
        Some(key) => files("", &format!("{key}: {value}")),
        None if key.is_empty() => files("", ""),
        None if key == "image" => files("yz", ""),
        None => files(&format!(", {key}: {value}"), ""),
    }
}

#[test]
fn every_rancher_service_key_has_effect_or_message() {
    let plain = stack("", "");
    let has_no_effect = |key: &&str| stack(key, rancher_sample(key)) == plain;
    let ignored: Vec<&str> = rancher::KEYS
        .iter()
        .map(|(key, _)| *key)
        .filter(has_no_effect)
        .collect();
    assert_eq!(ignored, Vec::<&str>::new());
}

#[test]
fn every_nested_rancher_key_has_effect_or_message() {
    let differs = |key: &str, base: &str, more: &str| {
        let with = stack(key, &base.replace("MORE", more));
        assert_ne!(with, stack(key, &base.replace("MORE", "")), "{key}: {more}");
    };
    for part in [
        "request_line: GET / HTTP/1.0",
        "interval: 5",
        "response_timeout: 5",
        "unhealthy_threshold: 5",
        "healthy_threshold: 5",
        "initializing_timeout: 5",
        "reinitializing_timeout: 5",
        "strategy: none",
        "recreate_on_quorum_strategy_config: {quorum: 1}",
        "name: x",
    ] {
        differs("health_check", "{port: 80, MORE}", part);
    }
    for part in [
        "batch_size: 3",
        "interval_millis: 3",
        "start_first: true",
        "launch_config: {a: b}",
        "previous_launch_config: {a: b}",
        "secondary_launch_configs: [a]",
        "previous_secondary_launch_configs: [a]",
    ] {
        differs("upgrade_strategy", "{MORE}", part);
    }
    for part in [
        "hostname: h",
        "path: /p",
        "protocol: tcp",
        "priority: 1",
        "backend_name: b",
    ] {
        let base = "{port_rules: [{source_port: 80, target_port: 81, service: other, MORE}]}, ports: [80]";
        differs("lb_config", base, part);
    }
    for part in ["certs: [a, b]", "config: x", "stickiness_policy: {cookie: c}"] {
        differs(
            "lb_config",
            "{port_rules: [{source_port: 80, target_port: 81, service: other}], MORE}, ports: [80]",
            part,
        );
    }
    let tls = "{port_rules: [{source_port: 80, target_port: 81, service: other, protocol: https}], MORE}, ports: [80]";
    differs("lb_config", tls, "default_cert: a");
}
