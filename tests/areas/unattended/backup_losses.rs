//! Tests with restic that a backup costs no data, and that it reports what it lacks.

use hoist_test_support::{inside, json};

use crate::shared::alerts::Lab;
use crate::shared::expect::{assert_has, until};
use crate::shared::samples;
use crate::shared::sftp::sftp;

pub(super) const NEVER: &str = "schedule: 0 3 29 2 *";
const APP: &str = "
services: {app: {image: busybox, command: sleep 3600, init: true, volumes: ['data:/data']}}
jobs: {unused: {image: busybox, volumes: ['later:/data']}}
volumes: {data: {}, later: {}}";

/// Only `options` names the key, so each call of restic needs them.
pub(super) fn write(lab: &Lab, repository: &str, settings: &str, rest: &str) {
    lab.write(&format!(
        "  id: {{file: id}}\n  known: {{file: known_hosts}}
x-backup: {{repository: '{repository}', password: password, files: {{/key: id, /root/.ssh/known_hosts: known}},
  options: {{sftp.args: -i /key}}, keep: {{daily: 2}}, {settings}}}{rest}"
    ));
}

fn run_by_schedule(lab: &Lab, repository: &str) {
    let before = lab.job("hoist-backup")["last"].take();
    write(lab, repository, "schedule: '* * * * *'", APP);
    lab.hoist("up");
    until("a scheduled backup", 300, || lab.job("hoist-backup")["last"] != before);
    write(lab, repository, NEVER, APP);
    lab.hoist("up");
    until("the end of all runs", 300, || {
        lab.job("hoist-backup")["state"] == "scheduled"
    });
    assert_eq!(lab.job("hoist-backup")["result"], "succeeded");
}

#[test]
fn good_snapshots_outlast_mistakes() {
    let lab = Lab::new("losses", 1, 238);
    let repository = &sftp(&lab.project, &lab.address);
    write(&lab, repository, NEVER, APP);
    lab.hoist("up");
    let host = &lab.project.hosts()[0];
    let configs = host.docker(&["config", "ls", "-q"]);
    assert_has(&lab.hoist("backup ls"), &["there is no repository"]);
    assert_eq!(host.docker(&["config", "ls", "-q"]), configs, "a list leaves a record");
    lab.hoist("exec app sh -c 'echo good >/data/a; truncate -s 50M /data/sparse'");
    let printed = lab.hoist("backup now");
    assert!(
        printed.contains("data on lab-1: saved 2 files") && printed.lines().count() == 3,
        "{printed}"
    );
    assert_eq!(host.docker(&["volume", "ls", "-qf", "name=later"]), "");

    let listed = json(&lab.run("run --rm -T hoist-backup snapshots --json").stdout);
    let (good, tags) = (&listed[0]["short_id"], listed[0]["tags"].as_array().unwrap());
    let tags = Vec::from_iter(tags.iter().map(|tag| tag.as_str().unwrap()));
    let of_format_3 = [tags[0], tags[1], tags[5]].join(",");
    let (own, other) = (
        tags.join(","),
        tags.join(",")
            .replace("cluster=", "cluster=other")
            .replace("node=", "node=other"),
    );
    for (day, tags) in [(1, &of_format_3), (2, &other), (3, &own), (4, &own)] {
        lab.hoist(&format!(
            "run --rm hoist-backup backup -q --tag {tags} --time '2020-01-0{day} 12:00:00' /etc/passwd"
        ));
    }
    lab.hoist("exec app sh -c 'echo damaged >/data/a'");
    lab.hoist("backup now");
    let mut kept = lab.list("backup");
    assert_eq!(kept.len(), 6);
    run_by_schedule(&lab, repository);
    let all = lab.list("backup");
    assert!(!all.contains(&kept.remove(2)));
    // That of day 4 goes only if midnight has passed.
    kept.remove(2);
    assert!(kept.iter().all(|one| all.contains(one)), "{all:#?}");

    assert_has(&lab.hoist("down --volumes"), &["the backups end"]);
    assert_has(
        &lab.hoist("up app"),
        &["`data` starts empty, although", "no backups are scheduled"],
    );
    lab.hoist("up");
    let warning = ["the snapshot of volume `data` is empty"];
    assert_has(&lab.hoist("backup now"), &warning);
    assert_has(&lab.hooks.expect("backup-small", "problem"), &warning);
    assert_has(&lab.run("status").exits(56).stdout, &warning);
    assert_eq!(lab.list("backup").last().unwrap()["generation"], 1);
    lab.hoist("down --volumes app");
    lab.run("backup restore data")
        .fails(12, &["it is unclear which backup", "--snapshot"]);
    lab.hoist(&format!("backup restore data --snapshot {good}"));
    assert_eq!(
        lab.hoist("exec app sh -c 'cat /data/a; stat -c %s:%b /data/sparse'"),
        "good\n52428800:0\n"
    );

    write(&lab, &format!("{repository}-typo"), NEVER, APP);
    lab.hoist("up");
    let way = "hoist run --rm hoist-backup init";
    assert_has(
        &lab.run("backup now").exits(32).stderr,
        &["the repository does not exist", way],
    );
    assert_has(&lab.hooks.expect("backup-failed", "problem"), &[way]);
    lab.run("backup ls").fails(12, &["there is no repository", way]);
    lab.hoist("run --rm hoist-backup init");
    lab.hoist("backup now");
    lab.hooks.expect("backup-small", "resolved");
}

const DB: &str = "
services:
  db:
    image: busybox
    command: sleep 3600
    init: true
    volumes: ['data:/data', 'files:/files']
    healthcheck: {test: 'true', interval: 3s}
    x-backup: {volume: data, dump: sh /data/dump | cat, load: cat >/data/loaded}
volumes: {data: {}, files: {}}";

#[test]
fn dumps_that_hang_shrink_or_load_nothing_are_reported() {
    let lab = Lab::new("dumps", 1, 237);
    let repository = &sftp(&lab.project, &lab.address);
    write(&lab, repository, &format!("{NEVER}, timeout: 40s"), DB);
    lab.hoist("up");
    let set_dump = |script| lab.hoist(&format!("exec db sh -c 'echo {script} | tee /data/dump /files/a'"));
    set_dump("sleep 999");
    assert_has(
        &lab.run("backup now").exits(32).output(),
        &[
            "files on lab-1: saved",
            "the dump of volume `data`: stopped at its time limit",
        ],
    );
    until("the end of the dump", 60, || {
        !lab.hoist("exec db ps").contains("sleep 999")
    });
    set_dump("seq 1000");
    assert!(!lab.hoist("backup now").contains("warning"));
    set_dump("seq 10");

    let next = DB.replace("db:", "next:");
    write(&lab, repository, NEVER, &next);
    lab.hoist("upgrade db next --cleanup");
    let warning = "volume `data` has a dump of less than a tenth";
    assert_has(&lab.hoist("backup now"), &[warning]);
    assert_has(&lab.hoist("backup verify"), &[warning, "has loaded its dump"]);
    write(&lab, repository, NEVER, &next.replace("/data/loaded", "/dev/null"));
    lab.run("backup verify").fails(34, &["has written nothing"]);
    lab.hoist("down --volumes");
    assert_eq!(
        inside(&lab.project.hosts()[0].id, "docker volume ls -qf name=hoist-dump"),
        ""
    );
    assert_has(&lab.hoist("backup restore data files"), &["may start without its data"]);
    write(&lab, repository, NEVER, &next);
    lab.hoist("backup restore data --replace");
    assert_has(&lab.hoist("exec next cat /data/loaded"), &["9\n10\n"]);
}

const TWO_VOLUMES: &str = "
services:
  app:
    image: busybox
    command: sh -c 'test -e /data/row || echo $$HOSTNAME | tee /data/row /old/row; sleep 3600'
    init: true
    volumes: ['data:/data', 'old:/old']
volumes: {data: {}, old: {}}";

fn with_one_volume() -> String {
    TWO_VOLUMES.replace(", 'old:/old'", "").replace(", old: {}", "")
}

#[test]
fn backups_outlast_rollbacks_and_deleted_volumes() {
    let lab = Lab::new("outlast", 1, 244);
    let repository = &sftp(&lab.project, &lab.address);
    lab.write(TWO_VOLUMES);
    lab.hoist("up");
    write(&lab, repository, NEVER, TWO_VOLUMES);
    lab.hoist("up");
    lab.hoist("rollback --to 1");
    assert_has(
        &lab.hoist("backup now"),
        &["data on lab-1: saved", "old on lab-1: saved"],
    );

    write(&lab, repository, NEVER, &with_one_volume());
    lab.hoist("up");
    let removal = "docker container prune --force; docker volume rm $(docker volume ls -qf name=_old)";
    inside(&lab.project.hosts()[0].id, removal);
    assert_has(&lab.hoist("backup now"), &["data on lab-1: saved", "complete"]);

    let silent = with_one_volume().replace("init: true", "init: true\n    x-backup: {dump: 'true'}");
    write(&lab, repository, NEVER, &silent);
    lab.hoist("up");
    assert_has(&lab.run("backup now").exits(32).output(), &["has printed nothing"]);
    assert_eq!(lab.list("backup").len(), 3);
}

#[test]
fn deleted_implicit_volume_returns_from_its_backup() {
    let lab = Lab::new("implicit", 1, 229);
    let repository = &sftp(&lab.project, &lab.address);
    let app = "\nservices: {app: {image: busybox, command: sleep 3600, init: true, volumes: [/rows]}}";
    write(&lab, repository, NEVER, app);
    lab.hoist("up");
    lab.hoist("exec app sh -c 'echo kept >/rows/a'");
    assert_has(&lab.hoist("backup now"), &["app.rows on lab-1: saved"]);
    samples::record(&lab.project, "format-13");

    lab.hoist("down");
    let removal = "docker container prune --force; docker volume rm $(docker volume ls -qf name=_app.rows)";
    inside(&lab.project.hosts()[0].id, removal);
    lab.run("up")
        .fails(12, &["was deleted on lab-1", "`hoist backup restore app.rows`"]);
    lab.hoist("backup restore app.rows");
    lab.hoist("up");
    assert_eq!(lab.hoist("exec app cat /rows/a"), "kept\n");
}

#[test]
fn new_pools_and_environments_lose_no_data() {
    let lab = Lab::new("anew", 1, 245);
    let repository = &sftp(&lab.project, &lab.address);
    let app = &with_one_volume();
    write(&lab, repository, NEVER, app);
    lab.hoist("up");
    lab.hoist("backup now");
    let row = lab.hoist("exec app cat /data/row");

    lab.hoist("down --volumes --hosts --force");
    let refusal = [
        "would start empty",
        "`hoist backup restore data`",
        "`hoist up --start-empty data`",
    ];
    lab.run("up --yes").fails(12, &refusal);
    lab.run("plan").fails(12, &refusal);
    assert!(!lab.hoist("up --start-empty data --dry-run").contains("no effect"));
    lab.project.write("password", "another");
    lab.run("up").fails(9, &["wrong password", "--start-empty data"]);
    lab.project.write("password", crate::shared::alerts::SECRET);
    assert_eq!(
        lab.project.hosts()[0].docker(&["volume", "ls", "-qf", "name=_data"]),
        ""
    );
    lab.hoist("backup restore data");
    lab.hoist("up");
    assert_eq!(lab.hoist("exec app cat /data/row"), row);

    let restore = "--env staging backup restore data --replace --from production";
    let staging_row = || {
        lab.run("--env staging exec app cat /data/row")
            .succeeds()
            .stdout
            .clone()
    };
    lab.project.write("compose.staging.yaml", "x-backup: !reset null");
    lab.hoist("--env staging up");
    lab.run(restore)
        .fails(12, &["would be deleted", "--from production --delete-replaced"]);
    assert_ne!(staging_row(), row);
    lab.hoist(&format!("{restore} --delete-replaced"));
    assert_eq!(staging_row(), row);
    let settings =
        format!("x-backup: {{repository: '{repository}-staging'}}\nsecrets: {{password: {{}}, id: {{}}, known: {{}}}}");
    lab.project.write("compose.staging.yaml", &settings);
    assert_has(&lab.hoist(restore), &["the replaced data is snapshot"]);
    lab.hoist("--env staging down --volumes");
}
