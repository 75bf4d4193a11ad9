//! Configures mutual TLS for an engine, and explains its failures.

use std::io;
use std::sync::Arc;

use rustls::client::ResolvesClientCert;
use rustls::sign::CertifiedKey;
use rustls::{CertificateError, SignatureScheme};
use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, PrivateKeyDer, UnixTime};

use super::endpoint::ClientIdentity;

/// Starts the text of a refused server certificate. The HTTP clients pass on only texts.
const REFUSED: &str = "the certificate of the engine ";

/// Returns the configuration of a client. It trusts only the given CAs: those of the system could
/// issue a certificate for another server on a private network.
///
/// # Errors
///
/// A certificate or the key is invalid.
pub fn client_config(identity: &ClientIdentity) -> Result<rustls::ClientConfig, String> {
    let mut roots = rustls::RootCertStore::empty();
    for certificate in certificates("the CA certificate", &identity.ca)? {
        roots
            .add(certificate)
            .map_err(|error| format!("the CA certificate is invalid: {error}"))?;
    }
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let builder = rustls::ClientConfig::builder_with_provider(Arc::clone(&provider))
        .with_safe_default_protocol_versions()
        .map_err(|error| error.to_string())?
        .with_root_certificates(roots);
    if identity.certificate.is_empty() && identity.key.is_empty() {
        return Ok(builder.with_no_client_auth());
    }
    let chain = certificates("the client certificate", &identity.certificate)?;
    let key = PrivateKeyDer::from_pem_slice(identity.key.as_bytes())
        .map_err(|error| format!("the client key cannot be read: {error}"))?;
    let first = CertifiedKey::from_der(chain.clone(), key, &provider)
        .map_err(|error| format!("the client certificate and its key cannot be used: {error}"))?;
    let others = (chain.into_iter().skip(1)).map(|other| CertifiedKey::new(vec![other], Arc::clone(&first.key)));
    let others = others.filter(|other| other.keys_match().is_ok());
    let all = std::iter::once(first.clone()).chain(others).map(Arc::new).collect();
    Ok(builder.with_client_cert_resolver(Arc::new(ClientCertificates(all))))
}

/// Certificates of one key from several CAs. The engine names the CAs that it accepts.
#[derive(Debug)]
struct ClientCertificates(Vec<Arc<CertifiedKey>>);

impl ResolvesClientCert for ClientCertificates {
    fn resolve(&self, accepted: &[&[u8]], _: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        // A certificate contains the name of its issuer in the same encoding.
        let names =
            |one: &CertifiedKey, ca: &[u8]| !ca.is_empty() && one.cert[0].windows(ca.len()).any(|part| part == ca);
        let found = self.0.iter().find(|one| accepted.iter().any(|ca| names(one, ca)));
        found.or(self.0.first()).cloned()
    }

    fn has_certs(&self) -> bool {
        true
    }
}

fn certificates(what: &str, pem: &str) -> Result<Vec<CertificateDer<'static>>, String> {
    let found = CertificateDer::pem_slice_iter(pem.as_bytes())
        .collect::<Result<Vec<_>, _>>()
        .map_err(|error| format!("{what} cannot be read: {error}"))?;
    if found.is_empty() {
        return Err(format!("{what} is not a PEM certificate"));
    }
    Ok(found)
}

/// Rewords the error of a handshake if the client has refused the engine's certificate.
pub fn explain(error: io::Error) -> io::Error {
    let Some(rustls::Error::InvalidCertificate(cause)) = error.get_ref().and_then(|inner| inner.downcast_ref()) else {
        return error;
    };
    let date = |time: &UnixTime| {
        let time = jiff::Timestamp::from_second(time.as_secs().cast_signed());
        time.unwrap_or(jiff::Timestamp::MAX).strftime("%F")
    };
    let reason = match cause {
        CertificateError::ExpiredContext { not_after, .. } => format!("expired on {}", date(not_after)),
        CertificateError::NotValidYetContext { not_before, .. } => format!("is not valid before {}", date(not_before)),
        CertificateError::NotValidForNameContext { expected, .. } => format!("is not valid for {}", expected.to_str()),
        CertificateError::UnknownIssuer | CertificateError::BadSignature => "is from an unknown CA".to_owned(),
        other => format!("is invalid: {other}"),
    };
    io::Error::new(error.kind(), format!("{REFUSED}{reason}"))
}

/// Returns a sentence about `host` if the text of an error reports that a certificate was refused.
pub fn refusal(host: &str, error: &str) -> Option<String> {
    if let Some((_, reason)) = error.split_once(REFUSED) {
        return Some(format!("the certificate of {host} {reason}"));
    }
    let (_, alert) = error.split_once("received fatal alert: ")?;
    Some(format!("{host} refuses the certificate of this machine ({alert})"))
}
