//! Publishes the values of DNS-01, and removes each when its order has ended.

use std::time::Duration;

use futures_util::future::join_all;
use hickory_proto::rr::RecordType;
use tokio::time::Instant;

use super::{Provider, Zones, messages};
use hoist_engine::acme::Wanted;
use hoist_engine::dns::{Dns, Record};
use hoist_engine::error::cause_chain;
use hoist_engine::{Engine, EngineError};

const MOST_ALIASES: usize = 8;
/// How long one attempt waits for the name servers. Other names wait for it.
const LIMIT: Duration = Duration::from_secs(30);

/// Where the CA searches for the value of a name.
#[derive(Clone)]
pub(crate) struct Place<'a> {
    pub name: String,
    zone: &'a str,
    provider: &'a dyn Provider,
}

impl<'a> Place<'a> {
    /// Follows the aliases of `_acme-challenge`. `None` if they end in no zone of the controller.
    pub(crate) async fn of(host: &str, zones: &'a Zones) -> Result<Option<Place<'a>>, String> {
        let mut name = format!("_acme-challenge.{}", host.trim_start_matches("*."));
        for _ in 0..MOST_ALIASES {
            let own = zones.of(&name);
            let found = match own {
                Some((_, provider)) => provider.read(&name).await?,
                None if zones.is_empty() => Vec::new(),
                None => messages::ask(None, &name, RecordType::CNAME).await?,
            };
            match found.into_iter().find(|one| one.kind == "CNAME") {
                Some(alias) => name = alias.value,
                None => return Ok(own.map(|(zone, provider)| Place { name, zone, provider })),
            }
        }
        Err(format!("the CNAME records of {name} form a loop"))
    }

    /// Adds a value to any others, and waits until the name servers of the zone have it.
    pub(crate) async fn publish(&self, engine: &Engine, order: &str, value: &str) -> Result<(), String> {
        let record = Record::new(&self.name, "TXT", value);
        let entering = engine.change_dns(|own| drop(own.challenges.insert(order.to_owned(), record.clone())));
        entering.await.map_err(|error| cause_chain(&error))?;
        self.provider.change(std::slice::from_ref(&record), &[]).await?;
        let started = Instant::now();
        let servers = messages::ask(self.provider.server(), self.zone, RecordType::NS).await;
        let servers = servers.unwrap_or_else(|error| {
            tracing::warn!(
                "the name servers of {} are unknown, so they get {LIMIT:?}: {error}",
                self.zone
            );
            Vec::new()
        });
        let servers = Vec::from_iter(servers.iter().map(|own| format!("{}:53", own.value)));
        loop {
            let answers = join_all(
                servers
                    .iter()
                    .map(|own| messages::ask(Some(own), &self.name, RecordType::TXT)),
            )
            .await;
            let behind = answers
                .iter()
                .position(|own| own.as_ref().is_ok_and(|all| !all.contains(&record)));
            // The CA may reach servers that the pool does not. They get the whole time.
            let (is_late, all_answer) = (
                started.elapsed() > LIMIT,
                !answers.is_empty() && answers.iter().all(Result::is_ok),
            );
            match behind {
                None if is_late || all_answer => return Ok(()),
                Some(index) if is_late => {
                    return Err(format!(
                        "name server {} lacks the value of {} so far",
                        servers[index], self.name
                    ));
                }
                _ => tokio::time::sleep(crate::INTERVAL).await,
            }
        }
    }
}

/// Removes the values that no open order needs. Returns false if a provider has failed.
pub(super) async fn remove_ended(
    engine: &Engine,
    zones: &Zones,
    stored: &Dns,
    wanted: &[Wanted],
) -> Result<bool, EngineError> {
    if stored.challenges.is_empty() {
        return Ok(true);
    }
    // An order is stored before its value, and is read after it.
    let (store, mut is_done) = (&engine.acme_store().await?, true);
    let open = wanted.iter().flat_map(|own| {
        own.names
            .iter()
            .filter_map(move |name| store.attempts_for(name, own).order)
    });
    let open = Vec::from_iter(open.filter(|_| !stored.ends));
    for (order, record) in stored.challenges.iter().filter(|(order, _)| !open.contains(order)) {
        let Some((_, provider)) = zones.of(&record.name) else {
            continue;
        };
        // A CA may give a later order the same challenge.
        let is_shared = open.iter().any(|other| stored.challenges.get(other) == Some(record));
        if !is_shared && let Err(error) = provider.change(&[], std::slice::from_ref(record)).await {
            tracing::warn!("{record} cannot be removed yet: {error}");
            is_done = false;
        } else {
            engine.change_dns(|own| drop(own.challenges.remove(order))).await?;
        }
    }
    Ok(is_done)
}
