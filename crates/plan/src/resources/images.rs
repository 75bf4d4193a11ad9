//! Determines the image of each service, its origin, and the hosts that do not have it.
//!
//! Uses the pull policy and the observed images. Does not query registries.

use std::collections::BTreeSet;

use super::own_names;
use crate::{Consequence, Difference, ServicePlan};
use hoist_compose::model::{NamedContext, Project, PullPolicy, Service};
use hoist_engine::observation::{ObservedImage, ObservedService};
use hoist_engine::{ImageName, Observation, labels};

/// Image options of `up`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ImageOptions {
    /// `--build`: build images even if they exist.
    pub build: bool,
    /// `--pull`: query the registry again for images that come from one.
    pub pull: bool,
    /// `--pull POLICY`: overrides `pull_policy` of all services.
    pub policy: Option<PullPolicy>,
    /// `--no-build`: do not even build missing images.
    pub no_build: bool,
    /// Report no progress of pulls.
    pub quiet_pull: bool,
    /// Report no output of builds.
    pub quiet_build: bool,
}

impl ImageOptions {
    /// Returns the pull policy that applies to a service.
    pub fn policy_of(&self, service: &Service) -> PullPolicy {
        self.policy.or(service.pull_policy).unwrap_or(PullPolicy::Missing)
    }
}

/// Returns the image of a task for people. The service knows only the name of its present image.
#[doc(hidden)]
pub fn shown_for(service: &ObservedService, task: &hoist_engine::observation::ObservedTask) -> String {
    let own = ImageName::parse(&task.image);
    match service.labels.get(hoist_engine::labels::STACK_IMAGE) {
        Some(name) if image_of(service).is_none_or(|present| present == own) => name.clone(),
        _ if own.is_id() => short_id(&task.image),
        _ if is_in_no_registry(&own) => task.image.rsplit('/').next().unwrap_or_default().to_owned(),
        _ => task.image.split('@').next().unwrap_or_default().to_owned(),
    }
}

/// Returns the services whose images are additional contexts of a service's build.
pub fn context_services(service: &Service) -> Vec<&str> {
    let contexts = service
        .build
        .iter()
        .flat_map(|build| build.additional_contexts.values());
    contexts
        .filter_map(|context| match context {
            NamedContext::Service(name) => Some(name.as_str()),
            NamedContext::Image(_) | NamedContext::Layout(_) | NamedContext::Files(_) => None,
        })
        .collect()
}

/// Returns the services whose images the Dockerfile of a service may use.
pub fn possible_bases(service: &Service) -> Vec<&str> {
    [context_services(service), crate::order::dependencies(service)].concat()
}

/// Returns the services whose images must be built on the operator's engine, one service per image.
pub fn to_build<'a>(
    project: &'a Project,
    observed: &Observation,
    builder: Option<&str>,
    options: ImageOptions,
) -> Vec<&'a Service> {
    let mut seen = BTreeSet::new();
    project
        .services
        .values()
        .filter(|service| service.build.is_some() && !options.no_build)
        .filter(|service| {
            let name = name(project, service);
            let wanted = options.build
                || options.policy_of(service) == PullPolicy::Build
                || !is_built(observed, builder, &name)
                || observed.outdated_builds.contains(&name);
            wanted && !observed.promoted.contains_key(&name) && seen.insert(name)
        })
        .collect()
}

fn is_built(observed: &Observation, builder: Option<&str>, image: &ImageName) -> bool {
    match observed.builds.get(image) {
        Some(build) => build.exact.is_some(),
        None => at_builder(observed, builder, image).is_some(),
    }
}

/// Returns the name of a service's image.
pub fn name(project: &Project, service: &Service) -> ImageName {
    ImageName::parse(&service.image_name(&project.name))
}

/// Returns the image with this name on the operator's engine.
pub fn at_builder<'a>(
    observed: &'a Observation,
    builder: Option<&str>,
    image: &ImageName,
) -> Option<&'a ObservedImage> {
    observed.images.get(builder?)?.get(image)
}

/// Returns the id of an image that comes from the operator's engine: the service has `build`, or
/// the image has no registry digest.
///
/// Hoist streams such an image to the hosts and pins it by its id, without a registry. The same
/// applies to an image with `x-build`. For several platforms, a name takes the role of the id.
pub fn local_image_id(
    observed: &Observation,
    builder: Option<&str>,
    service: &Service,
    image: &ImageName,
) -> Option<String> {
    if let Some(exact) = observed.builds.get(image).and_then(|build| build.exact.as_ref()) {
        return (!observed.pulled.contains_key(image)).then(|| exact.to_string());
    }
    let found = at_builder(observed, builder, image).filter(|_| !observed.pulled.contains_key(image))?;
    (service.build.is_some() || found.digest.is_none()).then(|| found.id.clone())
}

/// Returns the service that builds the image of this one, or else this one.
pub fn source<'a>(project: &'a Project, service: &'a Service) -> &'a Service {
    let image = service.image_name(&project.name);
    let builds = |other: &&Service| other.build.is_some() && other.image_name(&project.name) == image;
    match service.build {
        Some(_) => service,
        None => project.services.values().find(builds).unwrap_or(service),
    }
}

/// Returns the exact image of a running Swarm service, if the file still has the same image name.
pub fn running_reference(running: Option<&ObservedService>, image: &ImageName) -> Option<ImageName> {
    image_of(running.filter(|running| has_name(running, image))?)
}

/// Returns whether a running Swarm service has this image name from the Compose file.
pub fn has_name(running: &ObservedService, image: &ImageName) -> bool {
    running.labels.get(labels::STACK_IMAGE).map(String::as_str) == Some(image.as_str())
}

/// Returns the image in the specification of a Swarm service.
pub fn image_of(service: &ObservedService) -> Option<ImageName> {
    let template = service.spec.task_template.as_ref()?;
    let image = template.container_spec.as_ref()?.image.as_deref()?;
    Some(ImageName::parse(image))
}

/// Returns whether a Swarm service runs another image than the one that was last built on the
/// operator's engine.
pub fn differs(observed: &ObservedService, local_image_id: Option<&str>) -> bool {
    match (local_image_id, image_of(observed)) {
        (Some(id), Some(running)) => running.as_str() != id,
        // Another operator built the image, or it comes from a registry. Its name is part of the
        // digest.
        _ => false,
    }
}

/// Returns the difference between the image of a running Swarm service and the planned one.
///
/// Someone may have given the service another image on the cluster. Then its name in the definition
/// differs from the one in its labels.
pub(crate) fn difference(
    running: &ObservedService,
    planned: &ServicePlan,
    local_image_id: Option<&str>,
) -> Option<Difference> {
    let runs = image_of(running);
    let is_other = |runs: &&ImageName| {
        !is_in_no_registry(runs) && !runs.is_of(&planned.image) && !is_version_in_glance(runs, &planned.image)
    };
    let other = runs.as_ref().filter(is_other).filter(|_| local_image_id.is_none());
    let named = running.labels.get(labels::STACK_IMAGE);
    let differs = !has_name(running, &planned.image) || other.is_some() || differs(running, local_image_id);
    let old = other
        .map(ImageName::as_str)
        .or(named.map(String::as_str))
        .unwrap_or_default();
    let consequence = Consequence::ReplicasReplaced;
    let mut found = Difference::of("image", old, planned.image.as_str(), consequence);
    if old == planned.image.as_str() {
        // The same name now belongs to another build.
        let runs = runs.as_ref().map(|image| short_id(image.as_str())).unwrap_or_default();
        found = Difference::of(
            "image",
            &runs,
            &short_id(local_image_id.unwrap_or_default()),
            consequence,
        );
    }
    differs.then_some(found)
}

/// Returns whether `runs` is the name of one version of an image from Glance.
fn is_version_in_glance(runs: &ImageName, image: &ImageName) -> bool {
    let repository = runs.as_str().split_once(':').map(|(repository, _)| repository);
    repository == Some(image.as_str()) && image.as_str().starts_with(hoist_compose::model::glance::REGISTRY)
}

/// Returns the first digits of an image's id, as `docker images` shows them.
pub fn short_id(id: &str) -> String {
    let before = if own_names::is_own(id) { "-" } else { "sha256:" };
    id.rsplit(before).next().unwrap_or(id).chars().take(12).collect()
}

/// Returns whether an exact image can only be copied: it is an id, or the name of builds for
/// several platforms.
pub fn is_in_no_registry(exact: &ImageName) -> bool {
    exact.is_id() || own_names::is_own(exact.as_str())
}

/// Returns those of `hosts` that do not have the image with this id.
pub fn hosts_without_image(
    observed: &Observation,
    image: &ImageName,
    id: &str,
    hosts: impl Iterator<Item = String>,
) -> Vec<String> {
    hosts
        .filter(|host| {
            if own_names::is_own(id) {
                let id_of = |name: &str| Some(&observed.images.get(host)?.get(name)?.id);
                return id_of(id).is_none() || id_of(id) != id_of(image.as_str());
            }
            let has = observed
                .images
                .get(host)
                .and_then(|images| images.get(id).or_else(|| images.get(image)));
            has.is_none_or(|found| found.id != id)
        })
        .collect()
}

/// Returns the names of the images that the project's services use.
pub fn names(project: &Project) -> Vec<ImageName> {
    let services = project.services.values();
    let names: BTreeSet<ImageName> = services.map(|service| name(project, service)).collect();
    names.into_iter().collect()
}
