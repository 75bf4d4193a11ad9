//! Reads the state of all projects on a pool, to predict failures of its hosts. Changes nothing.

pub mod survival;

use std::time::Duration;

use futures_util::future::join_all;

use self::survival::{GroupModel, PoolModel, PoolRules, PoolState};
use super::manage_hosts::needs_groups;
use super::selection::unless_failed;
use crate::data::on_host::KnownPaths;
use crate::error::DeployError;
use crate::operator::Operator;
use crate::pool;
use hoist_bootstrap as bootstrap;
use hoist_compose::Project;
use hoist_compose::model::{GroupProvider, PoolAddress};
use hoist_engine::Engine;
use hoist_engine::jobs::{Definition, backup_age};
use hoist_engine::observation::ObservedNode;
use hoist_engine::{Engines, labels};
use hoist_plan::Plan;

/// Time limit for one list from an engine.
const ANSWER_LIMIT: Duration = Duration::from_secs(20);

/// Returns the model of the project's pool as it runs, or as it would run after `plan`.
///
/// # Errors
///
/// The project has no pool, or the pool has no hosts and there is no plan. A manager or a ready
/// host does not answer, so that replicas or volumes would be missing in the model.
pub async fn model(project: &Project, operator: &Operator, plan: Option<&Plan>) -> Result<PoolModel, DeployError> {
    needs_groups(project)?;
    let survey = pool::survey(project, operator).await?;
    let state = match plan.is_some() && survey.engines.manager.is_none() && !survey.may_have_a_cluster() {
        true => PoolState::default(),
        false => {
            let pool = survey.to_pool(project)?;
            let known = KnownPaths::of_cluster(pool.engines.manager.as_ref()).await?;
            state_with(&pool.engines, &known.with_file(project, operator)).await?
        }
    };
    let mut model = PoolModel::observed(&state, rules(project));
    if let Some(plan) = plan {
        model.apply(project, plan);
    }
    model.read_container_rules(project);
    model.visitors = visitors(project, &model, plan.is_some());
    if let Some(manager) = &survey.engines.manager {
        model.backups = backups(manager, &state).await?;
    }
    Ok(model)
}

fn visitors(project: &Project, model: &PoolModel, is_planned: bool) -> Option<String> {
    let ingress = &project.pool.ingress;
    let (has_address, is_virtual) = match is_planned {
        true => (
            !matches!(ingress.address, PoolAddress::Unset | PoolAddress::None),
            matches!(ingress.address, PoolAddress::Virtual(_)),
        ),
        false => (
            pool::address::of(&model.nodes).is_some(),
            model.nodes.iter().any(|node| node.labels.contains_key(labels::VRRP)),
        ),
    };
    let note = match (has_address, is_virtual) {
        (true, true) => "if the holder of the pool's address is lost, another host takes it within 5 s",
        (true, false) => "the pool's load balancer takes a lost host out within 12 s",
        (false, _) if project.notify.zones.iter().any(|zone| zone.secret.is_some()) => {
            "while the cluster has a leader, a lost host leaves the records of `x-pool.dns` within about a minute; its visitors fail until their resolver asks again, up to 60 s later"
        }
        (false, _) => {
            "visitors of a lost host's address fail until DNS or your own load balancer drops it; `x-pool.address` gives the routes one address that survives"
        }
    };
    (model.nodes.len() > 1 && model.workloads.iter().any(|one| !one.routes.is_empty())).then(|| note.to_owned())
}

async fn backups(manager: &Engine, state: &PoolState) -> Result<Vec<String>, DeployError> {
    let (now, mut notes) = (jiff::Timestamp::now().as_second(), Vec::new());
    for (own, _) in manager.job_states().await? {
        let definition = state
            .services
            .iter()
            .find(|job| own.is_of(job))
            .and_then(|job| Definition::of(job)?.backup);
        for (name, key) in definition.unwrap_or_default().sources {
            notes.push(format!(
                "volume `{name}`: {}",
                backup_age(own.saved.get(&key).copied(), now)
            ));
        }
    }
    notes.sort();
    Ok(notes)
}

/// Returns the services, containers and volumes of all projects. Skips hosts that are down.
///
/// # Errors
///
/// The manager or a ready host does not answer.
pub async fn state(engines: &Engines) -> Result<PoolState, DeployError> {
    state_with(engines, &KnownPaths::of_cluster(engines.manager.as_ref()).await?).await
}

async fn state_with(engines: &Engines, known: &KnownPaths) -> Result<PoolState, DeployError> {
    let mut state = PoolState::default();
    if let Some(manager) = &engines.manager {
        let manager = manager.with_timeout(ANSWER_LIMIT);
        (state.nodes, state.services, state.tasks) =
            tokio::try_join!(manager.nodes(), manager.services(&[]), manager.tasks(&[]))?;
    }
    let is_ready = |host: &str| ObservedNode::of_host(&state.nodes, host).is_some_and(|node| node.ready);
    let ready = engines.hosts.iter().filter(|(host, _)| is_ready(host));
    let answers = join_all(ready.map(|(_, engine)| async {
        let engine = engine.with_timeout(ANSWER_LIMIT);
        tokio::try_join!(
            engine.containers(&[labels::PROJECT]),
            engine.volumes(&[]),
            Box::pin(known.with_data(&engine))
        )
    }))
    .await;
    let mut silent = Vec::new();
    for answer in answers {
        match answer {
            Ok((containers, volumes, paths)) => {
                state.containers.extend(containers);
                state.volumes.extend(volumes.into_iter().chain(paths));
            }
            Err(error) => silent.push(error),
        }
    }
    let unasked = (state.nodes.iter()).filter(|node| node.ready && !engines.hosts.contains_key(node.host_name()));
    state.unasked = unasked.map(|node| node.host_name().to_owned()).collect();
    unless_failed(silent).map(|()| state)
}

/// Returns what the file says about the hosts.
pub fn rules(project: &Project) -> PoolRules {
    let groups = project.hosts.values().map(|group| GroupModel {
        name: group.name.clone(),
        labels: group.labels.clone(),
        zone: match &group.provider {
            GroupProvider::Openstack(settings) => settings.availability_zone.clone(),
            _ => None,
        },
        is_listed: matches!(group.provider, GroupProvider::Ssh(_)),
        has_flavor: matches!(group.provider, GroupProvider::Openstack(_)),
    });
    PoolRules {
        groups: groups.collect(),
        managers: project.pool.managers.and_then(|count| usize::try_from(count).ok()),
        manager_count: bootstrap::manager_count,
    }
}
