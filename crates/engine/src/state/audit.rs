//! Stores audit records as a hash chain of signed configs, and verifies it.
//!
//! Only one writer can create `hoist-audit-N`, so writers need no lock. The config
//! `hoist-audit-last` names the end of the chain. Writers therefore list no records, and a removed
//! end is noticed. Each machine also remembers the last record that it wrote, in case that config
//! is replaced too.

mod record;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

pub use self::record::AuditRecord;
use crate::error::unless_missing;
use crate::objects::VersionedConfig;
use crate::{Engine, EngineError, labels};

/// Number of records that are kept per pool.
const KEPT: u64 = 1000;
const LAST: &str = "hoist-audit-last";

/// The audit records of a cluster.
pub struct AuditChain {
    /// The engine that stores them.
    pub manager: Engine,
    /// The file with the cluster's id and the last record of this machine.
    remembered: PathBuf,
}

/// The records with a valid MAC, the oldest first, and what is wrong with their chain.
#[derive(Debug)]
pub struct Log {
    /// At most the last 1,000.
    pub records: Vec<AuditRecord>,
    /// Empty if the chain is whole.
    pub faults: Vec<String>,
}

/// A reference to a record. The default represents the empty chain.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
struct ChainLink {
    number: u64,
    hash: String,
}

impl ChainLink {
    fn to(record: &AuditRecord) -> ChainLink {
        ChainLink {
            number: record.number,
            hash: record.hash(),
        }
    }

    fn of(config: &VersionedConfig) -> Option<ChainLink> {
        serde_json::from_str(config.labels.get(labels::AUDIT_LAST)?).ok()
    }
}

impl AuditChain {
    /// Returns the chain of a pool. `manager` must have the pool's signer.
    pub fn new(manager: Engine, state: &Path, pool: &str) -> AuditChain {
        let remembered = state.join("pools").join(pool).join("audit-last.json");
        AuditChain { manager, remembered }
    }

    /// Adds a record with the next number, and removes the oldest one if there are too many.
    ///
    /// # Errors
    ///
    /// A call to the manager fails.
    pub async fn append(&self, mut record: AuditRecord) -> Result<(), EngineError> {
        let ((cluster, own), last) = tokio::try_join!(self.own_last(), self.last_or_new())?;
        let first = last.number + 1;
        let mut last = if own.number > last.number { own } else { last };
        loop {
            (record.number, record.previous) = (last.number + 1, last.hash.clone());
            let name = name(record.number);
            let own = BTreeMap::from([(labels::AUDIT.to_owned(), record.number.to_string())]);
            match self.manager.create_config(&name, &own, record.json().as_bytes()).await {
                Ok(_) => break,
                Err(error) if error.is_conflict() => {
                    if let Some(content) = self.manager.config_content(&name).await? {
                        last = ChainLink::to(&serde_json::from_slice(&content).map_err(|_| error)?);
                    }
                }
                Err(error) => return Err(error),
            }
        }
        // Also remove the old records that killed writers failed to remove.
        for number in first.max(KEPT + 1)..=record.number {
            match unless_missing(self.manager.remove_config(&name(number - KEPT)).await) {
                Err(error) if error.is_in_use() => {}
                other => other?,
            }
        }
        let link = ChainLink::to(&record);
        self.advance(&link).await?;
        if let Err(error) =
            hoist_base::private_file::write(&self.remembered, serde_json::json!([cluster, link]).to_string())
        {
            tracing::debug!(%error, "the last audit record is not remembered");
        }
        Ok(())
    }

    /// Reads and verifies the records.
    ///
    /// # Errors
    ///
    /// A call to the manager fails.
    pub async fn read(&self) -> Result<Log, EngineError> {
        // Read the ends of the chain first, because others may append in the meantime.
        let ((_, own), last) = tokio::try_join!(self.own_last(), self.last())?;
        let mut records = self.records().await?;
        let mut faults = Vec::new();
        if last.is_none() && !records.is_empty() {
            faults.push(format!("config `{LAST}` is missing or was changed"));
        }
        let mut links = vec![own, last.unwrap_or_default()];
        let newest = records.last().map_or(0, |record| record.number);
        let end = links.iter().map(|link| link.number).fold(newest, u64::max);
        let mut expected = end.saturating_sub(KEPT) + 1;
        records.retain(|record| record.number >= expected);
        for number in records
            .iter()
            .map(|record| record.number)
            .chain([end.saturating_add(1)])
        {
            match number.saturating_sub(expected) {
                0 => {}
                1 => faults.push(format!("record {expected} is missing or was changed")),
                _ => faults.push(format!(
                    "records {expected} to {} are missing or were changed",
                    number - 1
                )),
            }
            expected = number.saturating_add(1);
        }
        links.extend(records.iter().map(|record| ChainLink {
            number: record.number - 1,
            hash: record.previous.clone(),
        }));
        for record in &records {
            if links
                .iter()
                .any(|link| link.number == record.number && link.hash != record.hash())
            {
                faults.push(format!("record {} was replaced", record.number));
            }
        }
        Ok(Log { records, faults })
    }

    /// Returns the records after this number, or else the last one.
    ///
    /// # Errors
    ///
    /// A call to the manager fails.
    pub async fn after(&self, number: Option<u64>) -> Result<Vec<AuditRecord>, EngineError> {
        let (last, mut records) = (self.last().await?.unwrap_or_default().number, Vec::new());
        for number in number.map_or(last, |seen| seen.max(last.saturating_sub(KEPT)) + 1)..=last {
            let content = self.manager.config_content(&name(number)).await?;
            records.extend(content.and_then(|content| serde_json::from_slice::<AuditRecord>(&content).ok()));
        }
        Ok(records)
    }

    async fn records(&self) -> Result<Vec<AuditRecord>, EngineError> {
        let configs = self.manager.versioned_configs(&[labels::AUDIT]).await?;
        let read = |config: &VersionedConfig| serde_json::from_slice(&config.content()).ok();
        let mut records: Vec<AuditRecord> = configs.iter().filter_map(read).collect();
        records.sort_by_key(|record| record.number);
        Ok(records)
    }

    /// Returns the cluster's id, and the last record that this machine wrote to that cluster.
    async fn own_last(&self) -> Result<(String, ChainLink), EngineError> {
        let (cluster, ..) = self.manager.cluster_id_and_ranges().await?;
        let content = std::fs::read(&self.remembered).unwrap_or_default();
        let link = match serde_json::from_slice::<(String, ChainLink)>(&content) {
            Ok((id, link)) if id == cluster => link,
            _ => ChainLink::default(),
        };
        Ok((cluster, link))
    }

    async fn last(&self) -> Result<Option<ChainLink>, EngineError> {
        Ok(self
            .manager
            .versioned_config(LAST)
            .await?
            .as_ref()
            .and_then(ChainLink::of))
    }

    async fn last_or_new(&self) -> Result<ChainLink, EngineError> {
        if let Some(last) = self.last().await? {
            return Ok(last);
        }
        let records = self.records().await?;
        // Another writer may have begun the chain in the meantime.
        if let Some(last) = self.last().await? {
            return Ok(last);
        }
        // Someone may have removed the last records together with the config that marks the end.
        // Skip one number, so that the gap shows this.
        let number = records.last().map_or(0, |record| record.number + 1);
        let link = ChainLink {
            number,
            ..ChainLink::default()
        };
        self.advance(&link).await?;
        Ok(link)
    }

    /// Stores the end of the chain, unless another writer has stored a later one.
    async fn advance(&self, link: &ChainLink) -> Result<(), EngineError> {
        let own = BTreeMap::from([(labels::AUDIT_LAST.to_owned(), serde_json::json!(link).to_string())]);
        loop {
            let written = match self.manager.versioned_config(LAST).await? {
                Some(found) if ChainLink::of(&found).is_some_and(|last| last.number >= link.number) => Ok(()),
                Some(found) => self.manager.relabel_config(&found, &own).await,
                None => self
                    .manager
                    .create_config(LAST, &own, b"See the labels.\n")
                    .await
                    .map(drop),
            };
            match written {
                Err(error) if error.is_conflict() || error.is_out_of_sequence() => {}
                other => return other,
            }
        }
    }
}

fn name(number: u64) -> String {
    format!("hoist-audit-{number}")
}
