//! Answers questions about an observed task.

use serde_json::Value;

use super::services::is_empty;
use crate::models;
use crate::state::observation::{ObservedService, ObservedTask, TaskState};

impl ObservedService {
    /// Returns the number of a replica, from 1; `None` for a global service. Swarm numbers the
    /// replicas of jobs from 0, and omits the 0.
    pub fn number_of(&self, task: &ObservedTask) -> Option<u64> {
        let mode = self.spec.mode.as_ref();
        match mode.is_some_and(|mode| mode.replicated_job.is_some()) {
            true => Some(task.slot.unwrap_or(0) + 1),
            false => task.slot,
        }
    }
}

impl ObservedTask {
    /// Returns whether it runs or may still start. A task that is shut down before its node has
    /// received it can keep its state forever (SwarmKit: `taskWillNeverRun`).
    pub fn may_run(&self) -> bool {
        let is_abandoned = self.state < TaskState::Assigned && self.desired_state >= TaskState::Shutdown;
        self.state <= TaskState::Running && !is_abandoned
    }

    /// Returns whether the cluster has told it to stop, and it has not ended yet.
    #[doc(hidden)]
    pub fn is_stopping(&self) -> bool {
        self.may_run() && self.desired_state >= TaskState::Shutdown
    }

    /// Returns whether it joins the network with this id.
    #[doc(hidden)]
    pub fn joins(&self, network: &str) -> bool {
        let mut all = self.spec.iter().flat_map(|own| own.networks.iter().flatten());
        all.any(|own| own.target.as_deref() == Some(network))
    }

    /// Returns whether the task was created from the service's current definition. If not, the
    /// cluster has yet to replace it. Compares the definitions instead of versions or times,
    /// because a change of labels alone replaces no task.
    pub fn is_of(&self, service: &ObservedService) -> bool {
        let (Some(own), Some(now)) = (self.spec.as_deref(), service.spec.task_template.as_ref()) else {
            return true;
        };
        let plain = |spec: &models::TaskSpec| models::TaskSpec {
            // Set only in services, not in tasks.
            runtime: None,
            // A new placement does not move tasks whose host is still allowed.
            placement: None,
            ..spec.clone()
        };
        let (own, now) = (plain(own), plain(now));
        own == now || same(&serde_json::json!(own), &serde_json::json!(now))
    }

    /// Returns whether the task is running or starting, but the cluster has yet to replace it.
    pub fn is_left_over(&self, service: &ObservedService) -> bool {
        self.state <= TaskState::Running && self.desired_state <= TaskState::Running && !self.is_of(service)
    }
}

/// Returns whether two values are equal. Empty and missing values count as equal.
fn same(one: &Value, other: &Value) -> bool {
    match (one, other) {
        (Value::Object(one), Value::Object(other)) => {
            let keys = one.keys().chain(other.keys());
            let of = |map: &serde_json::Map<String, Value>, key: &str| map.get(key).cloned().unwrap_or(Value::Null);
            keys.into_iter().all(|key| same(&of(one, key), &of(other, key)))
        }
        (Value::Array(one), Value::Array(other)) if one.len() == other.len() => {
            one.iter().zip(other).all(|(one, other)| same(one, other))
        }
        _ => one == other || (is_empty(one) && is_empty(other)),
    }
}
