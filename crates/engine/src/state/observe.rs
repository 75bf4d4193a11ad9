//! Fetches the state of a project from all its engines at the same time, as an [`Observation`].
//!
//! A host that does not answer is excluded only if its cluster reports it as down.

use std::collections::BTreeMap;
use std::sync::OnceLock;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::{join, try_join};
use tokio::sync::Notify;

use super::acme::Store;
use super::alerts::Alerts;
use super::jobs::JobState;
use super::labels;
use super::observation::Unattended;
use super::observation::{
    Cluster, Observation, ObservedContainer, ObservedImage, ObservedIngress, ObservedNetwork, ObservedNode,
    ObservedObject, ObservedService, ObservedTask, ObservedVolume, PublishedPort, ServicePort, SetAside, TaskState,
};
use crate::api::image_name::ImageName;
use crate::api::inherited_labels;
use crate::api::objects::VersionedConfig;
use crate::error::EngineError;
use crate::models;
use crate::transport::connection::{Engine, Engines};
use crate::wait::gather;

/// Time limit for a host of a cluster. After it, the host counts as unreachable.
pub(super) const ANSWER_LIMIT: Duration = Duration::from_secs(10);
/// Time limit for an engine that no other engine can answer for, as that of a ready node before a
/// change. The engine of a busy machine may be slow for a while.
const LONE_ANSWER_LIMIT: Duration = Duration::from_secs(30);
/// Time limit for a manager. It allows for the election of a new leader.
const MANAGER_LIMIT: Duration = Duration::from_secs(60);
/// Additional time for the last hosts of a cluster if the result is only displayed. They get more
/// time if the other hosts took longer than this.
const GRACE: Duration = Duration::from_secs(1);

/// How long to wait for hosts that do not answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum WaitMode {
    /// Changes depend on the result, so the full time limit applies.
    Thorough,
    /// The result is only displayed, so the wait is short.
    Brief,
}

/// Observes `project` on all engines, and finds out which of `images` they have. Asks `builder`
/// only for its images.
///
/// # Errors
///
/// The manager does not answer, or a host does not answer although its node is not down.
pub async fn observe(
    engines: &Engines,
    project: &str,
    images: &[ImageName],
    builder: Option<&Engine>,
) -> Result<Observation, EngineError> {
    let (observation, mut silent) = query_engines(engines, project, images, builder, WaitMode::Thorough).await?;
    match silent.is_empty() {
        true => Ok(observation),
        false => Err(silent.remove(0)),
    }
}

/// Lists the containers with these labels on each engine, including tasks of services. Also returns
/// the errors of hosts that do not answer. Used for clusters without a leader, whose containers
/// keep running.
pub async fn containers_by_engine(engines: &Engines, labels: &[&str]) -> (Vec<ObservedContainer>, Vec<EngineError>) {
    let asked = (engines.hosts.values()).map(|engine| within(ANSWER_LIMIT, engine, engine.containers(labels)));
    let answers = gather(asked, GRACE, Result::is_ok).await;
    let (mut found, mut silent) = (Vec::new(), Vec::new());
    for (engine, answer) in engines.hosts.values().zip(answers) {
        match answer.unwrap_or_else(|| Err(timeout_error(engine))) {
            Ok(containers) => found.extend(containers),
            Err(error) => silent.push(error),
        }
    }
    (found, silent)
}

/// Like [`observe`], but only for display. Also returns the errors of hosts that do not answer
/// although their nodes are ready. The cluster still reports the replicas on such hosts, but their
/// other containers and their volumes are missing.
///
/// # Errors
///
/// The manager does not answer. Without a cluster: the engine does not answer.
pub async fn observe_reachable(
    engines: &Engines,
    project: &str,
) -> Result<(Observation, Vec<EngineError>), EngineError> {
    query_engines(engines, project, &[], None, WaitMode::Brief).await
}

async fn query_engines(
    engines: &Engines,
    project: &str,
    images: &[ImageName],
    builder: Option<&Engine>,
    wait: WaitMode,
) -> Result<(Observation, Vec<EngineError>), EngineError> {
    let label = &format!("{}={project}", labels::PROJECT);
    let builder = builder.filter(|builder| !engines.hosts.contains_key(&builder.name));
    let host_limit = match engines.manager {
        Some(_) => ANSWER_LIMIT,
        None => LONE_ANSWER_LIMIT,
    };
    let manager_limit = match wait {
        WaitMode::Thorough => MANAGER_LIMIT,
        WaitMode::Brief => ANSWER_LIMIT,
    };
    let with_keepers = wait == WaitMode::Thorough && engines.manager.is_some();
    let cluster_is_read = &Notify::new();
    let needed = &OnceLock::<Vec<String>>::new();
    let asked = (engines.hosts.iter()).map(|(name, engine)| {
        let late = join(tokio::time::sleep(host_limit), cluster_is_read.notified());
        let is_needed = late.map(move |_| needed.get().is_some_and(|hosts| hosts.contains(name)));
        let answer = async move {
            let asking = Box::pin(observe_host(engine, label, images, wait, with_keepers));
            tokio::select! {
                biased;
                answer = within(LONE_ANSWER_LIMIT, engine, asking) => answer,
                false = is_needed => Err(engine.silent(host_limit)),
            }
        };
        // The manager's host also serves all calls for the cluster. So `GRACE` starts only after
        // these, however early another host has answered.
        join(answer, cluster_is_read.notified()).map(|(answer, ())| answer)
    });
    // `notify_waiters` wakes only the futures that exist.
    let asked = Vec::from_iter(asked);
    let only = engines.hosts.first().filter(|_| engines.manager.is_none());
    let (cluster, version, hosts, built) = tokio::join!(
        async {
            let cluster = match &engines.manager {
                // Its many calls make this future large, and each caller would copy it on its stack.
                Some(manager) => within(manager_limit, manager, Box::pin(observe_cluster(manager, project)))
                    .await
                    .map(Some),
                None => Ok(None),
            };
            if let (Ok(Some(found)), WaitMode::Thorough) = (&cluster, wait) {
                let ready = found.nodes().iter().filter(|node| node.ready);
                needed.get_or_init(|| ready.map(|node| node.host_name().to_owned()).collect());
            }
            cluster_is_read.notify_waiters();
            cluster
        },
        async {
            match only {
                Some((_, engine)) => within(host_limit, engine, engine.version()).await.map(Some),
                None => Ok(None),
            }
        },
        gather(asked, GRACE, |outcome| wait == WaitMode::Brief && outcome.is_ok()),
        async {
            match builder {
                Some(builder) => {
                    let found = within(LONE_ANSWER_LIMIT, builder, builder.images(images)).await;
                    Some((builder, found))
                }
                None => None,
            }
        },
    );
    let mut observation = Observation {
        engine: only.map(|(name, _)| name.clone()),
        ..cluster?.unwrap_or_default()
    };
    let mut silent = Vec::new();
    for ((name, engine), outcome) in engines.hosts.iter().zip(hosts) {
        match outcome.unwrap_or_else(|| Err(timeout_error(engine))) {
            Ok(found) => {
                let (aside, in_use): (Vec<_>, Vec<_>) =
                    (found.containers.into_iter()).partition(|found| SetAside::read(&found.name).is_some());
                observation.containers.extend(in_use);
                observation.set_aside.extend(aside);
                observation.replicas.extend(found.replicas);
                observation.keepers.extend(found.keepers);
                observation.volumes.extend(found.volumes);
                observation.networks.extend(found.networks);
                observation.images.insert(name.clone(), found.images);
            }
            Err(error) if error.is_unreachable() && is_down(&observation, name, wait) => {
                observation
                    .unreachable
                    .push((name.clone(), crate::error::cause_chain(&error)));
            }
            Err(error) if error.is_unreachable() && observation.cluster.is_some() => silent.push(error),
            Err(error) => return Err(error),
        }
    }
    restore_task_ports(&mut observation);
    observation.engine_version = version?;
    if let Some((builder, found)) = built {
        observation.images.insert(builder.name.clone(), found?);
    }
    Ok((observation, silent))
}

/// Gives running tasks without ports those of their containers. The cluster loses the ports of a
/// task when its leader changes.
fn restore_task_ports(observation: &mut Observation) {
    let lacking = observation
        .tasks
        .iter_mut()
        .filter(|task| task.state == TaskState::Running && task.ports.is_empty());
    for task in lacking {
        let container = observation
            .replicas
            .iter()
            .find(|found| task.container_id.as_ref() == Some(&found.id));
        for port in container.iter().flat_map(|container| &container.ports) {
            // A container lists each port for IPv4 and for IPv6.
            let port = PublishedPort {
                host_ip: None,
                ..port.clone()
            };
            if !task.ports.contains(&port) {
                task.ports.push(port);
            }
        }
    }
}

/// Returns the part of an observation that a manager reports.
async fn observe_cluster(manager: &Engine, project: &str) -> Result<Observation, EngineError> {
    let own = format!("{}={project}", labels::PROJECT);
    let filter = [own.as_str()];
    let revision = format!("{}={project}", labels::REVISION);
    let revision_filter = [revision.as_str()];
    let system_filter = [labels::SYSTEM];
    let ingress = format!("{}={}", labels::SYSTEM, labels::SYSTEM_INGRESS);
    let ((id, address_ranges, subnet_size), nodes, tasks, configs, secrets, stored, all, system) = tokio::try_join!(
        manager.cluster_id_and_ranges(),
        manager.nodes(),
        manager.tasks(&filter),
        manager.configs(&filter),
        manager.secrets(&[]),
        try_join(
            manager.versioned_configs(&revision_filter),
            manager.data_records(Some(project))
        ),
        // External networks do not have the project's label.
        async {
            let services = manager.services(&[]).await?;
            let networks = manager.cluster_networks(&services).await?;
            Ok((services, networks))
        },
        try_join(manager.tasks(&system_filter), manager.versioned_configs(&system_filter)),
    )?;
    let ((all_services, networks), (revisions, data_records)) = (all, stored);
    let (services, other_services): (Vec<_>, _) =
        (all_services.iter().cloned()).partition(|service| inherited_labels::holds(&service.labels, &own));
    let (trials, services) = (services.into_iter()).partition(|service| service.labels.contains_key(labels::TRIAL));
    let number = |config: &&VersionedConfig| config.labels.get(labels::REVISION_NUMBER)?.parse::<u64>().ok();
    let last_revision = revisions.iter().max_by_key(number).cloned();
    let is_own = |secret: &&ObservedObject| secret.labels.get(labels::PROJECT).is_some_and(|name| name == project);
    let (mut system_tasks, system_configs) = system;
    let acme = Store::of(&secrets, &system_configs);
    let unattended = Unattended {
        now: jiff::Timestamp::now().as_second(),
        states: system_configs.iter().filter_map(JobState::of).collect(),
        receivers: secrets
            .iter()
            .filter(|one| one.labels.contains_key(labels::NOTIFY))
            .cloned()
            .collect(),
        alerts: Alerts::among(&system_configs),
        dns: super::dns::Dns::among(&system_configs),
        previews: system_configs.iter().filter_map(super::previews::Preview::of).collect(),
    };
    let mut ingress_configs = Vec::from_iter(system_configs.into_iter().map(VersionedConfig::into_object));
    ingress_configs.retain(|config| inherited_labels::holds(&config.labels, &ingress));
    let of_mirror = all_services.iter().filter(|service| {
        service.labels.get(labels::SYSTEM).map(String::as_str) == Some(labels::SYSTEM_REGISTRY_MIRROR)
    });
    let registry_mirror = of_mirror.map(|service| {
        let own = system_tasks.extract_if(.., |task| task.service_id == service.id);
        (service.clone(), own.collect())
    });
    Ok(Observation {
        registry_mirror: registry_mirror.collect(),
        unattended,
        cluster: Some(Cluster { id, nodes }),
        address_ranges,
        subnet_size: Some(subnet_size),
        other_services,
        services,
        trials,
        tasks,
        networks,
        configs,
        secrets: secrets.iter().filter(is_own).cloned().collect(),
        revisions: revisions.into_iter().map(VersionedConfig::into_object).collect(),
        last_revision,
        data_records,
        ingress: ObservedIngress {
            secrets: secrets
                .into_iter()
                .filter(|secret| secret.labels.contains_key(labels::PROJECT))
                .collect(),
            acme,
            unused_configs: unused_configs(ingress_configs, &all_services),
            ..ObservedIngress::among(all_services, system_tasks)
        },
        ..Observation::default()
    })
}

impl ObservedIngress {
    /// Selects the cluster's services that affect its ingress.
    pub fn among(services: Vec<ObservedService>, tasks: Vec<ObservedTask>) -> ObservedIngress {
        let mut ingress = ObservedIngress {
            tasks,
            ..ObservedIngress::default()
        };
        for service in services {
            if service.labels.get(labels::SYSTEM).map(String::as_str) == Some(labels::SYSTEM_INGRESS) {
                ingress.system.push(service);
                continue;
            }
            if service.labels.get(labels::SYSTEM).map(String::as_str) == Some(labels::SYSTEM_CONTROLLER) {
                ingress.controller = Some(service);
                continue;
            }
            let endpoint = service.spec.endpoint_spec.as_ref();
            let ports = endpoint
                .and_then(|endpoint| endpoint.ports.as_ref())
                .into_iter()
                .flatten();
            ingress
                .published
                .extend(ports.filter_map(|port| published_port(&service.name, port)));
            if service.labels.contains_key(labels::INGRESS) {
                ingress.services.push(service);
            }
        }
        ingress
    }
}

fn unused_configs(configs: Vec<ObservedObject>, services: &[ObservedService]) -> Vec<String> {
    let templates = services
        .iter()
        .filter_map(|service| service.spec.task_template.as_ref());
    let used = templates.filter_map(|template| template.container_spec.as_ref()?.configs.as_ref());
    let used: Vec<&String> = used.flatten().filter_map(|one| one.config_id.as_ref()).collect();
    let unused = configs.into_iter().filter(|config| !used.contains(&&config.id));
    unused.map(|config| config.name).collect()
}

/// Returns a port that a service publishes. `None` if the cluster has not chosen its number yet.
fn published_port(service: &str, port: &models::EndpointPortConfig) -> Option<ServicePort> {
    use models::{EndpointPortConfigProtocolEnum as Protocol, EndpointPortConfigPublishModeEnum as Mode};
    let published = port.published_port.and_then(|port| u16::try_from(port).ok());
    Some(ServicePort {
        published: published.filter(|published| *published > 0)?,
        protocol: match port.protocol {
            Some(Protocol::UDP) => "udp",
            Some(Protocol::SCTP) => "sctp",
            _ => "tcp",
        }
        .to_owned(),
        on_every_host: port.publish_mode != Some(Mode::HOST),
        service: service.to_owned(),
    })
}

struct HostObservation {
    containers: Vec<ObservedContainer>,
    /// Containers that are tasks of Swarm services.
    replicas: Vec<ObservedContainer>,
    keepers: Vec<ObservedContainer>,
    volumes: Vec<ObservedVolume>,
    networks: Vec<ObservedNetwork>,
    images: BTreeMap<ImageName, ObservedImage>,
}

/// Returns the resources of a host. Reads the definitions of running containers only if
/// changes depend on them.
async fn observe_host(
    engine: &Engine,
    label: &str,
    images: &[ImageName],
    wait: WaitMode,
    with_keepers: bool,
) -> Result<HostObservation, EngineError> {
    let filter = [label];
    let (containers, keepers, volumes, networks, images) = tokio::try_join!(
        engine.containers(&filter),
        async {
            if with_keepers {
                engine.containers(&[labels::KEEPS_IMAGE]).await
            } else {
                Ok(Vec::new())
            }
        },
        // List all volumes and networks: external ones do not have the project's label.
        engine.volumes(&[]),
        engine.networks(&[]),
        engine.images(images),
    )?;
    let (replicas, containers) =
        (containers.into_iter()).partition(|container| container.labels.contains_key(labels::TASK));
    let containers = match wait {
        WaitMode::Thorough => engine.with_definitions(containers).await?,
        WaitMode::Brief => engine.with_failures(containers).await?,
    };
    Ok(HostObservation {
        containers,
        replicas,
        keepers,
        volumes,
        networks: networks.into_iter().filter(|network| network.host.is_some()).collect(),
        images,
    })
}

async fn within<T>(
    limit: Duration,
    engine: &Engine,
    asking: impl Future<Output = Result<T, EngineError>>,
) -> Result<T, EngineError> {
    match tokio::time::timeout(limit, asking).await {
        Ok(outcome) => outcome,
        Err(_) => Err(engine.silent(limit)),
    }
}

/// Returns the error of an engine that did not answer in time.
fn timeout_error(engine: &Engine) -> EngineError {
    engine.unreachable("no answer, though other hosts answer")
}

/// Returns whether the cluster reports a host as down, or has no node for it. Without a cluster, a
/// host is never excluded.
fn is_down(observation: &Observation, host: &str, wait: WaitMode) -> bool {
    // After an election, no node is ready at first. Changes must not leave out a host for that.
    let may_run = |node: &ObservedNode| node.ready || (node.unknown && wait == WaitMode::Thorough);
    // An existing machine may have another host name than in Hoist.
    let ready = |node: &ObservedNode| node.host_name() == host && may_run(node);
    observation
        .cluster
        .as_ref()
        .is_some_and(|cluster| !cluster.nodes.iter().any(ready))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changes_do_not_take_an_unknown_node_for_down() {
        let counts_as_down = |unknown, wait| {
            let nodes = vec![ObservedNode {
                name: "lab-1".to_owned(),
                unknown,
                ..ObservedNode::default()
            }];
            let id = "cluster".to_owned();
            let observation = Observation {
                cluster: Some(Cluster { id, nodes }),
                ..Observation::default()
            };
            is_down(&observation, "lab-1", wait)
        };
        assert!(!counts_as_down(true, WaitMode::Thorough));
        assert!(counts_as_down(true, WaitMode::Brief));
        assert!(counts_as_down(false, WaitMode::Thorough));
    }
}
