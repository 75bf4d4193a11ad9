//! Converts ports from the short form `[[IP:][PUBLISHED]:]TARGET[/PROTOCOL]` and expands port
//! ranges.

use std::net::IpAddr;

use crate::findings::Findings;
use crate::limits;
use crate::source::Place;
use crate::tree::{Node, Put, Value};

const HINT: &str = "write `[[IP:]PUBLISHED:]TARGET[/PROTOCOL]`";

/// Converts the ports of a service to long form. If `written` is set (interpolation is off) and any
/// string is invalid, the whole list stays unchanged.
pub fn canonical(node: &mut Node, written: bool, findings: &mut Findings) {
    let Some(list) = node.as_list_mut() else { return };
    let unreadable = |item: &Node| item.as_text().is_some_and(|text| short(text, &item.place).is_err());
    if written && list.iter().any(unreadable) {
        return;
    }
    let mut ports = Vec::new();
    for item in std::mem::take(list) {
        if findings.is_too_large {
            break;
        }
        if let Some(text) = item.scalar_text() {
            match short(&text, &item.place) {
                Ok(spread) => ports.extend(
                    spread
                        .into_iter()
                        .filter(|port| limits::count(port, &item.place, findings)),
                ),
                Err(why) => {
                    let message = format!("invalid port `{text}`: {why}");
                    let hint = match text.rsplit_once(':') {
                        Some((ports, protocol @ ("tcp" | "udp" | "sctp"))) => format!("write `{ports}/{protocol}`"),
                        _ => HINT.to_owned(),
                    };
                    findings.error_hint(message, &item.place, hint);
                    ports.push(Node::new(Value::Invalid, item.place));
                }
            }
        } else {
            ports.push(item);
        }
    }
    *list = ports;
}

/// Expands one short form. A published range for a single target stays a range, as in docker
/// compose.
fn short(text: &str, place: &Place) -> Result<Vec<Node>, String> {
    let (text, protocol) = match text.split_once('/') {
        Some((text, word)) => (text, protocol(word)?),
        None => (text, "tcp".to_owned()),
    };
    let (text, target) = match text.rsplit_once(':') {
        Some((rest, target)) => (Some(rest), target),
        None => (None, text),
    };
    let (host, published) = match text {
        None => (None, ""),
        Some(text) => match text.rsplit_once(':') {
            Some((host, published)) => (Some(host), published),
            None => (None, text),
        },
    };
    let host = match host {
        Some(host) if !host.is_empty() => Some(address(host)?),
        _ => None,
    };
    let targets = range(target, 1)?;
    let make = |target: u16, published: Option<String>| {
        let mut port = Node::empty_map(place);
        if let Some(mapping) = port.as_map_mut() {
            if let Some(host) = &host {
                mapping.put("host_ip", Node::text(host.clone(), place));
            }
            mapping.put("target", Node::new(Value::Integer(target.into()), place.clone()));
            if let Some(published) = published {
                mapping.put("published", Node::text(published, place));
            }
            mapping.put("protocol", Node::text(protocol.clone(), place));
        }
        port
    };
    let mut spread: Vec<(u16, Node)> = if published.is_empty() {
        targets.map(|target| (target, make(target, None))).collect()
    } else {
        let sources = range(published, 0)?;
        if sources.len() == targets.len() {
            targets
                .zip(sources)
                .map(|(target, source)| (target, make(target, Some(source.to_string()))))
                .collect()
        } else if targets.len() == 1 {
            let target = *targets.start();
            vec![(target, make(target, Some(published.to_owned())))]
        } else {
            return Err(format!("`{published}` and `{target}` are ranges of different lengths"));
        }
    };
    // docker compose collects the ports in a map and sorts the keys as strings.
    spread.sort_by_key(|(target, _)| target.to_string());
    Ok(spread.into_iter().map(|(_, node)| node).collect())
}

type PortRange = std::ops::RangeInclusive<u16>;

fn range(text: &str, least: u16) -> Result<PortRange, String> {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    let first = port(first, least)?;
    let last = port(last, least)?;
    if last < first {
        return Err(format!("the range `{text}` ends before it starts"));
    }
    Ok(first..=last)
}

/// Returns the first port of `FIRST[-LAST]`.
pub fn first_of_range(text: &str) -> Option<u16> {
    range(text, 0).ok().map(|ports| *ports.start())
}

fn port(text: &str, least: u16) -> Result<u16, String> {
    let digits = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    match text.parse::<u16>() {
        Ok(port) if digits && port >= least => Ok(port),
        _ if digits => Err(format!("port numbers must be from {least} to 65535")),
        _ if text.is_empty() => Err("missing port number".to_owned()),
        _ => Err(format!("`{text}` is not a port number")),
    }
}

fn protocol(word: &str) -> Result<String, String> {
    let word = word.to_ascii_lowercase();
    match word.as_str() {
        "tcp" | "udp" | "sctp" => Ok(word),
        _ => Err(format!("the protocol must be `tcp`, `udp` or `sctp`, not `{word}`")),
    }
}

fn address(text: &str) -> Result<String, String> {
    let bare = text.strip_prefix('[').and_then(|rest| rest.strip_suffix(']'));
    let inner = bare.unwrap_or(text);
    match inner.parse::<IpAddr>() {
        Ok(_) => Ok(inner.to_owned()),
        Err(_) => Err(format!("`{text}` is not an IP address")),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::source::Source;

    fn expanded(text: &str) -> Result<Vec<String>, String> {
        let source = Arc::new(Source::new("", ""));
        let place = Place {
            source,
            start: 0,
            length: 0,
        };
        let line = |node: &Node| {
            let part = |key| node.get(key).and_then(Node::scalar_text).unwrap_or_default();
            format!(
                "{} {} {} {}",
                part("host_ip"),
                part("published"),
                part("target"),
                part("protocol")
            )
        };
        short(text, &place).map(|ports| ports.iter().map(line).collect())
    }

    #[test]
    fn short_form_is_expanded_to_single_ports() {
        let check = |text, expected: &[&str]| {
            assert_eq!(
                expanded(text).as_deref(),
                Ok(&expected.iter().map(|s| (*s).to_owned()).collect::<Vec<_>>()[..]),
                "{text}"
            )
        };
        check("80", &["  80 tcp"]);
        check("3000-3001", &["  3000 tcp", "  3001 tcp"]);
        check("8000:80/UDP", &[" 8000 80 udp"]);
        check("9-10:19-20", &[" 9 19 tcp", " 10 20 tcp"]);
        check("8000-8005:80", &[" 8000-8005 80 tcp"]);
        check("127.0.0.1::80", &["127.0.0.1  80 tcp"]);
        check("127.0.0.1:8080:80", &["127.0.0.1 8080 80 tcp"]);
        check("[::1]:80:80", &["::1 80 80 tcp"]);
    }

    #[test]
    fn invalid_port_is_an_error_with_reason() {
        let reason = |text: &str| expanded(text).expect_err("invalid");
        assert_eq!(
            reason("80:80/xyz"),
            "the protocol must be `tcp`, `udp` or `sctp`, not `xyz`"
        );
        assert_eq!(reason("70000:80"), "port numbers must be from 0 to 65535");
        assert_eq!(reason("80:0"), "port numbers must be from 1 to 65535");
        assert_eq!(reason("a:b"), "`b` is not a port number");
        assert_eq!(reason("80:80-81"), "`80` and `80-81` are ranges of different lengths");
        assert_eq!(reason("81-80"), "the range `81-80` ends before it starts");
        assert_eq!(reason("1.2.3.400:80:80"), "`1.2.3.400` is not an IP address");
        assert_eq!(reason(""), "missing port number");
    }

    proptest::proptest! {
        #[test]
        fn parser_never_panics(text in "[0-9:./a-z\\[\\]-]{0,30}|\\PC{0,20}") {
            drop(expanded(&text));
        }
    }
}
