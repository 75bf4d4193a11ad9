//! Finds the data that a pool has lost with its hosts.

use super::PoolSurvey;
use crate::data::remembered;
use crate::operator::Operator;
use hoist_compose::Project;
use hoist_engine::Observation;
use hoist_plan::data::{self, LostData};

/// Returns the data of a project on hosts that are gone, or down although their provider has not
/// stopped them. Without a cluster, `observed` is empty, and only missing machines count.
pub fn lost(project: &Project, operator: &Operator, survey: &PoolSurvey, mut observed: Observation) -> Vec<LostData> {
    remembered::add(project, operator, &mut observed);
    let machine = |name: &str| survey.existing.iter().find(|host| host.name == name);
    let is_missing =
        |name: &str| machine(name).is_none() && survey.difference.create.iter().any(|new| new.name == name);
    if let Some(cluster) = &mut observed.cluster {
        cluster.nodes.retain(|node| !is_missing(node.host_name()));
    }
    let mut lost = data::lost(project, &observed);
    lost.retain(|lost| match observed.cluster {
        Some(_) => machine(&lost.host).is_none_or(|host| host.running),
        None => is_missing(&lost.host),
    });
    lost
}

/// Shows what [`lost`] returns, with the ways on.
pub fn warn_of_lost(project: &Project, operator: &Operator, survey: &PoolSurvey, observed: Observation) {
    for lost in lost(project, operator, survey, observed) {
        warn(&lost, operator);
    }
}

pub(crate) fn warn(lost: &LostData, operator: &Operator) {
    operator.events.warn_with(lost.to_string(), lost.hint());
}
