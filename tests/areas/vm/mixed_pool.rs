//! Operates a pool of Debian 12 and 13 with a firewall, encrypted networks and an MTU of 1450.
//!
//! With `VM_KEEP=1`, a failed run keeps the pool, and `PARTS=firewall,limits` repeats these parts.

mod host_faults;
mod host_settings;
mod names;
mod requests;
mod updates;

use std::path::Path;

use hoist_test_support::{CommandResult, Part, Project, json, run_parts, wait_for};
use serde_json::Value;

use crate::vm::machines::{Machine, Machines};
use crate::vm::{PUBLISHED, ROUTED, WAIT_LIMIT, raise_heartbeat_period};

const MTU: u16 = 1450;
/// The port of each machine that leads to the virtual IP of `web`.
const RELAYED: u16 = 8082;

const PARTS: &[Part<Pool>] = &[
    ("mtu", host_settings::large_packets_pass_encrypted_networks),
    ("firewall", host_settings::firewall_admits_only_allowed_addresses),
    ("limits", host_settings::limits_are_set_in_control_groups),
    ("clients", requests::only_routes_pass_on_the_client_address),
    ("idle", names::idle_connection_outlasts_ipvs),
    ("own-name", names::service_listens_on_its_own_name),
    ("modes", names::names_resolve_after_a_change_of_mode),
    ("rolling", requests::rolling_updates_under_load),
    ("crash", requests::routes_hide_a_crashed_replica),
    ("backends", host_faults::wrong_backends_are_named_and_healed),
    ("mesh", host_faults::broken_routing_mesh_is_named),
    ("esp", host_faults::dropped_esp_is_named_and_stops_a_new_network),
    ("clock", host_faults::wrong_clock_is_named),
    ("disk", host_faults::full_disk_is_named_and_stops_an_update),
    ("unattended", updates::unattended_upgrades_leave_the_engine_running),
    ("reboots", updates::hosts_reboot_under_load),
];

struct Pool {
    project: Project,
    machines: Machines,
}

/// A version of the service `web`.
#[derive(Clone, Copy)]
struct Web {
    has_healthcheck: bool,
    /// Whether a replica closes its connections in order before it exits.
    drains: bool,
}

impl Web {
    const CAREFUL: Web = Web {
        has_healthcheck: true,
        drains: true,
    };
}

#[test]
fn pool_of_debian_12_and_13_is_operated() {
    let machines = Machines::boot("13-docker 12-docker", MTU);
    let mut project = Project::new(env!("CARGO_BIN_EXE_hoist"), "mixed").on_pool("mixed", &machines.state());
    project.name = "mixed".to_owned();
    project.copy_folder(&Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/areas/vm/mixed_pool/app"));
    let pool = Pool { project, machines };
    pool.write(Web::CAREFUL, "first");
    pool.run(&["hosts", "up"]).succeeds();
    raise_heartbeat_period(&pool.machines);
    pool.up().succeeds();
    run_parts(&pool, PARTS);
}

impl Pool {
    /// Writes the Compose file. A new `version` replaces the replicas of `web`.
    fn write(&self, web: Web, version: &str) {
        let [operator, _] = self.machines.own_addresses();
        let healthcheck = match web.has_healthcheck {
            true => "{test: [CMD, bash, -c, ': </dev/tcp/127.0.0.1/80'], interval: 10s, timeout: 60s}",
            false => "{disable: true}",
        };
        self.project.compose(&format!(
            r#"
x-pool: {{name: mixed, managers: 1, firewall: true, allow: [{operator}/32], publish_to: [{operator}/32]}}
x-hosts:
  vm: {group}
services:
  web:
    build: .
    image: hoist-vm-web
    environment: {{VERSION: {version}, DRAINS: {drains}}}
    ports: ["{PUBLISHED}:80"]
    x-ingress: {{port: 80, listen: {ROUTED}}}
    healthcheck: {healthcheck}
    deploy:
      replicas: 2
      resources: {{limits: {{memory: 64M, cpus: "0.75", pids: 50}}}}
  relay:
    build: .
    image: hoist-vm-web
    command: [perl, /relay.pl]
    ports: [{{target: 80, published: {RELAYED}, mode: host}}]
    deploy: {{mode: global}}
"#,
            group = self.machines.group(),
            drains = u8::from(web.drains),
        ));
    }

    fn run(&self, words: &[&str]) -> CommandResult {
        self.project.run(&[&["--progress", "plain"], words].concat())
    }

    fn up(&self) -> CommandResult {
        self.run(&["up", "--wait-timeout", "900"])
    }

    /// Returns the replicas of `web` with their machines.
    fn replicas(&self) -> Vec<(&Machine, String)> {
        let machines = self.machines.all.iter();
        let replicas = machines.flat_map(|machine| {
            let containers = machine.containers("mixed_web");
            containers.into_iter().map(move |id| (machine, id))
        });
        replicas.collect()
    }

    /// Returns the findings of `hoist doctor`, without notes.
    fn findings(&self) -> Vec<Value> {
        let mut findings = json(&self.project.run(&["doctor", "--format", "json"]).stdout);
        let findings = findings.as_array_mut().unwrap();
        findings.retain(|finding| finding["severity"] != "note");
        findings.clone()
    }

    fn wait_until_healthy(&self) {
        wait_for("a healthy pool", WAIT_LIMIT, || match self.findings().first() {
            Some(finding) => Err(finding.to_string()),
            None => Ok(()),
        });
    }
}

/// Returns the finding of a check for a subject. Its cause must contain `words`.
#[track_caller]
fn finding<'a>(findings: &'a [Value], check: &str, subject: &str, words: &str) -> &'a Value {
    let found = findings.iter().find(|finding| {
        finding["check"] == check && finding["subject"] == subject && finding["cause"].as_str().unwrap().contains(words)
    });
    found.unwrap_or_else(|| panic!("no finding `{check}` for {subject} with `{words}`"))
}

/// Runs a command on a machine when it is dropped, so that a failed part leaves no fault behind.
struct Undo<'a>(&'a Machine, String);

impl Drop for Undo<'_> {
    fn drop(&mut self) {
        let undone = self.0.try_root(&self.1);
        if !std::thread::panicking() {
            undone.unwrap();
        }
    }
}
