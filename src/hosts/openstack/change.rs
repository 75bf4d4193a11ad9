//! Defines the changes in the cloud besides creating and removing servers, and how a plan shows them.

use std::collections::BTreeMap;

use serde_json::{Map, Value};

use super::resource_creator::ResourceType;
use super::rules::Rule;
use crate::difference::Reason;
use crate::hosts::{Change, ResourceChange};

/// One change in the cloud.
#[derive(Debug, Clone, PartialEq)]
pub struct CloudChange {
    /// The name of the resource. Ports and new floating IPs have that of their host.
    pub name: String,
    pub action: CloudAction,
    pub why: Reason,
}

#[derive(Debug, Clone, PartialEq)]
pub enum CloudAction {
    MakeNetwork,
    MakeSubnet {
        cidr: String,
        dns: Vec<String>,
    },
    /// `external` is the id of the gateway's network.
    MakeRouter {
        external: String,
    },
    ConnectRouter,
    DisconnectRouter {
        router: String,
        port: String,
    },
    MakeSecurityGroup,
    OpenPort(Rule),
    ImportKey {
        public_key: String,
    },
    MakeServerGroup {
        group: String,
        policy: &'static str,
    },
    /// Sets fields of a Neutron resource.
    Update {
        kind: ResourceType,
        id: String,
        fields: Value,
    },
    Remove {
        kind: ResourceType,
        id: String,
    },
    RemoveKeypair,
    RemoveServerGroup {
        id: String,
    },
    OfHost {
        host: String,
        action: HostAction,
    },
}

/// A change of one host. It is independent of the changes of other hosts.
#[derive(Debug, Clone, PartialEq)]
pub enum HostAction {
    MakePort(PortFields),
    UpdatePort(PortFields),
    AttachPort {
        server: String,
    },
    /// `network` is the id of the external network.
    MakeFloatingIp {
        network: String,
    },
    AttachFloatingIp {
        id: String,
    },
    UpdateMetadata {
        server: String,
        set: BTreeMap<String, String>,
        remove: Vec<String>,
    },
}

/// The fields of a request for a port.
#[derive(Debug, Clone, PartialEq)]
pub struct PortFields {
    pub fields: Map<String, Value>,
    /// Ids of the security groups besides that of the pool, which may not exist yet. `None` for a
    /// port without port security, which can have no groups.
    pub security_groups: Option<Vec<String>>,
}

impl CloudChange {
    pub fn new(name: &str, action: CloudAction, why: impl Into<Reason>) -> CloudChange {
        CloudChange {
            name: name.to_owned(),
            action,
            why: why.into(),
        }
    }

    /// Returns the removal of a Neutron resource.
    pub fn remove(kind: ResourceType, id: &str, name: &str, why: &str) -> CloudChange {
        CloudChange::new(
            name,
            CloudAction::Remove {
                kind,
                id: id.to_owned(),
            },
            why,
        )
    }

    /// Returns the change as the plan shows it.
    pub fn shown(&self) -> ResourceChange {
        let (change, kind) = match &self.action {
            CloudAction::MakeNetwork => (Change::Make, "network"),
            CloudAction::MakeSubnet { .. } => (Change::Make, "subnet"),
            CloudAction::MakeRouter { .. } => (Change::Make, "router"),
            CloudAction::ConnectRouter => (Change::Make, "router interface"),
            CloudAction::DisconnectRouter { .. } => (Change::Remove, "router interface"),
            CloudAction::MakeSecurityGroup => (Change::Make, "security group"),
            CloudAction::OpenPort(_) => (Change::Make, "rule"),
            CloudAction::ImportKey { .. } => (Change::Make, "keypair"),
            CloudAction::MakeServerGroup { .. } => (Change::Make, "server group"),
            CloudAction::Update { kind, .. } => (Change::Change, kind.words),
            CloudAction::Remove { kind, .. } => (Change::Remove, kind.words),
            CloudAction::RemoveKeypair => (Change::Remove, "keypair"),
            CloudAction::RemoveServerGroup { .. } => (Change::Remove, "server group"),
            CloudAction::OfHost { action, .. } => match action {
                HostAction::MakePort(_) => (Change::Make, "port"),
                HostAction::UpdatePort(_) | HostAction::AttachPort { .. } => (Change::Change, "port"),
                HostAction::MakeFloatingIp { .. } => (Change::Make, "floating IP"),
                HostAction::AttachFloatingIp { .. } => (Change::Change, "floating IP"),
                HostAction::UpdateMetadata { .. } => (Change::Change, "server"),
            },
        };
        ResourceChange {
            kind,
            name: self.name.clone(),
            change,
            why: self.why.clone(),
        }
    }
}
