//! Restarts the engine of one host without a change of its settings, by the rules of host updates.

use super::connect::HostChangeContext;
use super::update_hosts;
use crate::error::{DeployError, HostFailureCause};
use crate::lock::{self, Lock};
use crate::operator::Operator;
use crate::pool::survey;
use hoist_bootstrap::SshSession;
use hoist_compose::Project;
use hoist_plan::operations::host_updates;

/// Bootstrap restarts the engine of a host that has this file, and then deletes it. So `hosts up`
/// completes an interrupted restart.
const REQUEST: &str = "touch /etc/hoist/unfinished";

/// Drains the host, restarts its engine, and waits until the cluster is as before.
///
/// # Errors
///
/// The host has other pending changes, its engine must not stop now, or the update fails.
pub async fn restart_engine(project: &Project, operator: &Operator, name: &str) -> Result<(), DeployError> {
    lock::while_holding_pool(operator, async |lock, operator| {
        restart(project, operator, name, lock).await
    })
    .await
}

async fn restart(project: &Project, operator: &Operator, name: &str, lock: &Lock) -> Result<(), DeployError> {
    let survey = survey(project, operator).await?;
    let (held, survey) = lock.take_with_survey(survey, project, operator).await?;
    let refused = |reason| {
        let host = name.to_owned();
        DeployError::of_host(name, HostFailureCause::NotUpdated { host, reason }, 1)
    };
    // Bootstrap would apply the pending changes too, and nobody has asked for them.
    let host = (survey.difference.keep.iter()).find(|host| host.name == name);
    let host = host.filter(|_| survey.unready.iter().all(|(unready, _)| unready.name != name));
    let Some(host) = host.cloned() else {
        return Err(refused(
            "it differs from the Compose file; run `hoist hosts up` first".to_owned(),
        ));
    };
    if (survey.nodes.iter())
        .filter(|node| node.ready && node.active)
        .all(|node| node.host_name() == name)
    {
        return Err(refused("no other host can take its replicas".to_owned()));
    }
    if let Some(reason) = host_updates::blocker(&[name], &survey.nodes, &project.pool.host_updates) {
        return Err(refused(reason));
    }
    let work = HostChangeContext::new(project, operator, &survey);
    let mut pool = survey.to_pool(project)?;
    let requested = async {
        let session = SshSession::connect(&host, &operator.runtime, operator.ssh_timeout, &|_| ()).await?;
        session.run_as_root_to_success("requesting a restart", REQUEST).await
    };
    requested.await.map_err(DeployError::Cluster)?;
    update_hosts::update(held, &work, vec![host], &[].into(), &mut pool).await?;
    crate::pool::firewall::health::forget(project, operator);
    match pool.failed.is_empty() {
        true => Ok(()),
        false => Err(DeployError::of_hosts(pool.failed, 1)),
    }
}
