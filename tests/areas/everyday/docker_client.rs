//! Uses Hoist through the `docker` command, and `docker` through the contexts of Hoist.

use hoist_test_support::{CommandResult, Project, Running, run};

use crate::everyday::pool::Pool;
use crate::shared::one_engine::other_program;

const IDLE: &str = "services: {web: {image: busybox, init: true, command: [sleep, '600']}}";

fn docker(project: &Project, words: &[&str]) -> CommandResult {
    run(&mut other_program(project, "docker", words))
}

#[test]
fn plugin_follows_the_options_and_signals_of_docker() {
    let mut project = crate::shared::one_engine::project("plugin", IDLE);
    let plugins = project.path("docker/cli-plugins");
    std::fs::create_dir_all(&plugins).unwrap();
    std::os::unix::fs::symlink(crate::shared::one_engine::HOIST, plugins.join("docker-hoist")).unwrap();
    project.set("DOCKER_CONFIG", project.path("docker").to_str().unwrap());

    for words in [["hoist", "up", "--help"], ["help", "hoist", "up"]] {
        let help = docker(&project, &words);
        assert!(help.succeeds().stdout.contains("Usage: docker hoist up"), "{help}");
    }
    docker(&project, &["hoist", "up", "-d"]).succeeds();
    docker(&project, &["hoist", "exec", "web", "sh", "-c", "exit 7"]).exits(7);
    docker(
        &project,
        &["context", "create", "hoist", "--docker", "host=unix:///nowhere"],
    )
    .succeeds();
    for options in [["-H", "unix:///nowhere"], ["--context", "hoist"]] {
        let failed = docker(&project, &[&options[..], &["hoist", "stop"]].concat());
        assert!(failed.exits(1).stderr.contains("unix:///nowhere"), "{failed}");
    }

    // Only newer versions of `docker` have this socket, so the test takes their place.
    let listener = std::os::unix::net::UnixListener::bind(project.path("socket")).unwrap();
    let mut follow = other_program(
        &project,
        plugins.join("docker-hoist").to_str().unwrap(),
        &["hoist", "logs", "-f"],
    );
    follow.env("DOCKER_CLI_PLUGIN_ORIGINAL_CLI_COMMAND", "docker");
    let following = Running::start(follow.env("DOCKER_CLI_PLUGIN_SOCKET", project.path("socket")));
    drop(listener.accept().unwrap());
    following.wait();
    assert_eq!(project.local_containers("web")[0]["State"]["Running"], true);
}

pub fn contexts(pool: &Pool) {
    let project = pool.project("contexts", IDLE);
    let name = |host: &str| format!("{}-{host}", project.pool());
    let create = |name: &str| docker(&project, &["context", "create", name, "--docker", "host=unix:///other"]);
    create("other").succeeds();
    create(&name("lab-2")).succeeds();
    project
        .run(&["context", "export"])
        .fails(2, &["does not belong to this pool"]);
    docker(&project, &["context", "rm", &name("lab-2")]).succeeds();

    for _ in 0..2 {
        assert_eq!(project.hoist(&["context", "export"]).lines().count(), 3);
    }
    for host in project.hosts() {
        let printed = docker(
            &project,
            &["--context", &name(&host.name), "info", "--format", "{{.Name}}"],
        );
        assert_eq!(printed.succeeds().stdout.trim(), host.name);
    }
    project.hoist(&["context", "rm"]);
    assert_eq!(
        docker(&project, &["context", "ls", "--quiet"]).stdout,
        "default\nother\n"
    );
}
