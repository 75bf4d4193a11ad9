//! Plans the replicas of a running Swarm service that keeps its definition and its image.

use super::placed::PlacedService;
use crate::operations::rebalance;
use crate::plan_builder::PlanBuilder;
use crate::resources::images;
use crate::swarm::{spec_parts, stopped};
use crate::{PlanError, ingress};
use hoist_engine::observation::ObservedService;
use hoist_engine::{labels, models};

/// Plans another number of replicas, or other hosts for a service whose data has moved.
pub(super) fn scale(
    builder: &mut PlanBuilder<'_>,
    placed: &PlacedService<'_>,
    running: &ObservedService,
) -> Result<(), PlanError> {
    let claim = ingress::claims(std::slice::from_ref(running))?.pop();
    let replicas = running.replicas.map(|_| placed.replicas);
    let claim = placed.claim(builder, claim.map(|claim| ingress::Claim { replicas, ..claim }));
    let mut spec = scaled(running, placed.replicas);
    let changes_hosts = placed.pin(builder, &mut spec);
    let planned = placed.service_plan(builder, spec, images::image_of(running), false);
    if !placed.accept(builder, &planned, claim, &[]) {
        return Ok(());
    }
    let change = placed.change(&planned, Vec::new());
    if changes_hosts {
        if let Some(exact) = &planned.exact_image {
            placed.provide_exact(builder, exact);
        }
        placed.provide_paths(builder, change.is_some());
    }
    placed.push(builder, planned, change);
    Ok(())
}

/// Returns the running specification with another number of replicas. Does not use the Compose
/// file, which may have changed since.
fn scaled(running: &ObservedService, replicas: u64) -> models::ServiceSpec {
    let spec = rebalance::without_exclusion(&running.spec).unwrap_or_else(|| running.spec.clone());
    let mut spec = stopped::resume(spec);
    if let Some(own) = spec.labels.as_mut() {
        own.remove(labels::REPLICAS_BEFORE);
        own.remove(labels::REPLICAS_MOVING);
    }
    spec_parts::set_replicas(&mut spec, replicas);
    spec
}
