//! Tests the MTU and the addresses of overlay networks on hosts whose interfaces drop large packets.

use std::time::Duration;

use hoist::hosts::{Host, HostKey};
use hoist_test_support::{Cleanup, Project, inside, try_inside, wait_for};

use crate::shared::bare_hosts;
use crate::shared::projects::empty_project;

const MTU: &str = "com.docker.network.driver.mtu";
const IDLE: &str = "image: busybox, init: true, stop_grace_period: 1s, command: [sleep, '9999']";
const FILE_SIZE: &str = "4194304";

struct Site {
    project: Project,
    machines: Vec<Host>,
}

impl Site {
    /// Writes a file with the first `hosts` machines. `server` and `client` share the default
    /// network, and one that ignores the hosts' MTU as Docker does.
    fn compose(&self, hosts: usize, networks: &str, more_services: &str) {
        let mut text = format!("x-pool: {{managers: 1, networks: {networks}}}\nx-hosts:\n  site:\n    ssh:\n");
        for Host { login, .. } in &self.machines[..hosts] {
            let HostKey::Pinned(key) = &login.host_key else {
                panic!("{login:?}")
            };
            let (user, identity) = (login.user.as_ref().unwrap(), login.identity_file.as_ref().unwrap());
            text += &format!(
                "      - {{host: {}, user: {user}, identity_file: {}, host_key: \"{key}\"}}\n",
                login.address,
                identity.display(),
            );
        }
        self.project.compose(&format!(
            "{text}networks:
  untuned: {{driver_opts: {{{MTU}: 1500}}}}
  small: {{ipam: {{config: [subnet: 10.99.0.0/29]}}}}
services:
  server:
    image: busybox
    init: true
    command: [sh, -c, 'head -c {FILE_SIZE} /dev/urandom >/file; echo hello >/short; exec httpd -f -h /']
    networks: {{default: {{aliases: [tuned]}}, untuned: {{aliases: [untuned]}}}}
    deploy: {{endpoint_mode: dnsrr, placement: {{constraints: [node.hostname == metal-1]}}}}
  client:
    {{{IDLE}, networks: [default, untuned], deploy: {{placement: {{constraints: [node.hostname == metal-2]}}}}}}
{more_services}"
        ));
    }

    fn on(&self, host: usize, script: &str) -> String {
        inside(&self.machines[host - 1].id, script)
    }

    /// Returns the id, the MTU option and the subnet of a network.
    fn network(&self, host: usize, name: &str) -> [String; 3] {
        let format = format!("{{{{.Id}}}},{{{{index .Options \"{MTU}\"}}}},{{{{(index .IPAM.Config 0).Subnet}}}}");
        let found = self.on(host, &format!("docker network inspect --format '{format}' {name}"));
        let fields: Vec<String> = found.split(',').map(str::to_owned).collect();
        fields.try_into().unwrap()
    }

    fn default_network(&self) -> [String; 3] {
        self.network(1, &format!("{}_default", self.project.name))
    }

    /// Returns the number of bytes that the client gets within the time limit.
    fn download(&self, url: &str, seconds: u32) -> String {
        let client = "$(docker ps --quiet --filter label=com.docker.compose.service=client)";
        let script = format!("docker exec {client} timeout {seconds} wget -q -O - http://{url} | wc -c");
        try_inside(&self.machines[1].id, &script).stdout.trim().to_owned()
    }

    fn wait_for_download(&self, url: &str, size: &str) {
        wait_for(url, Duration::from_secs(90), || {
            let bytes = self.download(url, 30);
            if bytes == size { Ok(()) } else { Err(bytes) }
        });
    }
}

#[test]
fn overlays_fit_the_hosts_and_their_addresses_are_counted() {
    let other_pool = format!("t-narrow-{}", std::process::id());
    let cleanup = Cleanup::default();
    cleanup.pool(&other_pool);
    let project = empty_project("overlay");
    let provider = bare_hosts::provider(&project.path("machines"));
    let names = ["metal-1", "metal-2", "metal-3"].map(|name| (name, "hoist-test-host"));
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let machines = runtime.block_on(bare_hosts::create(&provider, &other_pool, &names));
    let site = Site { project, machines };
    for (host, mtu) in [(1, 1500), (2, 1450), (3, 1400)] {
        // A virtual interface passes on oversized packets that are not segmented yet.
        site.on(host, &format!("ip link set eth0 mtu {mtu} gso_max_segs 1"));
    }

    overlapping_range_is_refused(&site);
    new_cluster_takes_the_least_mtu(&site);
    count_is_exact_at_the_limit(&site);
    later_host_changes_nothing_unasked(&site);
}

fn overlapping_range_is_refused(site: &Site) {
    site.on(2, "ip address add 10.64.7.1/24 dev eth0");
    site.compose(2, "{pool: 10.64.0.0/12}", "");
    let words = ["10.64.0.0/12", "overlaps the network 10.64.7.0/24 of host `site-2`"];
    site.project.run(&["up"]).fails(37, &words);
    assert_eq!(
        site.on(1, "docker info --format '{{.Swarm.LocalNodeState}}'"),
        "inactive"
    );
}

fn new_cluster_takes_the_least_mtu(site: &Site) {
    site.compose(2, "{}", "");
    let up = site.project.run(&["up"]);
    let output = up.succeeds().output();
    assert!(output.contains("_untuned` sends packets of 1500 bytes"), "{output}");
    for [_, mtu, subnet] in [site.network(1, "ingress"), site.default_network()] {
        assert_eq!(mtu, "1450");
        assert!(subnet.starts_with("10.128.") && subnet.ends_with("/20"), "{subnet}");
    }
    // Each host has set up the new ingress network, with the header of VXLAN subtracted once.
    for host in [1, 2] {
        let links = site.on(host, "nsenter --net=/run/docker/netns/ingress_sbox ip -o link");
        assert!(links.contains(" mtu 1400 "), "{links}");
    }
    assert_eq!(site.network(2, "docker_gwbridge")[1], "1450");
    assert_eq!(site.network(2, "bridge")[1], "1450");

    site.wait_for_download("tuned/file", FILE_SIZE);
    site.wait_for_download("untuned/short", "6");
    let bytes = site.download("untuned/file", 10);
    println!("with Docker's MTU: {bytes} of {FILE_SIZE} bytes in 10 s");
    assert!(bytes.parse::<u32>().unwrap() < 10_000, "{bytes}");
}

/// The network has five addresses, and each of the two hosts takes one.
fn count_is_exact_at_the_limit(site: &Site) {
    let compose = |replicas: u32, version: u32| {
        let deploy = format!("replicas: {replicas}, endpoint_mode: dnsrr, update_config: {{order: start-first}}");
        let service = format!("  many: {{{IDLE}, networks: [small], hostname: v{version}, deploy: {{{deploy}}}}}");
        site.compose(2, "{}", &service);
    };
    compose(3, 1);
    site.project.hoist(&["up"]);
    let plan = site.project.hoist(&["plan"]);
    println!("{plan}");
    assert!(plan.contains("5 used, 0 left (10.99.0.0/29"), "{plan}");
    let scaled = site.project.run(&["scale", "many=4"]);
    scaled.fails(12, &["needs 6 addresses"]);
    compose(3, 2);
    site.project.run(&["up"]).fails(12, &["1 for a start-first"]);

    // Swarm itself accepts the replica, and never starts it.
    let service = format!("{}_many", site.project.name);
    site.on(1, &format!("docker service scale --detach {service}=4"));
    wait_for("the failed allocation", Duration::from_secs(60), || {
        let log = site.on(
            1,
            "journalctl --unit docker | grep -c 'could not find an available IP' || true",
        );
        if log == "0" { Err(log) } else { Ok(()) }
    });
    let states = format!("docker service ps --format '{{{{.CurrentState}}}}' {service} | cut -d' ' -f1 | sort | xargs");
    assert_eq!(site.on(1, &states), "New Running Running Running");

    // One free address is enough to replace one replica at a time.
    for version in [1, 2] {
        compose(2, version);
        site.project.hoist(&["up"]);
    }
}

fn later_host_changes_nothing_unasked(site: &Site) {
    let before = site.default_network();
    let [.., subnet] = &before;
    let inside_overlay = subnet.replace(".0/20", ".200/24");
    site.on(3, &format!("ip address add {inside_overlay} dev eth0"));
    site.compose(3, "{}", "");
    let refused = site.project.run(&["up", "--remove-orphans"]);
    refused.fails(37, &["of host `site-3` overlaps the cluster's network"]);
    site.on(3, &format!("ip address delete {inside_overlay} dev eth0"));

    let up = site.project.run(&["up", "--remove-orphans"]);
    let output = up.succeeds().output();
    let note = "_default` sends packets of 1450 bytes, but host site-3 has an MTU of 1400";
    assert!(output.contains(note), "{output}");
    assert_eq!(site.default_network(), before);

    site.compose(3, "{mtu: 1400}", "");
    site.project.hoist(&["up"]);
    assert_eq!(site.default_network()[1], "1400");
    site.wait_for_download("tuned/file", FILE_SIZE);
    assert!(site.project.hoist(&["plan"]).contains("nothing to do"));
}
