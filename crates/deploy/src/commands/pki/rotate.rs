//! Runs `pki rotate` and `pki revoke`.
//!
//! The trust record changes first. Hosts are then updated in batches, as for any restart of
//! engines. The same command therefore continues after an interruption and starts no second
//! rotation.

use std::time::Instant;

use super::{known, log_in, refused};
use crate::commands::manage_hosts::{ended, finished, named};
use crate::error::DeployError;
use crate::hosts::make_ready::HostOptions;
use crate::lock::{self, Lock};
use crate::operator::Operator;
use crate::pool::PoolSurvey;
use crate::pool::trust::{HostSessions, of_pool};
use futures_util::future::BoxFuture;
use hoist_bootstrap::pki::{Enrolment, NodeTrust, Trust, TrustError, TrustRecord};
use hoist_compose::Project;
use hoist_compose::model::DockerApi;
use hoist_engine::observation::ObservedNode;
use hoist_hosts::Host;

/// The keys and certificates to replace.
#[derive(Debug)]
pub enum Rotation {
    /// The keys and certificates of these hosts, or of all if the list is empty.
    Hosts(Vec<String>),
    /// The CA, and with it all certificates.
    Ca,
    /// The CA, without new certificates for the operators with these names or fingerprints.
    Revoke(Vec<String>),
}

/// Replaces certificates host by host.
///
/// # Errors
///
/// This machine does not have the CA key, or a host fails. The same command continues there.
pub fn rotate<'a>(
    project: &'a Project,
    operator: &'a Operator,
    rotation: Rotation,
) -> BoxFuture<'a, Result<(), DeployError>> {
    Box::pin(async move {
        let started = Instant::now();
        let (command, arguments) = match &rotation {
            Rotation::Hosts(hosts) => (
                "pki rotate",
                hosts.iter().map(|host| format!(" --host {host}")).collect(),
            ),
            Rotation::Ca => ("pki rotate", " --ca".to_owned()),
            Rotation::Revoke(operators) => ("pki revoke", format!(" {}", operators.join(" "))),
        };
        if project.pool.docker.api != DockerApi::Tls && !matches!(rotation, Rotation::Ca) {
            return Err(refused(
                project,
                "its engines use no certificates, because `docker.api` is not `tls`",
                "to end an operator's access, remove the operator's SSH key from the hosts",
            ));
        }
        lock::while_holding(
            &project.name,
            operator,
            &format!("{command}{arguments}"),
            async |lock, operator| {
                let (survey, logins) = log_in(project, operator).await?;
                known(&survey)?;
                check_hosts(project, &survey)?;
                lock.take_if_led(&survey.engines, &survey.tunnels).await?;
                let changes = match start(project, operator, &survey, &logins, &rotation)? {
                    true => update_hosts(project, operator, &survey, logins, lock).await?,
                    false => 0,
                };
                if let Rotation::Revoke(_) = rotation {
                    operator.events.warn_with(
                        "SSH still gives a revoked operator root on the hosts",
                        "remove the operator's SSH key: docs/manual/operators.md lists all steps",
                    );
                }
                finished(command, project, operator, changes, started);
                Ok(())
            },
        )
        .await
    })
}

/// Writes the rotation to this machine's trust record. Returns `false` if there is nothing to do.
pub(crate) fn start(
    project: &Project,
    operator: &Operator,
    survey: &PoolSurvey,
    logins: &HostSessions,
    rotation: &Rotation,
) -> Result<bool, DeployError> {
    let (trust, store, failed) = (known(survey)?, &survey.certificate_store, of_pool(&project.pool.name));
    if trust.record().migrating {
        return Err(failed(TrustError::NotMigrated));
    }
    for report in logins.reports() {
        report.check_owner(store, operator.adopt).map_err(failed)?;
    }
    let continues = trust.record().is_rotating_ca() && trust.ca_key.is_some();
    let changed = match rotation {
        Rotation::Ca if continues => store.update(|_| ()),
        Rotation::Ca => store.replace_ca(&[], operator.adopt),
        Rotation::Revoke(names) => match operators(project, &trust, names)? {
            revoke if !revoke.is_empty() => store.replace_ca(&revoke, operator.adopt),
            _ if trust.record().is_rotating_ca() => store.update(|_| ()),
            _ => return Ok(false),
        },
        Rotation::Hosts(names) => {
            named(project, &survey.existing, names)?;
            let mut keys = Vec::new();
            for host in survey
                .existing
                .iter()
                .filter(|host| names.is_empty() || names.contains(&host.name))
            {
                let Some(login) = logins.open.iter().find(|login| login.report.host == host.name) else {
                    let reason = format!("host `{}` does not answer", host.name);
                    return Err(refused(
                        project,
                        reason,
                        "start the host, and run the same command again",
                    ));
                };
                keys.extend(
                    login
                        .report
                        .key
                        .as_ref()
                        .map(|key| (host.name.clone(), key.fingerprint())),
                );
            }
            store.update(|record| {
                for (host, key) in keys {
                    record.retired_keys.entry(host).or_insert(key);
                }
            })
        }
    };
    changed.map(|_| true).map_err(failed)
}

/// Returns the operators with these names or fingerprints, except this machine.
fn operators(project: &Project, trust: &Trust, names: &[String]) -> Result<Vec<Enrolment>, DeployError> {
    let TrustRecord { operators, revoked, .. } = trust.record();
    let is_named =
        |one: &Enrolment, name: &String| one.key != trust.key && (one.name == *name || one.fingerprint() == *name);
    let is_known = |name: &String| operators.iter().chain(revoked).any(|one| is_named(one, name));
    if let Some(name) = names.iter().find(|name| !is_known(name)) {
        let reason = format!("no operator `{name}` is enrolled on another machine");
        return Err(refused(project, reason, "run `hoist pki status` to list the operators"));
    }
    let named = operators
        .iter()
        .filter(|one| names.iter().any(|name| is_named(one, name)));
    Ok(named.cloned().collect())
}

/// Fails if the update of the hosts would also create or remove some.
pub(crate) fn check_hosts(project: &Project, survey: &PoolSurvey) -> Result<(), DeployError> {
    let created = survey.difference.create.iter().map(|request| &request.name);
    let new = created.filter(|name| !survey.existing.iter().any(|host| host.name == **name));
    match new.chain(survey.difference.remove.iter().map(|host| &host.name)).next() {
        Some(host) => Err(refused(
            project,
            format!("the Compose file adds or removes host `{host}`"),
            "run `hoist hosts up` first, or use a file with the present hosts",
        )),
        None => Ok(()),
    }
}

/// Updates all hosts to match the trust record, and ends the rotation. Returns the number of
/// changed hosts.
pub(crate) async fn update_hosts(
    project: &Project,
    operator: &Operator,
    before: &PoolSurvey,
    logins: HostSessions,
    lock: &Lock,
) -> Result<usize, DeployError> {
    // Publish the new client certificates first, so that other operators can fetch them before an
    // engine requires them.
    let (held, _) = lock.take_if_led(&before.engines, &before.tunnels).await?;
    logins.publish(held, &before.certificate_store, operator).await?;
    drop(logins);
    let survey = before.again(project, operator).await?;
    lock.take_if_led(&survey.engines, &survey.tunnels).await?;
    // Node labels cannot be trusted: a revoked operator can write them until the last engine
    // restarts.
    let options = HostOptions {
        examine_all: true,
        ..HostOptions::default()
    };
    let mut pool = crate::pipeline::hosts::change_with_own_lock(project, operator, &survey, &options).await?;
    let total = pool.host_count();
    ended(std::mem::take(&mut pool.failed), total)?;
    lock.take(&pool).await?;
    let (store, trust) = (&survey.certificate_store, known(&survey)?);
    if let Some(manager) = &pool.engines.manager {
        check_other_nodes(project, &trust, &pool.hosts, &manager.nodes().await?)?;
        if trust.record().is_rotating_ca() || trust.record().migrating {
            // Each holder of a former certificate could read the tokens, and join as a manager.
            manager.rotate_join_tokens().await?;
        }
    }
    let logins = HostSessions::refresh(&pool.hosts, store, operator)
        .await?
        .require_one(operator)?;
    store
        .update(TrustRecord::finish_rotation)
        .map_err(of_pool(store.pool()))?;
    logins.publish(held, store, operator).await?;
    Ok(pool.changed)
}

/// Fails if a node that is not among `hosts` still has a former CA. Projects that share a pool can
/// list different machines.
fn check_other_nodes(
    project: &Project,
    trust: &Trust,
    hosts: &[Host],
    nodes: &[ObservedNode],
) -> Result<(), DeployError> {
    let is_current = |node: &ObservedNode| {
        hosts.iter().any(|host| host.name == node.host_name())
            || NodeTrust::of(node).is_some_and(|label| label.generation == trust.record().ca.number)
    };
    match nodes
        .iter()
        .find(|node| trust.record().is_rotating_ca() && !is_current(node))
    {
        Some(node) => Err(refused(
            project,
            format!(
                "node `{}` does not have the new CA, and is not in this Compose file",
                node.host_name()
            ),
            "run the same command with the file that lists it, or remove it with `docker node rm --force`",
        )),
        None => Ok(()),
    }
}
