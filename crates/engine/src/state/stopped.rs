//! Defines how `hoist stop` stops a Swarm service, which has no such state of its own.
//!
//! A replicated service or job gets 0 replicas, and a global one gets a constraint that no host
//! meets. The label [`labels::STOPPED`] marks both, and keeps the number of replicas.

use crate::labels;
use crate::models::ServiceSpec;
use crate::observation::ObservedService;

const NO_HOST: &str = "node.id == stopped";

/// Returns whether the service is stopped. Scaling it with other tools ends that state.
pub fn is_stopped(service: &ObservedService) -> bool {
    service.labels.contains_key(labels::STOPPED) && service.replicas.unwrap_or(0) == 0
}

/// Returns the number of replicas that a stopped service had.
pub fn replicas_before(service: &ObservedService) -> Option<u64> {
    let before = service.labels.get(labels::STOPPED).filter(|_| is_stopped(service))?;
    before.parse().ok()
}

/// Returns the definition that stops a service. `None` if it is stopped already.
pub fn stop(service: &ObservedService) -> Option<ServiceSpec> {
    let is_done = is_stopped(service) && !service.labels.contains_key(labels::STOPPED_FOR_UPDATE);
    (!is_done).then(|| without_replicas(before_update(service.spec.clone())))
}

/// Does the same as [`stop`] for an update. The service counts as failed until that has started it again.
#[doc(hidden)]
pub fn stop_for_update(service: &ObservedService) -> Option<ServiceSpec> {
    let mut spec = (!is_stopped(service)).then(|| without_replicas(service.spec.clone()))?;
    let own = spec.labels.get_or_insert_default();
    own.insert(labels::STOPPED_FOR_UPDATE.to_owned(), "true".to_owned());
    Some(spec)
}

/// Returns whether a definition is one of [`stop_for_update`].
#[doc(hidden)]
pub fn is_for_update(spec: &ServiceSpec) -> bool {
    (spec.labels.as_ref()).is_some_and(|own| own.contains_key(labels::STOPPED_FOR_UPDATE))
}

/// Returns a definition without the changes of [`stop_for_update`].
#[doc(hidden)]
pub fn before_update(spec: ServiceSpec) -> ServiceSpec {
    if is_for_update(&spec) { resume(spec) } else { spec }
}

/// Returns a stopped service as it would be after a start. `None` if it is not stopped.
#[doc(hidden)]
pub fn resumed(service: &ObservedService) -> Option<ObservedService> {
    let mut resumed = is_stopped(service).then(|| service.clone())?;
    resumed.spec = resume(resumed.spec);
    resumed.replicas = service.replicas.and(replicas_before(service));
    resumed.labels.remove(labels::STOPPED);
    resumed.labels.remove(labels::STOPPED_FOR_UPDATE);
    Some(resumed)
}

/// Returns the stopped variant of a definition.
#[doc(hidden)]
pub fn without_replicas(mut spec: ServiceSpec) -> ServiceSpec {
    let before = match replicas(&mut spec) {
        Some(replicas) => replicas.replace(0).unwrap_or(1).to_string(),
        None => {
            constraints(&mut spec).push(NO_HOST.to_owned());
            "global".to_owned()
        }
    };
    spec.labels
        .get_or_insert_default()
        .insert(labels::STOPPED.to_owned(), before);
    spec
}

/// Returns a definition without the changes of [`stop`].
pub fn resume(mut spec: ServiceSpec) -> ServiceSpec {
    let before = spec.labels.as_mut().and_then(|own| {
        own.remove(labels::STOPPED_FOR_UPDATE);
        own.remove(labels::STOPPED)
    });
    if let Some(before) = before {
        match replicas(&mut spec) {
            Some(replicas) if replicas.unwrap_or(0) == 0 => *replicas = before.parse().ok(),
            Some(_) => {}
            None => constraints(&mut spec).retain(|constraint| constraint != NO_HOST),
        }
    }
    spec
}

fn replicas(spec: &mut ServiceSpec) -> Option<&mut Option<i64>> {
    let mode = spec.mode.as_mut()?;
    let of_job = mode.replicated_job.as_mut().map(|job| &mut job.total_completions);
    mode.replicated.as_mut().map(|own| &mut own.replicas).or(of_job)
}

/// Returns the constraints of a definition.
#[doc(hidden)]
pub fn constraints(spec: &mut ServiceSpec) -> &mut Vec<String> {
    let placement = spec
        .task_template
        .get_or_insert_default()
        .placement
        .get_or_insert_default();
    placement.constraints.get_or_insert_default()
}
