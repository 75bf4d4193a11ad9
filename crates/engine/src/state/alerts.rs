//! Defines what a cluster stores for alerts, in storage format 3.
//!
//! | object | content | label |
//! |---|---|---|
//! | secret `hoist-notify-DIGEST`, one for each project | [`Receivers`] | [`labels::NOTIFY`] |
//! | config [`CONFIG`] | nothing | [`labels::ALERTS`]: [`Alerts`] |

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{labels, shared};
use crate::api::objects::VersionedConfig;
use crate::error::EngineError;
use crate::transport::connection::Engine;

/// The config with the [`Alerts`].
pub const CONFIG: &str = "hoist-alerts";
/// The start of the names of the secrets.
pub const PREFIX: &str = "hoist-notify-";
/// The storage format of a pool with `x-pool.metrics`. Older versions would take the controller off its network.
pub const WITH_METRICS: u32 = 8;
/// A config has a limited size, so a webhook that lacks more messages loses the oldest.
const MOST_MESSAGES: usize = 200;

/// The receivers and keys that one project gives the controller. It has no `Debug`, because URLs may have tokens.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Receivers {
    /// The name of the pool in messages.
    pub pool: String,
    /// Each gets the messages about all projects.
    pub webhooks: Vec<Webhook>,
    /// The URL to call every minute.
    pub heartbeat: Option<String>,
    /// The token that admits a scraper to the metrics, in storage format [`WITH_METRICS`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub metrics: Option<String>,
    /// The entries of `x-pool.dns`, in storage format [`super::dns::FORMAT`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub zones: Vec<super::dns::Access>,
    /// In the same format.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub external_account: Option<super::acme::ExternalAccount>,
}

/// An entry of `x-pool.notify`.
#[derive(Clone, Serialize, Deserialize)]
pub struct Webhook {
    /// Stands for the URL in messages: ``webhook 1 of project `shop` ``.
    pub name: String,
    /// Where to post.
    pub url: String,
    /// `json`, `slack` or `ntfy`.
    pub format: String,
}

/// The problems that were announced, and the messages that a webhook still lacks.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Alerts {
    /// The subjects of the problems, by [`Message::event`].
    pub open: BTreeMap<String, Vec<String>>,
    /// The number of the newest message.
    pub last: u64,
    /// The oldest first.
    pub queue: Vec<Message>,
    /// By [`Webhook::name`].
    pub deliveries: BTreeMap<String, Delivery>,
    /// The last audit record that was searched for the end of a deployment.
    pub audit: Option<u64>,
}

/// How far a webhook has got.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Delivery {
    /// The number of the last message that needs no further attempt.
    pub done: u64,
    /// The newest message at the time of the last attempt.
    pub tried: u64,
    /// Why that attempt has failed.
    pub error: Option<String>,
}

/// One message to all webhooks.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Message {
    /// From 1.
    pub number: u64,
    /// RFC 3339.
    pub time: String,
    /// What it is about, such as `host` or `job-failed`.
    pub event: String,
    /// `problem`, `resolved`, `test`, or the result of a deployment.
    pub state: String,
    /// Hosts, names of certificates, or `PROJECT/NAME`.
    pub subjects: Vec<String>,
    /// For people.
    pub text: String,
    /// The task whose last lines go with the message. A label must not have them.
    pub task: Option<String>,
}

impl Alerts {
    /// Finds the alerts among any configs.
    pub fn among(configs: &[VersionedConfig]) -> Alerts {
        configs
            .iter()
            .find_map(|config| shared::value(&config.labels, labels::ALERTS))
            .unwrap_or_default()
    }

    /// Adds a message with the next number.
    pub fn push(&mut self, message: Message) {
        self.last += 1;
        self.queue.push(Message {
            number: self.last,
            ..message
        });
        self.queue.drain(..self.queue.len().saturating_sub(MOST_MESSAGES));
    }
}

/// Returns whether the controller can call this URL.
pub fn is_url(text: &str) -> bool {
    !text.contains(char::is_whitespace)
        && reqwest::Url::parse(text).is_ok_and(|url| ["http", "https"].contains(&url.scheme()))
}

impl Engine {
    /// Reads the alerts.
    pub async fn alerts(&self) -> Result<Alerts, EngineError> {
        self.change_alerts(|_| ()).await
    }

    /// Changes the newest alerts. `change` may get its own result.
    pub async fn change_alerts(&self, change: impl FnMut(&mut Alerts)) -> Result<Alerts, EngineError> {
        self.change_shared(CONFIG, labels::ALERTS, change).await
    }
}
