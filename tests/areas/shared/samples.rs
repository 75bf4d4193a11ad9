//! Records what a pool stores, for `tests/offline/stored_formats.rs`.

use std::path::Path;

use hoist_test_support::{Project, inside, json};
use serde_json::Value;

/// Writes a sample that does not exist yet: a line for each object, with its labels, or the content of receivers.
pub fn record(project: &Project, name: &str) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("tests/offline/stored_formats/{name}.jsonl"));
    if path.exists() {
        return;
    }
    let script = r#"for kind in service config secret; do
          docker $kind inspect --format "{\"$kind\": {{json .Spec.Labels}}}" $(docker $kind ls -q)
        done
        for id in $(pidof hoist-controller); do
          printf '{"content": {"receivers": %s}}\n' "$(cat /proc/$id/root/run/secrets/hoist-notify-*)"
        done"#;
    let lines = Vec::from_iter(inside(&project.hosts()[0].id, script).lines().map(json));
    std::fs::write(
        path,
        Vec::from_iter(lines.iter().map(Value::to_string)).join("\n") + "\n",
    )
    .unwrap();
}
