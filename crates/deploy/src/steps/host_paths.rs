//! Checks the host paths of bind mounts before a plan is executed, and creates missing folders.
//!
//! The plan defines the paths and their hosts.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::try_join_all;

use crate::error::{DeployError, LocatedError};
use crate::step_context::StepContext;
use hoist_compose::Project;
use hoist_engine::observation::ObservedNode;
use hoist_engine::{EngineError, Engines, Observation};
use hoist_plan::resources::host_paths::{self, HostPath};
use hoist_plan::{Note, Plan, PlanError, data};

/// Creates missing folders for bind mounts.
///
/// # Errors
///
/// [`PlanError::PathMissing`] for each missing path that must not be created. Nothing is created
/// then.
pub(crate) async fn prepare(plan: &Plan, context: &StepContext) -> Result<(), DeployError> {
    let queries = plan.host_paths.iter().map(|path| missing_on(path, context));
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
        return Err(LocatedError::all(&context.project, refused));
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
            .map(|host| async { context.engine(host)?.make_folder(folder).await });
        try_join_all(creations).await?;
        context.events.note(format!(
            "created the empty folder `{folder}` on {} for a bind mount",
            hosts.join(", ")
        ));
    }
    Ok(())
}

/// Adds a note for each folder that the plan would create on the hosts of a pool.
pub(crate) async fn note_new_folders(
    project: &Project,
    plan: &mut Plan,
    engines: &Engines,
    observed: &Observation,
) -> Result<(), EngineError> {
    let mut folders: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for path in plan
        .host_paths
        .iter()
        .cloned()
        .chain(host_paths::of_containers(project, plan))
    {
        if path.create {
            folders.entry(path.path).or_default().extend(path.hosts);
        }
    }
    for (folder, hosts) in folders {
        let mut missing = Vec::new();
        for host in hosts {
            let is_new = ObservedNode::of_host(observed.nodes(), &host).is_some_and(|node| node.id.is_empty());
            let is_silent = observed.unreachable.iter().any(|(other, _)| *other == host);
            let is_missing = match engines.hosts.get(&host) {
                _ if is_new => !data::is_system_path(&folder),
                Some(engine) => !is_silent && !engine.has_path(&folder).await?,
                None => false,
            };
            missing.extend(is_missing.then_some(host));
        }
        plan.notes.extend((!missing.is_empty()).then(|| {
            Note::of(format!(
                "`{folder}` is created as an empty folder on {}, unless it exists by then",
                missing.join(", ")
            ))
        }));
    }
    Ok(())
}

/// Returns the hosts on which the path is missing. Ignores hosts that do not answer.
async fn missing_on<'a>(
    path: &'a HostPath,
    context: &StepContext,
) -> Result<(&'a HostPath, Vec<&'a str>), EngineError> {
    let queries = path.hosts.iter().map(|host| async move {
        Ok::<_, EngineError>(match context.engines.hosts.get(host) {
            Some(engine) if !engine.has_path(&path.path).await? => Some(host.as_str()),
            _ => None,
        })
    });
    let missing = try_join_all(queries).await?;
    Ok((path, missing.into_iter().flatten().collect()))
}
