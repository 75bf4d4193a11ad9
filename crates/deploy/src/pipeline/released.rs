//! Runs the planners of other programs, which implement the trait of released versions.

use std::sync::Arc;

use tokio::sync::{Mutex, mpsc, oneshot};

use super::planner::{Change, Description, HostUse, Observes, Planner, Planning, Reads};
use super::{Command, Locking, Planned};
use crate::error::DeployError;
use crate::hosts::make_ready::HostOptions;
use crate::lock::Lock;
use crate::pool::{Pool, PoolSurvey};
use crate::session::Session;
use crate::state::contents::Contents;
use crate::steps::execute;
use hoist_compose::Project;
use hoist_engine::Observation;
use hoist_plan::Intent;

/// What a command does with the hosts.
pub enum Hosts {
    /// It creates, prepares and removes hosts until they match the file.
    AsInFile(HostOptions),
    AsTheyAre,
}

/// The part of a command that the pipeline does not know.
#[expect(async_fn_in_trait, reason = "the futures stay in the task of the caller")]
pub trait ReleasedPlanner: Sync {
    /// The steps that must run one after another, each on the result of the one before.
    type Sequence: Send + Sync;

    /// Returns false if the command only acts on what exists.
    fn deploys(&self) -> bool {
        true
    }

    fn hosts(&self, _project: &Project) -> Hosts {
        Hosts::AsTheyAre
    }

    fn locking(&self) -> Locking {
        Locking::First
    }

    fn intent(&self) -> Option<&Intent> {
        None
    }

    fn sends_images(&self) -> bool {
        self.intent().is_some()
    }

    fn contents(&self, project: &Project) -> Result<Contents, DeployError> {
        let reads = if self.deploys() { Reads::Files } else { Reads::Nothing };
        reads.read(project)
    }

    fn pool(&self, project: &Project, survey: &PoolSurvey) -> Result<Pool, DeployError> {
        survey.to_pool(project)
    }

    async fn observe(&self, session: &Session) -> Result<Observation, DeployError> {
        if self.deploys() {
            session.observe().await
        } else {
            session.observe_cluster().await
        }
    }

    async fn plan(&self, session: &Session, observed: &Observation) -> Result<Planned<Self::Sequence>, DeployError>;

    fn changes_definitions(&self) -> bool {
        self.deploys()
    }

    fn may_roll_back(&self) -> bool {
        self.intent().is_some_and(|intent| intent.exact_images().is_none())
    }

    async fn run_steps(
        &self,
        session: &Session,
        _: &Observation,
        planned: &Planned<Self::Sequence>,
    ) -> Result<usize, DeployError> {
        execute::execute(&planned.plan, &session.step_context()).await
    }

    async fn carry_out(&self, _: &Session, _: &Observation, _: &Self::Sequence) -> Result<usize, DeployError> {
        Ok(0)
    }

    fn reports_addresses(&self) -> bool {
        self.deploys()
    }

    fn report(&self, _: &Session, _: &Observation, _: &Self::Sequence, _changes: usize) -> Result<(), DeployError> {
        Ok(())
    }
}

/// The result of [`Command::change_with`].
pub struct Done<P: ReleasedPlanner> {
    pub session: Arc<Session>,
    pub planned: Planned<P::Sequence>,
}

impl Command<'_> {
    /// Makes the planner's change, for a caller that has more to do under the lock.
    pub async fn change_with<P: ReleasedPlanner>(self, planner: &P, lock: &Lock) -> Result<Done<P>, DeployError> {
        let (requests, mut received) = mpsc::unbounded_channel();
        let forward = Forward {
            planner,
            contents: planner.contents(self.project)?,
            choose: &|project, survey| planner.pool(project, survey),
            requests,
            last: Mutex::default(),
        };
        let serving = async {
            while let Some((session, request, answer)) = received.recv().await {
                drop(answer.send(forward.serve(&session, request).await));
            }
        };
        let outcome = tokio::select! {
            outcome = self.change_under(lock, &forward) => outcome?,
            () = serving => unreachable!("`forward` has the sender"),
        };
        let (_, own) = forward.last.into_inner().expect(PLANNED);
        Ok(Done {
            session: outcome.session,
            planned: outcome.planned.map(|_| own.sequence),
        })
    }
}

const PLANNED: &str = "the plan comes first";

type Answer = oneshot::Sender<Result<usize, DeployError>>;

enum Request {
    Plan,
    Run,
}

/// The pipeline may move between threads, and the futures of `P` may not. So they run next to it, on request.
struct Forward<'a, P: ReleasedPlanner> {
    planner: &'a P,
    contents: Contents,
    choose: &'a (dyn Fn(&Project, &PoolSurvey) -> Result<Pool, DeployError> + Sync),
    requests: mpsc::UnboundedSender<(Arc<Session>, Request, Answer)>,
    last: Mutex<Option<(Observation, Planned<P::Sequence>)>>,
}

impl<P: ReleasedPlanner> Forward<'_, P> {
    async fn ask(&self, session: &Arc<Session>, request: Request) -> Result<usize, DeployError> {
        let (answer, answered) = oneshot::channel();
        drop(self.requests.send((Arc::clone(session), request, answer)));
        answered.await.expect("each request is served")
    }

    async fn serve(&self, session: &Session, request: Request) -> Result<usize, DeployError> {
        let (planner, mut last) = (self.planner, self.last.lock().await);
        if let (Request::Run, Some((observed, planned))) = (request, &*last) {
            let steps = planner.run_steps(session, observed, planned).await?;
            return Ok(steps + planner.carry_out(session, observed, &planned.sequence).await?);
        }
        let observed = planner.observe(session).await?;
        let planned = planner.plan(session, &observed).await?;
        *last = Some((observed, planned));
        Ok(0)
    }
}

impl<P: ReleasedPlanner> Planner for Forward<'_, P> {
    fn describe(&self, project: &Project) -> Result<Description<'_>, DeployError> {
        let planner = self.planner;
        Ok(Description {
            locking: planner.locking(),
            hosts: match planner.hosts(project) {
                Hosts::AsInFile(options) => HostUse::AsInFile(options),
                Hosts::AsTheyAre => HostUse::Chosen(self.choose),
            },
            reads: Reads::Given(&self.contents),
            observes: if planner.deploys() {
                Observes::Everything
            } else {
                Observes::Cluster
            },
            intent: planner.intent(),
            promotion: None,
            sends_images: planner.sends_images(),
            changes_definitions: planner.changes_definitions(),
            reports_addresses: planner.reports_addresses(),
            may_roll_back: planner.may_roll_back(),
        })
    }

    fn plan<'a>(&'a self, session: &'a Arc<Session>, _: &'a Observation) -> Planning<'a> {
        Box::pin(async move {
            self.ask(session, Request::Plan).await?;
            let planned = self.last.lock().await.as_ref().expect(PLANNED).1.with(());
            let report = |observed: &Observation, changes| {
                let last = self.last.try_lock().expect("no request is open");
                (self.planner).report(session, observed, &last.as_ref().expect(PLANNED).1.sequence, changes)
            };
            Ok(Change {
                runs_own_steps: true,
                report: Some(Box::new(report)),
                ..planned.run_by(|_, ()| self.ask(session, Request::Run))
            })
        })
    }
}
