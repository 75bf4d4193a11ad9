//! Checks that hosts can protect their traffic as the file requires, and finds exposed SSH host keys.

use futures_util::future::try_join_all;

use crate::error::DeployError;
use crate::event::HostProgress;
use crate::operator::Operator;
use crate::pool::address;
use crate::pool::firewall::{self, DesiredRules};
use hoist_base::difference::Reason;
use hoist_bootstrap::{BootstrapError, ReadyHost, SshSession, esp, first_boot};
use hoist_compose::Project;
use hoist_engine::observation::ObservedNode;
use hoist_hosts::groups::wants_encryption;
use hoist_hosts::{Host, HostRequest, ProviderKind, Providers};
use hoist_plan::resources::encryption::hosts_without_esp;

/// Adds the `hosts` whose protection is outdated to those that need a bootstrap.
pub(crate) fn add_unready(
    project: &Project,
    operator: &Operator,
    providers: &Providers,
    hosts: &[Host],
    nodes: &[ObservedNode],
    unready: &mut Vec<(Host, Reason)>,
) {
    let rules = DesiredRules::new(project, operator, hosts, nodes);
    let without_esp = hosts_without_esp(nodes);
    for host in hosts {
        let of_rules = ObservedNode::of_host(nodes, &host.name).and_then(|node| rules.change(host.provider, node));
        if let Some((_, reason)) = unready.iter_mut().find(|(other, _)| other.name == host.name) {
            reason.text.extend(of_rules.map(|change| format!("; {change}")));
            continue;
        }
        let reason = if providers
            .of_host(host)
            .is_ok_and(|provider| provider.exposed_host_key(host).is_some())
        {
            "still has the SSH host key from `user_data`"
        } else if let Some(change) = of_rules {
            change
        } else if let Some(reason) = address::why_outdated(project, nodes, host) {
            reason
        } else if project.pool.encrypt == Some(true) && without_esp.contains(&host.name) {
            "had no ESP when it was last checked"
        } else {
            continue;
        };
        unready.push((host.clone(), reason.into()));
    }
}

/// Fails before the first change if the pool is known to end up less protected than requested.
pub(crate) async fn check(
    project: &Project,
    operator: &Operator,
    nodes: &[ObservedNode],
    new: &[HostRequest],
    unready: &[(Host, Reason)],
) -> Result<(), DeployError> {
    firewall::check_mentioned(project, nodes)?;
    if project.pool.encrypt != Some(true) {
        return Ok(());
    }
    for request in new {
        if ProviderKind::of(&request.settings) == ProviderKind::Local {
            esp::check_local(&request.name).map_err(DeployError::Cluster)?;
        }
    }
    let asked = unready.iter().map(|(host, _)| async move {
        match connect(host, operator).await {
            Ok(session) => esp::check(&session).await,
            // `before_bootstrap` tries again, and reports the reason.
            Err(_) => Ok(()),
        }
    });
    let checked = operator.unless_interrupted("the hosts", try_join_all(asked)).await?;
    checked.map(drop).map_err(DeployError::Cluster)
}

/// Fails if a joining host would leave the networks of public hosts unencrypted, although the file does not say so.
pub(crate) fn check_newcomers(project: &Project, ready: &[ReadyHost], joining: &[&str]) -> Result<(), DeployError> {
    let is_needed = wants_encryption(&project.hosts, &project.pool) && ready.iter().any(ReadyHost::is_public);
    let mut newcomers = ready.iter().filter(|ready| joining.contains(&ready.host.name.as_str()));
    match newcomers.find(|ready| is_needed && !ready.facts.esp) {
        None => Ok(()),
        Some(ready) => Err(DeployError::Cluster(BootstrapError::Unprotected {
            host: ready.host.name.clone(),
            reason: "its kernel has no ESP, so hosts with public addresses would talk unencrypted".into(),
            hint: "load the kernel module `esp4`, or set `x-pool.encrypt: false` to accept unencrypted traffic".into(),
        })),
    }
}

pub(crate) async fn connect(host: &Host, operator: &Operator) -> Result<SshSession, BootstrapError> {
    let report = |progress| operator.report_host(&host.name, HostProgress::Bootstrap(progress));
    first_boot::connect(host, &operator.runtime, operator.ssh_timeout, &report).await
}
