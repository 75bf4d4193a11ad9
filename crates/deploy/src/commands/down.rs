//! Runs `down`: removes services and networks and, on request, volumes and hosts.

mod images;
mod preview;
mod question;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Instant;

pub use images::RemovedImages;

use super::manage_hosts::finished;
use crate::data;
use crate::error::DeployError;
use crate::hosts::cloud_volumes::removal::{self, VolumeRemoval};
use crate::hosts::remove_hosts::{self, HostRemoval};
use crate::lock::held::Held;
use crate::lock::{self, Lock};
use crate::operator::Operator;
use crate::pipeline::planner::{Change, Description, Observes, Planner, Planning};
use crate::pipeline::{Command, Outcome, Planned, Run};
use crate::pool::{self, ports};
use crate::session::Session;
use crate::state::revisions::{self, Revisions};
use crate::state::{audit, command_text};
use crate::steps::{bind_copies, hooks, resources};
use futures_util::future::BoxFuture;
use hoist_compose::Project;
use hoist_engine::error::Logged;
use hoist_engine::observation::ObservedNode;
use hoist_engine::{Engines, Observation, labels};
use hoist_hosts::{Host, ProviderKind, ResourceChange};
use hoist_plan::{self as plan, Action, Note, Plan};
use parking_lot::Mutex;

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

impl DownOptions {
    fn host_removal(&self) -> HostRemoval {
        HostRemoval::WithProject {
            volumes: self.what.volumes,
            force: self.force,
        }
    }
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
        let options = for_environment(&project, operator, &options).await?;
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

async fn for_environment(
    project: &Project,
    operator: &Operator,
    options: &DownOptions,
) -> Result<DownOptions, DeployError> {
    let (environment, mut options) = (&project.environment, options.clone());
    if options.hosts
        && environment.shares_pool
        && let Some(reason) = Box::pin(why_hosts_stay(project, operator, options.force)).await?
    {
        let hint =
            "`down --hosts` of the last project removes them; `hoist hosts down --force` deletes all that they have";
        operator.events.warn_with(format!("the hosts stay: {reason}"), hint);
        options.hosts = false;
    }
    // The branch that had further services may be gone.
    if environment.preview.is_some() && options.what.volumes && options.what.services.is_empty() {
        (options.what.whole, options.what.remove_orphans) = (true, true);
    }
    Ok(options)
}

/// Returns why an environment may not remove the pool that it shares. Not even `--force` takes it from the others.
async fn why_hosts_stay(project: &Project, operator: &Operator, force: bool) -> Result<Option<String>, DeployError> {
    let (survey, name) = (pool::survey(project, &operator.quiet()).await?, &project.pool.name);
    let Some(manager) = &survey.engines.manager else {
        // Without `--force`, the removal itself refuses hosts that may have data.
        let is_unknown = force && survey.may_have_a_cluster();
        return Ok(is_unknown.then(|| format!("pool `{name}` does not say which projects use it")));
    };
    let (_, mut others) = pool::users::of(manager).await?;
    others.remove(&project.name);
    let others: Vec<String> = others.iter().map(|other| format!("`{other}`")).collect();
    Ok((!others.is_empty()).then(|| format!("pool `{name}` also has {}", others.join(", "))))
}

/// Removes all of a project if it is a preview that has expired, and returns whether it was one.
pub(super) async fn of_expired(project: &Arc<Project>, operator: &Operator) -> Result<bool, DeployError> {
    let mut options = DownOptions::default();
    (options.what.volumes, options.what.whole, options.what.remove_orphans) = (true, true, true);
    let planner = preview::IfExpired::new(Down::new(project, &options));
    let command = Command::new(project, operator, None, "down --expired");
    let work = async |lock: &Lock, operator: &Operator| {
        audit::mark_as_preview(operator).await;
        Command { operator, ..command }.change_under(lock, &planner).await
    };
    lock::while_holding(&project.name, operator, command.words, work).await?;
    Ok(planner.has_begun())
}

/// The hosts go after the pipeline, whose last stages need the cluster.
async fn remove(
    project: &Arc<Project>,
    operator: &Operator,
    options: DownOptions,
    lock: &Lock,
) -> Result<(), DeployError> {
    let (started, planner) = (Instant::now(), Down::new(project, &options));
    let mut run = Run::new(Command::new(project, operator, None, ""), &planner, Some(lock))?;
    let outcome = run.finish().await;
    if matches!(outcome, Err(DeployError::NoHosts { .. })) && options.what.volumes && options.what.services.is_empty() {
        data::remembered::store(project, operator, &[]);
    }
    let (_, late) = planner.and_late_volumes(outcome, &run, operator).await?;
    // What is left of the pool has no cluster to hold a lock.
    let (mut changes, (held, _)) = (run.so_far.changes, lock.take_if_led(&no_engines(), &[]).await?);
    if planner.removes_hosts() {
        lock.leave_to_the_cluster().await;
        changes += remove_hosts::remove_hosts(project, operator, options.host_removal()).await?;
    } else if run.so_far.session.is_none() {
        let unused = ports::usage(&Observation::default(), ports::Ports::new());
        changes += resources::update_ports(held, operator, &pool::providers(project, operator)?, &unused).await?;
    }
    if !late.is_empty() {
        changes += removal::run(held, project, operator, &no_engines(), &late).await?;
    }
    finished("down", project, operator, changes, started);
    run.so_far.context.as_ref().map_or(Ok(()), hooks::check_pre_stop)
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
        let options = &for_environment(project, operator, options).await?;
        let planner = Down::new(project, options);
        let mut run = Run::new(
            Command::new(&Arc::new(project.clone()), operator, None, ""),
            &planner,
            None,
        )?;
        let outcome = run.finish().await;
        let (mut plan, changes) = planner.and_late_volumes(outcome, &run, operator).await?;
        if planner.removes_hosts() {
            let hosts = remove_hosts::planned(project, operator, options.host_removal()).await?;
            plan.steps.extend(hosts.steps);
            plan.notes.extend(hosts.notes);
        }
        plan.put_last((!changes.is_empty()).then_some(Action::RemoveCloudVolumes { changes }));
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
    /// The Cinder volumes that go after the hosts.
    late_volumes: Mutex<Vec<ResourceChange>>,
}

impl Planner for Down<'_> {
    fn describe(&self, _: &Project) -> Result<Description<'_>, DeployError> {
        Ok(Description {
            observes: Observes::Existing,
            changes_definitions: !self.options.hosts,
            ..Description::ON_EXISTING
        })
    }

    fn plan<'a>(&'a self, session: &'a Arc<Session>, observed: &'a Observation) -> Planning<'a> {
        Box::pin(async move {
            let (project, options, operator, pool) = (self.project, self.options, &session.operator, &session.pool);
            if options.what.volumes && !options.hosts && !options.force {
                check_all_answer(pool, observed)?;
            }
            // Without a Compose file, the last revision defines the services and the order in which
            // they stop.
            let applied = match options.what.whole && project.services.is_empty() {
                true => revisions::last_applied(project, operator, &pool.engines).await,
                false => None,
            };
            let applied = applied.as_ref().unwrap_or(project);
            check_named(applied, observed, &options.what)?;
            let mut plan = plan::down(applied, observed, &options.what);
            // Check this before anything stops, so that a refused command changes nothing.
            let mut losses = Vec::new();
            if self.removes_hosts() {
                let removal = options.host_removal();
                (_, losses) = remove_hosts::losses(project, operator, removal, &plan).await?;
            }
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
            let volumes = VolumeRemoval::of(project, observed, &options.what);
            let volumes = removal::plan(volumes.as_ref(), operator, &pool.engines).await?;
            if session.is_dry_run {
                let note = |image| Note::of(format!("image `{image}` is removed, unless it is still in use"));
                plan.notes.extend(images.iter().map(note));
            } else if options.what.volumes && observed.target().is_cluster() && operator.events.can_ask() {
                Box::pin(question::ask(
                    &session.step_context(),
                    observed,
                    &plan,
                    &volumes,
                    &losses,
                ))
                .await?;
            }
            if session.is_dry_run
                && is_complete
                && options.what.volumes
                && observed.unattended.preview(&project.name).is_some()
            {
                plan.notes.push(Note::of(
                    "the preview goes with its files and its built images".to_owned(),
                ));
            }
            let changes = Vec::from_iter(volumes.into_iter().map(|(change, _)| change));
            // Hosts that are deleted give up their Cinder volumes also if they do not answer.
            if options.hosts && options.force {
                self.late_volumes.lock().clone_from(&changes);
            } else if !changes.is_empty() {
                plan.put_last([Action::RemoveCloudVolumes { changes }]);
            }
            let replicas = observed
                .replicas
                .iter()
                .filter(|replica| options.what.is_chosen(replica.service()));
            let rest = Planned::new(plan, images);
            Ok(Change {
                kills: (replicas.collect(), options.what.timeout),
                ..rest.run_by(move |held, images| self.remove_rest(held, session, observed, images, is_complete))
            })
        })
    }
}

impl<'a> Down<'a> {
    fn new(project: &'a Project, options: &'a DownOptions) -> Self {
        Down {
            project,
            options,
            late_volumes: Mutex::default(),
        }
    }

    fn removes_hosts(&self) -> bool {
        self.options.hosts && !self.project.hosts.is_empty()
    }

    /// Returns the plan of the pipeline and the volumes to delete after it, if the command continues.
    async fn and_late_volumes(
        &self,
        outcome: Result<Outcome, DeployError>,
        run: &Run<'_>,
        operator: &Operator,
    ) -> Result<(Plan, Vec<ResourceChange>), DeployError> {
        use DeployError::{Cluster, Engine, NoHosts, NoLeader, NotReady};
        match outcome {
            Ok(outcome) => return Ok((outcome.planned.plan, self.late_volumes.lock().clone())),
            Err(error) if run.so_far.session.is_some() || self.project.hosts.is_empty() => return Err(error),
            Err(NoHosts { .. }) => {}
            // Partially created hosts never answer. Their removal checks whether they may have data.
            Err(NotReady { .. } | NoLeader { .. } | Cluster(_) | Engine(_)) if self.options.hosts => {}
            Err(error) => return Err(error),
        }
        let volumes = VolumeRemoval::of(self.project, &Observation::default(), &self.options.what);
        let changes = removal::plan(volumes.as_ref(), operator, &no_engines()).await?;
        Ok((Plan::default(), changes.into_iter().map(|(change, _)| change).collect()))
    }

    /// Removes images and records. `is_complete`: no service of the project remains.
    async fn remove_rest(
        &self,
        _: &Held,
        session: &Session,
        observed: &Observation,
        images: BTreeSet<String>,
        is_complete: bool,
    ) -> Result<usize, DeployError> {
        let (project, options, operator, pool) = (self.project, self.options, &session.operator, &session.pool);
        let ends_preview = is_complete && options.what.volumes && observed.unattended.preview(&project.name).is_some();
        if ends_preview {
            preview::remove_files(session, observed).await?;
        } else if is_complete {
            let is_deleted = |host: &&Host| {
                options.hosts && host.provider != ProviderKind::Ssh && project.hosts.contains_key(&host.group)
            };
            let deleted: Vec<&str> = pool.hosts.iter().filter(is_deleted).map(|host| &*host.name).collect();
            bind_copies::remove(&session.step_context(), observed, &deleted).await?;
        }
        Box::pin(data::forget_removed(
            project,
            operator,
            &pool.engines,
            observed.clone(),
            &options.what,
        ))
        .await?;
        // After an interruption here, only the last revision has the digests of the images.
        let images = images::remove(&images, &pool.engines, operator).await?;
        if is_complete {
            // The revisions are of no use without the configs and secrets that they refer to.
            Revisions::of(&project.name, operator, &pool.engines).forget().await?;
        }
        if ends_preview {
            return Ok(images + Box::pin(preview::forget(session, observed)).await?);
        }
        Ok(images)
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
        let services = observed.services.iter().map(|found| &found.labels);
        let all = services.chain(observed.containers.iter().map(|found| &found.labels));
        known.extend(all.filter_map(|own| own.get(labels::SERVICE)));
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
