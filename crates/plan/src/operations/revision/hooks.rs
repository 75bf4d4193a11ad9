//! Names the hooks whose work a rollback leaves as it is, such as a migration.

use std::collections::BTreeSet;

use hoist_compose::Service;

/// Returns the warning for these versions of services, or `None` if they have no hooks. Their commands may be secret.
/// `are_certain`: each version has started.
pub fn that_stay<'a>(versions: impl IntoIterator<Item = &'a Service>, are_certain: bool) -> Option<String> {
    let mut all = BTreeSet::new();
    for own in versions {
        for (key, count) in [("pre_start", own.pre_start.len()), ("post_start", own.post_start.len())] {
            all.extend((0..count).map(|index| format!("`{key}[{index}]` of `{}`", own.name)));
        }
    }
    let ran = if are_certain {
        "have run since"
    } else {
        "may have run in a failed change"
    };
    let all = Vec::from_iter(all).join(", ");
    (!all.is_empty()).then(|| format!("the rollback does not undo the hooks that {ran}: {all}"))
}
