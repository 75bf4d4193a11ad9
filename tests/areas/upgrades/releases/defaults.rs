//! Releases a file without tuning, on engines that know `start_interval`.

use super::{addresses, serves};
use crate::shared::expect::assert_has;
use crate::shared::load::Load;
use crate::shared::projects::project;

/// No release would end if it waited for this check, or for the grace period of `web`.
const DOCKERFILE: &str = r#"FROM busybox
ARG V
RUN mkdir /www && echo $V >/www/index.html
HEALTHCHECK --interval=1h CMD wget -q -O /dev/null http://127.0.0.1/
CMD ["httpd", "-f", "-h", "/www"]"#;

const SERVICES: &str = "
services:
  worker: {build: &app {context: app, args: [V]}, init: true, healthcheck: {disable: true}}
  web:
    build: *app
    pre_start: [{command: [grep, -v, '3', /www/index.html]}]
    stop_grace_period: 1h
    deploy: {replicas: 3}
    x-ingress: {port: 80}";

#[test]
fn release_waits_for_its_migration_and_for_no_timer() {
    let tag = if std::env::var("HOSTS_DOCKER").is_ok_and(|own| !own.is_empty()) {
        "latest"
    } else {
        "13"
    };
    let hosts = format!("x-hosts: {{lab: {{count: 2, local: {{image: 'hoist-test-host:{tag}'}}}}}}");
    let project = project("defaults", &(hosts + SERVICES));
    for service in ["web", "worker"] {
        project.cleanup.image(&format!("{}-{service}", project.name));
    }
    project.write("app/Dockerfile", DOCKERFILE);
    let up = |version| {
        project.run_with(
            &[("V", version)],
            &["up", "--build", "--timings", "--wait-timeout", "90"],
        )
    };
    let versions = || ["web", "worker"].map(|service| project.hoist(&["exec", service, "cat", "/www/index.html"]));
    up("1").succeeds();
    let plan = project.run_with(&[("V", "2")], &["plan", "--build"]);
    assert_has(
        &plan.stdout,
        &["after web.pre_start", "together after a trial", "start_interval"],
    );

    let load = Load::on(&addresses(&project), "shop.example.org", "/");
    let output = up("2").succeeds().output();
    assert!((0..10).all(|_| serves(&project, "2")));
    assert_has(
        &output,
        &[
            "serves all requests",
            "`web`: pre_start[0]",
            "replica 3: start until healthy",
            "replica 3: stop (continues)",
        ],
    );
    assert_eq!(versions(), ["2\n"; 2]);
    project.run_with(&[("V", "2")], &["plan", "--exit-code"]).succeeds();
    project.hoist(&["status"]);

    assert_has(up("3").error(), &["pre_start"]);
    assert_eq!(versions(), ["2\n"; 2]);
    assert_has(&project.hoist(&["status"]), &["has failed at", "those of revision 2"]);
    let tally = load.end();
    assert_eq!(tally.failures, 0, "{:#?}", tally.reasons);
    for host in project.hosts() {
        hoist_test_support::docker(&["kill", &host.id]);
    }
}
