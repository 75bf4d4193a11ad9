//! Plans the container of `hoist run`: its host, and the image and volumes that it needs there.

use std::collections::BTreeMap;

use super::{dependencies, provisions};
use crate::containers::{container_spec, shared_host};
use crate::operations::revision::Digests;
use crate::placement::{PlacementFailure, PlacementRequest, ReplicaCount, Reservation, claimed_ports};
use crate::plan_builder::PlanBuilder;
use crate::resources::{images, volumes};
use crate::{ContainerPlan, OneOff, PlanError, Readiness, affinity};
use hoist_compose::model::Service;
use hoist_engine::labels;
use hoist_engine::observation::{Cluster, ObservedNode, Target};

/// Sets [`Plan::one_off`](crate::Plan::one_off), and adds the steps that it needs.
///
/// # Errors
///
/// No host fits, or an external volume is missing.
pub(crate) fn plan(builder: &mut PlanBuilder<'_>, service: &Service, one_off: &OneOff) -> Result<(), PlanError> {
    dependencies::check_partners(builder, service)?;
    let situation = builder.situation();
    let host = match builder.target() {
        Target::Cluster(cluster) => host(builder, cluster, service, one_off)?,
        Target::Engine(engine) => engine.to_owned(),
    };
    builder.set_container_hosts(service, vec![host.clone()]);
    let digests = Digests {
        configs: situation.configs,
        secrets: situation.secrets,
    };
    let mut planned = container_spec::container(
        builder.project(),
        service,
        1,
        &host,
        Readiness::Running,
        digests,
        &BTreeMap::new(),
    );
    if let Some(exact) = builder.exact_image(&service.name) {
        planned.body.image = Some(exact.to_string());
    }
    mark(&mut planned, one_off);
    provisions::provide(builder, service, std::slice::from_ref(&planned), &BTreeMap::new())?;
    dependencies::await_conditions(builder, service, true);
    builder.details_mut().one_off = Some(Box::new(planned));
    Ok(())
}

/// Applies the settings in which a one-off container differs from a replica.
fn mark(planned: &mut ContainerPlan, one_off: &OneOff) {
    let body = &mut planned.body;
    let own = body.labels.get_or_insert_default();
    own.remove(labels::CONTAINER_NUMBER);
    own.insert(labels::ONE_OFF.to_owned(), "True".to_owned());
    own.insert(labels::SLUG.to_owned(), one_off.slug.clone());
    // With the usual digest, anyone who can read labels could brute-force the values of `--env`.
    own.insert(labels::DIGEST.to_owned(), one_off.slug.clone());
    if let Some(folder) = own.get_mut(labels::SECRETS) {
        folder.clone_from(&one_off.slug);
    }
    body.stdin_once = body.open_stdin.filter(|_| one_off.attached);
    body.host_config.get_or_insert_default().auto_remove = Some(one_off.remove);
    if !one_off.use_aliases {
        let first = body
            .networking_config
            .as_mut()
            .and_then(|config| config.endpoints_config.as_mut());
        let others = planned.networks.iter_mut().map(|(_, endpoint)| endpoint);
        for endpoint in first.into_iter().flat_map(|all| all.values_mut()).chain(others) {
            endpoint.aliases.iter_mut().for_each(Vec::clear);
        }
    }
}

/// Chooses a host by the rules for replicas, and prefers one that has the image.
fn host(
    builder: &mut PlanBuilder<'_>,
    cluster: &Cluster,
    service: &Service,
    one_off: &OneOff,
) -> Result<String, PlanError> {
    let (project, observed) = (builder.project(), builder.observed());
    let is_named = |host: &str| one_off.hosts.is_empty() || one_off.hosts.iter().any(|named| named == host);
    let shared = shared_host::partners(service)
        .next()
        .and_then(|_| shared_host::host(builder, service, 1, &cluster.nodes));
    let may_get_volumes = |node: &&ObservedNode| match &shared {
        Some(host) => node.host_name() == host,
        None => is_named(node.host_name()),
    };
    let nodes: Vec<ObservedNode> = cluster.nodes.iter().filter(may_get_volumes).cloned().collect();
    let mut allowed = builder.pin_containers(service, &nodes)?;
    if allowed.is_empty() {
        allowed.extend(shared);
    }
    let mut affinity = affinity::affinity(builder, service, cluster)?;
    let image = images::name(project, service);
    // `--volume` can name volumes that the file does not define.
    let mut undefined = volumes::mounted(service);
    undefined.retain(|name| {
        !project.volumes.contains_key(*name) && observed.volumes.iter().any(|found| found.name == *name)
    });
    for host in cluster.nodes.iter().map(ObservedNode::host_name) {
        let has = |name: &str| {
            observed
                .volumes
                .iter()
                .any(|found| found.name == name && found.host == host)
        };
        if !is_named(host) {
            affinity
                .never
                .insert(host.to_owned(), "not selected by `--host`".to_owned());
        } else if let Some(name) = undefined.iter().find(|name| !has(name)) {
            affinity
                .never
                .insert(host.to_owned(), format!("volume `{name}` is on another host"));
        } else if !provisions::has_image(observed, host, &image) {
            *affinity.broken.entry(host.to_owned()).or_default() += 1;
        }
    }
    let demand = PlacementRequest {
        service: &service.name,
        count: ReplicaCount::Replicas(1),
        constraints: &service.deploy.constraints,
        spread: &[],
        most_per_host: None,
        reserved: Reservation::of_service(service),
        ports: &claimed_ports(service),
        only: None,
        present: &BTreeMap::new(),
        affinity: affinity.only_on(&allowed, &cluster.nodes),
    };
    match builder.place(&demand) {
        Ok(chosen) => Ok(chosen.into_iter().next().unwrap_or_default()),
        Err(PlacementFailure::Unreadable(error)) => Err(error),
        Err(PlacementFailure::Full { reasons, .. }) => Err(PlanError::NoHostToRun {
            service: service.name.clone(),
            reasons,
        }),
    }
}
