//! Keeps the data of a pool's services while they stop, start and restart.

use std::collections::BTreeSet;

use super::targets::Targets;
use crate::error::{DeployError, LocatedError};
use crate::session::Session;
use hoist_engine::data_records::DataRecord;
use hoist_engine::observation::ObservedNode;
use hoist_engine::{Observation, stopped};
use hoist_plan::data::{self, DataSource, carry_over};
use hoist_plan::hazard;
use hoist_plan::resources::anonymous_volumes;

/// Swarm would create a volume again that someone has deleted while its service was stopped.
pub(super) async fn check_start(
    session: &Session,
    observed: &Observation,
    services: &BTreeSet<String>,
) -> Result<(), DeployError> {
    let project = &*session.project;
    let mut hazards = Vec::new();
    for name in services {
        let stopped = observed.service(name).filter(|found| stopped::is_stopped(found));
        let Some((found, service)) = stopped.zip(project.services.get(name)) else {
            continue;
        };
        let records = observed.data_records.iter();
        hazards.extend(records.filter_map(|record| hazard::of_missing_copy(service, record)));
        for record in observed
            .data_records
            .iter()
            .filter(|record| !data::is_path(&record.name))
        {
            if !data::mounted_by(&found.spec).any(|(mounted, _)| mounted == record.name) {
                continue;
            }
            let mut with_volumes = observed.clone();
            for host in record.holders.keys() {
                let is_ready = ObservedNode::of_host(observed.nodes(), host).is_some_and(|node| node.ready);
                if is_ready && let Some(engine) = session.pool.engines.hosts.get(host) {
                    with_volumes.volumes.extend(engine.volumes(&[]).await?);
                    with_volumes.images.entry(host.clone()).or_default();
                }
            }
            hazards.extend(hazard::of_deleted(
                project,
                &with_volumes,
                service,
                &DataSource::of_record(record),
            ));
        }
    }
    LocatedError::refuse(&session.project, hazards)
}

/// Swarm restarts a replica by replacing it.
pub(super) fn check_restart(
    session: &Session,
    targets: &Targets,
    services: &BTreeSet<String>,
) -> Result<(), DeployError> {
    let of_service = |name: &String| {
        let replicas = targets.on_hosts(name).map(|replica| &replica.container);
        let running: Vec<_> = replicas.filter(|found| found.is_task() && found.is_running()).collect();
        let paths = anonymous_volumes::list(&anonymous_volumes::paths(running.iter().copied()))?;
        hazard::of_new_replica(&session.project, name, running.len() as u64, &paths)
    };
    LocatedError::refuse(&session.project, services.iter().filter_map(of_service).collect())
}

/// Swarm deletes the anonymous volumes of a replica that it stops. Returns the records that keep them.
pub(super) async fn kept_by_stop(
    session: &Session,
    targets: &Targets,
    services: &BTreeSet<String>,
) -> Result<Vec<DataRecord>, DeployError> {
    let replicas = targets.replicas.iter().map(|replica| &replica.container);
    let stopping = replicas.filter(|found| found.is_task() && found.is_running() && services.contains(found.service()));
    if anonymous_volumes::paths(stopping).is_empty() {
        return Ok(Vec::new());
    }
    let observed = session.observe_existing().await?;
    Ok(carry_over::postponed(&targets.defined, &observed, |name| {
        services.contains(name)
    }))
}
