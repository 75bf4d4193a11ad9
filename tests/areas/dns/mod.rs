//! Tests `x-pool.dns` and DNS-01 with BIND, and with a CA that wants an external account.

mod certificates;
mod cloud;
mod hosts;

use std::collections::BTreeSet;

use hoist_test_support::{Project, docker, inside, run_parts};

use crate::shared::ca::{Ca, EXTERNAL_KEY};
use crate::shared::expect::{assert_has, until};
use crate::shared::name_servers::NameServers;
use crate::shared::site::Site;

const NAMES: &str = "shop.test, '*.shop.test', api.shop.test";

struct Pool {
    site: Site,
    dns: NameServers,
    /// The records before the first `up`.
    empty: String,
}

impl Pool {
    fn new(test: &str, count: u8, number: u8) -> Pool {
        let project = Project::new(env!("CARGO_BIN_EXE_hoist"), test).removed_at_end();
        let ca = Ca::of_company(&project, number);
        let dns = NameServers::start(&project, &ca.address);
        let site = Site {
            app: crate::shared::app::start(&project, &ca),
            project,
            ca,
            hosts: Vec::new(),
            count,
        };
        let pool = Pool {
            site,
            empty: dns.records(),
            dns,
        };
        pool.write("");
        pool
    }

    /// Writes the file, with further names.
    fn write(&self, names: &str) {
        let zones = ["shop", "spare"]
            .map(|zone| format!("{{zone: {zone}.test, provider: rfc2136, server: ns.shop.test, secret: dns}}"));
        self.site.write(
            &format!("{{port: 8001, tls: auto, host: [{NAMES}, {names}]}}"),
            &format!("dns: [{}]", zones.join(", ")),
            "secrets: {dns: {file: dns.key}, ca: {file: ca.key}}",
        );
        self.edit("acme: {", "acme: {external_account: {id: ann, secret: ca}, ");
    }

    fn read(&self, file: &str) -> String {
        std::fs::read_to_string(self.site.project.path(file)).unwrap()
    }

    fn edit(&self, old: &str, new: &str) {
        assert_has(&self.read("compose.yaml"), &[old]);
        self.site.project.compose(&self.read("compose.yaml").replace(old, new));
    }

    fn addresses(&self) -> BTreeSet<String> {
        self.site.project.hosts().into_iter().map(|host| host.address).collect()
    }

    fn first_up(&mut self) {
        assert_has(&self.site.project.hoist(&["plan"]), &["DNS record", "*.shop.test"]);
        let close = |_| {
            for host in self.site.project.hosts() {
                inside(
                    &host.id,
                    "iptables -t mangle -I PREROUTING -i eth0 -p tcp --dport 80 -j DROP",
                );
            }
        };
        let output = self
            .site
            .project
            .act_when("hoist-ingress", &["up"], close)
            .succeeds()
            .output();
        assert_has(&output, &["DNS record `*.shop.test` created"]);
        self.site.hosts = self.site.project.hosts();
        for name in ["shop.test", "any.shop.test", "api.shop.test"] {
            assert_eq!(self.dns.ask(name), self.addresses());
            self.site.until_valid(name, 0);
        }
        assert_eq!(self.site.ca.orders(), 2, "the wildcard covers one name");
        until("the end of the challenges", 30, || {
            !self.dns.records().contains("_acme")
        });
        self.site.project.hoist(&["plan", "--exit-code"]);
        assert_has(&self.site.up(), &["nothing to change"]);
    }
}

#[test]
fn records_follow_routes_and_outlast_faults_of_the_server() {
    let mut pool = Pool::new("dns-routes", 1, 246);
    pool.first_up();
    run_parts(
        &pool,
        &[
            ("input", bad_input_changes_nothing),
            ("foreign", foreign_and_locked_names_block_no_other),
            ("server", faults_of_the_server_harm_no_route),
            ("proxy", certificates::proxy_may_force_https),
            ("alias", certificates::spare_zone_holds_two_values_through_a_crash),
            ("down", down_leaves_the_zones_as_they_were),
        ],
    );
}

fn bad_input_changes_nothing(pool: &Pool) {
    let (project, key) = (&pool.site.project, pool.read("dns.key"));
    project.write("dns.key", "hmac-md5:pool:c2VjcmV0");
    let wrong = project.run(&["up"]);
    project.write("dns.key", &key);
    assert!(wrong.code != Some(0) && !wrong.output().contains("c2VjcmV0"), "{wrong}");
    assert_has(wrong.error(), &["x-pool.dns[0].secret", "tsig-keygen"]);
    pool.site.write("{port: 8001, tls: auto, host: '*.shop.test'}", "", "");
    project.run(&["up"]).fails(12, &["needs a zone in `x-pool.dns`"]);
    pool.write("");
    project.hoist(&["plan", "--exit-code"]);

    let script = "docker inspect $(docker service ls -q); docker config inspect $(docker config ls -q); docker secret inspect $(docker secret ls -q)";
    let visible = inside(&pool.site.hosts[0].id, script) + &project.hoist(&["logs", "hoist-controller"]);
    assert!(!visible.contains(key.split('"').nth(3).unwrap()) && !visible.contains(EXTERNAL_KEY));
}

fn foreign_and_locked_names_block_no_other(pool: &Pool) {
    let (Pool { site, dns, .. }, before) = (pool, pool.dns.records());
    dns.update("add www.shop.test 60 CNAME old.example");
    dns.update("delete api.shop.test A");
    pool.write("www.shop.test, locked.shop.test, new.shop.test");
    let foreign = "has not made the record `www.shop.test. CNAME old.example`";
    site.project
        .run(&["up"])
        .fails(27, &[foreign, "does not let this key change"]);
    assert_has(
        &site.project.run(&["status"]).exits(57).stdout,
        &[foreign, "it has no DNS record"],
    );
    crate::shared::viewer::Viewer::of(&site.project).sees(&site.project, foreign);
    assert_has(
        &site.project.run(&["doctor"]).exits(57).stdout,
        &["it has no DNS record"],
    );
    assert_has(&dns.records(), &["old.example", "\nnew.shop.test", "\napi.shop.test"]);
    site.until_valid("new.shop.test", 0);
    dns.update("delete www.shop.test CNAME");
    until("the pool's record", 60, || dns.records().contains("\nwww.shop.test"));
    pool.write("");
    assert_has(&site.project.run(&["rollback"]).output(), &["rollback --to 1"]);
    assert_has(
        &site.project.run(&["rollback", "--to", "1"]).succeeds().output(),
        &["DNS record `new.shop.test` removed"],
    );
    assert_eq!((dns.records(), site.ca.orders()), (before, 2));
}

fn faults_of_the_server_harm_no_route(pool: &Pool) {
    let (Pool { site, dns, .. }, key) = (pool, pool.read("dns.key"));
    for (wrong, words) in [
        ("hmac-sha256:pool:b3RoZXI=", "has another secret"),
        ("hmac-sha256:other:b3RoZXI=", "knows none of that name"),
    ] {
        site.project.write("dns.key", wrong);
        let output = site.up();
        site.project.write("dns.key", &key);
        assert_has(&output, &["warning: DNS is not up to date", "refuses the key", words]);
    }
    docker(&["stop", &dns.primary]);
    pool.write("late.shop.test, late.spare.test");
    site.project.run(&["up"]);
    until("the provider's error for a certificate", 90, || {
        let status = site.status().to_string();
        status.contains("DNS-01: DNS server ns.shop.test:53 does not answer") && status.contains("; HTTP-01: ")
    });
    pool.write("late.shop.test");
    let result = site.project.run(&["up"]);
    docker(&["start", &dns.primary]);
    result.fails(27, &["late.shop.test: DNS server ns.shop.test:53 does not answer"]);
    site.until_valid("shop.test", 0);
    until("a healthy pool", 60, || site.project.run(&["status"]).code == Some(0));
    assert_has(&dns.records(), &["\nlate.shop.test"]);
}

fn down_leaves_the_zones_as_they_were(pool: &Pool) {
    let Pool { site, dns, empty } = pool;
    // The secondary server keeps this order open.
    dns.update("add _acme-challenge.open.other.test 60 CNAME open.spare.test");
    pool.write("'*.open.other.test'");
    site.project.signal_when("waiting for certificates", "-INT", &["up"]);
    until("a challenge", 30, || dns.ask("open.spare.test TXT").len() == 1);
    println!(
        "{}",
        inside(&site.hosts[0].id, "grep VmHWM /proc/$(pidof hoist-controller)/status")
    );
    assert_has(&site.project.run(&["down", "--dry-run"]).output(), &["DNS record"]);
    site.project.hoist(&["down"]);
    assert_eq!(dns.records(), *empty);

    pool.write("");
    site.up();
    docker(&["stop", &dns.primary]);
    site.project
        .run(&["down", "--hosts"])
        .fails(27, &["does not answer", "--force"]);
    assert_has(
        &site.project.run(&["down", "--hosts", "--force"]).succeeds().output(),
        &["DNS records stay"],
    );
}
