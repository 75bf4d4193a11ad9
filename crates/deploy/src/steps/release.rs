//! Completes the [defaults of a release](hoist_plan::swarm::release) with what only the hosts know.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::{BoxFuture, join_all, select_ok};

use super::images;
use crate::error::StepError;
use crate::step_context::StepContext;
use crate::wait::routers::{self, Router};
use hoist_engine::error::Logged;
use hoist_engine::observation::{ObservedTask, TaskState};
use hoist_engine::{Engine, EngineError, ImageName, models};
use hoist_plan::ServicePlan;
use hoist_plan::placement::Reservation;
use hoist_plan::swarm::release::capacity::{self, Capacity, Load};
use hoist_plan::swarm::release::quick_checks;

const ANSWER_LIMIT: Duration = Duration::from_secs(10);

/// Adds the defaults of the healthcheck to a specification with its exact image. If no host gets that image,
/// adds none: they could shorten its `start_period`.
pub(super) async fn add_quick_checks(
    context: &StepContext,
    planned: &ServicePlan,
    spec: &mut models::ServiceSpec,
) -> Result<(), StepError> {
    let image = spec
        .task_template
        .as_ref()
        .and_then(|own| own.container_spec.as_ref()?.image.as_deref());
    let Some(image) = image.filter(|_| planned.release.quick_checks).map(ImageName::parse) else {
        return Ok(());
    };
    let nodes = context.manager()?.nodes().await?;
    let hosts = capacity::eligible(spec, &nodes).into_iter();
    let engines = Vec::from_iter(hosts.filter_map(|node| context.engines.hosts.get(node.host_name())));
    if engines.is_empty() {
        return Ok(());
    }
    let reading = async {
        let read = || select_ok(engines.iter().map(|engine| check_of(engine, &image)));
        if let Ok((found, _)) = read().await {
            return Some(found);
        }
        // As many hosts would pull it anyway. If they cannot, the replicas fail with the reason.
        let count = planned
            .replicas
            .and_then(|own| usize::try_from(own.max(1)).ok())
            .unwrap_or(usize::MAX);
        join_all(
            engines
                .iter()
                .take(count)
                .map(|engine| images::pull(context, &image, None, engine)),
        )
        .await;
        Some(read().await.logged()?.0)
    };
    if let Some(of_image) = context.unless_interrupted(reading).await? {
        quick_checks::add(spec, &of_image);
    }
    Ok(())
}

fn check_of<'a>(engine: &'a Engine, image: &'a ImageName) -> BoxFuture<'a, Result<models::HealthConfig, EngineError>> {
    Box::pin(async move {
        let found = engine.with_timeout(ANSWER_LIMIT).inspect_image(image.as_str()).await?;
        Ok(found.config.and_then(|own| own.healthcheck).unwrap_or_default())
    })
}

/// Measures what fits next to the replicas of the service with this id. Without answers, nothing does.
pub(super) async fn capacity(context: &StepContext, planned: &ServicePlan, id: &str) -> Capacity {
    if planned.release.shares == 0 {
        return Capacity::default();
    }
    let load = tokio::time::timeout(ANSWER_LIMIT, Box::pin(load(context, planned, id))).await;
    Capacity::of(planned, id, &load.ok().flatten().unwrap_or_default())
}

async fn load(context: &StepContext, planned: &ServicePlan, id: &str) -> Option<Load> {
    let manager = context.manager().ok()?;
    let reserves = Reservation::of_task(planned.spec.task_template.as_ref()?) != Reservation::default();
    let tasks = async {
        if reserves {
            manager.tasks(&[]).await
        } else {
            manager.tasks_of(&[id]).await
        }
    };
    let (nodes, tasks, routers) = tokio::try_join!(manager.nodes(), tasks, routers::running(context)).ok()?;
    let (routers, mut hosts) = (routers?, BTreeSet::new());
    let mut samples = Vec::from_iter(&tasks);
    samples.retain(|task| {
        task.service_id == id && task.state == TaskState::Running && !task.is_stopping() && hosts.insert(&task.node_id)
    });
    let (used, available) = tokio::join!(
        join_all(samples.into_iter().map(|task| used_by(context, task))),
        join_all(routers.iter().map(available_at))
    );
    Some(Load {
        used: used.into_iter().flatten().max()?,
        available: BTreeMap::from_iter(available.into_iter().flatten()),
        nodes,
        tasks,
    })
}

async fn used_by(context: &StepContext, task: &ObservedTask) -> Option<u64> {
    let engine = context.engine_of_task(task).await?;
    engine.memory_of(task.container_id.as_ref()?).await.logged()
}

/// The Engine API reports only the total memory of a host.
async fn available_at(router: &Router) -> Option<(String, u64)> {
    let text = router
        .run(vec!["cat".to_owned(), "/proc/meminfo".to_owned()])
        .await
        .map_err(std::io::Error::other)
        .logged()?;
    let kilobytes: u64 = text
        .split_once("MemAvailable:")?
        .1
        .split_whitespace()
        .next()?
        .parse()
        .ok()?;
    Some((router.node.clone(), kilobytes * 1024))
}
