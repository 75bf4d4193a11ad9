//! Formats the attributes that differ between the file and the engines.

use serde_json::Value;

use hoist_plan::comparison::Values;
use hoist_plan::{Consequence, Difference, Reason};

/// Returns the differences that the text of the reason does not contain.
pub(super) fn listed(reason: &Reason) -> &[Difference] {
    match reason.differences.as_slice() {
        [only] if only.to_string() == reason.text => &[],
        all => all,
    }
}

/// Describes the effect on the replicas of a service that differs from the file.
pub(super) fn consequence(reason: &Reason) -> Option<&'static str> {
    let all = reason.differences.iter().map(|difference| difference.consequence);
    Some(match all.max()? {
        Consequence::ChangedInPlace => "changed in place",
        Consequence::ReplicasReplaced => "replaced",
        Consequence::Recreated | Consequence::NeedsConsent => "recreated",
    })
}

/// Returns a difference as a JSON object: `path`, `consequence`, and the old and new value unless
/// they may be secret.
pub(in crate::ui) fn json(difference: &Difference) -> Value {
    let mut object = serde_json::json!({"path": difference.path, "consequence": difference.consequence});
    match &difference.values {
        Values::Changed { old, new } => {
            object["old"] = serde_json::json!(old);
            object["new"] = serde_json::json!(new);
        }
        Values::Added => object["change"] = "added".into(),
        Values::Removed => object["change"] = "removed".into(),
        // The values may be secret.
        Values::Hidden => {}
    }
    object
}
