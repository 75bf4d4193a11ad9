//! Defines what a command hands to the pipeline.

use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;

use crate::error::DeployError;
use crate::hosts::make_ready::HostOptions;
use crate::hosts::outages;
use crate::lock::held::Held;
use crate::pool::ports::Ports;
use crate::pool::{Pool, PoolSurvey};
use crate::session::Session;
use crate::state::contents::Contents;
use crate::steps::images::promotion::Promotion;
use hoist_compose::Project;
use hoist_engine::Observation;
use hoist_engine::observation::ObservedContainer;
use hoist_plan::operations::draining::Draining;
use hoist_plan::{Action, Intent, Plan};

/// The part of a command that the pipeline does not know.
pub(crate) trait Planner: Sync {
    /// Fails if the command does not fit the file.
    fn describe(&self, project: &Project) -> Result<Description<'_>, DeployError>;

    /// Decides what to do. It has no lock, and so changes nothing.
    fn plan<'a>(&'a self, session: &'a Arc<Session>, observed: &'a Observation) -> Planning<'a>;
}

pub(crate) type Planning<'a> = BoxFuture<'a, Result<Change<'a>, DeployError>>;

/// What the stages need to know of a command.
pub(crate) struct Description<'a> {
    pub locking: Locking,
    pub hosts: HostUse<'a>,
    pub reads: Reads<'a>,
    pub observes: Observes,
    /// The services and images that the command takes from the file. Without it, nothing is built or pulled.
    pub intent: Option<&'a Intent>,
    /// The images of another environment that the command deploys.
    pub promotion: Option<&'a Promotion>,
    /// Images may come from the operator's engine.
    pub sends_images: bool,
    /// The rules of ports, the load balancer and the DNS records follow, and trial replicas go.
    pub changes_definitions: bool,
    /// The command ends with the addresses of the project.
    pub reports_addresses: bool,
    /// `hoist rollback` is the way back after a failed step.
    pub may_roll_back: bool,
}

impl<'a> Description<'a> {
    /// A command that only acts on what exists.
    pub const ON_EXISTING: Self = Description {
        locking: Locking::First,
        hosts: HostUse::WithLeader,
        reads: Reads::Nothing,
        observes: Observes::Cluster,
        intent: None,
        promotion: None,
        sends_images: false,
        changes_definitions: false,
        reports_addresses: false,
        may_roll_back: false,
    };

    /// A command that may change the definitions of services.
    pub const DEPLOYING: Self = Description {
        reads: Reads::Files,
        observes: Observes::Everything,
        changes_definitions: true,
        reports_addresses: true,
        ..Self::ON_EXISTING
    };

    /// A command that brings data back, with what is left of the pool.
    pub const RESTORING: Self = Description {
        hosts: HostUse::ThatAnswer,
        sends_images: true,
        reports_addresses: false,
        ..Self::DEPLOYING
    };

    /// A command that deploys services of the file.
    pub fn of(intent: &'a Intent) -> Self {
        Description {
            intent: Some(intent),
            sends_images: true,
            may_roll_back: intent.exact_images().is_none(),
            ..Self::DEPLOYING
        }
    }

    /// A command that changes single hosts. They belong to all projects.
    pub fn on_hosts(leaving: &'a [String]) -> Self {
        Description {
            locking: Locking::Pool,
            hosts: HostUse::All { leaving },
            ..Self::ON_EXISTING
        }
    }
}

/// When a command takes the project's lock.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Locking {
    First,
    /// As soon as it may change something.
    IfChanging,
    Never,
    /// It takes that of the pool instead.
    Pool,
}

impl Locking {
    pub(super) fn covers_project(self) -> bool {
        matches!(self, Locking::First | Locking::IfChanging)
    }
}

/// The hosts that a command works with.
pub(crate) enum HostUse<'a> {
    /// It first creates, prepares and removes hosts until they match the file.
    AsInFile(HostOptions),
    /// Those that stay, and the cluster must have a leader.
    WithLeader,
    /// The same without those that are down.
    ThatAnswer,
    /// Also surplus ones, with or without a leader.
    All { leaving: &'a [String] },
    /// Only for a [`super::Planner`] from outside.
    Chosen(&'a (dyn Fn(&Project, &PoolSurvey) -> Result<Pool, DeployError> + Sync)),
}

/// The configs, secrets and mounted files that a command needs.
#[derive(Clone, Copy)]
pub(crate) enum Reads<'a> {
    Nothing,
    Files,
    /// Also the receivers of alerts, and the keys of zones.
    FilesAndReceivers,
    /// Those of services that the intent does not involve may be missing.
    FilesOf(&'a Intent),
    /// Those of a revision or a backup.
    Given(&'a Contents),
}

impl Reads<'_> {
    pub fn read(self, project: &Project) -> Result<Contents, DeployError> {
        let contents = match self {
            Reads::Nothing => return Ok(Contents::default()),
            Reads::Given(contents) => return Ok(contents.clone()),
            Reads::Files => Contents::read(project),
            Reads::FilesAndReceivers => Contents::read(project)?.with_receivers(project),
            Reads::FilesOf(intent) => Contents::read(project).or_else(|_| {
                let mut involved = project.clone();
                (involved.services).retain(|_, service| intent.involves(project, service));
                Contents::read(&involved)
            }),
        };
        contents?.with_sources(project, true)
    }
}

#[derive(Clone, Copy)]
pub(crate) enum Observes {
    Nothing,
    /// What the managers know, so that no silent host is in the way.
    Cluster,
    /// Also the containers and volumes of the hosts.
    Existing,
    /// Also images, files and data.
    Everything,
}

/// Everything that a command changes.
#[derive(Debug)]
pub struct Planned<Sequence> {
    /// The steps. Those of a dry run include the changes of hosts.
    pub plan: Plan,
    /// The steps that each depend on the result of the one before, such as the batches of an upgrade.
    pub sequence: Sequence,
    /// The services that the sequence changes, by their names in the file.
    pub services: BTreeSet<String>,
    /// The interruptions of service that the command cannot avoid.
    pub outages: Vec<String>,
    /// The ports that services publish after the sequence, if it changes them.
    pub(crate) ports: BTreeMap<String, Ports>,
    /// Swarm services of any project whose routes must answer afterwards, by id.
    pub(crate) routes: BTreeSet<String>,
    /// The services that must serve afterwards even if no step changes them.
    pub(crate) covered: BTreeSet<String>,
    /// Those of them that get the definition of the file.
    pub(crate) taken: BTreeSet<String>,
    /// The command as its revision names it. `None` if it changes no definition and stores none.
    pub(crate) revision: Option<String>,
}

/// The sequence of any planner.
pub(crate) type Sequence = Box<dyn Any + Send + Sync>;

pub(super) fn typed<S: Any>(sequence: Sequence) -> S {
    *sequence.downcast().expect("a command knows the type of its sequence")
}

type Work<'a> = dyn FnOnce(&'a Held, Sequence) -> BoxFuture<'a, Result<usize, DeployError>> + Send + Sync + 'a;
/// Runs a step that needs the work of other commands, and returns the number of changes.
pub(crate) type CommandStep =
    for<'a> fn(&'a Held, &'a Session, &'a Action) -> BoxFuture<'a, Result<usize, DeployError>>;
type Report<'a> = dyn Fn(&Observation, usize) -> Result<(), DeployError> + Send + Sync + 'a;

/// The answer of a planner.
pub(crate) struct Change<'a> {
    pub planned: Planned<Sequence>,
    /// Runs the sequence after the steps on the engines, and returns the number of changes.
    pub work: Option<Box<Work<'a>>>,
    /// Runs the steps of previews.
    pub command_step: Option<CommandStep>,
    /// Only for a [`super::Planner`] from outside, whose `work` includes those steps.
    pub runs_own_steps: bool,
    /// Kills these replicas if a step has waited this long for them to stop.
    pub kills: (Vec<&'a ObservedContainer>, Option<Duration>),
    /// Gets the state and the number of changes, once they are verified and recorded.
    pub report: Option<Box<Report<'a>>>,
}

impl<S: Any + Send + Sync> From<Planned<S>> for Change<'_> {
    fn from(planned: Planned<S>) -> Self {
        Change {
            planned: planned.map(|sequence| Box::new(sequence) as Sequence),
            work: None,
            command_step: None,
            runs_own_steps: false,
            kills: Default::default(),
            report: None,
        }
    }
}

impl<S> Planned<S> {
    pub fn new(plan: Plan, sequence: S) -> Self {
        Planned {
            plan,
            sequence,
            services: BTreeSet::new(),
            outages: Vec::new(),
            ports: BTreeMap::new(),
            routes: BTreeSet::new(),
            covered: BTreeSet::new(),
            taken: BTreeSet::new(),
            revision: None,
        }
    }

    pub(crate) fn map<T>(self, change: impl FnOnce(S) -> T) -> Planned<T> {
        let rest = self.with(());
        rest.with(change(self.sequence))
    }

    /// Returns a copy with another sequence.
    pub(super) fn with<T>(&self, sequence: T) -> Planned<T> {
        Planned {
            plan: self.plan.clone(),
            sequence,
            services: self.services.clone(),
            outages: self.outages.clone(),
            ports: self.ports.clone(),
            routes: self.routes.clone(),
            covered: self.covered.clone(),
            taken: self.taken.clone(),
            revision: self.revision.clone(),
        }
    }

    /// Says how the sequence runs.
    pub(crate) fn run_by<'a, Running>(self, work: impl FnOnce(&'a Held, S) -> Running + Send + Sync + 'a) -> Change<'a>
    where
        S: Any + Send + Sync,
        Running: Future<Output = Result<usize, DeployError>> + Send + 'a,
    {
        Change {
            work: Some(Box::new(|held, sequence| Box::pin(work(held, typed(sequence))))),
            ..self.into()
        }
    }

    /// Returns the services that steps or the sequence create, change or remove.
    pub fn touched(&self) -> BTreeSet<String> {
        let of_steps = self.plan.steps.iter().filter_map(|step| step.action.service());
        of_steps.map(str::to_owned).chain(self.services.clone()).collect()
    }

    /// Adds the outages and the routes of hosts that lose their replicas, `together` or in turn.
    pub(crate) async fn add_drains(
        &mut self,
        session: &Session,
        observed: &Observation,
        hosts: &[String],
        together: bool,
    ) -> Result<Vec<Draining>, DeployError> {
        let (hosts, engines) = (Vec::from_iter(hosts.iter().map(String::as_str)), &session.pool.engines);
        let all = outages::of_drains(&hosts, engines, observed.nodes(), together).await?;
        for (host, effects) in hosts.iter().zip(&all) {
            self.outages.extend(effects.outages(host, true));
            self.routes.extend(effects.moves.iter().map(|one| one.id.clone()));
        }
        Ok(all)
    }

    pub(super) fn changes_nothing(&self) -> bool {
        let has_records = !self.plan.data_records.is_empty() || self.plan.preview.is_some();
        self.plan.steps.is_empty() && !has_records && self.plan.set_aside.is_empty() && self.services.is_empty()
    }
}
