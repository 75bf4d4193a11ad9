//! Creates projects whose resources are removed at the end of the test.

use hoist_test_support::{Project, docker};

/// Creates a project without files. Its resources are removed at the end of the test.
pub fn empty_project(test: &str) -> Project {
    Project::new(env!("CARGO_BIN_EXE_hoist"), test)
        .named_by_option()
        .removed_at_end()
}

/// Creates a project with this Compose file. Its resources are removed at the end of the test.
pub fn project(test: &str, compose: &str) -> Project {
    let project = empty_project(test);
    project.compose(compose);
    project
}

/// Puts the static program into the project's folder, so that a build needs no base image.
pub fn write_busybox(project: &Project) {
    let container = docker(&["create", "busybox", "true"]);
    let program = project.path("busybox").display().to_string();
    docker(&["cp", &format!("{}:/bin/busybox", container.trim()), &program]);
    docker(&["rm", container.trim()]);
}
