//! The schema of `build` (Compose Specification, *build*).

use super::attached::EXTRA_HOSTS;
use super::attribute::{Object, Printed, Syntax, Type, key, object};
use super::limits::BUILD_ULIMITS;
use super::syntax::{
    BOOLEAN, DISTINCT_OR_MAP, FILE_MODE, LIST_OR_MAP, TEXT, TEXT_OR_BOOLEAN, TEXT_OR_LIST, TEXTS, WHOLE_BYTES,
};
use Syntax::{Either, List, Object as In};

pub const BUILD: Object = object(&[
    key("context", TEXT),
    key("dockerfile", TEXT),
    key("dockerfile_inline", TEXT),
    key("entitlements", TEXTS),
    key("args", LIST_OR_MAP).loaded_as(Type::Environment),
    key("provenance", TEXT_OR_BOOLEAN),
    key("sbom", TEXT_OR_BOOLEAN),
    key("ssh", DISTINCT_OR_MAP).loaded_as(Type::SshKeys),
    key("labels", LIST_OR_MAP),
    key("cache_from", TEXTS),
    key("cache_to", TEXTS),
    key("no_cache", BOOLEAN),
    key("no_cache_filter", TEXT_OR_LIST),
    key("additional_contexts", LIST_OR_MAP),
    key("pull", BOOLEAN),
    EXTRA_HOSTS,
    key("isolation", TEXT).refused("it applies only to Windows"),
    key("network", TEXT),
    key("target", TEXT),
    key("secrets", List(&Either(&[TEXT, In(&SECRET)]))),
    key("shm_size", WHOLE_BYTES),
    key("tags", TEXTS),
    key("ulimits", BUILD_ULIMITS).loaded_as(Type::Ulimits),
    key("platforms", TEXTS),
    key("privileged", BOOLEAN),
]);

const SET_IN_DOCKERFILE: &str = "has no effect: set it in `RUN --mount=type=secret`";

const SECRET: Object = object(&[
    key("source", TEXT),
    key("target", TEXT),
    key("uid", TEXT).approximated(SET_IN_DOCKERFILE),
    key("gid", TEXT).approximated(SET_IN_DOCKERFILE),
    key("mode", FILE_MODE)
        .printed(Printed::Stated)
        .approximated(SET_IN_DOCKERFILE),
]);
