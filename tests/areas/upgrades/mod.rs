//! Tests `hoist upgrade` and `up --upgrade` on three hosts, while clients in the cluster send
//! requests all the time.

mod in_service;
mod killed;
mod releases;
mod rolling;
mod update_pace;

use std::time::Duration;

use hoist_test_support::{Project, pool_resources, run};

/// The servers answer for 4 seconds after the stop signal. Clients that have just resolved the name
/// still connect, and busy hosts learn late that the address has changed.
///
/// Healthchecks and requests are not more frequent than necessary, and `start_period` is long
/// enough for busy hosts. Each probe starts a process, and too many of them would overload the
/// hosts.
const COMPOSE: &str = "
x-hosts: {lab: {count: 3, local: {image: hoist-test-host}}}
x-server: &server
  image: busybox:latest
  command:
    - sh
    - -c
    - |
      test -z \"$$EXITS\" || exit $$EXITS
      echo $$VERSION > /tmp/index.html
      trap 'sleep 4; exit 0' TERM
      httpd -f -p 8080 -h /tmp & wait
  healthcheck: {test: [CMD, wget, -q, -O, /dev/null, 'http://127.0.0.1:8080/'], interval: 1s, retries: 2, start_period: 10s}
x-caller: &caller
  image: busybox:latest
  init: true
  command:
    - sh
    - -c
    - 'while :; do wget -q -T 20 -O - http://$$CALLED:8080/ 2>&1 || echo failed at $$(date +%T); sleep 0.1; done'
services:
  blue:
    <<: *server
    environment: {VERSION: blue}
    networks: {default: {aliases: [shop]}}
  green:
    <<: *server
    environment: {VERSION: green}
    profiles: [next]
  ill:
    <<: *server
    healthcheck: {test: [CMD, 'false'], interval: 500ms, retries: 2}
    profiles: [next]
  site:
    <<: *server
    image: \"${SITE_IMAGE:-busybox:latest}\"
    environment: {VERSION: \"site-${VERSION:-1}\", BROKEN: \"${BROKEN:-}\", EXITS: \"${EXITS:-}\"}
    healthcheck:
      test: [CMD-SHELL, 'test -z \"$$BROKEN\" && wget -q -O /dev/null http://127.0.0.1:8080/']
      interval: 1s
      retries: 2
      start_period: \"${COMES_UP:-10s}\"
    deploy:
      replicas: 3
      placement: {constraints: [\"${PLACED:-node.platform.os == linux}\"]}
      update_config: {parallelism: 1, monitor: 500ms, failure_action: pause, order: start-first}
      rollback_config: {parallelism: 2, monitor: 500ms, order: start-first}
  caller:
    <<: *caller
    environment: {CALLED: shop}
    depends_on: {blue: {condition: service_healthy}}
  visitor:
    <<: *caller
    environment: {CALLED: site}
    depends_on: {site: {condition: service_healthy}}
";

/// Returns the number of answered requests of a caller, and the log lines of its failed requests.
fn answers(project: &Project, caller: &str) -> (usize, Vec<String>) {
    // `Project::run` would print thousands of log lines and hide the failure.
    let log = run(&mut project.command(&["logs", "--no-log-prefix", caller]));
    assert_eq!(log.code, Some(0), "{}", log.stderr);
    let servers = ["blue", "green", "site-"];
    let (answered, failed): (Vec<&str>, Vec<&str>) = log
        .stdout
        .lines()
        .partition(|line| servers.iter().any(|server| line.starts_with(server)));
    (answered.len(), failed.into_iter().map(str::to_owned).collect())
}

/// Asserts that no request of the callers failed, and that `down` removes all resources of the
/// pool.
fn finish_without_failed_requests(project: &Project, callers: &[&str]) {
    std::thread::sleep(Duration::from_secs(1));
    for caller in callers {
        let (answered, failed) = answers(project, caller);
        println!("{caller}: {answered} requests answered, {} failed", failed.len());
        assert!(answered > 200, "{caller}: {answered}");
        assert_eq!(failed, Vec::<String>::new(), "{caller}");
    }
    project.hoist(&["down", "--hosts", "-v"]);
    assert_eq!(pool_resources(&project.name), [""; 0]);
}
