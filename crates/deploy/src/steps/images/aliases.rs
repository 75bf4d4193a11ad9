//! Names one build of an image on hosts that know it by different ids.
//!
//! A service refers to a copied image by its id. But the containerd image store computes other ids
//! than the classic one. Hoist then gives the image a name that contains a digest of its id on the
//! operator's engine. As with an id, another build changes the service and replaces its replicas.

use std::collections::BTreeMap;

use futures_util::future::{join_all, try_join_all};

use crate::step_context::StepContext;
use hoist_compose::Project;
use hoist_engine::error::unless_missing;
use hoist_engine::observation::ObservedBuild;
use hoist_engine::{Engine, EngineError, Engines, ImageName, Observation};
use hoist_plan::resources::{images, own_names};

/// Returns how services name an image that has arrived on hosts: its id if all know it by that,
/// otherwise an alias, which this adds on all hosts that have the image. `arrived` has the id on
/// each host of this run.
pub(super) async fn reference(
    context: &StepContext,
    image: &ImageName,
    id: &str,
    arrived: &BTreeMap<String, String>,
) -> Result<ImageName, EngineError> {
    let alias = &own_names::of_builds(&context.project.name, image, &[id]);
    let hosts = context.engines.hosts.values();
    let is_same = arrived.values().all(|there| there == id);
    if is_same {
        // Hosts that got the image in an earlier run may need the alias.
        let earlier = hosts.clone().filter(|host| !arrived.contains_key(&host.name));
        let found = join_all(earlier.map(|host| host.image(alias.as_str()))).await;
        if !found.iter().any(|found| matches!(found, Ok(Some(_)))) {
            return Ok(ImageName::parse(id));
        }
    }
    let tags = hosts.map(|host| async move {
        let there = arrived.get(&host.name).map_or(id, String::as_str);
        unless_missing(host.tag(there, alias).await)
    });
    try_join_all(tags).await?;
    Ok(alias.clone())
}

/// Adds the aliases that hosts have for the current images of the operator's engine. Makes no call
/// while all ids are the same.
pub(crate) async fn observe(
    engines: &Engines,
    project: &Project,
    builder: Option<&Engine>,
    observed: &mut Observation,
) -> Result<(), EngineError> {
    let Some(builder) = builder.filter(|_| engines.manager.is_some()) else {
        return Ok(());
    };
    let candidates = project.services.values().filter_map(|service| {
        let image = images::name(project, service);
        let id = images::local_image_id(observed, Some(&builder.name), service, &image)?;
        let mut on_hosts = observed.images.values().filter_map(|found| found.get(&image));
        let alias = own_names::of_builds(&project.name, &image, &[&id]);
        on_hosts.any(|found| found.id != id).then_some((alias, image))
    });
    let candidates: BTreeMap<ImageName, ImageName> = candidates.collect();
    let aliases: Vec<ImageName> = candidates.keys().cloned().collect();
    let hosts = engines.hosts.values();
    let hosts: Vec<&Engine> = hosts.filter(|host| observed.images.contains_key(&host.name)).collect();
    let listed = try_join_all(hosts.iter().map(|host| host.images(&aliases))).await?;
    for (alias, image) in candidates {
        if listed.iter().any(|found| found.contains_key(&alias)) {
            let properties = builder.image_properties(&image).await?;
            let exact = Some(alias);
            observed.builds.insert(image, ObservedBuild { exact, properties });
        }
    }
    for (host, found) in hosts.iter().zip(listed) {
        observed.images.entry(host.name.clone()).or_default().extend(found);
    }
    Ok(())
}
