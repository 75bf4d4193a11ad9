//! Defines the changes in the cloud other than creating and removing servers, and how a plan shows
//! them.

use std::collections::BTreeMap;

use serde_json::{Map, Value};

use super::resource_creator::NeutronType;
use super::rules::TrafficRule;
use crate::{ResourceAction, ResourceChange};
use hoist_base::difference::Reason;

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
    CreateNetwork,
    CreateSubnet {
        cidr: String,
        dns: Vec<String>,
    },
    /// `external` is the id of the gateway's network.
    CreateRouter {
        external: String,
    },
    ConnectRouter,
    DisconnectRouter {
        router: String,
        port: String,
    },
    CreateSecurityGroup,
    OpenPort(TrafficRule),
    ImportKey {
        public_key: String,
    },
    CreateServerGroup {
        group: String,
        policy: &'static str,
    },
    /// Sets fields of a Neutron resource.
    Update {
        kind: NeutronType,
        id: String,
        fields: Value,
    },
    Remove {
        kind: NeutronType,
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
    CreatePort(PortFields),
    UpdatePort(PortFields),
    AttachPort {
        server: String,
    },
    /// `network` is the id of the external network.
    CreateFloatingIp {
        network: String,
    },
    AttachFloatingIp {
        id: String,
    },
    /// Attaches a floating IP without marking it.
    AttachNamedAddress {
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
    /// Ids of the security groups in addition to that of the pool, which may not exist yet. `None`
    /// for a port without port security, which can have no groups.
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
    pub fn remove(kind: NeutronType, id: &str, name: &str, why: &str) -> CloudChange {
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
            CloudAction::CreateNetwork => (ResourceAction::Create, "network"),
            CloudAction::CreateSubnet { .. } => (ResourceAction::Create, "subnet"),
            CloudAction::CreateRouter { .. } => (ResourceAction::Create, "router"),
            CloudAction::ConnectRouter => (ResourceAction::Create, "router interface"),
            CloudAction::DisconnectRouter { .. } => (ResourceAction::Remove, "router interface"),
            CloudAction::CreateSecurityGroup => (ResourceAction::Create, "security group"),
            CloudAction::OpenPort(_) => (ResourceAction::Create, "rule"),
            CloudAction::ImportKey { .. } => (ResourceAction::Create, "keypair"),
            CloudAction::CreateServerGroup { .. } => (ResourceAction::Create, "server group"),
            CloudAction::Update { kind, .. } => (ResourceAction::Change, kind.words),
            CloudAction::Remove { kind, .. } => (ResourceAction::Remove, kind.words),
            CloudAction::RemoveKeypair => (ResourceAction::Remove, "keypair"),
            CloudAction::RemoveServerGroup { .. } => (ResourceAction::Remove, "server group"),
            CloudAction::OfHost { action, .. } => match action {
                HostAction::CreatePort(_) => (ResourceAction::Create, "port"),
                HostAction::UpdatePort(_) | HostAction::AttachPort { .. } => (ResourceAction::Change, "port"),
                HostAction::CreateFloatingIp { .. } => (ResourceAction::Create, "floating IP"),
                HostAction::AttachFloatingIp { .. } | HostAction::AttachNamedAddress { .. } => {
                    (ResourceAction::Change, "floating IP")
                }
                HostAction::UpdateMetadata { .. } => (ResourceAction::Change, "server"),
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
