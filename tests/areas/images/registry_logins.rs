//! Tests a pool with a registry that needs a password: the credential helper, pull policies with
//! an interval, and the rate limit.

use std::os::unix::fs::PermissionsExt;

use hoist_test_support::{LocalHost, Project, docker, inside};

use crate::shared::projects::empty_project;
use crate::shared::registry::Registry;

const HELPER: &str = r#"#!/bin/sh
case $1 in
  get) echo '{"Username": "ann", "Secret": "swordfish"}' ;;
  *) echo '{}' ;;
esac
"#;

fn compose(registry: &Registry, policy: &str, more: &str) -> String {
    let address = &registry.address;
    format!(
        "
x-hosts: {{node: {{local: {{image: hoist-test-host}}}}}}
x-pool: {{docker: {{daemon: {{insecure-registries: ['{address}']}}}}}}
services:
  app: {{image: '{address}/app', pull_policy: {policy}, init: true, command: sleep 600}}
  idle: {{image: '{address}/idle', deploy: {{replicas: 0, restart_policy: {{delay: 100ms}}}}}}
{more}"
    )
}

/// Builds a version of an image, and pushes it with the credential helper.
fn push(project: &Project, registry: &Registry, name: &str, version: u8) {
    let image = format!("{}/{name}", registry.loopback);
    let build = format!(r#"{{dockerfile_inline: "FROM busybox\nENV VERSION={name}{version}\nRUN true"}}"#);
    project.write(
        "build.yaml",
        &format!("services: {{app: {{image: '{image}', build: {build}}}}}"),
    );
    project.hoist(&["-f", "build.yaml", "build", "--push"]);
    docker(&["image", "rm", &image]);
}

fn version(host: &LocalHost) -> String {
    host.docker(&["exec", &host.running("app")[0], "sh", "-c", "echo $VERSION"])
}

#[test]
fn pool_pulls_from_a_registry_with_a_password() {
    let mut project = empty_project("login");
    let registry = Registry::start(&project.name, 214, true);
    let (address, loopback) = (&registry.address, &registry.loopback);
    project.write("bin/docker-credential-test", HELPER);
    let executable = std::fs::Permissions::from_mode(0o755);
    std::fs::set_permissions(project.path("bin/docker-credential-test"), executable).unwrap();
    let path = format!("{}:{}", project.path("bin").display(), std::env::var("PATH").unwrap());
    project.set("PATH", &path);
    project.set("DOCKER_CONFIG", project.path("docker").to_str().unwrap());
    // The hosts' address of the registry has no login yet.
    project.write(
        "docker/config.json",
        &format!(r#"{{"credHelpers": {{"{loopback}": "test"}}}}"#),
    );
    push(&project, &registry, "app", 1);
    push(&project, &registry, "idle", 1);
    project.compose(&compose(&registry, "daily", ""));
    project
        .run(&["up"])
        .fails(30, &["no basic auth credentials", "docker login"]);
    let host = &project.hosts()[0];

    project.write("docker/config.json", r#"{"credsStore": "test"}"#);
    let mut output = project.run(&["-v", "pull", "app"]).succeeds().output();
    host.inspect("image", &format!("{address}/app"));
    output += &project.run(&["-v", "up"]).succeeds().output();
    assert_eq!(version(host), "app1");
    let service = host.inspect("service", &format!("{}_app", project.name)).to_string();
    assert!(service.contains(&format!("{address}/app@sha256:")), "{service}");
    assert!(!(output + &service).contains("swordfish"));
    let state = project.state().to_str().unwrap();
    let search = std::process::Command::new("grep")
        .args(["-r", "swordfish", state])
        .output();
    assert_eq!(search.unwrap().status.code(), Some(1));
    inside(&host.id, "! grep -rs swordfish /etc/docker /root /home");

    controller_needs_no_login(&project, &registry);
    intervals_are_kept(&project, &registry, host);
    rate_limit_is_named(&project, &registry, host);
}

fn controller_needs_no_login(project: &Project, registry: &Registry) {
    push(project, registry, "job", 1);
    let address = &registry.address;
    let job = format!("{{image: '{address}/job', command: env, triggers: {{schedule: '0 3 29 2 *'}}}}");
    project.compose(&compose(registry, "daily", &format!("jobs: {{job: {job}}}")));
    project.hoist(&["up"]);
    assert!(project.run(&["run", "job"]).succeeds().stdout.contains("VERSION=job1"));
    project.hoist(&["down", "job"]);
}

/// Sets the shortest interval and lets it pass. Commands can take less time than that.
fn make_pull_due(project: &Project, registry: &Registry) {
    project.compose(&compose(registry, "every_1s", ""));
    std::thread::sleep(std::time::Duration::from_millis(1100));
}

fn intervals_are_kept(project: &Project, registry: &Registry, host: &LocalHost) {
    let first = host.running("app");
    make_pull_due(project, registry);
    registry.requests();
    project.hoist(&["up"]);
    assert_ne!(registry.requests(), [""; 0]);
    assert_eq!(host.running("app"), first, "the digest is the same");

    push(project, registry, "app", 2);
    project.compose(&compose(registry, "daily", ""));
    project.hoist(&["up"]);
    assert_eq!((registry.requests(), host.running("app")), (vec![], first));
    make_pull_due(project, registry);
    project.hoist(&["up"]);
    assert_eq!(version(host), "app2");

    push(project, registry, "app", 3);
    project.compose(&compose(registry, "missing", ""));
    project.hoist(&["pull", "--policy", "always", "app"]);
    for command in ["plan", "up"] {
        let output = project.run(&[command]).succeeds().output();
        assert!(
            output.contains("than its hosts have pulled; use `--pull always`"),
            "{output}"
        );
    }
    project.hoist(&["up", "--pull", "always", "app"]);
    assert_eq!(version(host), "app3");
    make_pull_due(project, registry);
}

fn rate_limit_is_named(project: &Project, registry: &Registry, host: &LocalHost) {
    let address = &registry.address;
    let limit = format!("the rate limit of {address} is reached");
    let expected = [limit.as_str(), "try again later"];
    registry.reach_limit();
    registry.requests();
    project.run(&["pull", "app"]).fails(1, &expected);
    let requests = registry.requests();
    let count = |method: &str| {
        let start = format!("{method} /v2/app/manifests");
        requests.iter().filter(|line| line.starts_with(&start)).count()
    };
    // Hoist pulls once. For that, the containerd image store asks five times, and only with `HEAD`.
    assert!(matches!((count("GET"), count("HEAD")), (1, _) | (0, 5)), "{requests:?}");
    make_pull_due(project, registry);
    project.run(&["up"]).fails(30, &expected);
    // The manager asks for the digest of a new service's image.
    project.compose(&compose(
        registry,
        "daily",
        &format!("  new: {{image: '{address}/new'}}"),
    ));
    project.run(&["up"]).fails(30, &expected);
    // `up` has pulled the image in advance, because it needs a login.
    let pulled = host.docker(&["image", "ls", "--all", "--quiet", &format!("{address}/idle")]);
    host.docker(&["image", "rm", "--force", &pulled]);
    // This service has its digest already, so Swarm is the first to pull.
    project.run(&["scale", "idle=1"]).fails(30, &expected);
}

#[test]
fn replica_moves_after_the_registry_has_stopped_serving() {
    let mut project = empty_project("expired");
    let registry = Registry::start(&project.name, 41, true);
    project.set(
        "DOCKER_AUTH_CONFIG",
        &registry.login().replace(&registry.address, &registry.loopback),
    );
    push(&project, &registry, "app", 1);
    project.set("DOCKER_AUTH_CONFIG", &registry.login());
    project.compose(&compose(&registry, "missing", "").replace("{local:", "{count: 2, local:"));
    project.hoist(&["up", "app"]);

    registry.reach_limit();
    let mut hosts = project.hosts();
    hosts.sort_by_key(|host| host.running("app").len());
    project.hoist(&["hosts", "drain", &hosts[1].name]);
    assert_eq!(version(&hosts[0]), "app1");
}
