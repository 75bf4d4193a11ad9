//! Tests existing machines that the Compose file lists by address. They are used with `api: tls`,
//! then with `api: ssh`.

use hoist::hosts::Host;
use hoist_test_support::{Cleanup, Project, inside};

use crate::shared::bare_hosts;
use crate::shared::projects::empty_project;

fn compose(machines: &[Host], api: &str) -> String {
    let mut text = String::from("x-hosts:\n  site:\n    labels: {place: cellar}\n    ssh:\n");
    text += &bare_hosts::ssh_entries(machines);
    text + &format!("x-pool: {{docker: {{api: {api}}}}}\n")
        + "
services:
  tiny:
    image: busybox:latest
    command: [sh, -c, \"trap 'exit 0' TERM; echo here is $$HOSTNAME; tail -f /dev/null & wait\"]
    deploy:
      mode: global
      placement: {constraints: [node.labels.place == cellar]}
"
}

const REPLICAS: &str = "docker ps --quiet --no-trunc --filter label=com.docker.compose.service=tiny";
const LISTENING: &str = "ss -Hltn 'sport = :2376'";

#[test]
fn machines_listed_by_address_work_over_tls_and_ssh() {
    let other_pool = format!("t-metal-{}", std::process::id());
    let cleanup = Cleanup::default();
    cleanup.pool(&other_pool);
    let mut project = empty_project("ssh");
    // The machines are in another pool, so Hoist finds them only through the Compose file.
    let provider = bare_hosts::provider(&project.path("machines"));
    let names = [("metal-1", "hoist-test-host"), ("metal-2", "hoist-test-host")];
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let mut machines = runtime.block_on(bare_hosts::create(&provider, &other_pool, &names));
    project.compose(&compose(&machines, "tls"));

    project.hoist(&["up"]);
    let replicas: Vec<String> = machines.iter().map(|machine| inside(&machine.id, REPLICAS)).collect();
    assert!(replicas.iter().all(|ids| ids.lines().count() == 1), "{replicas:?}");
    for (machine, name) in machines.iter().zip(["site-1", "site-2"]) {
        assert_ne!(inside(&machine.id, LISTENING), "");
        let node = inside(
            &machine.id,
            "docker info --format '{{.Swarm.LocalNodeState}} {{.Swarm.NodeID}}'",
        );
        let (state, id) = node.split_once(' ').unwrap();
        assert_eq!(state, "active");
        let labels = inside(
            &machines[0].id,
            &format!("docker node inspect --format '{{{{json .Spec.Labels}}}}' {id}"),
        );
        for label in [
            format!("\"dev.hoist.host\":\"{name}\""),
            "\"place\":\"cellar\"".to_owned(),
        ] {
            assert!(labels.contains(&label), "{labels}");
        }
    }
    assert_eq!(
        project.hoist(&["hosts", "ssh", "site-2", "--", "hostname"]),
        "metal-2\n"
    );
    assert!(project.hoist(&["plan"]).contains("nothing to do"));

    // Nothing listens on the new port yet, so the services are unknown, not missing.
    project.compose(&compose(&machines, "tls, port: 2380"));
    let plan = project.run(&["plan"]);
    let shown = &plan.exits(13).stdout;
    assert!(
        shown.contains("x-pool.docker.port: 2376 → 2380") && !shown.contains("tiny"),
        "{plan}"
    );

    machines_keep_their_names(&mut project, &machines);

    changed_address_is_noticed(&project, &mut machines);

    // With `api: ssh`, the engines listen on no TCP port, and all commands work as before.
    project.compose(&compose(&machines, "ssh"));
    // The engines restart. One finds an interface that it left behind, and one that is not Docker's.
    let interfaces = "ip link add vx-001fff-abcde type vxlan id 8191 && ip link add vx-office type vxlan id 7";
    inside(&machines[1].id, interfaces);
    project.hoist(&["up"]);
    assert_eq!(inside(&machines[1].id, "ls /sys/class/net | grep ^vx-"), "vx-office");
    for machine in &machines {
        assert_eq!(inside(&machine.id, LISTENING), "");
    }
    let again: Vec<String> = machines.iter().map(|machine| inside(&machine.id, REPLICAS)).collect();
    assert!(again.iter().all(|ids| ids.lines().count() == 1), "{again:?}");
    assert!(project.hoist(&["plan"]).contains("nothing to do"));
    assert_eq!(project.ps(&[]).len(), 2);
    // The output comes only after the end of the input has passed the tunnel.
    project.write("input", "abc");
    let input = std::fs::File::open(project.path("input")).unwrap();
    let counted = hoist_test_support::run(project.command(&["exec", "tiny", "wc", "-c"]).stdin(input));
    assert_eq!(counted.succeeds().stdout, "3\n");
    let logs = project.hoist(&["logs"]);
    assert!(
        logs.lines().filter(|line| line.contains("here is")).count() >= 2,
        "{logs}"
    );
    project.hoist(&["up"]);
    let third: Vec<String> = machines.iter().map(|machine| inside(&machine.id, REPLICAS)).collect();
    assert_eq!(third, again);

    deleted_entry_removes_only_its_machine(&project, &machines);

    // Hoist removes the machines from the cluster, but does not delete them.
    project.hoist(&["down", "-v", "--hosts"]);
    for machine in &machines {
        let state = inside(
            &machine.id,
            "docker info --format '{{.Swarm.LocalNodeState}} {{.Containers}}'",
        );
        assert_eq!(state, "inactive 0");
    }
}

/// Services are pinned to volumes by the host's name, so the order of the list must not matter.
fn machines_keep_their_names(project: &mut Project, machines: &[Host]) {
    let swapped: Vec<Host> = machines.iter().rev().cloned().collect();
    let swapped = compose(&swapped, "tls");
    project.compose(&swapped);
    assert!(project.hoist(&["plan"]).contains("nothing to do"));
    project.enrol("second");
    std::fs::remove_file(project.keys().join("machines.json")).unwrap();
    let messages = project.stderr_of(0, &["up"]);
    assert!(messages.contains("nothing to change"), "{messages}");
    assert_eq!(
        project.hoist(&["hosts", "ssh", "site-2", "--", "hostname"]),
        "metal-2\n"
    );

    project.compose(&swapped.replacen("{host:", "{number: 7, host:", 1));
    project
        .run(&["up"])
        .fails(12, &["is host `site-2` of the cluster", "`site-7`"]);
    project.forget_state("state");
}

/// Moves the second machine to another address.
fn changed_address_is_noticed(project: &Project, machines: &mut [Host]) {
    let old = machines[1].login.address.clone();
    let (network, _) = old.rsplit_once('.').unwrap();
    let new = format!("{network}.200");
    let readdress = format!(
        "ip -4 address flush dev eth0 && ip address add {new}/24 dev eth0 && ip route add default via {network}.1"
    );
    inside(&machines[1].id, &readdress);
    machines[1].login.address.clone_from(&new);
    project.compose(&compose(machines, "tls"));
    let plan = project.run(&["plan"]).output();
    assert!(
        plan.contains(&format!("~ site-2  address: {old} → {new}")) && !plan.contains("site-3"),
        "{plan}"
    );

    let reason = format!("host `site-2` cannot return to the cluster: its address has changed from {old} to {new}");
    project.run(&["up"]).fails(37, &[&reason, "`hoist hosts up --rejoin`"]);
    project.hoist(&["hosts", "up", "--rejoin"]);
    let nodes = "docker node inspect $(docker node ls --quiet --filter node.label=dev.hoist.host=site-2) --format '{{.Status.Addr}}'";
    assert_eq!(inside(&machines[0].id, nodes), new);
}

/// Deletes the entry of the first machine, which is the only manager.
fn deleted_entry_removes_only_its_machine(project: &Project, machines: &[Host]) {
    let replica = inside(&machines[1].id, REPLICAS);
    project.compose(&compose(&machines[1..], "ssh"));
    inside(&machines[0].id, "docker volume create data");
    let plan = project.hoist(&["plan"]);
    assert!(plan.contains("but is kept") && plan.contains("nothing to do"), "{plan}");
    inside(&machines[0].id, "docker volume rm data");
    let plan = project.hoist(&["plan"]);
    assert!(plan.contains("- site-1  is no longer in the file"), "{plan}");
    project.hoist(&["up"]);
    assert_eq!(project.hoist(&["hosts", "ls", "--quiet"]), "site-2\n");
    assert_eq!(inside(&machines[1].id, REPLICAS), replica);
    assert_eq!(
        inside(&machines[0].id, "docker info --format '{{.Swarm.LocalNodeState}}'"),
        "inactive"
    );
}
