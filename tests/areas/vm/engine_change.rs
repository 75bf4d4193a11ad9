//! Upgrades the engines of a running pool from 20.10 to 26, and then reboots the manager.

use std::time::Duration;

use hoist_test_support::{Project, Running, wait_for};

use crate::vm::machines::Machines;
use crate::vm::{PUBLISHED, WAIT_LIMIT, manager, page, raise_heartbeat_period};

fn compose(machines: &Machines, version: &str) -> String {
    format!(
        r#"
x-pool: {{docker: {{version: '{version}'}}}}
x-hosts:
  vm: {group}
services:
  web:
    image: busybox
    command: [sh, -c, 'mkdir /page && hostname >/page/index.html && exec httpd -f -p 80 -h /page']
    ports: ["{PUBLISHED}:80"]
    stop_grace_period: 1s
    deploy: {{replicas: 2}}
"#,
        group = machines.group()
    )
}

#[test]
fn engines_are_upgraded_while_a_service_answers() {
    let machines = Machines::boot("12-bare 12-bare", 1500);
    let project = Project::new(env!("CARGO_BIN_EXE_hoist"), "vm-engines").named_by_option();
    project.compose(&compose(&machines, "20.10"));
    project.hoist(&["hosts", "up"]);
    raise_heartbeat_period(&machines);
    project.hoist(&["up"]);
    assert_all_serve(&machines, "20.10.");

    for machine in &machines.all {
        machine.root("sed -i s/bookworm/trixie/g $(grep -rl bookworm /etc/apt/sources.list*)");
    }
    project.compose(&compose(&machines, "26"));
    let mut up = Running::start(&mut project.command(&["up"]));
    let (mut probes, mut unanswered) = (0, 0);
    while up.is_running() {
        probes += 1;
        unanswered += usize::from(machines.all.iter().all(|machine| page(machine, PUBLISHED).is_err()));
        std::thread::sleep(Duration::from_secs(1));
    }
    let up = up.wait();
    println!("{up}\nno machine answered {unanswered} of {probes} probes");
    assert!(!up.succeeds().stderr.contains("warning: Docker 20.10"));
    for machine in &machines.all {
        assert!(
            up.stderr
                .contains(&format!("port {PUBLISHED} of `{}` stops answering", machine.name))
        );
        // `up` has waited for the routing mesh.
        page(machine, PUBLISHED).unwrap();
    }
    assert_all_serve(&machines, "26.");

    println!("the manager answers {:.0?} after a reboot", manager(&machines).reboot());
    project.hoist(&["up"]);
    assert_all_serve(&machines, "26.");
    assert_eq!(unanswered, 0);
}

fn assert_all_serve(machines: &Machines, version: &str) {
    for machine in &machines.all {
        let found = machine.root("docker version --format '{{.Server.Version}}'");
        assert!(found.starts_with(version), "{}: {found}", machine.name);
        wait_for("the published port", WAIT_LIMIT, || page(machine, PUBLISHED));
    }
}
