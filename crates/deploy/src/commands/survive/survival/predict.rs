//! Predicts the effects of each failure: on the quorum, on volumes, on replicas and on routes.

use std::collections::BTreeMap;

use hoist_plan::operations::cloud_volumes::named_in;

use super::failures::{Failure, Question};
use super::fit::{Capacity, Fit};
use super::model::{PoolModel, Recovery, Workload};

/// The effects of one failure, once Swarm has done what it can without an operator.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Prediction {
    /// [`Failure::name`]
    pub failure: String,
    pub hosts: Vec<String>,
    /// Number of replicas on these hosts, without Hoist's own.
    pub replicas: u64,
    pub findings: Vec<Finding>,
    /// Whether some replica finds no host, even if the order decides which one.
    is_short: bool,
}

/// Whether a pool survives a failure.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Outcome {
    /// In every order in which Swarm may schedule the lost replicas.
    Survives,
    /// It depends on that order, or on something else that is unknown.
    MayFail,
    Fails,
}

/// One effect of a failure.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Finding {
    /// `left` of `managers` are not a majority. `is_certain` is false if that depends on which
    /// workers become managers.
    QuorumLost {
        managers: usize,
        left: usize,
        is_certain: bool,
    },
    /// `is_per_host`: only global services mount it, and each of their hosts has its own.
    VolumeLost {
        volume: String,
        host: String,
        is_per_host: bool,
    },
    /// Of the `before` replicas of a service, from `least` to `most` run afterwards.
    ReplicasMissing {
        service: String,
        before: u64,
        least: u64,
        most: u64,
        cause: Cause,
    },
    RouteWithoutBackend {
        route: String,
        service: String,
        is_certain: bool,
    },
    /// The containers and volumes of a failed host are unknown.
    Unchecked { host: String },
    /// All replicas are on the failed hosts, and Swarm starts them on others.
    Interrupted { service: String },
}

/// Why lost replicas do not come back.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cause {
    NoQuorum,
    /// A local volume pins the service to the failed host.
    Pinned,
    /// Its Cinder volume outlives the host, but only a command attaches it elsewhere.
    CloudVolume,
    NoEligibleHost,
    /// Reservations, host ports or `max_replicas_per_node`.
    NoCapacity,
    NotRestarted,
    Container,
    /// A global service ran only on the failed hosts.
    Global,
}

impl Finding {
    /// Returns the outcome of a failure that has only this effect.
    pub fn outcome(&self) -> Outcome {
        let by_certainty = |is_certain: bool| if is_certain { Outcome::Fails } else { Outcome::MayFail };
        match *self {
            Finding::Interrupted { .. } | Finding::VolumeLost { is_per_host: true, .. } => Outcome::Survives,
            // Nothing could bring containers back by itself, so it is enough that one remains.
            Finding::ReplicasMissing {
                cause: Cause::Container,
                least: 1..,
                ..
            } => Outcome::Survives,
            Finding::VolumeLost { .. } => Outcome::Fails,
            Finding::Unchecked { .. } => Outcome::MayFail,
            Finding::ReplicasMissing { before, most, .. } => by_certainty(most < before),
            Finding::QuorumLost { is_certain, .. } | Finding::RouteWithoutBackend { is_certain, .. } => {
                by_certainty(is_certain)
            }
        }
    }
}

impl Prediction {
    pub fn outcome(&self) -> Outcome {
        match self.findings.iter().map(Finding::outcome).max() {
            Some(Outcome::MayFail) if self.is_short => Outcome::Fails,
            worst => worst.unwrap_or(Outcome::Survives),
        }
    }
}

/// Predicts each failure of the question.
pub fn predict(pool: &PoolModel, question: &Question) -> Vec<Prediction> {
    let mut replicas = vec![Vec::new(); pool.nodes.len()];
    for (index, workload) in pool.workloads.iter().enumerate() {
        workload.hosts.iter().for_each(|host| replicas[*host].push(index));
    }
    let mut volumes = vec![Vec::new(); pool.nodes.len()];
    for volume in &pool.volumes {
        let mut users = pool
            .workloads
            .iter()
            .filter(|user| user.mounts(&volume.name))
            .peekable();
        volumes[volume.host].push(Finding::VolumeLost {
            volume: volume.name.clone(),
            host: pool.nodes[volume.host].host_name().to_owned(),
            is_per_host: users.peek().is_some() && users.all(|user| user.recovery == Recovery::Global),
        });
    }
    for host in &pool.unasked {
        if let Some(index) = pool.index(host) {
            volumes[index].push(Finding::Unchecked { host: host.clone() });
        }
    }
    let predictor = Predictor {
        pool,
        capacity: Capacity::of(pool),
        replicas,
        volumes,
    };
    let failures = question.failures(pool).into_iter();
    failures.map(|failure| predictor.predict(failure)).collect()
}

/// A pool, with what all predictions for it share.
struct Predictor<'a> {
    pool: &'a PoolModel,
    capacity: Capacity,
    /// By host: the workload of each replica.
    replicas: Vec<Vec<usize>>,
    /// By host: the findings for its volumes.
    volumes: Vec<Vec<Finding>>,
}

impl Predictor<'_> {
    fn predict(&self, failure: Failure) -> Prediction {
        let pool = self.pool;
        let mut is_failed = vec![false; pool.nodes.len()];
        let mut lost: BTreeMap<usize, u64> = BTreeMap::new();
        for host in &failure.hosts {
            is_failed[*host] = true;
            (self.replicas[*host].iter()).for_each(|workload| *lost.entry(*workload).or_default() += 1);
        }
        let quorum = self.quorum(&is_failed);
        let has_quorum = !matches!(quorum, Some(Finding::QuorumLost { is_certain: true, .. }));
        let mut findings: Vec<Finding> = quorum.into_iter().collect();
        findings.extend(failure.hosts.iter().flat_map(|host| self.volumes[*host].clone()));
        let moves = |workload: usize| has_quorum && pool.workloads[workload].recovery == Recovery::Rescheduled;
        let moving: Vec<(usize, u64)> = (lost.iter().map(|(workload, lost)| (*workload, *lost)))
            .filter(|(workload, _)| moves(*workload))
            .collect();
        let (fits, is_short) = self.capacity.fit(&is_failed, &moving);
        // The replica that finds no host may be one of Hoist's own.
        let is_short = is_short
            && (moving.iter().zip(&fits))
                .all(|((workload, lost), fit)| !pool.workloads[*workload].is_system || fit.least == *lost);
        let (mut fits, mut replicas) = (fits.into_iter(), 0);
        for (index, lost) in lost {
            let fit = moves(index).then(|| fits.next()).flatten();
            let workload = &pool.workloads[index];
            if !workload.is_system {
                replicas += lost;
                of_workload(workload, lost, fit, &mut findings);
            }
        }
        Prediction {
            failure: failure.name,
            hosts: (failure.hosts.iter())
                .map(|host| pool.nodes[*host].host_name().to_owned())
                .collect(),
            replicas,
            findings,
            is_short,
        }
    }

    fn quorum(&self, is_failed: &[bool]) -> Option<Finding> {
        let (mut managers, mut left, mut failed_workers, mut other_workers) = (0, 0, 0, 0);
        for (index, node) in self.pool.nodes.iter().enumerate() {
            let votes = node.manager || node.reachable.is_some();
            managers += usize::from(votes);
            match (votes && !self.pool.promoted.contains(&index), is_failed[index]) {
                (true, false) => left += usize::from(node.ready && node.reachable != Some(false)),
                (true, true) => {}
                (false, true) => failed_workers += 1,
                (false, false) => other_workers += usize::from(node.ready),
            }
        }
        let promoted = self.pool.promoted.len();
        let (least, most) = (
            left + promoted.saturating_sub(failed_workers),
            left + promoted.min(other_workers),
        );
        (least <= managers / 2).then_some(Finding::QuorumLost {
            managers,
            left: least,
            is_certain: most <= managers / 2,
        })
    }
}

/// Adds the findings for a workload that loses replicas. `fit` is `None` if Swarm does not try to
/// replace them.
fn of_workload(workload: &Workload, lost: u64, fit: Option<Fit>, findings: &mut Vec<Finding>) {
    let before = workload.hosts.len() as u64;
    let left = before - lost;
    let (least, most) = fit.map_or((left, left), |fit| (left + fit.least, left + fit.most));
    let service = || workload.name.clone();
    if least == before {
        findings.extend((left == 0).then(|| Finding::Interrupted { service: service() }));
        return;
    }
    let cause = match (workload.recovery, fit) {
        (Recovery::Global, _) if left > 0 => return,
        (Recovery::Global, _) => Cause::Global,
        (Recovery::Container, _) => Cause::Container,
        (Recovery::NotRestarted, _) => Cause::NotRestarted,
        _ if workload.is_pinned() => Cause::Pinned,
        (_, None) => Cause::NoQuorum,
        _ if named_in(&workload.constraints).next().is_some() => Cause::CloudVolume,
        (_, Some(Fit { has_hosts: false, .. })) => Cause::NoEligibleHost,
        (_, Some(_)) => Cause::NoCapacity,
    };
    findings.push(Finding::ReplicasMissing {
        service: service(),
        before,
        least,
        most,
        cause,
    });
    let routes = workload.routes.iter().filter(|_| least == 0);
    findings.extend(routes.map(|route| Finding::RouteWithoutBackend {
        route: route.clone(),
        service: service(),
        is_certain: most == 0,
    }));
}
