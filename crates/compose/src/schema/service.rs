//! The schema of a service (Compose Specification, *services*).

use super::attached::{CONFIG_USE, EXTRA_HOSTS, GPUS, MODEL_USE, MOUNT, PORT, SERVICE_NETWORK};
use super::attribute::{Implementer, Key, Object, Printed, Syntax, Type, extension, key, object};
use super::lifecycle::{DEPENDENCY, DEVELOP, ENV_FILE, EXTENDS, HEALTHCHECK, HOOK, PRE_START, PROVIDER, command};
use super::limits::{BLKIO, CREDENTIAL_SPEC, DEVICE, LOGGING, ULIMITS};
use super::scalar::{Scalar, ScalarKinds, ScalarRule, TargetType};
use super::syntax::{
    ANY_BUT_EMPTY, BOOLEAN, BYTES, CPUS, DISTINCT_TEXTS, DURATION, INTEGER, LIST_OR_MAP, PLAIN, PLAIN_OR_ANY,
    STRICT_BOOLEAN, TEXT, TEXT_OR_INTEGER, TEXT_OR_LIST, TEXTS, UMASK, WHOLE, WHOLE_BYTES, choice, pattern,
};
use super::{build, deploy, ingress};
use Printed::{Never, Stated};
use Syntax::{Either, List, Map, Object as In, Optional, Set};

pub const SERVICE: Object = object(SERVICE_KEYS);

/// The keys of a service, in the order of docker compose's output.
const SERVICE_KEYS: &[Key] = &[
    key("profiles", TEXTS).by(Implementer::Loader),
    key("annotations", LIST_OR_MAP).containers("Swarm services have no annotations"),
    key("attach", BOOLEAN).printed(Stated),
    key("build", Either(&[TEXT, In(&build::BUILD)])).by(Implementer::Builder),
    key("develop", Optional(&In(&DEVELOP))),
    key("blkio_config", In(&BLKIO)).by(Implementer::Placed),
    key("cap_add", TEXTS),
    key("cap_drop", TEXTS),
    key("cgroup_parent", TEXT).by(Implementer::Placed),
    key("cgroup", choice(&["host", "private"])).by(Implementer::Placed),
    key("cpu_count", INTEGER.at_once().range(0, i64::MAX)).refused("it applies only to Windows; use `cpus`"),
    key("cpu_percent", PERCENT).refused("it applies only to Windows; use `cpus`"),
    key("cpu_period", WHOLE.at_once()).by(Implementer::Placed),
    key("cpu_quota", WHOLE.at_once()).by(Implementer::Placed),
    key("cpu_rt_period", WHOLE.at_once()).by(Implementer::Placed),
    key("cpu_rt_runtime", WHOLE.at_once()).by(Implementer::Placed),
    key("cpus", CPUS.at_once()),
    key("cpuset", TEXT).by(Implementer::Placed),
    key("cpu_shares", WHOLE.at_once()).by(Implementer::Placed),
    command("command"),
    key("configs", List(&CONFIG_USE)),
    key("container_name", pattern(is_container_name, CONTAINER_NAME_WORDS)),
    key("credential_spec", In(&CREDENTIAL_SPEC)).refused("it applies only to Windows, which Hoist does not support"),
    key("depends_on", Either(&[DISTINCT_TEXTS, Map(&PLAIN, &In(&DEPENDENCY))])),
    key("deploy", Optional(&In(&deploy::DEPLOY))),
    key("device_cgroup_rules", DISTINCT_TEXTS).by(Implementer::Placed),
    key("devices", List(&Either(&[TEXT, In(&DEVICE)]))).by(Implementer::Placed),
    key("dns", TEXT_OR_LIST),
    key("dns_opt", TEXTS),
    key("dns_search", TEXT_OR_LIST),
    key("domainname", TEXT).containers("Swarm services have no domain name; include it in `hostname`"),
    command("entrypoint"),
    key("provider", In(&PROVIDER)).refused("Hoist does not run providers, so the service would not exist"),
    key("environment", LIST_OR_MAP).loaded_as(Type::Environment),
    key("env_file", Either(&[TEXT, List(&Either(&[TEXT, In(&ENV_FILE)]))]))
        .loaded_as(Type::EnvFiles(&ENV_FILE))
        .by(Implementer::Loader),
    key("expose", List(&TEXT_OR_INTEGER)),
    key("extends", Either(&[TEXT, In(&EXTENDS)])).by(Implementer::Loader),
    key("external_links", DISTINCT_TEXTS).by(Implementer::Placed),
    EXTRA_HOSTS,
    key("group_add", Set(&TEXT_OR_INTEGER)),
    key("gpus", GPUS).by(Implementer::Placed),
    key("hostname", TEXT),
    key("healthcheck", In(&HEALTHCHECK)),
    key("image", TEXT),
    key("init", BOOLEAN.at_once()).printed(Stated),
    key("ipc", TEXT).by(Implementer::Placed),
    key("isolation", TEXT).refused("it applies only to Windows, which Hoist does not support"),
    key("labels", LIST_OR_MAP),
    key("label_file", TEXT_OR_LIST).by(Implementer::Loader),
    key("links", TEXTS).containers("Swarm services resolve each other by name and `aliases` on shared networks"),
    key("logging", In(&LOGGING)),
    key("mem_limit", BYTES),
    key("mem_reservation", WHOLE_BYTES),
    key("memswap_limit", BYTES).by(Implementer::Placed),
    key("mem_swappiness", WHOLE_BYTES).by(Implementer::Placed),
    key("mac_address", TEXT).by(Implementer::Placed),
    key(
        "models",
        Either(&[DISTINCT_TEXTS, Map(&PLAIN_OR_ANY, &Optional(&In(&MODEL_USE)))]),
    )
    .refused("Hoist does not run models"),
    key("network_mode", TEXT).by(Implementer::Placed),
    key(
        "networks",
        Either(&[DISTINCT_TEXTS, Map(&PLAIN, &Optional(&In(&SERVICE_NETWORK)))]),
    ),
    key("oom_kill_disable", BOOLEAN.at_once()).by(Implementer::Placed),
    key("oom_score_adj", INTEGER.at_once().range(-1000, 1000)),
    key("pid", Optional(&TEXT)).by(Implementer::Placed),
    key("pids_limit", WHOLE.at_once()),
    key("platform", TEXT)
        .containers("Swarm services cannot select images by platform; use `deploy.placement.constraints`"),
    key("ports", List(&Either(&[TEXT_OR_INTEGER, In(&PORT)]))),
    key("privileged", BOOLEAN.at_once()).by(Implementer::Placed),
    key("pull_policy", pattern(is_pull_policy, PULL_POLICY_WORDS)),
    key("pull_refresh_after", TEXT).printed(Never),
    key("read_only", BOOLEAN.at_once()),
    key("restart", TEXT),
    key("runtime", TEXT).by(Implementer::Placed),
    key("scale", INTEGER.at_once()).printed(Stated),
    key("secrets", List(&CONFIG_USE)),
    key("security_opt", DISTINCT_TEXTS).by(Implementer::Placed),
    key("shm_size", BYTES),
    key("stdin_open", BOOLEAN.at_once()),
    key("stop_grace_period", DURATION).printed(Stated),
    key("stop_signal", TEXT),
    key("storage_opt", Map(&ANY_BUT_EMPTY, &Optional(&TEXT_OR_INTEGER)))
        .loaded_as(Type::StrictTextMap)
        .by(Implementer::Placed),
    key("sysctls", LIST_OR_MAP),
    key("tmpfs", TEXT_OR_LIST),
    key("tty", BOOLEAN.at_once()),
    key("ulimits", ULIMITS).loaded_as(Type::Ulimits),
    key("umask", Optional(&UMASK.at_once()))
        .printed(Stated)
        .by(Implementer::Placed),
    key("use_api_socket", STRICT_BOOLEAN)
        .refused("Hoist does not pass your credentials to services; mount the Docker socket in `volumes`"),
    key("user", TEXT),
    key("userns_mode", TEXT).by(Implementer::Placed),
    key("uts", TEXT).by(Implementer::Placed),
    key("volumes", List(&Either(&[TEXT, In(&MOUNT)]))),
    key("volumes_from", DISTINCT_TEXTS).by(Implementer::Placed),
    key("working_dir", TEXT),
    key("pre_start", List(&In(&PRE_START))),
    key("post_start", List(&In(&HOOK))).by(Implementer::Placed),
    key("pre_stop", List(&In(&HOOK))).by(Implementer::Placed),
    // Only jobs have it.
    key("triggers", super::unattended::TRIGGERS).by(Implementer::Loader),
    extension("x-build", super::hosts::BUILDER).by(Implementer::Loader),
    extension("x-ingress", ingress::INGRESS).services("ingress routes require a Swarm service on a pool"),
    extension("x-runtime", choice(&["service", "container"])).by(Implementer::Loader),
];

/// A whole number that is converted to a decimal number.
const PERCENT: Syntax = Syntax::Scalar(Scalar {
    kinds: ScalarKinds::INTEGER.or(ScalarKinds::TEXT),
    becomes: TargetType::Decimal,
    at_once: true,
    rule: ScalarRule::Range(0, 100),
});

const CONTAINER_NAME_WORDS: &str = "a letter or digit, then letters, digits, dashes, dots or underscores";

/// The pattern in the Compose schema is not anchored, so two valid characters anywhere are
/// sufficient.
fn is_container_name(text: &str) -> bool {
    let pairs = text.as_bytes().windows(2);
    pairs
        .into_iter()
        .any(|pair| pair[0].is_ascii_alphanumeric() && (pair[1].is_ascii_alphanumeric() || b"_.-".contains(&pair[1])))
}

const PULL_POLICY_WORDS: &str =
    "one of `always`, `never`, `missing`, `build`, `refresh`, `daily`, `weekly`, or an interval such as `every_12h`";

/// The pattern in the Compose schema is not anchored, so a valid word anywhere is sufficient.
fn is_pull_policy(text: &str) -> bool {
    const WORDS: [&str; 8] = [
        "always",
        "never",
        "build",
        "if_not_present",
        "missing",
        "refresh",
        "daily",
        "weekly",
    ];
    WORDS.iter().any(|word| text.contains(word)) || text.split("every_").skip(1).any(begins_with_interval)
}

/// Returns whether a text begins with digits and a unit.
fn begins_with_interval(text: &str) -> bool {
    let unit = text.trim_start_matches(|c: char| c.is_ascii_digit());
    unit.len() < text.len() && unit.starts_with(['w', 'd', 'h', 'm', 's'])
}
