//! Tests two Compose files with the same project name. Each command changes only the services of
//! its own file.

use hoist_test_support::{LocalHost, Project, docker, run};

use crate::shared::projects::empty_project;

const TINY: &str = "image: busybox:latest, init: true, command: [sleep, '600']";

/// Lists the project's containers, networks and volumes on the local engine, with the project name
/// removed from their names.
fn remaining(project: &Project) -> Vec<String> {
    let label = format!("label=com.docker.compose.project={}", project.name);
    let lists: [&[&str]; 3] = [
        &["ps", "--all", "--format", "{{.Names}}"],
        &["network", "ls", "--format", "{{.Name}}"],
        &["volume", "ls", "--format", "{{.Name}}"],
    ];
    let mut names: Vec<String> = Vec::new();
    for list in lists {
        let listed = docker(&[list, &["--filter", &label]].concat());
        let mut listed: Vec<String> = listed.lines().map(|name| name.replace(&project.name, "")).collect();
        listed.sort();
        names.extend(listed);
    }
    names
}

#[test]
fn down_keeps_resources_of_another_compose_file() {
    let project = empty_project("files");
    project.write(
        "a.yaml",
        &format!(
            "services: {{web: {{{TINY}, volumes: ['page:/page', 'both:/both']}}}}\nvolumes: {{page: {{}}, both: {{}}}}"
        ),
    );
    project.write(
        "b.yaml",
        &format!(
            "services: {{mail: {{{TINY}, volumes: ['post:/post', 'both:/both'], networks: [default, apart]}}}}
volumes: {{post: {{}}, both: {{}}}}
networks: {{apart: {{}}}}"
        ),
    );
    let of_web = ["-web-1", "_default", "_both", "_page"];
    project.hoist(&["-f", "a.yaml", "up"]);
    assert_eq!(remaining(&project), of_web);
    project.hoist(&["-f", "b.yaml", "up"]);
    assert_eq!(remaining(&project).len(), 7);

    project.hoist(&["-f", "b.yaml", "down", "-v"]);
    assert_eq!(remaining(&project), of_web);

    project.hoist(&["-f", "b.yaml", "up"]);
    project.hoist(&["-f", "b.yaml", "down", "-v", "--remove-orphans"]);
    assert_eq!(remaining(&project), ["_page"]);

    // With only the project name, `down` removes the whole project. The last revision defines the
    // order in which services stop.
    let page = format!("page: {{{TINY}, depends_on: [store]}}");
    project.write("c.yaml", &format!("services: {{{page}, store: {{{TINY}}}}}"));
    project.hoist(&["-f", "a.yaml", "up"]);
    project.hoist(&["-f", "c.yaml", "up"]);
    let messages = project.stderr_of(0, &["--progress", "plain", "down", "-v"]);
    let at = |line: &str| {
        let words = |found: &str| found.split_whitespace().collect::<Vec<_>>().join(" ");
        messages
            .lines()
            .position(|found| words(found).starts_with(line))
            .unwrap_or_else(|| panic!("{line}: {messages}"))
    };
    assert!(at("service page removed") < at("service store removing"), "{messages}");
    assert_eq!(remaining(&project), [""; 0]);
}

/// Tests the same on a pool that another test has created.
pub fn check_on_pool(project: &Project, host: &LocalHost) {
    let file = |service: &str, config: &str| {
        format!(
            "x-hosts: {{lab: {{count: 1, local: {{image: hoist-test-host}}}}}}
services: {{{service}: {{{TINY}, volumes: ['{service}:/data'], configs: [{config}]}}}}
volumes: {{{service}: {{}}}}
configs: {{{config}: {{content: of {service}}}}}"
        )
    };
    project.write("a.yaml", &file("web", "page"));
    project.write("b.yaml", &file("mail", "post"));
    let named = |kind: &str| {
        let listed = host.docker(&[kind, "ls", "--format", "{{.Name}}"]);
        let own = listed.lines().filter_map(|name| name.strip_prefix(&project.name));
        let mut names: Vec<String> = own.map(|name| name.chars().take(5).collect()).collect();
        names.sort();
        names
    };
    let all = || ["service", "volume", "config", "network"].map(named).concat();
    project.hoist(&["-f", "a.yaml", "up"]);
    let (web, of_web) = (host.running("web"), all());
    assert_eq!(of_web, ["_web", "_web", "_page", "_defa"]);
    project.hoist(&["-f", "b.yaml", "up"]);
    assert_eq!(all().len(), 7);

    let refused = project.run(&["-f", "b.yaml", "down", "-v", "--hosts"]);
    let other_services = "still has running services that are not in the file: `web`";
    assert!(refused.exits(14).stderr.contains(other_services), "{refused}");
    assert_eq!(host.running("mail").len(), 1);

    project.hoist(&["-f", "b.yaml", "down", "-v"]);
    assert_eq!(named("service"), ["_web"]);
    assert_eq!(named("volume"), ["_web"]);
    assert_eq!(named("network"), ["_defa"]);
    assert_eq!(host.running("web"), web);

    // `down` keeps a network while another project uses it.
    let other_project = |words: &[&str]| {
        let name = format!("{}-other", project.name);
        let words = [&["-f", "other.yaml"], words].concat();
        run(&mut project.command_of(&name, &words)).succeeds();
    };
    project.write(
        "other.yaml",
        &format!(
            "x-hosts: {{lab: {{count: 1, local: {{image: hoist-test-host}}}}}}
x-pool: {{name: {0}}}
services: {{next: {{{TINY}}}}}
networks: {{default: {{name: {0}_default, external: true}}}}",
            project.name
        ),
    );
    other_project(&["up"]);
    project.hoist(&["-f", "a.yaml", "down", "-v"]);
    assert_eq!(["volume", "config", "network"].map(named).concat(), ["_defa"]);
    other_project(&["down"]);
    project.hoist(&["-f", "a.yaml", "down"]);
    assert_eq!(all(), [""; 0]);
}
