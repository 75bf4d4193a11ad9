//! Tests the lock of a project on a single engine: two commands at the same time, killed holders
//! and removed locks.

use hoist_test_support::{Project, docker};

use super::project;

/// `slow` becomes healthy when the test creates `/go`. Until then, `up` waits.
const COMPOSE: &str = "
services:
  slow:
    image: busybox
    init: true
    command: [sleep, '1000']
    environment: {TURN: '${TURN:-1}'}
    healthcheck: {test: [CMD, test, -e, /go], interval: 1s, start_period: 10m}
";
const WAITS: &str = "health: starting";

fn make_healthy(project: &Project) {
    docker(&["exec", &format!("{}-slow-1", project.name), "touch", "/go"]);
}

fn locks(project: &Project) -> Vec<String> {
    let listed = std::fs::read_dir(project.state().join("hoist/locks")).unwrap();
    listed
        .map(|entry| entry.unwrap().file_name().into_string().unwrap())
        .collect()
}

#[test]
fn second_command_reports_lock_holder_or_waits() {
    let mut project = project("two");
    project.set("USER", "ann");
    project.compose(COMPOSE);
    let first = project.act_when(WAITS, &["up"], |id| {
        let words = [
            &*format!("project `{}` is locked by ann@", project.name),
            &*format!("(`hoist up`, process {id}, since 20"),
            "--wait-lock",
            "hoist unlock",
        ];
        project.run(&["up"]).fails(17, &words);
        project.run(&["scale", "slow=2"]).fails(17, &words);
        project.run(&["down"]).fails(17, &words);
        // Commands that only read need no lock.
        assert!(project.run(&["ps"]).succeeds().stdout.contains("slow-1"));
        project.run(&["plan"]).succeeds();
        project.run(&["up", "--dry-run"]).succeeds();

        // Ctrl-C ends the wait for the lock and changes nothing.
        let waiting = "is locked by ann@";
        let interrupted = project.signal_when(waiting, "-INT", &["up", "--wait-lock"]);
        interrupted.fails(130, &["unfinished: waiting for the lock"]);

        let second = project.act_when(waiting, &["up", "--wait-lock"], |_| make_healthy(&project));
        assert!(
            second.succeeds().stderr.contains("nothing to change"),
            "{}",
            second.stderr
        );
    });
    first.succeeds();
    assert_eq!(locks(&project), Vec::<String>::new());
}

#[test]
fn lock_of_killed_command_is_taken_over() {
    let project = project("killed");
    project.compose(COMPOSE);
    let killed = project.signal_when(WAITS, "-KILL", &["up"]);
    assert_eq!(killed.code, None);
    make_healthy(&project);
    let next = project.run(&["up"]);
    assert!(next.succeeds().stderr.contains("took over the lock"), "{}", next.stderr);
    assert_eq!(locks(&project), Vec::<String>::new());
}

#[test]
fn command_stops_if_its_lock_is_removed() {
    let mut project = project("unlock");
    project.set("USER", "ann");
    project.compose(COMPOSE);
    let stopped = project.act_when(WAITS, &["up"], |id| {
        let unlocked = project.run(&["unlock"]);
        let expected = format!("removed the lock of `{}`: it was held by ann@", project.name);
        assert!(unlocked.succeeds().stderr.contains(&expected), "{}", unlocked.stderr);
        assert!(
            unlocked.stderr.contains(&format!("process {id}")),
            "{}",
            unlocked.stderr
        );
    });
    let lost = format!(
        "the lock of project `{}` was removed; unfinished: service `slow`",
        project.name
    );
    stopped.fails(18, &[&lost]);
    let none = project.run(&["unlock"]);
    assert!(none.succeeds().stderr.contains("is not locked"), "{}", none.stderr);
    make_healthy(&project);
    project.run(&["up"]).succeeds();

    // An interrupted command removes its lock.
    project.set("TURN", "2");
    let interrupted = project.signal_when(WAITS, "-INT", &["up"]);
    interrupted.fails(130, &["unfinished: service `slow`"]);
    assert_eq!(locks(&project), Vec::<String>::new());
    project.run(&["down"]).succeeds();
}
