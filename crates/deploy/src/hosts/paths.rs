//! Tests the paths between hosts before one joins, and before an overlay network is created. After a
//! failure, neither has happened, so the next command tests again.

use futures_util::future::join_all;

use crate::error::DeployError;
use crate::operator::Operator;
use crate::pool::Pool;
use hoist_bootstrap::ReadyHost;
use hoist_bootstrap::paths::{self, End};
use hoist_engine::SwarmState;
use hoist_engine::error::Logged;
use hoist_engine::observation::ObservedNode;
use hoist_hosts::Host;
use hoist_plan::resources::encryption::is_encrypted;
use hoist_plan::{Action, Plan};

pub(super) async fn before_join(
    operator: &Operator,
    ready: &[ReadyHost],
    joining: &[&str],
    encrypts: bool,
) -> Result<(), DeployError> {
    let hosts = ready.iter().map(|ready| (&ready.host, ready.private_address.clone()));
    check(operator, hosts.collect(), joining, encrypts).await
}

pub(crate) async fn before_new_networks(operator: &Operator, pool: &Pool, plan: &Plan) -> Result<(), DeployError> {
    let new = plan.steps.iter().filter_map(|step| match &step.action {
        Action::CreateNetwork { network } if network.host.is_none() => Some(is_encrypted(&network.request)),
        _ => None,
    });
    let Some(encrypts) = new.max() else { return Ok(()) };
    let asked = pool.hosts.iter().map(async |host| {
        ObservedNode::of_host(&pool.nodes, &host.name).filter(|node| node.ready && node.active)?;
        // A node has the address that the managers see, which may not be the one of the networks.
        match pool.engines.hosts.get(&host.name)?.swarm_state().await.logged()? {
            SwarmState::Manager { node_address, .. } | SwarmState::Worker { node_address, .. } => {
                Some((host, node_address))
            }
            SwarmState::Inactive | SwarmState::Degraded { .. } => None,
        }
    });
    let hosts = operator.unless_interrupted("the hosts", join_all(asked)).await?;
    check(operator, hosts.into_iter().flatten().collect(), &[], encrypts).await
}

async fn check(
    operator: &Operator,
    hosts: Vec<(&Host, String)>,
    joining: &[&str],
    encrypts: bool,
) -> Result<(), DeployError> {
    let (mut ends, mut untested) = (Vec::new(), Vec::new());
    for (host, address) in hosts {
        let is_member = !joining.contains(&host.name.as_str());
        match address.parse() {
            Ok(address) => ends.push(End {
                host,
                address,
                is_member,
            }),
            Err(_) => untested.push((host.name.clone(), format!("`{address}` is no IP address"))),
        }
    }
    let testing = Box::pin(paths::check(&ends, encrypts, &operator.runtime));
    let testing = operator
        .events
        .step("cluster: testing the paths between hosts", testing);
    untested.extend(
        operator
            .unless_interrupted("the hosts", testing)
            .await?
            .map_err(DeployError::Cluster)?,
    );
    if let Some((_, reason)) = untested.first() {
        let names: Vec<&str> = untested.iter().map(|(host, _)| host.as_str()).collect();
        operator.events.warn_with(
            format!("the paths to and from {} are not tested: {reason}", names.join(", ")),
            "remove the cause, and run `hoist doctor`",
        );
    }
    Ok(())
}
