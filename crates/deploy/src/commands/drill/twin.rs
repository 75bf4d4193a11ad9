//! Derives the twin of a project: the same services on local hosts, with a name of its own.
//!
//! The twin starts from a new file that has only local hosts. Nothing of `x-hosts`, `x-pool` and
//! `x-openstack` gets into it except names, counts, labels and the image of local hosts. So no
//! later step can know the address of a real host or the name of a cloud.

use std::collections::BTreeMap;
use std::path::Path;

use serde_json::{Map, Value, json};

use hoist_compose::model::{FileSource, GroupProvider, MountKind, PoolAddress, RuntimeChoice, Service, VolumesSource};
use hoist_compose::{Diagnostic, LoadRequest, Project, Stages};
use hoist_engine::labels;
use hoist_engine::observation::ObservedNode;
use hoist_plan::containers::shared_host;
use hoist_plan::swarm::runtime::{self, Runtime};
use hoist_plan::{digest, placement};

/// The content of configs and secrets that exist only on the real pool.
const PLACEHOLDER: &str = "drill";
/// Logging drivers that send nothing to other machines.
const LOCAL_LOGGING: [&str; 4] = ["json-file", "local", "journald", "none"];

/// A project that can run on this machine without a connection to the real pool.
#[derive(Debug, Clone)]
pub struct Twin {
    pub project: Project,
    /// What differs from the real project, one sentence each.
    pub changes: Vec<String>,
}

/// What the operator chooses.
#[derive(Debug, Clone)]
pub struct TwinOptions {
    /// The name of the twin and of its pool: see [`name`].
    pub name: String,
    /// Groups shrink until the pool has this many hosts, but each keeps one.
    pub most_hosts: u32,
    /// The image of all hosts. `None`: that of a `local` group, otherwise the default one.
    pub host_image: Option<String>,
    /// Whether its services, which have their real secrets, can reach other systems.
    pub outside_access: bool,
}

/// Returns the name of a project's twin. It differs between operators, who may share an engine.
pub fn name(project: &Project, state: &Path) -> String {
    let letters = project.name.chars().filter(char::is_ascii_alphanumeric);
    let digest = digest::of(&(&project.name, &project.pool.name, state.to_string_lossy()));
    format!("drill-{}-{}", letters.take(12).collect::<String>(), &digest[..6])
}

/// Returns the twin of a project.
///
/// # Errors
///
/// The options do not give a valid Compose file.
pub fn of(real: &Project, options: &TwinOptions) -> Result<Twin, Vec<Diagnostic>> {
    let mut changes = Vec::new();
    let text = hosts_file(real, options, &mut changes);
    let request = LoadRequest {
        files: vec![("the twin's hosts".into(), text)],
        directory: real.directory.clone(),
        name: Some(options.name.clone()),
        environment: BTreeMap::new(),
        profiles: Vec::new(),
        services: Vec::new(),
        stages: Stages::default(),
        read: &|_| Err(std::io::ErrorKind::NotFound.into()),
    };
    let project = Project {
        services: real.services.clone(),
        disabled_mounts: real.disabled_mounts.clone(),
        networks: real.networks.clone(),
        volumes: real.volumes.clone(),
        configs: real.configs.clone(),
        secrets: real.secrets.clone(),
        places: real.places.clone(),
        private_files: real.private_files.clone(),
        ..hoist_compose::load(&request)?.project
    };
    let mut twin = Twin { project, changes };
    if !options.outside_access {
        twin.project.pool.firewall.confines_containers = true;
        (twin.changes).push("its services reach nothing outside it; `--outside-access` allows that".to_owned());
    }
    twin.leave_out_services();
    twin.replace_volumes();
    twin.replace_external_objects();
    twin.rename_built_images(real);
    let nodes = nodes(&twin.project);
    for service in twin.project.services.values_mut() {
        // The attributes that the twin drops must not change how the service runs.
        if matches!(runtime::of(real, service), Ok(Runtime::Container { .. })) {
            service.runtime = Some(RuntimeChoice::Container);
        }
        let mut dropped = drop_attributes(service);
        dropped.extend(fit_to_hosts(service, &nodes));
        if !dropped.is_empty() {
            let change = format!("service `{}` runs without {}", service.name, dropped.join(", "));
            twin.changes.push(change);
        }
    }
    Ok(twin)
}

fn hosts_file(real: &Project, options: &TwinOptions, changes: &mut Vec<String>) -> String {
    let mut counts: Vec<u32> = real.hosts.values().map(|group| group.count).collect();
    while counts.iter().sum::<u32>() > options.most_hosts
        && let Some(largest) = counts.iter_mut().filter(|count| **count > 1).max()
    {
        *largest -= 1;
    }
    let mut groups = Map::new();
    for (group, count) in real.hosts.values().zip(counts) {
        let own = match &group.provider {
            GroupProvider::Local(local) => Some(&local.image),
            GroupProvider::Ssh(_) | GroupProvider::Openstack(_) => None,
        };
        let image = options.host_image.as_ref().or(own);
        let local = image.map_or_else(|| json!({}), |image| json!({"image": image}));
        groups.insert(
            group.name.clone(),
            json!({"count": count, "labels": group.labels, "local": local}),
        );
        if own.is_none() || count != group.count {
            changes.push(format!(
                "group `{}` has local hosts: {count} for {} real ones",
                group.name, group.count
            ));
        }
    }
    let mut pool = json!({"name": options.name});
    if let Some(managers) = real.pool.managers {
        pool["managers"] = managers.into();
    }
    changes.push("`x-pool` has its defaults, except for `managers`".to_owned());
    if matches!(
        real.pool.ingress.address,
        PoolAddress::Virtual(_) | PoolAddress::Balancer(_)
    ) {
        // Other local pools take the low subnets of this range first.
        let subnet = 128 | u8::from_str_radix(&digest::of(&options.name)[..2], 16).unwrap_or_default();
        let address = format!("10.213.{subnet}.250");
        changes.push(format!(
            "the virtual address {address} stands for the pool's, and gets all requests to routes"
        ));
        pool["address"] = json!({"virtual": address});
    }
    let file = json!({"x-hosts": Value::Object(groups), "x-pool": pool});
    // The values are final, and must not be interpolated again.
    file.to_string().replace('$', "$$")
}

/// Returns the nodes that the twin's hosts will have, as far as constraints depend on the file.
fn nodes(twin: &Project) -> Vec<ObservedNode> {
    let hosts = (twin.hosts.values()).flat_map(|group| (1..=group.count).map(move |number| (group, number)));
    let nodes = hosts.map(|(group, number)| {
        let name = format!("{}-{number}", group.name);
        let mut own = group.labels.clone();
        own.extend(
            [(labels::HOST, &name), (labels::GROUP, &group.name)].map(|(key, value)| (key.to_owned(), value.clone())),
        );
        ObservedNode {
            name,
            labels: own,
            operating_system: "linux".to_owned(),
            architecture: std::env::consts::ARCH.to_owned(),
            ..ObservedNode::default()
        }
    });
    nodes.collect()
}

/// Returns the options that deploy a twin, which is meant to start without the project's data.
pub(super) fn up_options() -> hoist_plan::UpOptions {
    hoist_plan::UpOptions {
        is_second_project: true,
        ..Default::default()
    }
}

impl Twin {
    /// Removes services that need the cloud or containers of the real pool, or that no firewall can confine.
    fn leave_out_services(&mut self) {
        let is_confined = self.project.pool.firewall.confines_containers;
        let (services, networks) = (&mut self.project.services, &self.project.networks);
        let is_of_host = |key: &String| networks.get(key).is_some_and(|network| network.name == "host");
        loop {
            let why = |service: &Service| {
                let shared = [&service.network_mode, &service.pid, &service.ipc];
                let joins = shared.into_iter().flatten().any(|mode| mode.starts_with("container:"));
                let borrows =
                    (service.volumes_from.iter()).any(|from| matches!(from.source, VolumesSource::Container(_)));
                if service.job.is_some() {
                    Some("jobs and backups must not run twice".to_owned())
                } else if service.glance_image().is_some() {
                    Some("its image is in the cloud".to_owned())
                } else if is_confined
                    && (service.network_mode.as_deref() == Some("host") || service.networks.keys().any(is_of_host))
                {
                    Some("the network of its host leads outside".to_owned())
                } else if joins || borrows {
                    Some("it uses a container outside of the project".to_owned())
                } else {
                    let missing = shared_host::partners(service).find(|name| !services.contains_key(*name));
                    missing.map(|name| format!("it needs the containers of `{name}`"))
                }
            };
            let Some((name, why)) = services.values().find_map(|one| Some((one.name.clone(), why(one)?))) else {
                return;
            };
            services.shift_remove(&name);
            for other in services.values_mut() {
                other.depends_on.shift_remove(&name);
                other.links.retain(|link| link.to != name);
            }
            self.changes.push(format!("service `{name}` is left out: {why}"));
        }
    }

    /// Makes all storage empty and local to the twin's hosts.
    fn replace_volumes(&mut self) {
        let project = &mut self.project;
        for service in project.services.values_mut() {
            service
                .deploy
                .constraints
                .retain(|text| hoist_compose::model::cinder::of_constraint(text).is_none());
            for mount in &mut service.mounts {
                match &mut mount.kind {
                    // A local volume would pin the service, which the real one is not. The loss of an anonymous one
                    // says nothing about the real project.
                    MountKind::Volume { volume, subpath, .. } => {
                        let known = volume.as_ref().and_then(|key| project.volumes.get(key));
                        if known.is_some_and(|known| !known.is_local()) {
                            (*volume, *subpath, mount.read_only) = (None, None, false);
                            service.shared_mounts.push(mount.target.clone());
                        }
                    }
                    MountKind::Bind {
                        source,
                        create_host_path,
                        ..
                    } if hoist_plan::resources::project_files::inside(&project.directory, source).is_none()
                        && !project.canonical.outer_sources.contains_key(source) =>
                    {
                        *create_host_path = true;
                        self.changes.push(format!(
                            "service `{}` mounts `{source}` of the twin's hosts, without the real data",
                            service.name
                        ));
                    }
                    MountKind::Bind { .. } | MountKind::Tmpfs { .. } => {}
                }
            }
        }
        project.volumes.retain(|key, volume| {
            if !volume.is_local() {
                self.changes.push(format!(
                    "volume `{key}` is not mounted: each replica has an empty folder instead, whose data is not checked"
                ));
                return false;
            }
            if volume.external || !volume.driver_opts.is_empty() {
                self.changes
                    .push(format!("volume `{key}` is a new, empty local volume"));
            }
            volume.external = false;
            volume.driver_opts.clear();
            true
        });
    }

    fn replace_external_objects(&mut self) {
        let project = &mut self.project;
        for (key, network) in &mut project.networks {
            let is_builtin = network.external && ["host", "bridge", "none"].contains(&network.name.as_str());
            let is_special = (network.driver.as_deref()).is_some_and(|driver| !["overlay", "bridge"].contains(&driver));
            if !is_builtin && (network.external || is_special || !network.driver_opts.is_empty()) {
                network.external = false;
                network.driver = network.driver.take().filter(|_| !is_special);
                network.driver_opts.clear();
                self.changes
                    .push(format!("network `{key}` is a new network of the twin, without options"));
            }
        }
        for service in project.services.values_mut() {
            for route in &mut service.ingress {
                let (users, networks) = (
                    route.options.basic_auth.take(),
                    std::mem::take(&mut route.options.allow),
                );
                if users.is_some() || !networks.is_empty() {
                    self.changes
                        .push(format!("a route of `{}` admits all clients", service.name));
                }
            }
        }
        for (kind, objects) in [("config", &mut project.configs), ("secret", &mut project.secrets)] {
            for (key, object) in objects.iter_mut().filter(|(_, object)| object.external) {
                (object.external, object.source) = (false, FileSource::Content(PLACEHOLDER.to_owned()));
                self.changes
                    .push(format!("the external {kind} `{key}` has the content `{PLACEHOLDER}`"));
            }
        }
    }

    /// Builds images on this machine under the twin's name. A build under the real name would be
    /// deployed by the next `up` of the real project.
    fn rename_built_images(&mut self, real: &Project) {
        let mut renamed = BTreeMap::new();
        for service in self.project.services.values_mut() {
            let name = service.image_name(&real.name);
            if let Some(build) = &mut service.build {
                build.tags.clear();
                build.cache_to.clear();
                build.platforms.clear();
                (service.image, service.build_on, service.pull_policy, service.platform) = (None, None, None, None);
                let own = service.image_name(&self.project.name);
                self.changes
                    .push(format!("image `{name}` is built on this machine as `{own}`"));
                renamed.insert(name, own);
            }
        }
        for service in self.project.services.values_mut() {
            if let Some(own) = service.image.as_ref().and_then(|name| renamed.get(name)) {
                (service.image, service.pull_policy) = (Some(own.clone()), None);
            }
        }
    }
}

/// Resets a value, and returns whether it was set.
fn reset<T: Default + PartialEq>(value: &mut T) -> bool {
    std::mem::take(value) != T::default()
}

/// Removes attributes that reach this machine's devices or other machines, or that depend on the
/// real hosts. Returns their names.
fn drop_attributes(service: &mut Service) -> Vec<String> {
    let sends_logs = (service.logging.as_ref().and_then(|logging| logging.driver.as_deref()))
        .is_some_and(|driver| !LOCAL_LOGGING.contains(&driver));
    let is_of_real_host = |address: &String| {
        let address = address.parse::<std::net::IpAddr>();
        address.is_ok_and(|address| !address.is_loopback() && !address.is_unspecified())
    };
    let ports = service.ports.iter_mut();
    let addresses = ports.filter_map(|port| port.host_ip.take_if(|address| is_of_real_host(address)));
    let deploy = &mut service.deploy;
    let dropped = [
        (addresses.count() > 0, "ports.host_ip"),
        (reset(&mut service.privileged), "privileged"),
        (reset(&mut service.devices), "devices"),
        (reset(&mut service.device_cgroup_rules), "device_cgroup_rules"),
        (reset(&mut service.gpus), "gpus"),
        (reset(&mut service.block_io), "blkio_config"),
        (reset(&mut service.container_runtime), "runtime"),
        (reset(&mut service.scheduling.processors), "cpuset"),
        (reset(&mut service.external_links), "external_links"),
        (sends_logs && reset(&mut service.logging), "logging"),
        (reset(&mut deploy.limits.nano_cpus), "deploy.resources.limits.cpus"),
        (
            reset(&mut deploy.reservations)
                | reset(&mut deploy.reserved_devices)
                | reset(&mut deploy.generic_resources),
            "deploy.resources.reservations",
        ),
    ];
    let dropped = dropped.into_iter().filter(|(was_set, _)| *was_set);
    dropped.map(|(_, name)| format!("`{name}`")).collect()
}

/// Removes constraints that no host of the twin meets, and replicas that its hosts cannot take.
/// Returns what it removed.
fn fit_to_hosts(service: &mut Service, nodes: &[ObservedNode]) -> Vec<String> {
    let deploy = &mut service.deploy;
    // Roles are not known yet, but the twin has the same number of managers.
    let meets = |node: &ObservedNode, rule: &String| {
        rule.contains("node.role") || placement::broken(std::slice::from_ref(rule), node).is_none()
    };
    let unmet = (deploy.constraints).extract_if(.., |rule| !nodes.iter().any(|node| meets(node, rule)));
    let mut dropped: Vec<String> = unmet.map(|rule| format!("the constraint `{rule}`")).collect();
    let eligible = (nodes.iter()).filter(|node| deploy.constraints.iter().all(|rule| meets(node, rule)));
    // Without IPVS in this machine's kernel, each published port is a host port.
    let has_port = service.ports.iter().any(|port| port.published.is_some());
    let per_host = has_port
        .then_some(1)
        .or(deploy.max_replicas_per_node.filter(|most| *most > 0));
    if let (Some(per_host), Some(replicas)) = (per_host, &mut deploy.replicas) {
        let most = per_host.saturating_mul(eligible.count() as u64);
        if *replicas > most && most > 0 {
            dropped.push(format!("{} of its {replicas} replicas", *replicas - most));
            *replicas = most;
        }
    }
    dropped
}
