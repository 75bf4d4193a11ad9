//! Determines the state of an upgrade in place (`up --upgrade`), until the operator confirms it or
//! rolls it back.
//!
//! `deploy` carries out the transitions between the states.

use std::collections::BTreeMap;
use std::num::NonZeroU64;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use hoist_engine::observation::ObservedService;
use hoist_engine::{Observation, labels, models};

/// Options of `up --upgrade`.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct InService {
    /// Replicas that change at the same time. `None`: as in `deploy.update_config`.
    pub batch: Option<NonZeroU64>,
    /// Pause between two batches. `None`: as in `deploy.update_config`.
    pub interval: Option<Duration>,
    /// Replace the replicas even if nothing differs.
    pub force: bool,
}

impl InService {
    /// Overrides the pace of the file with the options of the operator.
    pub fn pace(&self, update: &mut models::ServiceSpecUpdateConfig) {
        if let Some(batch) = self.batch {
            update.parallelism = i64::try_from(batch.get()).ok();
        }
        if let Some(interval) = self.interval {
            update.delay = Some(crate::engine_types::nanoseconds(interval));
        }
    }
}

/// The state of a Swarm service before an upgrade in place, kept for a rollback.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct PreUpgradeState {
    /// The previous specification. Its image has a digest.
    #[serde(with = "crate::swarm::stored_spec")]
    pub spec: models::ServiceSpec,
    /// Update settings of the new specification as in the file, without the operator's pace for
    /// this upgrade.
    pub update_config: Option<models::ServiceSpecUpdateConfig>,
}

impl PreUpgradeState {
    /// Returns the previous specification for a rollback, with the pace of its `rollback_config`.
    pub fn at_rollback_pace(&self) -> models::ServiceSpec {
        let default = models::ServiceSpecRollbackConfig::default();
        let pace = self.spec.rollback_config.as_ref().unwrap_or(&default);
        models::ServiceSpec {
            update_config: Some(models::ServiceSpecUpdateConfig {
                parallelism: pace.parallelism.or(Some(1)),
                delay: pace.delay,
                // A failed rollback must not be rolled back itself.
                failure_action: pace.failure_action.map(|action| match action {
                    models::ServiceSpecRollbackConfigFailureActionEnum::CONTINUE => {
                        models::ServiceSpecUpdateConfigFailureActionEnum::CONTINUE
                    }
                    _ => models::ServiceSpecUpdateConfigFailureActionEnum::PAUSE,
                }),
                monitor: pace.monitor,
                max_failure_ratio: pace.max_failure_ratio,
                order: pace.order.and_then(|order| order.to_string().parse().ok()),
            }),
            ..self.spec.clone()
        }
    }
}

/// State of an unconfirmed upgrade in place.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UpgradeState {
    /// Replicas are being replaced.
    Upgrading,
    /// New replicas failed, and the cluster paused the upgrade.
    Paused,
    /// The operator cancelled the upgrade before it finished.
    Cancelled,
    /// All replicas are new. A rollback is still possible.
    Upgraded,
    /// The previous replicas are being restored.
    RollingBack,
    /// The previous replicas fail to start, and the cluster paused the rollback.
    RollbackPaused,
}

impl UpgradeState {
    /// Returns the text that `ps` shows.
    pub fn as_str(self) -> &'static str {
        match self {
            UpgradeState::Upgrading => "upgrading",
            UpgradeState::Paused => "upgrade paused",
            UpgradeState::Cancelled => "upgrade cancelled",
            UpgradeState::Upgraded => "upgraded, not confirmed",
            UpgradeState::RollingBack => "rolling back",
            UpgradeState::RollbackPaused => "rollback paused",
        }
    }

    /// Returns a message with the commands that are possible in this state.
    pub fn next_commands(self, service: &str) -> String {
        let rollback = format!("`hoist rollback {service}` to restore the previous version");
        match self {
            UpgradeState::Upgrading => format!("run `hoist cancel {service}` to stop the upgrade, or {rollback}"),
            UpgradeState::Paused | UpgradeState::Cancelled => {
                format!("run `hoist resume {service}` to continue the upgrade, or {rollback}")
            }
            UpgradeState::Upgraded => format!("run `hoist confirm {service}` to make the upgrade final, or {rollback}"),
            UpgradeState::RollingBack | UpgradeState::RollbackPaused => {
                format!("run `hoist rollback {service}` to continue the rollback")
            }
        }
    }
}

/// A decision about services that were upgraded with `up --upgrade`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Decision {
    /// Keep the new version and drop the previous one.
    Confirm,
    /// Restore the previous version.
    RollBack,
    /// Stop the upgrade at its current batch.
    Cancel,
    /// Continue a stopped upgrade.
    Resume,
}

impl Decision {
    /// Returns the name of the command.
    pub fn as_str(self) -> &'static str {
        match self {
            Decision::Confirm => "confirm",
            Decision::RollBack => "rollback",
            Decision::Cancel => "cancel",
            Decision::Resume => "resume",
        }
    }

    /// Returns whether the decision is possible in this state.
    pub fn fits(self, state: UpgradeState) -> bool {
        match self {
            Decision::Confirm => matches!(state, UpgradeState::Upgraded | UpgradeState::Upgrading),
            Decision::RollBack => true,
            Decision::Cancel => matches!(state, UpgradeState::Upgrading | UpgradeState::RollingBack),
            Decision::Resume => matches!(state, UpgradeState::Paused | UpgradeState::Cancelled),
        }
    }
}

/// Returns the state of a Swarm service. `None` if it has no unconfirmed upgrade.
pub fn state(service: &ObservedService) -> Option<UpgradeState> {
    let has = |label| service.labels.contains_key(label);
    if !has(labels::UPGRADED) {
        return None;
    }
    let update = service.update_state.as_deref().unwrap_or_default();
    Some(match (has(labels::ROLLING_BACK), update) {
        (true, "paused" | "rollback_paused") => UpgradeState::RollbackPaused,
        (true, _) => UpgradeState::RollingBack,
        (false, _) if has(labels::CANCELLED) => UpgradeState::Cancelled,
        (false, "paused" | "rollback_paused") => UpgradeState::Paused,
        (false, "updating") => UpgradeState::Upgrading,
        (false, _) => UpgradeState::Upgraded,
    })
}

/// Returns the services of a project with an unconfirmed upgrade, by name, with its state.
///
/// Hoist itself upgrades services that run as containers. Their intermediate states are never
/// observed.
pub fn states(observed: &Observation) -> BTreeMap<String, UpgradeState> {
    let services = observed.services.iter().filter_map(|service| {
        let name = service.labels.get(labels::SERVICE)?;
        Some((name.clone(), state(service)?))
    });
    let aside = observed.set_aside.iter().filter_map(|container| {
        let name = container.labels.get(labels::SERVICE)?;
        Some((name.clone(), UpgradeState::Upgraded))
    });
    aside.chain(services).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn service(labels: &[&str], update: Option<&str>) -> ObservedService {
        ObservedService {
            id: "s".to_owned(),
            name: "shop_web".to_owned(),
            labels: labels
                .iter()
                .map(|label| ((*label).to_owned(), "x".to_owned()))
                .collect(),
            version: 1,
            replicas: Some(1),
            update_state: update.map(str::to_owned),
            update_message: None,
            spec: models::ServiceSpec::default(),
        }
    }

    #[test]
    fn upgrade_state_follows_from_labels_and_update_status() {
        let upgraded = labels::UPGRADED;
        let of = |labels: &[&str], update| state(&service(labels, update));
        assert_eq!(of(&[], Some("updating")), None);
        assert_eq!(of(&[upgraded], Some("updating")), Some(UpgradeState::Upgrading));
        assert_eq!(of(&[upgraded], Some("paused")), Some(UpgradeState::Paused));
        assert_eq!(of(&[upgraded], Some("completed")), Some(UpgradeState::Upgraded));
        assert_eq!(of(&[upgraded], None), Some(UpgradeState::Upgraded));
        assert_eq!(
            of(&[upgraded, labels::CANCELLED], Some("updating")),
            Some(UpgradeState::Cancelled)
        );
        assert_eq!(
            of(&[upgraded, labels::ROLLING_BACK], Some("updating")),
            Some(UpgradeState::RollingBack)
        );
        assert_eq!(
            of(&[upgraded, labels::ROLLING_BACK], Some("paused")),
            Some(UpgradeState::RollbackPaused)
        );
    }

    #[test]
    fn rollback_uses_the_rollback_config() {
        use models::{
            ServiceSpecRollbackConfigFailureActionEnum as Action, ServiceSpecRollbackConfigOrderEnum as Order,
        };
        let rollback = models::ServiceSpecRollbackConfig {
            parallelism: Some(3),
            delay: Some(7),
            failure_action: Some(Action::PAUSE),
            order: Some(Order::START_FIRST),
            ..Default::default()
        };
        let spec = models::ServiceSpec {
            rollback_config: Some(rollback),
            ..Default::default()
        };
        let before = PreUpgradeState {
            spec,
            update_config: None,
        };
        let update = before.at_rollback_pace().update_config.unwrap();
        assert_eq!((update.parallelism, update.delay), (Some(3), Some(7)));
        let words = (
            update.failure_action.unwrap().to_string(),
            update.order.unwrap().to_string(),
        );
        assert_eq!(words, ("pause".to_owned(), "start-first".to_owned()));
    }
}
