//! Runs HTTPS, one address, a job and backups on the engine of `HOSTS_DOCKER`, with a firewall and encrypted networks.

use std::collections::BTreeSet;

use hoist_test_support::{Part, Project, assert_chosen_engine, run_parts, wait_for};

use crate::shared::ca::{Ca, curl};
use crate::vm::machines::{Machine, Machines};
use crate::vm::{WAIT_LIMIT, containers_have_apparmor_profile, nothing_changes, packets, raise_heartbeat_period};

const PARTS: &[Part<Pool>] = &[
    ("https", route_has_a_certificate_at_one_address),
    ("job", scheduled_job_reaches_a_virtual_ip),
    ("backup", backup_replaces_changed_data),
    ("address", address_leaves_a_host_that_is_cut_off),
];

struct Pool {
    project: Project,
    machines: Machines,
    address: String,
    ca: Ca,
}

#[test]
fn production_pool_runs_on_the_chosen_engine() {
    let machines = Machines::boot("13-bare 13-bare", 1500);
    let mut project = Project::new(env!("CARGO_BIN_EXE_hoist"), "production").on_pool("shop", &machines.state());
    let ca = Ca::start(&project, 235, 13, 90 * 24 * 3600);
    let repository = crate::shared::sftp::sftp(&project, &ca.address);
    project.name = "shop".to_owned();
    let [operator, _] = machines.own_addresses();
    let address = format!("{operator}00");
    ca.point("shop.test", &address);
    project.write("password", "swordfish");
    let file = |address: &str, route: &str| {
        format!(
        "
x-hosts: {{vm: {group}}}
x-pool: {{{settings}, firewall: true, allow: [{operator}/32], {address}}}
x-backup: {{repository: '{repository}', password: password, files: {{/root/.ssh/id_ed25519: id, /root/.ssh/known_hosts: known}}}}
secrets: {{password: {{file: password}}, id: {{file: id}}, known: {{file: known_hosts}}}}
services:
  web:
    image: busybox
    command: [sh, -c, 'hostname >/tmp/index.html && exec httpd -f -h /tmp']
    {route}
    deploy: {{replicas: 2}}
  db:
    image: busybox
    command: [sleep, infinity]
    volumes: ['rows:/data']
    x-backup: {{dump: cat /data/row}}
jobs:
  visit: {{image: busybox, command: [sh, -c, 'wget -q web && echo visited'], triggers: {{schedule: ['*/3 * * * *']}}}}
volumes: {{rows: {{}}}}",
        group = machines.group(),
        settings = ca.settings(),
    )
    };
    // The checks of the ingress and the address take most of an emulated processor, so the images come first.
    if !machines.kept {
        project.compose(&file("", ""));
        install_engines(&project, &machines);
        project.hoist(&["up", "--wait-timeout", "1500"]);
    }
    project.compose(&file(
        &format!("address: {{virtual: {address}}}"),
        "x-ingress: {port: 80, host: shop.test, tls: auto}",
    ));
    project.hoist(&["up", "--wait-timeout", "1500"]);
    // Swarm counts the old replicas when it places the new ones, so these may share a host.
    project.hoist(&["rebalance"]);
    run_parts(
        &Pool {
            project,
            machines,
            address,
            ca,
        },
        PARTS,
    );
}

fn install_engines(project: &Project, machines: &Machines) {
    std::thread::scope(|scope| {
        for machine in &machines.all {
            scope.spawn(|| machine.offer_chosen_engine());
        }
    });
    project.hoist(&["hosts", "up"]);
    assert_chosen_engine(&project.hoist(&["hosts", "ls"]));
    raise_heartbeat_period(machines);
    crate::vm::replace_runc(machines);
    // Healthchecks must not starve the engine.
    for machine in &machines.all {
        machine.root("systemctl set-property docker CPUWeight=2000 && systemctl set-property containerd CPUWeight=300");
    }
}

impl Pool {
    /// Returns the name of the replica that answers.
    fn page(&self) -> Result<String, String> {
        let answer = curl(&self.project, &self.address, "https://shop.test/", &["--fail"]);
        if answer.code == Some(0) {
            Ok(answer.stdout)
        } else {
            Err(answer.stderr)
        }
    }

    fn holders(&self) -> Vec<&Machine> {
        let holds = |own: &&Machine| own.root("ip address").contains(&format!(" {}/", self.address));
        self.machines.all.iter().filter(holds).collect()
    }
}

fn route_has_a_certificate_at_one_address(pool: &Pool) {
    let (mut seen, all) = (BTreeSet::new(), &pool.machines.all);
    wait_for("both replicas", WAIT_LIMIT, || {
        seen.insert(pool.page()?);
        (seen.len() == 2).then_some(()).ok_or(format!("{seen:?}"))
    });
    assert_eq!((pool.ca.orders(), pool.holders().len()), (1, 1));
    containers_have_apparmor_profile(&pool.machines, "shop_web");
    let direction = format!("src {} dst {}", all[0].address, all[1].address);
    assert!(packets(&all[0].root("ip -s xfrm state"), &direction) > 0);
    nothing_changes(&pool.project);
}

fn scheduled_job_reaches_a_virtual_ip(Pool { project, machines, .. }: &Pool) {
    let mode = crate::vm::manager(machines).root("docker service inspect --format '{{.Endpoint.Spec.Mode}}' shop_web");
    assert_eq!(mode, "vip");
    wait_for("a scheduled run", WAIT_LIMIT, || {
        std::thread::sleep(std::time::Duration::from_secs(10));
        let log = project.hoist(&["logs", "visit"]);
        log.contains("visited").then_some(()).ok_or(log)
    });
}

fn backup_replaces_changed_data(Pool { project, .. }: &Pool) {
    let in_db = |script| project.hoist(&["exec", "db", "sh", "-c", script]);
    in_db("echo saved >/data/row");
    project.hoist(&["backup", "now"]);
    in_db("echo wrong >/data/row");
    project.hoist(&["backup", "restore", "rows", "--replace"]);
    assert_eq!(in_db("cat /data/row"), "saved\n");
}

fn address_leaves_a_host_that_is_cut_off(pool: &Pool) {
    let holder = pool.holders()[0];
    holder.set_link("down");
    let moved = wait_for("the other host", WAIT_LIMIT, || pool.page()).1;
    holder.set_link("up");
    println!("the address answers again after {moved:.0?}");
    wait_for("one holder", WAIT_LIMIT, || match pool.holders().len() {
        1 => pool.page(),
        count => Err(count.to_string()),
    });
    pool.project.hoist(&["up"]);
}
