//! Decides which copies `backup restore --replace` exchanges, and which services notice it.

use std::collections::{BTreeMap, BTreeSet};

use crate::data::DataSource;
use crate::data::location::Location;
use crate::dependencies::Dependencies;
use crate::ingress::ClaimedRoute;
use crate::running_service::RunningService;
use crate::swarm::stopped;
use hoist_compose::model::{Project, cinder};
use hoist_engine::{Observation, labels};

/// The deployed services that a restore concerns. Jobs are not among them, and do not run again.
#[derive(Debug, Default)]
pub struct Affected {
    /// Those that mount the data.
    pub users: BTreeSet<String>,
    /// Others that run, and depend on these with `restart: true`.
    pub restarting: BTreeSet<String>,
    /// The remaining dependents with routes, each with the id of its Swarm service.
    pub routed: BTreeMap<String, String>,
}

impl Affected {
    pub fn by(project: &Project, observed: &Observation, sources: &BTreeSet<DataSource>) -> Affected {
        let (dependencies, mut affected) = (Dependencies::new(project, &observed.containers), Affected::default());
        let in_swarm = observed
            .services
            .iter()
            .filter(|found| !found.labels.contains_key(labels::JOB));
        let all = in_swarm
            .map(|found| &found.labels)
            .chain(observed.replica_containers().map(|found| &found.labels));
        let names = all
            .filter_map(|own| own.get(labels::SERVICE))
            .filter(|name| !dependencies.must_complete(name));
        let (users, others): (Vec<_>, Vec<_>) = names
            .map(|name| (name.clone(), RunningService::of(observed, name)))
            .partition(|(_, running)| {
                sources
                    .iter()
                    .any(|own| Location::of(project, own, observed).is_mounted_by(running))
            });
        affected.users.extend(users.into_iter().map(|(name, _)| name));
        for (name, running) in others {
            let found = running.service.filter(|found| !stopped::is_stopped(found));
            let runs = found.is_some() || running.containers.iter().any(|own| own.is_running());
            let needs = |counts| !dependencies.reachable(&name, counts).is_disjoint(&affected.users);
            if runs && needs(|entry| entry.restart) {
                affected.restarting.insert(name);
            } else if let Some(found) = found
                && needs(|_| true)
                && !ClaimedRoute::of_spec(&found.spec).is_empty()
            {
                affected.routed.insert(name, found.id.clone());
            }
        }
        affected
    }
}

/// Returns the hosts whose copy gets a snapshot, each after the position of that one in `saved_on`.
/// A single snapshot fits a single copy, wherever that has moved. Paths must be examined.
pub fn targets(
    project: &Project,
    observed: &Observation,
    source: &DataSource,
    saved_on: &[&str],
) -> Vec<(usize, String)> {
    let location = Location::of(project, source, observed);
    let (holders, mut hosts) = (location.used_holders(), location.hosts_with_files());
    match project.volumes.get(&source.key) {
        Some(volume) if volume.cinder.is_some() => {
            let nodes = observed
                .nodes()
                .iter()
                .filter(|node| node.labels.contains_key(&cinder::label(&source.name)));
            hosts = nodes.map(|node| node.host_name()).collect();
        }
        Some(volume) if !volume.is_local() => hosts.truncate(1),
        _ if !holders.is_empty() => hosts = holders.keys().map(String::as_str).collect(),
        _ => {}
    }
    let is_single = saved_on.len() == 1 && hosts.len() == 1;
    hosts.retain(|host| {
        holders
            .get(*host)
            .is_none_or(|holder| location.absence(host, holder).is_none())
    });
    let with_snapshot = |host: &str| {
        Some((
            saved_on.iter().position(|own| is_single || *own == host)?,
            host.to_owned(),
        ))
    };
    hosts.into_iter().filter_map(with_snapshot).collect()
}
