//! Determines which replicas can leave a host before it is drained, and which cannot.
//!
//! Considers placement constraints, pinned services and free capacity on other hosts.

mod capacity;

use crate::placement;
use crate::resources::{anonymous_volumes, images};
use crate::swarm::replicas::{Replicas, is_job};
use crate::swarm::spec_parts;
use hoist_engine::observation::{ObservedContainer, ObservedNode, ObservedService, ObservedTask, TaskState};
use hoist_engine::{ImageName, labels};

const JOB: &str = "it is a job";
const COMPLETES: &str = "its replicas run to completion and would do their work twice";

/// The effects of draining one host.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Draining {
    pub moves: Vec<ServiceMove>,
    pub stays: Vec<ImmovableWorkload>,
    /// Why the containers of the host are unknown, and with them its anonymous volumes.
    #[doc(hidden)]
    pub unlisted: Option<String>,
}

impl Draining {
    /// Returns the services that have no replica for some time if the host is drained. Without
    /// `overlap`, no replica starts elsewhere before those on the host stop.
    pub fn outages(&self, host: &str, overlap: bool) -> Vec<String> {
        let stays = self.stays.iter().filter(|stay| stay.stops);
        let gaps = (self.moves.iter()).filter(|one| (!overlap || one.overlap.is_err()) && one.running <= one.here);
        let gaps = gaps
            .filter(|one| one.running > 0)
            .map(|one| format!("service {}", one.service));
        let all = stays.map(|stay| stay.what.clone()).chain(gaps);
        let unknown = (self.unlisted.iter())
            .map(|reason| format!("replicas on `{host}` may have anonymous volumes, which go with them: {reason}"));
        all.map(|what| format!("{what} is interrupted when `{host}` stops its replicas"))
            .chain(unknown)
            .collect()
    }

    /// Returns the services that lack replicas for as long as the host is drained.
    #[doc(hidden)]
    pub fn lasting_outages(&self, host: &str) -> Vec<String> {
        let of_service = |one: &ServiceMove| {
            let (ServiceMove { service, running, .. }, reason) = (one, one.lack_of_capacity()?);
            let left = running.saturating_sub(one.without_host);
            Some(format!(
                "without `{host}`, service {service} runs {left} of {running} replicas: {reason}"
            ))
        };
        self.moves.iter().filter_map(of_service).collect()
    }

    /// Does the same as [`Self::outages`] for a restart of the engine, which also stops containers.
    pub fn outages_of_restart(&self, host: &str, drains: bool) -> Vec<String> {
        let containers = self.stays.iter().filter(|stay| !stay.stops);
        let containers = containers.map(|stay| format!("{} is interrupted when `{host}` restarts", stay.what));
        self.outages(host, drains).into_iter().chain(containers).collect()
    }
}

/// A service whose replicas move to other hosts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServiceMove {
    /// Id of the service in the cluster.
    pub id: String,
    /// `PROJECT_SERVICE`, the name in the cluster.
    pub service: String,
    /// Desired number of replicas on all hosts.
    pub replicas: u64,
    /// Number of running replicas on all hosts.
    pub running: u64,
    /// Number of replicas on this host.
    pub here: u64,
    /// Names of the hosts that can take the replicas.
    pub onto: Vec<String>,
    /// The exact image, if no registry has it. The other hosts get it from this one.
    pub image: Option<ImageName>,
    /// Paths of anonymous volumes whose data is deleted with the replicas on this host.
    pub data: Vec<String>,
    /// Whether new replicas can start on other hosts before these stop. `Err`: why not, which means
    /// an interruption.
    pub overlap: Result<(), String>,
    /// Number of the replicas on this host that fit on no other one.
    #[doc(hidden)]
    pub without_host: u64,
}

impl ServiceMove {
    /// Returns why the other hosts have no capacity for the replicas, also after these have stopped.
    pub fn lack_of_capacity(&self) -> Option<&String> {
        let reason = self.overlap.as_ref().err()?;
        (![JOB, COMPLETES].contains(&reason.as_str())).then_some(reason)
    }
}

/// Something that runs on the host and cannot run on any other.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ImmovableWorkload {
    /// `service shop_db`, `container shop-web-1`.
    pub what: String,
    pub why: String,
    /// It stops when the host is drained. Otherwise it keeps running.
    pub stops: bool,
}

/// Determines the effects of draining a host. `tasks`: of all services. `containers`: those on this
/// host.
pub fn draining(
    host: &str,
    nodes: &[ObservedNode],
    services: &[ObservedService],
    tasks: &[ObservedTask],
    containers: &[ObservedContainer],
) -> Draining {
    let mut draining = Draining::default();
    let (own, others): (Vec<&ObservedNode>, Vec<&ObservedNode>) =
        nodes.iter().partition(|node| node.host_name() == host);
    let (of_cluster, containers): (Vec<&ObservedContainer>, Vec<&ObservedContainer>) =
        (containers.iter()).partition(|container| container.labels.contains_key(labels::TASK));
    let data = |service: &ObservedService| {
        let own = of_cluster.iter().copied().filter(|found| is_of(found, service));
        anonymous_volumes::paths(own).into_iter().map(str::to_owned).collect()
    };
    for service in services {
        let running: Vec<&ObservedTask> = tasks
            .iter()
            .filter(|task| task.service_id == service.id && runs(task))
            .collect();
        let on = |node: &ObservedNode| {
            running
                .iter()
                .filter(|task| task.node_id.as_ref() == Some(&node.id))
                .count()
        };
        let here: usize = own.iter().map(|node| on(node)).sum();
        // A global service already has replicas on the other hosts.
        let Some(replicas) = service.replicas.filter(|_| here > 0) else {
            continue;
        };
        match fitting(service, &others) {
            Err(why) => draining.stays.push(ImmovableWorkload {
                what: format!("service {}", service.name),
                why,
                stops: true,
            }),
            Ok(fitting) => {
                let own = tasks.iter().filter(|task| task.service_id == service.id);
                let (free, limit) = capacity::for_replicas(service, &fitting, services, tasks);
                let without_host = (here as u64).saturating_sub(free);
                draining.moves.push(ServiceMove {
                    id: service.id.clone(),
                    service: service.name.clone(),
                    replicas,
                    // More may run for a moment after the service was scaled down.
                    running: replicas
                        .min(running.iter().filter(|task| task.state == TaskState::Running).count() as u64),
                    here: here as u64,
                    onto: fitting.iter().map(|node| node.host_name().to_owned()).collect(),
                    image: images::image_of(service).filter(images::is_in_no_registry),
                    data: data(service),
                    overlap: match limit {
                        _ if Replicas::of(&service.spec, own).completed > 0 => Err(COMPLETES.to_owned()),
                        _ if is_job(&service.spec) => Err(JOB.to_owned()),
                        Some(reason) if without_host > 0 => Err(reason),
                        _ => Ok(()),
                    },
                    without_host,
                });
            }
        }
    }
    let is_run = |found: &&&ObservedContainer| found.is_running() && found.is_run();
    draining
        .stays
        .extend(of_cluster.iter().filter(is_run).map(|found| ImmovableWorkload {
            what: hoist_engine::jobs::title(found.service()),
            why: "its run counts as failed, and is not repeated".to_owned(),
            stops: true,
        }));
    let placed = containers.into_iter().filter(|container| container.state == "running");
    draining.stays.extend(placed.map(|container| ImmovableWorkload {
        what: format!("container {}", container.name),
why: match container.is_one_off() { true => "it is a one-off container".to_owned(), false => format!(
            "the cluster does not move containers; the next `hoist up` of its project recreates it on another host{}",
            without_data(container)
        ) },
        stops: false,
    }));
    draining
}

/// Returns the end of a sentence about data that a container does not have on another host. Empty
/// if there is no such data.
fn without_data(container: &ObservedContainer) -> String {
    anonymous_volumes::list(&anonymous_volumes::paths([container]))
        .map(|paths| format!(", without its data at {paths}, which is in anonymous volumes"))
        .unwrap_or_default()
}

/// Returns whether a container is a running replica of the service.
fn is_of(container: &ObservedContainer, service: &ObservedService) -> bool {
    container.state == "running" && container.labels.get(labels::TASK_SERVICE) == Some(&service.id)
}

/// Returns whether a task runs or is about to run.
fn runs(task: &ObservedTask) -> bool {
    task.state <= TaskState::Running && task.desired_state <= TaskState::Running && task.node_id.is_some()
}

/// Returns the other hosts that can run the service. `Err`: why there is none.
fn fitting<'a>(service: &ObservedService, others: &[&'a ObservedNode]) -> Result<Vec<&'a ObservedNode>, String> {
    if service.labels.contains_key(labels::PINNED_TO) {
        return Err("its volumes are on this host".to_owned());
    }
    let constraints = spec_parts::constraints(&service.spec);
    let open = || others.iter().filter(|node| node.ready && node.active);
    if open().next().is_none() {
        return Err("no other host accepts replicas".to_owned());
    }
    let fitting: Vec<&ObservedNode> = (open())
        .filter(|node| placement::broken(constraints, node).is_none())
        .copied()
        .collect();
    if fitting.is_empty() {
        let mut rules: Vec<String> = open()
            .filter_map(|node| {
                let rule = placement::broken(constraints, node)?;
                Some(format!("{} (`{rule}` is not met)", node.host_name()))
            })
            .collect();
        rules.sort();
        return Err(format!("no other host fits: {}", rules.join(", ")));
    }
    Ok(fitting)
}
