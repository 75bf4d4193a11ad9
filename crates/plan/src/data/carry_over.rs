//! Plans the copy of an anonymous volume into the named volume that takes its place.
//!
//! Swarm deletes the anonymous volume as soon as its replica is gone. So the volume's record names the original, and a
//! container holds it, from before the first step until the copy is verified. The next `up` completes an interrupted
//! copy from there.

use super::DataSource;
use super::implicit::is_at;
use super::location::Location;
use crate::plan_builder::{PlanBuilder, StepId};
use crate::resources::anonymous_volumes;
use crate::running_service::RunningService;
use crate::{Action, VolumePlan, engine_types};
use hoist_compose::model::{MountKind, Service};
use hoist_engine::data_records::AnonymousVolume;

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
