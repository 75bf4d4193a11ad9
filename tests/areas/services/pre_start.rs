//! Tests `pre_start` on one engine, and with both runtimes of a pool.

use hoist_test_support::Project;

use crate::shared::projects::empty_project;

/// The hook and each replica add a line to a file in a volume.
fn write(project: &Project, top: &str, more: &str, version: &str, ending: &str) {
    project.compose(&format!(
        "{top}
x-all: &all {{image: busybox, init: true}}
services:
  db: {{<<: *all, command: httpd -f -h /etc}}
  web:
    <<: *all
    {more}
    depends_on: [db]
    environment: {{VERSION: '{version}'}}
    secrets: [word]
    volumes: ['data:/data']
    command: [sh, -c, 'echo web$$VERSION >>/data/log; exec sleep 1d']
    pre_start:
      - command: [sh, -c, 'wget -qO /dev/null db/hosts && echo $$(cat /run/secrets/word)$$VERSION >>/data/log']
      - {{image: 'debian:12', command: [bash, -c, '{ending}']}}
secrets: {{word: {{file: word}}}}
volumes: {{data: {{}}}}"
    ));
}

fn hooks_run_once_for_each_version(project: &Project, top: &str, more: &str) {
    let news = || project.hoist(&["exec", "web", "sh", "-c", "xargs </data/log; : >/data/log"]);
    project.write("word", "hook");
    write(project, top, more, "1", "true");
    project.hoist(&["up"]);
    assert_eq!(news(), "hook1 web1\n");
    assert!(project.hoist(&["plan"]).contains("nothing to do"));
    project.hoist(&["scale", "web=2"]);
    project.hoist(&["up", "--scale", "web=1"]);
    assert_eq!(news(), "web1\n");

    write(project, top, more, "2", "echo no such table; exit 3");
    assert!(project.hoist(&["plan"]).contains("web.pre_start[1]"));
    project
        .run(&["up"])
        .fails(32, &["`pre_start[1]` failed", "code 3", "no such table"]);
    assert_eq!(news(), "hook2\n");
    assert_eq!(project.hoist(&["exec", "web", "sh", "-c", "echo $VERSION"]), "1\n");

    write(project, top, more, "2", "trap exit TERM; sleep 600 & wait");
    project.signal_when("running pre_start[1]", "-INT", &["up"]).exits(130);
    write(project, top, more, "2", "true");
    project.hoist(&["up"]);
    assert_eq!(news(), "hook2 hook2 web2\n");
    assert_eq!(project.ps(&[]).len(), 2);
    assert!(project.hoist(&["plan"]).contains("nothing to do"));
    project.hoist(&["down", "-v"]);
}

#[test]
fn hooks_run_on_one_engine() {
    hooks_run_once_for_each_version(&empty_project("pre-start"), "", "");
}

#[test]
fn hooks_run_with_both_runtimes_of_a_pool() {
    let (project, hosts) = (
        empty_project("pre-start-pool"),
        "x-hosts: {lab: {local: {image: hoist-test-host}}}",
    );
    hooks_run_once_for_each_version(&project, hosts, "");
    hooks_run_once_for_each_version(&project, hosts, "x-runtime: container");
}
