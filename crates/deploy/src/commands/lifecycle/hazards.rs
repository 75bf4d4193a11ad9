//! Keeps the data of a pool's services while they stop, start and restart.

use std::collections::BTreeSet;

use super::targets::Targets;
use crate::error::{DeployError, LocatedError};
use crate::session::Session;
use hoist_engine::observation::ObservedNode;
use hoist_engine::{Observation, stopped};
use hoist_plan::data::{self, DataSource, carry_over};
use hoist_plan::resources::anonymous_volumes;
use hoist_plan::{Plan, hazard};

/// Swarm would create a volume again that someone has deleted while its service was stopped.
pub(super) async fn check_start(
    session: &Session,
    targets: &Targets,
    observed: &Observation,
    services: &BTreeSet<String>,
) -> Result<(), DeployError> {
    let project = &*targets.defined;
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
    LocatedError::refuse(project, hazards)
}

/// Swarm restarts a replica by replacing it.
pub(super) fn check_restart(targets: &Targets, services: &BTreeSet<String>) -> Result<(), DeployError> {
    let of_service = |name: &String| {
        let replicas = targets.on_hosts(name).map(|replica| &replica.container);
        let paths = anonymous_volumes::paths(replicas.filter(|found| found.is_task() && found.is_running()));
        let wanted = targets.swarm.get(name).and_then(|found| found.replicas);
        hazard::of_new_replicas(&targets.defined, name, wanted.unwrap_or_default(), &paths)
    };
    LocatedError::refuse(&targets.defined, services.iter().flat_map(of_service).collect())
}

/// Swarm deletes the anonymous volumes of a replica that it stops. Adds what keeps them to the plan.
pub(super) async fn keep_through_stop(
    plan: &mut Plan,
    session: &Session,
    targets: &Targets,
    services: &BTreeSet<String>,
) -> Result<(), DeployError> {
    let replicas = targets.replicas.iter().map(|replica| &replica.container);
    let stopping = replicas.filter(|found| found.is_task() && found.is_running() && services.contains(found.service()));
    if !anonymous_volumes::paths(stopping).is_empty() {
        let observed = session.observe_existing().await?;
        carry_over::keep_through_stop(plan, &targets.defined, &observed, services);
    }
    Ok(())
}
