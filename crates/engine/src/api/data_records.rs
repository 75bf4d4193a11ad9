//! Stores in the cluster which hosts have the data of a volume or of a bind mount.
//!
//! A host that is gone cannot tell what it had, and a folder cannot tell whether it is the one that
//! a service used. A record is a label of a config, because only labels can change in one step.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::error::{EngineError, unless_missing};
use crate::state::labels;
use crate::transport::connection::Engine;

/// The hosts with the data of one volume or path of a project.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct DataRecord {
    /// The project's name.
    pub project: String,
    /// The key of the volume in the Compose file, or a source such as `./data`.
    pub key: String,
    /// The name of the volume on the engines, or the absolute path on the hosts.
    pub name: String,
    /// The id of the cluster.
    pub cluster: String,
    /// By host name.
    pub holders: BTreeMap<String, DataHolder>,
    /// Replicas that were not pinned could write to the path, so any host may have its own data.
    pub spread: bool,
    /// The path has `x-shared`, so it is no data of a host.
    pub shared: bool,
    /// The path is known to have files that Hoist did not copy there.
    pub written: bool,
    /// No replica has created the volume yet, so nothing is lost if it is missing.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub awaited: bool,
    /// The volume does not have all data of this one yet.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub carried_from: Option<AnonymousVolume>,
}

/// A volume whose name an engine has generated.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct AnonymousVolume {
    /// The name of its host.
    pub host: String,
    /// 64 hexadecimal digits.
    pub name: String,
}

/// One host of a [`DataRecord`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct DataHolder {
    /// The id of its node. A new machine with the same name has another one.
    pub node: String,
    /// The services that use this data. A move has a second copy without any.
    pub services: BTreeSet<String>,
    /// During the move of a path: the host with the original.
    pub copied_from: Option<String>,
    /// The backup and the stream that the data came from.
    pub restored_from: Option<String>,
    /// A restore has not verified the data yet.
    pub incomplete: bool,
}

impl DataRecord {
    fn config_name(&self) -> String {
        let digest = Sha256::digest(format!("{} {}", self.project, self.name));
        format!("hoist-data-{}", hex::encode(&digest[..8]))
    }
}

impl Engine {
    /// Lists the records of a project, or those of all projects, sorted by name.
    pub async fn data_records(&self, project: Option<&str>) -> Result<Vec<DataRecord>, EngineError> {
        let filter = project.map_or(labels::DATA.to_owned(), |name| format!("{}={name}", labels::DATA));
        let mut records: Vec<DataRecord> = Vec::new();
        for config in self.configs(&[&filter]).await? {
            let text = config.labels.get(labels::DATA_RECORD).map_or("", String::as_str);
            let action = format!("read config `{}`", config.name);
            records.push(serde_json::from_str(text).map_err(|error| self.refused(&action, None, &error.to_string()))?);
        }
        records.sort_by(|one, other| one.name.cmp(&other.name));
        Ok(records)
    }

    /// Creates or replaces a record.
    pub async fn store_data_record(&self, record: &DataRecord) -> Result<(), EngineError> {
        let all = BTreeMap::from([
            (labels::DATA.to_owned(), record.project.clone()),
            (labels::DATA_RECORD.to_owned(), serde_json::json!(record).to_string()),
        ]);
        self.store_labels(&record.config_name(), &all).await
    }

    /// Removes a record if it exists.
    pub async fn remove_data_record(&self, record: &DataRecord) -> Result<(), EngineError> {
        unless_missing(self.remove_config(&record.config_name()).await)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recorded_sample_of_format_1_opens_whole() {
        let sample = serde_json::json!({
            "project": "shop", "key": "./data", "name": "/var/lib/hoist-projects/shop/files/tree/data",
            "cluster": "c1", "spread": true, "shared": false, "written": true,
            "holders": {"lab-2": {
                "node": "n2", "services": ["db"], "copied_from": "lab-1",
                "restored_from": "0123456789abcdef/3", "incomplete": true,
            }},
        });
        let record: DataRecord = serde_json::from_value(sample.clone()).unwrap();
        assert_eq!(serde_json::json!(record), sample);
        assert_eq!(record.config_name(), "hoist-data-30f4b5bdeb4c1ab9");
    }

    #[test]
    fn recorded_sample_of_storage_13_opens_whole() {
        let sample = serde_json::json!({
            "project": "shop", "key": "db.data", "name": "shop_db.data",
            "cluster": "c1", "spread": false, "shared": false, "written": false, "awaited": true,
            "carried_from": {"host": "lab-1", "name": "5d".repeat(32)},
            "holders": {"lab-1": {
                "node": "n1", "services": ["db"], "copied_from": null, "restored_from": null, "incomplete": false,
            }},
        });
        let record: DataRecord = serde_json::from_value(sample.clone()).unwrap();
        assert_eq!(serde_json::json!(record), sample);
    }
}
