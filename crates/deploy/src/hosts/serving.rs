//! Determines what a host serves: global services and the ports that answer there.
//!
//! Used before a host is drained and after it is back.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::join_all;

use crate::error::DeployError;
use crate::event::HostProgress;
use crate::operator::Operator;
use crate::steps::images::from_hosts;
use crate::wait::condition::{keeps_running, ready_if};
use hoist_engine::models::{EndpointPortConfigProtocolEnum, EndpointPortConfigPublishModeEnum as PublishMode};
use hoist_engine::observation::{ObservedNode, ObservedService, ObservedTask, TaskState};
use hoist_engine::transfer::has_same_store;
use hoist_engine::wait::WaitError;
use hoist_engine::{Engine, EngineError, Engines, ImageName, in_memory, labels};
use hoist_plan::placement::may_run_on;
use hoist_plan::resources::images;
use hoist_plan::swarm::replicas;

/// How long to wait for the global services of an activated host.
const SERVES_AGAIN: Duration = Duration::from_secs(60);
/// A port that accepts no connection within this time does not answer.
const ANSWER_LIMIT: Duration = Duration::from_secs(2);

/// Returns the TCP ports of a host that its replicas publish with `mode: host`. This includes the
/// ports of the ingress.
///
/// # Errors
///
/// A call to the manager failed.
pub(crate) async fn ports(manager: &Engine, node: &str) -> Result<BTreeSet<u16>, EngineError> {
    let (services, tasks) = tokio::try_join!(manager.services(&[]), manager.tasks_on(node))?;
    Ok(ports_of(&services, &tasks, PublishMode::HOST))
}

/// Returns the TCP ports of the routing mesh. They answer on every host, also on a drained one,
/// until its engine stops or leaves the cluster.
///
/// # Errors
///
/// A call to the manager failed.
pub(crate) async fn mesh_ports(manager: &Engine) -> Result<BTreeSet<u16>, EngineError> {
    let (services, tasks) = tokio::try_join!(manager.services(&[]), manager.tasks(&[]))?;
    Ok(ports_of(&services, &tasks, PublishMode::INGRESS))
}

/// Warns that ports of the host stop answering, so that operators can redirect clients first.
pub(crate) fn announce_ports(host: &str, ports: &BTreeSet<u16>, operator: &Operator) {
    let numbers: Vec<String> = ports.iter().map(u16::to_string).collect();
    let message = match &numbers[..] {
        [] => return,
        [port] => format!("port {port} of `{host}` stops answering"),
        ports => format!("ports {} of `{host}` stop answering", ports.join(", ")),
    };
    operator.events.warn(message);
}

/// Reads the ports from the services, because the port list of a task is lost when the cluster
/// changes its leader.
fn ports_of(services: &[ObservedService], tasks: &[ObservedTask], mode: PublishMode) -> BTreeSet<u16> {
    let runs = |service: &&ObservedService| {
        let mut own = tasks.iter().filter(|task| task.service_id == service.id);
        own.any(keeps_running)
    };
    let endpoints = services
        .iter()
        .filter(runs)
        .filter_map(|service| service.spec.endpoint_spec.as_ref());
    let ports = endpoints.flat_map(|endpoint| endpoint.ports.iter().flatten());
    let of_mode = ports.filter(|port| {
        port.publish_mode.unwrap_or(PublishMode::INGRESS) == mode
            && port.protocol != Some(EndpointPortConfigProtocolEnum::UDP)
    });
    of_mode
        .filter_map(|port| u16::try_from(port.published_port?).ok())
        .collect()
}

/// Returns the ports that accept a connection from this machine.
pub(crate) async fn answering(address: &str, ports: &BTreeSet<u16>) -> BTreeSet<u16> {
    let asked = ports.iter().map(|port| async {
        let connecting = tokio::time::timeout(ANSWER_LIMIT, in_memory::connect_tcp(address, *port));
        matches!(connecting.await, Ok(Ok(_))).then_some(*port)
    });
    join_all(asked).await.into_iter().flatten().collect()
}

/// Returns the global services that should run on this host and do not. Ignores services that run
/// nowhere, unless this is the only host.
///
/// # Errors
///
/// A call to the manager failed.
pub(crate) async fn missing(manager: &Engine, node: &str) -> Result<Vec<String>, EngineError> {
    let (nodes, services, tasks) = tokio::try_join!(manager.nodes(), manager.services(&[]), manager.tasks(&[]))?;
    let Some(node) = nodes.iter().find(|found| found.id == node) else {
        return Ok(Vec::new());
    };
    let alone = nodes.len() == 1;
    let lacks = |service: &&ObservedService| {
        let own = tasks
            .iter()
            .filter(|task| task.service_id == service.id && task.state == TaskState::Running)
            // The tasks of a host that was down keep their last state.
            .filter(|task| task.desired_state <= TaskState::Running);
        let (here, elsewhere): (Vec<_>, Vec<_>) = own.partition(|task| task.node_id.as_ref() == Some(&node.id));
        is_for(service, node) && here.is_empty() && (alone || !elsewhere.is_empty())
    };
    Ok(services
        .iter()
        .filter(lacks)
        .map(|service| service.name.clone())
        .collect())
}

/// Waits until all global services run on an activated host. The ingress is one of them, so its
/// ports answer then.
///
/// # Errors
///
/// A call to the manager failed, or the operator interrupted.
pub(crate) async fn wait(host: &str, node: &str, manager: &Engine, operator: &Operator) -> Result<(), DeployError> {
    let waited = operator
        .wait_for("the host to serve", SERVES_AGAIN, Duration::from_millis(300))
        .until(|| async {
            let missing = missing(manager, node).await?;
            let reason = format!("{} does not run there yet", missing.join(", "));
            Ok(ready_if(missing.is_empty(), &reason))
        });
    let waited = waited.await.map_err(|stop| stop.during("the hosts"))?;
    match waited {
        Ok(()) => Ok(()),
        Err(WaitError::Failed(error)) => Err(DeployError::Engine(error)),
        Err(WaitError::TimedOut { last, .. }) => {
            operator.events.warn_with(
                format!("host `{host}` is active, but {last}"),
                "run `hoist ps` to see the reason",
            );
            Ok(())
        }
    }
}

/// Restores the global services on the new machine of a host. Copies images without a registry from
/// the other hosts, for the services of all projects. Otherwise they would be lost with the last
/// replaced host.
///
/// # Errors
///
/// The same as [`wait`], or an image cannot be copied.
pub(crate) async fn restore(node: &ObservedNode, engines: &Engines, operator: &Operator) -> Result<(), DeployError> {
    let (Some(manager), Some(new)) = (&engines.manager, engines.hosts.get(node.host_name())) else {
        return Ok(());
    };
    for service in manager.services(&[]).await? {
        let exact = images::image_of(&service).filter(images::is_in_no_registry);
        let Some(exact) = exact.filter(|_| may_run_on(&service, node)) else {
            continue;
        };
        // A copy by id or alias alone would lack the name that the Compose file has.
        let name = service.labels.get(labels::STACK_IMAGE);
        let names = Vec::from_iter(
            name.map(|name| ImageName::parse(name))
                .into_iter()
                .chain([exact.clone()]),
        );
        for other in engines.hosts.values().filter(|other| other.name != new.name) {
            let found = other.images(&names).await?;
            let Some(there) = found.get(&exact) else { continue };
            let is_same = |name: &&ImageName| found.get(*name).is_some_and(|image| image.id == there.id);
            let name = names.iter().find(is_same).unwrap_or(&exact);
            if !exact.is_id() {
                // This takes the build for the platform of the host.
                from_hosts::copy_among_hosts(engines, &exact, std::slice::from_ref(&new.name)).await?;
                if !images::is_in_no_registry(name) && !name.has_digest() {
                    new.tag(exact.as_str(), name).await?;
                }
                break;
            }
            if !has_same_store(other, new).await? {
                return Err(EngineError::other_store(&new.name, &exact).into());
            }
            from_hosts::copy_to(other, std::slice::from_ref(new), name).await?;
            break;
        }
    }
    wait(node.host_name(), &node.id, manager, operator).await?;
    operator.report_host(node.host_name(), HostProgress::Activated);
    Ok(())
}

/// Returns whether the service is global and its constraints allow this node.
fn is_for(service: &ObservedService, node: &ObservedNode) -> bool {
    service.replicas.is_none() && !replicas::is_job(&service.spec) && may_run_on(service, node)
}
