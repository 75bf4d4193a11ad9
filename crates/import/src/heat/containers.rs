//! Translates `DockerInc::Docker::Container` to services.

mod mounts;

use docker_compose_types::{Command, Environment, Ports, SingleValue};
use indexmap::IndexMap;
use serde_yaml::Value as Yaml;

use crate::conversion::{OutputPath, at};
use crate::links::Links;

use super::functions::{HeatValue, LocatedValue, Piece};
use super::ports::{self, Binding, HeatPublishedPort};
use super::render::BoolOrVariable;
use super::translator::{Properties, ResourceRole, ServerOrContainer, Translator};
use super::types;

/// A container with known host group and port bindings. Values of other resources can refer to
/// both, so all containers reach this state before the rest of their properties is translated.
struct PlacedContainer {
    name: String,
    unit: ServerOrContainer,
    bindings: Vec<Binding>,
}

/// Translates all containers.
pub(crate) fn translate(translator: &mut Translator<'_>) {
    let mut placed = Vec::new();
    for mut unit in translator.units(types::CONTAINER) {
        let Some(ResourceRole::Service(name)) = translator.roles.get(&unit.resource).cloned() else {
            continue;
        };
        let here = at(["services", &name]);
        translator.conversion.service(&name);
        let group = endpoint(translator, &mut unit.properties, &name);
        let bindings = match unit.properties.take("port_bindings") {
            Some(found) => ports::bindings(translator, &found, &here),
            None => Vec::new(),
        };
        for binding in &bindings {
            translator.published.push(HeatPublishedPort {
                group: group.clone(),
                host: binding.host.clone().unwrap_or_default(),
                service: name.clone(),
                container: binding.container.clone(),
                protocol: binding.protocol.as_deref().unwrap_or("tcp").to_lowercase(),
            });
        }
        placed.push(PlacedContainer { name, unit, bindings });
    }
    // Containers can refer to each other by the name of the resource or by their own `name`.
    let mut called: IndexMap<String, String> = IndexMap::new();
    for one in &placed {
        called.insert(one.unit.resource.clone(), one.name.clone());
        if let Some(name) = translator
            .peek(&one.unit.resource, "name")
            .and_then(|found| found.literal())
        {
            called.insert(name, one.name.clone());
        }
    }
    let mut links = Links::default();
    for one in placed {
        service(translator, one, &called, &mut links);
    }
    links.write(translator.conversion);
}

/// Translates `docker_endpoint` to a placement constraint, and returns the group of the hosts.
fn endpoint(translator: &mut Translator<'_>, properties: &mut Properties, service: &str) -> Option<String> {
    let found = properties.take("docker_endpoint")?;
    let here = at(["services", service]);
    let group = match found.resource().and_then(|resource| translator.group_of(resource)) {
        Some(group) => group,
        None => match found.literal().as_deref().and_then(host_of) {
            Some(host) => existing_host(translator, &host),
            None => {
                let why = "it does not refer to a server of the template; set `deploy.placement.constraints` to \
                           choose the hosts";
                translator.not_converted(here, "docker_endpoint", &found, why);
                return None;
            }
        },
    };
    if translator.shown(&found).contains(":2375") {
        let why = "Hoist opens the Docker API only with mutual TLS, on port 2376";
        translator
            .conversion
            .note(at(["x-hosts", &group]), "docker_endpoint with port 2375", None, why);
    }
    let member = member(translator, &found);
    let deploy = translator.conversion.service(service).deploy.get_or_insert_default();
    let placement = deploy.placement.get_or_insert_default();
    placement.constraints.push(format!("node.labels.group == {group}"));
    if let Some(number) = member {
        placement
            .constraints
            .push(format!("node.hostname == {group}-{}", number + 1));
    }
    Some(group)
}

/// Returns the index of the group member whose address a value contains: 1 for
/// `get_attr: [group, resource.1.first_address]`.
fn member(translator: &Translator<'_>, found: &LocatedValue) -> Option<usize> {
    found.pieces()?.iter().find_map(|piece| {
        let Piece::Attribute(name, path) = piece else {
            return None;
        };
        translator.template.resources.get(name)?.definition()?;
        let mut words = path.iter().flat_map(|step| step.split('.'));
        words.find_map(|word| word.parse().ok())
    })
}

/// Returns the host of an endpoint: `10.0.0.5` for `tcp://10.0.0.5:2375`. Returns `None` for the
/// local host.
fn host_of(endpoint: &str) -> Option<String> {
    let (_, rest) = endpoint.split_once("://")?;
    let host = rest.split('/').next()?.rsplit_once(':').map_or(rest, |(host, _)| host);
    let fits = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '-');
    (!host.is_empty() && host.chars().all(fits) && host != "localhost" && !host.starts_with("127."))
        .then(|| host.to_owned())
}

/// Adds a group with one SSH host for an existing machine, and returns the name of the group.
fn existing_host(translator: &mut Translator<'_>, host: &str) -> String {
    let group = format!("host-{}", host.to_lowercase().replace('.', "-"));
    let path = |key: &str| at(["x-hosts", &group, key]);
    let label = serde_yaml::Mapping::from_iter([(Yaml::from("group"), Yaml::from(group.as_str()))]);
    let known = translator.conversion.untyped.iter().any(|(at, _)| *at == path("ssh"));
    if !known {
        translator.conversion.untyped(path("labels"), Yaml::Mapping(label));
        translator
            .conversion
            .untyped(path("ssh"), Yaml::Sequence(vec![Yaml::from(host)]));
        translator
            .conversion
            .add_comment(path("ssh"), "Existing machine: Hoist connects to it over SSH.");
    }
    group
}

fn service(
    translator: &mut Translator<'_>,
    one: PlacedContainer,
    called: &IndexMap<String, String>,
    links: &mut Links,
) {
    let PlacedContainer { name, unit, bindings } = one;
    let here = at(["services", &name]);
    let mut properties = unit.properties;
    let is_many = unit.count.is_some();
    if let Some(count) = unit.count {
        let count = translator.count(&count, &unit.resource, &here);
        match count.as_i64() {
            Some(count) => {
                translator
                    .conversion
                    .service(&name)
                    .deploy
                    .get_or_insert_default()
                    .replicas = Some(count)
            }
            None => translator
                .conversion
                .untyped(at(["services", &name, "deploy", "replicas"]), count),
        }
    }
    let image = translator.needed(&mut properties, "image", &unit.resource, &here);
    translator.conversion.service(&name).image = image;
    texts(translator, &mut properties, &name, &here);
    flags(translator, &mut properties, &name, &here);
    command_and_environment(translator, &mut properties, &name, &here);
    all_ports(translator, &mut properties, bindings, &name, &here);
    limits(translator, &mut properties, &name, &here);
    restart(translator, &mut properties, &name, &here);
    mounts::volumes(translator, &mut properties, called, &name, &here);
    mounts::devices(translator, &mut properties, &name, &here);
    linked(translator, &mut properties, called, &name, &here, links);
    depends(translator, &unit.resource, &name, links);
    if is_many && let Some(found) = properties.take("name") {
        let why = "replicas cannot share a container name; Hoist names them after their service";
        translator.not_converted(here.clone(), "name", &found, why);
    }
    if let Some(own_name) = properties.take("name").and_then(|found| translator.text(&found, &here)) {
        if own_name != name && !own_name.contains('$') {
            links.alias(&name, &own_name);
        }
        translator.conversion.service(&name).container_name = Some(own_name);
    }
    translator.leftover(&here, &name, properties);
}

fn texts(translator: &mut Translator<'_>, properties: &mut Properties, name: &str, here: &OutputPath) {
    let mut text = |property: &str| {
        let found = properties.take(property)?;
        translator.text(&found, here).filter(|text| !text.is_empty())
    };
    let (hostname, user, cpus) = (text("hostname"), text("user"), text("cpu_set"));
    let service = translator.conversion.service(name);
    (service.hostname, service.user) = (hostname, user);
    if let Some(cpus) = cpus {
        translator
            .conversion
            .untyped(at(["services", name, "cpuset"]), Yaml::from(cpus));
    }
    for property in ["dns", "cap_add", "cap_drop"] {
        let Some(found) = properties.take(property) else {
            continue;
        };
        let texts = translator.texts(found, here);
        let service = translator.conversion.service(name);
        match property {
            "dns" => service.dns = texts,
            "cap_add" => service.cap_add = texts,
            _ => service.cap_drop = texts,
        }
    }
}

fn flags(translator: &mut Translator<'_>, properties: &mut Properties, name: &str, here: &OutputPath) {
    for (property, key) in [
        ("privileged", "privileged"),
        ("tty", "tty"),
        ("open_stdin", "stdin_open"),
        ("read_only", "read_only"),
    ] {
        let Some(found) = properties.take(property) else {
            continue;
        };
        let Some(flag) = translator.flag(&found, here) else {
            continue;
        };
        let known = match flag {
            BoolOrVariable::Variable(text) => {
                translator
                    .conversion
                    .untyped(at(["services", name, key]), Yaml::from(text));
                continue;
            }
            BoolOrVariable::Known(known) => known,
        };
        let service = translator.conversion.service(name);
        match key {
            "privileged" => service.privileged = known,
            "tty" => service.tty = known,
            "stdin_open" => service.stdin_open = known,
            _ => service.read_only = known,
        }
    }
}

fn command_and_environment(
    translator: &mut Translator<'_>,
    properties: &mut Properties,
    name: &str,
    here: &OutputPath,
) {
    if let Some(found) = properties.take("cmd") {
        let command = match &found.value {
            HeatValue::List(_) => Some(Command::Args(translator.texts(found, here))),
            _ => translator.text(&found, here).map(Command::Simple),
        };
        translator.conversion.service(name).command =
            command.filter(|command| !matches!(command, Command::Args(words) if words.is_empty()));
    }
    let Some(found) = properties.take("env") else { return };
    let mut pairs = IndexMap::new();
    for item in found.items() {
        let Some(text) = translator.text(&item, here) else {
            continue;
        };
        match text.split_once('=') {
            Some((key, value)) => {
                pairs.insert(key.to_owned(), Some(SingleValue::String(value.to_owned())));
            }
            None => {
                let why = "an entry without `=` removes a variable of the image, which Compose does not support";
                translator
                    .conversion
                    .not_converted_value(here.clone(), "env", Some(&text), why, &item.place);
            }
        }
    }
    translator.conversion.service(name).environment = Environment::KvPair(pairs);
}

fn all_ports(
    translator: &mut Translator<'_>,
    properties: &mut Properties,
    bindings: Vec<Binding>,
    name: &str,
    here: &OutputPath,
) {
    let bound: Vec<String> = bindings.iter().map(|binding| binding.container.clone()).collect();
    let long =
        bindings.iter().all(|binding| binding.long().is_some()) && bindings.iter().any(|one| one.host_ip.is_some());
    let service = translator.conversion.service(name);
    service.ports = match long {
        true => Ports::Long(bindings.iter().filter_map(Binding::long).collect()),
        false => Ports::Short(bindings.iter().map(Binding::short).collect()),
    };
    let Some(found) = properties.take("port_specs") else {
        return;
    };
    let mut more = Vec::new();
    for text in translator.texts(found, here) {
        match text.contains(':') {
            true => more.push(text),
            false => {
                let (port, protocol) = ports::split(&text);
                if !bound.contains(&port) {
                    let protocol = protocol.map(|protocol| format!("/{protocol}")).unwrap_or_default();
                    translator
                        .conversion
                        .service(name)
                        .expose
                        .push(format!("{port}{protocol}"));
                }
            }
        }
    }
    if !more.is_empty() {
        let short = bindings.iter().map(Binding::short).chain(more).collect();
        translator.conversion.service(name).ports = Ports::Short(short);
    }
}

fn limits(translator: &mut Translator<'_>, properties: &mut Properties, name: &str, here: &OutputPath) {
    if let Some(found) = properties.take("memory")
        && let Some(memory) = translator.text(&found, here)
        && memory != "0"
    {
        translator.conversion.service(name).mem_limit = Some(bytes(&memory));
    }
    if let Some(found) = properties.take("cpu_shares")
        && let Some(shares) = translator.number(&found, here)
        && shares.as_i64() != Some(0)
    {
        translator
            .conversion
            .untyped(at(["services", name, "cpu_shares"]), shares);
    }
}

/// Returns a number of bytes with a unit if possible, such as `512m`.
fn bytes(text: &str) -> String {
    let Ok(number) = text.parse::<u64>() else {
        return text.to_owned();
    };
    for (unit, size) in [("g", 1 << 30), ("m", 1 << 20), ("k", 1 << 10)] {
        if number > 0 && number % size == 0 {
            return format!("{}{unit}", number / size);
        }
    }
    text.to_owned()
}

fn restart(translator: &mut Translator<'_>, properties: &mut Properties, name: &str, here: &OutputPath) {
    let Some(found) = properties.take("restart_policy") else {
        return;
    };
    let HeatValue::Map(map) = &found.value else {
        return properties.put_back("restart_policy", found);
    };
    for (key, (place, _)) in map {
        if key != "Name" && key != "MaximumRetryCount" {
            let hint = crate::did_you_mean(key, ["Name", "MaximumRetryCount"]);
            translator
                .conversion
                .error(format!("unknown key `{key}` in `restart_policy`"), place, hint);
        }
    }
    let mut take = |key: &str| map.get(key).and_then(|(_, found)| translator.text(found, here));
    let policy = take("Name").unwrap_or_else(|| "no".to_owned());
    let tries = take("MaximumRetryCount").filter(|tries| tries != "0" && policy == "on-failure");
    let policy = match tries {
        Some(tries) => format!("{policy}:{tries}"),
        None => policy,
    };
    translator.conversion.service(name).restart = Some(policy);
}

/// Translates links (`{container: alias}`) to network aliases.
fn linked(
    translator: &mut Translator<'_>,
    properties: &mut Properties,
    called: &IndexMap<String, String>,
    name: &str,
    here: &OutputPath,
    links: &mut Links,
) {
    let Some(found) = properties.take("links") else { return };
    let HeatValue::Map(map) = &found.value else {
        return properties.put_back("links", found);
    };
    let mut variables = Vec::new();
    for (target, (place, alias)) in map {
        let Some(alias) = translator.text(alias, here) else {
            continue;
        };
        match called.get(target) {
            Some(service) => {
                links.link(name, service, &alias);
                variables.push(format!("`{}_PORT`", alias.to_uppercase().replace('-', "_")));
            }
            None => {
                let why = "no container of the template has this name";
                translator.conversion.not_converted_value(
                    here.clone(),
                    "links",
                    Some(&format!("{target}: {alias}")),
                    why,
                    place,
                );
            }
        }
    }
    if !variables.is_empty() {
        let why = format!(
            "the container no longer gets variables such as {}; if the image reads them, set them in `environment`",
            variables.join(" and ")
        );
        translator.conversion.note(here.clone(), "links", None, &why);
    }
}

/// Adds start dependencies on the containers in `depends_on` and in references of the properties.
fn depends(translator: &mut Translator<'_>, resource: &str, name: &str, links: &mut Links) {
    let template = translator.template;
    let Some(resource) = template.resources.get(resource) else {
        return;
    };
    for needed in super::graph::needed(template, resource) {
        if let Some(ResourceRole::Service(service)) = translator.roles.get(&needed) {
            links.depend(name, service);
        }
    }
}
