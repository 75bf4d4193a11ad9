//! Names one build of an image on hosts that know it by different ids.
//!
//! A service refers to a copied image by its id. But the containerd image store computes other ids
//! than the classic one. Hoist then gives the image a name that contains a digest of its id on the
//! operator's engine. As with an id, another build changes the service and replaces its replicas.

use std::collections::BTreeMap;

use futures_util::future::{join_all, try_join_all};

use hoist_compose::Project;
use hoist_engine::error::unless_missing;
use hoist_engine::observation::{ObservedBuild, ObservedNode};
use hoist_engine::transfer::has_same_store;
use hoist_engine::{Engine, EngineError, Engines, ImageName, Observation};
use hoist_plan::placement;
use hoist_plan::resources::{images, own_names};

/// Returns the name under which to copy an image. An id would not find it in another store, so the
/// source then gets the alias.
pub(crate) async fn name_for_copy(
    source: &Engine,
    targets: &[Engine],
    image: &ImageName,
    alias: &ImageName,
) -> Result<ImageName, EngineError> {
    if !image.is_id() || !has_other_store(source, targets).await? {
        return Ok(image.clone());
    }
    source.tag(image.as_str(), alias).await?;
    Ok(alias.clone())
}

/// Gives an alias to the image of the operator's engine that it stands for. Returns whether there is one.
pub(super) async fn add_to_source(builder: &Engine, alias: &ImageName) -> Result<bool, EngineError> {
    for image in builder.all_images().await? {
        if own_names::is_of_builds(alias.as_str(), &[&image.id]) {
            builder.tag(&image.id, alias).await?;
            return Ok(true);
        }
    }
    Ok(false)
}

async fn has_other_store(source: &Engine, targets: impl IntoIterator<Item = &Engine>) -> Result<bool, EngineError> {
    let same = try_join_all(targets.into_iter().map(|target| has_same_store(source, target))).await?;
    Ok(same.contains(&false))
}

/// Returns how services name an image that has arrived on hosts: its id if all know it by that,
/// otherwise its alias. `arrived` has the id on each host of this run.
pub(super) async fn reference(
    engines: &Engines,
    alias: &ImageName,
    id: &str,
    arrived: &BTreeMap<String, String>,
) -> Result<ImageName, EngineError> {
    if arrived.values().all(|there| there == id) {
        // Hosts that got the image in an earlier run may need the alias.
        let earlier = engines.hosts.values().filter(|host| !arrived.contains_key(&host.name));
        let found = join_all(earlier.map(|host| host.image(alias.as_str()))).await;
        if !found.iter().any(|found| matches!(found, Ok(Some(_)))) {
            return Ok(ImageName::parse(id));
        }
    }
    add(engines, alias, id, arrived).await?;
    Ok(alias.clone())
}

/// Adds an alias on all hosts that have the image: under their id in `arrived`, or else under `id`.
pub(crate) async fn add(
    engines: &Engines,
    alias: &ImageName,
    id: &str,
    arrived: &BTreeMap<String, String>,
) -> Result<(), EngineError> {
    let tags = engines.hosts.values().map(|host| async move {
        let there = arrived.get(&host.name).map_or(id, String::as_str);
        unless_missing(host.tag(there, alias).await)
    });
    try_join_all(tags).await.map(drop)
}

/// Adds the aliases of the current images of the operator's engine: those that hosts have, and those
/// that a host will need. Makes no call while all hosts have the images under the same ids.
pub(crate) async fn observe(
    engines: &Engines,
    project: &Project,
    builder: Option<&Engine>,
    observed: &mut Observation,
) -> Result<(), EngineError> {
    let Some(builder) = builder.filter(|_| engines.manager.is_some()) else {
        return Ok(());
    };
    // Each image with its alias, and whether a service needs it. `app` and `app:latest` share one.
    let mut candidates: BTreeMap<ImageName, (ImageName, bool)> = BTreeMap::new();
    for service in project.services.values() {
        let image = images::name(project, service);
        let Some(id) = images::local_image_id(observed, Some(&builder.name), service, &image) else {
            continue;
        };
        let alias = own_names::of_builds(&project.name, &image, &[&id]);
        let running = observed.service(&service.name);
        let is_needed = match running.zip(running.and_then(images::image_of)) {
            Some((running, runs)) if runs.is_id() && runs.as_str() == id => {
                // A host with the other store has joined the pool.
                let fits = |node: &&ObservedNode| node.ready && node.active && placement::may_run_on(running, node);
                let hosts = observed
                    .nodes()
                    .iter()
                    .filter(fits)
                    .map(|node| node.host_name().to_owned());
                let lacking = images::hosts_without_image(observed, &image, &id, hosts);
                has_other_store(builder, lacking.iter().filter_map(|host| engines.hosts.get(host))).await?
            }
            Some((_, runs)) => runs == alias,
            None => false,
        };
        let mut on_hosts = observed.images.values().filter_map(|found| found.get(&image));
        if is_needed || on_hosts.any(|found| found.id != id) {
            candidates.entry(image).or_insert((alias, false)).1 |= is_needed;
        }
    }
    let aliases: Vec<ImageName> = candidates.values().map(|(alias, _)| alias.clone()).collect();
    let hosts = engines.hosts.values();
    let hosts: Vec<&Engine> = hosts.filter(|host| observed.images.contains_key(&host.name)).collect();
    let listed = try_join_all(hosts.iter().map(|host| host.images(&aliases))).await?;
    for (image, (alias, is_needed)) in candidates {
        if is_needed || listed.iter().any(|found| found.contains_key(&alias)) {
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
