//! Runs each part of Hoist's mission once, on one pool that starts as two bare SSH machines.
//!
//! `make test` runs this, so a part must be short. Each part also works alone:
//! `make test-mission PARTS=drain`.

mod cloud;
mod sequence;
mod site;

use std::process::Command;
use std::time::Duration;

use hoist_test_support::{Part, inside, isolated, run, run_parts, wait_for};

use site::Site;

const PARTS: &[Part<Site>] = &[
    ("tcp_socket", tcp_socket),
    ("up", up),
    ("second_up", second_up),
    ("status", status),
    ("exec", exec),
    ("logs", logs),
    ("ui", ui),
    ("scale", scale),
    ("failed_update", failed_update),
    ("drain", drain),
    // The other parts need the service that these remove.
    ("upgrade", upgrade),
    ("https", https),
    ("down", down),
];

#[test]
fn bare_machines_serve_a_project_from_up_to_down() {
    run_parts(&Site::on_bare_machines(), PARTS);
}

fn tcp_socket(site: &Site) {
    for machine in &site.machines {
        assert_eq!(inside(&machine.id, "systemctl is-active docker-tcp.socket"), "active");
        let ping = |credentials: &[&str]| {
            let mut curl = isolated(Command::new("curl"));
            curl.current_dir(site.project.keys())
                .args(["--silent", "--show-error", "--max-time", "20", "--cacert", "ca.pem"])
                .args(credentials);
            run(curl.arg(format!("https://{}:2376/_ping", machine.login.address)))
        };
        assert_eq!(
            ping(&["--cert", "cert.pem", "--key", "key.pem"]).succeeds().stdout,
            "OK"
        );
        let refused = ping(&[]);
        assert!(refused.code != Some(0) && refused.stdout.is_empty(), "{refused}");
    }
}

fn up(site: &Site) {
    site.deployed();
    assert_eq!(site.replicas_by_host("blue").map(|ids| ids.len()), [1, 1]);
    site.assert_all_hosts_serve("blue");
}

fn second_up(site: &Site) {
    let project = site.deployed();
    let before = site.replicas("blue");
    let messages = project.stderr_of(0, &["up"]);
    assert!(messages.contains("nothing to change"), "{messages}");
    assert_eq!(site.replicas("blue"), before);
}

fn status(site: &Site) {
    let project = site.deployed();
    let summary = &crate::shared::json::listed(project, "status", "status")[0];
    assert_eq!(summary["services"][0]["ready"], 2, "{summary}");
    assert_eq!(summary["hosts"][1]["state"], "ready", "{summary}");
    let mut narrow = project.command(&["hosts", "ls"]);
    narrow.env("TERM", "xterm");
    // 80 columns have no space for the labels.
    crate::shared::terminal::Terminal::start(narrow)
        .shows("REPLICAS\r\n")
        .exits(0);
}

fn ui(site: &Site) {
    let browser = crate::shared::browser::Browser::open(site.deployed(), &[]);
    browser.shows(".verdict", "healthy");
    browser.follow(".tiles .ready", "blue.1");
    browser.shows("#log", "started");
    browser.scale(3);
    browser.shows(".command", "hoist scale blue=3");
}

fn exec(site: &Site) {
    let project = site.deployed();
    let mut reached = ["1", "2"].map(|index| {
        let result = project.run(&["exec", "--index", index, "blue", "sh", "-c", "hostname; exit 7"]);
        result.exits(7).stdout.trim().to_owned()
    });
    reached.sort();
    assert_eq!(site.replicas("blue"), reached);
}

fn logs(site: &Site) {
    let printed = site.deployed().hoist(&["logs", "--no-log-prefix", "blue"]);
    let mut senders: Vec<&str> = printed
        .lines()
        .filter_map(|line| line.strip_prefix("started "))
        .collect();
    senders.sort_unstable();
    assert_eq!(site.replicas("blue"), senders);
}

fn scale(site: &Site) {
    let project = site.deployed();
    let before = site.replicas("blue");
    project.hoist(&["scale", "blue=3"]);
    let after = site.replicas("blue");
    assert_eq!(after.len(), 3);
    assert!(before.iter().all(|id| after.contains(id)), "{before:?}, then {after:?}");
    project.hoist(&["scale", "blue=2"]);
    // Swarm stops the surplus replica after it has left the route.
    wait_for("two replicas", Duration::from_secs(60), || {
        match site.replicas("blue") {
            replicas if replicas.len() == 2 => Ok(()),
            replicas => Err(format!("{replicas:?}")),
        }
    });
    site.assert_all_hosts_serve("blue");
}

fn failed_update(site: &Site) {
    let project = site.deployed();
    let before = site.replicas("blue");
    let update = project.run_with(&[("PREPARE", "exit 3")], &["up"]);
    let messages = &update.exits(40).stderr;
    assert!(
        messages.contains("rolled back: a replica exited with code 3"),
        "{update}"
    );
    assert_eq!(site.replicas("blue"), before);
    site.assert_all_hosts_serve("blue");
}

fn drain(site: &Site) {
    let project = site.deployed();
    project.hoist(&["hosts", "drain", "site-2"]);
    assert_eq!(site.replicas_by_host("blue").map(|ids| ids.len()), [2, 0]);
    site::assert_serves(&site.machines[0], "blue");
    project.hoist(&["hosts", "activate", "site-2"]);
    site.assert_all_hosts_serve("blue");
}

fn upgrade(site: &Site) {
    let project = site.deployed();
    site.write_compose("green");
    project.hoist(&["upgrade", "blue", "green", "--cleanup"]);
    site.assert_all_hosts_serve("green");
    assert_eq!(["blue", "green"].map(|service| site.replicas(service).len()), [0, 2]);
    assert_eq!(site.services(), format!("{}_green", project.name));
}

fn https(site: &Site) {
    let project = site.deployed();
    site.ca.point("shop.test", &site.machines[1].login.address);
    let file = std::fs::read_to_string(project.path("compose.yaml")).unwrap();
    project.compose(&file.replace("{port: 8000}", "{port: 8000, host: shop.test, tls: auto}"));
    project.hoist(&["up"]);
    for machine in &site.machines {
        let options = ["--fail", "--location", "--write-out", "%{url_effective}"];
        let answer = crate::shared::ca::curl(project, &machine.login.address, "http://shop.test/", &options);
        assert!(answer.succeeds().stdout.ends_with("\nhttps://shop.test/"));
    }
    let summary = &crate::shared::json::listed(project, "status", "status")[0];
    assert_eq!(summary["certificates"][0]["state"], "valid", "{summary}");
}

fn down(site: &Site) {
    let project = site.deployed();
    project.hoist(&["down"]);
    assert_eq!(site.services(), "");
    assert_eq!(["blue", "green"].map(|service| site.replicas(service).len()), [0, 0]);
    project.hoist(&["down", "--volumes", "--hosts"]);
    for machine in &site.machines {
        let state = "docker info --format '{{.Swarm.LocalNodeState}} {{.Containers}}'";
        assert_eq!(inside(&machine.id, state), "inactive 0");
    }
}
