//! Checks the settings that depend on the number and the hosts of a service's replicas.

use super::{PreflightError, placeholders};
use crate::containers::shared_host;
use crate::placement;
use crate::plan_builder::PlanBuilder;
use crate::running_service::RunningService;
use crate::swarm::service_changes::{is_global, replicas_wanted};
use hoist_compose::model::{Mount, MountKind, Service};

/// The replicas that a service has after the plan.
pub(super) struct Workload<'a> {
    pub service: &'a Service,
    pub as_containers: bool,
    pub replicas: usize,
    /// The hosts that the replicas may run on, sorted.
    pub hosts: Vec<String>,
    /// Whether the plan has steps for the service.
    pub changes: bool,
}

impl<'a> Workload<'a> {
    /// Returns `None` if the service has no replicas, or the planner found no hosts for them.
    pub(super) fn of(builder: &PlanBuilder<'_>, service: &'a Service, as_containers: bool) -> Option<Self> {
        let observed = builder.observed();
        let mut hosts = match builder.pins().of_service(service) {
            _ if as_containers => builder.container_hosts(&service.name)?.clone(),
            Some(hosts) => hosts.to_vec(),
            _ => {
                let fitting = placement::fitting(service, &observed.cluster.as_ref()?.nodes).ok()?;
                fitting.iter().map(|node| node.host_name().to_owned()).collect()
            }
        };
        let running = RunningService::of(observed, &service.name).service;
        let replicas = match as_containers || is_global(service) {
            true => hosts.len(),
            false => usize::try_from(builder.replicas(service, running.and_then(replicas_wanted))).ok()?,
        };
        hosts.sort();
        hosts.dedup();
        let changes = builder.steps_of(&service.name).is_some_and(|steps| !steps.is_empty());
        (replicas > 0).then_some(Workload {
            service,
            as_containers,
            replicas,
            hosts,
            changes,
        })
    }

    /// Returns whether each of the hosts runs a replica. Otherwise Swarm chooses among them.
    pub(super) fn needs_all_hosts(&self) -> bool {
        self.as_containers || is_global(self.service)
    }
}

pub(super) fn check(builder: &mut PlanBuilder<'_>, workloads: &[Workload<'_>]) -> Vec<PreflightError> {
    let changing = || workloads.iter().filter(|workload| workload.changes);
    let several = || changing().filter(|workload| workload.replicas > 1 && !is_global(workload.service));
    for (key, volume) in &builder.project().volumes {
        let per_replica = placeholders::first(&volume.name).is_some() && volume.name.contains(".Task.");
        if volume.shared || per_replica || !(volume.is_local() || volume.cinder.is_some()) {
            continue;
        }
        let writes = |mount: &Mount| {
            !mount.read_only && matches!(&mount.kind, MountKind::Volume { volume: Some(own), .. } if own == key)
        };
        if let Some(writer) = several()
            .find(|workload| workload.replicas > workload.hosts.len() && workload.service.mounts.iter().any(writes))
        {
            let message = format!(
                "several replicas of service `{}` write to the same volume `{key}`, which can damage its data; \
                 if they are meant to share it, set `x-shared: true` for the volume",
                writer.service.name
            );
            builder.note(message, Some(format!("volumes.{key}")));
        }
    }
    // The loader checks the number in the file, but not that of `hoist scale` and `--scale`.
    let is_named = |service: &Service| service.container_name.as_ref().is_some_and(|name| !name.is_empty());
    let named = several().filter(|workload| workload.as_containers && is_named(workload.service));
    let named = named.map(|workload| PreflightError::NamedReplicas {
        service: workload.service.name.clone(),
        replicas: workload.replicas,
    });
    named
        .chain(changing().filter_map(|workload| missing_partner(builder, workload)))
        .collect()
}

/// Returns an error if a host of a service lacks the container that it shares something with.
fn missing_partner(builder: &PlanBuilder<'_>, workload: &Workload<'_>) -> Option<PreflightError> {
    shared_host::partners(workload.service).find_map(|partner| {
        let hosts = builder.container_hosts(partner)?;
        Some(PreflightError::PartnerElsewhere {
            service: workload.service.name.clone(),
            partner: partner.to_owned(),
            host: workload.hosts.iter().find(|host| !hosts.contains(host))?.clone(),
        })
    })
}
