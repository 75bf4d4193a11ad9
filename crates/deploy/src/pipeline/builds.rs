//! Selects and builds the images that a command needs.

use std::sync::Arc;

use crate::builders::Builders;
use crate::builders::sources::ExistingBuilds;
use crate::error::DeployError;
use crate::operator::Operator;
use crate::session::promoted::Promoted;
use crate::steps::builds::{self, per_platform};
use hoist_compose::{Project, Service};
use hoist_engine::{Engine, ImageName, Observation};
use hoist_plan::resources::{builders, images};
use hoist_plan::{self as plan, Intent};

/// Returns the services whose images a command must build.
fn services<'a>(
    project: &'a Project,
    observed: &Observation,
    builder: Option<&str>,
    intent: &Intent,
) -> Vec<&'a Service> {
    let mut services = images::to_build(project, observed, builder, intent.images());
    let selected = project
        .services
        .values()
        .filter(|service| intent.involves(project, service));
    let selected: Vec<&str> = selected.map(|service| service.name.as_str()).collect();
    let needed = plan::order::reachable(project, &selected, &images::context_services);
    services.retain(|service| {
        needed
            .iter()
            .any(|other| images::name(project, other) == images::name(project, service))
    });
    services
}

/// Builds images before planning, because only then the plan can tell which services run an older
/// image. Returns the built images. Leaves out those with `x-build` and those of `elsewhere`.
pub(super) async fn on_this_machine(
    project: &Arc<Project>,
    operator: &Operator,
    builder: Option<&Engine>,
    intent: &Intent,
    promoted: &Promoted,
    elsewhere: &Builders,
) -> Result<Vec<ImageName>, DeployError> {
    if project.services.values().all(|service| service.build.is_none()) {
        return Ok(Vec::new());
    }
    let mut observed = Observation {
        promoted: promoted.clone(),
        ..Observation::default()
    };
    if let Some(builder) = builder {
        observed
            .images
            .insert(builder.name.clone(), builder.images(&images::names(project)).await?);
    }
    let name = builder.map(|builder| builder.name.as_str());
    let existing = ExistingBuilds {
        project,
        operator,
        builders: &Builders::default(),
        observed: &observed,
        here: name,
    };
    observed.outdated_builds = existing.outdated(intent).await;
    let mut services = self::services(project, &observed, name, intent);
    services.retain(|service| !builders::has_builder(project, service) && !elsewhere.has(project, service));
    builds::in_order(project, operator, builder, &services).await
}

/// Builds the images of these builders, and returns them. The hosts must be ready, because they
/// determine the platforms.
pub(super) async fn on_builders(
    project: &Project,
    operator: &Operator,
    found: &Builders,
    intent: &Intent,
    promoted: &Promoted,
) -> Result<Vec<ImageName>, DeployError> {
    let mut observed = Observation {
        builds: found.all().collect(),
        promoted: promoted.clone(),
        ..Observation::default()
    };
    let existing = ExistingBuilds {
        project,
        operator,
        builders: found,
        observed: &observed,
        here: None,
    };
    observed.outdated_builds = existing.outdated(intent).await;
    let mut services = services(project, &observed, None, intent);
    services.retain(|service| found.has(project, service));
    per_platform::build(project, operator, found, &services).await
}
