//! Attacks the ingress from another project of the same pool, and searches the pool for secrets.

use std::panic::{AssertUnwindSafe, catch_unwind};

use hoist_test_support::{CommandResult, LocalHost, Project, get, inside, run, try_inside};
use serde_json::json;

use crate::security::markers::{self, Markers};
use crate::security::{forged_objects, project};

/// The pool with the victim's project, and the attacker's project `evil`.
struct Pool {
    project: Project,
    host: LocalHost,
    markers: Markers,
}

fn file(project: &Project, routes: &str) -> String {
    format!(
        "
x-hosts: {{lab: {{count: 1, local: {{image: hoist-test-host}}}}}}
x-pool: {{name: {}}}
services:
  web:
    image: busybox
    stop_grace_period: 0s
    command: [sh, -c, 'echo $COMPOSE_PROJECT_NAME >/index.html; httpd -f -p 8000']
    x-ingress: {routes}
",
        project.name
    )
}

impl Pool {
    /// Runs a command for the attacker's project, with more lines in its file.
    fn evil(&self, more: &str, command: &str) -> CommandResult {
        self.project.write(
            "evil.yaml",
            &(file(&self.project, "{port: 8000, path: /index.html}") + more),
        );
        run(&mut self.project.command_of("evil", &["-f", "evil.yaml", command]))
    }

    fn container(&self, service: &str) -> String {
        let label = format!("label=com.docker.swarm.service.name={service}");
        self.host.docker(&["ps", "--quiet", "--latest", "--filter", &label])
    }

    fn exec(&self, service: &str, script: &str) -> CommandResult {
        try_inside(
            &self.host.id,
            &format!("docker exec {} sh -c '{script}'", self.container(service)),
        )
    }

    fn addresses(&self, service: &str) -> Vec<String> {
        let format = "{{range .NetworkSettings.Networks}}{{.IPAddress}} {{end}}";
        let listed = self
            .host
            .docker(&["inspect", "--format", format, &self.container(service)]);
        listed.split_whitespace().map(str::to_owned).collect()
    }

    #[track_caller]
    fn assert_serves(&self, path: &str, project: &str) {
        let answer = get(&format!("{}:80", self.host.address), path).unwrap();
        assert!(answer.contains(project), "{answer}");
    }
}

#[test]
fn projects_of_a_pool_get_nothing_from_each_other() {
    let mut project = project("routes");
    let markers = Markers::place(&mut project);
    let routes = "[{port: 8000}, {port: 8000, host: shop.example.org, tls: {cert: site.pem}}]";
    project.compose(&(file(&project, routes) + markers::SERVICES));
    markers.run(&project, &[], "up").succeeds();
    let host = project.hosts().remove(0);
    let pool = Pool { project, host, markers };
    pool.evil("", "up").succeeds();
    pool.assert_serves("/", &pool.project.name);
    pool.assert_serves("/index.html", "evil");
    let attacks = [
        haproxy_has_no_privileges,
        replica_cannot_reach_another_project,
        replica_cannot_pose_as_a_listener,
        file_cannot_join_a_network_of_the_ingress,
        secrets_appear_nowhere_in_a_pool,
        forged_claims_are_skipped,
    ];
    // Report all successful attacks, not only the first one.
    let successful = attacks
        .iter()
        .filter(|attack| catch_unwind(AssertUnwindSafe(|| attack(&pool))).is_err());
    assert_eq!(successful.count(), 0);
}

fn haproxy_has_no_privileges(pool: &Pool) {
    for service in ["hoist-ingress", "hoist-ingress-80"] {
        let status = pool.exec(service, "grep -E \"^(Uid|Cap)\" /proc/1/status").stdout;
        for expected in ["Uid:\t65534\t65534", "CapBnd:\t0000000000000000"] {
            assert!(status.contains(expected), "{status}");
        }
        pool.exec(service, "touch /tmp/file").fails(1, &["Read-only"]);
        assert_eq!(pool.exec(service, "cat /proc/sys/net/ipv4/ip_forward").stdout, "0\n");
    }
}

fn replica_cannot_reach_another_project(pool: &Pool) {
    let request = |address: &str| {
        pool.exec("evil_web", &format!("timeout 2 wget -q -O - {address}:8000"))
            .stdout
    };
    assert_eq!(request(&pool.addresses("evil_web")[0]), "evil\n");
    for address in pool.addresses(&format!("{}_web", pool.project.name)) {
        assert!(!request(&address).contains(&pool.project.name), "{address} answers");
    }
}

fn replica_cannot_pose_as_a_listener(pool: &Pool) {
    let request = r"PROXY TCP4 192.0.2.1 192.0.2.2 1 80\r\nGET / HTTP/1.0\r\n\r\n";
    pool.exec("evil_web", "ping -c 1 hoist-ingress").succeeds();
    let script = format!("(printf \"{request}\"; sleep 1) | nc -w 2 hoist-ingress 80");
    assert_eq!(pool.exec("evil_web", &script).stdout, "");
}

fn file_cannot_join_a_network_of_the_ingress(pool: &Pool) {
    for name in [
        "hoist-ingress".to_owned(),
        hoist::plan::ingress::network_of(&pool.project.name),
    ] {
        let spy = "  spy: {image: busybox, command: sleep 600, networks: [other]}";
        let result = pool.evil(
            &format!("{spy}\nnetworks: {{other: {{name: {name}, external: true}}}}"),
            "up",
        );
        assert_eq!(pool.container("evil_spy"), "");
        result.fails(12, &["is reserved for the ingress"]);
    }
}

fn secrets_appear_nowhere_in_a_pool(pool: &Pool) {
    for command in [
        "hosts ls",
        "hosts ls --format json",
        "hosts up",
        "hosts trust",
        "rebalance",
        "recover",
        "audit",
        "pki status",
        "pki migrate",
        "pki protect --none",
    ] {
        pool.markers.run(&pool.project, &[], command).succeeds();
    }
    pool.markers.search_commands(&pool.project);
    pool.markers.search_host(&pool.host);
}

fn forged_claims_are_skipped(pool: &Pool) {
    let certificate = inside(
        &pool.host.id,
        "docker secret ls --format '{{.Name}}' | grep -e -ingress-",
    );
    let injected = "a }\n    http-request return status 418 if { always_true";
    let forged = [
        (
            "forged_key",
            json!({"port": 1, "listen": 8443, "protocol": "tcp", "certificate": certificate}),
        ),
        (
            "forged_rule",
            json!({"port": 1, "listen": 80, "protocol": "http", "hosts": [injected]}),
        ),
    ];
    for (name, route) in &forged {
        let (project, service) = name.split_once('_').unwrap();
        pool.host.docker(&[
            "service",
            "create",
            "--detach",
            "--no-resolve-image",
            "--replicas=0",
            "--name",
            name,
            &format!("--label=com.docker.compose.project={project}"),
            &format!("--label=com.docker.compose.service={service}"),
            &format!("--label=dev.hoist.ingress=[{route}]"),
            "busybox",
        ]);
    }
    // The attacker has the pool key, so only the validation stops the claims.
    let signing = forged_objects::sign_existing(&pool.project);
    tokio::runtime::Runtime::new().unwrap().block_on(signing);
    // This changes the routers.
    let result = pool.evil("", "down");
    let configuration = pool.exec("hoist-ingress", "cat /etc/hoist/haproxy.cfg");
    for (name, _) in forged {
        assert!(
            !configuration.succeeds().stdout.contains(name),
            "the routers serve `{name}`"
        );
        assert!(result.succeeds().stderr.contains(name), "{result}");
    }
    pool.assert_serves("/index.html", &pool.project.name);
    assert!(!pool.host.docker(&["network", "ls"]).contains("hoist-ingress_evil"));
}
