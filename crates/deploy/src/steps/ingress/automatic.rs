//! Provides what `tls: auto` needs: the account key, and a certificate for each name.

use crate::error::StepError;
use hoist_controller::{Failure, keys};
use hoist_engine::Engine;
use hoist_plan::ServicePlan;
use hoist_plan::ingress::{Claim, automatic};

pub(super) fn failed(error: impl Into<Failure>) -> StepError {
    StepError::failed(hoist_plan::controller::NAME, error.into().to_string())
}

/// Gives the routers the newest certificate of each name, or a placeholder.
pub(super) async fn mount_certificates(
    manager: &Engine,
    claims: &[Claim],
    routers: &mut ServicePlan,
) -> Result<(), StepError> {
    let names = automatic::names(claims);
    if names.is_empty() {
        return Ok(());
    }
    let store = manager.acme_store().await?;
    if store.thumbprint.is_none() && names.values().any(Option::is_some) {
        keys::account().map_err(failed)?.store(manager).await?;
    }
    for name in names.keys().filter(|name| store.best(name, None).is_none()) {
        keys::placeholder(name).map_err(failed)?.store(manager).await?;
    }
    // Another operator may have been first with the account.
    let store = manager.acme_store().await?;
    for (name, issuer) in names {
        if let Some(best) = store.best(name, issuer.map(|own| own.directory.as_str())) {
            best.mount_for(name, &mut routers.spec);
        }
    }
    if let Some(thumbprint) = &store.thumbprint {
        *routers = routers.with_variable("ACME_THUMBPRINT", thumbprint);
    }
    Ok(())
}
