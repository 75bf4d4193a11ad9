//! The stages of every command that changes what runs. Commands differ only in their planner.
//!
//! | stage | work |
//! |---|---|
//! | survey | asks hosts and cloud |
//! | lock | waits for other commands, unless this one may have nothing to do |
//! | prepare | makes hosts and images ready, side by side |
//! | observe | reads what runs, and repairs what a killed command has left |
//! | plan | asks the planner, and adds Cinder volumes and the rules of ports; a dry run ends here |
//! | execute | opens ports, attaches volumes, runs the steps, closes ports |
//! | verify | waits until the touched services run and their routes answer |
//! | record | stores the revision or the failure, prunes images, reports addresses |

mod builds;
mod execute;
mod planner;
mod planning;
mod port_rules;
mod prepare;
mod record;
mod verify;
pub(crate) mod volume_changes;

use std::sync::Arc;
use std::time::Instant;

pub use planner::Planned;
pub use planner::{Hosts, Locking, Planner};

use crate::builders::Builders;
use crate::error::{DeployError, HostFailure};
use crate::lock::{self, Lock};
use crate::operator::Operator;
use crate::session::Session;
use crate::state::brought_images::ImagesBefore;
use hoist_compose::Project;
use hoist_engine::ImageName;
use hoist_plan::Plan;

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

impl Command<'_> {
    /// Makes the planner's change.
    pub(crate) async fn change(self, planner: &impl Planner) -> Result<(), DeployError> {
        let work = async |lock: &Lock, operator: &Operator| {
            Command { operator, ..self }.change_with(planner, lock).await.map(drop)
        };
        lock::while_holding(&self.project.name, self.operator, self.words, work).await
    }

    /// Does the same as `change` for a caller that has more to do under the lock.
    pub async fn change_with<P: Planner>(self, planner: &P, lock: &Lock) -> Result<Done<P>, DeployError> {
        let mut run = Run::new(self, planner.intent(), Some(lock));
        loop {
            match Box::pin(run.stages(planner)).await {
                Ok(Some(done)) => return Ok(done),
                Ok(None) => {}
                Err(error) => return Err(Box::pin(run.record_failure(error)).await),
            }
        }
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
    let command = Command {
        project: &Arc::new(project.clone()),
        operator,
        name: None,
        words: "",
    };
    let mut run = Run::new(command, planner.intent(), None);
    loop {
        let outcome = Box::pin(run.stages(planner)).await;
        repairs.steps = std::mem::take(&mut run.repairs);
        if let Some(done) = outcome? {
            return Ok(done.planned);
        }
    }
}

/// The result of the stages.
pub struct Done<P: Planner> {
    pub session: Arc<Session>,
    pub planned: Planned<P::Sequence>,
}

/// What the stages of one command pass on.
struct Run<'a> {
    project: &'a Arc<Project>,
    operator: Operator,
    name: Option<&'static str>,
    /// `None` in a dry run.
    lock: Option<&'a Lock>,
    started: Instant,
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
    host_count: usize,
    images_before: Option<ImagesBefore>,
    built: Vec<ImageName>,
    /// The images of the hosts that make builds on this machine needless.
    deployed_builds: Option<Builders>,
    /// The number of changes, without those of hosts.
    changes: usize,
}

impl<'a> Run<'a> {
    fn new(command: Command<'a>, intent: Option<&hoist_plan::Intent>, lock: Option<&'a Lock>) -> Self {
        let images = intent.map(hoist_plan::Intent::images).unwrap_or_default();
        Run {
            project: command.project,
            operator: command.operator.with_image_progress(images),
            name: command.name,
            lock,
            started: Instant::now(),
            locks_late: false,
            is_paused: false,
            has_begun: false,
            waits: false,
            session: None,
            foreseen: None,
            repairs: Vec::new(),
            failed_hosts: Vec::new(),
            host_count: 0,
            images_before: None,
            built: Vec::new(),
            deployed_builds: None,
            changes: 0,
        }
    }

    /// Returns `None` if the stages must start again, because another command has had its turn.
    async fn stages<P: Planner>(&mut self, planner: &P) -> Result<Option<Done<P>>, DeployError> {
        let survey = self.survey(planner).await?;
        let survey = self.lock(planner, survey).await?;
        let session = self.prepare(planner, survey).await?;
        let observed = self.observe(planner, &session).await?;
        let Some((planned, observed)) = self.plan(planner, &session, observed).await? else {
            return Ok(None);
        };
        if !self.is_dry_run() {
            let observed = self.execute(planner, &session, &planned, observed).await?;
            let verified = self.verify(planner, &session, &planned, observed).await?;
            self.record(planner, &session, &planned, verified).await?;
        }
        Ok(Some(Done { session, planned }))
    }

    fn is_dry_run(&self) -> bool {
        self.lock.is_none()
    }
}
