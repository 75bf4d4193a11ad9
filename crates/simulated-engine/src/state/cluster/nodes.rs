//! Nodes of the cluster.

use serde_json::{Value, json};

use super::Meta;
use crate::call::{ApiCall, ApiResult, Refusal, SimulatedResponse};
use crate::fields::{Fields, has_labels};
use crate::schema::form;
use crate::state::containers::PROCESSORS;
use crate::state::identity::find;
use crate::state::system::MEMORY;
use crate::state::{SimulatedHost, State};
use hoist_engine::labels;

#[derive(Debug, Clone)]
pub(super) struct SimulatedNode {
    pub host: usize,
    /// *NodeSpec*
    pub spec: Value,
    pub status: NodeStatus,
    pub session: Session,
    /// Whether it waits for the answer of a manager that has stopped.
    pub is_stalled: bool,
    /// Whether its engine has left the cluster. The node stays until a manager removes it.
    pub has_left: bool,
    meta: Meta,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum NodeStatus {
    /// It has not registered with the new leader yet.
    Unknown,
    Ready,
    Down,
}

/// The connection of a node to the leader. The numbers identify timers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Session {
    None,
    Opening(u64),
    Open,
    /// Its heartbeats do not arrive.
    Expiring(u64),
}

impl SimulatedNode {
    pub(super) fn new(host: usize, meta: Meta) -> SimulatedNode {
        SimulatedNode {
            host,
            spec: json!({"Labels": {}, "Role": "manager", "Availability": "active"}),
            status: NodeStatus::Ready,
            session: Session::Open,
            is_stalled: false,
            has_left: false,
            meta,
        }
    }

    pub(super) fn is_of(&self, host: usize) -> bool {
        self.host == host && !self.has_left
    }

    pub(super) fn is_manager(&self) -> bool {
        self.spec.text("Role") == "manager"
    }

    /// Returns whether it gets new tasks.
    pub(super) fn is_available(&self) -> bool {
        self.spec.text("Availability") == "active" && self.status == NodeStatus::Ready
    }

    pub(super) fn is_down(&self) -> bool {
        self.status == NodeStatus::Down
    }

    /// Returns whether its tasks must move away.
    pub(super) fn must_be_left(&self) -> bool {
        self.is_drained() || self.is_down()
    }

    pub(super) fn is_drained(&self) -> bool {
        self.spec.text("Availability") == "drain"
    }

    pub(super) fn address(&self) -> String {
        SimulatedHost::address(self.host)
    }
}

impl State {
    /// Sets labels of a host's node, as Hoist does when it prepares the host.
    ///
    /// # Errors
    ///
    /// The host is not in the cluster.
    pub fn label_node(&mut self, host: &str, new: &[(&str, &str)]) -> Result<(), Refusal> {
        let index = self.hosts.get_index_of(host);
        let mut nodes = self.cluster_mut()?.nodes.values_mut();
        let node = nodes.find(|node| index.is_some_and(|host| node.is_of(host)));
        let node = node.ok_or_else(|| Refusal::not_found(format!("node {host} not found")))?;
        for (key, value) in new {
            node.spec["Labels"][*key] = json!(value);
        }
        self.nodes_changed();
        Ok(())
    }

    /// Gives all nodes the labels that Hoist gives to the hosts of a pool.
    pub(crate) fn label_pool(&mut self, pool: &str) -> Result<(), Refusal> {
        let hosts: Vec<String> = self.hosts.keys().cloned().collect();
        for host in hosts {
            let own = [
                (labels::POOL, pool),
                (labels::GROUP, pool),
                (labels::HOST, host.as_str()),
                (labels::IPVS, "true"),
                (labels::ESP, "true"),
            ];
            self.label_node(&host, &own)?;
        }
        Ok(())
    }

    pub(super) fn set_node_status(&mut self, id: &str, status: NodeStatus) {
        if self.formed().nodes[id].status != status {
            let meta = self.changed(self.formed().nodes[id].meta);
            let node = &mut self.formed_mut().nodes[id];
            (node.status, node.meta) = (status, meta);
        }
    }

    pub(super) fn hostname(&self, node: &SimulatedNode) -> &str {
        self.hosts.get_index(node.host).map_or("", |(name, _)| name)
    }

    fn node_report(&self, host: usize, id: &str, node: &SimulatedNode) -> Result<Value, Refusal> {
        let api = self.hosts[node.host].api;
        let offered = self.hosts[node.host].resources.iter();
        let offered = offered.map(|(kind, value)| json!({"DiscreteResourceSpec": {"Kind": kind, "Value": value}}));
        let offered: Vec<Value> = offered.collect();
        let (state, message) = match node.status {
            NodeStatus::Ready => ("ready", ""),
            NodeStatus::Down => ("down", "heartbeat failure"),
            NodeStatus::Unknown => (
                "unknown",
                "Node moved to \"unknown\" state due to leadership change in cluster",
            ),
        };
        let mut report = node.meta.report(json!({
            "ID": id, "Spec": node.spec,
            "Description": {
                "Hostname": self.hostname(node),
                "Platform": {"Architecture": self.hosts[node.host].architecture, "OS": "linux"},
                "Resources": {"NanoCPUs": PROCESSORS * 1_000_000_000, "MemoryBytes": MEMORY, "GenericResources": offered},
                "Engine": {"EngineVersion": api.engine(), "Plugins": [
                    {"Type": "Network", "Name": "bridge"}, {"Type": "Network", "Name": "overlay"},
                    {"Type": "Volume", "Name": "local"},
                ]},
            },
            "Status": {"State": state, "Message": message, "Addr": node.address()},
        }));
        if node.is_manager() {
            let is_reachable = !node.has_left && self.reaches_leader(node.host);
            report["ManagerStatus"] = json!({
                "Leader": is_reachable && self.leading_host() == Some(node.host),
                "Addr": format!("{}:2377", node.address()),
                "Reachability": if is_reachable { "reachable" } else { "unreachable" },
            });
        }
        form("Node", report, self.hosts[host].api)
    }

    pub(super) fn list_nodes(&self, host: usize, call: &ApiCall) -> ApiResult {
        let filters = call.filters()?;
        if let Some(other) = filters.keys().find(|name| *name != "node.label") {
            return Err(Refusal::not_simulated(format!("the filter `{other}` for nodes")));
        }
        let nodes = self.managed(host)?.nodes.iter();
        let wanted = nodes.filter(|(_, node)| has_labels(node.spec.get("Labels"), filters.get("node.label")));
        let reports = wanted.map(|(id, node)| {
            let own = &self.hosts[node.host];
            let of_host = (own.api, &own.architecture, &own.resources);
            let of_cluster = (self.reaches_leader(node.host), self.leading_host());
            node.report((self.hosts[host].api, of_host, of_cluster), || {
                self.node_report(host, id, node)
            })
        });
        SimulatedResponse::list(reports)
    }

    pub(super) fn node_id(&self, host: usize, wanted: &str) -> Result<String, Refusal> {
        let nodes = self.managed(host)?.nodes.iter();
        let found = find(wanted, nodes.map(|(id, node)| (id.as_str(), self.hostname(node))));
        found
            .map(str::to_owned)
            .map_err(|_| Refusal::not_found(format!("node {wanted} not found")))
    }

    pub(super) fn inspect_node(&self, host: usize, wanted: &str) -> ApiResult {
        let id = self.node_id(host, wanted)?;
        SimulatedResponse::ok(self.node_report(host, &id, &self.managed(host)?.nodes[&id])?)
    }

    pub(super) fn update_node(&mut self, host: usize, wanted: &str, call: &ApiCall) -> ApiResult {
        let id = self.node_id(host, wanted)?;
        let spec = form("NodeSpec", call.json()?, self.hosts[host].api)?;
        let node = &self.managed(host)?.nodes[&id];
        let is_demoted = node.is_manager() && spec.text("Role") == "worker";
        if is_demoted {
            self.check_demotion(node)?;
        }
        let meta = node.meta;
        meta.check(call)?;
        let meta = self.changed(meta);
        let node = &mut self.cluster_mut()?.nodes[&id];
        (node.spec, node.meta) = (spec, meta);
        if is_demoted && self.is_timed() {
            self.stall(&id, true);
        }
        self.check_connections();
        self.nodes_changed();
        Ok(SimulatedResponse::Empty(200))
    }
}
