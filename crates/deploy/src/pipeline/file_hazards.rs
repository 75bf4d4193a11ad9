//! Refuses the hazards of the files themselves, before a host is created or an image is built for them.

use std::path::Path;

use super::{Run, Survey};
use crate::error::{DeployError, LocatedError};
use hoist_compose::{Project, Service};
use hoist_engine::error::Logged;
use hoist_engine::{Ignore, PrivateCopies, private_copies};
use hoist_plan::hazard::{self, Acceptance, Hazard, shown_file};

/// Returns the hazards that the first `up` of a project would have.
pub fn of_first_deployment(project: &Project) -> Vec<Hazard> {
    let mut hazards = hazard::of_files(project, project.services.values());
    hazards.extend(of_builds(project, project.services.values()));
    hazards
}

impl Run<'_> {
    /// The planner finds most of them too, and knows which run already. But it needs the hosts and the images.
    pub(super) fn check_files(&self, survey: &Survey) -> Result<(), DeployError> {
        let project = &*self.project;
        let Some((intent, pool)) = self.description.intent.zip(survey.pool.as_ref()) else {
            return Ok(());
        };
        let selected = (project.services.values()).filter(|service| intent.selects(project, service));
        let ships_sources = intent.deploys_sources()
            && intent.has(|options| !options.images.no_build && !options.rejoin)
            && self.description.promotion.is_none();
        let mut hazards = Vec::new();
        if ships_sources {
            hazards = of_builds(project, selected.clone());
        }
        let is_first = intent.up().is_some() && pool.engines.manager.is_none() && !pool.may_have_a_cluster();
        if is_first || !hazards.is_empty() {
            hazards.splice(..0, hazard::of_files(project, selected));
        }
        LocatedError::refuse(project, hazards)
    }
}

/// Returns one hazard for each `.dockerignore` that lets secrets into the images of a pool.
fn of_builds<'a>(project: &Project, services: impl Iterator<Item = &'a Service>) -> Vec<Hazard> {
    let (mut hazards, mut reported) = (Vec::new(), PrivateCopies::new());
    if project.hosts.is_empty() {
        return hazards;
    }
    for service in services {
        // The build itself fails for a file that cannot be read.
        let copies = (service.build.as_ref()).and_then(|build| private_copies(build, &project.private_files).logged());
        for (ignore_file, mut names) in copies.into_iter().flatten() {
            let known = reported.entry(ignore_file.clone()).or_default();
            names.retain(|name| known.insert(name.clone()));
            let names: Vec<String> = names.iter().map(|name| Ignore::literal(name)).collect();
            hazards.extend(of_copies(project, service, &ignore_file, &names));
        }
    }
    hazards
}

fn of_copies(project: &Project, service: &Service, ignore_file: &Path, names: &[String]) -> Option<Hazard> {
    let file = format!("`{}`", shown_file(project, ignore_file));
    let listed: Vec<String> = names.iter().map(|name| format!("`{name}`")).collect();
    Some(Hazard {
        path: format!("services.{}.build", service.name),
        harm: format!(
            "the build of service `{}` would copy {}",
            service.name,
            listed.join(", ")
        ),
        remedy: format!("add each as a line to {file}"),
        acceptance: Some(Acceptance::Line {
            purpose: "if the image needs one".to_owned(),
            line: format!("!{}", names.first()?),
            within: file,
        }),
    })
}
