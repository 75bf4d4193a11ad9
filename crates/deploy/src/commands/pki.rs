//! Runs the commands of `hoist pki`, and `hoist hosts trust`.

pub mod enrol;
pub mod migrate;
pub mod rotate;
pub mod status;

use std::sync::Arc;

use super::manage_hosts::needs_groups;
use crate::error::DeployError;
use crate::operator::Operator;
use crate::pool::trust::{HostSessions, of_pool};
use crate::pool::{self, PoolSurvey};
use hoist_bootstrap::pki::{Protection, Trust, TrustError};
use hoist_compose::Project;

/// Changes how this machine stores the CA key.
///
/// # Errors
///
/// This machine does not have the key, or cannot encrypt or decrypt it. The key then stays as it
/// is.
pub fn protect(project: &Project, operator: &Operator, protection: Protection) -> Result<(), DeployError> {
    needs_groups(project)?;
    let (pool, store) = (&project.pool.name, operator.certificate_store(&project.pool.name));
    match (store.trust().map_err(of_pool(pool))?, store.unmigrated_ca()) {
        (Some(_), _) => store.protect(protection).map_err(of_pool(pool)),
        (None, Ok(Some(_))) => Err(of_pool(pool)(TrustError::NotMigrated)),
        (None, _) => Err(refused(
            project,
            "this machine has no CA key",
            "run `hoist up` to create the pool",
        )),
    }
}

/// Surveys the pool, even if its engines refuse this machine, and logs in to its hosts.
pub(super) async fn log_in(project: &Project, operator: &Operator) -> Result<(PoolSurvey, HostSessions), DeployError> {
    needs_groups(project)?;
    let survey = pool::survey_unchecked(project, operator).await?;
    let logins = HostSessions::refresh(&survey.existing, &survey.certificate_store, operator).await?;
    Ok((survey, logins.require_one(operator)?))
}

/// Returns this machine's trust in the pool, or the reason why it has none.
pub(super) fn known(survey: &PoolSurvey) -> Result<Arc<Trust>, DeployError> {
    let pool = survey.certificate_store.pool();
    match (survey.certificate_store.trust().map_err(of_pool(pool))?, &survey.access) {
        (Some(trust), _) => Ok(trust),
        (None, Err(error)) => Err(of_pool(pool)(error.clone())),
        (None, Ok(())) => Err(DeployError::NoHosts { pool: pool.to_owned() }),
    }
}

pub(super) fn refused(project: &Project, reason: impl Into<String>, hint: &'static str) -> DeployError {
    let reason = reason.into();
    of_pool(&project.pool.name)(TrustError::Refused { reason, hint })
}
