//! Tests the options of all commands, and the variables of Docker Compose.

use hoist_test_support::json;

const TWO: &str = "
services:
  one: &idle {image: busybox, init: true, network_mode: none, command: [sleep, '600']}
  two: *idle
";

#[test]
fn options_work_before_and_after_the_command() {
    let project = crate::shared::one_engine::project("after", TWO);
    project.write("a.yaml", "services: {web: {image: first}}");
    project.write("b.yaml", "services: {web: {image: '${IMAGE}-${COMPOSE_PROJECT_NAME}'}}");
    project.write("b.env", "IMAGE=second");
    for line in [
        "-f a.yaml -f b.yaml -p up --env-file b.env config --images",
        "-f a.yaml config -fb.yaml --images --env-file=b.env web -p up",
        "config --images --file a.yaml --file=b.yaml --project-name up --env-file b.env",
    ] {
        assert_eq!(project.hoist(&line.split(' ').collect::<Vec<_>>()), "second-up\n");
    }
    assert!(project.stderr_of(2, &["ps", "-f"]).contains("--file"));
    let arguments = ["run", "--rm", "one", "echo", "-f", "x", "-p", "y", "--dry-run"];
    assert_eq!(project.hoist(&arguments), "-f x -p y --dry-run\n");
}

#[test]
fn variables_of_compose_apply_also_from_the_env_file() {
    let project = crate::shared::one_engine::project("variables", TWO);
    let variables = "COMPOSE_PROGRESS=json\nCOMPOSE_STATUS_STDOUT=1\nCOMPOSE_PARALLEL_LIMIT=1";
    project.write(".env", variables);
    let printed = project.hoist(&["up", "-d", "--compatibility"]);
    let events = printed.lines().map(json).filter(|event| event["kind"] == "container");
    let starts = events.filter(|event| event["state"] == "creating" || event["state"] == "started");
    let names: Vec<_> = starts.map(|event| event["name"].clone()).collect();
    assert_eq!(
        names,
        ["one", "one", "two", "two"].map(|service| format!("{}_{service}_1", project.name))
    );
    project
        .run_with(&[("COMPOSE_ANSI", "often")], &["ps"])
        .fails(2, &["COMPOSE_ANSI", "often"]);
}

#[test]
fn dry_run_changes_nothing() {
    let project = crate::shared::one_engine::project("dry-run", TWO);
    project.hoist(&["up", "-d"]);
    project.compose(&TWO.replace("600", "601"));
    project.hoist(&["up", "-d"]);
    let state = || ["one", "two"].map(|service| project.local_containers(service));
    let before = state();
    for line in [
        "up --force-recreate",
        "create --force-recreate",
        "down",
        "stop",
        "restart",
        "kill",
        "pause",
        "rm -sf",
        "scale one=2",
        "rollback --to 1",
        "rollback",
        "up --rollback",
        "unlock",
        "run one true",
        "exec one kill 1",
    ] {
        let words: Vec<&str> = ["--dry-run"].into_iter().chain(line.split(' ')).collect();
        project.hoist(&words);
        assert_eq!(state(), before, "{line}");
    }
}
