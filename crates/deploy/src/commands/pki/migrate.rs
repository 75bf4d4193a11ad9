//! Runs `pki migrate` for a pool of the version that kept the CA key on each host.

use std::time::Instant;

use super::{known, log_in, refused, rotate};
use crate::commands::manage_hosts::finished;
use crate::error::DeployError;
use crate::lock;
use crate::operator::Operator;
use crate::pool::PoolSurvey;
use crate::pool::trust::{HostSessions, of_pool};
use futures_util::future::BoxFuture;
use hoist_bootstrap::pki::{HostTrust, TrustError, pool_key};
use hoist_compose::Project;
use hoist_compose::model::DockerApi;
use hoist_plan::operations::host_updates;

/// The steps of a migration.
#[derive(Debug)]
pub struct Migration {
    pub pool: String,
    pub hosts_with_ca_key: Vec<String>,
    /// The hosts whose engines restart, in this order.
    pub restarts: Vec<String>,
    /// Whether configs and secrets get new names.
    pub digests_change: bool,
}

/// Returns the steps; `None` if the pool needs no migration.
///
/// # Errors
///
/// No host answers, or another operator has migrated the pool.
pub fn plan<'a>(project: &'a Project, operator: &'a Operator) -> BoxFuture<'a, Result<Option<Migration>, DeployError>> {
    Box::pin(async move {
        let (survey, logins) = log_in(project, operator).await?;
        if survey.access != Err(TrustError::NotMigrated) {
            return known(&survey).map(|_| None);
        }
        let api = project.pool.docker.api;
        let restarting = survey.existing.iter().filter(|_| api != DockerApi::Ssh);
        let names: Vec<&str> = restarting.map(|host| host.name.as_str()).collect();
        let turns = host_updates::turns(&names, &survey.nodes, &project.pool.host_updates);
        let with_key = logins
            .reports()
            .into_iter()
            .filter(|host| host.unmigrated_ca_key.is_some());
        Ok(Some(Migration {
            pool: project.pool.name.clone(),
            hosts_with_ca_key: with_key.map(|host| host.host.clone()).collect(),
            restarts: turns.iter().map(|turn| turn.join(" and ")).collect(),
            digests_change: api != DockerApi::Tls,
        }))
    })
}

/// Migrates a pool for which [`plan`] has returned steps.
///
/// # Errors
///
/// The same as [`rotate::rotate`].
pub fn migrate<'a>(project: &'a Project, operator: &'a Operator) -> BoxFuture<'a, Result<(), DeployError>> {
    Box::pin(async move {
        let started = Instant::now();
        lock::while_holding(&project.name, operator, "pki migrate", async |lock, operator| {
            let (survey, logins) = log_in(project, operator).await?;
            let (store, failed) = (&survey.certificate_store, of_pool(&project.pool.name));
            let has_hosts = !survey.existing.is_empty();
            if has_hosts {
                rotate::check_hosts(project, &survey)?;
            }
            // If this fails, the former version can still use the pool.
            add_macs(project, operator, &survey).await?;
            if store.trust().map_err(failed)?.is_none() && store.unmigrated_ca().map_err(failed)?.is_none() {
                adopt_ca(project, operator, &survey, &logins)?;
            }
            store.start_migration().map_err(failed)?;
            // Only now can the engines sign, which the lock needs too.
            let signing = survey.again(project, operator).await?;
            add_macs(project, operator, &signing).await?;
            let changes = match has_hosts {
                true => rotate::update_hosts(project, operator, &signing, logins, lock).await?,
                false => store
                    .update(|record| record.finish_rotation())
                    .map(|_| 1)
                    .map_err(failed)?,
            };
            finished("pki migrate", project, operator, changes.max(1), started);
            Ok(())
        })
        .await
    })
}

/// Adds MACs to the objects of the cluster, if this machine has the pool key by now.
async fn add_macs(project: &Project, operator: &Operator, survey: &PoolSurvey) -> Result<(), DeployError> {
    let pool = &project.pool.name;
    let key = pool_key(&operator.state, pool).map_err(of_pool(pool))?;
    // After the migration, an object without a MAC is forged.
    match (
        key.filter(|_| survey.access == Err(TrustError::NotMigrated)),
        &survey.engines.manager,
    ) {
        (Some(key), Some(manager)) => Ok(manager.sign_existing(&key).await.map(drop)?),
        (Some(_), None) if survey.may_have_a_cluster() => Err(survey.not_ready(project)),
        _ => Ok(()),
    }
}

/// Takes the former CA from the hosts, so that their engines accept this machine until they are
/// updated.
fn adopt_ca(
    project: &Project,
    operator: &Operator,
    survey: &PoolSurvey,
    logins: &HostSessions,
) -> Result<(), DeployError> {
    let pool = &project.pool.name;
    let of_host = |host: &HostTrust| Some((host.unmigrated_ca(pool)?.clone(), host.unmigrated_ca_key.clone()?));
    let mut cas: Vec<_> = logins.reports().into_iter().filter_map(of_host).collect();
    cas.dedup();
    let elsewhere = "run the command on a machine that has used the pool";
    match &cas[..] {
        [] => Ok(()),
        [(ca, key)] if operator.adopt => survey
            .certificate_store
            .adopt_unmigrated_ca(ca, key)
            .map_err(of_pool(pool)),
        [_] => Err(refused(
            project,
            "this machine does not have its CA",
            "use `--adopt` to take the CA from the hosts",
        )),
        _ => Err(refused(project, "its hosts have different CAs", elsewhere)),
    }
}
