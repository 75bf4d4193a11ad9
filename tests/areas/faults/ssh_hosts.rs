//! Tests failures between this machine and existing hosts. The Compose file lists two bare hosts of
//! another pool by address.

use std::os::unix::fs::PermissionsExt;

use hoist::hosts::{Host, HostKey};
use hoist_test_support::{
    Cleanup, Project, engine_start, inside, remove_package_mirror, restore_package_mirror, write_ssh_key,
};

use super::project;
use crate::shared::bare_hosts;

/// Creates a project with a separate SSH configuration, so that `hoist` does not use the real
/// `known_hosts`.
fn operator(test: &str) -> Project {
    let mut project = project(test);
    let config = format!(
        "UserKnownHostsFile \"{}\"\nGlobalKnownHostsFile none\n",
        project.path("known_hosts").display()
    );
    project.write("ssh_config", &config);
    let path = std::env::var("PATH").unwrap();
    let ssh = path
        .split(':')
        .map(|folder| format!("{folder}/ssh"))
        .find(|ssh| std::path::Path::new(ssh).exists());
    let ssh = ssh.expect("these tests need the OpenSSH client");
    project.write(
        "bin/ssh",
        &format!(
            "#!/bin/sh\nexec {ssh} -F '{}' \"$@\"\n",
            project.path("ssh_config").display()
        ),
    );
    let executable = std::fs::Permissions::from_mode(0o755);
    std::fs::set_permissions(project.path("bin/ssh"), executable).unwrap();
    project.set("PATH", &format!("{}:{path}", project.path("bin").display()));
    project
}

/// Writes a Compose file with one service, and with hosts given as address and path of the login
/// key.
fn compose(project: &Project, machines: &[(&str, &str)]) {
    let machines: String = machines
        .iter()
        .map(|(address, key)| format!("      - {{host: {address}, user: debian, identity_file: {key}}}\n"))
        .collect();
    project.compose(&format!(
        "x-hosts:\n  metal:\n    ssh:\n{machines}services:\n  web: {{image: busybox, init: true, command: [sleep, '1000']}}\n"
    ));
}

fn replicas_on(host: &Host) -> String {
    inside(
        &host.id,
        "docker ps --filter status=running --format '{{.Label \"com.docker.swarm.service.name\"}}'",
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn ssh_host_faults_are_reported_and_fixed_by_next_up() {
    let other_pool = format!("t-metal-{}", std::process::id());
    let cleanup = Cleanup::default();
    cleanup.pool(&other_pool);
    let state = tempfile::tempdir().unwrap();
    let provider = bare_hosts::provider(state.path());
    let hosts = bare_hosts::create(&provider, &other_pool, &[("m-1", "debian:12"), ("m-2", "debian:12")]).await;
    let key = hosts[0].login.identity_file.as_ref().unwrap().display().to_string();
    let key = key.as_str();
    let unauthorized_key = state.path().join("unauthorized");
    write_ssh_key(&unauthorized_key);
    let wrong_key = unauthorized_key.display().to_string();
    let project = operator("machines");
    let address = |host: usize| hosts[host].login.address.as_str();

    // Hoist rejects an unknown host key and changes nothing on the host.
    compose(&project, &[(address(0), key)]);
    let expected = format!("error: host `metal-1` ({}) has an unknown SSH host key", address(0));
    let result = project.run(&["up"]);
    result.fails(23, &[&expected, "`--accept-new-host-keys`"]);
    assert!(result.took.as_secs() < 10, "{:?}", result.took);
    assert_eq!(inside(&hosts[0].id, "ls -d /etc/hoist /etc/docker || true"), "");

    // `--accept-new-host-keys` stores the host key. A wrong login key is a different error.
    compose(&project, &[(address(0), &wrong_key)]);
    let expected = format!("error: host `metal-1` ({}) refused the SSH key: ", address(0));
    let result = project.run(&["--accept-new-host-keys", "up"]);
    result.fails(
        21,
        &[
            &expected,
            "Permission denied (publickey)",
            "hint: set the host's `user` and `identity_file`",
        ],
    );
    let known = std::fs::read_to_string(project.path("known_hosts")).unwrap();
    assert!(known.contains(address(0)), "{known}");

    compose(&project, &[(address(0), key)]);
    inside(&hosts[0].id, "mkdir -p /snap/docker/current");
    project
        .run(&["up"])
        .fails(28, &["its Docker is a snap", "snap remove docker"]);
    inside(&hosts[0].id, "rm -r /snap && ! command -v dockerd");

    // If `sudo` asks for a password, Hoist reports it at once.
    compose(&project, &[(address(0), key)]);
    inside(&hosts[0].id, "echo 'debian ALL=(ALL) ALL' >/etc/sudoers.d/debian");
    let result = project.run(&["up"]);
    result.fails(
        24,
        &[
            "error: host `metal-1`: user `debian` cannot become root: sudo asks for a password",
            "NOPASSWD",
        ],
    );
    assert!(result.took.as_secs() < 10, "{:?}", result.took);
    inside(
        &hosts[0].id,
        "echo 'debian ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/debian",
    );

    // One host has a broken package mirror, and another one does not answer. The remaining host
    // still runs the service.
    let HostKey::Pinned(second_key) = &hosts[1].login.host_key else {
        panic!("the key of a local host is known")
    };
    let known = format!("{known}{} {second_key}\n", address(1));
    project.write("known_hosts", &known);
    let (network, _) = address(0).rsplit_once('.').unwrap();
    let unused_address = format!("{network}.250");
    remove_package_mirror(&hosts[0].id);
    compose(
        &project,
        &[(address(0), key), (address(1), key), (&unused_address, key)],
    );
    let result = project.run(&["--ssh-timeout", "6", "up"]);
    result.fails(
        25,
        &[
            "error: host `metal-1`: Docker could not be installed after 5 attempts: ",
            "hint: fix the host's package sources",
            &format!("error: host `metal-3` ({unused_address}) did not answer SSH within "),
            "No route to host",
            &format!("`ssh {unused_address}` works from here"),
        ],
    );
    // The flag replaces the default of two minutes. The whole command also waits for the installations.
    let (_, rest) = result.stderr.split_once("did not answer SSH within ").unwrap();
    let waited: u64 = rest.split_once(" s").unwrap().0.parse().unwrap();
    assert!(waited < 120, "{}", result.stderr);
    assert_eq!(
        replicas_on(&hosts[1]),
        format!("{}_web", project.name),
        "{}",
        result.stderr
    );

    restore_package_mirror(&hosts[0].id);
    compose(&project, &[(address(0), key), (address(1), key)]);
    project.run(&["up"]).succeeds();
    assert_eq!(
        inside(&hosts[1].id, "docker node ls --format '{{.Status}}'"),
        "Ready\nReady"
    );

    // `known_hosts` has a different key of the host. This can be a sign of an
    // attack.
    let examine_again = || {
        let each = "docker node ls --quiet | xargs -n 1 docker node update --label-rm dev.hoist.bootstrap";
        inside(&hosts[1].id, each);
    };
    examine_again();
    let other = std::fs::read_to_string(unauthorized_key.with_extension("pub")).unwrap();
    project.write(
        "known_hosts",
        &format!("{} {other}{} {second_key}\n", address(0), address(1)),
    );
    let expected = format!("error: host `metal-1` ({}): the SSH host key has changed", address(0));
    let result = project.run(&["up"]);
    result.fails(22, &[&expected, &format!("`ssh-keygen -R {}`", address(0))]);
    project.write("known_hosts", &known);
    project.run(&["up"]).succeeds();

    // If a firewall blocks the Docker API, the error differs from that of a stopped engine, and
    // Hoist does not restart the engine.
    let block = |action: &str| {
        let rule = "INPUT -p tcp --dport 2376 ! -i lo -j REJECT --reject-with tcp-reset";
        inside(&hosts[0].id, &format!("iptables -{action} {rule}"));
    };
    let started = engine_start(&hosts[0].id);
    block("I");
    examine_again();
    let expected = format!(
        "error: host `metal-1`: the Docker API at {}:2376 does not answer: ",
        address(0)
    );
    let result = project.run(&["up"]);
    result.fails(
        26,
        &[
            &expected,
            "though the engine listens there",
            "hint: open port 2376",
            "`x-pool: {docker: {api: ssh}}`",
        ],
    );
    assert_eq!(engine_start(&hosts[0].id), started);
    // `ps` reports the host that does not answer.
    let result = project.run(&["ps"]);
    result.fails(35, &["no Docker Engine answers at ", "(metal-1)", "hint: "]);
    block("D");
    project.run(&["up"]).succeeds();
    project.run(&["ps"]).succeeds();
    project.run(&["down", "--hosts"]).succeeds();
    assert_eq!(
        inside(&hosts[0].id, "docker info --format '{{.Swarm.LocalNodeState}}'"),
        "inactive"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn jump_hosts_and_talkative_logins_work() {
    let (cleanup, other_pool) = (Cleanup::default(), format!("t-jump-{}", std::process::id()));
    cleanup.pool(&other_pool);
    let project = operator("logins");
    let provider = bare_hosts::provider(&project.path("machines"));
    let names = [("jump", "hoist-test-host"), ("inner", "hoist-test-host")];
    let [jump, inner] = &bare_hosts::create(&provider, &other_pool, &names).await[..] else {
        panic!()
    };
    let config = std::fs::read_to_string(project.path("ssh_config")).unwrap();
    let key = jump.login.identity_file.as_ref().unwrap().display();
    project.write(
        "ssh_config",
        &format!(
            "{config}StrictHostKeyChecking accept-new\nUser debian\nIdentityFile {key}
        Host inner\nHostName {}\nProxyJump {}\nRequestTTY force\nRemoteCommand tmux attach\n",
            inner.login.address, jump.login.address
        ),
    );
    project.compose(
        "x-hosts: {site: {ssh: [inner]}}\nx-pool: {docker: {api: ssh}}
services: {web: {image: busybox, init: true, command: httpd -f, ports: ['8080:80']}}",
    );
    let up = || project.run(&["--accept-new-host-keys", "up"]);

    let forced =
        r#"sed -i.free 's/^/command="echo Please login as the user admin.; exit 142" /' ~debian/.ssh/authorized_keys"#;
    inside(&inner.id, forced);
    up().fails(28, &["Please login as the user admin.", "set `user`"]);
    inside(&inner.id, "cd ~debian/.ssh && mv authorized_keys.free authorized_keys");

    inside(
        &inner.id,
        "echo 'echo pending=yes; echo .; printf docker_version=1' >~debian/.bashrc",
    );
    let output = up().succeeds().output();
    let address = format!("{}:8080", inner.login.address);
    assert!(output.contains(&address) && !output.contains("inner:8080"), "{output}");
    assert_eq!(project.hoist(&["port", "web", "80"]).trim(), address);
    assert!(up().succeeds().stderr.contains("nothing to change"));
    assert!(
        project
            .hoist(&["hosts", "ssh", "site-1", "--", "hostname"])
            .contains("inner")
    );
    project.hoist(&["doctor"]);
}
