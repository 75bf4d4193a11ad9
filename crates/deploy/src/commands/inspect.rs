//! Asks the engines about each selected container, for `top`, `stats`, `images` and `volumes`.

use std::time::Duration;

use futures_util::future::join_all;

use crate::commands::selection::{Replica, SelectedContainers, Selection, answered};
use crate::error::DeployError;
use crate::pool::Pool;
use hoist_engine::activity::{ContainerUsage, ProcessColumns};
use hoist_engine::logs::replica_name;
use hoist_engine::observation::{ObservedContainer, ObservedVolume};
use hoist_engine::{EngineError, models};

/// Time limit for one call.
pub(super) const ANSWER_LIMIT: Duration = Duration::from_secs(20);

/// The answers of the engines, and the errors of those that failed.
pub struct InspectReport<T> {
    pub rows: Vec<T>,
    pub failures: Vec<EngineError>,
}

/// A volume with its path on the host.
pub struct LocatedVolume {
    pub volume: ObservedVolume,
    pub mount_point: String,
    pub scope: String,
}

/// Returns the processes of the running containers.
///
/// # Errors
///
/// As for [`Selection::find`].
pub async fn processes(
    selection: &Selection,
    pool: &Pool,
) -> Result<InspectReport<(ObservedContainer, Vec<ProcessColumns>)>, DeployError> {
    let ask = async |replica: &Replica| replica.engine.list_processes(&replica.container.id).await;
    Ok(ask_each(selection.find(pool).await?, false, ask).await)
}

/// Measures the running containers. With `all`, the others are listed with zeros.
///
/// # Errors
///
/// As for [`Selection::find`].
pub async fn usage(
    selection: &Selection,
    pool: &Pool,
    all: bool,
) -> Result<InspectReport<(ObservedContainer, ContainerUsage)>, DeployError> {
    let ask = async |replica: &Replica| match replica.container.is_running() {
        true => replica.engine.usage(&replica.container.id).await,
        false => Ok(ContainerUsage::default()),
    };
    Ok(ask_each(selection.find(pool).await?, all, ask).await)
}

/// Returns the images of the containers. The description of a deleted image is empty.
///
/// # Errors
///
/// As for [`Selection::find`].
pub async fn images(
    selection: &Selection,
    pool: &Pool,
) -> Result<InspectReport<(ObservedContainer, models::ImageInspect)>, DeployError> {
    let ask = async |replica: &Replica| match replica.engine.inspect_image(&replica.container.image_id).await {
        Err(error) if error.is_not_found() => Ok(models::ImageInspect::default()),
        outcome => outcome,
    };
    let mut report = ask_each(selection.find(pool).await?, true, ask).await;
    report.rows.sort_by_cached_key(|(container, _)| replica_name(container));
    Ok(report)
}

/// Returns the project's volumes. If services are named, returns those that their containers mount.
///
/// # Errors
///
/// As for [`Selection::find`].
pub async fn volumes(selection: &Selection, pool: &Pool) -> Result<InspectReport<LocatedVolume>, DeployError> {
    let replicas = selection.find(pool).await?.replicas;
    let is_wanted = |volume: &ObservedVolume| {
        let on_host = replicas.iter().filter(|replica| replica.container.host == volume.host);
        let mut mounted = on_host.flat_map(|replica| &replica.container.volumes);
        selection.services.is_empty() || mounted.any(|mounted| mounted.name == volume.name)
    };
    let (label, is_wanted) = (&selection.label(), &is_wanted);
    let engines = selection.engines(pool).hosts;
    let asked = engines.values().map(|engine| async move {
        let engine = engine.with_timeout(ANSWER_LIMIT);
        let mut rows = Vec::new();
        for volume in engine.volumes(&[label]).await?.into_iter().filter(is_wanted) {
            let (mount_point, scope) = engine.volume_location(&volume.name).await?;
            rows.push(LocatedVolume {
                volume,
                mount_point,
                scope,
            });
        }
        Ok::<_, EngineError>(rows)
    });
    let mut failures = Vec::new();
    let mut rows = answered(join_all(asked).await, &mut failures);
    rows.sort_by(|one, other| one.volume.name.cmp(&other.volume.name));
    Ok(InspectReport { rows, failures })
}

/// Asks about all containers at the same time. Omits those that stop or disappear meanwhile.
async fn ask_each<T>(
    found: SelectedContainers,
    all: bool,
    ask: impl AsyncFn(&Replica) -> Result<T, EngineError>,
) -> InspectReport<(ObservedContainer, T)> {
    let (mut replicas, mut failures) = (found.replicas, found.silent);
    replicas.retain(|replica| all || replica.container.is_running());
    // Swarm keeps the containers of a replica's former tasks.
    let mut names = std::collections::BTreeSet::new();
    replicas.retain(|replica| names.insert(replica_name(&replica.container)) || replica.container.is_running());
    for replica in &mut replicas {
        replica.engine = replica.engine.with_timeout(ANSWER_LIMIT);
    }
    let mut asked = Vec::new();
    for replica in &replicas {
        asked.push(ask(replica));
    }
    let answers = join_all(asked).await;
    let mut rows = Vec::new();
    for (replica, answer) in replicas.iter().zip(answers) {
        match answer {
            Ok(answer) => rows.push((replica.container.clone(), answer)),
            Err(error) if error.is_not_found() || error.is_conflict() => {}
            Err(error) => failures.push(error),
        }
    }
    InspectReport { rows, failures }
}
