//! Compares configs and secrets. Only their labels can change: new content becomes a new object.

use serde_json::json;

use super::attributes::{Attributes, FieldRule, entries};
use super::{Consequence, Difference};
use hoist_compose::model::FileObject;
use hoist_engine::observation::ObservedObject;

const RULES: &[FieldRule] = &[entries("Labels", "labels")];

/// Returns the differences between the labels of an existing config or secret and those in the
/// file.
pub(crate) fn differences(existing: &ObservedObject, wanted: &FileObject) -> Vec<Difference> {
    let mut labels = existing.labels.clone();
    labels.retain(|label, _| !super::is_own_label(label));
    let read = |object| Attributes::of(&object, RULES, Consequence::ChangedInPlace);
    let existing = read(json!({"Labels": labels}));
    existing.differences_to(&read(json!({"Labels": wanted.labels})), &|_| true)
}
