//! Before planned work, keeps new connections to the pool's address or names away from a host, and lets open ones end.

mod balancer;

use std::sync::atomic::AtomicUsize;
use std::time::Duration;

use futures_util::future::{BoxFuture, join_all, try_join_all};

use super::drain_host::{self, Purpose, during};
use crate::error::{DeployError, HostFailureCause};
use crate::lock::held::Held;
use crate::operator::Operator;
use crate::polling::interruptible;
use crate::pool::Pool;
use crate::pool::address::{self, members};
use crate::steps::dns_records::Records;
use crate::steps::ingress::old_routers;
use crate::steps::resources;
use hoist_engine::observation::ObservedNode;
use hoist_engine::{Engine, EngineError, Engines};
use hoist_hosts::openstack::balancer::Targets;
use hoist_hosts::{Host, HostError, OpenstackProvider, Providers};

/// The least time after which hosts end a handover themselves, in case the command was killed.
const LEAST_LIMIT: Duration = Duration::from_secs(600);

#[derive(Clone, Copy)]
pub(crate) struct Handover<'a> {
    pub held: &'a Held,
    pub operator: &'a Operator,
    pub providers: &'a Providers,
    pub engines: &'a Engines,
    /// As last listed. They only say whether the pool has an address, and which node a host has.
    pub nodes: &'a [ObservedNode],
}

impl<'a> Handover<'a> {
    pub fn of(held: &'a Held, operator: &'a Operator, providers: &'a Providers, pool: &'a Pool) -> Self {
        Handover {
            held,
            operator,
            providers,
            engines: &pool.engines,
            nodes: &pool.nodes,
        }
    }

    /// Takes a host out, and drains it. Its listeners then wait for their connections.
    pub fn drain(self, host: &'a Host, purpose: Purpose) -> BoxFuture<'a, Result<bool, HostFailureCause>> {
        let draining = move |_| drain_host::drain(&host.name, self.engines, self.operator, purpose);
        Box::pin(self.without(host, draining))
    }

    /// Takes a host out whose engine restarts without a drain, and gives its connections the time of one.
    pub fn pause(self, host: &'a Host) -> BoxFuture<'a, Result<(), HostFailureCause>> {
        Box::pin(self.without(host, move |was_in_use| async move {
            let Some(manager) = self.engines.manager.as_ref().filter(|_| was_in_use) else {
                return Ok(());
            };
            let time = old_routers::drain_time(manager)
                .await
                .map_err(|source| during(&host.name, source))?;
            let waiting = self
                .operator
                .events
                .awaiting("open requests to end", tokio::time::sleep(time));
            Ok(interruptible(&self.operator.interrupt, waiting).await?)
        }))
    }

    /// `work` learns whether the address has led to the host.
    async fn without<T, Work>(self, host: &Host, work: impl FnOnce(bool) -> Work) -> Result<T, HostFailureCause>
    where
        Work: Future<Output = Result<T, HostFailureCause>>,
    {
        let (Some(address), Some(manager)) = (address::of(self.nodes), &self.engines.manager) else {
            return self.without_records(host, work).await;
        };
        let (name, operator) = (&host.name, self.operator);
        let (nodes, targets) = read(manager).await.map_err(|source| during(name, source))?;
        let node = ObservedNode::of_host(&nodes, name).filter(|node| host.running && (node.ready || node.unknown));
        if node.is_none() || targets.ports.is_empty() {
            return work(false).await;
        }
        if let Some(cloud) = self.providers.cloud() {
            return Box::pin(self.without_member(cloud, host, targets, work)).await;
        }
        let Some((_, own_address)) = node.and_then(members::addresses) else {
            return work(false).await;
        };
        let hosts = [vec![host.clone()], self.providers.list().await?].concat();
        let (mut own, mut others, mut has_successor) = (None, Vec::new(), false);
        let states = members::states(operator, &hosts, &nodes).await;
        let knows_holder = states
            .iter()
            .any(|(_, found)| found.as_ref().is_ok_and(|(_, state)| state.holds));
        for (other, found) in states {
            if other == name && (found.is_ok() || !knows_holder) {
                own = Some(found?).filter(|(_, state)| state.runs);
            } else if let Ok((member, state)) = found {
                has_successor |= state.serves;
                others.push(member);
            }
        }
        if !has_successor {
            operator
                .events
                .warn(format!("no other host can take the address {address} from `{name}`"));
        }
        let Some((own, state)) = own.filter(|_| has_successor) else {
            return work(false).await;
        };
        others.retain(|_| state.holds);
        let limit = operator.service_timeout.max(LEAST_LIMIT);
        let outcome = async {
            try_join_all(others.iter().map(|other| other.relay(own_address, limit))).await?;
            own.leave(limit).await?;
            if state.holds {
                operator
                    .events
                    .note(format!("host `{name}` has passed the address {address} on"));
            }
            work(state.holds).await
        };
        let outcome = outcome.await;
        others.push(own);
        for error in join_all(others.iter().map(|member| member.resume()))
            .await
            .into_iter()
            .filter_map(Result::err)
        {
            operator.events.warn(format!(
                "the move of {address} ends by itself within {} s: {error}",
                limit.as_secs()
            ));
        }
        outcome
    }

    /// Does the same for a pool whose names lead to each host.
    async fn without_records<T, Work>(self, host: &Host, work: impl FnOnce(bool) -> Work) -> Result<T, HostFailureCause>
    where
        Work: Future<Output = Result<T, HostFailureCause>>,
    {
        let Some(node) =
            ObservedNode::of_host(self.nodes, &host.name).filter(|node| host.running && (node.ready || node.unknown))
        else {
            return work(false).await;
        };
        let Some(records) = self.records().await.map_err(|source| during(&host.name, source))? else {
            return work(false).await;
        };
        let outcome = match Box::pin(records.withdraw(node, self.operator.service_timeout.max(LEAST_LIMIT))).await {
            Ok(was_in_use) => work(was_in_use).await,
            Err(failure) => Err(failure.into()),
        };
        records.release(node).await;
        outcome
    }

    /// Returns `None` if the pool has no zones.
    pub async fn records(self) -> Result<Option<Records<'a>>, EngineError> {
        Records::of(self.held, self.operator, self.providers, self.engines.manager.as_ref()).await
    }

    /// Makes the load balancer and the DNS records follow a change of hosts. Returns the balancer's changes.
    pub fn settle(self) -> BoxFuture<'a, Result<usize, DeployError>> {
        Box::pin(async move {
            let changes = self.settle_balancer(false).await?;
            if let Some(records) = self.records().await? {
                Box::pin(records.follow_hosts()).await?;
            }
            Ok(changes)
        })
    }

    /// Points the load balancer, if the pool has one, at the current ports and hosts. Returns the number of changes.
    pub fn settle_balancer(self, applies_file: bool) -> BoxFuture<'a, Result<usize, DeployError>> {
        Box::pin(async move {
            let (Some(_), Some(cloud), Some(manager)) =
                (address::of(self.nodes), self.providers.cloud(), &self.engines.manager)
            else {
                return Ok(0);
            };
            let targets = Targets {
                applies_file,
                ..read(manager).await?.1
            };
            self.point(cloud, &targets).await.map_err(DeployError::Provider)
        })
    }

    async fn point(self, cloud: &OpenstackProvider, targets: &Targets) -> Result<usize, HostError> {
        let done = AtomicUsize::new(0);
        cloud
            .point_balancer(targets, Some(&|change| resources::report(self.operator, &done, change)))
            .await?;
        Ok(done.into_inner())
    }
}

/// Returns the result of [`Handover::settle`] after some work. If that has failed, its error comes first.
pub(crate) fn after(
    has_succeeded: bool,
    settled: Result<usize, DeployError>,
    operator: &Operator,
) -> Result<usize, DeployError> {
    match settled {
        Err(error) if !has_succeeded => {
            let message = format!(
                "a load balancer or DNS records may not be up to date: {}",
                hoist_engine::error::cause_chain(&error)
            );
            operator.events.warn_with(message, "run `hoist hosts up`");
            Ok(0)
        }
        settled => settled,
    }
}

async fn read(manager: &Engine) -> Result<(Vec<ObservedNode>, Targets), EngineError> {
    let (nodes, ports) = tokio::try_join!(manager.nodes(), address::ports(manager))?;
    let targets = address::targets(ports, &nodes);
    Ok((nodes, targets))
}
