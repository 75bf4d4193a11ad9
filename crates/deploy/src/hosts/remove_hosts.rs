//! Removes all hosts of a project, with their shared resources and keys.
//!
//! Includes partially created hosts. Machines that continue to exist leave the cluster first.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;

use futures_util::future::join_all;

use super::decommission::{ProviderRemoval, decommission};
use crate::data::{on_host, remembered};
use crate::error::{DeployError, HostFailure, HostFailureCause, LocatedError};
use crate::event::HostProgress;
use crate::lock::held::Held;
use crate::lock::{self, Acquisition, Lock};
use crate::operator::Operator;
use crate::pool::{PoolSurvey, machines, survey_unchecked};
use crate::state::{audit, json_file};
use crate::steps::dns_records::{Failure, Records};
use crate::steps::resources;
use hoist_bootstrap::known_cluster;
use hoist_bootstrap::pki::HostLogin;
use hoist_compose::Project;
use hoist_engine::error::{Logged, cause_chain};
use hoist_engine::observation::ObservedVolume;
use hoist_engine::quorum::QuorumAnswer;
use hoist_engine::{Engines, labels};
use hoist_hosts::{Host, HostError, ProviderKind};
use hoist_plan::data::as_volume;
use hoist_plan::hazard::{Acceptance, Hazard};
use hoist_plan::operations::hosts;
use hoist_plan::resources::host_data::HostData;
use hoist_plan::resources::volumes;
use hoist_plan::{Note, Plan, Step, dns_records};

const ANSWER_LIMIT: Duration = Duration::from_secs(10);

/// The command that removes the hosts, with the options that accept a loss.
#[derive(Debug, Clone, Copy)]
pub enum HostRemoval {
    /// `down --hosts`, which removes the project's services first.
    WithProject { volumes: bool, force: bool },
    /// `hosts down`.
    Alone { volumes: bool, force: bool },
}

impl HostRemoval {
    /// Returns whether the hosts go even if other projects use them, or nobody can tell.
    fn is_forced(self) -> bool {
        let (HostRemoval::WithProject { force, .. } | HostRemoval::Alone { force, .. }) = self;
        force
    }

    /// Returns the command that would delete the project's own data. `None` if this one may.
    fn needed_for_own_data(self) -> Option<&'static str> {
        match self {
            // The `--force` of `hosts down` stands for the data of all projects, that of `down` for the others.
            HostRemoval::WithProject { volumes: true, .. }
            | HostRemoval::Alone { volumes: true, .. }
            | HostRemoval::Alone { force: true, .. } => None,
            HostRemoval::WithProject { force: true, .. } => Some("down --hosts --volumes --force"),
            HostRemoval::WithProject { .. } => Some("down --hosts --volumes"),
            HostRemoval::Alone { .. } => Some("hosts down --volumes"),
        }
    }
}

/// Removes all hosts of the project's groups and their shared resources. Returns the number of
/// hosts and resources.
///
/// # Errors
///
/// Projects have services or data on the hosts, nobody can tell, or single hosts fail.
pub async fn remove_hosts(project: &Project, operator: &Operator, removal: HostRemoval) -> Result<usize, DeployError> {
    let work = async |lock: &Lock, operator: &Operator| remove(lock, project, operator, removal).await;
    lock::while_holding_pool(operator, work).await
}

async fn remove(
    lock: &Lock,
    project: &Project,
    operator: &Operator,
    removal: HostRemoval,
) -> Result<usize, DeployError> {
    let force = removal.is_forced();
    let mut survey = survey_unchecked(project, operator).await?;
    // Without access, which only `--force` allows, this machine cannot sign a lock.
    let (has_access, tunnels) = (survey.access.is_ok(), survey.tunnels.clone());
    let take = async |engines: &Engines| {
        let manager = engines.manager.clone().filter(|_| has_access);
        lock.take_if_led(
            &Engines {
                manager,
                hosts: engines.hosts.clone(),
            },
            &tunnels,
        )
        .await
    };
    let held = match take(&survey.engines).await {
        Ok((held, Acquisition::AtOnce)) => held,
        Ok((held, Acquisition::AfterWaiting)) => {
            survey = survey_unchecked(project, operator).await?;
            held
        }
        Err(DeployError::Engine(error)) if force => {
            operator
                .events
                .warn(format!("the pool is not locked: {}", cause_chain(&error)));
            Held::WAIVED
        }
        Err(error) => return Err(error),
    };
    let losses = Box::pin(check(project, operator, &survey, removal, &Plan::default())).await?;
    let (own, others) = own_and_others(project, &survey);
    for message in losses {
        operator.events.warn(message);
    }
    if others.is_empty() && !own.is_empty() {
        Box::pin(remove_records(held, project, operator, &survey, force)).await?;
    }
    remember_checked(project, operator, &own);
    let total = own.len();
    let failed: Vec<HostFailure> = if others.is_empty() {
        audit::end_with_cluster(operator).await;
        lock.leave_to_the_cluster().await;
        let outcomes = join_all(own.iter().map(|host| remove_with_all(host, &survey, operator))).await;
        outcomes.into_iter().filter_map(Result::err).collect()
    } else {
        // The other hosts keep the cluster, so it needs a manager among them, and replicas must
        // move first.
        let own: Vec<&Host> = own.iter().collect();
        let mut engines = survey.engines.clone();
        let failed = decommission(
            held,
            operator,
            &survey.providers,
            &own,
            &mut engines,
            ProviderRemoval::Host,
        )
        .await;
        take(&engines).await.and(failed)?
    };
    if !failed.is_empty() {
        return Err(DeployError::of_hosts(failed, total));
    }
    if !others.is_empty() {
        // The other hosts belong to groups of other projects, which still need the network and the
        // keys.
        return Ok(total);
    }
    lock.forget().await;
    let total = total + resources::remove(held, project, operator, &survey.providers).await?;
    machines::remember(project, operator, &[]);
    let stays = project
        .hosts
        .values()
        .any(|group| ProviderKind::of(&group.provider) == ProviderKind::Ssh);
    let folder = survey.certificate_store.folder();
    let unwritable = |source| {
        DeployError::Provider(HostError::State {
            action: "removing",
            path: folder.to_owned(),
            source,
        })
    };
    known_cluster::forget_cluster(folder).map_err(unwritable)?;
    remembered::forget_pool(project, operator).map_err(unwritable)?;
    remember_checked(project, operator, &[]);
    if !stays {
        // Without their machines, the keys are useless.
        match std::fs::remove_dir_all(folder) {
            Err(source) if source.kind() != std::io::ErrorKind::NotFound => return Err(unwritable(source)),
            _ => {}
        }
    }
    Ok(total)
}

async fn remove_records(
    held: &Held,
    project: &Project,
    operator: &Operator,
    survey: &PoolSurvey,
    force: bool,
) -> Result<(), DeployError> {
    let manager = survey
        .engines
        .manager
        .as_ref()
        .filter(|_| survey.access.is_ok() && !survey.nodes.is_empty());
    let reason = match tokio::time::timeout(ANSWER_LIMIT, Records::of(held, operator, &survey.providers, manager)).await
    {
        Ok(Ok(Some(records))) => match records.remove_all().await {
            Err(Failure::Other(error)) if force => error.to_string(),
            outcome => return Ok(outcome?),
        },
        Ok(Ok(None)) if manager.is_some() => return Ok(()),
        _ if project.notify.zones.is_empty() => return Ok(()),
        _ => "the cluster does not answer".to_owned(),
    };
    let hint = "delete them and their marks in `_hoist.ZONE`, before another customer gets the addresses";
    operator
        .events
        .warn_with(format!("the pool's DNS records stay: {reason}"), hint);
    Ok(())
}

fn own_and_others(project: &Project, survey: &PoolSurvey) -> (Vec<Host>, Vec<Host>) {
    let all = survey.existing.iter().cloned();
    all.partition(|host| project.hosts.contains_key(&host.group))
}

/// Returns the data that [`remove_hosts`] would delete, or the error with which it would refuse. The command runs
/// `plan` before that.
pub(crate) async fn losses(
    project: &Project,
    operator: &Operator,
    removal: HostRemoval,
    plan: &Plan,
) -> Result<(PoolSurvey, Vec<Note>), DeployError> {
    let survey = survey_unchecked(project, operator).await?;
    let losses = Box::pin(check(project, operator, &survey, removal, plan)).await?;
    Ok((survey, losses.into_iter().map(Note::of).collect()))
}

/// Plans `remove_hosts`. The notes say which data is lost.
pub async fn planned(project: &Project, operator: &Operator, removal: HostRemoval) -> Result<Plan, DeployError> {
    let (survey, notes) = losses(project, operator, removal, &Plan::default()).await?;
    let (own, others) = own_and_others(project, &survey);
    let mut steps = hosts::removals(&own);
    if others.is_empty() {
        if let Some(manager) = &survey.engines.manager
            && let Some(stored) = manager.dns().await.logged()
        {
            let names = stored.names.keys();
            steps.splice(..0, names.map(|name| dns_records::change(&stored, name, None).into()));
        }
        if let Some(cloud) = survey.providers.cloud() {
            steps.extend(Box::pin(cloud.shared_removals()).await?.into_iter().map(Step::from));
        }
    }
    Ok(Plan {
        steps,
        notes,
        ..Plan::default()
    })
}

/// Returns a warning for each host of the project's groups whose removal may cost data.
///
/// # Errors
///
/// Without `force`: [`DeployError::PoolInUse`]; [`DeployError::Unchecked`] if a host or the cloud
/// does not tell what it has; [`DeployError::HostsHoldData`] for data that is not the project's
/// own. A hazard for each host that would be deleted with the project's own data, unless an option
/// names that loss.
async fn check(
    project: &Project,
    operator: &Operator,
    survey: &PoolSurvey,
    removal: HostRemoval,
    plan: &Plan,
) -> Result<Vec<String>, DeployError> {
    let force = removal.is_forced();
    let mut unlisted = BTreeMap::new();
    if !force {
        survey.check_access(operator)?;
        let but_for = matches!(removal, HostRemoval::WithProject { .. }).then_some(project.name.as_str());
        unlisted = check_unused(project, &survey.engines, but_for).await?;
    }
    let (mut unchecked, mut foreign, mut warnings) = (Vec::new(), Vec::new(), Vec::new());
    for provider in survey.providers.all() {
        unchecked.extend(provider.unlisted().await.map_err(DeployError::Provider)?);
    }
    let mut hazards = Vec::new();
    let checked: Vec<String> = json_file::read(&checked_file(project, operator)).unwrap_or_default();
    let mut hosts: Vec<&Host> = survey.existing.iter().collect();
    hosts.retain(|host| project.hosts.contains_key(&host.group));
    let mut data = survey.data(project, operator).volumes(&hosts).await;
    for host in hosts {
        let found = match (data.remove(&host.name), unlisted.remove(&host.name)) {
            (Some(Ok(_)), Some(reason)) => Some(Err(reason)),
            (found, _) => found,
        };
        match found {
            Some(Ok(mut found)) => {
                found.extend(on_host::held_originals(&plan.data_records, &host.name));
                let set_aside = plan.set_aside.iter().filter(|(volume, _)| volume.host == host.name);
                let names: BTreeSet<&String> = set_aside.map(|(_, name)| name).collect();
                found.extend(names.iter().map(|name| as_volume(&project.name, name, &host.name)));
                let loss = HostData::of(&found).blocker(host.provider);
                warnings.extend(loss.map(|loss| format!("host `{}`: {loss}", host.name)));
                // The machine continues to exist, with its data.
                if host.provider == ProviderKind::Ssh {
                    continue;
                }
                let (of_project, of_others): (Vec<_>, Vec<_>) =
                    found.into_iter().partition(|volume| is_of_project(volume, project));
                if let Some(loss) = HostData::of(&of_others).blocker(host.provider) {
                    foreign.push((host.name.clone(), loss));
                }
                if let Some(loss) = HostData::of(&of_project).blocker(host.provider)
                    && let Some(command) = removal.needed_for_own_data()
                {
                    hazards.push(data_hazard(project, host, &loss, command).into());
                }
            }
            Some(Err(reason)) if !checked.contains(&host.id) => unchecked.push((host.name.clone(), reason)),
            _ => {}
        }
    }
    if !unchecked.is_empty() {
        let error = DeployError::Unchecked { hosts: unchecked };
        if !force {
            return Err(error);
        }
        warnings.push(error.to_string());
    }
    if !foreign.is_empty() && !force {
        return Err(DeployError::HostsHoldData { hosts: foreign });
    }
    if !hazards.is_empty() {
        return Err(LocatedError::all(project, hazards));
    }
    Ok(warnings)
}

fn is_of_project(volume: &ObservedVolume, project: &Project) -> bool {
    match volume.labels.get(labels::PROJECT) {
        Some(name) => *name == project.name,
        None => project
            .volumes
            .keys()
            .any(|key| volumes::is_instance(project, key, volume)),
    }
}

fn data_hazard(project: &Project, host: &Host, loss: &str, command: &str) -> Hazard {
    let mut purpose = "to delete the data".to_owned();
    if command.starts_with("down") && project.volumes.values().any(|volume| volume.cinder.is_some()) {
        purpose =
            "to keep only the Cinder volumes, run `hoist down` and `hoist hosts down --volumes`; to delete all data"
                .to_owned();
    }
    Hazard {
        path: format!("x-hosts.{}", host.group),
        harm: format!("host `{}`: {loss}", host.name),
        remedy: "`hoist down` keeps the hosts, and `hoist save` copies their data into a file".to_owned(),
        acceptance: Some(Acceptance::Option {
            purpose,
            command: format!("hoist {command}"),
        }),
    }
}

fn checked_file(project: &Project, operator: &Operator) -> PathBuf {
    operator
        .certificate_store(&project.pool.name)
        .folder()
        .join("removing.json")
}

/// Stores the hosts whose removal has begun. After an interruption, they may no longer answer.
pub(super) fn remember_checked(project: &Project, operator: &Operator, hosts: &[Host]) {
    let (path, ids) = (
        checked_file(project, operator),
        Vec::from_iter(hosts.iter().map(|host| &host.id)),
    );
    let stored = if ids.is_empty() {
        std::fs::remove_file(&path)
    } else {
        json_file::write(&path, &ids)
    };
    if let Err(error) = stored
        && error.kind() != std::io::ErrorKind::NotFound
    {
        tracing::debug!(%error, "the hosts that are being removed were not stored");
    }
}

/// Fails with [`DeployError::PoolInUse`] if a project other than `but_for` runs on the pool. Returns the hosts that do
/// not list their containers, each with the reason.
async fn check_unused(
    project: &Project,
    engines: &Engines,
    but_for: Option<&str>,
) -> Result<BTreeMap<String, String>, DeployError> {
    let name = |labels: &BTreeMap<String, String>| labels.get(labels::PROJECT).cloned();
    let (mut users, mut unlisted) = (BTreeSet::new(), BTreeMap::new());
    if let Some(manager) = &engines.manager {
        let services = manager.services(&[labels::PROJECT]).await?;
        users.extend(services.iter().filter_map(|service| name(&service.labels)));
    }
    let asked = engines
        .hosts
        .values()
        .map(|engine| async { engine.with_timeout(ANSWER_LIMIT).containers(&[labels::PROJECT]).await });
    for (host, answer) in engines.hosts.keys().zip(join_all(asked).await) {
        match answer {
            Ok(containers) => {
                let placed = containers
                    .iter()
                    .filter(|container| !container.is_task() || engines.manager.is_none() && container.is_running());
                users.extend(placed.filter_map(|container| name(&container.labels)));
            }
            Err(error) => drop(unlisted.insert(host.clone(), cause_chain(&error))),
        }
    }
    users.retain(|name| Some(name.as_str()) != but_for);
    if users.is_empty() {
        return Ok(unlisted);
    }
    let base = match project.environment.name {
        Some(_) => &project.environment.base,
        None => &project.name,
    };
    let removal = |name: &String| {
        if *name == project.name {
            return Some("hoist down".to_owned());
        }
        let environment = name.strip_prefix(base)?.strip_prefix('-')?;
        (project.is_sibling(name)).then(|| format!("hoist --env {environment} down"))
    };
    Err(DeployError::PoolInUse {
        pool: project.pool.name.clone(),
        removals: users.iter().filter_map(removal).collect(),
        projects: users.into_iter().collect(),
    })
}

/// Removes one host of a cluster that is removed completely.
async fn remove_with_all(host: &Host, survey: &PoolSurvey, operator: &Operator) -> Result<(), HostFailure> {
    let report_progress = |progress| operator.report_host(&host.name, progress);
    report_progress(HostProgress::Removing);
    let removed = async {
        // The machine of an SSH host continues to exist, so it must leave the cluster.
        if let (ProviderKind::Ssh, Some(engine)) = (host.provider, survey.engines.hosts.get(&host.name)) {
            let login = HostLogin::open(host, &operator.runtime, operator.ssh_timeout).await?;
            let owned = login.report.check_owner(&survey.certificate_store, operator.adopt);
            owned.map_err(|error| error.of_pool(&host.pool))?;
            // An earlier run may have closed the API, after the engine has left.
            let is_closed = survey.quorum.answers.get(&host.name) == Some(&QuorumAnswer::NoEngine);
            if !is_closed || login.report.cluster.is_some() {
                hoist_bootstrap::leave(host, engine, &operator.runtime).await?;
            }
            super::trust::delete_pool_key(host, operator).await;
            super::address::release(host, &survey.nodes, operator).await?;
            hoist_bootstrap::firewall::remove(host, &operator.runtime).await?;
            hoist_bootstrap::close_machine(host, &operator.runtime).await?;
        }
        Ok::<(), HostFailureCause>(survey.providers.of_host(host)?.remove(host).await?)
    };
    removed
        .await
        .map_err(|error| operator.report_failure(&host.name, error))?;
    report_progress(HostProgress::Removed);
    Ok(())
}
