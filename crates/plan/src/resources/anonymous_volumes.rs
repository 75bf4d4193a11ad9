//! Handles anonymous volumes: those of `volumes: [/data]`, and those of an image's `VOLUME` if the
//! file mounts nothing there.
//!
//! A new container on the same engine takes over the volumes: see `deploy::steps::carried_volumes`. On a pool, those
//! with data become [implicit volumes](crate::data::implicit).

use std::collections::BTreeSet;
use std::path::Path;

use crate::data::disposable::is_disposable;
use crate::plan_builder::PlanBuilder;
use crate::{Action, ContainerPlan};
use hoist_compose::model::{MountKind, Project, Service};
use hoist_engine::data_records::AnonymousVolume;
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
    let anonymous = current.volumes.iter().filter(|volume| volume.is_anonymous());
    let mut paths = anonymous.map(|volume| volume.target.as_str());
    paths.find(|path| carries && !otherwise(path))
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
    let mut left = paths([current]);
    for copy in crate::data::carry_over::planned(builder) {
        for volume in current.volumes.iter().filter(|volume| volume.name == copy.from.name) {
            left.remove(volume.target.as_str());
        }
    }
    let Some(paths) = list(&left) else { return };
    let message = format!(
        "container `{}` moves from {} to {} without its data at {paths}: anonymous volumes do not move; use a named \
         volume to keep the service on its host",
        planned.name, current.host, planned.host,
    );
    builder.note(message, Some(format!("services.{}.volumes", service.name)));
}

/// An anonymous volume of a replica.
pub(crate) struct AnonymousData {
    pub volume: AnonymousVolume,
    /// The path in the replica, in its normal form.
    pub target: String,
    pub is_running: bool,
}

/// Returns the anonymous volumes with data that the replicas of a service have. Swarm starts no container twice, so
/// its ended ones do not count.
pub(crate) fn with_data(observed: &Observation, service: &str) -> Vec<AnonymousData> {
    let tasks = observed.replicas.iter().filter(|found| found.is_running());
    let replicas = tasks.chain(observed.replica_containers());
    let mut all = Vec::new();
    for replica in replicas.filter(|found| found.service() == service) {
        let volumes = replica.volumes.iter().filter(|volume| volume.is_anonymous());
        all.extend(
            volumes
                .filter(|volume| !is_disposable(&volume.target))
                .map(|volume| AnonymousData {
                    volume: AnonymousVolume {
                        host: replica.host.clone(),
                        name: volume.name.clone(),
                    },
                    target: hoist_compose::normal_path(&volume.target),
                    is_running: replica.is_running(),
                }),
        );
    }
    all
}

/// Returns the paths at which running replicas of a service have data in anonymous volumes, on either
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

/// Returns the paths at which containers have data in anonymous volumes.
pub fn paths<'a>(containers: impl IntoIterator<Item = &'a ObservedContainer>) -> BTreeSet<&'a str> {
    let volumes = containers.into_iter().flat_map(|container| &container.volumes);
    volumes
        .filter(|volume| volume.is_anonymous() && !is_disposable(&volume.target))
        .map(|volume| volume.target.as_str())
        .collect()
}

/// Returns paths as text: `` `/data`, `/logs` ``. `None` if there are none.
pub fn list(paths: &BTreeSet<&str>) -> Option<String> {
    let paths: Vec<String> = paths.iter().map(|path| format!("`{path}`")).collect();
    (!paths.is_empty()).then(|| paths.join(", "))
}
