//! Tests `x-build`, `push`, `hoist image` and `x-pool.prune` on two hosts of different platforms.
//!
//! The engine of `old-1` runs with the personality of a 32-bit processor, so it reports `linux/386`.

use std::collections::BTreeSet;
use std::time::Duration;

use hoist_test_support::{LocalHost, Project, build_image, docker, inside, try_docker, wait_for};
use serde_json::json;

use crate::shared::projects::write_busybox;
use crate::shared::registry::Registry;

const AS_386: &str = "mkdir -p /etc/systemd/system/docker.service.d
printf '[Service]\\nPersonality=x86\\n' > /etc/systemd/system/docker.service.d/personality.conf
systemctl daemon-reload && systemctl restart docker";

const DOCKERFILE: &str = "FROM scratch\nARG TARGETARCH\nENV BUILT_FOR=$TARGETARCH\n\
    COPY busybox version /\nCMD [\"/busybox\", \"sleep\", \"3600\"]\n";

const SERVICES: &str = "
services:
  web: {build: ., x-build: {on: POOL}, stop_signal: SIGKILL, deploy: {mode: global}}
  agent:
    image: POOL-web
    x-runtime: container
    stop_signal: SIGKILL
    deploy: {mode: global}
";

fn compose(project: &Project, services: &str) {
    let hosts = "
x-hosts: {lab: {local: {image: hoist-test-host}}, old: {local: {image: hoist-test-host}}}
x-pool: {managers: 1, prune: {keep: 1, older_than: 0s}}";
    project.compose(&format!("{hosts}\n{}", services.replace("POOL", project.pool())));
}

/// Returns the architecture of the image of a service's replica on a host, and its version.
fn runs(host: &LocalHost, service: &str) -> String {
    let running = host.running(service);
    assert_eq!(running.len(), 1, "{service} on {}", host.name);
    let image = host.docker(&["inspect", "-f", "{{.Image}}", &running[0]]);
    let architecture = host.docker(&["inspect", "-f", "{{.Architecture}}", image.trim()]);
    let version = host.docker(&["exec", &running[0], "/busybox", "cat", "/version"]);
    format!("{} {}", architecture.trim(), version.trim())
}

fn ids(host: &LocalHost) -> Vec<String> {
    let listed = host.docker(&["images", "-q", "--no-trunc"]);
    listed.lines().map(str::to_owned).collect()
}

/// Creates the hosts `lab-1` and `old-1` of the Compose file, and the files of the build.
fn mixed_hosts(project: &Project) -> Vec<LocalHost> {
    project.hoist(&["hosts", "up"]);
    let mut hosts = project.hosts();
    hosts.sort_by(|one, other| one.name.cmp(&other.name));
    let [lab, old] = &hosts[..] else { panic!("two hosts") };
    inside(&old.id, AS_386);
    wait_for("a node of another platform", Duration::from_secs(90), || {
        let format = "{{.Description.Platform.Architecture}} {{.Status.State}}";
        let node = lab.docker(&["node", "inspect", "-f", format, &old.name]);
        (node.trim() == "i686 ready").then_some(()).ok_or(node)
    });
    write_busybox(project);
    project.write("Dockerfile", DOCKERFILE);
    hosts
}

#[test]
fn mixed_pool_builds_runs_and_prunes_each_platform() {
    let project = crate::shared::projects::empty_project("mixed");
    compose(&project, "");
    let hosts = mixed_hosts(&project);
    let [lab, old] = &hosts[..] else { panic!("two hosts") };

    // An image of this machine, for one platform.
    let local = format!("{}-local", project.pool());
    project.cleanup.image(&local);
    project.write("version", "0");
    docker(&["build", "-q", "-t", &local, &project.folder().display().to_string()]);
    compose(&project, "services: {web: {image: POOL-local}}");
    let mismatch = "is for linux/amd64, but old-1 is linux/386";
    project.run(&["up"]).fails(12, &[mismatch]);
    project.run(&["image", "push", &local]).fails(31, &[mismatch]);
    project.hoist(&["image", "push", "--host", "lab-1", &local]);
    let listed = project.hoist_json(&["image", "ls", &local, "--format", "json"]);
    assert_eq!(listed.as_array().unwrap().len(), 1, "{listed}");
    assert_eq!(
        (&listed[0]["Host"], &listed[0]["InUse"]),
        (&"lab-1".into(), &false.into())
    );

    compose(&project, SERVICES);
    let image = format!("{}-web", project.pool());
    let assert_version = |version: &str| {
        for service in ["web", "agent"] {
            assert_eq!(runs(lab, service), format!("amd64 {version}"));
            assert_eq!(runs(old, service), format!("386 {version}"));
        }
    };
    let deploy = |version: &str| {
        project.write("version", version);
        project.hoist(&["up", "--build"]);
        assert_version(version);
        old.docker(&["inspect", "-f", "{{.Id}}", &image]).trim().to_owned()
    };
    let first = deploy("1");
    try_docker(&["image", "inspect", &image]).exits(1);
    assert!(project.stderr_of(0, &["up"]).contains("nothing to change"));
    let second = deploy("2");
    project.hoist(&["rollback", "--to", "1"]);
    assert_version("1");
    project.run(&["image", "rm", &second]).fails(31, &["needs it on old-1"]);

    // One builder for both platforms.
    project.write("version", "3");
    project.hoist(&["build", "--on", "lab-1"]);
    project.hoist(&["up", "--on", "lab-1"]);
    assert_version("3");
    assert!(
        project
            .stderr_of(0, &["up", "--on", "lab-1"])
            .contains("nothing to change")
    );
    assert!(ids(old).contains(&first) && ids(old).contains(&second));

    // Only revisions and ended replicas have kept the first two versions.
    old.docker(&["container", "prune", "-f"]);
    assert_eq!(project.hoist(&["image", "prune", "--host", "old-1"]), "");
    old.docker(&["tag", &second, "backup"]);
    project.hoist(&["history", "prune", "--keep", "1"]);
    let planned = project.hoist(&["image", "prune", "--host", "old-1", "--dry-run"]);
    assert!(
        planned.starts_with(&format!("would remove {}", &first[7..19])),
        "{planned}"
    );
    assert_eq!(planned.lines().count(), 1, "{planned}");
    assert_eq!(project.hoist(&["image", "prune", "--older-than", "1h"]), "");
    assert!(ids(old).contains(&first));
    deploy("4");
    assert!(!ids(old).contains(&first) && ids(old).contains(&second));

    // One platform, which both hosts can run. A rollback takes its image from a host that has it.
    compose(
        &project,
        &SERVICES.replace("build: .", "build: {context: ., platforms: [linux/386]}"),
    );
    for version in ["5", "6"] {
        project.write("version", version);
        assert!(
            project
                .stderr_of(0, &["up", "--build"])
                .contains("for linux/386 on old-1")
        );
        assert_eq!(runs(lab, "web"), format!("386 {version}"));
    }
    assert!(project.stderr_of(0, &["up"]).contains("nothing to change"));
    let ended = lab.docker(&["ps", "-q", "-l", "--filter", "status=exited", "--filter", "name=_web"]);
    let fifth = lab.docker(&["inspect", "-f", "{{.Image}}", ended.trim()]);
    project.hoist(&["image", "rm", "--force", "--host", "lab-1", fifth.trim()]);
    assert!(!ids(lab).contains(&fifth.trim().to_owned()));
    project.hoist(&["rollback", "--to", "6"]);
    assert_eq!([runs(lab, "web"), runs(lab, "agent")], ["386 5"; 2]);

    // Without `x-build`, this machine builds for both.
    project.cleanup.image(&image);
    compose(&project, &SERVICES.replace("x-build: {on: POOL}, ", ""));
    project.write("version", "7");
    let output = project.stderr_of(0, &["up"]);
    for line in [
        "for linux/amd64 here: a host has that platform, and so has this machine",
        "for linux/386 here: a host has that platform, and this machine (linux/amd64) can emulate it",
    ] {
        assert!(output.contains(line), "{output}");
    }
    assert_version("7");
    assert!(project.stderr_of(0, &["up"]).contains("nothing to change"));
    project.write("version", "8");
    let output = project.run_with(&[("DOCKER_DEFAULT_PLATFORM", "linux/386")], &["up"]);
    assert!(
        output
            .succeeds()
            .output()
            .contains("`DOCKER_DEFAULT_PLATFORM` names that platform")
    );
    assert_eq!([runs(lab, "web"), runs(old, "agent")], ["386 8"; 2]);

    // Pruning has kept the pushed image, which belongs to no project.
    assert_eq!(
        project.hoist(&["image", "rm", &local]),
        format!("removed {local} from lab-1\n")
    );
    project
        .run(&["image", "rm", &local])
        .fails(31, &["no selected host has it"]);
}

/// Uses the builds of a mixed pool in `run`, `upgrade` and `push`. `number` is that of the registry.
fn builds_are_used(tag: &str, containerd: bool, number: u8) {
    let mut project = crate::shared::projects::empty_project(&format!("push-{tag}"));
    let registry = Registry::start(&project.name, number, true);
    project.set("DOCKER_CONFIG", project.path("docker").to_str().unwrap());
    let [image, other] = ["web:1", "other/web"].map(|name| format!("{}/{name}", registry.address));
    let host = json!({"local": {"image": format!("hoist-test-host:{tag}")}});
    let daemon = json!({
        "insecure-registries": [registry.address], "features": {"containerd-snapshotter": containerd},
    });
    let define = |service: &str, image: &str| {
        let settings = json!({
            "image": image, "build": {"context": ".", "tags": [other], "provenance": containerd},
            "x-build": {"on": project.pool()}, "stop_signal": "SIGKILL",
            "deploy": {"replicas": 2, "placement": {"max_replicas_per_node": 1}},
        });
        let file = json!({
            "x-hosts": {"lab": host, "old": host}, "x-pool": {"managers": 1, "docker": {"daemon": daemon}},
            "services": {service: settings},
        });
        project.compose(&file.to_string());
    };
    define("web", &format!("{image}-before"));
    let hosts = mixed_hosts(&project);
    let [lab, old] = &hosts[..] else { panic!("two hosts") };
    project.write("version", "1");
    // The login comes later, and is no source.
    project.write(".dockerignore", "docker");
    assert!(project.stderr_of(1, &["push"]).contains("no build for linux/386"));

    let version = |words: &[&str]| {
        let output = project.hoist(&[&["run", "--rm"], words, &["web", "/busybox", "cat", "/version"]].concat());
        // The output of builds comes first.
        output.lines().last().unwrap().to_owned()
    };
    assert_eq!(version(&["--host", "old-1"]), "1");
    project.write("version", "2");
    assert_eq!(version(&["--host", "lab-1"]), "1");
    assert_eq!(version(&["--host", "lab-1", "--build"]), "2");
    project.hoist(&["up"]);
    assert_eq!([runs(lab, "web"), runs(old, "web")], ["amd64 2", "386 2"]);
    project.write("version", "3");
    define("next", &image);
    project.hoist(&["upgrade", "web", "next", "--interval=0s", "--cleanup"]);
    assert_eq!([runs(lab, "next"), runs(old, "next")], ["amd64 3", "386 3"]);

    let names = |host: &LocalHost| -> BTreeSet<String> {
        let listed = host.docker(&["images", "--format={{.Repository}}:{{.Tag}}"]);
        listed.lines().map(str::to_owned).collect()
    };
    let before = [lab, old].map(names);
    assert!(project.stderr_of(1, &["push"]).contains("no basic auth credentials"));
    project.write("docker/config.json", &registry.login());
    let output = project.run(&["-vv", "push"]).succeeds().output();
    assert!(!output.contains("swordfish") && !output.contains("YW5uOnN3b3JkZmlzaA"));
    assert_eq!([lab, old].map(names), before);
    assert!(project.stderr_of(0, &["up"]).contains("nothing to change"));

    // Both engines are programs for amd64, and would pull that platform.
    let config = project.path("docker").display().to_string();
    for (host, name, architecture) in [(lab, &image, "386"), (old, &other, "amd64")] {
        let platform = format!("--platform=linux/{architecture}");
        let run = ["--config", &config, "run", "-d", "--pull=always", &platform, name];
        let container = host.docker(&run);
        assert_eq!(host.docker(&["exec", &container, "/busybox", "cat", "/version"]), "3");
        let variables = host.inspect("container", &container)["Config"]["Env"].to_string();
        assert!(variables.contains(&format!("BUILT_FOR={architecture}")), "{variables}");
    }
}

#[test]
fn mixed_pool_runs_upgrades_and_pushes_its_builds() {
    builds_are_used("latest", false, 216);
}

#[test]
fn containerd_store_pushes_builds_with_attestations() {
    builds_are_used("unstable", true, 217);
}

#[test]
fn image_of_two_projects_stays_while_one_needs_it() {
    let shop = crate::shared::projects::empty_project("prune-shop");
    let blog = crate::shared::projects::empty_project("prune-blog").on_pool(shop.pool(), shop.state());
    let [shared, other] = ["shared", "other"].map(|name| format!("{}-{name}", shop.pool()));
    for name in [&shared, &other] {
        shop.cleanup.image(name);
        build_image(name, &format!("FROM busybox\nENV NAME={name}"));
    }
    let deploy = |project: &Project, image: &str| {
        let file = json!({
            "x-hosts": {"lab": {"local": {"image": "hoist-test-host"}}},
            "x-pool": {"name": shop.pool(), "prune": {"keep": 0, "older_than": "0s"}},
            "services": {"web": {"image": image, "command": "sleep 600", "stop_signal": "SIGKILL"}},
        });
        project.compose(&file.to_string());
        project.hoist(&["up"]);
    };
    deploy(&shop, &shared);
    deploy(&blog, &shared);
    let host = &shop.hosts()[0];
    let id = host.docker(&["inspect", "-f", "{{.Id}}", &shared]);
    let stays = || {
        host.docker(&["container", "prune", "-f"]);
        shop.hoist(&["image", "prune"]);
        ids(host).contains(&id)
    };
    deploy(&shop, &other);
    shop.hoist(&["history", "prune", "--keep", "1"]);
    assert!(stays(), "the other project runs it");
    deploy(&blog, &other);
    assert!(stays(), "a revision of the other project has it");
    blog.hoist(&["history", "prune", "--keep", "1"]);
    assert!(!stays());
}
