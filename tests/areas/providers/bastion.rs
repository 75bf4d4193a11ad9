//! Takes a cloud with diskless flavors, zones and one floating IP from nothing to a page and back.

use std::fs;

use hoist_test_support::{Running, run};

use crate::shared::cloud::{count, inside};
use crate::shared::lab::page;
use crate::shared::lab::{Lab, STOPS_AT_DOCKER};

/// Horizon's file has no password.
const CLOUDS: &str = "
clouds:
  lab:
    auth: {auth_url: 'http://127.0.0.1:5000', username: demo, project_name: demo, user_domain_name: Default}
    regions: [RegionOne]
    interface: public
    identity_api_version: 3
";

const COMPOSE: &str = "  bastion: true
  availability_zone: [a, b]
x-pool: {firewall: true, allow: [10.20.0.1/32]}
x-hosts:
  edge: {openstack: {flavor: diskless}}
  inner: {openstack: {flavor: diskless, boot_volume: {type: ssd}}}
services:
  web:
    image: busybox
    init: true
    command: [sh, -c, 'echo started >>/data/index.html; exec httpd -f -p 8000 -h /data']
    ports: [{target: 8000, published: 80, mode: host}]
    volumes: ['data:/data']
    deploy: {placement: {constraints: [node.labels.zone == a]}}
  hidden:
    image: busybox
    init: true
    command: httpd -f -p 8000 -h /etc
    deploy: {placement: {constraints: [node.labels.zone == b]}}
volumes:
  data: {driver: cinder, driver_opts: {size: 1}}
";

#[test]
fn one_floating_ip_is_enough_for_a_pool() {
    let mut lab = Lab::with(COMPOSE);
    lab.unset("OS_CLIENT_CONFIG_FILE");
    lab.write_file("home/.config/openstack/clouds.yaml", CLOUDS);
    lab.set("OS_PASSWORD", "lab");
    lab.says(
        &["plan"],
        &[
            "cloud `lab`: project `demo`, region `RegionOne`",
            "boot volume",
            "20 GiB",
            "1 GiB, on edge-1",
        ],
    );
    lab.succeed(&["up"]);

    let existing = lab.cloud.inventory();
    assert_eq!(
        ["servers", "floating_ips", "volumes"].map(|kind| count(&existing, kind)),
        [2, 1, 3]
    );
    assert_ne!(existing["servers"][0]["zone"], existing["servers"][1]["zone"]);
    let address = existing["floating_ips"][0]["floating_ip_address"].as_str().unwrap();
    assert_eq!(page(address), "started\n");
    lab.says(&["hosts", "ssh", "inner-1", "hostname"], &["inner-1"]);
    lab.says(&["exec", "-T", "hidden", "echo", "behind"], &["behind"]);
    let mut tunnel = Running::reading_stdout(&mut lab.command_in("project", &["forward", "hidden", "0:8000"]));
    assert!(tunnel.read_until(|line| {
        // Hoist runs in the lab's network, which has its own loopback.
        let url = format!("http://{}/hosts", line.split(' ').next().unwrap());
        run(inside("curl").args(["--fail", "--max-time", "30", &url]))
            .succeeds()
            .stdout
            .contains("localhost")
    }));
    tunnel.kill();
    let viewer = lab.hoist(&["viewer", "create", "ann"]).succeeds().stdout.clone();
    let mut stats = lab.command_in("project", &["stats", "--no-stream", "hidden"]);
    stats.env("HOIST_CREDENTIALS", viewer).env_remove("OS_PASSWORD");
    assert!(run(&mut stats).succeeds().stdout.contains("hidden"));
    lab.says(&["up"], &["nothing to change"]);
    lab.hoist(&["volumes", "move", "data", "inner-1"])
        .fails(27, &["inner-1 is not in zone `a`"]);
    lab.hoist(&["hosts", "rm", "edge-1"]).fails(28, &["it is the bastion"]);

    // The volume waits for the new machine, which is the only one in its zone.
    lab.edit("{flavor: diskless}", "{flavor: m1.small}");
    lab.succeed(&["up", "--replace-hosts"]);
    assert_eq!(page(address), "started\nstarted\n");
    lab.succeed(&["down", "--hosts"]);
    assert_eq!(count(&lab.cloud.inventory(), "volumes"), 1);
    lab.remove_all();
}

#[test]
fn existing_jump_host_leads_to_servers_without_addresses() {
    let services = format!("{STOPS_AT_DOCKER}\nservices: {{page: {{image: registry.invalid/page}}}}\n");
    let mut lab = Lab::with(&format!("x-hosts: {{door: {{openstack: {{}}}}}}\n{services}"));
    lab.up_to_docker();
    let (first, existing) = (lab.read(), lab.cloud.inventory());
    let address = existing["floating_ips"][0]["floating_ip_address"].as_str().unwrap();
    let inner = &existing["servers"][0]["metadata"]["hoist-address"];
    // `ssh` finds its configuration by the user, not by `HOME`.
    let home = lab.home().display().to_string();
    lab.write_file(
        "home/config",
        &format!(
            "Host door\nHostName {address}\nIdentityFile {home}/.ssh/id_ed25519\nUserKnownHostsFile {home}/known\n"
        ),
    );
    lab.write_file(
        "home/bin/ssh",
        &format!("#!/bin/sh\nexec /usr/bin/ssh -F {home}/config \"$@\"\n"),
    );
    fs::set_permissions(
        lab.home().join("bin/ssh"),
        std::os::unix::fs::PermissionsExt::from_mode(0o755),
    )
    .unwrap();
    lab.set("PATH", &format!("{home}/bin:{}", std::env::var("PATH").unwrap()));

    let settings = format!("network: app, floating_ip: false, bastion: debian@door, allow: [{inner}]");
    lab.write(&format!(
        "x-hosts: {{web: {{openstack: {{{settings}}}}}}}\n{}",
        services.replace("trial", "behind")
    ));
    lab.hoist(&["up"])
        .fails(23, &["host `bastion` (door) has an unknown SSH host key"]);
    assert!(
        lab.fail(&["--accept-new-host-keys", "up"])
            .contains("accepted the new SSH host key")
    );
    lab.up_to_docker();
    lab.succeed(&["down", "--hosts"]);
    lab.write_file("project/compose.yaml", &first);
    lab.remove_all();
}
