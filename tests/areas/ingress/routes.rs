//! Tests what the routers do with requests, on one host.

use hoist_test_support::{Part, docker, inside, run_parts};

use crate::shared::ca::Ca;
use crate::shared::ca::curl;
use crate::shared::expect::assert_has;
use crate::shared::site::Site;

const ROUTES: &str = "[
  {port: 8001, host: shop.test, tls: auto, redirect_from: www.shop.test, hsts: true, compress: true},
  {port: 8001, host: shop.test, tls: auto, path: /api, strip_path: true, access_log: true},
  {port: 8001, host: shop.test, tls: auto, path: /admin, basic_auth: users},
  {port: 8001, host: shop.test, tls: auto, path: /office, allow: [192.0.2.0/24, 172.16.0.0/12, 192.168.0.0/16]},
  {port: 8002, host: shop.test, tls: auto, path: /shop.Cart, protocol: grpc},
  {port: 8001, host: plain.test},
  {port: 8001, listen: 7000, protocol: tcp, allow: [198.18.225.1/32]}]";
const SECRETS: &str = "secrets: {users: {file: users}}";
/// Requests from this address of this machine are those of a load balancer.
const BALANCER: &str = "198.18.225.1";
const FORGED: [&str; 8] = [
    "-HX-Forwarded-For: 6.6.6.6, 192.0.2.7",
    "-HX_Forwarded_For: 6.6.6.6",
    "-HX-Real-IP: 6.6.6.6",
    "-HX-Forwarded-Host: 6.6.6.6",
    "-HForwarded: for=6.6.6.6",
    "-HX-Forwarded-Proto: https",
    "--interface",
    BALANCER,
];
const PARTS: &[Part<Site>] = &[
    ("redirects", redirects),
    ("forwarded", forwarded),
    ("large_headers", large_headers),
    ("compression", compression),
    ("grpc", grpc),
    ("guards", guards),
    ("paths_and_log", paths_and_log),
    ("proxy_protocol", proxy_protocol),
    ("ipv6", ipv6),
];

#[test]
fn routes_have_their_options() {
    let site = Site::new("options", 1, |project| Ca::start(project, 225, 12, 3600));
    site.ca.point("shop.test", &site.hosts[0].address);
    site.ca.point("www.shop.test", &site.hosts[0].address);
    // A container starts without IPv6, and its engine checks that only once.
    inside(&site.hosts[0].id, "echo 0 >/proc/sys/net/ipv6/conf/lo/disable_ipv6");
    site.project.write("users", "ann:sword fish\n");
    site.write(
        ROUTES,
        &format!("ingress: {{trusted_proxies: [{BALANCER}/32]}}"),
        SECRETS,
    );
    site.up();
    run_parts(&site, PARTS);
}

/// Returns the headers and the body of the answer.
fn get(site: &Site, url: &str, more: &[&str]) -> String {
    curl(
        &site.project,
        &site.hosts[0].address,
        url,
        &[&["--include"], more].concat(),
    )
    .output()
}

fn redirects(site: &Site) {
    for url in ["http://shop.test", "http://www.shop.test", "https://www.shop.test"] {
        assert_has(
            &get(site, &format!("{url}/admin?a=%20"), &[]),
            &[" 308", "location: https://shop.test/admin?a=%20\r"],
        );
    }
    assert_has(
        &get(site, "https://shop.test", &[]),
        &["strict-transport-security: max-age=31536000"],
    );
    assert_has(&get(site, "http://other.test", &[]), &[" 404"]);
    assert_has(
        &get(site, "http://plain.test/.well-known/acme-challenge/a", &[]),
        &["host: plain.test"],
    );
    assert_has(
        &get(site, "http://shop.test/.well-known/acme-challenge/<b>", &[]),
        &[" 308"],
    );
}

fn forwarded(site: &Site) {
    let direct = get(site, "http://plain.test", &FORGED[..6]);
    assert_has(
        &direct,
        &[
            "x-forwarded-for: 10.",
            "x-real-ip: 10.",
            "x-forwarded-proto: http\n",
            "x-forwarded-host: plain.test",
        ],
    );
    let behind = get(site, "http://shop.test", &FORGED);
    assert_has(
        &behind,
        &[
            "x-forwarded-for: 192.0.2.7\n",
            "x-forwarded-port: 443",
            "forwarded: for=192.0.2.7;proto=https;host=\"shop.test\"\n",
        ],
    );
    assert!(!(direct + &behind).contains("6.6.6.6"));
}

fn large_headers(site: &Site) {
    let header = |size| format!("large: {}", "a".repeat(size));
    for version in ["--http1.1", "--http2"] {
        let answer = get(site, "https://shop.test", &[version, "-H", &header(64_000)]);
        assert!(answer.contains(&header(64_000)), "{version}: {answer:.300}");
    }
    assert_has(
        &get(site, "http://plain.test", &["-H", &header(80_000)]),
        &["HTTP/1.1 4"],
    );
}

fn compression(site: &Site) {
    let ask = |url, media: &str, more: &[&str]| {
        let media = format!("-HAnswer-Content-Type: {media}");
        let options = ["--compressed", "--max-time", "5", "--no-buffer", &media];
        get(site, url, &[&options[..], more].concat())
    };
    let compressed = ["content-encoding: gzip", "vary: Accept-Encoding", "host: shop.test"];
    for media in ["text/html; charset=utf-8", "application/json", "application/atom+xml"] {
        for version in ["--http1.1", "--http2"] {
            assert_has(&ask("https://shop.test", media, &[version]), &compressed);
        }
    }
    // The parts of a page that never ends arrive nevertheless.
    assert_has(&ask("https://shop.test/stream", "text/html", &[]), &compressed);
    for answer in [
        ask("https://shop.test/stream", "text/event-stream", &[]),
        ask("https://shop.test", "image/png", &[]),
        ask("https://shop.test", "text/html", &["-HAccept-Encoding: identity"]),
        ask(
            "https://shop.test",
            "text/html",
            &["-HAnswer-Cache-Control: no-transform"],
        ),
        ask(
            "https://shop.test",
            "text/html",
            &["-HAnswer-Content-Encoding: br", "--raw"],
        ),
        ask("http://plain.test", "text/html", &[]),
    ] {
        assert!(
            answer.contains("host: ") && !answer.contains("content-encoding: gzip"),
            "{answer}"
        );
    }
}

fn grpc(site: &Site) {
    let answer = get(
        site,
        "https://shop.test/shop.Cart/Add",
        &["-HTE: trailers", "-HContent-Type: application/grpc", "-dx"],
    );
    assert_has(&answer, &["HTTP/2.0 /shop.Cart/Add", "te: trailers", "grpc-status: 7"]);
}

fn guards(site: &Site) {
    for path in [
        "//admin",
        "/%61dmin",
        "/x/../admin",
        "/admin;x",
        "/admin%2Fx",
        "/\\admin",
    ] {
        assert_has(
            &get(site, &format!("https://shop.test{path}"), &["--path-as-is"]),
            &[" 400"],
        );
    }
    assert_has(&get(site, "https://shop.test/a%20b/.c", &[]), &[" 200"]);
    for wrong in [
        "-HAuthorization:",
        "-HAuthorization: Basic",
        "-uann:sword",
        "-ubob:sword fish",
    ] {
        assert_has(
            &get(site, "https://shop.test/admin", &[wrong]),
            &[" 401", "www-authenticate: Basic"],
        );
    }
    let answer = get(site, "https://shop.test/admin", &["-uann:sword fish"]);
    assert!(answer.contains(" 200") && !answer.contains("authorization"), "{answer}");
    assert_has(&get(site, "https://shop.test/office", &FORGED[..6]), &[" 403"]);
    assert_has(&get(site, "https://shop.test/office", &FORGED), &[" 200"]);
    assert_has(&get(site, "http://shop.test:7000", &[]), &["curl: (5"]);
    assert_has(&get(site, "http://shop.test:7000", &FORGED[6..]), &[" 200"]);
}

fn paths_and_log(site: &Site) {
    for (path, seen) in [
        ("/api", "/"),
        ("/api/", "/"),
        ("/api/v1/a?token=hidden", "/v1/a?token=hidden"),
    ] {
        assert_has(
            &get(site, &format!("https://shop.test{path}"), &[]),
            &[&format!("HTTP/1.1 {seen}\n"), "x-forwarded-prefix: /api\n"],
        );
    }
    let forged = get(site, "https://shop.test/hidden", &["-H", "X-Forwarded-Prefix: /forged"]);
    assert!(
        forged.contains("x-forwarded-proto") && !forged.contains("forged"),
        "{forged}"
    );
    let log = site.project.hoist(&["logs", "hoist-ingress", "web"]);
    assert!(
        log.contains(r#"GET "shop.test" "/api/v1/a" 200"#) && !log.contains("hidden"),
        "{log}"
    );
}

fn proxy_protocol(site: &Site) {
    site.project.write("users", "ann:marlin\n");
    site.write(
        ROUTES,
        &format!("ingress: {{trusted_proxies: [{BALANCER}/32], proxy_protocol: true}}"),
        SECRETS,
    );
    let output = site.up();
    assert_has(&output, &["the listener of port 443 is replaced"]);
    assert!(!output.contains("marlin"));
    let answer = get(
        site,
        "https://shop.test/admin",
        &["-uann:marlin", "--haproxy-protocol", "--interface", BALANCER],
    );
    assert_has(&answer, &[&format!("x-forwarded-for: {BALANCER}")]);
    assert_has(&get(site, "http://plain.test", &["--haproxy-protocol"]), &[" 400"]);
    assert_has(&get(site, "http://plain.test", &[]), &[" 200"]);
}

fn ipv6(site: &Site) {
    let (network, host) = (format!("{}-v6", site.project.name), &site.hosts[0]);
    site.project.cleanup.network(&network);
    // The engine could choose an IPv4 subnet that the engine of the host has chosen too.
    let subnets = ["--subnet=fd00:198:18:225::/64", "--subnet=198.19.225.0/24"];
    docker(&["network", "create", "--ipv6", subnets[0], subnets[1], &network]);
    docker(&["network", "connect", "--ip6=fd00:198:18:225::2", &network, &host.id]);
    let ask = |url| curl(&site.project, "[fd00:198:18:225::2]", url, &["--include"]).output();
    assert_has(&ask("https://shop.test"), &[" 200", "forwarded: for=\"[::]\";"]);
    assert_has(&ask("https://shop.test/office"), &[" 403"]);
    site.write(
        ROUTES,
        "firewall: true, allow: [0.0.0.0/0], publish_to: [0.0.0.0/0, '::/0']",
        SECRETS,
    );
    site.project.hoist(&["hosts", "up"]);
    assert_has(&inside(&host.id, "nft list table inet hoist"), &["policy drop"]);
    assert_has(&ask("https://shop.test"), &[" 200"]);
}

#[test]
fn redirects_yield_to_programs_and_services() {
    let site = Site::new("port-80", 1, |project| Ca::start(project, 226, 12, 3600));
    let (project, host) = (&site.project, &site.hosts[0]);
    let own = rcgen::generate_simple_self_signed(["shop.test".to_owned()]).unwrap();
    project.write("root.pem", &(own.cert.pem() + &own.signing_key.serialize_pem()));
    let route = |more: &str| format!("{{port: 8001, host: shop.test, tls: {{cert: root.pem}}, {more}}}");
    inside(
        &host.id,
        "systemd-run --unit other --socket-property ListenStream=0.0.0.0:80 true",
    );
    assert_has(&project.run(&["up"]).exits(33).stderr, &["80", "program `systemd`"]);
    site.write(&route(""), "", "");
    assert_has(&site.up(), &["does not redirect"]);
    site.until_valid("shop.test", 0);
    project.hoist(&["plan", "--exit-code"]);

    inside(&host.id, "systemctl stop other.socket");
    site.write(&route("sticky: true"), "", "");
    site.up();
    assert_has(&get(&site, "http://shop.test", &[]), &[" 308"]);

    site.write(
        &route("sticky: true"),
        "",
        &format!("  own: {{{}, ports: ['80:8001']}}", site.app),
    );
    assert_has(&site.up(), &["no longer redirects"]);
    assert_has(&get(&site, "http://shop.test", &[]), &[" 200"]);
    project.hoist(&["plan", "--exit-code"]);
    assert_eq!(
        host.docker(&["config", "ls", "--quiet", "--filter", "label=dev.hoist.format"]),
        ""
    );
    assert!(!host.docker(&["service", "ls"]).contains("controller"));
}

#[test]
fn listener_of_another_kind_is_replaced_only_on_request() {
    let site = Site::new("listener", 1, |project| Ca::start(project, 227, 12, 3600));
    let listener = || site.hosts[0].docker(&["ps", "--quiet", "--filter", "name=hoist-ingress-443"]);
    let image = format!("{}-relay", site.project.name);
    let own = format!("build: {{dockerfile_inline: 'FROM {image}'}}, pull_policy: never, ");
    let file = |route: &str| {
        let app = site.app.replace(&format!("image: {image}, "), &own);
        let hosts = "x-hosts: {lab: {local: {image: hoist-test-host}}}";
        site.project.compose(&format!(
            "{hosts}\nx-pool: {{docker: {{daemon: {{dns: [{}]}}}}}}\nservices: {{web: {{{app}, x-ingress: {route}}}}}",
            site.ca.address
        ));
    };
    file("{port: 8001, listen: 443}");
    site.up();
    let first = listener();
    file("{port: 8001, host: shop.test, tls: auto}");
    assert_has(&site.up(), &["keeps its former configuration", "call no public CA"]);
    assert_eq!(listener(), first);
    site.project.hoist(&["plan", "--exit-code"]);
    site.project.hoist(&["up", "--pull", "--force-recreate"]);
    assert_has(
        &site.hosts[0].docker(&["exec", &listener(), "cat", "/etc/hoist/haproxy.cfg"]),
        &["server own"],
    );
    assert_has(&get(&site, "https://shop.test", &["--insecure"]), &[" 200"]);
    assert!(!site.hosts[0].docker(&["service", "ls"]).contains("controller"));
}
