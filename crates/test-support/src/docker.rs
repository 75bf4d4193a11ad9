//! Runs `docker` on the engine of this machine.

use std::process::Command;

use serde_json::Value;

use crate::command::{CommandResult, run};
use crate::environment::isolated;

/// The socket of the engine that all tests use. Local hosts are its containers, and the tests
/// connect to their addresses, so it must be the engine of this machine.
pub const ENGINE_SOCKET: &str = "/var/run/docker.sock";

/// Returns a `docker` command with a defined environment.
pub fn docker_command(words: &[&str]) -> Command {
    let mut command = isolated(Command::new("docker"));
    command.args(words);
    command
}

/// Runs `docker` and returns its stdout without the last line breaks, like `$(…)` in a shell. The
/// test fails if the command fails.
#[track_caller]
pub fn docker(words: &[&str]) -> String {
    printed(&try_docker(words))
}

/// Runs `docker` for tests that check the exit code.
#[track_caller]
pub fn try_docker(words: &[&str]) -> CommandResult {
    run_docker(&mut docker_command(words))
}

/// Runs a shell script as root in a container, such as a local host. Returns its stdout without the
/// last line breaks. The test fails if the script fails.
#[track_caller]
pub fn inside(container: &str, script: &str) -> String {
    printed(&try_inside(container, script))
}

/// Runs a shell script as root in a container, for tests that check the exit code.
#[track_caller]
pub fn try_inside(container: &str, script: &str) -> CommandResult {
    // With engine 29, the mask can be 0, and sshd then ignores the keys that a script writes.
    try_docker(&["exec", container, "sh", "-c", &format!("umask 022; {script}")])
}

/// Checks that each host in the output of `hoist hosts ls` has the engine that `HOSTS_DOCKER` names.
/// Without the variable, any engine is right.
#[track_caller]
pub fn assert_chosen_engine(hosts: &str) {
    let rows = Vec::from_iter(hosts.lines().skip(1));
    assert!(!rows.is_empty(), "{hosts}");
    if let Some(folder) = std::env::var_os("HOSTS_DOCKER").filter(|folder| !folder.is_empty()) {
        let script = concat!(env!("CARGO_MANIFEST_DIR"), "/../../setup/images/docker-version");
        let version = printed(&run(Command::new(script).arg(folder)));
        assert!(rows.iter().all(|row| row.contains(&version)), "{version}: {hosts}");
    }
}

/// Parses JSON. The test fails with the text if it is invalid.
#[track_caller]
pub fn json(text: &str) -> Value {
    serde_json::from_str(text).unwrap_or_else(|error| panic!("{error}: {text}"))
}

#[track_caller]
pub(crate) fn printed(result: &CommandResult) -> String {
    result.succeeds().stdout.trim_end_matches('\n').to_owned()
}

/// Runs a `docker` command. On a busy machine, the container runtime sometimes loses the process of
/// an `exec` before it starts. The command had no effect then, so it is repeated up to three times.
#[track_caller]
pub(crate) fn run_docker(command: &mut Command) -> CommandResult {
    let mut result = run(command);
    for _ in 0..3 {
        let lost = result.code == Some(126) && result.stderr.contains("waiting for init preliminary setup");
        if !lost {
            break;
        }
        result = run(command);
    }
    result
}

/// Inspects containers, given one id a line. Containers that no longer exist are omitted.
#[track_caller]
pub(crate) fn inspected(ids: &str, mut docker: Command) -> Vec<Value> {
    if ids.is_empty() {
        return Vec::new();
    }
    let result = run(docker.args(["container", "inspect"]).args(ids.lines()));
    assert!(
        result.stderr.lines().all(|line| line.contains("No such container")),
        "{result}"
    );
    json(&result.stdout).as_array().unwrap().clone()
}

/// Builds an image without a context and without the cache on the engine of this machine.
pub fn build_image(name: &str, dockerfile: &str) {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("Dockerfile"), dockerfile).unwrap();
    let folder = folder.path().to_str().unwrap();
    docker(&["build", "--no-cache", "--network=none", "--tag", name, folder]);
}
