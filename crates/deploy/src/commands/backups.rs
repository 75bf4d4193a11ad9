//! Reads the repository of `x-backup`. restic runs in containers on the hosts, with the secrets of the
//! file, so a new pool can restore what a lost one has saved. No data passes through this machine.

mod isolated;
mod restoring;
mod scratch;
mod verifying;

use std::collections::BTreeSet;
use std::sync::Arc;

use jiff::Timestamp;
use serde_json::Value;

pub use self::restoring::write;
use self::scratch::Scratch;
pub use self::verifying::verify;
use crate::error::{DeployError, UnattendedError};
use crate::hosts::pool::{Pool, PoolSurvey};
use crate::operator::Operator;
use crate::pipeline::{Command, Locking, Planned, Planner};
use crate::session::Session;
use crate::state::lock::{self, Lock};
use hoist_compose::Project;
use hoist_engine::jobs::{self, BACKUP};
use hoist_engine::observation::{Observation, ObservedNode};
use hoist_plan::Plan;

/// The backup of one volume or path on one host.
#[derive(Debug, Clone)]
pub struct Snapshot {
    /// restic's id, in hexadecimal.
    pub id: String,
    pub time: Timestamp,
    /// The key in the file.
    pub volume: String,
    pub host: String,
    pub bytes: Option<u64>,
    pub has_dump: bool,
    is_file: bool,
    is_one_of_several: bool,
}

impl Snapshot {
    fn read(listed: &Value) -> Option<Snapshot> {
        let tags: Vec<String> = serde_json::from_value(listed["tags"].clone()).ok()?;
        if tags.iter().any(|tag| tag == "partial") {
            return None;
        }
        Some(Snapshot {
            id: listed["id"].as_str()?.to_owned(),
            // `--at` must find a snapshot by the time that is shown.
            time: Timestamp::from_second(listed["time"].as_str()?.parse::<Timestamp>().ok()?.as_second()).ok()?,
            volume: jobs::tag_value(&tags, "volume")?,
            host: listed["hostname"].as_str()?.to_owned(),
            bytes: listed["summary"]["total_bytes_processed"].as_u64(),
            has_dump: listed["paths"].as_array()?.contains(&"/backup/dump/output".into()),
            is_file: tags.iter().any(|tag| tag == "file"),
            is_one_of_several: jobs::tag_value(&tags, "copy").is_some(),
        })
    }
}

/// Returns the last snapshot of a volume up to a time. If hosts have their own copies, those of the
/// others follow. `all`: the oldest first.
///
/// # Errors
///
/// There is none.
pub fn newest<'a>(
    all: &'a [Snapshot],
    volume: &str,
    at: Option<Timestamp>,
) -> Result<Vec<&'a Snapshot>, UnattendedError> {
    let mut own = all
        .iter()
        .rev()
        .filter(|one| one.volume == volume && at.is_none_or(|at| one.time <= at));
    let last = own.next().ok_or_else(|| UnattendedError::NoSnapshot {
        volume: volume.to_owned(),
        at: at.map(|at| format!("{at:.0}")),
    })?;
    let mut hosts = BTreeSet::from([&last.host]);
    let others = own.filter(|one| last.is_one_of_several && one.is_one_of_several && hosts.insert(&one.host));
    Ok([last].into_iter().chain(others).collect())
}

/// Returns the error of a project without backups.
pub fn not_set_up(project: &Project) -> DeployError {
    UnattendedError::NotSetUp {
        project: project.name.clone(),
        key: "x-backup",
    }
    .into()
}

/// Fails unless the file has `x-backup` and hosts.
pub fn check_file(project: &Project) -> Result<(), DeployError> {
    project
        .backup
        .as_ref()
        .and(project.services.get(BACKUP))
        .map(drop)
        .ok_or_else(|| not_set_up(project))
}

/// Returns the pool without the hosts that are down.
pub fn usable_hosts(project: &Project, survey: &PoolSurvey) -> Result<Pool, DeployError> {
    let mut pool = survey.to_pool(project)?;
    let may_answer = |node: &ObservedNode| node.ready || node.unknown;
    (pool.engines.hosts).retain(|host, _| ObservedNode::of_host(&pool.nodes, host).is_some_and(may_answer));
    Ok(pool)
}

/// Changes nothing of the project, and gives a session.
struct Access(Locking);

impl Planner for Access {
    type Sequence = ();

    fn locking(&self) -> Locking {
        self.0
    }

    fn sends_images(&self) -> bool {
        true
    }

    fn pool(&self, project: &Project, survey: &PoolSurvey) -> Result<Pool, DeployError> {
        usable_hosts(project, survey)
    }

    async fn plan(&self, _: &Session, _: &Observation) -> Result<Planned<()>, DeployError> {
        Ok(Planned::new(Plan::default(), ()))
    }

    fn reports_addresses(&self) -> bool {
        false
    }
}

/// Lists the snapshots of the project, the oldest first.
///
/// # Errors
///
/// No host can open the repository.
pub async fn list(project: &Arc<Project>, operator: &Operator) -> Result<Vec<Snapshot>, DeployError> {
    check_file(project)?;
    let words = "backup ls";
    let work = async |lock: &Lock, operator: &Operator| {
        list_in(
            Command {
                project,
                operator,
                name: None,
                words,
            },
            lock,
        )
        .await
    };
    Box::pin(lock::while_holding(&project.name, operator, words, work)).await
}

/// Does the same as [`list`] as a part of another command.
pub async fn list_in(command: Command<'_>, lock: &Lock) -> Result<Vec<Snapshot>, DeployError> {
    let session = command.change_with(&Access(Locking::Never), lock).await?.session;
    let scratch = Scratch::on(&session, &verifying::spare_host(&session).await?)?;
    snapshots(&scratch.without_lock()).await
}

async fn snapshots(scratch: &Scratch<'_>) -> Result<Vec<Snapshot>, DeployError> {
    let (action, tag) = ("list the backups", jobs::tag("project", &scratch.context.project.name));
    let listed = scratch.restic(action, &["hoist-list", &tag], Vec::new()).await?;
    let unreadable = |error: serde_json::Error| UnattendedError::Restic {
        action: action.to_owned(),
        output: error.to_string(),
    };
    let listed: Vec<Value> = serde_json::from_slice(&listed).map_err(unreadable)?;
    let mut all = Vec::from_iter(listed.iter().filter_map(Snapshot::read));
    all.sort_by_key(|one| one.time);
    Ok(all)
}
