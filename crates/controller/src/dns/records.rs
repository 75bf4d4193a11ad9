//! Gives the names of routes their addresses. The controller and, for Designate, commands run this.
//!
//! A name has a mark, `NAME._hoist.ZONE TXT "OWNER ADDRESS…"`, which comes before its addresses and goes after them.
//! So the zone itself says what the pool has made, whenever a change is cut short. A mark below the name would make
//! that exist, and no wildcard answers for such a name (RFC 4592, 2.2.2).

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
    let opened = async {
        let (own, all) = (provider.clone()?, provider?.list().await?);
        if all.is_none() {
            own.read(zone).await?;
        }
        Ok::<_, String>((own, all))
    };
    let opened = &opened.await;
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
            all.push(async move {
                let (provider, listed) = opened.as_ref()?;
                let own = Name {
                    name,
                    zone,
                    owner: &stored.owner,
                };
                own.point(
                    *provider,
                    listed.as_deref(),
                    found.wanted.contains(*name).then_some(&found.targets),
                )
                .await
            });
        }
        outcomes.extend(join_all(all).await);
    }
    engine
        .change_dns(|own| {
            for (&(name, _), outcome) in names.iter().zip(&outcomes) {
                match outcome {
                    Ok(_) if !found.wanted.contains(name) => drop(own.names.remove(name)),
                    Ok(published) => {
                        let stored = own.names.entry(name.clone()).or_default();
                        *stored = Published {
                            edits: stored.edits + published.edits,
                            ..published.clone()
                        };
                    }
                    Err(error) => own.names.entry(name.clone()).or_default().error = Some(format!("{error:.400}")),
                }
            }
        })
        .await
        .map(drop)
}

/// Returns what a zone has for a name, without the addresses that lack their record.
#[doc(hidden)]
pub async fn observe(provider: &dyn Provider, zone: &str, owner: &str, name: &str) -> Result<Published, String> {
    let own = Name { name, zone, owner };
    let existing = own.read(provider).await?;
    let (_, mut found) = own.plan(&existing, Some(&BTreeSet::new()));
    found
        .addresses
        .retain(|address| existing.contains(&own.address(address)));
    Ok(Published { error: None, ..found })
}

/// The records to add, and then those to remove.
pub(super) type Edit = [Vec<Record>; 2];

#[derive(Clone, Copy)]
pub(super) struct Name<'a> {
    pub name: &'a str,
    pub zone: &'a str,
    pub owner: &'a str,
}

impl Name<'_> {
    /// Returns the name, that of its mark, and that of the marks of storage format 9, which have one address each.
    fn places(self) -> [String; 3] {
        let Name { name, zone, .. } = self;
        let relative = name.trim_suffix(zone).replace('*', "_wildcard");
        let former = match name.strip_prefix("*.") {
            Some(rest) => format!("_hoist-wildcard.{rest}"),
            None => format!("_hoist.{name}"),
        };
        [name.to_owned(), format!("{relative}_hoist.{zone}"), former]
    }

    fn address(self, own: &IpAddr) -> Record {
        Record::new(self.name, if own.is_ipv4() { "A" } else { "AAAA" }, &own.to_string())
    }

    async fn read(self, provider: &dyn Provider) -> Result<Vec<Record>, String> {
        let mut all = Vec::new();
        for place in BTreeSet::from(self.places()) {
            all.extend(provider.read(&place).await?);
        }
        Ok(all)
    }

    /// Points the name at `targets`, or removes its records if there is `None`. `listed`: the whole zone.
    pub async fn point(
        self,
        provider: &dyn Provider,
        listed: Option<&[Record]>,
        targets: Option<&BTreeSet<IpAddr>>,
    ) -> Result<Published, String> {
        let (edits, published) = match listed {
            Some(all) => self.plan(all, targets),
            None => self.plan(&self.read(provider).await?, targets),
        };
        for [add, remove] in &edits {
            provider.change(add, remove).await?;
        }
        if !edits.is_empty() {
            tracing::info!("DNS: {} leads to {:?}", self.name, Vec::from_iter(&published.addresses));
        }
        Ok(published)
    }

    /// Returns the edits, and what the name has after them. Without any target, it keeps its addresses.
    fn plan(self, existing: &[Record], targets: Option<&BTreeSet<IpAddr>>) -> (Vec<Edit>, Published) {
        let ([name, marked, former], prefix) = (self.places(), format!("{} ", self.owner));
        let is_mark = |own: &&Record| (own.name == marked || own.name == former) && own.value.starts_with(&prefix);
        let marks = Vec::from_iter(existing.iter().filter(is_mark));
        let listed = marks.iter().flat_map(|own| own.value.split(' ').skip(1));
        let made = BTreeSet::from_iter(listed.filter_map(|own| own.parse::<IpAddr>().ok()));
        let is_foreign =
            |own: &&Record| own.name == name && own.kind != "TXT" && made.iter().all(|one| self.address(one) != **own);
        let foreign = Vec::from_iter(existing.iter().filter(is_foreign));
        let exists = |own: &IpAddr| existing.contains(&self.address(own));
        // A user or another pool has this name, or has replaced the pool's records.
        let is_taken = !foreign.is_empty() && !made.iter().any(exists);
        let mut addresses = match targets.filter(|_| !is_taken) {
            Some(all) if all.is_empty() => made.clone(),
            all => all.cloned().unwrap_or_default(),
        };
        addresses.retain(|own| !foreign.contains(&&self.address(own)));

        // A string of a TXT record has at most 255 bytes.
        let per_mark = if addresses.iter().all(IpAddr::is_ipv4) { 10 } else { 4 };
        let words = Vec::from_iter(addresses.iter().map(IpAddr::to_string));
        let mark = |some: &[String]| Record::new(&marked, "TXT", &format!("{prefix}{}", some.join(" ")));
        let wanted = Vec::from_iter(
            words
                .chunks(per_mark)
                .map(mark)
                .chain(addresses.iter().map(|own| self.address(own))),
        );
        let add = Vec::from_iter(wanted.iter().filter(|own| !existing.contains(own)).cloned());
        let gone = Vec::from_iter(
            made.difference(&addresses)
                .filter(|own| exists(own))
                .map(|own| self.address(own)),
        );
        let old_marks = Vec::from_iter(marks.into_iter().filter(|own| !wanted.contains(own)).cloned());
        let mut edits = if addresses.iter().any(exists) {
            // A dead host must also leave a zone that is too full for a new mark.
            vec![[Vec::new(), gone], [add, old_marks]]
        } else {
            vec![[add, [gone, old_marks].concat()]]
        };
        edits.retain(|[add, remove]| !add.is_empty() || !remove.is_empty());
        let published = Published {
            error: (addresses.is_empty() && foreign.is_empty())
                .then(|| "no host with a known address serves it".to_owned()),
            foreign: foreign.first().copied().cloned(),
            addresses,
            edits: edits.len() as u64,
        };
        (edits, published)
    }
}
