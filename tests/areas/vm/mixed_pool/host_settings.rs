//! Checks what Hoist has set in the kernels: MTUs, firewall rules and control groups.

use std::process::Command;

use hoist_test_support::{get, isolated, run};

use super::{MTU, Pool, RELAYED};
use crate::vm::machines::Machine;
use crate::vm::{PUBLISHED, ROUTED};

/// The MTU of the machines without the headers of VXLAN and ESP.
const ENCRYPTED_MTU: u16 = MTU - 78;

pub fn large_packets_pass_encrypted_networks(pool: &Pool) {
    let machines = &pool.machines.all;
    let fragments = |machine: &Machine| machine.root("nstat --ignore --noupdate --zeros IpFragCreates IpFragFails");
    let counters = || -> Vec<String> {
        let numbers = |text: String| text.lines().skip(1).collect::<Vec<_>>().join(" ");
        machines.iter().map(fragments).map(numbers).collect()
    };
    let before = counters();
    for machine in machines {
        // Two requests reach both replicas, so at least one answer comes from another machine.
        for port in [PUBLISHED, ROUTED, RELAYED].repeat(2) {
            let body = get(&format!("{}:{port}", machine.address), "/large").unwrap();
            assert_eq!(body.len(), 1 << 20, "{}:{port}", machine.name);
        }
        let relay = machine.containers("mixed_relay").remove(0);
        let sizes = machine.root(&format!("docker exec {relay} cat /sys/class/net/eth0/mtu"));
        assert_eq!(sizes, ENCRYPTED_MTU.to_string(), "{}", machine.name);
        assert!(machine.root("ip xfrm state").contains("proto esp"));
    }
    assert_eq!(counters(), before, "the kernels have split packets");
    assert_eq!(pool.findings(), Vec::<serde_json::Value>::new());
}

pub fn firewall_admits_only_allowed_addresses(pool: &Pool) {
    let [operator, other] = pool.machines.own_addresses();
    for machine in &pool.machines.all {
        let ports = [22, 2376, 2377, 7946, PUBLISHED, ROUTED, RELAYED];
        let open = |source: &str| -> Vec<u16> {
            std::thread::scope(|scope| {
                let attempts = ports.map(|port| scope.spawn(move || connects(source, machine, port).then_some(port)));
                attempts.into_iter().filter_map(|one| one.join().unwrap()).collect()
            })
        };
        assert_eq!(open(&operator), [22, 2376, PUBLISHED, ROUTED, RELAYED]);
        assert_eq!(open(&other), [0; 0], "{}", machine.name);
    }
}

fn connects(source: &str, machine: &Machine, port: u16) -> bool {
    let mut curl = isolated(Command::new("curl"));
    curl.args(["--silent", "--max-time", "5", "--output", "/dev/null"]);
    curl.args(["--write-out", "%{time_connect}", "--interface", source]);
    let seconds = run(curl.arg(format!("http://{}:{port}/", machine.address))).stdout;
    seconds.parse::<f64>().unwrap() > 0.0
}

pub fn limits_are_set_in_control_groups(pool: &Pool) {
    for machine in &pool.machines.all {
        assert_eq!(machine.root("stat -f -c %T /sys/fs/cgroup"), "cgroup2fs");
    }
    let replicas = pool.replicas();
    assert_eq!(replicas.len(), 2);
    for (machine, id) in &replicas {
        let limits = machine.root(&format!(
            "docker exec --workdir /sys/fs/cgroup {id} cat memory.max cpu.max pids.max"
        ));
        assert_eq!(limits, "67108864\n75000 100000\n50", "{}", machine.name);
    }
    let stats = pool.run(&["stats", "--no-stream", "web"]);
    assert_eq!(stats.succeeds().stdout.matches("/ 64MiB").count(), 2);
    let large = "$_ = 'x' x shift";
    let greedy = pool.run(&["exec", "-T", "web", "perl", "-e", large, "200000000"]);
    greedy.exits(137);
    pool.wait_until_healthy();
}
