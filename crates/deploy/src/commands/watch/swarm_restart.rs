//! Restarts a Swarm service without losing its synced files.
//!
//! A restarted task is a new container, and its program would start before Hoist could copy files.
//! So each host adds the files to the image as a layer, and the service moves to that image.

use futures_util::future::join_all;

use super::rules::ActiveRule;
use crate::error::StepError;
use crate::step_context::StepContext;
use crate::steps::{images, services};
use hoist_compose::Service;
use hoist_engine::error::unless_missing;
use hoist_engine::file_system::Commit;
use hoist_engine::observation::ObservedService;
use hoist_engine::{Engine, EngineError, ImageName, models};
use hoist_plan::ServicePlan;
use hoist_plan::resources::images::image_of;

/// A repository at an address that refuses connections. Hosts try to pull the image of every task,
/// and this makes the pull fail at once.
const REPOSITORY: &str = "localhost:1/hoist-watch";

/// `base` remembers the image without synced files, so that layers do not pile up.
pub(super) async fn restart(
    context: &StepContext,
    service: &Service,
    running: ObservedService,
    rules: &[ActiveRule],
    base: &mut Option<ImageName>,
) -> Result<(), StepError> {
    let name = format!("{REPOSITORY}:{}", running.id);
    let Some(current) = image_of(&running) else {
        return Ok(());
    };
    base.take_if(|_| current.as_str() != name);
    let base = &*base.get_or_insert(current);
    let engines = context.engines_for(service).await?;
    let commits = engines
        .iter()
        .map(|engine| add_layer(context, engine, service, rules, base, &name));
    let former: Vec<Option<String>> = join_all(commits).await.into_iter().collect::<Result<_, _>>()?;
    let mut spec = running.spec;
    *spec.task_template.get_or_insert_default().force_update.get_or_insert(0) += 1;
    let planned = ServicePlan {
        exact_image: Some(ImageName::parse(&name)),
        force: true,
        ..ServicePlan::from_previous_spec(&service.name, spec)
    };
    services::update(context, &planned, &running.id).await?;
    for (engine, id) in engines.iter().zip(former) {
        if let Some(id) = id {
            images::remove_if_unnamed(engine, &id).await;
        }
    }
    Ok(())
}

/// Returns the id of the image that had the name before.
async fn add_layer(
    context: &StepContext,
    engine: &Engine,
    service: &Service,
    rules: &[ActiveRule],
    base: &ImageName,
    name: &str,
) -> Result<Option<String>, EngineError> {
    if engine.image(base.as_str()).await?.is_none() {
        images::pull(context, base, None, engine).await?;
    }
    let former = engine.image(name).await?;
    let config = engine.inspect_image(base.as_str()).await?.config.unwrap_or_default();
    let has_program = [config.cmd, config.entrypoint]
        .iter()
        .flatten()
        .any(|words| !words.is_empty());
    let body = models::ContainerCreateBody {
        image: Some(base.to_string()),
        user: service.user.clone(),
        cmd: (!has_program).then(|| vec!["-".to_owned()]),
        ..Default::default()
    };
    let helper = format!("hoist-watch-{}-{}", context.project.name, service.name);
    unless_missing(engine.remove_container(&helper, true, true).await)?;
    engine.create_container(&helper, None, body).await?;
    let commit = async {
        for rule in rules {
            rule.sync(engine, &helper, None).await?;
        }
        let commit = Commit {
            name: Some(name.to_owned()),
            author: None,
            message: None,
            changes: Vec::new(),
            pause: false,
        };
        engine.commit_container(&helper, &commit).await
    };
    commit.await.and(engine.remove_container(&helper, true, true).await)?;
    Ok(former.map(|image| image.id))
}
