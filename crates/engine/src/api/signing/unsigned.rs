//! Handles objects without a valid MAC: signs those of a former version, and removes forged ones.

use super::{Signer, config_title, label_messages, label_title};
use crate::error::{EngineError, unless_missing};
use crate::state::labels;
use crate::state::observation::ObservedService;
use crate::state::replicas::is_job;
use crate::transport::connection::Engine;

/// The labels that name the project of a config.
const OWNERS: [&str; 4] = [labels::PROJECT, labels::LOCK, labels::REVISION, labels::FAILED_CHANGE];

impl Engine {
    /// Signs the configs and service labels of all projects that have no MAC, and returns their
    /// descriptions. Restarts no replica. Each object takes one call, so a second run continues an
    /// interrupted one.
    ///
    /// This trusts every object that the cluster currently has. It is only for the migration of a
    /// pool.
    ///
    /// # Errors
    ///
    /// A call fails, or a service is in the middle of an update, which a new label would continue.
    pub async fn sign_existing(&self, pool_key: &[u8]) -> Result<Vec<String>, EngineError> {
        let (plain, signing) = (self.without_signer(), self.without_signer());
        signing.sign_with(&Signer::new(pool_key, |_| ()));
        // Swarm runs a job again after any change.
        let needs_mac = |found: &ObservedService| {
            !(found.labels.contains_key(labels::MAC) || label_messages(&found.spec).is_empty() || is_job(&found.spec))
        };
        let mut services = plain.services(&[]).await?;
        services.retain(needs_mac);
        let is_updating = |found: &&ObservedService| {
            found
                .update_state
                .as_ref()
                .is_some_and(|state| !state.ends_with("completed"))
        };
        for service in services.iter().filter(is_updating) {
            if plain
                .tasks_of(&[&service.id])
                .await?
                .iter()
                .any(|task| task.is_left_over(service))
            {
                let reason = "its update is not complete; finish it or roll it back with the former version of Hoist";
                return Err(self.refused(&format!("sign service `{}`", service.name), None, reason));
            }
        }
        let mut signed = Vec::new();
        for config in plain.unverified_configs(&[]).await? {
            let is_own = config.labels.keys().any(|key| key.starts_with(labels::OWN));
            // Former versions wrote no audit records, so an unsigned one is forged.
            let excluded = [labels::MAC, labels::AUDIT, labels::AUDIT_LAST, labels::LOCK];
            if is_own && !excluded.iter().any(|key| config.labels.contains_key(*key)) {
                unless_missing(signing.relabel_config(&config, &config.labels).await)?;
                signed.push(config_title(&config.spec));
            }
        }
        for service in services {
            let sign = |found: ObservedService| {
                std::future::ready(
                    needs_mac(&found)
                        .then(|| signing.signed_service(found.spec))
                        .transpose(),
                )
            };
            plain.try_modify_service(&service.id, &Default::default(), sign).await?;
            signed.push(format!("service `{}`", service.name));
        }
        Ok(signed)
    }

    /// Removes configs and service labels without a valid MAC, and returns their descriptions. Leaves
    /// the configs of other projects, configs that a service uses, and jobs. Without the pool key,
    /// it removes nothing.
    pub async fn remove_forged(&self, project: &str) -> Result<Vec<String>, EngineError> {
        let mut removed = Vec::new();
        let Some(signer) = self.signer.get().filter(|signer| signer.key.is_some()) else {
            return Ok(removed);
        };
        for config in self.unverified_configs(&[]).await? {
            let owners: Vec<&String> = OWNERS.iter().filter_map(|key| config.labels.get(*key)).collect();
            let of_pool = owners.is_empty() && config.labels.keys().any(|key| key.starts_with(labels::OWN));
            if (of_pool || owners.iter().any(|owner| *owner == project)) && !signer.accepts_config(&config.spec) {
                match unless_missing(self.remove_config(&config.id).await) {
                    Ok(()) => removed.push(config_title(&config.spec)),
                    Err(error) if error.is_in_use() => signer.report(&config_title(&config.spec)),
                    Err(error) => return Err(error),
                }
            }
        }
        for service in self.without_signer().services(&[]).await? {
            let forged = signer.forged_labels(&service.spec);
            if !forged.is_empty() && !is_job(&service.spec) {
                self.modify_service(&service.id, |verified| Some(verified.spec.clone()))
                    .await?;
                removed.extend(forged.iter().map(|label| label_title(label, &service.name)));
            }
        }
        Ok(removed)
    }
}
