//! Tests the rendered configurations and the conflicts between routes.

use super::render;
use super::{Claim, ClaimedRoute, RouteProtocol, system};

fn route(port: u16, listen: u16) -> ClaimedRoute {
    ClaimedRoute {
        port,
        listen,
        protocol: RouteProtocol::Http,
        hosts: Vec::new(),
        path: None,
        sticky: false,
        health: None,
        drain: None,
        certificate: None,
        options: Default::default(),
    }
}

fn claim(project: &str, service: &str, routes: Vec<ClaimedRoute>) -> Claim {
    Claim {
        project: project.to_owned(),
        service: service.to_owned(),
        name: format!("{project}_{service}"),
        replicas: Some(2),
        routes,
        replaces: None,
        leaves: false,
    }
}

fn at(host: &str, path: Option<&str>, route: ClaimedRoute) -> ClaimedRoute {
    ClaimedRoute {
        hosts: vec![host.to_owned()],
        path: path.map(str::to_owned),
        ..route
    }
}

/// Returns claims that use every branch of the templates.
fn everything() -> Vec<Claim> {
    let shop = ClaimedRoute {
        certificate: Some("shop_web-ingress-0_0a1b2c3d4e5f".to_owned()),
        health: Some("/up?full=1".to_owned()),
        sticky: true,
        ..at("shop.example.org", None, route(8000, 443))
    };
    let cart = ClaimedRoute {
        certificate: Some("shop_cart-ingress-0_5f4e3d2c1b0a".to_owned()),
        ..at("shop.example.org", Some("/cart"), route(8001, 443))
    };
    let tenants = ClaimedRoute {
        certificate: Some("shop_web-ingress-0_0a1b2c3d4e5f".to_owned()),
        ..at("*.example.org", None, route(8000, 443))
    };
    let database = ClaimedRoute {
        protocol: RouteProtocol::Tcp,
        sticky: true,
        ..route(5432, 5432)
    };
    let queue = ClaimedRoute {
        protocol: RouteProtocol::Tcp,
        ..route(5672, 8404)
    };
    vec![
        claim("shop", "web", vec![shop, tenants, route(8000, 80)]),
        claim(
            "shop",
            "cart",
            vec![cart, at("*.example.org", Some("/a b'#{"), route(8001, 80))],
        ),
        claim("data", "db", vec![database, queue]),
    ]
}

/// Returns the section of the routers' configuration from the line `start` to the next empty line.
fn section(claims: &[Claim], start: &str) -> String {
    part(&render::router(claims, 3, &Default::default()), start)
}

/// Returns the routing rules of a port.
fn rules(claims: &[Claim], port: u16) -> String {
    let section = section(claims, &format!("frontend listen:{port}"));
    let rules = section.lines().filter(|line| line.contains("_backend"));
    rules.map(str::trim).collect::<Vec<_>>().join("\n")
}

fn part(text: &str, start: &str) -> String {
    let (_, rest) = text
        .split_once(&format!("\n{start}\n"))
        .unwrap_or_else(|| panic!("{text}"));
    let body = rest.split("\n\n").next().unwrap_or_default();
    format!("{start}\n{body}\n")
}

#[test]
fn route_without_conditions_receives_all_requests() {
    let claims = [claim("shop", "web", vec![route(8000, 80)])];
    insta::assert_snapshot!(section(&claims, "frontend listen:80"), @r#"
    frontend listen:80
        mode http
        bind ":80,unix@${SOCKETS}/80" accept-proxy
        # A replica could otherwise connect to other projects, with any client address. A Unix socket has none.
        tcp-request connection reject if { src -m found } !{ src "$LISTENERS" }
        # Docker passes IPv6 clients on from the gateway of the listener's bridge. That private address
        # must open no route, so such a client counts as unknown.
        tcp-request session set-var(sess.peer) src
        tcp-request session set-var(sess.bridge) dst,ipmask(20),concat
        tcp-request session set-var(sess.peer) ipv6(::) if { src,ipmask(20),strcmp(sess.bridge) eq 0 } { src,ipmask(0.0.15.255) -m ip 0.0.0.1 }
        # When the router stops, keep an idle connection until its next response, which tells the client
        # that the connection closes. Otherwise the client's next request could fail.
        option idle-close-on-response
        # A stopping listener waits for its connections, but cannot tell clients to close them, because
        # it does not speak HTTP. So close each connection with the first response after 10 s.
        http-request set-var(sess.began) date if !{ var(sess.began) -m found }
        http-request set-var(txn.age) date,sub(sess.began)
        http-after-response set-header Connection close if { var(txn.age) -m int ge 10 } !{ status 101 }
        http-request set-var(txn.client) var(sess.peer)
        http-request set-var(txn.scheme) str(http)
        http-request set-var(txn.port) int(80)
        http-request del-header X-Forwarded-Prefix
        http-request set-header X-Forwarded-For %[var(txn.client)]
        http-request set-header X-Real-IP %[var(txn.client)]
        http-request set-header X-Forwarded-Proto %[var(txn.scheme)]
        http-request set-header X-Forwarded-Port %[var(txn.port)]
        http-request set-header X-Forwarded-Host %[req.hdr(host)]
        http-request set-header Forwarded for=%[var(txn.client)];proto=%[var(txn.scheme)]
        http-request replace-header Forwarded ^for=(.*:.*);(.*) 'for="[\1]";\2'
        http-request replace-header Forwarded (.*) '\1;host="%[req.hdr(host)]"' if { req.fhdr(host) -m reg ^[][a-zA-Z0-9_.:-]+$ }
        # CGI and its heirs read `_` as `-`.
        http-request del-header X_Forwarded_For
        http-request del-header X-Forwarded_For
        http-request del-header X_Forwarded-For
        http-request del-header X_Forwarded_Proto
        http-request del-header X-Forwarded_Proto
        http-request del-header X_Forwarded-Proto
        http-request del-header X_Forwarded_Port
        http-request del-header X-Forwarded_Port
        http-request del-header X_Forwarded-Port
        http-request del-header X_Forwarded_Host
        http-request del-header X-Forwarded_Host
        http-request del-header X_Forwarded-Host
        http-request del-header X_Forwarded_Prefix
        http-request del-header X-Forwarded_Prefix
        http-request del-header X_Forwarded-Prefix
        http-request del-header X_Real_IP
        http-request del-header X-Real_IP
        http-request del-header X_Real-IP
        http-request set-var(txn.host) req.hdr(host),host_only,lower
        # HAProxy's statistics have only an average time. This counts responses by backend and range of time.
        http-request set-var(txn.asked) date(0,ms)
        http-response set-var(txn.took) date(0,ms),sub(txn.asked)
        http-response track-sc0 be_id,mul(16),add(3) table not_found if { var(txn.took) -m int le 5 }
        http-response allow if { sc0_tracked }
        http-response track-sc0 be_id,mul(16),add(4) table not_found if { var(txn.took) -m int le 10 }
        http-response allow if { sc0_tracked }
        http-response track-sc0 be_id,mul(16),add(5) table not_found if { var(txn.took) -m int le 25 }
        http-response allow if { sc0_tracked }
        http-response track-sc0 be_id,mul(16),add(6) table not_found if { var(txn.took) -m int le 50 }
        http-response allow if { sc0_tracked }
        http-response track-sc0 be_id,mul(16),add(7) table not_found if { var(txn.took) -m int le 100 }
        http-response allow if { sc0_tracked }
        http-response track-sc0 be_id,mul(16),add(8) table not_found if { var(txn.took) -m int le 250 }
        http-response allow if { sc0_tracked }
        http-response track-sc0 be_id,mul(16),add(9) table not_found if { var(txn.took) -m int le 500 }
        http-response allow if { sc0_tracked }
        http-response track-sc0 be_id,mul(16),add(10) table not_found if { var(txn.took) -m int le 1000 }
        http-response allow if { sc0_tracked }
        http-response track-sc0 be_id,mul(16),add(11) table not_found if { var(txn.took) -m int le 2500 }
        http-response allow if { sc0_tracked }
        http-response track-sc0 be_id,mul(16),add(12) table not_found if { var(txn.took) -m int le 5000 }
        http-response allow if { sc0_tracked }
        http-response track-sc0 be_id,mul(16),add(13) table not_found if { var(txn.took) -m int le 10000 }
        http-response allow if { sc0_tracked }
        http-response track-sc0 be_id,mul(16),add(14) table not_found
        # A replica may have executed a request before it failed. Repeat only safe methods.
        http-request disable-l7-retry if !{ method GET HEAD OPTIONS }
        use_backend shop_web.0
        default_backend not_found
    "#);
    insta::assert_snapshot!(section(&claims, "backend shop_web.0"), @r#"
    backend shop_web.0
        description bd69e6c27ade
        mode http
        balance leastconn
        retry-on conn-failure empty-response
        # Unless ports are offsets, HAProxy 2.6 reuses the connections of a slot whose address has changed.
        http-request set-dst-port int(0)
        server-template replica 1-128 tasks.shop_web:+8000 port 8000
    "#);
}

#[test]
fn most_specific_route_is_matched_first() {
    let hosts = |hosts: &[&str], path: Option<&str>| ClaimedRoute {
        hosts: hosts.iter().map(|host| (*host).to_owned()).collect(),
        path: path.map(str::to_owned),
        ..route(80, 80)
    };
    let claims = [
        claim("a", "any", vec![route(80, 80)]),
        claim(
            "a",
            "pattern",
            vec![hosts(&["*.example.org", "*.shop.example.org"], None)],
        ),
        claim("b", "name", vec![hosts(&["shop.example.org"], None)]),
        claim(
            "b",
            "path",
            vec![
                hosts(&["shop.example.org"], Some("/cart")),
                hosts(&[], Some("/cart/old")),
            ],
        ),
    ];
    insta::assert_snapshot!(rules(&claims, 80), @r#"
    use_backend b_path.0 if { var(txn.host) -m str shop.example.org } { path -m str /cart } or { var(txn.host) -m str shop.example.org } { path -m beg /cart/ }
    use_backend b_name.0 if { var(txn.host) -m str shop.example.org }
    use_backend a_pattern.0 if { var(txn.host) -m reg ^[^.]+[.]shop[.]example[.]org$ }
    use_backend a_pattern.0 if { var(txn.host) -m reg ^[^.]+[.]example[.]org$ }
    use_backend b_path.1 if { path -m str /cart/old } or { path -m beg /cart/old/ }
    use_backend a_any.0
    default_backend not_found
    "#);
}

#[test]
fn tls_port_loads_the_certificates_of_all_routes() {
    insta::assert_snapshot!(section(&everything(), "frontend listen:443"), @r#"
    frontend listen:443
        mode http
        bind ":443,unix@${SOCKETS}/443" accept-proxy ssl ssl-min-ver TLSv1.2 alpn h2,http/1.1 crt /run/secrets/shop_cart-ingress-0_5f4e3d2c1b0a crt /run/secrets/shop_web-ingress-0_0a1b2c3d4e5f
        # A replica could otherwise connect to other projects, with any client address. A Unix socket has none.
        tcp-request connection reject if { src -m found } !{ src "$LISTENERS" }
        # Docker passes IPv6 clients on from the gateway of the listener's bridge. That private address
        # must open no route, so such a client counts as unknown.
        tcp-request session set-var(sess.peer) src
        tcp-request session set-var(sess.bridge) dst,ipmask(20),concat
        tcp-request session set-var(sess.peer) ipv6(::) if { src,ipmask(20),strcmp(sess.bridge) eq 0 } { src,ipmask(0.0.15.255) -m ip 0.0.0.1 }
        # When the router stops, keep an idle connection until its next response, which tells the client
        # that the connection closes. Otherwise the client's next request could fail.
        option idle-close-on-response
        # A stopping listener waits for its connections, but cannot tell clients to close them, because
        # it does not speak HTTP. So close each connection with the first response after 10 s.
        http-request set-var(sess.began) date if !{ var(sess.began) -m found }
        http-request set-var(txn.age) date,sub(sess.began)
        http-after-response set-header Connection close if { var(txn.age) -m int ge 10 } !{ status 101 }
        http-request set-var(txn.client) var(sess.peer)
        http-request set-var(txn.scheme) str(https)
        http-request set-var(txn.port) int(443)
        http-request del-header X-Forwarded-Prefix
        http-request set-header X-Forwarded-For %[var(txn.client)]
        http-request set-header X-Real-IP %[var(txn.client)]
        http-request set-header X-Forwarded-Proto %[var(txn.scheme)]
        http-request set-header X-Forwarded-Port %[var(txn.port)]
        http-request set-header X-Forwarded-Host %[req.hdr(host)]
        http-request set-header Forwarded for=%[var(txn.client)];proto=%[var(txn.scheme)]
        http-request replace-header Forwarded ^for=(.*:.*);(.*) 'for="[\1]";\2'
        http-request replace-header Forwarded (.*) '\1;host="%[req.hdr(host)]"' if { req.fhdr(host) -m reg ^[][a-zA-Z0-9_.:-]+$ }
        # CGI and its heirs read `_` as `-`.
        http-request del-header X_Forwarded_For
        http-request del-header X-Forwarded_For
        http-request del-header X_Forwarded-For
        http-request del-header X_Forwarded_Proto
        http-request del-header X-Forwarded_Proto
        http-request del-header X_Forwarded-Proto
        http-request del-header X_Forwarded_Port
        http-request del-header X-Forwarded_Port
        http-request del-header X_Forwarded-Port
        http-request del-header X_Forwarded_Host
        http-request del-header X-Forwarded_Host
        http-request del-header X_Forwarded-Host
        http-request del-header X_Forwarded_Prefix
        http-request del-header X-Forwarded_Prefix
        http-request del-header X_Forwarded-Prefix
        http-request del-header X_Real_IP
        http-request del-header X-Real_IP
        http-request del-header X_Real-IP
        http-request set-var(txn.host) req.hdr(host),host_only,lower
        # HAProxy's statistics have only an average time. This counts responses by backend and range of time.
        http-request set-var(txn.asked) date(0,ms)
        http-response set-var(txn.took) date(0,ms),sub(txn.asked)
        http-response track-sc0 be_id,mul(16),add(3) table not_found if { var(txn.took) -m int le 5 }
        http-response allow if { sc0_tracked }
        http-response track-sc0 be_id,mul(16),add(4) table not_found if { var(txn.took) -m int le 10 }
        http-response allow if { sc0_tracked }
        http-response track-sc0 be_id,mul(16),add(5) table not_found if { var(txn.took) -m int le 25 }
        http-response allow if { sc0_tracked }
        http-response track-sc0 be_id,mul(16),add(6) table not_found if { var(txn.took) -m int le 50 }
        http-response allow if { sc0_tracked }
        http-response track-sc0 be_id,mul(16),add(7) table not_found if { var(txn.took) -m int le 100 }
        http-response allow if { sc0_tracked }
        http-response track-sc0 be_id,mul(16),add(8) table not_found if { var(txn.took) -m int le 250 }
        http-response allow if { sc0_tracked }
        http-response track-sc0 be_id,mul(16),add(9) table not_found if { var(txn.took) -m int le 500 }
        http-response allow if { sc0_tracked }
        http-response track-sc0 be_id,mul(16),add(10) table not_found if { var(txn.took) -m int le 1000 }
        http-response allow if { sc0_tracked }
        http-response track-sc0 be_id,mul(16),add(11) table not_found if { var(txn.took) -m int le 2500 }
        http-response allow if { sc0_tracked }
        http-response track-sc0 be_id,mul(16),add(12) table not_found if { var(txn.took) -m int le 5000 }
        http-response allow if { sc0_tracked }
        http-response track-sc0 be_id,mul(16),add(13) table not_found if { var(txn.took) -m int le 10000 }
        http-response allow if { sc0_tracked }
        http-response track-sc0 be_id,mul(16),add(14) table not_found
        # A replica may have executed a request before it failed. Repeat only safe methods.
        http-request disable-l7-retry if !{ method GET HEAD OPTIONS }
        use_backend shop_cart.0 if { var(txn.host) -m str shop.example.org } { path -m str /cart } or { var(txn.host) -m str shop.example.org } { path -m beg /cart/ }
        use_backend shop_web.0 if { var(txn.host) -m str shop.example.org }
        use_backend shop_web.1 if { var(txn.host) -m reg ^[^.]+[.]example[.]org$ }
        default_backend not_found
    "#);
    insta::assert_snapshot!(section(&everything(), "backend shop_web.0"), @r#"
    backend shop_web.0
        description a25c69dd47b4
        mode http
        http-request redirect code 308 location https://%[var(txn.host)]%[pathq] if { var(txn.scheme) -m str http }
        balance leastconn
        retry-on conn-failure empty-response
        # Unless ports are offsets, HAProxy 2.6 reuses the connections of a slot whose address has changed.
        http-request set-dst-port int(0)
        # A replica that is not well may accept connections, and a new one gets requests before its first check.
        # So checks begin early, and pause at their end, in two steps that each fit `timeout check`.
        default-server inter 500ms
        option httpchk
        http-check send-state
        http-check connect default
        http-check send meth GET uri /up?full=1 ver HTTP/1.1 hdr Host shop.example.org hdr Connection close
        http-check expect status 200-399
        http-check connect addr 127.0.0.1 port 8405
        http-check send uri-lf /rate/%[be_sess_rate]
        http-check expect status 200
        http-check connect addr 127.0.0.1 port 8405
        http-check send uri-lf /rate/%[be_sess_rate]
        http-check expect status 200
        cookie HOIST_REPLICA insert indirect nocache httponly dynamic
        dynamic-cookie-key shop_web.0
        server-template replica 1-128 tasks.shop_web:+8000 port 8000
    "#);
}

#[test]
fn tcp_route_uses_tcp_mode() {
    insta::assert_snapshot!(section(&everything(), "frontend listen:5432"), @r#"
    frontend listen:5432
        mode tcp
        bind ":5432,unix@${SOCKETS}/5432" accept-proxy
        # A replica could otherwise connect to other projects, with any client address. A Unix socket has none.
        tcp-request connection reject if { src -m found } !{ src "$LISTENERS" }
        # Docker passes IPv6 clients on from the gateway of the listener's bridge. That private address
        # must open no route, so such a client counts as unknown.
        tcp-request session set-var(sess.peer) src
        tcp-request session set-var(sess.bridge) dst,ipmask(20),concat
        tcp-request session set-var(sess.peer) ipv6(::) if { src,ipmask(20),strcmp(sess.bridge) eq 0 } { src,ipmask(0.0.15.255) -m ip 0.0.0.1 }
        # The checks of the listeners end here.
        use_backend data_db.0 if { src -m found } !{ src "$LISTENERS" }
    "#);
    insta::assert_snapshot!(section(&everything(), "backend data_db.0"), @r#"
    backend data_db.0
        description 670d98df343d
        mode tcp
        tcp-request content track-sc0 be_id,mul(16) table not_found
        balance source
        hash-type consistent
        server-template replica 1-128 tasks.data_db:5432 port 5432
    "#);
}

#[test]
fn special_characters_in_paths_are_escaped() {
    let path = "/a b'#{\\";
    let claims = [claim(
        "shop",
        "web",
        vec![ClaimedRoute {
            path: Some(path.to_owned()),
            ..route(80, 80)
        }],
    )];
    insta::assert_snapshot!(rules(&claims, 80), @r#"
    use_backend shop_web.0 if { path -m str /a\x20b\x27\x23\x7b\x5c } or { path -m beg /a\x20b\x27\x23\x7b\x5c/ }
    default_backend not_found
    "#);
}

#[test]
fn listener_configuration_forwards_to_the_routers() {
    let listener = render::listener(8404, render::ListenerKind::Plain, &[], None);
    insta::assert_snapshot!(part(&listener, "frontend monitor"), @r#"
    frontend monitor
        mode http
        timeout http-request 5s
        bind 127.0.0.1:8405
        monitor-uri /ready
        monitor fail if { nbsrv(routers) eq 0 }
    "#);
    insta::assert_snapshot!(part(&listener, "frontend listener"), @r#"
    frontend listener
        bind :8404
        default_backend routers
    "#);
    insta::assert_snapshot!(part(&listener, "backend routers"), @r#"
    backend routers
        default-server send-proxy-v2 check-send-proxy
        # The router of this host is the nearest, and stops with the listener. Only then does it tell HTTP/2
        # clients to reconnect.
        server own unix@/run/routers/newest/8404 on-error mark-down
        # The others serve while it is missing. A client keeps one, so that sticky TCP routes keep their replica.
        option allbackups
        balance source
        hash-type consistent
        server-template router 1-8 tasks.hoist-ingress:8404 backup
    "#);
}

/// Another digest would close the ports of existing pools.
#[test]
fn listeners_keep_the_digests_of_the_first_release() {
    let system = system(&everything(), 3).unwrap().unwrap();
    for (port, released) in [
        (80, "1e2e5e4ea4cc0ad1231f114984507bbe3c367f1199b642c914f85b311d1094be"),
        (443, "0f357263060a21438b67bbeb22370c5f004a9f60439eea7ae1fb020d428ce674"),
    ] {
        let labels = system.listeners[&port].spec.labels.clone().unwrap();
        assert!(labels.values().any(|own| own == released), "{port}: {labels:?}");
    }
}

#[test]
fn scaling_within_bounds_keeps_the_configuration() {
    let of = |replicas| {
        let mut claim = claim("shop", "web", vec![route(80, 80)]);
        claim.replicas = replicas;
        render::router(&[claim], 3, &Default::default())
    };
    assert_eq!(of(Some(0)), of(Some(64)));
    assert_eq!(of(Some(1)), of(None));
    assert_ne!(of(Some(64)), of(Some(65)));
    assert!(of(Some(65)).contains("replica 1-256 "));
}

fn conflicts(claims: &[Claim]) -> Vec<String> {
    let errors = system(claims, 3).unwrap_err();
    errors.iter().map(ToString::to_string).collect()
}

#[test]
fn duplicate_route_error_names_both_services() {
    let shop = || at("shop.example.org", Some("/cart"), route(80, 80));
    let claims = [claim("one", "web", vec![shop()]), claim("other", "cart", vec![shop()])];
    assert_eq!(
        conflicts(&claims),
        [
            "`x-ingress`: `http://shop.example.org/cart` is claimed by service `web` of project `one` and by service `cart` of project `other`"
        ]
    );
    let claims = [
        claim("one", "web", vec![route(80, 80)]),
        claim("other", "web", vec![route(81, 80)]),
    ];
    assert_eq!(
        conflicts(&claims),
        [
            "`x-ingress`: `http://*` for any host is claimed by service `web` of project `one` and by service `web` of project `other`"
        ]
    );
}

#[test]
fn upgrade_routes_requests_to_both_services() {
    let old = claim("shop", "blue", vec![at("shop.example.org", None, route(8000, 80))]);
    let new = Claim {
        replaces: Some("blue".to_owned()),
        ..claim("shop", "green", vec![at("shop.example.org", None, route(9000, 80))])
    };
    let mut claims = [old, new];
    assert!(system(&claims, 3).is_ok());
    let text = render::router(&claims, 3, &Default::default());
    assert!(!text.contains("shop_blue.0"), "{text}");
    insta::assert_snapshot!(section(&claims, "backend shop_green.0"), @r#"
    backend shop_green.0
        description c3de7006c8f8
        mode http
        balance leastconn
        retry-on conn-failure empty-response
        # Unless ports are offsets, HAProxy 2.6 reuses the connections of a slot whose address has changed.
        http-request set-dst-port int(0)
        server-template replica 1-128 tasks.shop_green:+9000 port 9000
        # A service that this one replaces.
        server-template other1- 1-128 tasks.shop_blue:+8000 port 8000
    "#);
    // The routers do not change during the whole upgrade.
    for (old, new) in [(2, 0), (2, 2), (0, 2)] {
        (claims[0].replicas, claims[1].replicas) = (Some(old), Some(new));
        assert_eq!(render::router(&claims, 3, &Default::default()), text);
    }
    // After an upgrade in the opposite direction, each service has replaced the other once.
    claims[0].replaces = Some("green".to_owned());
    let back = render::router(&claims, 3, &Default::default());
    assert_eq!(back.matches("\nbackend shop_").count(), 1, "{back}");
    assert_eq!(back.matches("    server-template").count(), 2, "{back}");
}

#[test]
fn tcp_port_allows_only_one_service_and_protocol() {
    let tcp = |port| ClaimedRoute {
        protocol: RouteProtocol::Tcp,
        ..route(port, 5432)
    };
    let claims = [
        claim("one", "db", vec![tcp(5432)]),
        claim("other", "db", vec![tcp(5433)]),
    ];
    assert_eq!(
        conflicts(&claims),
        ["`x-ingress`: port 5432 is claimed by service `db` of project `one` and by service `db` of project `other`"]
    );
    let web = at("db.example.org", None, route(80, 5432));
    let claims = [claim("one", "db", vec![tcp(5432)]), claim("other", "web", vec![web])];
    assert_eq!(
        conflicts(&claims),
        [
            "`x-ingress`: port 5432 is TCP for service `db` of project `one` and HTTP for service `web` of project `other`"
        ]
    );
}

#[test]
fn routes_with_other_paths_hosts_or_ports_do_not_conflict() {
    let claims = [
        claim(
            "one",
            "web",
            vec![
                at("a.example.org", None, route(80, 80)),
                at("a.example.org", None, route(80, 81)),
            ],
        ),
        claim(
            "other",
            "web",
            vec![
                at("a.example.org", Some("/b"), route(80, 80)),
                at("*.example.org", None, route(80, 80)),
            ],
        ),
        claim("third", "web", vec![route(80, 80)]),
    ];
    assert!(system(&claims, 3).is_ok());
}

#[test]
fn each_listener_publishes_one_port_and_routers_none() {
    let system = system(&everything(), 4).unwrap().unwrap();
    assert_eq!(
        system.listeners.keys().copied().collect::<Vec<_>>(),
        [80, 443, 5432, 8404]
    );
    let ports = |plan: &crate::ServicePlan| plan.spec.endpoint_spec.clone().unwrap().ports;
    assert_eq!(ports(&system.routers), None);
    assert_eq!(ports(&system.listeners[&443]).unwrap()[0].published_port, Some(443));
    let at_once = |plan: &crate::ServicePlan| plan.spec.update_config.clone().unwrap().parallelism;
    assert_eq!(at_once(&system.routers), Some(3));
    assert_eq!(at_once(&system.listeners[&443]), Some(2));
    assert!(super::system(&[], 4).unwrap().is_none());
}

#[test]
fn values_are_escaped_even_without_validation() {
    let hostile = "a } #$x";
    let route = ClaimedRoute {
        certificate: Some(hostile.to_owned()),
        health: Some(hostile.to_owned()),
        ..at(hostile, None, route(80, 80))
    };
    let text = render::router(&[claim(hostile, hostile, vec![route])], 3, &Default::default());
    assert!(
        text.contains(r"a\x20\x7d\x20\x23\x24x") && !text.contains("$x"),
        "{text}"
    );
}

#[test]
fn route_without_host_comes_after_redirects() {
    let mut secure = at("shop.example.org", None, route(80, 443));
    secure.options.automatic_tls = true;
    let claims = [claim("a", "any", vec![route(80, 80)]), claim("b", "shop", vec![secure])];
    insta::assert_snapshot!(rules(&claims, 80), @r"
    use_backend b_shop.0 if { var(txn.host) -m str shop.example.org }
    use_backend a_any.0
    default_backend not_found
    ");
}

#[test]
fn route_without_host_gets_no_former_name_of_another_project() {
    let named = |project: &str| {
        claim(
            project,
            "named",
            vec![at(&format!("{project}.test"), None, route(80, 80))],
        )
    };
    let tcp = ClaimedRoute {
        protocol: RouteProtocol::Tcp,
        ..route(7000, 7000)
    };
    let tcp = claim("a", "tcp", vec![tcp]);
    let any = claim("a", "any", vec![route(80, 80)]);
    let mut running = Vec::new();
    let mut refused_after = |claims: &[Claim]| {
        let claims = [claims, std::slice::from_ref(&tcp)].concat();
        let system = super::system_on(&claims, &[], &running).unwrap().unwrap();
        running = vec![hoist_engine::observation::ObservedService {
            name: super::NAME.to_owned(),
            spec: system.routers.spec,
            ..Default::default()
        }];
        let lines = system.configs[0].content.lines();
        let mut of_tcp = lines.clone().skip_while(|line| *line != "frontend listen:7000");
        let backend = of_tcp.find(|line| line.contains("use_backend")).unwrap();
        assert!(backend.contains("tcp"), "{backend}");
        let refusing = lines.filter_map(|line| line.split_once("use_backend not_found if { var(txn.host) -m str "));
        refusing.map(|(_, name)| name).collect::<String>()
    };
    assert_eq!(refused_after(&[named("a"), named("b")]), "");
    assert_eq!(refused_after(&[named("a")]), "");
    for _ in 0..2 {
        assert_eq!(refused_after(std::slice::from_ref(&any)), "b.test }");
    }
    assert_eq!(refused_after(&[any, named("b")]), "");
}
