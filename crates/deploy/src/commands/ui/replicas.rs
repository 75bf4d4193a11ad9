//! Selects the replicas that matter now, and says how each one does.

use std::collections::{BTreeMap, BTreeSet};

use crate::commands::ps::ReplicaStatus;
use crate::commands::status::Details;
use hoist_engine::labels;
use hoist_engine::observation::Health;

/// A replica, without its former runs.
pub struct LiveReplica<'a> {
    pub row: &'a ReplicaStatus,
    pub condition: ReplicaCondition,
    /// Why it has failed. While it starts again, why its last run has.
    pub reason: Option<&'a str>,
    /// Whether an update has yet to replace it.
    pub is_outdated: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReplicaCondition {
    Ready,
    Starting,
    Stopping,
    Completed,
    Failed,
}

impl ReplicaCondition {
    pub fn as_str(self) -> &'static str {
        match self {
            ReplicaCondition::Ready => "ready",
            ReplicaCondition::Starting => "starting",
            ReplicaCondition::Stopping => "stopping",
            ReplicaCondition::Completed => "completed",
            ReplicaCondition::Failed => "failed",
        }
    }
}

impl Details {
    /// Returns the replicas, sorted by service and number.
    pub fn replicas(&self) -> Vec<LiveReplica<'_>> {
        let updating = self.observed.services.iter().filter(|found| {
            found
                .update_state
                .as_ref()
                .is_some_and(|state| !state.ends_with("completed"))
        });
        let updating = BTreeMap::from_iter(updating.map(|found| (&found.id, found)));
        let outdated = self
            .observed
            .tasks
            .iter()
            .filter(|task| updating.get(&task.service_id).is_some_and(|own| !task.is_of(own)));
        let outdated = BTreeSet::from_iter(outdated.filter_map(|task| task.container_id.as_ref()));
        let in_swarm = BTreeSet::from_iter(
            self.observed
                .services
                .iter()
                .filter_map(|found| found.labels.get(labels::SERVICE)),
        );
        let mut all = Vec::new();
        // The runs of one replica are adjacent, the newest first.
        for runs in self.rows.chunk_by(|one, other| one.name == other.name) {
            for (age, row) in runs.iter().enumerate().filter(|(_, row)| !row.container.is_one_off()) {
                let found = &row.container;
                let failure = runs[age..].iter().take(2).find_map(|run| run.message.as_deref());
                let is_starting =
                    matches!(found.state.as_str(), "created" | "running") && found.health != Some(Health::Unhealthy);
                let condition = match (row.is_current, found.is_running()) {
                    _ if row.is_ready() => ReplicaCondition::Ready,
                    _ if age == 0 && row.has_completed(&self.defined) => ReplicaCondition::Completed,
                    (false, true) => ReplicaCondition::Stopping,
                    (false, false) if age > 0 || (in_swarm.contains(&row.service) && row.message.is_none()) => continue,
                    _ if is_starting && failure.is_none() => ReplicaCondition::Starting,
                    _ => ReplicaCondition::Failed,
                };
                let reason = (condition == ReplicaCondition::Failed).then(|| failure.unwrap_or(&found.status));
                all.push(LiveReplica {
                    row,
                    condition,
                    reason,
                    is_outdated: outdated.contains(&found.id),
                });
            }
        }
        all.sort_by_key(|one| (&one.row.service, one.row.number));
        all
    }
}
