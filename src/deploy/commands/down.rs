//! Runs `down`: removes services and networks and, on request, volumes and hosts.

use std::sync::Arc;
use std::time::Instant;

use super::{history, up};
use crate::deploy::deployment::Deployment;
use crate::deploy::error::DeployError;
use crate::deploy::event::Event;
use crate::deploy::execute;
use crate::deploy::hosts::{pool, remove_hosts};
use crate::deploy::operator::Operator;
use crate::deploy::state::command_text;
use crate::deploy::state::contents::Contents;
use crate::deploy::state::lock::{self, Lock};
use crate::deploy::state::revisions::Revisions;
use crate::deploy::steps::mirror;
use crate::plan;
use hoist_compose::Project;
use hoist_engine::observe;

/// Options of `down`.
#[derive(Debug, Clone, Default)]
pub struct DownOptions {
    /// The parts of the project to remove.
    pub what: plan::DownOptions,
    /// Remove the pool's hosts too.
    pub hosts: bool,
    /// Remove the hosts even if other projects run on them.
    pub force: bool,
}

/// Removes a project.
///
/// # Errors
///
/// Describes what could not be removed. The next run continues there.
pub async fn down(project: Arc<Project>, operator: &Operator, options: DownOptions) -> Result<(), DeployError> {
    let flags = [
        ("--volumes", options.what.volumes),
        ("--remove-orphans", options.what.remove_orphans),
        ("--hosts", options.hosts),
        ("--force", options.force),
    ];
    let words = command_text::of("down", &flags, &options.what.services);
    lock::while_holding(&project.name, operator, &words, async |lock, operator| {
        remove(&project, operator, options, lock).await
    })
    .await
}

async fn remove(
    project: &Arc<Project>,
    operator: &Operator,
    options: DownOptions,
    lock: &Lock,
) -> Result<(), DeployError> {
    let started = Instant::now();
    let mut all_goes = true;
    let mut changes = match lock.reach(project, operator).await {
        Ok(pool) => {
            if options.hosts && !options.force {
                // Check this before anything stops, so that a refused command changes nothing.
                remove_hosts::check_unused(project, &pool.engines, Some(&project.name)).await?;
            }
            let observed = observe::observe(&pool.engines, &project.name, &[], None).await?;
            // Without a Compose file, the last revision defines the services and the order in which
            // they stop.
            let applied = match options.what.whole && project.services.is_empty() {
                true => history::last_applied(project, operator, &pool).await,
                false => None,
            };
            let applied = applied.as_ref().unwrap_or(project);
            up::check_named(applied, &options.what.services)?;
            let left = plan::left_running(applied, &observed, &options.what);
            if options.hosts && !options.force && !left.is_empty() {
                return Err(DeployError::ServicesLeft {
                    project: project.name.clone(),
                    services: left.into_iter().map(str::to_owned).collect(),
                });
            }
            all_goes = left.is_empty();
            let plan = plan::down(applied, &observed, &options.what);
            let deployment = Deployment::new(
                Arc::clone(project),
                operator,
                pool.engines.clone(),
                None,
                Arc::new(Contents::default()),
            );
            let changes = execute::execute(&plan, &deployment).await?;
            if all_goes {
                mirror::remove(&deployment, &observed).await?;
                // The revisions are of no use without the configs and secrets that they refer to.
                Revisions::of(&project.name, operator, &pool.engines).forget().await?;
            }
            changes
        }
        // Without hosts, nothing runs.
        Err(DeployError::NoHosts { .. }) => 0,
        // Hosts that will be removed need not answer. Partially created hosts never do.
        Err(
            DeployError::NotReady { .. }
            | DeployError::NoLeader { .. }
            | DeployError::Cluster(_)
            | DeployError::Engine(_),
        ) if options.hosts => 0,
        Err(error) => return Err(error),
    };
    if all_goes && !options.hosts && !project.hosts.is_empty() {
        for provider in pool::providers(project, operator)?.all() {
            changes += provider.withdraw(&project.name).await.map_err(DeployError::Provider)?;
        }
    }
    if options.hosts && !project.hosts.is_empty() {
        lock.leave_to_the_cluster().await;
        changes += remove_hosts::remove_hosts(project, operator, options.force, Some(&project.name)).await?;
    }
    operator.events.emit(Event::Finished {
        command: "down",
        project: project.name.clone(),
        changes,
        took: started.elapsed(),
    });
    Ok(())
}
