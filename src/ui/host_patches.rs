//! Renders `hoist hosts patch --check`.

use serde_json::json;

use crate::ui::tables::{Table, array};
use hoist_hosts::patch_status::PatchStatus;
use hoist_plan::engine_releases::assess;

/// Renders one row for each host.
pub fn table(hosts: &[(String, PatchStatus)]) -> String {
    let mut table = Table::new(["HOST", "OS UPDATES", "REBOOT", "ENGINE", "ENGINE UPDATE", "NOTES"]);
    for (host, status) in hosts {
        let problems = match assess(&status.engine) {
            Some(found) => found.problems(),
            None => Some("has an unknown version".to_owned()),
        };
        let restart = status.needs_restart.then(|| "needs a restart".to_owned());
        let notes = restart.into_iter().chain(problems).map(|note| format!("engine {note}"));
        table.row([
            host.clone(),
            status.updates.len().to_string(),
            if status.reboot_required { "required" } else { "-" }.to_owned(),
            status.engine.clone(),
            status.engine_update().unwrap_or("-").to_owned(),
            notes.collect::<Vec<_>>().join("; "),
        ]);
    }
    table.render()
}

/// Renders the same hosts as an array of objects.
pub fn json(hosts: &[(String, PatchStatus)]) -> String {
    array(hosts.iter().map(|(host, status)| {
        let found = assess(&status.engine);
        let bugs = found.iter().flat_map(|found| &found.bugs);
        let bugs = bugs.map(|bug| json!({"summary": bug.summary, "source": bug.source}));
        json!({
            "host": host,
            "os_updates": status.updates,
            "reboot_required": status.reboot_required,
            "engine_version": status.engine,
            "engine_update": status.engine_update(),
            "engine_needs_restart": status.needs_restart,
            "engine_out_of_support": found.as_ref().map(|found| found.out_of_support),
            "engine_bugs": bugs.collect::<Vec<_>>(),
        })
    }))
}
