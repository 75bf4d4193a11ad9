//! Defines what a cluster stores for `x-pool.dns`, in storage format [`FORMAT`], and where names should lead.
//!
//! | object | content | label |
//! |---|---|---|
//! | each secret with [`Receivers`](super::alerts::Receivers) | its [`Access`]es | [`labels::ZONES`] |
//! | config `hoist-dns` | nothing | [`labels::DNS`]: [`Dns`] |

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use super::acme::ROUTERS;
use super::observation::{ObservedIngress, ObservedNode, ObservedObject, TaskState};
use super::{labels, shared};
use crate::api::objects::VersionedConfig;
use crate::error::EngineError;
use crate::transport::connection::Engine;

/// Older versions would restart hosts that are in DNS, and take the keys from the controller.
pub const FORMAT: u32 = 9;
/// The format of a pool whose marks are below `_hoist.ZONE`. Older versions would take its records for those of others.
pub const MARKS_FORMAT: u32 = 11;
/// The most addresses of a name. Designate allows 20 in a set, and new ones may come before the old ones go.
const MOST_ADDRESSES: usize = 10;
/// The seconds for which resolvers keep a record. Cloudflare allows no less.
pub const TTL: u32 = 60;

/// An entry of `x-pool.dns`, without its secret.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Zone {
    /// Like all names here, in lower case and without a final dot.
    pub name: String,
    /// It is in Designate, so commands change it, and not the controller.
    pub in_cloud: bool,
}

/// The controller's way to a zone. It has no `Debug`, because of the secret.
#[derive(Clone, Serialize, Deserialize)]
pub struct Access {
    /// [`Zone::name`]
    pub zone: String,
    /// `rfc2136`, `cloudflare` or `designate`.
    pub provider: String,
    /// The primary name server.
    pub server: Option<String>,
    /// A key or a token. `None` for `designate`.
    pub secret: Option<String>,
}

/// One value of a name.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Record {
    /// The whole name.
    pub name: String,
    /// One of [`Record::KINDS`].
    pub kind: String,
    /// Without quotes.
    pub value: String,
}

/// What commands and the controller tell each other.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Dns {
    /// Names the pool in the marks of its records. Another pool of the same name has another one.
    pub owner: String,
    /// Where clients reach each node, by its id. Only commands know that.
    pub addresses: BTreeMap<String, Option<IpAddr>>,
    /// The nodes that stay out for planned work, each until a time, in case the command is killed.
    pub leaving: BTreeMap<String, i64>,
    /// The pool is about to be removed, so all records go.
    pub ends: bool,
    /// A command raises this to have all names checked.
    pub asked: u64,
    /// The last such number with which the controller has finished a round.
    pub answered: u64,
    /// The names that may have records. A name is entered before its first one is made.
    pub names: BTreeMap<String, Published>,
    /// The same for the values of DNS-01, by the URL of their order.
    pub challenges: BTreeMap<String, Record>,
}

/// The records of a name.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Published {
    /// Those that the pool has made.
    pub addresses: BTreeSet<IpAddr>,
    /// One that it has not made, and that leads clients elsewhere.
    pub foreign: Option<Record>,
    /// Why the last check or change has failed.
    pub error: Option<String>,
    /// Rises with each change in the zone, also with one that only restores a record.
    pub edits: u64,
}

impl Zone {
    /// Returns the zones of all projects.
    pub fn all(secrets: &[ObservedObject]) -> Vec<Zone> {
        let lists = secrets
            .iter()
            .filter_map(|own| shared::value::<Vec<Zone>>(&own.labels, labels::ZONES));
        Vec::from_iter(BTreeSet::from_iter(lists.flatten()))
    }

    /// Returns the innermost zone that has a name.
    pub fn of<'a>(all: &'a [Zone], name: &str) -> Option<&'a Zone> {
        all.iter()
            .filter(|zone| is_within(name, &zone.name))
            .max_by_key(|zone| zone.name.len())
    }
}

/// Returns whether a name is that of a zone, or below it.
pub fn is_within(name: &str, zone: &str) -> bool {
    name.strip_suffix(zone)
        .is_some_and(|rest| rest.is_empty() || rest.ends_with('.'))
}

/// Returns the names in these values of [`labels::INGRESS`].
pub fn names<'a>(of_services: impl IntoIterator<Item = &'a String>) -> BTreeSet<String> {
    let lists = Vec::from_iter(of_services.into_iter().flat_map(|own| labels::routes_in(own)));
    let routes = lists.iter().filter_map(|own| own.as_array()).flatten();
    let all = routes
        .flat_map(|own| [own["hosts"].as_array(), own["redirect_from"].as_array()])
        .flatten()
        .flatten();
    all.filter_map(|name| name.as_str().map(str::to_owned)).collect()
}

/// Returns whether a node runs a router and a listener. After an election, all nodes are unknown for a moment.
pub fn serves(node: &ObservedNode, ingress: &ObservedIngress) -> bool {
    let runs = |is_router: bool| {
        ingress.tasks.iter().any(|task| {
            task.node_id.as_ref() == Some(&node.id)
                && [task.state, task.desired_state] == [TaskState::Running; 2]
                && ingress
                    .system
                    .iter()
                    .any(|own| own.id == task.service_id && (own.name == ROUTERS) == is_router)
        })
    };
    (node.ready || node.unknown) && runs(true) && runs(false)
}

impl Record {
    /// The types that are read.
    pub const KINDS: [&str; 4] = ["A", "AAAA", "CNAME", "TXT"];

    /// Takes a name and a value in the spelling of any provider.
    pub fn new(name: &str, kind: &str, value: &str) -> Record {
        let plain = |name: &str| name.trim_end_matches('.').to_ascii_lowercase();
        let value = match (kind, value.parse::<IpAddr>()) {
            ("TXT", _) => value.trim_matches('"').to_owned(),
            (_, Ok(address)) => address.to_string(),
            _ => plain(value),
        };
        Record {
            name: plain(name),
            kind: kind.to_owned(),
            value,
        }
    }

    /// Returns the value as in a zone file.
    pub fn content(&self) -> String {
        if self.kind == "TXT" {
            format!("\"{}\"", self.value)
        } else {
            self.value.clone()
        }
    }
}

impl std::fmt::Display for Record {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "`{}. {} {}`", self.name, self.kind, self.content())
    }
}

impl Published {
    /// Returns what is wrong.
    pub fn problem(&self) -> Option<String> {
        let foreign = self
            .foreign
            .as_ref()
            .map(|own| format!("this pool has not made the record {own}"));
        self.error.clone().or(foreign)
    }
}

impl Dns {
    /// Finds it among any configs.
    pub fn among(configs: &[VersionedConfig]) -> Dns {
        configs
            .iter()
            .find_map(|config| shared::value(&config.labels, labels::DNS))
            .unwrap_or_default()
    }

    /// Returns where names should lead. If that is nowhere, they keep the records that they have.
    pub fn targets(&self, nodes: &[ObservedNode], ingress: &ObservedIngress, now: i64) -> BTreeSet<IpAddr> {
        if let Some(address) = ObservedNode::shared_label(nodes, labels::ADDRESS) {
            return address.parse().into_iter().collect();
        }
        let stays = |node: &&ObservedNode| {
            serves(node, ingress)
                && !node.labels.contains_key(labels::UPDATING)
                && self.leaving.get(&node.id) < Some(&now)
        };
        let all = BTreeSet::from_iter(
            nodes
                .iter()
                .filter(stays)
                .filter_map(|node| *self.addresses.get(&node.id)?),
        );
        all.into_iter().take(MOST_ADDRESSES).collect()
    }
}

/// All that decides about the records.
#[derive(Debug, Clone, Default)]
pub struct Situation {
    /// It is read first, so the rest is at least as new as a command's question.
    pub stored: Dns,
    /// The zones of the pool.
    pub zones: Vec<Zone>,
    /// The names of all routes.
    pub wanted: BTreeSet<String>,
    /// [`Dns::targets`]
    pub targets: BTreeSet<IpAddr>,
    /// The ids of the nodes for which [`serves`] holds.
    pub serving: BTreeSet<String>,
}

impl Situation {
    /// Returns the names that have records or need them, each with its zone.
    pub fn names(&self) -> Vec<(&String, &Zone)> {
        let all = BTreeSet::from_iter(self.wanted.iter().chain(self.stored.names.keys()));
        all.into_iter()
            .filter_map(|name| Some((name, Zone::of(&self.zones, name)?)))
            .collect()
    }

    /// Returns whether a name had the right records when they were last read.
    pub fn is_settled(&self, name: &str) -> bool {
        let fits = |own: &Published| own.addresses == self.targets || self.targets.is_empty();
        self.wanted.contains(name)
            && self
                .stored
                .names
                .get(name)
                .is_some_and(|own| fits(own) && !own.addresses.is_empty() && own.foreign.is_none())
    }
}

impl Engine {
    /// Changes the newest state. `change` may get its own result.
    pub async fn change_dns(&self, change: impl FnMut(&mut Dns)) -> Result<Dns, EngineError> {
        self.change_shared("hoist-dns", labels::DNS, change).await
    }

    /// Reads the state.
    pub async fn dns(&self) -> Result<Dns, EngineError> {
        self.change_dns(|_| ()).await
    }

    /// Reads the zones of all projects.
    pub async fn dns_zones(&self) -> Result<Vec<Zone>, EngineError> {
        Ok(Zone::all(&self.secrets(&[labels::ZONES]).await?))
    }

    /// `now`: by a manager's clock.
    pub async fn dns_situation(&self, now: i64) -> Result<Situation, EngineError> {
        let stored = self.dns().await?;
        let (zones, nodes, routed, system, tasks) = tokio::try_join!(
            self.dns_zones(),
            self.nodes(),
            self.services(&[labels::INGRESS]),
            self.services(&[labels::SYSTEM]),
            self.tasks(&[labels::SYSTEM]),
        )?;
        let ingress = ObservedIngress::among(system, tasks);
        Ok(Situation {
            zones,
            wanted: names(
                routed
                    .iter()
                    .filter(|_| !stored.ends)
                    .filter_map(|own| own.labels.get(labels::INGRESS)),
            ),
            targets: stored.targets(&nodes, &ingress, now),
            serving: nodes
                .iter()
                .filter(|node| serves(node, &ingress))
                .map(|node| node.id.clone())
                .collect(),
            stored,
        })
    }
}
