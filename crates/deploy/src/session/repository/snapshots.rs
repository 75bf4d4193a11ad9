//! Reads restic's list of snapshots, and chooses among them. Pure.

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::fmt;

use jiff::Timestamp;
use serde_json::Value;

use crate::error::UnattendedError;
use crate::event::Event;
use hoist_engine::jobs;
use hoist_engine::observation::Cluster;

/// The backup of one volume or path on one host.
#[derive(Debug, Clone)]
pub struct Snapshot {
    /// restic's id, in hexadecimal.
    pub id: String,
    pub time: Timestamp,
    /// The key in the file.
    pub volume: String,
    pub host: String,
    pub bytes: Option<u64>,
    pub has_dump: bool,
    /// The name of the pool that has made it. `None` before storage format 5.
    pub pool: Option<String>,
    /// Rises whenever the volume starts empty in that pool.
    pub generation: u64,
    /// Whether it has data that a restore has replaced. Only its id chooses it.
    pub is_replaced: bool,
    pub(crate) is_file: bool,
    pub(crate) is_one_of_several: bool,
    cluster: Option<String>,
    /// Whether its tags name this cluster or one of its nodes.
    is_own: bool,
}

impl Snapshot {
    pub(crate) fn read(listed: &Value, own: &Cluster) -> Option<Snapshot> {
        let tags: Vec<String> = serde_json::from_value(listed["tags"].clone()).ok()?;
        if tags.iter().any(|tag| tag == "partial") {
            return None;
        }
        let tag = |name| jobs::tag_value(&tags, name);
        Some(Snapshot {
            id: listed["id"].as_str()?.to_owned(),
            // `--at` must find a snapshot by the time that is shown.
            time: Timestamp::from_second(listed["time"].as_str()?.parse::<Timestamp>().ok()?.as_second()).ok()?,
            volume: tag("volume")?,
            host: listed["hostname"].as_str()?.to_owned(),
            bytes: listed["summary"]["total_bytes_processed"].as_u64(),
            has_dump: listed["paths"].as_array()?.contains(&"/backup/dump/output".into()),
            pool: tag("pool").filter(|name| !name.is_empty()),
            generation: tag("generation").and_then(|own| own.parse().ok()).unwrap_or_default(),
            is_replaced: tags.iter().any(|tag| tag == "replaced"),
            is_file: tags.iter().any(|tag| tag == "file"),
            is_one_of_several: tag("copy").is_some(),
            cluster: tag("cluster"),
            is_own: tag("cluster").is_some_and(|id| id == own.id)
                || tag("node").is_some_and(|id| own.nodes.iter().any(|node| node.id == id)),
        })
    }

    /// For a list that cannot be compared with the cluster.
    pub(super) fn forget_cluster(&mut self) {
        self.cluster = None;
    }

    /// Returns whether it is known to be of another pool, which may have the name of this one.
    pub fn is_foreign(&self) -> bool {
        self.cluster.is_some() && !self.is_own
    }

    /// Returns the snapshot of this copy that its pool has made before. `all`: the oldest first.
    pub(crate) fn previous<'a>(&self, all: &'a [Snapshot]) -> Option<&'a Snapshot> {
        self.earlier(all).find(|one| one.cluster == self.cluster)
    }

    /// Returns the last snapshot of the data that the volume had before it was recreated, in this pool
    /// or in one whose backups have ended before this one's began.
    fn of_former_data<'a>(&self, all: &'a [Snapshot]) -> Option<&'a Snapshot> {
        let is_same_pool = |one: &Snapshot| one.cluster.is_none() || one.cluster == self.cluster;
        let first = all.iter().position(|one| one.cluster == self.cluster)?;
        let has_ended = |other: &Snapshot| all[first..].iter().all(|one| one.cluster != other.cluster);
        self.earlier(all).filter(|one| one.bytes != Some(0)).find(|one| {
            if is_same_pool(one) {
                one.generation != self.generation
            } else {
                has_ended(one)
            }
        })
    }

    fn earlier<'a>(&self, all: &'a [Snapshot]) -> impl Iterator<Item = &'a Snapshot> {
        all.iter().rev().filter(|one| {
            !one.is_replaced
                && one.volume == self.volume
                && one.time < self.time
                && (!self.is_one_of_several || one.host == self.host)
        })
    }

    /// Returns a warning if the operator may expect this pool's data.
    pub(crate) fn foreign_warning(&self) -> Option<Event> {
        self.is_foreign().then(|| Event::Warning {
            message: format!(
                "this pool has no backup of volume `{}`, so Hoist uses {self}",
                self.volume
            ),
            hint: None,
        })
    }
}

impl fmt::Display for Snapshot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let which = if self.is_foreign() { "another pool" } else { "pool" };
        let pool = self.pool.as_ref().map(|name| format!("{which} `{name}`"));
        let details = Vec::from_iter(pool.into_iter().chain(self.bytes.map(hoist_base::size::of)));
        write!(f, "snapshot {:.8} of {} ({})", self.id, self.time, details.join(", "))
    }
}

/// Lets the snapshots of another project count as they would on its own pool: the last cluster with that pool's name,
/// unless this one has some. `all`: the oldest first.
pub(crate) fn adopt(all: &mut [Snapshot], pool: &str) {
    let last = all
        .iter()
        .rfind(|one| one.pool.as_deref() == Some(pool) && all.iter().all(|any| !any.is_own));
    if let Some(cluster) = last.and_then(|one| one.cluster.clone()) {
        all.iter_mut()
            .for_each(|one| one.is_own = one.cluster.as_ref() == Some(&cluster));
    }
}

pub(crate) fn unclear(volume: &str, choices: &[&Snapshot]) -> UnattendedError {
    UnattendedError::UnclearSnapshot {
        volume: volume.to_owned(),
        choices: choices.iter().map(ToString::to_string).collect(),
    }
}

/// Returns the last snapshot of a volume up to a time. If hosts have their own copies, those of the
/// others follow. Those of another pool count only if this one has none. `all`: the oldest first.
///
/// # Errors
///
/// There is none, or only several other pools have one.
pub fn newest<'a>(
    all: &'a [Snapshot],
    volume: &str,
    at: Option<Timestamp>,
) -> Result<Vec<&'a Snapshot>, UnattendedError> {
    let mut usable = Vec::from_iter(all.iter().rev().filter(|one| one.volume == volume && !one.is_replaced));
    if usable.iter().any(|one| one.is_own) {
        // Before this pool has named itself, a snapshot of an unknown node may be that of its lost host.
        let named_since = all.iter().find(|one| one.is_own && one.cluster.is_some());
        usable.retain(|one| one.is_own || !one.is_foreign() && named_since.is_none_or(|first| one.time < first.time));
    }
    usable.retain(|one| at.is_none_or(|at| one.time <= at));
    let (mut of_each_pool, mut clusters) = (usable.clone(), BTreeSet::new());
    of_each_pool.retain(|one| one.is_foreign() && clusters.insert(&one.cluster));
    if of_each_pool.len() > 1 {
        return Err(unclear(volume, &of_each_pool));
    }
    let mut usable = usable.into_iter();
    let last = usable.next().ok_or_else(|| UnattendedError::NoSnapshot {
        volume: volume.to_owned(),
        at: at.map(|at| format!("{at:.0}")),
    })?;
    let mut hosts = BTreeSet::from([&last.host]);
    let others = usable.filter(|one| last.is_one_of_several && one.is_one_of_several && hosts.insert(&one.host));
    Ok([last].into_iter().chain(others).collect())
}

/// Which snapshots an operator asks for. By default, the last ones.
#[derive(Debug, Clone, Default)]
pub struct SnapshotChoice {
    /// The last ones up to this time.
    pub at: Option<Timestamp>,
    /// Ids or their starts. They decide for their volumes.
    pub ids: Vec<String>,
}

impl SnapshotChoice {
    /// Returns the snapshots for these volumes, and warnings about those that no id has named.
    ///
    /// # Errors
    ///
    /// As for [`newest`]. Also if an id is wrong, or if a volume was recreated and has almost none of
    /// the size that it had.
    pub fn among<'a>(
        &self,
        all: &'a [Snapshot],
        volumes: &[&str],
    ) -> Result<(Vec<&'a Snapshot>, Vec<Event>), UnattendedError> {
        let (mut chosen, mut warnings) = (Vec::<&Snapshot>::new(), Vec::new());
        for id in &self.ids {
            let named = all
                .iter()
                .filter(|one| one.id.starts_with(id) && volumes.contains(&one.volume.as_str()));
            let [one] = Vec::from_iter(named)[..] else {
                return Err(UnattendedError::UnknownSnapshot { id: id.clone() });
            };
            let is_same_copy =
                |other: &&&Snapshot| other.volume == one.volume && (!one.is_one_of_several || other.host == one.host);
            if let Some(other) = chosen.iter().find(is_same_copy) {
                return Err(unclear(&one.volume, &[other, one]));
            }
            chosen.push(one);
        }
        for volume in volumes {
            if chosen.iter().any(|one| one.volume == *volume) {
                continue;
            }
            for one in newest(all, volume, self.at)? {
                chosen.push(one);
                warnings.extend(one.foreign_warning());
                let Some(former) = one.of_former_data(all) else {
                    continue;
                };
                if one
                    .bytes
                    .zip(former.bytes)
                    .is_some_and(|(now, before)| now.saturating_mul(10) < before)
                {
                    return Err(unclear(volume, &[one, former]));
                }
                warnings.push(Event::Warning {
                    message: format!("volume `{volume}` was recreated after {former}; Hoist restores its newer data"),
                    hint: Some(format!("`--snapshot {:.8}` restores the former data", former.id)),
                });
            }
        }
        Ok((chosen, warnings))
    }
}
