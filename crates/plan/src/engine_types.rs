//! Converts the parts of a service that Swarm services and containers have in common, such as the
//! environment, healthcheck and mounts.
//!
//! The Engine API uses nanoseconds and bytes.

use std::collections::HashMap;
use std::time::Duration;

use indexmap::IndexMap;

use super::resources::project_files;
use hoist_compose::model::{Mount, MountKind, Project, Recursive, Service, ServiceNetwork, Volume};
use hoist_compose::service_hash;
use hoist_engine::{labels, models};

/// Returns a duration in nanoseconds, the unit of the Engine API.
pub(super) fn nanoseconds(duration: Duration) -> i64 {
    i64::try_from(duration.as_nanos()).unwrap_or(i64::MAX)
}

/// Returns `KEY=VALUE` entries. A variable without a value becomes `KEY`, which removes it from the
/// image's environment.
pub(super) fn environment(variables: &IndexMap<String, Option<String>>) -> Option<Vec<String>> {
    let entries = variables.iter().map(|(key, value)| match value {
        Some(value) => format!("{key}={value}"),
        None => key.clone(),
    });
    some_if_any(entries.collect())
}

/// Returns the healthcheck. `None` keeps that of the image.
pub(super) fn healthcheck(service: &Service) -> Option<models::HealthConfig> {
    let check = service.healthcheck.as_ref()?;
    if check.disable {
        return Some(no_healthcheck());
    }
    Some(models::HealthConfig {
        test: some_if_any(check.test.clone()),
        interval: check.interval.map(nanoseconds),
        timeout: check.timeout.map(nanoseconds),
        retries: check.retries.and_then(|retries| i64::try_from(retries).ok()),
        start_period: check.start_period.map(nanoseconds),
        start_interval: check.start_interval.map(nanoseconds),
    })
}

/// Returns the healthcheck that turns off the one of the image.
pub(super) fn no_healthcheck() -> models::HealthConfig {
    models::HealthConfig {
        test: Some(vec!["NONE".to_owned()]),
        ..Default::default()
    }
}

/// Returns the labels of a resource that belongs to the project.
pub(super) fn project_labels(project: &Project) -> HashMap<String, String> {
    HashMap::from([(labels::PROJECT.to_owned(), project.name.clone())])
}

/// Returns the labels by which Compose recognises that an object with this hash is up to date.
pub fn compose_labels(hash: Option<String>) -> impl Iterator<Item = (String, String)> {
    let version = (
        labels::COMPOSE_VERSION.to_owned(),
        labels::COMPATIBLE_VERSION.to_owned(),
    );
    let hash = hash.map(|hash| (labels::CONFIG_HASH.to_owned(), hash));
    hash.into_iter().chain([version])
}

/// Returns the labels of a named volume.
pub(super) fn volume_labels(project: &Project, key: &str, volume: &Volume) -> HashMap<String, String> {
    let mut all = project_labels(project);
    all.extend(volume.labels.clone());
    all.insert(labels::VOLUME.to_owned(), key.to_owned());
    all
}

/// Returns the request that creates a named volume.
pub(super) fn volume_request(
    project: &Project,
    key: &str,
    volume: &Volume,
    in_cluster: bool,
) -> models::VolumeCreateRequest {
    let mut all = volume_labels(project, key, volume);
    // A volume that Swarm creates has only the labels of its mount.
    if !in_cluster {
        all.extend(compose_labels(service_hash::of_volume(project, key)));
    }
    models::VolumeCreateRequest {
        name: Some(volume.name.clone()),
        driver: volume.driver.clone(),
        driver_opts: some_if_any_map(&volume.driver_opts),
        labels: Some(all),
        cluster_volume_spec: None,
    }
}

/// Returns the service's mounts. Named volumes include the project's labels, because an engine may
/// create the volume itself when it starts a replica.
pub(super) fn mounts(project: &Project, service: &Service) -> Vec<models::Mount> {
    service.mounts.iter().map(|mount| one_mount(project, mount)).collect()
}

fn one_mount(project: &Project, mount: &Mount) -> models::Mount {
    let base = models::Mount {
        target: Some(mount.target.clone()),
        read_only: mount.read_only.then_some(true),
        ..Default::default()
    };
    match &mount.kind {
        MountKind::Volume {
            volume,
            no_copy,
            subpath,
        } => {
            let known = volume.as_ref().and_then(|key| Some((key, project.volumes.get(key)?)));
            let own = known.filter(|(_, volume)| !volume.external);
            let options = models::MountVolumeOptions {
                no_copy: no_copy.then_some(true),
                labels: own.map(|(key, volume)| volume_labels(project, key, volume)),
                driver_config: own.and_then(|(_, volume)| volume_driver(volume)),
                subpath: subpath.clone(),
            };
            models::Mount {
                typ: Some(models::MountType::VOLUME),
                // `run --volume` can name a volume that the file does not define.
                source: known.map(|(_, volume)| volume.name.clone()).or_else(|| volume.clone()),
                volume_options: (options != Default::default()).then_some(options),
                ..base
            }
        }
        MountKind::Bind {
            source,
            create_host_path,
            propagation,
            recursive,
        } => models::Mount {
            typ: Some(models::MountType::BIND),
            source: Some(
                project_files::copied(project, mount)
                    .map_or_else(|| source.clone(), |inner| project_files::on_host(&project.name, &inner)),
            ),
            bind_options: Some(models::MountBindOptions {
                create_mountpoint: create_host_path.then_some(true),
                propagation: propagation.as_deref().and_then(|text| text.parse().ok()),
                non_recursive: (*recursive == Some(Recursive::Disabled)).then_some(true),
                read_only_non_recursive: (*recursive == Some(Recursive::Writable)).then_some(true),
                read_only_force_recursive: (*recursive == Some(Recursive::Readonly)).then_some(true),
            }),
            ..base
        },
        MountKind::Tmpfs { size, mode } => models::Mount {
            typ: Some(models::MountType::TMPFS),
            tmpfs_options: Some(models::MountTmpfsOptions {
                size_bytes: size.and_then(|bytes| i64::try_from(bytes).ok()),
                mode: mode.map(i64::from),
                options: None,
            }),
            ..base
        },
    }
}

/// Returns the driver of a volume with its options. `None` if the engine's default is meant.
fn volume_driver(volume: &Volume) -> Option<models::MountVolumeOptionsDriverConfig> {
    let options = some_if_any_map(&volume.driver_opts);
    // The engine applies the options only together with a driver.
    let default = options.is_some().then(|| "local".to_owned());
    let name = volume.driver.clone().or(default)?;
    Some(models::MountVolumeOptionsDriverConfig {
        name: Some(name),
        options,
    })
}

/// Returns the ulimits, for example of open files.
pub(super) fn ulimits(service: &Service) -> Option<Vec<models::ResourcesUlimits>> {
    let limits = service.ulimits.iter().map(|(name, limit)| models::ResourcesUlimits {
        name: Some(name.clone()),
        soft: Some(limit.soft),
        hard: Some(limit.hard),
    });
    some_if_any(limits.collect())
}

/// Returns a network's name in the engine, and the service's DNS names there: its own name, its
/// aliases, and `more`.
pub(super) fn attachment(
    project: &Project,
    service: &Service,
    key: &str,
    attachment: &ServiceNetwork,
    more: &[String],
) -> (String, Vec<String>) {
    let network = project.networks.get(key);
    let name = network.map_or_else(|| key.to_owned(), |network| network.name.clone());
    let mut names = Vec::new();
    if !attachment.hides_service_name {
        names.push(service.name.clone());
    }
    for other in attachment.aliases.iter().chain(more) {
        if !names.contains(other) {
            names.push(other.clone());
        }
    }
    (name, names)
}

/// Returns `None` for an empty list: the Engine API distinguishes a missing list from an empty one.
pub(super) fn some_if_any<T>(items: Vec<T>) -> Option<Vec<T>> {
    (!items.is_empty()).then_some(items)
}

/// Returns `None` for an empty map.
pub(super) fn some_if_any_map(map: &IndexMap<String, String>) -> Option<HashMap<String, String>> {
    (!map.is_empty()).then(|| map.clone().into_iter().collect())
}
