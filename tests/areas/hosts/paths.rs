//! Tests that no host joins, and no network is created, while traffic could not pass.

use hoist::hosts::Host;
use hoist_test_support::{Cleanup, engine_start, inside};

use crate::shared::bare_hosts::{self, CLAIM_ESP};
use crate::shared::projects::empty_project;

/// Writes another version of the same length into the program.
const CLAIM_VERSION: &str =
    "sed -i.real s/20.10.24+dfsg1/29.1.3+claimed/g /usr/sbin/dockerd && systemctl restart docker";

fn while_dropped<T>(host: &Host, traffic: &str, action: impl FnOnce() -> T) -> T {
    inside(&host.id, &format!("iptables -I INPUT -p {traffic} -j DROP"));
    let result = action();
    inside(&host.id, &format!("iptables -D INPUT -p {traffic} -j DROP"));
    result
}

#[test]
fn dropped_traffic_and_mixed_engines_are_refused() {
    let (cleanup, other_pool) = (Cleanup::default(), format!("t-paths-metal-{}", std::process::id()));
    cleanup.pool(&other_pool);
    let project = empty_project("paths");
    let provider = bare_hosts::provider(&project.path("machines"));
    let names = ["metal-1", "metal-2"].map(|name| (name, "hoist-test-host:12"));
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let hosts = runtime.block_on(bare_hosts::create(&provider, &other_pool, &names));
    let write = |pool: &str| {
        let (entries, web) = (
            bare_hosts::ssh_entries(&hosts),
            "{image: busybox, init: true, command: sleep 1d}",
        );
        project.compose(&format!(
            "x-hosts:\n  site:\n    ssh:\n{entries}x-pool: {{{pool}}}\nservices: {{web: {web}}}"
        ));
    };
    let (first, second, up) = (&hosts[0], &hosts[1], || project.run(&["up"]));
    inside(&first.id, "systemctl start docker");
    hosts.iter().for_each(|host| _ = inside(&host.id, CLAIM_ESP));

    write("");
    for (traffic, name) in [
        ("udp --dport 4789", "4789/udp"),
        ("tcp --dport 7946", "7946/tcp"),
        ("50", "ESP (IP protocol 50)"),
    ] {
        let (cause, fix) = (
            format!("host `site-2`: {name} from site-1 does not arrive"),
            format!("allow {name}"),
        );
        while_dropped(second, traffic, up).fails(28, &[&cause, &fix]);
    }
    inside(&second.id, CLAIM_VERSION);
    up().fails(
        28,
        &["Docker 29.1.3+claimed on site-2 exchanges no encrypted traffic with 20.10"],
    );
    inside(
        &second.id,
        "mv /usr/sbin/dockerd.real /usr/sbin/dockerd && systemctl reset-failed && systemctl restart docker",
    );
    assert_eq!(
        inside(&second.id, "docker info --format '{{.Swarm.LocalNodeState}}'"),
        "inactive"
    );

    write("encrypt: false");
    while_dropped(second, "50", || project.hoist(&["hosts", "up"]));
    while_dropped(first, "udp --dport 4789", up).fails(28, &["host `site-1`: 4789/udp from site-2"]);
    let started = engine_start(&first.id);
    assert!(!up().succeeds().stderr.contains("not tested"));

    // The first engine has run before Hoist came, so it keeps its settings for logs.
    let findings = project.hoist_json(&["doctor", "--format", "json"]);
    let of_logs = findings
        .as_array()
        .unwrap()
        .iter()
        .filter(|finding| finding["check"] == "logs");
    assert!(
        of_logs.map(|finding| &finding["subject"]).any(|host| host == "site-1"),
        "{findings:#}"
    );

    inside(
        &first.id,
        "docker network create --driver overlay --opt encrypted secret",
    );
    write("encrypt: false, docker: {version: 29.1.3}");
    up().fails(28, &["its engine cannot change before the others", "--all-at-once"]);
    assert_eq!(engine_start(&first.id), started);
}
