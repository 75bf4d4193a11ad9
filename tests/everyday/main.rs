//! Runs the commands that Hoist shares with Docker Compose, on one engine and on three hosts.

mod pool;

use hoist_test_support::Project;

const HOIST: &str = env!("CARGO_BIN_EXE_hoist");

/// Creates a project on the engine of this machine. Its resources are removed at the end of the
/// test.
fn project(test: &str, compose: &str) -> Project {
    let mut project = Project::new(HOIST, test).removed_at_end();
    project.set("HOIST_WAIT", "false");
    project.compose(compose);
    project
}

/// The tests that need hosts. They share one pool, because booting it takes longer than most of them.
const ON_POOL: &[pool::Part] = &[];

#[test]
fn commands_work_on_three_hosts() {
    pool::run(ON_POOL);
}
