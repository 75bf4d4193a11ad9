//! Compares ingress routes, which are in a label of the service.

use serde_json::{Value, json};

use super::attributes::{Attributes, FieldRule, content, numbered_items, value};
use super::{Consequence, Difference};
use hoist_engine::labels;

const RULES: &[FieldRule] = &[numbered_items("routes", "x-ingress", ROUTE)];

const ROUTE: &[FieldRule] = &[
    value("port", "port"),
    value("listen", "listen"),
    value("protocol", "protocol"),
    value("hosts", "host"),
    value("path", "path"),
    value("sticky", "sticky"),
    value("health", "health"),
    value("drain", "drain"),
    content("certificate"),
    value("automatic_tls", "tls.auto"),
    value("issuer", "acme"),
    value("users", "basic_auth"),
    value("controller_image", "controller_image"),
    value("grpc", "grpc"),
    value("redirect_from", "redirect_from"),
    value("hsts", "hsts"),
    value("allow", "allow"),
    value("strip_path", "strip_path"),
    value("access_log", "access_log"),
    value("compress", "compress"),
    value("trusted_proxies", "trusted_proxies"),
    value("proxy_protocol", "proxy_protocol"),
];

/// Returns the differences between the routes of a running service and the planned ones. Both
/// functions return a label of the service.
pub(crate) fn differences<'a>(
    running: impl Fn(&str) -> Option<&'a String>,
    planned: impl Fn(&str) -> Option<&'a String>,
) -> Vec<Difference> {
    let (running, planned) = (running(labels::INGRESS), planned(labels::INGRESS));
    // With its first route, a service joins the network of the ingress.
    let consequence = match running.is_some() == planned.is_some() {
        true => Consequence::ChangedInPlace,
        false => Consequence::ReplicasReplaced,
    };
    let read = |label: Option<&String>| {
        let routes: Value = label
            .and_then(|label| labels::routes_in(label).ok())
            .unwrap_or_default();
        Attributes::of(&json!({"routes": routes}), RULES, consequence)
    };
    read(running).differences_to(&read(planned), &|_| true)
}
