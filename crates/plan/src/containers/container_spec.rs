//! Converts a replica of a Compose service to a container of one engine.
//!
//! Names and labels are those of `docker compose`. The caller chooses the host.

mod hooks;
mod networks;
mod resources;
#[cfg(test)]
mod tests;
mod unreported;

pub use hooks::command as hook_command;
pub use networks::INTERFACE_NAME;

use std::collections::{BTreeMap, HashMap};

use crate::comparison;
use crate::engine_types::{self, some_if_any, some_if_any_map};
use crate::operations::revision::Digests;
use crate::resources::images;
use crate::{ContainerPlan, ObjectKind, Readiness, UpdatePace, replacement};
use hoist_compose::model::{DependencyCondition, Project, Restart, Service, VolumesFrom, VolumesSource};
use hoist_engine::{labels, models};

/// Returns the container's name: `container_name`, or else `PROJECT-SERVICE-NUMBER` as in
/// `docker compose`.
pub fn name(project: &str, service: &Service, number: u64) -> String {
    service
        .container_name
        .clone()
        .unwrap_or_else(|| format!("{project}{0}{1}{0}{number}", service.separator, service.name))
}

/// Returns the container for one replica. A label contains the digest of the definition, which is
/// the same for every replica of the service.
///
/// `digests`: those of the contents of configs and secrets, so that a changed one replaces the
/// container. `standing`: labels that do not come from the Compose file.
pub(crate) fn container(
    project: &Project,
    service: &Service,
    number: u64,
    host: &str,
    must_be: Readiness,
    digests: Digests<'_>,
    standing: &BTreeMap<String, String>,
) -> ContainerPlan {
    let mut attachments = networks::attachments(project, service, &replacement::answers_for(standing));
    let first = (!attachments.is_empty()).then(|| attachments.remove(0));
    let mut body = models::ContainerCreateBody {
        hostname: service.hostname.clone(),
        domainname: service.domainname.clone(),
        user: service.user.clone(),
        exposed_ports: some_if_any(exposed(service)),
        tty: service.tty.then_some(true),
        open_stdin: service.stdin_open.then_some(true),
        env: engine_types::environment(&service.environment),
        cmd: service.command.clone(),
        healthcheck: engine_types::healthcheck(service),
        image: Some(service.image_name(&project.name)),
        working_dir: service.working_dir.clone(),
        entrypoint: service.entrypoint.clone(),
        stop_signal: service.stop_signal.clone(),
        stop_timeout: service
            .stop_grace_period
            .and_then(|grace| i64::try_from(grace.as_secs()).ok()),
        host_config: Some(host_config(
            project,
            service,
            first.as_ref().map(|(name, _)| name.as_str()),
            must_be,
        )),
        networking_config: first.map(|(name, settings)| models::NetworkingConfig {
            endpoints_config: Some(HashMap::from([(name, settings)])),
        }),
        labels: Some(service.labels.clone().into_iter().collect()),
        ..Default::default()
    };
    let content: Vec<String> = (unreported::contents(service, digests).into_iter())
        .chain(hooks::digest(service))
        .chain(crate::pre_start::digest(service))
        .collect();
    let digest = crate::digest::of(&(&body, &attachments, content));
    let mut all: HashMap<String, String> = body.labels.take().unwrap_or_default();
    let files: Vec<String> = project.files.iter().map(|file| file.display().to_string()).collect();
    all.extend([
        (labels::PROJECT.to_owned(), project.name.clone()),
        (labels::SERVICE.to_owned(), service.name.clone()),
        (labels::CONTAINER_NUMBER.to_owned(), number.to_string()),
        (labels::DIGEST.to_owned(), digest),
        (labels::DEPENDS_ON.to_owned(), depends_on(service)),
        (labels::ONE_OFF.to_owned(), "False".to_owned()),
        (
            labels::WORKING_DIRECTORY.to_owned(),
            project.directory.display().to_string(),
        ),
        (labels::CONFIG_FILES.to_owned(), files.join(",")),
    ]);
    let set = comparison::container::set_by_file(project, &body, &attachments);
    let unreported = unreported::definition(service, &images::name(project, service), digests, set);
    all.insert(labels::DEFINITION.to_owned(), unreported);
    let secret_folder = super::secret_folder::name(&project.name, service, number, digests);
    all.extend(secret_folder.map(|name| (labels::SECRETS.to_owned(), name)));
    if service.deploy.rollback.is_some() {
        // Not in the digest, because it does not affect the running container.
        let pace = UpdatePace::of_rollback(&service.deploy);
        all.insert(labels::ROLLBACK_PACE.to_owned(), serde_json::json!(pace).to_string());
    }
    all.extend(standing.clone());
    body.labels = Some(all);
    let configs = service.configs.iter().map(|file| (ObjectKind::Config, file.clone()));
    let secrets = service.secrets.iter().map(|file| (ObjectKind::Secret, file.clone()));
    let files = configs.chain(secrets).collect();
    ContainerPlan {
        service: service.name.clone(),
        number,
        host: host.to_owned(),
        name: name(&project.name, service, number),
        image: images::name(project, service),
        platform: crate::resources::platforms::of_service(project, service).map(str::to_owned),
        body,
        networks: attachments,
        files,
        must_be,
        starts_first: false,
    }
}

/// Returns the label from which Compose learns the order of services if it has no file.
fn depends_on(service: &Service) -> String {
    let entries = service.depends_on.iter().map(|(name, dependency)| {
        let condition = match dependency.condition {
            DependencyCondition::Started => "service_started",
            DependencyCondition::Healthy => "service_healthy",
            DependencyCondition::CompletedSuccessfully => "service_completed_successfully",
        };
        format!("{name}:{condition}:{}", dependency.restart)
    });
    entries.collect::<Vec<_>>().join(",")
}

fn exposed(service: &Service) -> Vec<String> {
    let published = service
        .ports
        .iter()
        .map(|port| format!("{}/{}", port.target, port.protocol.as_str()));
    let only_exposed = service.expose.iter().flat_map(|entry| single_ports(entry));
    let mut all: Vec<String> = published.chain(only_exposed).collect();
    all.sort();
    all.dedup();
    all
}

/// Returns the ports of an entry of `expose`. Engine 29 accepts neither a range nor `5432:5432`.
fn single_ports(entry: &str) -> Vec<String> {
    let (ports, protocol) = entry.split_once('/').unwrap_or((entry, "tcp"));
    let ports = ports.rsplit(':').next().unwrap_or(ports);
    match ports
        .split_once('-')
        .map(|(first, last)| (first.parse::<u16>(), last.parse::<u16>()))
    {
        Some((Ok(first), Ok(last))) if first <= last => {
            (first..=last).map(|port| format!("{port}/{protocol}")).collect()
        }
        _ => vec![format!("{ports}/{protocol}")],
    }
}

fn host_config(
    project: &Project,
    service: &Service,
    first_network: Option<&str>,
    must_be: Readiness,
) -> models::HostConfig {
    let mut bindings: HashMap<String, Option<Vec<models::PortBinding>>> = HashMap::new();
    for port in &service.ports {
        let key = format!("{}/{}", port.target, port.protocol.as_str());
        let binding = models::PortBinding {
            host_ip: port.host_ip.clone(),
            host_port: Some(match (port.published, port.last_published) {
                (Some(first), Some(last)) if project.hosts.is_empty() => format!("{first}-{last}"),
                (Some(first), _) => first.to_string(),
                (None, _) => String::new(),
            }),
        };
        bindings
            .entry(key)
            .or_default()
            .get_or_insert_with(Vec::new)
            .push(binding);
    }
    let mut mounts = engine_types::mounts(project, service);
    mounts.retain(|mount| (mount.target.as_ref()).is_none_or(|target| !service.tmpfs_options.contains_key(target)));
    models::HostConfig {
        network_mode: service
            .network_mode
            .clone()
            .or_else(|| first_network.map(str::to_owned)),
        port_bindings: (!bindings.is_empty()).then_some(bindings),
        mounts: some_if_any(mounts),
        tmpfs: some_if_any_map(&service.tmpfs_options),
        restart_policy: Some(restart_policy(service, must_be)),
        log_config: service.logging.as_ref().map(|logging| models::HostConfigLogConfig {
            typ: logging.driver.clone(),
            config: some_if_any_map(&logging.options),
        }),
        init: service.init,
        readonly_rootfs: service.read_only.then_some(true),
        privileged: service.privileged.then_some(true),
        cap_add: some_if_any(service.cap_add.clone()),
        cap_drop: some_if_any(service.cap_drop.clone()),
        security_opt: some_if_any(service.security_opt.clone()),
        pid_mode: service.pid.clone(),
        ipc_mode: service.ipc.clone(),
        userns_mode: service.userns_mode.clone(),
        umask: service.umask,
        uts_mode: service.uts.clone(),
        cgroupns_mode: service.cgroup.as_deref().and_then(|mode| mode.parse().ok()),
        runtime: service.container_runtime.clone(),
        storage_opt: some_if_any_map(&service.storage_opt),
        links: networks::links_without_network(project, service),
        volumes_from: some_if_any(service.volumes_from.iter().map(volumes_from).collect()),
        sysctls: some_if_any_map(&service.sysctls),
        group_add: some_if_any(service.group_add.clone()),
        extra_hosts: some_if_any(
            service
                .extra_hosts
                .iter()
                .map(|(name, address)| format!("{name}:{address}"))
                .collect(),
        ),
        dns: some_if_any(service.dns.clone()),
        dns_search: some_if_any(service.dns_search.clone()),
        dns_options: some_if_any(service.dns_opt.clone()),
        annotations: some_if_any_map(&service.annotations),
        ..resources::of(service)
    }
}

/// Returns `NAME[:ro|rw]`. For a service, the name is `service:NAME` until `deploy` knows the
/// container.
fn volumes_from(from: &VolumesFrom) -> String {
    let name = match &from.source {
        VolumesSource::Service(name) => format!("service:{name}"),
        VolumesSource::Container(name) => name.clone(),
    };
    match &from.mode {
        Some(mode) => format!("{name}:{mode}"),
        None => name,
    }
}

/// Returns the restart policy. A container that must complete is not restarted after it succeeds.
fn restart_policy(service: &Service, must_be: Readiness) -> models::RestartPolicy {
    use models::RestartPolicyNameEnum as Name;
    let always = |name| match must_be {
        Readiness::Completed => Name::ON_FAILURE,
        _ => name,
    };
    // A policy without a condition must not restart a container with `restart: "no"`.
    let policy = service.deploy.restart_policy.as_ref();
    let policy = policy.filter(|policy| policy.condition.is_some() || service.restart.is_none());
    let (name, attempts) = match (service.restart, policy) {
        (Some(Restart::No) | None, None) => (Name::NO, None),
        (Some(Restart::Always), None) => (always(Name::ALWAYS), None),
        (Some(Restart::UnlessStopped), None) => (always(Name::UNLESS_STOPPED), None),
        (Some(Restart::OnFailure { attempts }), None) => (Name::ON_FAILURE, attempts),
        (_, Some(policy)) => match policy.condition {
            Some(hoist_compose::model::RestartCondition::None) => (Name::NO, None),
            Some(hoist_compose::model::RestartCondition::OnFailure) => (Name::ON_FAILURE, policy.max_attempts),
            Some(hoist_compose::model::RestartCondition::Any) | None => match must_be {
                Readiness::Completed => (Name::ON_FAILURE, policy.max_attempts),
                _ => (Name::UNLESS_STOPPED, None),
            },
        },
    };
    models::RestartPolicy {
        name: Some(name),
        maximum_retry_count: attempts.and_then(|count| i64::try_from(count).ok()),
    }
}
