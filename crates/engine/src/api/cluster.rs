//! Queries an engine's cluster membership, and creates, joins, configures and leaves clusters.

use std::net::IpAddr;
use std::time::Duration;

use bollard::query_parameters::{LeaveSwarmOptions, UpdateSwarmOptions};

use crate::error::{EngineError, Logged};
use crate::models;
use crate::transport::connection::Engine;
use crate::transport::request::RequestTarget;
use crate::transport::retry::{CHANGED_MEANWHILE, retry};

/// Time limit for creating or joining a cluster. The engine itself stops waiting for a manager
/// after 20 s.
const JOIN_TIMEOUT: Duration = Duration::from_secs(60);

/// Prefix length of overlay networks in a cluster that reports none.
const DEFAULT_SUBNET_SIZE: u8 = 24;

/// An engine's membership in a cluster (Engine API: *SwarmInfo*).
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SwarmState {
    /// The engine is in no cluster.
    Inactive,
    /// The engine is a manager, with or without a leader.
    Manager {
        /// Empty while the cluster has no leader.
        cluster_id: String,
        /// The id of the engine's own node.
        node_id: String,
        /// The IP address at which the other nodes reach this one, without a port.
        node_address: String,
        /// Addresses of the cluster's managers (`address:port`), including this one.
        managers: Vec<String>,
    },
    /// The engine is a worker. It does not know the cluster's id.
    Worker {
        /// The id of the engine's own node.
        node_id: String,
        /// The IP address at which the other nodes reach this one, without a port.
        node_address: String,
        /// Addresses of the cluster's managers (`address:port`).
        managers: Vec<String>,
    },
    /// The engine is joining, disconnected or locked.
    Degraded {
        /// `LocalNodeState`: `pending`, `error` or `locked`.
        state: String,
        /// The engine's error message; may be empty.
        reason: String,
        /// Empty until the engine has a node id.
        node_id: String,
        /// Empty until the engine has an address in the cluster.
        node_address: String,
        /// The managers that it knows, as for a worker.
        managers: Vec<String>,
    },
}

impl SwarmState {
    /// Returns the IP address with which the engine has joined, if `current` is another one.
    pub fn former_address(&self, current: &str) -> Option<IpAddr> {
        let (SwarmState::Manager { node_address, .. }
        | SwarmState::Worker { node_address, .. }
        | SwarmState::Degraded { node_address, .. }) = self
        else {
            return None;
        };
        let current: IpAddr = current.parse().ok()?;
        node_address.parse().ok().filter(|former| *former != current)
    }

    /// Returns the id of the engine's node, if it has one.
    pub fn node_id(&self) -> Option<&str> {
        match self {
            SwarmState::Inactive => None,
            SwarmState::Manager { node_id, .. }
            | SwarmState::Worker { node_id, .. }
            | SwarmState::Degraded { node_id, .. } => Some(node_id).filter(|id| !id.is_empty()).map(String::as_str),
        }
    }

    /// Returns whether the engine's certificate for the cluster has expired. This happens if the
    /// engine was off for too long; the managers then refuse it.
    pub fn certificate_expired(&self) -> bool {
        // The message is "Swarm certificates have expired", or Go's "x509: certificate has
        // expired".
        matches!(self, SwarmState::Degraded { reason, .. } if reason.contains("expired"))
    }
}

/// The secret tokens that let an engine join the cluster.
#[derive(Clone, PartialEq, Eq)]
pub struct JoinTokens {
    /// With this token, an engine joins as a worker.
    pub worker: String,
    /// With this token, an engine joins as a manager.
    pub manager: String,
}

const DEFAULT_HEARTBEAT_NANOSECONDS: i64 = 5_000_000_000;

/// Settings of the cluster. `None` keeps the current value.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ClusterSettings {
    /// Interval at which nodes report to the managers. A node that misses several reports counts as
    /// down. An interval that is longer than the engine's default of 5 s stays, because an operator
    /// has chosen it for slow hosts, unless it is [`Self::TEMPORARY_HEARTBEAT`].
    pub heartbeat_period: Option<Duration>,
    /// Number of ended tasks that the cluster keeps for each slot.
    pub task_history_limit: Option<i64>,
    /// Settings of the managers' Raft log.
    pub log: Option<LogSettings>,
}

/// Settings of the managers' Raft log (Engine API: *SwarmSpec*, `Raft`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LogSettings {
    /// Number of log entries between two snapshots.
    pub snapshot_interval: u64,
    /// Number of log entries that remain after a snapshot, for managers that are slightly behind.
    pub kept_entries: u64,
}

impl LogSettings {
    /// The engine's defaults.
    pub const USUAL: LogSettings = LogSettings {
        snapshot_interval: 10_000,
        kept_entries: 500,
    };
    /// Takes a snapshot after every change, which keeps the log short.
    pub const SHORT: LogSettings = LogSettings {
        snapshot_interval: 1,
        kept_entries: 1,
    };
}

impl Engine {
    /// Returns the engine's membership in a cluster. Works on any engine, also without a leader.
    pub async fn swarm_state(&self) -> Result<SwarmState, EngineError> {
        Ok(swarm_state_of(self.info().await?.swarm.unwrap_or_default()))
    }

    /// Creates a cluster with this engine as its first manager, and returns the node id.
    ///
    /// - `advertise`: address at which the other engines reach this one
    /// - `listen`: such as `0.0.0.0:2377`
    /// - `networks`: address range of the overlay networks in CIDR notation, and the prefix length
    ///   of their subnets; `None` for the engine's default, `10.0.0.0/8` and 24
    pub async fn init_cluster(
        &self,
        advertise: &str,
        listen: &str,
        networks: Option<(&str, u8)>,
    ) -> Result<String, EngineError> {
        let request = models::SwarmInitRequest {
            listen_addr: Some(listen.to_owned()),
            advertise_addr: Some(advertise.to_owned()),
            default_addr_pool: networks.map(|(range, _)| vec![range.to_owned()]),
            subnet_size: networks.map(|(_, size)| size.into()),
            ..models::SwarmInitRequest::default()
        };
        self.init_swarm(request).await
    }

    /// Makes this engine the only manager of its cluster, with the state that it has stored. Its
    /// replicas restart. The engine must be a manager, or have a manager's state without knowing
    /// its cluster.
    pub async fn force_new_cluster(&self, advertise: &str, listen: &str) -> Result<(), EngineError> {
        let request = models::SwarmInitRequest {
            listen_addr: Some(listen.to_owned()),
            advertise_addr: Some(advertise.to_owned()),
            force_new_cluster: Some(true),
            ..models::SwarmInitRequest::default()
        };
        self.init_swarm(request).await.map(|_| ())
    }

    async fn init_swarm(&self, request: models::SwarmInitRequest) -> Result<String, EngineError> {
        self.with_timeout(JOIN_TIMEOUT)
            .docker
            .init_swarm(request)
            .await
            .map_err(self.failed("create a cluster"))
    }

    /// Joins the cluster of these managers (`address:port`). The token decides whether the engine
    /// becomes a manager or a worker.
    pub async fn join_cluster(
        &self,
        managers: &[String],
        token: &str,
        advertise: &str,
        listen: &str,
    ) -> Result<(), EngineError> {
        let request = models::SwarmJoinRequest {
            listen_addr: listen.to_owned(),
            advertise_addr: Some(advertise.to_owned()),
            remote_addrs: managers.to_vec(),
            join_token: token.to_owned(),
            ..models::SwarmJoinRequest::default()
        };
        self.with_timeout(JOIN_TIMEOUT)
            .docker
            .join_swarm(request)
            .await
            .map_err(self.failed("join the cluster"))
    }

    /// Leaves the cluster. With `force`, a manager leaves too, even if the cluster loses its
    /// majority.
    pub async fn leave_cluster(&self, force: bool) -> Result<(), EngineError> {
        self.docker
            .leave_swarm(Some(LeaveSwarmOptions { force }))
            .await
            .map_err(self.failed("leave the cluster"))
    }

    /// Returns the cluster's join tokens. The engine must be a manager.
    pub async fn join_tokens(&self) -> Result<JoinTokens, EngineError> {
        let tokens = self.inspect_cluster().await?.join_tokens.unwrap_or_default();
        Ok(JoinTokens {
            worker: tokens.worker.unwrap_or_default(),
            manager: tokens.manager.unwrap_or_default(),
        })
    }

    /// Replaces both join tokens, so that the former ones admit no engine. Members are not affected.
    /// The engine must be a manager.
    pub async fn rotate_join_tokens(&self) -> Result<(), EngineError> {
        let rotate = || async {
            let cluster = self.inspect_cluster().await?;
            let version = cluster.version.and_then(|version| version.index).unwrap_or_default();
            let options = UpdateSwarmOptions {
                version: i64::try_from(version).unwrap_or(i64::MAX),
                rotate_worker_token: true,
                rotate_manager_token: true,
                ..UpdateSwarmOptions::default()
            };
            let updated = self
                .docker
                .update_swarm(cluster.spec.unwrap_or_default(), options)
                .await;
            updated.map_err(self.failed("rotate the join tokens"))
        };
        retry(CHANGED_MEANWHILE, EngineError::is_out_of_sequence, rotate).await
    }

    /// Returns the id of the engine's cluster. The engine must be a manager.
    pub async fn cluster_id(&self) -> Result<String, EngineError> {
        Ok(self.inspect_cluster().await?.id.unwrap_or_default())
    }

    /// Returns the id of the engine's cluster, the address ranges of its overlay networks, and the
    /// prefix length of their subnets.
    pub async fn cluster_id_and_ranges(&self) -> Result<(String, Vec<String>, u8), EngineError> {
        let cluster = self.inspect_cluster().await?;
        let size = cluster.subnet_size.and_then(|size| u8::try_from(size).ok());
        Ok((
            cluster.id.unwrap_or_default(),
            cluster.default_addr_pool.unwrap_or_default(),
            size.filter(|size| *size > 0).unwrap_or(DEFAULT_SUBNET_SIZE),
        ))
    }

    /// Returns the engine's time in seconds since 1970. The ages of tasks and runs must not depend on the
    /// clock of the operator.
    #[doc(hidden)]
    pub async fn now(&self) -> Option<i64> {
        Some(
            self.info()
                .await
                .logged()?
                .system_time?
                .parse::<jiff::Timestamp>()
                .ok()?
                .as_second(),
        )
    }

    /// Returns [`Self::now`], or else the time of this machine.
    #[doc(hidden)]
    pub async fn clock(engine: Option<&Engine>) -> i64 {
        let asking = async { engine?.now().await };
        asking.await.unwrap_or_else(|| jiff::Timestamp::now().as_second())
    }

    /// Changes the settings that differ, and returns whether there were any. Repeats the change if
    /// others change the cluster at the same time.
    pub async fn tune_cluster(&self, settings: &ClusterSettings) -> Result<bool, EngineError> {
        let modify = || async {
            let cluster = self.inspect_cluster().await?;
            let version = cluster.version.and_then(|version| version.index).unwrap_or_default();
            let before = cluster.spec.unwrap_or_default();
            let mut spec = before.clone();
            settings.apply(&mut spec);
            if spec == before {
                return Ok(false);
            }
            let options = UpdateSwarmOptions {
                version: i64::try_from(version).unwrap_or(i64::MAX),
                ..UpdateSwarmOptions::default()
            };
            let updated = self.docker.update_swarm(spec, options).await;
            updated
                .map(|()| true)
                .map_err(self.failed("update the cluster's settings"))
        };
        retry(CHANGED_MEANWHILE, EngineError::is_out_of_sequence, modify).await
    }

    /// Estimates the size of the cluster's state from its objects as JSON. That is more than they
    /// take in a snapshot, but lacks the contents of secrets.
    pub async fn cluster_state_bytes(&self) -> Result<usize, EngineError> {
        let mut bytes = 0;
        for path in ["/configs", "/secrets", "/services", "/tasks"] {
            bytes += self
                .get_body("list the objects of the cluster", RequestTarget::new(path))
                .await?
                .len();
        }
        Ok(bytes)
    }

    async fn inspect_cluster(&self) -> Result<models::Swarm, EngineError> {
        self.docker
            .inspect_swarm()
            .await
            .map_err(self.failed("inspect the cluster"))
    }
}

impl ClusterSettings {
    /// A long interval for the time of one change. The odd millisecond tells it from an operator's choice.
    pub const TEMPORARY_HEARTBEAT: Duration = Duration::from_millis(15_001);

    fn apply(&self, spec: &mut models::SwarmSpec) {
        if let Some(period) = self.heartbeat_period {
            let nanoseconds = |period: Duration| i64::try_from(period.as_nanos()).unwrap_or(i64::MAX);
            let is_chosen = |own| own > DEFAULT_HEARTBEAT_NANOSECONDS && own != nanoseconds(Self::TEMPORARY_HEARTBEAT);
            let current = &mut spec.dispatcher.get_or_insert_default().heartbeat_period;
            if !current.is_some_and(is_chosen) {
                *current = Some(nanoseconds(period));
            }
        }
        if let Some(limit) = self.task_history_limit {
            spec.orchestration.get_or_insert_default().task_history_retention_limit = Some(limit);
        }
        if let Some(log) = self.log {
            let raft = spec.raft.get_or_insert_default();
            raft.snapshot_interval = Some(log.snapshot_interval);
            raft.log_entries_for_slow_followers = Some(log.kept_entries);
        }
    }
}

fn swarm_state_of(swarm: models::SwarmInfo) -> SwarmState {
    use models::LocalNodeState as Local;
    let node_id = swarm.node_id.unwrap_or_default();
    let node_address = swarm.node_addr.unwrap_or_default();
    let managers = swarm
        .remote_managers
        .unwrap_or_default()
        .into_iter()
        .filter_map(|manager| manager.addr)
        .collect();
    match swarm.local_node_state {
        None | Some(Local::EMPTY | Local::INACTIVE) => SwarmState::Inactive,
        Some(Local::ACTIVE) if swarm.control_available == Some(true) => SwarmState::Manager {
            cluster_id: swarm.cluster.and_then(|cluster| cluster.id).unwrap_or_default(),
            node_id,
            node_address,
            managers,
        },
        Some(Local::ACTIVE) => SwarmState::Worker {
            node_id,
            node_address,
            managers,
        },
        Some(other) => SwarmState::Degraded {
            state: other.to_string(),
            reason: swarm.error.unwrap_or_default(),
            node_id,
            node_address,
            managers,
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn swarm_state_distinguishes_workers_from_inactive_engines() {
        let alone: models::SwarmInfo = serde_json::from_str(
            r#"{"NodeID":"","NodeAddr":"","LocalNodeState":"inactive","ControlAvailable":false,"Error":"","RemoteManagers":null}"#,
        )
        .unwrap();
        assert_eq!(swarm_state_of(alone), SwarmState::Inactive);
        let worker: models::SwarmInfo = serde_json::from_str(
            r#"{"NodeID":"n1","NodeAddr":"10.0.0.2","LocalNodeState":"active","ControlAvailable":false,
                "RemoteManagers":[{"NodeID":"n0","Addr":"10.0.0.1:2377"}]}"#,
        )
        .unwrap();
        assert_eq!(
            swarm_state_of(worker),
            SwarmState::Worker {
                node_id: "n1".into(),
                node_address: "10.0.0.2".into(),
                managers: vec!["10.0.0.1:2377".into()],
            }
        );
    }

    #[test]
    fn raised_heartbeat_period_stays() {
        let settings = ClusterSettings {
            heartbeat_period: Some(Duration::from_secs(2)),
            ..ClusterSettings::default()
        };
        for (before, after) in [(1000, 2), (5000, 2), (6000, 6), (15_000, 15), (15_001, 2)] {
            let mut spec = models::SwarmSpec::default();
            spec.dispatcher.get_or_insert_default().heartbeat_period = Some(before * 1_000_000);
            settings.apply(&mut spec);
            assert_eq!(spec.dispatcher.unwrap().heartbeat_period, Some(after * 1_000_000_000));
        }
    }

    #[test]
    fn unset_cluster_settings_stay_unchanged() {
        let mut spec = models::SwarmSpec::default();
        ClusterSettings {
            heartbeat_period: Some(Duration::from_secs(1)),
            ..ClusterSettings::default()
        }
        .apply(&mut spec);
        assert_eq!(
            spec.dispatcher.and_then(|dispatcher| dispatcher.heartbeat_period),
            Some(1_000_000_000)
        );
        assert_eq!(spec.orchestration, None);
    }
}
