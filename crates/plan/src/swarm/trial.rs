//! Defines the trial replica: one replica of a new version that runs next to the old ones, in a
//! Swarm service of its own, until it has passed the checks of the routes.

use crate::ingress::network_of;
use crate::operations::orphans;
use crate::swarm::spec_parts;
use crate::{Readiness, ServicePlan, Step, data, digest};
use hoist_compose::Project;
use hoist_compose::model::cinder;
use hoist_engine::observation::ObservedService;
use hoist_engine::{Observation, labels, models};

/// Puts [`removals`] before a plan that lacks them.
#[doc(hidden)]
pub fn remove_first(plan: &mut crate::Plan, observed: &Observation) {
    let is_trial = |id: &String| observed.trials.iter().any(|found| found.id == *id);
    if !plan
        .steps
        .iter()
        .any(|step| matches!(&step.action, crate::Action::RemoveService { id, .. } if is_trial(id)))
    {
        plan.put_first(removals(observed));
    }
}

/// Returns whether an update replaces routes that may serve requests.
pub fn has_routes_to_lose(current: &ObservedService, planned: &ServicePlan) -> bool {
    current.labels.contains_key(labels::INGRESS)
        && ![current.replicas, planned.replicas].contains(&Some(0))
        && planned.must_be == Readiness::Running
}

/// Returns whether two versions of a service may run at the same time. Its data or its file may
/// forbid that.
pub fn is_possible(project: &Project, planned: &ServicePlan) -> bool {
    let is_pinned = (planned.spec.labels.as_ref()).is_some_and(|own| own.contains_key(labels::PINNED_TO));
    let Some(service) = project.services.get(&planned.service) else {
        return !is_pinned;
    };
    let sources = data::exclusive(project, service);
    let shares_data = !sources.is_empty() && sources.iter().all(|own| data::has_several_writers(project, own));
    let has_data = is_pinned || cinder::of_service(service).next().is_some();
    let order = service.deploy.update.as_ref().and_then(|own| own.order.as_deref());
    (shares_data || !has_data) && order != Some("stop-first")
}

/// Returns the service of a trial replica for the new specification of a service. It publishes no
/// port and has none of the service's names. One that `serves` has the name that the routers ask for.
pub fn specification(project: &Project, service: &str, new: models::ServiceSpec, serves: bool) -> models::ServiceSpec {
    let (name, mut template) = (new.name.unwrap_or_default(), new.task_template.unwrap_or_default());
    let of_routers = network_of(&project.name);
    for network in template.networks.iter_mut().flatten() {
        let is_asked = serves && network.target.as_ref() == Some(&of_routers);
        network.aliases = is_asked.then(|| vec![name.clone()]);
    }
    template.restart_policy = Some(models::TaskSpecRestartPolicy {
        condition: Some(models::TaskSpecRestartPolicyConditionEnum::NONE),
        ..Default::default()
    });
    let own = [
        (labels::PROJECT, project.name.as_str()),
        (labels::STACK_NAMESPACE, &project.name),
        (labels::TRIAL, service),
    ];
    models::ServiceSpec {
        name: Some(format!("hoist-trial-{}", &digest::of(&(name, serves))[..12])),
        labels: Some(own.map(|(label, value)| (label.to_owned(), value.to_owned())).into()),
        task_template: Some(template),
        mode: Some(spec_parts::replicated(1)),
        endpoint_spec: Some(spec_parts::ROUND_ROBIN),
        ..Default::default()
    }
}

/// Returns the steps that remove the trial replicas of an interrupted command.
pub fn removals(observed: &Observation) -> Vec<Step> {
    let steps = observed.trials.iter().map(|found| Step {
        action: orphans::service_removal(found),
        after: Vec::new(),
        reason: "left by an interrupted run".into(),
    });
    steps.collect()
}
