//! Searches small changes after which a pool survives more failures.
//!
//! Each candidate is applied to a copy of the model, and all failures are predicted again. A cure
//! is advised only if that prediction is better, and only if it is worse again without the cure.

use std::collections::BTreeSet;

use super::changes::Cure;
use super::failures::Question;
use super::model::{GroupModel, PoolModel, group_of, has_size};
use super::predict::{Cause, Finding, Outcome, Prediction, predict};
use hoist_plan::placement;

/// The most hosts that a group can have.
const MOST_HOSTS: usize = 100;
/// The most rounds of the search. Each adds one change.
const MOST_ROUNDS: usize = 12;
/// The most candidates of one kind that a round tries.
const MOST_CANDIDATES: usize = 6;

/// The changes that help a pool most.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Advice {
    /// All of them are needed.
    pub cures: Vec<Cure>,
    /// A larger flavor that helps as much as all [`Cure::AddHosts`].
    pub instead_of_hosts: Option<Cure>,
    /// The failures that the pool may not survive even with the cures.
    pub remaining: Vec<String>,
}

/// How bad the predictions are. The fields are compared in their order.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Damage {
    lost_quorums: u64,
    /// Lost volumes, and missing replicas in the worst order.
    losses: u64,
}

/// A set of changes, with the prediction for it.
struct Trial {
    cures: Vec<Cure>,
    pool: PoolModel,
    predictions: Vec<Prediction>,
    damage: Damage,
}

impl Trial {
    fn rank(&self) -> (Damage, usize) {
        (self.damage, self.cures.iter().map(Cure::effort).sum())
    }
}

struct CureSearch<'a> {
    pool: &'a PoolModel,
    question: &'a Question,
}

/// Returns the findings that the pool does not survive.
fn problems(predictions: &[Prediction]) -> impl Iterator<Item = &Finding> {
    let findings = predictions.iter().flat_map(|prediction| &prediction.findings);
    findings.filter(|finding| finding.outcome() != Outcome::Survives)
}

/// Returns the services that lose replicas for one of these causes.
fn suffering<'a>(predictions: &'a [Prediction], causes: &[Cause]) -> BTreeSet<&'a String> {
    let services = problems(predictions).filter_map(|finding| match finding {
        Finding::ReplicasMissing { service, cause, .. } if causes.contains(cause) => Some(service),
        _ => None,
    });
    services.collect()
}

/// Returns changes after which the pool survives more of the failures in `predictions`.
pub fn advise(pool: &PoolModel, question: &Question, predictions: &[Prediction]) -> Advice {
    if problems(predictions).next().is_none() {
        return Advice::default();
    }
    let search = CureSearch { pool, question };
    let necessary = necessary(predictions);
    let kept = necessary.len();
    let mut best = search.trial(necessary);
    for _ in 0..MOST_ROUNDS {
        match search.improvement(&best) {
            Some(better) => best = better,
            None => break,
        }
    }
    // A later change may have made an earlier one unnecessary.
    for index in (kept..best.cures.len()).rev().skip(1) {
        let mut fewer = best.cures.clone();
        fewer.remove(index);
        let without = search.trial(fewer);
        if without.damage <= best.damage {
            best = without;
        }
    }
    let remaining = (best.predictions.iter()).filter(|prediction| prediction.outcome() != Outcome::Survives);
    Advice {
        instead_of_hosts: search.flavor_instead(&best),
        remaining: remaining.map(|prediction| prediction.failure.clone()).collect(),
        cures: best.cures,
    }
}

/// Returns the changes for problems that have no other cure.
fn necessary(predictions: &[Prediction]) -> Vec<Cure> {
    let volumes = problems(predictions).filter_map(|finding| match finding {
        Finding::VolumeLost { volume, .. } => Some(volume.clone()),
        _ => None,
    });
    let volumes = volumes.collect::<BTreeSet<_>>().into_iter();
    let services = suffering(predictions, &[Cause::NotRestarted]).into_iter().cloned();
    (volumes.map(|volume| Cure::ShareVolume { volume }))
        .chain(services.map(|service| Cure::Restart { service }))
        .collect()
}

impl CureSearch<'_> {
    fn trial(&self, cures: Vec<Cure>) -> Trial {
        let pool = self.pool.cured(&cures);
        let predictions = predict(&pool, self.question);
        let mut damage = Damage::default();
        for finding in problems(&predictions) {
            match finding {
                Finding::QuorumLost { .. } => damage.lost_quorums += 1,
                Finding::ReplicasMissing { before, least, .. } => damage.losses += before - least,
                _ => damage.losses += 1,
            }
        }
        // A change must not help by taking the hosts of replicas before any failure.
        let pending = pool.workloads.iter().map(|workload| {
            let mut before = self.pool.workloads.iter().filter(|own| own.name == workload.name);
            workload
                .pending
                .saturating_sub(before.next().map_or(0, |own| own.pending))
        });
        damage.losses += pending.sum::<u64>() * (predictions.len() as u64 + 1);
        Trial {
            cures,
            pool,
            predictions,
            damage,
        }
    }

    /// Returns the trial with further changes. They replace earlier ones of the same setting.
    fn with(&self, base: &Trial, further: &[Cure]) -> Trial {
        let is_replaced = |old: &Cure| {
            further.iter().any(|new| match (old, new) {
                (Cure::Managers { .. }, Cure::Managers { .. }) => true,
                (Cure::AddHosts { group: one, .. }, Cure::AddHosts { group: other, .. })
                | (Cure::Replicas { service: one, .. }, Cure::Replicas { service: other, .. }) => one == other,
                _ => false,
            })
        };
        let kept = base.cures.iter().filter(|old| !is_replaced(old));
        self.trial(kept.chain(further).cloned().collect())
    }

    /// Returns the best trial with a further change, if it is better. Hosts cost most, so they are
    /// added only if nothing else helps.
    fn improvement(&self, base: &Trial) -> Option<Trial> {
        if base.damage == Damage::default() {
            return None;
        }
        let best = |trials: Vec<Trial>| {
            let better = trials.into_iter().filter(|trial| trial.damage < base.damage);
            better.min_by_key(Trial::rank)
        };
        let cheap = self.cheap_candidates(base).into_iter();
        best(cheap.map(|cure| self.with(base, &[cure])).collect()).or_else(|| {
            let groups = self.pool.rules.groups.iter();
            best(groups.flat_map(|group| self.with_hosts(base, group)).collect())
        })
    }

    fn cheap_candidates(&self, base: &Trial) -> Vec<Cure> {
        let (pool, mut candidates) = (&base.pool, Vec::new());
        if base.damage.lost_quorums > 0 {
            let hosts = pool.nodes.iter().filter(|node| node.ready).count();
            let possible = [3, 5, 7].into_iter().filter(|managers| *managers <= hosts);
            candidates.extend(possible.map(|managers| Cure::Managers { managers }));
        }
        let homeless = suffering(
            &base.predictions,
            &[Cause::NoEligibleHost, Cause::NoCapacity, Cause::Global],
        );
        let drained = (pool.nodes.iter()).filter(|node| node.ready && !node.active && !homeless.is_empty());
        candidates.extend(drained.take(MOST_CANDIDATES).map(|node| Cure::Activate {
            host: node.host_name().to_owned(),
        }));
        let mut labels = Vec::new();
        for workload in pool.workloads.iter().filter(|own| homeless.contains(&own.name)) {
            for node in pool.nodes.iter().filter(|node| node.ready && node.active) {
                let broken = placement::broken(&workload.constraints, node);
                let wanted = broken.and_then(|rule| rule.trim().strip_prefix("node.labels.")?.split_once("=="));
                let Some((key, value)) = wanted.map(|(key, value)| (key.trim(), value.trim())) else {
                    continue;
                };
                // Another value is a fact about the host, and `hosts label` refuses Hoist's own labels.
                let is_free = !node.labels.contains_key(key) && !key.starts_with(hoist_engine::labels::OWN);
                let is_domain = (self.question.domains.iter()).any(|domain| domain.to_string() == key);
                let cure = Cure::Label {
                    host: node.host_name().to_owned(),
                    key: key.to_owned(),
                    value: value.to_owned(),
                };
                if is_free && !is_domain && labels.len() < MOST_CANDIDATES && !labels.contains(&cure) {
                    labels.push(cure);
                }
            }
        }
        candidates.extend(labels);
        let stranded = suffering(&base.predictions, &[Cause::Container]);
        for workload in pool
            .workloads
            .iter()
            .filter(|own| own.can_scale && stranded.contains(&own.name))
        {
            candidates.extend((1..=self.question.at_once as u64 + 1).map(|more| Cure::Replicas {
                service: workload.name.clone(),
                replicas: workload.hosts.len() as u64 + more,
            }));
        }
        candidates
    }

    /// Returns trials with more hosts in a group: the fewest that help as much as many would.
    fn with_hosts(&self, base: &Trial, group: &GroupModel) -> Vec<Trial> {
        let members = self
            .pool
            .nodes
            .iter()
            .filter(|node| group_of(node) == group.name)
            .count();
        let most = MOST_HOSTS.saturating_sub(members).min(self.pool.nodes.len().max(8));
        // With a fixed number of managers, the quorum needs both changes.
        let managers = 2 * self.question.at_once + 1;
        let too_few = self.pool.rules.managers.is_some_and(|fixed| fixed < managers);
        let managers = (too_few && base.damage.lost_quorums > 0).then_some(Cure::Managers { managers });
        let with = |hosts: usize| {
            let more = Cure::AddHosts {
                group: group.name.clone(),
                hosts,
                is_listed: group.is_listed,
            };
            self.with(base, &managers.clone().into_iter().chain([more]).collect::<Vec<_>>())
        };
        // Doubles the number until nothing is lost, then bisects.
        let (mut tried, mut hosts): (Vec<(usize, Trial)>, usize) = (Vec::new(), 1);
        while hosts <= most && tried.last().is_none_or(|(_, last)| last.damage != Damage::default()) {
            tried.push((hosts, with(hosts)));
            hosts = if hosts == most { most + 1 } else { (2 * hosts).min(most) };
        }
        let Some((mut enough, mut best)) = tried.into_iter().min_by_key(|(_, trial)| trial.rank()) else {
            return Vec::new();
        };
        let mut too_few = enough / 2;
        while too_few + 1 < enough {
            let middle = too_few.midpoint(enough);
            match with(middle) {
                trial if trial.damage <= best.damage => (enough, best) = (middle, trial),
                _ => too_few = middle,
            }
        }
        vec![best]
    }

    /// Returns the smallest of some larger flavors that helps as much as the further hosts.
    fn flavor_instead(&self, best: &Trial) -> Option<Cure> {
        let (hosts, others): (Vec<&Cure>, Vec<&Cure>) =
            (best.cures.iter()).partition(|cure| matches!(cure, Cure::AddHosts { .. }));
        let [Cure::AddHosts { group, .. }] = hosts[..] else {
            return None;
        };
        let mut groups = self.pool.rules.groups.iter();
        groups.find(|rules| rules.name == *group && rules.has_flavor)?;
        let members = || (self.pool.nodes.iter()).filter(|node| group_of(node) == group && has_size(node));
        let nano_cpus = members().map(|node| node.nano_cpus).max()?;
        let memory = members().map(|node| node.memory_bytes).max()?;
        // In halves of the current size.
        let sizes = [(2, 3), (3, 2), (3, 3), (2, 4), (4, 2), (4, 4), (2, 8), (8, 2), (8, 8)];
        let mut flavors = sizes.into_iter().map(|(processors, bytes)| Cure::Flavor {
            group: group.clone(),
            nano_cpus: (nano_cpus * processors / 2 + 999_999_999) / 1_000_000_000 * 1_000_000_000,
            memory: memory * bytes / 2,
        });
        flavors.find(|flavor| {
            let cures = others.iter().copied().chain([flavor]).cloned();
            self.trial(cures.collect()).damage <= best.damage
        })
    }
}
