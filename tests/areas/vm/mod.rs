//! Tests Hoist on virtual machines: AppArmor, virtual IPs, the routing mesh, encrypted networks,
//! reboots, new engine versions and faults of hosts.
//!
//! Local hosts cannot test this, because they are containers and share the kernel of this machine.
//! The test is slow, so only `make test-vm` runs it.

mod engine_change;
mod local_host;
mod machines;
mod mixed_pool;
mod production;

use std::collections::BTreeSet;
use std::time::Duration;

use hoist_test_support::{Part, Project, get, run_parts, wait_for};

use machines::{Machine, Machines};

const PUBLISHED: u16 = 8080;
const ROUTED: u16 = 8081;
const WAIT_LIMIT: Duration = Duration::from_secs(300);
const WEB: &str = "virtual-machines_web";

const PARTS: &[Part<(Machines, Project)>] = &[
    ("kernel", |(machines, project)| {
        containers_have_apparmor_profile(machines, WEB);
        virtual_ips_and_routing_mesh_are_used(machines, WEB);
        all_machines_answer(machines);
        replicas_communicate_over_encrypted_network(machines, &project.name, WEB);
        replicas_are_healthy(machines, WEB);
        nothing_changes(project);
    }),
    ("reboot", |(machines, project)| {
        replica_restarts_after_reboot(machines, project, WEB)
    }),
    ("parser", |(machines, project)| {
        test_container_runs_on_existing_engine(machines, project)
    }),
    ("down", |(machines, project)| {
        down_removes_all_resources(machines, project)
    }),
];

fn compose(pool: &str, machines: &Machines) -> String {
    format!(
        r#"
x-pool: {{name: {pool}, managers: 1}}
x-hosts:
  vm: {group}
services:
  web:
    image: busybox
    command: [sh, -c, 'mkdir /page && hostname >/page/index.html && exec httpd -f -p 80 -h /page']
    ports: ["{PUBLISHED}:80"]
    x-ingress: {{port: 80, listen: {ROUTED}}}
    networks: [default, secret]
    healthcheck: {{test: [CMD, wget, -q, -O, /dev/null, "http://127.0.0.1/"], interval: 20s, timeout: 15s, retries: 5}}
    stop_grace_period: 1s
    deploy: {{replicas: 3, placement: {{max_replicas_per_node: 1}}}}
networks:
  secret:
    driver: overlay
    driver_opts: {{encrypted: ""}}
"#,
        group = machines.group()
    )
}

#[test]
fn project_runs_on_bare_virtual_machines() {
    let machines = Machines::boot("12-bare 12-bare 12-bare", 1500);
    // With a fixed name and state, a run on reused machines continues the project of the failed run.
    let mut project = Project::new(env!("CARGO_BIN_EXE_hoist"), "vm").on_pool("virtual-machines", &machines.state());
    project.name = "virtual-machines".to_owned();
    project.compose(&compose(&project.name, &machines));

    for machine in machines.all.iter().filter(|_| !machines.kept) {
        assert_eq!(machine.root("cat /sys/module/apparmor/parameters/enabled"), "Y");
        let installed = machine.root("command -v dockerd apparmor_parser iptables dbus-daemon || true");
        assert_eq!(installed, "", "{} is not bare", machine.name);
    }
    if !machines.kept {
        blocked_module_is_no_esp(&machines.all[0]);
    }
    let hosts = project.run(&["--progress", "plain", "hosts", "up"]);
    println!("from bare to a cluster of three: {:.0?}", hosts.took);
    assert!(hosts.succeeds().stderr.contains("starting a test container") || machines.kept);
    raise_heartbeat_period(&machines);
    replace_runc(&machines);

    let up = project.run(&["--progress", "plain", "up", "--wait-timeout", "1500"]);
    println!("from the cluster to a running project: {:.0?}", up.took);
    up.succeeds();

    run_parts(&(machines, project), PARTS);
}

fn nothing_changes(project: &Project) {
    let again = project.run(&["--progress", "plain", "up"]);
    assert!(again.succeeds().stderr.contains("nothing to change"), "{again}");
}

fn blocked_module_is_no_esp(machine: &Machine) {
    let facts = include_str!("../../../provision/facts.sh");
    for (rule, has_esp) in [
        ("install esp4 /bin/false", false),
        ("blacklist esp4", false),
        ("", true),
    ] {
        let found = machine.root(&format!("echo {rule} >/etc/modprobe.d/esp.conf\n{facts}"));
        assert_eq!(found.contains("\nesp=yes"), has_esp, "{rule}");
    }
}

/// Raises the heartbeat period of the cluster. An emulated machine that starts a container does not
/// respond for longer than the default allows.
fn raise_heartbeat_period(machines: &Machines) {
    let manager = manager(machines);
    manager.root("docker swarm update --dispatcher-heartbeat 60s");
    // A node that missed heartbeats is down until the next one arrives.
    wait_for("all nodes are ready", WAIT_LIMIT * 2, || {
        let nodes = manager.try_root("docker node ls --format '{{.Status}}'")?;
        if nodes.lines().all(|status| status == "Ready") {
            Ok(())
        } else {
            Err(nodes)
        }
    });
}

/// Lets the engines use crun once bootstrap has started its container with runc, which needs seconds
/// for each healthcheck on an emulated processor. Only crun needs D-Bus.
fn replace_runc(machines: &Machines) {
    let script = "DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends crun dbus && \
                  systemctl start dbus && ln -sf /usr/bin/crun /usr/local/sbin/runc";
    std::thread::scope(|scope| {
        for machine in &machines.all {
            scope.spawn(|| machine.root(script));
        }
    });
}

/// Checks the AppArmor profile of the replicas. Without `apparmor_parser`, which minimal systems
/// lack, no container starts.
fn containers_have_apparmor_profile(machines: &Machines, service: &str) {
    for machine in &machines.all {
        let [id] = &machine.containers(service)[..] else {
            panic!("{} does not run exactly one replica", machine.name)
        };
        let process = machine.root(&format!("docker inspect --format '{{{{.State.Pid}}}}' {id}"));
        assert_eq!(
            machine.root(&format!("cat /proc/{process}/attr/current")),
            "docker-default (enforce)"
        );
        assert_eq!(leftovers(machine), "");
    }
}

/// Lists remaining containers and images of the test container.
fn leftovers(machine: &Machine) -> String {
    machine.root(
        "docker ps --all --quiet --filter name=hoist-first-container; docker images --quiet hoist-first-container; \
         docker images --quiet --filter dangling=true",
    )
}

/// Checks virtual IPs and the routing mesh. Both need IPVS, which local hosts do not have.
fn virtual_ips_and_routing_mesh_are_used(machines: &Machines, service: &str) {
    let manager = manager(machines);
    for label in ["dev.hoist.ipvs", "dev.hoist.esp"] {
        let labels = manager.root(&format!(
            "docker node ls --quiet | xargs docker node inspect --format '{{{{index .Spec.Labels \"{label}\"}}}}'"
        ));
        assert_eq!(labels.lines().collect::<Vec<_>>(), ["true"; 3], "{label}");
    }
    let mode = manager.root(&format!(
        "docker service inspect --format '{{{{.Spec.EndpointSpec.Mode}}}} {{{{(index .Endpoint.Ports 0).PublishMode}}}}' {service}"
    ));
    assert_eq!(mode, "vip ingress");
}

fn manager(machines: &Machines) -> &Machine {
    let manages = |machine: &&Machine| machine.root("docker info --format '{{.Swarm.ControlAvailable}}'") == "true";
    machines.all.iter().find(manages).unwrap()
}

/// Requests the page at a port of a machine: the name of the replica that answers.
fn page(machine: &Machine, port: u16) -> Result<String, String> {
    let body = get(&format!("{}:{port}", machine.address), "/")?;
    Ok(body.trim().to_owned())
}

/// Checks that each machine forwards requests to all replicas, at the published port and at the
/// ingress route.
fn all_machines_answer(machines: &Machines) {
    for machine in &machines.all {
        for port in [PUBLISHED, ROUTED] {
            let mut seen = BTreeSet::new();
            let what = format!("port {port} of {} reaches all replicas", machine.name);
            let (_, took) = wait_for(&what, WAIT_LIMIT, || {
                seen.insert(page(machine, port)?);
                if seen.len() == 3 {
                    Ok(())
                } else {
                    Err(format!("{seen:?}"))
                }
            });
            println!("{what}: {took:.1?}");
        }
    }
}

/// Checks requests between all replicas over the encrypted network, by address and by service name.
fn replicas_communicate_over_encrypted_network(machines: &Machines, project: &str, service: &str) {
    let network = format!("{project}_secret");
    let options = manager(machines).root(&format!("docker network inspect --format '{{{{.Options}}}}' {network}"));
    assert!(options.contains("encrypted"), "{options}");
    let replicas: Vec<(String, String)> = machines
        .all
        .iter()
        .map(|machine| {
            let id = machine.containers(service).remove(0);
            let format = format!("{{{{(index .NetworkSettings.Networks \"{network}\").IPAddress}}}}");
            (
                id.clone(),
                machine.root(&format!("docker inspect --format '{format}' {id}")),
            )
        })
        .collect();
    for (machine, (own, _)) in machines.all.iter().zip(&replicas) {
        for (other, address) in &replicas {
            let asked = || machine.try_root(&format!("docker exec {own} wget -q -T 20 -O - http://{address}/"));
            let (name, _) = wait_for("a replica answers another", WAIT_LIMIT, asked);
            assert!(other.starts_with(&name), "{name} answers at the address of {other}");
        }
        let mut seen = BTreeSet::new();
        wait_for("the service's name reaches all replicas", WAIT_LIMIT, || {
            seen.insert(machine.try_root(&format!("docker exec {own} wget -q -T 20 -O - http://web/"))?);
            if seen.len() == 3 {
                Ok(())
            } else {
                Err(format!("{seen:?}"))
            }
        });
        let state = machine.root("ip -s xfrm state");
        let others = machines.all.iter().filter(|other| other.name != machine.name);
        for other in others {
            for direction in [
                format!("src {} dst {}", machine.address, other.address),
                format!("src {} dst {}", other.address, machine.address),
            ] {
                assert!(
                    packets(&state, &direction) > 0,
                    "{}: {direction} has no packets:\n{state}",
                    machine.name
                );
            }
        }
    }
}

/// Returns the number of packets in all security associations of one direction, from the output of
/// `ip -s xfrm state`.
fn packets(state: &str, direction: &str) -> u64 {
    let mut counted = 0;
    let mut lines = state.lines();
    let mut matches = false;
    while let Some(line) = lines.next() {
        if line.starts_with("src ") {
            matches = line.trim() == direction;
        } else if matches && line.trim() == "lifetime current:" {
            // `  1234(bytes), 12(packets)`
            let numbers = lines.next().unwrap_or_default();
            let number = numbers.split(", ").nth(1).and_then(|part| part.split('(').next());
            counted += number.and_then(|number| number.trim().parse::<u64>().ok()).unwrap_or(0);
        }
    }
    counted
}

fn replicas_are_healthy(machines: &Machines, service: &str) {
    for machine in &machines.all {
        let id = machine.containers(service).remove(0);
        let health = machine.root(&format!("docker inspect --format '{{{{.State.Health.Status}}}}' {id}"));
        assert_eq!(health, "healthy", "{}", machine.name);
    }
}

fn replica_restarts_after_reboot(machines: &Machines, project: &Project, service: &str) {
    let machine = &machines.all[2];
    println!("{} answers again {:.0?} after a reboot", machine.name, machine.reboot());
    let (_, took) = wait_for("its replica runs and is healthy again", WAIT_LIMIT * 2, || {
        let ids = machine.try_root(&format!(
            "docker ps --quiet --filter health=healthy --filter label=com.docker.swarm.service.name={service}"
        ))?;
        if ids.is_empty() {
            Err(machine.try_root("cat /proc/loadavg; docker ps --all --format '{{.Names}} {{.Status}}'")?)
        } else {
            Ok(())
        }
    });
    println!("its replica is healthy again {took:.0?} after that");
    let nodes = manager(machines).root("docker node ls --format '{{.Status}}'");
    assert_eq!(nodes.lines().collect::<Vec<_>>(), ["Ready"; 3]);
    all_machines_answer(machines);
    nothing_changes(project);
    let confined = machine.containers(service).remove(0);
    let profile = machine.root(&format!(
        "docker inspect --format '{{{{.AppArmorProfile}}}}' {confined}"
    ));
    assert_eq!(profile, "docker-default");
}

/// Checks that Hoist also runs the test container on an existing engine. With `install: never`, the
/// error names the missing package.
fn test_container_runs_on_existing_engine(machines: &Machines, project: &Project) {
    let machine = &machines.all[2];
    let parser = machine.root("command -v apparmor_parser");
    // The kernel must not have the profile loaded, or `apparmor_parser` would not be needed.
    machine.root(&format!(
        "mv {parser} {parser}.away && rm /etc/hoist/first-container && \
         printf docker-default >/sys/kernel/security/apparmor/.remove"
    ));
    let kept = std::fs::read_to_string(project.path("compose.yaml")).unwrap();
    project.compose(&kept.replace("x-pool: {", "x-pool: {docker: {install: never}, "));
    let refused = project.run(&["--progress", "plain", "hosts", "up"]);
    refused.fails(
        28,
        &[
            "host `vm-3`: its engine cannot run a container:",
            "install the package `apparmor`",
        ],
    );
    assert!(refused.stderr.contains("apparmor_parser"), "{}", refused.stderr);
    assert_eq!(leftovers(machine), "");

    // The package is still installed, so the test must restore the program itself.
    machine.root(&format!("mv {parser}.away {parser}"));
    project.run(&["--progress", "plain", "hosts", "up"]).succeeds();
    let written = machine.root("cat /etc/hoist/first-container");
    assert!(written.contains("apparmor=true"), "{written}");
    project.compose(&kept);
}

fn down_removes_all_resources(machines: &Machines, project: &Project) {
    let down = project.run(&["--progress", "plain", "down", "-v"]);
    down.succeeds();
    println!("down: {:.0?}", down.took);
    for machine in &machines.all {
        assert_eq!(machine.root("docker ps --quiet"), "", "{}", machine.name);
        page(machine, PUBLISHED).unwrap_err();
        page(machine, ROUTED).unwrap_err();
    }
    // Swarm removes the stopped containers of tasks by itself, some seconds later.
    for machine in &machines.all {
        wait_for("no container remains", WAIT_LIMIT, || {
            let left = machine.try_root("docker ps --all --format '{{.Names}}'")?;
            if left.is_empty() { Ok(()) } else { Err(left) }
        });
    }
    let networks = manager(machines).root("docker network ls --filter driver=overlay --format '{{.Name}}'");
    assert_eq!(networks, "ingress");
}

#[test]
fn packets_of_one_direction_are_counted() {
    let state = "src 10.0.0.1 dst 10.0.0.2\n\tproto esp spi 0x1 reqid 13681891 mode transport\n\tlifetime current:\n\t  \
                 960(bytes), 8(packets)\n\t  add 2026 use 2026\nsrc 10.0.0.2 dst 10.0.0.1\n\tlifetime current:\n\t  0(bytes), 0(packets)\n";
    assert_eq!(packets(state, "src 10.0.0.1 dst 10.0.0.2"), 8);
    assert_eq!(packets(state, "src 10.0.0.2 dst 10.0.0.1"), 0);
}
