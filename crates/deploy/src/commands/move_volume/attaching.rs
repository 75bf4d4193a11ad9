//! Moves a Cinder volume, which the pipeline detaches and attaches. Swarm services follow by
//! themselves.

use std::collections::BTreeMap;

use crate::error::DeployError;
use crate::lock::held::Held;
use crate::pipeline::Planned;
use crate::pipeline::volume_changes::VolumeChanges;
use crate::session::Session;
use hoist_compose::Project;
use hoist_compose::model::cinder;
use hoist_engine::observation::ObservedNode;
use hoist_engine::{Observation, labels};
use hoist_plan::operations::volume_move::{MovingVolume, Stage, VolumeMove, VolumeMoveError};
use hoist_plan::{Intent, Plan};

/// Returns the name of the Cinder volume with this key or name.
pub fn volume<'a>(project: &'a Project, word: &str) -> Option<&'a str> {
    let (_, found) = project
        .volumes
        .iter()
        .find(|(key, own)| own.cinder.is_some() && (*key == word || own.name == word))?;
    Some(&found.name)
}

pub async fn plan(
    session: &Session,
    observed: &Observation,
    name: &str,
    to: &str,
) -> Result<Planned<VolumeMove>, DeployError> {
    if ObservedNode::of_host(observed.nodes(), to).is_none() {
        return Err(DeployError::VolumeMove(VolumeMoveError::NoSuchHost {
            host: to.to_owned(),
            known: observed
                .nodes()
                .iter()
                .map(|node| node.host_name().to_owned())
                .collect(),
        }));
    }
    let volumes = VolumeChanges::to_host(session, observed, name, to).await?;
    let on_target = MovingVolume {
        key: name.to_owned(),
        name: name.to_owned(),
        stage: Stage::OnTarget,
    };
    let moving = VolumeMove {
        to: to.to_owned(),
        volumes: Vec::from_iter(volumes.changes.is_empty().then_some(on_target)),
        services: Vec::new(),
        stale_marks: Vec::new(),
        attached: volumes.changes.clone(),
    };
    let mut planned = Planned::new(Plan::default(), moving);
    volumes.add_to(&mut planned, session, observed);
    // After an interruption, the volume may be there while its services are not.
    let users = session
        .project
        .services
        .values()
        .filter(|service| cinder::of_service(service).any(|own| own == name));
    planned.services.extend(users.map(|service| service.name.clone()));
    planned.sequence.services = planned.services.iter().cloned().collect();
    Ok(planned)
}

/// Creates the containers that Hoist places on the new host. Returns the number of changes.
pub async fn move_containers(
    held: &Held,
    session: &Session,
    observed: Observation,
    planned: VolumeMove,
) -> Result<usize, DeployError> {
    let elsewhere = observed.replica_containers().filter(|found| found.host != planned.to);
    let moves = elsewhere.filter_map(|found| {
        let service = planned.services.iter().find(|own| *own == found.service())?;
        Some((
            (
                service.clone(),
                found.labels.get(labels::CONTAINER_NUMBER)?.parse().ok()?,
            ),
            planned.to.clone(),
        ))
    });
    let containers: BTreeMap<(String, u64), String> = moves.collect();
    if containers.is_empty() {
        return Ok(0);
    }
    session
        .change(
            held,
            &Intent::Move {
                containers,
                volumes: [].into(),
            },
        )
        .await
}
