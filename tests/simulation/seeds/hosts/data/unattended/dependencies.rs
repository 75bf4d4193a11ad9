//! Tests the jobs that `hoist run` runs before a job.

use std::sync::Arc;

use hoist::deploy::commands::run::EarlierJobs;
use hoist::deploy::{DeployError, Operator};
use hoist::plan::UpOptions;
use hoist_compose::Project;
use hoist_engine::labels;

use super::{Lab, deployed};
use crate::seeds::commands::Ending;
use crate::seeds::hosts::connections::run_as;

const JOBS: &str = "
x-job: &job {<<: *all, command: ['true'], triggers: {manual: true}}
jobs:
  report: {<<: *job, volumes: ['data:/report'], depends_on: {load: {condition: service_completed_successfully}}}
  load: {<<: *job, volumes: ['data:/load'], depends_on: [fetch, clean]}
  clean: {<<: *job, volumes: ['data:/clean'], depends_on: [fetch]}
  fetch: {<<: *job, volumes: ['data:/fetch']}";

async fn run_before_report(project: &Arc<Project>, operator: &Operator) -> Result<(), DeployError> {
    let earlier = EarlierJobs::of(project, "report", false)?;
    earlier.run(UpOptions::default().images, true, operator).await
}

impl Lab {
    /// Runs the jobs before `report` of this file.
    async fn before_report(&mut self, jobs: &str) -> Ending {
        self.write("", jobs);
        let work = async |operator: &Operator| run_before_report(&self.project, operator).await;
        self.session.command("run", work).await
    }

    /// Returns the jobs that have started, in order, by the targets of their mounts.
    fn started(&self) -> Vec<String> {
        let pool = &self.world.pool;
        pool.with(|state| Vec::from_iter(state.marker_reads().iter().map(|read| read.target[1..].to_owned())))
    }
}

#[test]
fn dependencies_run_once_and_in_order_but_not_at_up() {
    deployed(1, "", JOBS, async |lab| {
        assert!(lab.started().is_empty());
        assert_eq!(lab.before_report(JOBS).await, Ending::Succeeded);
        assert_eq!(lab.started(), ["fetch", "clean", "load"]);
        let changes = lab.changes();
        lab.up(UpOptions::default()).await;
        assert_eq!(lab.changes(), changes);
    });
}

#[test]
fn failed_dependency_ends_the_command_unless_optional() {
    let failing = JOBS.replace("fetch: {", "fetch: {command: [sh, -c, 'exit 3'], ");
    deployed(1, "", &failing, async |lab| {
        let ending = lab.before_report(&failing).await;
        assert!(
            matches!(&ending, Ending::Failed(error) if error.contains("job `fetch` has failed: exited with code 3")),
            "{ending:?}"
        );
        let optional = failing.replace("successfully", "successfully, required: false");
        assert_eq!(lab.before_report(&optional).await, Ending::Succeeded);
        assert_eq!(lab.started(), ["fetch", "fetch"]);
        let warnings = lab.session.warnings.concat();
        assert!(
            warnings.contains("optional job `load` has failed: it needs `fetch`"),
            "{warnings}"
        );
    });
}

#[test]
fn scheduled_dependency_needs_manual_runs_and_the_controller() {
    let scheduled = JOBS.replace("clean: {", "clean: {triggers: {schedule: ['0 3 29 2 *']}, ");
    deployed(1, "", &scheduled, async |lab| {
        let operator = crate::seeds::commands::operator(lab.session.state.path());
        let run = run_as(
            "operator",
            &lab.session.machines,
            Box::pin(run_before_report(&lab.project, &operator)),
        );
        let (outcome, ()) = tokio::join!(run, lab.control(60));
        outcome.unwrap().unwrap();
        assert_eq!(lab.started(), ["fetch", "clean", "load"]);
        assert!(lab.state().await.last.is_some());

        lab.write("", &scheduled.replace("{schedule:", "{manual: false, schedule:"));
        let is_refused = |name, no_deps| EarlierJobs::of(&lab.project, name, no_deps).is_err();
        assert!(is_refused("clean", true) && is_refused("report", false));
        assert!(!is_refused("report", true) && !is_refused("fetch", false));
    });
}

#[test]
fn run_does_not_deploy_the_schedule_of_a_dependency() {
    deployed(1, "", JOBS, async |lab| {
        let more = format!(
            "{JOBS}\n  fetch-more: {{<<: *job, volumes: ['data:/more'], triggers: {{schedule: ['* * * * *']}}}}"
        );
        let more = more.replace("[fetch]", "[fetch-more]");
        assert_eq!(lab.before_report(&more).await, Ending::Succeeded);
        let deployed = lab.connected(async |engine| engine.services(&[labels::JOB]).await.unwrap().len());
        assert_eq!((lab.started().len(), deployed.await), (4, Some(4)));
    });
}
