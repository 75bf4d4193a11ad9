//! Tests what the loader makes of `x-pool.address`.

use hoist_compose::model::{Cidr, PoolAddress, Protocol};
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

#[test]
fn open_ports_need_a_protocol_and_a_firewall() {
    let file = |pool: &str| file("local: {}", &format!("{{virtual: 10.0.0.9}}, {pool}"));
    let with = |ports: &str| file(&format!("firewall: true, allow: [10.0.0.1], open_ports: [{ports}]"));
    let ports = loaded(&with("51820/udp, 9100/tcp")).project.pool.firewall.open_ports;
    assert_eq!(ports, [(51820, Protocol::Udp), (9100, Protocol::Tcp)]);
    for (wrong, words) in [
        (with("'51820'"), "such as `51820/udp`"),
        (with("0/udp"), "such as `51820/udp`"),
        (with("'1/udp accept'"), "such as `51820/udp`"),
        (file("open_ports: [1/udp]"), "no effect without `firewall`"),
    ] {
        let found = load(&wrong).err().unwrap_or_default();
        assert!(found.len() == 1 && found[0].message.contains(words), "{found:?}");
    }
}
