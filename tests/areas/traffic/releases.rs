//! Releases versions under load.

use std::time::Duration;

use hoist_test_support::json;

use super::Shop;
use crate::shared::browser::Browser;

/// Lets the running version serve orders first, and during `work`.
fn with_orders(shop: &Shop, work: impl FnOnce()) {
    let _load = shop.load("other.test", "/order", 150);
    std::thread::sleep(Duration::from_secs(15));
    work();
}

fn is_rolled_back(shop: &Shop, words: &[&str]) {
    let result = shop.project.run(words);
    println!("{}", result.fails(41, &["with 5xx", "runs again: 2 of 2"]).error());
    shop.project.write(".env", "");
    shop.project.run(&["plan", "--exit-code"]).succeeds();
}

pub fn worse_version_is_rolled_back(shop: &Shop) {
    for round in 0..std::env::var("ROUNDS").map_or(1, |own| own.parse().unwrap()) {
        shop.project.write(".env", "FAILING=20");
        with_orders(shop, || {
            is_rolled_back(shop, if round == 0 { &["up", "--upgrade"] } else { &["up"] })
        });
    }
    assert!(shop.hooks.expect("deployment", "failed").contains("with 5xx"));
}

pub fn interrupted_watch_is_repeated(shop: &Shop) {
    shop.project.write(".env", "FAILING=20");
    with_orders(shop, || {
        shop.project.signal_when("watching its requests", "-KILL", &["up"]);
        is_rolled_back(shop, &["up"]);
    });
}

pub fn equal_version_stays_and_has_its_figures(shop: &Shop) {
    shop.project.write(".env", "VERSION=2");
    let _visitors = shop.load("shop.test", "/", 1000);
    with_orders(shop, || {
        assert!(shop.project.stderr_of(0, &["up"]).contains("`web` stays"))
    });
    // These replicas are gone by now.
    assert!(
        shop.project
            .hoist(&["logs", "--requests", "--since", "1m"])
            .lines()
            .all(|own| own.starts_with("web."))
    );
    shop.project.write(
        "blog.yaml",
        &format!(
            "{}\nx-pool: {{name: {}}}\nservices: {{web: {{image: busybox, init: true, command: sleep 3600}}}}",
            include_str!("compose.yaml").lines().next().unwrap(),
            shop.project.name
        ),
    );
    shop.project.hoist(&["-f", "blog.yaml", "-p", "blog", "up"]);

    let (browser, axe) = (Browser::open(&shop.project, &[]), crate::shared::browser::axe());
    browser.shows(".chart", "dashes: revisions");
    browser.shows(".hosts .owner", "blog");
    let mut faults = browser.faults("traffic", &axe);
    for (selector, name, chart) in [("th a", "web", "Errors (5xx)"), ("td a", "lab-", "Disk")] {
        browser.follow(selector, name);
        browser.shows(".chart", chart);
        faults.extend(browser.faults(&format!("traffic-{name}"), &axe));
    }
    browser.follow("nav a", "Project");
    browser.follow("button", "Start");
    browser.confirm("hoist run --detach clean", "would let the controller run");
    browser.follow("nav a", "Deployments");
    browser.shows(".head", "5xx for");
    shop.project.hoist(&["-f", "blog.yaml", "-p", "blog", "down"]);
    let newest = || json(&shop.project.hoist(&["history", "--format", "json"]))[0].take();
    crate::shared::expect::until("a minute of the revision", 90, || {
        newest()["requests"].as_u64() > Some(0)
    });
    assert_eq!(newest()["status_5xx"], 0);
    println!("{}", shop.project.hoist(&["history"]));
    assert_eq!(faults, [""; 0]);
}
