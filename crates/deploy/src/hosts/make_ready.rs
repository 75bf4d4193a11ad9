//! Makes the hosts of a project match its Compose file: creates, bootstraps, joins and removes
//! hosts.

use std::collections::{BTreeMap, BTreeSet};

use super::connect::{Connected, HostChangeContext};
use super::decommission::{ProviderRemoval, decommission, settle_managers};
use super::{address, drain_host, firewall, news, serving, update_hosts, viewers};
use crate::error::{DeployError, HostFailure, HostFailureCause};
use crate::event::{Event, HostProgress};
use crate::hosts::cloud_volumes::evacuation::{self, Evacuation, Stranded};
use crate::lock::held::Held;
use crate::lock::{Acquisition, Lock};
use crate::operator::Operator;
use crate::pool::{self, Pool, PoolSurvey, machines, protection, trust};
use crate::steps::resources;
use hoist_base::difference::Reason;

// Former paths.
pub use crate::pipeline::hosts::{make_ready, make_ready_from};
use hoist_compose::Project;
use hoist_compose::model::{DockerApi, PoolAddress};
use hoist_engine::observation::ObservedNode;
use hoist_hosts::groups::HostReplacement;
use hoist_hosts::{Host, HostChanges};
use hoist_plan::{Action, Plan, Step, Turn};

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

/// Fails if this machine cannot sign the certificate that a new machine needs, and warns of expiries.
pub(crate) fn check_operator(
    project: &Project,
    operator: &Operator,
    survey: &PoolSurvey,
    options: &HostOptions,
) -> Result<(), DeployError> {
    // The operator has given up an interrupted removal, so the hosts may get new data.
    super::remove_hosts::remember_checked(project, operator, &[]);
    if project.pool.docker.api == DockerApi::Tls {
        trust::warn_of_expiries(&survey.nodes, &survey.certificate_store, operator)?;
        let is_new = |name: &str| !survey.existing.iter().any(|host| host.name == name);
        let changes = survey.host_changes(options.replace);
        if !changes.replace.is_empty() || changes.create.iter().any(|request| is_new(&request.name)) {
            (survey.certificate_store.check_can_sign()).map_err(trust::of_pool(&project.pool.name))?;
        }
    }
    Ok(())
}

/// Returns the plan for hosts, or fails if the pool cannot have what the file demands.
pub(crate) async fn plan(
    project: &Project,
    operator: &Operator,
    survey: &PoolSurvey,
    options: &HostOptions,
) -> Result<Plan, DeployError> {
    let (hosts, nodes) = (&survey.difference, &survey.nodes);
    Box::pin(protection::check(
        project,
        operator,
        nodes,
        &hosts.create,
        &survey.unready,
    ))
    .await?;
    Box::pin(pool::address::check(project, operator, &hosts.keep, nodes)).await?;
    let mut plan = Plan::default();
    (plan.steps, plan.notes) = survey.plan(&project.pool.name, options.replace).await?;
    let leaves = |action: &Action| matches!(action, Action::RemoveHost { .. } | Action::ReplaceHost { .. });
    plan.steps.retain(|step| !options.keep_hosts || !leaves(&step.action));
    if plan.is_empty() {
        // Any other step has these changes with it.
        let all = Vec::from_iter(hosts.keep.iter().map(|host| &*host.name));
        let behind = viewers::behind(nodes).into_iter().filter(|node| node.ready);
        let without_viewers = Vec::from_iter(behind.map(ObservedNode::host_name).filter(|host| all.contains(host)));
        let (hosts, why) = if options.examine_all || options.rejoin {
            (all, "examined on request")
        } else if pool::address::has_old_labels(project, survey).await? {
            (all, "its label for the pool's address changes")
        } else if !without_viewers.is_empty() {
            (without_viewers, "its viewers are out of date")
        } else {
            (
                evacuation::silent_holders(survey),
                "does not answer, and has Cinder volumes",
            )
        };
        let step = |host: &str| Step::new(Action::BootstrapHost { host: host.to_owned() }, why);
        plan.steps.extend(hosts.into_iter().map(step));
    }
    let trust = survey
        .certificate_store
        .trust()
        .map_err(trust::of_pool(&project.pool.name))?;
    if project.pool.docker.api == DockerApi::Tls && trust.is_some_and(|trust| trust.must_sign_ahead()) {
        plan.put_first(vec![Step::new(Action::RenewCertificates, "due for renewal")]);
    }
    Ok(plan)
}

/// Runs the steps of [`Turn::Hosts`].
pub(crate) struct HostSteps<'a> {
    pub lock: &'a Lock,
    pub project: &'a Project,
    pub operator: &'a Operator,
    pub survey: &'a PoolSurvey,
    pub options: &'a HostOptions,
    /// The hosts afterwards.
    pub pool: Option<Pool>,
    /// Another command has held the lock meanwhile, so the plan is old.
    pub has_waited: bool,
}

impl HostSteps<'_> {
    /// Returns the hosts, also if no step has run.
    pub fn into_pool(self) -> Result<Pool, DeployError> {
        let mut pool = match self.pool {
            Some(pool) => pool,
            None => unchanged(self.project, self.operator, self.survey, self.options)?,
        };
        let is_last = !self.options.keep_hosts || self.survey.leaving(true).iter().all(Vec::is_empty);
        if self.options.replace && is_last && pool.failed.is_empty() {
            pool.failed
                .extend(self.survey.not_replaced.iter().map(|kept| HostFailure {
                    host: kept.host.clone(),
                    error: HostFailureCause::HoldsData {
                        host: kept.host.clone(),
                        blocker: kept.blocker.clone(),
                    },
                }));
        }
        Ok(pool)
    }

    pub async fn run(&mut self, held: &Held, steps: &[Step]) -> Result<(), DeployError> {
        debug_assert!(steps.iter().all(|step| step.action.turn() == Turn::Hosts));
        let HostSteps {
            lock,
            project,
            operator,
            survey,
            options,
            ..
        } = *self;
        // This comes first, because a missing rule or address may be why the cluster has no leader.
        let changes = survey.host_changes(options.replace);
        let mut updated = resources::update(held, project, operator, &survey.providers, &changes).await?;
        let mut again = None;
        if updated.done > 0 && !survey.existing.is_empty() {
            again = Some(survey.again(project, operator).await?);
        }
        let rescued = Box::pin(evacuation::rescue(held, operator, again.as_ref().unwrap_or(survey))).await?;
        if rescued > 0 {
            updated.planned += rescued;
            again = Some(survey.again(project, operator).await?);
        }
        let survey = again.as_ref().unwrap_or(survey);
        let work = HostChangeContext {
            all_at_once: options.all_at_once,
            rejoin: options.rejoin,
            ..HostChangeContext::new(project, operator, survey)
        };
        if !options.examine_all && !options.rejoin && survey.is_settled(options.replace) {
            let pool = self.pool.insert(unchanged(project, operator, survey, options)?);
            pool.changed = updated.planned;
            update_address(held, &work, pool).await?;
            return Box::pin(viewers::update(held, operator, pool, &survey.nodes)).await;
        }
        survey.check_leader(project)?;
        report_differences(survey, operator, options.replace);
        let mut hosts = survey.difference.keep.clone();
        // If no remaining host is a manager, the hosts would create a second cluster. So include the
        // surplus hosts: a manager among them lets the others join.
        let stays = |node: &ObservedNode| hosts.iter().any(|host| host.name == node.host_name());
        if !survey.nodes.iter().any(|node| node.manager && stays(node)) {
            hosts.extend(survey.difference.remove.iter().filter(|host| host.running).cloned());
        }
        let Connected { mut pool, deferred } = work.connect(held, hosts, survey.difference.create.clone()).await?;
        pool.changed += updated.planned + usize::from(survey.manager_change().is_some());
        pool.tunnels.extend(survey.tunnels.iter().cloned());
        for (name, engine) in &survey.engines.hosts {
            pool.engines.hosts.entry(name.clone()).or_insert_with(|| engine.clone());
        }
        // The survey may have found no manager to hold the lock.
        self.has_waited = lock.take(&pool).await? == Acquisition::AfterWaiting;
        if self.has_waited {
            return Ok(());
        }
        // A host goes only if the plan says so, whatever a later survey has found.
        let (mut surplus, mut replaced) = (Vec::new(), Vec::new());
        for step in steps {
            match &step.action {
                Action::RemoveHost { host } => {
                    surplus.extend(survey.difference.remove.iter().find(|own| own.name == *host))
                }
                Action::ReplaceHost { host, .. } => {
                    replaced.extend(survey.difference.replace.iter().find(|own| own.host.name == *host))
                }
                _ => {}
            }
        }
        let stopping = async {
            update_hosts::update(held, &work, deferred, &BTreeMap::new(), &mut pool).await?;
            remove_surplus(held, &work, &surplus, &options.replicas, &mut pool).await?;
            if pool.failed.is_empty() {
                replace_hosts(held, &work, &replaced, &mut pool).await?;
            }
            Ok::<_, DeployError>(())
        };
        let stopped = Box::pin(stopping).await;
        // The engines through which the lock was taken may be gone.
        lock.take_if_led(&pool.engines, &pool.tunnels).await?;
        stopped?;
        // The firewalls admit VRRP for as long as a host speaks it.
        if project.pool.ingress.address == PoolAddress::None {
            update_address(held, &work, &mut pool).await?;
        }
        let firewalls = firewall::update(held, project, operator, &pool.hosts, &pool.nodes, &pool.engines);
        // A host counts once.
        pool.changed = pool.changed.max(Box::pin(firewalls).await?);
        update_address(held, &work, &mut pool).await?;
        Box::pin(viewers::update(held, operator, &mut pool, &survey.nodes)).await?;
        news::of_changed_hosts(project, operator, survey, &pool);
        if pool.failed.is_empty() && surplus.len() == survey.difference.remove.len() {
            machines::remember(project, operator, &pool.hosts);
            if !(surplus.is_empty() && replaced.is_empty()) {
                // Remove the resources that only the removed machines used. List the hosts again first,
                // because providers compare with their last list.
                survey.providers.list().await.map_err(DeployError::Provider)?;
                resources::update(held, project, operator, &survey.providers, &HostChanges::default()).await?;
            }
        }
        self.pool = Some(pool);
        Ok(())
    }
}

/// Reports that no host needs a change.
fn unchanged(
    project: &Project,
    operator: &Operator,
    survey: &PoolSurvey,
    options: &HostOptions,
) -> Result<Pool, DeployError> {
    survey.check_leader(project)?;
    if let Some(cloud) = survey.providers.cloud() {
        cloud.remember_location()?;
    }
    report_differences(survey, operator, options.replace);
    for host in &survey.difference.keep {
        if !survey.silent_hosts().any(|silent| *silent == host.name) {
            operator.report_host(&host.name, HostProgress::UpToDate);
        }
    }
    Ok(survey.as_it_is())
}

async fn update_address(held: &Held, work: &HostChangeContext<'_>, pool: &mut Pool) -> Result<(), DeployError> {
    // Surplus hosts stay members until they have left.
    let mut hosts = [&pool.hosts, work.existing].concat();
    let mut seen = BTreeSet::from_iter(pool.failed.iter().map(|failure| failure.host.clone()));
    hosts.retain(|host| ObservedNode::of_host(&pool.nodes, &host.name).is_some() && seen.insert(host.name.clone()));
    let updating = address::update(
        held,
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
    held: &Held,
    work: &HostChangeContext<'_>,
    surplus: &[&Host],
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
    if pool::address::of(&pool.nodes).is_some() {
        // The new hosts may be the only ones that stay.
        update_address(held, work, pool).await?;
        for node in &pool.nodes {
            if node.ready && work.nodes.iter().all(|former| former.id != node.id) {
                serving::restore(node, &pool.engines, work.operator).await?;
            }
        }
    }
    pool.hosts
        .retain(|host| !surplus.iter().any(|other| other.name == host.name));
    let failed = decommission(
        held,
        work.operator,
        work.providers,
        surplus,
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
async fn replace_hosts(
    held: &Held,
    work: &HostChangeContext<'_>,
    replaced: &[&HostReplacement],
    pool: &mut Pool,
) -> Result<(), DeployError> {
    for replacement in replaced {
        let host = &replacement.host;
        if pool.hosts.len() < 2 {
            let error = HostFailureCause::OnlyHost {
                host: host.name.clone(),
            };
            pool.failed.push(HostFailure::new(&host.name, error));
            break;
        }
        let failed = decommission(
            held,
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
            .connect(held, pool.hosts.clone(), vec![replacement.request.clone()])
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
        let volumes = Evacuation::new(held, work.operator, work.providers, &pool.engines);
        Box::pin(volumes.move_volumes(&[], Stranded::Stays)).await?;
        if pool::address::of(&pool.nodes).is_some() {
            update_address(held, work, pool).await?;
        }
        if let Some(node) = ObservedNode::of_host(&pool.nodes, &host.name) {
            serving::restore(node, &pool.engines, work.operator).await?;
        }
        work.handover(held, pool).settle().await?;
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
