//! Plans and makes the changes of volumes that the services of one project need.

use std::collections::BTreeSet;

use crate::error::DeployError;
use crate::hosts::cloud_volumes::{PoolVolumes, refusal, tolerate_pending_stop};
use crate::lock::held::Held;
use crate::operator::Operator;
use crate::pipeline::Planned;
use crate::pool::PoolSurvey;
use crate::session::Session;
use hoist_compose::model::{Project, Volume, cinder};
use hoist_engine::Observation;
use hoist_plan::backups::continuity;
use hoist_plan::operations::cloud_volumes::{VolumeChange, VolumePlanner, constraints, named_in, of_node};
use hoist_plan::{Action, Intent, Note, Step};

/// The changes that come before the steps of a plan.
#[derive(Debug, Default)]
pub struct VolumeChanges {
    pub changes: Vec<VolumeChange>,
    notes: Vec<String>,
}

async fn survey(session: &Session) -> Result<PoolVolumes<'_>, DeployError> {
    required(PoolVolumes::survey(&session.operator, session.providers.as_deref(), &session.pool.engines).await?)
}

/// Fails before new servers are billed if the cloud cannot provide the volumes of a file.
pub async fn check_before_hosts(project: &Project, operator: &Operator, hosts: &PoolSurvey) -> Result<(), DeployError> {
    let wanted = Vec::from_iter(
        project
            .volumes
            .values()
            .filter_map(|own| Some((&own.name, own.cinder.as_ref()?))),
    );
    if wanted.is_empty() || hosts.difference.create.len() == hosts.difference.stopped.len() {
        return Ok(());
    }
    let pool = required(PoolVolumes::survey(operator, Some(&hosts.providers), &hosts.engines).await?)?;
    let mut sizes = Vec::new();
    for (name, wanted) in wanted {
        if pool.survey.find(name, wanted)?.is_none() {
            sizes.extend(wanted.size);
            if let Some(kind) = &wanted.kind {
                pool.cinder.type_name(kind).await?;
            }
        }
    }
    Ok(pool.cinder.check_quota(sizes.len() as u64, sizes.iter().sum()).await?)
}

fn required(found: Option<PoolVolumes<'_>>) -> Result<PoolVolumes<'_>, DeployError> {
    found.ok_or_else(|| {
        let message = "`driver: cinder` needs the volume service (Cinder), which the cloud does not have";
        refusal(
            message.to_owned(),
            "remove `driver` and `driver_opts` to keep the data on the disk of a host",
        )
    })
}

impl VolumeChanges {
    /// Plans the volumes of the services that an intent involves, and checks them with the cloud.
    pub async fn plan(session: &Session, observed: &Observation, intent: &Intent) -> Result<Self, DeployError> {
        let (project, mut planned) = (&*session.project, VolumeChanges::default());
        let mut names = BTreeSet::new();
        for service in project.services.values() {
            names.extend(cinder::of_service(service).filter(|_| intent.involves(project, service)));
        }
        if names.is_empty() {
            return Ok(planned);
        }
        let pool = survey(session).await?;
        let mut planner = VolumePlanner::of_file(&pool.survey, project, observed, intent);
        for (key, volume) in &project.volumes {
            let Some(mut wanted) = volume.cinder.clone().filter(|_| names.contains(volume.name.as_str())) else {
                continue;
            };
            let existing = planner.want(&volume.name, wanted.clone())?;
            check_no_data_is_left(key, volume, existing.is_some(), observed, intent)?;
            let present = existing.and_then(|found| found.volume_type.as_ref());
            if let Some(kind) = wanted.kind.as_ref().filter(|kind| Some(*kind) != present)
                && let kind = pool.cinder.type_name(kind).await?
                && let Some(present) = present.filter(|present| **present != kind)
            {
                planned.notes.push(format!(
                    "volume `{key}` keeps the type `{present}`; `openstack volume set --type` changes it"
                ));
            }
            if let Some(found) = existing.filter(|found| wanted.size.is_some_and(|size| size < found.size)) {
                planned.notes.push(format!(
                    "volume `{key}` keeps its {} GiB, because a volume cannot shrink",
                    found.size
                ));
            }
            if existing.is_some() && intent.keeps_definitions() {
                wanted.size = None;
                planner.want(&volume.name, wanted)?;
            }
        }
        for name in names {
            planned.changes.extend(planner.place(name, |_| true)?);
        }
        let new = planned
            .changes
            .iter()
            .filter(|change| change.existing.is_none())
            .count();
        let growth = planned.changes.iter().map(VolumeChange::growth).sum();
        pool.cinder.check_quota(new as u64, growth).await?;
        Ok(planned)
    }

    /// Plans the move of an existing volume to a host.
    pub async fn to_host(
        session: &Session,
        observed: &Observation,
        name: &str,
        host: &str,
    ) -> Result<Self, DeployError> {
        let pool = survey(session).await?;
        let as_deployed = Intent::Move {
            containers: [].into(),
            volumes: [].into(),
        };
        let mut planner = VolumePlanner::of_file(&pool.survey, &session.project, observed, &as_deployed);
        planner.want(name, cinder::CinderVolume::default())?;
        Ok(VolumeChanges {
            changes: planner.place(name, |other| other == host)?,
            notes: Vec::new(),
        })
    }

    /// Puts the changes before a plan, which then also answers for their services.
    pub fn add_to<Sequence>(mut self, planned: &mut Planned<Sequence>, session: &Session, observed: &Observation) {
        for (name, service) in &session.project.services {
            for change in self
                .changes
                .iter()
                .filter(|change| cinder::of_service(service).any(|own| own == change.name))
            {
                planned.services.insert(name.clone());
                let mut all = observed.replicas.iter().chain(observed.replica_containers());
                if change.detaches() && all.any(|found| found.service() == name && found.is_running()) {
                    planned.outages.push(format!(
                        "service `{name}` stops while volume `{}` is detached",
                        change.name
                    ));
                }
            }
        }
        for (key, volume) in &session.project.volumes {
            if self
                .changes
                .iter()
                .any(|own| own.name == volume.name && own.existing.is_none())
            {
                continuity::start_empty(&mut planned.plan, &session.project, observed, key);
            }
        }
        planned.plan.notes.extend(self.notes.drain(..).map(Note::of));
        if !self.changes.is_empty() {
            planned.plan.cloud_volumes.clone_from(&self.changes);
            (planned.plan).put_first(vec![Step::new(
                Action::ChangeCloudVolumes { changes: self.changes },
                "",
            )]);
        }
    }
}

/// Returns the number of changes.
pub async fn apply(held: &Held, session: &Session, changes: &[VolumeChange]) -> Result<usize, DeployError> {
    let applied = Box::pin(survey(session).await?.apply(held, changes)).await;
    tolerate_pending_stop(&session.operator, applied.map(|()| changes.len()))
}

/// Fails if the services would start on an empty volume although they had data.
fn check_no_data_is_left(
    key: &String,
    volume: &Volume,
    exists: bool,
    observed: &Observation,
    intent: &Intent,
) -> Result<(), DeployError> {
    let name = &volume.name;
    let mut others = observed
        .volumes
        .iter()
        .filter(|found| !cinder::is_device(found.options.get("device")));
    let recorded = observed
        .data_records
        .iter()
        .filter(|record| record.name == *name)
        .flat_map(|record| record.holders.keys());
    let mut unseen = recorded.filter(|host| !exists && !observed.images.contains_key(*host));
    if let Some(host) = others
        .find(|found| found.name == *name)
        .map(|found| &found.host)
        .or(unseen.next())
    {
        let hint = "give the Cinder volume another key, mount both in the service, and copy the data";
        return Err(refusal(
            format!("volume `{key}` has its data on host `{host}`, and cannot become a Cinder volume"),
            hint,
        ));
    }
    let deployed = observed.services.iter().flat_map(|found| named_in(constraints(found)));
    let was_used = deployed
        .chain(observed.nodes().iter().flat_map(of_node))
        .any(|own| own == name);
    let gives_up = intent
        .up()
        .is_some_and(|up| up.start_empty.iter().any(|word| word == key || word == name));
    if was_used && !exists && !gives_up {
        let hint = format!(
            "restore it in the cloud under the name `{name}`, or start without the data with `hoist up --start-empty {key}`"
        );
        return Err(refusal(
            format!("volume `{key}` was in use, but the cloud no longer has it"),
            hint,
        ));
    }
    Ok(())
}
