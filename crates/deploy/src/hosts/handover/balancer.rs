//! Takes a host out of the pool's load balancer without cutting its open connections.

use std::time::Duration;

use super::{Handover, LEAST_LIMIT};
use crate::error::HostFailureCause;
use hoist_bootstrap::firewall;
use hoist_hosts::openstack::balancer::{Backends, Targets};
use hoist_hosts::{Host, HostError, OpenstackProvider};

/// Covers two failed checks of the monitor, and the next report of an amphora.
const MONITOR_LIMIT: Duration = Duration::from_secs(30);

impl Handover<'_> {
    /// `work` learns whether the balancer has led to the host.
    pub(super) async fn without_member<T, Work>(
        self,
        cloud: &OpenstackProvider,
        host: &Host,
        mut targets: Targets,
        work: impl FnOnce(bool) -> Work,
    ) -> Result<T, HostFailureCause>
    where
        Work: Future<Output = Result<T, HostFailureCause>>,
    {
        let (name, events) = (&host.name, &self.operator.events);
        targets.hosts.insert(name.clone(), false);
        let others = Vec::from_iter(
            targets
                .hosts
                .iter()
                .filter(|(_, serves)| **serves)
                .map(|(name, _)| name.clone()),
        );
        if others.is_empty() {
            return work(false).await;
        }
        let has_other = |now: &Backends| others.iter().any(|other| now.online.contains(other));
        let before = cloud.backends().await.map_err(HostError::from)?;
        if before.in_use.contains(name) && !has_other(&before) {
            // A host that has just returned gets connections only after the monitor's next check.
            targets.hosts.insert(name.clone(), true);
            self.point(cloud, &targets).await?;
            if !self
                .until(cloud, "the load balancer to reach another host", has_other)
                .await?
            {
                events.warn(format!("the load balancer reaches no other host than `{name}`"));
            }
            targets.hosts.insert(name.clone(), false);
        }
        self.point(cloud, &targets).await?;
        let Some(monitors) = before.monitors.filter(|_| before.in_use.contains(name)) else {
            return work(true).await;
        };
        // OVN cuts the connections of a disabled member, but not those of one that fails its monitor.
        let (runtime, limit) = (&self.operator.runtime, self.operator.service_timeout.max(LEAST_LIMIT));
        let is_hidden = firewall::hide(host, &monitors, limit, runtime).await?;
        let outcome = async {
            let is_out = |now: &Backends| !now.in_use.contains(name);
            if !is_hidden || !self.until(cloud, "the monitor of the load balancer", is_out).await? {
                events.warn_with(
                    format!(
                        "host `{name}` may lose requests: it cannot be hidden from the monitor of the load balancer"
                    ),
                    "it needs `nft`, and the project must be able to list the monitor's port `ovn-lb-hm-*`",
                );
            }
            let done = work(true).await?;
            self.point(cloud, &targets).await?;
            Ok(done)
        };
        let outcome = outcome.await;
        if is_hidden && let Err(error) = firewall::hide(host, &[], limit, runtime).await {
            let seconds = limit.as_secs();
            events.warn(format!(
                "the load balancer may not reach `{name}` for {seconds} s: {error}"
            ));
        }
        outcome
    }

    /// Returns whether the condition has come to hold in time.
    async fn until(
        self,
        cloud: &OpenstackProvider,
        subject: &str,
        holds: impl Fn(&Backends) -> bool,
    ) -> Result<bool, HostFailureCause> {
        let wait = self.operator.wait_for(subject, MONITOR_LIMIT, Duration::from_secs(1));
        while !holds(&cloud.backends().await.map_err(HostError::from)?) {
            if !wait.again().await? {
                return Ok(false);
            }
        }
        Ok(true)
    }
}
