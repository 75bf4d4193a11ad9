//! The schema of `build` (Compose Specification, *build*).

use super::attached::{CONFIG_USE, EXTRA_HOSTS};
use super::attribute::{Object, Syntax, Type, key, object};
use super::limits::BUILD_ULIMITS;
use super::syntax::{BOOLEAN, DISTINCT_OR_MAP, LIST_OR_MAP, TEXT, TEXT_OR_BOOLEAN, TEXTS, WHOLE_BYTES};
use Syntax::List;

pub const BUILD: Object = object(&[
    key("context", TEXT),
    key("dockerfile", TEXT),
    key("dockerfile_inline", TEXT),
    key("entitlements", TEXTS).refused("the builder does not grant entitlements"),
    key("args", LIST_OR_MAP).loaded_as(Type::Environment),
    key("provenance", TEXT_OR_BOOLEAN).approximated("has no effect: the builder creates no attestations"),
    key("sbom", TEXT_OR_BOOLEAN).approximated("has no effect: the builder creates no SBOM"),
    key("ssh", DISTINCT_OR_MAP)
        .loaded_as(Type::SshKeys)
        .refused("the builder has no access to SSH agents"),
    key("labels", LIST_OR_MAP),
    key("cache_from", TEXTS),
    key("cache_to", TEXTS).approximated("has no effect: the builder does not export its cache"),
    key("no_cache", BOOLEAN),
    key("additional_contexts", LIST_OR_MAP),
    key("pull", BOOLEAN),
    EXTRA_HOSTS,
    key("isolation", TEXT).refused("it applies only to Windows"),
    key("network", TEXT),
    key("target", TEXT),
    key("secrets", List(&CONFIG_USE)).refused("the builder cannot mount secrets"),
    key("shm_size", WHOLE_BYTES),
    key("tags", TEXTS),
    key("ulimits", BUILD_ULIMITS)
        .loaded_as(Type::Ulimits)
        .refused("the builder cannot set ulimits"),
    key("platforms", TEXTS),
    key("privileged", BOOLEAN).refused("the builder has no privileged mode"),
]);
