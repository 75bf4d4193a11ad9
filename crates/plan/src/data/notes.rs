//! Adds to a plan where the data of its services is: as notes, and as records for the cluster.

use std::collections::BTreeSet;

use super::location::Location;
use super::{DataSource, carry_over, implicit, listed};
use crate::Intent;
use crate::plan_builder::PlanBuilder;
use hoist_compose::model::Service;
use hoist_engine::data_records::DataRecord;

/// Completes a plan after all of `services` have their steps.
pub(crate) fn add(builder: &mut PlanBuilder<'_>, services: &[&Service]) {
    let (project, observed) = (builder.project(), builder.observed());
    // Otherwise this is a hazard.
    let may_be_meant = !observed.target().is_cluster() || builder.intent().has(|options| options.is_second_project);
    for (other, volumes) in &observed.same_folder {
        if !may_be_meant {
            break;
        }
        let message = format!(
            "this folder is already deployed as project `{other}`, with {}; project `{}` starts on empty ones \
             (use `-p {other}` to keep the data)",
            listed(volumes),
            project.name
        );
        builder.note(message, None);
    }
    note_given_up(builder);
    if !observed.target().is_cluster() {
        return;
    }
    // A move writes its records itself.
    if !matches!(builder.intent(), Intent::Move { .. }) {
        builder.details_mut().data_records = changed_records(builder, services);
    }
    for service in services {
        let is_recorded_now =
            |source: &DataSource| builder.details().data_records.iter().any(|new| new.name == source.name);
        let has_steps = builder.steps_of(&service.name).is_some_and(|steps| !steps.is_empty());
        if has_steps
            || super::binds(project, service)
                .iter()
                .any(|(source, _)| is_recorded_now(source))
        {
            note_hosts(builder, service);
        }
        if has_steps {
            note_unused_volumes(builder, service);
            crate::databases::note_passwords(builder, service);
        }
    }
    for waiting in builder.pins().waiting.clone() {
        let path = format!("services.{}.volumes", waiting.service);
        builder.note(format!("{waiting}; {}", waiting.hint()), Some(path));
        builder.details_mut().waiting.push(waiting);
    }
}

fn changed_records(builder: &PlanBuilder<'_>, services: &[&Service]) -> Vec<DataRecord> {
    let (project, observed, pins) = (builder.project(), builder.observed(), builder.pins());
    let pinning: BTreeSet<&DataSource> =
        (services.iter().flat_map(|service| pins.ties.sources(&service.name))).collect();
    let unpinned = services.iter().filter(|service| pins.of_service(service).is_none());
    let spread: BTreeSet<DataSource> = unpinned
        .flat_map(|service| super::of_service(project, service))
        .collect();
    let shared = super::shared_paths(project);
    let mut sources: BTreeSet<DataSource> = pinning.iter().copied().cloned().collect();
    // `run` has mounts of its own, and a repeated restore needs the records that it has written.
    if builder.intent().one_off().is_none() && !matches!(builder.intent(), Intent::Restore { .. }) {
        let mounts = services.iter().flat_map(|service| &service.mounts);
        sources.extend(mounts.filter_map(|mount| DataSource::of_bind(project, mount)));
    }
    let records = sources.iter().filter_map(|source| {
        let location = Location::of(project, source, observed);
        let (is_spread, is_shared) = (source.is_path() && spread.contains(source), shared.contains(source));
        let mut record = match pins.record_of(source) {
            Some(record) if pinning.contains(source) => record.clone(),
            Some(_) => location.current_record(),
            None if is_spread || is_shared || location.record.is_some() => DataRecord {
                holders: [].into(),
                shared: is_shared,
                ..location.current_record()
            },
            None => return None,
        };
        record.spread |= is_spread;
        if !source.is_path() && pinning.contains(source) {
            let was_awaited = location.record.is_none_or(|record| record.awaited) || pins.gives_up(source);
            record.awaited = was_awaited && location.hosts_with_files().is_empty() || builder.deletes(source);
            if let Some(copy) = carry_over::into(builder, source) {
                record.carried_from = Some(copy.from.clone());
            } else if builder.intent().gives_up(source) {
                record.carried_from = None;
            }
        }
        (location.record != Some(&record)).then_some(record)
    });
    records.collect()
}

fn note_hosts(builder: &mut PlanBuilder<'_>, service: &Service) {
    let (project, observed, name) = (builder.project(), builder.observed(), &service.name);
    let mut messages = Vec::new();
    if let Some(hosts) = builder.pins().of_service(service) {
        let (sources, own) = (builder.pins().ties.sources(name), hosts.join(", "));
        let volumes = listed(sources.iter().map(|source| &source.key));
        messages.push(format!("service `{name}` runs only on {own}, because of its {volumes}"));
        let cost = builder
            .pins()
            .ties
            .cost(service)
            .filter(|_| hosts.len() == 1 && observed.nodes().len() > 1);
        messages.extend(cost.map(|cost| format!("service `{name}` {cost}")));
        if let [path, ..] = &super::of_service(project, service)[..]
            && path.is_path()
            && !service.ingress.is_empty()
        {
            let key = &path.key;
            messages.push(format!(
                "a replica of `{name}` stops before its successor starts, because it can write to `{key}`; \
                 add `:ro` if it only reads"
            ));
        }
        for source in sources.iter().filter(|source| source.is_path()) {
            let holders = builder.pins().records[source].holders.iter();
            let used = holders.filter(|(_, holder)| !holder.services.is_empty());
            let mut others: BTreeSet<&str> = used.map(|(host, _)| host.as_str()).collect();
            others.extend(Location::of(project, source, observed).hosts_with_files());
            others.retain(|other| !hosts.iter().any(|host| host == other));
            if !others.is_empty() && !matches!(builder.intent(), Intent::Move { .. }) {
                let (key, others) = (&source.key, Vec::from_iter(others).join(", "));
                messages.push(format!(
                    "service `{name}` uses `{key}` of {own}, and not the separate copy on {others}"
                ));
            }
        }
    } else if observed.nodes().len() > 1 {
        for (source, mount) in super::binds(project, service) {
            let advice = if !mount.read_only {
                "add `:ro` if it only reads, or set `x-shared: true` on the mount"
            } else if builder.pins().record_of(&source).is_some() {
                "what other services write there stays on their host"
            } else {
                continue;
            };
            let key = source.key;
            messages.push(format!(
                "service `{name}` has several replicas, and each host has its own copy of `{key}`; {advice}"
            ));
        }
    }
    // A new record means that the data has new hosts.
    let is_standing = builder.details().data_records.is_empty();
    for message in messages {
        let path = Some(format!("services.{name}.volumes"));
        if is_standing {
            builder.standing_note(message, path);
        } else {
            builder.note(message, path);
        }
    }
}

/// Says where the data is that a service no longer mounts, because neither the file nor the image asks for it.
fn note_unused_volumes(builder: &mut PlanBuilder<'_>, service: &Service) {
    let (project, observed, name) = (builder.project(), builder.observed(), &service.name);
    if !builder.is_replaced(name) || !builder.intent().redefines(project, service, observed) {
        return;
    }
    for path in implicit::deployed(project, name, observed) {
        if !service.mounts.iter().any(|mount| implicit::is_at(mount, &path)) {
            let key = implicit::key(name, &path);
            let message =
                format!("service `{name}` no longer has a volume at `{path}`; the data stays in volume `{key}`");
            builder.note(message, Some(format!("services.{name}.image")));
        }
    }
}

fn note_given_up(builder: &mut PlanBuilder<'_>) {
    let (project, observed) = (builder.project(), builder.observed());
    let mounts = project.services.values().flat_map(|service| &service.mounts);
    let sources: Vec<DataSource> = mounts
        .filter_map(|mount| crate::backups::source_of(project, mount))
        .collect();
    for word in builder.intent().start_empty() {
        let is_in_cloud = |source: &DataSource| {
            project
                .volumes
                .get(&source.key)
                .is_some_and(|volume| volume.cinder.is_some())
        };
        let mut meant = sources.iter().filter(|source| source.is_called(word)).peekable();
        // An anonymous volume is in no file.
        let has_effect = meant.peek().is_none() && word.contains('.') && !word.contains('/')
            || meant.any(|source| is_in_cloud(source) || super::starts_new(builder, source));
        if !has_effect {
            builder.note(
                format!("`--start-empty {word}` has no effect: no such volume is lost"),
                None,
            );
        }
    }
    let mut sources = Vec::from_iter(builder.pins().given_up.keys().cloned());
    sources.retain(|source| !super::pins::is_in_memory(project, source));
    for source in &sources {
        let location = Location::of(project, source, observed);
        let (key, former) = (&source.key, location.used_holders());
        let holders = builder.pins().records[source].holders.iter();
        let new = holders.filter(|(host, holder)| !holder.services.is_empty() && former.get(*host) != Some(holder));
        let messages = new.map(|(host, _)| {
            if location.hosts_with_files().contains(&host.as_str()) {
                format!("volume `{key}` starts on {host} with the files that are there; its former data is given up")
            } else {
                format!("volume `{key}` starts empty on {host}; its former data is given up")
            }
        });
        for message in messages.collect::<Vec<_>>() {
            builder.note(message, None);
        }
    }
}
