//! Tests what the loader makes of `x-pool.address`.

use hoist_compose::model::{Cidr, PoolAddress};
use hoist_test_support::compose_text::{load, loaded};

const CLOUD: &str = "openstack: {image: a, flavor: b, allow: [10.0.0.1/32], publish_to: [203.0.113.0/24, '::/0']}";
const BALANCER: &str = "{load_balancer: {floating_ip: public}}";

fn file(group: &str, address: &str) -> String {
    format!("name: shop\nservices: {{}}\nx-hosts: {{a: {{{group}}}}}\nx-pool: {{address: {address}}}")
}

#[test]
fn wrong_addresses_are_named() {
    for (group, address, words) in [
        ("local: {}", "true", "either `virtual` or"),
        ("local: {}", "{}", "either `virtual` or"),
        ("local: {}", "192.0.2.50", "{virtual: 192.0.2.50}"),
        (
            "local: {}",
            "{virtual: 10.0.0.1, load_balancer: {floating_ip: a}}",
            "either `virtual` or",
        ),
        ("local: {}", "{virtual: 10.0.0.1/24}", "without a prefix"),
        ("local: {}", "{virtual: 'fd00::1'}", "IPv4"),
        ("local: {}", "{virtual: 127.0.0.2}", "IPv4"),
        ("local: {}", BALANCER, "all OpenStack servers"),
        (CLOUD, "{virtual: 10.0.0.1}", "lets no server"),
        (CLOUD, "{load_balancer: {}}", "floating_ip"),
        (&CLOUD.replace("203.0.113.0/24, ", ""), BALANCER, "no IPv4 client"),
    ] {
        let found = load(&file(group, address)).err().unwrap_or_default();
        let said = Vec::from_iter(found.iter().map(|one| format!("{} {:?}", one.message, one.hint)));
        assert!(said.len() == 1 && said[0].contains(words), "{address}: {said:?}");
    }
}

#[test]
fn hosts_admit_the_balancer_and_it_admits_their_clients() {
    let more = ", firewall: true, allow: [10.0.0.1/32], publish_to: [203.0.113.128/25, 192.0.2.0/24]";
    let pool = loaded(&file(CLOUD, &[BALANCER, more].concat())).project.pool;
    let [subnet, clients] = ["198.19.144.0/28", "203.0.113.128/25"].map(|text| Cidr::parse(text).unwrap());
    assert!(pool.firewall.publish_to.unwrap().contains(&subnet));
    assert!(matches!(pool.ingress.address, PoolAddress::Balancer(own) if own.clients == [clients]));
}
