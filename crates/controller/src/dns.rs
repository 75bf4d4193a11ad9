//! Keeps the records of `x-pool.dns`, and answers DNS-01. See docs/internals/decisions/dns.md.

pub(crate) mod challenges;
mod cloudflare;
mod messages;
pub mod records;
mod rfc2136;

use std::collections::BTreeMap;

use futures_util::future::{BoxFuture, join_all};

use crate::{CALL_LIMIT, INTERVAL, now};
use hoist_engine::acme::Wanted;
use hoist_engine::alerts::Receivers;
use hoist_engine::dns::{self, Access, Record, Situation};
use hoist_engine::error::cause_chain;
use hoist_engine::{Engine, EngineError};

/// The seconds until a failure is tried again, and until all names are checked for changes by hand.
const RETRY: i64 = 20;
const RECHECK: i64 = 600;

/// An error is a sentence for the user, and has no secret.
pub type Answer<'a, T> = BoxFuture<'a, Result<T, String>>;

/// The way to one zone.
pub trait Provider: Sync {
    /// Returns the records of exactly this name, and none that a wildcard stands in for.
    fn read<'a>(&'a self, name: &'a str) -> Answer<'a, Vec<Record>>;

    /// Returns all records of the zone, if the provider would rather be asked once than for each name.
    fn list(&self) -> Answer<'_, Option<Vec<Record>>> {
        Box::pin(async { Ok(None) })
    }

    /// Adds records and then removes others: in one step, or else in their order.
    fn change<'a>(&'a self, add: &'a [Record], remove: &'a [Record]) -> Answer<'a, ()>;

    /// Returns the server that knows the zone even if it is private.
    fn server(&self) -> Option<&str> {
        None
    }
}

/// Returns the provider of a zone, without a call. `None` if only commands can change it.
///
/// # Errors
///
/// What is wrong with the secret.
pub fn provider(access: &Access) -> Result<Option<Box<dyn Provider>>, String> {
    Ok(match (access.provider.as_str(), &access.server, &access.secret) {
        ("rfc2136", Some(server), Some(key)) => Some(Box::new(rfc2136::Primary::new(&access.zone, server, key)?)),
        ("cloudflare", _, Some(token)) => Some(Box::new(cloudflare::Cloudflare::new(
            cloudflare::API,
            &access.zone,
            token,
        )?)),
        _ => None,
    })
}

/// The zones of all projects, by name.
pub(crate) struct Zones(BTreeMap<String, Option<Box<dyn Provider>>>);

impl Zones {
    pub(crate) fn new(receivers: &[Receivers]) -> Result<Zones, String> {
        let all = receivers.iter().flat_map(|own| &own.zones);
        all.map(|own| Ok((own.zone.clone(), provider(own)?)))
            .collect::<Result<_, _>>()
            .map(Zones)
    }

    /// Returns whether the controller can change none.
    pub(crate) fn is_empty(&self) -> bool {
        self.0.values().all(Option::is_none)
    }

    /// Returns the zone of a name, if the controller can change it.
    fn of(&self, name: &str) -> Option<(&str, &dyn Provider)> {
        let all = self.0.iter().filter(|(zone, _)| dns::is_within(name, zone));
        let (zone, provider) = all.max_by_key(|(zone, _)| zone.len())?;
        Some((zone, provider.as_deref()?))
    }
}

/// What keeps rounds from calling providers without need.
#[derive(Default)]
struct Rounds {
    last: Situation,
    tried: i64,
    checked: i64,
    /// When the removal of a challenge has last failed.
    refused: i64,
    /// The names without a route, each with the time at which its records go.
    unused: BTreeMap<String, i64>,
}

/// Never ends.
pub(crate) async fn run(engine: &Engine, zones: &Zones, wanted: &[Wanted]) {
    let (engine, mut rounds) = (&engine.with_timeout(CALL_LIMIT), Rounds::default());
    loop {
        if let Err(error) = rounds.next(engine, zones, wanted).await {
            tracing::warn!("{}", cause_chain(&error));
        }
        tokio::time::sleep(INTERVAL).await;
    }
}

impl Rounds {
    /// A command may remove a service and create it again, and resolvers remember a missing name for long. So
    /// records outlast their route until a command asks, or for [`RECHECK`].
    fn keep_unused(&mut self, found: &mut Situation, now: i64) {
        let is_asked = found.stored.asked > found.stored.answered;
        let end = |name| {
            if is_asked {
                0
            } else {
                self.unused.get(name).copied().unwrap_or(now + RECHECK)
            }
        };
        let names = found.stored.names.keys().filter(|name| !found.wanted.contains(*name));
        self.unused = names.map(|name| (name.clone(), end(name))).collect();
        found.wanted.extend(
            self.unused
                .iter()
                .filter(|(_, end)| now < **end)
                .map(|(name, _)| name.clone()),
        );
    }

    async fn next(&mut self, engine: &Engine, zones: &Zones, wanted: &[Wanted]) -> Result<(), EngineError> {
        let mut found = engine.dns_situation(now()).await?;
        self.keep_unused(&mut found, now());
        let asked = found.stored.asked;
        let checks_all = asked > found.stored.answered || (now() - self.checked).abs() >= RECHECK;
        let has_changed = (&found.wanted, &found.targets) != (&self.last.wanted, &self.last.targets);
        if checks_all || has_changed || (now() - self.tried).abs() >= RETRY {
            let own = zones
                .0
                .iter()
                .filter_map(|(zone, provider)| Some((zone, provider.as_deref()?)));
            let outcomes =
                join_all(own.map(|(zone, provider)| records::settle(engine, &found, zone, Ok(provider), checks_all)))
                    .await;
            outcomes.into_iter().collect::<Result<(), _>>()?;
            self.tried = now();
        }
        if (checks_all || (now() - self.refused).abs() >= RETRY)
            && !challenges::remove_ended(engine, zones, &found.stored, wanted).await?
        {
            self.refused = now();
        }
        if checks_all {
            engine.change_dns(|own| own.answered = own.answered.max(asked)).await?;
            self.checked = now();
        }
        self.last = found;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_outlasts_its_route_until_a_command_asks_or_time_passes() {
        let mut rounds = Rounds::default();
        for (now, has_route, asked, stays) in [
            (1, false, 0, true),
            (601, false, 0, false),
            (602, true, 0, true),
            (603, false, 0, true),
            (604, false, 1, false),
            (605, false, 0, false),
        ] {
            let mut found = Situation::default();
            found.stored.asked = asked;
            found.stored.names.entry("shop.test".into()).or_default();
            found.wanted.extend(has_route.then(|| "shop.test".into()));
            rounds.keep_unused(&mut found, now);
            assert_eq!(found.wanted.contains("shop.test"), stays, "{now}");
        }
    }
}
