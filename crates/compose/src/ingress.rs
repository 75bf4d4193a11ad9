//! Reads the ingress routes in `x-ingress` of a service. Does not check that certificate files
//! exist.

mod options;

use super::findings::Findings;
use super::model::{IngressProtocol, IngressRoute, IngressTls};
use super::paths::Base;
use super::schema;
use super::tree::{Node, Value};
use super::units;

/// Returns the ingress routes of a service.
pub fn ingress_routes(service: &Node, base: &Base<'_>, findings: &mut Findings) -> Vec<IngressRoute> {
    let Some(node) = service.get("x-ingress") else {
        return Vec::new();
    };
    let node = schema::converted_copy(node, &schema::INGRESS, "x-ingress", findings);
    match &node.value {
        Value::List(list) => list
            .iter()
            .filter_map(|item| ingress_route(item, base, findings))
            .collect(),
        _ => ingress_route(&node, base, findings).into_iter().collect(),
    }
}

/// Returns the values of `basic_auth` in the routes of a service, which name secrets.
pub fn secret_references(service: &Node) -> impl Iterator<Item = &Node> {
    let routes = service
        .get("x-ingress")
        .map(|node| node.as_list().unwrap_or(std::slice::from_ref(node)));
    routes.into_iter().flatten().filter_map(|route| route.get("basic_auth"))
}

fn ingress_route(node: &Node, base: &Base<'_>, findings: &mut Findings) -> Option<IngressRoute> {
    node.as_map()?;
    let text = |key: &str| node.get(key).and_then(Node::as_text).map(str::to_owned);
    let protocol = match text("protocol").as_deref() {
        Some("tcp") => IngressProtocol::Tcp,
        _ => IngressProtocol::Http,
    };
    if protocol == IngressProtocol::Tcp {
        for key in [
            "host",
            "path",
            "health",
            "redirect_from",
            "hsts",
            "basic_auth",
            "strip_path",
            "access_log",
            "compress",
        ] {
            if let Some(entry) = node.as_map()?.get(key) {
                let message = format!("`{key}` requires `protocol: http`");
                findings.error(message, &entry.key);
            }
        }
    }
    let tls = node.get("tls").and_then(|tls| {
        let path = |key| Some(base.absolute(tls.get(key)?.as_text()?));
        Some(IngressTls {
            cert: path("cert")?,
            key: path("key"),
        })
    });
    let port = port(node, "port", findings)?;
    let listen = self::port(node, "listen", findings).unwrap_or(match (protocol, node.get("tls")) {
        (IngressProtocol::Tcp, _) => port,
        (IngressProtocol::Http, Some(_)) => 443,
        (IngressProtocol::Http, None) => 80,
    });
    let route = IngressRoute {
        port,
        listen,
        hosts: hosts(node, "host", findings),
        path: path(node, "path", findings),
        protocol,
        sticky: node.get("sticky").is_some_and(Node::is_true),
        health: path(node, "health", findings),
        drain: node
            .get("drain")
            .and_then(|node| units::parse_duration(node.as_text()?)),
        tls,
        options: options::read(node, findings),
    };
    options::check(&route, node, findings);
    Some(route)
}

fn port(node: &Node, key: &str, findings: &mut Findings) -> Option<u16> {
    let node = node.get(key)?;
    let text = node.as_text()?;
    match text.parse::<u16>() {
        Ok(port) if port > 0 => Some(port),
        _ => {
            findings.error(format!("`{key}` must be from 1 to 65535, not `{text}`"), &node.place);
            None
        }
    }
}

fn hosts(node: &Node, key: &str, findings: &mut Findings) -> Vec<String> {
    let Some(node) = node.get(key) else {
        return Vec::new();
    };
    let one = std::slice::from_ref(node);
    let mut hosts = Vec::new();
    for item in node.as_list().unwrap_or(one) {
        let Some(host) = item.as_text() else { continue };
        if is_host(host) {
            hosts.push(host.to_ascii_lowercase());
        } else {
            let hint = "write a name such as `shop.example.org` or `*.example.org`, without a port";
            findings.error_hint(format!("`{key}` cannot be `{host}`"), &item.place, hint);
        }
    }
    hosts
}

/// Returns whether a host name is valid in a `Host` header. Its first label may be `*`.
pub fn is_host(text: &str) -> bool {
    let name = text.trim_prefix("*.");
    let label = |label: &str| {
        !label.is_empty()
            && label.len() <= 63
            && !label.starts_with('-')
            && !label.ends_with('-')
            && label.bytes().all(|c| c.is_ascii_alphanumeric() || b"-_".contains(&c))
    };
    name.len() <= 253 && name.split('.').all(label)
}

/// Returns a URL path. Reports an invalid path.
fn path(node: &Node, key: &str, findings: &mut Findings) -> Option<String> {
    let node = node.get(key)?;
    let path = node.as_text()?;
    if !path.starts_with('/') || path.contains(|c: char| c.is_whitespace() || c.is_control()) {
        let message = format!("`{key}` must be a path such as `/shop`, not `{path}`");
        findings.error(message, &node.place);
        return None;
    }
    Some(path.to_owned())
}

#[cfg(test)]
mod tests;
