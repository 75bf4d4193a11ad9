//! Releases a team's application without tuning: each broken version fails, and leaves the former one whole.

use std::process::Command;
use std::time::Duration;

use hoist_test_support::{CommandResult, Project, Running, docker, get, run, wait_for};

use super::{addresses, serves};
use crate::shared::expect::assert_has;
use crate::shared::load::Load;
use crate::shared::projects::project;

const DOCKERFILE: &str = "FROM busybox\nCOPY . /app\n";

const APPLICATION: [(&str, &str); 4] = [
    (
        "web",
        "mkdir -p /www/cgi-bin; cp /app/version /www/index.html; exec httpd -f -p 8000 -h /www",
    ),
    ("worker", "exec sleep 1d"),
    ("migrate", "echo migrating to $(cat /app/version) at $DATABASE_URL"),
    ("version", "1\n"),
];

/// Each replaces one file. The command fails with the code, and its error has the words.
const BROKEN: [(&str, &str, i32, &str); 5] = [
    ("web", "exec /missing", 40, "/missing: not found"),
    (
        "web",
        "httpd -p 8000 -h /tmp; sleep 2; echo out of luck; exit 3",
        40,
        "out of luck",
    ),
    (
        "web",
        r"mkdir -p /www/cgi-bin; cd /www; printf '#!/bin/sh\nprintf \047HTTP/1.0 500 Error\\r\\n\\r\\n\047' >cgi-bin/index.cgi
        chmod +x cgi-bin/index.cgi; exec httpd -f -p 8000",
        34,
        "status 500",
    ),
    ("migrate", "echo column exists; exit 1", 32, "column exists"),
    ("worker", "sleep 2; echo no queue; exit 3", 40, "no queue"),
];

const TEAM: &str = "
x-hosts: {lab: {count: 2, local: {image: hoist-test-host}}}
x-app: &app
  build: app
  init: true
  environment: {DATABASE_URL: 'postgres://postgres:${DB_PASSWORD}@db'}
services:
  db:
    image: POSTGRES_IMAGE
    environment: {POSTGRES_PASSWORD: '${DB_PASSWORD}'}
    volumes: ['data:/var/lib/postgresql/data']
  web:
    <<: *app
    command: [sh, /app/web]
    pre_start: [{command: [sh, /app/migrate]}]
    deploy: {replicas: 2}
    x-ingress: {port: 8000}
  worker: {<<: *app, command: [sh, /app/worker]}
jobs:
  nightly: {<<: *app, command: [cat, /app/version], triggers: {schedule: '0 3 * * *'}}
volumes: {data: {}}";

fn git(project: &Project, words: &[&str]) {
    let mut git = Command::new("git");
    git.args(["-c", "user.name=test", "-c", "user.email=test@example.org"]);
    run(git.args(words).current_dir(project.folder())).succeeds();
}

fn commit(project: &Project, subject: &str) {
    git(project, &["add", "."]);
    git(project, &["commit", "--message", subject]);
}

#[track_caller]
fn assert_whole(project: &Project, version: &str) {
    assert!(serves(project, version));
    let of_worker = project.hoist(&["exec", "worker", "cat", "/app/version"]);
    let of_job = &project.hosts()[0].inspect("service", &format!("{}_nightly", project.name))["Spec"];
    let last = project.hoist_json(&["history", "--format", "json"]);
    let last = last
        .as_array()
        .unwrap()
        .iter()
        .find(|entry| entry["result"] == "applied")
        .unwrap();
    assert_eq!(of_worker.trim(), version);
    assert_eq!(
        of_job["TaskTemplate"]["ContainerSpec"]["Image"],
        last["services"]["nightly"]["image"]
    );
    project.hoist(&["status"]);
}

#[test]
fn six_broken_releases_leave_one_working_version() {
    let mut project = project("whole", "");
    let postgres = format!("{}/postgres:15", project.name);
    project.cleanup.image(&postgres);
    for service in ["web", "worker", "nightly"] {
        project.cleanup.image(&format!("{}-{service}", project.name));
    }
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/areas/data/postgres");
    docker(&[
        "build",
        "--tag",
        &postgres,
        "--build-arg=MAJOR=15",
        "--build-arg=DEBIAN=12",
        folder,
    ]);
    project.compose(&TEAM.replace("POSTGRES_IMAGE", &postgres));
    project.write("app/Dockerfile", DOCKERFILE);
    for (file, text) in APPLICATION {
        project.write(&format!("app/{file}"), text);
    }
    git(&project, &["init"]);
    commit(&project, "Open the shop");
    project.set("DB_PASSWORD", "marlin-tuna");
    project.hoist(&["up"]);

    let load = Load::on(&addresses(&project), "shop.example.org", "/");
    project.write("app/version", "2\n");
    for (file, text, code, words) in BROKEN {
        project.write(&format!("app/{file}"), text);
        project.run(&["up"]).fails(
            code,
            &[words, "services are those of revision 1", "`pre_start[0]` of `web`"],
        );
        assert_whole(&project, "1");
        git(&project, &["checkout", &format!("app/{file}")]);
    }
    let mut without_password = project.command(&["up"]);
    run(without_password.env_remove("DB_PASSWORD")).fails(11, &["`DB_PASSWORD` is not set", "${DB_PASSWORD:-}"]);
    project.hoist(&["rollback"]);
    // This machine's images are those of a broken version.
    assert_has(
        &project.run(&["up", "--no-build"]).succeeds().stderr,
        &["stays as it runs"],
    );
    assert_whole(&project, "1");

    commit(&project, "Sell more");
    let release = project.run(&["up"]).succeeds().output();
    assert_has(&release, &["web pre_start[0] | migrating to 2 at (hidden)"]);
    assert!(release.lines().count() <= 25, "{release}");
    assert_whole(&project, "2");
    let tally = load.end();
    assert_eq!(tally.failures, 0, "{:#?}", tally.reasons);
    for command in ["history", "status"] {
        assert_has(&project.hoist(&[command]), &["Sell more"]);
    }

    git(&project, &["checkout", "HEAD~"]);
    project
        .run(&["up"])
        .fails(12, &["\"Open the shop\" would replace the later", "--older-commit"]);
    assert_whole(&project, "2");
    project.hoist(&["up", "--older-commit"]);
    assert_whole(&project, "1");
}

const SMALL: &str = "
x-hosts: {lab: {count: 1, local: {image: hoist-test-host}}}
services:
  db: {image: busybox, init: true, command: [httpd, -f, -p, '5432', -h, /etc], ports: ['${PORT:-5432:5432}']}";

fn closes_a_port_and_returns_after_a_crash_and_a_reboot(project: &Project) {
    let address = format!("{}:5432", project.hosts()[0].address);
    assert!(get(&address, "/hostname").is_ok());
    project.run_with(&[("PORT", "127.0.0.1:5432:5432")], &["up"]).succeeds();
    assert!(get(&address, "/hostname").is_err());

    let name = format!("{}-db-1", project.name);
    let state = || project.hosts()[0].inspect("container", &name)["State"].take();
    let runs_again = |before: serde_json::Value| {
        wait_for("the container", Duration::from_secs(90), || {
            let now = run(&mut project.hosts()[0].command(&[
                "inspect",
                "-f",
                "{{.State.Running}} {{.State.StartedAt}}",
                &name,
            ]));
            let is_new = now.stdout.starts_with("true") && !now.stdout.contains(before["StartedAt"].as_str().unwrap());
            is_new.then_some(()).ok_or(now.output())
        })
    };
    let before = state();
    hoist_test_support::inside(&project.hosts()[0].id, &format!("kill -9 {}", before["Pid"]));
    runs_again(before);
    let before = state();
    docker(&["restart", &project.hosts()[0].id]);
    runs_again(before);
}

fn later_command_wins_over_a_slow_build(project: &Project) {
    project.cleanup.image(&format!("{}-staging-web", project.name));
    project.write(
        "slow/Dockerfile",
        "FROM busybox\nARG SECONDS_TO_BUILD\nRUN sleep $SECONDS_TO_BUILD; echo $SECONDS_TO_BUILD >/built",
    );
    project.write(
        "compose.staging.yaml",
        "services:
  db: !reset null
  web: {build: {context: slow, args: [SECONDS_TO_BUILD], no_cache: true}, init: true, command: [sleep, 1d]}",
    );
    let up = ["--env", "staging", "up", "--wait-lock"];
    let mut slow = Running::start(project.command(&up).env("SECONDS_TO_BUILD", "25"));
    assert!(slow.read_until(|line| line.contains("building")));
    project.run_with(&[("SECONDS_TO_BUILD", "0")], &up).succeeds();
    let slow: CommandResult = slow.wait();
    assert_has(&slow.succeeds().stderr, &["RUN sleep"]);
    assert_eq!(
        project.hoist(&["--env", "staging", "exec", "web", "cat", "/built"]),
        "0\n"
    );
    project.hoist(&["--env", "staging", "down", "-v"]);
}

#[test]
fn later_command_wins_and_containers_return() {
    let project = project("later", SMALL);
    let up = project.run(&["up"]).succeeds().output();
    assert_has(&up, &[&format!("db answers on {}:5432", project.hosts()[0].address)]);
    later_command_wins_over_a_slow_build(&project);
    closes_a_port_and_returns_after_a_crash_and_a_reboot(&project);
}

const MOUNTS: &str = "
x-hosts: {lab: {count: 1, local: {image: hoist-test-host}}}
x-all: &all {image: busybox, init: true, command: [sh, /start]}
services:
  proxy: {<<: *all, volumes: ['./start:/start:ro']}
  local: {<<: *all, volumes: ['./start:/start:ro'], ports: ['127.0.0.1:8000:80']}
  site: {<<: *all, command: [sleep, 1d], volumes: ['./pages:/m/pages:ro', './code:/m/code']}";

#[test]
fn failed_release_takes_mounted_files_back() {
    let project = project("mounted", MOUNTS);
    let shell = |script: &str| {
        run(Command::new("sh").args(["-ec", script]).current_dir(project.folder())).succeeds();
    };
    let mounted = || {
        let script = "cd /m; find . | sort | xargs stat -c '%N %a %u'; find . -type f | sort | xargs cat";
        project.hoist(&["exec", "site", "sh", "-c", script])
    };
    shell(
        "echo 'cp /start /read; exec sleep 1d' >start
        for name in pages code; do
          mkdir -p $name/old; echo old >$name/old/file; ln -s old/file $name/link; chown -R 1234 $name/old
        done
        for number in $(seq 60); do echo one >pages/$number; done; echo one >code/main",
    );
    git(&project, &["init"]);
    commit(&project, "Start");
    project.hoist(&["up"]);
    project.hoist(&["exec", "site", "sh", "-c", "echo data >/m/code/upload"]);
    let before = mounted();

    shell(
        "echo 'echo no such directive; exit 3' >start
        for name in pages code; do rm -r $name/old $name/link; mkdir $name/new; echo new >$name/new/file; done
        for number in $(seq 60); do echo two >pages/$number; done; echo two >code/main; chmod 600 code/main",
    );
    commit(&project, "Break the start");
    for _ in 0..2 {
        let words = ["no such directive", "`./start` has its former content"];
        project.run(&["up"]).fails(40, &words);
        assert_eq!(mounted(), before);
        for service in ["proxy", "local"] {
            assert_has(&project.hoist(&["exec", service, "cat", "/read"]), &["exec sleep 1d"]);
        }
        project.hoist(&["status"]);
    }
    git(&project, &["revert", "--no-edit", "HEAD"]);
    assert_has(&project.hoist(&["plan"]), &["3 services up to date"]);
}
