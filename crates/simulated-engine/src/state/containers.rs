//! Containers of an engine.

mod commands;
mod create;
mod ending;
mod files;
mod lifecycle;
mod logs;
pub(super) mod markers;
mod mounts;
mod process;
mod report;
mod router;
mod settings;

use std::sync::Arc;

use indexmap::IndexMap;
use jiff::Timestamp;
use serde_json::Value;

use super::State;
use super::identity::find;
use crate::call::Refusal;

pub(super) use files::StoredFiles;
pub(super) use lifecycle::KILLED;
pub(super) use process::{GRACE_PERIOD, ProcessChange};
pub(super) use settings::PROCESSORS;

/// A container, running or not.
#[derive(Debug, Clone)]
pub(super) struct SimulatedContainer {
    pub id: String,
    /// Without the slash that the API puts before it.
    pub name: String,
    pub image_id: String,
    /// *Config*: merged with that of the image.
    pub config: Value,
    pub host_config: Value,
    /// *EndpointSettings* by network name.
    pub endpoints: IndexMap<String, Value>,
    /// `NetworkSettings.Ports`
    pub ports: Value,
    /// *MountPoint*
    pub mounts: Vec<Value>,
    pub files: StoredFiles,
    pub state: RunState,
    pub exit_code: i64,
    pub restarts: i64,
    pub health: Option<SimulatedHealth>,
    /// Why the last start failed.
    pub error: String,
    /// The service that it is a replica of, as [`State::ready`] names it.
    pub service: String,
    /// Its labels and its image, which its events name.
    pub attributes: Arc<Value>,
    log: Vec<(Timestamp, String)>,
    /// Whether it has received its stop signal and still runs.
    pub is_stopping: bool,
    /// How often it has started.
    starts: u64,
    created: Timestamp,
    started: Option<Timestamp>,
    finished: Option<Timestamp>,
    /// The change with which the container ended last.
    ended_with: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RunState {
    Created,
    Running,
    Paused,
    /// Exits and restarts repeatedly.
    Restarting,
    Exited,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SimulatedHealth {
    Starting,
    Healthy,
    Unhealthy,
}

impl SimulatedContainer {
    /// Returns whether the engine treats it as running, which includes pauses between restarts.
    pub(super) fn is_running(&self) -> bool {
        matches!(self.state, RunState::Running | RunState::Paused | RunState::Restarting)
    }

    pub(super) fn is_ready(&self) -> bool {
        let is_healthy = self.health.is_none_or(|health| health == SimulatedHealth::Healthy);
        self.state == RunState::Running && is_healthy && !self.is_stopping
    }

    pub(super) fn has_started(&self) -> bool {
        self.started.is_some()
    }

    /// Returns the id of its task.
    pub(super) fn task(&self) -> Option<&str> {
        self.config["Labels"]["com.docker.swarm.task.id"]
            .as_str()
            .filter(|id| !id.is_empty())
    }

    /// Returns whether it belongs to a task of the cluster.
    pub(super) fn is_task(&self) -> bool {
        self.task().is_some()
    }
}

impl State {
    /// Returns the id of the container with this id or name, or with this id prefix.
    pub(super) fn container_id(&self, host: usize, wanted: &str) -> Result<String, Refusal> {
        let containers = self.hosts[host].containers.values();
        let wanted = wanted.trim_start_matches('/');
        find(
            wanted,
            containers.map(|container| (container.id.as_str(), container.name.as_str())),
        )
        .map(str::to_owned)
        .map_err(|matches| match matches {
            0 => Refusal::not_found(format!("No such container: {wanted}")),
            _ => Refusal::invalid(format!("multiple IDs found with provided prefix: {wanted}")),
        })
    }

    pub(super) fn container(&self, host: usize, wanted: &str) -> Result<&SimulatedContainer, Refusal> {
        let id = self.container_id(host, wanted)?;
        Ok(&self.hosts[host].containers[&id])
    }
}
