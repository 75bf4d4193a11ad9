//! Keeps the planners that other programs can hand to [`Command::change_with`](crate::pipeline::Command::change_with).

use super::up::{self, FromFile};
use crate::error::DeployError;
use crate::hosts::make_ready::HostOptions;
use crate::pipeline::{Hosts, Locking, Planned, Planner};
use crate::session::Session;
use crate::state::contents::Contents;
use hoist_compose::Project;
use hoist_engine::Observation;
use hoist_plan::{Intent, Plan};

impl Planner for FromFile<'_> {
    type Sequence = ();

    fn hosts(&self, project: &Project) -> Hosts {
        Hosts::AsInFile(self.host_options(project))
    }

    fn locking(&self) -> Locking {
        Locking::IfChanging
    }

    fn intent(&self) -> Option<&Intent> {
        Some(self.intent)
    }

    fn contents(&self, project: &Project) -> Result<Contents, DeployError> {
        self.description(project)?.reads.read(project)
    }

    async fn plan(&self, session: &Session, observed: &Observation) -> Result<Planned<()>, DeployError> {
        Ok(self.change(session, observed)?.planned.map(drop))
    }

    fn report(&self, session: &Session, observed: &Observation, (): &(), changes: usize) -> Result<(), DeployError> {
        up::report(session, observed, self.intent, changes)
    }
}

impl Planner for HostOptions {
    type Sequence = ();

    fn deploys(&self) -> bool {
        false
    }

    fn hosts(&self, _: &Project) -> Hosts {
        Hosts::AsInFile(self.clone())
    }

    fn locking(&self) -> Locking {
        Locking::Never
    }

    async fn plan(&self, _: &Session, _: &Observation) -> Result<Planned<()>, DeployError> {
        Ok(Planned::new(Plan::default(), ()))
    }
}
