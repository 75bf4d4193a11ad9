//! Compares the markers that replicas find with those that their predecessors have written.

use std::collections::{BTreeMap, BTreeSet};

use hoist_simulated_engine::MarkerRead;

/// One set of data, which may change hosts.
#[derive(Default, Clone)]
struct DataSet {
    marker: Option<u64>,
    /// What a replica may find instead, because the operator has asked for it.
    accepted: BTreeSet<Option<u64>>,
    /// The hosts that may have the valid copy: that of its last replica, and targets of moves
    /// since.
    hosts: BTreeSet<String>,
    is_erased: bool,
}

#[derive(Default)]
pub struct Markers {
    /// By the path in the containers.
    sets: BTreeMap<String, Vec<DataSet>>,
    /// The markers in the backup, by the same path.
    saved: BTreeMap<String, Vec<Option<u64>>>,
    copies: usize,
    checked: usize,
    pub problems: Vec<String>,
}

impl Markers {
    /// `copies`: how many separate sets each path has. The backup has the data after `reads`.
    pub fn new(copies: usize, reads: &[MarkerRead]) -> Markers {
        let mut markers = Markers {
            copies,
            ..Markers::default()
        };
        markers.check(reads);
        for (target, sets) in &markers.sets {
            markers
                .saved
                .insert(target.clone(), sets.iter().map(|set| set.marker).collect());
        }
        markers
    }

    /// Starts after the restore of a backup, whose markers the first replicas must have found.
    pub fn restored(reads: &[MarkerRead]) -> Markers {
        let mut markers = Markers::new(1, &[]);
        for read in reads.iter().rev() {
            assert!(read.found.is_some(), "{read:?}");
            let set = DataSet {
                marker: read.found,
                ..DataSet::default()
            };
            markers.sets.insert(read.target.clone(), vec![set]);
            markers.saved.insert(read.target.clone(), vec![read.found]);
        }
        markers
    }

    /// Checks those of all reads that are new.
    pub fn check(&mut self, reads: &[MarkerRead]) {
        let new = &reads[std::mem::replace(&mut self.checked, reads.len())..];
        for read in new {
            let sets = self.sets.entry(read.target.clone());
            let sets = sets.or_insert_with(|| vec![DataSet::default(); self.copies]);
            let same = sets.iter().position(|set| set.marker == read.found);
            let accepting = (0..sets.len()).filter(|index| sets[*index].accepted.contains(&read.found));
            let nearest = accepting.min_by_key(|index| {
                let set = &sets[*index];
                let still_exists = new.iter().any(|other| other.found == set.marker);
                (still_exists, !set.hosts.contains(&read.host), !set.is_erased)
            });
            let Some(index) = same.or(nearest) else {
                let expected: Vec<_> = sets.iter().map(|set| set.marker).collect();
                self.problems
                    .push(format!("{read:?}, but expected one of {expected:?}"));
                continue;
            };
            sets[index] = DataSet {
                marker: read.written.or(read.found),
                hosts: [read.host.clone()].into(),
                ..DataSet::default()
            };
        }
    }

    /// Ignores volumes on several hosts, whose move is refused.
    pub fn may_move_to(&mut self, host: &str) {
        for set in self.sets.values_mut().filter(|sets| sets.len() == 1).flatten() {
            set.hosts.insert(host.to_owned());
        }
    }

    pub fn erase(&mut self, host: &str) {
        for set in self.sets.values_mut().flatten() {
            set.is_erased |= set.hosts.contains(host);
        }
    }

    /// Accepts the data of the backup, or none, in place of what was erased.
    pub fn give_up_erased(&mut self, restores: bool) {
        for (target, sets) in &mut self.sets {
            for set in sets
                .iter_mut()
                .filter(|set| set.is_erased || set.accepted.contains(&None))
            {
                set.accepted.extend(if restores {
                    self.saved[target].clone()
                } else {
                    vec![None]
                });
            }
        }
    }

    /// Accepts that the data at a path is deleted.
    pub fn delete(&mut self, target: &str) {
        for set in self.sets.get_mut(target).into_iter().flatten() {
            set.accepted.insert(None);
        }
    }
}
