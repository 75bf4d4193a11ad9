//! Keeps responses open while the routers are replaced.

use hoist_test_support::{LocalHost, inside, run};

use crate::shared::ca::Ca;
use crate::shared::clients::Clients;
use crate::shared::expect::{assert_has, until};
use crate::shared::site::Site;
use crate::shared::stream::Stream;

const STREAM: &str = "https://shop.test/stream";

/// Returns the containers, the newest first.
fn routers(host: &LocalHost) -> Vec<String> {
    let listed = host.docker(&[
        "ps",
        "--quiet",
        "--filter",
        "label=com.docker.swarm.service.name=hoist-ingress",
    ]);
    listed.lines().map(str::to_owned).collect()
}

#[test]
fn streams_outlive_three_changes_of_routes() {
    streams_outlive(3, false);
}

#[test]
#[ignore = "soak: a renewal on a real clock"]
fn streams_outlive_ten_changes_of_routes_and_a_renewal() {
    streams_outlive(10, true);
}

/// The last change is a `down`.
fn streams_outlive(changes: usize, renews: bool) {
    let lifetime = if renews { 300 } else { 90 * 24 * 3600 };
    let site = Site::new("streams", 3, |project| Ca::start(project, 244, 13, lifetime));
    let Site { project, ca, hosts, .. } = &site;
    ca.point("shop.test", &hosts[0].address);
    site.up();
    site.until_valid("shop.test", 0);
    let clients = Clients::start(&site, None);
    let mut streams = Vec::from_iter(
        hosts
            .iter()
            .map(|host| Stream::open(&site.project, host, STREAM, "--http1.1")),
    );
    let of_blog = |words: &[&str]| {
        run(&mut project.command_of("blog", &[&["-f", "blog.yaml"], words].concat()))
            .succeeds()
            .output()
    };
    for number in 0..changes - 1 {
        project.write(
            "blog.yaml",
            &format!(
                "x-hosts: {{lab: {{count: 3, local: {{image: hoist-test-host}}}}}}\nx-pool: {{name: {}, {}}}
services: {{web: {{image: busybox, init: true, command: [httpd, -f], x-ingress: {{port: 80, host: b{number}.test}}}}}}",
                project.pool(),
                ca.settings()
            ),
        );
        of_blog(&["up"]);
        streams.push(Stream::open(&site.project, &hosts[number % 3], STREAM, "--http2"));
    }
    assert!(!of_blog(&["scale", "web=0"]).contains("hoist-ingress"));
    assert_has(&of_blog(&["down"]), &["former routers still have connections"]);
    if renews {
        until("a renewal", 300, || clients.certificates() > 1);
    }
    std::thread::sleep(std::time::Duration::from_secs(10));
    clients.end();
    let sizes = Vec::from_iter(streams.iter().map(Stream::size));
    until("the next part of each stream", 20, || {
        streams.iter().zip(&sizes).all(|(own, size)| own.size() > *size)
    });

    project.hoist(&["plan", "--exit-code"]);
    for command in ["status", "doctor"] {
        let output = project.run(&[command]).output();
        assert!(!output.contains("ingress") && !output.contains("error"), "{output}");
    }
    unhealthy_router_is_replaced_despite_a_stream(&site);
    project.hoist(&["hosts", "drain", &hosts[1].name]);
    until("an empty host", 10, || routers(&hosts[1]).is_empty());
    project.hoist(&["down"]);
    assert!(hosts.iter().all(|host| routers(host).is_empty()));
    assert!(!hosts[0].docker(&["network", "ls"]).contains("hoist-ingress"));
}

fn unhealthy_router_is_replaced_despite_a_stream(site: &Site) {
    let host = &site.hosts[0];
    let (_stream, router) = (
        Stream::open(&site.project, host, STREAM, "--http1.1"),
        routers(host).remove(0),
    );
    let process = &host.inspect("container", &router)["State"]["Pid"];
    inside(
        &host.id,
        &format!(
            "nsenter --target {process} --net ip address del 127.0.0.1/8 dev lo; nsenter --target {process} --net ip route add unreachable 127.0.0.1"
        ),
    );
    until("its end", 120, || !routers(host).contains(&router));
}
