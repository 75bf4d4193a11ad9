//! Chooses the addresses of a new cluster's overlay networks.

/// Returns the address range for overlay networks, in CIDR; `None` for the engine's default.
///
/// By default, the engine assigns subnets from `10.0.0.0/24` upwards and ignores the hosts' own
/// networks. Many clouds number their hosts from the same range, and such hosts would lose contact
/// with each other.
pub(super) fn overlay_addresses<'a>(mut hosts: impl Iterator<Item = &'a str>) -> Option<&'static str> {
    let near_the_beginning = |address: &str| {
        let address: Option<std::net::Ipv4Addr> = address.parse().ok();
        address.is_some_and(|address| address.octets()[0] == 10 && address.octets()[1] < 16)
    };
    hosts.any(near_the_beginning).then_some("10.128.0.0/11")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overlay_networks_avoid_the_host_addresses() {
        assert_eq!(
            overlay_addresses(["10.213.0.2", "192.168.0.4", "fd00::5"].into_iter()),
            None
        );
        assert_eq!(
            overlay_addresses(["192.168.0.4", "10.0.0.7"].into_iter()),
            Some("10.128.0.0/11")
        );
    }
}
