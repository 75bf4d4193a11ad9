//! Tests failures on real hosts and engines. Each test checks the exit code, the message and the
//! remaining resources. After the correction, the same command must succeed.

mod image_labels;
mod interruption;
mod logs;
mod one_engine;
mod pool;
mod project_lock;
mod ssh_hosts;

use hoist_test_support::{Project, docker};

/// Creates a project, whose resources are removed from the engine at the end of the test.
fn project(test: &str) -> Project {
    // Without an engine, the test fails here with the reason.
    docker(&["version"]);
    Project::new(env!("CARGO_BIN_EXE_hoist"), test).removed_at_end()
}
