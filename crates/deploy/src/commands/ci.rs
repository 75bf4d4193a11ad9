//! Runs `ci create` and `ci revoke`. A pipeline is an operator whose SSH key Hoist manages too.

mod credentials;

use std::time::Instant;

use futures_util::future::{join_all, try_join_all};

pub use self::credentials::Credentials;
use super::manage_hosts::finished;
use super::pki::rotate::{self, Rotation};
use super::pki::{known, log_in, refused};
use crate::error::DeployError;
use crate::lock;
use crate::operator::Operator;
use crate::pool::PoolSurvey;
use crate::pool::trust::{HostSessions, of_pool};
use hoist_bootstrap::pipeline::ResolvedLogin;
use hoist_bootstrap::pki::{Enrolment, HostLogin};
use hoist_compose::Project;
use hoist_hosts::{Host, HostKey, Jump, KeyPair};

/// Enrols a pipeline. Earlier credentials of the same name stay valid until [`revoke`].
///
/// # Errors
///
/// This machine does not have the CA key, or a host does not answer or refuses the new key.
pub async fn create(project: &Project, operator: &Operator, name: &str) -> Result<Credentials, DeployError> {
    let failed = of_pool(&project.pool.name);
    lock::while_holding(
        &project.name,
        operator,
        &format!("ci create {name}"),
        async |lock, operator| {
            let (survey, sessions) = begin(project, operator, name).await?;
            let (trust, store) = (known(&survey)?, &survey.certificate_store);
            if trust.record().is_rotating_ca() {
                return Err(refused(
                    project,
                    "the rotation of its CA is unfinished",
                    "run `hoist pki rotate --ca` first",
                ));
            }
            let hosts = with_sessions(project, &survey, &sessions)?;
            let (held, _) = lock.take_if_led(&survey.engines, &survey.tunnels).await?;
            let key = KeyPair::generate(name).await.map_err(DeployError::Provider)?;
            // The record comes first, so that `revoke` knows the name after an interruption.
            let files = store.enrol_other(&enrolled_name(name)).map_err(failed)?;
            sessions.publish(held, store, operator).await?;
            let logins = try_join_all(
                hosts
                    .into_iter()
                    .map(|(host, session)| admit(operator, host, session, name, &key)),
            )
            .await?;
            if trust.record().operators.iter().any(|one| one.pipeline() == Some(name)) {
                let message = format!(
                    "the earlier credentials of `{name}` stay valid; `hoist ci revoke {name}` ends all of them"
                );
                operator.events.note(message);
            }
            Credentials::new(name, store, files, key.private, logins).map_err(|error| unusable(name, &error))
        },
    )
    .await
}

/// Removes the SSH keys of a pipeline, and replaces the CA that has signed its certificates.
///
/// # Errors
///
/// This machine does not have the CA key, or a host fails. The same command continues there.
pub async fn revoke(project: &Project, operator: &Operator, name: &str) -> Result<(), DeployError> {
    let started = Instant::now();
    lock::while_holding(
        &project.name,
        operator,
        &format!("ci revoke {name}"),
        async |lock, operator| {
            let (survey, sessions) = begin(project, operator, name).await?;
            let trust = known(&survey)?;
            let is_named = |one: &Enrolment| one.pipeline() == Some(name);
            if !trust
                .record()
                .operators
                .iter()
                .chain(&trust.record().revoked)
                .any(is_named)
            {
                return Err(refused(
                    project,
                    format!("no pipeline `{name}` is enrolled"),
                    "run `hoist pki status` to list the operators",
                ));
            }
            lock.take_if_led(&survey.engines, &survey.tunnels).await?;
            let removed = join_all(sessions.open.iter().map(|session| session.refuse_pipeline(name))).await;
            removed
                .into_iter()
                .collect::<Result<(), _>>()
                .map_err(DeployError::Cluster)?;
            with_sessions(project, &survey, &sessions)?;
            let mut changes = usize::from(trust.record().operators.iter().any(is_named));
            if rotate::start(
                project,
                operator,
                &survey,
                &sessions,
                &Rotation::Revoke(vec![enrolled_name(name)]),
            )? {
                changes += rotate::update_hosts(project, operator, &survey, sessions, lock).await?;
            }
            finished("ci revoke", project, operator, changes, started);
            Ok(())
        },
    )
    .await
}

/// Logs in to the hosts, and checks all that needs no change.
async fn begin(project: &Project, operator: &Operator, name: &str) -> Result<(PoolSurvey, HostSessions), DeployError> {
    check_name(project, name, "a pipeline")?;
    let (survey, sessions) = log_in(project, operator).await?;
    known(&survey)?;
    survey.check_access(operator)?;
    rotate::check_hosts(project, &survey)?;
    survey
        .certificate_store
        .check_can_sign()
        .map_err(of_pool(&project.pool.name))?;
    Ok((survey, sessions))
}

pub(super) fn check_name(project: &Project, name: &str, of: &str) -> Result<(), DeployError> {
    // The name is part of a line of `authorized_keys`, and of the pattern that finds the line.
    if !(1..=40).contains(&name.len())
        || !name
            .chars()
            .all(|one| one.is_ascii_alphanumeric() || "-_".contains(one))
    {
        return Err(refused(
            project,
            format!("`{name}` is no name for {of}"),
            "use up to 40 letters, digits, `-` and `_`",
        ));
    }
    Ok(())
}

fn enrolled_name(name: &str) -> String {
    format!("{name}@{}", Enrolment::PIPELINE)
}

/// Returns the session of each host, or fails if one has none.
fn with_sessions<'a>(
    project: &Project,
    survey: &'a PoolSurvey,
    sessions: &'a HostSessions,
) -> Result<Vec<(&'a Host, &'a HostLogin)>, DeployError> {
    let pair = |host: &'a Host| {
        let is_own = |one: &&HostLogin| one.report.host == host.name && one.report.is_member_of(&host.pool);
        let reason = format!("host `{}` does not answer as a member of the pool", host.name);
        let missing = || {
            refused(
                project,
                reason,
                "start the host and run `hoist hosts up`, then the same command again",
            )
        };
        Ok((host, sessions.open.iter().find(is_own).ok_or_else(missing)?))
    };
    survey.existing.iter().map(pair).collect()
}

/// Adds the key to a host, and logs in with it.
async fn admit(
    operator: &Operator,
    host: &Host,
    session: &HostLogin,
    name: &str,
    key: &KeyPair,
) -> Result<ResolvedLogin, DeployError> {
    let host_keys = session
        .admit_pipeline(name, &key.public)
        .await
        .map_err(DeployError::Cluster)?;
    let file = tempfile::NamedTempFile::new().and_then(|file| std::fs::write(&file, &key.private).map(|()| file));
    let file = file.map_err(|error| unusable(name, &error))?;
    let mut as_pipeline = host.clone();
    as_pipeline.login.identity_file = Some(file.path().to_owned());
    as_pipeline.login.host_key = HostKey::Pinned(host_keys.join("\n"));
    HostLogin::open(&as_pipeline, &operator.runtime, operator.ssh_timeout)
        .await
        .map_err(DeployError::Cluster)?;
    let bastion = host.login.jump.as_ref().and_then(Jump::host);
    if bastion.is_some_and(|bastion| bastion.group.is_empty()) || hoist_bootstrap::route(host).await.is_indirect {
        operator.events.warn_with(
            format!("the credentials have no login to the jump host of `{}`", host.name),
            "give the runner one in its `~/.ssh/config`",
        );
    }
    Ok(ResolvedLogin::of(host, host_keys).await)
}

fn unusable(name: &str, error: &std::io::Error) -> DeployError {
    DeployError::content("pipeline", name, error)
}
