//! Records the settings of a host's last bootstrap on its node, and compares them with the file.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use super::{BootstrapSettings, bootstrap_digest};
use hoist_base::difference::confidential::is_confidential;
use hoist_base::difference::{Consequence, Difference, Reason};
use hoist_engine::labels;
use hoist_engine::observation::ObservedNode;
use hoist_hosts::Host;

/// Placeholder for a value that may be secret, followed by 16 bits of its digest. That is enough to
/// name a changed attribute, and too little to confirm a guess. The bootstrap digest notices any
/// change.
const HIDDEN: &str = "hidden:";

/// Returns the labels that a node has once its host is bootstrapped.
pub(super) fn node_labels(host: &Host, settings: &BootstrapSettings) -> BTreeMap<String, String> {
    BTreeMap::from([
        (labels::BOOTSTRAP.to_owned(), bootstrap_digest(host, settings)),
        (
            labels::SETTINGS.to_owned(),
            json!(attributes(host, settings)).to_string(),
        ),
    ])
}

/// Returns how the host's last bootstrap differs from the file; `None` if it does not.
pub fn compare(host: &Host, settings: &BootstrapSettings, node: &ObservedNode) -> Option<Reason> {
    if node.labels.get(labels::BOOTSTRAP) == Some(&bootstrap_digest(host, settings)) {
        return None;
    }
    let recorded = node.labels.get(labels::SETTINGS);
    let Some(old) = recorded.and_then(|text| serde_json::from_str::<BTreeMap<String, String>>(text).ok()) else {
        return Some("its settings changed".into());
    };
    let new = attributes(host, settings);
    let paths: BTreeSet<&String> = old.keys().chain(new.keys()).collect();
    let differences = paths.into_iter().filter_map(|path| {
        let [old, new] = [&old, &new].map(|values| values.get(path).map_or("", String::as_str));
        let difference = Difference::between(path, old, new, Consequence::ChangedInPlace)?;
        Some(match old.starts_with(HIDDEN) || new.starts_with(HIDDEN) {
            true => Difference::hidden(path, difference.consequence),
            false => difference,
        })
    });
    let differences: Vec<Difference> = differences.collect();
    Some(match differences.is_empty() {
        true => "its files are checked after an upgrade of Hoist".into(),
        false => differences.into(),
    })
}

fn attributes(host: &Host, settings: &BootstrapSettings) -> BTreeMap<String, String> {
    let docker = json!({
        "install": settings.install.as_str(), "version": settings.version, "api": settings.api.as_str(),
        "port": settings.port, "daemon": settings.daemon,
    });
    let mut all = BTreeMap::new();
    add(&mut all, "x-pool.docker", &docker);
    add(&mut all, "address", &json!(host.login.address));
    add(&mut all, "private_address", &json!(host.private_address));
    all
}

fn add(all: &mut BTreeMap<String, String>, path: &str, value: &Value) {
    let text = match value {
        Value::Null => return,
        Value::Object(fields) => {
            return fields
                .iter()
                .for_each(|(key, value)| add(all, &format!("{path}.{key}"), value));
        }
        _ if is_confidential(path, [value]) => {
            let digest = Sha256::digest(value.to_string());
            format!("{HIDDEN}{:02x}{:02x}", digest[0], digest[1])
        }
        Value::String(text) => text.clone(),
        other => other.to_string(),
    };
    all.insert(path.to_owned(), text);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Api, test_host, test_node};

    #[test]
    fn changed_settings_are_named_without_secrets() {
        let (mut host, mut settings) = test_host();
        settings
            .daemon
            .insert("proxies".into(), json!({"http-proxy": "http://me:hunter2@proxy"}));
        let node = ObservedNode {
            labels: node_labels(&host, &settings),
            ..test_node()
        };
        assert!(!node.labels[labels::SETTINGS].contains("hunter2"));
        assert_eq!(compare(&host, &settings, &node), None);

        host.private_address = Some("10.0.0.9".into());
        settings.api = Api::Ssh;
        settings.daemon["proxies"]["http-proxy"] = json!("http://me:hunter3@proxy");
        settings.daemon.insert("debug".into(), json!(true));
        assert_eq!(
            compare(&host, &settings, &node).unwrap().in_full(),
            "private_address: (not set) → 10.0.0.9, x-pool.docker.api: tls → ssh, \
             x-pool.docker.daemon.debug: (not set) → true, x-pool.docker.daemon.proxies.http-proxy: changed"
        );
    }
}
