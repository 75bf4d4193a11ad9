//! Stores a value that controllers and operators change, as JSON in the label of a config. Only
//! labels can change in one step, and Swarm checks their version.

use std::collections::BTreeMap;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::labels;
use crate::api::objects::VersionedConfig;
use crate::error::EngineError;
use crate::transport::connection::Engine;

pub(super) fn value<T: DeserializeOwned>(own: &BTreeMap<String, String>, label: &str) -> Option<T> {
    serde_json::from_str(own.get(label)?).ok()
}

impl Engine {
    /// Replaces a value unless it has changed since `read`, and returns its new version.
    pub(super) async fn store_shared(
        &self,
        name: &str,
        label: &str,
        value: &impl Serialize,
        read: Option<&VersionedConfig>,
    ) -> Result<VersionedConfig, EngineError> {
        let text = serde_json::json!(value).to_string();
        self.write_shared(name, label, &text, read).await?;
        let written = self.versioned_config(name).await?;
        let written = written.filter(|found| found.labels.get(label) == Some(&text));
        written.ok_or_else(|| self.refused(&format!("change config `{name}`"), None, "someone else has changed it"))
    }

    /// Changes the newest value. After a lost answer, `change` gets its own result.
    pub(super) async fn change_shared<T: Default + Clone + PartialEq + Serialize + DeserializeOwned>(
        &self,
        name: &str,
        label: &str,
        mut change: impl FnMut(&mut T),
    ) -> Result<T, EngineError> {
        let mut retries = 0..10;
        loop {
            let read = self.versioned_config(name).await?;
            let former: T = read
                .as_ref()
                .and_then(|found| value(&found.labels, label))
                .unwrap_or_default();
            let mut new = former.clone();
            change(&mut new);
            if new == former {
                return Ok(new);
            }
            match self
                .write_shared(name, label, &serde_json::json!(new).to_string(), read.as_ref())
                .await
            {
                Err(error) if (error.is_conflict() || error.is_out_of_sequence()) && retries.next().is_some() => {}
                outcome => return outcome.map(|()| new),
            }
        }
    }

    async fn write_shared(
        &self,
        name: &str,
        label: &str,
        text: &str,
        read: Option<&VersionedConfig>,
    ) -> Result<(), EngineError> {
        let own = [(labels::SYSTEM, labels::SYSTEM_CONTROLLER), (label, text)];
        self.write_labels(name, &own, read).await
    }

    /// Creates a config with these labels, or replaces them unless they have changed since `read`.
    pub(crate) async fn write_labels(
        &self,
        name: &str,
        own: &[(&str, &str)],
        read: Option<&VersionedConfig>,
    ) -> Result<(), EngineError> {
        let own = own
            .iter()
            .map(|&(label, value)| (label.to_owned(), value.to_owned()))
            .collect();
        match read {
            Some(found) => self.relabel_config(found, &own).await,
            None => self.create_config(name, &own, b"See the labels.\n").await.map(drop),
        }
    }
}
