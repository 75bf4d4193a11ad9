//! Tests the engine of Debian's unstable suite with the containerd image store, as a host and as
//! the operator's engine.

use hoist_engine::{Engine, ImageName};
use hoist_test_support::{LocalHost, Project, inside};

use crate::shared::bare_hosts::tls;
use crate::shared::projects::{empty_project, project};

const POOL: &str = "
x-hosts: {lab: {local: {image: 'hoist-test-host:unstable'}}}
x-pool:
  docker:
    daemon:
      features: {containerd-snapshotter: true}
      default-network-opts: {bridge: {com.docker.network.bridge.host_binding_ipv4: 127.0.0.1}}
";

const NAMES: &str = "
x-all: &all {image: busybox, init: true, command: httpd -f -h /etc, networks: [meet.jitsi]}
services:
  web.front: {<<: *all, container_name: entrance}
  post-process-forwarder-for-the-transactions-of-the-platform: *all
networks: {meet.jitsi: {}}
";

#[test]
fn newest_engine_runs_files_of_compose_5() {
    let pool = project("newest", &format!("{POOL}{NAMES}"));
    let messages = pool.stderr_of(0, &["up"]);
    assert!(!messages.contains("container_name"), "{messages}");
    let long = "post-process-forwarder-for-the-transactions-of-the-platform";
    for name in ["entrance", "web.front", long] {
        pool.hoist(&["exec", long, "wget", "-qO-", &format!("{name}/hostname")]);
    }
    assert!(pool.hoist(&["plan"]).contains("nothing to do"));
    let host = &pool.hosts()[0];
    let logs = &host.containers("web.front")[0]["HostConfig"]["LogConfig"]["Config"];
    assert_eq!(*logs, serde_json::json!({"max-size": "20m", "max-file": "5"}));

    let mut single = empty_project("newest-single");
    single.set("DOCKER_HOST", &format!("tcp://{}:2376", host.address));
    single.set("DOCKER_TLS_VERIFY", "1");
    single.set("DOCKER_CERT_PATH", pool.keys().to_str().unwrap());
    options_reach_the_container(&single);
    only_filtered_stages_are_built_again(&single);
    platform_of_an_index_is_known(&single, &pool, host);
    disk_of_containerd_is_measured(&pool, host);
    pool.hoist(&["down"]);
    assert_eq!(host.docker(&["service", "ls", "--quiet"]), "");
}

fn options_reach_the_container(project: &Project) {
    project.compose(
        "services:
  web:
    image: busybox
    init: true
    command: sleep 1d
    user: '1000'
    expose: [8000-8010]
    tmpfs: ['/work:uid=1000,gid=7,mode=700,exec,size=50%']",
    );
    project.hoist(&["--strict", "up"]);
    let script = "cp /bin/busybox /work/stat && /work/stat -c %u:%g:%a /work";
    assert_eq!(project.hoist(&["exec", "web", "sh", "-c", script]), "1000:7:700\n");
    // The engine has added its `default-network-opts`.
    assert!(project.hoist(&["plan"]).contains("nothing to do"));
    project.hoist(&["down"]);
}

fn only_filtered_stages_are_built_again(project: &Project) {
    project.compose("services: {app: {build: {context: ., no_cache_filter: last}}}");
    project.write(
        "Dockerfile",
        "FROM busybox AS first\nRUN echo ran-$((1))\nFROM first AS last\nRUN echo ran-$((2))",
    );
    assert!(project.hoist(&["build"]).contains("ran-1"));
    let again = project.hoist(&["build"]);
    assert!(again.contains("ran-2") && !again.contains("ran-1"), "{again}");
}

fn platform_of_an_index_is_known(project: &Project, pool: &Project, host: &LocalHost) {
    project
        .compose("services: {app: {image: foreign, build: {context: ., platforms: [linux/arm64], provenance: true}}}");
    project.write("Dockerfile", "FROM scratch\nCOPY Dockerfile /");
    project.hoist(&["build"]);
    assert!(
        host.inspect("image", "foreign")["Descriptor"]["mediaType"]
            .to_string()
            .contains(".index.")
    );
    let read = |file: &str| std::fs::read_to_string(pool.keys().join(file)).unwrap();
    let endpoint = tls(
        &host.address,
        2376,
        &read("ca.pem"),
        &read("cert.pem"),
        &read("key.pem"),
    );
    let asking = async {
        Engine::new("lab-1", &endpoint)?
            .image_properties(&ImageName::parse("foreign"))
            .await
    };
    let found = tokio::runtime::Runtime::new().unwrap().block_on(asking).unwrap();
    assert_eq!(Vec::from_iter(found.platforms), ["linux/arm64"]);
}

fn disk_of_containerd_is_measured(pool: &Project, host: &LocalHost) {
    pool.compose(&format!("{POOL}{}", NAMES.replace("busybox", "'debian:12'")));
    let warns = || pool.run(&["plan"]).output().contains(" free");
    assert!(!warns());
    inside(&host.id, "mount -t tmpfs -o size=1m none /var/lib/containerd");
    assert!(warns());
    inside(&host.id, "umount /var/lib/containerd");
}
