//! Tests the life of Cinder volumes on two servers.

mod kills;

use std::fs;
use std::os::unix::fs::FileExt;
use std::time::Duration;

use hoist_test_support::wait_for;

use crate::shared::cloud::names;
use crate::shared::lab::Lab;

const COMPOSE: &str = "
x-hosts: {web: {count: 2, openstack: {}}}
x-idle: &idle {image: busybox, init: true, command: [sleep, '3600']}
services:
  app:
    <<: *idle
    command: [sh, -c, 'trap \"test -e /data/.busy && sleep 15; rm -f /data/.busy; exit\" TERM; sleep 3600 & wait']
    stop_grace_period: 30s
    volumes: ['data:/data', './settings:/settings:ro']
  once: {<<: *idle, volumes: ['data:/data:ro'], deploy: {restart_policy: {condition: none}}}
  placed: {<<: *idle, x-runtime: container, volumes: ['old:/data']}
volumes:
  data: {driver: cinder, driver_opts: {size: 1}}
  old: {driver: cinder, name: legacy}
";

/// Returns the host of a volume. Asserts that it is not doubled, and that no volume came to harm.
#[track_caller]
pub fn holder(lab: &Lab, volume: &str) -> Option<String> {
    assert_eq!(fs::read_to_string(lab.cloud.state.join("harm")).unwrap_or_default(), "");
    let existing = lab.cloud.inventory();
    let mut own = existing["volumes"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|found| found["name"] == volume);
    let attached = own.next()?["servers"].as_array().unwrap();
    assert!(own.next().is_none() && attached.len() <= 1, "{existing:#}");
    let server = existing["servers"]
        .as_array()
        .unwrap()
        .iter()
        .find(|server| attached.contains(&server["id"]))?;
    server["metadata"]["hoist-host"].as_str().map(str::to_owned)
}

#[track_caller]
fn assert_data_on(lab: &Lab, host: &str) {
    for (service, volume, content) in [
        ("app", "trial_data", "of-app"),
        ("once", "trial_data", "of-app"),
        ("placed", "legacy", "of-placed"),
    ] {
        assert_eq!(holder(lab, volume).as_deref(), Some(host));
        assert_eq!(
            lab.hoist(&["exec", "-T", service, "ls", "/data"])
                .succeeds()
                .stdout
                .trim(),
            content
        );
    }
}

fn move_all(lab: &Lab, host: &str) {
    for volume in ["data", "old"] {
        lab.succeed(&["volumes", "move", volume, host]);
    }
    assert_data_on(lab, host);
}

#[test]
fn volumes_follow_grow_and_go_only_with_down_volumes() {
    let lab = Lab::with(COMPOSE);
    let cloud = &lab.cloud;
    lab.write_file("project/settings", "first");
    let id = cloud.ask(&["volume", "create", "--size", "1", "legacy"])["id"]
        .as_str()
        .unwrap()
        .to_owned();
    lab.succeed(&["hosts", "up"]);

    let disk = fs::File::options()
        .write(true)
        .open(cloud.state.join(format!("cinder/{id}.disk")))
        .unwrap();
    disk.write_all_at(b"data", 1 << 20).unwrap();
    lab.hoist(&["up"]).fails(28, &["it has content without a file system"]);
    disk.write_all_at(&[0; 4], 1 << 20).unwrap();
    cloud.typed_by_admin("volume type create --property volume_backend_name=none full\n");
    lab.edit("size: 1", "size: 1, type: full");
    lab.hoist(&["up"]).fails(27, &["it is in state `error`"]);
    lab.edit(", type: full", "");
    cloud.faults(&[
        "cinder POST /volumes 504 after",
        "nova POST /os-volume_attachments drop after",
    ]);
    lab.succeed(&["up"]);
    assert_eq!(cloud.faults_left(), "");
    for service in ["app", "placed"] {
        lab.succeed(&["exec", "-T", service, "touch", &format!("/data/of-{service}")]);
    }
    move_all(&lab, "web-1");
    lab.says(&["up"], &["nothing to change"]);
    lab.says(&["volumes", "ls"], &["cinder"]);
    lab.says(&["run", "--rm", "-T", "app", "ls", "/data"], &["of-app"]);

    lab.edit("size: 1", "size: 2");
    lab.edit(
        "name: legacy",
        &format!("name: legacy, driver_opts: {{id: {id}, size: 2}}"),
    );
    lab.says(&["plan"], &["1 → 2 GiB", "service `app` stops while"]);
    lab.succeed(&["exec", "-T", "app", "touch", "/data/.busy"]);
    lab.succeed(&["up"]);
    // It has had its grace period.
    lab.succeed(&["exec", "-T", "app", "test", "!", "-e", "/data/.busy"]);
    lab.says(&["exec", "-T", "app", "df", "-h", "/data"], &["1.9G"]);
    assert_data_on(&lab, "web-1");

    // As on a host that has just joined.
    lab.says(
        &[
            "hosts",
            "ssh",
            "web-2",
            "sudo find /var/lib/hoist* -name settings -print -delete",
        ],
        &["/settings"],
    );
    move_all(&lab, "web-2");
    lab.says(&["exec", "-T", "app", "cat", "/settings"], &["first"]);
    cloud.crash(cloud.inventory()["volumes"][0]["servers"][0].as_str().unwrap());
    // The stop has no effect, as under a dead hypervisor.
    cloud.faults(&["nova POST /action 409 before"; 2]);
    lab.edit("services:", "services:\n  other: *idle");
    lab.says(&["up", "other"], &["its hypervisor may be down"]);
    assert_eq!(holder(&lab, "trial_data").as_deref(), Some("web-2"));
    cloud.faults(&[]);
    lab.says(&["up"], &["is switched off"]);
    assert_eq!(holder(&lab, "trial_data").as_deref(), Some("web-1"));
    move_all(&lab, "web-2");
    let before = lab.read();
    lab.edit(
        "services:",
        "services:\n  both: {<<: *idle, scale: 2, ports: [{target: 80, published: 80, mode: host}]}",
    );
    lab.succeed(&["up"]);
    lab.edit("m1.small", "m1.medium");
    let replica = || lab.hoist(&["ps", "-q", "app"]).succeeds().stdout.clone();
    let untouched = replica();
    let refused = lab.hoist(&["up", "--replace-hosts"]).exits(19).output();
    assert!(
        refused.contains("no other host has it free") && replica() == untouched,
        "{refused}"
    );
    lab.succeed(&["down", "both"]);
    lab.write_file("project/compose.yaml", &before);
    lab.edit("count: 2", "count: 1");
    lab.succeed(&["up"]);
    assert_data_on(&lab, "web-1");

    cloud.openstack(&["server", "reboot", "--wait", "trial-web-1"]);
    let returns = || {
        Some(lab.hoist(&["exec", "-T", "app", "ls", "/data/of-app"]))
            .filter(|result| result.code == Some(0))
            .ok_or_else(String::new)
    };
    wait_for("the volume after a reboot", Duration::from_secs(120), returns);

    lab.succeed(&["down"]);
    lab.edit(
        "volumes:\n  data: {driver: cinder, driver_opts: {size: 2}}",
        "volumes:\n  data: {name: plugin, driver: rexray}",
    );
    assert!(lab.fail(&["plan"]).contains("has the driver `rexray`"));
    lab.edit(
        "plugin, driver: rexray",
        "plain, driver: cinder, driver_opts: {size: 1}",
    );
    lab.succeed(&["hosts", "ssh", "web-1", "sudo docker volume create plain"]);
    lab.hoist(&["up"]).fails(27, &["has its data on host `web-1`"]);
    lab.succeed(&["hosts", "ssh", "web-1", "sudo docker volume rm plain"]);
    lab.edit("name: plain, ", "");
    lab.says(&["up"], &["keeps its 2 GiB"]);
    assert_data_on(&lab, "web-1");

    lab.succeed(&["down"]);
    cloud.openstack(&["server", "remove", "volume", "trial-web-1", "trial_data"]);
    wait_for("the detachment", Duration::from_secs(60), || {
        holder(&lab, "trial_data").map_or(Ok(()), Err)
    });
    cloud.openstack(&["volume", "delete", "trial_data"]);
    lab.hoist(&["up"]).fails(27, &["the cloud no longer has it"]);
    lab.succeed(&["up", "--start-empty", "data"]);

    lab.succeed(&["down"]);
    cloud.openstack(&["server", "remove", "volume", "trial-web-1", "legacy"]);
    let is_detached = || holder(&lab, "legacy").map_or(Ok(()), Err);
    wait_for("the detachment", Duration::from_secs(60), is_detached);
    disk.set_len(0).and_then(|()| disk.set_len(2 << 30)).unwrap();
    lab.hoist(&["up"]).fails(28, &["its file system is damaged"]);

    lab.says(&["down", "-v", "--dry-run"], &["deleted with its data"]);
    lab.says(&["down", "-v", "--hosts"], &["detached and kept"]);
    let left = cloud.inventory();
    assert_eq!(names(&left, "volumes"), ["legacy"]);
    assert_eq!(left["volumes"][0]["tags"], serde_json::json!([]));
}

#[test]
fn volume_is_backed_up_and_restored() {
    hoist_test_support::run(&mut std::process::Command::new(concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/setup/needs/backup-tools"
    )))
    .succeeds();
    let lab = Lab::with(
        "
x-hosts: {web: {count: 1, openstack: {}}}
x-backup: {repository: 'sftp:store:backups', password: id, files: {/root/.ssh/id_ed25519: id, /root/.ssh/config: ssh}}
secrets: {id: {file: id}, ssh: {file: ssh}}
services:
  app:
    image: busybox
    init: true
    command: [sleep, '3600']
    volumes: ['data:/data']
volumes: {data: {driver: cinder, driver_opts: {size: 1}}}
",
    );
    // The server is its own SFTP server.
    lab.succeed(&["hosts", "up"]);
    let printed = |script| lab.hoist(&["hosts", "ssh", "web-1", script]).succeeds().stdout.clone();
    lab.write_file(
        "project/id",
        &printed("ssh-keygen -qt ed25519 -N '' -f id && cat id.pub >>.ssh/authorized_keys && cat id"),
    );
    let settings = "set -- $SSH_CONNECTION; echo Hostname $3; echo User $USER; echo StrictHostKeyChecking accept-new";
    lab.write_file("project/ssh", &printed(settings));
    lab.succeed(&["up"]);
    lab.succeed(&["exec", "-T", "app", "touch", "/data/of-app"]);
    lab.succeed(&["backup", "now"]);
    lab.succeed(&["backup", "verify"]);
    let files = || {
        lab.hoist(&["exec", "-T", "app", "ls", "-A", "/data"])
            .succeeds()
            .stdout
            .clone()
    };
    lab.succeed(&["exec", "-T", "app", "mv", "/data/of-app", "/data/newer"]);
    lab.says(
        &["backup", "restore", "data", "--replace"],
        &["the replaced data is snapshot"],
    );
    assert_eq!(files(), "of-app\n");
    let mut terminal = crate::shared::terminal::Terminal::start(lab.command_in("project", &["down", "-vy", "app"]));
    terminal.shows("1 GiB in Cinder; the last backup is").exits(0);
    lab.hoist(&["backup", "restore", "data"])
        .fails(2, &["`--replace`", "`hoist up --no-start`"]);
    lab.says(&["up", "--no-start"], &["starts empty, although"]);
    lab.succeed(&["backup", "restore", "data", "--replace"]);
    assert_eq!(files(), "of-app\n");

    // The restore of a Cinder backup gives a new volume all properties of the original.
    let marks = lab.cloud.ask(&["volume", "show", "trial_data"])["properties"].take();
    let copy = |name: &str, without: &str| {
        let marks = marks.as_object().unwrap().iter().filter(|(key, _)| *key != without);
        let options = Vec::from_iter(marks.map(|(key, value)| format!("--property={key}={}", value.as_str().unwrap())));
        let words = ["volume", "create", "--size=1", name].into_iter();
        lab.cloud
            .ask(&Vec::from_iter(words.chain(options.iter().map(String::as_str))));
    };
    copy("restored", "");
    lab.says(&["down", "--volumes", "app"], &["deleted with its data"]);
    lab.succeed(&["up"]);
    assert_eq!(holder(&lab, "restored").as_deref(), Some("web-1"));
    copy("older", "hoist-id");
    let refused = lab.hoist(&["down", "--volumes", "app"]).output();
    assert!(refused.contains("matches several volumes"), "{refused}");
    assert_eq!(names(&lab.cloud.inventory(), "volumes").len(), 2);
    lab.succeed(&["down", "--hosts"]);
}
