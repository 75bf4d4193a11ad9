//! Finds the named volumes of services on the engines.

pub use crate::data::Pins;
use crate::error::PlanError;
use crate::preflight::placeholders;
use hoist_compose::model::{MountKind, Project, Service};
use hoist_engine::observation::{ObservedNode, ObservedService, ObservedVolume};
use hoist_engine::{Observation, labels};

/// Returns the keys of the named volumes that a service mounts.
pub fn mounted(service: &Service) -> Vec<&str> {
    let keys = service.mounts.iter().filter_map(|mount| match &mount.kind {
        MountKind::Volume { volume: Some(key), .. } => Some(key.as_str()),
        _ => None,
    });
    keys.collect()
}

/// Returns the keys of the service's volumes whose data is on one host.
pub fn local_volumes<'a>(project: &'a Project, service: &'a Service) -> Vec<&'a str> {
    let local = |key: &&str| project.volumes.get(*key).is_some_and(|volume| volume.is_local());
    mounted(service).into_iter().filter(local).collect()
}

/// Returns whether a volume of an engine is the one with this key in the file. A name with a
/// placeholder such as `{{.Task.Slot}}` stands for several volumes.
pub fn is_instance(project: &Project, key: &str, found: &ObservedVolume) -> bool {
    let has = |label: &str, value: &str| found.labels.get(label).is_some_and(|own| own == value);
    project.volumes.get(key).is_some_and(|volume| {
        // Other volumes may have similar names.
        let may_be = volume.external || has(labels::PROJECT, &project.name) && has(labels::VOLUME, key);
        volume.name == found.name || may_be && placeholders::expands_to(&volume.name, &found.name)
    })
}

/// Returns the volumes of the engines that have this key in the file.
pub(crate) fn instances<'a>(project: &Project, key: &str, observed: &'a Observation) -> Vec<&'a ObservedVolume> {
    let all = observed.volumes.iter();
    all.filter(|found| is_instance(project, key, found)).collect()
}

/// Returns the first host of [`Pins::choose`], which finds the running service in `observed`.
///
/// # Errors
///
/// Those of [`Pins::choose`].
pub fn pinned_host(
    project: &Project,
    service: &Service,
    observed: &Observation,
    _running: Option<&ObservedService>,
    nodes: &[ObservedNode],
    pins: &mut Pins,
) -> Result<Option<String>, PlanError> {
    pins.read(project, observed, None);
    Ok(pins.choose(project, service, observed, nodes)?.into_iter().next())
}

/// Returns source and target of an interrupted move that left the volume on both hosts. `in_use`:
/// the hosts whose copy the services use; empty if that is unknown. An unreachable source may then
/// still have the original.
pub(crate) fn interrupted_move(
    copies: &[ObservedVolume],
    observed: &Observation,
    in_use: &[String],
) -> Option<(String, String)> {
    copies.iter().find_map(|copy| {
        let (from, to) = (copy.labels.get(labels::COPIED_FROM)?, &copy.host);
        let has_original = copies.iter().any(|original| is_copy(copy, original));
        let is_interrupted = if in_use.is_empty() {
            has_original || observed.unreachable.iter().any(|(host, _)| host == from)
        } else {
            has_original && (in_use.contains(from) || in_use.contains(to))
        };
        (from != to && is_interrupted).then(|| (from.clone(), to.clone()))
    })
}

/// Returns whether a volume is a copy of this one, and not of an earlier volume with the same name.
///
/// A copy keeps the labels with its origin forever, and a user may have created a new volume on
/// the source host since.
pub(crate) fn is_copy(one: &ObservedVolume, of: &ObservedVolume) -> bool {
    let label = |name| one.labels.get(name);
    one.name == of.name
        && label(labels::COPIED_FROM) == Some(&of.host)
        && label(labels::COPIED_FROM_CREATED) == Some(&of.created)
}
