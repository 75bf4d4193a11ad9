//! Determines the images that need a [keeper](hoist_engine::keepers) on a host.
//!
//! These are the copied images of the controller, the ingress and scheduled jobs. No host can pull
//! them, and they must start while no operator is there to copy them again.

use std::collections::BTreeSet;

use super::images;
use crate::plan_builder::PlanBuilder;
use crate::problem::{Problem, Severity};
use crate::{Action, Step, placement};
use hoist_engine::jobs::{self, Definition};
use hoist_engine::observation::{ObservedNode, ObservedService};
use hoist_engine::{ImageName, Observation, keepers, labels};

/// Returns the images that a host must keep for these services.
pub fn of_node<'a>(
    services: impl IntoIterator<Item = &'a ObservedService>,
    node: &ObservedNode,
) -> BTreeSet<ImageName> {
    // Dumps run the controller's image on the host of their data, so its constraints do not count.
    let is_needed = |service: &&ObservedService| is_system(service) || placement::may_run_on(service, node);
    services.into_iter().filter(is_needed).filter_map(of_service).collect()
}

fn is_system(service: &ObservedService) -> bool {
    let kind = service.labels.get(labels::SYSTEM).map(String::as_str);
    matches!(kind, Some(labels::SYSTEM_CONTROLLER | labels::SYSTEM_INGRESS))
        && !service.labels.contains_key(labels::RUN)
}

fn of_service(service: &ObservedService) -> Option<ImageName> {
    let image = images::image_of(service).filter(images::is_in_no_registry)?;
    (is_system(service) || Definition::of(service).is_some()).then_some(image)
}

/// Returns the Swarm services of all projects and of the pool.
pub fn all_services(observed: &Observation) -> impl Iterator<Item = &ObservedService> + Clone {
    observed.services.iter().chain(&observed.other_services)
}

/// Returns the image of such a service and the hosts that lack it, if there are any.
pub(crate) fn missing<'a>(observed: &'a Observation, service: &ObservedService) -> Option<(ImageName, Vec<&'a str>)> {
    let image = of_service(service)?;
    let lacking = observed.missing_images.get(&image)?;
    // A drained host gets the images of jobs only when it is active again.
    let needs = |node: &&ObservedNode| is_system(service) || (node.active && placement::may_run_on(service, node));
    let nodes = observed.nodes().iter().filter(needs);
    let hosts = Vec::from_iter(
        nodes
            .map(ObservedNode::host_name)
            .filter(|host| lacking.contains(*host)),
    );
    (!hosts.is_empty()).then_some((image, hosts))
}

/// Names the hosts that lack the image of the controller, of the ingress, or of a job of the project.
pub fn problems(observed: &Observation) -> Vec<Problem> {
    let of_pool = (observed.ingress.controller.iter().map(|own| (own, "the controller")))
        .chain(observed.ingress.system.iter().map(|own| (own, "the ingress")))
        .map(|(service, user)| (service, "pool", user.to_owned()));
    let of_jobs = observed.services.iter().filter_map(|service| {
        let name = service.labels.get(labels::SERVICE)?;
        Some((service, name.as_str(), jobs::title(name)))
    });
    let problem = |(service, subject, user): (&ObservedService, &str, String)| {
        let cause = format!(
            "the image of {user} is missing on {}",
            missing(observed, service)?.1.join(", ")
        );
        Some(Problem::new(Severity::Warning, subject, cause, "hoist up"))
    };
    let mut all = Vec::from_iter(of_pool.chain(of_jobs).filter_map(problem));
    // Routers and listeners have the same image.
    all.dedup_by(|one, other| one.cause == other.cause);
    all
}

/// Adds the step that starts and removes keepers, after all other steps.
pub(crate) fn settle(builder: &mut PlanBuilder<'_>) {
    if let Some(reason) = why(builder.observed(), &Vec::from_iter(builder.steps())) {
        let after = builder.steps_with_ids().map(|(id, _)| id).collect();
        builder.push(Action::KeepImages, after, reason);
    }
}

/// Returns the same step for the steps of `down`.
pub(crate) fn after_removals(observed: &Observation, steps: &[Step]) -> Option<Step> {
    let reason = why(observed, &Vec::from_iter(steps))?;
    Some(Step {
        action: Action::KeepImages,
        after: (0..steps.len()).collect(),
        reason: reason.into(),
    })
}

fn why(observed: &Observation, steps: &[&Step]) -> Option<&'static str> {
    if steps
        .iter()
        .any(|step| changes_image_of_job(observed, &step.action, steps))
    {
        return Some("images of scheduled jobs change");
    }
    // These choose their images when they run, and then settle the keepers themselves.
    let settles = |step: &&Step| {
        matches!(
            step.action,
            Action::SettleIngress { .. } | Action::SettleController { .. }
        )
    };
    let differs = |node: &ObservedNode| {
        let host = node.host_name();
        let mut wanted = of_node(all_services(observed), node);
        wanted.retain(|image| {
            observed
                .missing_images
                .get(image)
                .is_none_or(|hosts| !hosts.contains(host))
        });
        let own = observed.keepers.iter().filter(|keeper| keeper.host == host);
        BTreeSet::from_iter(own.map(keepers::kept_by)) != wanted.into_iter().map(Some).collect()
    };
    let mut nodes = observed.nodes().iter().filter(|node| {
        node.ready && keepers::is_supported(&node.architecture) && observed.images.contains_key(node.host_name())
    });
    (!steps.iter().any(settles) && nodes.any(differs)).then_some("they differ from the copied images in use")
}

fn changes_image_of_job(observed: &Observation, action: &Action, steps: &[&Step]) -> bool {
    let kept = |name: &str| {
        observed
            .services
            .iter()
            .find(|own| own.name == name)
            .and_then(of_service)
    };
    match action {
        Action::CreateService { service } | Action::UpdateService { service, .. } => {
            let label = service.spec.labels.as_ref().and_then(|own| own.get(labels::JOB));
            let before = service.spec.name.as_deref().and_then(kept);
            if Definition::scheduled(label).is_none() {
                return before.is_some();
            }
            let builds =
                |step: &&Step| matches!(&step.action, Action::BuildImage { image, .. } if *image == service.image);
            steps.iter().any(builds) || before != service.exact_image.clone().filter(images::is_in_no_registry)
        }
        Action::RemoveService { name, .. } => kept(name).is_some(),
        Action::ProvideImage { image, .. } => observed.services.iter().any(|own| {
            missing(observed, own).is_some_and(|(exact, _)| exact == *image || images::has_name(own, image))
        }),
        _ => false,
    }
}
