//! Tests `build`, `pull`, `push` and pull policies.

use std::net::TcpListener;
use std::time::Duration;

use hoist_test_support::{docker, get, inside, try_docker, wait_for};

#[test]
fn images_are_built_after_their_contexts() {
    let project = crate::shared::one_engine::project(
        "build",
        r#"services:
  app: {build: {context: ., additional_contexts: {first: "service:base"}}}
  base: {build: {dockerfile_inline: "FROM busybox\nARG WORD\nENV WORD=$$WORD"}}
  broken: {build: {dockerfile_inline: "FROM busybox\nCOPY absent /"}}
"#,
    );
    project.write("Dockerfile", "FROM first\n");
    let image = format!("{}-app", project.name);
    project.cleanup.image(&image).image(&format!("{}-base", project.name));
    assert_eq!(project.hoist(&["build", "--dry-run", "app"]).lines().count(), 2);
    try_docker(&["image", "inspect", &image]).exits(1);
    let built = project.run_with(&[("WORD", "plum")], &["build", "--build-arg", "WORD", "app"]);
    assert!(
        built.succeeds().stdout.contains("FROM docker.io/library/busybox"),
        "{built}"
    );
    assert!(docker(&["image", "inspect", &image]).contains("WORD=plum"));
    assert_eq!(
        project
            .run(&["build", "--quiet", "broken"])
            .fails(1, &["COPY absent"])
            .stdout,
        ""
    );
    project
        .run(&["up", "-d", "--no-build", "--pull", "never", "broken"])
        .fails(1, &["`never`"]);
}

#[test]
fn builder_can_be_a_docker_context() {
    let mut project = crate::shared::one_engine::project(
        "builder",
        "services: {app: {build: ., x-build: {on: other}, network_mode: none, command: 'true'}}",
    );
    project.write("Dockerfile", "FROM busybox\nENV WORD=pear\n");
    let image = format!("{}-app", project.name);
    project.cleanup.image(&image);
    let config = project.path("docker").display().to_string();
    project.set("DOCKER_CONFIG", &config);
    project.run(&["build"]).fails(1, &["builder `other` is no host"]);
    for (name, socket) in [("other", hoist_test_support::ENGINE_SOCKET), ("off", "/dev/null")] {
        let endpoint = format!("host=unix://{socket}");
        docker(&["--config", &config, "context", "create", name, "--docker", &endpoint]);
    }
    project.run(&["build", "--on", "off"]).fails(1, &["is not available"]);
    assert!(project.stderr_of(0, &["create"]).contains(" on other"));
    assert!(!project.stderr_of(0, &["create"]).contains(" on other"));
    let listed = crate::shared::json::listed(&project, "image-ls", &format!("image ls {image}"));
    assert_eq!(listed.len(), 1);
    assert_eq!(listed[0]["InUse"], true);
}

#[test]
fn pull_policies_follow_the_registry() {
    let address = TcpListener::bind("127.0.0.1:0")
        .unwrap()
        .local_addr()
        .unwrap()
        .to_string();
    let image = format!("{address}/app");
    let project = crate::shared::one_engine::project(
        "registry",
        &format!("services: {{app: {{image: '{image}', init: true, command: sleep 600, network_mode: none}}}}"),
    );
    project.write(
        "build.yaml",
        &format!("services: {{app: {{image: '{image}', build: .}}}}"),
    );
    // An engine stores the time of the last tag for each image, not for each name. With `busybox`
    // as the old version, a tag of another test would count as a pull.
    let old = format!("{}-old", project.name);
    project.cleanup.container(&project.name).image(&image).image(&old);
    project.write("Dockerfile", &format!("FROM busybox\nENV VERSION={old}\n"));
    docker(&["build", "--quiet", "--tag", &old, project.folder().to_str().unwrap()]);
    project.write("Dockerfile", "FROM busybox\nENV VERSION=2\n");
    docker(&["tag", &old, &image]);
    project
        .run(&["up", "-d", "--pull", "always"])
        .fails(1, &["cannot be pulled"]);
    project.run(&["pull"]).fails(1, &["cannot be pulled"]);
    project.hoist(&["pull", "--ignore-pull-failures"]);
    project.hoist(&["pull", "--policy", "missing"]);
    project.hoist(&["up", "-d", "--pull", "app"]);

    let listen = format!("REGISTRY_HTTP_ADDR={address}");
    docker(&[
        "run",
        "-d",
        "--network=host",
        "--name",
        &project.name,
        "-e",
        &listen,
        "registry:3",
    ]);
    wait_for("the registry", Duration::from_secs(30), || get(&address, "/v2/"));
    project.hoist(&["-f", "build.yaml", "build", "--push"]);
    docker(&["tag", &old, &image]);
    let id = || project.local_containers("app")[0]["Id"].as_str().unwrap().to_owned();
    project.hoist(&["up", "-d", "--pull", "always"]);
    let updated = id();
    inside(&updated, "test $VERSION = 2");
    project.hoist(&["up", "-d", "--pull=always"]);
    assert_eq!(id(), updated);
    docker(&["tag", &old, &image]);
    project.hoist(&["pull"]);
    assert!(docker(&["image", "inspect", &image]).contains("VERSION=2"));

    // Tagging counts as a pull, as in Docker Compose.
    docker(&["tag", &old, &image]);
    let up_with = |policy: &str| {
        project.write("policy.yaml", &format!("services: {{app: {{pull_policy: {policy}}}}}"));
        project.hoist(&["-f", "compose.yaml", "-f", "policy.yaml", "up", "-d"]);
        docker(&["image", "inspect", &image])
    };
    assert!(!up_with("daily").contains("VERSION=2"));
    std::thread::sleep(Duration::from_secs(1));
    let pulled = up_with("every_1s");
    inside(&id(), "test $VERSION = 2");
    assert_eq!(up_with("daily"), pulled, "the pull is recorded, and not repeated");

    let pinned = format!(
        "@{}",
        docker(&["image", "inspect", "--format", "{{index .RepoDigests 0}}", &image])
            .split_once('@')
            .unwrap()
            .1
    );
    let expected = format!("{image}{pinned}\n");
    assert_eq!(
        project.hoist(&["config", "--resolve-image-digests", "--images"]),
        expected
    );
    project.hoist(&["config", "--lock-image-digests", "-o", "compose.override.yaml"]);
    assert_eq!(project.hoist(&["config", "--images"]), expected);
}
