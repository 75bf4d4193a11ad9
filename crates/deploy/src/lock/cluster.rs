//! Implements the project lock in a cluster as a Swarm config with the project's name.
//!
//! Only one process can create the config. A change of its labels fails if someone else changed it
//! first, so only one process can take over an expired lease.
//!
//! The clocks of the managers tell the age of a lease at once, but they can jump. So a command takes
//! over a lease only after it has seen for itself that the renewals have ended.
//!
//! A leader that has just restarted answers reads while it still replays its log. It can then show a
//! former lock or none, so the holder does not take such an answer alone for the loss of its lock.

use std::time::Duration;

use futures_util::future::join_all;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::{Attempt, LockCheck, Unlocked};
use crate::holder::Holder;
use hoist_engine::error::{Logged, unless_missing};
use hoist_engine::objects::{VersionedConfig, object_name};
use hoist_engine::{Engine, EngineError, Engines, labels};

/// Others may take over a lock that was not renewed for this time.
const LEASE: Duration = Duration::from_secs(60);
/// Interval between renewals.
const RENEWAL: Duration = Duration::from_secs(10);
/// How long to wait for a renewal of a lease that has expired by the clocks of the managers.
pub(super) const RENEWAL_LIMIT: Duration = RENEWAL.saturating_mul(2);
/// Time limit for releasing the lock at the end of a command.
const LAST_CALL: Duration = Duration::from_secs(5);
/// How long to wait for the clock of each manager.
const CONFIRM_LIMIT: Duration = Duration::from_secs(2);
const CONTENT: &[u8] = b"See the labels.\n";

/// The lock of a project whose pool has a cluster.
pub(super) struct ClusterLock {
    name: String,
    project: String,
    holder: Holder,
    /// The manager changes if the command adds or removes hosts.
    engines: Mutex<Engines>,
    renewed: Mutex<Instant>,
    observed: Mutex<Option<ObservedLease>>,
    /// The newest state of the lock that this command has read.
    newest: Mutex<Option<VersionedConfig>>,
}

/// The lease of another command, as this one has last read it.
struct ObservedLease {
    config: VersionedConfig,
    unchanged_since: Instant,
    /// Whether this command has seen the change itself, and so knows the age of the lease.
    is_age_known: bool,
}

impl ClusterLock {
    pub(super) fn new(project: &str, holder: Holder, engines: &Engines) -> ClusterLock {
        ClusterLock {
            name: name(project),
            project: project.to_owned(),
            holder,
            engines: Mutex::new(engines.clone()),
            renewed: Mutex::new(Instant::now()),
            observed: Mutex::default(),
            newest: Mutex::default(),
        }
    }

    /// Uses these engines from now on.
    pub(super) fn use_engines(&self, engines: &Engines) {
        *self.engines.lock() = engines.clone();
    }

    pub(super) async fn try_to_take(&self) -> Result<Attempt, EngineError> {
        let Some(manager) = self.engines().manager else {
            return Ok(Attempt::Taken { from: None });
        };
        let labels = self.labels();
        let mut from = None;
        loop {
            let created = manager.create_config(&self.name, &labels, CONTENT).await;
            let error = match created {
                Ok(_) => return Ok(Attempt::Taken { from }),
                Err(error) if error.is_conflict() => error,
                Err(error) => return Err(error),
            };
            let Some(found) = manager.versioned_config(&self.name).await? else {
                // The holder has just released it.
                continue;
            };
            if found.labels.get(labels::LOCK) != Some(&self.project) {
                // Someone else uses a config with this name.
                return Err(error);
            }
            self.remember(&found);
            let holder = Holder::of_labels(&found.labels);
            if holder == self.holder {
                return Ok(Attempt::Taken { from: None });
            }
            let (unchanged_for, is_age_known) = self.observe(&found);
            if !holder.is_gone() && unchanged_for <= LEASE {
                if is_age_known || !self.has_expired(&manager, &found).await? {
                    return Ok(Attempt::HeldBy(holder));
                }
                if unchanged_for <= RENEWAL_LIMIT {
                    return Ok(Attempt::Overdue(holder));
                }
            }
            match manager.relabel_config(&found, &labels).await {
                // Create a new config, which has its own id. The old holder may still send a
                // removal with the old id.
                Ok(()) => {
                    remove_found(&manager, &found).await?;
                    from = Some(holder);
                }
                // The holder is still alive, or another process was faster.
                Err(error) if error.is_out_of_sequence() || error.is_not_found() => {}
                Err(error) => return Err(error),
            }
        }
    }

    /// Returns for how long this command has seen the lease unchanged, and whether that is its age.
    fn observe(&self, found: &VersionedConfig) -> (Duration, bool) {
        let mut observed = self.observed.lock();
        let has_changed = observed.take_if(|lease| lease.config != *found).is_some();
        let lease = observed.get_or_insert_with(|| ObservedLease {
            config: found.clone(),
            unchanged_since: Instant::now(),
            is_age_known: has_changed,
        });
        (lease.unchanged_since.elapsed(), lease.is_age_known)
    }

    /// Returns whether the lease has expired by the clock of each manager that answers. The time of
    /// the last renewal is that of the leader, and the clock of `manager` may be ahead of it.
    async fn has_expired(&self, manager: &Engine, found: &VersionedConfig) -> Result<bool, EngineError> {
        if !has_run_out(&found.updated_at, &time(manager).await?) {
            return Ok(false);
        }
        let engines = self.engines();
        let mut asked = Vec::new();
        for engine in engines.hosts.values() {
            asked.push(tokio::time::timeout(CONFIRM_LIMIT, engine.info()));
        }
        let answers = join_all(asked).await.into_iter().filter_map(|answer| answer.ok()?.ok());
        let mut managers =
            answers.filter(|info| info.swarm.as_ref().and_then(|swarm| swarm.control_available) == Some(true));
        Ok(managers.all(|info| has_run_out(&found.updated_at, &info.system_time.unwrap_or_default())))
    }

    /// Checks whether this process still holds the lock, and renews the lease if necessary.
    pub(super) async fn keep(&self) -> LockCheck {
        let Some(manager) = self.engines().manager else {
            return LockCheck::Ours;
        };
        let manager = manager.with_timeout(LEASE / 2);
        let found = match manager.versioned_config(&self.name).await {
            Ok(Some(found)) => found,
            Ok(None) => return self.confirm_removal(&manager).await,
            Err(_) => {
                self.find_another_manager().await;
                return LockCheck::Ours;
            }
        };
        if self.is_outdated(&found) {
            return LockCheck::Ours;
        }
        self.remember(&found);
        let holder = Holder::of_labels(&found.labels);
        if holder != self.holder {
            return LockCheck::Lost(Some(holder));
        }
        let due = self.renewed.lock().elapsed() >= RENEWAL;
        // The next check detects or repeats a failed renewal.
        if due && manager.relabel_config(&found, &self.labels()).await.is_ok() {
            *self.renewed.lock() = Instant::now();
        }
        LockCheck::Ours
    }

    /// Returns whether a lock is the one that preceded that of this command, or is older than one
    /// that this command has read.
    fn is_outdated(&self, found: &VersionedConfig) -> bool {
        let newest = self.newest.lock();
        newest.as_ref().is_some_and(|newest| {
            let is_predecessor = found.id == newest.id && Holder::of_labels(&newest.labels) != self.holder;
            found.is_older_than(newest) || is_predecessor
        })
    }

    fn remember(&self, found: &VersionedConfig) {
        *self.newest.lock() = Some(found.clone());
    }

    /// Checks that a missing lock was removed. Unlike a read, its creation succeeds only on a leader
    /// that knows the whole log. If that fails, the next check decides.
    async fn confirm_removal(&self, manager: &Engine) -> LockCheck {
        let Ok(id) = manager.create_config(&self.name, &self.labels(), CONTENT).await else {
            return LockCheck::Ours;
        };
        // The end of the command tries again, and reports a failure.
        manager.with_timeout(LAST_CALL).remove_config(&id).await.logged();
        LockCheck::Lost(None)
    }

    /// Removes the lock if this process still holds it.
    pub(super) async fn release_if_held(&self) -> Result<(), EngineError> {
        let Some(manager) = self.engines().manager else {
            return Ok(());
        };
        let manager = manager.with_timeout(LAST_CALL);
        match manager.versioned_config(&self.name).await? {
            Some(found) if Holder::of_labels(&found.labels) == self.holder => remove_found(&manager, &found).await,
            _ => Ok(()),
        }
    }

    async fn find_another_manager(&self) {
        let engines = self.engines();
        if let Some(manager) = engines.find_manager().await {
            self.use_engines(&Engines {
                manager: Some(manager),
                ..engines
            });
        }
    }

    fn engines(&self) -> Engines {
        self.engines.lock().clone()
    }

    fn labels(&self) -> std::collections::BTreeMap<String, String> {
        let mut labels = self.holder.labels();
        labels.insert(labels::LOCK.to_owned(), self.project.clone());
        labels
    }
}

/// Returns the holder of a project's lock, and whether it still renews it.
pub(super) async fn peek(manager: &Engine, project: &str) -> Result<Option<(Holder, bool)>, EngineError> {
    let Some(found) = manager
        .versioned_configs(&[&format!("{}={project}", labels::LOCK)])
        .await?
        .pop()
    else {
        return Ok(None);
    };
    let holder = Holder::of_labels(&found.labels);
    let runs = !holder.is_gone() && !has_run_out(&found.updated_at, &time(manager).await?);
    Ok(Some((holder, runs)))
}

/// Removes forged objects and a project's lock, even if another command holds it.
pub(super) async fn remove(manager: &Engine, project: &str) -> Result<Unlocked, EngineError> {
    let mut forged = manager.remove_forged(project).await?;
    let mut holder = None;
    // Search by name, because a forged config with the lock's name may have any labels.
    for (name, id) in manager.config_ids(&[&name(project)]).await? {
        match manager.versioned_config(&id).await? {
            Some(found) => holder = Some(Holder::of_labels(&found.labels)),
            None => forged.push(format!("config `{name}`")),
        }
        unless_missing(manager.remove_config(&id).await)?;
    }
    Ok(Unlocked { holder, forged })
}

async fn remove_found(manager: &Engine, found: &VersionedConfig) -> Result<(), EngineError> {
    unless_missing(manager.remove_config(&found.id).await)
}

fn name(project: &str) -> String {
    object_name(&format!("hoist-lock-{project}"))
}

/// Returns the time at the manager (RFC 3339).
async fn time(manager: &Engine) -> Result<String, EngineError> {
    Ok(manager.info().await?.system_time.unwrap_or_default())
}

/// Returns whether a lease with this last renewal has expired at `now`. Unreadable times do not
/// count as expired.
fn has_run_out(renewed: &str, now: &str) -> bool {
    let read = |text: &str| text.parse::<jiff::Timestamp>().ok();
    match (read(renewed), read(now)) {
        (Some(renewed), Some(now)) => {
            now.duration_since(renewed) > LEASE.try_into().unwrap_or(jiff::SignedDuration::MAX)
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lock_lease_expires_by_cluster_time() {
        let renewed = "2026-05-04T10:11:12.123456789Z";
        assert!(!has_run_out(renewed, "2026-05-04T10:12:12.1Z"));
        assert!(has_run_out(renewed, "2026-05-04T10:12:12.2Z"));
        assert!(has_run_out(renewed, "2026-05-04T12:12:13.000000001+02:00"));
        // The clocks of managers may differ slightly.
        assert!(!has_run_out(renewed, "2026-05-04T10:11:11Z"));
        assert!(!has_run_out("", "2026-05-04T10:12:13Z"));
    }
}
