//! Runs `hosts patch`: asks the hosts what is due, and updates those with work in turns.
//!
//! `host_patches` decides the work of each host, and `update_hosts` runs the turns.

pub mod host_patches;
mod reboot_record;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use futures_util::future::{BoxFuture, join_all};

use self::host_patches::PatchRequest;
use self::reboot_record::RebootRecord;
use crate::commands::manage_hosts::{ended, finished, interrupted, named, needs_groups, no_hosts};
use crate::error::EngineRefusal;
use crate::error::{DeployError, HostFailure};
use crate::event::{Event, HostProgress};
use crate::hosts::connect::{HostChangeContext, REJOIN_TIMEOUT};
use crate::hosts::patch_host::HostPatch;
use crate::hosts::{engine_warnings, patch_host, update_hosts};
use crate::lock::held::Held;
use crate::lock::{self, Lock};
use crate::operator::Operator;
use crate::pool::settings::settings;
use crate::pool::{Pool, PoolSurvey, survey};
use crate::state::{audit, command_text};
use hoist_bootstrap as bootstrap;
use hoist_compose::Project;
use hoist_compose::model::DockerInstall;
use hoist_engine::labels;
use hoist_engine::observation::ObservedNode;
use hoist_hosts::Host;
use hoist_hosts::patch_status::PatchStatus;

const ANSWER_LIMIT: Duration = Duration::from_secs(5);

/// The answers of the hosts that were asked what is due.
pub struct Due {
    /// The name and the status of each host that answered.
    pub hosts: Vec<(String, PatchStatus)>,
    failed: Vec<HostFailure>,
}

impl Due {
    /// Returns the statuses if all hosts answered.
    ///
    /// # Errors
    ///
    /// The failures of the other hosts.
    pub fn complete(self) -> Result<Vec<(String, PatchStatus)>, DeployError> {
        let total = self.hosts.len() + self.failed.len();
        ended(self.failed, total).map(|()| self.hosts)
    }
}

/// Asks the named hosts, or all, what is due. Changes only their package lists.
///
/// # Errors
///
/// [`DeployError::NoSuchHost`], or the pool has no hosts.
pub fn check<'a>(
    project: &'a Project,
    operator: &'a Operator,
    names: &'a [String],
) -> BoxFuture<'a, Result<Due, DeployError>> {
    Box::pin(async move {
        needs_groups(project)?;
        let hosts = chosen(project, &survey(project, operator).await?, names)?;
        ask(project, operator, &hosts, true).await
    })
}

/// Returns the hosts that [`patch`] would change. Like [`check`], it may refresh their package lists.
#[doc(hidden)]
pub async fn planned(
    project: &Project,
    operator: &Operator,
    names: &[String],
    request: &PatchRequest,
) -> Result<Vec<String>, DeployError> {
    needs_groups(project)?;
    check_file(project, request)?;
    let (survey, now) = (survey(project, operator).await?, jiff::Timestamp::now().as_second());
    let asked = ask(
        project,
        operator,
        &chosen(project, &survey, names)?,
        request.os || request.engine.is_some(),
    )
    .await?;
    let mut record = RebootRecord::read(&survey.nodes, now);
    Ok(
        due_patches(project, operator, request, &asked.complete()?, &mut record, now)?
            .into_keys()
            .collect(),
    )
}

fn due_patches(
    project: &Project,
    operator: &Operator,
    request: &PatchRequest,
    statuses: &[(String, PatchStatus)],
    record: &mut RebootRecord,
    now: i64,
) -> Result<BTreeMap<String, HostPatch>, DeployError> {
    let mut patches: BTreeMap<String, HostPatch> = BTreeMap::new();
    for (host, status) in statuses {
        let rebooted = request.reboot && record.reboots.request(host, &status.boot, now);
        let patch = host_patches::patch(host, request, project.pool.docker.install, status, rebooted);
        match patch.map_err(|refusal| refused(request, refusal))? {
            Some(patch) => drop(patches.insert(host.clone(), patch)),
            None => operator.report_host(host, HostProgress::UpToDate),
        }
    }
    Ok(patches)
}

/// Patches the named hosts, or all. Skips those that need nothing.
///
/// # Errors
///
/// [`DeployError::EngineRefused`] or the failures of hosts that cannot be asked, before any host
/// changes. Later, the failure that stopped the turns.
pub fn patch<'a>(
    project: &'a Project,
    operator: &'a Operator,
    names: &'a [String],
    request: &'a PatchRequest,
) -> BoxFuture<'a, Result<(), DeployError>> {
    Box::pin(async move {
        let started = Instant::now();
        needs_groups(project)?;
        check_file(project, request)?;
        let engine = format!("--engine {}", request.engine.as_deref().unwrap_or_default());
        let flags = [
            ("--os", request.os),
            (engine.as_str(), request.engine.is_some()),
            ("--allow-downgrade", request.allow_downgrade),
            ("--reboot", request.reboot),
        ];
        let words = command_text::of("hosts patch", &flags, names);
        let work = async {
            let (hosts, first) = first_survey(project, operator, names).await?;
            // Each turn waits for the replicas that ran before it, so no project may change them.
            let mut projects = lock::projects_in_cluster(&first.engines).await?;
            projects.insert(project.name.clone());
            lock::while_holding_all(&projects, operator, &words, &first, async |locks, operator| {
                lock::while_holding_pool(operator, async |lock, operator| {
                    let (held, _) = lock.take_for(project, &first).await?;
                    let locks: Vec<&Lock> = locks.values().chain([lock]).collect();
                    patch_with_locks(held, project, operator, &locks, &hosts, request).await
                })
                .await
            })
            .await
        };
        let (pool, record) = audit::recorded(&project.name, operator, &words, work).await?;
        // This is the very last change, because a repeated command reboots all hosts from here on.
        if let Some(manager) = pool.engines.manager.as_ref().filter(|_| request.reboot) {
            record.write(manager).await?;
        }
        finished("hosts patch", project, operator, pool.changed, started);
        Ok(())
    })
}

/// Refuses an engine version that contradicts the Compose file.
fn check_file(project: &Project, request: &PatchRequest) -> Result<(), DeployError> {
    let (Some(version), docker) = (&request.engine, &project.pool.docker) else {
        return Ok(());
    };
    // The second form lets `28` match the pattern `28.*`.
    let forms = [version.clone(), format!("{version}.")];
    let agrees = |file: &str| forms.iter().any(|form| bootstrap::is_version(form, Some(file)));
    let refusal = match &docker.version {
        _ if docker.install == DockerInstall::Never => EngineRefusal::InstallNever,
        Some(file) if !agrees(file) => EngineRefusal::OtherInFile { version: file.clone() },
        _ => return Ok(()),
    };
    Err(refused(request, refusal))
}

fn refused(request: &PatchRequest, refusal: EngineRefusal) -> DeployError {
    let version = request.engine.clone().unwrap_or_default();
    DeployError::EngineRefused { version, refusal }
}

/// Returns the chosen hosts, and their pool with a manager.
async fn first_survey(
    project: &Project,
    operator: &Operator,
    names: &[String],
) -> Result<(Vec<Host>, Pool), DeployError> {
    let first = survey(project, operator).await?;
    let hosts = chosen(project, &first, names)?;
    let first = match first.engines.manager {
        Some(_) => first,
        // An interrupted run may have stopped the only manager.
        None => settled_survey(project, operator, &hosts).await?,
    };
    Ok((hosts, pool_of(project, &first, &[])?))
}

/// Lets the locks use the engines of this pool.
async fn switch_engines(locks: &[&Lock], pool: &Pool) -> Result<(), DeployError> {
    for lock in locks {
        lock.take(pool).await?;
    }
    Ok(())
}

/// Returns the pool, and the record of reboots without those of this command.
async fn patch_with_locks(
    held: &Held,
    project: &Project,
    operator: &Operator,
    locks: &[&Lock],
    hosts: &[Host],
    request: &PatchRequest,
) -> Result<(Pool, RebootRecord), DeployError> {
    let asked = ask(project, operator, hosts, request.os || request.engine.is_some()).await?;
    let statuses = asked.complete()?;
    // Asking takes time, and may have waited for a host that an interrupted run has stopped.
    let survey = settled_survey(project, operator, hosts).await?;
    let mut pool = pool_of(project, &survey, hosts)?;
    switch_engines(locks, &pool).await?;

    let now = jiff::Timestamp::now().as_second();
    let mut record = RebootRecord::read(&pool.nodes, now);
    let patches = due_patches(project, operator, request, &statuses, &mut record, now)?;
    let due = hosts.iter().filter(|host| patches.contains_key(&host.name));
    let due: Vec<Host> = due.cloned().collect();
    report_pending_settings(operator, &survey, &patches);
    if let Some(manager) = pool.engines.manager.as_ref().filter(|_| request.reboot) {
        record.write(manager).await?;
    }

    let work = HostChangeContext::new(project, operator, &survey);
    let running = running_containers(&pool, &due).await;
    let updated = update_hosts::update(held, &work, due.clone(), &patches, &mut pool).await;
    if pool.engines.manager.is_some() {
        // A reboot ends the tunnels through which the locks were taken.
        switch_engines(locks, &pool).await?;
    }
    updated?;
    warn_of_stopped(operator, &running, &running_containers(&pool, &due).await);
    ended(std::mem::take(&mut pool.failed), due.len())?;
    if !request.reboot {
        warn_of_required_reboots(project, operator, hosts).await?;
    }
    if request.engine.is_some() {
        engine_warnings::warn(operator, &pool.nodes);
    }
    hosts.iter().for_each(|host| record.reboots.finish(&host.name));
    Ok((pool, record))
}

fn chosen(project: &Project, survey: &PoolSurvey, names: &[String]) -> Result<Vec<Host>, DeployError> {
    if !names.is_empty() {
        return Ok(named(project, &survey.existing, names)?.into_iter().cloned().collect());
    }
    match survey.existing.is_empty() {
        true => Err(no_hosts(project)),
        false => Ok(survey.existing.clone()),
    }
}

/// Surveys the pool until a manager answers and the hosts of an interrupted turn are back. At
/// its time limit, returns the last survey: the rules of the turns then refuse what is not safe.
async fn settled_survey(project: &Project, operator: &Operator, hosts: &[Host]) -> Result<PoolSurvey, DeployError> {
    let wait = operator.wait_for(
        "the host to return to the cluster",
        REJOIN_TIMEOUT,
        Duration::from_secs(1),
    );
    loop {
        let survey = survey(project, operator).await?;
        if is_settled(&survey, hosts).await || !wait.again().await.map_err(|_| interrupted())? {
            return Ok(survey);
        }
    }
}

async fn is_settled(survey: &PoolSurvey, hosts: &[Host]) -> bool {
    // A host that an operator has drained has no label during its turn.
    let may_have_turn = |node: &&ObservedNode| {
        let is_chosen = || hosts.iter().any(|host| host.name == node.host_name());
        node.labels.contains_key(labels::UPDATING) || (!node.active && is_chosen())
    };
    for node in survey.nodes.iter().filter(may_have_turn) {
        let Some(engine) = survey.engines.hosts.get(node.host_name()).filter(|_| node.ready) else {
            return false;
        };
        let engine = engine.with_timeout(ANSWER_LIMIT);
        // Only a manager that has caught up with the leader answers the first call.
        let answers = match node.manager {
            true => engine.cluster_id().await.is_ok(),
            false => engine.ping().await.is_ok(),
        };
        if !answers {
            return false;
        }
    }
    survey.engines.manager.is_some()
}

/// Returns the pool if it has a manager and all of `hosts` are in its cluster.
fn pool_of(project: &Project, survey: &PoolSurvey, hosts: &[Host]) -> Result<Pool, DeployError> {
    if survey.engines.manager.is_none() {
        return Err(survey.not_ready(project));
    }
    let outside = (hosts.iter()).filter(|host| ObservedNode::of_host(&survey.nodes, &host.name).is_none());
    let reasons: Vec<(String, String)> = outside
        .map(|host| (host.name.clone(), "not in the cluster".to_owned()))
        .collect();
    if !reasons.is_empty() {
        let pool = project.pool.name.clone();
        return Err(DeployError::NotReady { pool, reasons });
    }
    Ok(Pool {
        hosts: survey.existing.clone(),
        ..survey.as_it_is()
    })
}

async fn ask(project: &Project, operator: &Operator, hosts: &[Host], packages: bool) -> Result<Due, DeployError> {
    let settings = &settings(project, operator);
    let asked = join_all(hosts.iter().map(|host| async move {
        let progress = |progress| operator.report_host(&host.name, HostProgress::Bootstrap(progress));
        let access = patch_host::access(host, settings, operator, &progress);
        let status = access.status(packages).await;
        status.map_err(|error| patch_host::failure(host, operator, error))
    }));
    let answers = operator.unless_interrupted("the hosts", asked).await?;
    let (mut answered, mut failed) = (Vec::new(), Vec::new());
    for (host, answer) in hosts.iter().zip(answers) {
        match answer {
            Ok(status) => answered.push((host.name.clone(), status)),
            Err(failure) => failed.push(failure),
        }
    }
    Ok(Due {
        hosts: answered,
        failed,
    })
}

/// Reports the changes of the Compose file that hosts get in their turn, as with `up`.
fn report_pending_settings(operator: &Operator, survey: &PoolSurvey, patches: &BTreeMap<String, HostPatch>) {
    for (host, why) in &survey.unready {
        if patches.contains_key(&host.name) && !why.differences.is_empty() {
            operator.events.emit(Event::Differences {
                subject: format!("host `{}`", host.name),
                differences: why.differences.clone(),
            });
        }
    }
}

/// Returns the host and the name of each running container that is no task. Swarm starts only tasks
/// again. Ignores engines that do not answer, because their turn reports them.
async fn running_containers(pool: &Pool, hosts: &[Host]) -> Vec<(String, String)> {
    let engines = hosts.iter().filter_map(|host| pool.engines.hosts.get(&host.name));
    let lists = join_all(engines.map(|engine| async move {
        let listed = engine.with_timeout(ANSWER_LIMIT).containers(&[labels::PROJECT]).await;
        let own = (listed.into_iter().flatten())
            .filter(|container| container.is_running() && !container.labels.contains_key(labels::TASK));
        Vec::from_iter(own.map(|container| (engine.name.clone(), container.name)))
    }));
    lists.await.concat()
}

fn warn_of_stopped(operator: &Operator, before: &[(String, String)], now: &[(String, String)]) {
    for (host, name) in before.iter().filter(|container| !now.contains(container)) {
        operator.events.warn_with(
            format!("container `{name}` on `{host}` does not run again"),
            "run `hoist up` for its project",
        );
    }
}

async fn warn_of_required_reboots(project: &Project, operator: &Operator, hosts: &[Host]) -> Result<(), DeployError> {
    let statuses = ask(project, operator, hosts, false).await?.complete()?;
    let required = statuses.iter().filter(|(_, status)| status.reboot_required);
    let names: Vec<&str> = required.map(|(host, _)| host.as_str()).collect();
    if !names.is_empty() {
        operator.events.warn_with(
            format!("some updates take effect only after a reboot of {}", names.join(", ")),
            format!("run `hoist hosts patch --reboot {}`", names.join(" ")),
        );
    }
    Ok(())
}
