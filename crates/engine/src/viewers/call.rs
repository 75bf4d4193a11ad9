//! Reads the request of a viewer. The filter gets only the values of a [`Call`], never the text of the request.

use std::collections::BTreeMap;

use jiff::Timestamp;

/// All that a viewer can ask.
#[derive(Debug, Clone, PartialEq)]
pub enum Call {
    /// Its own [`super::Access`].
    Access,
    /// Whether the engine answers.
    Ping,
    /// The engine's time, and its part in the cluster.
    Info,
    /// The id of the cluster.
    Swarm,
    /// The objects of a kind.
    List(Kind, Wanted),
    /// One of them, by id or name.
    One(Kind, String),
    /// The state of the container with this id.
    Container(String),
    /// One sample of its usage, taken at once if `true`.
    Stats(String, bool),
    /// Its log.
    Logs(String, Lines),
    /// The settings of an image, which a viewer never finds.
    Image,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Kind {
    Nodes,
    Services,
    Tasks,
    Configs,
    Secrets,
    Networks,
    Volumes,
    Containers,
    Images,
}

/// The conditions of a list.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Wanted {
    /// An object must have all, each `key` or `key=value`.
    pub labels: Vec<String>,
    /// Its name must start with one.
    pub names: Vec<String>,
    /// The service of a task must have one as its id or name.
    pub services: Vec<String>,
}

#[derive(Debug, Clone, Default, PartialEq)]
pub struct Lines {
    pub follow: bool,
    pub timestamps: bool,
    pub tail: Option<u64>,
    pub since: Option<Timestamp>,
    pub until: Option<Timestamp>,
}

impl Call {
    /// The most bytes of a path with its query.
    pub const LONGEST: usize = 16 << 10;

    /// Returns `None` for any request that a viewer must not make.
    pub fn of(method: &str, target: &str) -> Option<Call> {
        if method != "GET" || target.len() > Call::LONGEST {
            return None;
        }
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let query = BTreeMap::from_iter(url::form_urlencoded::parse(query.as_bytes()));
        let value = |name: &str| query.get(name).map(|own| &**own);
        let is_set = |name: &str| matches!(value(name), Some("1" | "true"));
        let list = |kind| Some(Call::List(kind, wanted(value("filters").unwrap_or("{}"))?));
        let mut parts = Vec::from_iter(path.strip_prefix('/')?.split('/'));
        if parts[0]
            .strip_prefix("v1.")
            .is_some_and(|own| own.parse::<u8>().is_ok())
        {
            parts.remove(0);
        }
        match parts[..] {
            ["viewer"] => Some(Call::Access),
            ["_ping"] => Some(Call::Ping),
            ["info"] => Some(Call::Info),
            ["swarm"] => Some(Call::Swarm),
            ["nodes"] => list(Kind::Nodes),
            ["services"] => list(Kind::Services),
            ["tasks"] => list(Kind::Tasks),
            ["configs"] => list(Kind::Configs),
            ["secrets"] => list(Kind::Secrets),
            ["networks"] => list(Kind::Networks),
            ["volumes"] => list(Kind::Volumes),
            ["containers", "json"] => list(Kind::Containers),
            ["images", "json"] => Some(Call::List(Kind::Images, Wanted::default())),
            ["images", id, "json"] if id.strip_prefix("sha256:").is_some_and(is_id) => Some(Call::Image),
            ["services", name] if is_name(name) => Some(Call::One(Kind::Services, name.to_owned())),
            ["configs", name] if is_name(name) => Some(Call::One(Kind::Configs, name.to_owned())),
            ["containers", id, "json"] if is_id(id) => Some(Call::Container(id.to_owned())),
            ["containers", id, "stats"] if is_id(id) => Some(Call::Stats(id.to_owned(), is_set("one-shot"))),
            ["containers", id, "logs"] if is_id(id) => {
                let lines = Lines {
                    follow: is_set("follow"),
                    timestamps: is_set("timestamps"),
                    tail: if_given(value("tail").filter(|own| *own != "all"), |own| own.parse().ok())?,
                    since: if_given(value("since"), time)?,
                    until: if_given(value("until"), time)?,
                };
                Some(Call::Logs(id.to_owned(), lines))
            }
            _ => None,
        }
    }
}

/// A prefix or a name would let a viewer search for containers.
fn is_id(text: &str) -> bool {
    text.len() == 64 && text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

fn is_name(text: &str) -> bool {
    text.starts_with(|first: char| first.is_ascii_alphanumeric())
        && text
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || b"_.-".contains(&byte))
}

fn if_given<T>(text: Option<&str>, read: impl Fn(&str) -> Option<T>) -> Option<Option<T>> {
    text.map_or(Some(None), |own| read(own).map(Some))
}

/// Reads `SECONDS.NANOSECONDS`.
fn time(text: &str) -> Option<Timestamp> {
    let (seconds, fraction) = text.split_once('.').unwrap_or((text, ""));
    let nanoseconds: u32 = format!("{fraction:0<9.9}").parse().ok()?;
    Timestamp::new(seconds.parse::<u32>().ok()?.into(), nanoseconds.try_into().ok()?).ok()
}

fn wanted(text: &str) -> Option<Wanted> {
    let mut all: BTreeMap<String, Vec<String>> = serde_json::from_str(text).ok()?;
    let [labels, names, services] = ["label", "name", "service"].map(|kind| all.remove(kind).unwrap_or_default());
    (all.is_empty() && labels.len() <= 8).then_some(Wanted {
        labels,
        names,
        services,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_known_calls_are_read() {
        let id = "a".repeat(64);
        let lines = Lines {
            follow: true,
            since: Timestamp::new(17, 500_000_000).ok(),
            ..Lines::default()
        };
        let logs = format!("/v1.45/containers/{id}/logs?follow=1&details=1&tail=all&since=17.5");
        assert_eq!(Call::of("GET", &logs), Some(Call::Logs(id.clone(), lines)));
        assert_eq!(Call::of("POST", &logs), None);
        for target in [
            "",
            "/v1.45",
            "//info",
            "/swarm/unlockkey",
            "/services/..",
            "/services/a%2Fb",
            "/services/web/logs",
            "/secrets/token",
            "/containers/web/json",
            "/containers/json?filters={\"volume\":[\"data\"]}",
            "/images/busybox/json",
            &format!("/containers/{id}/archive?path=/"),
            &format!("/containers/{id}/top"),
            &format!("/containers/{id}/logs?tail=1%26details=1"),
            &format!("/info?{}", "a".repeat(Call::LONGEST)),
        ] {
            assert_eq!(Call::of("GET", target), None, "{target}");
        }
    }
}
