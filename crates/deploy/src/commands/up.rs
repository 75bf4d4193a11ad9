//! Runs `up`: prepares hosts, builds images, plans and executes the steps, and reports the
//! published addresses.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use super::needed_builds;
use crate::builders::Builders;
use crate::error::DeployError;
use crate::event::Event;
use crate::hosts::engine_warnings;
use crate::hosts::make_ready::{self, HostOptions};
use crate::hosts::pool::{self, PoolSurvey};
use crate::operator::Operator;
use crate::session::DeploymentSession;
use crate::state::brought_images::ImagesBefore;
use crate::state::contents::Contents;
use crate::state::lock::{self, Acquisition, Lock};
use crate::state::{command_text, first_reads, known_projects, paused_for_save};
use crate::steps::builds;
use crate::steps::execute;
use crate::steps::images::pruning;
use futures_util::future::LocalBoxFuture;
use hoist_bootstrap::BootstrapError;
use hoist_compose::model::{GroupProvider, HostGroup};
use hoist_compose::{Project, Service};
use hoist_engine::{Engine, ImageName, Observation, labels};
use hoist_plan::operations::rolling;
use hoist_plan::resources::{builders, images};
use hoist_plan::{self as plan, Intent, Plan, UpOptions};

/// Deploys a project: creates missing hosts, builds and distributes images, and changes services
/// that differ.
///
/// # Errors
///
/// Describes the steps that failed. Completed steps stay in effect, and the next run continues from
/// there.
pub fn up<'a>(
    project: Arc<Project>,
    operator: &'a Operator,
    options: &'a UpOptions,
) -> LocalBoxFuture<'a, Result<(), DeployError>> {
    Box::pin(async move {
        let words = command_text::of_up(options);
        let named = CommandName {
            command: if options.no_start { "create" } else { "up" },
            words: &words,
        };
        run(project, operator, &options.into(), named).await
    })
}

/// Sets the number of replicas of services, by service name: `intent` is the whole change.
///
/// # Errors
///
/// The same as [`up`].
pub fn scale<'a>(
    project: Arc<Project>,
    operator: &'a Operator,
    replicas: &'a BTreeMap<String, u64>,
    intent: &'a Intent,
) -> LocalBoxFuture<'a, Result<(), DeployError>> {
    Box::pin(async move {
        let words = command_text::of_scale(replicas);
        let named = CommandName {
            command: "scale",
            words: &words,
        };
        run(project, operator, intent, named).await
    })
}

async fn run(
    project: Arc<Project>,
    operator: &Operator,
    intent: &Intent,
    named: CommandName<'_>,
) -> Result<(), DeployError> {
    first_reads::reading_ahead(named.command, &project, operator, async |operator| {
        let work = async |lock: &Lock, operator: &Operator| change(&project, operator, intent, lock, named).await;
        lock::while_holding(&project.name, operator, named.words, work).await
    })
    .await
}

/// The name of a command: its short name for the final message, and its full text for revisions and
/// locks.
#[derive(Debug, Clone, Copy)]
pub(crate) struct CommandName<'a> {
    pub command: &'static str,
    pub words: &'a str,
}

/// Does the work of [`up`]. Takes `lock` as soon as there may be something to change.
///
/// # Errors
///
/// The same as [`up`].
pub(crate) async fn change(
    project: &Arc<Project>,
    operator: &Operator,
    intent: &Intent,
    lock: &Lock,
    named: CommandName<'_>,
) -> Result<(), DeployError> {
    check_intent(project, intent)?;
    let contents = Contents::read(project)?.with_sources(project, true)?;
    Box::pin(change_with(project, contents, operator, intent, lock, named)).await
}

/// Does the same as [`change`] with these contents. If they do not come from the project's files, the
/// caller must hold the lock already.
pub(crate) async fn change_with(
    project: &Arc<Project>,
    contents: Contents,
    operator: &Operator,
    intent: &Intent,
    lock: &Lock,
    named: CommandName<'_>,
) -> Result<(), DeployError> {
    let started = Instant::now();
    let operator = &operator.with_image_progress(intent.images());
    Builders::check(project, operator)?;
    let events = &operator.events;
    let connecting = async { tokio::join!(survey(project, operator), operator.builder()) };
    let (survey, builder) = events.phase("connect", connecting).await;
    let mut survey = survey?;
    let quiet = may_be_quiet(project, survey.as_ref(), intent);
    if !quiet {
        let locking = lock.take_if_reachable(survey, project, operator);
        survey = events.phase("lock", locking).await?;
    }
    // Build images while hosts boot: the two are independent.
    let building = build(project, operator, builder.as_ref(), intent);
    let host_options = host_options(project, intent);
    let preparing = make_ready::make_ready_from(project, operator, survey.as_ref(), &host_options);
    let (pool, built) = tokio::join!(
        events.phase("prepare hosts", preparing),
        events.phase("build images", building)
    );
    let mut pool = pool.map_err(|error| match (&error, &survey) {
        // Use the same error as read-only commands.
        (DeployError::Cluster(BootstrapError::Cluster { .. }), Some(survey)) if survey.quorum.is_leaderless() => {
            survey.not_ready(project)
        }
        _ => error,
    })?;
    if !quiet {
        // A cluster that this run created has no lock yet.
        events.phase("lock", lock.take(&pool)).await?;
    }
    known_projects::remember(&operator.state, project)?;
    let total = pool.host_count();
    let failed = std::mem::take(&mut pool.failed);
    let images_before = ImagesBefore::list(project, &pool.engines).await;
    let built = async { needed_builds::on_builders(project, operator, &pool.engines, intent, built?).await };
    let outcome = match Box::pin(built).await {
        Ok((builders, built)) => {
            let session = DeploymentSession::new(project, operator, &pool, builder.as_ref(), contents)?
                .with_builders(builders)
                .with_intent(intent)
                .with_images(exact_images(intent))
                .with_pull_policies(intent);
            let session = events.phase("apply pull policies", session).await?;
            let observation = events.phase("observe", session.observe()).await;
            let mut observed = match observation {
                // Failed hosts are the likely cause, so report them first.
                Err(error) if !failed.is_empty() => {
                    let then = Some(Box::new(error));
                    return Err(DeployError::Hosts { failed, total, then });
                }
                observation => observation?,
            };
            let is_paused = paused_for_save::affects(&observed, &pool.engines).await?;
            let mut unchanged = None;
            if quiet && !is_paused {
                let plan = events.phase("plan", async { session.plan(&observed, intent) }).await?;
                unchanged = Some(plan).filter(|plan| plan.is_empty() && plan.data_records.is_empty());
            }
            if quiet && unchanged.is_none() {
                if events.phase("lock", lock.take(&pool)).await? == Acquisition::AfterWaiting {
                    // The previous holder of the lock may have changed anything.
                    return Box::pin(change(project, operator, intent, lock, named)).await;
                }
                observed = events.phase("observe", session.observe()).await?;
            }
            let mut resumed = 0;
            if is_paused {
                resumed = paused_for_save::resume(&pool.engines, events).await?;
                observed = events.phase("observe", session.observe()).await?;
            }
            let changes = services(&session, observed, unchanged, intent, &built, named.words).await;
            changes.map(|changes| changes + resumed)
        }
        Err(error) => Err(error),
    };
    if !matches!(outcome, Ok(0)) {
        images_before.mark_new(project, operator, &pool.engines).await;
    }
    if matches!(outcome, Ok(1..)) && failed.is_empty() {
        pruning::after_deployment(project, operator, &pool.engines).await;
    }
    let done = match outcome {
        outcome if failed.is_empty() => outcome?,
        Err(interrupted @ DeployError::Interrupted { .. }) => return Err(interrupted),
        outcome => {
            let then = outcome.err().map(Box::new);
            return Err(DeployError::Hosts { failed, total, then });
        }
    };
    if named.command == "up" && done + pool.changed > 0 {
        engine_warnings::warn(operator, &pool.nodes);
    }
    operator.events.emit(Event::Finished {
        command: named.command,
        project: project.name.clone(),
        changes: done + pool.changed,
        took: started.elapsed(),
    });
    Ok(())
}

pub(super) fn host_options(project: &Project, intent: &Intent) -> HostOptions {
    let chosen = project
        .services
        .values()
        .filter(|service| intent.selects(project, service));
    let replicas = chosen.filter_map(|service| {
        let of_file = service.deploy.replicas.filter(|_| !intent.keeps_definitions());
        let wanted = intent.replicas(&service.name).or(of_file)?;
        Some((service.name.clone(), wanted))
    });
    HostOptions {
        replicas: replicas.collect(),
        replace: replaces_hosts(intent),
        all_at_once: intent.up().is_some_and(|options| options.all_at_once),
        rejoin: intent.up().is_some_and(|options| options.rejoin),
        examine_all: false,
    }
}

pub(super) fn replaces_hosts(intent: &Intent) -> bool {
    intent.up().is_some_and(|options| options.replace_hosts)
}

pub(super) fn exact_images(intent: &Intent) -> impl Iterator<Item = &ImageName> {
    intent.exact_images().into_iter().flat_map(BTreeMap::values)
}

/// Surveys the pool. `None` if the project has no pool.
async fn survey(project: &Project, operator: &Operator) -> Result<Option<PoolSurvey>, DeployError> {
    match project.hosts.is_empty() {
        true => Ok(None),
        false => pool::survey(project, operator).await.map(Some),
    }
}

/// Returns whether this run may turn out to have nothing to do. Such a run takes no lock and writes
/// nothing to the cluster.
///
/// Returns false if hosts need changes, if images may be built, or if the project uses OpenStack:
/// each run checks the security group rules there.
fn may_be_quiet(project: &Project, survey: Option<&PoolSurvey>, intent: &Intent) -> bool {
    let cloud = |group: &HostGroup| matches!(group.provider, GroupProvider::Openstack(_));
    survey.is_none_or(|survey| survey.is_settled(replaces_hosts(intent)))
        && !project.hosts.values().any(cloud)
        && project.services.values().all(|service| service.build.is_none())
}

/// Applies the Compose file to the services, keeps the result as a revision, and reports the
/// published addresses. Returns the number of changes, including `built`.
///
/// `unchanged` is the plan for `observed`, if it is known to change nothing.
async fn services(
    session: &DeploymentSession<'_>,
    mut observed: Observation,
    unchanged: Option<Plan>,
    intent: &Intent,
    built: &[ImageName],
    words: &str,
) -> Result<usize, DeployError> {
    let events = &session.operator.events;
    let plan = match unchanged {
        Some(plan) => session.check(&observed, plan).await?,
        None => events.phase("plan", session.checked_plan(&observed, intent)).await?,
    };
    let deployment = session.deployment();
    let brought = events.phase("execute", execute::execute(&plan, &deployment)).await;
    // Probe addresses only if Hoist waited for the services. Otherwise they may still be starting.
    let detaches = observed.cluster.is_none() && intent.has(|options| options.detach);
    let waited = !detaches && !intent.has(|options| options.no_start);
    if waited && let Err(DeployError::Steps { .. }) = brought {
        session.report_remaining_addresses().await;
    }
    let counted = plan.images();
    let changes = brought? + built.iter().filter(|image| !counted.contains(image)).count();
    if changes > 0 || !plan.data_records.is_empty() {
        observed = events.phase("observe", session.observe()).await?;
    }
    // A repeated `up --strict` must fail again, although it changes nothing.
    let read_back = match changes > 0 || intent.is_strict() {
        true => (events.phase("compare the result", async { session.read_back(&observed, intent) })).await,
        false => Ok(()),
    };
    // `create` does not change running Swarm services.
    let is_left = |service: &Service| {
        let mut running = observed
            .services
            .iter()
            .filter(|found| !plan::swarm::stopped::is_stopped(found));
        intent.has(|options| options.no_start)
            && running.any(|found| found.labels.get(labels::SERVICE) == Some(&service.name))
    };
    let taken = |service: &Service| {
        !intent.keeps_definitions()
            && !is_left(service)
            && intent.selects(session.project, service)
            && rolling::replaced_by(session.project, &observed, intent, &service.name).is_none()
    };
    let storing = async {
        match changes {
            0 => session.keep_missed_revision(words, &observed, &taken).await,
            _ => session.keep_revision(words, &observed, &taken).await,
        }
    };
    events.phase("store the revision", storing).await;
    if intent.in_service().is_some() && changes > 0 {
        report_unconfirmed(session, &observed);
    }
    if waited {
        let probing = session.report_addresses(&observed);
        events.phase("probe addresses", probing).await;
    }
    read_back.map(|()| changes)
}

/// Reports the services that wait for `hoist confirm` or `hoist rollback`.
fn report_unconfirmed(session: &DeploymentSession<'_>, observed: &Observation) {
    let states = plan::operations::in_service::states(observed);
    let names: Vec<String> = states.keys().map(|service| format!("`{service}`")).collect();
    if !names.is_empty() {
        session.operator.events.emit(Event::Note {
            message: format!(
                "upgraded, not confirmed: {}; run `hoist confirm` to make the upgrade final, or `hoist rollback` to restore the previous version",
                names.join(", ")
            ),
            place: None,
        });
    }
}

pub(super) fn check_intent(project: &Project, intent: &Intent) -> Result<(), DeployError> {
    let scaled = intent.up().map(|options| options.scale.keys().map(String::as_str));
    check_named(project, intent.named().into_iter().chain(scaled.into_iter().flatten()))
}

/// Fails if the project lacks one of the named services.
pub fn check_named<'a>(
    project: &Project,
    services: impl IntoIterator<Item = &'a (impl AsRef<str> + ?Sized + 'a)>,
) -> Result<(), DeployError> {
    for service in services {
        let service = service.as_ref();
        if !project.services.contains_key(service) {
            return Err(DeployError::NoSuchService {
                service: service.to_owned(),
                project: project.name.clone(),
                known: project.services.keys().cloned().collect(),
            });
        }
    }
    Ok(())
}

/// Builds images before planning, because only then the plan can tell which services run an older
/// image. Returns the built images. Leaves out those with `x-build`, which need the hosts.
pub(crate) async fn build(
    project: &Arc<Project>,
    operator: &Operator,
    builder: Option<&Engine>,
    intent: &Intent,
) -> Result<Vec<ImageName>, DeployError> {
    if project.services.values().all(|service| service.build.is_none()) {
        return Ok(Vec::new());
    }
    let mut observed = Observation::default();
    if let Some(builder) = builder {
        observed
            .images
            .insert(builder.name.clone(), builder.images(&images::names(project)).await?);
    }
    let name = builder.map(|builder| builder.name.as_str());
    let mut services = needed_builds::services(project, &observed, name, intent);
    services.retain(|service| !builders::has_builder(project, service));
    builds::in_order(
        project,
        &operator.with_image_progress(intent.images()),
        builder,
        &services,
    )
    .await
}
