//! Reads the processes, the resource usage and the events of containers.

use std::collections::BTreeMap;

use bollard::query_parameters::EventsOptions;
use futures_util::StreamExt;
use futures_util::stream::BoxStream;
use jiff::Timestamp;
use serde_json::Value;

use super::logs::time_parameter;
use crate::error::EngineError;
use crate::models;
use crate::transport::connection::Engine;
use crate::transport::request::{RequestTarget, filters};

/// The columns that `ps` prints for one process, each with its heading.
pub type ProcessColumns = Vec<(String, String)>;

/// The resources that a container uses. Sizes are in bytes, and traffic counts from its start.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct ContainerUsage {
    /// 100 means one busy CPU.
    pub cpu_percent: f64,
    /// Without inactive file cache, which the kernel can free.
    pub memory: u64,
    /// The container's limit, otherwise the memory of its host.
    pub memory_limit: u64,
    /// Incoming traffic of all networks.
    pub received: u64,
    /// Outgoing traffic of all networks.
    pub sent: u64,
    /// Data from block devices.
    pub read: u64,
    /// Data to block devices.
    pub written: u64,
    /// Number of processes and threads.
    pub processes: u64,
}

/// An event of a container (Engine API: *EventMessage*).
#[derive(Debug, Clone)]
pub struct ContainerEvent {
    /// The time of the event, by the clock of the host.
    pub at: Timestamp,
    /// The name of the engine.
    pub host: String,
    /// The id of the container.
    pub id: String,
    /// Such as `start` or `die`.
    pub action: String,
    /// The container's labels, its `name` and `image`, and details of the action.
    pub attributes: BTreeMap<String, String>,
}

impl Engine {
    /// Lists the processes of a running container.
    pub async fn list_processes(&self, container: &str) -> Result<Vec<ProcessColumns>, EngineError> {
        let action = format!("list the processes of container `{container}`");
        let target = RequestTarget::new(format!("/containers/{container}/top"));
        let listed: models::ContainerTopResponse = self.get_json(&action, target).await?;
        let titles = listed.titles.unwrap_or_default();
        let rows = listed.processes.into_iter().flatten();
        Ok(rows.map(|row| titles.iter().cloned().zip(row).collect()).collect())
    }

    /// Measures a container. The engine takes two samples, one second apart.
    pub async fn usage(&self, container: &str) -> Result<ContainerUsage, EngineError> {
        self.sample(container, false).await
    }

    /// Returns [`ContainerUsage::memory`] at once.
    #[doc(hidden)]
    pub async fn memory_of(&self, container: &str) -> Result<u64, EngineError> {
        Ok(self.sample(container, true).await?.memory)
    }

    async fn sample(&self, container: &str, once: bool) -> Result<ContainerUsage, EngineError> {
        let target = RequestTarget::new(format!("/containers/{container}/stats")).with("stream", "0");
        let target = if once { target.with("one-shot", "1") } else { target };
        let report: Value = self
            .get_json(&format!("measure container `{container}`"), target)
            .await?;
        Ok(usage_of(&report))
    }

    /// Returns the events of the containers with a label. Without `until`, the stream ends only with
    /// its connection.
    pub fn events_with_label(
        &self,
        label: &str,
        since: Option<Timestamp>,
        until: Option<Timestamp>,
    ) -> BoxStream<'static, Result<ContainerEvent, EngineError>> {
        let options = EventsOptions {
            since: since.map(time_parameter),
            until: until.map(time_parameter),
            filters: Some(filters(&[("type", &["container"]), ("label", &[label])])),
        };
        let engine = self.clone();
        let events = self.docker.events(Some(options)).map(move |event| {
            let event = event.map_err(engine.failed("read events"))?;
            let actor = event.actor.unwrap_or_default();
            Ok(ContainerEvent {
                at: Timestamp::from_nanosecond(event.time_nano.unwrap_or(0).into()).unwrap_or_default(),
                host: engine.name.clone(),
                id: actor.id.unwrap_or_default(),
                action: event.action.unwrap_or_default(),
                attributes: actor.attributes.into_iter().flatten().collect(),
            })
        });
        events.boxed()
    }
}

fn usage_of(report: &Value) -> ContainerUsage {
    let at = |path: &str| report.pointer(path).and_then(Value::as_u64);
    let number = |path: &str| at(path).unwrap_or(0);
    let growth =
        |path: &str| number(&format!("/cpu_stats/{path}")).saturating_sub(number(&format!("/precpu_stats/{path}")));
    let share = match growth("system_cpu_usage") {
        0 => 0.0,
        all => growth("cpu_usage/total_usage") as f64 / all as f64,
    };
    // The names of cgroup v1 and of cgroup v2.
    let cache = at("/memory_stats/stats/total_inactive_file").or(at("/memory_stats/stats/inactive_file"));
    let traffic = |key: &str| -> u64 {
        let networks = report["networks"].as_object().into_iter().flatten();
        networks.filter_map(|(_, network)| network[key].as_u64()).sum()
    };
    let blocks = |operation: &str| -> u64 {
        let entries = report["blkio_stats"]["io_service_bytes_recursive"]
            .as_array()
            .into_iter()
            .flatten();
        entries
            .filter(|entry| {
                entry["op"]
                    .as_str()
                    .is_some_and(|own| own.eq_ignore_ascii_case(operation))
            })
            .filter_map(|entry| entry["value"].as_u64())
            .sum()
    };
    ContainerUsage {
        cpu_percent: share * number("/cpu_stats/online_cpus") as f64 * 100.0,
        memory: number("/memory_stats/usage").saturating_sub(cache.unwrap_or(0)),
        memory_limit: number("/memory_stats/limit"),
        received: traffic("rx_bytes"),
        sent: traffic("tx_bytes"),
        read: blocks("read"),
        written: blocks("write"),
        processes: number("/pids_stats/current"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn usage_is_computed_from_two_samples() {
        let usage = usage_of(&serde_json::json!({
            "precpu_stats": {"system_cpu_usage": 1000, "cpu_usage": {"total_usage": 50}},
            "cpu_stats": {"system_cpu_usage": 1800, "cpu_usage": {"total_usage": 150}, "online_cpus": 4},
            "memory_stats": {"usage": 900, "stats": {"inactive_file": 200}},
            "networks": {"eth0": {"rx_bytes": 1}, "eth1": {"rx_bytes": 2}},
            "blkio_stats": {"io_service_bytes_recursive": [{"op": "Read", "value": 5}, {"op": "Total", "value": 5}]},
        }));
        assert_eq!(
            (usage.cpu_percent, usage.memory, usage.received, usage.read),
            (50.0, 700, 3, 5)
        );
        assert_eq!(usage_of(&Value::Null), ContainerUsage::default());
    }
}
