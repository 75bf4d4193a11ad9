//! Tests the controller.

use std::thread::sleep;
use std::time::{Duration, Instant};

use age::secrecy::ExposeSecret;
use hoist_test_support::{LocalHost, docker, inside};

use crate::shared::ca::curl;
use crate::shared::ca::{Ca, Fault};
use crate::shared::clients::Clients;
use crate::shared::expect::{assert_has, controller_on, until};
use crate::shared::site::Site;

const DAY: u32 = 24 * 3600;

#[test]
#[ignore = "soak: renewals on a real clock"]
fn five_renewals_and_a_drain_fail_no_request() {
    let site = Site::new("renewals", 3, |project| Ca::start(project, 221, 12, 120));
    let Site { project, ca, hosts, .. } = &site;
    ca.point("shop.test", &hosts[1].address);
    let measure = |_| println!("valid on all hosts after {:?}", site.until_valid("shop.test", 60));
    project
        .act_when("waiting for certificates", &["up"], measure)
        .succeeds();
    let clients = Clients::start(&site, None);
    until("the first renewal", 120, || ca.orders() == 2);

    // The outage covers the time of the next renewal, which is after 79 s.
    sleep(Duration::from_secs(28));
    ca.set(Fault::Down);
    sleep(Duration::from_secs(60));
    ca.set(Fault::None);
    until("the second renewal", 60, || clients.certificates() == 3);

    ca.set(Fault::RateLimit);
    until("a refused order", 120, || ca.count("429") == 1);
    sleep(Duration::from_secs(8));
    assert_eq!(ca.count("429"), 1, "the CA has asked for a pause");
    ca.set(Fault::None);
    until("five renewals", 300, || clients.certificates() == 6);
    sleep(Duration::from_secs(15));
    println!("answers over HTTP/1.1 and HTTP/2: {:?}", clients.end());
    assert_eq!(ca.orders(), 6);
    assert!(ca.count("400") > 0, "the CA has refused no nonce");
    // The account, the placeholder and two certificates.
    assert_eq!(
        hosts[0]
            .docker(&["secret", "ls", "--quiet", "--filter", "label=dev.hoist.acme"])
            .lines()
            .count(),
        4
    );
    assert_has(
        &project.hoist(&["audit"]),
        &["hoist-controller", "order a certificate for shop.test", "failed"],
    );
    project.hoist(&["plan", "--exit-code"]);

    let drained = hosts.iter().find(|host| !controller_on(host).is_empty()).unwrap();
    measure_rest(drained);
    let clients = Clients::start(&site, Some(&drained.address));
    project.hoist(&["hosts", "drain", &drained.name]);
    sleep(Duration::from_secs(3));
    clients.end();
}

#[test]
fn successor_finishes_the_order_of_a_killed_host() {
    let mut site = Site::new("successor", 3, |project| Ca::start(project, 222, 13, 90 * DAY));
    let record = format!("`shop.test. A {}`", site.hosts[0].address);
    assert_has(
        &site.up_without_certificate(),
        &["placeholder", "no address in DNS", &record],
    );
    assert_has(
        &curl(
            &site.project,
            &site.hosts[0].address,
            "https://shop.test/",
            &["--insecure"],
        )
        .stdout,
        &["host: shop.test"],
    );
    assert_eq!(
        (site.ca.count(""), &site.status()["certificates"][0]["state"]),
        (0, &"pending".into())
    );

    // Nothing listens on port 80 there.
    site.ca.point("shop.test", &site.ca.address);
    until("a failed validation", 60, || {
        site.status().to_string().contains("the CA says")
    });
    let viewer = crate::shared::viewer::Viewer::of(&site.project);
    viewer.sees(&site.project, "connection refused");
    for command in ["status", "doctor"] {
        assert_has(
            &site.project.run(&[command]).exits(57).stdout,
            &["connection refused", "next attempt"],
        );
    }
    assert_has(
        &site.project.hoist(&["logs", "--tail", "20", "hoist-controller"]),
        &["acme:error:connection"],
    );

    let index = site
        .hosts
        .iter()
        .position(|host| !controller_on(host).is_empty())
        .unwrap();
    let doomed = site.hosts.remove(index);
    let process = doomed.inspect("container", &controller_on(&doomed))["State"]["Pid"].to_string();
    assert_eq!(
        inside(&doomed.id, &format!("awk '$4 == \"0A\"' /proc/{process}/net/tcp*")),
        "",
        "it listens"
    );
    site.ca.set(Fault::HoldsCertificate);
    site.ca.point("shop.test", &site.hosts[0].address);
    until("a signed certificate", 60, || site.ca.count("0 /certZ") > 0);
    docker(&["kill", &doomed.id]);
    site.ca.set(Fault::None);
    println!("valid {:?} after the kill", site.until_valid("shop.test", 180));
    assert_eq!((site.ca.orders(), site.ca.count("200 /finalize-order")), (2, 1));
    until("a question about the renewal", 30, || {
        site.ca.count("200 /draft-ietf-acme-ari") > 0
    });
}

#[test]
fn repeated_down_and_up_and_a_restore_need_one_order() {
    let mut site = Site::new("one-order", 1, |project| Ca::start(project, 223, 13, 90 * DAY));
    site.ca.point("shop.test", &site.hosts[0].address);
    site.up();
    site.until_valid("shop.test", 0);
    crate::shared::viewer::Viewer::of(&site.project).sees(&site.project, r#""state": "valid""#);
    let expires = site.status()["certificates"][0]["expires"].as_str().unwrap().to_owned();
    assert_has(&site.project.run(&["doctor"]).stdout, &[&expires]);
    for _ in 0..2 {
        site.project.hoist(&["down"]);
        assert_eq!(site.hosts[0].docker(&["service", "ls", "--quiet"]), "");
        site.up();
        site.until_valid("shop.test", 0);
    }
    let key = age::pq::Identity::generate();
    site.project.write("key", key.to_string().expose_secret());
    site.project
        .hoist(&["save", "pool.age", "-r", &key.to_public().to_string()]);
    site.project.hoist(&["down", "--volumes", "--hosts"]);
    site.project.hoist(&["restore", "pool.age", "-i", "key"]);
    site.hosts = site.project.hosts();
    site.ca.point("shop.test", &site.hosts[0].address);
    site.until_valid("shop.test", 0);
    assert_eq!((site.ca.orders(), site.ca.count("201 /sign-me-up")), (1, 1));
}

/// Prints the memory and the processor time of the idle controller.
fn measure_rest(host: &LocalHost) {
    let process = host.inspect("container", &controller_on(host))["State"]["Pid"].to_string();
    let used = || {
        inside(&host.id, &format!("cut -d ' ' -f 1 /proc/{process}/schedstat"))
            .parse::<f64>()
            .unwrap()
    };
    sleep(Duration::from_secs(5));
    let (before, started) = (used(), Instant::now());
    sleep(Duration::from_secs(20));
    let percent = (used() - before) / 1e7 / started.elapsed().as_secs_f64();
    println!(
        "controller at rest: {percent:.2} % of a core, {}",
        inside(&host.id, &format!("grep VmRSS /proc/{process}/status"))
    );
}

#[test]
fn two_controllers_renew_two_names_in_one_batch() {
    let site = Site::new("batch", 1, |project| Ca::start(project, 224, 13, 120));
    let Site { project, ca, hosts, .. } = &site;
    site.write("{port: 8001, host: [shop.test, blog.test], tls: auto}", "", "");
    ca.point("shop.test", &hosts[0].address);
    ca.point("blog.test", &hosts[0].address);
    site.up();
    hosts[0].docker(&["service", "scale", "--detach", "hoist-controller=2"]);
    let expiries = || [0, 1].map(|index| site.status()["certificates"][index]["expires"].clone());
    let first = expiries();
    until("the renewals", 120, || ca.count("200 /finalize-order") >= 4);
    sleep(Duration::from_secs(15));
    let log = project.hoist(&["logs", "--timestamps", "hoist-controller"]);
    assert!(expiries().iter().all(|time| !first.contains(time)), "{log}");
    assert_eq!(ca.count("200 /finalize-order"), 4);
    let audit = project.hoist(&["audit"]);
    assert_eq!(audit.matches("replace the routers").count(), 2, "{audit}");
    site.until_valid("blog.test", 0);
}

#[test]
fn plain_route_stays_until_it_has_a_certificate() {
    let site = Site::new("plain", 1, |project| Ca::start(project, 249, 13, 90 * DAY));
    let status = || {
        let options = ["--output", "/dev/null", "--write-out", "%{http_code}"];
        curl(&site.project, &site.hosts[0].address, "http://shop.test/", &options).stdout
    };
    site.write("{port: 8001, host: shop.test}", "", "");
    site.up();
    site.write("{port: 8001, host: shop.test, tls: auto}", "", "");
    site.up_without_certificate();
    assert_eq!(status(), "200");
    site.ca.point("shop.test", &site.hosts[0].address);
    site.until_valid("shop.test", 180);
    until("the redirect", 30, || status() == "308");
    site.up();
    site.project.hoist(&["plan", "--exit-code"]);
}
