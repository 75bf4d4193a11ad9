//! Determines how many lost replicas Swarm starts on the remaining hosts.
//!
//! Swarm takes the replicas in no fixed order, gives each a host on which it fits, and never moves
//! a replica to make space for another. So the result can depend on the order, and this module
//! returns a range that holds for every order and every choice of hosts.
//!
//! The range first comes from bounds, which are fast and may be too wide. If they leave the answer
//! open and there are few possibilities, all of them are tried.

use indexmap::IndexSet;

use super::model::{PoolModel, Recovery, Workload, has_size};
use hoist_plan::placement::ClaimedPort;

/// The free amount of a resource whose total is unknown, and the number of replicas that fit if
/// nothing limits them.
const PLENTY: i64 = 1 << 60;
/// The most assignments of replicas to hosts that are tried for one failure.
const MOST_ASSIGNMENTS: f64 = 20_000.0;

/// What replicas compete for on a host.
#[derive(PartialEq, Eq, Hash)]
enum Resource<'a> {
    Processors,
    Memory,
    Generic(&'a str),
    /// Each host has one of each port.
    Port(&'a ClaimedPort),
}

/// Amounts that a replica takes, by the index of the resource. All are above 0.
type Needs = Vec<(usize, i64)>;

/// The free capacity of all hosts before a failure.
pub(super) struct Capacity {
    /// By host, then by resource.
    free: Vec<Vec<i64>>,
    /// By workload.
    needs: Vec<Needs>,
    /// By workload: its eligible hosts. Empty if Swarm does not reschedule it.
    offers: Vec<Vec<Offer>>,
}

/// A host that is eligible for a workload.
#[derive(Debug, Clone, Copy)]
struct Offer {
    host: usize,
    /// Number of further replicas that fit if no other workload gets any.
    fitting: i64,
    /// Whether the size of the host is known, as far as the workload depends on it.
    is_known: bool,
}

/// How many lost replicas of a workload get another host.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Fit {
    pub least: u64,
    pub most: u64,
    /// Whether an eligible host remains.
    pub has_hosts: bool,
}

/// The lost replicas of one workload.
struct Demand<'a> {
    workload: usize,
    lost: i64,
    needs: &'a Needs,
    offers: Vec<Offer>,
}

/// Returns the number of replicas that fit into the free amounts.
fn count(needs: &Needs, free: impl Fn(usize) -> i64) -> i64 {
    let each = needs.iter().map(|(resource, amount)| free(*resource).max(0) / amount);
    each.min().unwrap_or(PLENTY)
}

fn amount(needs: &Needs, resource: usize) -> i64 {
    let found = needs.iter().find(|(own, _)| *own == resource);
    found.map_or(0, |(_, amount)| *amount)
}

fn needs_of<'a>(workload: &'a Workload, resources: &mut IndexSet<Resource<'a>>) -> Needs {
    let reserved = &workload.reserved;
    let generic = (reserved.generic.iter()).map(|(kind, amount)| (Resource::Generic(kind), *amount));
    let sizes = [
        (Resource::Processors, reserved.nano_cpus),
        (Resource::Memory, reserved.memory),
    ];
    // Swarm does not know the reservations of containers, but their ports cannot be used twice.
    let reserved = (sizes.into_iter().chain(generic)).filter(|_| workload.recovery != Recovery::Container);
    let all = reserved.chain(workload.ports.iter().map(|port| (Resource::Port(port), 1)));
    let taken = all.filter(|(_, amount)| *amount > 0);
    taken
        .map(|(resource, amount)| (resources.insert_full(resource).0, amount.min(PLENTY)))
        .collect()
}

impl Capacity {
    pub(super) fn of(pool: &PoolModel) -> Capacity {
        let mut resources = IndexSet::new();
        let needs: Vec<Needs> = (pool.workloads.iter())
            .map(|workload| needs_of(workload, &mut resources))
            .collect();
        let totals = pool.nodes.iter().map(|node| {
            let total = |resource: &Resource<'_>| match (resource, &node.generic_resources) {
                (Resource::Port(_), _) => 1,
                _ if !has_size(node) => PLENTY,
                (Resource::Processors, _) => node.nano_cpus,
                (Resource::Memory, _) => node.memory_bytes,
                (Resource::Generic(kind), offered) => {
                    offered.as_ref().and_then(|all| all.get(*kind)).map_or(0, |has| *has)
                }
            };
            resources.iter().map(total).collect()
        });
        let mut free: Vec<Vec<i64>> = totals.collect();
        for (workload, needs) in pool.workloads.iter().zip(&needs) {
            for host in &workload.hosts {
                take(&mut free[*host], needs, 1);
            }
        }
        let offers = pool.workloads.iter().zip(&needs).map(|(workload, needs)| {
            let mut own = vec![0; pool.nodes.len()];
            workload.hosts.iter().for_each(|host| own[*host] += 1);
            let limit = workload.most_per_host.and_then(|most| i64::try_from(most).ok());
            let reserves = workload.reserved != hoist_plan::placement::Reservation::default();
            let eligible = (pool.nodes.iter().enumerate())
                .filter(|(_, node)| workload.recovery == Recovery::Rescheduled && workload.is_eligible(node));
            let offers = eligible.map(|(host, node)| Offer {
                host,
                fitting: count(needs, |resource| free[host][resource])
                    .min((limit.unwrap_or(PLENTY) - own[host]).max(0)),
                is_known: !reserves || has_size(node),
            });
            offers.collect()
        });
        Capacity {
            offers: offers.collect(),
            free,
            needs,
        }
    }

    /// Returns the fit of each entry of `lost`, which has a workload and its number of lost
    /// replicas. The second value tells whether some replica is certain to find no host.
    pub(super) fn fit(&self, is_failed: &[bool], lost: &[(usize, u64)]) -> (Vec<Fit>, bool) {
        let demands = lost.iter().map(|(workload, lost)| Demand {
            workload: *workload,
            lost: i64::try_from(*lost).unwrap_or(PLENTY),
            needs: &self.needs[*workload],
            offers: (self.offers[*workload].iter().copied())
                .filter(|offer| !is_failed[offer.host])
                .collect(),
        });
        let demands: Vec<Demand<'_>> = demands.collect();
        let mut fits: Vec<Fit> = demands.iter().map(|own| self.bounds(own, &demands)).collect();
        let is_short = |(fit, demand): (&Fit, &Demand<'_>)| fit.most < demand.lost.unsigned_abs();
        let mut is_certain = fits.iter().zip(&demands).any(is_short);
        if fits.iter().any(|fit| fit.least < fit.most) {
            match Search::new(self, &demands, &fits) {
                Some(search) => is_certain = search.narrow(&mut fits),
                None => is_certain |= self.is_overbooked(&demands),
            }
        }
        (fits, is_certain)
    }

    fn bounds(&self, own: &Demand<'_>, all: &[Demand<'_>]) -> Fit {
        let sum = |known_only: bool| {
            let offers = own.offers.iter().filter(|offer| offer.is_known || !known_only);
            offers.fold(0, |sum: i64, offer| sum.saturating_add(offer.fitting).min(PLENTY))
        };
        let most = sum(false).min(own.lost);
        let shares = |other: &Demand<'_>| other.needs.iter().any(|(resource, _)| amount(own.needs, *resource) > 0);
        let rivals = all
            .iter()
            .filter(|other| other.workload != own.workload && shares(other));
        let rivals: Vec<&Demand<'_>> = rivals.collect();
        let mut least = sum(true).saturating_sub(displaced_at_most(own, &rivals));
        if least < most {
            let meets = |other: &&Demand<'_>| own.offers.iter().any(|offer| other.offer(offer.host).is_some());
            let rivals: Vec<&Demand<'_>> = rivals.into_iter().filter(meets).collect();
            least = sum(true).saturating_sub(displaced_at_most(own, &rivals));
            least = least.max(self.after_wasteful_rivals(own, &rivals));
            if least < most {
                least = least.max(self.with_rivals_everywhere(own, &rivals));
            }
        }
        Fit {
            least: least.clamp(0, most).unsigned_abs(),
            most: most.unsigned_abs(),
            has_hosts: !own.offers.is_empty(),
        }
    }

    /// Returns how many replicas fit if each host gets as many replicas of each rival as it could
    /// take. This bound is good if hosts are large.
    fn with_rivals_everywhere(&self, own: &Demand<'_>, rivals: &[&Demand<'_>]) -> i64 {
        let fitting = own.offers.iter().filter(|offer| offer.is_known).map(|offer| {
            let left = |resource: usize| {
                rivals.iter().fold(self.free[offer.host][resource], |left, rival| {
                    let coming = rival.offer(offer.host).map_or(0, |offer| offer.fitting.min(rival.lost));
                    left.saturating_sub(coming.saturating_mul(amount(rival.needs, resource)))
                })
            };
            count(own.needs, left).min(offer.fitting)
        });
        fitting.fold(0, i64::saturating_add)
    }

    /// Returns how many replicas fit if the rivals could be divided, and were spread so that they
    /// block as many replicas as possible. This bound is good if the rivals are small.
    ///
    /// Amounts are measured in replicas of `own`. To block the first replica on a host, rivals must
    /// take the remainder that is too small for a replica. Each further one costs 1.
    fn after_wasteful_rivals(&self, own: &Demand<'_>, rivals: &[&Demand<'_>]) -> i64 {
        /// Rounding must not make the bound too high.
        const MARGIN: f64 = 1e-6;
        let mut budget: f64 = MARGIN;
        for rival in rivals {
            let shares =
                (own.needs.iter()).map(|(resource, mine)| amount(rival.needs, *resource) as f64 / *mine as f64);
            budget += rival.lost as f64 * shares.fold(0.0, f64::max);
        }
        // The cost of blocking one replica, and the number of replicas with that cost.
        let mut costs: Vec<(f64, i64)> = Vec::new();
        for offer in own.offers.iter().filter(|offer| offer.is_known && offer.fitting > 0) {
            let free = &self.free[offer.host];
            let space = (own.needs.iter()).map(|(resource, mine)| free[*resource] as f64 / *mine as f64);
            let remainder = space.fold(PLENTY as f64, f64::min) - offer.fitting as f64;
            match remainder <= 1.0 {
                true => costs.extend([(remainder, 1), (1.0, offer.fitting - 1)]),
                false => costs.push((1.0 + (remainder - 1.0) / offer.fitting as f64, offer.fitting)),
            }
        }
        costs.sort_by(|one, other| one.0.total_cmp(&other.0));
        let mut left: i64 = 0;
        for (cost, replicas) in costs {
            let blocked = match cost > 0.0 {
                true => ((budget / cost) as i64).clamp(0, replicas),
                false => replicas,
            };
            budget = (budget - blocked as f64 * cost).max(0.0);
            left = left.saturating_add(replicas - blocked);
        }
        left
    }

    /// Returns whether the replicas need more of a resource than their eligible hosts have left.
    fn is_overbooked(&self, demands: &[Demand<'_>]) -> bool {
        let resources = self.free.first().map_or(0, Vec::len);
        (0..resources).any(|resource| {
            let (mut needed, mut is_usable) = (0_i128, vec![false; self.free.len()]);
            for demand in demands.iter().filter(|demand| amount(demand.needs, resource) > 0) {
                needed += i128::from(demand.lost) * i128::from(amount(demand.needs, resource));
                (demand.offers.iter()).for_each(|offer| is_usable[offer.host] |= offer.fitting > 0);
            }
            let usable = self.free.iter().zip(is_usable).filter(|(_, is_usable)| *is_usable);
            needed > usable.map(|(free, _)| i128::from(free[resource])).sum()
        })
    }
}

impl Demand<'_> {
    /// Returns the offer of a host on which at least one replica fits.
    fn offer(&self, host: usize) -> Option<&Offer> {
        let at = self.offers.binary_search_by_key(&host, |offer| offer.host).ok()?;
        Some(&self.offers[at]).filter(|offer| offer.fitting > 0)
    }
}

/// Returns how many replicas the rivals can block if each blocks as many as its size allows. This
/// bound is exact if all replicas have the same size.
fn displaced_at_most(own: &Demand<'_>, rivals: &[&Demand<'_>]) -> i64 {
    let displaced = rivals.iter().map(|rival| {
        let each = (own.needs.iter()).map(|(resource, mine)| (amount(rival.needs, *resource) + mine - 1) / mine);
        rival.lost.saturating_mul(each.max().unwrap_or(0))
    });
    displaced.fold(0, i64::saturating_add)
}

fn take(free: &mut [i64], needs: &Needs, replicas: i64) {
    for (resource, amount) in needs {
        free[*resource] = free[*resource].saturating_sub(amount.saturating_mul(replicas));
    }
}

/// Tries all assignments of replicas to hosts. The scheduler can end with exactly those in which no
/// further replica fits.
struct Search<'a> {
    /// The demands that take a resource, each with its index among all demands.
    demands: Vec<(usize, &'a Demand<'a>)>,
    free: Vec<Vec<i64>>,
    /// The current assignment: by demand, then by offer.
    assigned: Vec<Vec<i64>>,
    /// The fewest and the most assigned replicas of each demand so far.
    ranges: Vec<(i64, i64)>,
    /// Whether the demands without resources fit, and whether an assignment has all the others.
    others_fit: bool,
    all_fit_once: bool,
}

impl<'a> Search<'a> {
    /// Returns `None` if there are too many assignments, or the size of a host is unknown.
    fn new(capacity: &Capacity, all: &'a [Demand<'a>], fits: &[Fit]) -> Option<Search<'a>> {
        let (demands, others): (Vec<_>, Vec<_>) = all.iter().enumerate().partition(|(_, own)| !own.needs.is_empty());
        let mut assignments = 1.0;
        for (_, demand) in &demands {
            let hosts = demand.offers.iter().filter(|offer| offer.fitting > 0).count();
            // The ways to put up to `lost` replicas on these hosts: a binomial coefficient.
            assignments *= (1..=hosts)
                .map(|host| 1.0 + demand.lost as f64 / host as f64)
                .product::<f64>();
            if assignments > MOST_ASSIGNMENTS || demand.offers.iter().any(|offer| !offer.is_known) {
                return None;
            }
        }
        Some(Search {
            free: capacity.free.clone(),
            assigned: demands.iter().map(|(_, own)| vec![0; own.offers.len()]).collect(),
            ranges: vec![(PLENTY, 0); demands.len()],
            others_fit: (others.iter()).all(|(index, own)| fits[*index].most == own.lost.unsigned_abs()),
            all_fit_once: false,
            demands,
        })
    }

    /// Makes the ranges exact. Returns whether some replica is certain to find no host.
    fn narrow(mut self, fits: &mut [Fit]) -> bool {
        self.assign(0, 0, 0);
        for ((index, _), (least, most)) in self.demands.iter().zip(&self.ranges) {
            (fits[*index].least, fits[*index].most) = (least.unsigned_abs(), most.unsigned_abs());
        }
        !(self.others_fit && self.all_fit_once)
    }

    /// Tries all numbers of replicas for one offer of one demand, which has `placed` replicas on
    /// its earlier offers.
    fn assign(&mut self, demand: usize, offer: usize, placed: i64) {
        let Some(&(_, own)) = self.demands.get(demand) else {
            return self.record();
        };
        let mut open = own.offers.iter().enumerate().skip(offer);
        let Some((offer, &Offer { host, fitting, .. })) = open.find(|(_, open)| open.fitting > 0 && placed < own.lost)
        else {
            return self.assign(demand + 1, 0, 0);
        };
        let most = count(own.needs, |resource| self.free[host][resource]);
        for replicas in 0..=most.min(fitting).min(own.lost - placed) {
            take(&mut self.free[host], own.needs, replicas);
            self.assigned[demand][offer] = replicas;
            self.assign(demand, offer + 1, placed + replicas);
            take(&mut self.free[host], own.needs, -replicas);
        }
        self.assigned[demand][offer] = 0;
    }

    fn record(&mut self) {
        let mut all_fit = true;
        for ((_, own), assigned) in self.demands.iter().zip(&self.assigned) {
            if assigned.iter().sum::<i64>() < own.lost {
                let takes_more = |(offer, assigned): (&Offer, &i64)| {
                    *assigned < offer.fitting && count(own.needs, |resource| self.free[offer.host][resource]) > 0
                };
                if own.offers.iter().zip(assigned).any(takes_more) {
                    return;
                }
                all_fit = false;
            }
        }
        self.all_fit_once |= all_fit;
        for (range, assigned) in self.ranges.iter_mut().zip(&self.assigned) {
            let placed = assigned.iter().sum();
            *range = (range.0.min(placed), range.1.max(placed));
        }
    }
}
