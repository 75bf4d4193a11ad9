//! Runs `viewer create`, `viewer ls` and `viewer revoke`.

use std::time::Instant;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::ci::{Credentials, check_name};
use super::manage_hosts::{finished, needs_groups};
use super::pki::refused;
use crate::error::DeployError;
use crate::hosts::viewers::{Published, announce, behind, publish};
use crate::lock;
use crate::operator::Operator;
use crate::pool::{self, PoolSurvey, viewing};
use hoist_compose::Project;
use hoist_engine::Engine;
use hoist_engine::error::cause_chain;
use hoist_engine::viewers::{Roster, USER, Viewer};
use hoist_hosts::KeyPair;

/// The options of `viewer create`.
pub struct NewViewer {
    pub name: String,
    /// The text of a public key. Without one, the credentials get a new private key.
    pub key: Option<String>,
    /// It sees all projects, and not only this one.
    pub of_pool: bool,
}

impl NewViewer {
    /// Checks the name and the key, and returns the key without its comment.
    pub fn check(&self, project: &Project) -> Result<Option<String>, DeployError> {
        check_name(project, &self.name, "a viewer")?;
        let invalid = || {
            refused(
                project,
                "the file of `--key` has no public SSH key",
                "name a file such as `id_ed25519.pub`",
            )
        };
        self.key
            .as_deref()
            .map(|text| public_key(text).ok_or_else(invalid))
            .transpose()
    }
}

/// The result becomes part of a line of `authorized_keys`. The data of a key begins with its kind (RFC 4253, 6.6).
fn public_key(text: &str) -> Option<String> {
    let mut words = text.split_whitespace();
    let (kind, data) = (words.next()?, words.next()?);
    let is_known = ["ssh-ed25519", "ssh-rsa", "ecdsa-sha2-", "sk-"]
        .iter()
        .any(|own| kind.starts_with(own));
    let is_key = is_known && !kind.contains("-cert-") && text.trim().lines().count() == 1;
    (is_key && STANDARD.decode(data).ok()?.get(4..)?.starts_with(kind.as_bytes())).then(|| format!("{kind} {data}"))
}

async fn reach(project: &Project, operator: &Operator) -> Result<(PoolSurvey, Engine), DeployError> {
    needs_groups(project)?;
    let survey = pool::survey(project, operator).await?;
    let manager = survey.to_pool(project)?.engines.manager;
    let manager = manager.ok_or_else(|| survey.not_ready(project))?;
    Ok((survey, manager))
}

/// Changes the cluster's viewers under the locks, and then the hosts.
async fn change(
    project: &Project,
    operator: &Operator,
    words: &str,
    check: impl Fn(&[Viewer], &PoolSurvey) -> Result<(), DeployError>,
    store: impl AsyncFn(&Engine) -> Result<(), hoist_engine::EngineError>,
    hint: &'static str,
) -> Result<Roster, DeployError> {
    lock::while_holding(&project.name, operator, words, async |of_project, operator| {
        let (survey, manager) = reach(project, operator).await?;
        check(&manager.viewers().await?, &survey)?;
        of_project.take_if_led(&survey.engines, &survey.tunnels).await?;
        let changing = lock::while_holding_pool(operator, async |of_pool, operator| {
            let (held, _) = of_pool.take_if_led(&survey.engines, &survey.tunnels).await?;
            let nodes = manager.nodes().await?;
            announce(held, &manager, &nodes).await?;
            store(&manager).await?;
            publish(held, operator, &manager, &survey.existing, &nodes).await
        });
        let Published { roster, missed } = changing.await?;
        let reasons = missed
            .iter()
            .map(|(host, reason)| format!("host `{host}` keeps its former viewers: {reason}"));
        match missed.is_empty() {
            true => Ok(roster),
            false => Err(refused(project, Vec::from_iter(reasons).join("; "), hint)),
        }
    })
    .await
}

/// Adds a viewer. It replaces one of the same name.
///
/// # Errors
///
/// A host does not answer, or refuses the login.
pub async fn create(project: &Project, operator: &Operator, new: &NewViewer) -> Result<Credentials, DeployError> {
    let (key, private) = match new.check(project)? {
        Some(key) => (key, None),
        None => {
            let pair = KeyPair::generate(&new.name).await.map_err(DeployError::Provider)?;
            (pair.public, Some(pair.private))
        }
    };
    let viewer = Viewer {
        name: new.name.clone(),
        key,
        project: (!new.of_pool).then(|| project.name.clone()),
        created: hoist_engine::jobs::time_text(jiff::Timestamp::now().as_second()),
        by: format!("{}@{}", operator.user, operator.machine),
    };
    let check = |all: &[Viewer], _: &PoolSurvey| match all.iter().find(|own| own.name == viewer.name) {
        Some(former) if former.project != viewer.project => Err(refused(
            project,
            format!("viewer `{}` exists, and sees {}", former.name, scope(former)),
            "choose another name, or revoke that viewer first",
        )),
        Some(_) => {
            let message = format!("this replaces the former key of viewer `{}`", viewer.name);
            operator.events.note(message);
            Ok(())
        }
        None => Ok(()),
    };
    let words = crate::state::command_text::of(
        "viewer create",
        &[("--pool", new.of_pool)],
        std::slice::from_ref(&new.name),
    );
    let store = async |manager: &Engine| manager.store_viewer(&viewer).await;
    let hint = "run the same command again when all hosts answer";
    let roster = Box::pin(change(project, operator, &words, check, store, hint)).await?;
    if let Some(private) = &private {
        Box::pin(try_logins(project, operator, &roster, &viewer.name, private)).await?;
    }
    Ok(Credentials::of_viewer(
        &project.pool.name,
        &roster.access_of(&viewer),
        private,
    ))
}

/// Only a login shows whether sshd admits the account.
async fn try_logins(
    project: &Project,
    operator: &Operator,
    roster: &Roster,
    name: &str,
    key: &str,
) -> Result<(), DeployError> {
    let file = tempfile::NamedTempFile::new().and_then(|file| std::fs::write(&file, key).map(|()| file));
    let file = file.map_err(|error| DeployError::content("viewer", name, error))?;
    let entering = roster.hosts.iter().map(async |own| {
        let host = viewing::host_of(own, &roster.hosts, Some(file.path().to_owned()), project, operator);
        hoist_bootstrap::viewers::enter(&host, name, &operator.runtime).await
    });
    futures_util::future::try_join_all(entering)
        .await
        .map(drop)
        .map_err(|error| {
            let hint = "if sshd has `AllowUsers` or `AllowGroups`, add `hoist-viewer`; then run the same command again";
            refused(
                project,
                format!("`{USER}` cannot log in: {}", cause_chain(&error)),
                hint,
            )
        })
}

/// Says what a viewer sees.
pub fn scope(viewer: &Viewer) -> String {
    (viewer.project.as_ref()).map_or("all projects".to_owned(), |own| format!("project `{own}`"))
}

/// Removes a viewer from the cluster and the hosts, and so ends its sessions.
///
/// # Errors
///
/// There is no such viewer, or a host does not answer. The same command continues there, and so does `up`.
pub async fn revoke(project: &Project, operator: &Operator, name: &str) -> Result<(), DeployError> {
    let started = Instant::now();
    check_name(project, name, "a viewer")?;
    let check = |all: &[Viewer], survey: &PoolSurvey| check_known(project, operator, name, all, survey);
    let store = async |manager: &Engine| manager.remove_viewer(name).await;
    let hint = "the viewer can still log in there; when the host answers, run the same command again, or `hoist up`";
    Box::pin(change(
        project,
        operator,
        &format!("viewer revoke {name}"),
        check,
        store,
        hint,
    ))
    .await?;
    finished("viewer revoke", project, operator, 1, started);
    Ok(())
}

/// Hosts that are behind may have a viewer that the cluster has not.
fn check_known(
    project: &Project,
    operator: &Operator,
    name: &str,
    all: &[Viewer],
    survey: &PoolSurvey,
) -> Result<(), DeployError> {
    let (missing, hint) = (
        format!("the cluster has no viewer `{name}`"),
        "run `hoist viewer ls` to list them",
    );
    if all.iter().all(|own| own.name != name) {
        if behind(&survey.nodes).is_empty() {
            return Err(refused(project, missing, hint));
        }
        operator
            .events
            .warn_with(format!("{missing}, but some hosts may"), hint);
    }
    Ok(())
}

/// Makes the checks of [`revoke`] for a dry run.
pub async fn check_revocation(project: &Project, operator: &Operator, name: &str) -> Result<(), DeployError> {
    let (survey, manager) = reach(project, operator).await?;
    check_known(project, operator, name, &manager.viewers().await?, &survey)
}

/// Returns the viewers of the pool, and warns of hosts that may have others.
///
/// # Errors
///
/// No manager answers.
pub async fn list(project: &Project, operator: &Operator) -> Result<Vec<Viewer>, DeployError> {
    let (survey, manager) = reach(project, operator).await?;
    for node in behind(&survey.nodes) {
        let message = format!("host `{}` may have other viewers than these", node.host_name());
        operator.events.warn_with(message, "run `hoist up` when it answers");
    }
    Ok(manager.viewers().await?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_one_plain_public_key_is_accepted() {
        let key = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA";
        assert_eq!(public_key(&format!("{key} ann@laptop\n")).unwrap(), key);
        for other in [
            format!("command=\"sh\" {key}"),
            format!("{key}\n{key}"),
            key.replace("ed25519", "rsa"),
            "-----BEGIN OPENSSH PRIVATE KEY-----".to_owned(),
            String::new(),
        ] {
            assert_eq!(public_key(&other), None, "{other}");
        }
    }
}
