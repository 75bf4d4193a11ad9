//! Defines the state of a container as its engine reports it.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::{MountedVolume, PublishedPort};
use crate::api::host_paths::HELPER_PREFIX;
use crate::api::listing::ContainerDetails;
use crate::models;
use crate::state::labels;

/// A container of one engine (Engine API: *ContainerSummary*).
#[derive(Debug, Clone, Default)]
pub struct ObservedContainer {
    /// The complete id, with 64 digits.
    pub id: String,
    /// The name without the slash that the Engine API puts before it.
    pub name: String,
    /// The name of the container's engine.
    pub host: String,
    /// Labels of the container, without Docker's and Hoist's own labels that it only inherited from
    /// its image.
    pub labels: BTreeMap<String, String>,
    /// `created`, `running`, `paused`, `restarting`, `exited` or `dead`.
    pub state: String,
    /// The engine's description of the state, such as `Up 3 minutes (healthy)`.
    pub status: String,
    /// `None` without a healthcheck, and while the container is not running.
    pub health: Option<Health>,
    /// The image's name from the creation of the container; its id if the name no longer belongs to
    /// that image.
    pub image: String,
    /// `sha256:…`
    pub image_id: String,
    /// Creation time in seconds since the epoch.
    pub created: i64,
    /// Published ports. Empty while the container is not running.
    pub ports: Vec<PublishedPort>,
    /// Addresses by network name.
    pub networks: BTreeMap<String, String>,
    /// Named and anonymous volumes.
    pub volumes: Vec<MountedVolume>,
    /// The details that only `ps` shows.
    pub details: ContainerDetails,
    /// How the container was created. `None` if the observation does not need it.
    pub definition: Option<Arc<ContainerDefinition>>,
}

/// The settings of a container, as its engine reports them.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct ContainerDefinition {
    /// Includes the settings that the container got from its image.
    pub config: models::ContainerConfig,
    /// Includes the defaults of the engine.
    pub host_config: models::HostConfig,
    /// The container's settings on each network, by the network's name.
    pub networks: BTreeMap<String, models::EndpointSettings>,
    /// The settings of the container's image. `None` if the image no longer exists.
    pub image: Option<Arc<models::ImageConfig>>,
    /// Time of the last start in seconds since the epoch.
    pub started: Option<i64>,
    /// Why its last start has failed (`State.Error`); empty if it has not.
    pub error: String,
}

impl ObservedContainer {
    /// Returns whether its engine must start it again, also after a reboot. Needs its definition.
    pub fn always_restarts(&self) -> bool {
        use models::RestartPolicyNameEnum::{ALWAYS, UNLESS_STOPPED};
        let policy = self
            .definition
            .as_ref()
            .and_then(|own| own.host_config.restart_policy.as_ref()?.name);
        matches!(policy, Some(ALWAYS | UNLESS_STOPPED))
    }

    /// Returns why a replica that should run could not be started. Needs its definition.
    pub fn failed_start(&self) -> Option<&str> {
        let error = &self.definition.as_ref()?.error;
        (!error.is_empty() && !self.is_running() && !self.is_one_off() && self.always_restarts()).then_some(error)
    }

    /// Returns the exit code of a container that has ended or waits for its restart.
    pub fn exit_code(&self) -> Option<i64> {
        // The list of containers has it only in this text.
        let rest = ["Exited (", "Restarting ("]
            .iter()
            .find_map(|start| self.status.strip_prefix(start))?;
        rest.split(')').next()?.parse().ok()
    }

    /// Returns whether the container belongs to `docker compose run`. Such a container is not a
    /// replica.
    pub fn is_one_off(&self) -> bool {
        labels::is_one_off(&self.labels)
    }

    /// Returns the name of the container's service in the Compose file; empty if it has none.
    pub fn service(&self) -> &str {
        self.labels.get(labels::SERVICE).map_or("", String::as_str)
    }

    /// Returns the digest of the definition that the container was created from.
    pub fn digest(&self) -> Option<&String> {
        labels::digest(|label| self.labels.get(label))
    }

    /// Returns whether Hoist has created the container only to read or write files.
    pub fn is_helper(&self) -> bool {
        self.labels.contains_key(labels::HOLDS_VOLUME) || self.name.starts_with(HELPER_PREFIX)
    }

    /// Returns whether the container belongs to a Swarm service.
    pub fn is_task(&self) -> bool {
        self.labels.contains_key(labels::TASK)
    }

    /// Returns whether the controller has started the container, for a job or a backup.
    pub fn is_run(&self) -> bool {
        self.is_task() && self.name.starts_with("hoist-run-")
    }

    /// Returns whether the container has processes, or is about to restart.
    pub fn is_running(&self) -> bool {
        matches!(self.state.as_str(), "running" | "paused" | "restarting")
    }

    /// Returns the number in Docker Compose's label, or 1 without one. For the container of a Swarm
    /// task, use [`Self::number`].
    pub fn index(&self) -> u64 {
        let label = self.labels.get(labels::CONTAINER_NUMBER);
        label.and_then(|number| number.parse().ok()).unwrap_or(1)
    }

    /// Returns the number of the replica, from 1. Replicas of global Swarm services have none.
    pub fn number(&self) -> Option<u64> {
        let Some(task) = self.labels.get(labels::TASK_NAME) else {
            return self.labels.get(labels::CONTAINER_NUMBER)?.parse().ok();
        };
        // The format is `SERVICE.SLOT.TASK`. Tasks of a global service have the node's id as slot.
        let slot = task.rsplit('.').nth(1)?.parse::<u64>().ok();
        match self.labels.contains_key(labels::REPLICATED_JOB) {
            true => Some(slot.unwrap_or(0) + 1),
            false => slot,
        }
    }
}

/// The result of a container's healthcheck (Engine API: *Health*, `Status`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Health {
    /// No result yet: the first check is pending, or checks fail during the start period.
    Starting,
    /// The last check succeeded.
    Healthy,
    /// As many checks in a row failed as `retries` allows.
    Unhealthy,
}

/// The name of a container that was stopped and kept during an upgrade in place. The labels of a
/// container cannot change, so its name contains all information.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SetAside {
    /// The container's original name. A rollback restores it.
    pub name: String,
    /// Whether the restart policy was `always`. It is `unless-stopped` while the container is kept,
    /// so that an engine does not start the container when it restarts.
    pub always: bool,
    /// Whether this is only the placeholder of such a container. A rollback creates it before it
    /// renames the container, and removes it at its end. It never runs.
    pub is_placeholder: bool,
}

impl SetAside {
    const MARK: &str = ".hoist-before";
    const ALWAYS: &str = "-always";
    const PLACEHOLDER: &str = "-placeholder";

    /// Returns the container's name while it is kept.
    pub fn kept_name(&self) -> String {
        let end = match (self.is_placeholder, self.always) {
            (true, _) => Self::PLACEHOLDER,
            (false, true) => Self::ALWAYS,
            (false, false) => "",
        };
        format!("{}{}{end}", self.name, Self::MARK)
    }

    /// Parses a container's name; `None` if the container was not stopped for an upgrade.
    pub fn read(name: &str) -> Option<Self> {
        let (name, rest) = name.rsplit_once(Self::MARK)?;
        matches!(rest, "" | Self::ALWAYS | Self::PLACEHOLDER).then(|| SetAside {
            name: name.to_owned(),
            always: rest == Self::ALWAYS,
            is_placeholder: rest == Self::PLACEHOLDER,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::SetAside;

    #[test]
    fn container_name_encodes_that_it_was_set_aside() {
        for (always, is_placeholder) in [(false, false), (true, false), (false, true)] {
            let name = "shop-web-1".to_owned();
            let aside = SetAside {
                name,
                always,
                is_placeholder,
            };
            assert_eq!(SetAside::read(&aside.kept_name()), Some(aside));
        }
        for other in ["shop-web-1", "web.hoist-beforehand", "web.hoist-before.1"] {
            assert_eq!(SetAside::read(other), None, "{other}");
        }
    }
}
