//! Takes the volumes of all projects off hosts that are drained, removed or dead. Reads no Compose
//! file.

use std::time::Duration;

use super::{PoolVolumes, refusal, services};
use crate::error::DeployError;
use crate::event::Event;
use crate::hosts::drain_host;
use crate::lock::held::Held;
use crate::operator::Operator;
use crate::pool::PoolSurvey;
use hoist_engine::observation::ObservedNode;
use hoist_engine::quorum::QuorumAnswer;
use hoist_engine::{Engines, labels};
use hoist_hosts::Providers;
use hoist_plan::operations::cloud_volumes::{VolumeChange, VolumePlanner, constraints, named_in, of_node};
use hoist_plan::swarm::replicas;

/// The cluster notices a dead host within this time.
const NOTICE_LIMIT: Duration = Duration::from_secs(30);

/// What becomes of a volume that no other host can take.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Stranded {
    Stays,
    /// It is detached, because its host comes back as a new machine.
    Waits,
    Fails,
}

/// The hosts of a pool, for commands that change them.
#[derive(Clone, Copy)]
pub struct Evacuation<'a> {
    held: &'a Held,
    operator: &'a Operator,
    providers: &'a Providers,
    engines: &'a Engines,
}

impl<'a> Evacuation<'a> {
    pub fn new(held: &'a Held, operator: &'a Operator, providers: &'a Providers, engines: &'a Engines) -> Self {
        Evacuation {
            held,
            operator,
            providers,
            engines,
        }
    }

    /// Moves the volumes off these hosts, attaches those that services wait for, and waits until
    /// their services run. Returns the number of changes.
    pub async fn leave(self, hosts: &[&str], stranded: Stranded) -> Result<usize, DeployError> {
        let changes = Box::pin(self.move_volumes(hosts, stranded)).await?;
        let Some(manager) = self.engines.manager.as_ref().filter(|_| !changes.is_empty()) else {
            return Ok(0);
        };
        for service in manager.services(&[labels::PROJECT]).await? {
            let host = services::change_of(&service, &changes).and_then(|change| change.to.as_ref());
            if let Some(host) = host.filter(|_| !replicas::is_job(&service.spec)) {
                let starting = drain_host::until_running(manager, &service, self.operator);
                self.operator
                    .unless_interrupted("the Cinder volumes", starting)
                    .await?
                    .map_err(|reason| {
                        let message = format!(
                            "service {} does not start with its volume on `{host}`: {reason}",
                            service.name
                        );
                        refusal(message, "run `hoist up` with the file of its project")
                    })?;
            }
        }
        Ok(changes.len())
    }

    /// Does the same as [`Self::leave`] without waiting, for an `up` that has yet to bring images.
    pub async fn move_volumes(self, hosts: &[&str], stranded: Stranded) -> Result<Vec<VolumeChange>, DeployError> {
        let Some(manager) = self.providers.cloud().and(self.engines.manager.as_ref()) else {
            return Ok(Vec::new());
        };
        let (nodes, services) = tokio::try_join!(manager.nodes(), manager.services(&[labels::PROJECT]))?;
        let has_volumes = nodes.iter().any(|node| of_node(node).next().is_some())
            || services
                .iter()
                .any(|found| named_in(constraints(found)).next().is_some());
        let providers = has_volumes.then_some(self.providers);
        let Some(pool) = PoolVolumes::survey(self.operator, providers, self.engines).await? else {
            return Ok(Vec::new());
        };
        let (mut planner, mut changes) = (VolumePlanner::new(&pool.survey, &nodes, &services), Vec::new());
        for volume in planner.to_evacuate(hosts) {
            // Containers that Hoist has placed move with the next `up`, and so do their volumes.
            if planner.is_used(&volume) {
                match planner.place(&volume, |host| !hosts.contains(&host)) {
                    Ok(moves) => {
                        changes.extend(moves);
                        continue;
                    }
                    Err(error) if stranded == Stranded::Fails => return Err(error.into()),
                    Err(error) => self.operator.events.emit(Event::Warning {
                        message: error.to_string(),
                        hint: error.hint(),
                    }),
                }
            }
            if stranded != Stranded::Stays {
                changes.extend(planner.put(&volume, None));
            }
        }
        pool.apply(self.held, &changes).await.map(|()| changes)
    }
}

/// Returns the hosts that have volumes, and do not answer this machine.
pub fn silent_holders(survey: &PoolSurvey) -> Vec<&str> {
    let holders = survey.nodes.iter().filter(|node| of_node(node).next().is_some());
    let is_silent = |host: &&str| !survey.quorum.answers.get(*host).is_some_and(QuorumAnswer::is_member);
    holders
        .map(ObservedNode::host_name)
        .filter(|host| is_silent(host) && survey.providers.cloud().is_some())
        .collect()
}

/// Moves the volumes off hosts that neither the cluster nor this machine hears from. Returns the
/// number of changes; the hosts are off then.
pub async fn rescue(held: &Held, operator: &Operator, survey: &PoolSurvey) -> Result<usize, DeployError> {
    let mut silent = silent_holders(survey);
    let Some(manager) = survey.engines.manager.as_ref().filter(|_| !silent.is_empty()) else {
        return Ok(0);
    };
    let wait = operator.wait_for(
        "the cluster to notice a silent host with Cinder volumes",
        NOTICE_LIMIT,
        Duration::from_secs(1),
    );
    loop {
        let nodes = manager.nodes().await?;
        let is_down =
            |host: &&str| ObservedNode::of_host(&nodes, host).is_some_and(|node| !node.ready && !node.unknown);
        if silent.iter().all(is_down) || !wait.again().await.map_err(|stop| stop.during("the hosts"))? {
            silent.retain(is_down);
            break;
        }
    }
    let evacuation = Evacuation::new(held, operator, &survey.providers, &survey.engines);
    let moved = Box::pin(evacuation.move_volumes(&silent, Stranded::Stays)).await;
    super::tolerate_pending_stop(operator, moved.map(|all| all.len()))
}
