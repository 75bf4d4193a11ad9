//! The cluster of the engines (Swarm).
//!
//! After each change, [`State::reconcile`] replaces and starts tasks until every service matches
//! its specification, as far as the nodes allow. Without a timeline, `replicas` and `updates` do so
//! at once. With one, `orchestrator`, `restarts` and `rollout` take the steps of a real leader.

mod addresses;
mod constraints;
mod membership;
mod networks;
mod nodes;
mod objects;
mod orchestrator;
mod quorum;
mod replicas;
mod restarts;
mod rollout;
mod scheduling;
mod services;
mod specification;
mod tasks;
mod updates;

use std::ops::Range;

use indexmap::IndexMap;
use jiff::Timestamp;
use serde_json::{Value, json};

use super::networks::SimulatedNetwork;
use super::reported::Reported;
use super::routes::unknown;
use super::{SimulatedHost, State};
use crate::call::{ApiCall, ApiResult, Refusal, SimulatedResponse};
use nodes::SimulatedNode;
use objects::ConfigOrSecret;
use quorum::{Leadership, NO_LEADER};
use services::SimulatedService;
use tasks::SimulatedTask;

#[derive(Debug, Clone)]
pub(super) struct SimulatedCluster {
    id: String,
    meta: Meta,
    spec: Value,
    leadership: Leadership,
    /// How often the join tokens of workers and of managers were replaced.
    token_rotations: [u64; 2],
    nodes: IndexMap<String, Reported<SimulatedNode>>,
    services: IndexMap<String, Reported<SimulatedService>>,
    /// In the order of their creation.
    tasks: IndexMap<String, Reported<SimulatedTask>>,
    pub networks: IndexMap<String, SimulatedNetwork>,
    configs: IndexMap<String, Reported<ConfigOrSecret>>,
    secrets: IndexMap<String, Reported<ConfigOrSecret>>,
    /// The version of the newest change.
    version: u64,
}

/// Version and times of an object.
#[derive(Debug, Clone, Copy)]
struct Meta {
    version: u64,
    created: Timestamp,
    updated: Timestamp,
}

impl Meta {
    /// Adds the fields to a report.
    fn report(&self, mut report: Value) -> Value {
        report["Version"] = json!({ "Index": self.version });
        report["CreatedAt"] = json!(self.created.to_string());
        report["UpdatedAt"] = json!(self.updated.to_string());
        report
    }

    /// Checks the version that an update names.
    fn check(&self, call: &ApiCall) -> Result<(), Refusal> {
        let text = call.parameter("version");
        let version: u64 = text.parse().map_err(|_| {
            let reason = format!("strconv.ParseUint: parsing \"{text}\": invalid syntax");
            Refusal::invalid(format!("invalid version '{text}': {reason}"))
        })?;
        match version == self.version {
            true => Ok(()),
            false => Err(Refusal::of_manager("Unknown", "update out of sequence")),
        }
    }
}

const NO_CLUSTER: &str = "This node is not a swarm manager. Use \"docker swarm init\" or \"docker swarm join\" to connect this \
                          node to swarm and try again.";
const WORKER: &str = "This node is not a swarm manager. Worker nodes can't be used to view or modify cluster state. Please \
                      run this command on a manager node or promote the current node to a manager.";

impl State {
    /// Makes all hosts managers of a new cluster. The first one leads it.
    pub(crate) fn form_cluster(&mut self) {
        self.form_cluster_of(0..self.hosts.len());
    }

    fn form_cluster_of(&mut self, hosts: Range<usize>) {
        let now = self.tick();
        let meta = Meta {
            version: 10,
            created: now,
            updated: now,
        };
        let ingress = self.ingress_network();
        let mut cluster = SimulatedCluster {
            id: self.ids.of_cluster(),
            meta,
            spec: json!({
                "Name": "default", "Labels": {}, "Orchestration": {"TaskHistoryRetentionLimit": 5},
                "Raft": {"SnapshotInterval": 10000, "KeepOldSnapshots": 0, "LogEntriesForSlowFollowers": 500,
                         "ElectionTick": 10, "HeartbeatTick": 1},
                "Dispatcher": {"HeartbeatPeriod": 5_000_000_000_u64},
                "CAConfig": {"NodeCertExpiry": 7_776_000_000_000_000_u64}, "TaskDefaults": {},
                "EncryptionConfig": {"AutoLockManagers": false},
            }),
            leadership: Leadership::of(hosts.start),
            token_rotations: [0, 0],
            nodes: IndexMap::new(),
            services: IndexMap::new(),
            tasks: IndexMap::new(),
            networks: [(ingress.id.clone(), ingress)].into(),
            configs: IndexMap::new(),
            secrets: IndexMap::new(),
            version: 10,
        };
        for host in hosts {
            let id = self.ids.of_cluster();
            cluster.nodes.insert(id, SimulatedNode::new(host, meta).into());
        }
        self.cluster = Some(cluster);
    }

    /// Returns the version and times of a new object.
    fn new_meta(&mut self) -> Meta {
        let now = self.tick_on_leader();
        Meta {
            version: self.next_version(),
            created: now,
            updated: now,
        }
    }

    /// Returns the version and times of an object that changes now.
    fn changed(&mut self, meta: Meta) -> Meta {
        let updated = self.tick_on_leader();
        let version = self.next_version();
        Meta {
            version,
            updated,
            ..meta
        }
    }

    fn tick_on_leader(&mut self) -> Timestamp {
        match self.leading_host() {
            Some(leader) => self.tick_on(leader),
            None => self.tick(),
        }
    }

    /// Returns the cluster in code that only runs for one of its objects.
    fn formed(&self) -> &SimulatedCluster {
        self.cluster.as_ref().expect("tasks and nodes belong to a cluster")
    }

    fn formed_mut(&mut self) -> &mut SimulatedCluster {
        self.cluster.as_mut().expect("tasks and nodes belong to a cluster")
    }

    fn next_version(&mut self) -> u64 {
        self.cluster.as_mut().map_or(0, |cluster| {
            cluster.version += 1;
            cluster.version
        })
    }

    /// Returns the cluster if the host is one of its managers and reaches the leader.
    fn managed(&self, host: usize) -> Result<&SimulatedCluster, Refusal> {
        let Some(cluster) = &self.cluster else {
            return Err(Refusal::unavailable(NO_CLUSTER));
        };
        match cluster.nodes.values().find(|node| node.is_of(host)) {
            Some(node) if node.is_manager() && self.reaches_leader(host) => Ok(cluster),
            Some(node) if node.is_manager() => Err(Refusal::of_manager("Unknown", NO_LEADER)),
            Some(_) => Err(Refusal::unavailable(WORKER)),
            None => Err(Refusal::unavailable(NO_CLUSTER)),
        }
    }

    fn cluster_mut(&mut self) -> Result<&mut SimulatedCluster, Refusal> {
        let cluster = self.cluster.as_mut();
        cluster.ok_or_else(|| Refusal::unavailable(NO_CLUSTER))
    }

    /// Returns a host's own view of its membership (Engine API: *SwarmInfo*).
    pub(super) fn membership(&self, host: usize) -> Value {
        let outside = json!({
            "NodeID": "", "NodeAddr": "", "LocalNodeState": "inactive", "ControlAvailable": false, "Error": "",
            "RemoteManagers": null,
        });
        let Some(cluster) = &self.cluster else {
            return outside;
        };
        let Some((id, node)) = cluster.nodes.iter().find(|(_, node)| node.is_of(host)) else {
            return outside;
        };
        let managers = cluster.nodes.iter().filter(|(_, node)| node.is_manager());
        let managers = managers.map(|(id, node)| json!({"NodeID": id, "Addr": format!("{}:2377", node.address())}));
        let mut report = json!({
            "NodeID": id, "NodeAddr": node.address(), "LocalNodeState": "active", "Error": "",
            "ControlAvailable": node.is_manager(), "RemoteManagers": managers.collect::<Value>(),
        });
        if node.is_manager() && !self.reaches_leader(host) {
            report["Error"] = json!(Refusal::of_manager("Unknown", NO_LEADER).message);
        } else if node.is_manager() {
            report["Nodes"] = json!(cluster.nodes.len());
            report["Managers"] = json!(cluster.nodes.values().filter(|node| node.is_manager()).count());
            report["Cluster"] = cluster.report();
        }
        report
    }

    pub(super) fn cluster_route(&mut self, host: usize, call: &ApiCall, path: &[&str]) -> ApiResult {
        match (call.method.as_str(), path) {
            ("POST", ["swarm", "init"]) => return self.init_cluster(host, call),
            ("POST", ["swarm", "join"]) => return self.join_cluster(host, call),
            ("POST", ["swarm", "leave"]) => return self.leave_cluster(host, call),
            _ => {}
        }
        self.managed(host)?;
        match (call.method.as_str(), path) {
            ("GET", ["swarm"]) => self.inspect_cluster(host),
            ("POST", ["swarm", "update"]) => self.update_cluster(call),
            ("GET", ["nodes"]) => self.list_nodes(host, call),
            ("GET", ["nodes", name]) => self.inspect_node(host, name),
            ("POST", ["nodes", name, "update"]) => self.update_node(host, name, call),
            ("DELETE", ["nodes", name]) => self.remove_node(host, name, call),
            ("GET", ["services"]) => self.list_services(host, call),
            ("POST", ["services", "create"]) => self.create_service(host, call),
            ("GET", ["services", name]) => self.inspect_service(host, name),
            ("POST", ["services", name, "update"]) => self.update_service(host, name, call),
            ("DELETE", ["services", name]) => self.remove_service(host, name),
            ("GET", ["tasks"]) => self.list_tasks(host, call),
            ("GET", ["tasks", name]) => self.inspect_task(host, name),
            (_, ["configs" | "secrets", ..]) => self.object_route(host, call, path),
            _ => Err(unknown(call)),
        }
    }

    fn inspect_cluster(&self, host: usize) -> ApiResult {
        let cluster = self.managed(host)?;
        let mut report = cluster.report();
        report["JoinTokens"] = json!({"Worker": cluster.token("worker"), "Manager": cluster.token("manager")});
        SimulatedResponse::ok(report)
    }

    fn update_cluster(&mut self, call: &ApiCall) -> ApiResult {
        let spec = call.json()?;
        let meta = self.cluster_mut()?.meta;
        meta.check(call)?;
        let meta = self.changed(meta);
        let cluster = self.cluster_mut()?;
        cluster.meta = meta;
        cluster.spec = spec;
        cluster.token_rotations[0] += u64::from(call.flag("rotateWorkerToken"));
        cluster.token_rotations[1] += u64::from(call.flag("rotateManagerToken"));
        Ok(SimulatedResponse::Empty(200))
    }
}

impl SimulatedCluster {
    fn report(&self) -> Value {
        self.meta.report(json!({
            "ID": self.id, "Spec": self.spec, "TLSInfo": {}, "RootRotationInProgress": false,
            "DefaultAddrPool": ["10.0.0.0/8"], "SubnetSize": 24, "DataPathPort": 4789,
        }))
    }

    /// Returns how many ended tasks of each replica the cluster keeps.
    fn history_limit(&self) -> usize {
        let limit = self.spec["Orchestration"]["TaskHistoryRetentionLimit"].as_u64();
        limit.and_then(|limit| usize::try_from(limit).ok()).unwrap_or(5)
    }
}

impl SimulatedHost {
    /// Returns the address at which the other nodes reach a host.
    fn address(index: usize) -> String {
        format!("192.0.2.{}", index + 1)
    }
}

impl State {
    /// Returns the names of the services with ingress routes, each with its label.
    pub(super) fn routed_services(&self) -> Vec<(&str, &str)> {
        let all = self.cluster.iter().flat_map(|cluster| cluster.services.values());
        all.filter_map(|own| {
            own.spec["Name"]
                .as_str()
                .zip(own.spec["Labels"]["dev.hoist.ingress"].as_str())
        })
        .collect()
    }
}
