//! The schema of a service's attachments: networks, ports, mounts, configs, secrets, GPUs and
//! models.

use super::attribute::{AdditionalKeys, Implementer, Key, Object, Printed, Syntax, Type, extension, key, object};
use super::syntax::{
    BOOLEAN, DEVICE_COUNT, DISTINCT_OR_MAP, DISTINCT_TEXTS, DRIVER_OPTIONS, FILE_MODE, INTEGER_OR_TEXT, NOT_EMPTY,
    NUMBER_OR_TEXT, STRICT_WHOLE, TEXT, TEXT_OR_INTEGER, TEXTS, WHOLE_BYTES, choice, unsigned,
};
use Syntax::{Either, List, Map, Object as In};

pub const SERVICE_NETWORK: Object = object(&[
    key("aliases", TEXTS),
    key("driver_opts", DRIVER_OPTIONS),
    key("gw_priority", STRICT_WHOLE).by(Implementer::Placed),
    key("interface_name", TEXT).by(Implementer::Placed),
    key("ipv4_address", TEXT).containers("Swarm assigns the addresses of replicas"),
    key("ipv6_address", TEXT).containers("Swarm assigns the addresses of replicas"),
    key("link_local_ips", TEXTS).by(Implementer::Placed),
    key("mac_address", TEXT).by(Implementer::Placed),
    key("priority", STRICT_WHOLE).containers("Swarm does not order the networks of a replica"),
    key("use_service_name_alias", BOOLEAN).printed(Printed::Stated),
]);

pub const EXTRA_HOSTS: Key = key(
    "extra_hosts",
    Either(&[Map(&NOT_EMPTY, &Either(&[TEXT, TEXTS])), DISTINCT_TEXTS]),
)
.loaded_as(Type::Hosts);

pub const PORT: Object = object(&[
    key("name", TEXT).approximated("has no effect: Hoist does not show the names of ports"),
    // The tree must not contain this default: the planner needs to know whether the file sets
    // `mode`.
    key("mode", TEXT)
        .printed(Printed::OrElse("ingress"))
        .services("containers always publish ports on their own host"),
    key("host_ip", TEXT).by(Implementer::Placed),
    key("target", unsigned(INTEGER_OR_TEXT, 32).at_once()),
    key("published", TEXT_OR_INTEGER),
    key("protocol", TEXT),
    key("app_protocol", TEXT).approximated("has no effect: Hoist does not use it"),
])
.requires(&["target"]);

/// The Compose schema requires only `type`, but merging in docker compose requires `target` too.
pub const MOUNT: Object = object(&[
    key(
        "type",
        choice(&["bind", "volume", "tmpfs", "cluster", "npipe", "image"]),
    ),
    key("source", TEXT),
    key("target", TEXT),
    key("read_only", BOOLEAN.at_once()),
    key("consistency", TEXT).approximated("has no effect on Linux"),
    key("bind", In(&MOUNT_BIND)),
    key("volume", In(&MOUNT_VOLUME)),
    key("tmpfs", In(&MOUNT_TMPFS)),
    key("image", In(&MOUNT_IMAGE)).refused("Hoist does not mount images"),
    extension("x-shared", BOOLEAN).by(Implementer::Loader),
])
.requires(&["type", "target"]);

const MOUNT_BIND: Object = object(&[
    key("selinux", choice(&["z", "Z"]))
        .approximated("has no effect: Hoist does not relabel files; relabel them on hosts with SELinux"),
    key("propagation", TEXT),
    key("create_host_path", BOOLEAN).printed(Printed::Stated),
    key("recursive", choice(&["enabled", "disabled", "writable", "readonly"])).by(Implementer::Placed),
]);

const MOUNT_VOLUME: Object = object(&[
    key("labels", DISTINCT_OR_MAP).approximated("has no effect: set the labels under the top-level `volumes`"),
    key("nocopy", BOOLEAN.at_once()),
    key("subpath", TEXT),
]);

const MOUNT_TMPFS: Object = object(&[
    key("size", WHOLE_BYTES.range(0, i64::MAX)),
    key("mode", unsigned(NUMBER_OR_TEXT, 32)),
]);

const MOUNT_IMAGE: Object = object(&[key("subpath", TEXT)]);

/// A reference of a service to a config or secret.
pub const CONFIG_USE: Syntax = Either(&[TEXT, In(&CONFIG_USE_LONG)]);

const CONFIG_USE_LONG: Object = object(&[
    key("source", TEXT),
    key("target", TEXT),
    key("uid", TEXT),
    key("gid", TEXT),
    key("mode", FILE_MODE).printed(Printed::Stated),
]);

/// The Compose schema intends to forbid other keys here, but accepts them because of a mistake.
pub const GPUS: Syntax = Either(&[choice(&["all"]), List(&In(&GPU))]);

const GPU: Object = object(DEVICE_REQUEST.keys).others(AdditionalKeys::Ignored);

/// An entry of `deploy.resources.reservations.devices` (Compose Specification, *deploy*).
pub const DEVICE_REQUEST: Object = object(&[
    key("capabilities", DISTINCT_TEXTS),
    key("driver", TEXT),
    key("count", DEVICE_COUNT),
    key("device_ids", DISTINCT_TEXTS),
    key("options", DISTINCT_OR_MAP),
])
.requires(&["capabilities"])
.others(AdditionalKeys::HiddenExtensions);

pub const MODEL_USE: Object = object(&[key("endpoint_var", TEXT), key("model_var", TEXT)]);
