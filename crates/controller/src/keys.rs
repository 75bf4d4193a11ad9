//! Creates the account key, the keys of certificates, and placeholders.

use aws_lc_rs::signature::{ECDSA_P256_SHA256_ASN1_SIGNING, EcdsaKeyPair};
use aws_lc_rs::{digest, hmac};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use instant_acme::CertificateIdentifier;
use rcgen::{CertificateParams, DistinguishedName, DnType, KeyPair, PKCS_ECDSA_P256_SHA256};
use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject;
use serde_json::json;

use crate::{Failure, now};
use hoist_engine::acme::{self, Certificate};
use hoist_engine::{Engine, EngineError};

/// A secret that is not stored yet.
pub struct NewSecret {
    name: String,
    description: String,
    content: Vec<u8>,
}

impl NewSecret {
    /// Stores it, unless the cluster has a secret of its name.
    pub async fn store(&self, manager: &Engine) -> Result<(), EngineError> {
        manager
            .store_acme_secret(&self.name, &self.description, &self.content)
            .await
    }

    fn of(certificate: &Certificate, order: Option<&str>, chain: &str, key: &KeyPair) -> NewSecret {
        NewSecret {
            name: acme::secret_of(&certificate.name, order),
            description: json!(certificate).to_string(),
            content: format!("{}\n{}", chain.trim_end(), key.serialize_pem()).into_bytes(),
        }
    }
}

/// Returns a public key of P-256, with its fields in the order of a thumbprint.
pub(crate) fn as_jwk(point: &[u8]) -> serde_json::Value {
    // The first byte says that both coordinates follow.
    let (x, y) = point[1..].split_at(32);
    json!({"crv": "P-256", "kty": "EC", "x": URL_SAFE_NO_PAD.encode(x), "y": URL_SAFE_NO_PAD.encode(y)})
}

/// Returns a new account key, with its thumbprint (RFC 7638).
pub fn account() -> Result<NewSecret, Failure> {
    let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?;
    let public = as_jwk(key.public_key_raw()).to_string();
    Ok(NewSecret {
        name: acme::ACCOUNT.to_owned(),
        description: URL_SAFE_NO_PAD.encode(digest::digest(&digest::SHA256, public.as_bytes())),
        content: key.serialize_der(),
    })
}

/// Returns a self-signed certificate, with which routers can start before the first order.
pub fn placeholder(name: &str) -> Result<NewSecret, Failure> {
    let (key, mut parameters) = (KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?, parameters(name)?);
    parameters
        .distinguished_name
        .push(DnType::OrganizationName, "Hoist placeholder");
    let certificate = Certificate {
        name: name.to_owned(),
        ..Certificate::default()
    };
    Ok(NewSecret::of(
        &certificate,
        None,
        &parameters.self_signed(&key)?.pem(),
        &key,
    ))
}

pub(crate) fn parameters(name: &str) -> Result<CertificateParams, rcgen::Error> {
    let mut parameters = CertificateParams::new([name.to_owned()])?;
    parameters.distinguished_name = DistinguishedName::new();
    Ok(parameters)
}

/// Derives the key for the certificate of an order. A controller cannot read back a secret, and its
/// successor needs the key if the CA has signed already.
pub(crate) fn of_order(account_key: &[u8], order: &str) -> Result<KeyPair, Failure> {
    /// The DER of an `ECPrivateKey` (RFC 5915) before the number, and the curve P-256 after it.
    const START: &[u8] = b"\x30\x31\x02\x01\x01\x04\x20";
    const CURVE: &[u8] = b"\xa0\x0a\x06\x08\x2a\x86\x48\xce\x3d\x03\x01\x07";
    let message = format!("hoist certificate key\n{order}");
    let number = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, account_key), message.as_bytes());
    let key = EcdsaKeyPair::from_private_key_der(
        &ECDSA_P256_SHA256_ASN1_SIGNING,
        &[START, number.as_ref(), CURVE].concat(),
    )?;
    Ok(KeyPair::try_from(key.to_pkcs8v1()?.as_ref())?)
}

/// Returns the result of an order. Refuses a chain with which the routers would not start.
pub(crate) fn issued(
    name: &str,
    directory: &str,
    order: &str,
    chain: &str,
    key: &KeyPair,
) -> Result<NewSecret, Failure> {
    let all = CertificateDer::pem_slice_iter(chain.as_bytes()).collect::<Result<Vec<_>, _>>()?;
    let first = all.first().ok_or("the CA has sent no certificate")?;
    let (_, parsed) = x509_parser::parse_x509_certificate(first)?;
    if *parsed.public_key().subject_public_key.data != *key.public_key_raw() {
        return Err("the CA has sent the certificate of another key".into());
    }
    let certificate = Certificate {
        name: name.to_owned(),
        directory: Some(directory.to_owned()),
        stored: now(),
        expires: parsed.validity().not_after.timestamp(),
        renewal_id: CertificateIdentifier::try_from(first).ok().map(|id| id.to_string()),
        ..Certificate::default()
    };
    // Each further order would end the same, and use up the CA's limit.
    if certificate.expires <= certificate.stored {
        return Err("the new certificate has expired already; check the clock of this host".into());
    }
    Ok(NewSecret::of(&certificate, Some(order), chain, key))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn account_key_is_on_the_curve_that_its_jwk_names() {
        EcdsaKeyPair::from_pkcs8(&ECDSA_P256_SHA256_ASN1_SIGNING, &account().unwrap().content).unwrap();
    }

    #[test]
    fn only_the_key_of_the_same_order_fits_a_certificate() {
        let key = |account: &str, order| of_order(account.as_bytes(), order).unwrap();
        let chain = parameters("a.test")
            .unwrap()
            .self_signed(&key("ann", "1"))
            .unwrap()
            .pem();
        let fits = |key| issued("a.test", "ca", "1", &chain, &key).is_ok();
        assert_eq!(
            [key("ann", "1"), key("ann", "2"), key("bob", "1")].map(fits),
            [true, false, false]
        );
    }
}
