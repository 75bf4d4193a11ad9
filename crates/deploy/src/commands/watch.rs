//! Runs `watch`: applies changes of files to all replicas, according to `develop.watch`.
//!
//! Changes are collected in numbered batches. Hoist remembers the last batch of each container, so
//! new containers and hosts that did not answer get exactly the changes that they missed.

mod rules;
mod swarm_restart;
mod tree;

use std::collections::{BTreeSet, HashMap};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::sync::{Mutex, mpsc};
use tokio::time::{Instant, timeout};

use self::rules::ActiveRule;
use self::tree::Tree;
use super::lifecycle::{self, RestartOptions};
use super::up;
use crate::commands::selection::Selection;
use crate::error::DeployError;
use crate::lock;
use crate::operator::Operator;
use crate::pool::{self, Pool};
use crate::state::{audit, command_text};
use crate::steps::images::remove_if_unnamed;
use hoist_compose::model::{Hook, Project, Service, WatchAction};
use hoist_engine::error::cause_chain;
use hoist_engine::observation::ObservedContainer;
use hoist_engine::{Engine, EngineError, ImageName, labels};
use hoist_plan::resources::images::{self, ImageOptions};
use hoist_plan::{Intent, UpOptions, hook_command};

/// A batch ends after this time without events. An editor's save causes several.
const QUIET: Duration = Duration::from_millis(40);
/// A batch ends after this time even if events continue.
const LONGEST_BATCH: Duration = Duration::from_millis(250);
/// How often Hoist checks for new replicas.
const POLL: Duration = Duration::from_secs(1);
/// How long a silent host may delay the next batch.
const LIST_TIMEOUT: Duration = Duration::from_secs(3);

/// The watched files of a project.
pub struct ProjectWatch {
    project: Arc<Project>,
    options: UpOptions,
    services: Vec<WatchedService>,
}

/// The context that all watched services share.
struct WatchContext<'a> {
    operator: &'a Operator,
    pool: &'a Pool,
    options: &'a UpOptions,
    prune: bool,
    /// Held while a service needs the project's lock.
    turn: Mutex<()>,
    show_failure: &'a dyn Fn(DeployError),
}

/// One service with its files and replicas.
struct WatchedService {
    service: Service,
    selection: Selection,
    rules: Vec<ActiveRule>,
    mounted: Vec<Tree>,
    events: mpsc::UnboundedReceiver<PathBuf>,
    batch: u64,
    /// The last batch that each container got, by id.
    synced: HashMap<String, u64>,
    /// Problems that were reported and still exist.
    problems: BTreeSet<String>,
    base_image: Option<ImageName>,
}

impl ProjectWatch {
    /// Starts to collect changes for the services of this `up`. Call it before `up`, so that no
    /// change during a build is lost. Returns `None` if there is nothing to watch.
    ///
    /// # Errors
    ///
    /// A service is unknown, or a rule cannot be used.
    pub fn open(project: &Arc<Project>, options: &UpOptions) -> Result<Option<ProjectWatch>, DeployError> {
        up::check_named(project, &options.services)?;
        let intent = Intent::from(options);
        let mut services = Vec::new();
        for service in project
            .services
            .values()
            .filter(|service| intent.selects(project, service))
        {
            let (sender, events) = mpsc::unbounded_channel();
            services.push(WatchedService {
                service: service.clone(),
                selection: Selection {
                    project: Arc::clone(project),
                    by_labels: false,
                    services: vec![service.name.clone()],
                    hosts: Vec::new(),
                    index: None,
                    one_offs: false,
                },
                rules: rules::of_service(service, &sender)?,
                mounted: rules::mounted(project, service, &sender)?,
                events,
                batch: 0,
                synced: HashMap::new(),
                problems: BTreeSet::new(),
                base_image: None,
            });
        }
        services.retain(|watched| !watched.rules.is_empty() || !watched.mounted.is_empty());
        Ok((!services.is_empty()).then(|| ProjectWatch {
            project: Arc::clone(project),
            options: options.clone(),
            services,
        }))
    }

    /// Applies changes until the operator interrupts. A failed action goes to `show_failure`, and
    /// the next change tries again. `prune` removes the images that rebuilds replace.
    ///
    /// # Errors
    ///
    /// The pool does not answer at the start.
    pub async fn run(
        mut self,
        prune: bool,
        operator: &Operator,
        show_failure: &dyn Fn(DeployError),
    ) -> Result<(), DeployError> {
        let operator = &Operator {
            wait_for_lock: true,
            ..operator.clone()
        };
        let words = command_text::of("watch", &[], &self.options.services);
        let pool = audit::recorded(
            &self.project.name,
            operator,
            &words,
            pool::reached(&self.project, operator),
        )
        .await?;
        let context = WatchContext {
            operator,
            pool: &pool,
            options: &self.options,
            prune,
            turn: Mutex::new(()),
            show_failure,
        };
        join_all(self.services.iter_mut().map(|watched| watched.sync(&context))).await;
        context.note("Watch enabled".to_owned());
        join_all(
            self.services
                .iter_mut()
                .map(|watched| Box::pin(watched.follow(&context))),
        )
        .await;
        Ok(())
    }
}

impl WatchContext<'_> {
    fn note(&self, message: String) {
        self.operator.events.note(message);
    }

    fn warn(&self, message: String) {
        self.operator.events.warn(message);
    }

    /// Runs an action that locks the project, and shows its failure.
    async fn in_turn(&self, action: impl Future<Output = Result<(), DeployError>>) {
        let _turn = self.turn.lock().await;
        if !self.operator.interrupt.is_cancelled() {
            action.await.unwrap_or_else(self.show_failure);
        }
    }
}

impl WatchedService {
    async fn follow(&mut self, context: &WatchContext<'_>) {
        while let Some(paths) = context.operator.interrupt.run_until_cancelled(self.next_paths()).await {
            let before = self.batch;
            self.batch += 1;
            for tree in self
                .rules
                .iter_mut()
                .map(|rule| &mut rule.tree)
                .chain(&mut self.mounted)
            {
                if let Err(error) = tree.refresh(&paths, self.batch) {
                    context.warn(format!("changes in {} may be missed: {error}", tree.root.display()));
                }
            }
            if self.rules.iter().any(|rule| rule.tree.changed_since(before)) {
                tracing::debug!(service = self.service.name, "batch complete");
            }
            let rebuilds = self.is_due(WatchAction::Rebuild, before);
            let deploys = rebuilds || self.mounted.iter().any(|tree| tree.changed_since(before));
            if deploys {
                context.in_turn(Box::pin(self.deploy(context, rebuilds))).await;
            }
            // `up` reverts a Swarm service to the image without synced files.
            let lost_layer = deploys && self.base_image.is_some() && self.is_due(WatchAction::SyncRestart, 0);
            let started_too_early = self.sync(context).await || lost_layer;
            if started_too_early
                || self.is_due(WatchAction::Restart, before)
                || self.is_due(WatchAction::SyncRestart, before)
            {
                context.in_turn(Box::pin(self.restart(context))).await;
            }
        }
    }

    fn is_due(&self, action: WatchAction, since: u64) -> bool {
        self.rules
            .iter()
            .any(|rule| rule.definition.action == action && rule.tree.changed_since(since))
    }

    /// Returns the paths of the next file events. Returns an empty set when it is time to check for
    /// new replicas.
    async fn next_paths(&mut self) -> BTreeSet<PathBuf> {
        let Ok(Some(first)) = timeout(POLL, self.events.recv()).await else {
            return BTreeSet::new();
        };
        let (mut paths, started) = (BTreeSet::from([first]), Instant::now());
        while started.elapsed() < LONGEST_BATCH
            && let Ok(Some(path)) = timeout(QUIET, self.events.recv()).await
        {
            paths.insert(path);
        }
        paths
    }

    /// Runs `up` for this service, which also copies its bind mounts.
    async fn deploy(&self, context: &WatchContext<'_>, build: bool) -> Result<(), DeployError> {
        let (project, first) = (&self.selection.project, context.options);
        let options = UpOptions {
            services: self.selection.services.clone(),
            no_deps: true,
            scale: first.scale.clone(),
            images: ImageOptions {
                build,
                quiet_build: first.images.quiet_build,
                ..ImageOptions::default()
            },
            detach: first.detach,
            stop_timeout: first.stop_timeout,
            ignore_orphans: true,
            ..UpOptions::default()
        };
        let builder = context.operator.builder().await.filter(|_| build && context.prune);
        let former = match &builder {
            Some(builder) => builder.image(images::name(project, &self.service).as_str()).await?,
            None => None,
        };
        up::up(Arc::clone(project), context.operator, &options).await?;
        if let Some(former) = former {
            let hosts = context
                .pool
                .engines
                .hosts
                .values()
                .filter(|_| !project.hosts.is_empty());
            join_all(
                hosts
                    .chain(&builder)
                    .map(|engine| remove_if_unnamed(engine, &former.id)),
            )
            .await;
        }
        Ok(())
    }

    fn labels(&self) -> [String; 2] {
        [
            self.selection.label(),
            format!("{}={}", labels::SERVICE, self.service.name),
        ]
    }

    async fn restart(&mut self, context: &WatchContext<'_>) -> Result<(), DeployError> {
        let [of_project, of_service] = self.labels();
        let selection = &self.selection;
        let (project, name) = (&selection.project, &self.service.name);
        let manager = context
            .pool
            .engines
            .manager
            .as_ref()
            .filter(|_| self.rules.iter().any(|rule| rule.has_files_for(None)));
        let running = async || match manager {
            Some(manager) => manager
                .services(&[&of_project, &of_service])
                .await
                .map(|mut all| all.pop()),
            None => Ok(None),
        };
        if running().await?.is_none() {
            lifecycle::restart(&self.selection, context.operator, &RestartOptions::default()).await?;
        } else {
            let (service, rules, base) = (&self.service, &self.rules, &mut self.base_image);
            lock::while_holding(
                &project.name,
                context.operator,
                &format!("watch {name}"),
                async |lock, operator| {
                    let pool = lock.reach(project, operator).await?;
                    let Some(running) = running().await? else { return Ok(()) };
                    let steps = selection.step_context(operator, pool.engines.clone());
                    swarm_restart::restart(&steps, service, running, rules, base)
                        .await
                        .map_err(|error| error.of_service(name))
                },
            )
            .await?;
        }
        context.note(format!("service `{name}` restarted"));
        Ok(())
    }

    /// Syncs files to all replicas. Returns whether one received files that require a restart. For
    /// a Swarm service, those files are already in its image.
    async fn sync(&mut self, context: &WatchContext<'_>) -> bool {
        if !self.rules.iter().any(|rule| rule.has_files_for(None)) && !self.is_due(WatchAction::SyncExec, 0) {
            return false;
        }
        let hosts = join_all(
            context
                .pool
                .engines
                .hosts
                .values()
                .map(|engine| self.sync_host(context, engine)),
        );
        let results = context
            .operator
            .interrupt
            .run_until_cancelled(hosts)
            .await
            .unwrap_or_default();
        let (mut problems, mut replicas, mut needs_restart) = (BTreeSet::new(), 0, false);
        for result in results.into_iter().flatten() {
            match result {
                Ok((container, files)) => {
                    let since = self.synced.insert(container.id.clone(), self.batch).unwrap_or(0);
                    needs_restart |= files > 0 && !container.is_task() && self.is_due(WatchAction::SyncRestart, since);
                    replicas += usize::from(files > 0);
                }
                // The container was removed in the meantime.
                Err(error) if error.is_not_found() => {}
                Err(error) => {
                    problems.insert(cause_chain(&error));
                }
            }
        }
        let name = &self.service.name;
        for problem in problems.difference(&self.problems) {
            context.warn(format!(
                "service `{name}` is not in sync, and Hoist keeps trying: {problem}"
            ));
        }
        self.problems = problems;
        if replicas > 0 {
            let noun = if replicas == 1 { "replica" } else { "replicas" };
            context.note(format!("service `{name}`: synced {replicas} {noun}"));
        }
        needs_restart
    }

    /// Returns each container of the host with the number of its changed files.
    async fn sync_host(
        &self,
        context: &WatchContext<'_>,
        engine: &Engine,
    ) -> Vec<Result<(ObservedContainer, usize), EngineError>> {
        let [project, service] = self.labels();
        let mut containers = match engine
            .with_timeout(LIST_TIMEOUT)
            .containers(&[&project, &service])
            .await
        {
            Ok(containers) => containers,
            Err(error) => return vec![Err(error)],
        };
        // A container that has crashed needs the corrected file. An ended task never starts again.
        containers.retain(|found| {
            self.selection.has(found) && (found.is_running() || !found.is_task() && found.state == "exited")
        });
        join_all(
            containers
                .into_iter()
                .map(|found| self.sync_replica(context, engine, found)),
        )
        .await
    }

    async fn sync_replica(
        &self,
        context: &WatchContext<'_>,
        engine: &Engine,
        container: ObservedContainer,
    ) -> Result<(ObservedContainer, usize), EngineError> {
        let since = self.synced.get(&container.id).copied();
        let mut files = 0;
        for rule in &self.rules {
            files += rule.sync(engine, &container.id, since).await?;
        }
        for rule in self
            .rules
            .iter()
            .filter(|rule| rule.tree.changed_since(since.unwrap_or(0)))
        {
            if let (WatchAction::SyncExec, Some(hook), "running") =
                (rule.definition.action, &rule.definition.exec, container.state.as_str())
            {
                run_command(context, engine, &container, hook).await;
            }
        }
        Ok((container, files))
    }
}

async fn run_command(context: &WatchContext<'_>, engine: &Engine, container: &ObservedContainer, hook: &Hook) {
    let name = hoist_engine::logs::replica_name(container);
    let running = engine.exec(&container.id, hook_command(hook), |output| {
        for line in String::from_utf8_lossy(&output.bytes).lines() {
            context.note(format!("{name} | {line}"));
        }
    });
    let problem = match timeout(context.operator.service_timeout, running).await {
        Ok(Ok(0)) => return,
        Ok(Ok(code)) => format!("exited with code {code}"),
        Ok(Err(error)) => format!("failed: {}", cause_chain(&error)),
        Err(_) => "did not finish in time".to_owned(),
    };
    context.warn(format!("the command of `sync+exec` in `{name}` {problem}"));
}
