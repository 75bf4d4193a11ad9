//! Completes the request for a container with values that depend on its engine, and with the labels
//! and aliases that Docker Compose expects.

use std::collections::BTreeMap;

use crate::error::StepError;
use crate::step_context::StepContext;
use hoist_compose::service_hash;
use hoist_engine::observation::{ObservedContainer, SetAside};
use hoist_engine::{Engine, EngineError, labels, models};
use hoist_plan::{ContainerPlan, compose_labels};

/// Returns the request, and the networks after the first.
pub(super) async fn complete(
    context: &StepContext,
    engine: &Engine,
    planned: &ContainerPlan,
) -> Result<(models::ContainerCreateBody, Vec<(String, models::EndpointSettings)>), StepError> {
    let (mut body, mut networks) = (planned.body.clone(), planned.networks.clone());
    let partners = resolve_partners(context, engine, body.host_config.get_or_insert_default()).await?;
    let hash = service_hash::of_container(&context.project, &planned.service, |name| partners.get(name).cloned());
    let own = body.labels.get_or_insert_default();
    own.extend(compose_labels(hash));
    if let Some(name) = &body.image
        && let Some(image) = engine.image(name).await?
    {
        // Distinguishes this container from others that only inherited such labels from their
        // image.
        own.insert(labels::IMAGE.to_owned(), image.id);
    }
    let first = (body.networking_config.as_mut()).and_then(|networking| networking.endpoints_config.as_mut());
    let first = first.into_iter().flat_map(|endpoints| endpoints.values_mut());
    for endpoint in first.chain(networks.iter_mut().map(|(_, endpoint)| endpoint)) {
        if let Some(aliases) = endpoint
            .aliases
            .as_mut()
            .filter(|aliases| !aliases.contains(&planned.name))
        {
            aliases.insert(0, planned.name.clone());
        }
    }
    Ok((body, networks))
}

/// Returns the plan with the label of a container that replaces another one.
pub(super) fn as_replacement(project: &str, planned: &ContainerPlan) -> ContainerPlan {
    let short = (planned.name.strip_prefix(project)).and_then(|rest| rest.strip_prefix(['-', '_']));
    let mut marked = planned.clone();
    let own = marked.body.labels.get_or_insert_default();
    own.insert(
        labels::REPLACED_CONTAINER.to_owned(),
        short.unwrap_or(&planned.name).to_owned(),
    );
    marked
}

/// Replaces `service:NAME` with the first container of that service. Returns their ids by service.
async fn resolve_partners(
    context: &StepContext,
    engine: &Engine,
    host: &mut models::HostConfig,
) -> Result<BTreeMap<String, String>, StepError> {
    let modes = [&mut host.network_mode, &mut host.pid_mode, &mut host.ipc_mode];
    let mut references: Vec<_> = modes.into_iter().flatten().map(|mode| ("container:", mode)).collect();
    references.extend(host.volumes_from.iter_mut().flatten().map(|from| ("", from)));
    let mut partners = BTreeMap::new();
    for (prefix, reference) in references {
        let Some(rest) = reference.strip_prefix("service:") else {
            continue;
        };
        let (service, access) = rest.split_at(rest.find(':').unwrap_or(rest.len()));
        let first = replicas(context, engine, service).await?.into_iter().next();
        let first = first.ok_or_else(|| {
            StepError::failed(
                service,
                "another service uses its namespaces or volumes, but it has no container on this host",
            )
        })?;
        partners.insert(service.to_owned(), first.id.clone());
        *reference = format!("{prefix}{}{access}", first.id);
    }
    Ok(partners)
}

/// Returns the containers that Hoist placed on an engine as replicas of a service, sorted by name.
pub(super) async fn replicas(
    context: &StepContext,
    engine: &Engine,
    service: &str,
) -> Result<Vec<ObservedContainer>, EngineError> {
    let project = format!("{}={}", labels::PROJECT, context.project.name);
    let service = format!("{}={service}", labels::SERVICE);
    let mut found = engine.containers(&[&project, &service]).await?;
    // A replica of the former Swarm service may still be stopping.
    found.retain(|found| !found.is_task() && !found.is_one_off() && SetAside::read(&found.name).is_none());
    found.sort_by(|one, other| one.name.cmp(&other.name));
    Ok(found)
}
