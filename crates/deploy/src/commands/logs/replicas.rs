//! Lists the containers of a project on all its hosts, including those of Swarm tasks.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::Instant;

use crate::commands::selection::Selection;
use crate::operator::Operator;
use crate::pool::{self, Pool};
use crate::steps::containers::final_name;
use hoist_compose::Project;
use hoist_engine::observation::ObservedContainer;
use hoist_engine::{Engine, EngineError, Engines, labels};

/// A host that takes longer is missing in this list.
const ANSWER_LIMIT: Duration = Duration::from_secs(10);

/// The result of listing the containers once.
pub(super) struct FoundReplicas {
    /// When the first request was sent.
    pub began: Instant,
    /// Number of hosts that were asked.
    pub asked: usize,
    pub replicas: Vec<LoggedReplica>,
    pub activity: Activity,
    /// Hosts that did not answer.
    pub silent: Vec<(String, EngineError)>,
    /// The cluster has a ready host whose engine was not asked.
    pub unreached: bool,
}

/// Whether more log lines may follow.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Activity {
    /// A container runs or restarts, the cluster is about to start one, or a silent host may run
    /// one.
    Running,
    /// A container was created but not started yet.
    Starting,
    None,
    /// The pool has no hosts any more.
    NoHosts,
}

impl FoundReplicas {
    /// Returns the result for a pool without hosts.
    pub fn without_hosts() -> FoundReplicas {
        FoundReplicas {
            began: Instant::now(),
            asked: 0,
            replicas: Vec::new(),
            activity: Activity::NoHosts,
            silent: Vec::new(),
            unreached: false,
        }
    }
}

pub(super) struct LoggedReplica {
    pub container: ObservedContainer,
    pub run: Run,
}

/// One run of a container, from its start to its end.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Run {
    Running,
    /// The run has ended. Its start time distinguishes it from the next run.
    Over {
        started: Option<String>,
    },
}

/// Lists the selected containers.
pub(super) async fn find(engines: &Engines, selection: &Selection) -> FoundReplicas {
    let began = Instant::now();
    let label = selection.label();
    let wanted = |labels: &BTreeMap<String, String>| {
        labels
            .get(labels::SERVICE)
            .is_some_and(|service| selection.has_service(service))
    };
    let mut hosts: Vec<(&String, &Engine)> = engines.hosts.iter().collect();
    hosts.retain(|(host, _)| selection.has_host(host));
    let on_hosts = hosts.into_iter().map(|(host, engine)| async {
        let engine = engine.with_timeout(ANSWER_LIMIT);
        (host.clone(), on_host(&engine, &label, selection).await)
    });
    let awaited = async {
        let Some(manager) = &engines.manager else {
            return ClusterActivity::default();
        };
        let manager = manager.with_timeout(ANSWER_LIMIT);
        let own = [label.as_str()];
        let (tasks, nodes) = tokio::join!(manager.tasks(&own), manager.nodes());
        let (Ok(tasks), Ok(nodes)) = (tasks, nodes) else {
            // Without an answer, assume that something still runs.
            return ClusterActivity {
                runs: true,
                ..ClusterActivity::default()
            };
        };
        let (ready, lost): (Vec<_>, Vec<_>) = nodes.iter().partition(|node| node.ready);
        let is_lost = |id: &String| lost.iter().any(|node| node.id == *id);
        let mut tasks = tasks.iter().filter(|task| wanted(&task.labels));
        ClusterActivity {
            runs: tasks.any(|task| task.may_run() && !task.node_id.as_ref().is_some_and(is_lost)),
            unreached: ready.iter().any(|node| !engines.hosts.contains_key(node.host_name())),
            lost: lost.into_iter().map(|node| node.host_name().to_owned()).collect(),
        }
    };
    let (on_hosts, awaited) = tokio::join!(join_all(on_hosts), awaited);
    let mut found = FoundReplicas {
        began,
        asked: on_hosts.len(),
        replicas: Vec::new(),
        activity: Activity::None,
        silent: Vec::new(),
        unreached: awaited.unreached,
    };
    for (host, outcome) in on_hosts {
        match outcome {
            Ok(replicas) => found.replicas.extend(replicas),
            Err(error) => found.silent.push((host, error)),
        }
    }
    let runs =
        |replica: &LoggedReplica| matches!(replica.container.state.as_str(), "running" | "paused" | "restarting");
    let may_run = |(host, _): &(String, EngineError)| !awaited.lost.contains(host);
    let is_created = |replica: &LoggedReplica| replica.container.state == "created";
    if awaited.runs || found.replicas.iter().any(runs) || found.silent.iter().any(may_run) {
        found.activity = Activity::Running;
    } else if found.replicas.iter().any(is_created) {
        found.activity = Activity::Starting;
    }
    found.replicas.retain(|replica| !is_created(replica));
    found
}

/// Information that comes from the cluster instead of its hosts.
#[derive(Default)]
struct ClusterActivity {
    runs: bool,
    unreached: bool,
    /// Hosts that are down. Their replicas write no more lines.
    lost: Vec<String>,
}

async fn on_host(engine: &Engine, label: &str, selection: &Selection) -> Result<Vec<LoggedReplica>, EngineError> {
    let mut containers = engine.containers(&[label]).await?;
    for name in selection
        .services
        .iter()
        .filter(|name| super::SYSTEM_SERVICES.contains(&name.as_str()))
    {
        for mut found in engine
            .containers(&[&format!("{}={name}", labels::TASK_SERVICE_NAME)])
            .await?
        {
            found.labels.insert(labels::SERVICE.to_owned(), name.clone());
            containers.push(found);
        }
    }
    // The containers of `hoist run` are the runs of a job.
    let of_jobs = Selection {
        one_offs: true,
        ..selection.clone()
    };
    let is_job = |name: &str| {
        selection
            .project
            .services
            .get(name)
            .is_some_and(|own| own.job.is_some())
    };
    containers.retain(|found| if is_job(found.service()) { &of_jobs } else { selection }.has(found));
    join_all(containers.into_iter().map(|mut container| async {
        container.name = final_name(&container.name).to_owned();
        let run = match container.state.as_str() {
            "running" | "paused" => Run::Running,
            "created" => Run::Over { started: None },
            // The container of a task never runs again.
            _ if container.labels.contains_key(labels::TASK) => Run::Over { started: None },
            _ => match engine.inspect_container(&container.id).await {
                Ok(found) => Run::Over {
                    started: found.state.and_then(|state| state.started_at),
                },
                Err(error) if error.is_not_found() => Run::Over { started: None },
                Err(error) => return Err(error),
            },
        };
        Ok(LoggedReplica { container, run })
    }))
    .await
    .into_iter()
    .collect()
}

/// Returns whether the pool's hosts were removed. Stopped hosts do not count, because they may run
/// again.
pub(super) async fn has_no_hosts(project: &Project, operator: &Operator) -> bool {
    match pool::providers(project, operator) {
        Ok(_) if pool::viewing::access(project, operator).is_some() => false,
        Ok(providers) => providers.list().await.is_ok_and(|hosts| hosts.is_empty()),
        Err(_) => false,
    }
}

/// Returns the addresses of the engines by host.
pub(super) fn endpoints(pool: &Pool) -> BTreeMap<&str, &str> {
    let engines = pool.engines.hosts.iter();
    engines
        .map(|(host, engine)| (host.as_str(), engine.endpoint()))
        .collect()
}
