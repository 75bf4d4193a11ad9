//! Changes the trust record on this machine: creates it, takes it from hosts, or signs a new
//! version.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::{CAS, CERTIFICATE, CertificateStore, KEY, NEXT_KEY, POOL_KEY, RECORD, Trust};
use crate::known_cluster;
use crate::pki::record::{Relation, SignedRecord};
use crate::pki::x509::{Certificate, CertificateAuthority, PublicKey, new_key, now, random};
use crate::pki::{Enrolment, HostTrust, Protection, TrustError, TrustRecord, ca_key, client_certificate};

impl CertificateStore {
    /// Returns this machine's trust in the pool. For a new pool, creates the CA and the pool key.
    pub fn trust_or_create(&self) -> Result<Arc<Trust>, TrustError> {
        match (self.trust()?, self.unmigrated_ca()?) {
            (Some(trust), _) => Ok(trust),
            (None, Some(_)) => Err(TrustError::NotMigrated),
            (None, None) => self.create(false),
        }
    }

    /// Creates the trust record for a pool of a former version. A new CA succeeds the pool's former
    /// CA.
    pub fn start_migration(&self) -> Result<Arc<Trust>, TrustError> {
        self.create(true)
    }

    fn create(&self, migrating: bool) -> Result<Arc<Trust>, TrustError> {
        let _lock = self.lock()?;
        if self.read(RECORD)?.is_some() {
            return self.load(Vec::new());
        }
        let pool_key = self.pool_key()?.unwrap_or(random::<32>()?.to_vec());
        self.write(POOL_KEY, &hex::encode(&pool_key))?;
        let own = self.own_enrolment(None)?;
        let (mut record, signing_ca) = match self.unmigrated_ca()? {
            Some(ca) => {
                let mut record = TrustRecord::new(&self.pool, &pool_key, 0, &ca, own);
                let former = self.signing_ca(&record)?;
                let next = self.add_ca(&mut record, Some(&former))?;
                (record, next)
            }
            None => {
                let first = CertificateAuthority::create(&self.pool, 1, now())?;
                (
                    TrustRecord::new(&self.pool, &pool_key, 1, &first.certificate, own),
                    first,
                )
            }
        };
        record.migrating = migrating;
        (self.access).prepare(&self.folder, &signing_ca, self.access.default_protection())?;
        self.sign(record, &signing_ca)
    }

    /// Stores the CA that a former version left on hosts, as that version did.
    pub fn adopt_unmigrated_ca(&self, ca: &Certificate, key: &str) -> Result<(), TrustError> {
        let _lock = self.lock()?;
        let signing_ca = CertificateAuthority::with_key(ca, key).ok_or(TrustError::NoCaKey { generation: 0 })?;
        let own = self.own_enrolment(None)?;
        self.write(CERTIFICATE, &signing_ca.sign_operator(&own.name, &own.key, now())?.pem)?;
        self.write(ca_key::PLAIN, key)?;
        self.write(CAS, &ca.pem)
    }

    /// Changes the record and signs it with the CA key.
    pub fn update(&self, change: impl FnOnce(&mut TrustRecord)) -> Result<Arc<Trust>, TrustError> {
        let _lock = self.lock()?;
        let mut record = self.load(Vec::new())?.record().clone();
        let signing_ca = self.signing_ca(&record)?;
        change(&mut record);
        self.sign(record, &signing_ca)
    }

    /// Enrols a new operator, and returns the files of its folder by name. The CA key is not one.
    pub fn enrol_other(&self, name: &str) -> Result<BTreeMap<String, String>, TrustError> {
        let pair = new_key()?;
        let other = Enrolment {
            name: Enrolment::valid_name(name),
            key: PublicKey::of(&pair),
        };
        let trust = self.update(|record| record.operators.push(other.clone()))?;
        let certificate = self
            .signing_ca(trust.record())?
            .sign_operator(&other.name, &other.key, now())?;
        let files = [
            (RECORD, trust.signed.text.clone()),
            (POOL_KEY, hex::encode(self.pool_key()?.unwrap_or_default())),
            (KEY, pair.serialize_pem()),
            (CERTIFICATE, certificate.pem),
        ];
        Ok(files.map(|(name, text)| (name.to_owned(), text)).into())
    }

    /// Replaces the CA and revokes operators, in one change. With `key_is_lost`, this works without
    /// the current key, but the machines of other operators do not accept the result by themselves.
    pub fn replace_ca(&self, revoke: &[Enrolment], key_is_lost: bool) -> Result<Arc<Trust>, TrustError> {
        let _lock = self.lock()?;
        let trust = self.load(Vec::new())?;
        let mut record = trust.record().clone();
        let current = match self.signing_ca(&record) {
            Err(TrustError::NoCaKey { .. }) if key_is_lost => None,
            found => Some(found?),
        };
        let is_kept = |operator: &Enrolment| match current {
            Some(_) => !revoke.contains(operator),
            // The machine with the lost key is an operator, and anyone with the key can add more
            // operators.
            None => operator.key == trust.key,
        };
        let (kept, revoked): (Vec<_>, Vec<_>) = record.operators.drain(..).partition(is_kept);
        record.operators = kept;
        record.revoked.extend(revoked);
        if trust.enrolment().is_none() {
            record.operators.push(self.own_enrolment(Some(&record))?);
        }
        let next = self.add_ca(&mut record, current.as_ref())?;
        let protection = trust.ca_key.clone().unwrap_or(self.access.default_protection());
        self.access.prepare(&self.folder, &next, protection)?;
        self.sign(record, &next)
    }

    fn add_ca(
        &self,
        record: &mut TrustRecord,
        current: Option<&CertificateAuthority>,
    ) -> Result<CertificateAuthority, TrustError> {
        let key = PublicKey::of(&self.key_pair()?);
        // Keep this machine's key during a rotation: it is already new, and a further key would
        // have no certificate of the oldest CA.
        let replaces_key = !record.is_rotating_ca();
        if let Some((ca, own)) = current.zip(record.operators.iter_mut().find(|own| own.key == key)) {
            if replaces_key {
                // An attacker who copied the CA key from this folder also has this machine's key.
                own.key = PublicKey::of(&self.new_key_pair(NEXT_KEY)?);
            }
            // The current CA key is deleted next, but engines use its CA until they are updated.
            let last = ca.sign_operator(&own.name, &own.key, now())?;
            self.write(CERTIFICATE, &(self.read(CERTIFICATE)?.unwrap_or_default() + &last.pem))?;
        }
        record.add_ca(current, now())
    }

    fn sign(&self, mut record: TrustRecord, signing_ca: &CertificateAuthority) -> Result<Arc<Trust>, TrustError> {
        record.serial = record.serial.saturating_add(1);
        record.signed_until = now() + client_certificate::SIGNED_AHEAD;
        let signed = SignedRecord::sign(record, signing_ca)?;
        self.write(RECORD, &signed.text)?;
        self.commit_keys(&signed.record)?;
        let own = self.sign_own(&signed.record, signing_ca)?;
        self.load(own.into_iter().collect())
    }

    /// Changes the protection of the stored CA key.
    pub fn protect(&self, protection: Protection) -> Result<(), TrustError> {
        let _lock = self.lock()?;
        let signing_ca = self.signing_ca(self.load(Vec::new())?.record())?;
        self.access.prepare(&self.folder, &signing_ca, protection)?;
        self.load(Vec::new()).map(drop)
    }

    /// Takes a newer record and new certificates from hosts. Ignores what it cannot verify.
    pub fn refresh(&self, hosts: &[&HostTrust]) -> Result<Arc<Trust>, TrustError> {
        let _lock = self.lock()?;
        let trust = self.load(Vec::new())?;
        let mut newest = &trust.signed;
        for signed in hosts.iter().filter_map(|host| host.signed.as_ref()) {
            if newest.record.compare(&signed.record) == Relation::Newer {
                newest = signed;
            }
        }
        if *newest == trust.signed && !trust.certificate_is_due() {
            return Ok(trust);
        }
        self.write(RECORD, &newest.text)?;
        let offered = hosts
            .iter()
            .flat_map(|host| Certificate::all(&host.operator_certificates));
        let trust = self.load(offered.collect())?;
        // An encrypted key is the last resort, because its command may ask the user.
        if trust.certificate_is_due()
            && let Ok(signing_ca) = self.signing_ca(trust.record())
        {
            return self.load(self.sign_own(trust.record(), &signing_ca)?.into_iter().collect());
        }
        Ok(trust)
    }

    /// Replaces this machine's record and pool key with those of the hosts. Only SSH authenticates
    /// them, so all hosts must agree.
    pub fn enrol(&self, hosts: &[&HostTrust]) -> Result<Arc<Trust>, TrustError> {
        let refused = |reason, hint| TrustError::Refused { reason, hint };
        let members = hosts.iter().filter(|host| host.is_member_of(&self.pool));
        let members: Vec<_> = members
            .filter_map(|host| Some((*host, host.signed.as_ref()?)))
            .collect();
        // Start with the oldest record, because any host can claim to have a newer one.
        let oldest = members
            .iter()
            .min_by_key(|(_, signed)| (signed.record.ca.number, signed.record.serial));
        let Some((source, oldest)) = oldest else {
            return Err(refused(
                "no host that answers is in this pool".into(),
                "run `hoist up` to create the pool",
            ));
        };
        let differs = |record| matches!(oldest.record.compare(record), Relation::UnknownCa | Relation::OtherPool);
        if let Some((other, _)) = members.iter().find(|(_, signed)| differs(&signed.record)) {
            return Err(refused(
                format!("hosts `{}` and `{}` have unrelated CAs", source.host, other.host),
                "ask the holder of the CA key to run `hoist pki status`: one of the hosts may be compromised",
            ));
        }
        let record = &oldest.record;
        let is_stale = |own: Arc<Trust>| own.record().compare(record) == Relation::SameOrOlder;
        let keeps_own = self.trust().ok().flatten().is_some_and(is_stale);
        let lock = self.lock()?;
        if !known_cluster::is_cluster_recorded(&self.folder) {
            known_cluster::remember_cluster(&self.folder, "").map_err(TrustError::of_file("write", &self.folder))?;
        }
        self.write(POOL_KEY, &hex::encode(source.pool_key().unwrap_or_default()))?;
        if !keeps_own {
            self.write(RECORD, &oldest.text)?;
        }
        drop(lock);
        self.refresh(hosts)
    }

    /// Returns the signing request of this machine.
    pub fn request(&self) -> Result<Enrolment, TrustError> {
        let _lock = self.lock()?;
        self.own_enrolment(Some(self.load(Vec::new())?.record()))
    }

    /// Returns the name and the key of this machine. Replaces a key that `record` has revoked.
    fn own_enrolment(&self, record: Option<&TrustRecord>) -> Result<Enrolment, TrustError> {
        let mut key = PublicKey::of(&self.key_pair()?);
        if record.is_some_and(|record| record.revoked.iter().any(|operator| operator.key == key)) {
            key = PublicKey::of(&self.new_key_pair(KEY)?);
        }
        let name = self.operator.clone();
        Ok(Enrolment { name, key })
    }
}
