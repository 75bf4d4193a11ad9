//! Finds the data on hosts that will be removed. `plan::resources::host_data` decides about the
//! consequences.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;

use hoist_engine::error::cause_chain;
use hoist_engine::observation::ObservedNode;
use hoist_engine::{Engines, labels};
use hoist_hosts::Host;
use hoist_plan::resources::host_data::HostData;

const ANSWER_LIMIT: Duration = Duration::from_secs(10);

/// Returns the data on each host, by host name. Omits hosts that do not answer and never joined the
/// cluster, because they hold none of its data. The same applies to a host whose removal was
/// interrupted: its data was checked then, and it is still drained.
pub async fn of(hosts: &[&Host], engines: &Engines, nodes: &[ObservedNode]) -> BTreeMap<String, HostData> {
    let asked = hosts.iter().map(|host| async {
        let is_leaving = |node: &ObservedNode| !node.active && node.labels.contains_key(labels::LEAVING);
        let known = ObservedNode::of_host(nodes, &host.name).is_some_and(|node| !is_leaving(node));
        let volumes = match engines.hosts.get(&host.name) {
            Some(engine) => Some(engine.with_timeout(ANSWER_LIMIT).volumes(&[]).await),
            None => None,
        };
        let data = match volumes {
            Some(Ok(volumes)) => HostData::of(&volumes),
            Some(Err(error)) if known => HostData::Unknown(cause_chain(&error)),
            None if known && !host.running => HostData::Unknown("it does not run".to_owned()),
            None if known => HostData::Unknown("it was never reached from this machine".to_owned()),
            Some(Err(_)) | None => return None,
        };
        Some((host.name.clone(), data))
    });
    join_all(asked).await.into_iter().flatten().collect()
}
