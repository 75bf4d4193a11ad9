//! Normalises an existing container and a planned one so that they can be compared.

use std::collections::{BTreeMap, HashMap};

use serde_json::{Value, json};

use super::super::fields::{self, ComposeNames};
use super::super::is_own_label;
use crate::ContainerPlan;
use crate::containers::container_spec::INTERFACE_NAME;
use crate::containers::secret_folder;
use hoist_engine::observation::{ContainerDefinition, MountedVolume, ObservedContainer};
use hoist_engine::{Observation, labels, models};

/// Returns the parts of a definition that a label contains.
pub(super) fn unreported(label: Option<&String>) -> Value {
    label
        .and_then(|label| serde_json::from_str(label).ok())
        .unwrap_or_default()
}

/// Returns a container as its engine reports it, without the additions of the engine and of Hoist.
pub(super) fn existing(
    names: ComposeNames<'_>,
    observed: &Observation,
    found: &ObservedContainer,
    definition: &ContainerDefinition,
    planned: &ContainerPlan,
) -> Value {
    let mut config = definition.config.clone();
    let short_id: String = found.id.chars().take(12).collect();
    config.hostname = config.hostname.filter(|name| *name != short_id);
    let mut host_config = definition.host_config.clone();
    let wanted = planned.body.host_config.clone().unwrap_or_default();
    let hash = planned.body.labels.as_ref().and_then(|own| own.get(labels::DIGEST));
    let is_called = |id: &str, name: &str| match observed.containers.iter().find(|other| other.name == name) {
        Some(other) => other.id == id || name == id,
        // The ids of containers outside the project are unknown.
        None => found.digest() == hash,
    };
    for (mode, wanted) in [
        (&mut host_config.network_mode, &wanted.network_mode),
        (&mut host_config.pid_mode, &wanted.pid_mode),
        (&mut host_config.ipc_mode, &wanted.ipc_mode),
    ] {
        // An engine reports the id of a container that the file names.
        let name = wanted.as_deref().and_then(|mode| mode.strip_prefix("container:"));
        *mode = mode.take().map(|mode| match (mode.strip_prefix("container:"), name) {
            (Some(id), Some(name)) if is_called(id, name) => format!("container:{name}"),
            (Some(id), _) => shared_with(observed, id, "container:"),
            (None, _) => mode,
        });
    }
    let by_name = wanted.volumes_from.unwrap_or_default();
    let sources = host_config.volumes_from.iter_mut().flatten();
    for from in sources.filter(|from| !by_name.contains(from)) {
        let (id, mode) = from.split_once(':').unwrap_or((from, ""));
        let source = shared_with(observed, id, "");
        *from = if mode.is_empty() {
            source
        } else {
            format!("{source}:{mode}")
        };
    }
    let networks = definition.networks.iter().map(|(name, endpoint)| {
        let mut endpoint = endpoint.clone();
        if let Some(aliases) = endpoint.aliases.as_mut() {
            aliases.retain(|alias| *alias != short_id);
        }
        (name.clone(), endpoint)
    });
    let unreported = unreported(found.labels.get(labels::DEFINITION));
    comparable(
        names,
        json!(config),
        host_config,
        networks.collect(),
        definition,
        unreported,
    )
}

/// Returns what the plan writes for a container that shares its namespaces or volumes:
/// `service:NAME`, or `prefix` and the name of a container outside the project.
fn shared_with(observed: &Observation, container: &str, prefix: &str) -> String {
    let mut all = observed.containers.iter();
    let other = all.find(|other| other.id == container || other.name == container);
    match other.and_then(|other| other.labels.get(labels::SERVICE)) {
        Some(service) => format!("service:{service}"),
        None => format!("{prefix}{container}"),
    }
}

/// Returns the planned container as the engine would report it with the same image.
pub(super) fn wanted(names: ComposeNames<'_>, planned: &ContainerPlan, definition: &ContainerDefinition) -> Value {
    let mut body = planned.body.clone();
    let unreported = unreported(body.labels.as_ref().and_then(|own| own.get(labels::DEFINITION)));
    if let Some(image) = definition.image.as_deref() {
        inherit(&mut body, image);
    }
    requested(names, body, &planned.networks, definition, unreported)
}

/// Returns the container that a request creates.
pub(super) fn requested(
    names: ComposeNames<'_>,
    mut body: models::ContainerCreateBody,
    networks: &[(String, models::EndpointSettings)],
    definition: &ContainerDefinition,
    unreported: Value,
) -> Value {
    let host_config = body.host_config.take().unwrap_or_default();
    let first = (body.networking_config.take()).and_then(|networking| networking.endpoints_config);
    let networks = first.into_iter().flatten().chain(networks.iter().cloned());
    comparable(
        names,
        json!(body),
        host_config,
        networks.collect(),
        definition,
        unreported,
    )
}

/// Adds the settings of the image, as an engine does when it creates a container (*moby,
/// `daemon/commit.go`, `merge`*).
fn inherit(body: &mut models::ContainerCreateBody, image: &models::ImageConfig) {
    let is_none = |list: &Option<Vec<String>>| list.as_ref().is_none_or(Vec::is_empty);
    let or = |own: &mut Option<String>, image: &Option<String>| {
        if own.as_ref().is_none_or(String::is_empty) {
            own.clone_from(image);
        }
    };
    or(&mut body.user, &image.user);
    or(&mut body.working_dir, &image.working_dir);
    or(&mut body.stop_signal, &image.stop_signal);
    if is_none(&body.entrypoint) {
        if is_none(&body.cmd) {
            body.cmd.clone_from(&image.cmd);
        }
        if body.entrypoint.is_none() {
            body.entrypoint.clone_from(&image.entrypoint);
        }
    }
    let ports = body.exposed_ports.get_or_insert_default();
    ports.extend(image.exposed_ports.iter().flatten().cloned());
    let name = |entry: &str| entry.split('=').next().unwrap_or_default().to_owned();
    let environment = body.env.get_or_insert_default();
    let own: Vec<String> = environment.iter().map(|entry| name(entry)).collect();
    let inherited = image.env.iter().flatten().filter(|entry| !own.contains(&name(entry)));
    environment.extend(inherited.cloned());
    let own = body.labels.get_or_insert_default();
    for (label, value) in image.labels.iter().flatten() {
        own.entry(label.clone()).or_insert_with(|| value.clone());
    }
    match (&mut body.healthcheck, &image.healthcheck) {
        (Some(own), Some(image)) => {
            if is_none(&own.test) {
                own.test.clone_from(&image.test);
            }
            let or = |own: &mut Option<i64>, image: Option<i64>| *own = own.filter(|own| *own != 0).or(image);
            or(&mut own.interval, image.interval);
            or(&mut own.timeout, image.timeout);
            or(&mut own.retries, image.retries);
            or(&mut own.start_period, image.start_period);
            or(&mut own.start_interval, image.start_interval);
        }
        (own @ None, image) => own.clone_from(image),
        (Some(_), None) => {}
    }
}

/// Combines the settings of a container to one object, with the names of the Compose file.
fn comparable(
    names: ComposeNames<'_>,
    mut config: Value,
    mut host_config: models::HostConfig,
    networks: BTreeMap<String, models::EndpointSettings>,
    definition: &ContainerDefinition,
    unreported: Value,
) -> Value {
    if let Some(own) = config["Labels"].as_object_mut() {
        own.retain(|label, _| !is_own_label(label));
    }
    fields::name_capabilities(&mut host_config.cap_add);
    fields::name_capabilities(&mut host_config.cap_drop);
    // Engines add this option to such containers (*moby, `generateSecurityOpt`*).
    let is_host = |mode: &Option<String>| mode.as_deref() == Some("host");
    if (host_config.privileged == Some(true) || is_host(&host_config.pid_mode) || is_host(&host_config.ipc_mode))
        && let Some(options) = host_config.security_opt.as_mut()
    {
        options.retain(|option| option != "label=disable");
    }
    // Networks are compared separately. `NetworkMode` names the first one, which matters only if
    // there are several. It keeps its value after the container is disconnected from that network.
    let exists = |name: &str| names.networks.iter().any(|network| network.name == name);
    let is_own = |mode: &mut String| (networks.contains_key(mode) || exists(mode)) && !is_predefined(mode);
    let first = host_config.network_mode.take_if(is_own);
    let first = first
        .filter(|_| networks.len() > 1)
        .map(|name| names.network_key(&name));
    // Every network has the same links.
    let links = networks.values().next().and_then(|endpoint| endpoint.links.clone());
    let declared = definition.image.as_ref().and_then(|image| image.volumes.as_ref());
    let is_declared = |target: &String| declared.is_some_and(|volumes| volumes.contains(target));
    let binds = host_config.binds.take().unwrap_or_default();
    let mut mounts = host_config.mounts.take().unwrap_or_default();
    // Secrets are compared by their label.
    mounts.retain(|mount| secret_folder::of_mount(mount).is_none());
    mounts.extend(binds.iter().map(|bind| mount_of(bind)));
    for mount in &mut mounts {
        // A new container takes over the anonymous volumes of the one that it replaces.
        let anonymous = |source: &String| MountedVolume {
            name: source.clone(),
            target: String::new(),
        };
        mount.source = mount.source.take().filter(|source| !anonymous(source).is_anonymous());
    }
    let is_volume = |mount: &models::Mount| mount.typ == Some(models::MountType::VOLUME) && mount.source.is_none();
    mounts.retain(|mount| !(is_volume(mount) && mount.target.as_ref().is_some_and(is_declared)));
    let bindings = host_config.port_bindings.take().unwrap_or_default();
    if let Some(exposed) = config["ExposedPorts"].as_object_mut() {
        // Published ports are exposed too.
        exposed.retain(|port, _| !bindings.contains_key(port));
    }
    let mut ports: Vec<Value> = Vec::new();
    for (port, bindings) in bindings {
        for binding in bindings.unwrap_or_default() {
            ports.push(json!({"Port": port, "HostIp": binding.host_ip, "HostPort": binding.host_port}));
        }
    }
    let hostname = config["Hostname"].as_str().unwrap_or_default().to_owned();
    let endpoint = |(name, mut settings): (String, models::EndpointSettings)| {
        // Some engines add the hostname to the aliases.
        settings
            .aliases
            .iter_mut()
            .for_each(|aliases| aliases.retain(|alias| *alias != hostname));
        let mut options: HashMap<String, String> = settings.driver_opts.unwrap_or_default();
        let interface = options.remove(INTERFACE_NAME);
        let settings = models::EndpointSettings {
            ipam_config: settings.ipam_config,
            mac_address: settings.mac_address,
            aliases: settings.aliases,
            driver_opts: Some(options),
            gw_priority: settings.gw_priority,
            ..Default::default()
        };
        let mut settings = json!(settings);
        settings["InterfaceName"] = interface.into();
        json!({"Name": names.network_key(&name), "EngineName": name, "Endpoint": settings})
    };
    let own = networks.into_iter().filter(|(name, _)| !is_predefined(name));
    let networks: Vec<Value> = own.map(endpoint).collect();
    let mut host_config = json!(host_config);
    host_config["PortBindings"] = ports.into();
    host_config["Mounts"] = json!(mounts);
    json!({"FirstNetwork": first, "Links": links, "Config": config, "HostConfig": host_config, "Networks": networks, "Definition": unreported})
}

/// Returns whether every engine has this network. A container has it because of `network_mode`.
fn is_predefined(network: &str) -> bool {
    ["bridge", "default", "host", "none"].contains(&network)
}

/// Returns the mount of an entry of `binds`: `SOURCE:TARGET:OPTIONS`. Hoist writes such entries for
/// mounts whose source the engine creates.
fn mount_of(bind: &str) -> models::Mount {
    let mut parts = bind.splitn(3, ':');
    let mut part = || parts.next().map(str::to_owned);
    let (source, target, options) = (part(), part(), part().unwrap_or_default());
    let mut options = options.split(',');
    models::Mount {
        typ: Some(models::MountType::BIND),
        source,
        target,
        read_only: Some(options.clone().any(|option| option == "ro")),
        bind_options: Some(models::MountBindOptions {
            create_mountpoint: Some(true),
            propagation: options.find_map(|option| option.parse().ok().filter(|_| !option.is_empty())),
            ..Default::default()
        }),
        ..Default::default()
    }
}
