//! Reads `x-pool.dns`.

use std::net::{IpAddr, SocketAddr};

use crate::findings::Findings;
use crate::model::DnsZone;
use crate::tree::Node;
use crate::typed::read::{entries, list, text};

pub(super) fn listed(tree: &Node) -> &[Node] {
    tree.get("x-pool").map_or(&[], |pool| list(pool, "dns"))
}

fn is_name(text: &str) -> bool {
    crate::ingress::is_host(text) && !text.starts_with('*')
}

fn with_port(server: &str) -> Option<String> {
    if let Ok(address) = server
        .parse()
        .or_else(|_| server.parse().map(|own: IpAddr| SocketAddr::new(own, 53)))
    {
        return Some(address.to_string());
    }
    let (name, port) = server.split_once(':').unwrap_or((server, "53"));
    let is_valid = is_name(&name.trim_end_matches('.').to_ascii_lowercase()) && port.parse::<u16>().is_ok();
    is_valid.then(|| format!("{name}:{port}"))
}

/// Returns a zone without its secret for each entry.
pub(super) fn read(tree: &Node, findings: &mut Findings) -> Vec<DnsZone> {
    let mut all = Vec::<DnsZone>::new();
    for node in listed(tree) {
        let [name, provider] = ["zone", "provider"].map(|key| text(node, key).unwrap_or_default());
        let name = name.trim_end_matches('.').to_ascii_lowercase();
        let mut refuse = |key: &str, message: String, hint: &str| {
            findings.error_hint(message, &node.get(key).unwrap_or(node).place, hint);
        };
        if !is_name(&name) {
            refuse(
                "zone",
                format!("`{name}` is not the name of a zone"),
                "write a name such as `example.org`",
            );
        } else if all.iter().any(|other| other.name == name) {
            refuse("zone", format!("zone `{name}` is listed twice"), "remove one entry");
        }
        const SERVER: &str = "name the primary server of the zone, such as `ns1.example.org` or `192.0.2.1:5353`";
        for (key, is_needed, hint) in [
            ("server", provider == "rfc2136", SERVER),
            (
                "secret",
                provider != "designate",
                "name the entry of the top-level `secrets:` that has the key or token",
            ),
        ] {
            match (is_needed, text(node, key)) {
                (true, None) => refuse("provider", format!("provider `{provider}` needs `{key}`"), hint),
                (false, Some(_)) => refuse(key, format!("provider `{provider}` has no `{key}`"), "remove it"),
                _ => {}
            }
        }
        let server = text(node, "server").map(|own| with_port(&own));
        if server == Some(None) {
            refuse("server", "`server` is not a name or an address".to_owned(), SERVER);
        }
        if provider == "designate" && entries(tree, "x-hosts").all(|(_, own)| own.value.get("openstack").is_none()) {
            let hint =
                "it uses their cloud's login; use another provider, or `dns: []` in an environment with other hosts";
            refuse(
                "provider",
                "provider `designate` needs hosts on OpenStack".to_owned(),
                hint,
            );
        }
        all.push(DnsZone {
            name,
            provider,
            server: server.flatten(),
            secret: None,
        });
    }
    all
}
