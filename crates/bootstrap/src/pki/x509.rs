//! Creates and reads X.509 certificates. All keys are ECDSA P-256. Times are Unix times in seconds.

use std::net::IpAddr;
use std::time::Duration;

use aws_lc_rs::signature::{ECDSA_P256_SHA256_ASN1, UnparsedPublicKey};
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, KeyUsagePurpose,
    PublicKeyData, SanType, SigningKey,
};
use rustls_pki_types::ServerName;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use x509_parser::extensions::GeneralName;
use x509_parser::x509::AttributeTypeAndValue;

use super::TrustError;

pub const DAY: i64 = 24 * 60 * 60;
const CA_VALID: i64 = 3650 * DAY;
const HOST_VALID: i64 = 825 * DAY;
pub(super) const OPERATOR_VALID: i64 = 30 * DAY;

pub fn now() -> i64 {
    jiff::Timestamp::now().as_second()
}

/// Formats a time as a day in UTC, such as `2026-05-04`.
pub fn date(time: i64) -> String {
    jiff::Timestamp::from_second(time).map_or_else(|_| time.to_string(), |time| time.strftime("%F").to_string())
}

/// Returns the first 128 bits of the SHA-256 digest, in hexadecimal.
pub(super) fn fingerprint(bytes: impl AsRef<[u8]>) -> String {
    hex::encode(&Sha256::digest(bytes)[..16])
}

pub(super) fn random<const N: usize>() -> Result<[u8; N], TrustError> {
    let mut bytes = [0; N];
    aws_lc_rs::rand::fill(&mut bytes).map_err(|_| TrustError::unusable("the system has no random numbers"))?;
    Ok(bytes)
}

/// Creates a key on P-256, which is not the library's default.
pub(super) fn new_key() -> Result<KeyPair, rcgen::Error> {
    KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)
}

/// A public key as an uncompressed point (SEC 1, section 2.3.3).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct PublicKey(Vec<u8>);

impl PublicKey {
    pub(super) fn of(pair: &KeyPair) -> PublicKey {
        PublicKey(pair.der_bytes().to_vec())
    }

    /// Reads a line of `ssh-keygen -y`. The point is its last field (RFC 5656, section 3.1).
    pub(super) fn from_openssh(line: &str) -> Option<PublicKey> {
        use base64::Engine;
        let encoded = line.strip_prefix("ecdsa-sha2-nistp256 ")?.split_whitespace().next()?;
        let bytes = base64::engine::general_purpose::STANDARD.decode(encoded).ok()?;
        Some(PublicKey(bytes.last_chunk::<65>()?.to_vec()))
    }

    pub fn fingerprint(&self) -> String {
        fingerprint(&self.0)
    }

    /// Returns whether [`CertificateAuthority::sign_text`] created this signature with the private
    /// key.
    pub(super) fn signed_text(&self, text: &str, signature: &str) -> bool {
        hex::decode(signature).is_ok_and(|signature| self.signed(text.as_bytes(), &signature))
    }

    fn signed(&self, message: &[u8], signature: &[u8]) -> bool {
        let key = UnparsedPublicKey::new(&ECDSA_P256_SHA256_ASN1, &self.0);
        key.verify(message, signature).is_ok()
    }
}

impl PublicKeyData for PublicKey {
    fn der_bytes(&self) -> &[u8] {
        &self.0
    }

    fn algorithm(&self) -> &'static rcgen::SignatureAlgorithm {
        &rcgen::PKCS_ECDSA_P256_SHA256
    }
}

impl TryFrom<String> for PublicKey {
    type Error = hex::FromHexError;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        <[u8; 65] as hex::FromHex>::from_hex(text).map(|point| PublicKey(point.to_vec()))
    }
}

impl From<PublicKey> for String {
    fn from(key: PublicKey) -> String {
        hex::encode(key.0)
    }
}

/// A parsed certificate. Its signature is not verified.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Certificate {
    pub pem: String,
    /// The common name of the subject.
    pub name: String,
    pub organization: String,
    pub key: PublicKey,
    pub starts: i64,
    pub expires: i64,
    /// The subject's alternative names.
    addresses: Vec<SanType>,
    signed_part: Vec<u8>,
    signature: Vec<u8>,
}

impl Certificate {
    /// Reads the certificates of a PEM text, and skips invalid ones.
    pub(super) fn all(text: &str) -> impl Iterator<Item = Certificate> {
        text.split_inclusive("-----END CERTIFICATE-----\n")
            .filter_map(Certificate::parse)
    }

    /// Reads the first certificate of a PEM text.
    pub fn first(text: &str) -> Option<Certificate> {
        Certificate::all(text).next()
    }

    fn parse(pem: &str) -> Option<Certificate> {
        let (_, block) = x509_parser::pem::parse_x509_pem(pem.as_bytes()).ok()?;
        let parsed = block.parse_x509().ok()?;
        let text = |part: Option<&AttributeTypeAndValue>| part?.as_str().ok().map(str::to_owned);
        let names = parsed.subject_alternative_name().ok()?;
        let names = names.iter().flat_map(|extension| &extension.value.general_names);
        let addresses = names.filter_map(|name| match name {
            GeneralName::DNSName(name) => alternative_name(name),
            GeneralName::IPAddress(bytes) => Some(SanType::IpAddress(match <[u8; 4]>::try_from(*bytes) {
                Ok(bytes) => bytes.into(),
                Err(_) => <[u8; 16]>::try_from(*bytes).ok()?.into(),
            })),
            _ => None,
        });
        Some(Certificate {
            pem: pem.to_owned(),
            name: text(parsed.subject().iter_common_name().next()).unwrap_or_default(),
            organization: text(parsed.subject().iter_organization().next()).unwrap_or_default(),
            key: PublicKey(parsed.public_key().subject_public_key.data.to_vec()),
            starts: parsed.validity().not_before.timestamp(),
            expires: parsed.validity().not_after.timestamp(),
            addresses: addresses.collect(),
            signed_part: parsed.tbs_certificate.as_ref().to_vec(),
            signature: parsed.signature_value.data.to_vec(),
        })
    }

    pub fn is_signed_by(&self, ca: &Certificate) -> bool {
        ca.key.signed(&self.signed_part, &self.signature)
    }

    /// Returns whether it has all `names` that can be in a certificate.
    pub(super) fn covers(&self, names: &[String]) -> bool {
        (names.iter().filter_map(|name| alternative_name(name))).all(|name| self.addresses.contains(&name))
    }

    /// Returns the pool that the name of a CA contains.
    pub fn pool(&self) -> Option<&str> {
        Some(self.name.strip_prefix("Hoist CA")?.split_once(" of pool ")?.1)
    }
}

impl TryFrom<String> for Certificate {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        Certificate::first(&text).ok_or("invalid certificate")
    }
}

impl From<Certificate> for String {
    fn from(certificate: Certificate) -> String {
        certificate.pem
    }
}

/// A CA with its private key.
pub(crate) struct CertificateAuthority {
    pub certificate: Certificate,
    key: KeyPair,
}

impl CertificateAuthority {
    /// Creates a CA. Each generation has its own name, by which engines ask for a client
    /// certificate.
    pub(super) fn create(pool: &str, generation: u64, now: i64) -> Result<CertificateAuthority, TrustError> {
        let key = new_key()?;
        let mut parameters = parameters(&format!("Hoist CA {generation} of pool {pool}"), now, CA_VALID)?;
        parameters.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        parameters.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let certificate = parameters.self_signed(&key)?.pem().try_into();
        Ok(CertificateAuthority {
            certificate: certificate.map_err(TrustError::unusable)?,
            key,
        })
    }

    /// Combines a certificate with its private key in PEM; `None` if they do not belong together.
    pub(super) fn with_key(certificate: &Certificate, key: &str) -> Option<CertificateAuthority> {
        let key = KeyPair::from_pem(key).ok()?;
        let certificate = certificate.clone();
        (PublicKey::of(&key) == certificate.key).then_some(CertificateAuthority { certificate, key })
    }

    /// Returns the private key in PEM.
    pub(super) fn secret_key(&self) -> String {
        self.key.serialize_pem()
    }

    /// Returns a signature in hexadecimal.
    pub(super) fn sign_text(&self, text: &str) -> Result<String, TrustError> {
        Ok(hex::encode(self.key.sign(text.as_bytes())?))
    }

    /// Signs the key of an engine that clients reach at any of `names`: IP addresses or DNS names.
    pub(super) fn sign_host(
        &self,
        name: &str,
        names: &[String],
        key: &PublicKey,
        now: i64,
    ) -> Result<Certificate, TrustError> {
        let mut parameters = parameters(name, now, HOST_VALID)?;
        parameters.subject_alt_names = names.iter().filter_map(|name| alternative_name(name)).collect();
        parameters.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
        self.sign(parameters, key)
    }

    /// Signs the key of an operator, for use from `from` on.
    pub(super) fn sign_operator(&self, name: &str, key: &PublicKey, from: i64) -> Result<Certificate, TrustError> {
        let mut parameters = parameters(name, from, OPERATOR_VALID)?;
        parameters.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        self.sign(parameters, key)
    }

    fn sign(&self, mut parameters: CertificateParams, key: &PublicKey) -> Result<Certificate, TrustError> {
        parameters.is_ca = IsCa::ExplicitNoCa;
        parameters.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        parameters.use_authority_key_identifier_extension = true;
        let issuer = Issuer::from_ca_cert_pem(&self.certificate.pem, &self.key)?;
        (parameters.signed_by(key, &issuer)?.pem().try_into()).map_err(TrustError::unusable)
    }
}

fn parameters(name: &str, from: i64, valid: i64) -> Result<CertificateParams, TrustError> {
    let mut parameters = CertificateParams::default();
    // By default, the subject would contain the name of the library.
    parameters.distinguished_name = rcgen::DistinguishedName::new();
    parameters.distinguished_name.push(DnType::CommonName, name);
    parameters.serial_number = Some(random::<16>()?.to_vec().into());
    // The clocks of newly booted machines may be behind.
    let starts = from - DAY;
    let time = |time: i64| rcgen::date_time_ymd(1970, 1, 1) + Duration::from_secs(time.unsigned_abs());
    parameters.not_before = time(starts);
    parameters.not_after = time(starts + valid);
    Ok(parameters)
}

fn alternative_name(name: &str) -> Option<SanType> {
    if let Ok(address) = name.parse::<IpAddr>() {
        return Some(SanType::IpAddress(address));
    }
    ServerName::try_from(name).ok()?;
    Some(SanType::DnsName(name.try_into().ok()?))
}
