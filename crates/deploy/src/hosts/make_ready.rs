//! Makes the hosts of a project match its Compose file: creates, bootstraps, joins and removes
//! hosts.

use std::collections::{BTreeMap, BTreeSet};

use super::connect::{Connected, HostChangeContext};
use super::decommission::{ProviderRemoval, decommission, settle_managers};
use super::drain_host;
use super::{news, resources, serving, update_hosts};
use crate::error::{DeployError, HostFailure, HostFailureCause};
use crate::event::{Event, HostProgress};
use crate::hosts::cloud_volumes::evacuation::{self, Evacuation, Stranded};
use crate::lock::{self, Acquisition, Lock};
use crate::operator::Operator;
use crate::pool::{Pool, PoolSurvey, machines, survey, without_hosts};
use crate::pool::{address, firewall};
use crate::pool::{protection, trust};
use futures_util::future::BoxFuture;
use hoist_base::difference::Reason;
use hoist_compose::Project;
use hoist_compose::model::{DockerApi, PoolAddress};
use hoist_engine::observation::ObservedNode;
use hoist_hosts::{Host, HostChanges};

/// Options for existing hosts.
#[derive(Debug, Clone, Default)]
pub struct HostOptions {
    /// Replace hosts whose creation settings differ from the Compose file.
    pub replace: bool,
    /// Stop all engines at the same time if an update requires a stop.
    pub all_at_once: bool,
    /// Make hosts that cannot return to the cluster leave it and join it again.
    pub rejoin: bool,
    /// Examine all hosts over SSH, regardless of their node labels.
    pub examine_all: bool,
    /// Remove and replace no host.
    pub keep_hosts: bool,
    /// Requested replicas of the project's services, by service name. Services that have more are
    /// scaled down before hosts are removed.
    pub replicas: BTreeMap<String, u64>,
}

/// Makes the pool match the Compose file and connects to its engines.
///
/// Creates and bootstraps all hosts concurrently. Cluster members whose engine has to stop follow
/// in turns. Then removes surplus hosts. With [`HostOptions::replace`], also replaces hosts with
/// changed creation settings, one after another.
///
/// # Errors
///
/// [`DeployError::Hosts`] if no host could be prepared. If only some failed, they are in
/// [`Pool::failed`].
pub fn make_ready<'a>(
    project: &'a Project,
    operator: &'a Operator,
    options: HostOptions,
) -> BoxFuture<'a, Result<Pool, DeployError>> {
    Box::pin(async move {
        let survey = match project.hosts.is_empty() {
            true => None,
            false => Some(survey(project, operator).await?),
        };
        make_ready_from(project, operator, survey.as_ref(), &options).await
    })
}

/// Does the same as [`make_ready`], based on an existing survey. `None` if the project has no pool.
///
/// # Errors
///
/// The same as [`make_ready`].
pub fn make_ready_from<'a>(
    project: &'a Project,
    operator: &'a Operator,
    survey: Option<&'a PoolSurvey>,
    options: &'a HostOptions,
) -> BoxFuture<'a, Result<Pool, DeployError>> {
    Box::pin(async move {
        let Some(survey) = survey else {
            return Ok(without_hosts(operator.local_engine()?));
        };
        // The operator has given up an interrupted removal, so the hosts may get new data.
        super::remove_hosts::remember_checked(project, operator, &[]);
        if project.pool.docker.api == DockerApi::Tls {
            trust::maintain(&survey.existing, &survey.nodes, &survey.certificate_store, operator).await?;
            let is_new = |name: &str| !survey.existing.iter().any(|host| host.name == name);
            let changes = survey.host_changes(options.replace);
            if !changes.replace.is_empty() || changes.create.iter().any(|request| is_new(&request.name)) {
                // A new machine needs a certificate, so check first that this operator can sign one.
                (survey.certificate_store.check_can_sign()).map_err(trust::of_pool(&project.pool.name))?;
            }
        }
        let is_new_pool = matches!(survey.certificate_store.trust(), Ok(None));
        let changed = change_hosts(project, operator, survey, options).await;
        if is_new_pool {
            news::of_ca_key(operator, &survey.certificate_store);
        }
        changed
    })
}

/// Makes the changes that a survey has found, with the pool's lock.
pub(crate) async fn change_hosts(
    project: &Project,
    operator: &Operator,
    survey: &PoolSurvey,
    options: &HostOptions,
) -> Result<Pool, DeployError> {
    let work =
        async |lock: &Lock, operator: &Operator| change_with_lock(project, operator, survey, options, lock).await;
    lock::while_holding_pool(operator, work).await
}

async fn change_with_lock(
    project: &Project,
    operator: &Operator,
    survey: &PoolSurvey,
    options: &HostOptions,
    lock: &Lock,
) -> Result<Pool, DeployError> {
    // The previous holder of the lock may have changed any host.
    let start_again = async || {
        let survey = survey.again(project, operator).await?;
        lock.take_if_led(&survey.engines, &survey.tunnels).await?;
        change_with_lock(project, operator, &survey, options, lock).await
    };
    let has_work = |survey: &PoolSurvey| options.examine_all || options.rejoin || !survey.is_settled(options.replace);
    if has_work(survey) && lock.take_if_led(&survey.engines, &survey.tunnels).await? == Acquisition::AfterWaiting {
        return Box::pin(start_again()).await;
    }
    Box::pin(protection::check(
        project,
        operator,
        &survey.nodes,
        &survey.difference.create,
        &survey.unready,
    ))
    .await?;
    Box::pin(address::check(
        project,
        operator,
        &survey.difference.keep,
        &survey.nodes,
    ))
    .await?;
    // This comes first, because a missing rule or address may be why the cluster has no leader.
    let changes = survey.host_changes(options.replace);
    let mut updated = resources::update(project, operator, &survey.providers, &changes).await?;
    let mut again = match updated.done > 0 && !survey.existing.is_empty() {
        true => Some(survey.again(project, operator).await?),
        false => None,
    };
    let rescued = Box::pin(evacuation::rescue(operator, again.as_ref().unwrap_or(survey))).await?;
    if rescued > 0 {
        updated.planned += rescued;
        again = Some(survey.again(project, operator).await?);
    }
    let survey = again.as_ref().unwrap_or(survey);
    survey.check_leader(project)?;
    report_differences(survey, operator, options.replace);
    if !has_work(survey) {
        for host in &survey.difference.keep {
            operator.report_host(&host.name, HostProgress::UpToDate);
        }
        let mut pool = Pool {
            changed: updated.planned,
            ..survey.as_it_is()
        };
        update_address(&HostChangeContext::new(project, operator, survey), &mut pool).await?;
        return Ok(pool);
    }
    let mut hosts = survey.difference.keep.clone();
    // If no remaining host is a manager, the hosts would create a second cluster. So include the
    // surplus hosts: a manager among them lets the others join.
    let stays = |node: &ObservedNode| hosts.iter().any(|host| host.name == node.host_name());
    if !survey.nodes.iter().any(|node| node.manager && stays(node)) {
        hosts.extend(survey.difference.remove.iter().filter(|host| host.running).cloned());
    }
    let work = HostChangeContext {
        all_at_once: options.all_at_once,
        rejoin: options.rejoin,
        ..HostChangeContext::new(project, operator, survey)
    };
    let Connected { mut pool, deferred } = work.connect(hosts, survey.difference.create.clone()).await?;
    pool.changed += updated.planned + usize::from(survey.manager_change().is_some());
    pool.tunnels.extend(survey.tunnels.iter().cloned());
    for (name, engine) in &survey.engines.hosts {
        pool.engines.hosts.entry(name.clone()).or_insert_with(|| engine.clone());
    }
    // The survey may have found no manager. A cluster that this run has created stops no host.
    let is_shared = !survey.existing.is_empty();
    if is_shared && lock.take(&pool).await? == Acquisition::AfterWaiting {
        return Box::pin(start_again()).await;
    }
    let stopping = async {
        update_hosts::update(&work, deferred, &mut pool).await?;
        if options.keep_hosts && pool.failed.is_empty() {
            return Ok(());
        }
        remove_surplus(&work, &survey.difference.remove, &options.replicas, &mut pool).await?;
        match options.replace && pool.failed.is_empty() {
            true => replace_hosts(&work, survey, &mut pool).await,
            false => Ok(()),
        }
    };
    let stopped = Box::pin(stopping).await;
    if is_shared {
        // The engines through which the lock was taken may be gone.
        lock.take_if_led(&pool.engines, &pool.tunnels).await?;
    }
    stopped?;
    // The firewalls admit VRRP for as long as a host speaks it.
    if project.pool.ingress.address == PoolAddress::None {
        update_address(&work, &mut pool).await?;
    }
    let firewalls = Box::pin(firewall::update(
        project,
        operator,
        &pool.hosts,
        &pool.nodes,
        &pool.engines,
    ))
    .await?;
    // A host counts once.
    pool.changed = pool.changed.max(firewalls);
    update_address(&work, &mut pool).await?;
    news::of_changed_hosts(project, operator, survey, &pool);
    if pool.failed.is_empty() && !options.keep_hosts {
        machines::remember(project, operator, &pool.hosts);
        if !(changes.remove.is_empty() && changes.replace.is_empty()) {
            // Remove the resources that only the removed machines used. List the hosts again first,
            // because providers compare with their last list.
            survey.providers.list().await.map_err(DeployError::Provider)?;
            resources::update(project, operator, &survey.providers, &HostChanges::default()).await?;
        }
    }
    Ok(pool)
}

async fn update_address(work: &HostChangeContext<'_>, pool: &mut Pool) -> Result<(), DeployError> {
    // Surplus hosts stay members until they have left.
    let mut hosts = [&pool.hosts, work.existing].concat();
    let mut seen = BTreeSet::from_iter(pool.failed.iter().map(|failure| failure.host.clone()));
    hosts.retain(|host| ObservedNode::of_host(&pool.nodes, &host.name).is_some() && seen.insert(host.name.clone()));
    let updating = address::update(
        work.project,
        work.operator,
        work.providers,
        &hosts,
        &mut pool.nodes,
        &pool.engines,
    );
    pool.changed = pool.changed.max(Box::pin(updating).await?);
    Ok(())
}

/// Reports how hosts differ from the file, and which of them stay as they are.
fn report_differences(survey: &PoolSurvey, operator: &Operator, replace: bool) {
    for note in survey.notes(replace) {
        let message = match note.differences.is_empty() {
            true => note.message,
            false => format!("{} ({})", note.message, Reason::from(note.differences).in_full()),
        };
        operator.events.warn(message);
    }
    let replaced = survey
        .difference
        .replace
        .iter()
        .filter(|_| replace)
        .map(|replaced| (&replaced.host, &replaced.why));
    let all = survey.unready.iter().map(|(host, why)| (host, why)).chain(replaced);
    for (host, why) in all.filter(|(_, why)| !why.differences.is_empty()) {
        operator.events.emit(Event::Differences {
            subject: format!("host `{}`", host.name),
            differences: why.differences.clone(),
        });
    }
}

/// Removes hosts beyond their group's count, one after another. Scales services down first, then
/// drains each host and takes it out of the cluster.
async fn remove_surplus(
    work: &HostChangeContext<'_>,
    surplus: &[Host],
    replicas: &BTreeMap<String, u64>,
    pool: &mut Pool,
) -> Result<(), DeployError> {
    if surplus.is_empty() {
        return Ok(());
    }
    if !pool.failed.is_empty() {
        let names: Vec<&str> = surplus.iter().map(|host| host.name.as_str()).collect();
        work.operator.events.warn(format!(
            "surplus hosts stay until the others are ready: {}",
            names.join(", ")
        ));
        return Ok(());
    }
    if let Some(manager) = &pool.engines.manager {
        // Otherwise, the cluster would move replicas that are no longer requested to the remaining
        // hosts.
        drain_host::lower(manager, &work.project.name, replicas).await?;
    }
    if address::of(&pool.nodes).is_some() {
        // The new hosts may be the only ones that stay.
        update_address(work, pool).await?;
        for node in &pool.nodes {
            if node.ready && work.nodes.iter().all(|former| former.id != node.id) {
                serving::restore(node, &pool.engines, work.operator).await?;
            }
        }
    }
    let surplus: Vec<&Host> = surplus.iter().collect();
    pool.hosts
        .retain(|host| !surplus.iter().any(|other| other.name == host.name));
    let failed = decommission(
        work.operator,
        work.providers,
        &surplus,
        &mut pool.engines,
        ProviderRemoval::Host,
    )
    .await?;
    pool.changed += surplus.len() - failed.len();
    pool.failed.extend(failed);
    refresh(work, pool).await
}

/// Replaces hosts whose creation settings differ from the Compose file, one at a time. Each host is
/// drained, removed, created again and serving before the next one starts.
///
/// Stops at the first failure, so that the pool does not lose a second host to the same cause.
async fn replace_hosts(work: &HostChangeContext<'_>, survey: &PoolSurvey, pool: &mut Pool) -> Result<(), DeployError> {
    for held in &survey.not_replaced {
        pool.failed.push(HostFailure {
            host: held.host.clone(),
            error: HostFailureCause::HoldsData {
                host: held.host.clone(),
                blocker: held.blocker.clone(),
            },
        });
    }
    for replacement in &survey.difference.replace {
        let host = &replacement.host;
        if pool.hosts.len() < 2 {
            let error = HostFailureCause::OnlyHost {
                host: host.name.clone(),
            };
            pool.failed.push(HostFailure {
                host: host.name.clone(),
                error,
            });
            break;
        }
        let failed = decommission(
            work.operator,
            work.providers,
            &[host],
            &mut pool.engines,
            ProviderRemoval::Machine,
        )
        .await?;
        if !failed.is_empty() {
            pool.failed.extend(failed);
            break;
        }
        pool.hosts.retain(|other| other.name != host.name);
        let connected = work
            .connect(pool.hosts.clone(), vec![replacement.request.clone()])
            .await?
            .pool;
        let complete = connected.failed.is_empty();
        pool.hosts = connected.hosts;
        pool.engines = connected.engines;
        pool.nodes = connected.nodes;
        pool.tunnels.extend(connected.tunnels);
        pool.failed.extend(connected.failed);
        pool.changed += 1;
        if !complete {
            break;
        }
        let volumes = Evacuation {
            operator: work.operator,
            providers: Some(work.providers),
            engines: &pool.engines,
        };
        Box::pin(volumes.move_volumes(&[], Stranded::Stays)).await?;
        if address::of(&pool.nodes).is_some() {
            update_address(work, pool).await?;
        }
        if let Some(node) = ObservedNode::of_host(&pool.nodes, &host.name) {
            serving::restore(node, &pool.engines, work.operator).await?;
        }
        work.handover(pool).settle().await?;
    }
    Ok(())
}

/// Corrects the number of managers and updates the list of nodes after hosts were removed.
async fn refresh(work: &HostChangeContext<'_>, pool: &mut Pool) -> Result<(), DeployError> {
    settle_managers(&work.project.pool.name, &mut pool.engines, work.managers).await?;
    if let Some(manager) = &pool.engines.manager {
        pool.nodes = manager.nodes().await?;
    }
    Ok(())
}
