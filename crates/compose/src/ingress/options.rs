//! Reads the options of a route, and checks that they fit it.

use std::net::IpAddr;
use std::time::Duration;

use crate::findings::Findings;
use crate::model::{IngressOptions, IngressRoute};
use crate::tree::Node;
use crate::units;

/// The meaning of `hsts: true`.
const YEAR: Duration = Duration::from_secs(365 * 24 * 3600);

pub(super) fn read(node: &Node, findings: &mut Findings) -> IngressOptions {
    let text = |key: &str| node.get(key).and_then(Node::as_text);
    let is_set = |key: &str| node.get(key).is_some_and(Node::is_true);
    IngressOptions {
        automatic_tls: text("tls") == Some("auto"),
        grpc: text("protocol") == Some("grpc"),
        redirect_from: super::hosts(node, "redirect_from", findings),
        hsts: is_set("hsts")
            .then_some(YEAR)
            .or_else(|| units::parse_duration(text("hsts")?)),
        basic_auth: text("basic_auth").map(str::to_owned),
        allow: crate::hosts::cidrs(node, "allow", findings).unwrap_or_default(),
        strip_path: is_set("strip_path"),
        access_log: is_set("access_log"),
        compress: is_set("compress"),
    }
}

pub(super) fn check(route: &IngressRoute, node: &Node, findings: &mut Findings) {
    const OWN: &str = "use your own certificate: `tls: {cert: FILE, key: FILE}`";
    let options = &route.options;
    let mut refuse = |is_wrong: bool, key: &str, message: &str, hint: &str| {
        if let Some(value) = node.get(key).filter(|_| is_wrong) {
            findings.error_hint(message, &value.place, hint);
        }
    };
    if options.automatic_tls {
        refuse(
            route.hosts.is_empty(),
            "tls",
            "`tls: auto` requires an HTTP route with `host`",
            &format!("name the site in `host`, or {OWN}"),
        );
        refuse(
            route.listen == 80,
            "listen",
            "`tls: auto` needs port 80 for plain HTTP",
            "remove `listen`",
        );
        for name in route.hosts.iter().chain(&options.redirect_from) {
            refuse(
                name.parse::<IpAddr>().is_ok(),
                "tls",
                &format!("`tls: auto` cannot serve `{name}`: it is an address and not a name"),
                &format!("list the names, or {OWN}"),
            );
        }
    }
    let has_target = route.hosts.first().is_some_and(|host| !host.starts_with('*'));
    let is_pattern_or_served = |name: &String| name.starts_with('*') || route.hosts.contains(name);
    refuse(
        !has_target,
        "redirect_from",
        "`redirect_from` has no name to redirect to",
        "start `host` with a name without a wildcard",
    );
    refuse(
        options.redirect_from.iter().any(is_pattern_or_served),
        "redirect_from",
        "`redirect_from` has a wildcard or a name of `host`",
        "list only other names, such as `www.example.org`",
    );
    refuse(
        options.hsts.is_some() && node.get("tls").is_none(),
        "hsts",
        "`hsts` requires `tls`",
        "add `tls: auto`",
    );
    refuse(
        options.strip_path && node.get("path").is_none(),
        "strip_path",
        "`strip_path` requires `path`",
        "add the prefix, such as `path: /api`",
    );
    refuse(
        options.grpc,
        "health",
        "`health` requires `protocol: http`",
        "give the service a `healthcheck` instead",
    );
    let is_empty = node
        .get("allow")
        .and_then(Node::as_list)
        .is_some_and(<[Node]>::is_empty);
    refuse(
        is_empty,
        "allow",
        "`allow` has no network",
        "list the networks of the clients, or remove `allow` to admit all",
    );
}
