//! Checks published ports that two services share: whether replicas of both can run at the same
//! time.

use super::{Rolling, UpgradeError, UpgradeRequest};
use crate::placement;
use crate::running_service::RunningService;
use crate::swarm::runtime::{self, Runtime};
use crate::swarm::service_spec;
use hoist_compose::model::{PortMode, Project, Service};
use hoist_engine::observation::TaskState;
use hoist_engine::{Observation, labels};

/// A port that a running service publishes and a service of the file requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct SharedPort {
    pub port: u16,
    /// Number of hosts that can publish the port for one replica each. `None`: only one service at
    /// a time can publish it in the whole cluster.
    pub hosts: Option<usize>,
}

/// Returns the first port that both services publish.
pub(crate) fn shared_port(
    project: &Project,
    service: &Service,
    observed: &Observation,
    running: &RunningService<'_>,
) -> Option<SharedPort> {
    let taken = of(observed, running);
    let port = service
        .ports
        .iter()
        .find(|port| port.published.is_some_and(|port| taken.contains(&port)))?;
    let number = port.published?;
    let cluster = observed.cluster.as_ref();
    let nodes = cluster.map(|cluster| cluster.nodes.as_slice()).unwrap_or_default();
    let ipvs = placement::every_kernel_has(nodes, labels::IPVS);
    let as_service = cluster.is_some() && matches!(runtime::of(project, service), Ok(Runtime::Service));
    let of_cluster = as_service && service_spec::port_mode(service, port, ipvs) == PortMode::Ingress;
    let hosts = || match cluster {
        Some(cluster) => placement::fitting(service, &cluster.nodes).map_or(0, |fitting| fitting.len()),
        None => 1,
    };
    Some(SharedPort {
        port: number,
        hosts: (!of_cluster).then(hosts),
    })
}

/// Returns an error if both services would need a port at the same time during the upgrade.
pub(super) fn check(
    project: &Project,
    service: &Service,
    observed: &Observation,
    upgrade: &UpgradeRequest,
    old: &RunningService<'_>,
    rolling: &Rolling,
) -> Result<(), UpgradeError> {
    let Some(SharedPort { port, hosts }) = shared_port(project, service, observed, old) else {
        return Ok(());
    };
    let Some(hosts) = hosts else {
        return Err(UpgradeError::ClusterPort {
            old: upgrade.old.clone(),
            new: upgrade.new.clone(),
            port,
        });
    };
    let needed = rolling.now.most(rolling.last, upgrade.batch);
    if needed <= hosts as u64 || rolling.now.next(rolling.last, upgrade.batch).is_none() {
        return Ok(());
    }
    Err(UpgradeError::HostPort {
        old: upgrade.old.clone(),
        new: upgrade.new.clone(),
        port,
        needed,
        hosts,
    })
}

/// Returns the ports that a running service publishes.
fn of(observed: &Observation, found: &RunningService<'_>) -> Vec<u16> {
    let containers = found.containers.iter().flat_map(|container| &container.ports);
    let service = found.service.map(|service| service.id.as_str());
    let tasks = observed
        .tasks
        .iter()
        .filter(|task| Some(task.service_id.as_str()) == service && task.desired_state <= TaskState::Running)
        .flat_map(|task| &task.ports);
    let of_cluster = found
        .service
        .and_then(|service| service.spec.endpoint_spec.as_ref()?.ports.as_ref())
        .into_iter()
        .flatten()
        .filter_map(|port| u16::try_from(port.published_port?).ok());
    let mut all: Vec<u16> = containers
        .chain(tasks)
        .map(|port| port.published)
        .chain(of_cluster)
        .collect();
    all.sort_unstable();
    all.dedup();
    all
}
