//! Reads, changes and creates the nested parts of the specification of a Swarm service.

use hoist_engine::models::{self, ServiceSpec, TaskSpecContainerSpec};

pub(crate) fn label<'a>(spec: &'a ServiceSpec, name: &str) -> Option<&'a String> {
    spec.labels.as_ref()?.get(name)
}

pub(crate) fn container(spec: &ServiceSpec) -> Option<&TaskSpecContainerSpec> {
    spec.task_template.as_ref()?.container_spec.as_ref()
}

pub(crate) fn container_mut(spec: &mut ServiceSpec) -> &mut TaskSpecContainerSpec {
    let template = spec.task_template.get_or_insert_default();
    template.container_spec.get_or_insert_default()
}

pub(crate) fn constraints(spec: &ServiceSpec) -> &[String] {
    let placement = spec.task_template.as_ref().and_then(|task| task.placement.as_ref());
    placement.and_then(|own| own.constraints.as_deref()).unwrap_or_default()
}

/// Sets the number of replicas if the mode is `replicated`.
pub(crate) fn set_replicas(spec: &mut ServiceSpec, replicas: u64) {
    if let Some(replicated) = spec.mode.as_mut().and_then(|mode| mode.replicated.as_mut()) {
        replicated.replicas = i64::try_from(replicas).ok();
    }
}

pub(crate) fn replicated(replicas: i64) -> models::ServiceSpecMode {
    models::ServiceSpecMode {
        replicated: Some(models::ServiceSpecModeReplicated {
            replicas: Some(replicas),
        }),
        ..Default::default()
    }
}

/// Returns an attachment to a network, without aliases or options.
pub(crate) fn attachment(network: &str) -> models::NetworkAttachmentConfig {
    models::NetworkAttachmentConfig {
        target: Some(network.to_owned()),
        ..Default::default()
    }
}

/// The endpoint of a service without a virtual IP and without ports.
pub(crate) const ROUND_ROBIN: models::EndpointSpec = models::EndpointSpec {
    mode: Some(models::EndpointSpecModeEnum::DNSRR),
    ports: None,
};
