//! The stages of every command that changes what runs. Commands differ only in their planner.
//!
//! | stage | work |
//! |---|---|
//! | survey | asks hosts and cloud |
//! | lock | waits for other commands, unless this one may have nothing to do |
//! | prepare | makes hosts and images ready, side by side |
//! | observe | reads what runs, and repairs what a killed command has left |
//! | plan | asks the planner, and adds Cinder volumes and the rules of ports; a dry run ends here |
//! | execute | opens ports, attaches volumes, runs the steps, points DNS, watches new versions, closes ports |
//! | verify | waits until the touched services run and their routes answer |
//! | record | stores the revision or the failure, prunes images, reports addresses |

mod address;
mod builds;
mod dns;
mod environments;
mod execute;
mod file_access;
mod monitored;
mod not_fetched;
mod planner;
mod planning;
mod port_rules;
mod prepare;
mod record;
mod verify;
pub(crate) mod volume_changes;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Instant;

pub use planner::Planned;
pub use planner::{Hosts, Locking, Planner};

use crate::builders::Builders;
use crate::error::{DeployError, HostFailure};
use crate::lock::{self, Acquisition, Lock};
use crate::operator::Operator;
use crate::pool::{self, Pool};
use crate::session::Session;
use crate::session::promoted::Promoted;
use crate::state::audit;
use crate::state::brought_images::ImagesBefore;
use crate::state::contents::withheld;
use hoist_compose::Project;
use hoist_engine::ImageName;
use hoist_plan::{Note, Plan};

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
    pub(crate) async fn change(self, planner: &impl Planner) -> Result<(), DeployError> {
        let (name, operator, words) = (&self.project.name, self.operator, self.words);
        let work = async |lock: &Lock, operator: &Operator| {
            Command { operator, ..self }.change_with(planner, lock).await.map(drop)
        };
        match planner.locking() {
            Locking::Never => Box::pin(work(&Lock::new(name, operator, words), operator)).await,
            Locking::Pool => lock::while_holding_pool(operator, work).await,
            Locking::First | Locking::IfChanging => lock::while_holding(name, operator, words, work).await,
        }
    }

    /// Does the same as `change` for a caller that has more to do under the lock.
    pub async fn change_with<P: Planner>(self, planner: &P, lock: &Lock) -> Result<Done<P>, DeployError> {
        let images = planner.intent().map(hoist_plan::Intent::images).unwrap_or_default();
        let operator = &self.operator.with_image_progress(images);
        let (command, mut run) = (Command { operator, ..self }, Run::default());
        (run.lock, run.started) = (Some(lock), Some(Instant::now()));
        loop {
            match Box::pin(command.stages(&mut run, planner)).await {
                Ok(Next::Done(done)) => return Ok(*done),
                Ok(Next::StartAgain) => {}
                Ok(Next::CheckRemovals) => {
                    let planned = dry_run(self.project, &operator.quiet(), planner, &mut Plan::default()).await?;
                    operator.announce_outages(&planned.outages).await?;
                    run.checked = Some(CheckedRemovals {
                        outages: planned.outages,
                        routes: planned.routes,
                    });
                }
                Err(error) => return Err(Box::pin(command.record_failure(&mut run, planner, error)).await),
            }
        }
    }

    async fn stages<P: Planner>(self, run: &mut Run<'_>, planner: &P) -> Result<Next<P>, DeployError> {
        let survey = self.survey(planner).await?;
        let guest = Box::pin(self.as_guest(planner, survey.pool.as_ref())).await?;
        let project = guest.as_ref().unwrap_or(self.project);
        Command { project, ..self }.after_survey(run, planner, survey).await
    }

    async fn after_survey<P: Planner>(
        self,
        run: &mut Run<'_>,
        planner: &P,
        mut survey: prepare::Survey,
    ) -> Result<Next<P>, DeployError> {
        if let (Some(pool), Hosts::AsInFile(_)) = (&mut survey.pool, planner.hosts(self.project)) {
            let checking = Box::pin(pool::firewall::health::add_unready(self.project, self.operator, pool));
            self.operator.unless_interrupted("the hosts", checking).await?;
        }
        run.locks_late = self.may_lock_late(planner, &survey);
        let pool = match &survey.pool {
            Some(pool) => pool.as_it_is(),
            None => pool::without_hosts(self.operator.local_engine()?),
        };
        if self.lock(run, planner, &pool).await? == Acquisition::AfterWaiting {
            return Ok(Next::StartAgain);
        }
        let Some(session) = self.prepare(run, planner, survey).await? else {
            return Ok(Next::CheckRemovals);
        };
        let (planned, observed) = loop {
            // The cluster may be new, or the first plan has steps.
            if self.lock(run, planner, &session.pool).await? == Acquisition::AfterWaiting {
                return Ok(Next::StartAgain);
            }
            let observed = self.observe(run, planner, &session).await?;
            let planning = self.plan(planner, &session, &observed);
            let mut planned = self.operator.events.phase("plan", planning).await?;
            planned
                .services
                .extend(monitored::pending(&session, &observed, planner.intent(), &planned.covered).await);
            if !std::mem::take(&mut run.locks_late) || planned.changes_nothing() && !run.is_paused {
                break (self.check(run, planner, &session, &observed, planned).await?, observed);
            }
        };
        if !run.is_dry_run() {
            let verified = match Box::pin(self.execute(run, planner, &session, &planned, observed)).await {
                Ok(observed) => self.verify(run, planner, &session, &planned, observed).await,
                Err(error) => Err(error),
            };
            Box::pin(file_access::note(&session, &planned)).await;
            self.record(run, planner, &session, &planned, verified?).await?;
        }
        let changes = run.changes;
        Ok(Next::Done(Box::new(Done {
            session,
            planned,
            changes,
        })))
    }

    /// Takes the lock if it is due, and the pool has a cluster to hold it.
    async fn lock(self, run: &mut Run<'_>, planner: &impl Planner, pool: &Pool) -> Result<Acquisition, DeployError> {
        match run.lock {
            None => run.locks_late = false,
            Some(_) if planner.locking() == Locking::Never => audit::begin(self.operator).await,
            Some(lock) => {
                run.locks_late &= !lock.is_held().await;
                if !run.locks_late && (pool.engines.manager.is_some() || self.project.hosts.is_empty()) {
                    return self.operator.events.phase("lock", lock.take(pool)).await;
                }
            }
        }
        Ok(Acquisition::AtOnce)
    }
}

/// Returns what a command would do. If the engines do not answer, `repairs` gets the steps
/// that may bring them back.
#[doc(hidden)]
pub async fn dry_run<P: Planner>(
    project: &Project,
    operator: &Operator,
    planner: &P,
    repairs: &mut Plan,
) -> Result<Planned<P::Sequence>, DeployError> {
    let not_compared = project
        .encrypted
        .assumed
        .as_ref()
        .and_then(|_| withheld::not_compared(project));
    let project = &Arc::new(match not_compared {
        Some(_) => Box::pin(not_fetched::as_deployed(project, operator)).await?,
        None => project.clone(),
    });
    let (command, mut run) = (Command::new(project, operator, None, ""), Run::default());
    loop {
        let outcome = Box::pin(command.stages(&mut run, planner)).await;
        repairs.steps = std::mem::take(&mut run.repairs);
        if let Next::Done(mut done) = outcome? {
            let notes = environments::note(project)
                .into_iter()
                .chain(not_compared.map(Note::of));
            done.planned.plan.notes.splice(..0, notes);
            return Ok(done.planned);
        }
    }
}

/// The result of the stages.
pub struct Done<P: Planner> {
    pub session: Arc<Session>,
    pub planned: Planned<P::Sequence>,
    pub(crate) changes: usize,
}

enum Next<P: Planner> {
    Done(Box<Done<P>>),
    /// Another command has had its turn, and may have changed anything.
    StartAgain,
    /// No host goes before a dry run has passed, and the operator knows its outages.
    CheckRemovals,
}

struct CheckedRemovals {
    outages: Vec<String>,
    routes: BTreeSet<String>,
}

/// What the stages of one command pass on.
#[derive(Default)]
struct Run<'a> {
    /// `None` in a dry run.
    lock: Option<&'a Lock>,
    started: Option<Instant>,
    checked: Option<CheckedRemovals>,
    /// The lock is taken only if the plan has steps.
    locks_late: bool,
    /// A killed `save` has paused containers of the project.
    is_paused: bool,
    /// Steps may have changed the project.
    has_begun: bool,
    /// The command returns only when its services are up.
    waits: bool,
    session: Option<Arc<Session>>,
    /// The changes of hosts that a dry run leaves out.
    foreseen: Option<prepare::ForeseenHosts>,
    repairs: Vec<hoist_plan::Step>,
    failed_hosts: Vec<HostFailure>,
    /// Ends the command after its revision is stored.
    failed_records: Option<hoist_hosts::HostError>,
    host_count: usize,
    images_before: Option<ImagesBefore>,
    built: Vec<ImageName>,
    /// The images of the hosts that make builds on this machine needless.
    deployed_builds: Option<Builders>,
    /// Builds on this machine wait for the hosts, whose platforms they may need.
    builds_late: bool,
    /// The images that need no build and no pull.
    promoted: Promoted,
    /// The number of changes, without those of hosts.
    changes: usize,
}

impl Run<'_> {
    fn is_dry_run(&self) -> bool {
        self.lock.is_none()
    }

    fn must_build(&self) -> bool {
        !self.is_dry_run() && self.deployed_builds.is_none()
    }
}
