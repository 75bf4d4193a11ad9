//! Stores the requested reboots of a pool in one node label.
//!
//! One label holds all hosts, so that one change begins the record and one ends it. With a label for
//! each host, a kill between two changes would skip or repeat reboots.

use crate::commands::patch_hosts::host_patches::Reboots;
use hoist_engine::nodes::NodeChange;
use hoist_engine::observation::ObservedNode;
use hoist_engine::{Engine, EngineError};

const LABEL: &str = "dev.hoist.reboots";

/// The requested reboots, and the node that stores them.
pub(super) struct RebootRecord {
    pub reboots: Reboots,
    node: Option<String>,
}

impl RebootRecord {
    /// Reads the record. `now`: seconds since 1970.
    pub(super) fn read(nodes: &[ObservedNode], now: i64) -> RebootRecord {
        let holder = nodes.iter().find(|node| node.labels.contains_key(LABEL));
        RebootRecord {
            reboots: holder.map_or_else(Reboots::default, |node| Reboots::parse(&node.labels[LABEL], now)),
            node: holder.or(nodes.first()).map(|node| node.id.clone()),
        }
    }

    /// Stores the record, or removes it if it is empty.
    pub(super) async fn write(&self, manager: &Engine) -> Result<(), EngineError> {
        let Some(node) = &self.node else { return Ok(()) };
        let mut change = NodeChange::default();
        match self.reboots.text() {
            Some(text) => change.set_labels = [(LABEL.to_owned(), text)].into(),
            None => change.remove_labels = vec![LABEL.to_owned()],
        }
        manager.change_node(node, &change).await.map(drop)
    }
}
