//! Reads the certificates of ingress routes from the operator's files and checks them before
//! anything changes.
//!
//! The contents go to the cluster's secrets and nowhere else.

use rustls::crypto::aws_lc_rs::sign::any_supported_type;
use rustls::sign::CertifiedKey;
use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, PrivateKeyDer};

use crate::error::DeployError;
use hoist_compose::Project;
use hoist_compose::model::IngressTls;
use hoist_plan::ingress::certificate_key;

/// Returns the certificates by their secret key. Each content is a single file for HAProxy:
/// certificate, chain and private key.
///
/// # Errors
///
/// [`DeployError::Content`] if a file cannot be read, if the certificate or private key is missing,
/// or if the two do not match.
pub(super) fn read(project: &Project, is_known: impl Fn(&str) -> bool) -> Result<Vec<(String, Vec<u8>)>, DeployError> {
    let read = all(project)
        .filter(|(key, ..)| !is_known(key))
        .map(|(key, service, tls)| {
            let content = content(tls).map_err(|reason| DeployError::Content {
                kind: "certificate",
                key: format!("services.{service}.x-ingress.tls"),
                reason,
            })?;
            Ok((key, content))
        });
    read.collect()
}

/// Returns the secret key, the service and the files of each certificate.
pub(super) fn all(project: &Project) -> impl Iterator<Item = (String, &String, &IngressTls)> {
    project.services.values().flat_map(|service| {
        let (name, routes) = (&service.name, service.ingress.iter().enumerate());
        routes.filter_map(move |(index, route)| Some((certificate_key(name, index), name, route.tls.as_ref()?)))
    })
}

fn content(tls: &IngressTls) -> Result<Vec<u8>, String> {
    let file = |path: &std::path::Path| {
        std::fs::read(path).map_err(|error| format!("cannot read {}: {error}", path.display()))
    };
    let mut content = file(&tls.cert)?;
    if let Some(key) = &tls.key {
        content.push(b'\n');
        content.extend(file(key)?);
    }
    let chain: Vec<CertificateDer<'static>> = CertificateDer::pem_slice_iter(&content)
        .collect::<Result<_, _>>()
        .map_err(|error| format!("{} is not a PEM file: {error}", tls.cert.display()))?;
    if chain.is_empty() {
        return Err(format!("{} has no certificate", tls.cert.display()));
    }
    let key = PrivateKeyDer::from_pem_slice(&content).map_err(|_| match &tls.key {
        Some(key) => format!("{} has no private key", key.display()),
        None => format!("{} has no private key, and `key` is not set", tls.cert.display()),
    })?;
    let key = any_supported_type(&key).map_err(|error| format!("the private key cannot be used: {error}"))?;
    CertifiedKey::new(chain, key).keys_match().map_err(|_| {
        format!(
            "the private key does not match the certificate in {}",
            tls.cert.display()
        )
    })?;
    Ok(content)
}
