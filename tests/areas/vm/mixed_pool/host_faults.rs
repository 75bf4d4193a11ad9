//! Plants faults that local hosts can only imitate: in the IPVS table, the clock and the root disk.

use super::{Pool, Undo, Web, finding};
use crate::vm::{PUBLISHED, ROUTED, page};

pub fn wrong_backends_are_named_and_healed(pool: &Pool) {
    let machine = &pool.machines.all[1];
    machine.root(
        r#"set -e
        network=$(docker network inspect --format '{{.ID}}' mixed_default | cut -c 1-9)
        table() { nsenter --net=/run/docker/netns/lb_$network ipvsadm "$@"; }
        set -- $(table --save --numeric | grep -m 1 '^-a')
        table --delete-server -f $3 -r $5
        table --add-server -f $3 -r 192.0.2.9:0 --masquerading"#,
    );
    let findings = pool.findings();
    let healed = pool.run(&["doctor", "--heal"]);
    finding(&findings, "virtual-ip", &machine.name, "192.0.2.9");
    assert!(findings.iter().all(|one| one["check"] == "virtual-ip"));
    healed.succeeds();
}

pub fn broken_routing_mesh_is_named(pool: &Pool) {
    let machine = &pool.machines.all[1];
    let table = "nsenter --net=/run/docker/netns/ingress_sbox ipvsadm";
    machine.root(&format!("{table} --save --numeric >/run/table && {table} --clear"));
    let _undo = Undo(machine, format!("{table} --restore </run/table"));
    page(machine, PUBLISHED).unwrap_err();
    finding(
        &pool.findings(),
        "ingress",
        "mixed_web",
        "8080 does not serve it on vm-2 (",
    );
}

pub fn dropped_esp_is_named_and_stops_a_new_network(pool: &Pool) {
    let machine = &pool.machines.all[1];
    let idle = "{image: hoist-vm-web, networks: [new], deploy: {replicas: 0}}";
    pool.project.write(
        "more.yaml",
        &format!("services: {{idle: {idle}}}\nnetworks: {{new: {{}}}}"),
    );
    let up = || pool.run(&["-f", "compose.yaml", "-f", "more.yaml", "up", "idle"]);
    {
        machine.root("iptables -I INPUT -p 50 -j DROP");
        let _undo = Undo(machine, "iptables -D INPUT -p 50 -j DROP".to_owned());
        up().fails(
            28,
            &["host `vm-2`: ESP (IP protocol 50) from vm-1", "`x-pool.encrypt: false`"],
        );
        finding(&pool.findings(), "port", &machine.name, "ESP cannot be reached");
    }
    assert!(!up().succeeds().stderr.contains("not tested"));
    pool.run(&["up", "--remove-orphans"]).succeeds();
    pool.wait_until_healthy();
}

pub fn wrong_clock_is_named(pool: &Pool) {
    let machine = &pool.machines.all[1];
    let shift = |seconds: i64| format!("date --set '{seconds} seconds'");
    {
        machine.root(&shift(60));
        let _undo = Undo(machine, shift(-60));
        let findings = pool.findings();
        assert_eq!(
            findings,
            [finding(&findings, "clock", &machine.name, "ahead of").clone()]
        );
        pool.up().succeeds();
    }
    {
        // For this host, no certificate of the pool is valid yet.
        machine.root(&shift(-30 * 86400));
        let _undo = Undo(machine, shift(30 * 86400));
        let (findings, up) = (pool.findings(), pool.up());
        assert_eq!(finding(&findings, "clock", &machine.name, "behind"), &findings[0]);
        assert!(up.code != Some(0) && up.stderr.contains("clock"), "{up}");
    }
    pool.wait_until_healthy();
}

pub fn full_disk_is_named_and_stops_an_update(pool: &Pool) {
    let (other, machine) = (&pool.machines.all[0], &pool.machines.all[1]);
    let image = || other.root("docker service inspect --format '{{.Spec.TaskTemplate.ContainerSpec.Image}}' mixed_web");
    let before = image();
    let dockerfile = std::fs::read_to_string(pool.project.path("Dockerfile")).unwrap();
    let larger = format!(
        "{dockerfile}RUN head -c 1000000 /dev/urandom >/{}\n",
        std::process::id()
    );
    pool.project.write("Dockerfile", &larger);
    pool.write(Web::CAREFUL, "first");
    let up = || pool.run(&["up", "--build", "--wait-timeout", "900"]);
    {
        let _undo = Undo(machine, "rm /reserved /zeros".to_owned());
        machine.root("fallocate --length $(df --output=avail -B1 / | tail -n 1) /reserved; ! cat /dev/zero >/zeros");
        let findings = pool.findings();
        let refused = up();
        finding(&findings, "disk", &machine.name, "is full: 0 of");
        refused.fails(30, &["cannot be copied to vm-2"]);
        // The ingress of that host can fail for the same reason, with an error of its own.
        let of_image = refused.stderr.lines().find(|line| line.starts_with("error: the image"));
        assert_eq!(of_image.unwrap().matches("no space left").count(), 1, "{refused}");
        assert_eq!(image(), before);
        // Healthchecks cannot start on the full machine, so only the other one must answer.
        page(other, ROUTED).unwrap();
    }
    up().succeeds();
    assert_ne!(image(), before);
    pool.wait_until_healthy();
}
