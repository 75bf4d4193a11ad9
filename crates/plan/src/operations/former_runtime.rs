//! Removes the remaining replicas of a service on its previous runtime (Swarm service or
//! containers) after the runtime changed.

use std::collections::BTreeMap;

use super::orphans;
use crate::Action;
use crate::containers::container_changes;
use crate::data;
use crate::plan_builder::{PlanBuilder, StepId};
use crate::swarm::runtime::Runtime;
use hoist_compose::model::Service;
use hoist_engine::labels;

/// Removals that are not in the plan yet.
pub(crate) struct PendingRemovals {
    actions: Vec<Action>,
    reason: &'static str,
}

/// Finds the replicas of a service on its previous runtime. Plans the removal first if the service
/// needs a port or volume that the old replicas use.
pub(crate) fn find(builder: &mut PlanBuilder<'_>, service: &Service, runtime: &Runtime) -> PendingRemovals {
    let observed = builder.observed();
    let own = |labels: &BTreeMap<String, String>| {
        labels.get(labels::SERVICE) == Some(&service.name) && !labels::is_one_off(labels)
    };
    let mut former = match runtime {
        Runtime::Container { .. } => PendingRemovals {
            actions: (observed.services.iter())
                .filter(|found| own(&found.labels))
                .map(orphans::service_removal)
                .collect(),
            reason: "now runs as containers",
        },
        Runtime::Service => PendingRemovals {
            actions: (observed.containers.iter().chain(&observed.set_aside))
                .filter(|found| own(&found.labels))
                .map(|found| container_changes::removal(found, service.stop_grace_period))
                .collect(),
            reason: "now runs as a Swarm service",
        },
    };
    let publishes = service.ports.iter().any(|port| port.published.is_some());
    if publishes || !data::exclusive(builder.project(), service).is_empty() {
        let steps = former.remove(builder, service, &[]);
        builder.before_service(&service.name, &steps);
    }
    former
}

impl PendingRemovals {
    /// Plans the remaining removals, after the steps that start the service.
    pub(crate) fn remove_last(mut self, builder: &mut PlanBuilder<'_>, service: &Service) {
        let after = builder.steps_of(&service.name).unwrap_or_default().to_vec();
        self.remove(builder, service, &after);
    }

    fn remove(&mut self, builder: &mut PlanBuilder<'_>, service: &Service, after: &[StepId]) -> Vec<StepId> {
        builder.push_removals(&service.name, self.actions.drain(..), after, self.reason)
    }
}
