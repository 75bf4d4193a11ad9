//! Lists what takes addresses of networks after a plan: the services of all projects, and the
//! containers of this one.

use std::collections::{BTreeMap, BTreeSet};

use crate::plan_builder::{PlanBuilder, readiness};
use crate::preflight::replicas::Workload;
use crate::swarm::replicas::is_job;
use crate::{Action, Intent, Readiness};
use hoist_compose::model::Service;
use hoist_engine::labels;
use hoist_engine::models::{
    EndpointPortConfigPublishModeEnum as PublishMode, EndpointSpecModeEnum as EndpointMode, ServiceSpec,
    ServiceSpecUpdateConfigOrderEnum as UpdateOrder,
};
use hoist_engine::observation::{ObservedService, TaskState};

/// A service, or a single container.
#[derive(Default)]
pub(super) struct AddressUser<'a> {
    /// Names or ids of its networks.
    pub networks: Vec<&'a str>,
    /// Names of the networks in which it has a fixed address.
    pub fixed: Vec<&'a str>,
    /// Whether it publishes a port through the routing mesh, which joins it to Swarm's `ingress`.
    pub uses_mesh: bool,
    pub replicas: usize,
    pub has_virtual_ip: bool,
    /// The hosts that its replicas may run on. `None`: any.
    pub hosts: Option<&'a [String]>,
    /// Number of additional replicas during a start-first update.
    pub surplus: usize,
    pub of_other_project: bool,
    /// Whether the plan has steps for it.
    pub changes: bool,
    /// Whether the plan replaces its replicas.
    pub is_replaced: bool,
}

impl<'a> AddressUser<'a> {
    fn of_spec(spec: &'a ServiceSpec, replicas: usize) -> Self {
        let attached = spec
            .task_template
            .iter()
            .flat_map(|task| task.networks.iter().flatten());
        let endpoint = spec.endpoint_spec.as_ref();
        let mut ports = endpoint.into_iter().flat_map(|own| own.ports.iter().flatten());
        let update = (spec.update_config.as_ref()).filter(|update| update.order == Some(UpdateOrder::START_FIRST));
        // A parallelism of 0 means all at once.
        let at_once = update.map(|update| match update.parallelism.map(usize::try_from) {
            Some(Ok(number)) if number > 0 => number.min(replicas),
            _ => replicas,
        });
        AddressUser {
            networks: attached.filter_map(|network| network.target.as_deref()).collect(),
            uses_mesh: ports.any(|port| port.publish_mode != Some(PublishMode::HOST)),
            replicas,
            has_virtual_ip: endpoint.and_then(|own| own.mode) != Some(EndpointMode::DNSRR),
            surplus: at_once.unwrap_or(0),
            ..AddressUser::default()
        }
    }

    /// Describes a service that stays as it is. `hosts`: the number of hosts of the cluster.
    fn of_running(found: &'a ObservedService, hosts: usize) -> Self {
        // Completed replicas release their addresses.
        let replicas = match found.replicas {
            _ if is_job(&found.spec) => 0,
            Some(replicas) => usize::try_from(replicas).unwrap_or(usize::MAX),
            None => hosts,
        };
        AddressUser::of_spec(&found.spec, replicas)
    }
}

/// Returns all users. `hosts`: the number of hosts of the cluster.
pub(super) fn all<'a>(
    builder: &'a PlanBuilder<'_>,
    workloads: &'a [Workload<'_>],
    hosts: usize,
) -> Vec<AddressUser<'a>> {
    let (project, observed) = (builder.project(), builder.observed());
    let named = |found: &'a ObservedService| Some((found.labels.get(labels::SERVICE)?.as_str(), found));
    let running: BTreeMap<&str, &ObservedService> = observed.services.iter().filter_map(named).collect();
    let planned: BTreeSet<&str> = workloads.iter().map(|user| user.service.name.as_str()).collect();
    let removes_orphans =
        matches!(builder.intent(), Intent::Restore { .. }) || builder.intent().has(|options| options.remove_orphans);
    // A selected service without a workload has no replicas.
    let keeps_replicas = |name: &str| match (builder.intent(), project.services.get(name)) {
        (Intent::Replace { replacement, .. }, _) if replacement.old == name => false,
        (intent, Some(service)) => !intent.selects(project, service),
        (_, None) => !removes_orphans,
    };
    let mut users: Vec<AddressUser<'a>> = Vec::new();
    for workload in workloads {
        let found = running.get(workload.service.name.as_str());
        users.extend(of_workload(builder, workload, found.map(|found| &found.spec)));
    }
    for (name, found) in running.iter().filter(|(name, _)| !planned.contains(*name)) {
        if keeps_replicas(name) {
            let tasks = observed.tasks.iter().filter(|task| task.service_id == found.id);
            let mut user = AddressUser::of_running(found, hosts);
            // The cluster knows better than the number of hosts where a global service runs.
            if found.replicas.is_none() {
                user.replicas = user
                    .replicas
                    .min(tasks.filter(|task| task.desired_state <= TaskState::Running).count());
            }
            users.push(user);
        } else if project.services.contains_key(*name) || !removes_orphans {
            // It keeps its virtual IP.
            users.push(AddressUser::of_spec(&found.spec, 0));
        }
    }
    for found in observed.containers.iter().filter(|found| found.state == "running") {
        let name = found.labels.get(labels::SERVICE).map_or("", String::as_str);
        if found.is_one_off() || (!planned.contains(name) && keeps_replicas(name)) {
            let service = project.services.get(name).filter(|_| !found.is_one_off());
            users.push(AddressUser {
                networks: found.networks.keys().map(String::as_str).collect(),
                fixed: service.map(|service| fixed(builder, service)).unwrap_or_default(),
                replicas: 1,
                hosts: Some(std::slice::from_ref(&found.host)),
                ..AddressUser::default()
            });
        }
    }
    let others = observed.other_services.iter();
    // The routers of the ingress may not run yet, so the caller adds them.
    let others = others.filter(|found| !found.labels.contains_key(labels::SYSTEM));
    users.extend(others.map(|found| AddressUser {
        of_other_project: true,
        ..AddressUser::of_running(found, hosts)
    }));
    users
}

fn of_workload<'a>(
    builder: &'a PlanBuilder<'_>,
    workload: &'a Workload<'_>,
    running: Option<&'a ServiceSpec>,
) -> Option<AddressUser<'a>> {
    let (project, service) = (builder.project(), workload.service);
    // Completed replicas release their addresses.
    let replicas = match readiness(project, service) {
        Readiness::Running => workload.replicas,
        _ => 0,
    };
    let user = if workload.as_containers {
        let networks = service.networks.keys().filter_map(|key| project.networks.get(key));
        AddressUser {
            networks: networks.map(|network| network.name.as_str()).collect(),
            fixed: fixed(builder, service),
            replicas,
            ..AddressUser::default()
        }
    } else {
        let mut steps = builder.steps_of(&service.name).into_iter().flatten();
        let planned = steps.find_map(|step| match builder.action(*step) {
            Action::CreateService { service } | Action::UpdateService { service, .. } => Some(&service.spec),
            _ => None,
        });
        AddressUser::of_spec(planned.or(running)?, replicas)
    };
    Some(AddressUser {
        hosts: Some(&workload.hosts),
        changes: workload.changes,
        is_replaced: builder.is_replaced(&service.name) && builder.why_stopped(&service.name).is_none(),
        ..user
    })
}

fn fixed<'a>(builder: &'a PlanBuilder<'_>, service: &Service) -> Vec<&'a str> {
    let keys = service.networks.iter().filter(|(_, own)| own.ipv4_address.is_some());
    let networks = keys.filter_map(|(key, _)| builder.project().networks.get(key));
    networks.map(|network| network.name.as_str()).collect()
}
