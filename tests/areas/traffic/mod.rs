//! Sends known requests through three hosts, and compares what Hoist and Prometheus say about them.

mod releases;

use std::path::Path;
use std::time::Duration;

use hoist_test_support::{Project, Running, docker, get, inside, json, run_parts};
use serde_json::Value;

use crate::shared::expect::{controller_on, until};
use crate::shared::load::Load;
use crate::shared::servers::Webhooks;

const TOKEN: &str = "swordfish-swordfish";
const SCRAPE: &str = "curl -s -H \"Authorization: Bearer $(cat /run/secrets/token)\" hoist-controller:9464/metrics";

struct Shop {
    project: Project,
    hooks: Webhooks,
}

impl Shop {
    fn load(&self, host: &str, path: &str, pause: u64) -> Load {
        let all = Vec::from_iter(self.project.hosts().iter().map(|own| format!("{}:80", own.address)));
        Load::with_pause(&all, host, path, Duration::from_millis(pause))
    }

    fn edit(&self, old: &str, new: &str) {
        let text = std::fs::read_to_string(self.project.path("compose.yaml")).unwrap();
        assert!(text.contains(old), "{text}");
        self.project.compose(&text.replace(old, new));
    }

    fn next_to_prometheus(&self, script: &str) -> String {
        self.project.hoist(&["exec", "-T", "prometheus", "sh", "-c", script])
    }

    /// Returns all requests of a route, those with 4xx, and those with 5xx.
    fn counted(&self, route: &str) -> [u64; 3] {
        let rows = json(
            &self
                .project
                .hoist(&["traffic", "web", "--since", "2h", "--format", "json"]),
        );
        jsonschema::validate(
            &json(include_str!("../../../docs/reference/schemas/traffic.json")),
            &rows,
        )
        .unwrap();
        let row = rows
            .as_array()
            .unwrap()
            .iter()
            .find(|own| own["route"] == route)
            .unwrap();
        ["requests", "status_4xx", "status_5xx"].map(|field| row[field].as_u64().unwrap())
    }

    fn scraped(&self) -> [u64; 3] {
        [".*", "4xx", "5xx"].map(|code| {
            let query = format!("sum(hoist_route_requests_total{{route=\"shop.test:80\",code=~\"{code}\"}})");
            let answer: Value = json(&self.next_to_prometheus(&format!(
                "promtool query instant -o json http://localhost:9090 '{query}'"
            )));
            answer[0]["value"][1].as_str().map_or(0, |own| own.parse().unwrap())
        })
    }
}

fn deployed() -> Shop {
    let mut project = Project::new(env!("CARGO_BIN_EXE_hoist"), "traffic").removed_at_end();
    let hooks = Webhooks::start(&crate::shared::ca::own_address(
        &project.cleanup,
        &format!("{}-servers", project.name),
        245,
    ));
    project.set("HOOK", &format!("{}/json", hooks.url));
    project.set("TOKEN", TOKEN);
    project.copy_folder(&Path::new(env!("CARGO_MANIFEST_DIR")).join("compose-examples/monitoring"));
    project.write("Dockerfile", include_str!("../../../provision/ingress/Dockerfile"));
    project.write(".dockerignore", ".env");
    project.compose(include_str!("compose.yaml"));
    project
        .run_with(&[("TOKEN", "short")], &["up"])
        .fails(9, &["16 or more"]);
    project.hoist(&["up"]);
    Shop { project, hooks }
}

#[test]
fn requests_through_three_hosts_are_counted_and_judged() {
    run_parts(
        &deployed(),
        &[
            ("counts", counts_outlive_the_routers),
            ("metrics", metrics_need_the_token_and_the_network),
            ("log", access_log_names_the_replica),
            ("worse", releases::worse_version_is_rolled_back),
            ("killed", releases::interrupted_watch_is_repeated),
            ("pages", releases::equal_version_stays_and_has_its_figures),
            ("without", routers_count_without_the_controller),
        ],
    );
}

fn counts_outlive_the_routers(shop: &Shop) {
    let loads =
        [("/", 200), ("/missing", 2000), ("/broken", 1000)].map(|(path, pause)| shop.load("shop.test", path, pause));
    // Swarm keeps fewer former routers than these.
    for sticky in [true, false, true, false] {
        shop.edit(&format!("sticky: {}", !sticky), &format!("sticky: {sticky}"));
        shop.project.hoist(&["up"]);
    }
    assert!(shop.hooks.expect("route", "problem").contains("shop.test:80"));
    assert!(
        shop.project
            .run(&["status"])
            .exits(56)
            .stdout
            .contains("route `shop.test:80` has answered")
    );
    let [good, missing, broken] = loads.map(|own| own.end().requests);
    let sent = [good + missing + broken, missing, broken];
    let agrees = |found: [u64; 3]| {
        found
            .iter()
            .zip(sent)
            .all(|(found, sent)| found.abs_diff(sent) * 100 <= sent)
    };
    std::thread::sleep(Duration::from_secs(25));
    until("the counts of Prometheus", 60, || agrees(shop.scraped()));
    let counted = shop.counted("shop.test:80");
    println!(
        "sent {sent:?}, `traffic` has {counted:?}, Prometheus {:?}\n{}",
        shop.scraped(),
        shop.project.hoist(&["traffic"])
    );
    assert!(agrees(counted));
    assert_eq!(shop.hooks.messages("route").len(), 1);
}

fn metrics_need_the_token_and_the_network(shop: &Shop) {
    shop.project.hoist(&["run", "clean"]);
    shop.next_to_prometheus(&format!("{SCRAPE} | promtool check metrics"));
    let text = shop.next_to_prometheus(SCRAPE);
    for words in [
        "host_disk_used_bytes{host=\"lab-3\"}",
        "service=\"web\"} 2\n",
        "service=\"web\"} 0\n",
        "name=\"clean\"} 1\n",
    ] {
        assert!(text.contains(words), "{words}: {text}");
    }
    for header in ["Accept: */*", "Authorization: Bearer swordfish"] {
        let answer = shop.next_to_prometheus(&format!("curl -si -H '{header}' hoist-controller:9464/metrics"));
        assert!(answer.starts_with("HTTP/1.1 401"), "{answer}");
    }
    let host = shop
        .project
        .hosts()
        .into_iter()
        .find(|own| !controller_on(own).is_empty())
        .unwrap();
    let own = &json(&host.docker(&["inspect", controller_on(&host).trim()]))[0];
    let mut sockets = inside(
        &host.id,
        &format!(
            "nsenter -t {} -n ss -Hltn | grep -v 127.0.0.11 | awk '{{print $4}}'",
            own["State"]["Pid"]
        ),
    );
    sockets.truncate(sockets.trim_end().trim_end_matches(":9464").len());
    assert_eq!(
        own["NetworkSettings"]["Networks"]["hoist-metrics"]["IPAddress"],
        sockets
    );
    let stored = inside(
        &host.id,
        "for kind in service config secret; do docker $kind inspect $(docker $kind ls -q); done",
    );
    assert!(!(stored + &shop.project.hoist(&["logs", "hoist-controller"])).contains(TOKEN));
}

fn access_log_names_the_replica(shop: &Shop) {
    let loads = [
        shop.load("shop.test", "/seen?swordfish", 500),
        shop.load("other.test", "/", 500),
    ];
    let mut following = Running::reading_stdout(&mut shop.project.command(&["logs", "--requests", "-f", "-n0", "web"]));
    shop.project.hoist(&["scale", "web=3"]);
    assert!(following.read_until(|line| line.starts_with("web.3 ")));
    following.kill();
    drop(loads.map(Load::end));
    let log = shop.project.hoist(&["logs", "--requests", "--since", "1m", "web"]);
    assert!(
        log.contains("\"/seen\" 200")
            && log
                .lines()
                .all(|own| own.starts_with("web.") && own.contains(" \"shop.test\"")),
        "{log}"
    );
    assert_eq!(shop.project.hoist(&["logs", "--requests", "prometheus"]), "");
    let last = shop.project.hoist(&["logs", "--tail", "1", "hoist-ingress"]);
    assert!(
        (3..=12).contains(&last.lines().count()) && !last.contains("traffic-1 "),
        "{last}"
    );
    shop.project.hoist(&["up"]);
}

#[test]
#[ignore = "soak: five minutes on a real clock"]
fn history_outlives_the_host_of_the_controller() {
    let shop = deployed();
    let load = shop.load("shop.test", "/", 200);
    until("counted requests", 60, || shop.counted("shop.test:80")[0] > 0);
    load.end();
    let (lost, others): (Vec<_>, Vec<_>) = shop
        .project
        .hosts()
        .into_iter()
        .partition(|own| !controller_on(own).is_empty());
    std::thread::sleep(Duration::from_secs(5));
    let (before, page) = (shop.counted("shop.test:80"), || {
        others[0].docker(&["config", "inspect", "hoist-traffic-0"])
    });
    let former = page();
    until("the next write", 400, || page() != former);
    docker(&["kill", &lost[0].id]);
    until("another controller", 180, || {
        others.iter().any(|own| !controller_on(own).is_empty())
    });
    assert_eq!(shop.counted("shop.test:80"), before);
    assert!(
        shop.project
            .stderr_of(0, &["traffic"])
            .contains(&format!("`{}` are missing", lost[0].name))
    );
}

fn routers_count_without_the_controller(shop: &Shop) {
    let text = include_str!("compose.yaml");
    for (from, to) in [("x-pool:", "services:"), ("  prometheus:", "\nconfigs:")] {
        shop.edit(&text[text.find(from).unwrap()..text.find(to).unwrap()], "");
    }
    shop.project.hoist(&["up", "--remove-orphans"]);
    let host = &shop.project.hosts()[0];
    let left = inside(&host.id, "docker network ls; docker service ls");
    assert!(
        ["hoist-metrics", "hoist-controller"]
            .iter()
            .all(|name| !left.contains(name)),
        "{left}"
    );
    std::thread::sleep(Duration::from_secs(5));
    let before = shop.counted("*:7000")[0];
    (0..50).for_each(|_| drop(get(&format!("{}:7000", host.address), "/").unwrap()));
    std::thread::sleep(Duration::from_secs(5));
    assert_eq!(shop.counted("*:7000")[0], before + 50);
    shop.project.hoist(&["down"]);
    assert!(!host.docker(&["config", "ls"]).contains("hoist-traffic"));
}
