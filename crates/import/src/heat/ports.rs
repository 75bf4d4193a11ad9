//! Translates the port bindings and port specifications of a container.

use docker_compose_types::{Port, PublishedPort};

use crate::conversion::OutputPath;

use super::functions::{HeatValue, LocatedValue};
use super::translator::Translator;

/// A port that a container publishes on its host.
#[derive(Debug, Clone)]
pub(crate) struct HeatPublishedPort {
    /// Group of the host, if the template contains it.
    pub group: Option<String>,
    /// The port on the host, as text.
    pub host: String,
    pub service: String,
    /// The port in the container.
    pub container: String,
    /// `tcp`, `udp` or `sctp`.
    pub protocol: String,
}

/// One binding: the port in the container with its protocol, and the address and port on the host.
#[derive(Debug, Clone)]
pub(crate) struct Binding {
    pub container: String,
    pub protocol: Option<String>,
    pub host_ip: Option<String>,
    /// `None` means any free port.
    pub host: Option<String>,
}

impl Binding {
    /// Returns the long syntax, or `None` if the container port is not a number.
    pub(crate) fn long(&self) -> Option<Port> {
        Some(Port {
            target: self.container.parse().ok()?,
            host_ip: self.host_ip.clone(),
            published: self.host.as_ref().map(|host| {
                host.parse()
                    .map_or_else(|_| PublishedPort::Range(host.clone()), PublishedPort::Single)
            }),
            protocol: self.protocol.clone(),
            mode: None,
        })
    }

    /// Returns the short syntax.
    pub(crate) fn short(&self) -> String {
        let mut text = String::new();
        if let Some(ip) = &self.host_ip {
            text.push_str(&format!("{ip}:"));
        }
        if let Some(host) = &self.host {
            text.push_str(&format!("{host}:"));
        }
        text.push_str(&self.container);
        if let Some(protocol) = &self.protocol {
            text.push_str(&format!("/{protocol}"));
        }
        text
    }
}

/// Reads `port_bindings`. The value for a port such as `80/tcp` is a host port, a list of host
/// ports, or `{HostIp: …, HostPort: …}`.
pub(crate) fn bindings(translator: &mut Translator<'_>, found: &LocatedValue, at: &OutputPath) -> Vec<Binding> {
    let HeatValue::Map(map) = &found.value else {
        translator
            .conversion
            .error("`port_bindings` must be a mapping", &found.place, None);
        return Vec::new();
    };
    let mut bindings = Vec::new();
    for (key, (place, value)) in map {
        let (container, protocol) = split(key);
        if container.parse::<u16>().is_err() {
            translator.conversion.error(
                format!("`{key}` is not a port"),
                place,
                Some("write `80` or `80/tcp`".to_owned()),
            );
            continue;
        }
        let mut bind = |host_ip: Option<String>, host: Option<String>| {
            bindings.push(Binding {
                container: container.clone(),
                protocol: protocol.clone(),
                host_ip,
                host: host.filter(|host| !host.is_empty()),
            });
        };
        match &value.value {
            HeatValue::Null => bind(None, None),
            HeatValue::List(list) => {
                for item in list {
                    let (ip, host) = one(translator, item, at);
                    bind(ip, host);
                }
            }
            _ => {
                let (ip, host) = one(translator, value, at);
                bind(ip, host);
            }
        }
    }
    bindings
}

fn one(translator: &mut Translator<'_>, found: &LocatedValue, at: &OutputPath) -> (Option<String>, Option<String>) {
    let HeatValue::Map(map) = &found.value else {
        return (None, translator.text(found, at));
    };
    let mut take = |key: &str| {
        let (_, found) = map.get(key)?;
        translator.text(found, at).filter(|text| !text.is_empty())
    };
    (take("HostIp"), take("HostPort"))
}

/// Splits `80/tcp` into port and protocol. TCP is the default, so its protocol is `None`.
pub(crate) fn split(text: &str) -> (String, Option<String>) {
    match text.split_once('/') {
        Some((port, protocol)) => (
            port.to_owned(),
            Some(protocol.to_owned()).filter(|protocol| protocol != "tcp"),
        ),
        None => (text.to_owned(), None),
    }
}
