//! Describes the network interfaces and routes of a host, and derives the MTU that its containers
//! can use.

use std::net::IpAddr;

use hoist_compose::model::Cidr;
use hoist_engine::networks::DEFAULT_MTU;

/// A route with a shorter prefix counts as a default route: VPNs split theirs into two `/1` routes.
const SHORTEST_PREFIX: u8 = 8;

/// The addresses and routes of a host.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Interfaces {
    /// Each address with the prefix length of its network, and the MTU of its interface in bytes.
    addresses: Vec<(Cidr, u32)>,
    routes: Vec<Cidr>,
}

impl Interfaces {
    /// Adds a line `ADDRESS/LENGTH MTU`. Ignores lines in another format.
    pub(super) fn add_address(&mut self, line: &str) {
        let parse = |(address, mtu): (&str, &str)| Some((Cidr::parse(address)?, mtu.trim().parse().ok()?));
        self.addresses.extend(line.split_once(' ').and_then(parse));
    }

    /// Adds the destination of a route, unless it is a default route.
    pub(super) fn add_route(&mut self, destination: &str) {
        (self.routes).extend(Cidr::parse(destination).filter(|to| to.prefix >= SHORTEST_PREFIX));
    }

    /// Returns the networks that the host has an address in.
    pub(super) fn networks(&self) -> impl Iterator<Item = Cidr> + '_ {
        self.addresses.iter().map(|(own, _)| Cidr {
            address: own.network(),
            ..*own
        })
    }

    /// Returns the destinations of the host's routes.
    pub(super) fn routes(&self) -> impl Iterator<Item = Cidr> + '_ {
        self.routes.iter().copied()
    }

    /// Returns the MTU of the interface with this address.
    pub(super) fn mtu_at(&self, address: IpAddr) -> Option<u32> {
        let found = self.addresses.iter().find(|(own, _)| own.address == address);
        found.map(|(_, mtu)| *mtu)
    }
}

impl super::ReadyHost {
    /// Returns whether the internet can reach the host: by an address of its own, or by the one of its login.
    pub fn is_public(&self) -> bool {
        let of_interfaces = self
            .facts
            .interfaces
            .addresses
            .iter()
            .map(|(network, _)| network.address);
        of_interfaces.chain(self.host.login.address.parse()).any(is_public)
    }
}

fn is_public(address: IpAddr) -> bool {
    match address {
        IpAddr::V4(address) => {
            let is_behind_carrier = matches!(address.octets(), [100, 64..128, ..]);
            !(address.is_private() || address.is_loopback() || address.is_link_local() || is_behind_carrier)
        }
        IpAddr::V6(address) => (0x2000..0x4000).contains(&address.segments()[0]),
    }
}

impl super::Facts {
    /// Returns the MTU that bridges need for packets to the outside. `None` if Docker's default
    /// fits.
    pub(super) fn outbound_mtu(&self) -> Option<u32> {
        let mtu = self.interfaces.mtu_at(self.private_address?);
        mtu.filter(|mtu| *mtu < DEFAULT_MTU)
    }
}

impl super::ReadyHost {
    /// Returns the MTU of the interface that carries the cluster's traffic. If no interface has the
    /// host's address, as behind NAT, it is the one with the default route.
    pub(super) fn cluster_mtu(&self) -> Option<u32> {
        let addresses = [self.private_address.parse().ok(), self.facts.private_address];
        let mut addresses = addresses.into_iter().flatten();
        addresses.find_map(|address| self.facts.interfaces.mtu_at(address))
    }
}

#[cfg(test)]
mod tests {
    use crate::test_ready_host;

    #[test]
    fn only_addresses_of_the_internet_are_public() {
        for (line, is_public) in [
            ("10.0.0.5/24 1500", false),
            ("100.64.1.1/10 1280", false),
            ("fd00::1/64 1500", false),
            ("203.0.113.9/32 1500", true),
            ("2001:db8::1/64 1500", true),
        ] {
            let mut host = test_ready_host();
            host.host.login.address = "server".to_owned();
            host.facts.interfaces.add_address(line);
            assert_eq!(host.is_public(), is_public, "{line}");
        }
    }

    #[test]
    fn mtu_comes_from_the_interface_that_is_used() {
        let mut host = test_ready_host();
        assert_eq!((host.cluster_mtu(), host.facts.outbound_mtu()), (None, None));
        for line in ["10.0.0.5/24 1500", "192.168.7.2/24 1420", "10.1.1.1/24 ", "nonsense"] {
            host.facts.interfaces.add_address(line);
        }
        host.private_address = "192.168.7.2".to_owned();
        assert_eq!((host.cluster_mtu(), host.facts.outbound_mtu()), (Some(1420), None));
        host.private_address = "203.0.113.9".to_owned();
        assert_eq!(host.cluster_mtu(), Some(1500));
        host.facts.private_address = "192.168.7.2".parse().ok();
        assert_eq!(host.facts.outbound_mtu(), Some(1420));
    }
}
