//! Checks the host paths of bind mounts before a plan is executed, and creates missing folders.
//!
//! The plan defines the paths and their hosts.

use std::collections::BTreeMap;

use futures_util::future::try_join_all;

use crate::deployment::Deployment;
use crate::error::{DeployError, LocatedError};
use crate::event::Event;
use hoist_engine::EngineError;
use hoist_plan::resources::host_paths::HostPath;
use hoist_plan::{Plan, PlanError};

/// Creates missing folders for bind mounts.
///
/// # Errors
///
/// [`PlanError::PathMissing`] for each missing path that must not be created. Nothing is created
/// then.
pub(crate) async fn prepare(plan: &Plan, deployment: &Deployment) -> Result<(), DeployError> {
    let queries = plan.host_paths.iter().map(|path| missing_on(path, deployment));
    let missing: Vec<(&HostPath, Vec<&str>)> = try_join_all(queries).await?;
    let missing: Vec<_> = missing.into_iter().filter(|(_, hosts)| !hosts.is_empty()).collect();
    let refused: Vec<PlanError> = missing
        .iter()
        .filter(|(path, _)| !path.create)
        .map(|(path, hosts)| PlanError::PathMissing {
            service: path.service.clone(),
            path: path.path.clone(),
            hosts: hosts.iter().map(|&host| host.to_owned()).collect(),
        })
        .collect();
    if !refused.is_empty() {
        return Err(LocatedError::all(&deployment.project, refused));
    }
    let mut folders: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (path, hosts) in missing {
        let all = folders.entry(&path.path).or_default();
        all.extend(hosts);
        all.sort_unstable();
        all.dedup();
    }
    for (folder, hosts) in folders {
        let creations = hosts
            .iter()
            .map(|host| async { deployment.engine(host)?.make_folder(folder).await });
        try_join_all(creations).await?;
        deployment.events.emit(Event::Note {
            message: format!(
                "created the empty folder `{folder}` on {} for a bind mount",
                hosts.join(", ")
            ),
            place: None,
        });
    }
    Ok(())
}

/// Returns the hosts on which the path is missing. Ignores hosts that do not answer.
async fn missing_on<'a>(
    path: &'a HostPath,
    deployment: &Deployment,
) -> Result<(&'a HostPath, Vec<&'a str>), EngineError> {
    let queries = path.hosts.iter().map(|host| async move {
        Ok::<_, EngineError>(match deployment.engines.hosts.get(host) {
            Some(engine) if !engine.has_path(&path.path).await? => Some(host.as_str()),
            _ => None,
        })
    });
    let missing = try_join_all(queries).await?;
    Ok((path, missing.into_iter().flatten().collect()))
}
