//! Reads the certificates and logins of ingress routes, and checks them before anything changes.
//!
//! The contents go to the cluster's secrets and nowhere else.

use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rustls::crypto::aws_lc_rs::sign::any_supported_type;
use rustls::sign::CertifiedKey;
use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, PrivateKeyDer};
use sha2::{Digest, Sha256};

use crate::error::DeployError;
use hoist_compose::Project;
use hoist_compose::model::{FileObject, FileSource, IngressTls};
use hoist_plan::digest;
use hoist_plan::ingress::SecretKind;

/// A secret that a route needs.
pub(crate) struct RouteSecret<'a> {
    /// The key among the project's secrets.
    pub key: String,
    service: &'a str,
    source: Source<'a>,
}

enum Source<'a> {
    Certificate(&'a IngressTls),
    Users(&'a String, &'a FileObject),
    Roots(&'a PathBuf),
}

pub(crate) fn all(project: &Project) -> Vec<RouteSecret<'_>> {
    let mut all = Vec::new();
    for (service, defined) in &project.services {
        for (index, route) in defined.ingress.iter().enumerate() {
            let users = route
                .options
                .basic_auth
                .as_ref()
                .and_then(|key| project.secrets.get_key_value(key));
            let roots = project
                .pool
                .ingress
                .acme_ca
                .as_ref()
                .filter(|_| route.options.automatic_tls);
            let sources = [
                (SecretKind::Certificate, route.tls.as_ref().map(Source::Certificate)),
                (SecretKind::Users, users.map(|(key, object)| Source::Users(key, object))),
                (SecretKind::Roots, roots.map(Source::Roots)),
            ];
            all.extend(sources.into_iter().filter_map(|(kind, source)| {
                Some(RouteSecret {
                    key: kind.key(service, index),
                    service,
                    source: source?,
                })
            }));
        }
    }
    all
}

/// Returns whether a secret of the file is in a `basic_auth`, and no replica gets it.
pub(crate) fn is_only_for_logins(project: &Project, key: &String) -> bool {
    let mut routes = project.services.values().flat_map(|service| &service.ingress);
    let mut mounted = project.services.values().flat_map(|service| &service.secrets);
    routes.any(|route| route.options.basic_auth.as_ref() == Some(key)) && mounted.all(|one| one.source != *key)
}

impl<'a> RouteSecret<'a> {
    pub(crate) fn files(&self) -> Vec<&'a PathBuf> {
        match self.source {
            Source::Certificate(tls) => tls.key.iter().chain([&tls.cert]).collect(),
            Source::Users(
                _,
                FileObject {
                    source: FileSource::File(path),
                    ..
                },
            )
            | Source::Roots(path) => vec![path],
            Source::Users(..) => Vec::new(),
        }
    }

    /// Returns whether this machine lacks the content.
    pub(super) fn is_lost(&self) -> bool {
        let is_unset = matches!(
            self.source,
            Source::Users(
                _,
                FileObject {
                    source: FileSource::Environment { value: None, .. },
                    ..
                }
            )
        );
        is_unset || self.is_withheld() || self.files().iter().any(|path| !path.exists())
    }

    pub(super) fn is_withheld(&self) -> bool {
        matches!(self.source, Source::Users(_, object) if super::is_withheld(&object.source))
    }

    /// Returns whether `x-pool` names the content.
    pub(super) fn is_of_pool(&self) -> bool {
        matches!(self.source, Source::Roots(_))
    }

    /// Returns the content in the form that HAProxy or the controller reads.
    pub(super) fn content(&self) -> Result<Vec<u8>, DeployError> {
        let (kind, key, content) = match self.source {
            Source::Certificate(tls) => (
                "certificate",
                format!("services.{}.x-ingress.tls", self.service),
                with_key(tls),
            ),
            Source::Roots(path) => (
                "certificate",
                "x-pool.acme.ca".to_owned(),
                file(path).and_then(|content| chain(&content, path).map(|_| content)),
            ),
            Source::Users(key, object) => {
                let content = super::content_of("secret", key, object)?;
                let content = content.ok_or_else(|| {
                    "`basic_auth` cannot read an external secret; use `file` or `environment`".to_owned()
                });
                ("secret", key.clone(), content.and_then(|content| logins(&content)))
            }
        };
        content.map_err(|reason| DeployError::Content { kind, key, reason })
    }
}

/// Returns a line with the SHA-256 of each login, as it stands in the header `Authorization`.
fn logins(content: &[u8]) -> Result<Vec<u8>, String> {
    const HASHES: [&str; 9] = ["$apr1$", "$1$", "$2a$", "$2b$", "$2y$", "$5$", "$6$", "$y$", "{SHA}"];
    let text = std::str::from_utf8(content)
        .map_err(|_| "it is not UTF-8")?
        .trim_start_matches('\u{feff}');
    let mut digests = String::new();
    for (number, line) in (1..).zip(text.lines()) {
        match line.split_once(':') {
            _ if line.trim().is_empty() || line.starts_with('#') => {}
            Some((_, password)) if HASHES.iter().any(|start| password.starts_with(start)) => {
                return Err(format!(
                    "line {number} has a hash; `basic_auth` needs the password itself"
                ));
            }
            Some((user, password)) if !user.is_empty() && !password.is_empty() => {
                digests += &(digest::hexadecimal(&Sha256::digest(STANDARD.encode(line))) + "\n");
            }
            _ => {
                return Err(format!(
                    "line {number} is not `USER:PASSWORD`, which `basic_auth` needs"
                ));
            }
        }
    }
    match digests.is_empty() {
        true => Err("it has no line `USER:PASSWORD`, which `basic_auth` needs".to_owned()),
        false => Ok(digests.into_bytes()),
    }
}

fn file(path: &Path) -> Result<Vec<u8>, String> {
    std::fs::read(path).map_err(|error| format!("cannot read {}: {error}", path.display()))
}

fn chain(content: &[u8], path: &Path) -> Result<Vec<CertificateDer<'static>>, String> {
    match CertificateDer::pem_slice_iter(content).collect::<Result<Vec<_>, _>>() {
        Ok(chain) if chain.is_empty() => Err(format!("{} has no certificate", path.display())),
        read => read.map_err(|error| format!("{} is not a PEM file: {error}", path.display())),
    }
}

/// Returns the certificate, its chain and its private key as one file.
fn with_key(tls: &IngressTls) -> Result<Vec<u8>, String> {
    let mut content = file(&tls.cert)?;
    if let Some(key) = &tls.key {
        content.push(b'\n');
        content.extend(file(key)?);
    }
    let chain = chain(&content, &tls.cert)?;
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

#[cfg(test)]
mod tests {
    use super::logins;

    #[test]
    fn logins_survive_windows_and_errors_show_no_password() {
        assert_eq!(
            logins("\u{feff}# team\r\nann:a:b \r\n\r\n".as_bytes()).unwrap(),
            logins(b"ann:a:b ").unwrap()
        );
        for (text, start) in [
            ("ann:x\nswordfish", "line 2 is not"),
            ("ann:", "line 1 is not"),
            ("ann:$2y$swordfish", "line 1 has a hash"),
            ("\n", "it has no"),
        ] {
            let error = logins(text.as_bytes()).unwrap_err();
            assert!(error.starts_with(start) && !error.contains("swordfish"), "{error}");
        }
    }
}
