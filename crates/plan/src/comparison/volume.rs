//! Compares volumes. An engine cannot change a volume, and a new one would have no data.

use std::collections::HashMap;

use serde_json::json;

use super::attributes::{Attributes, FieldRule, entries, value};
use super::{Consequence, Difference};
use hoist_engine::observation::ObservedVolume;

const RULES: &[FieldRule] = &[
    value("Driver", "driver").or(&["\"local\"", "\"\""]),
    entries("Options", "driver_opts"),
    entries("Labels", "labels"),
];

/// Returns the differences between an existing volume and the definition in the file.
pub(crate) fn differences(existing: &ObservedVolume, wanted: &hoist_compose::model::Volume) -> Vec<Difference> {
    let is_added = |label: &str| super::is_own_label(label) || label == "com.docker.volume.anonymous";
    let labels: HashMap<&String, &String> = existing.labels.iter().filter(|(label, _)| !is_added(label)).collect();
    let existing = json!({"Driver": existing.driver, "Options": existing.options, "Labels": labels});
    let labels: HashMap<&String, &String> = wanted.labels.iter().filter(|(label, _)| !is_added(label)).collect();
    let wanted = json!({"Driver": wanted.driver, "Options": wanted.driver_opts, "Labels": labels});
    let read = |volume| Attributes::of(volume, RULES, Consequence::NeedsConsent);
    read(&existing).differences_to(&read(&wanted), &|_| true)
}
