//! Sends control characters to the operator's terminal through logs, hooks, files and the engine.

use hoist_test_support::CommandResult;

use crate::security::project;

/// In YAML: sets the clipboard, hides text, clears the screen with C1, and reverses the direction.
const HOSTILE: &str = r"<\e]52;c;eA==\a\e[8m\x9b2J\u202e\x7f\b\r>";

#[track_caller]
fn assert_harmless(text: &str) {
    for sequence in ["\x1b]", "\x07", "\x1b[8m", "\u{9b}", "\u{202e}", "\x7f", "\x08", "\r"] {
        assert!(!text.contains(sequence), "{sequence:?} in {text:?}");
    }
}

#[track_caller]
fn assert_visible(result: &CommandResult) {
    assert_harmless(&result.output());
    assert!(result.output().contains("]52;c;eA=="), "{result}");
}

#[test]
fn logs_and_hooks_cannot_control_the_terminal() {
    let project = project("terminal");
    project.compose(&format!(
        r#"
services:
  web:
    image: busybox
    network_mode: none
    stop_grace_period: 0s
    environment: {{TEXT: "{HOSTILE}"}}
    command: [sh, -c, 'echo "$$TEXT"; echo "$$TEXT" >&2; sleep 600']
    pre_stop: [{{command: [sh, -c, 'echo "$$TEXT"; exit 1']}}]
"#
    ));
    project
        .run_with(&[("USER", "ann\x1b]52;c;eA==\x07\nforged")], &["up"])
        .succeeds();
    for ansi in ["always", "never"] {
        assert_visible(&project.run(&["--ansi", ansi, "logs"]));
        let history = project.run(&["--ansi", ansi, "history"]);
        assert_visible(&history);
        assert!(!history.stdout.contains("\nforged"), "{history}");
    }
    assert!(project.hoist(&["logs", "--raw"]).contains("<\x1b]52;c;eA==\x07"));
    assert_visible(&project.run(&["--ansi", "always", "down"]));
}

#[test]
fn keys_and_engine_messages_cannot_control_the_terminal() {
    let project = project("messages");
    for attribute in [format!(r#"runtime: "{HOSTILE}""#), format!(r#""{HOSTILE}": 1"#)] {
        project.compose(&format!(
            "services: {{web: {{image: busybox, network_mode: none, {attribute}}}}}"
        ));
        for options in [["--progress", "plain"], ["--progress", "json"], ["--log-file", "log"]] {
            assert_visible(&project.run(&[&options[..], &["--ansi", "always", "-vv", "up"]].concat()));
        }
    }
    let log = std::fs::read_to_string(project.path("log")).unwrap();
    assert!(log.contains("]52;c;eA=="), "{log}");
    assert_harmless(&log);
}
