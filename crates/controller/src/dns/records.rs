//! Gives the names of routes their addresses. The controller and, for Designate, commands run this.
//!
//! Each address has a mark, `_hoist.NAME TXT "OWNER ADDRESS"`, which comes before it and goes after it. So the
//! zone itself says what the pool has made, whenever a change is cut short.

use std::collections::BTreeSet;
use std::net::IpAddr;

use futures_util::future::join_all;

use super::Provider;
use hoist_engine::dns::{Published, Record, Situation};
use hoist_engine::{Engine, EngineError};

const NAMES_AT_ONCE: usize = 8;

/// Settles the names of a zone, and stores the results. Without `checks_all`, it trusts the stored ones.
pub async fn settle(
    engine: &Engine,
    found: &Situation,
    zone: &str,
    provider: Result<&dyn Provider, String>,
    checks_all: bool,
) -> Result<(), EngineError> {
    let (stored, mut names) = (&found.stored, found.names());
    names.retain(|(name, own)| {
        own.name == zone && (checks_all || !found.is_settled(name) || stored.names[*name].error.is_some())
    });
    // The first command has yet to enter the hosts.
    if names.is_empty() || stored.owner.is_empty() {
        return Ok(());
    }
    // One wait for a silent server is enough.
    let provider = match provider {
        Ok(own) => own.read(zone).await.map(|_| own),
        failed => failed,
    };
    engine
        .change_dns(|own| {
            for (name, _) in &names {
                own.names.entry((*name).clone()).or_default();
            }
        })
        .await?;
    let mut outcomes = Vec::new();
    for some in names.chunks(NAMES_AT_ONCE) {
        let mut all = Vec::new();
        for (name, _) in some {
            let (targets, provider) = (found.wanted.contains(*name).then_some(&found.targets), provider.clone());
            all.push(async move { point(provider?, &stored.owner, name, targets).await });
        }
        outcomes.extend(join_all(all).await);
    }
    engine
        .change_dns(|own| {
            for (&(name, _), outcome) in names.iter().zip(&outcomes) {
                match outcome {
                    Ok(_) if !found.wanted.contains(name) => drop(own.names.remove(name)),
                    Ok(published) => drop(own.names.insert(name.clone(), published.clone())),
                    Err(error) => own.names.entry(name.clone()).or_default().error = Some(format!("{error:.400}")),
                }
            }
        })
        .await
        .map(drop)
}

/// Points a name at `targets`, or removes its records if there is `None`.
pub(super) async fn point(
    provider: &dyn Provider,
    owner: &str,
    name: &str,
    targets: Option<&BTreeSet<IpAddr>>,
) -> Result<Published, String> {
    let marked = name
        .strip_prefix("*.")
        .map_or_else(|| format!("_hoist.{name}"), |rest| format!("_hoist-wildcard.{rest}"));
    let mark = |own: &IpAddr| Record::new(&marked, "TXT", &format!("{owner} {own}"));
    let address = |own: &IpAddr| Record::new(name, if own.is_ipv4() { "A" } else { "AAAA" }, &own.to_string());
    let existing = [provider.read(name).await?, provider.read(&marked).await?].concat();
    let made: BTreeSet<IpAddr> = existing
        .iter()
        .filter_map(|own| own.value.strip_prefix(owner)?.strip_prefix(' ')?.parse().ok())
        .collect();
    let is_foreign =
        |own: &&Record| own.name == name && own.kind != "TXT" && made.iter().all(|one| address(one) != **own);
    let foreign = Vec::from_iter(existing.iter().filter(is_foreign));
    // A user or another pool has this name, or has replaced the pool's records.
    let is_taken = !foreign.is_empty() && made.iter().all(|own| !existing.contains(&address(own)));
    let mut addresses = match targets.filter(|_| !is_taken) {
        Some(all) if all.is_empty() => made.clone(),
        all => all.cloned().unwrap_or_default(),
    };
    addresses.retain(|own| !foreign.contains(&&address(own)));
    let gone = &made - &addresses;
    let add = Vec::from_iter(
        addresses
            .iter()
            .map(mark)
            .chain(addresses.iter().map(address))
            .filter(|own| !existing.contains(own)),
    );
    let remove = Vec::from_iter(
        gone.iter()
            .map(address)
            .chain(gone.iter().map(mark))
            .filter(|own| existing.contains(own)),
    );
    if !add.is_empty() || !remove.is_empty() {
        provider.change(&add, &remove).await?;
        tracing::info!("DNS: {name} leads to {:?}", Vec::from_iter(&addresses));
    }
    Ok(Published {
        error: (addresses.is_empty() && foreign.is_empty())
            .then(|| "no host with a known address serves it".to_owned()),
        foreign: foreign.first().copied().cloned(),
        addresses,
    })
}
