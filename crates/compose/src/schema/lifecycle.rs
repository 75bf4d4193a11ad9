//! The schema of a service's lifecycle: commands, dependencies, health checks, hooks and `develop`.

use super::attribute::{AdditionalKeys, Implementer, Key, Object, Printed, Syntax, Type, closed, key, object};
use super::syntax::{
    ANY_BUT_EMPTY, BOOLEAN, DISTINCT_OR_MAP, DURATION, NUMBER_OR_TEXT, STRICT_BOOLEAN, TEXT, TEXT_NUMBER_OR_BOOLEAN,
    TEXT_OR_DISTINCT, TEXT_OR_LIST, choice, unsigned,
};
use Printed::{Always, AlwaysInJson, NullInJson, Stated};
use Syntax::{Either, List, Map, Object as In, Optional};

/// Returns the key of a command line. In JSON output, a missing one is `null`.
pub const fn command(name: &'static str) -> Key {
    key(name, Optional(&TEXT_OR_LIST))
        .loaded_as(Type::Command)
        .printed(NullInJson)
}

pub const DEPENDENCY: Object = object(&[
    key(
        "condition",
        choice(&["service_started", "service_healthy", "service_completed_successfully"]),
    ),
    key("restart", BOOLEAN),
    key("required", BOOLEAN.at_once())
        .printed(Always)
        .by(Implementer::Loader),
])
.requires(&["condition"]);

pub const HEALTHCHECK: Object = object(&[
    key("test", TEXT_OR_LIST).loaded_as(Type::HealthTest),
    key("timeout", DURATION).printed(Stated),
    key("interval", DURATION).printed(Stated),
    key("retries", unsigned(NUMBER_OR_TEXT, 64).at_once()).printed(Stated),
    key("start_period", DURATION).printed(Stated),
    key("start_interval", DURATION).printed(Stated),
    key("disable", BOOLEAN.at_once()),
]);

/// An entry of `post_start` or `pre_stop`, or the `exec` of a watch.
pub const HOOK: Object = object(&[
    command("command"),
    key("user", TEXT),
    key("privileged", BOOLEAN),
    key("working_dir", TEXT),
    key("environment", DISTINCT_OR_MAP).loaded_as(Type::Environment),
])
.requires(&["command"]);

/// Returns the keys, followed by a refused one for each name after the semicolon.
macro_rules! and_refused {
    ($($own:expr),+; $($name:ident)+) => {
        [$($own,)+ $(key(stringify!($name), Syntax::Any).printed(Stated).refused(OF_THE_SERVICE)),+]
    };
}

const OF_THE_SERVICE: &str = "a `pre_start` hook cannot have its own; set it on the service";

/// An entry of `pre_start`. Since 5.6, docker compose accepts every attribute of a container here.
pub const PRE_START: Object = object(&and_refused![
    command("command"),
    key("image", TEXT),
    key("user", TEXT),
    key("privileged", BOOLEAN).by(Implementer::Placed),
    key("working_dir", TEXT),
    key("environment", DISTINCT_OR_MAP).loaded_as(Type::Environment),
    key("per_replica", BOOLEAN).by(Implementer::Loader);
    annotations blkio_config cap_add cap_drop cgroup cgroup_parent configs cpu_count cpu_percent cpu_period
    cpu_quota cpu_rt_period cpu_rt_runtime cpu_shares cpus cpuset credential_spec device_cgroup_rules devices dns
    dns_opt dns_search domainname entrypoint env_file extra_hosts gpus group_add hostname init ipc isolation
    label_file labels logging mac_address mem_limit mem_reservation mem_swappiness memswap_limit models network_mode
    networks oom_kill_disable oom_score_adj pid pids_limit platform pull_policy pull_refresh_after read_only runtime
    secrets security_opt shm_size stop_grace_period stop_signal storage_opt sysctls tmpfs ulimits umask
    use_api_socket userns_mode uts volumes volumes_from
]);

pub const DEVELOP: Object = object(&[key("watch", List(&In(&WATCH)))]);

const WATCH: Object = object(&[
    key("path", TEXT).printed(Always),
    key(
        "action",
        choice(&["rebuild", "sync", "restart", "sync+restart", "sync+exec"]),
    )
    .printed(Always),
    key("target", TEXT),
    key("exec", In(&HOOK)).printed(AlwaysInJson),
    key("include", TEXT_OR_DISTINCT),
    key("ignore", TEXT_OR_DISTINCT),
    key("initial_sync", STRICT_BOOLEAN),
])
.requires(&["path", "action"]);

pub const ENV_FILE: Object =
    closed(&[key("path", TEXT), key("required", BOOLEAN), key("format", TEXT)]).requires(&["path"]);

/// docker compose removes `extends` before it checks the schema, so it accepts other keys.
pub const EXTENDS: Object = object(&[key("file", TEXT), key("service", TEXT)])
    .requires(&["service"])
    .others(AdditionalKeys::Ignored);

pub const PROVIDER: Object = object(&[
    key("type", TEXT),
    key(
        "options",
        Map(
            &ANY_BUT_EMPTY,
            &Either(&[TEXT_NUMBER_OR_BOOLEAN, List(&TEXT_NUMBER_OR_BOOLEAN)]),
        ),
    )
    .loaded_as(Type::Options),
])
.requires(&["type"]);
