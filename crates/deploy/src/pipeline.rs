//! The stages of every command that changes what runs. Commands differ only in their planner.
//!
//! A command makes two plans, for hosts and then for services, and `executor` runs both. A dry run has no lock, and so
//! no executor: it continues as if the hosts had changed, and ends with the second plan.

mod address;
mod builds;
mod dns_records;
mod environments;
mod executor;
mod file_access;
pub mod file_hazards;
mod former_backups;
mod going_back;
pub(crate) mod hosts;
mod lost_hosts;
mod monitored;
mod not_fetched;
pub(crate) mod planner;
mod planning;
mod port_rules;
mod prepare;
mod record;
mod released;
mod services;
mod verify;
pub(crate) mod volume_changes;

use std::any::Any;
use std::sync::Arc;
use std::time::Instant;

use futures_util::future::BoxFuture;

pub use planner::{Locking, Planned};
pub use released::{Done, Hosts, ReleasedPlanner as Planner};

use self::planner::{Description, Sequence};
use crate::builders::Builders;
use crate::error::{DeployError, HostFailure};
use crate::lock::held::Held;
use crate::lock::{self, Acquisition, Lock};
use crate::operator::Operator;
use crate::pool::{self, Pool, PoolSurvey};
use crate::session::Session;
use crate::session::promoted::Promoted;
use crate::state::audit;
use crate::state::brought_images::ImagesBefore;
use crate::state::contents::withheld;
use hoist_compose::Project;
use hoist_engine::ImageName;
use hoist_plan::{Note, Step};

impl<'a> Run<'a> {
    /// Returns `None` if the command must start again, because it has waited and anything may have changed.
    async fn stages(&mut self) -> Result<Option<Outcome>, DeployError> {
        let mut survey = Box::pin(self.survey()).await?;
        self.check_files(&survey)?;
        let pool = match &survey.pool {
            Some(pool) => pool.as_it_is(),
            None => pool::without_hosts(self.operator.local_engine()?),
        };
        if self.lock(&pool).await? == Acquisition::AfterWaiting {
            return Ok(None);
        }
        Box::pin(self.choose_builds(&survey)).await?;
        let Some(pool) = Box::pin(self.change_hosts(&mut survey)).await? else {
            return Ok(None);
        };
        // The cluster may be new.
        if self.lock(&pool).await? == Acquisition::AfterWaiting {
            return Ok(None);
        }
        let prepared = Box::pin(self.prepare_images(survey, pool)).await?;
        loop {
            let (mut observed, volumes) = Box::pin(self.observe(&prepared)).await?;
            if let Some(unfinished) = Box::pin(self.unfinished_return(&prepared, &observed)).await {
                if !std::mem::take(&mut self.locks_late) {
                    Box::pin(self.complete_return(&prepared, &observed, unfinished)).await;
                } else if self.lock(&prepared.pool).await? == Acquisition::AfterWaiting {
                    return Ok(None);
                }
                continue;
            }
            let changing = self.may_change(&prepared, &observed).await;
            // A pull changes a host.
            if planning::pulls(&changing) && !self.is_dry_run() && std::mem::take(&mut self.locks_late) {
                match self.lock(&prepared.pool).await? {
                    Acquisition::AtOnce => continue,
                    Acquisition::AfterWaiting => return Ok(None),
                }
            }
            if planning::pulls(&changing) && Box::pin(self.provide_mirror(&prepared, &observed)).await? {
                continue;
            }
            let (session, unpulled) = Box::pin(self.inspect(&prepared, &mut observed, changing)).await?;
            let mut change = Box::pin(self.plan(&session, &observed, volumes)).await?;
            if self.has_put_off_the_lock(&session, &observed, &change.planned).await {
                match self.lock(&session.pool).await? {
                    Acquisition::AtOnce => continue,
                    Acquisition::AfterWaiting => return Ok(None),
                }
            }
            Box::pin(self.check(&session, &observed, &mut change.planned)).await?;
            unpulled.map_or(Ok(()), Err)?;
            if !self.is_dry_run() {
                if observed.target().is_cluster() && self.description.intent.is_some_and(hoist_plan::Intent::goes_back)
                {
                    self.so_far.attempt = Some(going_back::Attempt::of(&change.planned, &observed));
                }
                let deploys = self.description.intent.is_some();
                let changing = Box::pin(async {
                    let after = Box::pin(self.change_services(&session, &observed, &mut change)).await?;
                    Box::pin(self.verify(&session, &change.planned, after)).await
                });
                // Other commands take hosts down on purpose.
                let verified = if deploys {
                    lost_hosts::named_during(&session, &observed, changing).await
                } else {
                    changing.await
                };
                Box::pin(file_access::note(&session, &change.planned)).await;
                Box::pin(self.record(&session, &change, verified?)).await?;
            }
            return Ok(Some(Outcome {
                session: Arc::clone(&session),
                planned: change.planned,
            }));
        }
    }

    /// Takes the lock if it is due.
    async fn lock(&mut self, pool: &Pool) -> Result<Acquisition, DeployError> {
        let Some(lock) = self.lock else {
            return Ok(Acquisition::AtOnce);
        };
        self.locks_late &= !lock.is_held().await;
        let (held, acquisition) = if self.description.locking == Locking::Never {
            audit::begin(&self.operator).await;
            (Held::WAIVED, Acquisition::AtOnce)
        } else if self.locks_late {
            return Ok(Acquisition::AtOnce);
        } else {
            let taking = lock.take_for(&self.project, pool);
            self.operator.events.phase("lock", taking).await?
        };
        self.held = Some(held);
        Ok(acquisition)
    }

    /// Runs the stages until they reach their end.
    pub(crate) fn finish(&mut self) -> BoxFuture<'_, Result<Outcome, DeployError>> {
        Box::pin(async move {
            let mut notes = Vec::from_iter(environments::note(&self.file));
            audit::describe(&self.operator, &self.file).await;
            let is_assumed = self.is_dry_run() && self.file.encrypted.assumed.is_some();
            if let Some(not_compared) = withheld::not_compared(&self.file).filter(|_| is_assumed) {
                self.file = Arc::new(Box::pin(not_fetched::as_deployed(&self.file, &self.operator)).await?);
                notes.push(Note::of(not_compared));
            }
            loop {
                match self.stages().await {
                    Ok(Some(mut outcome)) => {
                        outcome.planned.plan.notes.splice(..0, notes);
                        return Ok(outcome);
                    }
                    Ok(None) => {}
                    Err(error) if self.is_dry_run() => return Err(error),
                    Err(error) => return Err(Box::pin(self.record_failure(error)).await),
                }
            }
        })
    }

    /// Without a lock, it is a dry run.
    pub(crate) fn new(
        command: Command<'_>,
        planner: &'a dyn planner::Planner,
        lock: Option<&'a Lock>,
    ) -> Result<Self, DeployError> {
        let description = planner.describe(command.project)?;
        let images = description.intent.map(hoist_plan::Intent::images);
        Ok(Run {
            file: Arc::clone(command.project),
            project: Arc::clone(command.project),
            operator: command
                .operator
                .with_image_progress(images.unwrap_or_default(), !command.project.hosts.is_empty()),
            name: command.name,
            started: Instant::now(),
            planner,
            description,
            lock,
            held: None,
            locks_late: false,
            so_far: SoFar::default(),
        })
    }

    fn is_dry_run(&self) -> bool {
        self.lock.is_none()
    }
}

/// One command on one project.
#[derive(Clone, Copy)]
pub struct Command<'a> {
    pub project: &'a Arc<Project>,
    pub operator: &'a Operator,
    /// The name in the final message. A command without one has no such message.
    pub name: Option<&'static str>,
    /// The text in locks, revisions and audit records.
    pub words: &'a str,
}

impl<'a> Command<'a> {
    pub(crate) fn new(
        project: &'a Arc<Project>,
        operator: &'a Operator,
        name: Option<&'static str>,
        words: &'a str,
    ) -> Self {
        Command {
            project,
            operator,
            name,
            words,
        }
    }

    /// Makes the planner's change.
    pub(crate) async fn change(self, planner: &dyn planner::Planner) -> Result<(), DeployError> {
        let work = async |lock: &Lock, operator: &Operator| {
            Command { operator, ..self }.change_under(lock, planner).await.map(drop)
        };
        match planner.describe(self.project)?.locking {
            Locking::Pool => lock::while_holding_pool(self.operator, work).await,
            _ => lock::while_holding(&self.project.name, self.operator, self.words, work).await,
        }
    }

    /// Does the same as `change` for a caller that has more to do under the lock.
    pub(crate) async fn change_under(
        self,
        lock: &Lock,
        planner: &dyn planner::Planner,
    ) -> Result<Outcome, DeployError> {
        Run::new(self, planner, Some(lock))?.finish().await
    }
}

/// Returns what a command would do. `S` is the type of its planner's sequence.
pub(crate) async fn dry_run<S: Any>(
    project: &Project,
    operator: &Operator,
    planner: &dyn planner::Planner,
) -> Result<Planned<S>, DeployError> {
    let project = Arc::new(project.clone());
    let mut run = Run::new(Command::new(&project, operator, None, ""), planner, None)?;
    Ok(run.finish().await?.planned.map(planner::typed))
}

/// The result of the stages.
pub(crate) struct Outcome {
    pub session: Arc<Session>,
    pub planned: Planned<Sequence>,
}

/// A command on its way through the stages.
pub(crate) struct Run<'a> {
    file: Arc<Project>,
    /// That of the file, or the same as a guest of its pool.
    project: Arc<Project>,
    operator: Operator,
    name: Option<&'static str>,
    started: Instant,
    planner: &'a dyn planner::Planner,
    description: Description<'a>,
    lock: Option<&'a Lock>,
    held: Option<&'a Held>,
    /// The lock is taken only if there is something to change.
    locks_late: bool,
    pub so_far: SoFar,
}

/// What the stages pass on.
#[derive(Default)]
pub(crate) struct SoFar {
    /// The changes of hosts that a dry run leaves out.
    foreseen: Option<hosts::Foreseen>,
    /// Those of them that may bring the engines back, if these do not answer.
    pub repairs: Vec<Step>,
    /// What the removal of hosts does to the services, once the operator has agreed to it.
    checked: Option<Planned<Sequence>>,
    /// A dry run has found no hazard that would leave changed hosts behind.
    is_safe: bool,
    failed_hosts: Vec<HostFailure>,
    host_count: usize,
    pub session: Option<Arc<Session>>,
    images_before: Option<ImagesBefore>,
    built: Vec<ImageName>,
    /// The images of the hosts that make builds on this machine needless.
    deployed_builds: Option<Builders>,
    /// Builds on this machine wait for the hosts, whose platforms they may need.
    builds_late: bool,
    /// The images that need no build and no pull.
    promoted: Promoted,
    /// The registry mirror has had its steps ahead of the plan.
    has_mirror: bool,
    /// A killed `save` has paused containers of the project.
    is_paused: bool,
    /// Steps may have changed the project.
    has_begun: bool,
    /// What to restore if they fail.
    attempt: Option<going_back::Attempt>,
    /// This command has continued the return of an earlier one.
    has_completed_return: bool,
    /// The command returns only when its services are up.
    waits: bool,
    /// The number of changes, without those of hosts.
    pub changes: usize,
    /// That of the steps, once they have begun.
    pub context: Option<crate::StepContext>,
    /// Ends the command after its revision is stored.
    failed_records: Option<hoist_hosts::HostError>,
}

/// What this machine and the hosts have before anything changes.
struct Survey {
    contents: crate::state::contents::Contents,
    /// `None` without a pool.
    pool: Option<PoolSurvey>,
    builder: Option<hoist_engine::Engine>,
}
