//! The schema of `x-openstack` and of `openstack` in a host group.
//!
//! A string refers to an existing resource by name or id. For networks, routers and boot volumes, a
//! mapping can describe a new resource.

use super::attribute::{Object, Syntax, closed, key};
use super::syntax::{BOOLEAN, DISTINCT_TEXTS, DURATION, FALSE, INTEGER, NOT_EMPTY, SCALAR, TEXT, TEXTS, choice};
use Syntax::{Either, List, Map, Object as In};

pub const OPENSTACK_SETTINGS: Syntax = In(&OPENSTACK);

const OPENSTACK: Object = closed(&[
    // Cloud access.
    key("cloud", TEXT),
    key("region", TEXT),
    key("interface", choice(&["public", "internal", "admin"])),
    key("cacert", TEXT),
    key("insecure", BOOLEAN),
    // Servers.
    key("image", REFERENCE),
    key("flavor", REFERENCE),
    key("availability_zone", Either(&[TEXT, DISTINCT_TEXTS])),
    key("server_group", Either(&[POLICY, In(&REFERENCE_LONG)])),
    key("boot_volume", In(&BOOT_VOLUME)),
    key("root_disk", INTEGER),
    key("config_drive", BOOLEAN),
    key("metadata", Map(&NOT_EMPTY, &SCALAR)),
    key("user_data", TEXT),
    key("timeout", DURATION),
    // SSH access.
    key("keypair", TEXT),
    key("private_key_file", TEXT),
    key("user", TEXT),
    key("port", INTEGER),
    key("bastion", SCALAR),
    // Network access.
    key("network", Either(&[TEXT, In(&NETWORK)])),
    key("floating_ip", Either(&[FALSE, TEXT, In(&FLOATING_IP)])),
    key("ip_version", INTEGER),
    key("port_security", BOOLEAN),
    key("security_groups", List(&REFERENCE)),
    key("allow", DISTINCT_TEXTS),
    key("publish_to", DISTINCT_TEXTS),
]);

/// A reference to an existing resource: a string with its name or id, or a mapping with one of the
/// two.
const REFERENCE: Syntax = Either(&[TEXT, In(&REFERENCE_LONG)]);

const REFERENCE_LONG: Object = closed(&[key("name", TEXT), key("id", TEXT)]);

const POLICY: Syntax = choice(&["affinity", "anti-affinity", "soft-affinity", "soft-anti-affinity"]);

const NETWORK: Object = closed(&[
    // An existing network.
    key("id", TEXT),
    key("subnet", REFERENCE),
    // A new network.
    key("name", TEXT),
    key("cidr", TEXT),
    key("dns", TEXTS),
    key("router", Either(&[FALSE, TEXT, In(&ROUTER)])),
]);

const FLOATING_IP: Object = closed(&[
    key("network", REFERENCE),
    key("addresses", DISTINCT_TEXTS),
    key("keep", BOOLEAN),
    // The same as in `network`.
    key("name", TEXT),
    key("id", TEXT),
]);

const ROUTER: Object = closed(&[key("name", TEXT), key("id", TEXT), key("external", REFERENCE)]);

const BOOT_VOLUME: Object = closed(&[
    key("size", INTEGER),
    key("type", TEXT),
    key("device", TEXT),
    key("delete_on_termination", BOOLEAN),
    key("id", TEXT),
    key("name", TEXT),
]);
