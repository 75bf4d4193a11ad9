//! Compares the triggers of a job and the settings of backups, which are in a label of the service.

use super::attributes::{Attributes, FieldRule, entries, ignored, set, value};
use super::{Consequence, Difference};

const RULES: &[FieldRule] = &[
    value("schedule", "schedule"),
    value("timezone", "timezone"),
    value("timeout", "timeout"),
    value("catch_up", "catch-up"),
    value("concurrency", "concurrency"),
    value("controller_image", "controller_image"),
    // The environment has it too.
    ignored("backup.repository"),
    entries("backup.keep", "keep"),
    entries("backup.sources", "volumes"),
    set("backup.remote", "remote"),
    set("backup.skipped", "skipped"),
    ignored("backup.may_be_empty"),
    value("backup.dumps", "dumps"),
    value("backup.pause", "pause"),
];

pub(crate) fn differences(running: Option<&String>, planned: Option<&String>) -> Vec<Difference> {
    let read = |label: Option<&String>| {
        let definition = label
            .and_then(|label| serde_json::from_str(label).ok())
            .unwrap_or_default();
        Attributes::of(&definition, RULES, Consequence::ChangedInPlace)
    };
    read(running).differences_to(&read(planned), &|_| true)
}
