//! Determines which hosts hold data and must not be removed without a confirmation.
//!
//! [Data](crate::data) is lost with its host. This module removes nothing. Its
//! callers decide what happens if the operator insists.

use std::collections::BTreeMap;

use hoist_base::difference::Reason;
use hoist_engine::observation::ObservedVolume;
use hoist_hosts::groups::HostDifference;
use hoist_hosts::{Host, ProviderKind};

/// The data on a host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum HostData {
    /// Names of the volumes, and paths. Empty: no data is lost with the host.
    Volumes(Vec<String>),
    /// The host is in the cluster, but its volumes cannot be queried, for this reason.
    Unknown(String),
}

impl HostData {
    /// Returns the data in the volumes of a host's engine. Ignores anonymous volumes, other
    /// drivers than `local`, Cinder and scratch volumes, and the cache of the registry mirror.
    pub fn of(volumes: &[ObservedVolume]) -> HostData {
        let mut names: Vec<String> = volumes
            .iter()
            .filter(|volume| volume.driver == "local" && !volume.is_anonymous())
            .filter(|volume| !hoist_compose::model::cinder::is_device(volume.options.get("device")))
            .filter(|volume| !crate::registry_mirror::owns(&volume.labels))
            .filter(|volume| !volume.labels.contains_key(hoist_engine::labels::SCRATCH))
            .map(|volume| volume.name.clone())
            .collect();
        names.sort();
        names.dedup();
        HostData::Volumes(names)
    }

    /// Returns why the host should not be removed. `None` if it has no data.
    pub fn blocker(&self, provider: ProviderKind) -> Option<String> {
        match self {
            HostData::Volumes(names) if names.is_empty() => None,
            HostData::Volumes(names) => {
                let what = crate::data::listed(names);
                Some(match provider {
                    ProviderKind::Ssh => format!("removing it takes {what} out of the pool"),
                    ProviderKind::Local | ProviderKind::Openstack => format!("removing it deletes {what}"),
                })
            }
            HostData::Unknown(reason) => Some(format!("its volumes cannot be listed ({reason}), so it may have data")),
        }
    }
}

/// A host that stays although the file requires its removal.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RetainedHost {
    pub host: String,
    /// Why the host should be removed: ``exceeds `count` of its group``.
    pub reason: Reason,
    pub blocker: String,
}

/// Returns why the file requires the removal of a host.
pub fn why_removed(host: &Host) -> Reason {
    match host.provider {
        ProviderKind::Ssh => format!("is no longer in the file ({})", host.login.address).into(),
        ProviderKind::Local | ProviderKind::Openstack => "exceeds `count` of its group".into(),
    }
}

/// Keeps hosts with data: surplus hosts stay in the pool, and hosts that differ from the file are
/// not replaced.
///
/// Returns the surplus hosts and the hosts that are not replaced, in the order of `difference`.
/// `data`: by host name; hosts without an entry have no data.
pub fn keep_hosts_with_data(
    difference: &mut HostDifference,
    data: &BTreeMap<String, HostData>,
) -> (Vec<RetainedHost>, Vec<RetainedHost>) {
    let blocker = |host: &Host| data.get(&host.name)?.blocker(host.provider);
    let mut surplus = Vec::new();
    let (stay, go): (Vec<Host>, Vec<Host>) = std::mem::take(&mut difference.remove)
        .into_iter()
        .partition(|host| blocker(host).is_some());
    difference.remove = go;
    for host in stay {
        surplus.extend(blocker(&host).map(|blocker| RetainedHost {
            host: host.name.clone(),
            reason: why_removed(&host),
            blocker,
        }));
        // A host that does not run cannot be reached.
        if host.running {
            difference.keep.push(host);
        }
    }
    let mut replaced = Vec::new();
    difference.replace.retain(|replacement| {
        let held = blocker(&replacement.host).map(|blocker| RetainedHost {
            host: replacement.host.name.clone(),
            reason: replacement.why.clone(),
            blocker,
        });
        let goes = held.is_none();
        replaced.extend(held);
        goes
    });
    (surplus, replaced)
}
