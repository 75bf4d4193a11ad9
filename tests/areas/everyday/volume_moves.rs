//! Tests `volumes move`, which moves a volume with its data and its services to another host.

use std::time::Duration;

use hoist_test_support::{LocalHost, Project, Running, wait_for};

use crate::everyday::pool::Pool;

const COMPOSE: &str = "
x-tiny: &tiny {image: 'busybox:latest', init: true, command: sleep 1000}
services:
  store:
    <<: *tiny
    volumes: [data:/data]
  chest:
    <<: *tiny
    x-runtime: container
    volumes: [jewels:/data]
  # The volume shows how often this job has run.
  import:
    image: busybox:latest
    command: [sh, -c, 'echo run >> /data/runs']
    volumes: [data:/data]
    deploy: {mode: replicated-job}
volumes: {data: {}, jewels: {}}
";

pub fn on_pool(pool: &Pool) {
    let project = pool.project("moves", COMPOSE);
    project.hoist(&["up", "--wait"]);
    let hosts = project.hosts();
    interrupted_volume_move_keeps_all_data(&project, &hosts);
    container_moves_with_its_volume(&project, &hosts);
    unsafe_volume_moves_are_rejected(&project, &hosts);
}

/// Returns the host that a service runs on, and its container there.
fn find_running<'a>(hosts: &'a [LocalHost], service: &str) -> (&'a LocalHost, String) {
    let found = hosts.iter().find_map(|host| Some((host, host.running(service).pop()?)));
    found.unwrap_or_else(|| panic!("{service} runs nowhere"))
}

/// Creates files of all types with unusual owners, modes and times, so that a copy must preserve
/// them.
const FILL: &str = "
    mkdir -p /data/deep/er && cd /data
    echo hello > deep/file && chown 1234:5678 deep/file && chmod 4751 deep/file
    ln -s deep/file link && ln -s /nowhere broken && ln deep/file hard && mkfifo pipe
    dd if=/dev/urandom of=big bs=1M count=40 2>/dev/null && : > 'a name with blanks'
    chown -h 7:8 link && chown 42:43 deep/er && chmod 1777 deep/er
    touch -d '2001-02-03 04:05:06' deep/file deep/er";

/// Lists all files with their type, mode, owner, size, time, number of links and checksum.
fn listing(host: &LocalHost, container: &str) -> String {
    let script = "cd /data && find . | sort | while read -r name; do
        stat -c '%N %F %a %u %g %s %Y %h' \"$name\"; done; find . -type f | sort | while read -r name; do sha256sum \"$name\"; done";
    host.docker(&["exec", container, "sh", "-c", script])
}

fn has_volume(host: &LocalHost, volume: &str) -> bool {
    host.docker(&["volume", "ls", "--quiet"])
        .lines()
        .any(|name| name == volume)
}

/// Runs a command and kills it as soon as `is_there` returns true.
fn kill_when(project: &Project, words: &[&str], what: &str, is_there: impl Fn() -> bool) {
    let mut running = Running::start(&mut project.command(words));
    wait_for(what, Duration::from_secs(90), || {
        match is_there() || !running.is_running() {
            true => Ok(()),
            false => Err("not yet".to_owned()),
        }
    });
    running.kill();
}

fn interrupted_volume_move_keeps_all_data(project: &Project, hosts: &[LocalHost]) {
    let volume = format!("{}_data", project.name);
    let (old, container) = find_running(hosts, "store");
    old.docker(&["exec", &container, "sh", "-c", FILL]);
    let before = listing(old, &container);
    assert!(
        before.contains("big") && before.contains(" 4751 1234 5678 "),
        "{before}"
    );
    let new = hosts.iter().find(|host| host.name != old.name).unwrap();
    let words = ["volumes", "move", "data", &new.name];

    let shown = project.hoist(&[&words[..], &["--dry-run"]].concat());
    assert!(shown.contains(&format!("from {} to {}", old.name, new.name)), "{shown}");
    assert_eq!(
        old.running("store"),
        std::slice::from_ref(&container),
        "a dry run changes nothing"
    );

    kill_when(project, &words, "the copy", || has_volume(new, &volume));
    assert!(
        has_volume(old, &volume),
        "the original volume stays until the copy is complete"
    );
    let refused = project.stderr_of(12, &["up"]);
    assert!(
        refused.contains("was interrupted") && refused.contains("hoist volumes move data"),
        "{refused}"
    );
    let markers = || hosts[0].docker(&["config", "ls", "--quiet", "--filter", "label=dev.hoist.moved-volume"]);
    kill_when(project, &words, "the marker", || !markers().is_empty());
    project.hoist(&words);

    let (now, container) = find_running(hosts, "store");
    assert_eq!(
        (&now.name, find_running(hosts, "store").0.running("store").len()),
        (&new.name, 1)
    );
    assert_eq!(listing(now, &container), before);
    assert!(!has_volume(old, &volume));
    assert_eq!(markers(), "");
    for host in [old, new] {
        let left = host.docker(&["ps", "--all", "--quiet", "--filter", "label=dev.hoist.holds-volume"]);
        assert_eq!(
            (
                left.as_str(),
                host.docker(&["images", "--quiet", "hoist-empty"]).as_str()
            ),
            ("", "")
        );
    }
    assert!(project.hoist(&["plan"]).contains("nothing to do"));
    assert!(project.stderr_of(0, &words).contains("nothing to change"));
}

fn container_moves_with_its_volume(project: &Project, hosts: &[LocalHost]) {
    let (old, container) = find_running(hosts, "chest");
    old.docker(&["exec", &container, "sh", "-c", FILL]);
    let before = listing(old, &container);
    let new = hosts.iter().find(|host| host.name != old.name).unwrap();
    project.hoist(&["volumes", "move", &format!("{}_jewels", project.name), &new.name]);
    let (now, container) = find_running(hosts, "chest");
    assert_eq!(now.name, new.name);
    assert_eq!(listing(now, &container), before);
    assert!(!has_volume(old, &format!("{}_jewels", project.name)));
    assert!(project.hoist(&["plan"]).contains("nothing to do"));
}

fn unsafe_volume_moves_are_rejected(project: &Project, hosts: &[LocalHost]) {
    let volume = format!("{}_data", project.name);
    let (old, container) = find_running(hosts, "store");
    let other = hosts.iter().find(|host| host.name != old.name).unwrap();
    // This includes the host that had the volume before the move.
    for other in hosts.iter().filter(|host| host.name != old.name) {
        other.docker(&["volume", "create", &volume]);
        let refused = project.stderr_of(15, &["volumes", "move", "data", &other.name]);
        assert!(
            refused.contains(&format!("host `{}` already has another volume `data`", other.name)),
            "{refused}"
        );
        other.docker(&["volume", "rm", &volume]);
    }

    let foreign_container = old.docker(&["create", "--volume", &format!("{volume}:/x"), "busybox:latest"]);
    let refused = project.stderr_of(12, &["volumes", "move", "data", &other.name]);
    assert!(refused.contains("does not belong to this project"), "{refused}");
    old.docker(&["rm", &foreign_container]);
    assert_eq!(old.running("store"), [container], "a rejected move changes nothing");

    project.write(
        "alone.yaml",
        "services: {a: {image: busybox, volumes: ['data:/x']}}\nvolumes: {data: {}}\n",
    );
    let refused = project.stderr_of(12, &["-f", "alone.yaml", "volumes", "move", "data", "lab-1"]);
    assert!(refused.contains("runs on one engine"), "{refused}");
}
