//! Tests `hoist ui` in Chromium, with the keyboard alone.

use std::cell::RefCell;

use hoist_test_support::{Part, Project, Running, docker, run_parts};

use crate::shared::browser::{Browser, axe};
use crate::shared::ca::Ca;

const MARKUP: &str = "\"'><i/id=markup><img/src/onerror=alert(1)>";
const PARTS: &[Part<Shop>] = &[
    ("pages", pages),
    ("logs", logs),
    ("deployment", deployment),
    ("scale", scale),
    ("upgrade", upgrade),
    ("drain", drain),
    ("crash", crash),
    ("jobs", jobs),
    ("foreign_service", foreign_service),
    ("killed_host", killed_host),
];

struct Shop {
    browser: Browser,
    project: Project,
    axe: String,
    faults: RefCell<Vec<String>>,
}

impl Shop {
    /// Opens a page that the overview links to.
    fn visit(&self, name: &str) -> &Browser {
        self.browser.follow("nav a", "Overview");
        self.browser.follow("nav a, h3 a, th a", name);
        &self.browser
    }

    fn examine(&self, name: &str) {
        assert!(
            !self
                .browser
                .evaluate("document.documentElement.outerHTML")
                .to_string()
                .contains("swordfish")
        );
        self.faults.borrow_mut().extend(self.browser.faults(name, &self.axe));
    }
}

#[test]
fn pages_show_and_change_a_pool_of_three_hosts() {
    let mut project = Project::new(env!("CARGO_BIN_EXE_hoist"), "ui").removed_at_end();
    let ca = Ca::start(&project, 228, 12, 90 * 24 * 3600);
    project.compose(&format!(
        "{}x-pool: {{name: {}, {}}}",
        include_str!("compose.yaml"),
        project.name,
        ca.settings()
    ));
    project.set("COMPOSE_PROJECT_NAME", "shop");
    project.hoist(&["hosts", "up"]);
    for name in ["shop.example.org", "www.example.org"] {
        ca.point(name, &project.hosts()[0].address);
    }
    project.hoist(&["up"]);
    let shop = Shop {
        browser: Browser::open(&project, &[]),
        project,
        axe: axe(),
        faults: RefCell::default(),
    };
    run_parts(&shop, PARTS);
    assert_eq!(shop.faults.take(), [""; 0]);
}

fn pages(shop: &Shop) {
    let browser = shop.visit("Overview");
    browser.shows(".verdict", "healthy");
    browser.shows(".hosts .card:last-child .meters", "free");
    shop.examine("overview");
    shop.visit("Routes").shows("tr", "shop.example.org\tvalid\tuntil 20");
    shop.examine("routes");
    shop.visit("lab-3").shows("li", "volume shop_data on lab-3 is lost");
    shop.examine("host");
    shop.visit("lab-1");
    shop.project
        .hoist(&["hosts", "label", "lab-1", &format!("note={MARKUP}")]);
    println!("a label is shown after {:?}", browser.shows(".mark", MARKUP));
    assert!(browser.evaluate("document.getElementById('markup')").is_null());
}

fn logs(shop: &Shop) {
    let browser = shop.visit("web");
    browser.shows(".chart", "Memory");
    browser.shows("#replica", "web.3");
    browser.press("#search", "", "CART");
    browser.press("#replica", "", "web.2");
    // The filters and the focus outlast updates of the page.
    browser.shows("#usage .chart", "last 2");
    assert_eq!(browser.evaluate("document.activeElement.id"), "replica");
    let shown = browser.evaluate("document.getElementById('log').innerText");
    let lines = Vec::from_iter(shown.as_str().unwrap().lines().filter(|line| !line.is_empty()));
    assert!(
        lines.len() > 1
            && lines
                .iter()
                .all(|line| line.starts_with("web.2") && line.contains("/cart")),
        "{shown}"
    );
    browser.press("#replica", "", "All");
    browser.press("#search", "", &"\u{e003}".repeat(4));
    browser.evaluate("document.activeElement.blur()");
    shop.examine("service");
}

fn deployment(shop: &Shop) {
    let browser = shop.visit("Project");
    browser.shows("p", "The file equals");
    shop.project.write(".env", "VERSION=2");
    browser.shows("p", "differs from revision 1 in services.web");
    browser.shows("pre", "DB_PASSWORD");
    shop.examine("project");
    shop.visit("Deployments");
    let hosts = shop.project.hosts();
    let old = Vec::from_iter(hosts.iter().map(|host| (host, host.running("web"))));
    let in_old_replicas = |words: &[&str]| {
        for (host, replicas) in &old {
            for id in replicas {
                host.docker(&[&["exec", "--detach", id], words].concat());
            }
        }
    };
    // The update stands still while the first replica does not end.
    in_old_replicas(&["touch", "/tmp/hold"]);
    let up = Running::start(&mut shop.project.command(&["up"]));
    browser.shows(".change", "hoist up");
    browser.shows(".tiles a", "old");
    browser.shows(".tiles .stopping", "web.");
    shop.examine("rollout");
    in_old_replicas(&["rm", "/tmp/hold"]);
    up.wait().succeeds();
    println!("a revision is shown after {:?}", browser.shows("pre", "DB_PASSWORD"));
}

fn scale(shop: &Shop) {
    let browser = shop.visit("api");
    browser.scale(3);
    browser.shows("pre", "api");
    shop.examine("action");
    assert_eq!(shop.project.ps(&["api"]).len(), 2);
    browser.confirm("hoist scale api=3", "replicas");
    shop.examine("activity");
    assert_eq!(shop.project.ps(&["api"]).len(), 3);
    assert!(shop.project.hoist(&["audit"]).contains("scale api=3"));
}

fn upgrade(shop: &Shop) {
    for (button, command) in [
        ("Roll back…", "hoist rollback cache"),
        ("Confirm", "hoist confirm cache"),
    ] {
        shop.project
            .run_with(&[("CACHE", "96m")], &["up", "--upgrade", "cache"])
            .succeeds();
        shop.visit("cache").follow("button", button);
        shop.browser.confirm(command, "service cache");
        assert!(!shop.project.run(&["status"]).stdout.contains("hoist confirm cache\n"));
    }
}

fn drain(shop: &Shop) {
    shop.visit("lab-2").follow("button", "Drain");
    shop.browser.confirm("hoist hosts drain lab-2", "moves");
    shop.visit("lab-2").shows(".title .state", "drained");
    shop.browser.follow("button", "Activate");
    shop.browser
        .confirm("hoist hosts activate lab-2", "takes replicas again");
    shop.visit("lab-2").shows(".title .state", "ready");
}

fn crash(shop: &Shop) {
    let browser = shop.visit("worker");
    let failing = [("WORK", "echo the queue is missing; exit 3")];
    shop.project
        .run_with(&failing, &["up", "--no-deps", "worker"])
        .exits(40);
    browser.shows("td.failure", "(3)");
    browser.shows("#log", "the queue is missing");
    shop.visit("Overview")
        .shows(".problems .error", "hoist logs --tail 20 worker");
    browser.shows(".tiles .failed", "worker.1");
    shop.examine("crash");
    shop.visit("Deployments").shows("h3", "failed");
    shop.examine("deployments");
    browser.follow("button", "Roll back to");
    browser.confirm("hoist rollback --to", "worker");
    browser.shows(".verdict", "healthy");
}

fn jobs(shop: &Shop) {
    let job = "jobs: {clean: {image: busybox, command: 'true', triggers: {schedule: ['0 3 * * *']}}}";
    let backup = "x-backup: {repository: 's3:store.test/shop', password: key}\nsecrets: {key: {file: ca.pem}}";
    let file = std::fs::read_to_string(shop.project.path("compose.yaml")).unwrap();
    shop.project.compose(&format!("{file}\n{job}\n{backup}"));
    let browser = shop.visit("Project");
    shop.project.hoist(&["up", "clean"]);
    browser.shows("tr", "0 3 * * *");
    shop.project.hoist(&["run", "clean"]);
    browser.shows("tr", "succeeded");
    browser.shows("tr", "data\tnone yet");
    shop.examine("jobs");
    browser.follow("button", "Back up now");
    browser.shows(".command", "hoist backup now");
    browser.shows("pre", "a snapshot");
    shop.project.compose(&format!("{file}\n{job}"));
}

fn foreign_service(shop: &Shop) {
    let (browser, host) = (shop.visit("Overview"), &shop.project.hosts()[0]);
    host.docker(&[
        "service",
        "create",
        "--detach",
        "--no-resolve-image",
        "--name=legacy",
        "--constraint=node.id==none",
        "busybox",
    ]);
    browser.shows(".problems .error", "docker service ps legacy");
    host.docker(&["service", "rm", "legacy"]);
}

fn killed_host(shop: &Shop) {
    let browser = shop.visit("Overview");
    docker(&["kill", &shop.project.hosts()[2].id]);
    println!(
        "a killed host is shown after {:?}",
        browser.shows(".problems .error", "the state of the host is")
    );
    browser.shows(".services .state.down", "");
    browser.shows(".unplaced .failed", "db.1");
    browser.shows(".problems .error", "shop_data is on host lab-3");
    browser.shows(".verdict", "2 problems");
    shop.examine("trouble");
}

#[test]
fn one_engine_has_pages_in_which_markup_stays_text() {
    let project = Project::new(env!("CARGO_BIN_EXE_hoist"), "ui-engine").removed_at_end();
    project.compose("services: {idler: {image: busybox, init: true, command: sleep 600}}");
    project.hoist(&["up", "--detach"]);
    let mut browser = Browser::open(&project, &[]);
    // A stack that Hoist does not know.
    let other = format!("{}-other", project.name);
    project.cleanup.container(&other);
    let labels = [("project", other.as_str()), ("service", MARKUP)]
        .map(|(key, value)| format!("--label=com.docker.compose.{key}={value}"));
    docker(&[
        "run",
        "--detach",
        "--name",
        &other,
        &labels[0],
        &labels[1],
        "busybox",
        "sh",
        "-c",
        "echo \"$0\"; sleep 600",
        MARKUP,
    ]);
    browser.shows("th", MARKUP);
    assert!(browser.evaluate("document.getElementById('markup')").is_null());
    browser.follow("th a", MARKUP);
    browser.shows("h1", MARKUP);
    browser.shows("#log", MARKUP);
    assert!(browser.evaluate("document.querySelector('#markup, form')").is_null());

    let visit = |browser: &Browser| {
        browser.follow("nav a", "Project");
        browser.follow("th a", "idler");
    };
    let started = || project.local_containers("idler")[0]["State"]["StartedAt"].clone();
    let before = started();
    visit(&browser);
    browser.follow("button", "Restart");
    browser.shows("pre", "idler");
    assert_eq!(started(), before);
    browser.confirm("hoist restart idler", "idler");
    assert_ne!(started(), before);
    visit(&browser);
    browser.scale(2);
    // Only the plan changes, and the page has not noticed that yet.
    browser.shows(".primary", "");
    docker(&["stop", project.local_containers("idler")[0]["Id"].as_str().unwrap()]);
    browser.follow(".primary", "");
    browser.shows("pre", "Nothing was done");
    assert_eq!(project.local_containers("idler").len(), 1);
    visit(&browser);
    browser.scale(2);
    browser.confirm("hoist scale --wait idler=2", "idler");
    browser.follow("nav a", "Project");
    project.write("compose.override.yaml", "services: {idler: {imag: a}}");
    browser.shows("pre.failure", "imag");
    project.write("compose.override.yaml", "x-hosts: {lab: {local: {}}}");
    visit(&browser);
    browser.scale(3);
    browser.shows("pre.failure", "another project or pool");
    std::fs::remove_file(project.path("compose.override.yaml")).unwrap();
    browser.follow("nav a", "Overview");
    browser.follow(".hosts h3 a", "");
    browser.shows("p", "the only engine");
    browser.ui.signal("-TERM");
    browser.shows("[role=alert]", "stale");
    assert_eq!(browser.faults("stale", &axe()), [""; 0]);

    let reading = Browser::open(&project, &["--read-only"]);
    visit(&reading);
    reading.shows(".title", "2 / 2");
    assert!(reading.evaluate("document.querySelector('form')").is_null());
}
