//! Gives the balancer a listener for each port of the ingress, each with a pool, a monitor and the hosts.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::Targets;
use super::frame::OVN;
use super::pass::{LISTENER, MEMBER, MONITOR, POOL, Pass, Wanted, text};
use crate::openstack::difference::UNUSED;
use crate::openstack::observed::Server;
use crate::openstack::{CloudError, mark, survey};
use hoist_compose::model::{Cidr, PoolAddress};

/// That of the ingress's listeners, in milliseconds. The default of 50 s would cut idle WebSockets.
const IDLE_LIMIT: u32 = 2 * 3600 * 1000;

impl Pass<'_> {
    pub(super) async fn listeners(&mut self, targets: &Targets) -> Result<(), CloudError> {
        self.balancer = self.balancers().await?.into_iter().next().unwrap_or_default();
        if self.balancer.is_null() && (self.is_real() || !targets.applies_file) {
            return Ok(());
        }
        if self.is_real() && self.balancer["provisioning_status"] != "ACTIVE" {
            self.settle().await?;
        }
        let (mut listeners, mut pools, monitors, servers) = tokio::try_join!(
            self.list(LISTENER, LISTENER.many),
            self.list(POOL, POOL.many),
            self.list(MONITOR, MONITOR.many),
            survey::servers(self.creator)
        )?;
        let (id, mark) = (self.balancer["id"].clone(), mark::of_balancer(&self.cloud_spec.pool));
        for all in [&mut listeners, &mut pools] {
            all.retain(|own| own["loadbalancers"][0]["id"] == id && own["description"] == mark);
        }
        let stem = mark::shared_resource(&self.cloud_spec.pool, None);
        let name_of = |port: &u16| format!("{stem}:{port}");
        let unused = |own: &Value| {
            targets
                .ports
                .iter()
                .all(|port| own["protocol_port"] != *port)
                .then_some(UNUSED)
        };
        let listeners = self.prune(LISTENER, LISTENER.many, listeners, unused).await?;
        let unused = |own: &Value| {
            listeners
                .iter()
                .all(|one| one["default_pool_id"] != own["id"])
                .then_some(UNUSED)
        };
        let pools = self.prune(POOL, POOL.many, pools, unused).await?;
        for port in &targets.ports {
            let name = &name_of(port);
            let wanted = |kind, fixed, settings| Wanted {
                kind,
                path: kind.many,
                name,
                fixed,
                settings,
            };

            let found = listeners.iter().find(|own| own["protocol_port"] == *port);
            let fixed = json!({"description": mark, "loadbalancer_id": id, "protocol": "TCP", "protocol_port": port});
            let settings = self.settings_of_listener(found, targets);
            let listener = self.ensure(found, wanted(LISTENER, fixed, settings)).await?;

            let (protocol, algorithm) = match text(&self.balancer, "provider") {
                OVN => ("TCP", "SOURCE_IP_PORT"),
                _ => ("PROXY", "ROUND_ROBIN"),
            };
            let found = pools.iter().find(|own| own["id"] == listener["default_pool_id"]);
            let fixed = json!({"description": mark, "listener_id": listener["id"], "protocol": protocol, "lb_algorithm": algorithm});
            let pool = self.ensure(found, wanted(POOL, fixed, json!({}))).await?;

            self.members(&pool, *port, targets, &servers).await?;

            let own = monitors
                .iter()
                .filter(|own| own["id"] == pool["healthmonitor_id"])
                .cloned()
                .collect();
            let own = self.prune(MONITOR, MONITOR.many, own, |_| None).await?;
            // OVN has no monitor for HTTP.
            let fixed = json!({"pool_id": pool["id"], "type": "TCP"});
            let settings = json!({"delay": 3, "timeout": 2, "max_retries": 1, "max_retries_down": 2});
            self.ensure(own.first(), wanted(MONITOR, fixed, settings)).await?;
        }
        Ok(())
    }

    fn settings_of_listener(&self, found: Option<&Value>, targets: &Targets) -> Value {
        // OVN keeps the addresses of clients, so the rules of the hosts apply. It refuses `allowed_cidrs`.
        if self.balancer["provider"] == OVN {
            return json!({});
        }
        let of_file = |networks: &[Cidr]| {
            let own = networks.iter().filter(|network| network.address.is_ipv4());
            json!(
                (!own.clone().any(|network| network.is_any()))
                    .then(|| BTreeSet::from_iter(own.map(ToString::to_string)))
            )
        };
        let clients = match (&self.cloud_spec.address, found) {
            (_, Some(found)) if !targets.applies_file => found["allowed_cidrs"].clone(),
            (PoolAddress::Balancer(own), _) => of_file(&own.clients),
            _ => of_file(&self.cloud_spec.first().publish_to),
        };
        json!({"timeout_client_data": IDLE_LIMIT, "timeout_member_data": IDLE_LIMIT, "allowed_cidrs": clients})
    }

    async fn members(
        &mut self,
        pool: &Value,
        port: u16,
        targets: &Targets,
        servers: &[Server],
    ) -> Result<(), CloudError> {
        let path = &format!("pools/{}/members", text(pool, "id"));
        let all = if pool.is_null() {
            Vec::new()
        } else {
            self.list(MEMBER, path).await?
        };
        let mut hosts = Vec::from_iter(targets.hosts.iter().map(|(host, serves)| {
            let address = Server::of_host(servers, host).and_then(|server| server.fixed_address(4));
            (format!("{host}:{port}"), address, *serves)
        }));
        // A host comes back before the next one is taken out.
        hosts.sort_by_key(|(_, _, serves)| !serves);
        let unused = |own: &Value| {
            let is_host = hosts.iter().any(|(name, address, _)| {
                own["name"] == *name && address.is_none_or(|address| own["address"] == address)
            });
            (!is_host).then_some(UNUSED)
        };
        let all = self.prune(MEMBER, path, all, unused).await?;
        for (name, address, serves) in &hosts {
            // In a plan, the server may be yet to come.
            if address.is_none() && (self.is_real() || !targets.applies_file) {
                continue;
            }
            // Without `subnet_id`, an amphora connects from its own subnet, through the router.
            let fixed = json!({"address": address, "protocol_port": port});
            // OVN ignores a weight of 0.
            let settings = json!({"admin_state_up": serves});
            let found = all.iter().find(|own| own["name"] == *name);
            self.ensure(
                found,
                Wanted {
                    kind: MEMBER,
                    path,
                    name,
                    fixed,
                    settings,
                },
            )
            .await?;
        }
        Ok(())
    }
}
