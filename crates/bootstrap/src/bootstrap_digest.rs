//! Computes the bootstrap digest of a host from its settings and the templates.
//!
//! Each node stores its digest as a label. If the label equals the current digest, the host needs
//! no bootstrap.

use sha2::{Digest, Sha256};

use super::{BootstrapSettings, facts, templates};
use hoist_hosts::Host;

/// Returns the digest that the host has once it is bootstrapped.
///
/// It changes with the settings, the host's addresses and the templates.
pub fn bootstrap_digest(host: &Host, settings: &BootstrapSettings) -> String {
    // JSON keeps different inputs distinct, unlike plain concatenation.
    let inputs = serde_json::json!([
        settings.pool,
        settings.install.as_str(),
        settings.version,
        settings.api.as_str(),
        settings.port,
        settings.daemon,
        host.name,
        host.login.address,
        host.private_address,
    ]);
    let mut digest = Sha256::new();
    digest.update(inputs.to_string());
    // Labels of the node come from the facts, so a new fact needs a new survey.
    for text in templates::all().chain([facts::SCRIPT]) {
        digest.update([0]);
        digest.update(text);
    }
    hex::encode(&digest.finalize()[..16])
}

#[cfg(test)]
mod tests {
    use super::super::test_host;
    use super::*;

    #[test]
    fn digest_changes_with_settings_and_address() {
        let (host, settings) = test_host();
        let digest = bootstrap_digest(&host, &settings);
        assert_eq!(digest.len(), 32);
        assert_eq!(digest, bootstrap_digest(&host.clone(), &settings.clone()));
        let mut other = settings.clone();
        other.port = 2377;
        assert_ne!(digest, bootstrap_digest(&host, &other));
        let mut moved = host.clone();
        moved.login.address = "10.0.0.9".to_string();
        assert_ne!(digest, bootstrap_digest(&moved, &settings));
    }

    #[test]
    fn digest_ignores_host_labels() {
        let (mut host, settings) = test_host();
        let before = bootstrap_digest(&host, &settings);
        host.labels.insert("tier".to_string(), "web".to_string());
        assert_eq!(before, bootstrap_digest(&host, &settings));
    }
}
