//! Allocates networks and IP addresses for local hosts.
//!
//! Hosts can be created in parallel, so each address is reserved before its container exists.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::net::Ipv4Addr;

use tokio::sync::Mutex;

use super::container::ADDRESS;
use super::network::{self, PoolNetwork};
use crate::HostError;
use hoist_engine::labels::{HOST, POOL};
use hoist_engine::{Engine, EngineError};

/// The networks and addresses of one run, by pool. Locked while a network is searched or created,
/// and while an address is chosen.
#[derive(Debug, Default)]
pub struct Addresses {
    /// The virtual address of the pool, which no host gets as its own.
    pub shared: Option<Ipv4Addr>,
    by_pool: Mutex<HashMap<String, PoolAddresses>>,
}

#[derive(Debug, Default)]
struct PoolAddresses {
    network: Option<PoolNetwork>,
    /// Reserved addresses, by host name.
    promised: BTreeMap<String, Ipv4Addr>,
    /// Addresses that the engine refused. Something without Hoist's labels uses them.
    refused: BTreeSet<Ipv4Addr>,
}

impl Addresses {
    /// Returns the pool's network, and creates it if it is missing. Calls `on_create` before the
    /// creation, for the key of the network's record.
    pub async fn network(
        &self,
        engine: &Engine,
        pool: &str,
        on_create: impl FnOnce() -> Result<String, HostError> + Send,
    ) -> Result<PoolNetwork, HostError> {
        let failed = |source| super::pool_failed(pool, "creating its network", source);
        let mut addresses = self.by_pool.lock().await;
        let own = addresses.entry(pool.to_owned()).or_default();
        if let Some(known) = &own.network {
            return Ok(known.clone());
        }
        let network = match network::find(engine, pool).await.map_err(failed)? {
            Some(found) => found,
            None => {
                let record = on_create()?;
                network::create(engine, pool, &record, self.shared)
                    .await
                    .map_err(failed)?
            }
        };
        own.network = Some(network.clone());
        Ok(network)
    }

    /// Reserves the lowest address that no host of the pool has and that is not reserved. Stopped
    /// hosts keep their addresses.
    pub async fn reserve(
        &self,
        engine: &Engine,
        pool: &str,
        host: &str,
        network: &PoolNetwork,
    ) -> Result<Ipv4Addr, EngineError> {
        let mut addresses = self.by_pool.lock().await;
        let own = addresses.entry(pool.to_owned()).or_default();
        if let Some(promised) = own.promised.get(host) {
            return Ok(*promised);
        }
        let containers = engine.containers(&[&format!("{POOL}={pool}"), HOST]).await?;
        let mut taken: BTreeSet<Ipv4Addr> = containers
            .iter()
            .filter_map(|container| container.labels.get(ADDRESS)?.parse().ok())
            .collect();
        taken.extend(own.promised.values());
        taken.extend(own.refused.iter().chain(&self.shared));
        let address = network
            .subnet
            .lowest_free(&taken)
            .ok_or_else(|| no_address(engine, network))?;
        own.promised.insert(host.to_owned(), address);
        Ok(address)
    }

    /// Cancels a reservation that the engine refused. The address is not reserved again.
    pub async fn refuse(&self, pool: &str, host: &str, address: Ipv4Addr) {
        let mut addresses = self.by_pool.lock().await;
        let own = addresses.entry(pool.to_owned()).or_default();
        own.promised.remove(host);
        own.refused.insert(address);
    }

    /// Releases the address of a removed host.
    pub async fn forget_host(&self, pool: &str, host: &str) {
        if let Some(own) = self.by_pool.lock().await.get_mut(pool) {
            own.promised.remove(host);
        }
    }

    /// Forgets the pool's network and addresses before the network is removed.
    pub async fn forget_pool(&self, pool: &str) {
        self.by_pool.lock().await.remove(pool);
    }
}

fn no_address(engine: &Engine, network: &PoolNetwork) -> EngineError {
    let action = format!("allocate an address on network `{}`", network.name);
    super::call_failed(engine, &action, &format!("no free address in {}", network.subnet))
}
