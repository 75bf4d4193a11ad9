//! Provides the image and volumes of new containers on hosts that lack them.

use std::collections::BTreeMap;

use super::replica;
use crate::plan_builder::PlanBuilder;
use crate::resources::{host_paths, images};
use crate::{Action, ContainerPlan, PlanError, VolumePlan, engine_types};
use hoist_compose::model::{MountKind, PullPolicy, Service};
use hoist_engine::observation::ObservedContainer;
use hoist_engine::{ImageName, Observation};

/// Adds the steps for the image and the volumes of new containers.
pub(super) fn provide(
    builder: &mut PlanBuilder<'_>,
    service: &Service,
    wanted: &[ContainerPlan],
    existing: &BTreeMap<u64, Vec<&ObservedContainer>>,
) -> Result<(), PlanError> {
    let observed = builder.observed();
    let mut hosts: Vec<String> = Vec::new();
    for planned in wanted {
        let found = existing.get(&planned.number).map_or(&[][..], Vec::as_slice);
        let anew = found.is_empty()
            || found
                .iter()
                .any(|found| replica::why_replace(builder, planned, found).is_some());
        if anew && !hosts.contains(&planned.host) {
            hosts.push(planned.host.clone());
        }
    }
    // The engine creates the other paths itself.
    host_paths::add(builder, service, &hosts, |may_be_created| !may_be_created);
    for host in &hosts {
        for mount in &service.mounts {
            let MountKind::Volume { volume: Some(key), .. } = &mount.kind else {
                continue;
            };
            provide_volume(builder, key, host)?;
        }
    }
    if let Some(exact) = builder.exact_image(&service.name).cloned() {
        provide_exact(builder, service, exact, hosts);
        return Ok(());
    }
    let image = images::name(builder.project(), service);
    let options = builder.intent().images();
    let anew =
        (options.pull || options.policy_of(service) == PullPolicy::Always) && !observed.pulled.contains_key(&image);
    let built_here = !observed.target().is_cluster() && builder.has_image_step(&image);
    let hosts_without_image: Vec<String> = match replica::id_of_local_image(builder, service) {
        Some(id) => images::hosts_without_image(observed, &image, &id, hosts.into_iter()),
        None if anew => hosts,
        None => hosts
            .into_iter()
            .filter(|host| !built_here && !has_image(observed, host, &image))
            .collect(),
    };
    if !hosts_without_image.is_empty() {
        builder.provide_image(
            service,
            image,
            hosts_without_image,
            if anew { "requested" } else { "missing" },
        );
    }
    Ok(())
}

/// Adds a step that creates a volume on a host, unless it exists or has a step.
pub(crate) fn provide_volume(builder: &mut PlanBuilder<'_>, key: &str, host: &str) -> Result<(), PlanError> {
    let observed = builder.observed();
    let Some(volume) = builder.project().volumes.get(key) else {
        return Ok(());
    };
    let exists = observed
        .volumes
        .iter()
        .any(|found| found.name == volume.name && found.host == host);
    let planned = builder.steps().any(|step| {
                matches!(&step.action, Action::CreateVolume { volume: planned } if planned.name == volume.name && planned.host == host)
            });
    if volume.external && !exists {
        return Err(PlanError::ExternalMissing {
            kind: "volume",
            key: key.to_owned(),
            name: volume.name.clone(),
        });
    }
    if exists || planned {
        return Ok(());
    }
    let request = engine_types::volume_request(builder.project(), key, volume, observed.target().is_cluster());
    let plan = VolumePlan {
        name: volume.name.clone(),
        host: host.to_owned(),
        request,
    };
    let step = builder.push(Action::CreateVolume { volume: Box::new(plan) }, Vec::new(), "new");
    builder.before_all_services(step);
    Ok(())
}

/// Adds a step that provides an exact image on hosts that do not have it.
fn provide_exact(builder: &mut PlanBuilder<'_>, service: &Service, exact: ImageName, hosts: Vec<String>) {
    let observed = builder.observed();
    let hosts_without_image: Vec<String> = hosts
        .into_iter()
        .filter(|host| !has_image(observed, host, &exact))
        .collect();
    if !hosts_without_image.is_empty() {
        let origin = builder.origin_of(&exact);
        builder.provide_image(service, exact, hosts_without_image, origin);
    }
}

pub(super) fn has_image(observed: &Observation, host: &str, image: &ImageName) -> bool {
    observed
        .images
        .get(host)
        .is_some_and(|images| images.contains_key(image))
}
