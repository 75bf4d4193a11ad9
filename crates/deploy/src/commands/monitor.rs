//! Measures the hosts, services and replicas of a project periodically, for `hoist monitor`.

use std::collections::{BTreeMap, HashMap};
use std::time::Instant;

use futures_util::future::join_all;

use super::inspect::ANSWER_LIMIT;
use super::ps::{self, MeshPorts, ReplicaStatus};
use crate::commands::selection::Selection;
use crate::error::DeployError;
use crate::pool::Pool;
use hoist_engine::activity::ContainerUsage;
use hoist_engine::error::Logged;
use hoist_engine::observation::{Health, ObservedContainer, ObservedNode};
use hoist_engine::{Observation, labels, observe};

/// The state of a job's replica that has done its work. The other states are those of containers.
pub const COMPLETED: &str = "completed";

/// The state of a project at one time.
#[derive(Debug, Clone, Default)]
pub struct Snapshot {
    /// Name and state of each host.
    pub hosts: Vec<(String, &'static str)>,
    /// Replicas by service.
    pub services: BTreeMap<String, Vec<MeasuredReplica>>,
}

/// One replica with its load.
#[derive(Debug, Clone, Default)]
pub struct MeasuredReplica {
    pub name: String,
    pub host: String,
    pub state: String,
    pub health: Option<Health>,
    pub restarts: u64,
    pub cpu_percent: f64,
    /// In bytes.
    pub memory: u64,
    /// Bytes per second since the last snapshot.
    pub receiving: u64,
    pub sending: u64,
}

/// Takes snapshots.
#[derive(Default)]
pub struct Sampler {
    /// The last measurement by container id.
    last: HashMap<String, (Instant, ContainerUsage)>,
}

impl Sampler {
    /// Measures the selected replicas, which takes up to two seconds.
    ///
    /// # Errors
    ///
    /// The cluster or the only engine does not answer.
    pub async fn snapshot(&mut self, selection: &Selection, pool: &Pool) -> Result<Snapshot, DeployError> {
        let (observed, _) = observe::observe_reachable(&pool.engines, &selection.project.name).await?;
        let all = ps::replicas(&observed, &pool.hosts, &MeshPorts::new());
        let mut shown: Vec<&ReplicaStatus> = all.iter().filter(|row| !row.container.is_one_off()).collect();
        // The tasks of one replica are adjacent in the list, the newest first.
        shown.dedup_by(|older, newer| older.name == newer.name && !older.is_current);
        shown.retain(|row| selection.has_service(&row.service) && selection.has_host(&row.container.host));
        let answers = join_all(shown.iter().map(|row| measure(&row.container, pool, &observed))).await;

        let mut snapshot = Snapshot::default();
        for host in pool.engines.hosts.keys().filter(|host| selection.has_host(host)) {
            snapshot.hosts.push((host.clone(), host_state(host, &observed)));
        }
        let deployed = observed
            .services
            .iter()
            .filter_map(|service| service.labels.get(labels::SERVICE));
        for service in deployed.filter(|service| selection.has_service(service)) {
            snapshot.services.insert(service.clone(), Vec::new());
        }
        let last = std::mem::take(&mut self.last);
        for (row, answer) in shown.into_iter().zip(answers) {
            let former = all.iter().filter(|other| other.name == row.name).skip(1);
            let mut measured = MeasuredReplica {
                name: row.name.clone(),
                host: row.container.host.clone(),
                state: if row.has_completed(&selection.project) {
                    COMPLETED
                } else {
                    &row.container.state
                }
                .to_owned(),
                health: row.container.health,
                restarts: former.filter(|task| task.message.is_some()).count() as u64,
                ..MeasuredReplica::default()
            };
            if let Some((at, usage, restarts)) = answer {
                measured.restarts += restarts;
                measured.cpu_percent = usage.cpu_percent;
                measured.memory = usage.memory;
                if let Some((then, before)) = last.get(&row.container.id) {
                    let rate =
                        |now: u64, before: u64| (now.saturating_sub(before) as f64 / (at - *then).as_secs_f64()) as u64;
                    measured.receiving = rate(usage.received, before.received);
                    measured.sending = rate(usage.sent, before.sent);
                }
                self.last.insert(row.container.id.clone(), (at, usage));
            }
            snapshot.services.entry(row.service.clone()).or_default().push(measured);
        }
        Ok(snapshot)
    }
}

/// Returns the time, a container's usage, and how often its engine has restarted it.
async fn measure(
    container: &ObservedContainer,
    pool: &Pool,
    observed: &Observation,
) -> Option<(Instant, ContainerUsage, u64)> {
    if container.id.is_empty() || !has_answered(&container.host, observed) {
        return None;
    }
    let engine = pool.engines.hosts.get(&container.host)?.with_timeout(ANSWER_LIMIT);
    let restarts = engine
        .inspect_container(&container.id)
        .await
        .logged()?
        .restart_count
        .unwrap_or(0);
    let usage = engine.usage(&container.id).await.logged()?;
    Some((Instant::now(), usage, restarts.unsigned_abs()))
}

fn has_answered(host: &str, observed: &Observation) -> bool {
    // Each host that answers has a list of images, even an empty one.
    observed.images.contains_key(host)
}

fn host_state(host: &str, observed: &Observation) -> &'static str {
    match ObservedNode::of_host(observed.nodes(), host) {
        Some(node) if !node.ready => "down",
        _ if !has_answered(host, observed) => "no answer",
        Some(node) if !node.active => "drained",
        _ => "ready",
    }
}
