//! Runs the commands that read the repository of `x-backup`. Data reaches this machine
//! only by `backup cp`.

mod copying;
mod filling;
mod isolated;
mod replacing;
mod restoring;
mod swap;
mod verifying;

use std::sync::Arc;

pub(super) use self::filling::fill;
pub use self::restoring::write;
pub use self::verifying::verify;
#[doc(hidden)]
pub use self::{
    copying::{SnapshotPart, copy_out},
    replacing::{ReplaceRequest, RestorePlan, replace},
    swap::RestoredCopy,
};
use crate::error::{DeployError, UnattendedError};
use crate::lock::Lock;
use crate::operator::Operator;
use crate::pipeline::planner::{Description, Planner, Planning};
use crate::pipeline::{Command, Locking, Planned};
use crate::pool;
use crate::pool::PoolSurvey;
pub use crate::pool::usable_hosts;
use crate::session::Session;
use crate::session::repository::list_on_spare_host;
pub use crate::session::repository::snapshots::{Snapshot, SnapshotChoice, newest};
use crate::session::repository::without_leader;
use crate::state::contents::Contents;
use hoist_compose::Project;
use hoist_engine::Engine;
use hoist_engine::jobs::BACKUP;
use hoist_engine::observation::Observation;
use hoist_plan::Plan;
use hoist_plan::data::{self, DataSource};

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

/// Returns the volume or path that an operator means.
#[doc(hidden)]
pub fn named_source(project: &Project, word: &str) -> Result<DataSource, DeployError> {
    check_file(project)?;
    let all = &data::of_project(project) | &hoist_plan::backups::sources(project);
    let found = all.iter().find(|source| source.is_called(word)).cloned();
    let (volume, known) = (word.to_owned(), all.into_iter().map(|source| source.key).collect());
    Ok(found.ok_or(UnattendedError::NotLocal { volume, known })?)
}

/// Changes nothing of the project, and gives a session.
struct Access(Locking);

impl Planner for Access {
    fn describe(&self, _: &Project) -> Result<Description<'_>, DeployError> {
        Ok(Description {
            locking: self.0,
            ..Description::RESTORING
        })
    }

    fn plan<'a>(&'a self, _: &'a Arc<Session>, _: &'a Observation) -> Planning<'a> {
        Box::pin(async { Ok(Planned::new(Plan::default(), ()).into()) })
    }
}

/// Lists the snapshots of the project, the oldest first. Takes no lock, and leaves no record.
///
/// # Errors
///
/// No host can open the repository. Before the first backup, a missing one is only a warning.
pub async fn list(project: &Arc<Project>, operator: &Operator) -> Result<Vec<Snapshot>, DeployError> {
    check_file(project)?;
    let (survey, builder) = tokio::join!(pool::survey(project, operator), operator.builder());
    let survey = survey?;
    let listed = if survey.quorum.is_leaderless() {
        Box::pin(without_leader::list(project, operator, &survey, builder)).await
    } else {
        Box::pin(list_on_spare_host(&reading_session_on(
            project, operator, &survey, builder,
        )?))
        .await
    };
    match listed {
        Err(DeployError::Unattended(error @ UnattendedError::NoRepository { is_expected: false, .. })) => {
            operator.events.warn_with(error.to_string(), error.hint());
            Ok(Vec::new())
        }
        listed => listed,
    }
}

/// Lists the snapshots as a part of another command, which needs the repository.
pub async fn list_in(command: Command<'_>, lock: &Lock) -> Result<Vec<Snapshot>, DeployError> {
    list_on_spare_host(&command.change_under(lock, &Access(Locking::Never)).await?.session).await
}

async fn reading_session(project: &Arc<Project>, operator: &Operator) -> Result<Session, DeployError> {
    check_file(project)?;
    let (survey, builder) = tokio::join!(pool::survey(project, operator), operator.builder());
    reading_session_on(project, operator, &survey?, builder)
}

fn reading_session_on(
    project: &Arc<Project>,
    operator: &Operator,
    survey: &PoolSurvey,
    builder: Option<Engine>,
) -> Result<Session, DeployError> {
    let pool = usable_hosts(project, survey)?;
    Session::new(project, operator, pool, builder, Contents::read(project)?)
}

/// Says what the data of another environment brings along.
fn note_source(session: &Session, source: &Project) {
    let name = &source.name;
    session.note(format!(
        "the data comes from `{name}`: a restored database keeps the passwords that it has there"
    ));
}
