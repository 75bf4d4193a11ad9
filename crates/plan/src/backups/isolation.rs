//! Derives a service that can start on restored data, and reaches neither the project nor the world.

use std::collections::BTreeSet;

use crate::data::{self, DataSource};
use crate::{PlanError, engine_types, order};
use hoist_compose::model::{Deploy, MountKind, Project, Service};
use hoist_engine::{labels, models};

/// Returns a project that has only this service, on this host. It keeps only the mounts that show no
/// data and no socket. Attributes that are not named here could reach something else.
pub fn alone(project: &Project, service: &Service, host: &str) -> Project {
    let own = service.clone();
    let mut mounts = own.mounts;
    let data = data::of_project(project);
    mounts.retain(|mount| match DataSource::of_bind(project, mount) {
        Some(source) => mount.read_only && !data.iter().any(|one| data::contains(&one.name, &source.name)),
        None => matches!(
            mount.kind,
            MountKind::Tmpfs { .. } | MountKind::Volume { volume: None, .. }
        ),
    });
    let service = Service {
        name: own.name,
        separator: own.separator,
        image: own.image,
        build: own.build,
        build_on: own.build_on,
        platform: own.platform,
        command: own.command,
        entrypoint: own.entrypoint,
        environment: own.environment,
        working_dir: own.working_dir,
        user: own.user,
        group_add: own.group_add,
        hostname: own.hostname.filter(|name| !name.contains("{{")),
        tmpfs_options: own.tmpfs_options,
        configs: own.configs,
        secrets: own.secrets,
        healthcheck: own.healthcheck,
        stop_signal: own.stop_signal,
        init: own.init,
        tty: own.tty,
        stdin_open: own.stdin_open,
        cap_add: own.cap_add,
        cap_drop: own.cap_drop,
        security_opt: own.security_opt,
        shm_size: own.shm_size,
        ulimits: own.ulimits,
        network_mode: Some("none".to_owned()),
        deploy: Deploy {
            limits: own.deploy.limits,
            constraints: vec![format!("node.labels.{} == {host}", labels::HOST)],
            ..Deploy::default()
        },
        mounts,
        ..Service::default()
    };
    Project {
        services: [(service.name.clone(), service)].into(),
        ..project.clone()
    }
}

/// Returns the mounts that [`alone`] lacks. `place` says where the restored copy of a volume or path
/// is. Without one, the service gets an empty folder.
pub fn data_mounts(project: &Project, service: &Service, place: impl Fn(&str) -> Option<String>) -> Vec<models::Mount> {
    let (alone, requests) = (alone(project, service, ""), engine_types::mounts(project, service));
    let lacking = service
        .mounts
        .iter()
        .filter(|mount| !alone.services[0].mounts.contains(mount));
    let mounts = lacking.filter_map(|mount| {
        let source = place(&super::source_of(project, mount)?.name);
        let mut request = requests
            .iter()
            .find(|one| one.target.as_ref() == Some(&mount.target))?
            .clone();
        request
            .volume_options
            .iter_mut()
            .for_each(|options| options.driver_config = None);
        Some(match source {
            Some(_) => models::Mount { source, ..request },
            None => models::Mount {
                typ: Some(models::MountType::VOLUME),
                target: request.target,
                ..Default::default()
            },
        })
    });
    mounts.collect()
}

/// Returns the services with backups and all that they depend on, dependencies first.
///
/// # Errors
///
/// The dependencies have a cycle.
pub fn to_verify(project: &Project) -> Result<Vec<&Service>, PlanError> {
    let (mut all, mut needed) = (order::in_dependency_order(project)?, BTreeSet::new());
    for service in all.iter().rev().filter(|service| service.job.is_none()) {
        if needed.contains(service.name.as_str())
            || (service.replicas() > 0 && !super::of_service(project, service).is_empty())
        {
            needed.extend(order::dependencies(service).into_iter().chain([service.name.as_str()]));
        }
    }
    all.retain(|service| needed.contains(service.name.as_str()));
    Ok(all)
}

/// Returns whether other services wait for the end of this one.
pub fn must_complete(project: &Project, service: &Service) -> bool {
    crate::plan_builder::readiness(project, service) == crate::Readiness::Completed
}

/// Returns the request for a volume of the file, as its services would create it.
pub fn volume_request(project: &Project, key: &str) -> models::VolumeCreateRequest {
    engine_types::volume_request(project, key, &project.volumes[key], true)
}
