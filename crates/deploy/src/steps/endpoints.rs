//! Decides which networks a container joins when it is created. It joins the others before it
//! starts.
//!
//! Engines before API 1.44 create a container with only one network. Later ones accept several, but
//! ignore the MAC address of a network that the container joins afterwards, until API 1.54.

use hoist_engine::models;

/// Adds the networks with a MAC address to the request. Returns the others, which the container
/// joins afterwards. The plan refuses such an address if the engine accepts only one network.
pub(super) fn join_at_creation(
    body: &mut models::ContainerCreateBody,
    networks: &[(String, models::EndpointSettings)],
) -> Vec<(String, models::EndpointSettings)> {
    let has_address = |(_, endpoint): &(String, models::EndpointSettings)| endpoint.mac_address.is_some();
    let (first, later): (Vec<_>, Vec<_>) = networks.iter().cloned().partition(has_address);
    if !first.is_empty() {
        let networking = body.networking_config.get_or_insert_default();
        networking.endpoints_config.get_or_insert_default().extend(first);
    }
    later
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn networks_with_mac_address_are_joined_at_creation() {
        let endpoint = |address: Option<&str>| models::EndpointSettings {
            mac_address: address.map(str::to_owned),
            ..Default::default()
        };
        let mut body = models::ContainerCreateBody::default();
        let plain = vec![("back".to_owned(), endpoint(None))];
        assert_eq!(join_at_creation(&mut body, &plain), plain);
        assert_eq!(body, models::ContainerCreateBody::default());

        let addressed = vec![("side".to_owned(), endpoint(Some("02:42:ac:11:00:06")))];
        let both = [plain.clone(), addressed.clone()].concat();
        assert_eq!(join_at_creation(&mut body, &both), plain);
        let joined = body.networking_config.unwrap().endpoints_config.unwrap();
        assert_eq!(joined, addressed.into_iter().collect());
    }
}
