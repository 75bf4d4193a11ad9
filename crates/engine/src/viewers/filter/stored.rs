//! Lists what a viewer gets of the configs and secrets in which Hoist stores its state.

use std::collections::BTreeSet;
use std::io::Read;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use flate2::read::{GzDecoder, GzEncoder};
use serde_json::{Value, json};

use super::labels::reduced;
use super::{Filter, open};
use crate::api::objects::VersionedConfig;
use crate::error::EngineError;
use crate::state::{acme, dns, labels};
use crate::traffic::Route;
use crate::traffic::pages::Page;
use crate::viewers::fields::{change, items, pick, text, up_to_details, up_to_values};
use crate::viewers::{HIDDEN, without_values};

const REVISION: &str = "number|at|user|machine|command|files|directory|changed promoted|configs|secrets.*
    commit.id|subject|has_changes
    services.*.image|replicas|hash|routes";
const JOB_STATE: &str =
    "project|job|schedule|handled|due|requested|had_repository|format saved.* missed.count|due|reason
    generations.*.number|saved_before current|last.started|ended|ignores_stop|by_hand
    current|last.steps.dumps|created|task|container|exit_code|error|has_ended current|last.steps.copy.key|name|host";
const DATA_RECORD: &str =
    "project|key|name|cluster|spread|shared|written holders.*.node|services|copied_from|incomplete";
const PREVIEW: &str = "project|environment|of|addresses|created|expires|is_stopped";
const ATTEMPTS: &str = "name|directory|error|failures|next|seen";
const DNS: &str = "names.*.addresses|error names.*.foreign.name|kind|value";

/// What tells the viewer's parts of the state that all projects share.
#[derive(Default)]
struct Own {
    names: BTreeSet<String>,
    route_keys: BTreeSet<String>,
}

impl Filter {
    pub(super) async fn configs(&self, wanted: &[String]) -> Result<Vec<Value>, EngineError> {
        let (all, mut own) = (self.engine.versioned_configs(&open(wanted)).await?, Own::default());
        let has = |label| all.iter().any(|config| config.labels.contains_key(label));
        if has(labels::ACME) || has(labels::DNS) {
            own.names = self.host_names().await?;
        }
        if has(labels::TRAFFIC) {
            let routes = Route::all(&self.engine.services(&[labels::INGRESS]).await?).into_iter();
            own.route_keys
                .extend(routes.filter(|one| self.sees(Some(&one.project))).map(|one| one.key));
        }
        Ok(all.iter().filter_map(|config| self.config(config, &own)).collect())
    }

    fn config(&self, config: &VersionedConfig, own: &Own) -> Option<Value> {
        let (whole, mut content) = (json!(config.labels), Vec::new());
        let mut kept = self.labels(&whole);
        let is_own = |label: &str| whole[label].as_str().is_some_and(|name| self.sees(Some(name)));
        if is_own(labels::REVISION) {
            content = self.revision(&config.content()).unwrap_or_default();
        } else if is_own(labels::FAILED_CHANGE) {
            let whole = serde_json::from_slice(&config.content()).unwrap_or_default();
            let mut failed = pick(&whole, "at|user|machine|command|result|reason");
            change(&mut failed, "/reason", up_to_details);
            content = failed.to_string().into();
        } else if is_own(labels::DATA) {
            kept[labels::DATA_RECORD] = reduced(&whole[labels::DATA_RECORD], |record| pick(record, DATA_RECORD));
        } else if is_own(labels::LOCK) || is_own(labels::PROJECT) {
        } else if whole[labels::LOCK] == labels::LOCK_OF_POOL {
            // The command may name the services of any project.
            let first = text(&whole[labels::LOCK_COMMAND]).split(' ').next();
            kept[labels::LOCK_COMMAND] = json!(first);
        } else if let Some(page) = config.labels.get(labels::TRAFFIC) {
            let reduce = |mut page: Page| {
                page.history.routes.retain(|key, _| own.route_keys.contains(key));
                page.encode().ok()
            };
            kept[labels::TRAFFIC] = json!(Page::decode(page).and_then(reduce).unwrap_or_default());
        } else {
            let (label, value) = [
                labels::JOB_STATE,
                labels::ACME,
                labels::DNS,
                labels::ALERTS,
                labels::PREVIEW_RECORD,
            ]
            .into_iter()
            .find_map(|label| Some((label, config.labels.get(label)?.parse::<Value>().ok()?)))?;
            kept[label] = json!(self.of_controller(label, &value, own)?.to_string());
        }
        let spec = json!({"Name": config.name(), "Labels": kept, "Data": STANDARD.encode(content)});
        Some(
            json!({"ID": config.id, "Version": {"Index": config.version}, "UpdatedAt": config.updated_at, "Spec": spec}),
        )
    }

    fn of_controller(&self, label: &str, whole: &Value, own: &Own) -> Option<Value> {
        match label {
            labels::JOB_STATE if self.sees(whole["project"].as_str()) => {
                let mut state = pick(whole, JOB_STATE);
                for run in ["current", "last"] {
                    for step in 0..items(&whole[run]["steps"]).count() {
                        change(&mut state, &format!("/{run}/steps/{step}/error"), up_to_values);
                    }
                }
                Some(state)
            }
            labels::PREVIEW_RECORD if self.sees(whole["project"].as_str()) => Some(pick(whole, PREVIEW)),
            labels::ACME if own.names.contains(text(&whole["name"])) => Some(pick(whole, ATTEMPTS)),
            labels::DNS => {
                let mut records = pick(whole, DNS);
                records
                    .get_mut("names")?
                    .as_object_mut()?
                    .retain(|name, _| own.names.contains(name));
                Some(records)
            }
            labels::ALERTS => {
                // The name of a webhook ends with that of its project.
                let shown = |(name, delivery): (&String, &Value)| {
                    let name = if self.sees(name.split('`').nth(1)) {
                        name
                    } else {
                        "a webhook of another project"
                    };
                    Some((
                        name.to_owned(),
                        json!({"error": up_to_values(delivery["error"].as_str()?)}),
                    ))
                };
                let failing: Value = whole["deliveries"].as_object()?.iter().filter_map(shown).collect();
                Some(json!({"deliveries": failing}))
            }
            _ => None,
        }
    }

    fn revision(&self, packed: &[u8]) -> Option<Vec<u8>> {
        let whole: Value =
            serde_json::from_reader(std::io::BufReader::new(GzDecoder::new(packed).take(16 << 20))).ok()?;
        let (mut own, decrypted) = (
            pick(&whole, REVISION),
            Vec::from_iter(items(&whole["decrypted"]).map(text)),
        );
        own["project"] = json!(without_values(text(&whole["project"]), &decrypted).ok()?);
        for service in own["services"].as_object_mut()?.values_mut() {
            change(service, "/hash", |hash| self.signer.disguise(hash));
        }
        let (text, mut packed) = (own.to_string(), Vec::new());
        GzEncoder::new(text.as_bytes(), flate2::Compression::fast())
            .read_to_end(&mut packed)
            .ok()?;
        Some(packed)
    }

    /// An engine never tells the content of a secret.
    pub(super) async fn secrets(&self) -> Result<Vec<Value>, EngineError> {
        let (all, names) = tokio::try_join!(self.whole("/secrets", &[]), self.host_names())?;
        let reduce = |secret: &Value| {
            let (mut own, whole) = (pick(secret, "ID Spec.Name"), &secret["Spec"]["Labels"]);
            let mut kept = self.labels(whole);
            if let Some(project) = whole[labels::NOTIFY].as_str() {
                // The receivers and zones of each project serve all others.
                kept = json!({labels::NOTIFY: if self.sees(Some(project)) { project } else { HIDDEN }});
                let is_used = |zone: &&Value| names.iter().any(|name| dns::is_within(name, text(&zone["name"])));
                kept[labels::ZONES] = reduced(&whole[labels::ZONES], |zones| {
                    items(zones)
                        .filter(is_used)
                        .map(|one| pick(one, "name|in_cloud"))
                        .collect()
                });
            } else if text(&own["Spec"]["Name"]).starts_with(acme::PREFIX) && whole.get(labels::ACME).is_some() {
                let certificate: Value = text(&whole[labels::ACME]).parse().ok()?;
                names.get(text(&certificate["name"]))?;
                kept[labels::ACME] = json!(pick(&certificate, "name|directory|stored|expires").to_string());
            } else if !self.sees(Some(whole[labels::PROJECT].as_str()?)) {
                return None;
            }
            own["Spec"]["Labels"] = kept;
            Some(own)
        };
        Ok(items(&all).filter_map(reduce).collect())
    }
}
