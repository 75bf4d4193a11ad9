//! Reads what real pools have stored. The areas `earlier` and `unattended` record the samples that are missing.

use std::collections::{BTreeMap, BTreeSet};

use hoist_engine::audit::AuditRecord;
use hoist_engine::{acme, alerts, jobs, labels};
use hoist_plan::ingress::ClaimedRoute;
use hoist_plan::operations::revision::{FailedChange, Revision};
use serde_json::{Value, json};

fn assert_whole<T: serde::Serialize + serde::de::DeserializeOwned>(stored: &Value) {
    let read = json!(T::deserialize(stored).unwrap());
    assert!(hoist_engine::services::covers(&read, stored), "{stored}\n{read}");
}

/// Returns false for a label without a structure.
fn check(kind: &str, label: &str, value: &Value) -> bool {
    let text = value.as_str().unwrap_or_default();
    let stored = serde_json::from_str(text).unwrap_or_else(|_| value.clone());
    match (kind, label) {
        ("service", labels::INGRESS) => assert_whole::<Vec<ClaimedRoute>>(&labels::routes_in(text).unwrap()),
        ("service", labels::JOB) => assert_whole::<jobs::Definition>(&stored),
        ("config", labels::JOB_STATE) => assert_whole::<jobs::JobState>(&stored),
        ("config", labels::ALERTS) => assert_whole::<alerts::Alerts>(&stored),
        ("config", labels::ACME) => assert_whole::<acme::Attempts>(&stored),
        ("secret", labels::ACME) if stored.is_object() => assert_whole::<acme::Certificate>(&stored),
        ("content", "revision") => assert_whole::<Revision>(&stored),
        ("content", "failed change") => assert_whole::<FailedChange>(&stored),
        ("content", "audit record") => assert_whole::<AuditRecord>(&stored),
        ("content", "receivers") => assert_whole::<alerts::Receivers>(&stored),
        _ => return false,
    }
    true
}

#[test]
fn labels_of_real_pools_open_whole() {
    for (name, structures) in [
        ("ff9b9422", 1),
        ("5babbc29", 7),
        ("format-8", 7),
        ("70ba730c", 6),
        ("format-13", 4),
        ("format-13-history", 3),
    ] {
        let sample = std::fs::read_to_string(format!("tests/offline/stored_formats/{name}.jsonl")).unwrap();
        let parse = |line| serde_json::from_str::<BTreeMap<String, BTreeMap<String, Value>>>(line).unwrap();
        let mut seen = BTreeSet::new();
        for (kind, own) in sample.lines().flat_map(parse) {
            let checked = own.iter().filter(|(label, value)| check(&kind, label, value));
            seen.extend(checked.map(|(label, _)| format!("{kind} {label}")));
        }
        assert_eq!(seen.len(), structures, "{name}: {seen:?}");
    }
}
