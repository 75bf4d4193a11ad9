//! The attacker has a machine on the network of the hosts, a container on a host, or a former host.

use std::os::unix::fs::PermissionsExt;
use std::process::Command;
use std::time::Duration;

use hoist::hosts::Host;
use hoist_test_support::{Project, docker, engine_start, get, inside, run, try_inside, wait_for};

use crate::security::project;
use crate::shared::bare_hosts;

const PORTS: [u16; 5] = [22, 2376, 2377, 7946, 8080];

struct Pool {
    project: Project,
    machines: Vec<Host>,
    /// A container on the network of the machines.
    outsider: String,
    /// The settings that admit only this machine.
    closed: String,
}

impl Pool {
    fn create() -> Pool {
        let mut project = project("firewall");
        let metal = format!("{}-metal", project.name);
        project.cleanup.pool(&metal);
        let provider = bare_hosts::provider(&project.path("machines"));
        let names = [("m-1", "hoist-test-host"), ("m-2", "hoist-test-host")];
        let machines = tokio::runtime::Runtime::new()
            .unwrap()
            .block_on(bare_hosts::create(&provider, &metal, &names));
        let outsider = docker(&[
            "run",
            "-d",
            &format!("--network=hoist-{metal}"),
            &format!("--label=dev.hoist.pool={metal}"),
            "busybox",
            "httpd",
            "-f",
        ]);
        // `ssh` ignores `HOME`, and would change the user's `known_hosts`.
        let path = std::env::var("PATH").unwrap();
        project.write(
            "bin/ssh",
            &format!("#!/bin/sh\nPATH='{path}' exec ssh -o UserKnownHostsFile=known_hosts \"$@\"\n"),
        );
        std::fs::set_permissions(project.path("bin/ssh"), std::fs::Permissions::from_mode(0o755)).unwrap();
        project.set("PATH", &format!("{}:{path}", project.path("bin").display()));
        let (network, _) = machines[0].login.address.rsplit_once('.').unwrap();
        let closed = format!("firewall: true, allow: [{network}.1, 'fd00::/8'], publish_to: [{network}.1]");
        Pool {
            project,
            machines,
            outsider,
            closed,
        }
    }

    fn write(&self, hosts: usize, settings: &str) {
        let entry = |host: &Host| {
            let key = host.login.identity_file.as_ref().unwrap().display();
            format!("{{host: {}, user: debian, identity_file: {key}}}", host.login.address)
        };
        let entries: Vec<String> = self.machines[..hosts].iter().map(entry).collect();
        self.project.compose(&format!(
            "x-hosts: {{site: {{ssh: [{}]}}}}\nx-pool: {{{settings}}}\nservices:\n  web: {{image: busybox, init: true, \
             command: [httpd, -f, -h, /etc], ports: ['8080:80'], deploy: {{mode: global}}}}\n",
            entries.join(", ")
        ));
    }

    fn on_host(&self, script: &str) -> String {
        inside(&self.machines[0].id, script)
    }

    /// Returns the ports that the outsider reaches.
    fn open_ports(&self, host: usize) -> Vec<u16> {
        let address = &self.machines[host].login.address;
        let probes = PORTS.map(|port| format!("(nc -w 2 {address} {port} -e true && echo {port}) &"));
        let answers = inside(&self.outsider, &format!("{} wait", probes.concat()));
        PORTS
            .into_iter()
            .filter(|port| answers.lines().any(|line| line == port.to_string()))
            .collect()
    }

    fn container_reaches(&self, address: &str, port: u16) -> bool {
        let script = format!("docker exec $(docker ps -q) nc -w 2 {address} {port} -e true");
        try_inside(&self.machines[0].id, &script).code == Some(0)
    }
}

#[test]
fn hosts_admit_only_operators_members_and_clients() {
    let pool = Pool::create();
    accepted_host_key_is_shown(&pool);
    state_is_private(&pool);
    let started = engine_start(&pool.machines[0].id);
    outsider_and_container_are_kept_out(&pool);
    lock_out_is_rolled_back(&pool);
    former_host_cannot_return(&pool);
    assert_eq!(engine_start(&pool.machines[0].id), started);
    rules_survive_a_reboot_and_go_only_on_request(&pool);
}

fn accepted_host_key_is_shown(pool: &Pool) {
    pool.write(1, "");
    let messages = pool.project.stderr_of(0, &["--accept-new-host-keys", "up"]);
    let fingerprint = pool.on_host("ssh-keygen -lf /etc/ssh/ssh_host_ed25519_key.pub | cut -d ' ' -f 2");
    assert_eq!(messages.matches(&fingerprint).count(), 1, "{messages}");
    let network = pool.on_host(&format!("docker network inspect {}_default", pool.project.name));
    assert_ne!(network.contains("encrypted"), messages.contains("NOT encrypted"));
}

fn state_is_private(pool: &Pool) {
    let mut find = Command::new("find");
    find.arg(pool.project.state()).arg(pool.project.path("machines"));
    assert_eq!(run(find.args(["-type", "f", "-perm", "/077"])).succeeds().stdout, "");
}

fn outsider_and_container_are_kept_out(pool: &Pool) {
    let address = &pool.machines[0].login.address;
    assert_eq!(pool.open_ports(0), [22, 2376, 8080]);
    // On a cloud server, a request would go to the real service.
    let blocks_metadata = || {
        pool.on_host("nft list chain inet hoist metadata")
            .contains("ip daddr 169.254.169.254 reject")
    };
    assert!(blocks_metadata() && pool.container_reaches(address, 2376));
    pool.write(1, &pool.closed);
    pool.project.hoist(&["up"]);
    assert_eq!(pool.open_ports(0), [0; 0]);
    assert!(blocks_metadata() && !pool.container_reaches(address, 2376) && !pool.container_reaches(address, 2377));
    assert!(pool.container_reaches(&inside(&pool.outsider, "hostname -i"), 80));
    get(&format!("{address}:8080"), "/hostname").unwrap();
    assert!(pool.project.hoist(&["plan"]).contains("nothing to do"));
}

fn lock_out_is_rolled_back(pool: &Pool) {
    let rules = || pool.on_host("nft list table inet hoist; cat /etc/hoist/firewall.nft");
    let before = rules();
    pool.write(1, "firewall: true, allow: [192.0.2.1]");
    pool.project.run(&["up"]).fails(28, &["lock this machine out"]);
    assert_eq!(rules(), before);
}

fn former_host_cannot_return(pool: &Pool) {
    let (first, second) = (&pool.machines[0].login.address, &pool.machines[1]);
    pool.write(2, &pool.closed);
    pool.project.hoist(&["--accept-new-host-keys", "up"]);
    assert_eq!(pool.open_ports(1), [0; 0]);
    let replica = inside(&second.id, "docker exec $(docker ps -q) hostname -i");
    wait_for("the overlay network", Duration::from_secs(20), || {
        pool.container_reaches(&replica, 80)
            .then_some(())
            .ok_or_else(String::new)
    });
    let tokens = || ["worker", "manager"].map(|role| pool.on_host(&format!("docker swarm join-token -q {role}")));
    let known = tokens();
    let connect = || try_inside(&second.id, &format!("timeout 2 bash -c ': </dev/tcp/{first}/2377'"));
    connect().succeeds();
    pool.project.hoist(&["hosts", "rm", "site-2"]);
    connect().exits(124);
    assert!(tokens().iter().all(|token| !known.contains(token)));
    wait_for("the end of the rules", Duration::from_secs(20), || {
        let tables = inside(&second.id, "nft list tables");
        (!tables.contains("hoist")).then_some(()).ok_or(tables)
    });
}

fn rules_survive_a_reboot_and_go_only_on_request(pool: &Pool) {
    docker(&["restart", "--time", "5", &pool.machines[0].id]);
    let page = format!("{}:8080", pool.machines[0].login.address);
    wait_for("the page", Duration::from_secs(120), || get(&page, "/hostname"));
    pool.write(1, "");
    pool.project.run(&["up"]).fails(28, &["`firewall: false`"]);
    assert_eq!(pool.open_ports(0), [0; 0]);
    pool.write(1, "firewall: false");
    pool.project.hoist(&["up"]);
    assert_eq!(pool.open_ports(0), PORTS);
    assert_eq!(pool.on_host("find /etc/hoist /etc/systemd -name '*firewall*'"), "");
}
