//! Waits until routes answer, by asking from inside the pool: a router runs
//! `provision/ingress/ask.sh`.

mod former_pages;

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use super::failure_log;
use super::routers::{self, Router};
use crate::error::StepError;
use crate::event::ServiceProgress;
use crate::step_context::StepContext;
use hoist_engine::observation::{ObservedService, ObservedTask, TaskState};
use hoist_engine::{Progress, models};
use hoist_plan::ingress::ClaimedRoute;
use hoist_plan::ingress::questions::{self, Question};

/// How long a replica that has finished starting may fail a check.
const FAILURE_TIMEOUT: Duration = Duration::from_secs(15);

/// Pause after a failed check. Each check starts a process in a router.
const PAUSE: Duration = Duration::from_millis(400);

/// Waits until each route of a service has a replica that passes its check, and a request to its
/// port gets through. Does nothing for a service without routes or replicas.
pub(crate) async fn until_served(
    context: &StepContext,
    service: &str,
    found: &ObservedService,
) -> Result<(), StepError> {
    if found.replicas == Some(0) {
        return Ok(());
    }
    RouteWatch::new(context, service, &found.id, &found.spec)
        .wait(false)
        .await
}

/// Waits until all running replicas of the service with this id pass the checks of the routes in
/// `spec`. `pages`: see [`RouteWatch::with_pages`].
pub(crate) async fn until_all_pass(
    context: &StepContext,
    service: &str,
    id: &str,
    spec: &models::ServiceSpec,
    pages: &BTreeSet<usize>,
) -> Result<(), StepError> {
    RouteWatch::new(context, service, id, spec)
        .with_pages(pages)
        .wait(true)
        .await
}

/// A check that has failed.
#[derive(Clone)]
struct Failure {
    reason: String,
    task: Option<ObservedTask>,
    /// Since when waiting seems pointless.
    is_final_since: Option<Instant>,
}

#[derive(Default)]
struct Seen {
    router: Option<Router>,
    turn: usize,
    failure: Option<Failure>,
    has_waited: bool,
}

/// Repeated checks of the routes of one service.
pub(crate) struct RouteWatch<'a> {
    context: &'a StepContext,
    service: &'a str,
    /// The Swarm service whose replicas are asked.
    id: &'a str,
    routes: Vec<ClaimedRoute>,
    pages: BTreeSet<usize>,
    seen: Mutex<Seen>,
}

impl<'a> RouteWatch<'a> {
    pub(crate) fn new(context: &'a StepContext, service: &'a str, id: &'a str, spec: &models::ServiceSpec) -> Self {
        RouteWatch {
            context,
            service,
            id,
            routes: ClaimedRoute::of_spec(spec),
            pages: BTreeSet::new(),
            seen: Mutex::default(),
        }
    }

    /// Also asks for the paths of the routes at these positions, which [`Self::pages_of`] returns.
    pub(crate) fn with_pages(mut self, pages: &BTreeSet<usize>) -> Self {
        self.pages.clone_from(pages);
        self
    }

    fn seen(&self) -> parking_lot::MutexGuard<'_, Seen> {
        self.seen.lock()
    }

    /// Returns whether a running replica has failed a check before it passed.
    pub(crate) fn has_waited(&self) -> bool {
        self.seen().has_waited
    }

    async fn wait(&self, every_replica: bool) -> Result<(), StepError> {
        if self.routes.is_empty() {
            return Ok(());
        }
        let check = || async {
            let tasks = self.context.manager()?.tasks_of(&[self.id]).await?;
            let wanted: Vec<_> = tasks
                .iter()
                .filter(|task| task.desired_state <= TaskState::Running)
                .collect();
            let running: Vec<_> = (wanted.iter().copied().filter(|task| task.state == TaskState::Running)).collect();
            match (running.is_empty(), every_replica) {
                (true, true) => Ok(Progress::Ready(())),
                (true, false) => self.failed("no replica runs".to_owned(), None, wanted.is_empty()).await,
                (false, _) => self.check(&running, every_replica).await,
            }
        };
        let passed = self.context.wait_for(self.service, check).await;
        self.explain(passed).await?;
        if self.has_waited()
            && let Some(found) = self.context.manager()?.service(self.id).await?
        {
            let tasks = self.context.manager()?.tasks_of(&[self.id]).await?;
            let now = crate::error::RestoredReplicas::of_service(&found, &tasks);
            let (replicas, healthy) = (now.up, now.checked);
            (self.context).report_progress(self.service, ServiceProgress::Running { replicas, healthy });
        }
        Ok(())
    }

    /// Checks once whether all these replicas pass.
    pub(crate) async fn check_replicas(&self, tasks: &[&ObservedTask]) -> Result<Progress<()>, StepError> {
        self.check(tasks, true).await
    }

    /// Unless `every_replica` must pass, one for each route is enough, and the listeners are asked too.
    async fn check(&self, tasks: &[&ObservedTask], every_replica: bool) -> Result<Progress<()>, StepError> {
        let Some(router) = self
            .router(tasks.first().and_then(|task| task.node_id.as_ref()))
            .await?
        else {
            return self
                .failed("no router of the ingress answers".to_owned(), None, false)
                .await;
        };
        let addresses = self.context.manager()?.task_addresses(self.id).await?;
        // While replicas are starting, each request through a listener would count as an error of the route.
        let asks_listeners = !every_replica && self.seen().failure.as_ref().is_none_or(|own| own.task.is_none());
        let mut asked: Vec<(usize, Option<&ObservedTask>, Question)> = Vec::new();
        for (index, route) in self.routes.iter().enumerate() {
            for task in tasks {
                let mut own = addresses.get(&task.id).into_iter().flatten();
                let Some((_, address)) = own.find(|(network, _)| router.networks.contains(network)) else {
                    self.seen().router = None;
                    return self
                        .failed("the routers are not in its network".to_owned(), None, true)
                        .await;
                };
                let address = address.to_string();
                let question = match route.page(&address) {
                    Some(page) if self.pages.contains(&index) => page,
                    _ => route.check(&address),
                };
                asked.push((index, Some(task), question));
            }
            asked.extend(asks_listeners.then(|| (index, None, route.request())));
        }
        let command = questions::command(&Vec::from_iter(asked.iter().map(|(_, _, question)| question)));
        let output = match router.run(command).await {
            Ok(output) => output,
            Err(reason) => {
                // The router may have been replaced.
                self.seen().router = None;
                return self
                    .failed(format!("no router of the ingress answers: {reason}"), None, false)
                    .await;
            }
        };
        let problems: Vec<_> = (asked.iter().enumerate())
            .map(|(number, (_, _, question))| question.problem(number, &output))
            .collect();
        let passes = |route: usize| {
            let mut all = asked.iter().zip(&problems);
            all.any(|((index, task, _), problem)| *index == route && task.is_some() && problem.is_none())
        };
        for ((route, task, question), problem) in asked.iter().zip(&problems) {
            if let Some(problem) = problem
                .as_ref()
                .filter(|_| every_replica || task.is_none() || !passes(*route))
            {
                let problem = match task.filter(|_| question.is_refused(problem)) {
                    Some(task) => question.with_listeners(problem, &self.listeners(task).await),
                    None => problem.clone(),
                };
                let has_started = task.is_none_or(|task| {
                    task.state == TaskState::Running && (task.health_checked || !problem.may_be_starting)
                });
                return self.failed(problem.text, *task, has_started).await;
            }
        }
        if every_replica || asks_listeners {
            return Ok(Progress::Ready(()));
        }
        self.seen().failure = None;
        Ok(Progress::Pending("the routers are not checked yet".to_owned()))
    }

    /// Returns where a replica listens. One that has only just begun to fail may still be starting.
    async fn listeners(&self, task: &ObservedTask) -> BTreeSet<SocketAddr> {
        match (self.context.engine_of_task(task).await, &task.container_id) {
            (Some(engine), Some(id)) if self.has_waited() => engine.listeners(id).await,
            _ => BTreeSet::new(),
        }
    }

    /// Prefers the router of `node`, which knows the address of a new replica there before the others.
    async fn router(&self, node: Option<&String>) -> Result<Option<Router>, StepError> {
        if let Some(router) = self.seen().router.clone() {
            return Ok(Some(router));
        }
        let Some(mut all) = routers::running(self.context).await? else {
            return Err(self
                .error("the pool has no ingress; `hoist up` creates it".to_owned(), None)
                .await);
        };
        let mut seen = self.seen();
        // After a failure of one router, another one gets its turn.
        let near = all.iter().position(|own| seen.turn == 0 && Some(&own.node) == node);
        seen.turn += 1;
        seen.router = (!all.is_empty()).then(|| all.swap_remove(near.unwrap_or(seen.turn % all.len())));
        Ok(seen.router.clone())
    }

    /// Notes a failed check. `is_final` means that more time is unlikely to help.
    async fn failed(
        &self,
        reason: String,
        task: Option<&ObservedTask>,
        is_final: bool,
    ) -> Result<Progress<()>, StepError> {
        let (is_new, is_final_since) = {
            let mut seen = self.seen();
            let before = seen.failure.take();
            let is_new = before.as_ref().is_none_or(|before| before.reason != reason);
            let since = is_final.then(|| {
                before
                    .and_then(|before| before.is_final_since)
                    .unwrap_or_else(Instant::now)
            });
            seen.has_waited |= task.is_some_and(|task| task.state == TaskState::Running);
            seen.failure = Some(Failure {
                reason: reason.clone(),
                task: task.cloned(),
                is_final_since: since,
            });
            (is_new, since)
        };
        if is_final_since.is_some_and(|since| since.elapsed() >= FAILURE_TIMEOUT) {
            return Err(self.error(reason, task).await);
        }
        if is_new && task.is_some_and(|task| task.state == TaskState::Running) {
            let progress = ServiceProgress::Checking { reason: reason.clone() };
            self.context.report_progress(self.service, progress);
        }
        self.context.pause(PAUSE).await?;
        Ok(Progress::Pending(if self.has_waited() {
            String::new()
        } else {
            reason
        }))
    }

    /// Replaces the error of an exceeded time limit with that of the last failed check.
    pub(crate) async fn explain<T>(&self, outcome: Result<T, StepError>) -> Result<T, StepError> {
        let failure = self.seen().failure.clone();
        match (outcome, failure) {
            (Err(StepError::TimedOut { seconds, .. }), Some(Failure { reason, task, .. })) => Err(self
                .error(format!("{reason}, also after {seconds} s"), task.as_ref())
                .await),
            (outcome, _) => outcome,
        }
    }

    async fn error(&self, reason: String, task: Option<&ObservedTask>) -> StepError {
        let log = match task {
            Some(task) => failure_log::of_task(self.context, task).await,
            None => Vec::new(),
        };
        let service = self.service.to_owned();
        StepError::RouteFailed { service, reason, log }
    }
}
