//! Chooses the addresses of a new cluster's overlay networks, and finds host networks that overlap
//! them.
//!
//! Swarm ignores the hosts' own networks when it assigns subnets. A container cannot reach a
//! machine whose address belongs to one of its overlay networks.

use std::net::IpAddr;

use crate::ReadyHost;
use hoist_compose::model::Cidr;
use hoist_engine::observation::ObservedNetwork;

/// The first two bytes of the ranges to try, in order. Sites and examples mostly number their
/// networks from the beginning of `10.0.0.0/8`. The last range is from RFC 6598.
const CANDIDATES: [[u8; 2]; 9] = [
    [10, 128],
    [10, 160],
    [10, 64],
    [10, 96],
    [10, 224],
    [10, 192],
    [10, 32],
    [10, 0],
    [100, 64],
];
/// Gives 512 subnets of size /20.
const PREFIX: u8 = 11;

/// Returns the address range for a new cluster: `wanted`, or one that the hosts do not use.
///
/// # Errors
///
/// The reason, if a host has an address in `wanted` or in every range that Hoist tries.
pub(super) fn choose(wanted: Option<Cidr>, hosts: &[ReadyHost]) -> Result<Cidr, String> {
    let conflict = |range: Cidr| {
        let mut all = hosts.iter();
        all.find_map(|host| Some((&host.host.name, networks_of(host).find(|own| own.overlaps(range))?)))
    };
    if let Some(range) = wanted {
        return match conflict(range) {
            None => Ok(range),
            Some((host, own)) => Err(format!(
                "the range {range} of `x-pool.networks` overlaps the network {own} of host `{host}`"
            )),
        };
    }
    let candidates = CANDIDATES.map(|[first, second]| Cidr {
        address: IpAddr::from([first, second, 0, 0]),
        prefix: PREFIX,
    });
    let is_routed = |range: &Cidr| {
        let mut routes = hosts.iter().flat_map(|host| host.facts.interfaces.routes());
        routes.any(|route| route.overlaps(*range))
    };
    let free = candidates.into_iter().filter(|range| conflict(*range).is_none());
    free.min_by_key(is_routed)
        .ok_or_else(|| "the networks of the hosts overlap every default range for overlay networks".to_owned())
}

/// Returns why a host must not join a cluster with these networks. A host network that one of the
/// `members` has too is no reason, because the new host changes nothing about it.
pub(super) fn overlap(host: &ReadyHost, members: &[&ReadyHost], networks: &[ObservedNetwork]) -> Option<String> {
    let is_known = |own: &Cidr| (members.iter()).any(|member| networks_of(member).any(|known| known == *own));
    let overlays = || (networks.iter()).filter(|found| found.host.is_none() && found.driver == "overlay");
    networks_of(host).filter(|own| !is_known(own)).find_map(|own| {
        overlays().find_map(|found| {
            let subnet = found.subnets().find(|subnet| subnet.overlaps(own))?;
            Some(format!(
                "the network {own} of host `{}` overlaps the cluster's network `{}` ({subnet})",
                host.host.name, found.name
            ))
        })
    })
}

fn networks_of(host: &ReadyHost) -> impl Iterator<Item = Cidr> + '_ {
    let interfaces = &host.facts.interfaces;
    // Behind NAT, no interface has the address at which the other hosts reach this one.
    let own = Cidr::parse(&host.private_address).filter(|own| interfaces.mtu_at(own.address).is_none());
    interfaces.networks().chain(own)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_ready_host;
    use hoist_engine::models::{Ipam, IpamConfig};

    fn host(address: &str, routes: &[&str]) -> ReadyHost {
        let mut host = test_ready_host();
        host.private_address = Cidr::parse(address).unwrap().address.to_string();
        host.facts.interfaces.add_address(&format!("{address} 1500"));
        routes.iter().for_each(|to| host.facts.interfaces.add_route(to));
        host
    }

    #[test]
    fn default_range_avoids_networks_and_routes_of_hosts() {
        for (address, routes, range) in [
            ("10.0.0.7/24", &["0.0.0.0/1"][..], "10.128.0.0/11"),
            ("10.130.0.7/32", &["10.170.0.0/16"], "10.64.0.0/11"),
            ("10.0.0.7/8", &[], "100.64.0.0/11"),
            ("192.168.0.4/24", &["10.0.0.0/8", "100.64.0.0/10"], "10.128.0.0/11"),
        ] {
            assert_eq!(choose(None, &[host(address, routes)]).unwrap().to_string(), range);
        }
        choose(None, &[host("10.0.0.7/8", &[]), host("100.64.0.1/10", &[])]).unwrap_err();
    }

    #[test]
    fn range_of_the_file_must_not_overlap_a_host_network() {
        let hosts = [host("10.65.0.7/15", &["10.66.0.0/16"])];
        assert_eq!(
            choose(Cidr::parse("10.64.0.0/16"), &hosts).unwrap_err(),
            "the range 10.64.0.0/16 of `x-pool.networks` overlaps the network 10.64.0.0/15 of host `web-1`"
        );
        choose(Cidr::parse("10.66.0.0/16"), &hosts).unwrap();
    }

    #[test]
    fn new_host_must_not_bring_an_overlap() {
        let mut ingress = ObservedNetwork {
            name: "ingress".to_owned(),
            driver: "overlay".to_owned(),
            ..ObservedNetwork::default()
        };
        ingress.definition.ipam = Some(Ipam {
            config: Some(vec![IpamConfig {
                subnet: Some("10.128.0.0/20".to_owned()),
                ..IpamConfig::default()
            }]),
            ..Ipam::default()
        });
        let (networks, new) = ([ingress], host("10.128.3.7/24", &[]));
        let reason = overlap(&new, &[&host("10.0.0.5/24", &[])], &networks).unwrap();
        assert!(reason.ends_with("network `ingress` (10.128.0.0/20)"), "{reason}");
        assert_eq!(overlap(&new, &[&host("10.128.3.5/24", &[])], &networks), None);
        assert_eq!(overlap(&host("10.129.0.7/24", &[]), &[], &networks), None);
    }
}
