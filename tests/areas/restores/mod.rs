//! Tests `backup restore --replace`, `backup cp`, and the question of `down --volumes`.

mod without_leader;

use hoist_test_support::{CommandResult, inside};

use crate::shared::alerts::Lab;
use crate::shared::expect::assert_has;
use crate::shared::load::Load;
use crate::shared::servers::S3;
use crate::shared::sftp::sftp;
use crate::shared::terminal::Terminal;

const SHOP: &str = r"
services:
  db:
    image: hoist-test-postgres
    volumes: ['rows:/data']
    healthcheck: {test: pg_isready -h 127.0.0.1, interval: 5s, start_period: 1m}
    x-backup: {dump: pg_dump -Fc postgres, load: pg_restore --exit-on-error -d postgres}
  web:
    image: hoist-test-postgres
    command: busybox httpd -f -p 8000 -h /www
    init: true
    configs: [{source: page, target: /www/cgi-bin/index.cgi, mode: 0o555}]
    depends_on: [db]
    x-ingress: {port: 8000, health: /}
configs:
  page:
    content: |
      #!/bin/sh
      rows=$$(psql -qAth db -c 'create table if not exists orders (id int); select count(*) from orders') ||
        printf 'Status: 500 No database\r\n'
      printf 'Content-Type: text/plain\r\n\r\n%s' $$rows
volumes: {rows: {}}";

const REPLACE: &str = "backup restore rows --replace";

fn sql(lab: &Lab, text: &str) -> String {
    lab.run(&format!("exec db psql -Atc '{text}'"))
        .succeeds()
        .stdout
        .trim()
        .to_owned()
}

fn rows(lab: &Lab) -> String {
    sql(lab, "select count(*) from orders")
}

/// Returns the words of the commands in an output that start like this.
fn commands<'a>(output: &'a str, start: &str) -> Vec<&'a str> {
    let (_, notes) = output.split_once("the replaced data is snapshot").unwrap();
    let all = notes.split('`').filter_map(|part| part.strip_prefix("hoist "));
    all.filter(|words| words.starts_with(start)).collect()
}

fn assert_nothing_is_left(lab: &Lab) {
    let script = "docker ps -aqf label=dev.hoist.scratch; docker volume ls -qf name=hoist-scratch
        find /srv /var/lib/docker/volumes /var/lib/hoist* -name '*.hoist-restore' 2>/dev/null || true";
    assert_eq!(inside(&lab.project.hosts()[0].id, script), "");
}

/// Deploys the shop, and saves 1,000 rows.
fn saved_shop() -> (Lab, S3) {
    let lab = Lab::new("replace", 1, 239);
    let s3 = S3::start(&lab);
    let settings = format!("repository: '{}', password: password, environment: s3", s3.repository);
    lab.write(&format!(
        "  s3: {{file: s3.env}}\nx-backup: {{{settings}, schedule: 0 3 29 2 *}}{SHOP}"
    ));
    lab.hoist("up");
    sql(&lab, "insert into orders select generate_series(1, 1000)");
    lab.hoist("backup now");
    (lab, s3)
}

fn kill_at(lab: &Lab, text: &str, signal: &str) -> CommandResult {
    let words = Vec::from_iter(REPLACE.split(' '));
    lab.project.signal_when(text, signal, &words)
}

/// Replaces 10 rows with the saved ones, and takes that back.
fn replace_and_take_back(lab: &Lab) {
    let said = lab.hoist(REPLACE);
    assert_eq!(rows(lab), "1000");
    lab.hoist(commands(&said, "backup restore")[0]);
    assert_eq!(rows(lab), "10");
}

#[test]
#[ignore = "soak: many kills"]
fn replacement_is_completed_after_a_kill_at_each_stage() {
    let (lab, _s3) = saved_shop();
    sql(&lab, "delete from orders where id > 10");
    for moment in ["has loaded its dump", "stopping", "swapping", "saving the replaced"] {
        println!("killed at `{moment}`");
        kill_at(&lab, moment, "-KILL");
        replace_and_take_back(&lab);
    }
    assert_nothing_is_left(&lab);
}

#[test]
fn lost_rows_return_and_no_failure_costs_the_live_ones() {
    let (lab, s3) = saved_shop();
    let packs = lab.run("run --rm hoist-backup list packs").succeeds().stdout.clone();
    lab.hoist("backup cp --dump rows .");
    assert!(
        std::fs::read(lab.project.path("rows.dump"))
            .unwrap()
            .starts_with(b"PGDMP")
    );
    sql(&lab, "delete from orders where id > 10");

    let host = lab.project.hosts().remove(0);
    let replica = host.running("db");
    let is_as_before = || host.running("db") == replica && rows(&lab) == "10";
    let plan = lab.hoist(&format!("{REPLACE} --dry-run"));
    assert_has(
        &plan,
        &[
            "next to `rows` on lab-1",
            "stop service `db`",
            "routes of service `web`",
        ],
    );
    kill_at(&lab, "restoring volume", "-KILL");
    assert!(is_as_before());
    assert_has(&lab.hoist("up"), &["nothing to change"]);
    kill_at(&lab, "restoring volume", "-INT").exits(130);
    assert_nothing_is_left(&lab);
    let damage = || packs.lines().for_each(|id| s3.damage(&format!("data/{id:.2}/{id}")));
    damage();
    lab.run(REPLACE).fails(9, &["restic cannot restore"]);
    damage();
    assert!(is_as_before());
    assert_nothing_is_left(&lab);

    let load = Load::with_pause(
        &[format!("{}:80", host.address)],
        "shop",
        "/",
        std::time::Duration::from_millis(250),
    );
    let said = lab.hoist(REPLACE);
    let tally = load.end();
    println!(
        "{said}\nrequests failed for {:.1?}",
        tally.failed_at.last().unwrap().0 - tally.failed_at[0].0
    );
    assert_eq!(Vec::from_iter(tally.answers.keys()), ["10", "1000"]);
    let back = commands(&said, "backup restore")[0];
    lab.hoist(back);
    assert_eq!(rows(&lab), "10");

    kill_at(&lab, "updating", "-KILL");
    lab.run(back).fails(15, &["has not finished"]);
    replace_and_take_back(&lab);
    assert_nothing_is_left(&lab);
    let count = lab.list("backup").len();
    lab.hoist(commands(&said, "run")[0]);
    assert_eq!(lab.list("backup").len(), count - 1);

    kill_at(&lab, "restoring volume", "-KILL");
    for (answer, code, volumes) in [("", 130, 1), ("y", 0, 0)] {
        let mut terminal = Terminal::start(lab.project.command(&["down", "--volumes"]));
        terminal
            .shows("MB on lab-1; the last backup is")
            .shows("[y/N]")
            .answer(answer)
            .exits(code);
        assert_eq!(
            inside(&host.id, "docker volume ls -qf name=_rows").lines().count(),
            volumes
        );
    }
}

const SITE: &str = "
services:
  app:
    image: busybox
    command: sh -c '! grep broken /files/a && sleep 3600'
    init: true
    x-runtime: container
    healthcheck: {test: 'true', interval: 1s}
    volumes: ['files:/files', 'bound:/bound', './up loads:/uploads', './state.txt:/state', '/srv/disk:/disk']
  proxy:
    image: busybox
    command: sleep 3600
    init: true
    depends_on: {app: {condition: service_started, restart: true}}
volumes: {files: {}, bound: {driver_opts: {type: none, o: bind, device: /srv/bound}}}";

#[test]
fn folders_files_and_mount_points_go_back_in_time() {
    let lab = Lab::new("kinds", 1, 240);
    let files = "files: {/root/.ssh/id_ed25519: id, /root/.ssh/known_hosts: known}";
    let settings = format!(
        "repository: '{}', password: password, {files}, schedule: 0 3 29 2 *",
        sftp(&lab.project, &lab.address)
    );
    lab.write(&format!(
        "  id: {{file: id}}\n  known: {{file: known_hosts}}\nx-backup: {{{settings}}}{SITE}"
    ));
    lab.project.write("up loads/a", "first");
    lab.project.write("state.txt", "first");
    lab.hoist("hosts up");
    let host = lab.project.hosts().remove(0);
    inside(&host.id, "mkdir /srv/disk /srv/bound && mount -t tmpfs disk /srv/disk");
    lab.hoist("up");
    let shell = |script: &str| lab.hoist(&format!("exec app sh -ec '{script}'"));
    let all = "/files /bound /uploads /disk";
    shell(&format!(
        "for d in {all}; do mkdir $d/sub; echo second | tee /state $d/a $d/sub/.b; chown -R 33 $d; done"
    ));
    let state = || {
        shell(&format!(
            "find {all} /state | sort | xargs stat -c %n:%u:%a; grep -r . {all} /state | sort"
        ))
    };
    let saved = state();
    lab.hoist("backup now");
    shell(&format!(
        "for d in {all}; do rm -r $d/sub; echo third | tee /state $d/a $d/c; chown 0 $d; done"
    ));
    let newer = state();

    let audit = lab.hoist("audit --format json");
    for (words, file) in [
        ("files:sub .", "sub/.b"),
        ("files:/sub/.b one", "one"),
        ("files all", "all/sub/.b"),
        ("./state.txt two", "two"),
    ] {
        lab.hoist(&format!("backup cp {words}"));
        assert_eq!(std::fs::read_to_string(lab.project.path(file)).unwrap(), "second\n");
    }
    lab.run("backup cp files:a one").fails(9, &["it exists"]);
    lab.run("backup cp files:c c").fails(12, &["has no file or folder `c`"]);
    lab.run("backup cp --dump files c").fails(12, &["has no dump"]);
    assert!(!lab.project.path("c").exists());
    assert_eq!(lab.hoist("audit --format json"), audit);

    let replace = "backup restore --replace files bound './up loads' ./state.txt /srv/disk";
    inside(
        &host.id,
        "docker run -d --name other -v /srv/disk:/disk $(docker ps -f name=app --format {{.Image}}) sleep 600",
    );
    lab.run(replace).fails(15, &["container `other` uses it"]);
    inside(&host.id, "docker rm -f other");
    let proxy = host.running("proxy");
    let said = lab.hoist(replace);
    assert_ne!(host.running("proxy"), proxy);
    assert_has(&lab.hoist("up"), &["nothing to change"]);
    assert_eq!(state(), saved);
    for back in commands(&said, "backup restore") {
        lab.hoist(back);
    }
    assert_eq!(state(), newer);

    // The service fails on this backup.
    shell("echo broken >/files/a");
    lab.hoist("backup now");
    shell("echo third >/files/a");
    let said = lab.run("backup restore files --replace").exits(32).output();
    lab.hoist(commands(&said, "backup restore")[0]);
    assert_eq!(state(), newer);
    assert_nothing_is_left(&lab);

    // Nothing tells whether the next snapshots have shrunk, so they must not count as good ones.
    inside(
        &format!("{}-sftp", lab.project.name),
        "find /srv/backups/index -type f -delete",
    );
    assert_has(
        &lab.run("backup now").exits(32).stderr,
        &["cannot read the snapshot before it"],
    );
    inside(&format!("{}-sftp", lab.project.name), "rm -r /srv/backups/*");
    assert_has(
        &lab.run("backup now").exits(32).stderr,
        &["the repository does not exist"],
    );
}
