//! Tests logins through an SSH agent, to an sshd with the settings of hardening guides, and the source of
//! Docker.

use std::os::unix::fs::PermissionsExt;
use std::process::Command;
use std::time::Duration;

use hoist_test_support::{CommandResult, Running, run, run_parts, try_inside, wait_for, write_ssh_key};

use super::{Servers, WEB};

#[test]
fn logins_work_as_laptops_and_servers_have_them() {
    run_parts(
        &Servers::create("logins", &["hoist-test-host"]),
        &[
            ("runtime_directory", unusable_runtime_directory_is_no_error),
            ("approval", login_waits_for_approval),
            ("many_keys", hint_for_too_many_keys_helps),
            ("password", expired_password_is_named),
            ("forwarding", hint_for_forwarding_helps),
            ("limit", limit_is_named_and_outlasted),
        ],
    );
}

/// Writes a file whose host has this `identity_file`.
fn write(servers: &Servers, key: Option<&str>) {
    let mut host = servers.hosts[0].clone();
    host.login.identity_file = Some(key.unwrap_or("none").into());
    let entry = crate::shared::bare_hosts::ssh_entries(&[host]).replace("identity_file: none, ", "");
    (servers.project).compose(&format!(
        "x-hosts:\n  site:\n    ssh:\n{entry}services: {{web: {WEB}}}\n"
    ));
}

fn own_key(servers: &Servers) -> &str {
    servers.hosts[0].login.identity_file.as_ref().unwrap().to_str().unwrap()
}

/// Runs `up` with an agent that has these keys, each with the options of `ssh-add`. The user approves
/// after 15 s.
fn up_with_agent(servers: &Servers, keys: &[&[&str]]) -> CommandResult {
    let (project, folder) = (&servers.project, tempfile::tempdir().unwrap());
    let (socket, approve) = (folder.path().join("agent"), folder.path().join("approve"));
    std::fs::write(&approve, "#!/bin/sh\nsleep 15\n").unwrap();
    std::fs::set_permissions(&approve, std::fs::Permissions::from_mode(0o755)).unwrap();
    let mut agent = Command::new("ssh-agent");
    agent.args(["-D", "-a"]).arg(&socket);
    let _agent = Running::start(agent.env("SSH_ASKPASS", &approve).env("SSH_ASKPASS_REQUIRE", "force"));
    wait_for("the agent", Duration::from_secs(10), || {
        socket.metadata().map_err(|error| error.to_string())
    });
    for key in keys {
        run(Command::new("ssh-add").args(*key).env("SSH_AUTH_SOCK", &socket)).succeeds();
    }
    project.run_with(&[("SSH_AUTH_SOCK", socket.to_str().unwrap())], &["up"])
}

fn unusable_runtime_directory_is_no_error(servers: &Servers) {
    servers.write(&[("site", &servers.hosts)], "");
    // Not even root can create this folder.
    let up = servers
        .project
        .run_with(&[("XDG_RUNTIME_DIR", "/proc/user/4711")], &["up"]);
    up.succeeds();
    assert_eq!(servers.logins(0), 1);
}

fn login_waits_for_approval(servers: &Servers) {
    write(servers, None);
    let before = servers.logins(0);
    let up = up_with_agent(servers, &[&["-c", own_key(servers)]]);
    assert_eq!(
        up.succeeds().stderr.matches("the login waits for up to 60 s").count(),
        1,
        "{up}"
    );
    assert_eq!(servers.logins(0), before + 1);
}

fn hint_for_too_many_keys_helps(servers: &Servers) {
    let others = Vec::from_iter((0..7).map(|number| servers.project.path(&format!("key-{number}"))));
    others.iter().for_each(|path| write_ssh_key(path));
    let mut keys = Vec::from_iter(others.iter().map(|path| path.to_str().unwrap()));
    keys.push(own_key(servers));
    examine_again(servers);
    write(servers, None);
    up_with_agent(servers, &[&keys]).fails(21, &["Too many authentication failures", "a file with its public key"]);
    let public = run(Command::new("ssh-keygen").args(["-y", "-f", own_key(servers)]));
    servers.project.write("own.pub", &public.succeeds().stdout);
    write(servers, Some("own.pub"));
    up_with_agent(servers, &[&keys]).succeeds();
}

fn examine_again(servers: &Servers) {
    let each = "docker node ls --quiet | xargs -r -n 1 docker node update --label-rm dev.hoist.bootstrap";
    // The part may run alone, before there is a cluster.
    try_inside(&servers.hosts[0].id, each);
}

fn expired_password_is_named(servers: &Servers) {
    servers.write(&[("site", &servers.hosts)], "");
    examine_again(servers);
    servers.on(0, "chage --lastday 0 debian");
    let up = servers.project.run(&["up"]);
    servers.on(0, "chage --lastday -1 debian");
    up.fails(
        28,
        &["password has expired", "log in once with `hoist hosts ssh site-1`"],
    );
}

fn hint_for_forwarding_helps(servers: &Servers) {
    let allow = |value| {
        let set = format!("echo AllowTcpForwarding {value} >/etc/ssh/sshd_config.d/forwarding.conf");
        servers.on(0, &format!("{set} && systemctl restart ssh"));
    };
    servers.write(&[("site", &servers.hosts)], "");
    servers.project.hoist(&["up"]);
    allow("no");
    servers.write(&[("site", &servers.hosts)], "docker: {api: ssh}");
    let refused = servers.project.run(&["up"]);
    allow("local");
    servers.on(0, "systemctl is-active docker-tcp.socket");
    refused.fails(
        28,
        &["`AllowTcpForwarding` and `AllowStreamLocalForwarding` to `local`"],
    );
    servers.project.hoist(&["up"]);
    let before = servers.logins(0);
    servers.project.hoist(&["up"]);
    assert_eq!(servers.logins(0), before + 1);
}

fn limit_is_named_and_outlasted(servers: &Servers) {
    // The rules of `ufw limit ssh`, with four connections counted.
    let new = "iptables -A INPUT -p tcp --dport 22 -m conntrack --ctstate NEW -m recent";
    let count = format!(
        "for _ in 1 2 3 4; do echo +{} >/proc/net/xt_recent/DEFAULT; done",
        servers.spare_address(1)
    );
    servers.write(&[("site", &servers.hosts)], "docker: {api: ssh}");
    servers.project.hoist(&["up"]);
    servers.on(
        0,
        &format!("{new} --set && {new} --update --seconds 30 --hitcount 6 -j REJECT && {count}"),
    );
    let rules = format!(
        "docker: {{api: ssh}}, firewall: true, allow: [{}]",
        servers.spare_address(1)
    );
    servers.write(&[("site", &servers.hosts)], &rules);
    servers.project.hoist(&["up"]);
    assert_eq!(
        servers.on(0, "iptables -nvxL INPUT | awk '$3 == \"REJECT\" { print $1 }'"),
        "1"
    );

    servers.on(0, &format!("{count}; {count}"));
    let refused = servers.project.run(&["--ssh-timeout", "10", "up"]);
    refused.fails(20, &["a limit on logins", "do not connect for 30 s"]);
}

#[test]
fn new_hosts_do_not_mix_sources_of_docker() {
    let servers = Servers::create("sources", &["debian:12"; 2]);
    let offer = "mkdir -p /srv/own/files/DEBIAN && cd /srv/own
        printf '%s\\n' 'Package: docker-ce' 'Version: 5:29.9.3-1' 'Architecture: all' 'Maintainer: test' 'Description: test' \
          >files/DEBIAN/control
        { cat files/DEBIAN/control; printf 'Filename: ./missing.deb\\nSize: 1\\n'; } >Packages
        echo 'deb [trusted=yes] file:/srv/own ./' >/etc/apt/sources.list.d/own.list && apt-get -q update";
    servers.on(0, offer);
    servers.on(1, "echo 127.0.0.1 download.docker.com >>/etc/hosts");
    servers.write(&[("site", &servers.hosts)], "");
    let up = servers.project.run(&["up"]);
    up.fails(
        25,
        &[
            "host `site-2`: Docker could not be installed",
            "`x-pool.docker.install: distro`",
        ],
    );
    try_inside(&servers.hosts[1].id, "command -v dockerd").exits(127);
    servers.write(&[("site", &servers.hosts)], "docker: {install: distro}");
    servers.project.hoist(&["up"]);
}
