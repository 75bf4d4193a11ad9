//! Lets released builds make pools, and continues them with this one.

use std::collections::BTreeSet;
use std::process::Command;

use hoist_test_support::{Project, get, inside, run};
use serde_json::Value;

use crate::shared::ca::{Ca, curl};
use crate::shared::expect::{assert_has, until};
use crate::shared::name_servers::NameServers;
use crate::shared::samples;
use crate::shared::servers::Webhooks;
use crate::shared::sftp::sftp;

const CURRENT: &str = env!("CARGO_BIN_EXE_hoist");
const SAVED: &str = "../pool.age --passphrase-file password";
/// These builds cannot copy images to Docker 29. `agent` runs as a container.
const FILE: &str = "
x-hosts: {lab: {count: 2, local: {image: 'hoist-test-host:13'}}}
x-idle: &idle {image: busybox, command: [sleep, infinity], stop_grace_period: 1s}
services:
  web:
    build: web
    healthcheck: {test: 'true', interval: 5s}
    configs: [note]
    secrets: [password]
    stop_grace_period: 1s
    deploy: {replicas: 2}
    x-ingress: [{port: 80, listen: 8080}]
  db: {<<: *idle, volumes: ['rows:/data'], secrets: [password]}
  files: {<<: *idle, volumes: ['./uploads:/data']}
  agent: {<<: *idle, devices: [/dev/null:/dev/own]}
volumes: {rows: {}}
configs: {note: {content: kept}}
secrets:
  password: {file: password}
";

struct Pool {
    project: Project,
}

impl Pool {
    fn of(commit: &str) -> Pool {
        let built = run(Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/setup/needs/earlier-build")).arg(commit));
        let project = Project::new(built.succeeds().stdout.trim(), commit).removed_at_end();
        project.cleanup.image(&format!("{}-web", project.name));
        project.write("password", "swordfish");
        project.write("uploads/first", "");
        project.compose(FILE);
        Pool { project }
    }

    #[track_caller]
    fn hoist(&self, words: &str) -> String {
        self.project.run(&Vec::from_iter(words.split(' '))).succeeds().output()
    }

    #[track_caller]
    fn list(&self, words: &str) -> Vec<Value> {
        let words = Vec::from_iter(words.split(' ').chain(["--format", "json"]));
        self.project.hoist_json(&words).as_array().unwrap().clone()
    }

    fn release(&self, version: &str) {
        let steps = format!("FROM busybox\nRUN echo {version} >/tmp/index.html\nCMD exec httpd -f -h /tmp");
        self.project.write("web/Dockerfile", &steps);
        self.hoist("up --build");
    }

    fn fill(&self) {
        self.release("one");
        for service in ["db", "files"] {
            self.project
                .hoist(&["exec", service, "sh", "-c", "echo written >/data/row"]);
        }
        self.release("two");
    }

    #[track_caller]
    fn assert_whole(&self, version: &str) {
        for host in self.project.hosts() {
            assert_eq!(get(&format!("{}:8080", host.address), "/").unwrap().trim(), version);
        }
        for service in ["db", "files"] {
            assert_has(&self.hoist(&format!("exec {service} cat /data/row")), &["written"]);
        }
        assert_has(
            &self.hoist("exec web cat /note /run/secrets/password"),
            &["keptswordfish"],
        );
    }

    /// Returns the running containers with their starts, without those that the changelog lists as replaced or new.
    fn replicas(&self) -> BTreeSet<String> {
        let script = "docker ps -q | xargs docker inspect --format '{{.Name}} {{.State.StartedAt}}'";
        let all = String::from_iter(self.project.hosts().iter().map(|host| inside(&host.id, script) + "\n"));
        let stays = |line: &&str| line[1..].starts_with(&self.project.name) || line.starts_with("/hoist-ingress-");
        all.lines().filter(stays).map(str::to_owned).collect()
    }

    fn upgrade(&mut self, after_up: impl FnOnce()) {
        self.hoist(&format!("save {SAVED}"));
        let (replicas, history) = (self.replicas(), self.list("history"));
        assert!(replicas.len() >= 7, "{replicas:?}");
        self.project.use_program(CURRENT);
        self.assert_whole("two");
        self.hoist("plan");
        self.hoist("up");
        assert_eq!(self.replicas(), replicas);
        self.assert_whole("two");
        self.hoist("plan --exit-code");
        after_up();
        until("a healthy pool", 60, || self.project.run(&["status"]).code == Some(0));
        assert_has(&self.hoist("audit"), &["save"]);
        assert_kept(&history, &self.list("history"), &["revision", "at", "command"]);
    }

    fn return_to_revision_and_saved_file(&self) {
        self.hoist("rollback --to 1");
        self.assert_whole("one");
        self.hoist("down --volumes --hosts");
        self.hoist(&format!("restore {SAVED}"));
        self.assert_whole("two");
    }
}

#[track_caller]
fn assert_kept(before: &[Value], after: &[Value], keys: &[&str]) {
    assert!(!before.is_empty());
    for old in before {
        let is_same = |new: &Value| keys.iter().all(|key| !old[key].is_null() && old[key] == new[key]);
        assert!(after.iter().any(is_same), "{old} in {after:?}");
    }
}

#[test]
fn pool_of_ff9b9422_continues() {
    let mut pool = Pool::of("ff9b9422");
    pool.fill();
    samples::record(&pool.project, "ff9b9422");
    pool.upgrade(|| ());
    pool.return_to_revision_and_saved_file();
}

#[test]
fn pool_of_5babbc29_continues_with_its_controller() {
    let mut pool = Pool::of("5babbc29");
    let ca = Ca::start(&pool.project, 234, 13, 90 * 24 * 3600);
    let hooks = Webhooks::start(&ca.address);
    let file = format!(
        "{}  id: {{file: id}}
  known: {{file: known_hosts}}
x-pool: {{{}, notify: [{{url: '{}/json'}}]}}
x-backup: {{repository: '{}', password: password, files: {{/root/.ssh/id_ed25519: id, /root/.ssh/known_hosts: known}}}}
jobs:
  tick: {{image: busybox, command: [sh, -c, 'date >>/data/runs'], volumes: ['rows:/data'], triggers: {{schedule: '* * * * *'}}}}",
        FILE.replace("8080}", "8080}, {port: 80, host: shop.test, tls: auto, hsts: true}"),
        ca.settings(),
        hooks.url,
        sftp(&pool.project, &ca.address),
    );
    let runs = |pool: &Pool| {
        pool.project
            .run(&["exec", "db", "cat", "/data/runs"])
            .stdout
            .lines()
            .count()
    };
    let has_first_certificate = |pool: &Pool| {
        for host in pool.project.hosts() {
            curl(&pool.project, &host.address, "https://shop.test/", &["--fail"]).succeeds();
        }
        assert_eq!(ca.orders(), 1);
    };
    pool.project.compose(&file);
    pool.hoist("hosts up");
    ca.point("shop.test", &pool.project.hosts()[0].address);
    pool.fill();
    until("a scheduled run", 120, || runs(&pool) > 0);
    pool.hoist("backup now");
    has_first_certificate(&pool);
    let snapshots = pool.list("backup ls");
    hooks.expect("deployment", "succeeded");
    // The messages about these commands wait in the pool for the new controller.
    hooks.set_down(true);
    pool.hoist("scale web=3");
    pool.hoist("scale web=2");
    // That build returns while the third replica still stops.
    let web = format!("/{}_web.", pool.project.name);
    until("two replicas", 60, || {
        pool.replicas().iter().filter(|line| line.starts_with(&web)).count() == 2
    });
    samples::record(&pool.project, "5babbc29");
    pool.upgrade(|| hooks.set_down(false));
    has_first_certificate(&pool);
    pool.hoist("notify test");
    let last = hooks.messages("test")[0]["id"].as_u64().unwrap();
    let numbers = hooks
        .bodies("json")
        .into_iter()
        .filter_map(|own| hoist_test_support::json(&own)["id"].as_u64());
    assert!(BTreeSet::from_iter(numbers).is_superset(&(1..=last).collect()));
    assert_has(&hooks.bodies("json").concat(), &["scale web=3"]);
    let before = runs(&pool);
    until("the next run", 120, || runs(&pool) > before);

    pool.hoist("exec db rm /data/row");
    pool.hoist("backup restore rows --replace");
    pool.assert_whole("two");
    pool.hoist("backup now");
    assert_kept(
        &snapshots,
        &pool.list("backup ls"),
        &["snapshot", "time", "volume", "bytes"],
    );

    let file = file.replace("'* * * * *'", "['* * * * *']");
    pool.project.write("token", "0123456789abcdef0123456789abcdef");
    let file = file.replace(
        "\nx-pool: {",
        "\n  token: {file: token}\nx-pool: {metrics: {secret: token}, ",
    );
    pool.project.compose(&file);
    pool.hoist("up");
    samples::record(&pool.project, "format-8");
    pool.return_to_revision_and_saved_file();
    has_first_certificate(&pool);
}

#[test]
fn pool_of_70ba730c_continues_with_staging_and_its_names() {
    const ADDRESS: &str = "10.213.122.250";
    let mut pool = Pool::of("70ba730c");
    let staging = format!("{}-staging", pool.project.name);
    pool.project.cleanup.image(&format!("{staging}-web"));
    let ca = Ca::of_company(&pool.project, 247);
    let dns = NameServers::start(&pool.project, &ca.address);
    pool.project.compose(&format!(
        "{}  id: {{file: id}}
  known: {{file: known_hosts}}
  ca: {{file: ca.key}}
  dns: {{file: dns.key}}
x-pool: {{{}, address: {{virtual: {ADDRESS}}}, dns: [{{zone: shop.test, provider: rfc2136, server: ns.shop.test, secret: dns}}]}}
x-backup: {{repository: '{}', password: password, files: {{/root/.ssh/id_ed25519: id, /root/.ssh/known_hosts: known}}}}",
        FILE.replace("8080}", "8080}, {port: 80, host: shop.test, tls: auto}"),
        ca.settings().replace("acme: {", "acme: {external_account: {id: ann, secret: ca}, "),
        sftp(&pool.project, &ca.address),
    ));
    pool.project.write(
        "compose.staging.yaml",
        "services: {web: {x-ingress: [{port: 80, host: staging.shop.test, tls: auto}]}}",
    );
    pool.fill();
    pool.hoist("--env staging up --build");
    let row = ["--env", "staging", "exec", "db", "sh", "-c", "echo tried >/data/row"];
    pool.project.hoist(&row);
    let envs = ["--env=", "--env=staging"];
    let snapshots = envs.map(|env| {
        pool.hoist(&format!("{env} backup now"));
        pool.list(&format!("{env} backup ls"))
    });
    let is_served = |pool: &Pool| {
        for name in ["shop.test", "staging.shop.test"] {
            assert_eq!(dns.ask(name), BTreeSet::from([ADDRESS.to_owned()]));
            let page = curl(&pool.project, ADDRESS, &format!("https://{name}/"), &["--fail"]);
            assert_eq!(page.succeeds().stdout.trim(), "two");
        }
        assert_has(&pool.hoist("--env staging exec db cat /data/row"), &["tried"]);
        assert_eq!(ca.orders(), 2);
    };
    is_served(&pool);
    let history = pool.list("--env staging history");
    samples::record(&pool.project, "70ba730c");

    pool.upgrade(|| ());
    is_served(&pool);
    let replicas = pool.replicas();
    pool.hoist("--env staging up");
    assert_eq!(pool.replicas(), replicas);
    is_served(&pool);
    pool.hoist("--env staging plan --exit-code");
    assert_kept(
        &history,
        &pool.list("--env staging history"),
        &["revision", "at", "command"],
    );
    for (env, before) in envs.into_iter().zip(snapshots) {
        pool.hoist(&format!("{env} exec db rm /data/row"));
        pool.hoist(&format!("{env} backup restore rows --replace"));
        let after = pool.list(&format!("{env} backup ls"));
        assert_kept(&before, &after, &["snapshot", "time", "volume", "bytes"]);
    }
    pool.assert_whole("two");
    is_served(&pool);
    // The marks of that build still make the records the pool's own.
    pool.hoist("--env staging down --volumes");
    until("the end of the record", 60, || !dns.records().contains("staging"));
    pool.return_to_revision_and_saved_file();
}
