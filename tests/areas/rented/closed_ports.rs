//! Tests the default rules on a pool that has run without them.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use hoist_test_support::{CommandResult, engine_start, get, inside, run_parts, try_inside, wait_for};

use super::Servers;

struct Pool {
    servers: Servers,
    outsider: String,
}

#[test]
fn existing_pool_closes_its_ports_and_keeps_its_members() {
    let servers = Servers::create("closed", &["hoist-test-host"; 3]);
    let pool = Pool {
        outsider: servers.outsider(),
        servers,
    };
    let hosts = &pool.servers.hosts;
    (pool.servers).write(&[("site", &hosts[..1]), ("other", &hosts[1..2])], "firewall: false");
    pool.servers.project.hoist(&["up"]);
    // The test counts packets with it. Hoist installs it on the third host.
    (0..2).for_each(|host| {
        drop(
            pool.servers
                .on(host, "apt-get -qy install --no-install-recommends nftables"),
        )
    });
    run_parts(
        &pool,
        &[
            ("close", rules_come_without_a_restart_or_a_lost_request),
            ("open", host_without_nftables_is_named),
            ("sources", only_nodes_get_through),
            ("lost", lost_rules_are_noticed_and_restored),
            ("join", unlisted_member_admits_a_new_host),
            ("encryption", lost_encryption_is_noticed_and_healed),
            ("down", former_hosts_lose_their_rules),
        ],
    );
}

impl Pool {
    fn arrivals(&self, host: usize) -> usize {
        let source = inside(&self.outsider, "hostname -i");
        (self.servers).arrivals(&self.outsider, &source, host, self.servers.address(host))
    }

    /// Returns the script that requests the replica of host `to` over the overlay network.
    fn request(&self, to: usize) -> String {
        let replica = "docker exec $(docker ps --quiet --filter name=_web)";
        let address = self.servers.on(to, &format!("{replica} hostname -i"));
        format!("{replica} wget -q -T 3 -O /dev/null http://{address}/hostname")
    }

    fn wait_for_overlay(&self, from: usize, to: usize) {
        let (sender, request) = (&self.servers.hosts[from].id, self.request(to));
        wait_for("the overlay network", Duration::from_secs(60), || {
            let result = try_inside(sender, &request);
            (result.code == Some(0)).then_some(()).ok_or(result.stderr)
        });
    }

    fn write_all(&self, pool: &str) {
        let hosts = &self.servers.hosts;
        self.servers
            .write(&[("site", &hosts[..1]), ("other", &hosts[1..2])], pool);
    }
}

#[track_caller]
fn assert_reports(result: &CommandResult, code: i32, cause: &str) {
    assert!(result.exits(code).stdout.contains(cause), "{result}");
}

fn rules_come_without_a_restart_or_a_lost_request(pool: &Pool) {
    let (servers, project) = (&pool.servers, &pool.servers.project);
    assert_eq!(pool.arrivals(0), 3);
    pool.wait_for_overlay(1, 0);
    servers.write(&[("site", &servers.hosts[..1])], "");
    assert_reports(&project.run(&["status"]), 56, "no firewall rules yet");
    let plan = project.hoist(&["plan"]);
    assert!(plan.contains("closes 2377, 7946, 4789 and ESP"), "{plan}");
    let (started, is_done, request) = (
        engine_start(&servers.hosts[0].id),
        AtomicBool::new(false),
        pool.request(0),
    );
    let (sender, page) = (&servers.hosts[1].id, format!("{}:8080", servers.address(0)));
    std::thread::scope(|scope| {
        let requests = scope.spawn(|| {
            let mut answered = 0;
            while answered < 2000 && !is_done.load(Ordering::Relaxed) {
                inside(sender, &request);
                get(&page, "/hostname").unwrap();
                answered += 1;
            }
            answered
        });
        let up = project.run(&["up"]);
        is_done.store(true, Ordering::Relaxed);
        up.succeeds();
        assert!(requests.join().unwrap() > 0);
    });
    assert_eq!(engine_start(&servers.hosts[0].id), started);
    assert_eq!((pool.arrivals(0), pool.arrivals(1)), (0, 3));
    servers.on(1, &request);
    assert_eq!(servers.on(0, "docker node ls --format '{{.Status}}'"), "Ready\nReady");
    assert!(!project.hoist(&["plan"]).contains("firewall"));
    servers.on(0, "docker config inspect hoist-format-10");
}

fn host_without_nftables_is_named(pool: &Pool) {
    let (servers, project) = (&pool.servers, &pool.servers.project);
    pool.write_all("docker: {install: never}");
    servers.on(1, "mv /usr/sbin/nft /usr/sbin/away");
    let (up, again, status) = (project.run(&["up"]), project.run(&["up"]), project.run(&["status"]));
    servers.on(1, "mv /usr/sbin/away /usr/sbin/nft");
    let warning = "host `other-1`: 2377/tcp, 7946/tcp, 7946/udp and 4789/udp are open";
    assert_eq!(up.succeeds().stderr.matches(warning).count(), 1, "{up}");
    assert!(
        again.succeeds().stderr.contains(warning) && again.stderr.contains("nothing to change"),
        "{again}"
    );
    assert_reports(&status, 56, "cannot load firewall rules");
    project.hoist(&["up"]);
    assert_eq!(pool.arrivals(1), 0);
}

fn only_nodes_get_through(pool: &Pool) {
    let (servers, outsider) = (&pool.servers, &pool.outsider);
    let (own, member) = (servers.address(0), servers.address(1));
    assert_eq!(servers.arrivals(&servers.hosts[1].id, member, 0, own), 3);

    servers.on(
        0,
        "sysctl -q net.ipv6.conf.eth0.disable_ipv6=0 && ip address add fd00:92::10/64 dev eth0 nodad",
    );
    inside(
        outsider,
        "ip address add fd00:92::99/64 dev eth0 nodad && ping -c 1 -w 10 fd00:92::10",
    );
    assert_eq!(servers.arrivals(outsider, "fd00:92::99", 0, "fd00:92::10"), 0);

    let from_container = format!("docker exec $(docker ps --quiet --filter name=_web) nc -w 2 {own} 7946 -e true");
    try_inside(&servers.hosts[1].id, &from_container).exits(1);

    // The outsider uses the address of a member on a second interface, which stands for the public one.
    let tunnel = |remote: &str, last| {
        format!(
            "ip link add public type vxlan id 7 dstport 8472 remote {remote} && ip link set public up
             ip address add 198.51.100.{last}/24 dev public"
        )
    };
    let loosen = "sysctl -q net.ipv4.conf.all.rp_filter=0 net.ipv4.conf.public.rp_filter=0";
    servers.on(0, &format!("{}; {loosen}", tunnel(&inside(outsider, "hostname -i"), 1)));
    inside(outsider, &format!("{}; ping -c 1 -w 10 198.51.100.1", tunnel(own, 2)));
    inside(outsider, &format!("ip address add {member}/32 dev public"));
    // The member must not send meanwhile, since its packets would count.
    servers.on(1, &format!("iptables -I OUTPUT -d {own} -j DROP"));
    let forged = servers.arrivals(outsider, member, 0, "198.51.100.1");
    inside(outsider, "ip link delete public");
    servers.on(0, "ip link delete public");
    servers.on(1, &format!("iptables -D OUTPUT -d {own} -j DROP"));
    assert_eq!(forged, 0);
    pool.wait_for_overlay(1, 0);
}

fn lost_rules_are_noticed_and_restored(pool: &Pool) {
    let (project, cause) = (&pool.servers.project, "firewall rules are gone");
    pool.servers.on(0, "nft delete table inet hoist");
    for command in ["status", "doctor"] {
        assert_reports(&project.run(&[command]), 56, cause);
    }
    for loss in ["true", "nft flush table inet hoist", "systemctl disable hoist-firewall"] {
        pool.servers.on(0, loss);
        assert!(project.hoist(&["plan"]).contains(cause));
        assert!(!project.stderr_of(0, &["up"]).contains("nothing to change"));
        assert_eq!(pool.arrivals(0), 0);
    }
    assert!(project.hoist(&["plan"]).contains("nothing to do"));
}

fn unlisted_member_admits_a_new_host(pool: &Pool) {
    let (servers, project) = (&pool.servers, &pool.servers.project);
    servers.write(
        &[("site", &[servers.hosts[0].clone(), servers.hosts[2].clone()])],
        "managers: 1",
    );
    servers.on(1, "mv ~debian/.ssh ~debian/away");
    let refused = project.run(&["up"]);
    servers.on(1, "mv ~debian/away ~debian/.ssh");
    refused.fails(
        28,
        &[
            "host `other-1`: its firewall must admit the new hosts",
            "add its group `other`",
        ],
    );
    project.hoist(&["up"]);
    servers.on(1, "systemctl start hoist-firewall");
    wait_for("the replica of the new host", Duration::from_secs(60), || {
        get(&format!("{}:8080", servers.address(2)), "/hostname")
    });
    pool.wait_for_overlay(2, 1);
    assert_eq!(pool.arrivals(2), 0);
}

/// The engine writes its rules also if the kernel has no ESP.
fn lost_encryption_is_noticed_and_healed(pool: &Pool) {
    let (servers, project) = (&pool.servers, &pool.servers.project);
    let sites = [servers.hosts[0].clone(), servers.hosts[2].clone()];
    servers.write(&[("site", &sites), ("other", &servers.hosts[1..2])], "managers: 1");
    servers.on(
        0,
        "docker network create --driver overlay --opt encrypted secret
         docker service create --quiet --no-resolve-image --name user --network secret --init \
           --constraint node.labels.dev.hoist.host==other-1 busybox sleep 1d",
    );
    assert!(!project.stderr_of(0, &["up"]).contains("lost the rules"));
    servers.on(1, "iptables -t mangle -F OUTPUT");
    let cause = "lost the rules that encrypt secret";
    assert_reports(&project.run(&["status"]), 57, cause);
    assert!(project.stderr_of(0, &["up"]).contains(cause));
    assert_reports(&project.run(&["doctor"]), 57, cause);
    assert!(project.run(&["doctor", "--heal"]).output().contains("other-1"));
    wait_for("the rules", Duration::from_secs(60), || {
        let rules = servers.on(1, "iptables -t mangle -S OUTPUT");
        rules.contains("MARK").then_some(()).ok_or(rules)
    });
    assert!(!project.run(&["status"]).output().contains(cause));
    servers.on(0, "docker service rm user");
}

fn former_hosts_lose_their_rules(pool: &Pool) {
    pool.servers.project.hoist(&["down", "--hosts"]);
    assert_eq!([0, 1].map(|host| pool.arrivals(host)), [3; 2]);
}
