//! Tests `x-backup` with restic, PostgreSQL, and servers for S3 and SFTP.

use hoist_test_support::{docker, inside};

use crate::shared::alerts::Lab;
use crate::shared::expect::{assert_has, until};
use crate::shared::servers::S3;
use crate::shared::sftp::sftp;

const SHOP: &str = "
services:
  db:
    image: hoist-test-postgres
    volumes: ['rows:/data', 'cache:/cache']
    healthcheck: {test: pg_isready -h 127.0.0.1, interval: 2s, start_period: 2m}
    x-backup: {dump: pg_dump -Fc postgres, load: pg_restore --exit-on-error -d postgres}
  writer:
    image: hoist-test-postgres
    command:
      - sh
      - -c
      - |
        psql -h db -c 'create table if not exists orders (id int primary key)'
        while echo 'insert into orders select coalesce(max(id), 0) + 1 from orders;'; do sleep 0.05; done |
          psql -qh db
    init: true
    restart: 'no'
    depends_on: {db: {condition: service_healthy}}
    deploy: {placement: {constraints: [node.hostname == lab-2]}}
volumes: {rows: {}, cache: {x-backup: false}}";

fn query(lab: &Lab, column: &str) -> u64 {
    lab.run(&format!("exec db psql -Atc 'select {column} from orders'"))
        .succeeds()
        .stdout
        .trim()
        .parse()
        .unwrap()
}

#[test]
fn postgres_under_writes_returns_from_s3_on_three_hosts() {
    let lab = Lab::new("postgres", 3, 232);
    let s3 = S3::start(&lab);
    let write = |schedule: &str, shop: &str| {
        let settings = format!("repository: '{}', password: password, environment: s3", s3.repository);
        lab.write(&format!(
            "  s3: {{file: s3.env}}\nx-backup: {{{settings}, schedule: '{schedule}', keep: {{last: 2}}}}{shop}"
        ));
    };
    write("* * * * *", SHOP);
    lab.hoist("up");
    let mut hosts = lab.project.hosts();
    let log = || {
        String::from_iter(
            hosts
                .iter()
                .map(|host| inside(&host.id, "docker ps -qf name=hoist-controller | xargs -r docker logs")),
        )
    };
    until("a scheduled backup", 300, || log().contains("hoist-backup: "));
    assert_has(&lab.hoist("logs hoist-backup"), &["saved"]);
    write("0 3 29 2 *", SHOP);
    lab.hoist("up");
    lab.hoist("backup now");
    let before = query(&lab, "count(*)");
    lab.hoist("backup now");
    let kept = lab.list("backup");
    assert!(kept.len() >= 3 && kept.iter().all(|one| one["dump"] == true));
    assert_has(&lab.hoist("status"), &["LAST BACKUP", "ago"]);
    let viewer = crate::shared::viewer::Viewer::of(&lab.project);
    viewer.sees(&lab.project, "succeeded");
    assert_has(&lab.run("hosts survive").stdout, &["_rows`: the last backup is"]);
    assert_has(&lab.hoist("backup verify"), &["has loaded its dump", "`db` is healthy"]);
    lab.run("backup restore rows").fails(15, &["never replaces"]);
    lab.assert_no_secret(&hosts);

    let doomed = hosts.remove(hosts.iter().position(|host| !host.running("db").is_empty()).unwrap());
    let lost = query(&lab, "count(*)");
    docker(&["rm", "--force", "--volumes", &doomed.id]);
    assert_has(
        &lab.hooks.expect("host", "problem"),
        &["`rows` of", "the last backup is"],
    );
    assert_has(
        &lab.run("status").exits(57).stdout,
        &["the last backup is", "$ hoist backup restore rows\n"],
    );
    viewer.sees(&lab.project, "hoist backup restore rows");
    lab.run("backup now").fails(32, &["is gone"]);
    lab.hooks.expect("backup-failed", "problem");
    lab.hoist("rm --stop --force writer");
    // A killed restore leaves nothing that `up` would start.
    lab.project.signal_when(
        "has loaded its dump",
        "-KILL",
        &["backup", "restore", "rows", "--to", &hosts[1].name],
    );
    lab.run("up db").exits(12);
    lab.run(&format!("backup restore rows --to {}", hosts[0].name))
        .fails(12, &["leave out `--to`"]);
    lab.hoist("backup restore rows");
    let rows = query(&lab, "count(*)");
    println!("{before} rows before the backup, {rows} restored, {lost} at the loss");
    assert!(before > 0 && (before..lost).contains(&rows) && rows == query(&lab, "max(id)"));
    assert_eq!(hosts[1].running("db").len(), 1);

    lab.hoist("down --volumes db");
    lab.run("backup restore rows --at 24h")
        .fails(12, &["no backup of volume `rows`"]);
    lab.hoist(&format!("backup restore rows --at {}", kept[kept.len() - 2]["time"]));
    assert!((1..=before).contains(&query(&lab, "count(*)")));
    lab.hoist("backup now");
    lab.hooks.expect("backup-failed", "resolved");

    write(
        "0 3 29 2 *",
        &SHOP
            .replace("-Fc postgres", "missing | gzip")
            .replace("-d postgres", "-d missing"),
    );
    lab.run("backup verify").fails(34, &["its `load` exited"]);
    lab.hoist("up hoist-backup");
    assert_eq!(lab.list("backup")[..kept.len()], kept);
    let kept = lab.list("backup");
    assert_has(
        &lab.run("backup now").exits(32).stderr,
        &["\"missing\" does not exist", "the dump of volume `rows`"],
    );
    assert_eq!(lab.list("backup"), kept);
    let packs = lab.run("run --rm hoist-backup list packs").succeeds().stdout.clone();
    s3.damage(&format!("data/{packs:.2}/{packs:.64}"));
    lab.run("backup verify").fails(9, &["repository contains errors"]);
    for host in lab.project.hosts() {
        assert_eq!(
            inside(
                &host.id,
                "docker ps -aqf label=dev.hoist.scratch; docker volume ls -qf name=hoist-scratch"
            ),
            ""
        );
    }
}

const SITE: &str = "
services:
  api: {image: busybox, command: httpd -f -h /etc, init: true}
  app:
    image: busybox
    command: sleep 3600
    init: true
    x-runtime: container
    depends_on: [api]
    volumes: ['files:/files', 'cache:/cache', './up,loads:/uploads', './state.txt:/state', '/srv/own:/own', './id.pub:/id:ro']
    healthcheck: {test: 'test -s /id && wget -qO- api/passwd && ! grep broken /state', interval: 1s, retries: 8}
volumes: {files: {}, cache: {x-backup: false}}";

#[test]
fn new_pool_restores_volumes_folders_and_files_over_sftp() {
    let lab = Lab::new("sftp", 1, 233);
    lab.write(&format!(
        "  id: {{file: id}}\n  known: {{file: known_hosts}}
x-backup:
  repository: {}
  password: password
  files: {{/root/.ssh/id_ed25519: id, /root/.ssh/known_hosts: known}}
  schedule: 0 3 29 2 *
  keep: {{daily: 3, weekly: 3}}{}",
        sftp(&lab.project, &lab.address),
        SITE.replace(
            "command: sleep 3600",
            &format!(
                "command: [sh, -c, 'wget -T 3 -qO- {}/started; sleep 3600']",
                lab.hooks.url
            )
        )
    ));
    lab.project.write("up,loads/a", "first");
    lab.project.write("state.txt", "first");
    lab.hoist("up");
    lab.run("backup verify").fails(12, &["there is no repository"]);
    let paths = "/files/a /uploads/a /state /own/a";
    lab.hoist(&format!(
        "exec app sh -c 'echo second | tee {paths} /cache/a; chown 33 {paths} /files; chmod 640 {paths}'"
    ));
    let state = || {
        lab.hoist(&format!(
            "exec app sh -c 'cat {paths}; stat -c %u:%a:%Y {paths} /files'"
        ))
    };
    let before = state();
    lab.hoist("backup now");
    let all = lab.list("backup");
    assert!(all.iter().all(|one| one["volume"] != "cache"));
    assert_has(&lab.hoist("backup verify"), &["`api` runs", "`app` is healthy"]);
    assert_eq!(lab.hooks.bodies("started").len(), 1, "the copy has reached the world");

    lab.hoist("down --volumes --hosts --force");
    lab.run("backup restore flies").fails(2, &["./state.txt"]);
    lab.run("backup restore files").fails(12, &["would start without it"]);
    assert_has(
        &lab.hoist("backup restore files ./up,loads/ ./state.txt /srv/own"),
        &["another pool", "no backups are scheduled"],
    );
    lab.hoist("up");
    assert_eq!(state(), before);
    let id = &all.iter().find(|one| one["volume"] == "files").unwrap()["snapshot"];

    lab.hoist("exec app sh -c 'echo broken | tee /state /files/a'");
    lab.hoist("backup now");
    lab.run("backup verify").fails(34, &["its healthcheck fails"]);
    lab.hoist("exec app sh -c 'echo whole >/state'");
    // The ended containers of that backup still have the volumes.
    lab.hoist("down --volumes app");
    let time = &all.last().unwrap()["time"];
    // This pool now has backups of its own.
    lab.run(&format!("backup restore files --at {time}"))
        .fails(12, &["has no backup"]);
    let plan = lab.hoist(&format!("backup restore files --snapshot {id} --dry-run"));
    assert_has(&plan, &["as `files` on lab-1", "start service `app`"]);
    lab.run(&format!("backup restore files --snapshot {id} --replace"))
        .fails(12, &["leave out `--replace`"]);
    lab.hoist(&format!("backup restore files --snapshot {id}"));
    assert_eq!(lab.hoist("exec app cat /files/a"), "second\n");
    lab.project.write("password", "another");
    lab.run("backup ls").fails(9, &["wrong password"]);
}
