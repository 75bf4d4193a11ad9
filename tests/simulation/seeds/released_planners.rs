//! Runs planners as other programs write them, with the trait of released versions.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use hoist::deploy::DeployError;
use hoist::deploy::commands::up::FromFile;
use hoist::deploy::lock::while_holding;
use hoist::deploy::pipeline::{Command, Planned, Planner};
use hoist::deploy::session::Session;
use hoist::plan::{Intent, Plan, UpOptions};
use hoist_engine::Observation;
use hoist_simulated_engine::VirtualPool;

use super::aged_pool::prepare;
use super::commands::{operator, project};
use super::files::{File, Shop};
use super::recorded_versions::Recording;

/// Counts the services, and passes the number on from stage to stage.
struct Counting(AtomicUsize);

impl Planner for Counting {
    type Sequence = usize;

    async fn plan(&self, _: &Session, observed: &Observation) -> Result<Planned<usize>, DeployError> {
        Ok(Planned::new(Plan::default(), observed.services.len()))
    }

    async fn carry_out(&self, _: &Session, _: &Observation, count: &usize) -> Result<usize, DeployError> {
        Ok(*count)
    }

    fn report(&self, _: &Session, _: &Observation, _: &usize, changes: usize) -> Result<(), DeployError> {
        self.0.store(changes, Relaxed);
        Ok(())
    }
}

async fn change<P: Planner>(pool: &VirtualPool, state: &std::path::Path, planner: &P) -> Planned<P::Sequence> {
    let project = &project(File::Shop(Shop {
        version: 1,
        ..Shop::default()
    }));
    let operator = operator(state);
    let work = while_holding("shop", &operator, "own", async |lock, operator| {
        let command = Command {
            project,
            operator,
            name: None,
            words: "own",
        };
        Ok(command.change_with(planner, lock).await?.planned)
    });
    pool.client("other").run(Box::pin(work)).await.unwrap().unwrap()
}

#[test]
fn released_planners_plan_change_and_report() {
    let recording = Recording::all().pop().unwrap();
    let state = recording.state_directory();
    prepare(&recording.pool(), async |pool| {
        let from_file = FromFile {
            intent: &Intent::Apply(UpOptions::default()),
            contents: None,
            words: "own",
        };
        assert!(!change(pool, state.path(), &from_file).await.plan.is_empty());
        assert!(change(pool, state.path(), &from_file).await.plan.is_empty());
        let counting = Counting(AtomicUsize::new(0));
        let count = change(pool, state.path(), &counting).await.sequence;
        assert!(count > 0 && counting.0.into_inner() == count);
    });
}
