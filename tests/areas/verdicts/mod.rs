//! Tests what Hoist says about services that are broken in ordinary ways.

mod dry_runs;

use hoist_test_support::{get, inside};

use crate::shared::alerts::{Lab, SECRET};
use crate::shared::expect::{assert_has, until};

const BOX: &str = "x-box: &box {image: busybox, init: true, stop_grace_period: 1s}";

#[test]
fn outage_behind_a_running_replica_is_reported_by_all() {
    let lab = Lab::new("verdict", 1, 241);
    let file = |db: &str| {
        lab.write(&format!(
            "{BOX}
jobs: {{tick: {{<<: *box, command: [date], triggers: {{schedule: 0 3 29 2 *}}}}}}
services:
  web: {{<<: *box, command: [sh, -c, 'httpd -p 8000 -h /etc; sleep 3600'], x-ingress: {{port: 8000}}}}
  db: {{<<: *box, secrets: [password], {db}}}"
        ));
    };
    file("depends_on: [web], pre_start: [{command: ['false']}]");
    assert_has(lab.run("up").error(), &["pre_start"]);
    let site = format!("{}:80", lab.project.hosts()[0].address);
    until("the page", 30, || get(&site, "/passwd").is_ok());
    lab.hoist("run tick");
    assert_has(&lab.run("status").exits(56).stdout, &["`hoist up` has stopped halfway"]);
    let viewer = crate::shared::viewer::Viewer::of(&lab.project);
    viewer.sees(&lab.project, "`hoist up` has stopped halfway");
    file("command: [sleep, '3600']");
    lab.hoist("up");
    lab.hoist("status");

    lab.hoist("exec web killall httpd");
    until("the outage in `status`", 60, || lab.run("status").code == Some(57));
    assert_has(&lab.run("status").stdout, &["route to port 8000"]);
    viewer.sees(&lab.project, "route to port 8000");
    assert_has(&lab.run("doctor").exits(57).stdout, &["_web"]);
    assert_has(&lab.hooks.expect("service", "problem"), &["route to port 8000"]);
    lab.hoist("restart web");
    get(&site, "/passwd").unwrap();
    lab.hoist("status");
    lab.hooks.expect("service", "resolved");

    // `run` asserts that no output has the secret.
    file(&format!(
        "environment: [WORD={SECRET}], deploy: {{update_config: {{failure_action: continue}}}},
        command: [sh, -c, 'echo too long for a chat: $$WORD; exit 1']"
    ));
    assert_has(&lab.hoist("plan"), &["WORD"]);
    assert_has(&lab.run("up").stderr, &["a chat: (hidden)"]);
    for (hook, words) in [("json", "a chat: (hidden)"), ("slack", "keeps crashing")] {
        until(words, 240, || lab.hooks.bodies(hook).concat().contains(words));
    }
    assert!(!lab.hooks.bodies("").concat().contains(SECRET));
}

#[test]
fn hints_name_listeners_inherited_checks_and_owners() {
    let lab = Lab::new("hints", 1, 242);
    let file = |services: &str| {
        let hosts = "x-hosts: {lab: {local: {image: hoist-test-host}}}";
        lab.project
            .compose(&format!("{hosts}\n{BOX}\nservices: {{{services}}}"));
    };
    let web = |address: &str| {
        file(&format!(
            "web: {{<<: *box, command: [sh, -c, 'exec httpd -f -p {address}'], x-ingress: {{port: 3000}}}}"
        ));
    };
    web("127.0.0.1:3000");
    assert_has(
        lab.run("up").exits(34).error(),
        &["it listens on 127.0.0.1:3000; make it listen on 0.0.0.0"],
    );
    web("0.0.0.0:8080");
    assert_has(lab.run("up --wait-timeout 25").error(), &["it listens on 0.0.0.0:8080"]);

    // Only a first deployment may answer with 5xx.
    lab.hoist("down");
    lab.project
        .write("answer", "HTTP/1.1 504 Gateway Time-out\r\nContent-Length: 0\r\n\r\n");
    file(
        "web: {<<: *box, command: 'nc -ll -p 3000 -e sh -c \"cat /answer; sleep 1\"', volumes: ['./answer:/answer:ro'], x-ingress: {port: 3000}},
        api: {<<: *box, command: [sleep, '3600']}",
    );
    let said = lab.hoist("up");
    let has_ipvs = !lab.run("doctor").stdout.contains("no IPVS");
    assert!(
        said.contains("HTTP 504") && said.contains("`restart: true`") != has_ipvs && !said.contains("firewall"),
        "{said}"
    );

    lab.project.write(
        "Dockerfile",
        "FROM busybox\nHEALTHCHECK --interval=1s --retries=2 CMD false\n",
    );
    let worker = |more: &str| {
        file(&format!(
            "migrate: {{build: ., init: true, command: [sleep, '8']}},
            worker: {{build: ., init: true, command: [sleep, '3600'], volumes: ['./up loads:/data'], user: '7',
              depends_on: {{migrate: {{condition: service_completed_successfully}}}}, {more}}}"
        ));
    };
    worker("");
    let hint = "healthcheck: {disable: true}";
    assert_has(
        lab.run("up --remove-orphans").error(),
        &["`worker`", "comes from the image", hint],
    );
    worker(hint);
    lab.hoist("up --remove-orphans");
    assert_has(&lab.hoist("up"), &["nothing to change"]);

    let own = |script: &str| {
        let mount = format!("{}:/p", lab.project.folder().display());
        let script = format!("install -d {script} '/p/up loads'");
        hoist_test_support::docker(&["run", "--rm", "-v", &mount, "busybox", "sh", "-c", &script]);
        lab.hoist("up")
    };
    own("-o 7 -g 7 -m 755");
    lab.hoist("exec worker touch /data/first");
    let said = own("-o 8 -g 9 -m 775");
    let owner = || {
        inside(
            &lab.project.hosts()[0].id,
            "find /var/lib/hoist* -name 'up loads' -printf %U:%G:%m",
        )
    };
    assert_eq!(owner(), "7:7:755");
    let (_, hint) = said.split_once("to change them, run `hoist ").expect(&said);
    lab.hoist(hint.split('`').next().unwrap());
    assert_eq!(owner(), "8:9:775");
}
