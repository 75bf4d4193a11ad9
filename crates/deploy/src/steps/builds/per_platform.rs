//! Builds foreign images and those with `x-build`, once for each platform.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::future::join_all;

use crate::builders::{self, Builders, PlatformBuild};
use crate::error::DeployError;
use crate::operator::Operator;
use crate::state::built_from;
use crate::steps::builds;
use crate::steps::images::from_hosts;
use hoist_compose::{Project, Service};
use hoist_engine::{Engine, EngineError, ImageName};
use hoist_plan::order;
use hoist_plan::resources::{images, own_names};

/// The builds of one engine for one platform.
struct Batch<'a> {
    engine: &'a Engine,
    is_on_host: bool,
    platform: &'a str,
    /// The name of the image on the engine, by service name.
    names: BTreeMap<&'a str, &'a ImageName>,
}

/// Builds the images of these services, all builders at the same time. Returns their names.
pub(crate) async fn build(
    project: &Project,
    operator: &Operator,
    builders: &Builders,
    services: &[&Service],
) -> Result<Vec<ImageName>, DeployError> {
    let mut batches: BTreeMap<(&str, &str), Batch<'_>> = BTreeMap::new();
    let mut built = Vec::new();
    for service in services {
        let image = images::name(project, service);
        let Some(builds) = builders.of(&image) else { continue };
        for part in &builds.parts {
            let engine = engine_of(&image, part)?;
            let batch = batches.entry((&engine.name, &part.platform)).or_insert_with(|| Batch {
                engine,
                is_on_host: part.is_on_host,
                platform: &part.platform,
                names: BTreeMap::new(),
            });
            batch.names.insert(&service.name, &part.name);
            let place = match &part.reason {
                None => format!("on {}", engine.name),
                Some(reason) if part.is_on_host => format!("on {}: {reason}", engine.name),
                Some(reason) => format!("here: {reason}"),
            };
            (operator.events).note(format!("building `{image}` for {} {place}", part.platform));
        }
        if builds.parts.iter().any(|part| part.reason.is_some()) {
            built_from::mark_foreign(operator, &image);
        }
        if !built.contains(&image) {
            built.push(image);
        }
    }
    let outcomes = join_all(batches.values().map(|batch| batch.run(project, operator))).await;
    outcomes.into_iter().collect::<Result<(), _>>().map(|()| built)
}

/// Returns the engine of a build, or the error that it does not answer.
pub(crate) fn engine_of<'a>(image: &ImageName, part: &'a PlatformBuild) -> Result<&'a Engine, DeployError> {
    part.engine.as_ref().map_err(|reason| DeployError::Image {
        image: image.to_string(),
        reason: format!("its builder for {} is not available: {reason}", part.platform),
        hint: "start the builder, or choose another one with `--on` or `x-build.on`",
    })
}

impl Batch<'_> {
    async fn run(&self, project: &Project, operator: &Operator) -> Result<(), DeployError> {
        let wanted: Vec<&str> = self.names.keys().copied().collect();
        // The builder needs the images of `additional_contexts` too, for the same platform.
        let mut involved = order::reachable(project, &wanted, &images::context_services);
        involved.retain(|service| service.build.is_some());
        let mut adapted = project.clone();
        for service in &involved {
            let image = images::name(project, service);
            let name = match self.names.get(service.name.as_str()) {
                Some(name) => (*name).clone(),
                None => own_names::of_platform(&project.name, &image, self.platform),
            };
            let own = &mut adapted.services[&service.name];
            own.image = Some(name.to_string());
            if let Some(build) = &mut own.build {
                build.platforms = vec![self.platform.to_owned()];
                // The builds for several platforms would take these names from each other.
                build.tags.retain(|_| name == image);
            }
        }
        let adapted = Arc::new(adapted);
        let services: Vec<&Service> = involved.iter().map(|one| &adapted.services[&one.name]).collect();
        for name in self.names.values().filter(|_| self.is_on_host) {
            self.keep_former(project, name).await?;
        }
        builds::in_order(&adapted, operator, Some(self.engine), &services).await?;
        for name in self.names.values() {
            let finishing = self.finish(project, operator, name);
            operator
                .unless_interrupted(&format!("image `{name}`"), finishing)
                .await??;
        }
        Ok(())
    }

    /// Gives the former build a second name. The containerd image store drops an image whose only name
    /// a build takes, and a rollback needs it.
    async fn keep_former(&self, project: &Project, name: &ImageName) -> Result<(), EngineError> {
        let former = match self.engine.inspect_image(name.as_str()).await {
            Err(error) if error.is_not_found() => return Ok(()),
            found => found?,
        };
        match former.id {
            Some(id) if !former.repo_tags.iter().flatten().any(|tag| own_names::is_own(tag)) => {
                self.engine.tag(&id, &own_names::mark(&project.name, name, &id)).await
            }
            _ => Ok(()),
        }
    }

    async fn finish(&self, project: &Project, operator: &Operator, name: &ImageName) -> Result<(), DeployError> {
        let Some(built) = builders::built_image(self.engine, name, self.platform).await? else {
            return Err(DeployError::Image {
                image: name.to_string(),
                reason: format!("{} has not built it for {}", self.engine.name, self.platform),
                hint: "use base images for this platform, or build on a host of this platform",
            });
        };
        // Records the time, by which the latest build is found. Not every builder does that.
        self.engine.tag(&built.id, name).await?;
        if project.hosts.is_empty() {
            from_hosts::copy_to(self.engine, &[operator.local_engine()?], name).await?;
        }
        Ok(())
    }
}
