//! Describes the resources that providers manage in addition to hosts, as shown in plans: networks,
//! rules, keys and addresses.
//!
//! Plain data: providers return it, and `plan` turns it into steps.

use std::collections::BTreeSet;

use super::openstack::PublishedHostPort;
use super::{Host, HostRequest};
use hoist_base::difference::Reason;

/// The reason for removing a resource together with its pool.
pub(super) const NO_HOSTS: &str = "the pool has no hosts";

/// The hosts that one run creates, replaces and removes.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct HostChanges {
    /// Hosts to create or to start.
    pub create: Vec<HostRequest>,
    /// Existing hosts that get a new machine.
    pub replace: Vec<HostRequest>,
    pub remove: Vec<Host>,
}

/// The ports of the hosts that a project's rules must let through.
#[derive(Debug, Clone, Default)]
pub struct PortUse {
    pub needed: BTreeSet<PublishedHostPort>,
    /// The other ports whose rules stay, such as those of other projects. `None`: all rules stay.
    pub kept: Option<BTreeSet<PublishedHostPort>>,
    /// Ports of the project whose rule may bear the mark of another project. A port has only one.
    pub shared: BTreeSet<PublishedHostPort>,
}

/// Receives each change of a resource when it is complete.
pub type OnChange<'a> = &'a (dyn Fn(ResourceChange) + Send + Sync);

/// One resource to create, change or remove.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ResourceChange {
    /// The provider's term in lower case: `network`, `key`, `security group`, `floating IP`.
    pub kind: &'static str,
    /// The provider's name of the resource. If the name is only known after creation, the name of
    /// the resource's host.
    pub name: String,
    pub change: ResourceAction,
    /// A short reason, such as what is missing or different.
    pub why: Reason,
}

impl ResourceChange {
    /// Returns the removal of a resource together with its pool.
    pub(super) fn removed_with_pool(kind: &'static str, name: &str) -> ResourceChange {
        ResourceChange {
            kind,
            name: name.to_owned(),
            change: ResourceAction::Remove,
            why: NO_HOSTS.into(),
        }
    }
}

/// The action on a resource.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ResourceAction {
    Create,
    Change,
    Remove,
}
