//! The schema of the top level, and of networks, volumes, configs, secrets and models.

use super::attribute::{AdditionalKeys, Implementer, Object, Printed, Syntax, Type, extension, key, object};
use super::syntax::{
    ANY_BUT_EMPTY, BOOLEAN, DISTINCT_OR_MAP, DRIVER_OPTIONS, LIST_OR_MAP, NOT_EMPTY, PLAIN, PLAIN_OR_ANY,
    STRICT_INTEGER, TEXT, TEXT_OR_DISTINCT, TEXT_OR_INTEGER, TEXT_OR_LIST, TEXTS,
};
use super::{hosts, openstack, service};
use Printed::{Always, AlwaysInJson, Never, Stated};
use Syntax::{Either, List, Map, Object as In, Optional};

/// The top-level keys, in the order of docker compose's output.
pub const ROOT: Object = object(&[
    key("version", TEXT)
        .printed(Never)
        .approximated("is obsolete and has no effect"),
    key("name", TEXT).by(Implementer::Loader),
    key("services", Map(&PLAIN, &In(&service::SERVICE))).printed(Always),
    key("include", List(&Either(&[TEXT, In(&INCLUDE)])))
        .printed(Never)
        .by(Implementer::Loader),
    key("networks", Map(&PLAIN_OR_ANY, &Optional(&In(&NETWORK)))).loaded_as(Type::Map(&NETWORK)),
    key("volumes", Map(&PLAIN, &Optional(&In(&VOLUME)))).loaded_as(Type::Map(&VOLUME)),
    key("secrets", Map(&PLAIN, &In(&SECRET))),
    key("configs", Map(&PLAIN, &In(&CONFIG))),
    key("models", Map(&PLAIN_OR_ANY, &In(&MODEL))).refused("Hoist does not run models"),
    extension("x-backup", super::unattended::BACKUP).by(Implementer::Loader),
    extension("x-hosts", hosts::HOSTS).by(Implementer::Loader),
    extension("x-pool", hosts::POOL_SETTINGS).by(Implementer::Loader),
    extension("x-openstack", openstack::OPENSTACK_SETTINGS).by(Implementer::Loader),
]);

/// docker compose removes `include` before it checks the schema, so it accepts other keys.
const INCLUDE: Object = object(&[
    key("path", TEXT_OR_DISTINCT),
    key("project_directory", TEXT),
    key("env_file", TEXT_OR_DISTINCT),
])
.others(AdditionalKeys::Ignored);

/// `true`, or the deprecated `{name: …}`.
const EXTERNAL: Syntax = Either(&[BOOLEAN.at_once(), In(&EXTERNAL_NAME)]);

const EXTERNAL_NAME: Object = object(&[key("name", TEXT).by(Implementer::Loader)]);

/// As [`EXTERNAL`], for configs and secrets. The Compose schema accepts any keys there.
const OPEN_EXTERNAL: Syntax = Either(&[BOOLEAN.at_once(), In(&OPEN_EXTERNAL_NAME)]);

const OPEN_EXTERNAL_NAME: Object = object(EXTERNAL_NAME.keys).others(AdditionalKeys::Ignored);

const NETWORK: Object = object(&[
    key("name", TEXT),
    key("driver", TEXT),
    key("driver_opts", DRIVER_OPTIONS),
    key("ipam", In(&IPAM)).printed(AlwaysInJson),
    key("external", EXTERNAL),
    key("internal", BOOLEAN.at_once()),
    key("attachable", BOOLEAN.at_once()),
    key("labels", LIST_OR_MAP),
    key("enable_ipv4", BOOLEAN.at_once()).printed(Stated),
    key("enable_ipv6", BOOLEAN.at_once()).printed(Stated),
]);

const IPAM: Object = object(&[
    key("driver", TEXT),
    key("config", List(&In(&IPAM_POOL))),
    key("options", Map(&NOT_EMPTY, &TEXT))
        .approximated("has no effect: Hoist passes no options to the driver of addresses"),
]);

const IPAM_POOL: Object = object(&[
    key("subnet", TEXT),
    key("gateway", TEXT),
    key("ip_range", TEXT),
    key("aux_addresses", Map(&NOT_EMPTY, &TEXT)),
])
.others(AdditionalKeys::HiddenExtensions);

const VOLUME: Object = object(&[
    key("name", TEXT),
    key("driver", TEXT),
    key("driver_opts", DRIVER_OPTIONS),
    key("external", EXTERNAL),
    key("labels", DISTINCT_OR_MAP),
    extension("x-shared", BOOLEAN).by(Implementer::Loader),
]);

const SECRET: Object = object(&[
    key("name", TEXT),
    key("file", TEXT),
    key("environment", TEXT),
    key("external", OPEN_EXTERNAL),
    key("labels", DISTINCT_OR_MAP),
    key("driver", TEXT).refused("secrets come from a file or the environment, not from a driver"),
    key("driver_opts", Map(&ANY_BUT_EMPTY, &TEXT_OR_INTEGER))
        .loaded_as(Type::StrictTextMap)
        .refused("secrets come from a file or the environment, not from a driver"),
    key("template_driver", TEXT).refused("Hoist does not process templates"),
    extension("x-command", TEXT_OR_LIST).by(Implementer::Loader),
]);

const CONFIG: Object = object(&[
    key("name", TEXT),
    key("file", TEXT),
    key("environment", TEXT),
    key("content", TEXT),
    key("external", OPEN_EXTERNAL),
    key("labels", DISTINCT_OR_MAP),
    key("template_driver", TEXT).refused("Hoist does not process templates"),
]);

const MODEL: Object = object(&[
    key("name", TEXT),
    key("model", TEXT),
    key("context_size", STRICT_INTEGER),
    key("runtime_flags", TEXTS),
])
.requires(&["model"]);
