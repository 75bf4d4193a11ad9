//! Plans a Swarm service as the Compose file defines it.

use super::placed::PlacedService;
use crate::plan_builder::{PlanBuilder, readiness};
use crate::preflight::engine_versions;
use crate::resources::objects::Objects;
use crate::resources::{images, kept_images, own_names};
use crate::swarm::replicas;
use crate::swarm::service_spec::{self, ServiceInputs, Specification};
use crate::{
    Action, Consequence, Difference, Readiness, Reason, ServicePlan, Step, comparison, ingress, pre_start, replacement,
};
use hoist_base::difference::Values;
use hoist_compose::model::Service;
use hoist_engine::observation::{ObservedNode, ObservedService};
use hoist_engine::{ImageName, labels};

pub(super) fn apply(builder: &mut PlanBuilder<'_>, placed: &PlacedService<'_>, objects: &Objects) {
    let (project, situation, service) = (builder.project(), builder.situation(), placed.service);
    let digest = |key: &str| situation.secrets.get(key).cloned();
    let claim = placed.claim(builder, ingress::of_service(project, service, placed.count(), digest));
    let inputs = ServiceInputs {
        ingress: claim.as_ref().map(ingress::Claim::label),
        ipvs: placed.ipvs,
        has_data: placed.has_data,
        one_shot: readiness(project, service) == Readiness::Completed,
        is_unchecked: placed.running.is_some_and(|own| service_spec::is_unchecked(&own.spec)),
        ended: placed.has_ended,
        apart: placed.overlap_blocker.clone(),
        replicas: placed.replicas,
        configs: objects.configs.clone(),
        secrets: objects.secrets.clone(),
        answers_for: replacement::answers_for(&placed.kept_labels),
    };
    let mut definition = service_spec::specification(project, service, &inputs);
    placed.pin(builder, &mut definition.spec);

    let image = images::name(project, service);
    let exact = (builder.exact_image(&service.name)).or(situation.observed.pulled.get(&image));
    let image_id = (exact.map(ImageName::to_string))
        .or_else(|| images::local_image_id(situation.observed, situation.builder, service, &image));
    let reference =
        (image_id.as_deref().map(ImageName::parse)).or_else(|| images::running_reference(placed.running, &image));

    let again = why_run_again(builder, placed);
    let planned = placed.service_plan(builder, definition.spec, reference, again.is_some());
    definition.spec = planned.spec.clone();
    let differences = placed.running.map_or_else(Vec::new, |running| {
        differences(builder, running, &planned, &definition, image_id.as_deref())
    });
    if !placed.accept(builder, &planned, claim, &differences) {
        return;
    }
    let change = placed.change(&planned, differences);
    let change = change.or_else(|| unfinished_update(builder, placed.running?)).or(again);
    // The image of a scheduled job may be on other hosts, although this machine does not have it.
    let lost = placed
        .running
        .and_then(|running| kept_images::missing(situation.observed, running));
    let lost = lost.filter(|(kept, _)| image_id.is_none() && planned.exact_image.as_ref() == Some(kept));
    match (exact, lost) {
        (Some(exact), _) => placed.provide_exact(builder, exact),
        (None, Some((kept, hosts))) if !builds(builder, &image) => {
            let hosts = hosts.into_iter().map(str::to_owned).collect();
            builder.provide_image(service, kept, hosts, "from another host");
        }
        (None, _) => provide_image(builder, service, image_id.as_deref(), &placed.fitting, change.is_some()),
    }
    placed.provide_paths(builder, change.is_some());
    placed.push(builder, planned, change);
}

fn why_run_again(builder: &PlanBuilder<'_>, placed: &PlacedService<'_>) -> Option<Reason> {
    if builder.intent().has(|options| options.no_start) {
        return None;
    }
    let wanted = placed.count().unwrap_or(placed.fitting.len() as u64);
    replicas::why_run_again(placed.running?, &builder.observed().tasks, placed.service, wanted).map(Reason::from)
}

/// Returns why a service that matches the file needs an update.
fn unfinished_update(builder: &PlanBuilder<'_>, running: &ObservedService) -> Option<Reason> {
    // An `up` without `--upgrade` confirms an earlier upgrade in place.
    if builder.intent().in_service().is_none() && running.labels.contains_key(labels::UPGRADED) {
        return Some("upgrade confirmed".into());
    }
    // Swarm resumes the update with any change of the service.
    let is_paused = replicas::is_stopped(running, &builder.observed().tasks);
    is_paused.then(|| "last update was paused".into())
}

/// Returns the differences between a running service and the planned one, except for its number of
/// replicas.
fn differences(
    builder: &PlanBuilder<'_>,
    running: &ObservedService,
    planned: &ServicePlan,
    definition: &Specification,
    local_image_id: Option<&str>,
) -> Vec<Difference> {
    let mut found: Vec<Difference> = images::difference(running, planned, local_image_id)
        .into_iter()
        .collect();
    let wanted = comparison::service::DesiredService {
        project: builder.project(),
        service: &planned.service,
        definition,
    };
    let networks = &builder.observed().networks;
    found.extend(comparison::service::differences(running, networks, &wanted));
    if let Some(service) = builder.project().services.get(&planned.service) {
        let ignored = engine_versions::ignored_attributes(builder, service, false);
        comparison::without_ignored(&mut found, &ignored);
        let starts = planned.replicas != Some(0) && !builder.intent().has(|options| options.no_start);
        if starts && running.labels.get(labels::PRE_START) != pre_start::digest(service).as_ref() {
            found.push(Difference {
                path: "pre_start".to_owned(),
                values: Values::Hidden,
                consequence: Consequence::ChangedInPlace,
            });
        }
    }
    let planned = planned.spec.labels.as_ref();
    found.extend(comparison::job::differences(
        running.labels.get(labels::JOB),
        planned.and_then(|own| own.get(labels::JOB)),
    ));
    found.extend(comparison::routes::differences(
        |label| running.labels.get(label),
        |label| planned?.get(label),
    ));
    found
}

fn builds(builder: &PlanBuilder<'_>, image: &ImageName) -> bool {
    let builds = |step: &Step| matches!(&step.action, Action::BuildImage { image: built, .. } if built == image);
    builder.steps().any(builds)
}

/// Provides the service's image.
///
/// An image built on the operator's engine must be on every host that fits, because a replica may
/// move there. For an image from a registry, the step only resolves the digest when the service
/// changes: each host pulls it itself.
fn provide_image(
    builder: &mut PlanBuilder<'_>,
    service: &Service,
    local_image_id: Option<&str>,
    fitting: &[&ObservedNode],
    changing: bool,
) {
    let image = images::name(builder.project(), service);
    let built_by_this_plan = builds(builder, &image);
    let hosts = fitting.iter().map(|node| node.host_name().to_owned());
    let hosts: Vec<String> = match local_image_id {
        Some(id) if !built_by_this_plan => images::hosts_without_image(builder.observed(), &image, id, hosts),
        _ if built_by_this_plan => hosts.collect(),
        _ => Vec::new(),
    };
    if hosts.is_empty() && (!changing || local_image_id.is_some()) {
        return;
    }
    // An image of this machine is among the builds too if it has an alias.
    let here = images::at_builder(builder.observed(), builder.situation().builder, &image);
    let alias = here.map(|found| own_names::of_builds(&builder.project().name, &image, &[&found.id]));
    let reason = if builder
        .observed()
        .builds
        .get(&image)
        .is_some_and(|build| alias.is_none() || build.exact != alias)
    {
        "from its builder"
    } else if local_image_id.is_some() || built_by_this_plan {
        "from this machine"
    } else if service.glance_image().is_some() {
        "from Glance"
    } else {
        "from its registry"
    };
    builder.provide_image(service, image, hosts, reason);
}
