//! Decides which data `x-backup` copies, and warns of what it cannot protect.

pub mod continuity;
pub mod isolation;
#[doc(hidden)]
pub mod replacement;

use std::collections::BTreeSet;

use crate::data::{self, DataSource};
use crate::plan_builder::PlanBuilder;
use crate::resources::volumes;
use hoist_compose::model::{Dump, Mount, MountKind, Project, Service};
use hoist_engine::jobs::{self, BackupDefinition};

/// Returns the data behind a mount, whether the project has a backup of it or not.
pub fn source_of(project: &Project, mount: &Mount) -> Option<DataSource> {
    match &mount.kind {
        MountKind::Volume { volume: Some(key), .. } if project.volumes.contains_key(key) => {
            Some(data::of_volume(project, key))
        }
        _ => DataSource::of_bind(project, mount),
    }
}

/// Returns the name that data of the loader has on the hosts.
fn on_hosts(project: &Project, name: &str) -> String {
    let kind = MountKind::Bind {
        source: name.to_owned(),
        create_host_path: false,
        propagation: None,
        recursive: None,
    };
    let mount = data::is_path(name).then_some(Mount {
        kind,
        target: String::new(),
        read_only: false,
    });
    mount
        .and_then(|mount| source_of(project, &mount))
        .map_or_else(|| name.to_owned(), |source| source.name)
}

/// Returns the names of the data that nobody wants back.
pub fn skipped(project: &Project) -> BTreeSet<String> {
    let named = project
        .backup
        .iter()
        .flat_map(|backup| &backup.skipped)
        .map(|name| on_hosts(project, name));
    let in_memory = project
        .volumes
        .values()
        .filter(|volume| volume.driver_opts.get("type").is_some_and(|kind| kind == "tmpfs"));
    named.chain(in_memory.map(|volume| volume.name.clone())).collect()
}

/// Returns the data of a service that is backed up.
pub fn of_service(project: &Project, service: &Service) -> BTreeSet<DataSource> {
    let keys = volumes::mounted(service)
        .into_iter()
        .filter(|key| project.volumes.contains_key(*key));
    let (all, skipped) = (
        keys.map(|key| data::of_volume(project, key))
            .chain(data::of_service(project, service)),
        skipped(project),
    );
    all.filter(|source| project.backup.is_some() && !skipped.contains(&source.name) && !source.name.contains("{{"))
        .collect()
}

/// Does the same as [`of_service`] for all services.
pub fn sources(project: &Project) -> BTreeSet<DataSource> {
    project
        .services
        .values()
        .flat_map(|service| of_service(project, service))
        .collect()
}

/// Returns the dumps of active services that belong to a volume or path.
pub fn dumps_of<'a>(project: &'a Project, name: &str) -> impl Iterator<Item = &'a Dump> {
    let all = project.backup.iter().flat_map(|backup| &backup.dumps);
    all.filter(move |dump| on_hosts(project, &dump.volume) == name && project.services.contains_key(&dump.service))
}

/// Returns the project with the job that reads the repository of `source`, in place of its own. Without `x-backup`, it
/// also gets the commands that load the dumps.
#[doc(hidden)]
pub fn with_repository_of(project: &Project, source: &Project) -> Project {
    let mut own = project.clone();
    let Some((mut job, mut backup)) = source.services.get(jobs::BACKUP).cloned().zip(source.backup.clone()) else {
        return own;
    };
    for reference in &mut job.secrets {
        // The project may have another secret with the same key.
        let key = format!("{}.{}", source.name, reference.source);
        own.secrets.extend(
            source
                .secrets
                .get(&reference.source)
                .map(|found| (key.clone(), found.clone())),
        );
        reference.source = key;
    }
    own.services.insert(jobs::BACKUP.to_owned(), job);
    for dump in &mut backup.dumps {
        let key = source
            .volumes
            .iter()
            .find(|(_, volume)| volume.name == dump.volume)
            .map(|(key, _)| key);
        if let Some(volume) = key.and_then(|key| project.volumes.get(key)) {
            dump.volume.clone_from(&volume.name);
        }
    }
    own.backup.get_or_insert(backup);
    own
}

pub(crate) fn definition(project: &Project) -> Option<BackupDefinition> {
    let backup = project.backup.as_ref()?;
    let dumps = backup.dumps.iter().map(|dump| jobs::Dump {
        service: dump.service.clone(),
        volume: on_hosts(project, &dump.volume),
        variable: dump.variable(),
        is_loaded: dump.load.is_some(),
    });
    Some(BackupDefinition {
        repository: backup.repository.clone(),
        pool: project.pool.name.clone(),
        keep: backup.keep.clone(),
        sources: sources(project)
            .into_iter()
            .map(|source| (source.name, source.key))
            .collect(),
        remote: project
            .volumes
            .values()
            .filter(|volume| !volume.is_local())
            .map(|volume| volume.name.clone())
            .collect(),
        skipped: skipped(project),
        may_be_empty: (project.volumes.values())
            .filter(|volume| data::implicit::is_implicit(volume))
            .map(|volume| volume.name.clone())
            .collect(),
        dumps: dumps.collect(),
        pause: backup.pause,
    })
}

/// Returns the known reasons why a `load` may succeed although data is missing.
fn risks_of_load(project: &Project, service: &Service, dump: &Dump) -> Vec<&'static str> {
    let Some(load) = &dump.load else { return Vec::new() };
    let check = service
        .healthcheck
        .as_ref()
        .map(|own| own.test.join(" "))
        .unwrap_or_default();
    let mut others = project
        .services
        .values()
        .filter(|other| other.name != service.name)
        .flat_map(|other| &other.mounts);
    let risks = [
        (
            load.contains("psql") && !load.contains("ON_ERROR_STOP"),
            "has a `load` that ignores errors; add `-v ON_ERROR_STOP=1` to `psql`",
        ),
        (
            ["pg_isready", "mysqladmin", "mariadb-admin"]
                .iter()
                .any(|own| check.contains(own))
                && !check.contains("127.0.0.1"),
            "may seem ready for `load` while its image still sets it up; add `-h 127.0.0.1` to its healthcheck",
        ),
        (
            check.contains("healthcheck.sh")
                && dump
                    .command
                    .split_whitespace()
                    .any(|word| ["--all-databases", "-A"].contains(&word)),
            "has a `load` that replaces the password of `healthcheck.sh`; dump only your own `--databases`",
        ),
        (
            others.any(|mount| {
                !mount.read_only
                    && source_of(project, mount).is_some_and(|own| own.name == on_hosts(project, &dump.volume))
            }),
            "shares the volume of its dump; a restore with `load` lacks the files of the others",
        ),
    ];
    risks
        .into_iter()
        .filter_map(|(holds, risk)| holds.then_some(risk))
        .collect()
}

pub(crate) fn add_notes(builder: &mut PlanBuilder<'_>, chosen: &[&Service]) {
    let project = builder.project();
    let Some(backup) = &project.backup else { return };
    let skipped = skipped(project);
    for service in chosen {
        let (name, own) = (&service.name, of_service(project, service));
        let mut note = |text: &str, attribute: &str| {
            builder.standing_note(
                format!("service `{name}` {text}"),
                Some(format!("services.{name}.{attribute}")),
            )
        };
        for dump in backup.dumps.iter().filter(|dump| dump.service == *name) {
            for risk in risks_of_load(project, service, dump) {
                note(risk, "x-backup");
            }
        }
        for mount in service.mounts.iter().filter(|mount| !mount.read_only) {
            let why = match source_of(project, mount) {
                Some(source) if own.contains(&source) || skipped.contains(&source.name) => continue,
                Some(source) if source.name.contains("{{") => "its name has a placeholder",
                Some(_) => "it has `x-shared`",
                None => continue,
            };
            note(&format!("has no backup of `{}`: {why}", mount.target), "volumes");
        }
    }
}
