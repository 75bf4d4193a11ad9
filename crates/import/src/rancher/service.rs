//! Translates the keys of one service in `docker-compose.yml` to the current Compose Specification.

use docker_compose_types::{
    AdvancedBuildStep, BuildArgs, BuildStep, Command, Entrypoint, Environment, Group, LoggingParameters, Ports,
    Secrets, SingleValue, StringOrList, StringOrUnsigned, SysCtls, Tmpfs, Ulimit,
};
use indexmap::IndexMap;
use serde_yaml::{Mapping, Value as Yaml};

use crate::conversion::{Conversion, at};
use crate::links::Links;
use hoist_compose::tree::{Node, Value};

use super::affinity::varies;
use super::stack::{ServiceKeys, Stack, place_of};
use super::{health, labels, mounts, scale, service_links, shared, values};

/// Translates all keys of a normal service.
pub(crate) fn translate(stack: &mut Stack, name: &str, links: &mut Links, conversion: &mut Conversion) {
    let Some(mut keys) = stack.services.shift_remove(name) else {
        return;
    };
    keys.drop_collections("environment", name, conversion);
    for key in keys.names() {
        let Some(node) = keys.take(&key) else { continue };
        if !plain(conversion, name, &key, &node) && !special(conversion, stack, name, &key, &node) {
            keys.put_back(&key, node);
        }
    }
    build(&mut keys, name, conversion);
    logging(&mut keys, name, conversion);
    block_io(&mut keys, name, conversion);
    mounts::driver(&mut keys, name, conversion);
    labels::translate(&mut keys, stack, name, links, conversion);
    restart(name, conversion);
    scale::translate(&mut keys, name, conversion);
    health::translate(&mut keys, name, conversion);
    service_links::links(&mut keys, stack, name, links, conversion);
    super::balancer::selected(&mut keys, stack, name, conversion);
    keys.leftover(&place_of(name), name, None, conversion);
}

/// Sets the restart policy. Rancher restarts every stopped container, unless a label makes it run
/// once.
fn restart(name: &str, conversion: &mut Conversion) {
    let service = conversion.service(name);
    let policy = match service.restart.as_deref() {
        None if !service.extends.is_empty() => return,
        None | Some("") => "always",
        // YAML reads `no` as a boolean.
        Some("false") => "no",
        Some(_) => return,
    };
    service.restart = Some(policy.to_owned());
}

/// Translates keys whose value does not change. Returns `false` for all other keys.
fn plain(conversion: &mut Conversion, name: &str, key: &str, node: &Node) -> bool {
    if matches!(key, "privileged" | "read_only" | "stdin_open" | "tty" | "init") {
        return flag(conversion, name, key, node);
    }
    let service = conversion.service(name);
    let field = match key {
        "image" => &mut service.image,
        "hostname" => &mut service.hostname,
        "domainname" => &mut service.domainname,
        "user" => &mut service.user,
        "working_dir" => &mut service.working_dir,
        "restart" => &mut service.restart,
        "stop_signal" => &mut service.stop_signal,
        "cgroup_parent" => &mut service.cgroup_parent,
        "mem_limit" => &mut service.mem_limit,
        "mem_reservation" => &mut service.mem_reservation,
        "shm_size" => &mut service.shm_size,
        _ => return list(conversion, name, key, node) || unknown_to_the_types(conversion, name, key, node),
    };
    *field = values::text(node);
    field.is_some()
}

fn list(conversion: &mut Conversion, name: &str, key: &str, node: &Node) -> bool {
    let service = conversion.service(name);
    let field = match key {
        "cap_add" => &mut service.cap_add,
        "cap_drop" => &mut service.cap_drop,
        "devices" => &mut service.devices,
        "dns" => &mut service.dns,
        "dns_opt" => &mut service.dns_opt,
        "extra_hosts" => &mut service.extra_hosts,
        "security_opt" => &mut service.security_opt,
        _ => return false,
    };
    field.extend(values::texts(node, ':'));
    true
}

fn flag(conversion: &mut Conversion, name: &str, key: &str, node: &Node) -> bool {
    if values::text(node).is_none() {
        return false;
    }
    let Some(known) = values::flag(node) else {
        let value = values::number(node);
        conversion.untyped(at(["services", name, key]), value);
        return true;
    };
    let service = conversion.service(name);
    match key {
        "privileged" => service.privileged = known,
        "read_only" => service.read_only = known,
        "stdin_open" => service.stdin_open = known,
        "tty" => service.tty = known,
        _ => service.init = known,
    }
    true
}

/// Translates keys of the specification that `docker-compose-types` rejects. See
/// [`Conversion::untyped`].
fn unknown_to_the_types(conversion: &mut Conversion, name: &str, key: &str, node: &Node) -> bool {
    let value = match key {
        "cpuset" | "isolation" | "mac_address" | "memswap_limit" | "uts" => match values::text(node) {
            Some(text) => Yaml::from(text),
            None => return false,
        },
        "cpu_shares" | "cpu_quota" | "cpu_period" | "oom_score_adj" | "mem_swappiness" => values::number(node),
        "oom_kill_disable" => values::flag(node).map_or_else(|| values::number(node), Yaml::from),
        "dns_search" => values::texts(node, ':').into_iter().map(Yaml::from).collect(),
        // These keys are newer than Rancher, but occur in its stacks.
        "cpus" | "healthcheck" | "pids_limit" | "runtime" | "stop_grace_period" | "storage_opt" | "userns_mode" => {
            values::yaml(node)
        }
        _ => return false,
    };
    conversion.untyped(at(["services", name, key]), value);
    true
}

/// Translates keys whose syntax changed. Returns `false` for all other keys.
fn special(conversion: &mut Conversion, stack: &mut Stack, name: &str, key: &str, node: &Node) -> bool {
    match key {
        "command" | "entrypoint" if node.as_map().is_some() => return false,
        "command" => {
            let command = match &node.value {
                Value::List(_) => Some(Command::Args(words(node))),
                _ => values::text(node).map(Command::Simple),
            };
            conversion.service(name).command = command;
        }
        "entrypoint" => {
            let entrypoint = match &node.value {
                Value::List(_) => Some(Entrypoint::List(words(node))),
                _ => values::text(node).map(Entrypoint::Simple),
            };
            conversion.service(name).entrypoint = entrypoint;
        }
        "environment" => conversion.service(name).environment = environment(node),
        "env_file" => conversion.service(name).env_file = Some(StringOrList::List(values::texts(node, ':'))),
        "ports" if node.as_list().is_some_and(|list| list.iter().any(values::is_long)) => {
            conversion.untyped(at(["services", name, key]), values::yaml(node));
        }
        "ports" => conversion.service(name).ports = Ports::Short(values::texts(node, ':')),
        "expose" => {
            // Rancher also accepts `SOURCE:TARGET`, of which only balancers use the first port.
            let target = |text: &String| values::cut(text, ':').1.unwrap_or(text).to_owned();
            conversion.service(name).expose = values::texts(node, ':').iter().map(target).collect();
        }
        "tmpfs" => conversion.service(name).tmpfs = Some(Tmpfs::List(values::texts(node, ':'))),
        "group_add" => {
            conversion.service(name).group_add = values::texts(node, ':').into_iter().map(Group::Named).collect();
        }
        "sysctls" => {
            let value = |text: String| Some(SingleValue::String(text));
            let map = values::pairs(node)
                .into_iter()
                .map(|(key, text)| (key, value(text)))
                .collect();
            conversion.service(name).sysctls = SysCtls::Map(map);
        }
        "ulimits" => return ulimits(conversion, name, node),
        "extends" => shared::extends(conversion, stack, name, node),
        "volumes" => mounts::translate(conversion, stack, name, node),
        "volumes_from" => shared::volumes_from(conversion, stack, name, node),
        "net" | "network_mode" => return shared::network_mode(conversion, stack, name, key, node),
        "pid" | "ipc" => return shared::namespace(conversion, stack, name, key, node),
        "secrets" => return secrets(conversion, stack, name, node),
        _ => return false,
    }
    true
}

/// Returns the words of a command. YAML reads a word that contains `: ` as a mapping.
fn words(node: &Node) -> Vec<String> {
    let word = |item: &Node| match item.as_map() {
        Some(mapping) => mapping
            .iter()
            .map(|(key, entry)| format!("{key}: {}", values::shown(&entry.value)).trim_end().to_owned())
            .collect(),
        None => values::texts(item, ':'),
    };
    node.as_list().unwrap_or_default().iter().flat_map(word).collect()
}

fn environment(node: &Node) -> Environment {
    // Compose replaces variables in names only in a list.
    let Some(mapping) = node.as_map().filter(|mapping| !mapping.keys().any(|key| varies(key))) else {
        return Environment::List(values::texts(node, '='));
    };
    let value = |node: &Node| node.scalar_text().map(SingleValue::String);
    Environment::KvPair(
        mapping
            .iter()
            .map(|(key, entry)| (key.clone(), value(&entry.value)))
            .collect(),
    )
}

fn ulimits(conversion: &mut Conversion, name: &str, node: &Node) -> bool {
    let Some(mapping) = node.as_map() else { return false };
    let limit = |node: &Node| match values::number(node) {
        Yaml::Number(number) => number.as_i64().map(StringOrUnsigned::Unsigned),
        Yaml::String(text) => Some(StringOrUnsigned::String(text)),
        _ => None,
    };
    let mut limits = IndexMap::new();
    for (key, entry) in mapping {
        let part = |part: &str| entry.value.get(part).and_then(limit);
        let value = match (part("soft"), part("hard")) {
            (Some(soft), Some(hard)) => Some(Ulimit::SoftHard { soft, hard }),
            _ => limit(&entry.value).map(Ulimit::Single),
        };
        match value {
            Some(value) => {
                limits.insert(key.clone(), value);
            }
            None => {
                let what = format!("ulimits.{key}");
                let why = "it must be a number, or have `soft` and `hard`";
                conversion.not_converted_entry(place_of(name), &what, entry, why);
            }
        }
    }
    conversion.service(name).ulimits.0 = limits;
    true
}

fn secrets(conversion: &mut Conversion, stack: &mut Stack, name: &str, node: &Node) -> bool {
    let Some(list) = node.as_list() else { return false };
    if list.iter().all(|item| item.as_text().is_some()) {
        let names = values::texts(node, ':');
        let names = names.iter().map(|secret| stack.key("secrets", secret)).collect();
        conversion.service(name).secrets = Some(Secrets::Simple(names));
        return true;
    }
    // The types do not support short and long syntax in one list.
    let mut form = |item: &Node| match item.as_text() {
        Some(source) => Yaml::from(stack.key("secrets", source)),
        None => {
            let mut map = Mapping::new();
            for (key, entry) in item.as_map().into_iter().flatten() {
                let Some(mut text) = entry.value.scalar_text() else {
                    continue;
                };
                if key == "source" {
                    text = stack.key("secrets", &text);
                }
                map.insert(Yaml::from(key.as_str()), Yaml::from(text));
            }
            Yaml::Mapping(map)
        }
    };
    let secrets: Yaml = list.iter().map(&mut form).collect();
    conversion.untyped(at(["services", name, "secrets"]), secrets);
    true
}

fn build(keys: &mut ServiceKeys, name: &str, conversion: &mut Conversion) {
    if keys.get("build").is_none() {
        return;
    }
    let dockerfile = keys.scalar("dockerfile");
    let Some(node) = keys.take("build") else { return };
    let part = |key: &str| node.get(key).and_then(values::text);
    let step = match node.as_text() {
        Some(context) if dockerfile.is_none() => BuildStep::Simple(context.to_owned()),
        context => BuildStep::Advanced(AdvancedBuildStep {
            context: context
                .map(str::to_owned)
                .or_else(|| part("context"))
                .unwrap_or_else(|| ".".to_owned()),
            dockerfile: dockerfile.or_else(|| part("dockerfile")),
            args: node.get("args").map(|args| BuildArgs::KvPair(values::pairs(args))),
            ..AdvancedBuildStep::default()
        }),
    };
    for (key, entry) in node.as_map().into_iter().flatten() {
        if !["context", "dockerfile", "args"].contains(&key.as_str()) {
            let what = format!("build.{key}");
            conversion.not_converted_entry(place_of(name), &what, entry, "it has no equivalent in Compose");
        }
    }
    conversion.service(name).build_ = Some(step);
}

fn logging(keys: &mut ServiceKeys, name: &str, conversion: &mut Conversion) {
    let (driver, options) = (keys.scalar("log_driver"), keys.take("log_opt"));
    let whole = keys.take("logging");
    for (key, entry) in whole.as_ref().and_then(Node::as_map).into_iter().flatten() {
        if !["driver", "options"].contains(&key.as_str()) {
            let why = values::unknown(key, &["driver", "options"]);
            let what = format!("logging.{key}");
            conversion.not_converted_entry(place_of(name), &what, entry, &why);
        }
    }
    let part = |key: &str| whole.as_ref().and_then(|node| node.get(key)).cloned();
    let driver = driver.or_else(|| values::text(&part("driver")?));
    let options = options.or_else(|| part("options")).map(|node| values::pairs(&node));
    // Rancher exports an empty driver and empty options for the engine's defaults.
    let driver = driver.filter(|driver| !driver.is_empty());
    let options = options.filter(|options| !options.is_empty());
    if driver.is_some() || options.is_some() {
        let value = |(key, text)| (key, SingleValue::String(text));
        let options = options.map(|options| options.into_iter().map(value).collect());
        conversion.service(name).logging = Some(LoggingParameters { driver, options });
    }
}

fn block_io(keys: &mut ServiceKeys, name: &str, conversion: &mut Conversion) {
    let at = |key: &str| at(["services", name, "blkio_config", key]);
    if let Some(node) = keys.take("blkio_weight") {
        conversion.untyped(at("weight"), values::number(&node));
    }
    for (key, to, amount) in [
        ("blkio_weight_device", "weight_device", "weight"),
        ("device_read_bps", "device_read_bps", "rate"),
        ("device_read_iops", "device_read_iops", "rate"),
        ("device_write_bps", "device_write_bps", "rate"),
        ("device_write_iops", "device_write_iops", "rate"),
    ] {
        let Some(node) = keys.take(key) else { continue };
        let device = |text: String| {
            let (path, value) = text
                .split_once(':')
                .map(|(a, b)| (a.to_owned(), b.to_owned()))
                .unwrap_or((text, String::new()));
            let value = value.parse::<i64>().map_or_else(|_| Yaml::from(value), Yaml::from);
            Mapping::from_iter([(Yaml::from("path"), Yaml::from(path)), (Yaml::from(amount), value)])
        };
        let devices: Yaml = values::texts(&node, ':')
            .into_iter()
            .map(device)
            .map(Yaml::Mapping)
            .collect();
        conversion.untyped(at(to), devices);
    }
}
