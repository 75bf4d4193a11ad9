//! Selects the images that a deployment must build, and builds those with `x-build`.

use crate::builders::Builders;
use crate::error::DeployError;
use crate::operator::Operator;
use crate::steps::builds::per_platform;
use hoist_compose::{Project, Service};
use hoist_engine::{Engines, ImageName, Observation};
use hoist_plan::resources::{builders, images};
use hoist_plan::{self as plan, Intent};

/// Returns the services whose images a command must build.
pub(super) fn services<'a>(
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

/// Builds the images with `x-build`, and adds them to `built`. The hosts must be ready, because
/// they determine the platforms.
pub(super) async fn on_builders(
    project: &Project,
    operator: &Operator,
    engines: &Engines,
    intent: &Intent,
    mut built: Vec<ImageName>,
) -> Result<(Builders, Vec<ImageName>), DeployError> {
    let found = Builders::find(project, operator, engines).await?;
    let observed = Observation {
        builds: found.all().collect(),
        ..Observation::default()
    };
    let mut services = services(project, &observed, None, intent);
    services.retain(|service| builders::has_builder(project, service));
    if services.is_empty() {
        return Ok((found, built));
    }
    let operator = &operator.with_image_progress(intent.images());
    built.extend(per_platform::build(project, operator, &found, &services).await?);
    Ok((Builders::find(project, operator, engines).await?, built))
}
