//! Plans one service as a Swarm service: creates it, updates it, waits for it, or leaves it
//! unchanged.
//!
//! `apply` gives it the definition of the file, and `scale` keeps the one that runs.

mod apply;
mod placed;
mod scale;

use super::stopped;
use crate::PlanError;
use crate::plan_builder::PlanBuilder;
use crate::resources::objects::Objects;
use crate::running_service::RunningService;
use hoist_compose::model::{DeployMode, Service};
use hoist_engine::labels;
use hoist_engine::observation::{Cluster, ObservedService};

/// Plans one service.
///
/// # Errors
///
/// [`PlanError`] if no host fits the service, or too few hosts do.
pub(crate) fn plan(
    builder: &mut PlanBuilder<'_>,
    cluster: &Cluster,
    service: &Service,
    objects: &Objects,
) -> Result<(), PlanError> {
    let running = RunningService::of(builder.observed(), &service.name).service;
    // `create` compares a stopped service as it would run.
    let no_start = builder.intent().has(|options| options.no_start);
    let resumed = if no_start {
        running.and_then(stopped::resumed)
    } else {
        None
    };
    let mut placed = placed::PlacedService::new(builder, cluster, service, resumed.as_ref().or(running))?;
    placed.must_stay = no_start && resumed.is_none() && builder.why_stopped(&service.name).is_none();
    match placed.running {
        Some(running) if builder.intent().keeps_definitions() => scale::scale(builder, &placed, running)?,
        _ => apply::apply(builder, &placed, objects),
    }
    Ok(())
}

/// Returns the intended number of replicas of a running service. Ignores the temporary numbers that
/// `stop`, an interrupted drain or a volume move has set.
pub(crate) fn replicas_wanted(running: &ObservedService) -> Option<u64> {
    let set_back = [labels::REPLICAS_BEFORE, labels::REPLICAS_MOVING];
    let before = set_back.iter().find_map(|label| running.labels.get(*label));
    let before = before.and_then(|before| before.parse().ok());
    before.or(stopped::replicas_before(running)).or(running.replicas)
}

pub fn is_global(service: &Service) -> bool {
    matches!(service.deploy.mode, DeployMode::Global | DeployMode::GlobalJob)
}
