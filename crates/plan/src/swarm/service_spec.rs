//! Converts a Compose service to a Swarm service specification.
//!
//! The specification has the image name from the Compose file. `deploy` replaces it with the exact
//! image once that is available.

mod resources;
mod updates;

use std::collections::HashMap;
use std::time::Duration;

use crate::engine_types;
use crate::engine_types::{nanoseconds, some_if_any, some_if_any_map};
use crate::preflight::placeholders;
use crate::swarm::spec_parts;
use hoist_compose::model::{
    DeployMode, EndpointMode, Port, PortMode, Project, Protocol, Restart, RestartCondition, Service,
};
use hoist_engine::{labels, models};

/// Stop grace period of an engine for containers that set none.
pub(super) const ENGINES_GRACE: Duration = Duration::from_secs(10);

/// Input from the cluster and the plan, in addition to the Compose file.
#[derive(Debug, Clone, Default)]
pub(crate) struct ServiceInputs {
    /// Every host's kernel has IPVS, which virtual IPs and the routing mesh need.
    pub ipvs: bool,
    /// The service stays with its data. Unless all of that has `x-shared`, [`Self::apart`] is set too.
    pub has_data: bool,
    /// The service runs to completion: it is a job, or a dependent waits for its completion.
    pub one_shot: bool,
    /// The deployed service has its healthcheck turned off.
    pub is_unchecked: bool,
    /// No replica runs any more, so an update interrupts nothing.
    pub ended: bool,
    /// Reason why a replica and its successor cannot run at the same time. `None` if they can.
    pub apart: Option<String>,
    /// Desired replicas: from the file, or else the current number.
    pub replicas: u64,
    /// The names of the Swarm configs that hold the current content, by config key. `secrets` has
    /// the same for secrets.
    pub configs: HashMap<String, String>,
    pub secrets: HashMap<String, String>,
    /// Additional DNS names of the service on each of its networks.
    pub answers_for: Vec<String>,
    /// The service's ingress routes, in the format of the label [`labels::INGRESS`].
    pub ingress: Option<String>,
}

/// Returns the name of a service in the cluster.
pub fn name(project: &str, service: &str) -> String {
    hoist_compose::name_in_cluster(&format!("{project}_{service}"))
}

/// Returns how a port is published: as in the file, or on the host if the routing mesh is not
/// available for it.
pub fn port_mode(service: &Service, port: &Port, ipvs: bool) -> PortMode {
    let round_robin = service.deploy.endpoint_mode == Some(EndpointMode::DnsRoundRobin);
    if !ipvs || round_robin || port.host_ip.is_some() {
        PortMode::Host
    } else {
        port.mode.unwrap_or(PortMode::Ingress)
    }
}

/// Returns the first port that each replica publishes on its own host.
pub(crate) fn host_port(service: &Service, ipvs: bool) -> Option<u16> {
    let of_host = |port: &&Port| port_mode(service, port, ipvs) == PortMode::Host;
    service.ports.iter().filter(of_host).find_map(|port| port.published)
}

/// The definition of a Swarm service.
#[derive(Debug, Clone)]
pub(crate) struct Specification {
    pub spec: models::ServiceSpec,
    /// The update settings of the file. `spec` has others if the next update needs them, for
    /// example because no replica runs any more.
    pub update_config: Option<models::ServiceSpecUpdateConfig>,
    pub rollback_config: Option<models::ServiceSpecRollbackConfig>,
}

/// Returns the specification. A label contains the digest of the definition.
pub(crate) fn specification(project: &Project, service: &Service, around: &ServiceInputs) -> Specification {
    let mut task_template = task_template(project, service, around);
    let mode = mode(service, around, task_template.restart_policy.as_ref());
    if let (Some(_), Some(container)) = (&mode.replicated_job, task_template.container_spec.as_mut()) {
        let own = container.labels.get_or_insert_default();
        own.insert(labels::REPLICATED_JOB.to_owned(), "true".to_owned());
    }
    // Swarm rejects a job with an update configuration.
    let job = mode.replicated_job.is_some() || mode.global_job.is_some();
    let mut spec = models::ServiceSpec {
        name: Some(name(&project.name, &service.name)),
        labels: None,
        task_template: Some(task_template),
        mode: Some(mode),
        update_config: (!job).then(|| updates::update_config(service, around)),
        rollback_config: updates::rollback_config(service, around).filter(|_| !job),
        networks: None,
        endpoint_spec: Some(endpoint(service, around)),
    };
    let mut digest = crate::digest::of(&super::stored_spec::json(&without_number(&spec)));
    if let Some(hooks) = crate::pre_start::digest(service) {
        digest = crate::digest::of(&(digest, hooks));
    }
    let job_label = crate::jobs::label(project, service);
    if let Some(label) = &job_label {
        digest = crate::digest::of(&(digest, label));
    }
    // Set after the digest: a changed number of hosts does not change the definition.
    let (update_config, rollback_config) = (spec.update_config.clone(), spec.rollback_config.clone());
    if around.is_unchecked {
        drop_image_check(project, service, &mut spec);
    }
    if around.apart.is_some() {
        updates::stop_first(&mut spec);
    } else if around.has_data && !job {
        let shared = ServiceInputs {
            has_data: false,
            ..around.clone()
        };
        spec.update_config = Some(updates::update_config(service, &shared));
        spec.rollback_config = updates::rollback_config(service, &shared);
    }
    if around.one_shot || around.ended {
        updates::update_at_once(&mut spec);
    }
    let mut all: HashMap<String, String> = service.deploy.labels.clone().into_iter().collect();
    all.extend([
        (labels::PROJECT.to_owned(), project.name.clone()),
        (labels::STACK_NAMESPACE.to_owned(), project.name.clone()),
        (labels::SERVICE.to_owned(), service.name.clone()),
        (labels::STACK_IMAGE.to_owned(), service.image_name(&project.name)),
        (labels::CONFIG_HASH.to_owned(), digest),
    ]);
    if let Some(claim) = &around.ingress {
        all.insert(labels::INGRESS.to_owned(), claim.clone());
    }
    all.extend(job_label.map(|label| (labels::JOB.to_owned(), label)));
    if project.environment.preview.is_some() {
        let image = project.pool.ingress.controller_image.clone();
        all.insert(labels::PREVIEW.to_owned(), "true".to_owned());
        all.extend(image.map(|image| (labels::CONTROLLER_IMAGE.to_owned(), image)));
    }
    spec.labels = Some(all);
    Specification {
        spec,
        update_config,
        rollback_config,
    }
}

/// Turns off the `HEALTHCHECK` of the image for a service that runs to its end, which Swarm would kill.
/// This is no part of the digest, so that it runs no completed service again.
pub(crate) fn drop_image_check(project: &Project, service: &Service, spec: &mut models::ServiceSpec) {
    let completes =
        service.job.is_some() || crate::plan_builder::readiness(project, service) == crate::Readiness::Completed;
    if completes && service.healthcheck.is_none() {
        let container = spec_parts::container_mut(spec);
        container.healthcheck.get_or_insert_default().test = Some(vec!["NONE".to_owned()]);
    }
}

/// Returns whether a service has its healthcheck turned off.
pub(crate) fn is_unchecked(spec: &models::ServiceSpec) -> bool {
    let test = spec_parts::container(spec).and_then(|own| own.healthcheck.as_ref()?.test.as_ref());
    test.is_some_and(|words| *words == ["NONE"])
}

/// Removes the number of replicas, which is compared separately: scaling does not change a
/// service's definition.
fn without_number(spec: &models::ServiceSpec) -> models::ServiceSpec {
    let mut spec = spec.clone();
    let mode = spec.mode.get_or_insert_default();
    if let Some(replicated) = mode.replicated.as_mut() {
        replicated.replicas = None;
    }
    if let Some(job) = mode.replicated_job.as_mut() {
        *job = models::ServiceSpecModeReplicatedJob::default();
    }
    spec
}

fn task_template(project: &Project, service: &Service, around: &ServiceInputs) -> models::TaskSpec {
    let constraints = service.deploy.constraints.clone();
    let preferences = service
        .deploy
        .spread
        .iter()
        .map(|descriptor| models::TaskSpecPlacementPreferences {
            spread: Some(models::TaskSpecPlacementSpread {
                spread_descriptor: Some(descriptor.clone()),
            }),
        });
    // Swarm chooses the names of containers, but other services may ask for this one.
    let names: Vec<String> = around
        .answers_for
        .iter()
        .chain(&service.container_name)
        .cloned()
        .collect();
    let networks = service.networks.iter().map(|(key, attachment)| {
        let (name, aliases) = engine_types::attachment(project, service, key, attachment, &names);
        models::NetworkAttachmentConfig {
            target: Some(name),
            aliases: Some(aliases),
            driver_opts: some_if_any_map(&attachment.driver_opts),
        }
    });
    // Routers resolve names in the networks of all projects, so the service gets no aliases there.
    let ingress = around.ingress.as_ref().map(|_| models::NetworkAttachmentConfig {
        target: Some(crate::ingress::network_of(&project.name)),
        ..Default::default()
    });
    models::TaskSpec {
        container_spec: Some(container(project, service, around)),
        resources: Some(resources::of(service)),
        restart_policy: Some(restart_policy(service, around.one_shot)),
        placement: Some(models::TaskSpecPlacement {
            constraints: some_if_any(constraints),
            preferences: some_if_any(preferences.collect()),
            max_replicas: service
                .deploy
                .max_replicas_per_node
                .and_then(|count| i64::try_from(count).ok()),
            platforms: None,
        }),
        networks: some_if_any(networks.chain(ingress).collect()),
        log_driver: service.logging.as_ref().map(|logging| models::TaskSpecLogDriver {
            name: logging.driver.clone(),
            options: some_if_any_map(&logging.options),
        }),
        ..Default::default()
    }
}

fn container(project: &Project, service: &Service, around: &ServiceInputs) -> models::TaskSpecContainerSpec {
    let mut all: HashMap<String, String> = service.labels.clone().into_iter().collect();
    all.extend([
        (labels::PROJECT.to_owned(), project.name.clone()),
        (labels::STACK_NAMESPACE.to_owned(), project.name.clone()),
        (labels::SERVICE.to_owned(), service.name.clone()),
        (labels::ONE_OFF.to_owned(), "False".to_owned()),
    ]);
    let mut mounts = engine_types::mounts(project, service);
    if let Some(bytes) = service.shm_size {
        // `ContainerSpec` has no field for it. A tmpfs of that size has the same effect.
        mounts.push(models::Mount {
            target: Some("/dev/shm".to_owned()),
            typ: Some(models::MountType::TMPFS),
            tmpfs_options: Some(models::MountTmpfsOptions {
                size_bytes: i64::try_from(bytes).ok(),
                ..Default::default()
            }),
            ..Default::default()
        });
    }
    let dns = models::TaskSpecContainerSpecDnsConfig {
        nameservers: some_if_any(service.dns.clone()),
        search: some_if_any(service.dns_search.clone()),
        options: some_if_any(service.dns_opt.clone()),
    };
    let configs = service
        .configs
        .iter()
        .map(|reference| models::TaskSpecContainerSpecConfigs {
            file: Some(models::TaskSpecContainerSpecFile1 {
                name: Some(reference.target.clone()),
                uid: Some(reference.uid.clone().unwrap_or_else(|| "0".into())),
                gid: Some(reference.gid.clone().unwrap_or_else(|| "0".into())),
                mode: Some(reference.mode.unwrap_or(0o444)),
            }),
            config_name: around.configs.get(&reference.source).cloned(),
            ..Default::default()
        });
    let secrets = service
        .secrets
        .iter()
        .map(|reference| models::TaskSpecContainerSpecSecrets {
            file: Some(models::TaskSpecContainerSpecFile {
                name: Some(reference.target.clone()),
                uid: Some(reference.uid.clone().unwrap_or_else(|| "0".into())),
                gid: Some(reference.gid.clone().unwrap_or_else(|| "0".into())),
                mode: Some(reference.mode.unwrap_or(0o444)),
            }),
            secret_name: around.secrets.get(&reference.source).cloned(),
            ..Default::default()
        });
    models::TaskSpecContainerSpec {
        image: Some(service.image_name(&project.name)),
        labels: Some(all),
        // Swarm's `Command` is Compose's `entrypoint`, and Swarm's `Args` is Compose's `command`.
        command: service.entrypoint.clone(),
        args: service.command.clone(),
        hostname: service.hostname.clone(),
        env: engine_types::environment(&service.environment)
            .map(|all| all.iter().map(|one| placeholders::escaped(one)).collect()),
        dir: service.working_dir.clone(),
        user: service.user.clone(),
        groups: some_if_any(service.group_add.clone()),
        tty: service.tty.then_some(true),
        open_stdin: service.stdin_open.then_some(true),
        read_only: service.read_only.then_some(true),
        mounts: some_if_any(mounts),
        stop_signal: service.stop_signal.clone(),
        stop_grace_period: stop_grace_period(service).map(nanoseconds),
        healthcheck: engine_types::healthcheck(service),
        hosts: some_if_any(
            service
                .extra_hosts
                .iter()
                .map(|(name, address)| format!("{address} {name}"))
                .collect(),
        ),
        dns_config: (dns != Default::default()).then_some(dns),
        secrets: some_if_any(secrets.collect()),
        configs: some_if_any(configs.collect()),
        oom_score_adj: service.oom_score_adj,
        init: service.init,
        sysctls: some_if_any_map(&service.sysctls),
        capability_add: some_if_any(service.cap_add.clone()),
        capability_drop: some_if_any(service.cap_drop.clone()),
        ulimits: engine_types::ulimits(service),
        ..Default::default()
    }
}

/// Returns the stop grace period from the file, or the longest `drain` of the service's routes if
/// that is longer.
fn stop_grace_period(service: &Service) -> Option<Duration> {
    let drain = service.ingress.iter().filter_map(|route| route.drain).max();
    match (service.stop_grace_period, drain) {
        (Some(grace), Some(drain)) => Some(grace.max(drain)),
        (None, Some(drain)) => Some(drain.max(ENGINES_GRACE)),
        (grace, None) => grace,
    }
}

/// Returns the mode from the file.
///
/// Swarm retries the replicas of a job until each succeeds, regardless of its restart policy. So a
/// job with a limited number of attempts becomes a normal service, which follows the policy.
fn mode(
    service: &Service,
    around: &ServiceInputs,
    policy: Option<&models::TaskSpecRestartPolicy>,
) -> models::ServiceSpecMode {
    let never = Some(models::TaskSpecRestartPolicyConditionEnum::NONE);
    let limited =
        policy.is_some_and(|policy| policy.condition == never || policy.max_attempts.is_some_and(|most| most > 0));
    let replicas = i64::try_from(around.replicas).unwrap_or(i64::MAX);
    let mode = match service.deploy.mode {
        DeployMode::ReplicatedJob if limited => DeployMode::Replicated,
        DeployMode::GlobalJob if limited => DeployMode::Global,
        mode => mode,
    };
    match mode {
        DeployMode::Replicated => spec_parts::replicated(replicas),
        DeployMode::Global => models::ServiceSpecMode {
            global: Some(HashMap::new()),
            ..Default::default()
        },
        DeployMode::ReplicatedJob => models::ServiceSpecMode {
            replicated_job: Some(models::ServiceSpecModeReplicatedJob {
                max_concurrent: Some(replicas),
                total_completions: Some(replicas),
            }),
            ..Default::default()
        },
        DeployMode::GlobalJob => models::ServiceSpecMode {
            global_job: Some(HashMap::new()),
            ..Default::default()
        },
    }
}

/// Returns `deploy.restart_policy`, or else `restart`. Without either the service is restarted: on
/// a cluster, a replica must come back after its host fails.
fn restart_policy(service: &Service, one_shot: bool) -> models::TaskSpecRestartPolicy {
    use models::TaskSpecRestartPolicyConditionEnum as Condition;
    let default = if service.deploy.mode.is_job() {
        Condition::ON_FAILURE
    } else if one_shot {
        Condition::NONE
    } else {
        Condition::ANY
    };
    // A service that must complete is not restarted after it succeeds.
    let always = if one_shot {
        Condition::ON_FAILURE
    } else {
        Condition::ANY
    };
    let condition = |condition| match condition {
        RestartCondition::None => Condition::NONE,
        RestartCondition::OnFailure => Condition::ON_FAILURE,
        RestartCondition::Any => always,
    };
    if let Some(policy) = &service.deploy.restart_policy {
        return models::TaskSpecRestartPolicy {
            condition: Some(policy.condition.map_or(default, condition)),
            delay: policy.delay.map(nanoseconds),
            max_attempts: policy.max_attempts.and_then(|count| i64::try_from(count).ok()),
            window: policy.window.map(nanoseconds),
        };
    }
    let (condition, attempts) = match service.restart {
        None => (default, None),
        Some(Restart::No) => (Condition::NONE, None),
        Some(Restart::Always | Restart::UnlessStopped) => (always, None),
        Some(Restart::OnFailure { attempts }) => (Condition::ON_FAILURE, attempts),
    };
    models::TaskSpecRestartPolicy {
        condition: Some(condition),
        max_attempts: attempts.and_then(|count| i64::try_from(count).ok()),
        ..Default::default()
    }
}

fn endpoint(service: &Service, around: &ServiceInputs) -> models::EndpointSpec {
    let ports: Vec<_> = service
        .ports
        .iter()
        .map(|port| models::EndpointPortConfig {
            name: None,
            protocol: Some(match port.protocol {
                Protocol::Tcp => models::EndpointPortConfigProtocolEnum::TCP,
                Protocol::Udp => models::EndpointPortConfigProtocolEnum::UDP,
                Protocol::Sctp => models::EndpointPortConfigProtocolEnum::SCTP,
            }),
            target_port: Some(i64::from(port.target)),
            published_port: port.published.map(i64::from),
            publish_mode: Some(match port_mode(service, port, around.ipvs) {
                PortMode::Ingress => models::EndpointPortConfigPublishModeEnum::INGRESS,
                PortMode::Host => models::EndpointPortConfigPublishModeEnum::HOST,
            }),
        })
        .collect();
    let mode = match service.deploy.endpoint_mode {
        Some(EndpointMode::DnsRoundRobin) => models::EndpointSpecModeEnum::DNSRR,
        Some(EndpointMode::VirtualIp) => models::EndpointSpecModeEnum::VIP,
        None if around.ipvs => models::EndpointSpecModeEnum::VIP,
        None => models::EndpointSpecModeEnum::DNSRR,
    };
    models::EndpointSpec {
        mode: Some(mode),
        ports: some_if_any(ports),
    }
}
