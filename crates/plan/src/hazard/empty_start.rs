//! Finds services that would start without the data that they had. They are healthy, so the loss is noticed late.

use super::{Acceptance, Hazard, mounts_of};
use crate::data::disposable::is_disposable;
use crate::data::location::Location;
use crate::data::{self, DataSource, carry_over, implicit};
use crate::plan_builder::PlanBuilder;
use crate::resources::volumes;
use crate::running_service::RunningService;
use crate::shell::word;
use crate::{Intent, backups};
use hoist_compose::model::{Mount, Project, Service};
use hoist_engine::observation::ObservedVolume;
use hoist_engine::{Observation, labels};

pub(super) fn find(builder: &PlanBuilder<'_>, service: &Service) -> Vec<Hazard> {
    let (project, observed, intent) = (builder.project(), builder.observed(), builder.intent());
    let has_steps = builder.steps_of(&service.name).is_some_and(|steps| !steps.is_empty());
    let is_run = intent.one_off().is_some_and(|run| run.service == service.name);
    // A rollback has no option that accepts a loss, and `restore` brings the data itself.
    if !(has_steps || is_run)
        || matches!(intent, Intent::Restore { .. }) && !RunningService::of(observed, &service.name).exists()
    {
        return Vec::new();
    }
    let mut hazards = Vec::new();
    for mount in service.mounts.iter().filter(|mount| !mount.read_only) {
        let Some(source) = backups::source_of(project, mount) else {
            continue;
        };
        let is_accepted = intent.gives_up(&source) || builder.deletes(&source);
        if is_accepted || is_disposable(&mount.target) || data::is_in_memory(project, &source) {
            continue;
        }
        if carry_over::into(builder, &source).is_some() {
            continue;
        }
        if let Some(hazard) = of_deleted(project, observed, service, &source) {
            hazards.push(hazard);
        } else if is_empty(project, observed, &source) && (is_run || intent.redefines(project, service, observed)) {
            let former = former_data(builder, service, mount, &source);
            hazards.extend(former.map(|former| of_replaced(project, service, mount, &source, &former)));
        }
    }
    hazards
}

/// Returns the hazard of a volume that a running host has had, and has no longer.
pub fn of_deleted(project: &Project, observed: &Observation, service: &Service, source: &DataSource) -> Option<Hazard> {
    let location = Location::of(project, source, observed);
    let host = location.deleted_on()?;
    let key = word(&source.key);
    let remedy = if backups::sources(project).contains(source) {
        format!("restore it with `hoist backup restore {key}`")
    } else {
        format!("restore a file of `hoist save` with `hoist restore FILE --identity KEY --volume {key}`")
    };
    Some(Hazard {
        path: mounts_of(service),
        harm: format!(
            "volume `{}` was deleted on {host}, so service `{}` would start empty",
            source.key, service.name
        ),
        remedy,
        acceptance: Some(Acceptance::start_empty([&source.key])),
    })
}

/// Returns whether no host has or had anything in a volume or path.
fn is_empty(project: &Project, observed: &Observation, source: &DataSource) -> bool {
    let location = Location::of(project, source, observed);
    let is_known = !source.is_path() || observed.paths.contains_key(&source.name);
    let is_external = project.volumes.get(&source.key).is_some_and(|volume| volume.external);
    is_known && !is_external && location.hosts_with_files().is_empty() && location.holders().is_empty()
}

/// Returns the data whose place a new volume or path takes.
fn former_data(builder: &PlanBuilder<'_>, service: &Service, mount: &Mount, new: &DataSource) -> Option<DataSource> {
    let (project, observed) = (builder.project(), builder.observed());
    let running = RunningService::of(observed, &service.name);
    let is_mounted_by = |service: &Service, name: &str| {
        let mut sources = service
            .mounts
            .iter()
            .filter_map(|mount| backups::source_of(project, mount));
        sources.any(|source| source.has_name(name))
    };
    let is_left = |name: &str| !project.services.values().any(|any| is_mounted_by(any, name));
    let mut names: Vec<&str> = Vec::new();
    if running.exists() {
        for written in running
            .written()
            .into_iter()
            .filter(|written| !new.has_name(written.name))
        {
            let is_dropped = !is_mounted_by(service, written.name);
            if written.is_at(&mount.target) || is_dropped && written.may_overlap(&mount.target) {
                names.push(written.name);
            }
        }
    } else {
        // The service may have had another name.
        for other in &observed.departed {
            let written = RunningService::of(observed, other).written().into_iter();
            let written = written.filter(|written| written.is_at(&mount.target) && is_left(written.name));
            names.extend(written.map(|written| written.name));
        }
        let abandoned = implicit::abandoned(project, observed, &mount.target);
        names.extend(abandoned.into_iter().filter(|name| is_left(name)));
        if let Intent::Replace { replacement, .. } = builder.intent() {
            let written = RunningService::of(observed, &replacement.old).written().into_iter();
            let is_implicit = |name: &str| {
                let mut volumes = observed.volumes.iter();
                volumes.any(|volume| volume.name == name && implicit::owner(volume).is_some())
            };
            let written = written.filter(|written| written.is_at(&mount.target) && is_implicit(written.name));
            names.extend(written.map(|written| written.name));
        }
        // After `down`, only the records know what the service had.
        let records = observed.data_records.iter().filter(|record| {
            let mut holders = record.holders.values();
            is_left(&record.name) && holders.any(|holder| holder.services.contains(&service.name))
        });
        names.extend(records.map(|record| record.name.as_str()));
    }
    let mut sources = names.into_iter().map(|name| DataSource::named(project, observed, name));
    sources.find(|former| has_other_data(project, observed, former, new))
}

fn has_other_data(project: &Project, observed: &Observation, former: &DataSource, new: &DataSource) -> bool {
    let location = Location::of(project, former, observed);
    if former.is_path() {
        let is_shared = location.record.is_some_and(|record| record.shared);
        let is_written =
            !location.hosts_with_files().is_empty() || location.record.is_some_and(|record| record.written);
        return is_written && !is_shared;
    }
    let options = project.volumes.get(&new.key).map(|volume| &volume.driver_opts);
    let mut copies = observed
        .volumes
        .iter()
        .filter(|volume| data::names_volume(&former.name, volume));
    match copies.next() {
        // Two volumes can mount the same share or folder.
        Some(volume) => {
            let device = volume.options.get("device");
            let is_same = device.is_some()
                && options.is_some_and(|options| {
                    options.get("device") == device && options.get("o") == volume.options.get("o")
                });
            !is_same && !is_tmpfs(volume)
        }
        None => !location.holders().is_empty(),
    }
}

fn is_tmpfs(volume: &ObservedVolume) -> bool {
    volume.options.get("type").is_some_and(|kind| kind == "tmpfs")
}

fn of_replaced(project: &Project, service: &Service, mount: &Mount, new: &DataSource, former: &DataSource) -> Hazard {
    let is_declared = project
        .volumes
        .get(&new.key)
        .is_some_and(|volume| !implicit::is_implicit(volume));
    let (target, DataSource { key, name, .. }) = (&mount.target, former);
    let (path, remedy) = if former.is_path() {
        (mounts_of(service), format!("mount `{key}:{target}`"))
    } else if is_declared {
        let remedy = format!("set `name: {name}` for volume `{}`", new.key);
        (format!("volumes.{}", new.key), remedy)
    } else {
        let remedy = format!("mount `{key}:{target}`, and add `{key}: {{name: {name}}}` to the top-level `volumes`");
        (mounts_of(service), remedy)
    };
    let shown = if former.is_path() { key } else { name };
    Hazard {
        path,
        harm: format!(
            "service `{}` would start empty at `{target}`, because its data is in `{shown}`",
            service.name
        ),
        remedy: format!("to keep the data, {remedy}"),
        acceptance: Some(Acceptance::start_empty([&new.key])),
    }
}

/// Finds the projects under whose names the same folder has data.
pub fn of_other_names(project: &Project, observed: &Observation, intent: &Intent) -> Vec<Hazard> {
    if matches!(intent, Intent::Restore { .. }) || intent.has(|options| options.is_second_project) {
        return Vec::new();
    }
    let mut hazards = Vec::new();
    for (other, keys) in &observed.same_folder {
        if keys.iter().all(|key| {
            intent
                .start_empty()
                .iter()
                .any(|word| word.trim_end_matches('/') == key)
        }) {
            continue;
        }
        hazards.push(Hazard {
            path: "name".to_owned(),
            harm: format!(
                "project `{}` would start empty: this folder is deployed as project `{other}`, with {}",
                project.name,
                data::listed(keys)
            ),
            remedy: format!("to keep the data, set `name: {other}`"),
            acceptance: Some(Acceptance::start_empty(keys)),
        });
    }
    hazards
}

/// Finds the volumes that would not be where the file says, because an engine cannot change the driver of a volume.
pub(super) fn of_changed_drivers(builder: &PlanBuilder<'_>, services: &[&Service]) -> Vec<Hazard> {
    let (project, observed, intent) = (builder.project(), builder.observed(), builder.intent());
    if intent.up().is_none() || intent.keeps_definitions() {
        return Vec::new();
    }
    let mut hazards = Vec::new();
    for (key, volume) in project.volumes.iter().filter(|(_, volume)| !volume.external) {
        let is_used = services
            .iter()
            .any(|service| volumes::mounted(service).contains(&key.as_str()));
        let source = data::of_volume(project, key);
        if !is_used || builder.deletes(&source) {
            continue;
        }
        let mut copies = volumes::instances(project, key, observed).into_iter();
        let Some(found) = copies.find(|found| {
            let stays_in_memory = data::is_in_memory(project, &source) && is_tmpfs(found);
            found.labels.get(labels::PROJECT) == Some(&project.name)
                && !stays_in_memory
                && crate::resources::recreated::has_other_driver(volume, found)
        }) else {
            continue;
        };
        hazards.push(Hazard {
            path: format!("volumes.{key}"),
            harm: format!(
                "volume `{key}` on {} has another `driver` or other `driver_opts` than the file, and only an empty \
                 volume can have the new ones",
                found.host
            ),
            remedy: "to keep the data, undo that change, or copy the data to its new place first with `hoist cp`"
                .to_owned(),
            acceptance: Some(Acceptance::Option {
                purpose: "to delete the volume and create it again".to_owned(),
                command: format!("hoist up --start-empty {}", word(key)),
            }),
        });
    }
    hazards
}
