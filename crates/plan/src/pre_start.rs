//! Plans the `pre_start` hooks of a service, which run before the first replica of a new version.
//!
//! A hook sees what a replica sees: environment, mounts, configs, secrets and networks. It has
//! neither its names and ports, nor its entrypoint, healthcheck and restrictions.

use std::collections::HashMap;

use crate::engine_types::{self, some_if_any};
use crate::plan_builder::{PlanBuilder, StepId};
use crate::preflight::placeholders;
use crate::swarm::trial;
use crate::{Action, ContainerPlan, Intent, Readiness, ServicePlan, hook_command};
use hoist_compose::model::{PreStart, Project, Service};
use hoist_engine::{ImageName, labels, models};

/// One hook to run.
#[derive(Debug, Clone)]
pub struct HookPlan {
    pub service: String,
    /// Its position in `pre_start`, from 0.
    pub index: usize,
    /// Its image, if that is not the one of the service.
    pub image: Option<ImageName>,
    /// The hosts on which it may run.
    pub hosts: Vec<String>,
    pub runtime: HookRuntime,
}

/// A hook has the runtime of its service.
#[derive(Debug, Clone)]
pub enum HookRuntime {
    /// The definition of a [trial replica](trial).
    Service(Box<ServicePlan>),
    Container(Box<ContainerPlan>),
}

/// Returns the digest of a service's hooks. `None` if it has none.
pub(crate) fn digest(service: &Service) -> Option<String> {
    let hooks = service
        .pre_start
        .iter()
        .map(|entry| (&entry.image, hook_command(&entry.hook)));
    Some(
        crate::digest::of(&some_if_any(hooks.collect())?)
            .chars()
            .take(12)
            .collect(),
    )
}

/// Adds the steps of the hooks, one after another, and makes `before` include them.
pub(crate) fn push(
    builder: &mut PlanBuilder<'_>,
    service: &Service,
    hosts: &[String],
    before: &mut Vec<StepId>,
    runtime: impl Fn(&PreStart) -> HookRuntime,
) {
    // The hooks of a revision have run when it was new.
    if service.pre_start.is_empty() || matches!(builder.intent(), Intent::Restore { .. }) {
        return;
    }
    if builder.intent().has(|options| options.no_start) {
        let message = format!(
            "service `{}`: `hoist up` runs its `pre_start`, and `hoist start` does not",
            service.name
        );
        return builder.note(message, Some(format!("services.{}.pre_start", service.name)));
    }
    for (index, entry) in service.pre_start.iter().enumerate() {
        let mut entry = entry.clone();
        if let Some(exact) = entry
            .image
            .as_deref()
            .and_then(|name| builder.observed().promoted.get(name))
        {
            entry.image = Some(exact.to_string());
        }
        let hook = Box::new(HookPlan {
            service: service.name.clone(),
            index,
            image: entry.image.as_deref().map(ImageName::parse),
            hosts: hosts.to_vec(),
            runtime: runtime(&entry),
        });
        before.push(builder.push(Action::PreStart { hook }, before.clone(), "new version"));
    }
}

/// Returns the process of a hook, with the defaults of the Compose Specification.
fn process(service: &Service, entry: &PreStart) -> models::ExecConfig {
    let hook = &entry.hook;
    let mut environment = service.environment.clone();
    environment.extend(hook.environment.clone());
    models::ExecConfig {
        cmd: some_if_any(hook.command.clone()),
        env: engine_types::environment(&environment),
        user: hook
            .user
            .clone()
            .or_else(|| service.user.clone().filter(|_| entry.image.is_none())),
        working_dir: hook.working_dir.clone().or_else(|| service.working_dir.clone()),
        ..hook_command(hook)
    }
}

pub(crate) fn as_service(project: &Project, service: &Service, planned: &ServicePlan, entry: &PreStart) -> HookRuntime {
    let (mut planned, process) = (planned.clone(), process(service, entry));
    planned.spec = trial::specification(project, &service.name, planned.spec, false);
    let template = planned.spec.task_template.get_or_insert_default();
    // The old replicas may have reserved all that a host has.
    template.resources = None;
    let mut replica = template.container_spec.take().unwrap_or_default();
    // For a hook, the name of the service stands for its replicas.
    crate::swarm::release::network_defaults::remove(&mut replica);
    template.container_spec = Some(models::TaskSpecContainerSpec {
        image: entry.image.clone().or(replica.image),
        labels: Some(one_off_labels(project, service)),
        args: process.cmd,
        env: (process.env).map(|all| all.iter().map(|one| placeholders::escaped(one)).collect()),
        user: process.user,
        dir: process.working_dir,
        healthcheck: Some(engine_types::no_healthcheck()),
        groups: replica.groups.filter(|_| entry.image.is_none()),
        mounts: replica.mounts,
        configs: replica.configs,
        secrets: replica.secrets,
        hosts: replica.hosts,
        dns_config: replica.dns_config,
        ..Default::default()
    });
    if let Some(image) = &entry.image {
        (planned.image, planned.exact_image) = (ImageName::parse(image), None);
    }
    HookRuntime::Service(Box::new(planned))
}

pub(crate) fn as_container(
    project: &Project,
    service: &Service,
    first: &ContainerPlan,
    entry: &PreStart,
) -> HookRuntime {
    let (first, process) = (first.clone(), process(service, entry));
    let (replica, mut own) = (first.body, one_off_labels(project, service));
    own.extend(
        replica
            .labels
            .into_iter()
            .flatten()
            .filter(|(label, _)| label == labels::SECRETS),
    );
    let host = replica.host_config.unwrap_or_default();
    // An old replica may hold the names and fixed addresses.
    let anonymous = |(network, endpoint): (String, models::EndpointSettings)| {
        let links = endpoint.links;
        (
            network,
            models::EndpointSettings {
                links,
                ..Default::default()
            },
        )
    };
    let body = models::ContainerCreateBody {
        image: entry.image.clone().or(replica.image),
        labels: Some(own),
        cmd: process.cmd,
        env: process.env,
        user: process.user,
        working_dir: process.working_dir,
        healthcheck: Some(engine_types::no_healthcheck()),
        networking_config: replica.networking_config.map(|config| models::NetworkingConfig {
            endpoints_config: config
                .endpoints_config
                .map(|all| all.into_iter().map(anonymous).collect()),
        }),
        host_config: Some(models::HostConfig {
            privileged: process.privileged,
            group_add: host.group_add.filter(|_| entry.image.is_none()),
            mounts: host.mounts,
            tmpfs: host.tmpfs,
            volumes_from: host.volumes_from,
            network_mode: host.network_mode,
            links: host.links,
            extra_hosts: host.extra_hosts,
            dns: host.dns,
            dns_search: host.dns_search,
            dns_options: host.dns_options,
            ..Default::default()
        }),
        ..Default::default()
    };
    HookRuntime::Container(Box::new(ContainerPlan {
        name: container_name(project, service),
        image: entry.image.as_deref().map_or(first.image, ImageName::parse),
        networks: first.networks.into_iter().map(anonymous).collect(),
        must_be: Readiness::Completed,
        body,
        ..first
    }))
}

pub(crate) fn container_name(project: &Project, service: &Service) -> String {
    format!("{}-{}-pre-start", project.name, service.name)
}

fn one_off_labels(project: &Project, service: &Service) -> HashMap<String, String> {
    let mut own = engine_types::project_labels(project);
    own.insert(labels::SERVICE.to_owned(), service.name.clone());
    own.insert(labels::ONE_OFF.to_owned(), "True".to_owned());
    own
}
