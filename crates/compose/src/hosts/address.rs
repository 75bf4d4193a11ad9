//! Reads `x-pool.address`, and admits its load balancer to the hosts.

use std::net::Ipv4Addr;

use sha2::{Digest, Sha256};

use crate::findings::Findings;
use crate::model::{Cidr, GroupProvider, HostGroup, LoadBalancer, PoolAddress};
use crate::tree::Node;
use crate::{Project, schema};

/// What is wrong, and what to do.
type Refusal = (&'static str, &'static str);

pub(crate) fn apply(project: &mut Project, tree: &Node, findings: &mut Findings) {
    let Some(pool) = tree.get("x-pool").filter(|pool| pool.get("address").is_some()) else {
        return;
    };
    // `super::pool` has reported these findings.
    let pool = schema::converted_copy(pool, &schema::POOL_SETTINGS, "x-pool", &mut Findings::default());
    let Some(node) = pool.get("address").filter(|node| !node.is_invalid()) else {
        return;
    };
    let read = match (node.get("virtual"), node.get("load_balancer")) {
        (Some(address), None) => address.as_text().map(|text| virtual_address(project, text)),
        (None, Some(own)) => super::text(own, "floating_ip").map(|text| load_balancer(project, text, own)),
        _ if node.scalar_text().as_deref() == Some("false") => Some(Ok(PoolAddress::None)),
        _ => Some(Err((
            "`address` needs either `virtual` or `load_balancer`",
            "write `{virtual: 192.0.2.50}`, `{load_balancer: {floating_ip: public}}` or `false`",
        ))),
    };
    match read {
        Some(Ok(address)) => project.pool.ingress.address = address,
        Some(Err((message, hint))) => findings.error_hint(message, &node.place, hint),
        None => {}
    }
}

fn is_in_cloud(group: &HostGroup) -> bool {
    matches!(group.provider, GroupProvider::Openstack(_))
}

fn virtual_address(project: &Project, text: &str) -> Result<PoolAddress, Refusal> {
    if project.hosts.values().any(is_in_cloud) {
        return Err((
            "OpenStack lets no server take over a `virtual` address",
            "use `address: {load_balancer: {floating_ip: NETWORK}}`",
        ));
    }
    let is_usable = |own: &Ipv4Addr| (1..224).contains(&own.octets()[0]) && !own.is_loopback() && !own.is_link_local();
    text.parse().ok().filter(is_usable).map(PoolAddress::Virtual).ok_or((
        "`virtual` is not an IPv4 address that a host can have",
        "write a free address of the hosts' network, without a prefix length, such as `192.0.2.50`",
    ))
}

fn load_balancer(project: &mut Project, floating_ip: String, node: &Node) -> Result<PoolAddress, Refusal> {
    if !project.hosts.values().all(is_in_cloud) {
        return Err((
            "`load_balancer` needs a pool whose hosts are all OpenStack servers",
            "for other machines on one network, use `address: {virtual: ADDRESS}`",
        ));
    }
    let (subnet, mut clients) = (subnet_of(&project.pool.name), Cidr::any());
    clients.retain(|network| network.address.is_ipv4());
    let of_groups = project
        .hosts
        .values_mut()
        .filter_map(|group| match &mut group.provider {
            GroupProvider::Openstack(own) => Some(&mut own.publish_to),
            _ => None,
        });
    let firewall = &mut project.pool.firewall;
    for admitted in of_groups.chain(firewall.publish_to.as_mut().filter(|_| firewall.enabled == Some(true))) {
        clients = common(&clients, admitted);
        if !common(&[subnet], admitted).contains(&subnet) {
            admitted.push(subnet);
        }
    }
    if clients.is_empty() {
        return Err((
            "`publish_to` admits no IPv4 client to the load balancer",
            "add an IPv4 network to `publish_to`",
        ));
    }
    Ok(PoolAddress::Balancer(LoadBalancer {
        floating_ip,
        subnet,
        clients,
        provider: super::text(node, "provider"),
        flavor: super::text(node, "flavor"),
    }))
}

/// Returns the addresses that both lists have.
fn common(one: &[Cidr], other: &[Cidr]) -> Vec<Cidr> {
    let pairs = one.iter().flat_map(|one| other.iter().map(move |other| (*one, *other)));
    let narrower = |(one, other): (Cidr, Cidr)| if one.prefix > other.prefix { one } else { other };
    let shared = pairs.filter(|(one, other)| one.overlaps(*other)).map(narrower);
    shared
        .map(|own| Cidr {
            address: own.network(),
            ..own
        })
        .collect()
}

/// Returns a part of 198.18.0.0/15 (RFC 2544), from which no client comes. It depends on the pool, because pools
/// can share a router. Existing balancers have it, so it must never change.
fn subnet_of(pool: &str) -> Cidr {
    let digest = Sha256::digest(pool);
    Cidr {
        address: [198, 18 | digest[0] & 1, digest[1], digest[2] & 0xf0].into(),
        prefix: 28,
    }
}
