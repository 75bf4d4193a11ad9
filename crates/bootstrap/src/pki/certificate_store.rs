//! Stores the keys and certificates of a pool on this machine. `docs/manual/operators.md` lists the
//! files.
//!
//! Runs on the same machine share a file lock. `trust.json` is written after the keys that it
//! names. `ca.pem` and `cert.pem` follow from it, for `DOCKER_CERT_PATH`.

mod changes;

use std::fs;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use rcgen::KeyPair;
use sha2::{Digest, Sha256};

use super::ca_key::{self, StoredKey};
use super::record::SignedRecord;
use super::x509::{Certificate, CertificateAuthority, PublicKey, new_key, now};
use super::{CaAccess, Enrolment, Protection, TrustError, TrustRecord, client_certificate};
use hoist_base::private_file;
use hoist_engine::ClientIdentity;

const RECORD: &str = "trust.json";
const POOL_KEY: &str = "pool-key";
const CAS: &str = "ca.pem";
const CERTIFICATE: &str = "cert.pem";
const KEY: &str = "key.pem";
/// Holds a new key of this machine until the trust record names it.
const NEXT_KEY: &str = "key.next";

/// The certificate store of one pool on this machine. All hosts of a run share it by reference.
#[derive(Debug)]
pub struct CertificateStore {
    pool: String,
    folder: PathBuf,
    /// The name for a new enrolment.
    operator: String,
    access: CaAccess,
    loaded: Mutex<Option<Arc<Trust>>>,
}

/// This machine's trust record of a pool, and its identity in that pool.
#[derive(Debug)]
pub struct Trust {
    pub(super) signed: SignedRecord,
    /// The public key of this machine.
    pub key: PublicKey,
    /// The valid certificates of this machine, at most one for each CA in use. Newest CA first.
    pub certificates: Vec<Certificate>,
    /// How this machine stores the key of the current CA; `None` if it does not have the key.
    pub ca_key: Option<Protection>,
    /// `None` without a valid certificate.
    pub identity: Option<Arc<ClientIdentity>>,
}

impl Trust {
    pub fn record(&self) -> &TrustRecord {
        &self.signed.record
    }

    /// Returns this machine's entry among the operators.
    pub fn enrolment(&self) -> Option<&Enrolment> {
        self.record().operators.iter().find(|operator| operator.key == self.key)
    }

    /// Returns whether this machine needs a new certificate, now or within some days.
    pub fn certificate_is_due(&self) -> bool {
        client_certificate::is_due(self.record(), &self.certificates, now())
    }

    /// Returns whether this machine should sign further certificates for the operators.
    pub fn must_sign_ahead(&self) -> bool {
        self.ca_key.is_some() && self.record().signed_until < now() + client_certificate::SIGNED_AHEAD / 2
    }

    /// Returns an identity that trusts only the current CA.
    ///
    /// # Errors
    ///
    /// Engines with that CA would refuse this machine.
    pub fn current_identity(&self) -> Result<Arc<ClientIdentity>, TrustError> {
        let TrustRecord { ca, revoked, .. } = self.record();
        let generation = ca.number;
        if ca.certificate.expires < now() {
            let expired = ca.certificate.expires;
            return Err(TrustError::CaExpired { expired });
        }
        if let Some(operator) = revoked.iter().find(|operator| operator.key == self.key) {
            let name = operator.name.clone();
            return Err(TrustError::Revoked { name, generation });
        }
        self.enrolment().ok_or(TrustError::NotApproved { generation })?;
        let current = self
            .certificates
            .first()
            .filter(|one| one.is_signed_by(&ca.certificate));
        let (current, identity) = current.zip(self.identity.as_ref()).ok_or(TrustError::NotRenewed)?;
        Ok(Arc::new(ClientIdentity {
            ca: ca.certificate.pem.clone(),
            certificate: current.pem.clone(),
            key: identity.key.clone(),
        }))
    }
}

/// Returns the random key that the operators of a pool share; `None` if this machine does not know
/// the pool.
///
/// # Errors
///
/// The file is missing, unreadable or damaged.
pub fn pool_key(state_directory: &Path, pool: &str) -> Result<Option<Vec<u8>>, TrustError> {
    CertificateStore::new(state_directory, pool, "", CaAccess::default()).pool_key()
}

impl CertificateStore {
    /// Creates the store without reading it. `operator` is the name for a new enrolment.
    pub fn new(state_directory: &Path, pool: &str, operator: &str, access: CaAccess) -> CertificateStore {
        CertificateStore {
            pool: pool.to_owned(),
            folder: state_directory.join("pools").join(pool),
            operator: Enrolment::valid_name(operator),
            access,
            loaded: Mutex::default(),
        }
    }

    /// Returns the folder with the certificates, which can be used as `DOCKER_CERT_PATH`.
    pub fn folder(&self) -> &Path {
        &self.folder
    }

    pub fn pool(&self) -> &str {
        &self.pool
    }

    /// Returns this machine's trust in the pool; `None` if it has no trust record.
    ///
    /// # Errors
    ///
    /// A file is unreadable or damaged. The same holds for all other methods.
    pub fn trust(&self) -> Result<Option<Arc<Trust>>, TrustError> {
        let loaded = self.loaded.lock().unwrap_or_else(PoisonError::into_inner).clone();
        if loaded.is_some() || !self.folder.join(RECORD).exists() {
            return Ok(loaded);
        }
        let _lock = self.lock()?;
        self.load(Vec::new()).map(Some)
    }

    /// Returns the CA if a former version of Hoist wrote this folder.
    pub fn unmigrated_ca(&self) -> Result<Option<Certificate>, TrustError> {
        let text = self.read(CAS)?.filter(|_| !self.folder.join(RECORD).exists());
        Ok(text.as_deref().and_then(Certificate::first))
    }

    /// Returns the identity for the pool's engines; `None` without a valid certificate.
    pub fn client_identity(&self) -> Result<Option<Arc<ClientIdentity>>, TrustError> {
        if let Some(trust) = self.trust()? {
            return Ok(trust.identity.clone());
        }
        Ok(match (self.read(CAS)?, self.read(CERTIFICATE)?, self.read(KEY)?) {
            (Some(ca), Some(certificate), Some(key)) => Some(Arc::new(ClientIdentity { ca, certificate, key })),
            _ => None,
        })
    }

    pub(super) fn pool_key(&self) -> Result<Option<Vec<u8>>, TrustError> {
        if self.unmigrated_ca()?.is_some() {
            // The former version derived the key like this. With a different key, the migration
            // would restart all services that have configs or secrets.
            let derive = |key| Sha256::digest(format!("hoist content digests\n{key}")).to_vec();
            return Ok(self.read(ca_key::PLAIN)?.map(derive));
        }
        if !self.folder.join(RECORD).exists() {
            return Ok(None);
        }
        let key = self.read(POOL_KEY)?.and_then(|text| hex::decode(text.trim()).ok());
        let key = key.filter(|key| key.len() == 32);
        key.map(Some).ok_or_else(|| self.damaged(POOL_KEY))
    }

    /// Fails if the pool exists and this machine cannot sign certificates for it.
    pub fn check_can_sign(&self) -> Result<(), TrustError> {
        (self.trust()?).map_or(Ok(()), |trust| self.signing_ca(trust.record()).map(drop))
    }

    /// Returns the file of the CA key if it exists but contains no key.
    pub fn damaged_ca_key(&self) -> Option<PathBuf> {
        ca_key::damaged_file(&self.folder)
    }

    /// Returns the current CA of `record` with its key, which is decrypted if necessary.
    pub(crate) fn signing_ca(&self, record: &TrustRecord) -> Result<CertificateAuthority, TrustError> {
        let (generation, ca) = (record.ca.number, &record.ca.certificate);
        let stored = StoredKey::find(&self.folder, ca).ok_or(TrustError::NoCaKey { generation })?;
        self.access.open(&stored, ca)
    }

    /// Reads the folder and brings `ca.pem` and `cert.pem` up to date. `offered` contains
    /// additional, unverified client certificates. The caller holds the lock.
    fn load(&self, mut offered: Vec<Certificate>) -> Result<Arc<Trust>, TrustError> {
        let text = self.read(RECORD)?.ok_or(TrustError::NotEnrolled)?;
        let signed = SignedRecord::read(&text).ok_or_else(|| self.damaged(RECORD))?;
        let record = &signed.record;
        self.commit_keys(record)?;
        let ca_key = StoredKey::find(&self.folder, &record.ca.certificate).map(|stored| stored.protection);
        let pair = self.key_pair()?;
        let key = PublicKey::of(&pair);
        offered.extend(Certificate::all(&self.read(CERTIFICATE)?.unwrap_or_default()));
        let mut certificates = client_certificate::select(record, &key, &offered, now());
        if ca_key == Some(Protection::None) && client_certificate::is_due(record, &certificates, now()) {
            offered.extend(self.sign_own(record, &self.signing_ca(record)?)?);
            certificates = client_certificate::select(record, &key, &offered, now());
        }
        let identity = ClientIdentity {
            ca: record.cas_in_use().map(|ca| ca.certificate.pem.as_str()).collect(),
            certificate: certificates.iter().map(|one| one.pem.as_str()).collect(),
            key: pair.serialize_pem(),
        };
        self.write(CAS, &identity.ca)?;
        if !certificates.is_empty() {
            self.write(CERTIFICATE, &identity.certificate)?;
        }
        let trust = Arc::new(Trust {
            identity: (!certificates.is_empty()).then(|| Arc::new(identity)),
            signed,
            key,
            certificates,
            ca_key,
        });
        *self.loaded.lock().unwrap_or_else(PoisonError::into_inner) = Some(Arc::clone(&trust));
        Ok(trust)
    }

    /// Replaces the keys for which `record` names a successor that is in the folder.
    fn commit_keys(&self, record: &TrustRecord) -> Result<(), TrustError> {
        let next = self.read(NEXT_KEY)?.and_then(|text| KeyPair::from_pem(&text).ok());
        if next.is_some_and(|next| record.operators.iter().any(|one| one.key == PublicKey::of(&next))) {
            let path = self.folder.join(NEXT_KEY);
            hoist_base::private_file::rename(&path, &self.folder.join(KEY))
                .map_err(TrustError::of_file("rename", &path))?;
        }
        ca_key::commit(&self.folder, &record.ca.certificate)
    }

    /// Signs a certificate for this machine; `None` if it is no operator.
    fn sign_own(
        &self,
        record: &TrustRecord,
        signing_ca: &CertificateAuthority,
    ) -> Result<Option<Certificate>, TrustError> {
        let key = PublicKey::of(&self.key_pair()?);
        let own = record.operators.iter().find(|operator| operator.key == key);
        own.map(|own| signing_ca.sign_operator(&own.name, &key, now()))
            .transpose()
    }

    /// Returns the key of this machine. Creates it if it is missing.
    fn key_pair(&self) -> Result<KeyPair, TrustError> {
        match self.read(KEY)? {
            Some(text) => KeyPair::from_pem(&text).map_err(|_| self.damaged(KEY)),
            None => self.new_key_pair(KEY),
        }
    }

    fn new_key_pair(&self, file: &str) -> Result<KeyPair, TrustError> {
        let pair = new_key()?;
        self.write(file, &pair.serialize_pem())?;
        Ok(pair)
    }

    fn read(&self, name: &str) -> Result<Option<String>, TrustError> {
        let path = self.folder.join(name);
        match fs::read_to_string(&path) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
            read => read.map(Some).map_err(TrustError::of_file("read", &path)),
        }
    }

    fn write(&self, name: &str, text: &str) -> Result<(), TrustError> {
        if self.read(name)?.as_deref() == Some(text) {
            return Ok(());
        }
        let path = self.folder.join(name);
        private_file::write(&path, text).map_err(TrustError::of_file("write", &path))
    }

    fn damaged(&self, name: &str) -> TrustError {
        TrustError::unusable(format!("{} is missing or damaged", self.folder.join(name).display()))
    }

    /// Locks the folder until the returned file is dropped. The lock is never held while waiting
    /// for a host.
    fn lock(&self) -> Result<fs::File, TrustError> {
        let path = self.folder.join("lock");
        let locked = || {
            private_file::create_folder(&self.folder)?;
            let file = fs::OpenOptions::new()
                .create(true)
                .append(true)
                .mode(0o600)
                .open(&path)?;
            file.lock().map(|()| file)
        };
        locked().map_err(TrustError::of_file("lock", &path))
    }
}
