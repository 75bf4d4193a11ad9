//! Runs the steps of both plans in their order. The steps of one [`Turn`] run in one call.

use std::time::Duration;

use super::planner::CommandStep;
use super::{port_rules, volume_changes};
use crate::error::DeployError;
use crate::hosts::cloud_volumes::removal;
use crate::hosts::handover::Handover;
use crate::hosts::make_ready::HostSteps;
use crate::hosts::{on_request, trust};
use crate::lock::held::Held;
use crate::session::Session;
use crate::step_context::StepContext;
use crate::steps::{dns_records, execute, resources, stop_timeout};
use hoist_engine::Observation;
use hoist_engine::observation::ObservedContainer;
use hoist_hosts::HostError;
use hoist_plan::{Action, Plan, Step, Turn};

/// What the steps of a plan work on.
pub(super) enum Target<'a, 'b> {
    Hosts(&'b mut HostSteps<'a>),
    Services(&'b mut ServiceSteps<'a>),
}

pub(super) struct ServiceSteps<'a> {
    pub session: &'a Session,
    pub observed: &'a Observation,
    /// `None` if the planner runs the steps on the engines.
    pub plan: Option<&'a Plan>,
    pub context: StepContext,
    pub command_step: Option<CommandStep>,
    pub kills: (Vec<&'a ObservedContainer>, Option<Duration>),
    /// A name of the file does not lead to the pool.
    pub failed_records: Option<HostError>,
}

/// Returns the number of changes. Ends at the first turn that fails.
pub(super) async fn run(held: &Held, steps: &[Step], mut target: Target<'_, '_>) -> Result<usize, DeployError> {
    let (mut changes, mut rest) = (0, steps);
    for turn in steps.chunk_by(|one, next| one.action.turn() == next.action.turn() && one.action.turn() != Turn::Alone)
    {
        // One call runs all steps on the engines, so it waits for the other steps among them.
        rest = &rest[turn.len()..];
        if [turn, rest].map(|own| own.iter().any(|step| step.action.turn() == Turn::Engines)) == [true; 2] {
            continue;
        }
        changes += match (&turn[0].action, &mut target) {
            (Action::RenewCertificates, Target::Hosts(on)) => trust::renew(held, on.survey, on.operator).await,
            (_, Target::Hosts(on)) => Box::pin(on.run(held, turn)).await.map(|()| 0)?,
            (_, Target::Services(on)) => Box::pin(on.run(held, turn)).await?,
        };
    }
    Ok(changes)
}

impl ServiceSteps<'_> {
    async fn run(&mut self, held: &Held, turn: &[Step]) -> Result<usize, DeployError> {
        let (session, observed) = (self.session, self.observed);
        let (project, operator, pool) = (&*session.project, &session.operator, &session.pool);
        let survey = || session.survey.as_deref().expect("only a pool has such steps");
        let handover = || Handover::of(held, operator, &survey().providers, pool);
        let command_step = |action| self.command_step.expect("its planner says how it runs")(held, session, action);
        let hosts = Vec::from_iter(turn.iter().filter_map(|step| step.action.host()));
        match &turn[0].action {
            Action::DrainHost { .. } => on_request::drain(handover(), &pool.hosts, &hosts).await,
            Action::ActivateHost { .. } => on_request::activate(handover(), &hosts).await,
            Action::LabelHost { host, change } => on_request::label(handover(), host, change).await,
            Action::RemoveHost { .. } => on_request::remove(held, project, operator, survey(), &hosts).await,
            Action::OpenPorts { ports, .. } => {
                resources::update_ports(held, operator, &survey().providers, ports).await
            }
            Action::ClosePorts { ports, .. } => {
                port_rules::close(held, operator, &survey().providers, ports, observed).await
            }
            Action::ChangeCloudVolumes { changes } => volume_changes::apply(held, session, changes).await,
            Action::RemoveCloudVolumes { changes } => {
                removal::run(held, project, operator, &pool.engines, changes).await
            }
            action @ Action::RemovePreview { .. } => command_step(action).await,
            action @ Action::RestoreData { .. } => {
                // Images need no data, so their own steps later find them on the hosts.
                let images = self.plan.map(Plan::first_images).unwrap_or_default();
                let (restored, sent) = tokio::join!(command_step(action), execute::run(held, &images, &self.context));
                sent.and(restored)
            }
            Action::SettleBalancer { applies_file, .. } => handover().settle_balancer(*applies_file).await,
            Action::SettleRecords { checks_all, .. } => {
                let settling = dns_records::settle(handover().records().await?, project, observed, *checks_all);
                let changes;
                (changes, self.failed_records) = settling.await?;
                Ok(changes)
            }
            _ => {
                let Some(plan) = self.plan else { return Ok(0) };
                let (replicas, timeout) = self.kills.clone();
                stop_timeout::during(
                    &self.context,
                    replicas,
                    timeout,
                    execute::run(held, plan, &self.context),
                )
                .await
            }
        }
    }
}
