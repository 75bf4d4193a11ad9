//! Lists, creates, relabels and removes the configs and secrets of a cluster. The engine must be a
//! manager. It never returns the content of a secret.
//!
//! An engine with a signer signs configs, and treats those without a valid MAC as missing.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use std::collections::{BTreeMap, BTreeSet};

use sha2::{Digest, Sha256};

use bollard::query_parameters::{ListConfigsOptions, ListSecretsOptions, UpdateConfigOptions, UpdateSecretOptions};

use crate::error::{EngineError, unless_missing};
use crate::models;
use crate::state::observation::ObservedObject;
use crate::transport::connection::Engine;
use crate::transport::request::filters;

/// A config with the version that an update must name. Only the labels of a config can change.
#[derive(Debug, Clone, PartialEq)]
pub struct VersionedConfig {
    /// The id that the cluster assigned.
    pub id: String,
    /// The labels when the config was read.
    pub labels: BTreeMap<String, String>,
    /// Time of creation or of the last change, by the cluster's clock (RFC 3339).
    pub updated_at: String,
    pub(crate) version: i64,
    pub(super) spec: models::ConfigSpec,
}

impl VersionedConfig {
    fn of(found: models::Config) -> VersionedConfig {
        let spec = found.spec.unwrap_or_default();
        let version = found.version.and_then(|version| version.index).unwrap_or_default();
        VersionedConfig {
            id: found.id.unwrap_or_default(),
            labels: spec.labels.clone().unwrap_or_default().into_iter().collect(),
            updated_at: found.updated_at.unwrap_or_default(),
            version: i64::try_from(version).unwrap_or(i64::MAX),
            spec,
        }
    }

    pub(crate) fn name(&self) -> &str {
        self.spec.name.as_deref().unwrap_or_default()
    }

    pub(crate) fn into_object(self) -> ObservedObject {
        observed_object(Some(self.id), self.spec.name, self.spec.labels)
    }

    /// Returns whether this state is from before the other one. Versions are positions in the log of
    /// the cluster, so this also compares different configs, and needs no clock.
    pub fn is_older_than(&self, other: &VersionedConfig) -> bool {
        self.version < other.version
    }

    /// Returns the content.
    pub fn content(&self) -> Vec<u8> {
        // The engine itself encodes the content.
        let encoded = self.spec.data.as_deref().unwrap_or_default();
        STANDARD.decode(encoded).unwrap_or_default()
    }
}

impl Engine {
    /// Lists configs that have all these labels, each `key` or `key=value`.
    ///
    /// The response includes the content of the configs. Large ones that are not part of every
    /// observation should have other labels.
    pub async fn configs(&self, labels: &[&str]) -> Result<Vec<ObservedObject>, EngineError> {
        let listed = self.versioned_configs(labels).await?.into_iter();
        Ok(listed.map(VersionedConfig::into_object).collect())
    }

    /// Does the same as [`Engine::configs`], and includes versions and contents.
    pub async fn versioned_configs(&self, labels: &[&str]) -> Result<Vec<VersionedConfig>, EngineError> {
        let mut listed = self.unverified_configs(&[("label", labels)]).await?;
        listed.retain(|found| self.verify_config(&found.spec));
        Ok(listed)
    }

    pub(super) async fn unverified_configs(
        &self,
        wanted: &[(&str, &[&str])],
    ) -> Result<Vec<VersionedConfig>, EngineError> {
        let options = ListConfigsOptions {
            filters: Some(filters(wanted)),
        };
        let listed = self.docker.list_configs(Some(options)).await;
        let listed = listed.map_err(self.failed("list configs"))?;
        Ok(listed.into_iter().map(VersionedConfig::of).collect())
    }

    /// Returns the ids of the configs with these names. Needs no MAC, because external configs have
    /// none.
    pub async fn config_ids(&self, names: &[&str]) -> Result<BTreeMap<String, String>, EngineError> {
        if names.is_empty() {
            return Ok(BTreeMap::new());
        }
        let listed = self.unverified_configs(&[("name", names)]).await?;
        let ids = listed
            .into_iter()
            .filter_map(|found| Some((found.spec.name?, found.id)));
        Ok(ids.filter(|(name, _)| names.contains(&name.as_str())).collect())
    }

    /// Returns the `names` that belong to a config of the cluster.
    pub async fn existing_configs(&self, names: &[&str]) -> Result<BTreeSet<String>, EngineError> {
        Ok(self.config_ids(names).await?.into_keys().collect())
    }

    /// Returns the `names` that belong to a secret of the cluster.
    pub async fn existing_secrets(&self, names: &[&str]) -> Result<BTreeSet<String>, EngineError> {
        if names.is_empty() {
            return Ok(BTreeSet::new());
        }
        let listed = self.list_secrets(("name", names)).await?;
        let found = listed.into_iter().filter_map(|secret| secret.spec?.name);
        Ok(among(names, found))
    }

    /// Creates a config and returns its id. Names are unique in the cluster; a duplicate is a
    /// conflict. A config of that name without a valid MAC is replaced.
    pub async fn create_config(
        &self,
        name: &str,
        labels: &BTreeMap<String, String>,
        content: &[u8],
    ) -> Result<String, EngineError> {
        let spec = models::ConfigSpec {
            name: Some(name.to_owned()),
            labels: Some(labels.clone().into_iter().collect()),
            data: Some(STANDARD.encode(content)),
            templating: None,
        };
        let spec = self.signed_config(spec)?;
        let action = format!("create config `{name}`");
        let create = || async {
            let created = self.docker.create_config(spec.clone()).await;
            created.map(|created| created.id).map_err(self.failed(&action))
        };
        let conflict = match create().await {
            Err(error) if error.is_conflict() && self.signer.get().is_some() => error,
            other => return other,
        };
        let found = self.config(name, &action).await?.map(VersionedConfig::of);
        let Some(forged) = found.filter(|found| !self.verify_config(&found.spec)) else {
            return Err(conflict);
        };
        match unless_missing(self.remove_config(&forged.id).await) {
            Ok(()) => create().await,
            // Only its labels are wrong.
            Err(error) if error.is_in_use() && forged.content() == content && forged.spec.templating.is_none() => {
                self.relabel_config(&forged, labels).await?;
                Ok(forged.id)
            }
            // Do not report a conflict: callers would then use the existing config.
            Err(error) => Err(self.refused(&action, None, &format!("a forged config has its name: {error}"))),
        }
    }

    /// Creates a config unless it exists with this content. A call whose answer was lost is repeated,
    /// and then finds its own config.
    pub async fn ensure_config(
        &self,
        name: &str,
        labels: &BTreeMap<String, String>,
        content: &[u8],
    ) -> Result<(), EngineError> {
        let Err(error) = self.create_config(name, labels, content).await else {
            return Ok(());
        };
        match error.is_conflict() && self.config_content(name).await?.as_deref() == Some(content) {
            true => Ok(()),
            false => Err(error),
        }
    }

    /// Creates a config that has only these labels, or replaces its labels.
    pub(crate) async fn store_labels(&self, name: &str, all: &BTreeMap<String, String>) -> Result<(), EngineError> {
        let has_all = |found: &VersionedConfig| all.iter().all(|(key, value)| found.labels.get(key) == Some(value));
        let mut retries = 0..3;
        loop {
            let stored = match self.versioned_config(name).await? {
                Some(found) if has_all(&found) => Ok(()),
                Some(found) => self.relabel_config(&found, all).await,
                None => self.create_config(name, all, b"see the labels").await.map(drop),
            };
            match stored {
                // A call whose answer was lost is repeated, and then meets its own change.
                Err(error) if (error.is_conflict() || error.is_out_of_sequence()) && retries.next().is_some() => {}
                other => return other,
            }
        }
    }

    /// Returns the content of a config, by id or name; `None` if it does not exist.
    pub async fn config_content(&self, config: &str) -> Result<Option<Vec<u8>>, EngineError> {
        Ok(self.versioned_config(config).await?.map(|found| found.content()))
    }

    /// Returns an external config with its content, by name. Needs no MAC, because external configs
    /// have none.
    pub async fn external_config(&self, name: &str) -> Result<Option<VersionedConfig>, EngineError> {
        let mut listed = self.unverified_configs(&[("name", &[name])]).await?.into_iter();
        Ok(listed.find(|found| found.spec.name.as_deref() == Some(name)))
    }

    /// Returns a config with its version, by id or name; `None` if it does not exist.
    pub async fn versioned_config(&self, config: &str) -> Result<Option<VersionedConfig>, EngineError> {
        let found = self.config(config, &format!("read config `{config}`")).await?;
        Ok(found
            .map(VersionedConfig::of)
            .filter(|found| self.verify_config(&found.spec)))
    }

    async fn config(&self, config: &str, action: &str) -> Result<Option<models::Config>, EngineError> {
        match self.docker.inspect_config(config).await.map_err(self.failed(action)) {
            Ok(found) => Ok(Some(found)),
            Err(error) if error.is_not_found() => {
                let listed = self.named("/configs", config, action).await?;
                let is_named = |found: &models::Config| {
                    let name = found.spec.as_ref().and_then(|spec| spec.name.as_deref());
                    name == Some(config)
                };
                Ok(listed.into_iter().find(is_named))
            }
            Err(error) => Err(error),
        }
    }

    /// Replaces the labels of a config. If someone changed the config since it was read, the error
    /// is [`is_out_of_sequence`](EngineError::is_out_of_sequence).
    pub async fn relabel_config(
        &self,
        found: &VersionedConfig,
        labels: &BTreeMap<String, String>,
    ) -> Result<(), EngineError> {
        let name = found.spec.name.as_deref().unwrap_or_default();
        let spec = models::ConfigSpec {
            labels: Some(labels.clone().into_iter().collect()),
            ..found.spec.clone()
        };
        let options = UpdateConfigOptions { version: found.version };
        self.docker
            .update_config(&found.id, self.signed_config(spec)?, options)
            .await
            .map_err(self.failed(format!("change config `{name}`")))
    }

    /// Removes a config, by id or name. Fails while a service uses it.
    pub async fn remove_config(&self, config: &str) -> Result<(), EngineError> {
        self.docker
            .delete_config(config)
            .await
            .map_err(self.failed(format!("remove config `{config}`")))
    }

    /// Lists secrets that have all these labels, each `key` or `key=value`.
    pub async fn secrets(&self, labels: &[&str]) -> Result<Vec<ObservedObject>, EngineError> {
        let listed = self.list_secrets(("label", labels)).await?;
        Ok(listed
            .into_iter()
            .map(|secret| {
                let spec = secret.spec.unwrap_or_default();
                observed_object(secret.id, spec.name, spec.labels)
            })
            .collect())
    }

    async fn list_secrets(&self, filter: (&str, &[&str])) -> Result<Vec<models::Secret>, EngineError> {
        let options = ListSecretsOptions {
            filters: Some(filters(&[filter])),
        };
        let listed = self.docker.list_secrets(Some(options)).await;
        listed.map_err(self.failed("list secrets"))
    }

    /// Creates a secret and returns its id. Names are unique in the cluster; a duplicate is a
    /// conflict.
    pub async fn create_secret(
        &self,
        name: &str,
        labels: &BTreeMap<String, String>,
        content: &[u8],
    ) -> Result<String, EngineError> {
        let spec = models::SecretSpec {
            name: Some(name.to_owned()),
            labels: Some(labels.clone().into_iter().collect()),
            data: Some(STANDARD.encode(content)),
            ..models::SecretSpec::default()
        };
        let created = self
            .docker
            .create_secret(spec)
            .await
            .map_err(self.failed(format!("create secret `{name}`")))?;
        Ok(created.id)
    }

    /// Replaces the labels of a secret. If someone changed the secret at the same time, the error is
    /// [`is_out_of_sequence`](EngineError::is_out_of_sequence).
    pub async fn relabel_secret(&self, secret: &str, labels: &BTreeMap<String, String>) -> Result<(), EngineError> {
        let action = format!("change secret `{secret}`");
        let found = self.docker.inspect_secret(secret).await.map_err(self.failed(&action))?;
        let version = found.version.and_then(|version| version.index).unwrap_or_default();
        let spec = models::SecretSpec {
            labels: Some(labels.clone().into_iter().collect()),
            ..found.spec.unwrap_or_default()
        };
        let options = UpdateSecretOptions {
            version: i64::try_from(version).unwrap_or(i64::MAX),
        };
        let updated = self.docker.update_secret(secret, spec, options).await;
        updated.map_err(self.failed(&action))
    }

    /// Removes a secret, by id or name. Fails while a service uses it.
    pub async fn remove_secret(&self, secret: &str) -> Result<(), EngineError> {
        self.docker
            .delete_secret(secret)
            .await
            .map_err(self.failed(format!("remove secret `{secret}`")))
    }
}

/// Returns a valid name for a config or secret: at most 64 characters, with a letter or digit at
/// the end (swarmkit: `validateConfigSecretAnnotations`). A longer name is cut and gets a digest,
/// which keeps it unique.
pub fn object_name(wanted: &str) -> String {
    let ends_well = wanted.ends_with(|last: char| last.is_ascii_alphanumeric());
    if wanted.len() <= 64 && ends_well {
        return wanted.to_owned();
    }
    let digest = hex::encode(&Sha256::digest(wanted.as_bytes())[..6]);
    let stem: String = wanted.chars().take(51).collect();
    format!("{stem}-{digest}")
}

/// Selects the wanted names. The filter of the Engine API also returns longer names that begin with
/// one of them.
fn among(wanted: &[&str], found: impl Iterator<Item = String>) -> BTreeSet<String> {
    found.filter(|name| wanted.contains(&name.as_str())).collect()
}

fn observed_object(
    id: Option<String>,
    name: Option<String>,
    labels: Option<std::collections::HashMap<String, String>>,
) -> ObservedObject {
    ObservedObject {
        id: id.unwrap_or_default(),
        name: name.unwrap_or_default(),
        labels: labels.unwrap_or_default().into_iter().collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_object_names_are_shortened_and_stay_unique() {
        assert_eq!(object_name("hoist-lock-shop"), "hoist-lock-shop");
        let long = object_name(&format!("hoist-lock-{}", "a".repeat(80)));
        let other = object_name(&format!("hoist-lock-{}b", "a".repeat(80)));
        assert_eq!((long.len(), other.len()), (64, 64));
        assert_ne!(long, other);
        assert_ne!(object_name("hoist-lock-shop-"), "hoist-lock-shop-");
        assert!(object_name("hoist-lock-shop_").ends_with(|last: char| last.is_ascii_alphanumeric()));
    }
}
