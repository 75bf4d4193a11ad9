//! Tests changes that restart engines, under load. Requests may fail only at the host that is being
//! updated, and only after Hoist has announced it.

use std::process::Command;
use std::time::{Duration, Instant};

use hoist_test_support::{LocalHost, Project, docker, engine_start, inside, isolated, run, wait_for};

use crate::shared::engine_restarts::{
    COMPOSE, UpdatePeriod, address, assert_failures_only_in_periods, compose_on, deployed, deployed_from, load_on,
    update_periods, version,
};

#[test]
#[ignore = "soak: each change alone under load"]
fn api_port_and_settings_change_under_load() {
    let project = deployed("port");
    for settings in ["port: 2380", "", "daemon: {log-level: warn}"] {
        project.compose(&format!("{COMPOSE}x-pool: {{docker: {{{settings}}}}}\n"));
        restart_engines(&project);
    }
}

#[test]
#[ignore = "soak: each change alone under load"]
fn certificates_are_renewed_and_hosts_reboot_under_load() {
    let project = deployed("reboot");
    let all = project.hosts();
    for host in &all {
        shorten_certificate(&project, host);
    }
    remove_bootstrap_digests(&all[0]);
    update_periods(&project, &["up"]);

    for host in &all {
        reboot(&project, &all, host);
    }
}

#[test]
#[ignore = "soak: another pair of versions under load"]
fn engines_are_upgraded_under_load() {
    let older = compose_on("12");
    let project = deployed_from("engines", &older);
    let all = project.hosts();
    let newer = format!("{older}x-pool: {{docker: {{version: '26'}}}}\n");
    for host in &all {
        assert!(version(host).starts_with("20.10"));
        inside(
            &host.id,
            "sed -i s/bookworm/trixie/g $(grep -rl bookworm /etc/apt/sources.list*) && apt-get -q update",
        );
    }
    // On one host, the operator has upgraded the package without a restart of the engine.
    inside(
        &all[1].id,
        "DEBIAN_FRONTEND=noninteractive apt-get -qy install --no-install-recommends docker.io docker-cli",
    );
    assert!(version(&all[1]).starts_with("20.10"));
    project.compose(&newer);
    update_periods(&project, &["up"]);
    assert!(all.iter().all(|host| version(host).starts_with("26.")));
}

/// One `up` also changes the port, a setting and the certificates. Without `HOSTS_DOCKER`, the newest engine is
/// that of Debian's unstable suite.
#[test]
fn pool_moves_from_26_to_the_newest_engine_under_load() {
    let older = compose_on("13");
    let project = deployed_from("newest", &older);
    let all = project.hosts();
    let newest = match std::env::var("HOSTS_DOCKER") {
        Ok(folder) => {
            let script = concat!(env!("CARGO_MANIFEST_DIR"), "/setup/images/docker-package");
            let add = r#""$0" "$1" >source.tar && shift && for host; do docker cp - "$host:/" <source.tar; done"#;
            let mut adding = isolated(Command::new("sh"));
            adding.current_dir(project.folder()).args(["-c", add, script, &folder]);
            run(adding.args(all.iter().map(|host| &host.id))).succeeds();
            "docker-ce"
        }
        Err(_) => {
            all.iter().for_each(|host| drop(inside(&host.id, ADD_UNSTABLE)));
            "docker.io"
        }
    };
    let candidate = format!("apt-get -qq update && apt-cache madison {newest} | head -n 1");
    let listed = Vec::from_iter(all.iter().map(|host| inside(&host.id, &candidate)));
    let full = listed[0].split('|').nth(1).unwrap().trim();
    let major = full.rsplit(':').next().unwrap().split('.').next().unwrap();
    println!("the pool moves from Docker {} to {full}", version(&all[0]));

    all.iter().for_each(|host| shorten_certificate(&project, host));
    let write = |more: &str| {
        let settings = format!("version: '{major}', port: 2380, daemon: {{log-level: warn, {more}}}");
        project.compose(&format!("{older}x-pool: {{docker: {{{settings}}}}}\n"));
    };
    write("");
    restart_engines(&project);
    let state = "docker info --format '{{.Debug}}'; ss -Hltn '( sport = 2376 or sport = 2380 )' | grep -o ':23[0-9]*'
        openssl x509 -checkend 20000000 -noout -in /etc/hoist/pki/server.pem";
    for host in &all {
        assert!(version(host).starts_with(&format!("{major}.")));
        assert_eq!(inside(&host.id, state), "false\n:2380\nCertificate will not expire");
    }
    let again = project.stderr_of(0, &["up"]);
    assert!(again.contains("nothing to change"), "{again}");
    project.hoist(&["status"]);

    // Engines reload this setting.
    let before = starts(&all);
    write("debug: true");
    let plan = project.hoist(&["plan"]);
    assert!(plan.contains("they restart in this order"), "{plan}");
    project.hoist(&["up"]);
    assert_eq!(starts(&all), before);
    assert!(inside(&all[0].id, state).starts_with("true"));
}

fn starts(hosts: &[LocalHost]) -> Vec<String> {
    hosts.iter().map(|host| engine_start(&host.id)).collect()
}

/// Applies a file that restarts all engines, one at a time.
fn restart_engines(project: &Project) {
    let hosts = project.hosts();
    let before = starts(&hosts);
    update_periods(project, &["up"]);
    assert!(
        before
            .iter()
            .zip(starts(&hosts))
            .all(|(before, after)| *before != after)
    );
}

/// systemd stays that of Debian 13, as in `setup/images/host`.
const ADD_UNSTABLE: &str = r"set -e
    archive=$(apt-get indextargets --no-release-info --format '$(REPO_URI)' 'Release: trixie' | head -n 1)
    echo deb $archive unstable main >/etc/apt/sources.list.d/unstable.list
    printf 'Package: src:systemd\nPin: release a=unstable\nPin-Priority: -1\n' >/etc/apt/preferences.d/unstable";

#[test]
#[ignore = "soak: each host in turn under load"]
fn hosts_are_replaced_under_load() {
    let project = deployed_from("replace", &compose_on("12"));
    project.compose(&COMPOSE.replace("hoist-test-host", "'debian:13'"));
    update_periods(&project, &["up", "--replace-hosts"]);
    assert!(project.hosts().iter().all(|host| version(host).starts_with("26.")));
    project.hoist(&["down", "-v", "--hosts"]);
}

/// Gives the engine a certificate from the pool's CA that expires in 100 days.
fn shorten_certificate(project: &Project, host: &LocalHost) {
    let sign = "
set -e
cd /etc/hoist/pki
request=$(openssl x509 -in server.pem -x509toreq -key server-key.pem -copy_extensions copy)
echo \"$request\" | openssl x509 -req -copy_extensions copy -CA ca.pem -CAkey /tmp/ca-key.pem -set_serial 7 -days 100 >server.pem
";
    let key = std::fs::read_to_string(project.keys().join("ca-key.pem")).unwrap();
    inside(&host.id, &format!("echo '{key}' >/tmp/ca-key.pem{sign}"));
}

/// Removes the bootstrap digests from the nodes, so that `up` checks the hosts again.
fn remove_bootstrap_digests(manager: &LocalHost) {
    for node in manager.docker(&["node", "ls", "--quiet"]).lines() {
        manager.docker(&["node", "update", "--label-rm", "dev.hoist.bootstrap", node]);
    }
}

/// Reboots a host like an operator does after a kernel update: drain, restart, activate.
fn reboot(project: &Project, all: &[LocalHost], host: &LocalHost) {
    let load = load_on(all);
    let start = Instant::now();
    project.hoist(&["hosts", "drain", &host.name]);
    docker(&["restart", &host.id]);
    wait_for("the engine", Duration::from_secs(60), || {
        match run(&mut host.command(&["version"])) {
            answer if answer.code == Some(0) => Ok(()),
            answer => Err(answer.stderr),
        }
    });
    project.hoist(&["hosts", "activate", &host.name]);
    let period = UpdatePeriod {
        start,
        end: Instant::now(),
        address: address(host),
    };
    std::thread::sleep(Duration::from_secs(1));
    assert_failures_only_in_periods(&format!("reboot of {}", host.name), &load.end(), &[period]);
}
