//! Signs the objects that Hoist stores in a cluster, and verifies them when it reads them.
//!
//! An engine with a [`Signer`] does both in its calls for configs and services, so that no caller can
//! forget it. The MAC is HMAC-SHA256 with the pool key, in the label [`labels::MAC`].
//!
//! - The MAC of a config covers its name, its content and its reserved labels, which state its kind
//!   and project. Callers do not see a config without a valid MAC.
//! - A service has one MAC for each of Hoist's labels, which also covers the names of the service and
//!   its project. Callers do not see a label without a valid MAC.

mod unsigned;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};

use aws_lc_rs::hmac;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::json;

use crate::error::EngineError;
use crate::models::{ConfigSpec, ServiceSpec};
use crate::state::labels;
use crate::state::observation::ObservedService;
use crate::transport::connection::Engine;

/// Labels of services without a MAC. Jobs have the last three, and Swarm runs a job again if it gets a
/// new label. They only repeat a constraint of the service and digests of its inputs.
const NOT_SIGNED: [&str; 4] = [
    labels::MAC,
    labels::PINNED_TO,
    labels::RESTARTS_WITH,
    labels::MOUNTED_FILES,
];

/// The key of a pool, and the receiver of reports about objects without a valid MAC.
pub struct Signer {
    key: Option<hmac::Key>,
    report: Box<dyn Fn(&str) + Send + Sync>,
    reported: Mutex<BTreeSet<String>>,
}

impl std::fmt::Debug for Signer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Signer")
    }
}

impl Signer {
    /// Creates a signer. With an empty key, it signs nothing and accepts nothing. `report` gets each
    /// skipped object once, such as ``config `hoist-lock-shop` ``.
    pub fn new(pool_key: &[u8], report: impl Fn(&str) + Send + Sync + 'static) -> Arc<Signer> {
        // Labels show HMACs of file contents with the pool key. With the same key here, the author of
        // a file could obtain any MAC.
        let own = [b"hoist object MACs\n", pool_key].concat();
        Arc::new(Signer {
            key: (!pool_key.is_empty()).then(|| hmac::Key::new(hmac::HMAC_SHA256, &own)),
            report: Box::new(report),
            reported: Mutex::default(),
        })
    }

    fn accepts(&self, message: &str, macs: Option<&String>) -> bool {
        let (Some(key), Some(macs)) = (&self.key, macs) else {
            return false;
        };
        let expected = STANDARD.encode(hmac::sign(key, message.as_bytes()));
        let equals = |mac: &str| aws_lc_rs::constant_time::verify_slices_are_equal(mac.as_bytes(), expected.as_bytes());
        macs.split(',').any(|mac| equals(mac).is_ok())
    }

    fn accepts_config(&self, spec: &ConfigSpec) -> bool {
        let mac = spec.labels.as_ref().and_then(|own| own.get(labels::MAC));
        self.accepts(&config_message(spec), mac)
    }

    fn forged_labels(&self, spec: &ServiceSpec) -> Vec<String> {
        let macs = spec.labels.as_ref().and_then(|own| own.get(labels::MAC));
        let mut messages = label_messages(spec);
        messages.retain(|_, message| !self.accepts(message, macs));
        messages.into_keys().collect()
    }

    /// Returns the labels of a service's definition that need no MAC or have a valid one.
    pub(crate) fn verified_labels(&self, whole: &serde_json::Value) -> serde_json::Value {
        let named = json!({"Name": whole["Name"], "Labels": whole["Labels"]});
        let spec: ServiceSpec = serde_json::from_value(named).unwrap_or_default();
        let forged = self.forged_labels(&spec);
        let all = spec.labels.into_iter().flatten();
        all.filter(|(key, _)| !forged.contains(key)).collect()
    }

    /// Returns a digest that nobody without the key can compute. It is no MAC of any object.
    pub(crate) fn disguise(&self, text: &str) -> String {
        let digest = |key| hex::encode(hmac::sign(key, json!(["viewer", text]).to_string().as_bytes()));
        self.key.as_ref().map(digest).unwrap_or_default()
    }

    fn report(&self, object: &str) {
        let mut reported = self.reported.lock().unwrap_or_else(PoisonError::into_inner);
        if reported.insert(object.to_owned()) {
            (self.report)(object);
        }
    }
}

fn config_message(spec: &ConfigSpec) -> String {
    let mut own: BTreeMap<&String, &String> = spec.labels.iter().flatten().collect();
    own.retain(|key, _| labels::is_reserved(key) && *key != labels::MAC);
    let content = spec.data.as_deref().unwrap_or_default();
    json!(["config", spec.name, own, spec.templating.is_some(), content]).to_string()
}

/// Returns the text to sign for each label that needs a MAC.
fn label_messages(spec: &ServiceSpec) -> BTreeMap<String, String> {
    let owner = [labels::PROJECT, labels::SERVICE].map(|key| spec.labels.as_ref()?.get(key));
    (spec.labels.iter().flatten())
        .filter(|(key, _)| key.starts_with(labels::OWN) && !NOT_SIGNED.contains(&key.as_str()))
        .map(|(key, value)| {
            (
                key.clone(),
                json!(["service", spec.name, owner, key, value]).to_string(),
            )
        })
        .collect()
}

fn config_title(spec: &ConfigSpec) -> String {
    format!("config `{}`", spec.name.as_deref().unwrap_or_default())
}

fn label_title(label: &str, service: &str) -> String {
    format!("label `{}` of service `{service}`", label.escape_debug())
}

impl Engine {
    /// Makes this engine and all its clones sign and verify. An engine keeps its first signer.
    pub fn sign_with(&self, signer: &Arc<Signer>) {
        self.signer.get_or_init(|| Arc::clone(signer));
    }

    fn without_signer(&self) -> Engine {
        let mut engine = self.clone();
        engine.signer = Arc::default();
        engine
    }

    fn mac(&self, signer: &Signer, message: &str) -> Result<String, EngineError> {
        let reason = "this machine does not have the pool key; run `hoist hosts trust`";
        let key = signer
            .key
            .as_ref()
            .ok_or_else(|| self.refused("sign an object", None, reason))?;
        Ok(STANDARD.encode(hmac::sign(key, message.as_bytes())))
    }

    pub(super) fn signed_config(&self, mut spec: ConfigSpec) -> Result<ConfigSpec, EngineError> {
        if let Some(signer) = self.signer.get() {
            let mac = self.mac(signer, &config_message(&spec))?;
            spec.labels.get_or_insert_default().insert(labels::MAC.to_owned(), mac);
        }
        Ok(spec)
    }

    pub(super) fn signed_service(&self, mut spec: ServiceSpec) -> Result<ServiceSpec, EngineError> {
        let messages = label_messages(&spec);
        if let Some(signer) = self.signer.get().filter(|_| !messages.is_empty()) {
            let macs = messages.values().map(|message| self.mac(signer, message));
            let macs = macs.collect::<Result<Vec<_>, _>>()?.join(",");
            spec.labels.get_or_insert_default().insert(labels::MAC.to_owned(), macs);
        }
        Ok(spec)
    }

    /// Returns whether callers may see a config. Reports it otherwise.
    pub(super) fn verify_config(&self, spec: &ConfigSpec) -> bool {
        let refusing = self.signer.get().filter(|signer| !signer.accepts_config(spec));
        refusing.inspect(|signer| signer.report(&config_title(spec))).is_none()
    }

    /// Drops and reports labels without a valid MAC. They are also dropped from the definition,
    /// because an update would sign them.
    pub(super) fn verified_service(&self, mut service: ObservedService) -> ObservedService {
        let Some(signer) = self.signer.get() else {
            return service;
        };
        let forged = signer.forged_labels(&service.spec);
        for label in &forged {
            signer.report(&label_title(label, &service.name));
        }
        let stays = |key: &String, _: &mut String| key != labels::MAC && forged.binary_search(key).is_err();
        service.labels.retain(stays);
        if let Some(own) = &mut service.spec.labels {
            own.retain(stays);
        }
        service
    }

    /// Verifies services, and returns those that still have all `wanted` labels.
    pub(super) fn verified_services(
        &self,
        all: impl Iterator<Item = ObservedService>,
        wanted: &[&str],
    ) -> Vec<ObservedService> {
        all.map(|service| self.verified_service(service))
            .filter(|service| {
                wanted
                    .iter()
                    .all(|label| super::inherited_labels::holds(&service.labels, label))
            })
            .collect()
    }
}
