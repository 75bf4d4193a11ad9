//! Shares one list of the cluster's tasks between all steps that wait for services. Only one
//! request runs at a time, and only while a step waits.
//!
//! Also handles hosts that are down: they cannot report that their replicas stopped, and the
//! cluster waits a day before it assumes that.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Mutex;
use tokio::time::Instant;

use super::task_history::{self, TaskHistory};
use hoist_engine::error::Logged;
use hoist_engine::observation::{ObservedNode, ObservedTask, TaskState};
use hoist_engine::{Engine, EngineError, labels};

/// The time between two requests, for each task in the last list. A list costs the manager about a
/// tenth of this, and the manager also has to start and stop the replicas.
const PAUSE_PER_TASK: Duration = Duration::from_millis(2);
const SHORTEST_PAUSE: Duration = Duration::from_millis(50);
const LONGEST_PAUSE: Duration = Duration::from_millis(500);
/// Interval between queries of the nodes while replicas are stopping.
const NODES: Duration = Duration::from_secs(1);
/// A node counts as down if it was not ready for this time. After an election, all nodes are
/// briefly not ready.
const DOWN: Duration = Duration::from_secs(5);

/// A shared list of the tasks of one project, of services with another label, or of one service.
#[derive(Clone)]
pub(crate) struct TaskWatch {
    manager: Option<Engine>,
    services: Services,
    last: Arc<Mutex<Option<TaskList>>>,
    nodes: Arc<Mutex<Nodes>>,
    /// The names of hosts, by node id. They do not change while steps run.
    hosts: Arc<Mutex<BTreeMap<String, String>>>,
    histories: Arc<parking_lot::Mutex<BTreeMap<String, TaskHistory>>>,
}

#[derive(Clone)]
enum Services {
    WithLabel(String),
    WithId(String),
}

/// The times at which nodes were first seen as not ready, by node id.
#[derive(Default)]
struct Nodes {
    asked: Option<Instant>,
    unready: BTreeMap<String, Instant>,
}

impl Nodes {
    fn note(&mut self, nodes: &[ObservedNode], now: Instant) {
        let unready = nodes.iter().filter(|node| !node.ready);
        let since = |node: &ObservedNode| self.unready.get(&node.id).copied().unwrap_or(now);
        self.unready = unready.map(|node| (node.id.clone(), since(node))).collect();
        self.asked = Some(now);
    }

    /// Marks stopping replicas on hosts that are down as orphaned. The cluster does the same after
    /// a day.
    fn give_up(&self, tasks: &mut [ObservedTask], now: Instant) {
        let down = |node: &String| self.unready.get(node).is_some_and(|since| now - *since >= DOWN);
        for task in tasks.iter_mut().filter(|task| leaves(task)) {
            if task.node_id.as_ref().is_some_and(down) {
                task.state = TaskState::Orphaned;
            }
        }
    }
}

fn leaves(task: &ObservedTask) -> bool {
    task.may_run() && task.desired_state > TaskState::Running
}

/// The time of the request and its result.
type TaskList = (Instant, Arc<Vec<ObservedTask>>);

impl TaskWatch {
    pub(crate) fn new(manager: Option<Engine>, project: &str) -> Self {
        TaskWatch::of_label(manager, &format!("{}={project}", labels::STACK_NAMESPACE))
    }

    /// Creates a shared list of the tasks of services with this label.
    pub(crate) fn of_label(manager: Option<Engine>, label: &str) -> Self {
        TaskWatch::of(manager, Services::WithLabel(label.to_owned()))
    }

    /// Creates a shared list of the tasks of the service with this id.
    pub(crate) fn of_service(manager: Engine, id: &str) -> Self {
        TaskWatch::of(Some(manager), Services::WithId(id.to_owned()))
    }

    fn of(manager: Option<Engine>, services: Services) -> Self {
        TaskWatch {
            manager,
            services,
            last: Arc::default(),
            nodes: Arc::default(),
            hosts: Arc::default(),
            histories: Arc::default(),
        }
    }

    /// Returns the name of a task's host; `None` if the task has none, or no manager answers.
    pub(crate) async fn host_of(&self, task: &ObservedTask) -> Option<String> {
        let id = task.node_id.as_ref()?;
        let mut hosts = self.hosts.lock().await;
        if !hosts.contains_key(id) {
            let nodes = self.manager.as_ref()?.nodes().await.logged()?;
            hosts.extend(nodes.iter().map(|node| (node.id.clone(), node.host_name().to_owned())));
        }
        hosts.get(id).cloned()
    }

    /// Returns what the lists have shown since the last call.
    pub(crate) fn take_histories(&self) -> Vec<TaskHistory> {
        std::mem::take(&mut *self.histories.lock()).into_values().collect()
    }

    /// Returns the tasks, newest first, as they were at `since` or later.
    pub(crate) async fn since(&self, since: Instant) -> Result<Arc<Vec<ObservedTask>>, EngineError> {
        let mut last = self.last.lock().await;
        if let Some((at, tasks)) = last.as_ref() {
            if *at >= since {
                return Ok(Arc::clone(tasks));
            }
            // All steps that ask during this pause get the next list.
            let pause = PAUSE_PER_TASK.saturating_mul(u32::try_from(tasks.len()).unwrap_or(u32::MAX));
            tokio::time::sleep_until(*at + pause.clamp(SHORTEST_PAUSE, LONGEST_PAUSE)).await;
        }
        let Some(manager) = &self.manager else {
            return Ok(Arc::default());
        };
        let at = Instant::now();
        let mut tasks = match &self.services {
            Services::WithLabel(label) => manager.tasks(&[label]).await?,
            Services::WithId(id) => manager.tasks_of(&[id]).await?,
        };
        if tasks.iter().any(leaves) {
            let mut nodes = self.nodes.lock().await;
            if nodes.asked.is_none_or(|asked| asked.elapsed() >= NODES) {
                nodes.note(&manager.nodes().await?, at);
            }
            nodes.give_up(&mut tasks, at);
        }
        task_history::note(&mut self.histories.lock(), &tasks, at);
        let tasks = Arc::new(tasks);
        *last = Some((at, Arc::clone(&tasks)));
        Ok(tasks)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn steps_that_wait_at_the_same_time_share_lists() {
        let simulation = hoist_simulated_engine::Simulation::cluster(&["lab-1"]).await;
        let watch = &TaskWatch::new(simulation.engines().manager, "shop");
        let started = Instant::now();
        let steps = (0..24).map(|step| async move {
            for _ in 0..3 {
                tokio::time::sleep(Duration::from_millis(step * 3)).await;
                watch.since(Instant::now()).await.unwrap();
            }
        });
        futures_util::future::join_all(steps).await;
        let lists = simulation.take_calls().len() as u32;
        assert!(SHORTEST_PAUSE * (lists - 1) <= started.elapsed(), "{lists} lists");
    }

    #[test]
    fn tasks_leaving_a_down_node_are_marked_orphaned() {
        let node = |ready| ObservedNode {
            id: "n1".to_owned(),
            ready,
            ..ObservedNode::default()
        };
        let task = |desired_state| ObservedTask {
            id: "t1".to_owned(),
            service_id: "s1".to_owned(),
            node_id: Some("n1".to_owned()),
            slot: Some(1),
            state: TaskState::Running,
            desired_state,
            ..ObservedTask::default()
        };
        let start = Instant::now();
        let states = |nodes: &Nodes, seconds: u64| {
            let mut tasks = [task(TaskState::Shutdown), task(TaskState::Running)];
            nodes.give_up(&mut tasks, start + Duration::from_secs(seconds));
            tasks.map(|task| task.state)
        };
        let mut nodes = Nodes::default();
        nodes.note(&[node(false)], start);
        assert_eq!(states(&nodes, 1), [TaskState::Running; 2]);
        nodes.note(&[node(false)], start + Duration::from_secs(4));
        assert_eq!(states(&nodes, 6), [TaskState::Orphaned, TaskState::Running]);
        nodes.note(&[node(true)], start + Duration::from_secs(7));
        assert_eq!(states(&nodes, 20), [TaskState::Running; 2]);
    }
}
