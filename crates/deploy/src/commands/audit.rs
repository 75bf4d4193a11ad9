//! Runs `audit`.

use super::manage_hosts::{needs_groups, no_hosts};
use crate::error::DeployError;
use crate::operator::Operator;
use crate::pool;
use crate::state::audit::chain::{AuditChain, Log};
use hoist_compose::Project;

/// Reads and verifies the records of the project's pool.
///
/// # Errors
///
/// The project has no pool, or no manager answers.
pub async fn read(project: &Project, operator: &Operator) -> Result<Log, DeployError> {
    needs_groups(project)?;
    let name = &project.pool.name;
    let pool = pool::reached(project, operator).await?;
    let manager = pool.engines.manager.clone().ok_or_else(|| no_hosts(project))?;
    Ok(AuditChain::new(manager, &operator.state, name).read().await?)
}
