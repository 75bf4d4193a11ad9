//! Changes a Swarm service temporarily so that one of its replicas leaves a host, and changes it
//! back.
//!
//! Swarm has no operation that moves one replica. But if a new constraint excludes a host, Swarm
//! replaces the replicas there by the rules of an update. It does not touch the replicas on other
//! hosts, and none at all when the constraint is removed.
//!
//! With a parallelism of 1 and a long delay, exactly one replica moves before the constraint is
//! removed. A label contains what must be restored, in case the command is interrupted.

use serde::{Deserialize, Serialize};

use hoist_engine::{labels, models};

/// Content of the label: the temporary constraint, and the original update settings.
#[derive(Debug, Serialize, Deserialize)]
struct SavedSettings {
    constraint: String,
    update: Option<models::ServiceSpecUpdateConfig>,
}

/// The id of the node that a replica must leave.
#[derive(Debug, Clone, Copy)]
pub struct ExcludedNode<'a>(pub &'a str);

/// Update delay in nanoseconds: 24 hours. The constraint is removed long before that.
const PAUSE: i64 = 24 * 3600 * 1_000_000_000;

/// Returns the specification that makes one replica leave the node. The new replica is up before
/// the old one stops.
pub fn off(spec: &models::ServiceSpec, node: ExcludedNode<'_>) -> models::ServiceSpec {
    let mut spec = without_exclusion(spec).unwrap_or_else(|| spec.clone());
    let kept = SavedSettings {
        constraint: format!("node.id != {}", node.0),
        update: spec.update_config.clone(),
    };
    let template = spec.task_template.get_or_insert_default();
    let placement = template.placement.get_or_insert_default();
    placement
        .constraints
        .get_or_insert_default()
        .push(kept.constraint.clone());
    spec.update_config = Some(models::ServiceSpecUpdateConfig {
        parallelism: Some(1),
        delay: Some(PAUSE),
        failure_action: Some(models::ServiceSpecUpdateConfigFailureActionEnum::PAUSE),
        order: Some(models::ServiceSpecUpdateConfigOrderEnum::START_FIRST),
        ..spec.update_config.clone().unwrap_or_default()
    });
    let label = serde_json::json!(kept).to_string();
    spec.labels
        .get_or_insert_default()
        .insert(labels::OFF_HOST.to_owned(), label);
    spec
}

/// Returns whether a service has such a temporary change.
pub fn excludes_node(spec: &models::ServiceSpec) -> bool {
    spec.labels
        .as_ref()
        .is_some_and(|own| own.contains_key(labels::OFF_HOST))
}

/// Returns the original specification. `None` if there is no temporary change.
pub fn without_exclusion(spec: &models::ServiceSpec) -> Option<models::ServiceSpec> {
    let mut spec = spec.clone();
    let label = spec.labels.as_mut()?.remove(labels::OFF_HOST)?;
    let kept: SavedSettings = serde_json::from_str(&label).ok()?;
    let placement = spec
        .task_template
        .as_mut()
        .and_then(|template| template.placement.as_mut());
    if let Some(constraints) = placement.and_then(|placement| placement.constraints.as_mut()) {
        constraints.retain(|constraint| *constraint != kept.constraint);
    }
    spec.update_config = kept.update;
    Some(spec)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn service_spec_is_restored_after_a_replica_has_left() {
        let spec = models::ServiceSpec {
            labels: Some([("a".to_owned(), "b".to_owned())].into()),
            update_config: Some(models::ServiceSpecUpdateConfig {
                parallelism: Some(3),
                ..Default::default()
            }),
            task_template: Some(models::TaskSpec {
                placement: Some(models::TaskSpecPlacement {
                    constraints: Some(vec!["node.role == worker".to_owned()]),
                    ..Default::default()
                }),
                ..Default::default()
            }),
            ..Default::default()
        };
        assert_eq!(without_exclusion(&spec), None);
        let one = off(&spec, ExcludedNode("n1"));
        let constraints = |spec: &models::ServiceSpec| {
            let template = spec.task_template.clone().unwrap_or_default();
            template.placement.unwrap_or_default().constraints.unwrap_or_default()
        };
        assert_eq!(constraints(&one), ["node.role == worker", "node.id != n1"]);
        assert!(excludes_node(&one));
        let other = off(&one, ExcludedNode("n2"));
        assert_eq!(constraints(&other), ["node.role == worker", "node.id != n2"]);
        assert_eq!(without_exclusion(&other), Some(spec));
    }
}
