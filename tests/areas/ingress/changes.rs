//! Tests `x-ingress` on three hosts: routes, projects that share a pool, and changes under load
//! without a failed request.

use std::collections::BTreeSet;
use std::process::Command;
use std::time::Duration;

use hoist_test_support::{CommandResult, LocalHost, Project, docker, isolated, pool_resources, run, wait_for};

use crate::shared::load::{Load, Tally};
use crate::shared::projects::project;

const HOSTS: &str = "
x-hosts:
  lab: {count: 3, local: {image: hoist-test-host}}
x-web: &web
  build: {dockerfile_inline: \"FROM busybox\\nARG VERSION\\nENV VERSION=$$VERSION\\n\", args: {VERSION: \"${VERSION:-1}\"}}
  # Exits immediately on SIGTERM and drops open requests.
  command:
    - sh
    - -c
    - |
      mkdir -p /www/cart
      echo \"$$SERVICE $$VERSION $$HOSTNAME\" | tee /www/index.html >/www/cart/index.html
      trap 'exit 0' TERM
      httpd -f -p 8000 -h /www & wait
  healthcheck: {test: [CMD, wget, -q, -O, /dev/null, 'http://127.0.0.1:8000/'], interval: 1s, retries: 5}
";

fn shop() -> String {
    HOSTS.to_owned()
        + "
services:
  web:
    <<: *web
    image: \"${COMPOSE_PROJECT_NAME}-web:${VERSION:-1}\"
    environment: {SERVICE: web}
    deploy: {replicas: \"${REPLICAS:-2}\"}
    x-ingress:
      - {port: 8000}
      - {port: 8000, listen: 81, sticky: true, health: /}
      - {port: 8000, host: shop.example.org, tls: {cert: shop.pem, key: shop.key}}
      - {port: 8000, listen: 7000, protocol: tcp}
  cart:
    <<: *web
    image: \"${COMPOSE_PROJECT_NAME}-web:${VERSION:-1}\"
    environment: {SERVICE: cart}
    x-ingress: {port: 8000, host: [shop.example.org, '*.shop.example.org'], path: /cart}
"
}

/// Returns the Compose file of another project on the same hosts.
fn other_project(pool: &str, routes: &str) -> String {
    HOSTS.to_owned()
        + &format!(
            "
x-pool: {{name: {pool}}}
services:
  page:
    <<: *web
    image: {pool}-web:1
    environment: {{SERVICE: page}}
    x-ingress: {routes}
"
        )
}

/// Requests a URL from a host with `curl`.
fn curl(project: &Project, host: &LocalHost, url: &str, more: &[&str]) -> CommandResult {
    let certificate = project.folder().join("shop.pem");
    let to = format!("::{}:", host.address);
    let mut command = isolated(Command::new("curl"));
    command.args([
        "--silent",
        "--show-error",
        "--max-time",
        "10",
        "--connect-to",
        &to,
        "--cacert",
    ]);
    run(command.arg(certificate).args(more).arg(url))
}

/// Returns the service, the version and the replica that answer, and the HTTP status.
#[track_caller]
fn answer(project: &Project, host: &LocalHost, url: &str, more: &[&str]) -> Vec<String> {
    let result = curl(project, host, url, &[&["--write-out", " %{http_code}"], more].concat());
    assert_eq!(result.code, Some(0), "{url} at {}: {result}", host.name);
    result.stdout.split_whitespace().map(str::to_owned).collect()
}

/// Asserts that every host returns this service and this HTTP status.
#[track_caller]
fn assert_all_hosts_answer(project: &Project, url: &str, service: &str, status: &str) {
    for host in project.hosts() {
        let response = answer(project, &host, url, &[]);
        let found = (
            response.first().map(String::as_str),
            response.last().map(String::as_str),
        );
        assert_eq!(
            found,
            (Some(service), Some(status)),
            "{url} at {}: {response:?}",
            host.name
        );
    }
}

fn certificate(project: &Project) {
    let created = rcgen::generate_simple_self_signed(["shop.example.org".to_owned()]).unwrap();
    project.write("shop.pem", &created.cert.pem());
    project.write("shop.key", &created.signing_key.serialize_pem());
}

/// Lists the cluster's resources that have the ingress label.
fn ingress_resources(project: &Project) -> Vec<String> {
    let label = "label=dev.hoist.system=ingress";
    let host = &project.hosts()[0];
    let mut found = Vec::new();
    for kind in ["service", "config", "secret", "network", "volume"] {
        let listed = host.docker(&[kind, "ls", "--format", "{{.Name}}", "--filter", label]);
        found.extend(listed.lines().map(|name| format!("{kind} {name}")));
    }
    found
}

#[track_caller]
fn assert_no_failures(change: &str, tally: &Tally) {
    println!("{change}: {} requests, {} failed", tally.requests, tally.failures);
    assert_eq!(
        tally.failures, 0,
        "{change}: of {} requests: {:#?}",
        tally.requests, tally.reasons
    );
}

/// Requests to all hosts, which must succeed during each change.
struct Requests {
    load: Load,
    answered: u64,
}

impl Requests {
    fn start(project: &Project) -> Requests {
        let load = Load::on(&addresses(project), "anything.example.net", "/");
        wait_for("requests", Duration::from_secs(30), || match load.so_far().requests {
            0..100 => Err("too few".to_owned()),
            requests => Ok(requests),
        });
        Requests { load, answered: 0 }
    }

    #[track_caller]
    fn survived(&mut self, change: &str) {
        let tally = self.load.so_far();
        assert_no_failures(change, &tally);
        assert!(tally.requests > self.answered, "{change}: no request succeeded");
        self.answered = tally.requests;
    }

    fn got_answer(&self, start: &str) -> bool {
        self.load
            .so_far()
            .answers
            .keys()
            .any(|answer| answer.starts_with(start))
    }
}

fn addresses(project: &Project) -> Vec<String> {
    let hosts = project.hosts();
    hosts.iter().map(|host| format!("{}:80", host.address)).collect()
}

fn shop_project(test: &str) -> Project {
    let project = project(test, &shop());
    certificate(&project);
    for version in [1, 2] {
        project.cleanup.image(&format!("{}-web:{version}", project.name));
    }
    project
}

fn down_removes_ingress(project: &Project) {
    project.hoist(&["down"]);
    assert_eq!(ingress_resources(project), Vec::<String>::new());
    project.hoist(&["down", "-v", "--hosts"]);
    assert_eq!(pool_resources(&project.name), [""; 0]);
}

#[test]
fn ingress_loses_no_request_during_changes() {
    let project = shop_project("ingress");
    let plan = project.hoist(&["plan"]);
    assert!(plan.contains("https://shop.example.org → web:8000"), "{plan}");
    let up = project.run(&["up"]);
    up.succeeds();
    for host in project.hosts() {
        assert!(up.stderr.contains(&format!("http://{}:81", host.address)), "{up}");
    }
    routes_match_compose_file(&project);
    assert!(project.hoist(&["plan"]).contains("nothing to do"));
    let listed = project.hoist(&["ps"]);
    assert!(listed.contains("*:443->8000/tcp"), "{listed}");

    let mut requests = Requests::start(&project);
    project.hoist(&["scale", "web=4"]);
    requests.survived("scale 2 to 4");
    project.hoist(&["scale", "web=1"]);
    requests.survived("scale 4 to 1");
    // Update the image of a single replica, and roll back.
    let variables = [("VERSION", "2"), ("REPLICAS", "1")];
    project.run_with(&variables, &["up", "--upgrade", "web"]).succeeds();
    requests.survived("a new image for one replica");
    assert!(requests.got_answer("web 2 "));
    project.hoist(&["rollback", "web"]);
    requests.survived("a rollback");
    // A new certificate replaces the routers.
    certificate(&project);
    project.hoist(&["up"]);
    requests.survived("two replicas again, and a new certificate");
    assert_all_hosts_answer(&project, "https://shop.example.org/", "web", "200");
    assert_no_failures("all changes", &requests.load.end());
    down_removes_ingress(&project);
}

#[test]
fn ingress_loses_no_request_when_the_pool_changes() {
    let project = shop_project("ingress-pool");
    let name = project.name.clone();
    project.hoist(&["up"]);
    let mut requests = Requests::start(&project);

    // A second project adds and removes a port and a host name. Both change the ingress
    // configuration.
    let other_name = format!("{name}-n");
    project.write(
        "other.yaml",
        &other_project(
            &name,
            "[{port: 8000, host: other.example.org}, {port: 8000, listen: 8081}]",
        ),
    );
    let hoist_other = |words: &[&str]| {
        let result = run(&mut project.command_of(&other_name, &[&["-f", "other.yaml"], words].concat()));
        println!("{result}");
        result
    };
    hoist_other(&["up"]).succeeds();
    requests.survived("another project is added");
    assert_all_hosts_answer(&project, "http://other.example.org/", "page", "200");
    assert_all_hosts_answer(&project, "http://anything:8081/", "page", "200");
    assert_all_hosts_answer(&project, "http://anything/", "web", "200");
    hoist_other(&["down"]).succeeds();
    requests.survived("another project is removed");
    assert_all_hosts_answer(&project, "http://other.example.org/", "no", "404");

    // Renew the certificate and the image of the routers.
    certificate(&project);
    project.hoist(&["up", "--pull"]);
    requests.survived("a new certificate and the latest HAProxy");
    let host = project.hosts().remove(0);
    let routers = host.docker(&["ps", "-qf", "label=com.docker.swarm.service.name=hoist-ingress"]);
    let version = host.docker(&["exec", routers.lines().next().unwrap(), "haproxy", "-v"]);
    assert!(version.starts_with("HAProxy version 3.2."), "{version}");
    assert_all_hosts_answer(&project, "https://shop.example.org/", "web", "200");
    route_conflict_names_both_services(&project, &hoist_other);

    // Replace a service with another one that has the same routes.
    project.compose(
        &shop()
            .replace("  web:", "  next:")
            .replace("SERVICE: web", "SERVICE: next"),
    );
    project.hoist(&["upgrade", "web", "next", "--batch-size", "1", "--cleanup"]);
    requests.survived("an upgrade from one service to another");
    assert_all_hosts_answer(&project, "http://anything:7000/", "next", "200");
    assert!(requests.got_answer("next "));
    assert_no_failures("all changes", &requests.load.end());

    // While one host is drained, the others answer.
    let load = Load::on(&addresses(&project)[..2], "anything.example.net", "/");
    project.hoist(&["hosts", "drain", "lab-3"]);
    assert_no_failures("a drained host", &load.so_far());
    project.hoist(&["hosts", "activate", "lab-3"]);
    let tally = load.end();
    assert!(tally.requests > 0);
    assert_no_failures("an activated host", &tally);
    down_removes_ingress(&project);
}

fn routes_match_compose_file(project: &Project) {
    assert_all_hosts_answer(project, "http://anything.example.net/", "web", "200");
    assert_all_hosts_answer(project, "http://shop.example.org/cart/", "cart", "200");
    assert_all_hosts_answer(project, "http://a.shop.example.org/cart/", "cart", "200");
    assert_all_hosts_answer(project, "http://a.b.shop.example.org/cart/", "web", "200");
    assert_all_hosts_answer(project, "https://shop.example.org/", "web", "200");
    assert_all_hosts_answer(project, "http://anything:7000/", "web", "200");
    for host in project.hosts() {
        // No HTTPS route matches this host name, and the certificate does not cover it either.
        let response = answer(project, &host, "https://elsewhere.example.org/", &["--insecure"]);
        assert_eq!(response.last().map(String::as_str), Some("404"), "{response:?}");
    }
    // Without a cookie, both replicas answer. With a cookie, the same replica answers on every
    // host.
    let replicas = |more: &[&str]| -> BTreeSet<String> {
        let hosts = project.hosts();
        let asked =
            (0..12).map(|turn| answer(project, &hosts[turn % hosts.len()], "http://anything:81/", more)[2].clone());
        asked.collect()
    };
    assert_eq!(replicas(&[]).len(), 2);
    let head = curl(project, &project.hosts()[0], "http://anything:81/", &["--head"]);
    let head = head.stdout.to_lowercase();
    let (_, cookie) = head
        .split_once("set-cookie: hoist_replica=")
        .unwrap_or_else(|| panic!("{head}"));
    let cookie = format!("Cookie: HOIST_REPLICA={}", cookie.split(';').next().unwrap());
    assert_eq!(replicas(&["--header", &cookie]).len(), 1);
}

fn route_conflict_names_both_services(project: &Project, hoist_other: &impl Fn(&[&str]) -> CommandResult) {
    project.write(
        "other.yaml",
        &other_project(&project.name, "{port: 8000, host: shop.example.org, path: /cart/}"),
    );
    let refused = hoist_other(&["up"]);
    refused.exits(12);
    for part in [
        "http://shop.example.org/cart",
        "service `cart` of project",
        "service `page` of project",
    ] {
        assert!(refused.stderr.contains(part), "{part}: {refused}");
    }
    let services = project.hosts()[0].docker(&["service", "ls", "--format", "{{.Name}}"]);
    assert!(!services.contains("page"), "{services}");
    assert_all_hosts_answer(project, "http://shop.example.org/cart/", "cart", "200");
    assert_eq!(
        docker(&[
            "ps",
            "--quiet",
            "--filter",
            &format!("label=com.docker.compose.project={}-n", project.name)
        ]),
        ""
    );
}
