//! Tests the pull-through cache of a pool, with a local registry in the place of Docker Hub.

use std::net::TcpStream;

use hoist_test_support::{docker, inside};

use crate::shared::projects::empty_project;
use crate::shared::registry::Registry;

fn compose(hosts: u8, mirror: &str) -> String {
    format!(
        "
x-hosts: {{node: {{count: {hosts}, local: {{image: hoist-test-host}}}}}}
x-pool: {{registry_mirror: {mirror}}}
services:
  app: {{image: hoist-test/cached, init: true, command: sleep 600, deploy: {{mode: global}}}}
"
    )
}

#[test]
fn hosts_share_one_download_through_the_mirror() {
    let project = empty_project("cache");
    let registry = Registry::start(&project.name, 215, false);
    let pushed = format!("{}/hoist-test/cached", registry.loopback);
    docker(&["tag", "busybox", &pushed]);
    docker(&["push", &pushed]);
    docker(&["image", "rm", &pushed]);
    let downloads = || {
        let requests = registry.requests().into_iter();
        requests
            .filter(|line| line.starts_with("GET") && line.contains("/blobs/"))
            .count()
    };
    let mirror = format!("{{upstream: 'http://{}'}}", registry.address);
    project.compose(&compose(1, &mirror));
    assert!(project.hoist(&["plan"]).contains("hoist-registry-mirror"));
    project.hoist(&["up"]);
    assert_ne!(downloads(), 0);
    assert!(project.hoist(&["plan"]).contains("nothing to do"));

    project.compose(&compose(2, &mirror));
    project.hoist(&["up"]);
    assert_eq!(downloads(), 0, "the new host has the image from the cache");
    for host in project.hosts() {
        assert_eq!(host.running("app").len(), 1);
        inside(&host.id, "bash -c ': </dev/tcp/127.0.0.1/987'");
        for port in [987, 5000] {
            assert!(TcpStream::connect((host.address.as_str(), port)).is_err(), "{port}");
        }
    }

    // The volumes of the mirror do not keep a host from being removed.
    project.compose(&compose(1, &mirror));
    project.hoist(&["up"]);
    let [host] = &project.hosts()[..] else {
        panic!("one host must be left")
    };

    project.compose(&compose(1, "false"));
    project.hoist(&["up"]);
    for kind in ["service", "volume", "network"] {
        assert_eq!(
            host.docker(&[kind, "ls", "--quiet", "--filter=label=dev.hoist.system"]),
            "",
            "{kind}"
        );
    }
    assert!(!host.docker(&["info"]).contains(":987"));
    assert!(project.hoist(&["plan"]).contains("nothing to do"));
}
