//! Orders certificates for names outside the pool's zones.

use hoist_test_support::docker;

use super::Pool;
use crate::shared::expect::{assert_has, controller_on, until};

pub fn proxy_may_force_https(pool: &Pool) {
    let Pool { site, dns, .. } = pool;
    let (own, host, name) = (
        &site.ca.address,
        &site.hosts[0].address,
        format!("{}-proxy", site.project.name),
    );
    // Pebble may keep its port after a redirect, so port 80 takes TLS too.
    let script = format!(
        "echo 'global\n maxconn 50\ndefaults\n timeout connect 5s\n timeout client 9s\n timeout server 9s
        listen all\n bind {own}:80,{own}:443\n tcp-request inspect-delay 5s\n tcp-request content accept if HTTP
        tcp-request content accept if {{ req.ssl_hello_type 1 }}\n use_backend plain if HTTP\n server pool {host}:443
        backend plain\n mode http\n http-request redirect location https://%[req.hdr(host),host_only]%[path]' >/tmp/own
        exec haproxy -f /tmp/own"
    );
    site.project.cleanup.container(&name);
    docker(&[
        "run",
        "--detach",
        "--network=host",
        "--user=0",
        "--entrypoint=sh",
        "--name",
        &name,
        "hoist-test-relay",
        "-c",
        &script,
    ]);
    dns.update(&format!("add proxied.other.test 60 A {own}"));
    pool.write("proxied.other.test");
    let output = site.up();
    assert!(!output.contains("no certificate yet"), "{output}");
    site.until_valid("proxied.other.test", 0);
}

pub fn spare_zone_holds_two_values_through_a_crash(pool: &Pool) {
    let Pool { site, dns, .. } = pool;
    let (orders, validations) = (site.ca.orders(), site.ca.count("200 /chalZ"));
    pool.write("other.test, '*.other.test'");
    assert_has(
        &site.up_without_certificate(),
        &["`_acme-challenge.other.test` is in no zone of `x-pool.dns`"],
    );
    dns.update("add _acme-challenge.other.test 60 CNAME other.spare.test");
    until("two values", 90, || dns.ask("other.spare.test TXT").len() == 2);
    until("a word about the secondary", 60, || {
        site.status().to_string().contains("ns2.spare.test:53 lacks")
    });
    assert_eq!(site.ca.count("200 /chalZ"), validations);
    site.hosts[0].docker(&["kill", &controller_on(&site.hosts[0])]);
    docker(&["restart", &dns.secondary]);
    site.until_valid("other.test", 90);
    site.until_valid("any.other.test", 90);
    until("their removal", 30, || dns.ask("other.spare.test TXT").is_empty());
    assert_eq!(site.ca.orders(), orders + 2);
}
