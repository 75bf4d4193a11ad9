//! Defines viewers, whose access only reads, and the filter that hosts put between them and the engine.
//!
//! | place | content | format |
//! |---|---|---|
//! | config `hoist-viewer-NAME`, label [`labels::VIEWER`] | a [`Viewer`] | 1 |
//! | [`ROSTER`] on each host | a [`Roster`] | 1 |

mod call;
mod fields;
mod filter;
mod project;

use serde::{Deserialize, Serialize};

pub use self::call::Call;
pub use self::filter::{Answer, Filter};
pub use self::project::{hidden_attributes, without_values};
use crate::error::{EngineError, unless_missing};
use crate::state::labels;
use crate::transport::connection::Engine;
use crate::transport::request::RequestTarget;

/// The account of all viewers on the hosts.
pub const USER: &str = "hoist-viewer";
/// Its home folder.
pub const HOME: &str = "/var/lib/hoist-viewer";
/// The file in it with the [`Roster`].
pub const ROSTER: &str = "roster-1.json";
/// Stands for a value that a viewer does not get.
pub const HIDDEN: &str = "(hidden)";
/// The answer to anything else that a viewer tries.
pub const ONLY_READS: &str = "this access only reads";
/// Raise it with each change of the filter. `up` then replaces the program on the hosts.
pub const FILTER_VERSION: u32 = 1;

/// A person or job that may only read.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Viewer {
    /// Letters, digits, `-` and `_`.
    pub name: String,
    /// The public SSH key, without a comment.
    pub key: String,
    /// `None`: all projects of the pool.
    pub project: Option<String>,
    /// RFC 3339.
    pub created: String,
    /// The operator, as `user@machine`.
    pub by: String,
}

/// What viewers need to log in to a host. They cannot ask a provider.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Entrance {
    /// The host's name.
    pub name: String,
    /// Its group.
    pub group: String,
    /// The key of its provider in the file.
    pub provider: String,
    /// No alias.
    pub address: String,
    /// That of sshd.
    pub port: u16,
    /// The public keys of sshd.
    pub host_keys: Vec<String>,
    /// Its jump host, which is one outside the pool if no entrance has this name.
    pub behind: Option<String>,
}

/// What each host knows.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Roster {
    /// Grows with each change.
    pub serial: u64,
    /// All of the pool.
    pub viewers: Vec<Viewer>,
    /// All of the pool.
    pub hosts: Vec<Entrance>,
}

/// The part of a [`Roster`] that one viewer gets.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Access {
    /// [`Roster::serial`]
    pub serial: u64,
    /// [`Viewer::name`]
    pub name: String,
    /// [`Viewer::project`]
    pub project: Option<String>,
    /// [`Roster::hosts`]
    pub hosts: Vec<Entrance>,
}

impl Viewer {
    /// Returns the word that stands for its key in a forced command. Viewers may share a key.
    pub fn key_id(&self) -> String {
        crate::state::acme::digest(&self.key)
    }
}

impl Roster {
    /// Returns what a viewer gets.
    pub fn access_of(&self, viewer: &Viewer) -> Access {
        Access {
            serial: self.serial,
            name: viewer.name.clone(),
            project: viewer.project.clone(),
            hosts: self.hosts.clone(),
        }
    }
}

fn config_of(name: &str) -> String {
    format!("hoist-viewer-{name}")
}

impl Engine {
    /// Lists the viewers of the cluster by name.
    pub async fn viewers(&self) -> Result<Vec<Viewer>, EngineError> {
        let mut all: Vec<Viewer> = Vec::new();
        for config in self.configs(&[labels::VIEWER]).await? {
            let text = config.labels.get(labels::VIEWER).map_or("", String::as_str);
            all.push(self.parse_json(&format!("read config `{}`", config.name), text.as_bytes())?);
        }
        all.sort_by(|one, other| one.name.cmp(&other.name));
        Ok(all)
    }

    /// Adds a viewer, or replaces that of the same name.
    pub async fn store_viewer(&self, viewer: &Viewer) -> Result<(), EngineError> {
        let (name, text) = (config_of(&viewer.name), serde_json::json!(viewer).to_string());
        let former = self.versioned_config(&name).await?;
        self.write_labels(&name, &[(labels::VIEWER, &text)], former.as_ref())
            .await
    }

    /// Removes a viewer if it exists.
    pub async fn remove_viewer(&self, name: &str) -> Result<(), EngineError> {
        match self.versioned_config(&config_of(name)).await? {
            Some(found) => unless_missing(self.remove_config(&found.id).await),
            None => Ok(()),
        }
    }

    /// Asks the filter in front of this engine.
    pub async fn viewer_access(&self) -> Result<Access, EngineError> {
        self.get_json("log in as a viewer", RequestTarget::new("/viewer")).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn format_1_opens() {
        let sample = r#"{"serial":3,"viewers":[{"name":"ann","key":"ssh-ed25519 AAAA","project":"shop",
            "created":"2027-01-05T10:00:00Z","by":"me@laptop"}],"hosts":[{"name":"web-2","group":"web",
            "provider":"openstack","address":"10.0.0.5","port":22,"host_keys":["ssh-ed25519 BBBB"],"behind":"web-1"}]}"#;
        let roster: Roster = serde_json::from_str(sample).unwrap();
        assert_eq!(serde_json::json!(roster), sample.parse::<serde_json::Value>().unwrap());
    }
}
