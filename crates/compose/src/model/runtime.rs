//! Finds what keeps a service from being a Swarm service: attributes, and ties to other containers.

use super::{BlockIo, Mount, MountKind, Port, Project, Service, VolumesSource};

/// Returns the attributes in use that the Engine API's `ServiceSpec` has no field for.
pub fn unsupported_by_swarm(service: &Service) -> impl Iterator<Item = &'static str> {
    let scheduling = &service.scheduling;
    let memory = &service.memory_use;
    let networks = || service.networks.values();
    let uses = [
        (service.privileged, "privileged"),
        (!service.devices.is_empty(), "devices"),
        (service.network_mode.is_some(), "network_mode"),
        (service.pid.is_some(), "pid"),
        (service.ipc.is_some(), "ipc"),
        (!service.security_opt.is_empty(), "security_opt"),
        (service.cgroup_parent.is_some(), "cgroup_parent"),
        (service.userns_mode.is_some(), "userns_mode"),
        (service.uts.is_some(), "uts"),
        (service.umask.is_some(), "umask"),
        (service.cgroup.is_some(), "cgroup"),
        (service.container_runtime.is_some(), "runtime"),
        (!service.storage_opt.is_empty(), "storage_opt"),
        (service.block_io != BlockIo::default(), "blkio_config"),
        (scheduling.shares.is_some(), "cpu_shares"),
        (scheduling.period.is_some(), "cpu_period"),
        (scheduling.quota.is_some(), "cpu_quota"),
        (scheduling.realtime_period.is_some(), "cpu_rt_period"),
        (scheduling.realtime_runtime.is_some(), "cpu_rt_runtime"),
        (scheduling.processors.is_some(), "cpuset"),
        (memory.with_swap.is_some(), "memswap_limit"),
        (memory.swappiness.is_some(), "mem_swappiness"),
        (memory.oom_kill_disable, "oom_kill_disable"),
        (!service.device_cgroup_rules.is_empty(), "device_cgroup_rules"),
        (!service.gpus.is_empty(), "gpus"),
        (
            !service.deploy.reserved_devices.is_empty(),
            "deploy.resources.reservations.devices",
        ),
        (!service.volumes_from.is_empty(), "volumes_from"),
        (
            service.mounts.iter().any(is_recursive_otherwise),
            "volumes.bind.recursive",
        ),
        (!service.external_links.is_empty(), "external_links"),
        (service.mac_address.is_some(), "mac_address"),
        (
            networks().any(|network| network.mac_address.is_some()),
            "networks.mac_address",
        ),
        (
            networks().any(|network| !network.link_local_ips.is_empty()),
            "networks.link_local_ips",
        ),
        (
            networks().any(|network| network.interface_name.is_some()),
            "networks.interface_name",
        ),
        (
            networks().any(|network| network.gateway_priority.is_some()),
            "networks.gw_priority",
        ),
        (
            service.affinity.containers.iter().any(|rule| rule.hard),
            "affinity to containers",
        ),
        (
            service.pre_start.iter().any(|entry| entry.hook.privileged),
            "pre_start.privileged",
        ),
        (!service.post_start.is_empty(), "post_start"),
        (!service.pre_stop.is_empty(), "pre_stop"),
        // Swarm ignores `host_ip` and would publish the port on every address of the host.
        (service.ports.iter().any(is_narrowed), "ports.host_ip"),
    ];
    uses.into_iter()
        .filter_map(|(used, attribute)| used.then_some(attribute))
}

/// Returns whether the port is published on a single address of the host.
fn is_narrowed(port: &Port) -> bool {
    port.host_ip.as_deref().is_some_and(is_single_address)
}

/// Returns whether a `host_ip` names one address, not all of them.
pub(crate) fn is_single_address(host_ip: &str) -> bool {
    !["", "0.0.0.0", "::"].contains(&host_ip)
}

fn is_recursive_otherwise(mount: &Mount) -> bool {
    matches!(&mount.kind, MountKind::Bind { recursive: Some(_), .. })
}

/// Returns the services whose containers share a network, namespace or volumes with those of this
/// one. If such a container is replaced, the containers of this service must be replaced too.
pub fn partners(service: &Service) -> impl Iterator<Item = &str> {
    let name_spaces = [&service.network_mode, &service.pid, &service.ipc]
        .into_iter()
        .flatten()
        .filter_map(|mode| mode.strip_prefix("service:"));
    let volumes = service.volumes_from.iter().filter_map(|from| match &from.source {
        VolumesSource::Service(name) => Some(name.as_str()),
        VolumesSource::Container(_) => None,
    });
    name_spaces.chain(volumes)
}

/// Returns the services that have this one among their [`partners`].
pub fn users<'a>(project: &'a Project, service: &'a Service) -> impl Iterator<Item = &'a Service> {
    let all = project.services.values();
    all.filter(|other| partners(other).any(|name| name == service.name))
}

/// Returns the service, followed by all services that share a network, namespace or volumes with
/// it, directly or indirectly.
pub fn group<'a>(project: &'a Project, service: &'a Service) -> Vec<&'a Service> {
    let mut group = vec![service];
    let mut next = 0;
    while let Some(member) = group.get(next).copied() {
        let used = partners(member).filter_map(|name| project.services.get(name));
        for other in used.chain(users(project, member)) {
            if !group.iter().any(|known| known.name == other.name) {
                group.push(other);
            }
        }
        next += 1;
    }
    group
}
