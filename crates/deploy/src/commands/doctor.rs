//! Runs `hoist doctor`: examines the pool until its findings are confirmed, and heals on request.
//!
//! `examine` gathers the data, and `diagnosis` judges it.

pub mod diagnosis;
mod examine;
mod host_probes;

use std::sync::Arc;

use self::diagnosis::{Confirmation, Cure, Finding};
use crate::commands::lifecycle::{self, RestartOptions};
use crate::commands::manage_hosts::needs_groups;
use crate::commands::selection::Selection;
use crate::error::DeployError;
use crate::hosts::restart_engine::restart_engine;
use crate::lock;
use crate::operator::Operator;
use futures_util::future::BoxFuture;
use hoist_compose::Project;

/// The result of `hoist doctor`.
#[derive(Debug)]
pub struct Diagnosis {
    pub findings: Vec<Finding>,
    pub hosts: usize,
    /// Number of running containers on overlay networks.
    pub replicas: usize,
    /// Number of network probes in the last examination.
    pub probes: usize,
}

/// Examines the pool without changing it. A fault of the pool is a finding, not an error.
///
/// # Errors
///
/// The project has no pool, a provider cannot list the hosts, or they belong to someone else.
pub fn diagnose<'a>(project: &'a Project, operator: &'a Operator) -> BoxFuture<'a, Result<Diagnosis, DeployError>> {
    Box::pin(async move {
        needs_groups(project)?;
        let (mut confirmation, mut thorough) = (Confirmation::default(), false);
        loop {
            let examining = Box::pin(examine::examine(project, operator, thorough));
            let examined = operator.unless_interrupted("the examination", examining).await??;
            let Some(pause) = confirmation.add(diagnosis::diagnose(&examined)) else {
                return Ok(Diagnosis {
                    findings: confirmation.findings(),
                    hosts: examined.hosts.len(),
                    replicas: examined.replicas.len(),
                    probes: examined.probes.len(),
                });
            };
            tracing::debug!(findings = ?confirmation.findings(), "examining again");
            (operator.unless_interrupted("the examination", tokio::time::sleep(pause))).await?;
            thorough = true;
        }
    })
}

/// Restarts one service or one engine, with the project's lock.
///
/// # Errors
///
/// The project is locked, the rules of host updates forbid the restart, or it fails.
pub fn heal<'a>(
    project: &'a Arc<Project>,
    operator: &'a Operator,
    cure: &'a Cure,
) -> BoxFuture<'a, Result<(), DeployError>> {
    Box::pin(async move {
        match cure {
            Cure::RestartService(service) => {
                let selection = Selection {
                    project: Arc::clone(project),
                    by_labels: true,
                    services: vec![service.clone()],
                    hosts: Vec::new(),
                    index: None,
                    one_offs: false,
                };
                let options = RestartOptions {
                    no_deps: true,
                    ..RestartOptions::default()
                };
                lifecycle::restart(&selection, operator, &options).await
            }
            Cure::RestartEngine(host) => {
                lock::while_holding(&project.name, operator, "doctor --heal", async |lock, operator| {
                    let _pool = lock.reach(project, operator).await?;
                    Box::pin(restart_engine(project, operator, host)).await
                })
                .await
            }
        }
    })
}
