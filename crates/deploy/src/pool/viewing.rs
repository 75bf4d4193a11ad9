//! Surveys a pool as a viewer. Its hosts tell which others there are, so no provider is asked.

use std::path::PathBuf;
use std::sync::Arc;

use indexmap::IndexMap;

use super::engines::{SSH_GRACE, ask};
use super::{PoolSurvey, trust};
use crate::error::DeployError;
use crate::operator::Operator;
use crate::state::json_file;
use hoist_bootstrap::pki::TrustError;
use hoist_bootstrap::viewers::enter;
use hoist_compose::Project;
use hoist_compose::model::{Bastion, GroupProvider};
use hoist_engine::error::Logged;
use hoist_engine::observation::ObservedNode;
use hoist_engine::viewers::{Access, Entrance, USER};
use hoist_engine::{Engines, gather};
use hoist_hosts::{Host, HostDifference, HostKey, Jump, Login, ProviderKind, Providers};

/// The file in the folder of a pool that makes this machine a viewer of it.
pub(crate) const ACCESS: &str = "viewer.json";
/// The viewer's key in that folder. Without it, SSH offers the user's own keys.
pub(crate) const KEY: &str = "viewer-key";

fn folder(project: &Project, operator: &Operator) -> PathBuf {
    operator.state.join("pools").join(&project.pool.name)
}

/// Returns `None` for an operator.
pub(crate) fn access(project: &Project, operator: &Operator) -> Option<Access> {
    json_file::read(&folder(project, operator).join(ACCESS))
}

/// Returns a host with the login of a viewer.
pub(crate) fn host_of(
    own: &Entrance,
    all: &[Entrance],
    key: Option<PathBuf>,
    project: &Project,
    operator: &Operator,
) -> Host {
    let jump = own
        .behind
        .as_ref()
        .map(|name| match all.iter().find(|other| other.name == *name) {
            // A bastion is behind no other.
            Some(bastion) => Some(host_of(bastion, &[], key.clone(), project, operator)),
            None => project.hosts.values().find_map(|group| match &group.provider {
                GroupProvider::Openstack(settings) => match &settings.bastion {
                    Some(Bastion::Existing(entry)) => Some(hoist_hosts::ssh::bastion(
                        entry,
                        &project.pool,
                        &operator.unknown_host_keys,
                    )),
                    _ => None,
                },
                _ => None,
            }),
        });
    let mut kinds = [ProviderKind::Local, ProviderKind::Openstack].into_iter();
    Host {
        name: own.name.clone(),
        group: own.group.clone(),
        pool: project.pool.name.clone(),
        provider: kinds
            .find(|kind| kind.as_str() == own.provider)
            .unwrap_or(ProviderKind::Ssh),
        id: format!("{USER}@{}:{}", own.address, own.port),
        login: Login {
            address: own.address.clone(),
            port: Some(own.port),
            user: Some(USER.to_owned()),
            identity_file: key,
            host_key: HostKey::Pinned(own.host_keys.join("\n")),
            jump: jump.map(Jump::to),
        },
        private_address: None,
        labels: [].into(),
        creation_settings: [].into(),
        running: true,
    }
}

pub(super) async fn survey(
    project: &Project,
    operator: &Operator,
    mut access: Access,
) -> Result<PoolSurvey, DeployError> {
    let (folder, pool) = (folder(project, operator), &project.pool.name);
    let key = Some(folder.join(KEY)).filter(|own| own.exists());
    let host = |own: &Entrance, all: &[Entrance]| host_of(own, all, key.clone(), project, operator);
    let (mut entered, mut failure, mut tried) = (Vec::new(), None, Vec::new());
    // The second round is for the hosts that are newer than the viewer's list.
    for _ in 0..2 {
        let new = Vec::from_iter(access.hosts.iter().filter(|own| !tried.contains(*own)).cloned());
        let logins = Vec::from_iter(new.iter().map(|own| host(own, &access.hosts)));
        let entering = logins.iter().map(|own| enter(own, &access.name, &operator.runtime));
        for (entrance, outcome) in new.iter().zip(gather(entering, SSH_GRACE, Result::is_ok).await) {
            match outcome {
                Some(Ok((engine, tunnel, told))) => entered.push((entrance.clone(), engine, tunnel, told)),
                Some(Err(error)) => drop(failure.get_or_insert(error)),
                None => {}
            }
        }
        tried.extend(new);
        let newest = entered.iter().map(|(.., told)| told).max_by_key(|told| told.serial);
        if let Some(newest) = newest.filter(|told| told.serial > access.serial) {
            access = newest.clone();
            // `ssh` puts an address into the shell command of a proxy.
            let is_plain = |own: char| own.is_ascii_alphanumeric() || ".:-_".contains(own);
            access.hosts.retain(|own| own.address.chars().all(is_plain));
            json_file::write(&folder.join(ACCESS), &access).logged();
        }
    }
    if let Some(error) = failure.filter(|_| entered.is_empty()) {
        return Err(DeployError::Cluster(error));
    }
    if let Some(own) = access.project.as_ref().filter(|own| **own != project.name) {
        return Err(trust::of_pool(pool)(TrustError::Refused {
            reason: format!(
                "viewer `{}` sees only project `{own}`, and not `{}`",
                access.name, project.name
            ),
            hint: "choose that project with its file and `--env`, or ask an operator for another viewer",
        }));
    }
    let (mut engines, mut tunnels) = (IndexMap::new(), Vec::new());
    for entrance in &access.hosts {
        if let Some((_, engine, tunnel, _)) = entered.iter().rfind(|(own, ..)| own.name == entrance.name) {
            engines.insert(entrance.name.clone(), engine.clone());
            tunnels.push(Arc::clone(tunnel));
        }
    }
    let quorum = ask(&engines, engines.len() == access.hosts.len(), operator).await;
    let nodes = quorum.leading().map_or_else(Vec::new, |(_, nodes)| nodes.to_vec());
    let mut existing = Vec::from_iter(access.hosts.iter().map(|own| host(own, &access.hosts)));
    // `hosts rm` leaves the lists to the next `up`.
    existing.retain(|own| nodes.is_empty() || ObservedNode::of_host(&nodes, &own.name).is_some());
    Ok(PoolSurvey {
        difference: HostDifference {
            keep: existing.clone(),
            ..HostDifference::default()
        },
        existing,
        engines: Engines::led_by(engines, &quorum),
        quorum,
        managers: nodes.iter().filter(|node| node.manager).count(),
        nodes,
        unready: Vec::new(),
        without_rules: Vec::new(),
        held: Vec::new(),
        not_replaced: Vec::new(),
        tunnels,
        providers: Arc::new(Providers::none(pool)),
        certificate_store: Arc::new(operator.certificate_store(pool)),
        access: Ok(()),
    })
}
