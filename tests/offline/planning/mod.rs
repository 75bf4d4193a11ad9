//! Tests plans. Planning uses only Compose files and observations, so these tests need no engine.

mod addresses;
mod anonymous_volumes;
mod backups;
mod builders;
mod changes;
mod containers;
mod data;
mod doctor;
mod down;
mod drill;
mod engines;
mod handover;
mod hazards;
mod host_checks;
mod jobs;
mod mtu;
mod orphans;
mod placement;
mod preflight;
mod recreation;
mod sequences;
mod service_names;
mod sharing;
mod subnets;
mod survival;
mod swarm_services;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use hoist::plan::swarm::update_pace::OnFailure;
use hoist::plan::{self, Action, DownPlanOptions, Intent, Plan, PlanError, Situation, UpOptions};
use hoist_compose::{LoadRequest, Project, Stages};
use hoist_engine::observation::{
    Cluster, ContainerDefinition, MountedVolume, ObservedContainer, ObservedImage, ObservedNetwork, ObservedNode,
    ObservedService, ObservedTask, ObservedVolume, TaskState,
};
use hoist_engine::{ImageName, Observation, labels, models};

fn project(text: &str) -> Project {
    let read = |_: &std::path::Path| Err(std::io::ErrorKind::NotFound.into());
    let request = LoadRequest {
        files: vec![(PathBuf::from("compose.yaml"), text.to_owned())],
        directory: PathBuf::from("/shop"),
        name: Some("shop".to_owned()),
        environment: BTreeMap::new(),
        profiles: Vec::new(),
        services: Vec::new(),
        stages: Stages::default(),
        read: &read,
    };
    match hoist_compose::load(&request) {
        Ok(loaded) => loaded.project,
        Err(found) => panic!("{found:?}"),
    }
}

fn node(name: &str, extra: &[(&str, &str)]) -> ObservedNode {
    let mut all = BTreeMap::from([
        (labels::HOST.to_owned(), name.to_owned()),
        (labels::IPVS.to_owned(), "false".to_owned()),
    ]);
    all.extend(
        extra
            .iter()
            .map(|(key, value)| ((*key).to_owned(), (*value).to_owned())),
    );
    ObservedNode {
        id: format!("id-{name}"),
        name: name.to_owned(),
        labels: all,
        manager: true,
        leader: name == "lab-1",
        ready: true,
        active: true,
        address: "10.0.0.1".to_owned(),
        engine_version: "20.10".to_owned(),
        operating_system: "linux".to_owned(),
        architecture: "x86_64".to_owned(),
        version: 1,
        ..ObservedNode::default()
    }
}

fn cluster(hosts: usize) -> Observation {
    let nodes = (1..=hosts).map(|number| node(&format!("lab-{number}"), &[])).collect();
    Observation {
        cluster: Some(Cluster {
            id: "c".to_owned(),
            nodes,
        }),
        ..Observation::default()
    }
}

fn one_engine() -> Observation {
    Observation {
        engine: Some("here".to_owned()),
        ..Observation::default()
    }
}

fn try_up(project: &Project, observed: &Observation, intent: impl Into<Intent>) -> Result<Plan, Vec<PlanError>> {
    let none = BTreeMap::new();
    let situation = Situation {
        observed,
        builder: Some("builder"),
        configs: &none,
        secrets: &none,
    };
    plan::up(project, situation, &intent.into())
}

fn up(project: &Project, observed: &Observation) -> Plan {
    try_up(project, observed, &UpOptions::default()).unwrap()
}

fn scale(service: &str, replicas: u64) -> Intent {
    Intent::Scale {
        replicas: BTreeMap::from([(service.to_owned(), replicas)]),
        no_deps: false,
    }
}

/// Formats each step of a plan as one line: action and reason.
fn lines(plan: &Plan) -> Vec<String> {
    plan.steps
        .iter()
        .map(|step| {
            let what = match &step.action {
                Action::BuildImage { image, .. } => format!("build {image}"),
                Action::ProvideImage { image, hosts, .. } => format!("provide {image} on [{}]", hosts.join(" ")),
                Action::CreateNetwork { network } => format!("create network {}", network.name),
                Action::CreateVolume { volume } => format!("create volume {} on {}", volume.name, volume.host),
                Action::CarryOver { carry_over } => {
                    format!("fill volume {} on {}", carry_over.to.name, carry_over.to.host)
                }
                Action::CreateObject { object } => format!("create object {}", object.key),
                Action::CopyFiles { source, .. } => format!("copy files {}", source.display()),
                Action::RelabelObject { object, .. } => format!("relabel object {}", object.key),
                Action::CreateService { service } => format!("create service {}", service.service),
                Action::UpdateService { service, .. } => format!("update service {}", service.service),
                Action::AwaitService { service, .. } => format!("await service {}", service.service),
                Action::CreateContainer { container } => {
                    format!("create container {} on {}", container.name, container.host)
                }
                Action::ReplaceContainers { replacements, .. } => {
                    let names: Vec<&str> = (replacements.iter())
                        .map(|replacement| replacement.container.name.as_str())
                        .collect();
                    format!("replace container {}", names.join(", "))
                }
                Action::PreStart { hook } => format!("hook {} of {}", hook.index, hook.service),
                Action::AwaitDependency { service, name, .. } => format!("{service} awaits {name}"),
                Action::StartContainer { name, .. } => format!("start container {name}"),
                Action::RemoveContainer { name, .. } => format!("remove container {name}"),
                Action::SetAsideContainer { name, .. } => format!("set container {name} aside"),
                Action::RemoveService { name, .. } => format!("remove service {name}"),
                Action::SettleController { controller } => format!("settle controller: {:?}", controller.change),
                Action::KeepImages => "keep images".to_owned(),
                Action::SettleRegistryMirror { upstream, .. } => format!("settle mirror of {upstream}"),
                Action::SettleIngress { ingress } => format!("settle ingress on {:?}", ingress.ports),
                Action::RemoveNetwork { name, .. } => format!("remove network {name}"),
                Action::RemoveVolume { name, host } => format!("remove volume {name} on {host}"),
                Action::RemoveAnonymousVolume { mount, host, .. } => format!("remove volume {mount} on {host}"),
                Action::RemoveObject { name, .. } => format!("remove object {name}"),
                Action::StartHost { host } => format!("start {host}"),
                Action::CreateHost { host, .. } => format!("create {host}"),
                Action::RemoveHost { host } => format!("remove {host}"),
                Action::BootstrapHost { host } => format!("bootstrap {host}"),
                Action::ReplaceHost { host, .. } => format!("replace {host}"),
                Action::ChangeManagers { to } => format!("{to} managers"),
                Action::ChangeResource { resource } => format!("{} {}", resource.kind, resource.name),
                other => panic!("only the pipeline plans {other:?}"),
            };
            format!("{what}: {}", step.reason)
        })
        .collect()
}

fn spec_of<'a>(plan: &'a Plan, service: &str) -> &'a models::ServiceSpec {
    let found = plan.steps.iter().find_map(|step| match &step.action {
        Action::CreateService { service: planned } | Action::UpdateService { service: planned, .. }
            if planned.service == service =>
        {
            Some(&planned.spec)
        }
        _ => None,
    });
    found.unwrap_or_else(|| panic!("no step for {service}"))
}

/// Returns the observation after all steps of a plan have succeeded.
fn carried_out(mut observed: Observation, plan: &Plan) -> Observation {
    for step in &plan.steps {
        carry_out(&mut observed, &step.action);
    }
    observed
}

/// Applies the effect of one step to the observation.
fn carry_out(observed: &mut Observation, action: &Action) {
    match action {
        Action::CreateNetwork { network } => observed.networks.push(ObservedNetwork {
            id: network.name.clone(),
            name: network.name.clone(),
            host: network.host.clone(),
            driver: "overlay".to_owned(),
            labels: network.request.labels.clone().unwrap_or_default().into_iter().collect(),
            definition: Box::new(network.request.clone()),
        }),
        Action::CreateVolume { volume } => observed.volumes.push(ObservedVolume {
            name: volume.name.clone(),
            host: volume.host.clone(),
            driver: volume.request.driver.clone().unwrap_or_else(|| "local".to_owned()),
            labels: volume.request.labels.clone().unwrap_or_default().into_iter().collect(),
            created: String::new(),
            options: volume
                .request
                .driver_opts
                .clone()
                .unwrap_or_default()
                .into_iter()
                .collect(),
        }),
        Action::CreateService { service } | Action::UpdateService { service, .. } => {
            let mut spec = service.spec.clone();
            if let (Some(exact), Some(task)) = (&service.exact_image, spec.task_template.as_mut()) {
                task.container_spec.as_mut().unwrap().image = Some(exact.to_string());
            }
            set_service(observed, &service.service, spec);
        }
        Action::RemoveService { id, .. } => {
            observed.services.retain(|found| found.id != *id);
            observed.tasks.retain(|task| task.service_id != *id);
        }
        Action::CreateContainer { container } => observed.containers.push(running_container(container)),
        Action::ReplaceContainers { replacements, .. } => {
            for replacement in replacements {
                observed.containers.retain(|found| found.id != replacement.old);
                observed.containers.push(running_container(&replacement.container));
            }
        }
        Action::RemoveContainer { id, .. } => observed.containers.retain(|found| found.id != *id),
        _ => {}
    }
}

/// Adds or replaces a service with all of its replicas running.
fn set_service(observed: &mut Observation, service: &str, spec: models::ServiceSpec) {
    let id = format!("id-{service}");
    observed.services.retain(|found| found.id != id);
    observed.tasks.retain(|task| task.service_id != id);
    let mode = spec.mode.as_ref();
    let completions = mode.and_then(|mode| mode.replicated_job.as_ref()?.total_completions);
    let replicas = mode.and_then(|mode| mode.replicated.as_ref()?.replicas).or(completions);
    let replicas = replicas.map(|replicas| u64::try_from(replicas).unwrap());
    let tasks = (1..=replicas.unwrap_or(1)).map(|slot| running_task(&id, slot));
    observed.tasks.extend(tasks);
    observed.services.push(ObservedService {
        id,
        name: spec.name.clone().unwrap(),
        labels: spec.labels.clone().unwrap().into_iter().collect(),
        version: 7,
        replicas,
        update_state: None,
        update_message: None,
        spec,
    });
}

fn running_container(container: &plan::ContainerPlan) -> ObservedContainer {
    let number = container.body.labels.as_ref().unwrap()[labels::DIGEST].clone();
    ObservedContainer {
        id: format!("id-{}-{number}", container.name),
        name: container.name.clone(),
        host: container.host.clone(),
        labels: container.body.labels.clone().unwrap().into_iter().collect(),
        state: "running".to_owned(),
        status: "Up 1 second".to_owned(),
        health: None,
        image: container.image.to_string(),
        image_id: "sha256:1".to_owned(),
        created: 0,
        details: Default::default(),
        ports: Vec::new(),
        networks: networks_of(container),
        volumes: volumes_of(container),
        definition: Some(Arc::new(definition_of(container))),
    }
}

/// Returns the named volumes that a container mounts.
fn volumes_of(container: &plan::ContainerPlan) -> Vec<MountedVolume> {
    let host_config = container.body.host_config.as_ref();
    let mounts = host_config.and_then(|host_config| host_config.mounts.as_ref());
    let volume = |mount: &models::Mount| {
        Some(MountedVolume {
            name: mount
                .source
                .clone()
                .filter(|_| mount.typ == Some(models::MountType::VOLUME))?,
            target: mount.target.clone()?,
        })
    };
    mounts.into_iter().flatten().filter_map(volume).collect()
}

/// Returns what an engine reports of a container whose image has no settings.
fn definition_of(container: &plan::ContainerPlan) -> ContainerDefinition {
    let body = container.body.clone();
    let first = (body.networking_config.as_ref()).and_then(|networking| networking.endpoints_config.clone());
    let networks = first.into_iter().flatten().chain(container.networks.iter().cloned());
    ContainerDefinition {
        config: serde_json::from_value(serde_json::json!(body)).unwrap(),
        host_config: body.host_config.unwrap_or_default(),
        networks: networks.collect(),
        image: Some(Arc::default()),
        started: None,
        error: String::new(),
    }
}

/// Returns the networks of a container, each with an empty address.
fn networks_of(container: &plan::ContainerPlan) -> BTreeMap<String, String> {
    let first = container.body.networking_config.as_ref();
    let first = first.and_then(|networking| networking.endpoints_config.as_ref());
    let names = first.into_iter().flat_map(|first| first.keys());
    let later = container.networks.iter().map(|(name, _)| name);
    names.chain(later).map(|name| (name.clone(), String::new())).collect()
}

fn running_task(service: &str, slot: u64) -> ObservedTask {
    ObservedTask {
        id: format!("{service}.{slot}"),
        service_id: service.to_owned(),
        node_id: Some("id-lab-1".to_owned()),
        slot: Some(slot),
        state: TaskState::Running,
        desired_state: TaskState::Running,
        ..ObservedTask::default()
    }
}

const SHOP: &str = "
services:
  web:
    image: web:1
    ports: ['8080:80']
    depends_on: {db: {condition: service_healthy}}
    deploy: {replicas: 2}
  db:
    image: db:1
    volumes: ['data:/data']
    healthcheck: {test: [CMD, 'true']}
volumes: {data: {}}
";
