//! Lists the resources that are created with the first local host of a pool: network, client key
//! and host image.

use std::net::Ipv4Addr;

use super::subnets::{Ipv4Subnet, free_subnet};
use super::{LocalProvider, keys, network, pool_failed};
use crate::{HostChanges, HostError, ResourceAction, ResourceChange};
use hoist_compose::model::{GroupProvider, LocalHosts};

/// Returns the missing resources for new local hosts. The result is empty if there are no such
/// hosts.
pub async fn missing(
    provider: &LocalProvider,
    pool: &str,
    hosts: &HostChanges,
) -> Result<Vec<ResourceChange>, HostError> {
    let engine = &provider.engine;
    let mut bases: Vec<&LocalHosts> = Vec::new();
    for request in hosts.create.iter().chain(&hosts.replace) {
        if let GroupProvider::Local(settings) = &request.settings
            && !bases
                .iter()
                .any(|own| own.image == settings.image && own.bare == settings.bare)
        {
            bases.push(settings);
        }
    }
    let mut missing = Vec::new();
    if bases.is_empty() {
        return Ok(missing);
    }
    let mut add = |kind, name: String, why: &str| {
        missing.push(ResourceChange {
            kind,
            name,
            change: ResourceAction::Create,
            why: why.into(),
        });
    };
    let check_failed = |source| pool_failed(pool, "checking the shared resources of local hosts", source);
    if network::find(engine, pool).await.map_err(check_failed)?.is_none() {
        if let Some(address) = provider.addresses.shared {
            check_shared(address, &network::used_subnets(engine).await.map_err(check_failed)?)?;
        }
        add("network", network::name(pool), "missing");
    }
    if !keys::client_key_file(&provider.state, pool).exists() {
        add(
            "key",
            format!("pools/{pool}/{}", keys::CLIENT_KEY),
            "missing on this machine",
        );
    }
    for base in bases {
        if provider.images.is_missing(engine, base).await.map_err(check_failed)? {
            add("host image", format!("from {}", base.image), "not built yet");
        }
    }
    Ok(missing)
}

/// Fails if a new pool cannot have the network of its virtual address.
fn check_shared(address: Ipv4Addr, used: &[Ipv4Subnet]) -> Result<(), HostError> {
    let subnet = Ipv4Subnet::around(address);
    let reason = match used.iter().find(|other| other.overlaps(subnet)) {
        Some(other) => format!("local hosts need the network {subnet} for it, but this machine uses {other}"),
        None if (2..255).contains(&address.octets()[3]) => return Ok(()),
        None => format!("no host of the network {subnet} can have it"),
    };
    let free = free_subnet(used).unwrap_or(subnet).gateway();
    Err(HostError::Address {
        address: address.to_string(),
        reason,
        hint: format!(
            "choose another one, such as {}",
            Ipv4Addr::from_bits(free.to_bits() + 249)
        ),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hint_names_a_virtual_address_that_works() {
        let used = [Ipv4Subnet::parse("10.213.0.0/23").unwrap()];
        let hint = |last: [u8; 2]| check_shared([10, 213, last[0], last[1]].into(), &used).err()?.hint();
        assert!(
            [[1, 50], [2, 1], [2, 255]]
                .into_iter()
                .all(|last| hint(last).unwrap().ends_with("10.213.2.250"))
        );
        assert_eq!(hint([2, 250]), None);
    }
}
