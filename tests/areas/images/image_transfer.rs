//! Tests how images get to the hosts of a pool over a slow link.

use std::path::Path;

use hoist_test_support::{Cleanup, LocalHost, Project, build_image, docker, inside, isolated, run};

use crate::shared::projects::empty_project;

const MEGABYTE: u64 = 1_000_000;

/// A pool with one global service. Its image has the name of the project.
struct Pool {
    project: Project,
    hosts: Vec<LocalHost>,
    /// The bridge of the hosts. Only packets from this machine leave through it.
    bridge: String,
    cleanup: Cleanup,
}

impl Pool {
    fn start(name: &str, settings: &str, in_containers: bool) -> Pool {
        let project = empty_project(name);
        let image = &project.name;
        // Swarm services do not support `cpuset`.
        let pinned = format!("  pinned: {{image: {image}, command: [sleep, 1d], stop_signal: SIGKILL, cpuset: '0'}}");
        let more = if in_containers { pinned.as_str() } else { "" };
        project.compose(&format!(
            "{settings}\nservices:\n  app: {{image: {image}, command: [sleep, 1d], stop_signal: SIGKILL, \
             deploy: {{mode: global, update_config: {{parallelism: 0}}}}}}\n{more}"
        ));
        let cleanup = Cleanup::default();
        cleanup.image(image);
        docker(&["tag", "busybox:latest", image]);
        project.hoist(&["up"]);
        let hosts = project.hosts();
        let format = "{{range .NetworkSettings.Networks}}{{.NetworkID}}{{end}}";
        let bridge = format!("br-{}", &docker(&["inspect", "--format", format, &hosts[0].id])[..12]);
        Pool {
            project,
            hosts,
            bridge,
            cleanup,
        }
    }

    fn limit_link(&self, rate: &str) {
        let limit = format!(
            "qdisc replace dev {} root tbf rate {rate} burst 32kb latency 100ms",
            self.bridge
        );
        run(isolated(std::process::Command::new("tc")).args(limit.split(' '))).exits(0);
    }

    /// Adds a layer with random data to the image.
    fn grow(&self, megabytes: u64) {
        self.build_on(&self.project.name, megabytes);
    }

    /// Replaces the layers above busybox, for hosts that may get all layers.
    fn renew(&self, megabytes: u64) {
        self.build_on("busybox", megabytes);
    }

    fn build_on(&self, base: &str, megabytes: u64) {
        let image = &self.project.name;
        let step = format!("RUN head -c {} /dev/urandom >/noise", megabytes * MEGABYTE);
        build_image(image, &format!("FROM {base}\n{step}"));
        self.cleanup
            .image(&docker(&["image", "inspect", "--format", "{{.Id}}", image]));
    }

    /// Runs `up`, checks that all replicas have the newest layer, and returns the sent megabytes.
    fn up(&self, options: &[&str]) -> u64 {
        let counter = Path::new("/sys/class/net")
            .join(&self.bridge)
            .join("statistics/tx_bytes");
        let sent = || {
            std::fs::read_to_string(&counter)
                .unwrap()
                .trim()
                .parse::<u64>()
                .unwrap()
        };
        let before = sent();
        let result = self.project.run(&[&["-v", "up"], options].concat());
        result.exits(0);
        let megabytes = (sent() - before) / MEGABYTE;
        // Shown if the test fails.
        println!("{}", result.stderr);
        let expected = docker(&["run", "--rm", "--network=none", &self.project.name, "md5sum", "/noise"]);
        for host in &self.hosts {
            assert_eq!(host.running("app").len(), 1);
            for container in [host.running("app"), host.running("pinned")].concat() {
                assert_eq!(host.docker(&["exec", &container, "md5sum", "/noise"]), expected);
            }
        }
        self.assert_no_relay();
        megabytes
    }

    fn assert_no_relay(&self) {
        for host in &self.hosts {
            let lists = [&["ps", "--all"][..], &["images"], &["network", "ls"]];
            let objects = lists.map(|list| host.docker(list)).concat();
            assert!(!objects.contains("hoist-relay"), "{}: {objects}", host.name);
        }
    }
}

#[test]
fn image_of_three_services_is_sent_once() {
    let pool = Pool::start("once", "x-hosts: {lab: {local: {image: hoist-test-host}}}", true);
    let (image, path) = (&pool.project.name, pool.project.path("compose.yaml"));
    let third = format!("\n  third: {{image: {image}, command: [sleep, 1d], stop_signal: SIGKILL}}");
    pool.project.compose(&(std::fs::read_to_string(path).unwrap() + &third));
    pool.grow(8);
    let sent = pool.up(&[]);
    assert!((8..12).contains(&sent), "{sent} MB");
}

#[test]
fn hosts_pass_an_image_on_to_each_other() {
    let pool = Pool::start(
        "relay",
        "x-hosts: {old: {count: 2, local: {image: 'hoist-test-host:12'}}, new: {local: {image: 'hoist-test-host:13'}}}",
        false,
    );
    pool.grow(1);
    assert_eq!(pool.up(&[]), 1);

    // Like a firewall, this leaves only overlay networks.
    for host in &pool.hosts {
        inside(
            &host.id,
            "iptables --insert INPUT --protocol tcp --syn --dport 61000:65000 --jump DROP",
        );
    }
    pool.limit_link("16mbit");
    pool.grow(8);
    let sent = pool.up(&[]);
    assert!((8..12).contains(&sent), "{sent} MB");
    let record = std::fs::read_to_string(pool.project.keys().join("relay-blocked")).unwrap();
    assert!(record.contains("did not reach each other"), "{record}");
}

#[test]
fn relay_is_removed_and_replaced_after_faults() {
    let pool = Pool::start(
        "relay-faults",
        "x-hosts: {lab: {count: 3, local: {image: hoist-test-host}}}",
        false,
    );
    pool.limit_link("16mbit");
    pool.renew(8);
    pool.project.signal_when("sending to", "-INT", &["up"]).exits(130);
    pool.assert_no_relay();
    let sent = pool.up(&["--no-relay"]);
    assert!((24..30).contains(&sent), "{sent} MB");

    // A relay ends in the middle of the archive.
    pool.renew(8);
    let result = pool.project.act_when("sending to", &["-v", "up"], |_| {
        let host = &pool.hosts[1];
        host.docker(&[
            "kill",
            &host.docker(&["ps", "--quiet", "--filter", "label=dev.hoist.relay"]),
        ]);
    });
    result.exits(0);
    assert!(result.stderr.contains("image did not arrive"), "{result}");
    assert!(pool.up(&[]) < 2);

    // A relay cannot start.
    inside(&pool.hosts[2].id, "rm \"$(command -v openssl)\"");
    pool.renew(8);
    let sent = pool.up(&[]);
    assert!((24..30).contains(&sent), "{sent} MB");
}

#[test]
fn both_image_stores_of_engine_28_get_only_missing_layers() {
    for in_containerd in [false, true] {
        let pool = Pool::start(
            &format!("stores-{in_containerd}"),
            &format!(
                "x-hosts: {{lab: {{count: 2, local: {{image: 'hoist-test-host:unstable'}}}}}}\n\
                 x-pool: {{docker: {{daemon: {{features: {{containerd-snapshotter: {in_containerd}}}}}}}}}"
            ),
            true,
        );
        pool.limit_link("16mbit");
        pool.grow(16);
        pool.up(&[]);
        pool.grow(1);
        let sent = pool.up(&[]);
        // The containerd image store needs all layers in the archive of an engine before 25.
        let version = docker(&["version", "--format", "{{.Server.APIVersion}}"]);
        assert_eq!(sent > 16, in_containerd && version.as_str() < "1.44", "{sent} MB");

        let plan = pool.project.hoist(&["plan"]);
        assert!(plan.contains("nothing to do"), "{plan}");

        // A newer engine as the source.
        let engines = pool.hosts.iter().map(|host| engine(&pool.project, host));
        let [from, to] = &engines.collect::<Vec<_>>()[..] else {
            panic!()
        };
        let (first, image) = (&pool.hosts[0], &pool.project.name);
        first.docker(&["run", "--name=change", "--network=none", image, "touch", "/change"]);
        first.docker(&["commit", "change", "changed"]);
        let sent = std::sync::atomic::AtomicU64::new(0);
        let progress = |_: &str, bytes| sent.store(bytes, std::sync::atomic::Ordering::Relaxed);
        let name = hoist_engine::ImageName::parse("changed");
        let copy = hoist_engine::transfer(from, std::slice::from_ref(to), &name, progress);
        let results = tokio::runtime::Runtime::new().unwrap().block_on(copy).unwrap();
        assert!(results.values().all(Result::is_ok), "{results:?}");
        assert!(sent.into_inner() < MEGABYTE / 10);
        pool.hosts[1].docker(&["run", "--rm", "--network=none", "changed", "ls", "/change", "/noise"]);
        inside(&pool.hosts[1].id, "docker save changed >/dev/null");
    }
}

fn engine(project: &Project, host: &LocalHost) -> hoist_engine::Engine {
    let read = |file: &str| std::fs::read_to_string(project.keys().join(file)).unwrap();
    let endpoint = hoist_engine::Endpoint::Tls {
        address: host.address.clone(),
        port: 2376,
        identity: hoist_engine::ClientIdentity {
            ca: read("ca.pem"),
            certificate: read("cert.pem"),
            key: read("key.pem"),
        }
        .into(),
    };
    hoist_engine::Engine::new(&host.name, &endpoint).unwrap()
}
