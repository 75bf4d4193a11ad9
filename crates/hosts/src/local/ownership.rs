//! Decides which containers and networks with a pool's labels belong to it.
//!
//! A container is recorded before it gets its keys and starts, and a network before it is created.
//! An interrupted run therefore leaves nothing that the next one refuses.

use std::io;

use serde::{Deserialize, Serialize};

use super::network::{self, PoolNetwork};
use super::{LocalProvider, container, is_complete, label, pool_failed};
use crate::records::Records;
use crate::{HostError, ProviderKind};
use hoist_engine::labels::{HOST, HOST_KEY, POOL};
use hoist_engine::observation::ObservedContainer;

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct HostRecord {
    pub name: String,
    pub container: String,
    pub host_key: String,
}

impl HostRecord {
    fn claimed_by(container: &ObservedContainer) -> HostRecord {
        let label = |key: &str| container.labels.get(key).cloned().unwrap_or_default();
        HostRecord {
            name: label(HOST),
            container: container.id.clone(),
            host_key: label(HOST_KEY),
        }
    }
}

/// Returns whether a container has the name that Hoist gives to the host in its labels.
pub(super) fn has_host_name(found: &ObservedContainer, pool: &str) -> bool {
    found
        .labels
        .get(HOST)
        .is_some_and(|host| found.name == container::container_name(pool, host))
}

impl LocalProvider {
    fn records(&self, pool: &str) -> Records {
        Records::new(&self.state, pool, ProviderKind::Local)
    }

    pub(super) fn change_records<T>(
        &self,
        pool: &str,
        change: impl FnOnce(&Records) -> io::Result<T>,
    ) -> Result<T, HostError> {
        let records = self.records(pool);
        change(&records).map_err(|source| HostError::State {
            action: "writing",
            path: records.folder,
            source,
        })
    }

    /// Lists the pool's hosts, and containers that an interrupted run may have left before their
    /// first start. Returns them, and the names of containers that have only the labels of a host.
    ///
    /// # Errors
    ///
    /// [`HostError::Unrecorded`] for containers that another operator may have created.
    pub(super) async fn sorted_containers(
        &self,
        pool: &str,
    ) -> Result<(Vec<ObservedContainer>, Vec<String>), HostError> {
        let listed = self.engine.containers(&[&label(POOL, pool), HOST]).await;
        let listed = listed.map_err(|source| pool_failed(pool, "listing local hosts", source))?;
        let (mut own, mut ignored, mut resources) = (Vec::new(), Vec::new(), Vec::new());
        for found in listed {
            let claimed = HostRecord::claimed_by(&found);
            let is_recorded = self.records(pool).get::<HostRecord>(&found.id).as_ref() == Some(&claimed);
            if !is_recorded && !has_host_name(&found, pool) {
                ignored.push(found.name);
                continue;
            }
            if !is_recorded && is_complete(&found) {
                if !self.adopt {
                    let container = format!("container `{}`", found.name);
                    resources.push(
                        self.records(pool)
                            .describe_unrecorded::<HostRecord>(&found.id, container),
                    );
                    continue;
                }
                self.change_records(pool, |records| records.put(&found.id, &claimed))?;
                self.warn
                    .show(format!("adopted container `{}` as host `{}`", found.name, claimed.name));
            }
            own.push(found);
        }
        match resources.is_empty() {
            true => Ok((own, ignored)),
            false => Err(HostError::Unrecorded {
                pool: pool.to_owned(),
                resources,
            }),
        }
    }

    /// Checks the network that has the pool's name and label, if there is one.
    pub(super) async fn check_existing_network(&self, pool: &str) -> Result<(), HostError> {
        let found = network::find(&self.engine, pool).await;
        let found = found.map_err(|source| pool_failed(pool, "finding its network", source))?;
        found.map_or(Ok(()), |network| self.check_network(pool, &network))
    }

    /// Fails unless the operator has created the network or adopts it.
    pub(super) fn check_network(&self, pool: &str, network: &PoolNetwork) -> Result<(), HostError> {
        if self.records(pool).get::<String>(&network.record).is_some() {
            return Ok(());
        }
        if self.adopt {
            return self.change_records(pool, |records| records.put(&network.record, &network.name));
        }
        let resource = format!("network `{}`", network.name);
        Err(HostError::Unrecorded {
            pool: pool.to_owned(),
            resources: vec![
                self.records(pool)
                    .describe_unrecorded::<String>(&network.record, resource),
            ],
        })
    }
}
