//! Runs Hoist and Docker's own programs in one project, on the engine of this machine.

use std::process::Command;
use std::sync::LazyLock;

use hoist_test_support::{Project, run};

pub const HOIST: &str = env!("CARGO_BIN_EXE_hoist");

/// Creates a project on the engine of this machine. Its resources are removed at the end of the
/// test.
pub fn project(test: &str, compose: &str) -> Project {
    let mut project = Project::new(HOIST, test).removed_at_end();
    project.set("HOIST_WAIT", "false");
    project.compose(compose);
    project
}

/// Returns a command of the real Docker Compose, with the folder and the variables of the project.
pub fn docker_compose(project: &Project, words: &[&str]) -> Command {
    static PROGRAM: LazyLock<String> = LazyLock::new(|| {
        let found = run(&mut Command::new(concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/setup/needs/docker-compose"
        )));
        found.succeeds().stdout.trim().to_owned()
    });
    other_program(project, &PROGRAM, words)
}

/// Returns a command with the folder and the variables of the project.
pub fn other_program(project: &Project, program: &str, words: &[&str]) -> Command {
    let hoist = project.command(&[]);
    let variables = hoist.get_envs().filter_map(|(name, value)| Some((name, value?)));
    let mut command = Command::new(program);
    command
        .env_clear()
        .envs(variables)
        .current_dir(project.folder())
        .args(words);
    command
}
