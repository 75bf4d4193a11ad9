//! Defines what a cluster stores for `tls: auto`, in storage format 2. Hoist and its controller both
//! use it. All times are seconds since 1970.
//!
//! | object | content | label [`labels::ACME`] |
//! |---|---|---|
//! | secret [`ACCOUNT`] | the account key (PKCS #8) | its thumbprint |
//! | secret `hoist-acme-NAME-ORDER` | a chain and its key (PEM) | [`Certificate`] |
//! | config `hoist-acme-NAME` | nothing | [`Attempts`] |
//!
//! `NAME` and `ORDER` are digests. Each host name has a certificate of its own, so a name whose DNS
//! is wrong holds up no other. Only that of a wildcard also serves other names.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use super::labels;
use super::observation::ObservedObject;
use crate::api::objects::VersionedConfig;
use crate::error::EngineError;
use crate::models::ServiceSpec;
use crate::transport::connection::Engine;

/// The start of the names of all objects.
pub const PREFIX: &str = "hoist-acme-";
/// The secret with the key of the pool's accounts.
pub const ACCOUNT: &str = "hoist-acme-account";
/// The Swarm service that serves the certificates.
pub const ROUTERS: &str = "hoist-ingress";
/// The variable of the controller that has its list of [`Wanted`], as JSON.
pub const WANTED: &str = "HOIST_CERTIFICATES";

/// A CA.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Issuer {
    /// The URL of its ACME directory.
    pub directory: String,
    /// The contact of the account.
    pub email: Option<String>,
    /// The secret with the roots to trust for that URL. `None`: the public ones.
    pub ca: Option<String>,
}

/// The customer's account that a CA wants an ACME account bound to (RFC 8555, 7.3.4).
#[derive(Clone, Serialize, Deserialize)]
pub struct ExternalAccount {
    /// [`Issuer::directory`]
    pub directory: String,
    /// The CA's name for the key.
    pub id: String,
    /// The key for HMAC, in Base64.
    pub key: String,
}

/// The host names that need certificates from one issuer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Wanted {
    /// Where to order them.
    pub issuer: Issuer,
    /// In lower case.
    pub names: Vec<String>,
}

/// A certificate in a secret.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Certificate {
    /// The name of the secret.
    #[serde(skip)]
    pub secret: String,
    /// The id of the secret.
    #[serde(skip)]
    pub id: String,
    /// The host name.
    pub name: String,
    /// [`Issuer::directory`]. `None` for a self-signed placeholder.
    pub directory: Option<String>,
    /// When the pool got it. A CA may date it back.
    pub stored: i64,
    /// The end of its validity.
    pub expires: i64,
    /// How the CA identifies it for a renewal (RFC 9773).
    pub renewal_id: Option<String>,
}

/// The attempts to get a certificate for one name since the last success.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Attempts {
    /// The host name.
    pub name: String,
    /// [`Issuer::directory`]
    pub directory: String,
    /// The URL of the order in progress.
    pub order: Option<String>,
    /// Why there is no new certificate.
    pub error: Option<String>,
    /// The number of failed attempts.
    pub failures: u32,
    /// The time of the next attempt.
    pub next: i64,
    /// The times of the last failed validations, which CAs limit.
    pub refusals: Vec<i64>,
    /// If the name did not lead to the pool: what the controller saw then. When that changes, it
    /// tries before [`Self::next`].
    pub seen: Option<String>,
}

/// All that a cluster stores.
#[derive(Debug, Clone, Default)]
pub struct Store {
    /// The thumbprint of the account key, if there is one.
    pub thumbprint: Option<String>,
    /// Also those of names that no route has any more.
    pub certificates: Vec<Certificate>,
    attempts: BTreeMap<String, (Attempts, VersionedConfig)>,
}

pub(crate) fn digest(text: &str) -> String {
    hex::encode(&Sha256::digest(text)[..10])
}

/// Returns the path of a name's certificate among the secrets of a router. A renewal keeps it.
pub fn file_of(name: &str) -> String {
    format!("auto/{}.pem", digest(name))
}

/// Returns the variable that a router has once it has a CA's certificate for a name.
pub fn variable_of(name: &str) -> String {
    format!("CERTIFIED_{}", digest(name))
}

/// Returns the name of the secret for the result of an order, or else for the placeholder.
pub fn secret_of(name: &str, order: Option<&str>) -> String {
    format!(
        "{PREFIX}{}-{}",
        digest(name),
        order.map_or_else(|| "placeholder".to_owned(), digest)
    )
}

/// Returns the wildcard that covers a name.
pub fn wildcard_of(name: &str) -> String {
    format!("*.{}", name.split_once('.').unwrap_or_default().1)
}

impl Certificate {
    /// Puts it behind its name's file in the definition of the routers. Returns whether that is a change.
    pub fn mount(&self, routers: &mut ServiceSpec) -> bool {
        self.mount_for(&self.name, routers)
    }

    /// Does the same for any name that it covers.
    pub fn mount_for(&self, name: &str, routers: &mut ServiceSpec) -> bool {
        let file = Some(file_of(name));
        let Some(container) = routers
            .task_template
            .as_mut()
            .and_then(|task| task.container_spec.as_mut())
        else {
            return false;
        };
        let mut references = container.secrets.iter_mut().flatten();
        let Some(reference) = references.find(|one| one.file.as_ref().is_some_and(|own| own.name == file)) else {
            return false;
        };
        let certified = format!("{}=1", variable_of(name));
        if self.directory.is_some() && !container.env.iter().flatten().any(|entry| *entry == certified) {
            container.env.get_or_insert_default().push(certified);
        }
        reference.secret_name = Some(self.secret.clone());
        reference.secret_id.replace(self.id.clone()).as_ref() != Some(&self.id)
    }
}

impl Store {
    /// Selects the objects among any secrets and configs.
    pub fn of(secrets: &[ObservedObject], configs: &[VersionedConfig]) -> Store {
        let certificate = |found: &ObservedObject| {
            Some(Certificate {
                secret: found.name.clone(),
                id: found.id.clone(),
                ..serde_json::from_str(found.labels.get(labels::ACME)?).ok()?
            })
        };
        let attempts = |found: &VersionedConfig| {
            let attempts: Attempts = serde_json::from_str(found.labels.get(labels::ACME)?).ok()?;
            Some((attempts.name.clone(), (attempts, found.clone())))
        };
        let account = secrets.iter().find(|found| found.name == ACCOUNT);
        Store {
            thumbprint: account.and_then(|found| found.labels.get(labels::ACME).cloned()),
            certificates: secrets.iter().filter_map(certificate).collect(),
            attempts: configs.iter().filter_map(attempts).collect(),
        }
    }

    /// Returns the certificate to serve: the newest of this CA, or of a former one, or the placeholder.
    /// That of a wildcard counts too, so a name keeps a valid one when a wildcard comes or goes.
    pub fn best(&self, name: &str, directory: Option<&str>) -> Option<&Certificate> {
        let wildcard = wildcard_of(name);
        let own = self
            .certificates
            .iter()
            .filter(|one| one.name == name || one.name == wildcard && one.directory.is_some());
        own.max_by_key(|one| {
            (
                one.directory.is_some(),
                one.directory.as_deref() == directory,
                one.stored,
                &one.secret,
            )
        })
    }

    /// Returns the certificate that the definition of the routers has for a name.
    pub fn mounted(&self, name: &str, routers: &ServiceSpec) -> Option<&Certificate> {
        let references = routers
            .task_template
            .as_ref()?
            .container_spec
            .as_ref()?
            .secrets
            .as_ref()?;
        let file = Some(file_of(name));
        let used = references
            .iter()
            .find(|one| one.file.as_ref().is_some_and(|own| own.name == file))?;
        self.certificates
            .iter()
            .find(|one| used.secret_name.as_ref() == Some(&one.secret))
    }

    /// Returns the newest certificate from this CA.
    pub fn current(&self, name: &str, directory: &str) -> Option<&Certificate> {
        self.best(name, Some(directory))
            .filter(|best| best.directory.as_deref() == Some(directory))
    }

    /// Returns the attempts that give a name its next certificate: those of its wildcard, if that is wanted too.
    /// Until the wildcard has its first one, a name renews its own.
    pub fn attempts_for(&self, name: &str, wanted: &Wanted) -> Attempts {
        let (wildcard, directory) = (wildcard_of(name), &wanted.issuer.directory);
        let has = |name| self.current(name, directory).is_some();
        let is_covered = wanted.names.contains(&wildcard) && (has(&wildcard) || !has(name));
        self.attempts(if is_covered { &wildcard } else { name }, directory)
    }

    /// Returns the attempts for a name at this CA.
    pub fn attempts(&self, name: &str, directory: &str) -> Attempts {
        match self.attempts.get(name) {
            Some((attempts, _)) if attempts.directory == directory => attempts.clone(),
            _ => Attempts {
                name: name.to_owned(),
                directory: directory.to_owned(),
                ..Attempts::default()
            },
        }
    }

    /// Returns the version of a name's attempts, for [`Engine::store_attempts`].
    pub fn version(&self, name: &str) -> Option<VersionedConfig> {
        self.attempts.get(name).map(|(_, config)| config.clone())
    }
}

impl Engine {
    /// Reads the account, the certificates and the attempts.
    pub async fn acme_store(&self) -> Result<Store, EngineError> {
        // A controller writes in the other order. So an order that seems complete has its certificate.
        let configs = self.versioned_configs(&[labels::ACME]).await?;
        Ok(Store::of(&self.secrets(&[labels::ACME]).await?, &configs))
    }

    /// Stores the account key or a certificate, unless a secret has that name.
    pub async fn store_acme_secret(&self, name: &str, description: &str, content: &[u8]) -> Result<(), EngineError> {
        let own = [(labels::ACME.to_owned(), description.to_owned())].into();
        match self.create_secret(name, &own, content).await {
            Err(error) if !error.is_conflict() => Err(error),
            _ => Ok(()),
        }
    }

    /// Replaces the attempts of a name, and returns their new version.
    ///
    /// # Errors
    ///
    /// Another controller has written them since `read`.
    pub async fn store_attempts(
        &self,
        attempts: &Attempts,
        read: Option<&VersionedConfig>,
    ) -> Result<VersionedConfig, EngineError> {
        let name = format!("{PREFIX}{}", digest(&attempts.name));
        self.store_shared(&name, labels::ACME, attempts, read).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_keeps_its_certificate_until_its_wildcard_has_one() {
        let issuer = Issuer {
            directory: "ca".into(),
            email: None,
            ca: None,
        };
        let mut wanted = Wanted {
            issuer,
            names: vec!["*.shop.test".into(), "a.shop.test".into()],
        };
        let mut store = Store::default();
        let mut after = |name: &str, directory: Option<&str>, wanted: &Wanted| {
            let (stored, directory) = (store.certificates.len() as i64, directory.map(str::to_owned));
            store.certificates.push(Certificate {
                name: name.into(),
                directory,
                stored,
                ..Certificate::default()
            });
            assert!(
                store
                    .best("shop.test", None)
                    .or(store.best("b.a.shop.test", None))
                    .is_none()
            );
            (
                store.best("a.shop.test", Some("ca")).map(|own| own.stored),
                store.attempts_for("a.shop.test", wanted).name,
            )
        };
        assert_eq!(after("*.shop.test", None, &wanted), (None, "*.shop.test".into()));
        assert_eq!(
            after("a.shop.test", Some("ca"), &wanted),
            (Some(1), "a.shop.test".into())
        );
        assert_eq!(
            after("*.shop.test", Some("ca"), &wanted),
            (Some(2), "*.shop.test".into())
        );
        wanted.names.remove(0);
        assert_eq!(after("a.shop.test", None, &wanted), (Some(2), "a.shop.test".into()));
    }
}
