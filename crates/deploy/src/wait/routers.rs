//! Runs commands in the routers, which see the pool as requests do.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::join_all;
use parking_lot::Mutex;

use super::condition::{INTERVAL, keeps_running, ready_if};
use crate::error::StepError;
use crate::step_context::StepContext;
use hoist_engine::error::{Logged, cause_chain};
use hoist_engine::{Engine, EngineError, Progress, WaitError, models};
use hoist_plan::ingress::NAME;

const ANSWER_LIMIT: Duration = Duration::from_secs(15);
/// How long the hosts may take to add replicas to DNS, or to remove stopping ones.
const DNS_LIMIT: Duration = Duration::from_secs(10);
/// HAProxy drops an address within this time after DNS has: see `discovery.cfg.j2`.
const DROPPED: Duration = Duration::from_secs(1);

/// A running router.
#[derive(Clone)]
pub(crate) struct Router {
    engine: Engine,
    container: String,
    pub node: String,
    pub networks: Vec<String>,
}

/// Returns those of the hosts that answer. `None` if the pool has no ingress.
pub(crate) async fn running(context: &StepContext) -> Result<Option<Vec<Router>>, EngineError> {
    let manager = context.manager()?;
    let Some(routers) = manager.service(NAME).await? else {
        return Ok(None);
    };
    let ids = [routers.id.as_str()];
    let (tasks, nodes) = tokio::try_join!(manager.tasks_of(&ids), manager.nodes())?;
    let all = tasks.iter().filter(|task| keeps_running(task)).filter_map(|task| {
        let node = nodes.iter().find(|node| Some(&node.id) == task.node_id.as_ref())?;
        let networks = task.spec.as_ref()?.networks.iter().flatten();
        Some(Router {
            engine: context.engine(node.host_name()).ok()?.with_timeout(ANSWER_LIMIT),
            container: task.container_id.clone()?,
            node: node.id.clone(),
            networks: networks.filter_map(|network| network.target.clone()).collect(),
        })
    });
    Ok(Some(all.collect()))
}

impl Router {
    /// Returns the output of a command, or why it has failed.
    pub(crate) async fn run(&self, words: Vec<String>) -> Result<String, String> {
        let command = models::ExecConfig {
            cmd: Some(words),
            ..models::ExecConfig::default()
        };
        let mut output = Vec::new();
        let asking = self.engine.exec(&self.container, command, |chunk| {
            if !chunk.stderr {
                output.extend_from_slice(&chunk.bytes);
            }
        });
        match tokio::time::timeout(ANSWER_LIMIT, asking).await {
            Ok(Ok(0)) => Ok(String::from_utf8_lossy(&output).into_owned()),
            Ok(Ok(code)) => Err(format!("the check exited with code {code}")),
            Ok(Err(error)) => Err(cause_chain(&error)),
            Err(_) => Err(format!("{} takes too long", self.engine.name)),
        }
    }
}

/// Waits until each router has a replica of these Swarm services, and warns of those that get none. A router
/// learns of a replica on another host later than the one that has checked it.
pub(crate) async fn until_all_route(context: &StepContext, names: &[&str]) -> Result<(), StepError> {
    if names.is_empty() {
        return Ok(());
    }
    let late = Mutex::new(Vec::new());
    let check = || async {
        let routers = running(context).await?.unwrap_or_default();
        let reports = join_all(routers.iter().map(|router| router.engine.unserved())).await;
        let mut late = late.lock();
        late.clear();
        for (router, report) in routers.iter().zip(reports) {
            let unserved = report.logged().flatten().unwrap_or_default();
            let lacking = names.iter().filter(|name| unserved.contains_key(**name));
            late.extend(lacking.map(|name| (router.engine.name.clone(), *name)));
        }
        Ok::<_, EngineError>(ready_if(late.is_empty(), ""))
    };
    if let Err(WaitError::Failed(error)) = context.wait(NAME, DNS_LIMIT, INTERVAL).until(check).await? {
        return Err(error.into());
    }
    for (host, name) in late.into_inner() {
        context.events.warn_with(
            format!("the router on {host} reaches no replica of `{name}`, so requests through it fail"),
            "run `hoist doctor` to check the networks between the hosts",
        );
    }
    Ok(())
}

/// Waits until the ingress sends nothing new to the stopping tasks of the Swarm service with this id.
/// `name`: its name in the DNS of the routers. Returns false if a host has not confirmed that.
pub(crate) async fn until_bypassed(context: &StepContext, id: &str, name: &str) -> Result<bool, StepError> {
    let (manager, ids) = (context.manager()?, [id]);
    let command = vec!["getent".to_owned(), "ahostsv4".to_owned(), format!("tasks.{name}")];
    let check = || async {
        let (tasks, addresses, routers) =
            tokio::try_join!(manager.tasks_of(&ids), manager.task_addresses(id), running(context))?;
        let stopping = tasks
            .iter()
            .filter(|task| task.is_stopping())
            .filter_map(|task| addresses.get(&task.id));
        let old = BTreeSet::from_iter(stopping.flat_map(|own| own.values().map(ToString::to_string)));
        if old.is_empty() {
            return Ok(Progress::Ready(Duration::ZERO));
        }
        let routers = routers.unwrap_or_default();
        let answers = join_all(routers.iter().map(|router| router.run(command.clone()))).await;
        let lacks_old = |answer: String| answer.split_whitespace().all(|word| !old.contains(word));
        let is_confirmed = !answers.is_empty() && answers.into_iter().all(|answer| answer.is_ok_and(lacks_old));
        Ok::<_, EngineError>(if is_confirmed {
            Progress::Ready(DROPPED)
        } else {
            Progress::Pending(String::new())
        })
    };
    match context.wait(name, DNS_LIMIT, INTERVAL).until(check).await? {
        Ok(pause) => context.pause(pause).await.map(|()| true),
        Err(WaitError::TimedOut { .. }) => Ok(false),
        Err(WaitError::Failed(error)) => Err(error.into()),
    }
}

/// Does the same as [`until_bypassed`] for the old routers. They refuse new connections before its time limit.
pub(crate) async fn until_old_are_bypassed(context: &StepContext, id: &str) -> Result<(), StepError> {
    until_bypassed(context, id, &format!("{NAME}.{NAME}")).await.map(drop)
}
