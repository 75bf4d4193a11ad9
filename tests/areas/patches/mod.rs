//! Tests `hosts patch` on three hosts under 200 requests a second, with and without kills.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::time::{Duration, Instant};

use hoist_test_support::{LocalHost, Project, Running, docker, engine_start, inside};

use crate::shared::engine_restarts::{address, compose_on, deployed, deployed_from, version};
use crate::shared::load::Load;

/// Returns the least number of kills for each command.
fn kills() -> usize {
    std::env::var("ROUNDS").map_or(5, |text| text.parse().expect("ROUNDS is a number"))
}

#[test]
#[ignore = "soak: many kills"]
fn killed_reboots_continue_without_a_failed_request() {
    let project = deployed("patch-reboot");
    let hosts = project.hosts();
    let mut left = kills();
    loop {
        let before = reboots(&hosts);
        let killed = under_load(&project, &["hosts", "patch", "--reboot"], usize::from(left > 0));
        let once_more: Vec<u32> = before.iter().map(|count| count + 1).collect();
        assert_eq!(reboots(&hosts), once_more, "each host reboots exactly once");
        left = left.saturating_sub(killed);
        if left == 0 {
            break;
        }
    }
}

#[test]
fn only_host_gets_a_newer_engine() {
    update_engines(1, |project, words| drop(project.hoist(words)));
}

#[test]
#[ignore = "soak: many kills"]
fn killed_engine_updates_continue_without_a_failed_request() {
    update_engines(3, |project, words| {
        // An update cannot be repeated like a reboot. It has about 14 stages, and some of them pass during
        // the delay of a kill.
        let killed = under_load(project, words, kills().div_ceil(7));
        assert!(killed >= kills(), "the command has fewer stages than ROUNDS");
    });
}

fn update_engines(count: usize, update: fn(&Project, &[&str])) {
    let compose = compose_on("12").replace("count: 3", &format!("count: {count}"));
    let project = deployed_from("patch-engine", &compose);
    let hosts = project.hosts();
    assert!(hosts.iter().all(|host| version(host).starts_with("20.10")));
    inside(&hosts[0].id, NEWER_ENGINE);
    let folder = project.path("packages").display().to_string();
    docker(&["cp", &format!("{}:/srv/packages", hosts[0].id), &folder]);
    for host in &hosts {
        docker(&["cp", &folder, &format!("{}:/srv", host.id)]);
        inside(&host.id, USE_LOCAL_PACKAGES);
    }
    let starts = || -> Vec<String> { hosts.iter().map(|host| engine_start(&host.id)).collect() };
    let before = starts();
    let words = ["hosts", "patch", "--engine", "26"];
    project.compose(&format!("{compose}x-pool: {{docker: {{version: '20.10'}}}}\n"));
    project.run(&words).fails(12, &["would undo"]);
    project.compose(&compose);
    (project.run(&["hosts", "patch", "--engine", "99"])).fails(12, &["only these versions: 26."]);
    assert_eq!(starts(), before);

    update(&project, &words);
    assert!(hosts.iter().all(|host| version(host).starts_with("26.")));

    let after = starts();
    project.hoist(&words);
    let up = project.stderr_of(0, &["up"]);
    assert!(
        up.contains("nothing to change") && !up.contains("out of support"),
        "{up}"
    );
    (project.run(&["hosts", "patch", "--engine", "20.10"])).fails(12, &["--allow-downgrade"]);
    assert_eq!(starts(), after);
}

#[test]
fn only_host_gets_updates_and_a_reboot() {
    let compose = compose_on("12").replace("count: 3", "count: 1");
    let project = crate::shared::projects::project("patch-os", &compose);
    let up = project.stderr_of(0, &["up"]);
    assert!(up.contains("on 1 host is out of support"), "{up}");
    let hosts = project.hosts();
    let host = &hosts[0];
    inside(&host.id, NEWER_PACKAGES);
    inside(&host.id, USE_LOCAL_PACKAGES);
    let due = || project.hoist_json(&["hosts", "patch", "--check", "--format", "json"])[0].clone();
    let found = due();
    assert_eq!(found["os_updates"], serde_json::json!(["sample"]));
    assert_eq!(found["engine_update"], "99");
    assert_eq!(found["reboot_required"], false);

    let before = engine_start(&host.id);
    let output = project.stderr_of(0, &["hosts", "patch", "--os"]);
    assert!(output.contains("hoist hosts patch --reboot lab-1"), "{output}");
    assert_eq!(engine_start(&host.id), before);
    let found = due();
    assert_eq!(found["os_updates"], serde_json::json!([]));
    assert_eq!(found["engine_update"], "99");
    assert_eq!(found["reboot_required"], true);

    // The second run finds the only manager down.
    let words = ["hosts", "patch", "--reboot"];
    let mut running = Running::start(&mut project.command(&words));
    assert!(running.read_until(|line| line.contains("rebooting")));
    std::thread::sleep(Duration::from_secs(5));
    assert!(running.kill());
    project.hoist(&words);
    assert_eq!(reboots(&hosts), [1]);
    assert_eq!(due()["reboot_required"], false);
    assert_all_active(&hosts);
}

#[test]
fn container_with_a_secret_returns_after_a_reboot() {
    let compose = "
x-hosts: {lab: {local: {image: hoist-test-host}}}
x-pool: {container_secrets: '${PLACE:-disk}'}
services:
  app:
    {image: busybox, command: [sleep, 1d], init: true, x-runtime: container, restart: always, secrets: [token]}
secrets: {token: {file: ./token}}";
    let mut project = crate::shared::projects::project("patch-secret", compose);
    project.write("token", "swordfish");
    let read = ["exec", "app", "cat", "/run/secrets/token"];
    project.hoist(&["up"]);
    let output = project.stderr_of(0, &["hosts", "patch", "--reboot"]);
    assert!(output.contains("-app-1") && output.contains("warning"), "{output}");
    assert_eq!(project.hoist(&read), "swordfish");

    project.set("PLACE", "memory");
    project.hoist(&["up"]);
    assert_eq!(
        inside(&project.hosts()[0].id, "find /var/lib/hoist-secrets -type f -size +0"),
        ""
    );
    let reboot = project.run(&["hosts", "patch", "--reboot", "--timeout", "45"]);
    assert!(
        reboot.code != Some(0) && reboot.error().contains("`hoist up`"),
        "{reboot}"
    );
    assert_eq!(project.ps(&[]).len(), 1);
    let doctor = project.run(&["doctor"]);
    assert!(doctor.code != Some(0) && doctor.output().contains("-app-1"), "{doctor}");
    project.hoist(&["up"]);
    assert_eq!(project.hoist(&read), "swordfish");
}

/// Downloads the engine of Debian 13 and what it needs. Each run of the command reads the package
/// lists, and those of the whole distribution would take most of the time.
const NEWER_ENGINE: &str = "
set -e
sed -i s/bookworm/trixie/g $(grep -rl bookworm /etc/apt/sources.list*)
mkdir -p /srv/packages/partial
options='-qy -o Dir::Cache::archives=/srv/packages -o Dir::Cache::pkgcache=/tmp/cache.bin'
apt-get $options update
apt-get $options install --download-only --no-install-recommends docker.io docker-cli iptables
cd /srv/packages && rm -r partial lock
number=0
for file in *.deb; do mv $file $((number += 1)).deb; done
";

/// Builds a newer engine that cannot be installed, and an update that asks for a reboot.
const NEWER_PACKAGES: &str = r#"
set -e
mkdir -p /srv/packages && cd /srv/packages
build() {
  mkdir -p "/tmp/$1$2/DEBIAN"
  printf 'Package: %s\nVersion: %s\nArchitecture: all\nMaintainer: test\nDescription: test\n' "$1" "$2" >"/tmp/$1$2/DEBIAN/control"
  printf '#!/bin/sh\n%s\n' "$3" >"/tmp/$1$2/DEBIAN/postinst" && chmod 755 "/tmp/$1$2/DEBIAN/postinst"
  dpkg-deb --build "/tmp/$1$2" "$1$2.deb"
}
build sample 1 true && dpkg --install sample1.deb
build sample 2 'touch /run/reboot-required'
build docker.io 99 false
"#;

/// Makes `/srv/packages` the only package source.
const USE_LOCAL_PACKAGES: &str = r#"
set -e
cd /srv/packages
for file in *.deb; do
  printf '%s\nFilename: ./%s\nSize: %s\nSHA256: %s\n\n' "$(dpkg-deb --field "$file")" "$file" \
    "$(stat -c %s "$file")" "$(sha256sum "$file" | cut -d ' ' -f 1)"
done >Packages
echo 'deb [trusted=yes] file:/srv/packages ./' >/etc/apt/sources.list
"#;

/// Returns how often each host has rebooted, according to the engine of this machine.
fn reboots(hosts: &[LocalHost]) -> Vec<u32> {
    let count = |host: &LocalHost| docker(&["inspect", "--format", "{{.RestartCount}}", &host.id]);
    hosts.iter().map(|host| count(host).parse().unwrap()).collect()
}

/// Repeats a command until it succeeds, and checks that no request failed. Kills it shortly after
/// each stage, the first `times` that a run reaches this stage. Returns the number of kills.
fn under_load(project: &Project, words: &[&str], times: usize) -> usize {
    let hosts = project.hosts();
    let addresses: Vec<String> = hosts.iter().map(address).collect();
    let (load, started) = (Load::with_failover(&addresses, 200), Instant::now());
    let (mut stages, mut killed) = (BTreeMap::new(), 0);
    let words = [&["--progress", "json"], words].concat();
    loop {
        let mut running = Running::start(&mut project.command(&words));
        let mut is_due = |stage| {
            let reached = stages.entry(stage).or_insert(0);
            *reached += 1;
            *reached <= times
        };
        if running.read_until(|line| stage(line).is_some_and(&mut is_due)) {
            std::thread::sleep(Duration::from_millis(RandomState::new().hash_one(()) % 1500));
            running.signal("-KILL");
        }
        let result = running.wait();
        println!("{result}\nfailed requests so far: {}", load.so_far().failures);
        if result.code.is_some() {
            result.succeeds();
            break;
        }
        killed += 1;
        if result.stderr.contains(r#""kind":"finished""#) {
            break;
        }
    }
    let (tally, took) = (load.end(), started.elapsed());
    println!(
        "{words:?}: {killed} kills, {took:.0?}, {} requests, {} failed, {} reset as a port closed, \
         {} connections to another address",
        tally.requests, tally.failures, tally.resets_at_close, tally.failovers
    );
    assert_eq!(tally.failures, 0, "{:#?}", tally.reasons);
    assert_all_active(&hosts);
    killed
}

/// Returns the host and the state of a line of JSON progress, if it belongs to a turn.
fn stage(line: &str) -> Option<(String, String)> {
    let event: serde_json::Value = serde_json::from_str(line).ok()?;
    let (host, state) = (event["name"].as_str()?, event["state"].as_str()?);
    let of_turn = event["kind"] == "host" && !["waiting_for_ssh", "checking_updates", "up_to_date"].contains(&state);
    of_turn.then(|| (host.to_owned(), state.to_owned()))
}

/// Checks that no host is drained or marked, and that the service has its own number of replicas.
fn assert_all_active(hosts: &[LocalHost]) {
    let format = "{{.Status.State}} {{.Spec.Availability}} {{.Spec.Labels}}";
    for node in hosts[0].docker(&["node", "ls", "--quiet"]).lines() {
        let found = hosts[0].docker(&["node", "inspect", "--format", format, node]);
        let is_marked = found.contains("dev.hoist.updating") || found.contains("dev.hoist.reboots");
        assert!(found.starts_with("ready active") && !is_marked, "{found}");
    }
    let replicas = hosts[0].docker(&["service", "ls", "--format", "{{.Name}} {{.Replicas}}"]);
    let page = replicas.lines().find(|line| line.contains("_page "));
    assert!(page.is_some_and(|line| line.ends_with("/2")), "{replicas}");
}
