//! Runs the commands that Hoist shares with Docker Compose, on one engine and on three hosts.

mod attached;
mod backups;
mod buildkit;
mod builds;
mod cp;
mod docker_client;
mod doctor;
mod examples;
mod exec;
mod failed_host;
mod global_options;
pub mod json;
mod lifecycle;
mod logs;
mod monitor;
mod observing;
mod parity;
mod pool;
mod project_files;
mod run;
mod sequences;
pub mod terminal;
mod up;
mod volume_moves;
mod watch;

use std::process::Command;
use std::sync::LazyLock;

use hoist_test_support::{Project, run};

const HOIST: &str = env!("CARGO_BIN_EXE_hoist");

/// Creates a project on the engine of this machine. Its resources are removed at the end of the
/// test.
fn project(test: &str, compose: &str) -> Project {
    let mut project = Project::new(HOIST, test).removed_at_end();
    project.set("HOIST_WAIT", "false");
    project.compose(compose);
    project
}

/// Returns a command of the real Docker Compose, with the folder and the variables of the project.
fn docker_compose(project: &Project, words: &[&str]) -> Command {
    static PROGRAM: LazyLock<String> = LazyLock::new(|| {
        let found = run(&mut Command::new(concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/setup/docker-compose"
        )));
        found.succeeds().stdout.trim().to_owned()
    });
    other_program(project, &PROGRAM, words)
}

/// Returns a command with the folder and the variables of the project.
fn other_program(project: &Project, program: &str, words: &[&str]) -> Command {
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

/// The tests that need hosts. They share one pool, because booting it takes longer than most of them.
const ON_POOL: &[pool::Part] = &[
    // First, because it would rightly report what the kills of other parts leave.
    ("doctor", doctor::on_pool),
    // Early, because a backup has the volumes that other parts may leave.
    ("backups", backups::on_pool),
    ("up", up::on_pool),
    ("project_files", project_files::on_pool),
    ("watch", watch::on_pool),
    ("lifecycle", lifecycle::on_pool),
    ("logs", logs::on_pool),
    ("observing", observing::on_pool),
    ("exec", exec::on_pool),
    ("contexts", docker_client::contexts),
    ("volume_moves", volume_moves::on_pool),
    // Last, because its failure leaves a host unreachable.
    ("failed_host", failed_host::on_pool),
];

#[test]
fn commands_work_on_three_hosts() {
    pool::run(ON_POOL);
}
