//! Asks the two hosts of a move for obstacles that an observation of the project does not show.

use super::from;
use crate::data::users;
use crate::error::DeployError;
use crate::error::LocatedError;
use crate::step_context::StepContext;
use hoist_compose::Project;
use hoist_engine::Observation;
use hoist_engine::{Engine, labels};
use hoist_plan::PlanError;
use hoist_plan::data;
use hoist_plan::operations::volume_move::{VolumeMove, VolumeMoveError};
use hoist_plan::resources::project_files;

/// Fails if a container or a volume that does not move uses the data, or if the copy would replace
/// a link to another disk.
pub(super) async fn check_hosts(context: &StepContext, planned: &VolumeMove) -> Result<(), DeployError> {
    for moving_volume in &planned.volumes {
        let (name, volume, from) = (
            &moving_volume.name,
            moving_volume.key.clone(),
            from(&moving_volume.stage),
        );
        for host in from.into_iter().chain([planned.to.as_str()]) {
            for user in users(context.engine(host)?, name).await? {
                let service = user.service().to_owned();
                if user.labels.get(labels::PROJECT) != Some(&context.project.name) {
                    let (host, user) = (host.to_owned(), format!("container `{}`", user.name));
                    return Err(DeployError::VolumeMove(VolumeMoveError::InUse { volume, host, user }));
                }
                if from.is_some() && user.is_running() && !planned.services.contains(&service) {
                    return Err(DeployError::VolumeMove(VolumeMoveError::UserStays { service, volume }));
                }
            }
        }
        if let Some(from) = from.filter(|_| data::is_path(name)) {
            check_not_bound(context.engine(from)?, name).await?;
        }
        let is_host_path = data::is_path(name) && project_files::copy_at(name).is_none();
        if from.is_some() && is_host_path && context.engine(&planned.to)?.is_link(name).await? {
            let (path, host) = (name.clone(), planned.to.clone());
            return Err(DeployError::VolumeMove(VolumeMoveError::Link { path, host }));
        }
    }
    Ok(())
}

/// Fails if a volume binds the path, or a folder in or around it. Its containers name only the
/// volume, so [`users`] does not find them.
async fn check_not_bound(engine: &Engine, path: &str) -> Result<(), DeployError> {
    for found in engine.volumes(&[]).await? {
        let Some(folder) = data::bound_folder(&found.options) else {
            continue;
        };
        if data::contains(path, &folder) || data::contains(&folder, path) {
            let (volume, host) = (found.name, found.host);
            return Err(DeployError::VolumeMove(VolumeMoveError::Bound { volume, host, folder }));
        }
    }
    Ok(())
}

/// Fails if a scheduled run uses the data. The lock of the project holds back new ones.
pub(super) fn check_jobs(project: &Project, observed: &Observation, planned: &VolumeMove) -> Result<(), DeployError> {
    let mut running = observed
        .unattended
        .states
        .iter()
        .filter(|state| state.project == project.name && state.current.is_some());
    let user = running.find(|state| planned.services.contains(&state.job));
    user.map_or(Ok(()), |state| {
        let (service, run) = (state.job.clone(), "it uses the data".to_owned());
        Err(LocatedError::all(project, vec![PlanError::JobRunning { service, run }]))
    })
}
