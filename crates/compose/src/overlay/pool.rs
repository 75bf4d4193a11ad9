//! Decides whether an environment has a pool of its own, and what that inherits.

use std::collections::BTreeMap;

use super::{Derivation, at, remove};
use crate::tree::{Node, Put, Value};
use crate::typed::read::entries;

const NAME: &[&str] = &["x-pool", "name"];
const PROVIDERS: [&str; 3] = ["local", "ssh", "openstack"];
pub(super) const ALERTS: [&str; 3] = ["notify", "heartbeat", "metrics"];

impl Derivation<'_> {
    pub(super) fn of_base(&self, path: &[&str]) -> Option<&Node> {
        at(self.base.as_ref()?, path)
    }

    fn is_pool_of_base(&self, name: &Node) -> bool {
        name.as_text() == Some(self.of_base(NAME).and_then(Node::as_text).unwrap_or(&self.base_name))
    }

    /// Returns whether a setting is there only because the other files have it.
    fn is_inherited(&self, tree: &Node, path: &[&str]) -> bool {
        self.stated(path).is_none() && at(tree, path).map(Node::to_json) == self.of_base(path).map(Node::to_json)
    }

    /// A merge would add the environment's hosts, receivers and zones to those of production.
    pub(super) fn drop_replaced_settings(&self, document: &mut Node) {
        if let Some(pool) = document.get_mut("x-pool")
            && ALERTS.iter().any(|key| self.stated(&["x-pool", key]).is_some())
        {
            remove(pool, &ALERTS);
        }
        if let Some(pool) = document
            .get_mut("x-pool")
            .filter(|_| self.stated(&["x-pool", "dns"]).is_some())
        {
            remove(pool, &["dns"]);
        }
        if self.stated(&["x-hosts"]).is_none() || self.stated(NAME).is_some_and(|name| self.is_pool_of_base(name)) {
            return;
        }
        let Some(groups) = document.get_mut("x-hosts").and_then(Node::as_map_mut) else {
            return;
        };
        groups.retain(|group, _| self.stated(&["x-hosts", group]).is_some());
        for (group, entry) in groups {
            let is_new = |key: &&str| self.stated(&["x-hosts", group, key]).is_some() && entry.value.get(key).is_none();
            if PROVIDERS.iter().any(is_new) {
                remove(&mut entry.value, &PROVIDERS);
                remove(&mut entry.value, &["count"]);
            }
        }
    }

    /// A number or a flavor from a variable does not count: a change of production's would move the environment.
    pub(super) fn shares_pool(&self, tree: &Node, variables: &BTreeMap<String, String>) -> bool {
        if entries(tree, "x-hosts").next().is_none() {
            return false;
        }
        if let Some(name) = at(tree, NAME).filter(|_| !self.is_inherited(tree, NAME)) {
            return self.is_pool_of_base(name);
        }
        let machines = |tree: &Node| {
            let groups =
                entries(tree, "x-hosts").map(|(name, own)| (name.clone(), own.value.get("ssh").map(Node::to_json)));
            let cloud = ["cloud", "region"].map(|key| at(tree, &["x-openstack", key]).map(Node::to_json));
            (BTreeMap::from_iter(groups), cloud)
        };
        let creates_hosts = entries(tree, "x-hosts").any(|(_, own)| own.value.get("ssh").is_none());
        // A name such as `shop-${STAGE}` is that of no project without the environment.
        let has_base = !self.base_name.is_empty() && !self.base_name.ends_with('-') || self.of_base(NAME).is_some();
        has_base
            && self.base.as_ref().map(machines) == Some(machines(tree))
            && variables.get("OS_CLOUD") == self.overlay.base_variables.get("OS_CLOUD")
            && !(creates_hosts && self.stated(&["x-hosts"]).is_some())
    }

    /// Keeps a pool from taking the name and the address of another, and from sending its heartbeat.
    pub(super) fn separate_pool(&self, tree: &mut Node) {
        let network = at(tree, &["x-pool", "address", "load_balancer", "floating_ip"]).and_then(Node::as_text);
        let gets_new_address = network.is_some_and(|text| text.parse::<std::net::IpAddr>().is_err());
        let mut dropped = if gets_new_address {
            vec!["heartbeat"]
        } else {
            vec!["heartbeat", "address"]
        };
        dropped.retain(|key| self.is_inherited(tree, &["x-pool", key]));
        let inherits_name = self.is_inherited(tree, NAME);
        // All previews are on one pool, which cannot have the name of one of them.
        if self.is_preview() && at(tree, NAME).is_none() {
            let (place, name) = (tree.place.clone(), &self.base_name);
            tree.set_default("x-pool", Value::map(Default::default()));
            if let Some(pool) = tree.get_mut("x-pool").and_then(Node::as_map_mut) {
                pool.put("name", Node::text(name, &place));
            }
        }
        let Some(pool) = tree.get_mut("x-pool") else { return };
        remove(pool, &dropped);
        if let Some(Value::Text(name)) = pool.get_mut("name").filter(|_| inherits_name).map(|own| &mut own.value) {
            *name = format!("{name}-{}", self.family());
        }
    }
}
