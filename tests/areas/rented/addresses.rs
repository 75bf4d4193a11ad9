//! Tests hosts with several addresses, or with one that they do not know.

use std::os::unix::fs::PermissionsExt;
use std::process::Command;
use std::time::Duration;

use hoist_test_support::{docker, engine_start, run, try_inside, wait_for};

use super::Servers;
use crate::shared::bare_hosts::CLAIM_ESP;

#[test]
fn paths_that_carry_nothing_are_refused() {
    let servers = Servers::create("paths", &["hoist-test-host"; 2]);
    let (own, other) = (servers.address(1), &servers.spare_address(77));
    let up = |address: &str, pool: &str| {
        servers.write(&[("site", &servers.hosts)], pool);
        let file = std::fs::read_to_string(servers.project.path("compose.yaml")).unwrap();
        let entry = format!("host: {own},");
        (servers.project).compose(&file.replace(&entry, &format!("{entry} private_address: {address},")));
        servers.project.run(&["up"])
    };
    (0..2).for_each(|host| drop(servers.on(host, CLAIM_ESP)));

    servers.on(1, &format!("ip address add {other}/24 dev eth0"));
    let wrong_source = [
        &format!("its packets to site-1 come from {own}")[..],
        "set its `private_address`",
    ];
    up(other, "encrypt: false").fails(28, &wrong_source);
    // The rules of a member drop these packets.
    servers.write(&[("site", &servers.hosts[..1])], "encrypt: false");
    servers.project.hoist(&["hosts", "up"]);
    up(other, "encrypt: false").fails(28, &wrong_source);

    servers.on(1, &format!("ip address delete {other}/24 dev eth0"));
    servers.on(0, &format!("ip route add {other} via {own}"));
    let first = servers.address(0);
    servers.on(
        1,
        &format!(
            "iptables -t nat -I PREROUTING -d {other} -j DNAT --to {own}
             iptables -t nat -I POSTROUTING -s {own} -d {first} -j SNAT --to {other}"
        ),
    );
    up(other, "").fails(
        28,
        &[
            "host `site-2`: it is behind NAT",
            "WireGuard",
            "`x-pool.encrypt: false`",
        ],
    );
    assert_eq!(
        servers.on(1, "docker info --format '{{.Swarm.LocalNodeState}}'"),
        "inactive"
    );

    up(other, "encrypt: false").succeeds();
    let replica = "docker exec $(docker ps --quiet --filter name=_web)";
    let request = format!(
        "{replica} wget -q -T 3 -O - http://{}/hostname",
        servers.on(1, &format!("{replica} hostname -i"))
    );
    wait_for("the overlay network", Duration::from_secs(60), || {
        let result = try_inside(&servers.hosts[0].id, &request);
        (result.code == Some(0)).then_some(()).ok_or(result.stderr)
    });
}

#[test]
fn name_with_both_records_has_its_api_on_both() {
    let mut servers = Servers::create("records", &["hoist-test-host"; 2]);
    let bridge = docker(&["network", "inspect", "--format={{slice .Id 0 12}}", &servers.network]);
    let prefix = format!("fd00:{}:", &bridge[..4]);
    let add = |device: &str, last| {
        format!(
            "echo 0 >/proc/sys/net/ipv6/conf/{device}/disable_ipv6 && ip address add {prefix}:{last}/64 dev {device} nodad"
        )
    };
    run(Command::new("sh").args(["-c", &add(&format!("br-{bridge}"), 1)])).succeeds();
    (0..2).for_each(|host| drop(servers.on(host, &add("eth0", 10 + host))));
    // The program gets an /etc/hosts of its own.
    let (names, program) = (servers.project.path("../names"), servers.project.path("../hoist"));
    let start = format!(
        "mount --bind {} /etc/hosts && exec {} \"$@\"",
        names.display(),
        env!("CARGO_BIN_EXE_hoist")
    );
    std::fs::write(
        &program,
        format!("#!/bin/sh\nexec unshare --mount sh -c '{start}' sh \"$@\"\n"),
    )
    .unwrap();
    std::fs::set_permissions(&program, std::fs::Permissions::from_mode(0o755)).unwrap();
    servers.project.use_program(program.to_str().unwrap());
    let mut named = servers.hosts.clone();
    (named[0].login.address, named[1].login.address) = ("both.test".to_owned(), "later.test".to_owned());
    servers.write(&[("site", &named)], "");
    let records = [
        format!("{} both.test\n", servers.address(0)),
        format!("{prefix}:10 both.test\n"),
        format!("{} later.test\n", servers.address(1)),
        format!("{prefix}:11 later.test\n"),
    ];
    let up_with = |chosen: &[usize]| {
        std::fs::write(
            &names,
            String::from_iter(chosen.iter().map(|record| records[*record].as_str())),
        )
        .unwrap();
        servers.project.hoist(&["up"]);
        servers.project.hoist(&["ps"]);
    };

    up_with(&[0, 1, 3]);
    let started = || [0, 1].map(|host| engine_start(&servers.hosts[host].id));
    let before = started();
    up_with(&[0, 2, 3]);
    up_with(&[1, 3]);
    assert_eq!(started(), before);
    // An existing host gets its second address when an operator needs it.
    up_with(&[0, 2]);
    up_with(&[1, 3]);
    assert_eq!(started()[0], before[0]);
}
