//! Compares containers.
//!
//! An engine reports a container with the settings of its image and with defaults. So the plan's
//! request is completed likewise before the comparison.

mod report;
mod spelling;

use serde_json::Value;

use super::attributes::{Attributes, FieldRule, entries, ignored, items, named_items, pairs, set, value};
use super::fields::{self, ComposeNames};
use super::shown::FieldUnit;
use super::{Consequence, Difference};
use crate::ContainerPlan;
use hoist_compose::model::Project;
use hoist_engine::observation::{ContainerDefinition, ObservedContainer};
use hoist_engine::{Observation, labels, models};

const FIRST_NETWORK: &str = "networks.priority";

const RULES: &[FieldRule] = &[
    value("Config.Hostname", "hostname").assigned(),
    value("Config.Domainname", "domainname"),
    value("Config.User", "user"),
    ignored("Config.AttachStdin"),
    ignored("Config.AttachStdout"),
    ignored("Config.AttachStderr"),
    set("Config.ExposedPorts", "expose"),
    value("Config.Tty", "tty"),
    value("Config.OpenStdin", "stdin_open"),
    ignored("Config.StdinOnce"),
    pairs("Config.Env", "environment"),
    value("Config.Cmd", "command"),
    value("Config.Entrypoint", "entrypoint"),
    value("Config.Healthcheck.Test", "healthcheck.test"),
    value("Config.Healthcheck.Interval", "healthcheck.interval").unit(FieldUnit::Nanoseconds),
    value("Config.Healthcheck.Timeout", "healthcheck.timeout").unit(FieldUnit::Nanoseconds),
    value("Config.Healthcheck.Retries", "healthcheck.retries"),
    value("Config.Healthcheck.StartPeriod", "healthcheck.start_period").unit(FieldUnit::Nanoseconds),
    value("Config.Healthcheck.StartInterval", "healthcheck.start_interval").unit(FieldUnit::Nanoseconds),
    ignored("Config.ArgsEscaped"),
    // Images are compared by name and id: `images`.
    ignored("Config.Image"),
    // The volumes that the image declares.
    ignored("Config.Volumes"),
    value("Config.WorkingDir", "working_dir").or(&["\"/\"", "\"\""]),
    ignored("Config.NetworkDisabled"),
    ignored("Config.OnBuild"),
    entries("Config.Labels", "labels"),
    value("Config.StopSignal", "stop_signal").or(&["\"SIGTERM\"", "\"\""]),
    value("Config.StopTimeout", "stop_grace_period")
        .unit(FieldUnit::Seconds)
        .or(&["10"]),
    ignored("Config.Shell"),
    value("HostConfig.CpuShares", "cpu_shares"),
    value("HostConfig.Memory", "deploy.resources.limits.memory|mem_limit").unit(FieldUnit::Bytes),
    value("HostConfig.CgroupParent", "cgroup_parent"),
    value("HostConfig.BlkioWeight", "blkio_config.weight"),
    set("HostConfig.BlkioWeightDevice", "blkio_config.weight_device"),
    set("HostConfig.BlkioDeviceReadBps", "blkio_config.device_read_bps"),
    set("HostConfig.BlkioDeviceWriteBps", "blkio_config.device_write_bps"),
    set("HostConfig.BlkioDeviceReadIOps", "blkio_config.device_read_iops"),
    set("HostConfig.BlkioDeviceWriteIOps", "blkio_config.device_write_iops"),
    value("HostConfig.CpuPeriod", "cpu_period"),
    value("HostConfig.CpuQuota", "cpu_quota"),
    value("HostConfig.CpuRealtimePeriod", "cpu_rt_period"),
    value("HostConfig.CpuRealtimeRuntime", "cpu_rt_runtime"),
    value("HostConfig.CpusetCpus", "cpuset"),
    set("HostConfig.Devices", "devices"),
    set("HostConfig.DeviceCgroupRules", "device_cgroup_rules"),
    set(
        "HostConfig.DeviceRequests",
        "gpus|deploy.resources.reservations.devices",
    ),
    value(
        "HostConfig.MemoryReservation",
        "deploy.resources.reservations.memory|mem_reservation",
    )
    .unit(FieldUnit::Bytes),
    // Without `memswap_limit`, the engine derives it from the memory limit.
    value("HostConfig.MemorySwap", "memswap_limit")
        .unit(FieldUnit::Bytes)
        .or(&["0", "-1"])
        .assigned(),
    value("HostConfig.MemorySwappiness", "mem_swappiness").or(&["-1"]),
    value("HostConfig.NanoCpus", "deploy.resources.limits.cpus|cpus").unit(FieldUnit::NanoCpus),
    value("HostConfig.OomKillDisable", "oom_kill_disable"),
    // `false` overrides the default of the engine.
    value("HostConfig.Init", "init").or(&["null"]),
    value("HostConfig.PidsLimit", "deploy.resources.limits.pids|pids_limit").or(&["0", "-1"]),
    items("HostConfig.Ulimits", "ulimits", fields::name, fields::ULIMIT),
    ignored("HostConfig.ContainerIDFile"),
    value("HostConfig.LogConfig.Type", "logging.driver").assigned(),
    entries("HostConfig.LogConfig.Config", "logging.options").assigned(),
    value("HostConfig.NetworkMode", "network_mode").or(&["\"default\"", "\"bridge\"", "\"\""]),
    items("HostConfig.PortBindings", "ports", port, PORT),
    value(
        "HostConfig.RestartPolicy.Name",
        "deploy.restart_policy.condition|restart",
    )
    .or(&["\"no\"", "\"\""]),
    value(
        "HostConfig.RestartPolicy.MaximumRetryCount",
        "deploy.restart_policy.max_attempts|restart",
    ),
    ignored("HostConfig.AutoRemove"),
    ignored("HostConfig.VolumeDriver"),
    set("HostConfig.VolumesFrom", "volumes_from"),
    items("HostConfig.Mounts", "volumes", fields::mount_path, fields::MOUNT),
    entries("HostConfig.Tmpfs", "tmpfs"),
    ignored("HostConfig.ConsoleSize"),
    entries("HostConfig.Annotations", "annotations"),
    set("HostConfig.CapAdd", "cap_add"),
    set("HostConfig.CapDrop", "cap_drop"),
    value("HostConfig.CgroupnsMode", "cgroup").assigned(),
    value("HostConfig.Dns", "dns"),
    value("HostConfig.DnsOptions", "dns_opt"),
    value("HostConfig.DnsSearch", "dns_search"),
    set("HostConfig.ExtraHosts", "extra_hosts"),
    set("HostConfig.GroupAdd", "group_add"),
    value("HostConfig.IpcMode", "ipc").or(&["\"private\"", "\"shareable\"", "\"\""]),
    set("HostConfig.Links", "links|external_links"),
    value("HostConfig.OomScoreAdj", "oom_score_adj"),
    value("HostConfig.PidMode", "pid"),
    value("HostConfig.Privileged", "privileged"),
    ignored("HostConfig.PublishAllPorts"),
    value("HostConfig.ReadonlyRootfs", "read_only"),
    // Engines add labels for SELinux.
    set("HostConfig.SecurityOpt", "security_opt").assigned(),
    entries("HostConfig.StorageOpt", "storage_opt"),
    value("HostConfig.UTSMode", "uts"),
    value("HostConfig.Umask", "umask").unit(FieldUnit::Mode),
    value("HostConfig.UsernsMode", "userns_mode"),
    value("HostConfig.ShmSize", "shm_size")
        .unit(FieldUnit::Bytes)
        .or(&["67108864", "0"]),
    entries("HostConfig.Sysctls", "sysctls"),
    value("HostConfig.Runtime", "runtime").or(&["\"runc\"", "\"\""]),
    ignored("HostConfig.Isolation"),
    ignored("HostConfig.MaskedPaths"),
    ignored("HostConfig.ReadonlyPaths"),
    named_items("Networks", "networks", fields::name, NETWORK),
    // The first network by `priority`.
    value("FirstNetwork", FIRST_NETWORK),
    set("Links", "links|external_links"),
    items("Definition.configs", "configs", fields::name, FILE),
    items("Definition.secrets", "secrets", fields::name, FILE),
    ignored("Definition.set"),
    value("Definition.image", "image"),
    value("Definition.platform", "platform"),
    value("Definition.pre_start", "pre_start").unit(FieldUnit::Digest),
    value("Definition.post_start", "post_start").unit(FieldUnit::Digest),
    value("Definition.pre_stop", "pre_stop").unit(FieldUnit::Digest),
];

const NETWORK: &[FieldRule] = &[
    ignored("Name"),
    value("EngineName", "name"),
    set("Endpoint.Aliases", "aliases"),
    // In the networks of a cluster, the engine reports assigned addresses here too.
    value("Endpoint.IPAMConfig.IPv4Address", "ipv4_address").assigned(),
    value("Endpoint.IPAMConfig.IPv6Address", "ipv6_address").assigned(),
    set("Endpoint.IPAMConfig.LinkLocalIPs", "link_local_ips"),
    value("Endpoint.MacAddress", "mac_address").assigned(),
    entries("Endpoint.DriverOpts", "driver_opts"),
    value("Endpoint.GwPriority", "gw_priority"),
    value("Endpoint.InterfaceName", "interface_name"),
];

const PORT: &[FieldRule] = &[
    ignored("Port"),
    value("HostPort", "published"),
    value("HostIp", "host_ip").or(&["\"0.0.0.0\"", "\"\""]),
];

/// The fields of a config or secret that Hoist copies into a container.
const FILE: &[FieldRule] = &[
    ignored("Name"),
    value("source", "source"),
    value("uid", "uid").or(&["\"0\"", "\"\""]),
    value("gid", "gid").or(&["\"0\"", "\"\""]),
    value("mode", "mode").unit(FieldUnit::Mode).or(&["292"]),
    value("content", "content").unit(FieldUnit::Digest),
];

/// Settings that can differ although the container was created from the same definition: those that
/// `docker update` changes, and references to containers that no longer exist.
const CHANGEABLE: [&str; 18] = [
    "blkio_config.weight",
    "cpu_period",
    "cpu_quota",
    "cpu_rt_period",
    "cpu_rt_runtime",
    "cpu_shares",
    "cpuset",
    "deploy.resources.",
    "ipc",
    "memswap_limit",
    "restart",
    "deploy.restart_policy.",
    "mem_limit",
    "network_mode",
    "networks.",
    "pid",
    "pids_limit",
    "volumes_from",
];

/// Settings that Hoist records in a label, because the engine does not report them.
const UNREPORTED: [&str; 7] = [
    "image",
    "configs",
    "secrets",
    "platform",
    "pre_start",
    "post_start",
    "pre_stop",
];

fn port(binding: &Value) -> String {
    binding["Port"].as_str().unwrap_or_default().to_owned()
}

/// Returns the differences between a container and the planned one. Does not compare images.
///
/// If the container was created from the same definition, only settings can differ that someone
/// changed since. With `read_back`, all requested settings are compared instead. `None`: the engine
/// did not report the container's settings.
pub(crate) fn differences(
    project: &Project,
    observed: &Observation,
    found: &ObservedContainer,
    planned: &ContainerPlan,
    read_back: bool,
) -> Option<Vec<Difference>> {
    let definition = found.definition.as_deref()?;
    let read = |mut object: Value| {
        spelling::normalise(&mut object);
        // Ignore an alias that equals the container's name: that name resolves anyway.
        for network in object["Networks"].as_array_mut().into_iter().flatten() {
            if let Some(Value::Array(aliases)) = network.pointer_mut("/Endpoint/Aliases") {
                aliases.retain(|alias| *alias != found.name && *alias != planned.name);
            }
        }
        Attributes::of(&object, RULES, Consequence::ReplicasReplaced)
    };
    let names = ComposeNames {
        project,
        networks: &observed.networks,
    };
    let mut old = read(report::existing(names, observed, found, definition, planned));
    let mut new = read(report::wanted(names, planned, definition));
    let set: Vec<String> = report::unreported(found.labels.get(labels::DEFINITION))["set"]
        .as_array()
        .into_iter()
        .flatten()
        .filter_map(|path| path.as_str().map(str::to_owned))
        .collect();
    old.mark_set(|path| set.iter().any(|set| set == path));
    // Without two networks, there is no order.
    if old.value(FIRST_NETWORK).is_none() || new.value(FIRST_NETWORK).is_none() {
        old.retain(|path| path != FIRST_NETWORK);
        new.retain(|path| path != FIRST_NETWORK);
    }
    let hash = planned.body.labels.as_ref().and_then(|own| own.get(labels::DIGEST));
    // Containers of earlier versions of Hoist do not have the label.
    let reported = found.labels.contains_key(labels::DEFINITION);
    if read_back && reported {
        // An engine may add settings of its own, such as its `default-ulimits`.
        old.retain(|path| new.value(path).is_some());
        // A stopped container has no MAC address.
        if found.state != "running" {
            new.retain(|path| !path.ends_with(".mac_address"));
        }
    } else if found.digest() == hash {
        let from_label = |path: &str| reported && UNREPORTED.iter().any(|prefix| path.starts_with(prefix));
        let changeable = |path: &str| from_label(path) || CHANGEABLE.iter().any(|prefix| path.starts_with(prefix));
        // A network that someone connected does no harm.
        let wanted_networks: Vec<String> = new.paths().filter(|path| is_network(path)).cloned().collect();
        old.retain(|path| {
            changeable(path) && (!path.starts_with("networks.") || wanted_networks.iter().any(|own| own == path))
        });
        // An engine discards a limit for which its kernel has no controller, on every creation.
        new.retain(|path| match path.starts_with("networks.") {
            true => is_network(path),
            false => changeable(path) && (from_label(path) || old.value(path).is_some()),
        });
    }
    let is_in_file = fields::is_in_file(project, format!("services.{}", planned.service));
    Some(old.differences_to(&new, &is_in_file))
}

/// Returns the attributes that the file sets and for which the engine would otherwise choose a
/// value. The engine does not report whether a value is its own default.
pub(crate) fn set_by_file(
    project: &Project,
    body: &models::ContainerCreateBody,
    networks: &[(String, models::EndpointSettings)],
) -> Vec<String> {
    let names = ComposeNames { project, networks: &[] };
    let object = report::requested(
        names,
        body.clone(),
        networks,
        &ContainerDefinition::default(),
        Value::Null,
    );
    let attributes = Attributes::of(&object, RULES, Consequence::ReplicasReplaced);
    attributes.assigned().cloned().collect()
}

/// Returns whether a path is a network, and not one of its attributes.
fn is_network(path: &str) -> bool {
    path.strip_prefix("networks.").is_some_and(|rest| !rest.contains('.'))
}
