//! Prepares `run`: deploys what a service depends on, and creates one more container of it.

use std::sync::Arc;

use super::needed_builds;
use super::one_off::OneOffContainer;
use super::up;
use crate::commands::selection::Selection;
use crate::error::DeployError;
use crate::operator::Operator;
use crate::session::DeploymentSession;
use crate::state::brought_images::ImagesBefore;
use crate::state::contents::Contents;
use crate::state::lock::{self, Lock};
use crate::state::{audit, command_text, known_projects};
use crate::steps::containers;
use crate::steps::execute;
use futures_util::future::LocalBoxFuture;
use hoist_compose::{Project, Service};
use hoist_plan::operations::rolling;
use hoist_plan::{ContainerPlan, Intent, UpOptions};

/// Creates the container of [`UpOptions::one_off`] without starting it.
///
/// Takes the project's lock only if something else must change first. It then waits for the lock,
/// because scripts start several such commands at once.
///
/// # Errors
///
/// The same as [`up::up`]. Missing hosts are an error too.
pub fn create<'a>(
    project: &'a Arc<Project>,
    operator: &'a Operator,
    options: &'a UpOptions,
) -> LocalBoxFuture<'a, Result<OneOffContainer, DeployError>> {
    Box::pin(async move {
        up::check_named(project, &options.services)?;
        let flags = [
            ("--no-deps", options.no_deps),
            ("--remove-orphans", options.remove_orphans),
        ];
        let words = command_text::of("run", &flags, &options.services);
        let selection = Selection {
            project: Arc::clone(project),
            by_labels: false,
            services: options.services.clone(),
            hosts: options
                .one_off
                .iter()
                .flat_map(|one_off| one_off.hosts.clone())
                .collect(),
            index: None,
            one_offs: true,
        };
        let operator = Operator {
            wait_for_lock: true,
            ..operator.with_image_progress(options.images)
        };
        lock::while_holding(&project.name, &operator, &words, async |lock, operator| {
            let intent = Intent::from(options);
            let contents = read_contents(project, &intent)?.with_sources(project, true)?;
            let pool = selection.connect(operator).await?;
            let builder = operator.builder().await;
            up::build(project, operator, builder.as_ref(), &intent).await?;
            let images_before = ImagesBefore::list(project, &pool.engines).await;
            let (builders, _) =
                needed_builds::on_builders(project, operator, &pool.engines, &intent, Vec::new()).await?;
            known_projects::remember(&operator.state, project)?;
            audit::begin(operator).await;
            let session = DeploymentSession::new(project, operator, &pool, builder.as_ref(), contents)?
                .with_builders(builders)
                .with_intent(&intent)
                .with_pull_policies(&intent)
                .await?;
            let planned = Box::pin(prepare(&session, &intent, lock, &words)).await?;
            images_before.mark_new(project, operator, &pool.engines).await;
            let planned = planned.ok_or_else(|| selection.not_running())?;
            let deployment = session.deployment();
            let engine = deployment.engine(&planned.host)?.clone();
            let created = containers::create_unstarted(&deployment, &engine, &planned, &planned.name, None).await;
            let id = created.map_err(|error| error.of_service(&planned.service))?;
            Ok(OneOffContainer {
                details: engine.inspect_container(&id).await?,
                deployment,
                engine,
                service: planned.service,
                has_hooks: true,
                _tunnels: pool.tunnels.clone(),
            })
        })
        .await
    })
}

/// Reads the configs and secrets. Those of services that the command does not involve may be
/// missing.
fn read_contents(project: &Project, intent: &Intent) -> Result<Contents, DeployError> {
    Contents::read(project).or_else(|_| {
        let mut involved = project.clone();
        involved.services.retain(|_, service| intent.involves(project, service));
        Contents::read(&involved)
    })
}

/// Carries out the steps that the container needs, and returns its plan.
async fn prepare(
    session: &DeploymentSession<'_>,
    intent: &Intent,
    lock: &Lock,
    words: &str,
) -> Result<Option<ContainerPlan>, DeployError> {
    let mut observed = session.observe().await?;
    if !session.plan(&observed, intent)?.is_empty() {
        lock.take(session.pool).await?;
        observed = session.observe().await?;
    }
    let plan = session.checked_plan(&observed, intent).await?;
    let changes = execute::execute(&plan, &session.deployment()).await?;
    let project = session.project;
    let taken = |service: &Service| {
        intent.selects(project, service) && rolling::replaced_by(project, &observed, intent, &service.name).is_none()
    };
    if changes > 0 && (intent.removes_orphans() || project.services.values().any(taken)) {
        session.keep_revision(words, &session.observe().await?, &taken).await;
    }
    Ok(plan.one_off.map(|planned| *planned))
}
