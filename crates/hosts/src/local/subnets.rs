//! Chooses a free subnet for a pool and free addresses for its hosts. Pure arithmetic on IPv4
//! addresses.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

/// The range for the pools' subnets, each with a prefix of 24 bits.
///
/// It avoids the engine's default ranges (172.17.0.0/12 and 192.168.0.0/16), which the engines
/// inside local hosts use too. It also avoids the first subnets of overlay networks, which start at
/// the low end of 10.0.0.0/8.
const RANGE: Ipv4Subnet = Ipv4Subnet {
    first: Ipv4Addr::new(10, 213, 0, 0),
    bits: 16,
};
const POOL_BITS: u8 = 24;

/// An IPv4 subnet without host bits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Ipv4Subnet {
    first: Ipv4Addr,
    bits: u8,
}

impl Ipv4Subnet {
    fn new(address: Ipv4Addr, bits: u8) -> Option<Ipv4Subnet> {
        (bits <= 32).then(|| Ipv4Subnet {
            first: Ipv4Addr::from_bits(address.to_bits() & mask(bits)),
            bits,
        })
    }

    /// Parses a subnet such as `10.213.0.0/24`; `None` if it is not IPv4.
    pub fn parse(text: &str) -> Option<Ipv4Subnet> {
        let (address, bits) = text.split_once('/')?;
        Ipv4Subnet::new(address.parse().ok()?, bits.parse().ok()?)
    }

    /// Returns the subnet for a pool that contains this address.
    pub fn around(address: Ipv4Addr) -> Ipv4Subnet {
        Ipv4Subnet {
            first: Ipv4Addr::from_bits(address.to_bits() & mask(POOL_BITS)),
            bits: POOL_BITS,
        }
    }

    pub fn overlaps(self, other: Ipv4Subnet) -> bool {
        let common = mask(self.bits.min(other.bits));
        self.first.to_bits() & common == other.first.to_bits() & common
    }

    /// Returns the first address, which the engine's bridge uses.
    pub fn gateway(self) -> Ipv4Addr {
        Ipv4Addr::from_bits(self.first.to_bits() | 1)
    }

    /// Returns the lowest host address that is not in `taken`; `None` if the subnet is full.
    pub fn lowest_free(self, taken: &BTreeSet<Ipv4Addr>) -> Option<Ipv4Addr> {
        let broadcast = self.first.to_bits() | !mask(self.bits);
        (self.gateway().to_bits() + 1..broadcast)
            .map(Ipv4Addr::from_bits)
            .find(|address| !taken.contains(address))
    }
}

impl std::fmt::Display for Ipv4Subnet {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}/{}", self.first, self.bits)
    }
}

fn mask(bits: u8) -> u32 {
    u32::MAX.checked_shl(32 - u32::from(bits)).unwrap_or(0)
}

/// Returns the lowest subnet for a pool that overlaps none of `taken`.
pub fn free_subnet(taken: &[Ipv4Subnet]) -> Option<Ipv4Subnet> {
    let first = RANGE.first.to_bits();
    (first..=first | !mask(RANGE.bits))
        .step_by(1 << (32 - POOL_BITS))
        .map(|first| Ipv4Subnet {
            first: Ipv4Addr::from_bits(first),
            bits: POOL_BITS,
        })
        .find(|subnet| !taken.iter().any(|other| other.overlaps(*subnet)))
}

/// Returns the destinations in `/proc/net/route`. Leaves out the default route, because it overlaps
/// every subnet.
pub fn routes(table: &str) -> Vec<Ipv4Subnet> {
    // Columns: interface, destination, gateway, flags, and later the mask (the eighth). Addresses
    // are little-endian hexadecimal.
    let address = |text: &str| u32::from_str_radix(text, 16).ok().map(u32::swap_bytes);
    table
        .lines()
        .skip(1)
        .filter_map(|line| {
            let columns: Vec<&str> = line.split_whitespace().collect();
            let destination = address(columns.get(1)?)?;
            let bits = u8::try_from(address(columns.get(7)?)?.leading_ones()).ok()?;
            Ipv4Subnet::new(Ipv4Addr::from_bits(destination), bits)
        })
        .filter(|route| route.bits > 0)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn subnet(text: &str) -> Ipv4Subnet {
        Ipv4Subnet::parse(text).unwrap()
    }

    #[test]
    fn lowest_unused_subnet_is_selected() {
        assert_eq!(free_subnet(&[]), Some(subnet("10.213.0.0/24")));
        let taken = [
            subnet("10.213.0.0/23"),
            subnet("172.17.0.0/16"),
            subnet("10.213.3.64/26"),
        ];
        assert_eq!(free_subnet(&taken), Some(subnet("10.213.2.0/24")));
    }

    #[test]
    fn no_subnet_is_free_if_the_whole_range_is_used() {
        assert_eq!(free_subnet(&[subnet("10.0.0.0/8")]), None);
    }

    #[test]
    fn subnet_overlap_is_symmetric() {
        assert!(subnet("10.0.0.0/8").overlaps(subnet("10.213.0.0/24")));
        assert!(subnet("10.213.0.0/24").overlaps(subnet("10.0.0.0/8")));
        assert!(subnet("0.0.0.0/0").overlaps(subnet("10.213.0.0/24")));
        assert!(!subnet("10.213.0.0/24").overlaps(subnet("10.213.1.0/24")));
    }

    #[test]
    fn hosts_get_the_lowest_free_address_after_the_gateway() {
        let network = subnet("10.213.4.0/24");
        let second = Ipv4Addr::new(10, 213, 4, 2);
        assert_eq!(network.gateway(), Ipv4Addr::new(10, 213, 4, 1));
        assert_eq!(network.lowest_free(&BTreeSet::new()), Some(second));
        assert_eq!(
            network.lowest_free(&BTreeSet::from([second])),
            Some(Ipv4Addr::new(10, 213, 4, 3))
        );
    }

    #[test]
    fn full_subnet_has_no_free_address() {
        let network = subnet("10.213.4.0/30");
        assert_eq!(
            network.lowest_free(&BTreeSet::from([Ipv4Addr::new(10, 213, 4, 2)])),
            None
        );
    }

    #[test]
    fn routing_table_is_parsed_without_the_default_route() {
        let table = "Iface\tDestination\tGateway\tFlags\tRefCnt\tUse\tMetric\tMask\tMTU\tWindow\tIRTT\n\
                     eth0\t00000000\t0100000A\t0003\t0\t0\t0\t00000000\t0\t0\t0\n\
                     tun0\t0000D50A\t00000000\t0001\t0\t0\t0\t00FFFFFF\t0\t0\t0\n\
                     broken line\n";
        assert_eq!(routes(table), [subnet("10.213.0.0/24")]);
    }

    #[test]
    fn invalid_ipv4_subnets_are_rejected() {
        for text in ["fd00::/64", "10.0.0.0", "10.0.0.0/33", ""] {
            assert_eq!(Ipv4Subnet::parse(text), None, "{text}");
        }
    }
}
