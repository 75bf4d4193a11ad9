//! Tests the commands on jobs, on one engine and on a pool.

use hoist_test_support::{Project, inside, json};

use crate::shared::alerts::Lab;
use crate::shared::expect::{assert_has, until};

const JOBS: &str = "
services:
  web: {image: busybox, command: httpd -f -h /data, init: true, volumes: ['data:/data']}
jobs:
  note:
    build: {dockerfile_inline: \"FROM busybox\\nHEALTHCHECK --interval=1s --retries=1 CMD false\"}
    command: [sh, -ec, 'test -s /run/secrets/password; echo one >>/data/notes; sleep 2; wget -qO- web/notes']
    volumes: ['data:/data']
    secrets: [password]
    triggers: {schedule: [{cron: '0 3 29 2 *', timezone: Asia/Tokyo}]}
  broken: {image: busybox, command: [sh, -c, 'echo \"<!channel>\" >&2; exit 3'], triggers: {schedule: ['0 3 29 2 *']}}
  slow: {image: busybox, command: sleep 600, init: true, triggers: {schedule: ['0 3 29 2 *'], x-timeout: 15s}}
  needs-0: {image: busybox, command: 'true', volumes: ['/srv/0:/srv:ro'], triggers: {schedule: ['0 3 29 2 *']}}
  needs-1: {image: busybox, command: 'true', volumes: ['/srv/1:/srv:ro'], triggers: {schedule: '0 3 29 2 *'}}
  manual: {image: busybox, command: echo by hand, triggers: {manual: true}}
  unasked: {image: busybox, command: 'true', triggers: {manual: false, schedule: ['0 3 29 2 *']}}
  write: {image: busybox, command: [sh, -c, 'echo two >>/data/notes'], volumes: ['data:/data'], triggers: {manual: true}}
  sum:
    image: busybox
    command: cat /data/notes
    volumes: ['data:/data']
    depends_on: {note: {condition: service_completed_successfully}, write: {condition: service_started}}
    triggers: {manual: true}
  too-late: {image: busybox, command: echo too late, depends_on: [broken], triggers: {manual: true}}
volumes: {data: {}}";

#[test]
fn jobs_run_by_hand_on_one_engine() {
    let project = Project::new(env!("CARGO_BIN_EXE_hoist"), "jobs-engine").removed_at_end();
    project.cleanup.image(&format!("{}-note", project.name));
    project.compose(&format!("secrets: {{password: {{file: compose.yaml}}}}{JOBS}"));
    assert_has(
        &project.stderr_of(0, &["up", "-d"]),
        &["job `note` does not run by itself"],
    );
    assert_eq!(project.ps(&["--all"]).len(), 1);
    assert_eq!(project.hoist(&["run", "note"]), "one\n");
    project.run(&["run", "broken"]).exits(3);
    assert_has(&project.hoist(&["logs", "broken"]), &["<!channel>"]);
    project.hoist(&["run", "-d", "slow"]);
    project.run(&["run", "slow"]).fails(1, &["running already"]);
    project.run(&["scale", "note=1"]).fails(12, &["hoist run note"]);
    let jobs = project.hoist_json(&["jobs", "ls", "--format", "json"]);
    assert_eq!(
        [&jobs[0]["result"], &jobs[4]["result"], &jobs[5]["state"]],
        ["failed", "succeeded", "running"]
    );
    for command in ["stop", "start", "restart"] {
        project.hoist(&[command]);
    }
    project.hoist(&["scale", "web=2"]);
    assert_has(&project.hoist(&["status"]), &["is healthy", "the file equals"]);
    assert_eq!(project.hoist(&["run", "--rm", "note"]), "one\none\n");
    assert_eq!(project.hoist(&["run", "--rm", "sum"]), "one\none\none\ntwo\n");
    project
        .run(&["run", "too-late"])
        .fails(1, &["job `broken` has failed: exited with code 3"]);
    project
        .run(&["run", "unasked"])
        .fails(1, &["runs only on its schedule"]);
    project.hoist(&["down", "--volumes"]);
    assert!(project.ps(&["--all"]).is_empty());
    project.compose(&format!("jobs: {{pinned: {{image: 'tools@sha256:{:064}'}}}}", 0));
    assert_has(&project.hoist(&["config", "--lock-image-digests"]), &["jobs:\n"]);
    project.hoist(&["config", "--resolve-image-digests"]);
}

#[test]
fn controller_runs_jobs_where_their_data_is() {
    let lab = Lab::new("jobs", 2, 231);
    lab.write(JOBS);
    assert_has(&lab.hoist("plan"), &["(job at 0 3 29 2 * Asia/Tokyo)", "(job)"]);
    lab.hoist("up");
    lab.hoist("plan --exit-code");
    assert_eq!(lab.hoist("notify test").matches("has taken").count(), 3);
    lab.hooks.set_down(true);
    lab.run("notify test").fails(1, &["webhook 1"]);
    lab.hooks.set_down(false);
    lab.hoist("notify test");

    assert_eq!(lab.run("run note").succeeds().stdout, "one\n");
    assert_has(&lab.job("note").to_string(), &["succeeded", "-02-28T18:00:00Z"]);
    assert_has(&lab.hoist("logs note"), &["| one"]);
    assert_has(&lab.hoist("run --rm manual"), &["by hand"]);
    assert_has(&lab.hoist("status"), &["is healthy", "the file equals"]);
    assert_eq!(lab.project.ps(&[]).len(), 1);
    lab.hoist("doctor");
    let hosts = lab.project.hosts();
    let other = hosts.iter().find(|host| host.running("web").is_empty()).unwrap();
    lab.hoist(&format!("volumes move data {}", other.name));
    assert_eq!(lab.run("run note").succeeds().stdout, "one\none\n");
    // The controller runs `note`, and then `write` runs in a container of the command.
    assert_eq!(lab.run("run --rm sum").succeeds().stdout, "one\none\none\ntwo\n");
    lab.run("run unasked").fails(1, &["runs only on its schedule"]);

    // One of these runs starts on the host that rejects it.
    for (number, host) in hosts.iter().enumerate() {
        inside(&host.id, &format!("rmdir /srv/{number}"));
        lab.hoist(&format!("run needs-{number}"));
    }
    lab.run("run broken").exits(3);
    assert_has(
        &lab.hooks.expect("job-failed", "problem"),
        &["exited with code 3", r#""log":["<!channel>"]"#],
    );
    lab.run("run too-late")
        .fails(1, &["job `broken` has failed: exited with code 3"]);
    lab.run("run slow").fails(1, &["time limit of 15 s"]);
    assert_has(&lab.hooks.bodies("slack").concat(), &["| &lt;!channel&gt;"]);
    let schema = json(include_str!("../../../docs/reference/schemas/status.json"));
    jsonschema::validate(&schema, &json(&lab.run("status --format json").exits(56).stdout)).unwrap();

    lab.write(&JOBS.replace("exit 3", "true").replace("15s", "1h"));
    assert_has(&lab.hoist("up"), &["timeout"]);
    lab.hoist("run broken");
    lab.hooks.expect("job-failed", "resolved");
    lab.hoist("run -d slow");
    lab.run("run slow true").fails(1, &["hoist stop slow"]);
    lab.hoist("stop slow");
    assert_eq!(lab.job("slow")["state"], "stopped");
    lab.hoist("run slow true");
    lab.hoist("start slow");
    assert_has(&lab.job("slow").to_string(), &["stopped by `hoist stop`", "scheduled"]);
    lab.hoist("rollback --to 1");
    lab.run("run broken").exits(3);
    lab.assert_no_secret(&hosts);

    lab.hoist("run -d slow");
    let busy = || hosts.iter().find(|host| !host.running("slow").is_empty());
    until("the run", 30, || busy().is_some());
    let drained = &busy().unwrap().name;
    assert_has(
        &lab.run(&format!("hosts drain {drained}")).stderr,
        &["job `slow` cannot leave"],
    );
    lab.hoist(&format!("hosts activate {drained}"));
    lab.hoist("run -d slow");
    lab.hoist("down --volumes");
    let manager = hosts
        .iter()
        .find(|host| !crate::shared::expect::controller_on(host).is_empty())
        .unwrap();
    until("only alerts", 30, || {
        manager.docker(&["service", "ls", "--format", "{{.Name}}"]) == "hoist-controller"
    });
    assert_eq!(other.docker(&["volume", "ls", "--quiet"]), "");
    lab.hoist("down --hosts");
}
