//! Checks that external volumes, configs and secrets exist where a service needs them.
//!
//! `resources::networks` checks external networks.

use std::collections::BTreeSet;

use super::{PreflightError, placeholders};
use crate::engine_types::some_if_any;
use crate::plan_builder::PlanBuilder;
use crate::resources::volumes;
use crate::{ObjectKind, PlanError, placement};
use hoist_compose::model::{DeployMode, FileObject, FileReference, Project, Service};
use hoist_engine::observation::ObservedNode;
use indexmap::IndexMap;

/// Returns the names of the external configs or secrets that services use.
pub fn object_names(project: &Project, kind: ObjectKind) -> Vec<&str> {
    let services = project.services.values();
    let names = services.flat_map(|service| used(project, service, kind).map(|(_, object)| object.name.as_str()));
    names.collect::<BTreeSet<&str>>().into_iter().collect()
}

pub(super) fn check(builder: &PlanBuilder<'_>, service: &Service, as_containers: bool) -> Vec<PlanError> {
    let (project, observed) = (builder.project(), builder.observed());
    let mut errors = Vec::new();
    for (kind, word, existing) in [
        (ObjectKind::Config, "config", &observed.external_configs),
        (ObjectKind::Secret, "secret", &observed.external_secrets),
    ] {
        for (key, object) in used(project, service, kind) {
            if as_containers {
                errors.push(PlanError::from(PreflightError::ObjectForContainers {
                    service: service.name.clone(),
                    kind: word,
                    name: object.name.clone(),
                }));
            } else if !existing.contains(&object.name) {
                errors.push(PlanError::ExternalMissing {
                    kind: word,
                    key: key.to_owned(),
                    name: object.name.clone(),
                });
            }
        }
    }
    if !as_containers {
        errors.extend(missing_volumes(builder, service).into_iter().map(PlanError::from));
    }
    errors
}

/// Returns the external configs or secrets of a service, with their keys.
fn used<'a>(
    project: &'a Project,
    service: &'a Service,
    kind: ObjectKind,
) -> impl Iterator<Item = (&'a str, &'a FileObject)> {
    let (references, objects): (&[FileReference], &IndexMap<String, FileObject>) = match kind {
        ObjectKind::Config => (&service.configs, &project.configs),
        ObjectKind::Secret => (&service.secrets, &project.secrets),
    };
    let defined = references
        .iter()
        .filter_map(|reference| Some((reference.source.as_str(), objects.get(&reference.source)?)));
    defined.filter(|(_, object)| object.external)
}

/// Returns the external volumes of a Swarm service that its hosts do not have. The planner of
/// containers checks their volumes.
fn missing_volumes(builder: &PlanBuilder<'_>, service: &Service) -> Vec<PreflightError> {
    let (project, observed) = (builder.project(), builder.observed());
    let nodes = observed.nodes();
    let is_global = matches!(service.deploy.mode, DeployMode::Global | DeployMode::GlobalJob);
    let hosts: Vec<&str> = match builder.pins().of_service(service) {
        Some(hosts) => hosts.iter().map(String::as_str).collect(),
        _ if is_global => {
            let fitting = placement::fitting(service, nodes).unwrap_or_default();
            fitting.into_iter().map(|node| node.host_name()).collect()
        }
        // The planner found no host, and has reported the reason.
        _ => Vec::new(),
    };
    // A host that is only planned has no id and no volumes.
    let is_assumed = |host: &str| ObservedNode::of_host(nodes, host).is_some_and(|node| node.id.is_empty());
    let is_known = |host: &str| observed.images.contains_key(host) || is_assumed(host);
    let missing = |name: &str| {
        let has_it = |host: &str| {
            let mut volumes = observed.volumes.iter();
            volumes.any(|volume| placeholders::expands_to(name, &volume.name) && volume.host == host)
        };
        let without = hosts.iter().filter(|host| is_known(host) && !has_it(host));
        without.map(|host| (*host).to_owned()).collect::<Vec<String>>()
    };
    let keys = volumes::mounted(service).into_iter();
    let external = keys.filter_map(|key| Some((key, project.volumes.get(key).filter(|volume| volume.external)?)));
    let errors = external.filter_map(|(key, volume)| {
        Some(PreflightError::VolumeMissing {
            key: key.to_owned(),
            name: volume.name.clone(),
            hosts: some_if_any(missing(&volume.name))?,
        })
    });
    errors.collect()
}
