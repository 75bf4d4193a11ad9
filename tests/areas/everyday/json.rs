//! Validates the JSON of plans, progress and history.

use crate::shared::json::{listed, valid};

#[test]
fn plans_progress_and_history_match_their_schemas() {
    let mut project = crate::shared::one_engine::project(
        "schemas",
        "services:\n  web: {image: busybox, init: true, network_mode: none, command: 'sleep ${NAP:-600}'}\n",
    );
    listed(&project, "version", "version");
    listed(&project, "config-support", "config --support");
    listed(&project, "config-variables", "config --variables");
    for _ in 0..2 {
        listed(&project, "plan", "plan");
        valid("progress", &project.stderr_of(0, &["--progress", "json", "up", "-d"]));
        project.set("NAP", "700");
    }
    listed(&project, "plan", "plan");
    listed(&project, "history", "history");
    assert_eq!(project.hoist(&["history", "--format", "{{.revision}}"]), "2\n1\n");
}
