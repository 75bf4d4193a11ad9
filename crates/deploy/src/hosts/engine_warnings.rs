//! Warns about engines of a cluster that are out of support or have known bugs.

use crate::operator::Operator;
use hoist_engine::observation::ObservedNode;
use hoist_plan::engine_releases::{self, RECOMMENDED};

/// Emits one warning for each such version. Calls no engine.
pub fn warn(operator: &Operator, nodes: &[ObservedNode]) {
    for message in engine_releases::warnings(nodes.iter().map(|node| node.engine_version.as_str())) {
        let hint = format!(
            "update to {RECOMMENDED} or later with `hoist hosts patch --engine {RECOMMENDED}`; \
             docs/reference/engines.md lists the bugs"
        );
        operator.events.warn_with(message, hint);
    }
}
