//! Plans the copy of an anonymous volume into the named volume that takes its place.
//!
//! Swarm deletes the anonymous volume as soon as its replica is gone. So the volume's record names the original, and a
//! container holds it, from before the first step until the copy is verified. The next `up` completes an interrupted
//! copy from there. It also makes the copies that `stop` and `down` have postponed: see [`keep_through_stop`].

use std::collections::BTreeSet;

use super::DataSource;
use super::implicit::{self, is_at};
use super::location::Location;
use crate::plan_builder::{PlanBuilder, StepId};
use crate::resources::anonymous_volumes::{self, AnonymousData};
use crate::running_service::RunningService;
use crate::{Action, Note, Plan, VolumePlan, engine_types};
use hoist_compose::model::{MountKind, Project, Service};
use hoist_engine::data_records::{AnonymousVolume, DataHolder, DataRecord};
use hoist_engine::observation::ObservedNode;
use hoist_engine::{Observation, labels, volume_copy};

/// The copy of one anonymous volume, during which its service is stopped.
#[derive(Debug, Clone)]
pub struct CarryOver {
    pub service: String,
    /// The id of the Swarm service, if the replica belongs to one.
    pub id: Option<String>,
    pub from: AnonymousVolume,
    pub to: VolumePlan,
}

/// Adds the copies that a service needs after the steps of `before`, and adds them to those.
pub(crate) fn push(builder: &mut PlanBuilder<'_>, service: &Service, before: &mut Vec<StepId>) {
    let (project, observed, intent) = (builder.project(), builder.observed(), builder.intent());
    // The previous version that an upgrade keeps would come back without the data.
    if !intent.redefines(project, service, observed) || intent.in_service().is_some() {
        return;
    }
    let Some([host]) = builder.pins().of_service(service) else {
        return;
    };
    let host = host.clone();
    for mount in &service.mounts {
        let MountKind::Volume {
            volume: Some(key),
            subpath: None,
            ..
        } = &mount.kind
        else {
            continue;
        };
        let Some(volume) = project.volumes.get(key) else {
            continue;
        };
        if !volume.is_local() || volume.external || !volume.driver_opts.is_empty() || volume.name.contains("{{") {
            continue;
        }
        let source = super::of_volume(project, key);
        let running = anonymous_volumes::with_data(observed, &service.name);
        let running: Vec<_> = running.iter().filter(|found| is_at(mount, &found.target)).collect();
        let location = Location::of(project, &source, observed);
        let from = match (interrupted(location), &running[..]) {
            _ if intent.gives_up(&source) || intent.renews_volumes_of(&service.name) => continue,
            (Some(from), _) => from.clone(),
            (None, [only]) if location.hosts_with_files().is_empty() => only.volume.clone(),
            (None, _) => continue,
        };
        let reason = format!("keeps the data of `{}` at `{}`", service.name, mount.target);
        let carry_over = Box::new(CarryOver {
            service: service.name.clone(),
            id: RunningService::of(observed, &service.name)
                .service
                .map(|found| found.id.clone()),
            from,
            to: VolumePlan {
                name: volume.name.clone(),
                host: host.clone(),
                request: engine_types::volume_request(project, key, volume, true),
            },
        });
        before.push(builder.push(Action::CarryOver { carry_over }, before.clone(), reason));
    }
}

/// Keeps the anonymous data of Swarm services whose replicas end without successors.
///
/// The data of a single replica gets a record, so that the next `up` copies it. No volume can take the place of several,
/// so those are only set aside.
pub fn keep_through_stop(plan: &mut Plan, project: &Project, observed: &Observation, stopping: &BTreeSet<String>) {
    for found in &observed.services {
        let Some(name) = found
            .labels
            .get(labels::SERVICE)
            .filter(|name| stopping.contains(*name))
        else {
            continue;
        };
        let service = project.services.get(name);
        if found.labels.contains_key(labels::JOB) || service.is_some_and(|service| implicit::ends(project, service)) {
            continue;
        }
        for data in anonymous_volumes::with_data(observed, name) {
            let mut shared = service.iter().flat_map(|service| &service.shared_mounts);
            if shared.any(|target| super::contains(target, &data.target)) {
                continue;
            }
            if found.replicas == Some(1) {
                plan.data_records.push(postponed(project, observed, name, data));
            } else {
                plan.notes.push(Note::of(format!(
                    "the next replicas of `{name}` start without the data at `{}`, which stays in volume `{}` on {}; \
                     `docker rm {}` releases it there",
                    data.target,
                    data.volume.name,
                    data.volume.host,
                    volume_copy::holder(&data.volume.name)
                )));
                plan.set_aside.insert(data.volume, implicit::key(name, &data.target));
            }
        }
    }
}

/// Returns the record of a copy that the next `up` makes.
fn postponed(project: &Project, observed: &Observation, service: &str, data: AnonymousData) -> DataRecord {
    let key = implicit::key(service, &data.target);
    let source = DataSource {
        name: implicit::volume_name(project, &key),
        key,
        former_path: None,
    };
    let node = ObservedNode::of_host(observed.nodes(), &data.volume.host);
    let holder = DataHolder {
        node: node.map(|node| node.id.clone()).unwrap_or_default(),
        services: [service.to_owned()].into(),
        ..DataHolder::default()
    };
    DataRecord {
        holders: [(data.volume.host.clone(), holder)].into(),
        awaited: true,
        carried_from: Some(data.volume),
        ..Location::of(project, &source, observed).current_record()
    }
}

/// Returns the original of a copy that an earlier command has not completed.
pub(crate) fn interrupted<'a>(location: Location<'a>) -> Option<&'a AnonymousVolume> {
    location.record?.carried_from.as_ref()
}

/// Returns the copy into a volume, if the plan has one.
pub(crate) fn into<'a>(builder: &'a PlanBuilder<'_>, source: &DataSource) -> Option<&'a CarryOver> {
    planned(builder).find(|carry_over| carry_over.to.name == source.name)
}

/// Returns the copies of the plan.
pub(crate) fn planned<'a>(builder: &'a PlanBuilder<'_>) -> impl Iterator<Item = &'a CarryOver> {
    builder.steps().filter_map(|step| match &step.action {
        Action::CarryOver { carry_over } => Some(&**carry_over),
        _ => None,
    })
}
