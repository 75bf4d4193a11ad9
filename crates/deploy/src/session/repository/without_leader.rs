//! Lists the snapshots while the cluster has no leader, which is when an operator needs them most. restic runs
//! in a plain container, so one engine that answers is enough.

use std::sync::Arc;

use super::scratch::Scratch;
use super::snapshots::Snapshot;
use crate::error::DeployError;
use crate::operator::Operator;
use crate::pool::{Pool, PoolSurvey};
use crate::session::Session;
use crate::state::contents::Contents;
use hoist_compose::Project;
use hoist_engine::observation::{Cluster, ObservedNode};
use hoist_engine::{Engine, Engines, labels, observe};
use hoist_plan::resources::images;

/// Returns the snapshots, none of them marked as that of another pool.
pub(crate) async fn list(
    project: &Arc<Project>,
    operator: &Operator,
    survey: &PoolSurvey,
    builder: Option<Engine>,
) -> Result<Vec<Snapshot>, DeployError> {
    let answers = |host: &String| survey.quorum.answers.get(host).is_some_and(|answer| answer.is_member());
    let Some((host, engine)) = survey.engines.hosts.iter().find(|(host, _)| answers(host)) else {
        return Err(survey.not_ready(project));
    };
    let mut engines = Engines {
        manager: None,
        hosts: [(host.clone(), engine.clone())].into(),
    };
    let mut observed = observe::observe(&engines, &project.name, &images::names(project), builder.as_ref()).await?;
    // The plan must copy the secrets to the host, as it does on any pool.
    let node = ObservedNode {
        name: host.clone(),
        labels: [(labels::HOST.to_owned(), host.clone())].into(),
        ready: true,
        active: true,
        ..ObservedNode::default()
    };
    observed.cluster = Some(Cluster {
        id: String::new(),
        nodes: vec![node],
    });
    // Questions to registries need no leader.
    engines.manager = Some(engine.clone());
    let pool = Pool {
        engines,
        ..survey.as_it_is()
    };
    let session = Session::new(project, operator, pool, builder, Contents::read(project)?)?;
    let scratch = Scratch::on(&session, host)?.without_lock().with_state(observed.clone());
    let mut all = super::snapshots(&scratch, &observed, project).await?;
    all.iter_mut().for_each(Snapshot::forget_cluster);
    operator
        .events
        .warn("the cluster has no leader, so the list does not say which snapshots are of another pool with this name");
    Ok(all)
}
