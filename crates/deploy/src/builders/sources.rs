//! Finds the images that `up` builds again for a pool, because they may not have the present sources.

use std::collections::BTreeSet;

use super::{Builders, inputs};
use crate::operator::Operator;
use crate::state::built_from;
use hoist_compose::model::PullPolicy;
use hoist_compose::{Project, Service};
use hoist_engine::{Fingerprint, ImageName, Observation};
use hoist_plan::resources::images;
use hoist_plan::{Intent, order};

/// The images that exist on the builders of a project.
pub(crate) struct ExistingBuilds<'a> {
    pub project: &'a Project,
    pub operator: &'a Operator,
    pub builders: &'a Builders,
    pub observed: &'a Observation,
    /// The name of the operator's engine in `observed`.
    pub here: Option<&'a str>,
}

impl ExistingBuilds<'_> {
    /// Returns [`Observation::outdated_builds`].
    pub async fn outdated(&self, intent: &Intent) -> BTreeSet<ImageName> {
        let (project, options) = (self.project, intent.images());
        let mut outdated = BTreeSet::new();
        if project.hosts.is_empty() || !intent.deploys_sources() || options.build || options.no_build {
            return outdated;
        }
        let names: Vec<&str> = project.services.keys().map(String::as_str).collect();
        let mut seen = BTreeSet::new();
        for service in order::reachable(project, &names, &images::possible_bases) {
            let image = images::name(project, service);
            let is_deployed = self.builders.of(&image).is_some_and(|builds| builds.is_deployed);
            if service.build.is_none() || is_deployed || !seen.insert(image.clone()) {
                continue;
            }
            let bases = images::possible_bases(service).into_iter();
            let mut bases = bases.filter_map(|name| Some(images::name(project, project.services.get(name)?)));
            let has_newer_base =
                bases.any(|base| outdated.contains(&base) || built_from::precedes(self.operator, &image, &base));
            let is_current = self.is_current(service).await;
            if is_current.map_or_else(|| self.is_of_unknown_sources(service), |same| !same || has_newer_base) {
                outdated.insert(image);
            }
        }
        outdated
    }

    /// Returns whether the image of a service has the present inputs of its build, if that is known.
    pub async fn is_current(&self, service: &Service) -> Option<bool> {
        let image = images::name(self.project, service);
        if self.builders.of(&image).is_some_and(|builds| builds.is_deployed) {
            return Some(true);
        }
        let (name, id) = self.built(&image)?;
        built_from::is_current(self.operator, name, id, &inputs::settings(self.project, service)?).await
    }

    /// Returns whether an image without a record of its build exists, and was not meant to come from a registry.
    /// Another program or machine has built it, or its context is remote.
    pub fn is_of_unknown_sources(&self, service: &Service) -> bool {
        self.built(&images::name(self.project, service)).is_some()
            && service.build.as_ref().is_some_and(Fingerprint::has_sources)
            && matches!(service.pull_policy, None | Some(PullPolicy::Never))
    }

    /// Returns the name and the id that an image has on its builder.
    fn built<'a>(&'a self, image: &'a ImageName) -> Option<(&'a ImageName, &'a str)> {
        match self.builders.of(image).and_then(|builds| builds.parts.first()) {
            Some(part) => Some((&part.name, &part.built.as_ref()?.id)),
            None => Some((image, &images::at_builder(self.observed, self.here, image)?.id)),
        }
    }
}
