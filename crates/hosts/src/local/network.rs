//! Finds, creates and removes the network that a pool's local hosts share.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use hoist_engine::error::unless_missing;
use hoist_engine::labels::POOL;
use hoist_engine::models::{Ipam, IpamConfig, NetworkCreateRequest};
use hoist_engine::{Engine, EngineError};

use super::subnets::{Ipv4Subnet, free_subnet, routes};
use super::{call_failed, label};

/// How many subnets to try if the engine refuses some that seem free.
const TRIES: usize = 16;
/// Label with the random key of the network's record in the state directory.
const RECORD: &str = "dev.hoist.record";

/// A pool's network on the operator's engine.
#[derive(Debug, Clone, PartialEq)]
pub struct PoolNetwork {
    id: String,
    /// The key of its record. Networks of older versions have no label, and use their id.
    pub record: String,
    pub name: String,
    pub subnet: Ipv4Subnet,
}

pub(super) fn name(pool: &str) -> String {
    format!("hoist-{pool}")
}

/// Finds the pool's network. If parallel runs have created several, the oldest one counts.
pub async fn find(engine: &Engine, pool: &str) -> Result<Option<PoolNetwork>, EngineError> {
    let mut found = Vec::new();
    for listed in engine.networks(&[&label(POOL, pool)]).await? {
        if listed.name != name(pool) {
            continue;
        }
        let network = match engine.inspect_network(&listed.id).await {
            Err(error) if error.is_not_found() => continue,
            other => other?,
        };
        if let Some(subnet) = subnets(network.ipam).next() {
            let created = network.created.map(|date| date.to_string());
            let record = listed.labels.get(RECORD).unwrap_or(&listed.id).clone();
            found.push((created, listed.id, subnet, record));
        }
    }
    found.sort();
    Ok(found.into_iter().next().map(|(_, id, subnet, record)| PoolNetwork {
        id,
        record,
        name: name(pool),
        subnet,
    }))
}

/// Creates the pool's network on a subnet that neither the engine nor this machine uses, or on that of
/// its `shared` address.
pub async fn create(
    engine: &Engine,
    pool: &str,
    record: &str,
    shared: Option<Ipv4Addr>,
) -> Result<PoolNetwork, EngineError> {
    let mut taken = used_subnets(engine).await?;
    for _ in 0..TRIES {
        let Some(subnet) = shared.map(Ipv4Subnet::around).or_else(|| free_subnet(&taken)) else {
            break;
        };
        match engine.create_network(request(pool, subnet, record)).await {
            Ok(id) => return keep_the_oldest(engine, pool, id).await,
            // Another run has just used the subnet, or the lists do not show its user.
            Err(error) if shared.is_none() && error.to_string().contains("overlap") => taken.push(subnet),
            Err(error) => return Err(error),
        }
    }
    Err(not_created(engine, pool, "every subnet for local hosts is in use"))
}

fn not_created(engine: &Engine, pool: &str, reason: &str) -> EngineError {
    call_failed(engine, &format!("create network `{}`", name(pool)), reason)
}

fn request(pool: &str, subnet: Ipv4Subnet, record: &str) -> NetworkCreateRequest {
    NetworkCreateRequest {
        name: name(pool),
        driver: Some("bridge".into()),
        ipam: Some(Ipam {
            config: Some(vec![IpamConfig {
                subnet: Some(subnet.to_string()),
                gateway: Some(subnet.gateway().to_string()),
                ..IpamConfig::default()
            }]),
            ..Ipam::default()
        }),
        labels: Some(
            [
                (POOL.to_owned(), pool.to_owned()),
                (RECORD.to_owned(), record.to_owned()),
            ]
            .into(),
        ),
        ..NetworkCreateRequest::default()
    }
}

/// Keeps only the oldest network of the pool. Engines before 25 allow two networks with the same
/// name, so the later of two parallel runs removes its own.
async fn keep_the_oldest(engine: &Engine, pool: &str, own: String) -> Result<PoolNetwork, EngineError> {
    let oldest = find(engine, pool)
        .await?
        .ok_or_else(|| not_created(engine, pool, "the new network no longer exists"))?;
    if oldest.id != own {
        engine.remove_network(&own).await?;
    }
    Ok(oldest)
}

pub async fn used_subnets(engine: &Engine) -> Result<Vec<Ipv4Subnet>, EngineError> {
    // The file exists only on Linux. On other systems, the engine runs in a virtual machine, so the
    // local routes do not matter.
    let table = std::fs::read_to_string("/proc/net/route").unwrap_or_default();
    let mut used: BTreeSet<Ipv4Subnet> = routes(&table).into_iter().collect();
    for network in engine.networks(&[]).await? {
        match engine.inspect_network(&network.id).await {
            Ok(network) => used.extend(subnets(network.ipam)),
            Err(error) if error.is_not_found() => {}
            Err(error) => return Err(error),
        }
    }
    Ok(used.into_iter().collect())
}

fn subnets(ipam: Option<Ipam>) -> impl Iterator<Item = Ipv4Subnet> {
    let configs = ipam.and_then(|ipam| ipam.config).unwrap_or_default();
    configs
        .into_iter()
        .filter_map(|config| Ipv4Subnet::parse(config.subnet.as_deref()?))
}

/// Removes every network of the pool. If there is none, this is no error.
pub async fn remove(engine: &Engine, pool: &str) -> Result<(), EngineError> {
    let labelled = engine.networks(&[&label(POOL, pool)]).await?;
    for network in labelled.iter().filter(|network| network.name == name(pool)) {
        unless_missing(engine.remove_network(&network.id).await)?;
    }
    Ok(())
}
