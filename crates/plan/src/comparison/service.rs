//! Compares Swarm services.

use serde_json::{Value, json};

use super::attributes::{Attributes, FieldRule, content, entries, ignored, items, named_items, pairs, set, value};
use super::fields::{self, ComposeNames};
use super::shown::FieldUnit;
use super::{Consequence, Difference, is_own_label};
use crate::swarm::endpoint_mode;
use crate::swarm::release::{network_defaults, quick_checks};
use crate::swarm::service_spec::Specification;
use hoist_compose::model::Project;
use hoist_engine::observation::{ObservedNetwork, ObservedService};
use hoist_engine::{labels, models};

const MODE: &str = "deploy.mode";
const ENDPOINT_MODE: &str = "deploy.endpoint_mode";
const IN_PLACE: Consequence = Consequence::ChangedInPlace;

/// The fields of a `ServiceSpec`. Fields without their own consequence belong to the definition of
/// the replicas.
const RULES: &[FieldRule] = &[
    ignored("Name"),
    entries("Labels", "deploy.labels").with(IN_PLACE),
    value("Mode", MODE).with(Consequence::Recreated),
    // Images are compared by name and id: `images`.
    ignored("TaskTemplate.ContainerSpec.Image"),
    entries("TaskTemplate.ContainerSpec.Labels", "labels"),
    value("TaskTemplate.ContainerSpec.Command", "entrypoint"),
    value("TaskTemplate.ContainerSpec.Args", "command"),
    value("TaskTemplate.ContainerSpec.Hostname", "hostname"),
    pairs("TaskTemplate.ContainerSpec.Env", "environment"),
    value("TaskTemplate.ContainerSpec.Dir", "working_dir"),
    value("TaskTemplate.ContainerSpec.User", "user"),
    set("TaskTemplate.ContainerSpec.Groups", "group_add"),
    value("TaskTemplate.ContainerSpec.TTY", "tty"),
    value("TaskTemplate.ContainerSpec.OpenStdin", "stdin_open"),
    value("TaskTemplate.ContainerSpec.ReadOnly", "read_only"),
    items(
        "TaskTemplate.ContainerSpec.Mounts",
        "volumes",
        fields::mount_path,
        fields::MOUNT,
    ),
    value("TaskTemplate.ContainerSpec.StopSignal", "stop_signal"),
    value("TaskTemplate.ContainerSpec.StopGracePeriod", "stop_grace_period")
        .unit(FieldUnit::Nanoseconds)
        .or(&["10000000000"]),
    value("TaskTemplate.ContainerSpec.Healthcheck.Test", "healthcheck.test"),
    value(
        "TaskTemplate.ContainerSpec.Healthcheck.Interval",
        "healthcheck.interval",
    )
    .unit(FieldUnit::Nanoseconds),
    value("TaskTemplate.ContainerSpec.Healthcheck.Timeout", "healthcheck.timeout").unit(FieldUnit::Nanoseconds),
    value("TaskTemplate.ContainerSpec.Healthcheck.Retries", "healthcheck.retries"),
    value(
        "TaskTemplate.ContainerSpec.Healthcheck.StartPeriod",
        "healthcheck.start_period",
    )
    .unit(FieldUnit::Nanoseconds),
    value(
        "TaskTemplate.ContainerSpec.Healthcheck.StartInterval",
        "healthcheck.start_interval",
    )
    .unit(FieldUnit::Nanoseconds),
    set("TaskTemplate.ContainerSpec.Hosts", "extra_hosts"),
    value("TaskTemplate.ContainerSpec.DNSConfig.Nameservers", "dns"),
    value("TaskTemplate.ContainerSpec.DNSConfig.Search", "dns_search"),
    value("TaskTemplate.ContainerSpec.DNSConfig.Options", "dns_opt"),
    items("TaskTemplate.ContainerSpec.Configs", "configs", file_path, FILE),
    items("TaskTemplate.ContainerSpec.Secrets", "secrets", file_path, FILE),
    value("TaskTemplate.ContainerSpec.OomScoreAdj", "oom_score_adj"),
    ignored("TaskTemplate.ContainerSpec.Isolation"),
    // `false` overrides the default of the engine.
    value("TaskTemplate.ContainerSpec.Init", "init").or(&["null"]),
    value("ShmSize", "shm_size").unit(FieldUnit::Bytes),
    entries("TaskTemplate.ContainerSpec.Sysctls", "sysctls"),
    set("TaskTemplate.ContainerSpec.CapabilityAdd", "cap_add"),
    set("TaskTemplate.ContainerSpec.CapabilityDrop", "cap_drop"),
    items(
        "TaskTemplate.ContainerSpec.Ulimits",
        "ulimits",
        fields::name,
        fields::ULIMIT,
    ),
    value(
        "TaskTemplate.Resources.Limits.NanoCPUs",
        "deploy.resources.limits.cpus|cpus",
    )
    .unit(FieldUnit::NanoCpus),
    value(
        "TaskTemplate.Resources.Limits.MemoryBytes",
        "deploy.resources.limits.memory|mem_limit",
    )
    .unit(FieldUnit::Bytes),
    value(
        "TaskTemplate.Resources.Limits.Pids",
        "deploy.resources.limits.pids|pids_limit",
    ),
    value(
        "TaskTemplate.Resources.Reservations.NanoCPUs",
        "deploy.resources.reservations.cpus",
    )
    .unit(FieldUnit::NanoCpus),
    value(
        "TaskTemplate.Resources.Reservations.MemoryBytes",
        "deploy.resources.reservations.memory|mem_reservation",
    )
    .unit(FieldUnit::Bytes),
    set(
        "TaskTemplate.Resources.Reservations.GenericResources",
        "deploy.resources.reservations.generic_resources",
    ),
    value(
        "TaskTemplate.RestartPolicy.Condition",
        "deploy.restart_policy.condition|restart",
    )
    .or(&["\"any\"", "\"\""]),
    value("TaskTemplate.RestartPolicy.Delay", "deploy.restart_policy.delay")
        .unit(FieldUnit::Nanoseconds)
        .or(&["5000000000"]),
    value(
        "TaskTemplate.RestartPolicy.MaxAttempts",
        "deploy.restart_policy.max_attempts|restart",
    ),
    value("TaskTemplate.RestartPolicy.Window", "deploy.restart_policy.window").unit(FieldUnit::Nanoseconds),
    set("TaskTemplate.Placement.Constraints", "deploy.placement.constraints"),
    value("TaskTemplate.Placement.Preferences", "deploy.placement.preferences"),
    value(
        "TaskTemplate.Placement.MaxReplicas",
        "deploy.placement.max_replicas_per_node",
    ),
    ignored("TaskTemplate.Placement.Platforms"),
    named_items("TaskTemplate.Networks", "networks", network_key, NETWORK),
    value("TaskTemplate.LogDriver.Name", "logging.driver"),
    entries("TaskTemplate.LogDriver.Options", "logging.options"),
    ignored("TaskTemplate.ForceUpdate"),
    ignored("TaskTemplate.Runtime"),
    value("UpdateConfig.Parallelism", "deploy.update_config.parallelism")
        .or(&["1"])
        .with(IN_PLACE),
    value("UpdateConfig.Delay", "deploy.update_config.delay")
        .unit(FieldUnit::Nanoseconds)
        .with(IN_PLACE),
    value("UpdateConfig.FailureAction", "deploy.update_config.failure_action")
        .or(&["\"pause\"", "\"\""])
        .with(IN_PLACE),
    value("UpdateConfig.Monitor", "deploy.update_config.monitor")
        .unit(FieldUnit::Nanoseconds)
        .or(&["5000000000"])
        .with(IN_PLACE),
    value("UpdateConfig.MaxFailureRatio", "deploy.update_config.max_failure_ratio").with(IN_PLACE),
    value("UpdateConfig.Order", "deploy.update_config.order")
        .or(&["\"stop-first\"", "\"\""])
        .with(IN_PLACE),
    value("RollbackConfig.Parallelism", "deploy.rollback_config.parallelism")
        .or(&["1"])
        .with(IN_PLACE),
    value("RollbackConfig.Delay", "deploy.rollback_config.delay")
        .unit(FieldUnit::Nanoseconds)
        .with(IN_PLACE),
    value("RollbackConfig.FailureAction", "deploy.rollback_config.failure_action")
        .or(&["\"pause\"", "\"\""])
        .with(IN_PLACE),
    value("RollbackConfig.Monitor", "deploy.rollback_config.monitor")
        .unit(FieldUnit::Nanoseconds)
        .or(&["5000000000"])
        .with(IN_PLACE),
    value(
        "RollbackConfig.MaxFailureRatio",
        "deploy.rollback_config.max_failure_ratio",
    )
    .with(IN_PLACE),
    value("RollbackConfig.Order", "deploy.rollback_config.order")
        .or(&["\"stop-first\"", "\"\""])
        .with(IN_PLACE),
    value("EndpointSpec.Mode", ENDPOINT_MODE).or(&["\"vip\"", "\"\""]),
    items("EndpointSpec.Ports", "ports", target_port, PORT),
];

const NETWORK: &[FieldRule] = &[
    ignored("Key"),
    value("Target", "name"),
    set("Aliases", "aliases"),
    entries("DriverOpts", "driver_opts"),
];

const PORT: &[FieldRule] = &[
    ignored("Name"),
    ignored("Protocol"),
    ignored("TargetPort"),
    value("PublishedPort", "published"),
    value("PublishMode", "mode").or(&["\"ingress\"", "\"\""]),
];

/// The fields of a reference to a config or to a secret.
const FILE: &[FieldRule] = &[
    ignored("File.Name"),
    value("File.UID", "uid").or(&["\"0\"", "\"\""]),
    value("File.GID", "gid").or(&["\"0\"", "\"\""]),
    value("File.Mode", "mode").unit(FieldUnit::Mode).or(&["292"]),
    ignored("ConfigID"),
    content("ConfigName"),
    ignored("Runtime"),
    ignored("SecretID"),
    content("SecretName"),
];

fn file_path(item: &Value) -> String {
    item["File"]["Name"].as_str().unwrap_or_default().to_owned()
}

fn network_key(item: &Value) -> String {
    item["Key"].as_str().unwrap_or_default().to_owned()
}

fn target_port(item: &Value) -> String {
    let protocol = item["Protocol"].as_str().filter(|protocol| !protocol.is_empty());
    format!("{}/{}", item["TargetPort"], protocol.unwrap_or("tcp"))
}

/// The definitions of a service in the plan.
pub(crate) struct DesiredService<'a> {
    pub project: &'a Project,
    pub service: &'a str,
    pub definition: &'a Specification,
}

/// Returns the differences between a running service and its planned definition. Does not compare
/// images, numbers of replicas and ingress routes.
pub(crate) fn differences(
    running: &ObservedService,
    networks: &[ObservedNetwork],
    wanted: &DesiredService<'_>,
) -> Vec<Difference> {
    let read = |spec: &models::ServiceSpec| {
        let object = comparable(spec, networks, wanted.project);
        Attributes::of(&object, RULES, Consequence::ReplicasReplaced)
    };
    let mut old = read(&running.spec);
    let Specification {
        spec,
        update_config,
        rollback_config,
    } = wanted.definition;
    let mut new = read(spec);
    // A running service may have the settings of the file, or those that its last update needed.
    let of_file = read(&models::ServiceSpec {
        update_config: update_config.clone(),
        rollback_config: rollback_config.clone(),
        ..spec.clone()
    });
    let hash = spec.labels.as_ref().and_then(|own| own.get(labels::CONFIG_HASH));
    let same_definition = running.labels.get(labels::CONFIG_HASH) == hash;
    let is_set_for_now = |path: &str| {
        let settings = ["deploy.update_config.", "deploy.rollback_config."];
        let Some(setting) = settings.iter().find_map(|prefix| path.strip_prefix(prefix)) else {
            return false;
        };
        // An upgrade that is not confirmed has a pace of its own.
        let upgraded = running.labels.contains_key(labels::UPGRADED);
        let value = old.value(path);
        let for_last_update = match setting {
            "order" => value.is_none(),
            "parallelism" => value == Some(&Value::from(0)),
            "failure_action" => value == Some(&Value::from("continue")),
            _ => false,
        };
        upgraded || value == of_file.value(path) || (same_definition && for_last_update)
    };
    let ignored: Vec<String> = old
        .paths()
        .chain(new.paths())
        .filter(|path| is_set_for_now(path))
        .cloned()
        .collect();
    old.retain(|path| !ignored.iter().any(|ignored| ignored == path));
    new.retain(|path| !ignored.iter().any(|ignored| ignored == path));
    let is_in_file = fields::is_in_file(wanted.project, format!("services.{}", wanted.service));
    let mut found = old.differences_to(&new, &is_in_file);
    if let Some(difference) = found.iter_mut().find(|difference| difference.path == ENDPOINT_MODE)
        && !endpoint_mode::can_update(&running.spec, spec)
    {
        difference.consequence = Consequence::Recreated;
    }
    // A new mode has other defaults for restarts and updates.
    if found.iter().any(|difference| difference.path == MODE) {
        found.retain(|difference| difference.path == MODE || is_in_file(&difference.path));
    }
    found
}

/// Returns a specification with only the fields that the Compose file determines, and with the
/// names of the file.
fn comparable(spec: &models::ServiceSpec, networks: &[ObservedNetwork], project: &Project) -> Value {
    let mut spec = spec.clone();
    let pin = spec.labels.as_ref().and_then(|own| own.get(labels::PINNED_TO)).cloned();
    if let Some(own) = spec.labels.as_mut() {
        own.retain(|label, _| !is_own_label(label));
    }
    let mode = spec.mode.take().unwrap_or_default();
    let mode = match (mode.global, mode.replicated_job, mode.global_job) {
        (Some(_), _, _) => "global",
        (_, Some(_), _) => "replicated-job",
        (_, _, Some(_)) => "global-job",
        _ => "replicated",
    };
    let mut shared_memory = None;
    if let Some(template) = spec.task_template.as_mut() {
        let constraints = template
            .placement
            .as_mut()
            .and_then(|placement| placement.constraints.as_mut());
        if let (Some(constraints), Some(pin)) = (constraints, pin) {
            constraints.retain(|constraint| !crate::swarm::pin::is_part(constraint, &pin));
        }
        if let Some(attached) = template.networks.as_mut() {
            attached.retain_mut(|network| {
                let target = network.target.take().unwrap_or_default();
                let name = networks
                    .iter()
                    .find(|found| found.id == target)
                    .map_or(&target, |found| &found.name);
                let is_ingress = *name == crate::ingress::network_of(&project.name);
                network.target = Some(name.clone());
                !is_ingress
            });
        }
        if let Some(container) = template.container_spec.as_mut() {
            quick_checks::remove(container);
            network_defaults::remove(container);
            if let Some(own) = container.labels.as_mut() {
                own.retain(|label, _| !is_own_label(label));
            }
            for capabilities in [&mut container.capability_add, &mut container.capability_drop] {
                fields::name_capabilities(capabilities);
            }
            // A tmpfs replaces `shm_size`, for which Swarm services have no field.
            let mounts = container.mounts.get_or_insert_default();
            let is_shared_memory = |mount: &models::Mount| {
                let mode = mount.tmpfs_options.as_ref().and_then(|options| options.mode);
                (mount.typ, mount.target.as_deref(), mode) == (Some(models::MountType::TMPFS), Some("/dev/shm"), None)
            };
            if let Some(index) = mounts.iter().position(is_shared_memory) {
                shared_memory = mounts
                    .remove(index)
                    .tmpfs_options
                    .and_then(|options| options.size_bytes);
            }
            for options in mounts.iter_mut().filter_map(|mount| mount.bind_options.as_mut()) {
                // Hoist creates the path itself: Swarm does not.
                options.create_mountpoint = None;
            }
        }
    }
    let mut object = json!(spec);
    object["Mode"] = mode.into();
    let names = ComposeNames { project, networks };
    for network in object["TaskTemplate"]["Networks"].as_array_mut().into_iter().flatten() {
        network["Key"] = names.network_key(network["Target"].as_str().unwrap_or_default()).into();
    }
    object["ShmSize"] = shared_memory.into();
    object
}
