//! Creates, joins and leaves the cluster, and removes nodes (moby: `daemon/cluster/swarm.go`;
//! SwarmKit: `manager/controlapi/node.go`).

use serde_json::json;

use super::nodes::{NodeStatus, Session, SimulatedNode};
use super::{SimulatedCluster, SimulatedHost};
use crate::call::{ApiCall, ApiResult, Refusal, SimulatedResponse};
use crate::fields::Fields;
use crate::state::State;
use crate::state::reported::Reported;

const MEMBER: &str =
    "This node is already part of a swarm. Use \"docker swarm leave\" to leave this swarm and join another one.";

impl SimulatedCluster {
    /// Returns the token with which engines join in a role.
    pub(super) fn token(&self, role: &str) -> String {
        let rotations = self.token_rotations[usize::from(role == "manager")];
        format!("SWMTKN-1-{}-{role}{rotations}", self.id)
    }

    /// Returns its id if the engine of this host is a member.
    pub(in crate::state) fn id_on(&self, host: usize) -> Option<&str> {
        self.nodes.values().any(|node| node.is_of(host)).then_some(&self.id)
    }

    pub(in crate::state) fn managing_hosts(&self) -> impl Iterator<Item = usize> {
        self.managers().map(|node| node.host)
    }

    fn managers(&self) -> impl Iterator<Item = &Reported<SimulatedNode>> {
        self.nodes.values().filter(|node| node.is_manager())
    }
}

impl State {
    fn node_of(&self, host: usize) -> Option<(&String, &Reported<SimulatedNode>)> {
        self.cluster.as_ref()?.nodes.iter().find(|(_, node)| node.is_of(host))
    }

    pub(super) fn init_cluster(&mut self, host: usize, call: &ApiCall) -> ApiResult {
        let is_forced = call.json()?.flag("ForceNewCluster");
        match self.node_of(host) {
            Some((_, node)) if is_forced && node.is_manager() => {
                let others = self.formed_mut().nodes.values_mut();
                for other in others.filter(|node| !node.is_of(host)) {
                    other.spec["Role"] = json!("worker");
                }
                self.check_connections();
            }
            Some(_) => return Err(Refusal::unavailable(MEMBER)),
            None if self.cluster.is_some() => return Err(Refusal::not_simulated("a second cluster")),
            None => self.form_cluster_of(host..host + 1),
        }
        SimulatedResponse::ok(json!(self.node_of(host).map(|(id, _)| id)))
    }

    pub(super) fn join_cluster(&mut self, host: usize, call: &ApiCall) -> ApiResult {
        if self.node_of(host).is_some() {
            return Err(Refusal::unavailable(MEMBER));
        }
        let request = call.json()?;
        // The engine tries only the first address (moby: `daemon/cluster/swarm.go`, `Join`).
        let first = request.texts("RemoteAddrs").next().unwrap_or_default();
        let is_named = |other: &usize| first.split(':').next() == Some(&SimulatedHost::address(*other));
        let mut named = (0..self.hosts.len()).filter(is_named);
        if !named.any(|other| self.reaches(host, other) && self.managed(other).is_ok()) {
            return Err(Refusal::unavailable(
                "Timeout was reached before node joined. The attempt to join the swarm will continue in the \
                 background. Use the \"docker info\" command to see the current swarm status of your node.",
            ));
        }
        let mut roles = ["worker", "manager"].into_iter();
        let Some(role) = roles.find(|role| self.formed().token(role) == request.text("JoinToken")) else {
            let message = "A valid join token is necessary to join this cluster";
            return Err(Refusal::of_manager("InvalidArgument", message));
        };
        let (id, mut node) = (self.ids.of_cluster(), SimulatedNode::new(host, self.new_meta()));
        node.spec["Role"] = json!(role);
        (node.status, node.session) = (NodeStatus::Unknown, Session::None);
        self.formed_mut().nodes.insert(id, node.into());
        self.check_connections();
        Ok(SimulatedResponse::Empty(200))
    }

    pub(super) fn leave_cluster(&mut self, host: usize, call: &ApiCall) -> ApiResult {
        let Some((id, node)) = self.node_of(host) else {
            return Err(Refusal::unavailable("This node is not part of a swarm"));
        };
        if node.is_manager() && !call.flag("force") {
            let consequence = match self.formed().managers().count() {
                1 => {
                    "Removing the last manager erases all current state of the swarm. Use `--force` to ignore this message. "
                }
                _ => {
                    "The only way to restore a swarm that has lost consensus is to reinitialize it with \
                     `--force-new-cluster`. Use `--force` to suppress this message."
                }
            };
            return Err(Refusal::unavailable(format!(
                "You are attempting to leave the swarm on a node that is participating as a manager. {consequence}"
            )));
        }
        let id = id.clone();
        self.formed_mut().nodes[&id].has_left = true;
        self.delete_task_containers(host);
        match self.formed().nodes.values().all(|node| node.has_left) {
            true => self.cluster = None,
            false => self.check_connections(),
        }
        Ok(SimulatedResponse::Empty(200))
    }

    fn delete_task_containers(&mut self, host: usize) {
        let own = self.hosts[host].containers.values().filter(|found| found.is_task());
        for id in own.map(|container| container.id.clone()).collect::<Vec<_>>() {
            self.delete(host, &id, true);
        }
    }

    /// Checks that the managers keep a majority if this one becomes a worker.
    pub(super) fn check_demotion(&self, node: &SimulatedNode) -> Result<(), Refusal> {
        let others = || self.formed().managers().filter(|other| !std::ptr::eq(&***other, node));
        let reachable = others().filter(|other| !other.has_left && self.reaches_leader(other.host));
        let problem = match others().count() {
            0 => "attempting to demote the last manager of the swarm",
            all if 2 * reachable.count() <= all => {
                "can't remove member from the raft: this would result in a loss of quorum"
            }
            _ => return Ok(()),
        };
        Err(Refusal::of_manager("FailedPrecondition", problem))
    }

    /// Removes a node. Its engine is outside the cluster from then on.
    pub(super) fn remove_node(&mut self, host: usize, wanted: &str, call: &ApiCall) -> ApiResult {
        let id = self.node_id(host, wanted)?;
        let node = &self.formed().nodes[&id];
        let refused = |problem: &str| {
            Err(Refusal::of_manager(
                "FailedPrecondition",
                format!("node {id} {problem}"),
            ))
        };
        if node.is_manager() {
            return refused(
                "is a cluster manager and is a member of the raft cluster. It must be demoted to worker before removal",
            );
        }
        if node.status == NodeStatus::Ready && !call.flag("force") {
            return refused("is not down and can't be removed");
        }
        if !node.has_left {
            self.delete_task_containers(node.host);
        }
        self.formed_mut().nodes.shift_remove(&id);
        self.nodes_changed();
        Ok(SimulatedResponse::Empty(200))
    }
}
