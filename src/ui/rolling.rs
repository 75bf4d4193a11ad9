//! Renders the steps of a rolling upgrade as a table or JSON.

use super::tables::{Table, array};
use hoist_plan::operations::rolling::{Scales, UpgradeRequest};

/// Returns one line for each step with the number of replicas of both services.
pub fn steps(upgrade: &UpgradeRequest, steps: &[Scales]) -> String {
    let mut table = Table::new([upgrade.old.as_str(), upgrade.new.as_str()]);
    for step in steps {
        table.row([step.old.to_string(), step.new.to_string()]);
    }
    table.render()
}

/// Returns an array with one object for each step.
pub fn steps_json(steps: &[Scales]) -> String {
    array(
        steps
            .iter()
            .map(|step| serde_json::json!({"old_replicas": step.old, "new_replicas": step.new})),
    )
}
