//! Reads `deploy.update_config` and `rollback_config` for services that run as containers.
//!
//! Swarm applies these settings to its services itself. The defaults here are Swarm's (Compose
//! Deploy Specification: *update_config*). Without any update settings, a container is not
//! monitored once it is up, as in `docker compose`.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::operations::in_service::InService;
use hoist_compose::model::{Deploy, UpdateConfig};

/// Swarm's default monitoring period for a new replica.
const MONITOR: Duration = Duration::from_secs(5);

/// The pace of an update, and the reaction to failures.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct UpdatePace {
    /// Replicas that change at the same time. 0: all.
    pub parallelism: u64,
    /// Pause between two batches.
    pub delay: Duration,
    /// Monitoring period of a new replica. If it fails in that time, its update has failed.
    pub monitor: Duration,
    pub on_failure: OnFailure,
    /// Share of all replicas, from 0 to 1, that may fail before `on_failure` applies.
    pub max_failure_ratio: f64,
}

/// The reaction to failures: `failure_action` in the file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum OnFailure {
    /// Keep the remaining replicas as they are.
    Pause,
    /// Replace the remaining replicas anyway.
    Continue,
    /// Restore the previous replicas.
    RollBack,
}

impl UpdatePace {
    /// Returns the pace of an update. `asked`: settings of the operator, which override the file.
    pub fn of_update(deploy: &Deploy, asked: Option<&InService>) -> UpdatePace {
        let mut pace = UpdatePace::of(deploy.update.as_ref());
        if let Some(batch) = asked.and_then(|asked| asked.batch) {
            pace.parallelism = batch.get();
        }
        if let Some(interval) = asked.and_then(|asked| asked.interval) {
            pace.delay = interval;
        }
        pace
    }

    /// Returns the pace of a rollback. A failed rollback pauses: it is not rolled back itself.
    pub fn of_rollback(deploy: &Deploy) -> UpdatePace {
        let mut pace = UpdatePace::of(deploy.rollback.as_ref());
        if pace.on_failure == OnFailure::RollBack {
            pace.on_failure = OnFailure::Pause;
        }
        pace
    }

    fn of(config: Option<&UpdateConfig>) -> UpdatePace {
        let Some(config) = config else {
            return UpdatePace::default();
        };
        UpdatePace {
            parallelism: config.parallelism.unwrap_or(1),
            delay: config.delay.unwrap_or_default(),
            monitor: config.monitor.unwrap_or(MONITOR),
            on_failure: match config.failure_action.as_deref() {
                Some("continue") => OnFailure::Continue,
                Some("rollback") => OnFailure::RollBack,
                _ => OnFailure::Pause,
            },
            max_failure_ratio: config.max_failure_ratio.unwrap_or(0.0),
        }
    }

    /// Returns the batch size for a number of replicas.
    pub fn batch(&self, replicas: usize) -> usize {
        match usize::try_from(self.parallelism) {
            Ok(0) | Err(_) => replicas.max(1),
            Ok(batch) => batch,
        }
    }

    /// Returns whether more replicas have failed than allowed.
    pub fn exceeds_failure_limit(&self, failed: usize, replicas: usize) -> bool {
        failed as f64 > self.max_failure_ratio * replicas as f64
    }
}

/// One replica at a time. The first failure pauses the update.
impl Default for UpdatePace {
    fn default() -> Self {
        UpdatePace {
            parallelism: 1,
            delay: Duration::ZERO,
            monitor: Duration::ZERO,
            on_failure: OnFailure::Pause,
            max_failure_ratio: 0.0,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::num::NonZeroU64;

    use super::*;

    fn deploy(update: Option<UpdateConfig>) -> Deploy {
        Deploy {
            update,
            ..Deploy::default()
        }
    }

    #[test]
    fn empty_update_config_uses_swarm_defaults() {
        let empty = UpdatePace::of_update(&deploy(Some(UpdateConfig::default())), None);
        assert_eq!((empty.parallelism, empty.monitor), (1, MONITOR));
        assert_eq!(empty.on_failure, OnFailure::Pause);
        let absent = UpdatePace::of_update(&deploy(None), None);
        assert_eq!((absent.parallelism, absent.monitor), (1, Duration::ZERO));
    }

    #[test]
    fn command_options_override_update_config() {
        let config = UpdateConfig {
            parallelism: Some(4),
            delay: Some(Duration::from_secs(9)),
            ..UpdateConfig::default()
        };
        let options = InService {
            batch: NonZeroU64::new(2),
            interval: Some(Duration::from_secs(1)),
            force: false,
        };
        let pace = UpdatePace::of_update(&deploy(Some(config)), Some(&options));
        assert_eq!((pace.parallelism, pace.delay), (2, Duration::from_secs(1)));
    }

    #[test]
    fn failed_rollback_is_paused() {
        let deploy = Deploy {
            rollback: Some(UpdateConfig {
                failure_action: Some("rollback".to_owned()),
                ..UpdateConfig::default()
            }),
            ..Deploy::default()
        };
        assert_eq!(UpdatePace::of_rollback(&deploy).on_failure, OnFailure::Pause);
    }

    #[test]
    fn zero_parallelism_and_failure_ratio_refer_to_all_replicas() {
        let pace = UpdatePace {
            parallelism: 0,
            max_failure_ratio: 0.25,
            ..UpdatePace::default()
        };
        assert_eq!((pace.batch(7), pace.batch(0)), (7, 1));
        assert!(!pace.exceeds_failure_limit(1, 4) && pace.exceeds_failure_limit(2, 4));
        assert!(UpdatePace::default().exceeds_failure_limit(1, 4));
    }
}
