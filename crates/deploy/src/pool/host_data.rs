//! Finds the data on hosts that will be removed. `plan::resources::host_data` decides about the
//! consequences.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;

use crate::data::on_host::KnownPaths;
use crate::operator::Operator;
use hoist_bootstrap::known_cluster;
use hoist_compose::Project;
use hoist_engine::error::cause_chain;
use hoist_engine::observation::{ObservedNode, ObservedVolume};
use hoist_engine::{Engine, Engines, labels};
use hoist_hosts::Host;
use hoist_plan::resources::host_data::HostData;

const ANSWER_LIMIT: Duration = Duration::from_secs(10);

/// A pool whose hosts are asked for their data.
#[derive(Clone, Copy)]
pub(crate) struct DataQuery<'a> {
    pub project: &'a Project,
    pub operator: &'a Operator,
    pub engines: &'a Engines,
    /// Empty if no manager answers.
    pub nodes: &'a [ObservedNode],
}

impl DataQuery<'_> {
    /// Returns the data on each host of [`Self::volumes`].
    pub async fn of(self, hosts: &[&Host]) -> BTreeMap<String, HostData> {
        let all = self.volumes(hosts).await.into_iter();
        all.map(|(host, found)| (host, found.map_or_else(HostData::Unknown, |found| HostData::of(&found))))
            .collect()
    }

    /// Returns the volumes and the paths with data on each host, or why they are unknown. Omits
    /// hosts that do not answer and cannot have any.
    pub async fn volumes(self, hosts: &[&Host]) -> BTreeMap<String, Result<Vec<ObservedVolume>, String>> {
        if hosts.is_empty() {
            return BTreeMap::new();
        }
        let known = KnownPaths::of_cluster(self.engines.manager.as_ref()).await;
        let known = known.map(|known| known.with_file(self.project, self.operator));
        let known = &known.map_err(|error| cause_chain(&error));
        let asked = hosts.iter().map(|host| async {
            let found = match self.engines.hosts.get(&host.name) {
                Some(engine) => Box::pin(ask(engine, known)).await,
                None if host.running => Err("this machine has no connection to it".to_owned()),
                None => Err("it does not run".to_owned()),
            };
            (found.is_ok() || self.may_have_data(&host.name)).then(|| (host.name.clone(), found))
        });
        join_all(asked).await.into_iter().flatten().collect()
    }

    /// Returns false for a host that never joined the cluster, and for one whose removal was
    /// interrupted: its data was checked then, and it is still drained.
    fn may_have_data(self, host: &str) -> bool {
        if self.nodes.is_empty() {
            let store = self.operator.certificate_store(&self.project.pool.name);
            // Adopted hosts may have had a cluster that this machine never saw.
            return known_cluster::is_cluster_recorded(store.folder()) || self.operator.adopt;
        }
        ObservedNode::of_host(self.nodes, host)
            .is_some_and(|node| node.active || !node.labels.contains_key(labels::LEAVING))
    }
}

async fn ask(engine: &Engine, known: &Result<KnownPaths, String>) -> Result<Vec<ObservedVolume>, String> {
    let listed = engine.with_timeout(ANSWER_LIMIT).volumes(&[]).await;
    let mut volumes = listed.map_err(|error| cause_chain(&error))?;
    let paths = known.as_ref()?.with_data(engine).await;
    volumes.extend(paths.map_err(|error| cause_chain(&error))?);
    Ok(volumes)
}
