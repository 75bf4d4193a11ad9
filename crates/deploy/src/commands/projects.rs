//! Lists the projects of an engine or a pool, for `hoist ls`.

use std::collections::BTreeMap;

use super::inspect::InspectReport;
use crate::error::DeployError;
use crate::operator::Operator;
use crate::pool;
use hoist_compose::Project;
use hoist_engine::previews::Preview;
use hoist_engine::{labels, observe};

/// One project.
#[derive(Debug, Clone, Default)]
pub struct ProjectStatus {
    pub name: String,
    /// Empty on the engine of the Docker context.
    pub pool: String,
    /// Number of containers by state.
    pub states: BTreeMap<String, usize>,
    pub files: Vec<String>,
    pub preview: Option<Preview>,
}

/// Returns all projects on the pool of `member`, or on the engine of the Docker context. Only
/// running containers count, unless `all` is set. A preview counts until it is removed.
///
/// # Errors
///
/// The pool has hosts, but its cluster does not answer.
pub async fn list(
    member: Option<&Project>,
    operator: &Operator,
    all: bool,
) -> Result<InspectReport<ProjectStatus>, DeployError> {
    let pool = match member {
        None => pool::without_hosts(operator.local_engine()?),
        Some(project) => match pool::reached(project, operator).await {
            Err(DeployError::NoHosts { .. }) => {
                return Ok(InspectReport {
                    rows: Vec::new(),
                    failures: Vec::new(),
                });
            }
            outcome => outcome?,
        },
    };
    let (containers, failures) =
        observe::containers_by_engine(&pool.engines, &[labels::PROJECT, labels::SERVICE]).await;
    let counted = containers.into_iter().filter(|found| all || found.is_running());
    let mut objects: Vec<_> = counted.map(|found| (found.labels, Some(found.state))).collect();
    let named = |name: &String| ProjectStatus {
        name: name.clone(),
        pool: member.map(|member| member.pool.name.clone()).unwrap_or_default(),
        ..ProjectStatus::default()
    };
    let mut projects: BTreeMap<String, ProjectStatus> = BTreeMap::new();
    // A stopped Swarm service has no containers.
    if let Some(manager) = &pool.engines.manager {
        let (services, previews) = tokio::try_join!(manager.services(&[labels::PROJECT]), manager.previews())?;
        objects.extend(services.into_iter().map(|service| (service.labels, None)));
        for (preview, _) in previews {
            let own = projects.entry(preview.project.clone()).or_insert_with_key(named);
            own.preview = Some(preview);
        }
    }
    for (own, state) in objects {
        let Some(name) = own.get(labels::PROJECT) else { continue };
        let project = projects.entry(name.clone()).or_insert_with_key(named);
        if let Some(state) = state {
            *project.states.entry(state).or_default() += 1;
        }
        for file in own
            .get(labels::CONFIG_FILES)
            .into_iter()
            .flat_map(|files| files.split(','))
        {
            if !project.files.iter().any(|known| known == file) {
                project.files.push(file.to_owned());
            }
        }
    }
    let rows = projects
        .into_values()
        .filter(|project| all || !project.states.is_empty() || project.preview.is_some());
    Ok(InspectReport {
        rows: rows.collect(),
        failures,
    })
}

/// Returns a project of the same pool that is known only by its name.
pub(super) fn without_file(name: &str, member: &Project) -> Project {
    Project {
        name: name.to_owned(),
        services: Default::default(),
        volumes: Default::default(),
        ..member.clone()
    }
}
