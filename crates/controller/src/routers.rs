//! Gives the routers the newest certificates, and removes old ones.
//!
//! Only the secrets in the routers' definition change. Swarm starts each new router before it stops
//! the old one.

use crate::{now, record};
use hoist_engine::acme::{Certificate, ROUTERS, Store, Wanted};
use hoist_engine::observation::ObservedService;
use hoist_engine::routers::{MOST_OLD, old_beyond};
use hoist_engine::services::ServiceChange;
use hoist_engine::{Engine, EngineError, labels};

/// The most seconds that a new certificate waits for a calm cluster: if clients have a valid one,
/// and if they do not.
const LONGEST_WAIT: i64 = 3600;
const URGENT_WAIT: i64 = 60;
/// Seconds before a replacement that Swarm has rolled back is tried again.
const AFTER_ROLLBACK: i64 = 300;
/// Certificates that are kept for a name and a CA. Swarm may roll back to the one before the newest.
const KEPT: usize = 2;

pub(crate) struct Routers<'a> {
    engine: &'a Engine,
    wanted: &'a [Wanted],
    replaced_at: i64,
}

impl<'a> Routers<'a> {
    pub(crate) fn new(engine: &'a Engine, wanted: &'a [Wanted]) -> Self {
        Routers {
            engine,
            wanted,
            replaced_at: 0,
        }
    }

    pub(crate) async fn serve_newest(&mut self, store: &Store) -> Result<(), EngineError> {
        let Some(routers) = self.engine.service(ROUTERS).await? else {
            return Ok(());
        };
        let mut all = Vec::new();
        for Wanted { issuer, names } in self.wanted {
            let both = |name: &String| {
                store
                    .mounted(name, &routers.spec)
                    .zip(store.best(name, Some(&issuer.directory)))
            };
            all.extend(
                names
                    .iter()
                    .filter_map(|name| Some((name, both(name).filter(|(old, new)| old != new)?))),
            );
        }
        let changes = Vec::from_iter(all.iter().map(|(_, change)| *change));
        if changes.is_empty() {
            return self.remove_old(store).await;
        }
        if self.waits(store, &routers, &changes).await? {
            return Ok(());
        }
        let change = |found: &ObservedService| {
            let mut spec = found.spec.clone();
            let changed = all
                .iter()
                .filter(|(name, (_, new))| new.mount_for(name, &mut spec))
                .count();
            // After someone else's change, the next round decides again.
            (changed > 0 && found.version == routers.version).then_some(spec)
        };
        if let ServiceChange::Changed(_) = self.engine.modify_service(&routers.id, change).await? {
            self.replaced_at = now();
            record(
                self.engine,
                "replace the routers for new certificates".to_owned(),
                "started",
            )
            .await;
        }
        Ok(())
    }

    /// Swarm stops old routers too early if a node changes during their replacement. So this waits
    /// for commands and elections, but never until a certificate expires.
    async fn waits(
        &self,
        store: &Store,
        routers: &ObservedService,
        changes: &[(&Certificate, &Certificate)],
    ) -> Result<bool, EngineError> {
        let state = routers.update_state.as_deref().unwrap_or_default();
        if state.starts_with("rollback") && now() - self.replaced_at < AFTER_ROLLBACK {
            return Ok(true);
        }
        let is_renewal =
            |old: &Certificate, new: &Certificate| old.directory == new.directory && old.expires > new.stored;
        let latest = |(old, new): &(&Certificate, &Certificate)| match is_renewal(old, new) {
            true => new.stored + LONGEST_WAIT.min((old.expires - new.stored) / 2),
            false => new.stored + URGENT_WAIT,
        };
        if changes.iter().any(|change| now() >= latest(change)) {
            return Ok(false);
        }
        // Another controller may have a part of the batch.
        let mut attempts = self
            .wanted
            .iter()
            .flat_map(|own| own.names.iter().map(|name| store.attempts_for(name, own)));
        if attempts.any(|own| own.order.is_some() && own.error.is_none()) {
            return Ok(true);
        }
        let (nodes, locks) = tokio::try_join!(self.engine.nodes(), self.engine.configs(&[labels::LOCK]))?;
        // `up` holds its lock while it waits for a first certificate.
        let can_wait = changes.iter().all(|(old, new)| is_renewal(old, new));
        // Only a command can end the old routers of other hosts.
        let is_full = !old_beyond(&self.engine.tasks_of(&[&routers.id]).await?, MOST_OLD - 1).is_empty();
        Ok(can_wait && (is_full || !locks.is_empty()) || state == "updating" || nodes.iter().any(|node| node.unknown))
    }

    async fn remove_old(&self, store: &Store) -> Result<(), EngineError> {
        for one in &store.certificates {
            let is_newer = |other: &&Certificate| {
                other.stored > one.stored && other.name == one.name && other.directory == one.directory
            };
            if store.certificates.iter().filter(is_newer).count() >= KEPT {
                match self.engine.remove_secret(&one.id).await {
                    Err(error) if error.is_in_use() || error.is_not_found() => {}
                    outcome => outcome?,
                }
            }
        }
        Ok(())
    }
}
