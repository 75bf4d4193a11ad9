//! Plans an imported project for a pool.

use std::collections::BTreeMap;

use hoist::plan::{self, Intent, PlanError, Situation, UpOptions};
use hoist_compose::Loaded;
use hoist_engine::Observation;
use hoist_engine::observation::{Cluster, ObservedNode};

/// Returns the errors that no pool could avoid.
pub fn refusals(loaded: &Loaded) -> Vec<String> {
    let nodes = (1..=10).map(|number| ObservedNode {
        id: number.to_string(),
        name: format!("lab-{number}"),
        ready: true,
        active: true,
        engine_version: "29.9.0".to_owned(),
        ..ObservedNode::default()
    });
    let observed = Observation {
        cluster: Some(Cluster {
            id: "pool".to_owned(),
            nodes: nodes.collect(),
        }),
        ..Observation::default()
    };
    let none = BTreeMap::new();
    let situation = Situation {
        observed: &observed,
        builder: Some("builder"),
        configs: &none,
        secrets: &none,
    };
    let mut project = loaded.project.clone();
    // A pool that limits its clients may publish a database.
    (project.pool.firewall.enabled, project.pool.firewall.publish_to) = (Some(true), Some(Vec::new()));
    project
        .services
        .values_mut()
        .for_each(|service| service.deploy.constraints.clear());
    let errors = plan::up(&project, situation, &Intent::from(&UpOptions::default())).err();
    let errors = errors.iter().flatten().filter(|error| {
        !matches!(
            error,
            PlanError::ExternalMissing { .. } | PlanError::NoHost { .. } | PlanError::AffinityUnmet { .. }
        )
    });
    errors
        .map(ToString::to_string)
        .chain(loaded.refused.iter().map(|found| found.message.clone()))
        .collect()
}
