//! Finds data in anonymous volumes that a plan would delete or leave behind, because it cannot carry it over.

use std::collections::{BTreeMap, BTreeSet};

use super::{Acceptance, Hazard, mounts_of};
use crate::data::implicit::{self, is_at};
use crate::data::location::Location;
use crate::data::{self, carry_over};
use crate::plan_builder::PlanBuilder;
use crate::resources::anonymous_volumes::{self, AnonymousData};
use crate::running_service::RunningService;
use crate::shell::word;
use crate::swarm::service_changes::is_global;
use crate::{Intent, backups};
use hoist_compose::model::{MountKind, Project, Service};
use hoist_engine::data_records::DataRecord;

/// Checks a service of the file.
pub(super) fn find(builder: &PlanBuilder<'_>, service: &Service) -> Vec<Hazard> {
    let (project, observed, intent, name) = (builder.project(), builder.observed(), builder.intent(), &service.name);
    if builder.steps_of(name).is_none_or(<[_]>::is_empty) {
        return Vec::new();
    }
    let mut hazards: Vec<Hazard> = interrupted(builder, service).into_iter().collect();
    let is_replaced = builder.is_replaced(name) || builder.has_removals(name);
    if !is_replaced || matches!(intent, Intent::Restore { .. }) || implicit::ends(project, service) {
        return hazards;
    }
    let unnamed = implicit::unnamed_data(project, service, observed);
    for (path, copies) in at_risk(builder, name) {
        let mount = service.mounts.iter().find(|mount| is_at(mount, &path));
        let is_not_kept = mount.is_some_and(|mount| {
            matches!(mount.kind, MountKind::Tmpfs { .. }) || service.shared_mounts.contains(&mount.target)
        });
        let source = mount.and_then(|mount| backups::source_of(project, mount));
        let has_files = |source| !Location::of(project, source, observed).hosts_with_files().is_empty();
        // The stopped container of a completed copy still has the original.
        let is_copied = copies.iter().all(|copy| !copy.is_running) && source.as_ref().is_some_and(has_files);
        let is_given_up = source.as_ref().is_some_and(|source| intent.gives_up(source));
        // With several replicas, the file must first say what the volumes are.
        if is_not_kept || is_copied || is_given_up || unnamed.contains(&path) && !is_global(service) {
            continue;
        }
        let remedy = if is_global(service) || copies.len() > 1 {
            keeping_one_of_several(service)
        } else if intent.in_service().is_some() {
            "to keep the data, run `hoist up` without `--upgrade`".to_owned()
        } else {
            "to keep the data, mount a new named volume there without `driver_opts`, and run `hoist up`".to_owned()
        };
        hazards.push(hazard(mounts_of(service), name, &path, remedy));
    }
    hazards
}

/// Checks the services that the plan removes or an upgrade replaces.
pub(super) fn of_leaving(builder: &PlanBuilder<'_>) -> Vec<Hazard> {
    let (project, observed) = (builder.project(), builder.observed());
    let all = observed
        .services
        .iter()
        .filter_map(|found| found.labels.get(hoist_engine::labels::SERVICE));
    let leaving: Vec<&String> = match builder.intent() {
        Intent::Apply(_) => all
            .filter(|name| !project.services.contains_key(*name) && builder.has_removals(name))
            .collect(),
        Intent::Replace { replacement, .. } if !RunningService::of(observed, &replacement.new).exists() => {
            all.filter(|name| **name == replacement.old).collect()
        }
        _ => Vec::new(),
    };
    let mut hazards = Vec::new();
    for name in leaving {
        for path in at_risk(builder, name).keys() {
            let remedy = format!("to keep the data, first run `hoist up` with `{name}` in the file");
            hazards.push(hazard("services".to_owned(), name, path, remedy));
        }
    }
    hazards
}

/// Returns the hazards of a command other than `up` that replaces replicas of a Swarm service, which have data in
/// anonymous volumes at these `paths`.
pub fn of_new_replicas(project: &Project, name: &str, replicas: u64, paths: &BTreeSet<&str>) -> Vec<Hazard> {
    let Some(service) = project.services.get(name) else {
        return Vec::new();
    };
    if implicit::ends(project, service) {
        return Vec::new();
    }
    let is_kept = |path: &str| !service.shared_mounts.iter().any(|target| data::contains(target, path));
    let of_path = |path: &&str| {
        let (remedy, acceptance) = if replicas == 1 && !is_global(service) {
            let remedy = "first run `hoist up`, which moves the data to a named volume";
            (remedy.to_owned(), None)
        } else {
            (
                keeping_one_of_several(service),
                Some(Acceptance::not_kept(service, path)),
            )
        };
        Hazard {
            acceptance,
            ..hazard(mounts_of(service), name, path, remedy)
        }
    };
    paths.iter().filter(|path| is_kept(path)).map(of_path).collect()
}

/// Returns the remedy for a service whose replicas each have their own data.
fn keeping_one_of_several(service: &Service) -> String {
    if is_global(service) {
        return "copy what you need with `hoist cp` first".to_owned();
    }
    format!(
        "to keep the data of one replica, run `hoist scale {}=1`, and `hoist up` with one replica",
        word(&service.name)
    )
}

/// Returns the anonymous volumes of a service that are neither copied nor given up, by their path.
fn at_risk(builder: &PlanBuilder<'_>, service: &str) -> BTreeMap<String, Vec<AnonymousData>> {
    let intent = builder.intent();
    let mut by_path: BTreeMap<String, Vec<AnonymousData>> = BTreeMap::new();
    for found in anonymous_volumes::with_data(builder.observed(), service) {
        let is_carried = carry_over::planned(builder).any(|copy| copy.from == found.volume);
        let is_given_up = intent.start_empty().contains(&implicit::key(service, &found.target));
        if !is_carried && !is_given_up && !intent.renews_volumes_of(service) {
            by_path.entry(found.target.clone()).or_default().push(found);
        }
    }
    by_path
}

fn hazard(path: String, service: &str, target: &str, remedy: String) -> Hazard {
    Hazard {
        path,
        harm: format!("service `{service}` would lose its data at `{target}`, which is in an anonymous volume"),
        remedy,
        acceptance: Some(Acceptance::start_empty([&implicit::key(service, target)])),
    }
}

/// Finds a copy that an earlier command has left to do, and that this one would not make.
fn interrupted(builder: &PlanBuilder<'_>, service: &Service) -> Option<Hazard> {
    builder.observed().data_records.iter().find_map(|record| {
        let source = data::DataSource::of_record(record);
        let is_settled = carry_over::into(builder, &source).is_some() || builder.intent().gives_up(&source);
        if is_settled {
            None
        } else {
            of_missing_copy(service, record)
        }
    })
}

/// Returns the hazard of starting a service, if the record says that its data is still in an anonymous volume.
pub fn of_missing_copy(service: &Service, record: &DataRecord) -> Option<Hazard> {
    let mut holders = record.holders.values();
    if record.carried_from.is_none() || !holders.any(|holder| holder.services.contains(&service.name)) {
        return None;
    }
    Some(Hazard {
        path: mounts_of(service),
        harm: format!(
            "service `{}` would start without its data, which is not copied to volume `{}` yet",
            service.name, record.key
        ),
        remedy: "first run `hoist up` with the volumes that it had".to_owned(),
        acceptance: Some(Acceptance::start_empty([&record.key])),
    })
}
