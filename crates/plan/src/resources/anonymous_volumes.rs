//! Handles anonymous volumes: those of `volumes: [/data]`, and those of an image's `VOLUME` if the
//! file mounts nothing there.
//!
//! Adds a note to the plan when new replicas cannot keep the data of the old ones. A new container
//! on the same engine takes over the volumes: see `deploy::steps::carried_volumes`.

use std::collections::BTreeSet;
use std::path::Path;

use crate::plan_builder::PlanBuilder;
use crate::{Action, ContainerPlan};
use hoist_compose::model::{MountKind, Project, Service};
use hoist_engine::observation::ObservedContainer;
use hoist_engine::{Observation, labels};

/// Returns the first path at which a new container takes over an anonymous volume of the old one.
/// `None` if it takes over none.
pub(crate) fn carried<'a>(
    builder: &PlanBuilder<'_>,
    service: &Service,
    planned: &ContainerPlan,
    current: &'a ObservedContainer,
) -> Option<&'a str> {
    let carries = planned.host == current.host && !builder.intent().renews_volumes();
    let otherwise = |path: &str| {
        service.mounts.iter().any(|mount| {
            Path::new(&mount.target) == Path::new(path)
                && !matches!(&mount.kind, MountKind::Volume { volume: None, .. })
        })
    };
    paths([current]).into_iter().find(|path| carries && !otherwise(path))
}

/// Adds a note if a container moves to another host without the data of its anonymous volumes.
pub(crate) fn note_data_left_behind(
    builder: &mut PlanBuilder<'_>,
    service: &Service,
    planned: &ContainerPlan,
    current: &ObservedContainer,
) {
    if planned.host == current.host || builder.intent().renews_volumes() {
        return;
    }
    let Some(paths) = list(&paths([current])) else { return };
    let message = format!(
        "container `{}` moves from {} to {} without its data at {paths}: anonymous volumes do not move; use a named \
         volume to keep the service on its host",
        planned.name, current.host, planned.host,
    );
    builder.note(message, Some(format!("services.{}.volumes", service.name)));
}

/// Adds a note if replacing the replicas of a Swarm service deletes data.
///
/// The cluster creates a new container with new anonymous volumes for each replica. It removes the
/// old container together with its anonymous volumes.
pub(crate) fn note_deleted_data(builder: &mut PlanBuilder<'_>, service: &Service) {
    let cluster = &builder.observed().replicas;
    let running = cluster.iter().filter(|found| runs(found, &service.name));
    let Some(paths) = list(&paths(running)) else { return };
    let message = format!(
        "service `{}`: replacing its replicas deletes their data at {paths}, which is in anonymous volumes; \
         use a named volume to keep data",
        service.name,
    );
    builder.note(message, Some(format!("services.{}.volumes", service.name)));
}

/// Returns the paths at which running replicas of a service have anonymous volumes, on either
/// runtime.
pub(crate) fn of_service<'a>(observed: &'a Observation, service: &str) -> BTreeSet<&'a str> {
    let all = observed.replicas.iter().chain(&observed.containers);
    paths(all.filter(|found| runs(found, service)))
}

/// Returns a note about data that stays behind when one service replaces another: its new
/// containers get new anonymous volumes.
pub(crate) fn not_taken_over(observed: &Observation, old: &str, new: &str) -> Option<String> {
    let paths = list(&of_service(observed, old))?;
    Some(format!(
        "`{new}` does not take over the data that `{old}` has at {paths}: it is in anonymous volumes"
    ))
}

fn runs(found: &ObservedContainer, service: &str) -> bool {
    found.state == "running" && found.labels.get(labels::SERVICE).is_some_and(|name| name == service)
}

/// Returns the actions that remove the anonymous volumes of containers, one per volume. Leaves out
/// volumes that the file names.
pub fn removals<'a>(project: &Project, containers: impl IntoIterator<Item = &'a ObservedContainer>) -> Vec<Action> {
    let named = |name: &str| project.volumes.values().any(|volume| volume.name == name);
    let mut seen = BTreeSet::new();
    let mut actions = Vec::new();
    for container in containers {
        for volume in container.volumes.iter().filter(|volume| volume.is_anonymous()) {
            if !named(&volume.name) && seen.insert((&container.host, &volume.name)) {
                actions.push(Action::RemoveAnonymousVolume {
                    mount: format!("{}:{}", container.name, volume.target),
                    name: volume.name.clone(),
                    host: container.host.clone(),
                });
            }
        }
    }
    actions
}

/// Returns the paths at which containers have anonymous volumes.
pub(crate) fn paths<'a>(containers: impl IntoIterator<Item = &'a ObservedContainer>) -> BTreeSet<&'a str> {
    let volumes = containers.into_iter().flat_map(|container| &container.volumes);
    volumes
        .filter(|volume| volume.is_anonymous())
        .map(|volume| volume.target.as_str())
        .collect()
}

/// Returns paths as text: `` `/data`, `/logs` ``. `None` if there are none.
pub(crate) fn list(paths: &BTreeSet<&str>) -> Option<String> {
    let paths: Vec<String> = paths.iter().map(|path| format!("`{path}`")).collect();
    (!paths.is_empty()).then(|| paths.join(", "))
}
