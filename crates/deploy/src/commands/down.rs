//! Runs `down`: removes services and networks and, on request, volumes and hosts.

mod images;
mod question;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Instant;

pub use images::RemovedImages;

use super::history;
use crate::data;
use crate::error::DeployError;
use crate::event::Event;
use crate::hosts::cloud_volumes::removal::VolumeRemoval;
use crate::hosts::{remove_hosts, resources};
use crate::lock::{self, Lock};
use crate::operator::Operator;
use crate::pool::{self, ports};
use crate::session::until_hosts_answer;
use crate::state::command_text;
use crate::state::contents::Contents;
use crate::state::revisions::Revisions;
use crate::step_context::StepContext;
use crate::steps::execute;
use crate::steps::{bind_copies, hooks, stop_timeout};
use futures_util::future::BoxFuture;
use hoist_compose::Project;
use hoist_engine::observation::ObservedNode;
use hoist_engine::{Engines, Observation, labels, observe};
use hoist_hosts::{Host, ProviderKind};
use hoist_plan::{self as plan, Action, Note, Plan, Step};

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

async fn remove(
    project: &Arc<Project>,
    operator: &Operator,
    options: DownOptions,
    lock: &Lock,
) -> Result<(), DeployError> {
    let started = Instant::now();
    let mut all_goes = true;
    let mut ports = ports::usage(&Observation::default(), ports::Ports::new());
    let mut hooks_outcome = Ok(());
    let mut volumes = VolumeRemoval::of(project, &Observation::default(), &options.what);
    let mut changes = match lock.reach(project, operator).await {
        Ok(pool) => {
            let removal = prepare(project, operator, &pool, &options).await?;
            for host in silent_hosts(&pool, &removal.observed)
                .into_iter()
                .filter(|_| !options.hosts)
            {
                operator.events.warn_with(
                    format!("host `{host}` does not answer, so its containers and volumes stay"),
                    "repeat this command when the host answers",
                );
            }
            all_goes = removal.is_complete;
            ports = ports::usage(&removal.observed, ports::Ports::new());
            let context = StepContext::new(
                Arc::clone(project),
                operator,
                pool.engines.clone(),
                None,
                Arc::new(Contents::default()),
            );
            volumes = VolumeRemoval::of(project, &removal.observed, &options.what);
            if options.what.volumes && pool.engines.manager.is_some() && operator.events.can_ask() {
                let in_cloud = match &volumes {
                    Some(volumes) => Box::pin(volumes.run(operator, &pool.engines, true)).await?,
                    None => Vec::new(),
                };
                Box::pin(question::ask(
                    &context,
                    &removal.observed,
                    &removal.plan,
                    &in_cloud,
                    &removal.losses,
                ))
                .await?;
            }
            Box::pin(data::backups::before(&removal.plan, &context, &removal.observed)).await?;
            let steps = execute::execute(&removal.plan, &context);
            let mut replicas: Vec<_> = removal.observed.replicas.iter().collect();
            replicas.retain(|replica| options.what.is_chosen(replica.service()));
            let mut changes = stop_timeout::during(&context, replicas, options.what.timeout, steps).await?;
            // Hosts that are deleted give up their volumes also if they do not answer.
            if let Some(volumes) = volumes.take_if(|_| !(options.hosts && options.force)) {
                changes += Box::pin(volumes.run(operator, &pool.engines, false)).await?.len();
            }
            hooks_outcome = hooks::check_pre_stop(&context);
            if all_goes {
                let is_deleted = |host: &&Host| {
                    options.hosts && host.provider != ProviderKind::Ssh && project.hosts.contains_key(&host.group)
                };
                let deleted: Vec<&str> = pool.hosts.iter().filter(is_deleted).map(|host| &*host.name).collect();
                bind_copies::remove(&context, &removal.observed, &deleted).await?;
            }
            Box::pin(data::forget_removed(
                project,
                operator,
                &pool.engines,
                removal.observed,
                &options.what,
            ))
            .await?;
            // After an interruption here, only the last revision has the digests of the images.
            let images = images::remove(&removal.images, &pool.engines, operator).await?;
            if all_goes {
                // The revisions are of no use without the configs and secrets that they refer to.
                Revisions::of(&project.name, operator, &pool.engines).forget().await?;
            }
            changes + images
        }
        // Without hosts, nothing runs.
        Err(DeployError::NoHosts { .. }) => {
            if options.what.volumes && options.what.services.is_empty() {
                data::remembered::store(project, operator, &[]);
            }
            0
        }
        // Partially created hosts never answer. Their removal checks whether they may have data.
        Err(
            DeployError::NotReady { .. }
            | DeployError::NoLeader { .. }
            | DeployError::Cluster(_)
            | DeployError::Engine(_),
        ) if options.hosts => 0,
        Err(error) => return Err(error),
    };
    if all_goes && !options.hosts && !project.hosts.is_empty() {
        changes += resources::update_ports(operator, &pool::providers(project, operator)?, &ports).await?;
    }
    if options.hosts && !project.hosts.is_empty() {
        lock.leave_to_the_cluster().await;
        changes += remove_hosts::remove_hosts(project, operator, options.force, Some(&project.name)).await?;
    }
    if let Some(volumes) = volumes {
        changes += Box::pin(volumes.run(operator, &no_engines(), false)).await?.len();
    }
    operator.events.emit(Event::Finished {
        command: "down",
        project: project.name.clone(),
        changes,
        took: started.elapsed(),
    });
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
        let of_volumes = |observed: &Observation, engines: Engines| {
            let volumes = VolumeRemoval::of(project, observed, &options.what);
            async move {
                let Some(volumes) = volumes else { return Ok(Vec::new()) };
                let changes = Box::pin(volumes.run(operator, &engines, true)).await?;
                Ok::<_, DeployError>(changes.into_iter().map(|(change, _)| Step::from(change)).collect())
            }
        };
        let pool = match pool::reached(project, operator).await {
            Err(DeployError::NoHosts { .. }) => {
                let steps = of_volumes(&Observation::default(), no_engines()).await?;
                return Ok(Plan {
                    steps,
                    ..Plan::default()
                });
            }
            other => other?,
        };
        let ProjectRemoval {
            mut plan,
            images,
            losses,
            observed,
            ..
        } = prepare(project, operator, &pool, options).await?;
        plan.steps.extend(of_volumes(&observed, pool.engines.clone()).await?);
        let images = images
            .iter()
            .map(|image| format!("image `{image}` is removed, unless it is still in use"));
        plan.notes.extend(images.chain(losses).map(|message| Note {
            message,
            path: None,
            place: None,
            differences: Vec::new(),
        }));
        plan.steps
            .extend(pool.hosts.iter().filter(|_| options.hosts).map(|host| Step {
                action: Action::RemoveHost {
                    host: host.name.clone(),
                },
                after: Vec::new(),
                reason: "requested".into(),
            }));
        Ok(plan)
    })
}

fn no_engines() -> Engines {
    Engines {
        manager: None,
        hosts: [].into(),
    }
}

/// The resources that `down` removes.
struct ProjectRemoval {
    plan: Plan,
    images: BTreeSet<String>,
    /// The data that is lost with the hosts.
    losses: Vec<String>,
    observed: Observation,
    /// No service of the project remains.
    is_complete: bool,
}

async fn prepare(
    project: &Project,
    operator: &Operator,
    pool: &pool::Pool,
    options: &DownOptions,
) -> Result<ProjectRemoval, DeployError> {
    let mut losses = Vec::new();
    if options.hosts && !project.hosts.is_empty() {
        // Check this before anything stops, so that a refused command changes nothing.
        let survey = pool::survey(project, operator).await?;
        losses = Box::pin(remove_hosts::check(
            project,
            operator,
            &survey,
            options.force,
            Some(&project.name),
        ))
        .await?;
    }
    let observe = || observe::observe(&pool.engines, &project.name, &[], None);
    let observed = until_hosts_answer(&pool.engines, observe).await?;
    if options.what.volumes && !options.hosts && !options.force {
        check_all_answer(pool, &observed)?;
    }
    // Without a Compose file, the last revision defines the services and the order in which
    // they stop.
    let applied = match options.what.whole && project.services.is_empty() {
        true => history::last_applied(project, operator, pool).await,
        false => None,
    };
    let applied = applied.as_ref().unwrap_or(project);
    check_named(applied, &observed, &options.what)?;
    let left = plan::left_running(applied, &observed, &options.what);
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
        let last = revisions.last_services(&observed).await.ok().flatten();
        images = images::select(applied, &observed, &last.unwrap_or_default(), &options.what, which);
    }
    Ok(ProjectRemoval {
        plan: plan::down(applied, &observed, &options.what),
        images,
        losses,
        observed,
        is_complete,
    })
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
