//! Runs the quick start of the README on three servers whose cloud-init has not ended.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use hoist_test_support::{assert_chosen_engine, docker, get, inside, run_parts, try_inside, wait_for};

use super::Servers;

const DOCKERFILE: &str = "FROM busybox
COPY index.html /var/www/
EXPOSE 8000
CMD trap 'exit 0' TERM; httpd -f -p 8000 -h /var/www & wait
";
/// Prints the ports of the cluster on which a program listens while the host has no rules.
const UNPROTECTED: &str = "ports=$(ss -Hlntu | grep -E ':(2377|4789|7946) '); [ -z \"$ports\" ] || nft list table inet hoist >/dev/null || echo $ports";

struct Pool {
    servers: Servers,
    outsider: String,
}

#[test]
fn init_and_up_serve_a_page_with_closed_ports() {
    let mut servers = Servers::create("rented", &["hoist-test-host:rented"; 3]);
    let key = servers.hosts[0].login.identity_file.clone().unwrap();
    (servers.project).configure_ssh(&format!("IdentityFile {}", key.display()));
    (servers.project.cleanup).image(&format!("{}-web", servers.project.name));
    let pool = Pool {
        outsider: servers.outsider(),
        servers,
    };
    first_up(&pool);
    run_parts(
        &pool,
        &[("reboot", reboot), ("firewall", whole_firewall), ("off", no_firewall)],
    );
}

impl Pool {
    /// Runs `work`, and returns each moment at which a port of the cluster was open meanwhile.
    fn openings_during(&self, work: impl FnOnce()) -> Vec<String> {
        let targets = Vec::from_iter((0..3).map(|host| self.servers.address(host))).join(" ");
        let connect = format!(
            "for host in {targets}; do for port in 2377 7946; do
               timeout 1 bash -c \": </dev/tcp/$host/$port && echo $host:$port\" 2>/dev/null &
             done; done; wait"
        );
        let (is_done, outsider, hosts) = (AtomicBool::new(false), &self.outsider, &self.servers.hosts);
        std::thread::scope(|scope| {
            let watching = scope.spawn(|| {
                let mut found = Vec::new();
                for _ in (0..1500).take_while(|_| !is_done.load(Ordering::Relaxed)) {
                    found.push(inside(outsider, &connect));
                    // A host that reboots runs no command.
                    let asked = hosts.iter().map(|host| try_inside(&host.id, UNPROTECTED));
                    found.extend(
                        asked
                            .filter(|result| result.code == Some(0))
                            .map(|result| result.stdout),
                    );
                    std::thread::sleep(Duration::from_millis(500));
                }
                found.retain(|text| !text.trim().is_empty());
                found
            });
            let outcome = std::panic::catch_unwind(std::panic::AssertUnwindSafe(work));
            is_done.store(true, Ordering::Relaxed);
            outcome.unwrap();
            watching.join().unwrap()
        })
    }

    /// Returns for each host how many kinds of traffic get through from the outsider.
    fn arrivals(&self) -> [usize; 3] {
        let source = inside(&self.outsider, "hostname -i");
        [0, 1, 2].map(|host| (self.servers).arrivals(&self.outsider, &source, host, self.servers.address(host)))
    }

    fn wait_for_pages(&self) {
        for host in 0..3 {
            let address = format!("{}:80", self.servers.address(host));
            assert_eq!(
                wait_for("the page", Duration::from_secs(180), || get(&address, "/")).0,
                "built\n"
            );
        }
    }

    /// Runs a command, and returns its logins on each host with its messages. ufw must reject none.
    fn logins_of(&self, words: &[&str]) -> ([usize; 3], String) {
        let servers = &self.servers;
        let before = [0, 1, 2].map(|host| servers.logins(host));
        let messages = servers.project.stderr_of(0, words);
        for host in 0..3 {
            let rejected = "iptables -nvxL ufw-user-limit | awk '$3 == \"REJECT\" { print $1 }'";
            assert_eq!(servers.on(host, rejected), "0");
        }
        ([0, 1, 2].map(|host| servers.logins(host) - before[host]), messages)
    }

    fn set(&self, pool: &str) {
        let file = std::fs::read_to_string(self.servers.project.path("compose.yaml")).unwrap();
        let rest = file.split("\nx-pool:").next().unwrap();
        self.servers.project.compose(&format!("{rest}\nx-pool: {{{pool}}}\n"));
    }
}

fn first_up(pool: &Pool) {
    let (servers, project) = (&pool.servers, &pool.servers.project);
    project.write("Dockerfile", DOCKERFILE);
    project.write("index.html", "built\n");
    let logins = [0, 1, 2].map(|host| format!("--ssh=debian@{}", servers.address(host)));
    project.hoist(&["init", &logins[0], &logins[1], &logins[2]]);
    let openings = pool.openings_during(|| {
        let (logins, messages) = pool.logins_of(&["up", "--accept-new-host-keys"]);
        // One login comes before the reboot.
        assert_eq!(logins, [2; 3]);
        assert!(
            messages.contains("waiting for cloud-init") && !messages.contains("(ufw)"),
            "{messages}"
        );
    });
    assert_eq!(openings, [""; 0]);
    for host in 0..3 {
        assert_eq!(get(&format!("{}:80", servers.address(host)), "/").unwrap(), "built\n");
        let traits = "test ! -e /run/before-reboot && dpkg-query -W outdated && readlink $(which sudo ls) \
                      && cat /etc/resolv.conf && ufw status";
        let traits = servers.on(host, traits);
        for expected in ["outdated\t2", "sudo-rs", "cargo/bin/coreutils", "127.0.0.53", "LIMIT"] {
            assert!(traits.contains(expected), "{traits}");
        }
    }
    assert_eq!(pool.arrivals(), [0; 3]);
    assert_chosen_engine(&project.hoist(&["hosts", "ls"]));
    assert_eq!(pool.logins_of(&["up"]).0, [1; 3]);
    // Ten of these would exceed the limit if each logged in.
    for _ in 0..10 {
        project.hoist(&["status"]);
    }
    pool.logins_of(&["ps"]);
}

fn reboot(pool: &Pool) {
    let openings = pool.openings_during(|| {
        docker(&["restart", "--time", "20", &pool.servers.hosts[0].id]);
        pool.wait_for_pages();
    });
    assert_eq!(openings, [""; 0]);
    assert_eq!(pool.arrivals(), [0; 3]);
}

fn whole_firewall(pool: &Pool) {
    let servers = &pool.servers;
    let listen =
        "ufw allow 5000:5001/tcp; for port in 5000 5001; do systemd-run systemd-socket-activate -a -l $port true; done";
    servers.on(0, listen);
    pool.set(&format!(
        "firewall: true, allow: [{}], open_ports: [5000/tcp]",
        servers.spare_address(1)
    ));
    let (logins, messages) = pool.logins_of(&["up"]);
    assert_eq!(logins, [2; 3]);
    assert!(!messages.contains("engine restart"), "{messages}");
    assert_eq!(pool.arrivals(), [0; 3]);
    for (port, code) in [(5000, 0), (5001, 124)] {
        let connect = format!("timeout 2 bash -c ': </dev/tcp/{}/{port}'", servers.address(0));
        try_inside(&pool.outsider, &connect).exits(code);
    }
    pool.wait_for_pages();
}

/// Shows that the checks of the other parts can fail.
fn no_firewall(pool: &Pool) {
    pool.set("firewall: false");
    let openings = pool.openings_during(|| {
        pool.servers.project.hoist(&["up"]);
        assert_eq!(pool.arrivals(), [3; 3]);
    });
    assert!(openings.iter().any(|line| line.contains(":2377\n")), "{openings:?}");
    assert!(openings.iter().any(|line| line.contains(":4789")), "{openings:?}");
}
