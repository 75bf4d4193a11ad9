//! Defines what a command hands to the pipeline.

use std::collections::{BTreeMap, BTreeSet};

use super::port_rules::PortRules;
use crate::error::DeployError;
use crate::hosts::make_ready::HostOptions;
use crate::hosts::outages;
use crate::pool::ports::Ports;
use crate::pool::{Pool, PoolSurvey};
use crate::session::Session;
use crate::state::contents::Contents;
use crate::steps::execute::execute;
use crate::steps::images::promotion::Promotion;
use hoist_compose::Project;
use hoist_engine::Observation;
use hoist_plan::operations::draining::Draining;
use hoist_plan::{Intent, Plan};

/// What a command does with the hosts.
pub enum Hosts {
    /// It creates, prepares and removes hosts until they match the file.
    AsInFile(HostOptions),
    AsTheyAre,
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

/// The part of a command that the pipeline does not know.
#[expect(
    async_fn_in_trait,
    reason = "the pipeline is generic over its planner, and spawns no task"
)]
pub trait Planner: Sync {
    /// The steps that must run one after another, each on the result of the one before.
    type Sequence: Send + Sync;

    /// Returns false if the command only acts on what exists. By default, it then reads no content, asks
    /// only the managers, and reports no address.
    fn deploys(&self) -> bool {
        true
    }

    fn hosts(&self, _project: &Project) -> Hosts {
        Hosts::AsTheyAre
    }

    fn locking(&self) -> Locking {
        Locking::First
    }

    /// Returns the services and images that the command takes from the file. Without an intent, it
    /// builds and pulls nothing.
    fn intent(&self) -> Option<&Intent> {
        None
    }

    /// Returns whether images may come from the operator's engine.
    fn sends_images(&self) -> bool {
        self.intent().is_some()
    }

    /// Returns the images of another environment that the command deploys.
    #[doc(hidden)]
    fn promotion(&self) -> Option<&Promotion> {
        None
    }

    fn contents(&self, project: &Project) -> Result<Contents, DeployError> {
        if !self.deploys() {
            return Ok(Contents::default());
        }
        Contents::read(project)?.with_sources(project, true)
    }

    /// Returns the hosts that a command with [`Hosts::AsTheyAre`] works with.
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

    /// Decides what to do, and changes nothing.
    async fn plan(&self, session: &Session, observed: &Observation) -> Result<Planned<Self::Sequence>, DeployError>;

    /// Returns whether the pipeline adds the rules of ports, and the removal of trial replicas.
    fn changes_definitions(&self) -> bool {
        self.deploys()
    }

    /// Returns whether `hoist rollback` is the way back after a failed step.
    fn may_roll_back(&self) -> bool {
        self.intent().is_some_and(|intent| intent.exact_images().is_none())
    }

    /// Runs the steps of the plan. Returns the number of changes.
    async fn run_steps(
        &self,
        session: &Session,
        _: &Observation,
        planned: &Planned<Self::Sequence>,
    ) -> Result<usize, DeployError> {
        execute(&planned.plan, &session.step_context()).await
    }

    /// Runs the sequence after the steps of the plan. Returns the number of changes.
    async fn carry_out(
        &self,
        _session: &Session,
        _observed: &Observation,
        _sequence: &Self::Sequence,
    ) -> Result<usize, DeployError> {
        Ok(0)
    }

    /// Returns whether the command ends with the addresses of the project.
    fn reports_addresses(&self) -> bool {
        self.deploys()
    }

    /// Reports on the state after a change that has been verified and recorded.
    fn report(
        &self,
        _session: &Session,
        _observed: &Observation,
        _sequence: &Self::Sequence,
        _changes: usize,
    ) -> Result<(), DeployError> {
        Ok(())
    }
}

/// Everything that a command changes.
#[derive(Debug)]
pub struct Planned<Sequence> {
    /// The steps that come first. Those of a dry run include the changes of hosts and ports.
    pub plan: Plan,
    /// The steps that follow, such as the batches of an upgrade.
    pub sequence: Sequence,
    /// The services that the sequence changes, by their names in the file.
    pub services: BTreeSet<String>,
    /// The interruptions of service that the command cannot avoid.
    pub outages: Vec<String>,
    /// The ports that services publish after the sequence, if it changes them.
    pub(crate) ports: BTreeMap<String, Ports>,
    /// The rules of ports to open before the first step, and whether any close after the last one.
    pub(super) port_rules: PortRules,
    /// Swarm services of any project whose routes must answer afterwards, by id.
    pub(crate) routes: BTreeSet<String>,
    /// The services that must serve afterwards even if no step changes them.
    pub(crate) covered: BTreeSet<String>,
    /// Those of them that get the definition of the file.
    pub(crate) taken: BTreeSet<String>,
    /// The command as its revision names it. `None` if it changes no definition and stores none.
    pub(crate) revision: Option<String>,
}

impl<Sequence> Planned<Sequence> {
    pub fn new(plan: Plan, sequence: Sequence) -> Self {
        Planned {
            plan,
            sequence,
            services: BTreeSet::new(),
            outages: Vec::new(),
            ports: BTreeMap::new(),
            port_rules: PortRules::default(),
            routes: BTreeSet::new(),
            covered: BTreeSet::new(),
            taken: BTreeSet::new(),
            revision: None,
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
        self.plan.is_empty()
            && self.plan.data_records.is_empty()
            && self.services.is_empty()
            && self.port_rules.is_empty()
            && self.plan.cloud_volumes.is_empty()
    }
}
