//! Reads details of containers, services and volumes that the list commands display.

use serde_json::Value;

use crate::error::EngineError;
use crate::models;
use crate::transport::connection::Engine;
use crate::transport::request::RequestTarget;

/// Further columns of an engine's container list.
#[derive(Debug, Clone, Default)]
pub struct ContainerDetails {
    /// The entrypoint and the command in one line.
    pub command: String,
    /// Published and exposed ports.
    pub ports: Vec<ListedPort>,
    /// Names of volumes, and sources of other mounts.
    pub mounts: Vec<String>,
    /// Sources of the bind mounts to which the container can write.
    pub writable_binds: Vec<String>,
    /// Number of volumes with the driver `local`.
    pub local_volumes: usize,
}

/// A published or exposed port.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct ListedPort {
    /// The port in the container.
    pub target: u16,
    /// Empty if the port is only exposed.
    pub address: String,
    /// 0 if the port is only exposed.
    pub published: u16,
    /// `tcp`, `udp` or `sctp`.
    pub protocol: String,
}

impl ContainerDetails {
    pub(super) fn of(summary: &models::ContainerSummary) -> Self {
        let mounts = || summary.mounts.iter().flatten();
        let ports = summary.ports.iter().flatten().map(|port| ListedPort {
            target: port.private_port,
            address: port.ip.clone().unwrap_or_default(),
            published: port.public_port.unwrap_or(0),
            protocol: port
                .typ
                .map_or_else(|| "tcp".to_owned(), |protocol| protocol.to_string()),
        });
        ContainerDetails {
            command: summary.command.clone().unwrap_or_default(),
            ports: ports.collect(),
            mounts: mounts()
                .filter_map(|mount| mount.name.as_ref().or(mount.source.as_ref()).cloned())
                .collect(),
            writable_binds: mounts()
                .filter(|mount| mount.name.is_none() && mount.rw == Some(true))
                .filter_map(|mount| mount.source.clone())
                .collect(),
            local_volumes: mounts()
                .filter(|mount| mount.driver.as_deref() == Some("local"))
                .count(),
        }
    }
}

impl Engine {
    /// Returns the ports of a service on the routing mesh, including those that the cluster chose.
    pub async fn mesh_ports(&self, service: &str) -> Result<Vec<ListedPort>, EngineError> {
        let target = RequestTarget::new(format!("/services/{service}"));
        let found: Value = self.get_json(&format!("inspect service `{service}`"), target).await?;
        let ports = found["Endpoint"]["Ports"].as_array().into_iter().flatten();
        let ports = ports.filter(|port| port["PublishMode"] != "host").filter_map(|port| {
            Some(ListedPort {
                target: port["TargetPort"].as_u64()?.try_into().ok()?,
                address: "0.0.0.0".to_owned(),
                published: port["PublishedPort"].as_u64()?.try_into().ok()?,
                protocol: port["Protocol"].as_str()?.to_owned(),
            })
        });
        Ok(ports.collect())
    }

    /// Returns the mount point of a volume on its host, and its scope: `local` or `global`.
    pub async fn volume_location(&self, name: &str) -> Result<(String, String), EngineError> {
        let target = RequestTarget::new(format!("/volumes/{name}"));
        let found: Value = self.get_json(&format!("inspect volume `{name}`"), target).await?;
        let text = |key: &str| found[key].as_str().unwrap_or_default().to_owned();
        Ok((text("Mountpoint"), text("Scope")))
    }
}
