//! Lets a dry run plan without the values of commands and encrypted files: they count as unchanged.

use crate::error::DeployError;
use crate::operator::Operator;
use crate::pool;
use crate::state::contents::{in_cluster, withheld};
use crate::state::revisions::{self, Revisions};
use hoist_compose::Project;
use hoist_plan::operations::revision::encrypted;

pub(super) async fn as_deployed(project: &Project, operator: &Operator) -> Result<Project, DeployError> {
    // The stages report a pool that does not answer.
    let Ok(pool) = pool::reached(project, &operator.quiet()).await else {
        return Ok(withheld::assuming(project, None));
    };
    let last = Revisions::of(&project.name, operator, &pool.engines).all().await?.pop();
    let mut assumed = withheld::assuming(project, last.as_ref());
    let Some(last) = last else { return Ok(assumed) };
    let found = in_cluster::lost(project, &last.applied, &[], &pool.engines, true).await?;
    for (key, digest) in assumed.encrypted.assumed.iter_mut().flatten() {
        if let Some(in_use) = found.secret_digests.get(key) {
            digest.clone_from(in_use);
        }
    }
    if !project.encrypted.sealed_files.is_empty()
        && let Ok(text) = encrypted::as_in(&last, &project.canonical.loadable_yaml())
    {
        for (name, mut service) in revisions::of_text(project, text, last.number)?.services {
            if let Some(own) = assumed.services.get_mut(&name) {
                (service.separator, service.build_on) = (own.separator, own.build_on.take());
                *own = service;
            }
        }
    }
    Ok(assumed)
}
