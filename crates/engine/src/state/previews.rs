//! Stores which projects of a cluster are previews, and when each expires.
//!
//! A record is written before anything else of its project, and removed after everything else. Only a project that has
//! one can expire.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::labels;
use crate::api::objects::VersionedConfig;
use crate::error::{EngineError, unless_missing};
use crate::transport::connection::Engine;

/// The storage format of a pool that has had a preview. Earlier versions would let none expire, and would order a
/// certificate for each.
pub const FORMAT: u32 = 12;

/// The record of one preview. Its times are seconds since 1970, by the clock of an operator.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Preview {
    /// Its project, such as `shop-preview-42`.
    pub project: String,
    /// The value of `--env`.
    pub environment: String,
    /// The project that it is a preview of.
    pub of: String,
    /// The URLs of its routes.
    pub addresses: Vec<String>,
    /// The time of its first `up`.
    pub created: i64,
    /// From then on, it is stopped and removed.
    pub expires: i64,
    /// Whether the controller has stopped it since it has expired.
    pub is_stopped: bool,
}

impl Preview {
    /// Reads a config that has a record.
    pub fn of(config: &VersionedConfig) -> Option<Preview> {
        serde_json::from_str(config.labels.get(labels::PREVIEW_RECORD)?).ok()
    }

    /// Returns whether its time is over.
    pub fn has_expired(&self, now: i64) -> bool {
        self.expires <= now
    }

    /// Returns its age and its expiry in words: `2 days`, `in 5 hours`.
    pub fn ages(&self, now: i64) -> [String; 2] {
        let [age, expiry] =
            [self.created, self.expires].map(|time| hoist_base::age::of(now.abs_diff(time)).to_lowercase());
        [
            age,
            if self.has_expired(now) {
                format!("expired {expiry} ago")
            } else {
                format!("in {expiry}")
            },
        ]
    }

    /// Returns the labels of its config. With [`labels::SYSTEM`], each observation has it.
    pub fn labels(&self) -> BTreeMap<String, String> {
        BTreeMap::from([
            (labels::SYSTEM.to_owned(), labels::SYSTEM_CONTROLLER.to_owned()),
            (labels::PREVIEW_RECORD.to_owned(), serde_json::json!(self).to_string()),
        ])
    }
}

fn config_name(project: &str) -> String {
    format!("hoist-preview-{}", super::acme::digest(project))
}

impl Engine {
    /// Lists the previews of all projects, each with its config.
    pub async fn previews(&self) -> Result<Vec<(Preview, VersionedConfig)>, EngineError> {
        let all = self.versioned_configs(&[labels::PREVIEW_RECORD]).await?.into_iter();
        Ok(all.filter_map(|config| Some((Preview::of(&config)?, config))).collect())
    }

    /// Creates or replaces a record.
    pub async fn store_preview(&self, preview: &Preview) -> Result<(), EngineError> {
        self.store_labels(&config_name(&preview.project), &preview.labels())
            .await
    }

    /// Removes the record of a project if it has one.
    pub async fn remove_preview(&self, project: &str) -> Result<(), EngineError> {
        unless_missing(self.remove_config(&config_name(project)).await)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recorded_sample_of_format_12_opens_whole() {
        let sample = include_str!("previews/format-12.json").trim();
        let preview: Preview = serde_json::from_str(sample).unwrap();
        assert_eq!(preview.labels()[labels::PREVIEW_RECORD], sample);
        assert_eq!(config_name(&preview.project), "hoist-preview-7cf1c54ad62aaf64e7a2");
    }
}
