//! Tests a cluster with two engine versions: configs, secrets, and images from a registry that the
//! hosts can reach.

use std::collections::BTreeSet;

use hoist_test_support::{LocalHost, Project, docker, get, pool_resources};

use crate::services::jobs::jobs_run_again_only_if_changed;
use crate::shared::projects::empty_project;
use crate::shared::registry::Registry;

fn compose(registry: &str, more: &str) -> String {
    format!(
        "
x-hosts:
  old:
    local: {{image: hoist-test-host}}
    labels: {{release: bookworm}}
  new:
    local: {{image: 'hoist-test-host:13'}}
    labels: {{release: trixie}}
x-pool:
  docker: {{daemon: {{insecure-registries: ['{registry}']}}}}
services:
  page:
    image: busybox:latest
    command: [httpd, -f, -h, /www]
    init: true
    ports: ['8080:80']
    deploy: {{mode: global}}
    configs:
      - source: page
        target: /www/index.html
    secrets: [token]
{more}
configs:
  page: {{file: ./page.html}}
secrets:
  token: {{file: ./token}}
"
    )
}

/// Pushes busybox to the registry from a host that has the image and accepts the registry without
/// TLS.
fn push(registry: &Registry, host: &LocalHost, image: &str) -> String {
    let name = format!("{}/{image}", registry.address);
    host.docker(&["tag", "busybox:latest", &name]);
    host.docker(&["push", &name]);
    host.docker(&["image", "rm", &name]);
    name
}

fn service_image(host: &LocalHost, service: &str) -> String {
    let inspected = host.inspect("service", service);
    let image = &inspected["Spec"]["TaskTemplate"]["ContainerSpec"]["Image"];
    image.as_str().unwrap().to_owned()
}

fn in_each(hosts: &[LocalHost], service: &str, command: &[&str]) -> Vec<String> {
    hosts
        .iter()
        .flat_map(|host| {
            let ids = host.running(service);
            ids.into_iter()
                .map(|id| host.docker(&[&["exec", &id], command].concat()))
                .collect::<Vec<_>>()
        })
        .collect()
}

#[test]
fn project_runs_on_two_engine_versions() {
    let project = empty_project("mix");
    let registry = Registry::start(&project.name, 213, false);
    project.compose(&compose(&registry.address, ""));
    project.write("page.html", "first page\n");
    project.write("token", "sesame-one");
    let mut outputs = events(&project);

    let hosts = project.hosts();
    let names: Vec<&str> = hosts.iter().map(|host| host.name.as_str()).collect();
    assert_eq!(names, ["new-1", "old-1"]);
    let versions: BTreeSet<String> = (hosts.iter())
        .map(|host| host.docker(&["version", "--format", "{{.Server.Version}}"]))
        .collect();
    assert_eq!(versions.len(), 2, "{versions:?}");
    for host in &hosts {
        assert_eq!(host.running("page").len(), 1);
        assert_eq!(
            get(&format!("{}:8080", host.address), "/").as_deref(),
            Ok("first page\n")
        );
    }
    assert_eq!(
        in_each(&hosts, "page", &["cat", "/run/secrets/token"]),
        ["sesame-one", "sesame-one"]
    );
    assert!(project.hoist(&["plan"]).contains("nothing to do"));

    // A changed secret or config updates the service.
    let manager = manager(&hosts);
    let service = format!("{}_page", project.name);
    let before = manager.inspect("service", &service)["Version"]["Index"].clone();
    project.write("token", "sesame-two");
    outputs += &project.hoist(&["plan"]);
    outputs += &project.hoist(&["plan", "--format", "json"]);
    outputs += &events(&project);
    assert_ne!(manager.inspect("service", &service)["Version"]["Index"], before);
    assert_eq!(
        in_each(&hosts, "page", &["cat", "/run/secrets/token"]),
        ["sesame-two", "sesame-two"]
    );
    assert_eq!(
        manager.docker(&["secret", "ls", "--quiet"]).lines().count(),
        2,
        "the old secret is kept for its revision"
    );
    project.write("page.html", "second page\n");
    outputs += &events(&project);
    for host in &hosts {
        assert_eq!(
            get(&format!("{}:8080", host.address), "/").as_deref(),
            Ok("second page\n")
        );
    }

    // The value of the secret must appear in no output and in no other resource.
    outputs += &manager.inspect("service", &service).to_string();
    for kind in ["secret", "config", "network"] {
        let ids = manager.docker(&[kind, "ls", "--quiet"]);
        for id in ids.lines() {
            outputs += &manager.inspect(kind, id).to_string();
        }
    }
    for host in &hosts {
        for container in host.containers("page") {
            outputs += &container.to_string();
        }
    }
    outputs += &project.hoist(&["config"]);
    outputs += &project.hoist(&["ps"]);
    assert!(
        outputs.contains("dev.hoist.content") && outputs.contains("content changed"),
        "{outputs}"
    );
    // Search for the plain value and for its base64 form.
    assert!(
        !outputs.contains("sesame") && !outputs.contains("c2VzYW1l"),
        "{outputs}"
    );

    registry_image_is_pinned_and_pulled(&project, &registry, &hosts);
    jobs_run_again_only_if_changed(&project, manager, |services| compose(&registry.address, services));

    project.hoist(&["down", "-v", "--hosts"]);
    assert_eq!(pool_resources(&project.name), [""; 0]);
}

fn registry_image_is_pinned_and_pulled(project: &Project, registry: &Registry, hosts: &[LocalHost]) {
    let manager = manager(hosts);
    let image = push(registry, &hosts[0], "tiny:1");
    let service = "
  pulled:
    image: IMAGE
    command: [sh, -c, \"trap 'exit 0' TERM; tail -f /dev/null & wait\"]
    deploy: {mode: global}
";
    let with = compose(&registry.address, &service.replace("IMAGE", &image));
    project.compose(&with);
    let before: Vec<Vec<String>> = hosts.iter().map(|host| host.running("page")).collect();
    project.hoist(&["up"]);
    let pinned = service_image(manager, &format!("{}_pulled", project.name));
    assert!(pinned.starts_with(&format!("{image}@sha256:")), "{pinned}");
    for host in hosts {
        assert_eq!(host.running("pulled").len(), 1);
        let digests = host.inspect("image", &pinned)["RepoDigests"].to_string();
        assert!(digests.contains(pinned.split('@').nth(1).unwrap()), "{digests}");
    }
    let after: Vec<Vec<String>> = hosts.iter().map(|host| host.running("page")).collect();
    assert_eq!(after, before);
    assert!(
        docker(&["image", "ls", "--quiet", &image]).is_empty(),
        "the image must not be on this machine"
    );
    assert!(project.hoist(&["plan"]).contains("nothing to do"));
}

fn manager(hosts: &[LocalHost]) -> &LocalHost {
    let mut managers = hosts.iter();
    let is_manager = |host: &&LocalHost| host.docker(&["info", "--format", "{{.Swarm.ControlAvailable}}"]) == "true";
    managers.find(is_manager).expect("a manager")
}

/// Runs `up` and returns its JSON events.
fn events(project: &Project) -> String {
    project.run(&["--progress", "json", "up"]).succeeds().stderr.clone()
}
