//! Finds the services that the stop of hosts interrupts, before the first one stops.

use hoist_engine::observation::ObservedNode;
use hoist_engine::{EngineError, Engines};
use hoist_plan::operations::draining::Draining;

use super::drain_host;

/// Returns the effects of draining each of these hosts. If they stay drained `together`, none takes
/// the replicas of another. Those of the `planned` nodes that do not exist yet take some.
pub(crate) async fn of_drains(
    hosts: &[&str],
    engines: &Engines,
    planned: &[ObservedNode],
    together: bool,
) -> Result<Vec<Draining>, EngineError> {
    let (Some(first), Some(manager)) = (hosts.first(), &engines.manager) else {
        return Ok(Vec::new());
    };
    let mut nodes = drain_host::reported_nodes(first, engines, manager).await?;
    nodes.extend(planned.iter().filter(|node| node.id.is_empty()).cloned());
    for node in nodes
        .iter_mut()
        .filter(|node| together && hosts.contains(&node.host_name()))
    {
        node.active = false;
    }
    let mut effects = Vec::new();
    for host in hosts {
        effects.push(drain_host::plan_drain(host, &nodes, engines, manager).await?);
    }
    Ok(effects)
}
