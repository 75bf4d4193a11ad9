//! Lets the controller see the containers that Hoist places, of which Swarm knows nothing.
//!
//! While a pool has webhooks and such containers, the controller keeps a global service of its own program. Each replica
//! asks the engine of its host, and prints a line whenever the answer changes. The controller reads the last one from
//! the task's log, so nothing listens.

pub(crate) mod report;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::future::join_all;
use serde_json::Value;

use self::report::Report;
use crate::dump::SOCKET;
use hoist_engine::error::unless_missing;
use hoist_engine::logs::LogOptions;
use hoist_engine::observation::{ObservedService, ObservedTask, TaskState};
use hoist_engine::{Engine, EngineError, labels, models};

/// The name of the service.
pub const NAME: &str = "hoist-reporter";
/// The pause between two checks whether the pool needs the service.
pub(crate) const INTERVAL: Duration = Duration::from_secs(30);
const LOG_LIMIT: Duration = Duration::from_secs(5);

/// Creates, updates or removes the service.
pub(crate) async fn settle(engine: &Engine, has_webhooks: bool) -> Result<(), EngineError> {
    let running = engine.service(NAME).await?;
    let mut wanted = None;
    if has_webhooks {
        let services = engine.services(&[]).await?;
        if has_containers(engine, &services).await? {
            wanted = services.iter().find(|found| found.name == crate::NAME).map(spec);
        }
    }
    let image = |spec: &models::ServiceSpec| spec.task_template.as_ref()?.container_spec.as_ref()?.image.clone();
    match (running, wanted) {
        (None, Some(wanted)) => engine.create_service(wanted, &Default::default()).await.map(drop),
        (Some(running), Some(wanted)) if image(&running.spec) != image(&wanted) => engine
            .modify_service(&running.id, |_| Some(wanted.clone()))
            .await
            .map(drop),
        (Some(running), None) if running.labels.contains_key(labels::SYSTEM) => {
            unless_missing(engine.remove_service(&running.id).await)
        }
        _ => Ok(()),
    }
}

/// Returns whether the last revision of a project has a service that is no Swarm service.
async fn has_containers(engine: &Engine, services: &[ObservedService]) -> Result<bool, EngineError> {
    let mut revisions = engine.versioned_configs(&[labels::REVISION]).await?;
    revisions.sort_by_key(|config| config.labels.get(labels::REVISION_NUMBER)?.parse::<u64>().ok());
    let last: BTreeMap<_, _> = (revisions.iter())
        .map(|config| (config.labels.get(labels::REVISION), config))
        .collect();
    let in_swarm: BTreeSet<_> = (services.iter())
        .map(|found| (found.labels.get(labels::PROJECT), found.labels.get(labels::SERVICE)))
        .collect();
    Ok(last.into_iter().any(|(project, config)| {
        let content = config.content();
        let Ok(revision) = serde_json::from_reader::<_, Value>(flate2::read::GzDecoder::new(&content[..])) else {
            // It may have some.
            return true;
        };
        let mut names = revision["services"].as_object().into_iter().flat_map(|all| all.keys());
        names.any(|name| !in_swarm.contains(&(project, Some(name))))
    }))
}

/// Returns the definition, which has the controller's image and runs on each host that can run that.
fn spec(controller: &ObservedService) -> models::ServiceSpec {
    let of_controller = controller.spec.task_template.clone().unwrap_or_default();
    let mut placement = of_controller.placement.unwrap_or_default();
    if let Some(constraints) = &mut placement.constraints {
        constraints.retain(|constraint| !constraint.starts_with("node.role"));
    }
    let system = || Some([(labels::SYSTEM.to_owned(), labels::SYSTEM_REPORTER.to_owned())].into());
    let container = models::TaskSpecContainerSpec {
        image: of_controller.container_spec.and_then(|container| container.image),
        labels: system(),
        command: Some([crate::NAME, report::COMMAND].map(str::to_owned).into()),
        user: Some("0:0".to_owned()),
        mounts: Some(vec![models::Mount {
            typ: Some(models::MountType::BIND),
            source: Some(SOCKET.to_owned()),
            target: Some(SOCKET.to_owned()),
            read_only: Some(true),
            ..Default::default()
        }]),
        capability_drop: Some(vec!["ALL".to_owned()]),
        read_only: Some(true),
        stop_signal: Some("SIGKILL".to_owned()),
        ..Default::default()
    };
    models::ServiceSpec {
        name: Some(NAME.to_owned()),
        labels: system(),
        task_template: Some(models::TaskSpec {
            container_spec: Some(container),
            placement: Some(placement),
            log_driver: of_controller.log_driver,
            ..Default::default()
        }),
        mode: Some(models::ServiceSpecMode {
            global: Some(Default::default()),
            ..Default::default()
        }),
        ..Default::default()
    }
}

#[derive(Default)]
pub(crate) struct Reports {
    /// The last one of each node, by its id. That of a host that is down tells what it has run.
    pub by_node: BTreeMap<String, Report>,
    /// A reporter has not been read yet, so a service that no report has may still exist.
    pub are_incomplete: bool,
}

impl Reports {
    pub async fn update(&mut self, engine: &Engine, services: &[ObservedService], tasks: &[ObservedTask]) {
        let Some(service) = services.iter().find(|found| found.name == NAME) else {
            *self = Reports::default();
            return;
        };
        let options = LogOptions {
            tail: Some(1),
            ..LogOptions::default()
        };
        let running = tasks
            .iter()
            .filter(|task| task.service_id == service.id && task.state == TaskState::Running);
        let reports = running.map(async |task| {
            let line = tokio::time::timeout(LOG_LIMIT, engine.task_logs(&task.id, &options).next()).await;
            Some((
                task.node_id.clone()?,
                serde_json::from_str(&line.ok()??.ok()?.text).ok()?,
            ))
        });
        self.by_node.extend(join_all(reports).await.into_iter().flatten());
        let mut nodes = tasks
            .iter()
            .filter(|task| task.service_id == service.id)
            .flat_map(|task| &task.node_id);
        self.are_incomplete = nodes.any(|node| !self.by_node.contains_key(node));
    }
}
