//! Reads a service.

use std::path::PathBuf;

use super::read::{
    count, duration, entries, extensions, flag, list, mode, optional_flag, optional_text_map, optional_texts, text,
    text_map, texts, unsigned_bytes, whole,
};
use super::{affinity, attached, deploy, hooks, limits, mounts, pull_policy};
use crate::canonical::first_port_of_range;
use crate::findings::Findings;
use crate::ingress;
use crate::model::{
    Build, Dependency, DependencyCondition, FileReference, Healthcheck, Logging, NamedContext, Port, PortMode,
    Protocol, Restart, RuntimeChoice, Service, Ulimit,
};
use crate::nearest;
use crate::paths::Base;
use crate::tree::{Node, Value};

/// Returns `x-build.on`.
fn builder(service: &Node, findings: &mut Findings) -> Option<String> {
    let node = service.get("x-build")?;
    if service.get("build").is_none() {
        findings.warning("`x-build` has no effect without `build`", &node.place);
    }
    let name = node.get("on")?.scalar_text()?;
    // An empty variable selects the default.
    (!name.is_empty()).then_some(name)
}

pub fn service(name: &str, node: &Node, base: &Base<'_>, findings: &mut Findings) -> Service {
    let mut service = Service {
        separator: Default::default(),
        name: name.to_owned(),
        image: text(node, "image"),
        build: node
            .get("build")
            .filter(|build| build.as_map().is_some())
            .map(|node| build(node, findings)),
        pull_policy: pull_policy::read(node, findings),
        platform: text(node, "platform"),
        command: optional_texts(node, "command"),
        entrypoint: optional_texts(node, "entrypoint"),
        environment: optional_text_map(node, "environment"),
        working_dir: text(node, "working_dir"),
        user: text(node, "user"),
        group_add: texts(node, "group_add"),
        hostname: text(node, "hostname"),
        domainname: text(node, "domainname"),
        container_name: text(node, "container_name"),
        labels: text_map(node, "labels"),
        annotations: text_map(node, "annotations"),
        ports: list(node, "ports")
            .iter()
            .filter_map(|item| port(item, findings))
            .collect(),
        expose: texts(node, "expose"),
        networks: entries(node, "networks")
            .map(|(key, entry)| (key.clone(), attached::network(&entry.value, findings)))
            .collect(),
        network_mode: text(node, "network_mode"),
        mac_address: attached::mac_address(node, findings),
        links: attached::links(node, "links"),
        external_links: attached::links(node, "external_links"),
        extra_hosts: extra_hosts(node),
        dns: texts(node, "dns"),
        dns_search: texts(node, "dns_search"),
        dns_opt: texts(node, "dns_opt"),
        mounts: mounts::mounts(node, findings),
        tmpfs_options: mounts::tmpfs_options(node),
        job: None,
        shared_mounts: mounts::shared(node, findings),
        volumes_from: attached::volumes_from(node),
        configs: list(node, "configs")
            .iter()
            .filter_map(|item| file_reference(item, "/", findings))
            .collect(),
        secrets: list(node, "secrets")
            .iter()
            .filter_map(|item| file_reference(item, "/run/secrets/", findings))
            .collect(),
        depends_on: entries(node, "depends_on")
            .map(|(key, entry)| (key.clone(), dependency(&entry.value)))
            .collect(),
        healthcheck: healthcheck(node, findings),
        restart: restart(node, findings),
        stop_signal: text(node, "stop_signal"),
        stop_grace_period: duration(node, "stop_grace_period"),
        pre_start: hooks::pre_start(node, findings),
        post_start: hooks::hooks(node, "post_start"),
        pre_stop: hooks::hooks(node, "pre_stop"),
        watch: hooks::watch_rules(node, findings),
        init: optional_flag(node, "init"),
        read_only: flag(node, "read_only"),
        tty: flag(node, "tty"),
        stdin_open: flag(node, "stdin_open"),
        detached: node.get("attach").is_some() && !flag(node, "attach"),
        privileged: flag(node, "privileged"),
        cap_add: texts(node, "cap_add"),
        cap_drop: texts(node, "cap_drop"),
        security_opt: texts(node, "security_opt"),
        devices: list(node, "devices").iter().filter_map(device).collect(),
        device_cgroup_rules: texts(node, "device_cgroup_rules"),
        gpus: limits::device_requests(node, "gpus", findings),
        pid: text(node, "pid"),
        ipc: text(node, "ipc"),
        uts: text(node, "uts"),
        userns_mode: text(node, "userns_mode"),
        cgroup: text(node, "cgroup"),
        cgroup_parent: text(node, "cgroup_parent"),
        container_runtime: text(node, "runtime"),
        storage_opt: text_map(node, "storage_opt"),
        scheduling: limits::scheduling(node, findings),
        memory_use: limits::memory_use(node),
        block_io: limits::block_io(node, findings),
        shm_size: unsigned_bytes(node, "shm_size"),
        sysctls: text_map(node, "sysctls"),
        ulimits: entries(node, "ulimits")
            .filter_map(|(key, entry)| Some((key.clone(), ulimit(&entry.value, findings)?)))
            .collect(),
        logging: node.get("logging").map(|logging| Logging {
            driver: text(logging, "driver"),
            options: text_map(logging, "options"),
        }),
        umask: whole(node, "umask", 0, 0o777, findings),
        oom_score_adj: whole(node, "oom_score_adj", -1000, 1000, findings),
        deploy: deploy::deploy(node, findings),
        profiles: texts(node, "profiles"),
        runtime: match text(node, "x-runtime").as_deref() {
            Some("service") => Some(RuntimeChoice::Service),
            Some("container") => Some(RuntimeChoice::Container),
            _ => None,
        },
        ingress: ingress::ingress_routes(node, base, findings),
        build_on: builder(node, findings),
        extensions: extensions(node, &["x-runtime", "x-ingress", "x-build"]),
        affinity: Default::default(),
    };
    affinity::apply(&mut service, node, findings);
    service
}

fn build(node: &Node, findings: &mut Findings) -> Build {
    let mut entitlements = texts(node, "entitlements");
    if flag(node, "privileged") {
        entitlements.push("security.insecure".to_owned());
    }
    let secrets = list(node, "secrets").iter().filter_map(|item| {
        let source = text(item, "source")?;
        Some((text(item, "target").unwrap_or_else(|| source.clone()), source))
    });
    let ssh = entries(node, "ssh").map(|(id, entry)| {
        let path = entry.value.as_text().filter(|path| !path.is_empty());
        (id.clone(), path.map(PathBuf::from))
    });
    Build {
        context: text(node, "context").map(PathBuf::from).unwrap_or_default(),
        dockerfile: text(node, "dockerfile"),
        dockerfile_inline: text(node, "dockerfile_inline"),
        args: optional_text_map(node, "args"),
        target: text(node, "target"),
        labels: text_map(node, "labels"),
        network: text(node, "network"),
        extra_hosts: extra_hosts(node),
        tags: texts(node, "tags"),
        no_cache: flag(node, "no_cache"),
        no_cache_filter: texts(node, "no_cache_filter"),
        pull: flag(node, "pull"),
        shm_size: unsigned_bytes(node, "shm_size"),
        platforms: texts(node, "platforms"),
        cache_from: texts(node, "cache_from"),
        additional_contexts: entries(node, "additional_contexts")
            .filter_map(|(name, entry)| Some((name.clone(), named_context(&entry.value)?)))
            .collect(),
        cache_to: texts(node, "cache_to"),
        secrets: secrets.collect(),
        ssh: ssh.collect(),
        entitlements,
        ulimits: entries(node, "ulimits")
            .filter_map(|(key, entry)| Some((key.clone(), ulimit(&entry.value, findings)?)))
            .collect(),
        provenance: text(node, "provenance").and_then(|value| Build::attestation(&value)),
        sbom: text(node, "sbom").and_then(|value| Build::attestation(&value)),
        memory: None,
    }
}

fn named_context(node: &Node) -> Option<NamedContext> {
    let text = node.as_text()?;
    if let Some(service) = text.strip_prefix("service:") {
        return Some(NamedContext::Service(service.to_owned()));
    }
    if let Some(reference) = text.strip_prefix("oci-layout://") {
        return Some(NamedContext::Layout(reference.to_owned()));
    }
    Some(match text.strip_prefix("docker-image://") {
        Some(image) => NamedContext::Image(image.to_owned()),
        None => NamedContext::Files(text.into()),
    })
}

fn restart(service: &Node, findings: &mut Findings) -> Option<Restart> {
    let node = service.get("restart")?;
    let text = node.as_text()?;
    let (word, attempts) = match text.split_once(':') {
        Some((word, attempts)) => (word, Some(attempts)),
        None => (text, None),
    };
    match (word, attempts) {
        ("no" | "", None) => return Some(Restart::No),
        ("always", None) => return Some(Restart::Always),
        ("unless-stopped", None) => return Some(Restart::UnlessStopped),
        ("on-failure", None) => return Some(Restart::OnFailure { attempts: None }),
        ("on-failure", Some(attempts)) => {
            if let Ok(attempts) = attempts.parse() {
                return Some(Restart::OnFailure {
                    attempts: Some(attempts),
                });
            }
        }
        _ => {}
    }
    let known = ["no", "always", "unless-stopped", "on-failure", "on-failure:3"];
    findings.error_optional_hint(
        format!("`restart` cannot be `{text}`"),
        &node.place,
        nearest::hint(text, known),
    );
    None
}

fn port(item: &Node, findings: &mut Findings) -> Option<Port> {
    let published = item.get("published");
    Some(Port {
        target: whole(item, "target", 1, 65535, findings)?,
        published: published
            .and_then(Node::scalar_text)
            .and_then(|text| first_port_of_range(&text))
            .filter(|port| *port != 0),
        last_published: published
            .and_then(Node::as_text)
            .and_then(|text| text.split_once('-')?.1.parse().ok()),
        host_ip: text(item, "host_ip"),
        protocol: match text(item, "protocol").as_deref() {
            Some("udp") => Protocol::Udp,
            Some("sctp") => Protocol::Sctp,
            _ => Protocol::Tcp,
        },
        mode: match text(item, "mode").as_deref() {
            Some("host") => Some(PortMode::Host),
            Some("ingress") => Some(PortMode::Ingress),
            _ => None,
        },
        name: text(item, "name"),
    })
}

fn extra_hosts(node: &Node) -> Vec<(String, String)> {
    texts(node, "extra_hosts")
        .iter()
        .filter_map(|line| line.split_once('='))
        .map(|(host, address)| (host.to_owned(), address.to_owned()))
        .collect()
}

fn file_reference(item: &Node, folder: &str, findings: &mut Findings) -> Option<FileReference> {
    let source = text(item, "source")?;
    let target = text(item, "target").unwrap_or_else(|| source.clone());
    let target = if target.starts_with('/') {
        target
    } else {
        format!("{folder}{target}")
    };
    Some(FileReference {
        source,
        target,
        uid: text(item, "uid"),
        gid: text(item, "gid"),
        mode: mode(item, "mode", findings),
    })
}

fn dependency(node: &Node) -> Dependency {
    Dependency {
        condition: match text(node, "condition").as_deref() {
            Some("service_healthy") => DependencyCondition::Healthy,
            Some("service_completed_successfully") => DependencyCondition::CompletedSuccessfully,
            _ => DependencyCondition::Started,
        },
        restart: flag(node, "restart"),
        required: node.get("required").is_none_or(Node::is_true),
    }
}

fn healthcheck(service: &Node, findings: &mut Findings) -> Option<Healthcheck> {
    let node = service.get("healthcheck")?;
    node.as_map()?;
    let test = texts(node, "test");
    if let (Some(first), Some(place)) = (test.first(), node.get("test").map(|test| &test.place)) {
        let known = ["CMD", "CMD-SHELL", "NONE"];
        if !known.contains(&first.as_str()) {
            findings.error_hint(
                format!("a list in `test` must begin with `CMD`, `CMD-SHELL` or `NONE`, not `{first}`"),
                node.get("test")
                    .and_then(Node::as_list)
                    .and_then(<[Node]>::first)
                    .map_or(place, |item| &item.place),
                "use a string to run the command in a shell",
            );
        } else if first == "CMD-SHELL" && test.len() < 2 {
            findings.error("`CMD-SHELL` needs a command", place);
        } else if first == "CMD-SHELL" && test.len() > 2 {
            findings.warning_hint(
                "the shell runs only the first string after `CMD-SHELL` as the command",
                place,
                "write the whole command as one string, or use `CMD`",
            );
        }
    }
    Some(Healthcheck {
        disable: flag(node, "disable") || test.first().is_some_and(|first| first == "NONE"),
        test,
        interval: duration(node, "interval"),
        timeout: duration(node, "timeout"),
        start_period: duration(node, "start_period"),
        start_interval: duration(node, "start_interval"),
        retries: count(node, "retries", findings),
    })
}

fn device(item: &Node) -> Option<String> {
    let source = text(item, "source")?;
    let target = text(item, "target").unwrap_or_else(|| source.clone());
    let permissions = text(item, "permissions").unwrap_or_else(|| "rwm".to_owned());
    Some(format!("{source}:{target}:{permissions}"))
}

fn ulimit(node: &Node, findings: &mut Findings) -> Option<Ulimit> {
    if let Value::Integer(number) = node.value {
        let number = i64::try_from(number).ok()?;
        return Some(Ulimit {
            soft: number,
            hard: number,
        });
    }
    let most = i128::from(i64::MAX);
    Some(Ulimit {
        soft: whole(node, "soft", -1, most, findings)?,
        hard: whole(node, "hard", -1, most, findings)?,
    })
}
