//! Records the state of the cluster before a turn of updates and compares it afterwards: nodes,
//! leader, replicas and ports.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::error::HostFailureCause;

use crate::hosts::serving;
use crate::operator::Operator;
use crate::wait::condition::keeps_running;
use hoist_engine::observation::ObservedNode;
use hoist_engine::wait::{Progress as Waiting, WaitError};
use hoist_engine::{Engine, EngineError, Engines, labels};
use hoist_hosts::Host;
use hoist_plan::swarm::replicas::{Replicas, is_job};

const INTERVAL: Duration = Duration::from_millis(300);

/// The nodes, services and ports that worked before a turn.
pub(super) struct Baseline {
    /// Ids of the nodes that were ready.
    nodes: BTreeSet<String>,
    /// Id, name and number of running replicas of each service.
    services: Vec<(String, String, u64)>,
    /// The nodes of the turn, each with the global services that did not run there before. For a
    /// drained node, the list is empty: all of them must run afterwards.
    missing_globals: Vec<(String, Vec<String>)>,
    /// Node id, address and ports of each host of the turn. Contains only ports that answered this
    /// machine.
    ports: Vec<(String, String, BTreeSet<u16>)>,
}

impl Baseline {
    pub(super) async fn observe(
        manager: &Engine,
        hosts: &[&Host],
        nodes: &[ObservedNode],
    ) -> Result<Baseline, EngineError> {
        let (services, tasks) = tokio::try_join!(manager.services(&[]), manager.tasks(&[]))?;
        let lasting = services.iter().filter(|service| !is_job(&service.spec));
        let services = lasting.map(|service| {
            let own = tasks.iter().filter(|task| task.service_id == service.id);
            let running = Replicas::of(&service.spec, own).running;
            (service.id.clone(), service.name.clone(), running)
        });
        let (mut ports, mut missing_globals) = (Vec::new(), Vec::new());
        for host in hosts {
            let Some(node) = ObservedNode::of_host(nodes, &host.name) else {
                continue;
            };
            let published = all_ports(manager, &node.id).await?;
            let lacks = match node.active {
                true => serving::missing(manager, &node.id).await?,
                false => Vec::new(),
            };
            missing_globals.push((node.id.clone(), lacks));
            let address = &hoist_bootstrap::real_address(host).await;
            ports.push((
                node.id.clone(),
                address.clone(),
                serving::answering(address, &published).await,
            ));
        }
        Ok(Baseline {
            nodes: (nodes.iter().filter(|node| node.ready))
                .map(|node| node.id.clone())
                .collect(),
            services: services.collect(),
            missing_globals,
            ports,
        })
    }

    /// Returns the state that must come back if the one before a restart is unknown: the host runs its
    /// global services, and all others have their replicas.
    pub(super) async fn complete(manager: &Engine, host: &Host) -> Result<Baseline, EngineError> {
        let (nodes, services) = tokio::try_join!(manager.nodes(), manager.services(&[]))?;
        let own = ObservedNode::of_host(&nodes, &host.name).map(|node| node.id.clone());
        let lasting = services.into_iter().filter(|service| !is_job(&service.spec));
        Ok(Baseline {
            nodes: own.iter().cloned().collect(),
            services: lasting
                .filter_map(|one| Some((one.id, one.name, one.replicas?)))
                .collect(),
            missing_globals: own.into_iter().map(|node| (node, Vec::new())).collect(),
            ports: Vec::new(),
        })
    }

    /// Waits until the cluster has a leader and all its nodes are ready. Each service must have as
    /// many replicas as before, and each port must answer.
    pub(super) async fn wait_until_back(
        &self,
        hosts: &[&Host],
        engines: &Engines,
        operator: &Operator,
    ) -> Result<(), HostFailureCause> {
        let waited = operator
            .wait_for("the services", operator.service_timeout, INTERVAL)
            .until(|| async {
                let missing = match self.missing(engines).await {
                    Ok(missing) => missing,
                    Err(error) => Some(error.to_string()),
                };
                Ok::<_, EngineError>(missing.map_or(Waiting::Ready(()), Waiting::Pending))
            });
        waited.await?.map_err(|error| {
            let reason = match error {
                WaitError::TimedOut { waited, last } => format!("{last} (after {} s)", waited.as_secs()),
                failed @ WaitError::Failed(_) => failed.to_string(),
            };
            HostFailureCause::NotRecovered {
                hosts: hosts.iter().map(|host| host.name.clone()).collect(),
                reason,
            }
        })
    }

    /// Returns the first difference to the state before, or `None`.
    async fn missing(&self, engines: &Engines) -> Result<Option<String>, EngineError> {
        let Some(manager) = &engines.manager else {
            return Ok(Some("no manager answers".to_owned()));
        };
        let (nodes, services, tasks) = tokio::try_join!(manager.nodes(), manager.services(&[]), manager.tasks(&[]))?;
        if !nodes.iter().any(|node| node.leader) {
            return Ok(Some("the cluster has no leader".to_owned()));
        }
        if let Some(node) = nodes.iter().find(|node| !node.ready && self.nodes.contains(&node.id)) {
            return Ok(Some(format!("host `{}` does not answer the cluster", node.host_name())));
        }
        for node in nodes.iter().filter(|node| node.manager && node.ready) {
            // Only a manager that has caught up with the leader answers this call.
            if let Some(engine) = engines.hosts.get(node.host_name()) {
                engine.cluster_id().await?;
            }
        }
        for (id, name, before) in &self.services {
            let Some(service) = services.iter().find(|service| service.id == *id) else {
                continue;
            };
            let own = tasks.iter().filter(|task| task.service_id == *id);
            let now = Replicas::of(&service.spec, own);
            let wanted = service.replicas.map_or(*before, |replicas| replicas.min(*before));
            if now.running + now.completed < wanted {
                return Ok(Some(format!(
                    "service {name} has {} of {wanted} replicas running",
                    now.running
                )));
            }
        }
        for (id, before) in &self.missing_globals {
            let Some(node) = nodes.iter().find(|node| node.id == *id && node.active) else {
                continue;
            };
            // For a moment after the restart of an engine, the cluster still reports its tasks as
            // running, also those whose containers the engine has removed.
            if let Some(engine) = engines.hosts.get(node.host_name())
                && let Ok(containers) = engine.containers(&[labels::TASK]).await
            {
                let running = containers.iter().filter(|container| container.is_running());
                let running: Vec<&String> = running.filter_map(|found| found.labels.get(labels::TASK)).collect();
                if tasks.iter().any(|task| {
                    task.node_id.as_ref() == Some(id) && keeps_running(task) && !running.contains(&&task.id)
                }) {
                    return Ok(Some(format!("replicas on `{}` have ended", node.host_name())));
                }
            }
            let missing = serving::missing(manager, id).await?;
            if let Some(service) = missing.iter().find(|service| !before.contains(service)) {
                let host = node.host_name();
                return Ok(Some(format!("service {service} does not run on `{host}`")));
            }
        }
        for (node, address, before) in &self.ports {
            // Ignore ports of replicas that now run on other hosts.
            let published = all_ports(manager, node).await?;
            let ports: BTreeSet<u16> = before.intersection(&published).copied().collect();
            let answering = serving::answering(address, &ports).await;
            if let Some(port) = ports.difference(&answering).next() {
                return Ok(Some(format!("port {port} of {address} does not answer")));
            }
        }
        Ok(None)
    }
}

/// Returns the ports that should answer on a host: its own, and those of the routing mesh.
async fn all_ports(manager: &Engine, node: &str) -> Result<BTreeSet<u16>, EngineError> {
    Ok(&serving::ports(manager, node).await? | &serving::mesh_ports(manager).await?)
}
