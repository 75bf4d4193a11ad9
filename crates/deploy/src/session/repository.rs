//! Lists the snapshots of `x-backup`. restic runs in containers on the hosts, with the secrets of the
//! file, so a new pool can read what a lost one has saved.

pub(crate) mod scratch;
pub(crate) mod snapshots;
pub(crate) mod without_leader;

use serde_json::Value;

use self::scratch::Scratch;
use self::snapshots::Snapshot;
use super::Session;
use crate::error::{DeployError, UnattendedError};
use hoist_compose::Project;
use hoist_engine::backups::NO_REPOSITORY;
use hoist_engine::jobs::{self, JobState};
use hoist_engine::observation::Observation;
use hoist_plan::backups::isolation;
use hoist_plan::placement;

pub(crate) async fn on_spare_host(session: &Session) -> Result<(Scratch<'_>, Observation), DeployError> {
    let observed = session.observe().await?;
    let scratch = Scratch::on(session, &spare_host(&session.project, &observed)?)?;
    Ok((scratch.without_lock(), observed))
}

pub(crate) async fn list_on_spare_host(session: &Session) -> Result<Vec<Snapshot>, DeployError> {
    let (scratch, observed) = on_spare_host(session).await?;
    snapshots(&scratch, &observed, &session.project).await
}

/// Lists those of `project`, which may be another one than that of the scratch's session.
pub(crate) async fn snapshots(
    scratch: &Scratch<'_>,
    observed: &Observation,
    project: &Project,
) -> Result<Vec<Snapshot>, DeployError> {
    let (action, tag) = ("list the backups", jobs::tag("project", &project.name));
    let ended = scratch.run_script(&["hoist-list", &tag], Vec::new(), None).await?;
    if ended.code == NO_REPOSITORY {
        return Err(missing(project, observed));
    }
    let listed = ended.output(action)?;
    let unreadable = |error: serde_json::Error| UnattendedError::Restic {
        action: action.to_owned(),
        output: error.to_string(),
    };
    let listed: Vec<Value> = serde_json::from_slice(&listed).map_err(unreadable)?;
    let mut all = Vec::from_iter(
        listed
            .iter()
            .filter_map(|one| Snapshot::read(one, observed.cluster.as_ref()?)),
    );
    all.sort_by_key(|one| one.time);
    if project.name != scratch.context.project.name {
        snapshots::adopt(&mut all, &project.pool.name);
    }
    Ok(all)
}

/// Makes sure that the repository can get a snapshot. Creates it, unless the pool has had one.
pub(crate) async fn open_or_create(session: &Session) -> Result<(), DeployError> {
    let (scratch, observed) = on_spare_host(session).await?;
    let must_exist = if is_expected(&session.project, &observed) {
        "yes"
    } else {
        ""
    };
    let ended = scratch
        .run_script(&["hoist-open", must_exist], Vec::new(), None)
        .await?;
    if ended.code == NO_REPOSITORY {
        return Err(missing(&session.project, &observed));
    }
    ended.output("open the repository for the replaced data").map(drop)
}

fn is_expected(project: &Project, observed: &Observation) -> bool {
    JobState::of_backups(&observed.unattended.states, &project.name).is_some_and(JobState::expects_repository)
}

fn missing(project: &Project, observed: &Observation) -> DeployError {
    let repository = project.backup.as_ref().map(|backup| backup.repository.clone());
    UnattendedError::NoRepository {
        repository: repository.unwrap_or_default(),
        is_expected: is_expected(project, observed),
    }
    .into()
}

/// Returns a host that the most services with data may use. Its disk should not be the one of that data.
pub(crate) fn spare_host(project: &Project, observed: &Observation) -> Result<String, DeployError> {
    let services = isolation::to_verify(project).unwrap_or_default();
    let usable = observed
        .nodes()
        .iter()
        .filter(|node| node.ready && observed.images.contains_key(node.host_name()));
    let best = usable.min_by_key(|node| {
        let excluded = services
            .iter()
            .filter(|service| placement::broken(&service.deploy.constraints, node).is_some());
        let held = observed
            .data_records
            .iter()
            .filter(|record| record.holders.contains_key(node.host_name()));
        (!node.active, excluded.count(), held.count(), node.host_name())
    });
    best.map(|node| node.host_name().to_owned())
        .ok_or_else(|| DeployError::NoHosts {
            pool: project.pool.name.clone(),
        })
}
