//! Counts the new replicas that fit next to the old ones, and sets the pace of their update.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::ServicePlan;
use crate::engine_types::nanoseconds;
use crate::placement::{self, Reservation};
use crate::swarm::service_spec::ENGINES_GRACE;
use crate::swarm::spec_parts;
use hoist_engine::observation::{ObservedNode, ObservedTask};
use hoist_engine::{labels, models};

/// An engine takes a replica out of DNS this long before its stop signal.
const BEFORE_SIGNAL: Duration = Duration::from_secs(2);
const LONGEST_DELAY: Duration = Duration::from_secs(30);

/// The state of the pool before the trial replica.
#[derive(Debug, Clone, Default)]
pub struct Load {
    pub nodes: Vec<ObservedNode>,
    /// Those of the service. If it has reservations, those of all services.
    pub tasks: Vec<ObservedTask>,
    /// The available memory in bytes, by node id. A host that is missing has none to spare.
    pub available: BTreeMap<String, u64>,
    /// The memory of the largest old replica that was measured.
    pub used: u64,
}

/// How far a release can go at once.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Capacity {
    replicas: u64,
    /// The replicas that fit in addition to the old ones and the trial replica.
    spare: u64,
    limit: Limit,
    /// Swarm could put all new replicas on one host, because it counts the old ones too.
    may_gather: bool,
}

/// What prevents more replicas.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Limit {
    Memory,
    /// Reservations, addresses or the placement.
    Capacity,
    #[default]
    Unmeasured,
}

/// Returns the hosts on which Swarm may start a replica.
pub fn eligible<'a>(spec: &models::ServiceSpec, nodes: &'a [ObservedNode]) -> Vec<&'a ObservedNode> {
    let rules = spec_parts::constraints(spec);
    let fits = |node: &&ObservedNode| node.ready && node.active && placement::broken(rules, node).is_none();
    nodes.iter().filter(fits).collect()
}

struct HostUse<'a> {
    node: &'a ObservedNode,
    replicas: i64,
    reserved: Reservation,
    memory: Option<u64>,
}

impl Capacity {
    /// Places replicas of the service with this id as Swarm does: each on the host with the fewest, whatever
    /// its memory is.
    pub fn of(planned: &ServicePlan, id: &str, load: &Load) -> Capacity {
        let (template, shares) = (
            planned.spec.task_template.clone().unwrap_or_default(),
            planned.release.shares.max(1),
        );
        let mut wanted = Reservation::default();
        (0..shares).for_each(|_| wanted.add(&Reservation::of_task(&template)));
        let of_file = template
            .placement
            .and_then(|own| own.max_replicas)
            .filter(|most| *most > 0);
        let most = if placement::host_ports(&planned.spec).is_empty() {
            of_file.unwrap_or(i64::MAX)
        } else {
            1
        };
        let mut hosts = Vec::from_iter(eligible(&planned.spec, &load.nodes).into_iter().map(|node| {
            let tasks = load
                .tasks
                .iter()
                .filter(|task| task.may_run() && task.node_id.as_ref() == Some(&node.id));
            let mut reserved = Reservation::default();
            tasks
                .clone()
                .flat_map(|task| &task.spec)
                .for_each(|own| reserved.add(&Reservation::of_task(own)));
            HostUse {
                replicas: tasks
                    .map(|task| i64::from(task.service_id == id && !task.is_stopping()))
                    .sum(),
                // A program may need more while it starts.
                memory: load.available.get(&node.id).map(|bytes| bytes / 4 * 3 / shares),
                reserved,
                node,
            }
        }));
        let replicas = planned.replicas.unwrap_or(hosts.len() as u64);
        hosts.sort_by_key(|host| host.replicas);
        let may_gather =
            matches!(&hosts[..], [first, second, ..] if second.replicas.abs_diff(first.replicas) + 1 >= replicas);
        let mut placed = 0;
        let mut limit = if load.nodes.is_empty() {
            Limit::Unmeasured
        } else {
            Limit::Capacity
        };
        while placed < (replicas + 2).min(planned.release.addresses / shares) {
            let open = hosts
                .iter_mut()
                .filter(|host| host.replicas < most && host.reserved.check_capacity(host.node, &wanted).is_ok());
            let Some(host) = open.min_by_key(|host| (host.replicas, host.memory)) else {
                break;
            };
            let Some(left) = host.memory.and_then(|bytes| bytes.checked_sub(load.used)) else {
                limit = host.memory.map_or(Limit::Unmeasured, |_| Limit::Memory);
                break;
            };
            host.reserved.add(&wanted);
            (host.replicas, host.memory, placed) = (host.replicas + 1, Some(left), placed + 1);
        }
        Capacity {
            replicas,
            spare: placed.saturating_sub(1),
            limit,
            may_gather,
        }
    }

    /// Returns whether the next trial replica fits even while all old replicas stop.
    pub fn is_ample(self) -> bool {
        self.spare > self.replicas
    }

    /// Sets the pace for one update. Returns the note if the capacity slows it down.
    pub fn pace(self, planned: &mut ServicePlan) -> Option<String> {
        let most = self.replicas.saturating_sub(self.may_gather.into());
        let (spec, batch) = (&mut planned.spec, self.spare.min(most).max(1));
        let grace = spec_parts::container(spec).and_then(|own| own.stop_grace_period);
        let stop = grace
            .unwrap_or(nanoseconds(ENGINES_GRACE))
            .saturating_add(nanoseconds(BEFORE_SIGNAL));
        let update = spec.update_config.get_or_insert_default();
        update.parallelism = i64::try_from(batch).ok();
        // Swarm starts the next batch while the last one still stops. It waits for all else, but not for memory.
        update.delay =
            (self.limit == Limit::Memory && batch < self.replicas).then(|| stop.min(nanoseconds(LONGEST_DELAY)));
        spec.labels
            .get_or_insert_default()
            .insert(labels::PACE_OF_RELEASE.to_owned(), "true".to_owned());
        let reason = match self.limit {
            Limit::Memory => "the pool has no memory for more",
            Limit::Capacity => "the pool has no capacity for more",
            Limit::Unmeasured => "the hosts did not report how much memory it uses and how much is free",
        };
        (batch < most).then(|| {
            format!(
                "service `{}` replaces {batch} of {} replicas at a time: {reason}",
                planned.service, self.replicas
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn each_limit_bounds_the_batch() {
        let reserves = json!({"Resources": {"Reservations": {"MemoryBytes": 200}}});
        for (template, used, addresses, shares, expected) in [
            (json!({}), 10, 200, 1, (6, None, true)),
            (json!({}), 250, 200, 1, (5, Some(12), false)),
            (json!({}), 125, 200, 3, (3, Some(12), false)),
            (json!({}), 900, 200, 1, (1, Some(12), false)),
            (json!({}), 10, 5, 1, (4, None, false)),
            (reserves, 10, 200, 1, (3, None, false)),
            (json!({"Placement": {"MaxReplicas": 4}}), 10, 200, 1, (1, None, false)),
        ] {
            let spec = json!({"TaskTemplate": template, "Mode": {"Replicated": {"Replicas": 6}}});
            let mut planned = ServicePlan::from_previous_spec("web", serde_json::from_value(spec).unwrap());
            (planned.release.addresses, planned.release.shares) = (addresses, shares);
            let mut load = Load {
                used,
                ..Load::default()
            };
            for id in ["a", "b"].map(str::to_owned) {
                let spec = planned.spec.task_template.clone().map(Box::new);
                load.tasks.extend(vec![
                    ObservedTask {
                        node_id: Some(id.clone()),
                        spec,
                        ..Default::default()
                    };
                    3
                ]);
                load.available.insert(id.clone(), 1000);
                load.nodes.push(ObservedNode {
                    id,
                    ready: true,
                    active: true,
                    memory_bytes: 1000,
                    ..Default::default()
                });
            }
            let capacity = Capacity::of(&planned, "", &load);
            capacity.pace(&mut planned);
            let update = planned.spec.update_config.unwrap();
            let delay = update.delay.map(|own| own / 1_000_000_000);
            assert_eq!(
                (update.parallelism.unwrap(), delay, capacity.is_ample()),
                expected,
                "{template} {used}"
            );
        }
    }
}
