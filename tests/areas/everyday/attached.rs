//! Tests the attached `up`.

use hoist_test_support::Running;

use crate::everyday::lifecycle::{IDLE, state};

const SHELL: &str = "image: busybox, network_mode: none, entrypoint: [sh, -c]";

#[test]
fn each_run_is_shown_once_with_its_exit_code() {
    let compose = format!(
        "services:
  a: {{{SHELL}, command: ['echo out; echo err >&2; exit 3'], restart: 'on-failure:1'}}
  b: {{{SHELL}, command: [echo hidden], attach: false}}"
    );
    let project = crate::shared::one_engine::project("runs", &compose);
    for _ in 0..2 {
        let result = project.run(&["up"]);
        let runs = "a-1  | out\na-1 exited with code 3\n".repeat(2);
        assert_eq!(result.succeeds().stdout, format!("Attaching to a-1\n{runs}"));
        assert_eq!(result.stderr.matches("a-1  | err").count(), 2, "{result}");
    }
    project
        .run(&["up", "a", "--attach", "b"])
        .fails(1, &["does not start it"]);
}

#[test]
fn an_exit_stops_the_other_services() {
    let compose = format!(
        "services:
  db: {{{IDLE}, pre_stop: [{{command: echo bye}}]}}
  seed: {{{SHELL}, command: ['true'], depends_on: [db]}}
  test: {{{SHELL}, command: [exit 7], depends_on: {{seed: {{condition: service_completed_successfully}}}}}}"
    );
    let project = crate::shared::one_engine::project("abort", &compose);
    let result = project.run(&["up", "--abort-on-container-failure"]);
    assert!(result.exits(7).stdout.contains("db-1 ->  | bye"), "{result}");
    assert_eq!(state(&project, "db"), "exited 143");
    project.run(&["up", "--exit-code-from", "db"]).exits(143);
}

#[test]
fn first_signal_stops_and_second_kills() {
    let script = r#"trap "echo ignored >&2" TERM; echo trapped >&2; while :; do sleep 0.1; done"#;
    let compose = format!(
        "services:
  db: {{{IDLE}}}
  web: {{{SHELL}, command: ['{script}'], stop_grace_period: 10m, depends_on: [db]}}"
    );
    let project = crate::shared::one_engine::project("interrupt", &compose);
    let mut up = Running::start(&mut project.command(&["up", "web"]));
    assert!(up.read_until(|line| line.ends_with("| trapped")));
    up.signal("-INT");
    assert!(up.read_until(|line| line.ends_with("| ignored")));
    up.signal("-INT");
    assert!(up.wait().exits(130).stdout.contains("web-1 exited with code 137"));
    assert_eq!(
        [state(&project, "web"), state(&project, "db")],
        ["exited 137", "running"]
    );
}
