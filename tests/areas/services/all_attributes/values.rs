//! Adapts the values for simulated engines to real ones.
//!
//! The tables name attributes by the beginning of their path, separated by spaces. Those of services
//! have no `services.*.`; those of other sections begin with `/`.

use crate::services::attributes::{Case, Runtime};

/// The start of a second name of the image `busybox`.
pub const OTHER_IMAGE: &str = "hoist-test-attributes:2";

const ALL: &[Runtime] = &[Runtime::Service, Runtime::Container, Runtime::OneEngine];

/// Attributes that are not deployed to local hosts, with the reason.
#[rustfmt::skip]
const EXCLUDED: &[(&str, &[Runtime], &str)] = &[
    ("blkio_config.weight", ALL, "needs a kernel with the I/O scheduler BFQ"),
    ("cpu_rt_", ALL, "needs a real-time budget in the control group of the host"),
    ("gpus deploy.resources.reservations.devices", ALL, "needs a GPU with its driver"),
    ("storage_opt", ALL, "needs XFS with project quotas"),
    ("platform", ALL, "needs an image and an emulator for a second platform"),
    ("deploy.endpoint_mode ports[].mode", ALL, "needs a kernel with IPVS"),
    ("/networks.*.ipam.driver /volumes.*.driver$", ALL, "needs a plugin"),
    ("/networks.*.driver$", ALL, "needs a kernel with macvlan and ipvlan"),
    ("networks.*.ipv6_address", &[Runtime::Container], "Docker 28.5 does not set up overlay networks with an IPv6 subnet"),
    ("/volumes.*.name", &[Runtime::Service, Runtime::Container], "a pool refuses this change; `data::edits` tests that"),
    ("x-ingress", ALL, "is only a label for engines; `ingress.rs` tests the routes"),
];

/// Text in the values of attributes, and what a real engine needs instead. `#` stands for the number
/// of the service.
#[rustfmt::skip]
const REPLACED: &[(&str, &[(&str, &str)])] = &[
    ("blkio_config", &[("rate: 1", "rate: 1000"), ("rate: 2", "rate: 2000")]),
    ("command", &[("[a]", "[sleep, 2d]"), ("[b]", "[sleep, 3d]")]),
    ("entrypoint", &[("[a]", "[env]"), ("[b]", "[env, A=1]")]),
    ("healthcheck", &[("CMD, ", "CMD, echo, ")]),
    ("healthcheck.t healthcheck.retries healthcheck.start", &[("test:", "interval: 3s, test:")]),
    ("post_start pre_stop", &[("command: [", "command: [echo, "), ("dir: /a", "dir: /tmp"), ("dir: /b", "dir: /var")]),
    ("user pre_start post_start pre_stop", &[("user: a", "user: nobody"), ("user: b", "user: www-data")]),
    ("image pre_start[].image", &[("web:1", "busybox:latest"), ("web:2", OTHER_IMAGE)]),
    ("logging.driver", &[("syslog", "none")]),
    ("ports", &[("808", "1#08")]),
    ("runtime", &[("other", "io.containerd.runc.v2")]),
    ("stop_signal", &[("stop_signal: ", "stop_grace_period: 1s, stop_signal: ")]),
    ("sysctls", &[("net.a", "net.ipv4.tcp_syn_retries")]),
    ("ulimits", &[("soft: ", "soft: 100"), ("hard: ", "hard: 100")]),
    ("pids_limit deploy.resources.limits.pids", &[("0}", "00}")]),
    ("working_dir", &[("/a", "/tmp"), ("/b", "/var")]),
    ("configs secrets volumes", &[("mode: 0", "mode: 0o")]),
    ("configs", &[("/a", "/config-a"), ("/b", "/config-b")]),
    ("/networks.*.enable_ipv4", &[("front: {", "front: {enable_ipv6: true, ")]),
    ("/volumes.*.driver_opts", &[("o: '", "type: tmpfs, device: tmpfs, o: 'size=100000")]),
    ("/volumes.*.name /networks.*.name", &[("name: ", "name: $COMPOSE_PROJECT_NAME-")]),
    ("networks /networks", &[("front", "front#"), ("10.9.", "10.1#."), ("fd00:", "fd00:1#:")]),
];

/// One service can have only one attribute of each line.
const ALTERNATIVES: &[&str] = &[
    "cpus cpu_period cpu_quota mem_limit memswap_limit pids_limit deploy.resources.limits",
    "mem_reservation deploy.resources.reservations",
    "restart deploy.restart_policy",
    "networks /networks mac_address links external_links",
    "volumes /volumes tmpfs",
    "configs /configs read_only",
    "secrets /secrets read_only",
    "hostname domainname uts",
    "ipc shm_size",
    "stop_",
];

/// Attributes that need a service of their own, because they limit or change others. With `failure_action: rollback`,
/// one start that the engine aborts would undo them.
const ALONE: &str = "network_mode privileged container_name scale deploy.replicas deploy.mode \
    deploy.update_config.failure_action deploy.update_config.order deploy.rollback_config.order";

/// Returns whether the attribute begins with one of the names. `$` matches its end.
fn is_one_of(case: &Case, names: &str) -> bool {
    let path = format!("/{}$", case.attribute);
    let path = path.trim_start_matches("/services.*.");
    names.split(' ').any(|name| path.starts_with(name))
}

/// Returns whether the attribute is not deployed to an engine of this version.
pub fn is_excluded(case: &Case, runtime: Runtime, version: &str) -> bool {
    // Docker 20.10 asks for all capabilities, also those that a local host may lack.
    if version.starts_with("20.") && case.attribute.ends_with("privileged") {
        return true;
    }
    let mut all = EXCLUDED.iter();
    all.any(|(names, runtimes, _)| runtimes.contains(&runtime) && is_one_of(case, names))
}

/// Returns whether one service cannot have both attributes.
pub fn conflict(one: &Case, other: &Case) -> bool {
    let key = |case: &Case| case.after.split(':').next();
    let both = |names: &&str| is_one_of(one, names) && is_one_of(other, names);
    (key(one) == key(other) && key(one) != Some("deploy"))
        || ALTERNATIVES.iter().any(both)
        || is_one_of(one, ALONE)
        || is_one_of(other, ALONE)
}

/// Returns a part of the file, or a path, for the service with this number on a real engine.
pub fn real(case: &Case, text: &str, number: usize) -> String {
    let rows = REPLACED.iter().filter(|(names, _)| is_one_of(case, names));
    let pairs = rows.flat_map(|(_, pairs)| *pairs);
    let text = pairs.fold(text.to_owned(), |text, (old, new)| text.replace(old, new));
    text.replace('#', &number.to_string())
}
