//! Tests `logs`: restarted and replaced containers, logs that cannot be read, and lost connections.

use std::path::Path;
use std::time::Duration;

use hoist_test_support::{CommandResult, ENGINE_SOCKET, Project, Running, SocketProxy, docker};

use super::project;

/// Writes ten lines per second to each stream, after a first line to stderr.
const WRITES: &str = "image: busybox, command: [sh, -c, \"trap 'echo $$WORD bye; exit 0' TERM; echo ready >&2; n=0; \
                      while :; do n=$$((n+1)); echo $$WORD $$n; echo $$WORD wrong $$n >&2; sleep 0.1; done\"]";

/// Returns the lines that one replica wrote to stdout, from an output with prefixes.
fn lines_of<'a>(output: &'a str, replica: &str) -> Vec<&'a str> {
    let lines = output.lines().filter_map(|line| line.split_once(" | "));
    lines
        .filter(|(name, _)| name.trim_end() == replica)
        .map(|(_, text)| text)
        .filter(|text| *text != "ready" && !text.contains("wrong"))
        .collect()
}

/// Follows the log from before `act` to its end.
fn follow_during(project: &Project, act: impl FnOnce()) -> CommandResult {
    let mut running = Running::reading_stdout(&mut project.command(&["logs", "--follow"]));
    assert!(running.read_until(|line| line.contains("ready")), "{}", running.wait());
    act();
    running.wait()
}

/// Returns the current stdout log of a container.
fn written(container: &str) -> String {
    docker(&["logs", container])
}

#[test]
fn follow_includes_restarted_and_new_containers() {
    let project = project("follow");
    let compose = |word: &str, replicas: u8| {
        project.compose(&format!(
            "services:\n  web: {{{WRITES}, environment: {{WORD: {word}}}, scale: {replicas}}}\n"
        ));
    };
    compose("first", 1);
    project.run(&["up"]).succeeds();
    let (one, two) = (format!("{}-web-1", project.name), format!("{}-web-2", project.name));
    let mut after = Vec::new();
    let result = follow_during(&project, || {
        for _ in 0..3 {
            std::thread::sleep(Duration::from_millis(400));
            docker(&["restart", "--time", "2", &one]);
        }
        compose("second", 2);
        project.run(&["up"]).succeeds();
        std::thread::sleep(Duration::from_secs(1));
        docker(&["stop", "--time", "2", &one, &two]);
        after = [&one, &two].map(|container| written(container)).into();
    });
    // `logs --follow` ends by itself when no container runs.
    result.succeeds();
    let seen = lines_of(&result.stdout, "web-1");
    let (first, second): (Vec<&str>, Vec<&str>) = seen.iter().partition(|line| line.starts_with("first"));
    assert_eq!(second, after[0].lines().collect::<Vec<_>>());
    assert_eq!(lines_of(&result.stdout, "web-2"), after[1].lines().collect::<Vec<_>>());
    // The log of the first container was removed with it. The container ran four times and counted
    // from 1 each time.
    let runs: Vec<&[&str]> = first.split(|line| *line == "first bye").collect();
    assert_eq!(runs.len(), 5, "{first:?}");
    assert!(runs[4].is_empty(), "{first:?}");
    for run in &runs[..4] {
        let whole: Vec<String> = (1..=run.len()).map(|number| format!("first {number}")).collect();
        assert_eq!(*run, whole);
    }
    for line in ["web-2  | ready\n", "web-2  | second wrong 1\n"] {
        assert!(result.stdout.contains(line), "{result}");
    }
}

#[test]
fn unreadable_log_causes_only_a_warning() {
    let project = project("unreadable");
    project.compose(
        "services:\n  quiet: {image: busybox, command: [echo, unheard], logging: {driver: none}, scale: 2}\n  \
         web: {image: busybox, command: [echo, hello]}\n",
    );
    project.run(&["up"]).succeeds();
    for arguments in [&["logs"][..], &["logs", "-f"], &["logs", "--tail", "0", "-f"]] {
        let result = project.run(arguments);
        result.fails(
            0,
            &["warning: the log of service `quiet` cannot be read: configured logging driver does not support reading"],
        );
        let hello = usize::from(!arguments.contains(&"0"));
        assert_eq!(result.stdout.matches("hello").count(), hello, "{}", result.stdout);
        // No container runs, so `--follow` ends at once.
        assert!(result.took < Duration::from_secs(5), "{:?}", result.took);
    }
}

#[test]
fn follow_continues_after_dropped_connection() {
    let mut project = project("dropped");
    project.compose(&format!(
        "services:\n  web: {{{WRITES}, environment: {{WORD: line}}}}\n"
    ));
    project.run(&["up"]).succeeds();
    let web = format!("{}-web-1", project.name);
    let proxy = SocketProxy::start(Path::new(ENGINE_SOCKET));
    project.set("DOCKER_HOST", &format!("unix://{}", proxy.socket().display()));
    let result = follow_during(&project, || {
        for _ in 0..4 {
            std::thread::sleep(Duration::from_millis(1500));
            assert!(proxy.close_all() > 0);
        }
        std::thread::sleep(Duration::from_millis(1500));
        docker(&["stop", "--time", "1", &web]);
    });
    result.succeeds();
    let written = written(&web);
    assert_eq!(lines_of(&result.stdout, "web-1"), written.lines().collect::<Vec<_>>());
}
