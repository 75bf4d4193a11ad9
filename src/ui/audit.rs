//! Renders audit records as a table or JSON, the oldest first.

use super::tables::{self, Table};
use super::text;
use hoist_deploy::state::audit::AuditRecord;

/// Renders `hoist audit`.
pub fn table(records: &[AuditRecord]) -> String {
    let mut table = Table::new([
        "RECORD",
        "WHEN",
        "WHO",
        "CERTIFICATE",
        "FROM",
        "PROJECT",
        "COMMAND",
        "RESULT",
    ])
    .dropping(&["CERTIFICATE", "FROM", "PROJECT"]);
    for record in records {
        let cells = [
            record.number.to_string(),
            record.at.clone(),
            record.identity.clone(),
            record.fingerprint.as_deref().unwrap_or("-").chars().take(12).collect(),
            format!("{}@{}", record.user, record.machine),
            record.project.clone(),
            record.command.clone(),
            record.result.clone(),
        ];
        table.row(cells.map(|cell| text::one_line(&cell)));
    }
    table.render()
}

/// Renders `hoist audit --format json`: an array of the records with their hashes.
pub fn json(records: &[AuditRecord]) -> String {
    tables::array(records.iter().map(|record| {
        let mut object = serde_json::json!(record);
        object["hash"] = record.hash().into();
        object
    }))
}
