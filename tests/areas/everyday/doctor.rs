//! Tests `hoist doctor` with one fault. `make test-doctor` plants many more.

use hoist_test_support::{CommandResult, inside, json};
use serde_json::Value;

use crate::everyday::pool::Pool;
use crate::shared::json::valid;

/// Returns the findings without notes. Local hosts share the disk and the memory of this machine,
/// which may really be scarce.
fn faults(result: &CommandResult) -> Vec<Value> {
    let mut findings = json(&result.stdout).as_array().unwrap().clone();
    findings.retain(|one| one["severity"] != "note" && one["check"] != "disk" && one["check"] != "memory");
    findings
}

pub fn on_pool(pool: &Pool) {
    let project = pool.project(
        "doctor",
        "services:\n  web: {image: busybox, init: true, command: sleep 600, deploy: {mode: global}}\n",
    );
    project.hoist(&["up", "-d"]);
    assert_eq!(
        faults(&project.run(&["doctor", "--format", "json"])),
        Vec::<Value>::new()
    );

    let hosts = project.hosts();
    let rule = format!("INPUT -s {} -p udp --dport 4789 -j DROP", hosts[0].address);
    inside(&hosts[1].id, &format!("iptables -I {rule}"));
    let sick = project.run(&["doctor", "--format", "json"]);
    inside(&hosts[1].id, &format!("iptables -D {rule}"));
    valid("doctor", &sick.stdout);
    let findings = faults(sick.exits(57));
    let [finding] = &findings[..] else { panic!("{sick}") };
    assert_eq!(finding["subject"], "lab-2");
    let cause = finding["cause"].as_str().unwrap();
    assert!(
        cause.starts_with("port 4789/udp cannot be reached from lab-1 ("),
        "{cause}"
    );
}
