//! The schema of `x-ingress`, the ingress routes of a service.

use super::attribute::{Object, Syntax, closed, key};
use super::syntax::{BOOLEAN, DISTINCT_TEXTS, DURATION, STRICT_BOOLEAN, TEXT, TEXT_OR_INTEGER, TEXT_OR_LIST, choice};
use Syntax::{Either, List, Object as In};

/// One ingress route, or a list of routes with different ports, hosts or paths.
pub const INGRESS: Syntax = Either(&[In(&INGRESS_ROUTE), List(&In(&INGRESS_ROUTE))]);

const INGRESS_ROUTE: Object = closed(&[
    key("port", TEXT_OR_INTEGER),
    key("listen", TEXT_OR_INTEGER),
    key("host", TEXT_OR_LIST),
    key("path", TEXT),
    key("protocol", choice(&["http", "grpc", "tcp"])),
    key("sticky", BOOLEAN),
    key("health", TEXT),
    key("drain", DURATION),
    key("tls", Either(&[choice(&["auto"]), In(&TLS)])),
    key("redirect_from", TEXT_OR_LIST),
    key("hsts", Either(&[STRICT_BOOLEAN, DURATION])),
    key("basic_auth", TEXT),
    key("allow", DISTINCT_TEXTS),
    key("strip_path", BOOLEAN),
    key("access_log", BOOLEAN),
    key("compress", BOOLEAN),
])
.requires(&["port"]);

const TLS: Object = closed(&[key("cert", TEXT), key("key", TEXT)]).requires(&["cert"]);
