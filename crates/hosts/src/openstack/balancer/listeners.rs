//! Gives the balancer a listener for each port of the ingress, each with a pool, a monitor and the hosts.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::Targets;
use super::plan_builder::{
    BalancerPlanBuilder, LISTENER, MEMBER, MONITOR, OVN, ObservedBalancer, POOL, Wanted, has_failed, text,
};
use crate::openstack::difference::UNUSED;
use crate::openstack::mark;
use crate::openstack::observed::Server;
use hoist_compose::model::{Cidr, PoolAddress};

/// That of the ingress's listeners, in milliseconds. The default of 50 s would cut idle WebSockets.
const IDLE_LIMIT: u32 = 2 * 3600 * 1000;

impl BalancerPlanBuilder<'_> {
    /// With `foresees`, the balancer and the servers may be yet to come.
    pub(super) fn listeners(&mut self, observed: &ObservedBalancer, targets: &Targets, foresees: bool) {
        self.balancer = observed.balancer.clone().unwrap_or_default();
        if self.balancer.is_null() && !foresees {
            return;
        }
        let (id, mark) = (self.balancer["id"].clone(), mark::of_balancer(&self.cloud_spec.pool));
        let listeners = self.prune(LISTENER, LISTENER.many, &observed.listeners, |own| {
            let is_unused = targets.ports.iter().all(|port| own["protocol_port"] != *port);
            let never_worked = has_failed(own) && own["default_pool_id"].is_null();
            is_unused.then_some(UNUSED).or(never_worked.then_some("in state ERROR"))
        });
        let is_unused = |own: &Value| listeners.iter().all(|one| one["default_pool_id"] != own["id"]);
        let pools = self.prune(POOL, POOL.many, &observed.pools, |own| is_unused(own).then_some(UNUSED));
        for port in &targets.ports {
            let name = &format!("{}:{port}", mark::shared_resource(&self.cloud_spec.pool, None));
            let wanted = |kind, fixed, settings| Wanted {
                kind,
                path: kind.many,
                name,
                fixed,
                settings,
            };

            let found = listeners.iter().copied().find(|own| own["protocol_port"] == *port);
            let fixed = json!({"description": mark, "loadbalancer_id": id, "protocol": "TCP", "protocol_port": port});
            let settings = self.settings_of_listener(found, targets);
            let listener = self.ensure(found, wanted(LISTENER, fixed, settings));

            let (protocol, algorithm) = match text(&self.balancer, "provider") {
                OVN => ("TCP", "SOURCE_IP_PORT"),
                _ => ("PROXY", "ROUND_ROBIN"),
            };
            let found = pools
                .iter()
                .copied()
                .find(|own| own["id"] == listener["default_pool_id"]);
            let fixed = json!({"description": mark, "listener_id": listener["id"], "protocol": protocol, "lb_algorithm": algorithm});
            let pool = self.ensure(found, wanted(POOL, fixed, json!({})));

            self.members(observed, text(&pool, "id"), *port, targets, foresees);

            let found = observed
                .monitors
                .iter()
                .find(|own| own["id"] == pool["healthmonitor_id"]);
            // OVN has no monitor for HTTP.
            let fixed = json!({"pool_id": pool["id"], "type": "TCP"});
            let settings = json!({"delay": 3, "timeout": 2, "max_retries": 1, "max_retries_down": 2});
            self.ensure(found, wanted(MONITOR, fixed, settings));
        }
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

    fn members(&mut self, observed: &ObservedBalancer, pool: &str, port: u16, targets: &Targets, foresees: bool) {
        let (path, is_ovn) = (&format!("pools/{pool}/members"), self.balancer["provider"] == OVN);
        let mut hosts = Vec::from_iter(targets.hosts.iter().map(|(host, serves)| {
            let address = Server::of_host(&observed.servers, host).and_then(|server| server.fixed_address(4));
            (format!("{host}:{port}"), address, *serves)
        }));
        // A host comes back before the next one is taken out.
        hosts.sort_by_key(|(_, _, serves)| !serves);
        let all = observed.members.get(pool).map_or(&[][..], Vec::as_slice);
        let all = self.prune(MEMBER, path, all, |own| {
            let host = hosts.iter().find(|(name, address, _)| {
                own["name"] == *name && address.is_none_or(|address| own["address"] == address)
            });
            match host {
                None => Some(UNUSED),
                // Before October 2025, the provider did not use such a member again.
                Some((_, _, true)) if is_ovn && own["admin_state_up"] == false => Some("admin_state_up: false → true"),
                Some(_) => None,
            }
        });
        for (name, address, serves) in hosts.iter().filter(|(_, address, _)| foresees || address.is_some()) {
            let found = all.iter().copied().find(|own| own["name"] == *name);
            // OVN would cut the connections of a member that it still uses. It ignores a weight of 0.
            let is_in_use = |own: &Value| own["admin_state_up"] == true && own["operating_status"] != "ERROR";
            let wanted = Wanted {
                kind: MEMBER,
                path,
                name,
                // Without `subnet_id`, an amphora connects from its own subnet, through the router.
                fixed: json!({"address": address, "protocol_port": port}),
                settings: json!({"admin_state_up": *serves || is_ovn && found.is_some_and(is_in_use)}),
            };
            self.ensure(found, wanted);
        }
    }
}
