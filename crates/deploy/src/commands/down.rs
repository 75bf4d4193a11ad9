//! Runs `down`: removes services and networks and, on request, volumes and hosts.

mod images;
mod question;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

pub use images::RemovedImages;

use super::history;
use super::manage_hosts::finished;
use crate::data;
use crate::error::DeployError;
use crate::hosts::cloud_volumes::removal::{self, VolumeRemoval};
use crate::hosts::{remove_hosts, resources};
use crate::lock::{self, Lock};
use crate::operator::Operator;
use crate::pipeline::{self, Command, Planned, Planner};
use crate::pool::{self, ports};
use crate::session::Session;
use crate::state::command_text;
use crate::state::revisions::Revisions;
use crate::step_context::StepContext;
use crate::steps::execute;
use crate::steps::{bind_copies, hooks, stop_timeout};
use futures_util::future::BoxFuture;
use hoist_compose::Project;
use hoist_engine::error::Logged;
use hoist_engine::observation::ObservedNode;
use hoist_engine::{Engines, Observation, labels};
use hoist_hosts::{Host, ProviderKind, ResourceChange};
use hoist_plan::{self as plan, Note, Plan, Step};

/// Options of `down`.
#[derive(Debug, Clone, Default)]
pub struct DownOptions {
    /// The parts of the project to remove.
    pub what: plan::DownPlanOptions,
    /// The images to remove from the hosts.
    pub images: Option<RemovedImages>,
    /// Remove the pool's hosts too.
    pub hosts: bool,
    /// Continue even if other projects use the hosts, or hosts do not answer.
    pub force: bool,
}

/// Removes a project.
///
/// # Errors
///
/// Describes what could not be removed. The next run continues there.
pub fn down(
    project: Arc<Project>,
    operator: &Operator,
    options: DownOptions,
) -> BoxFuture<'_, Result<(), DeployError>> {
    Box::pin(async move {
        let options = without_shared_hosts(&project, operator, &options);
        let flags = [
            ("--volumes", options.what.volumes),
            ("--remove-orphans", options.what.remove_orphans),
            ("--rmi local", options.images == Some(RemovedImages::Local)),
            ("--rmi all", options.images == Some(RemovedImages::All)),
            ("--hosts", options.hosts),
            ("--force", options.force),
        ];
        let words = command_text::of("down", &flags, &options.what.services);
        lock::while_holding(&project.name, operator, &words, async |lock, operator| {
            remove(&project, operator, options, lock).await
        })
        .await
    })
}

fn without_shared_hosts(project: &Project, operator: &Operator, options: &DownOptions) -> DownOptions {
    let environment = &project.environment;
    if options.hosts && environment.shares_pool {
        let message = format!(
            "the hosts stay: pool `{}` is that of project `{}`",
            project.pool.name, environment.base
        );
        operator
            .events
            .warn_with(message, "`hoist hosts down` removes them once no project runs there");
    }
    DownOptions {
        hosts: options.hosts && !environment.shares_pool,
        ..options.clone()
    }
}

/// The hosts go after the pipeline, whose last stages need the cluster.
async fn remove(
    project: &Arc<Project>,
    operator: &Operator,
    options: DownOptions,
    lock: &Lock,
) -> Result<(), DeployError> {
    let (started, planner) = (Instant::now(), Down::new(project, &options));
    let (mut changes, volumes, hooks_outcome) = match Command::new(project, operator, None, "")
        .change_with(&planner, lock)
        .await
    {
        Ok(done) => {
            let ProjectRemoval { volumes, context, .. } = done.planned.sequence;
            (
                done.changes,
                volumes.filter(|_| planner.forces_hosts()),
                hooks::check_pre_stop(&context),
            )
        }
        Err(error) => {
            if matches!(error, DeployError::NoHosts { .. }) && options.what.volumes && options.what.services.is_empty()
            {
                data::remembered::store(project, operator, &[]);
            }
            (0, planner.without_cluster(error)?, Ok(()))
        }
    };
    if planner.removes_hosts() {
        lock.leave_to_the_cluster().await;
        changes += remove_hosts::remove_hosts(project, operator, options.force, Some(&project.name)).await?;
    } else if !planner.has_cluster.load(Ordering::Relaxed) {
        let unused = ports::usage(&Observation::default(), ports::Ports::new());
        changes += resources::update_ports(operator, &pool::providers(project, operator)?, &unused).await?;
    }
    changes += removal::run(volumes.as_ref(), operator, &no_engines(), false)
        .await?
        .len();
    finished("down", project, operator, changes, started);
    hooks_outcome
}

/// Plans `down` without changing anything.
///
/// # Errors
///
/// The pool does not answer, or [`down`] would refuse the command.
pub fn plan<'a>(
    project: &'a Project,
    operator: &'a Operator,
    options: &'a DownOptions,
) -> BoxFuture<'a, Result<Plan, DeployError>> {
    Box::pin(async move {
        let options = &without_shared_hosts(project, operator, options);
        let planner = Down::new(project, options);
        let (mut plan, volumes) = match pipeline::dry_run(project, operator, &planner, &mut Plan::default()).await {
            Ok(planned) => (planned.plan, planned.sequence.shown_volumes),
            Err(error) => {
                let volumes = planner.without_cluster(error)?;
                (
                    Plan::default(),
                    removal::run(volumes.as_ref(), operator, &no_engines(), true).await?,
                )
            }
        };
        let hosts = planner.plan_hosts(operator).await?;
        plan.steps.extend(
            volumes
                .into_iter()
                .map(|(change, _)| Step::from(change))
                .chain(hosts.steps),
        );
        plan.notes.extend(hosts.notes);
        Ok(plan)
    })
}

fn no_engines() -> Engines {
    Engines {
        manager: None,
        hosts: [].into(),
    }
}

struct Down<'a> {
    project: &'a Project,
    options: &'a DownOptions,
    has_cluster: AtomicBool,
}

/// What `down` removes after its steps.
struct ProjectRemoval<'a> {
    context: StepContext,
    images: BTreeSet<String>,
    volumes: Option<VolumeRemoval<'a>>,
    /// Only for a dry run or a question.
    shown_volumes: Vec<(ResourceChange, u64)>,
    /// No service of the project remains.
    is_complete: bool,
}

impl<'a> Down<'a> {
    fn new(project: &'a Project, options: &'a DownOptions) -> Self {
        Down {
            project,
            options,
            has_cluster: project.hosts.is_empty().into(),
        }
    }

    fn removes_hosts(&self) -> bool {
        self.options.hosts && !self.project.hosts.is_empty()
    }

    /// Hosts that are deleted give up their Cinder volumes also if they do not answer.
    fn forces_hosts(&self) -> bool {
        self.options.hosts && self.options.force
    }

    async fn plan_hosts(&self, operator: &Operator) -> Result<Plan, DeployError> {
        if !self.removes_hosts() {
            return Ok(Plan::default());
        }
        remove_hosts::planned(self.project, operator, self.options.force, Some(&self.project.name)).await
    }

    /// Returns the volumes to delete if the command continues after this error of the pipeline.
    fn without_cluster(&self, error: DeployError) -> Result<Option<VolumeRemoval<'a>>, DeployError> {
        use DeployError::{Cluster, Engine, NoHosts, NoLeader, NotReady};
        match error {
            _ if self.has_cluster.load(Ordering::Relaxed) => return Err(error),
            NoHosts { .. } => {}
            // Partially created hosts never answer. Their removal checks whether they may have data.
            NotReady { .. } | NoLeader { .. } | Cluster(_) | Engine(_) if self.options.hosts => {}
            _ => return Err(error),
        }
        Ok(VolumeRemoval::of(
            self.project,
            &Observation::default(),
            &self.options.what,
        ))
    }
}

impl<'a> Planner for Down<'a> {
    type Sequence = ProjectRemoval<'a>;

    fn deploys(&self) -> bool {
        false
    }

    fn changes_definitions(&self) -> bool {
        !self.options.hosts
    }

    async fn observe(&self, session: &Session) -> Result<Observation, DeployError> {
        self.has_cluster.store(true, Ordering::Relaxed);
        session.observe_existing().await
    }

    async fn plan(&self, session: &Session, observed: &Observation) -> Result<Planned<Self::Sequence>, DeployError> {
        let (project, options, operator, pool) = (self.project, self.options, &session.operator, &session.pool);
        // Check this before anything stops, so that a refused command changes nothing.
        let hosts = self.plan_hosts(operator).await?;
        if options.what.volumes && !options.hosts && !options.force {
            check_all_answer(pool, observed)?;
        }
        // Without a Compose file, the last revision defines the services and the order in which
        // they stop.
        let applied = match options.what.whole && project.services.is_empty() {
            true => history::last_applied(project, operator, pool).await,
            false => None,
        };
        let applied = applied.as_ref().unwrap_or(project);
        check_named(applied, observed, &options.what)?;
        let left = plan::left_running(applied, observed, &options.what);
        if options.hosts && !options.force && !left.is_empty() {
            return Err(DeployError::ServicesLeft {
                project: project.name.clone(),
                services: left.into_iter().map(str::to_owned).collect(),
            });
        }
        let is_complete = left.is_empty();
        let mut images = BTreeSet::new();
        if let Some(which) = options.images {
            let revisions = Revisions::of(&project.name, operator, &pool.engines);
            // An unreadable revision must not keep a project from being removed.
            let last = revisions.last_services(observed).await.logged().flatten();
            images = images::select(applied, observed, &last.unwrap_or_default(), &options.what, which);
        }
        for host in silent_hosts(pool, observed).into_iter().filter(|_| !options.hosts) {
            operator.events.warn_with(
                format!("host `{host}` does not answer, so its containers and volumes stay"),
                "repeat this command when the host answers",
            );
        }
        let (mut plan, context) = (plan::down(applied, observed, &options.what), session.step_context());
        let volumes = VolumeRemoval::of(project, observed, &options.what);
        let asks = options.what.volumes && observed.target().is_cluster() && operator.events.can_ask();
        let shown = volumes.as_ref().filter(|_| asks || session.is_dry_run);
        let shown_volumes = removal::run(shown, operator, &pool.engines, true).await?;
        if session.is_dry_run {
            let note = |image| Note::of(format!("image `{image}` is removed, unless it is still in use"));
            plan.notes.extend(images.iter().map(note));
        } else if asks {
            Box::pin(question::ask(&context, observed, &plan, &shown_volumes, &hosts.notes)).await?;
        }
        let removal = ProjectRemoval {
            context,
            images,
            volumes,
            shown_volumes,
            is_complete,
        };
        Ok(Planned::new(plan, removal))
    }

    async fn run_steps(
        &self,
        session: &Session,
        observed: &Observation,
        planned: &Planned<Self::Sequence>,
    ) -> Result<usize, DeployError> {
        let (project, options, operator, pool) = (self.project, self.options, &session.operator, &session.pool);
        let (own, context, what) = (&planned.sequence, &planned.sequence.context, &options.what);
        let mut replicas = Vec::from_iter(&observed.replicas);
        replicas.retain(|replica| what.is_chosen(replica.service()));
        let steps = execute::execute(&planned.plan, context);
        let mut changes = stop_timeout::during(context, replicas, what.timeout, steps).await?;
        let volumes = own.volumes.as_ref().filter(|_| !self.forces_hosts());
        changes += removal::run(volumes, operator, &pool.engines, false).await?.len();
        if own.is_complete {
            let is_deleted = |host: &&Host| {
                options.hosts && host.provider != ProviderKind::Ssh && project.hosts.contains_key(&host.group)
            };
            let deleted: Vec<&str> = pool.hosts.iter().filter(is_deleted).map(|host| &*host.name).collect();
            bind_copies::remove(context, observed, &deleted).await?;
        }
        Box::pin(data::forget_removed(
            project,
            operator,
            &pool.engines,
            observed.clone(),
            what,
        ))
        .await?;
        // After an interruption here, only the last revision has the digests of the images.
        let images = images::remove(&own.images, &pool.engines, operator).await?;
        if own.is_complete {
            // The revisions are of no use without the configs and secrets that they refer to.
            Revisions::of(&project.name, operator, &pool.engines).forget().await?;
        }
        Ok(changes + images)
    }
}

/// Returns the hosts that an observation lacks, including stopped ones.
fn silent_hosts<'a>(pool: &'a pool::Pool, observed: &Observation) -> BTreeSet<&'a str> {
    pool.unobserved_hosts(observed)
        .chain(pool.unconnected_hosts())
        .collect()
}

/// Fails if a member of the cluster may have volumes that `down --volumes` would leave behind. A
/// later deployment would start on them.
fn check_all_answer(pool: &pool::Pool, observed: &Observation) -> Result<(), DeployError> {
    let mut hosts = silent_hosts(pool, observed);
    // A node that is up, but has no host, belongs to a group of another project.
    let is_host = |name: &str| pool.hosts.iter().any(|host| host.name == name);
    hosts.retain(|host| ObservedNode::of_host(observed.nodes(), host).is_some_and(|node| !node.ready || is_host(host)));
    if hosts.is_empty() {
        return Ok(());
    }
    let hosts = hosts.into_iter().map(|host| (host.to_owned(), "no answer".to_owned()));
    Err(DeployError::Unchecked { hosts: hosts.collect() })
}

/// Fails if a named service is not in the file. Without a file, the labels of existing services and
/// containers provide the names.
fn check_named(project: &Project, observed: &Observation, what: &plan::DownPlanOptions) -> Result<(), DeployError> {
    let mut known: indexmap::IndexSet<&String> = project.services.keys().collect();
    if what.whole {
        known.extend(
            observed
                .services
                .iter()
                .filter_map(|found| found.labels.get(labels::SERVICE)),
        );
        known.extend(
            observed
                .containers
                .iter()
                .filter_map(|found| found.labels.get(labels::SERVICE)),
        );
    }
    match what.services.iter().find(|service| !known.contains(service)) {
        Some(service) => Err(DeployError::NoSuchService {
            service: service.clone(),
            project: project.name.clone(),
            known: known.into_iter().cloned().collect(),
        }),
        None => Ok(()),
    }
}
