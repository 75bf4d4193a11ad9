//! The schema of `x-hosts` and `x-pool`. Unknown keys are errors, even if they begin with `x-`.

use super::attribute::{Object, Syntax, closed, key};
use super::openstack::OPENSTACK_SETTINGS;
use super::syntax::{BOOLEAN, DISTINCT_TEXTS, DURATION, INTEGER, LIST_OR_MAP, NOT_EMPTY, TEXT, choice};
use Syntax::{Any, Either, List, Map, Object as In};

pub const HOSTS: Syntax = Map(&NOT_EMPTY, &In(&GROUP));

const GROUP: Object = closed(&[
    key("count", INTEGER),
    key("labels", LIST_OR_MAP),
    key("local", In(&LOCAL)),
    key("ssh", List(&Either(&[TEXT, In(&SSH)]))),
    key("openstack", OPENSTACK_SETTINGS),
]);

const REGISTRY_MIRROR: Object = closed(&[key("upstream", TEXT)]);

const LOCAL: Object = closed(&[key("image", TEXT), key("bare", BOOLEAN)]);

const SSH: Object = closed(&[
    key("host", TEXT),
    key("number", INTEGER),
    key("user", TEXT),
    key("port", INTEGER),
    key("identity_file", TEXT),
    key("host_key", TEXT),
    key("private_address", TEXT),
])
.requires(&["host"]);

pub const POOL_SETTINGS: Syntax = In(&POOL);

const POOL: Object = closed(&[
    key("name", TEXT),
    key("managers", INTEGER),
    key("encrypt", BOOLEAN),
    key("firewall", BOOLEAN),
    key("allow", DISTINCT_TEXTS),
    key("publish_to", DISTINCT_TEXTS),
    key("open_ports", DISTINCT_TEXTS),
    key("metadata_access", BOOLEAN),
    key("networks", Either(&[TEXT, In(&POOL_NETWORKS)])),
    key("registry_mirror", Either(&[BOOLEAN.at_once(), In(&REGISTRY_MIRROR)])),
    key("docker", In(&DOCKER)),
    key("host_updates", In(&HOST_UPDATES)),
    key("prune", Either(&[BOOLEAN.at_once(), In(&PRUNE)])),
    key("container_secrets", choice(&["disk", "memory"])),
    key("address", Either(&[TEXT, BOOLEAN, In(&ADDRESS)])),
    key("ingress", In(&POOL_INGRESS)),
    key("dns", List(&In(&ZONE))),
    key("acme", In(&ACME)),
    key("controller", In(&CONTROLLER)),
    key("notify", super::unattended::NOTIFY),
    key("heartbeat", super::unattended::HEARTBEAT),
    key("metrics", super::unattended::METRICS),
]);

const ADDRESS: Object = closed(&[key("virtual", TEXT), key("load_balancer", In(&LOAD_BALANCER))]);

const LOAD_BALANCER: Object =
    closed(&[key("floating_ip", TEXT), key("provider", TEXT), key("flavor", TEXT)]).requires(&["floating_ip"]);

const POOL_INGRESS: Object = closed(&[key("trusted_proxies", DISTINCT_TEXTS), key("proxy_protocol", BOOLEAN)]);

const ACME: Object = closed(&[
    key("email", TEXT),
    key("directory", TEXT),
    key("ca", TEXT),
    key("external_account", In(&EXTERNAL_ACCOUNT)),
]);

const EXTERNAL_ACCOUNT: Object = closed(&[key("id", TEXT), key("secret", TEXT)]).requires(&["id", "secret"]);

const ZONE: Object = closed(&[
    key("zone", TEXT),
    key("provider", choice(&["rfc2136", "cloudflare", "designate"])),
    key("server", TEXT),
    key("secret", TEXT),
])
.requires(&["zone", "provider"]);

const CONTROLLER: Object = closed(&[key("image", TEXT)]);

const POOL_NETWORKS: Object = closed(&[key("pool", TEXT), key("size", INTEGER), key("mtu", INTEGER)]);

const PRUNE: Object = closed(&[key("keep", INTEGER), key("older_than", TEXT)]);

/// `x-build` of a service.
pub const BUILDER: Syntax = In(&closed(&[key("on", TEXT)]).requires(&["on"]));

const HOST_UPDATES: Object = closed(&[
    key("order", choice(&["workers-first", "as-listed"])),
    key("drain", BOOLEAN),
    key("parallelism", INTEGER),
    key("delay", DURATION),
    key("max_unavailable", INTEGER),
]);

const DOCKER: Object = closed(&[
    key("install", choice(&["auto", "distro", "docker-ce", "never"])),
    key("version", TEXT),
    key("api", choice(&["tls", "ssh", "insecure-tcp"])),
    key("port", INTEGER),
    key("daemon", Map(&NOT_EMPTY, &Any)),
]);
