use std::time::Duration;

use crate::model::{IngressProtocol, IngressRoute, IngressTls};
use crate::testing::{errors, loaded};

#[test]
fn route_has_defaults() {
    let text = "services:\n  a: {image: x, x-ingress: {port: 80}}\n";
    let expected = IngressRoute {
        port: 80,
        listen: 80,
        hosts: Vec::new(),
        path: None,
        protocol: IngressProtocol::Http,
        sticky: false,
        health: None,
        drain: None,
        tls: None,
        options: Default::default(),
    };
    assert_eq!(loaded(text).project.services["a"].ingress, [expected]);
}

#[test]
fn all_route_settings_are_typed() {
    let text = "services:
  a:
    image: x
    x-ingress:
      - {port: '8080', host: [Shop.Example.org, '*.example.net'], path: /cart, sticky: true, health: /up, drain: 90s,
         tls: {cert: ./shop.pem, key: /keys/shop.key}}
      - {port: 5432, protocol: tcp}
      - {port: 5432, protocol: tcp, listen: 6432}
";
    let routes = &loaded(text).project.services["a"].ingress;
    assert_eq!(routes[0].hosts, ["shop.example.org", "*.example.net"]);
    assert_eq!((routes[0].port, routes[0].listen), (8080, 443));
    assert_eq!(routes[0].drain, Some(Duration::from_secs(90)));
    assert_eq!(
        routes[0].tls,
        Some(IngressTls {
            cert: "/srv/app/shop.pem".into(),
            key: Some("/keys/shop.key".into())
        })
    );
    assert_eq!((routes[1].port, routes[1].listen, routes[2].listen), (5432, 5432, 6432));
}

#[test]
fn invalid_routes_are_errors() {
    let text = "services:
  a: {image: x, x-ingress: {listen: 80}}
  b: {image: x, x-ingress: {port: 0}}
  c: {image: x, x-ingress: {port: 80, host: 'a b', path: shop}}
  d: {image: x, x-ingress: {port: 80, protocol: tcp, health: /up}}
  e: {image: x, x-ingress: {port: 80, protocol: udp, drain: soon}}
";
    let expected = [
        "2:28 `x-ingress` needs `port`",
        "3:35 `port` must be from 1 to 65535, not `0`",
        "4:45 `host` cannot be `a b` [write a name such as `shop.example.org` or `*.example.org`, without a port]",
        "4:58 `path` must be a path such as `/shop`, not `shop`",
        "5:54 `health` requires `protocol: http`",
        "6:49 `protocol` cannot be `udp` [use one of `http`, `grpc`, `tcp`]",
        "6:61 `drain` must be a duration such as `1m30s`, not `soon`",
    ];
    assert_eq!(errors(text), expected);
}

#[test]
fn options_that_do_not_fit_their_route_are_refused() {
    for (route, expected) in [
        ("host: 192.0.2.1, tls: auto", "it is an address"),
        ("tls: auto", "requires an HTTP route with `host`"),
        ("host: a.org, tls: automatic", "auto"),
        ("host: a.org, tls: auto, listen: 80", "needs port 80"),
        ("redirect_from: b.org", "no name to redirect to"),
        ("host: a.org, redirect_from: A.org", "a name of `host`"),
        ("hsts: 1h", "requires `tls`"),
        ("strip_path: true", "requires `path`"),
        ("protocol: grpc, health: /", "requires `protocol: http`"),
        ("protocol: tcp, access_log: true", "requires `protocol: http`"),
        ("protocol: tcp, compress: true", "requires `protocol: http`"),
        ("allow: []", "has no network"),
        ("allow: [office]", "must be a network"),
        ("basic_auth: users", "the secret `users` is not defined"),
    ] {
        let found = errors(&format!(
            "services: {{a: {{image: x, x-ingress: {{port: 80, {route}}}}}}}"
        ));
        assert!(found[0].contains(expected), "{route}: {found:?}");
    }
}

#[test]
fn incomplete_settings_of_the_pool_are_refused() {
    for (pool, expected) in [
        ("ingress: {proxy_protocol: true}", "requires `trusted_proxies`"),
        ("acme: {directory: 'http://ca.test'}", "not an HTTPS URL"),
        ("acme: {email: ann}", "not a mail address"),
        ("acme: {ca: root.pem}", "requires `directory`"),
    ] {
        let found = errors(&format!(
            "x-hosts: {{a: {{local: {{}}}}}}\nx-pool: {{{pool}}}\nservices: {{a: {{image: x}}}}"
        ));
        assert!(found[0].contains(expected), "{pool}: {found:?}");
    }
}

#[test]
fn zones_that_do_not_fit_their_provider_are_refused() {
    for (zone, expected) in [
        (
            "zone: '*.a.org', provider: cloudflare, secret: key",
            "is not the name of a zone",
        ),
        ("zone: a.org, provider: cloudflare", "needs `secret`"),
        ("zone: a.org, provider: cloudflare, secret: other", "not defined"),
        (
            "zone: a.org, provider: cloudflare, secret: key, server: ns",
            "has no `server`",
        ),
        ("zone: a.org, provider: rfc2136, secret: key", "needs `server`"),
        (
            "zone: a.org, provider: rfc2136, secret: key, server: 'tcp://ns'",
            "is not a name or an address",
        ),
        ("zone: a.org, provider: designate", "needs hosts on OpenStack"),
        ("zone: B.org., provider: cloudflare, secret: key", "is listed twice"),
    ] {
        let first = "{zone: b.org, provider: rfc2136, server: '::1', secret: key}";
        let found = errors(&format!(
            "x-pool: {{dns: [{first}, {{{zone}}}]}}\nsecrets: {{key: {{file: key}}}}\nservices: {{a: {{image: x}}}}"
        ));
        assert!(found.len() == 1 && found[0].contains(expected), "{zone}: {found:?}");
    }
}
