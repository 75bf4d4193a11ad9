//! Deletes the volumes of a project for `down --volumes`.

use std::collections::BTreeSet;

use super::PoolVolumes;
use crate::error::DeployError;
use crate::lock::held::Held;
use crate::operator::Operator;
use crate::pool;
use hoist_compose::Project;
use hoist_compose::model::{GroupProvider, cinder};
use hoist_engine::{Engines, Observation};
use hoist_hosts::{ResourceAction, ResourceChange};
use hoist_plan::operations::cloud_volumes::{VolumeChange, constraints, named_in};
use hoist_plan::{DownPlanOptions, left_running};

/// The volumes that `down` deletes.
pub struct VolumeRemoval<'a> {
    project: &'a Project,
    /// `None`: all of the project.
    named: Option<BTreeSet<String>>,
    /// Those of services that stay.
    kept: BTreeSet<String>,
}

impl<'a> VolumeRemoval<'a> {
    /// `None` if the command deletes no volume of a cloud.
    pub fn of(project: &'a Project, observed: &Observation, what: &DownPlanOptions) -> Option<Self> {
        project
            .hosts
            .values()
            .find(|group| what.volumes && matches!(group.provider, GroupProvider::Openstack(_)))?;
        let left = left_running(project, observed, what);
        let services = observed.services.iter().filter(|found| {
            found
                .labels
                .get(hoist_engine::labels::SERVICE)
                .is_some_and(|name| left.contains(name.as_str()))
        });
        let containers = observed
            .containers
            .iter()
            .filter(|found| left.contains(found.service()));
        let kept = services
            .flat_map(|found| named_in(constraints(found)))
            .map(str::to_owned);
        let chosen = project
            .services
            .values()
            .filter(|service| what.is_chosen(&service.name));
        let named: BTreeSet<_> = chosen.flat_map(cinder::of_service).map(str::to_owned).collect();
        let is_whole = what.whole && what.services.is_empty();
        (is_whole || !named.is_empty()).then(|| VolumeRemoval {
            project,
            named: (!is_whole).then_some(named),
            kept: kept
                .chain(containers.flat_map(|found| found.details.mounts.clone()))
                .collect(),
        })
    }
}

/// Returns the changes, with sizes in GiB.
pub async fn plan(
    own: Option<&VolumeRemoval<'_>>,
    operator: &Operator,
    engines: &Engines,
) -> Result<Vec<(ResourceChange, u64)>, DeployError> {
    let Some(own) = own else { return Ok(Vec::new()) };
    let (providers, mut changes) = (pool::providers(own.project, operator)?, Vec::new());
    let Some(pool) = PoolVolumes::survey(operator, Some(&providers), engines).await? else {
        return Ok(changes);
    };
    let mut kept = own.kept.clone();
    if let Some(manager) = &engines.manager {
        let mut others = manager.services(&[]).await?;
        others.retain(|found| found.labels.get(hoist_engine::labels::PROJECT) != Some(&own.project.name));
        kept.extend(
            others
                .iter()
                .flat_map(|found| named_in(constraints(found)))
                .map(str::to_owned),
        );
    }
    for (name, volume) in Vec::from_iter(pool.survey.own()) {
        let is_named = own.named.as_ref().is_none_or(|named| named.contains(name));
        if volume.project() != Some(&own.project.name) || !is_named || kept.contains(name) {
            continue;
        }
        pool.survey.check_unique(name)?;
        let (change, why) = if volume.is_borrowed() {
            (
                ResourceAction::Change,
                "detached and kept, because Hoist has not created it",
            )
        } else {
            (ResourceAction::Remove, "deleted with its data")
        };
        changes.push((
            ResourceChange {
                kind: "Cinder volume",
                name: name.to_owned(),
                change,
                why: why.into(),
            },
            volume.size,
        ));
    }
    Ok(changes)
}

/// Detaches and deletes the volumes of a plan. Returns their number.
pub async fn run(
    held: &Held,
    project: &Project,
    operator: &Operator,
    engines: &Engines,
    changes: &[ResourceChange],
) -> Result<usize, DeployError> {
    let providers = pool::providers(project, operator)?;
    let Some(pool) = PoolVolumes::survey(operator, Some(&providers), engines).await? else {
        return Ok(0);
    };
    for (name, volume) in Vec::from_iter(pool.survey.own()) {
        let Some(change) = changes.iter().find(|change| change.name == name) else {
            continue;
        };
        if volume.server().is_some() {
            let detaching = VolumeChange {
                name: name.to_owned(),
                existing: Some(volume.clone()),
                ..VolumeChange::default()
            };
            Box::pin(pool.change(held, &detaching)).await?;
        }
        pool.label(name, None).await?;
        pool.cinder.remove(volume).await?;
        pool.note(format!("Cinder volume `{name}`: {}", change.why));
    }
    Ok(changes.len())
}
