//! Attacks a pool as another user of the cloud, and from a container.

use crate::shared::cloud::count;
use crate::shared::expect::assert_has;
use crate::shared::lab::{Lab, STOPS_AT_DOCKER};

/// Asserts that the host reaches the metadata service, and that its containers do not. The lab has no
/// such service, so this counts the packets that leave the host.
pub fn assert_metadata_is_blocked(lab: &Lab, server: &str) {
    let script = "set -e
        sudo nft 'add table ip probe; add chain ip probe out { type filter hook postrouting priority 0; }'
        sudo nft 'add rule ip probe out ip daddr 169.254.169.254 counter drop'
        for process in $(sudo docker inspect -f '{{.State.Pid}}' $(sudo docker ps -q) | head -n 1) 1; do
          sudo nsenter -n -t $process curl -s -m 1 http://169.254.169.254/ || true
          if sudo nft list table ip probe | grep -q 'packets 0 '; then echo blocked; else echo sent; fi
        done
        sudo nft delete table ip probe";
    assert_eq!(lab.on(server, script), "blocked\nsent\n");
}

#[test]
fn other_users_of_the_cloud_get_no_login() {
    let mut lab = Lab::with(&format!(
        "x-hosts: {{web: {{openstack: {{}}}}}}\n{STOPS_AT_DOCKER}\nservices: {{page: {{image: registry.invalid/page}}}}\n"
    ));
    let key = exposed_host_key_is_replaced(&lab);

    let other_machine = lab.home().join("other-state");
    lab.set("XDG_STATE_HOME", other_machine.to_str().unwrap());
    assert!(lab.fail(&["hosts", "ls"]).contains("no record of server"));
    lab.succeed(&["--adopt", "hosts", "ssh", "web-1", "true"]);
    lab.unset("XDG_STATE_HOME");

    // The pin is in the record, so changed metadata has no effect.
    lab.cloud.openstack(&[
        "server",
        "set",
        "--property",
        "hoist-host-key=ssh-ed25519 AAAA",
        "--property",
        "hoist-next-host-key=",
        "trial-web-1",
    ]);
    lab.succeed(&["hosts", "ssh", "web-1", "true"]);
    look_alike_is_refused(&lab, &key);
    lab.remove_all();
}

/// Interrupts the replacement before and after the host has its next key. Returns that key.
fn exposed_host_key_is_replaced(lab: &Lab) -> String {
    let metadata = |key: &str| {
        lab.cloud.inventory()["servers"][0]["metadata"][key]
            .as_str()
            .unwrap()
            .to_owned()
    };
    lab.cloud.faults(&["nova POST /metadata 403 after"]);
    assert!(lab.fail(&["up"]).contains("store the SSH host key"));
    let exposed = metadata("hoist-host-key");
    let inventory = lab.cloud.inventory();
    let address = inventory["floating_ips"][0]["floating_ip_address"].as_str().unwrap();

    // Hoist needs the reload after it has stored both keys.
    lab.on(
        address,
        r#"printf '#!/bin/sh\n[ $1 = try-reload-or-restart ] && exec kill $PPID\nexec /usr/bin/systemctl "$@"\n' |
            sudo install /dev/stdin /usr/local/sbin/systemctl"#,
    );
    assert_has(&lab.fail(&["up"]), &["replacing the SSH host key"]);
    lab.on(address, "sudo rm /usr/local/sbin/systemctl");
    lab.up_to_docker();
    let offered = lab.on(address, "ssh-keyscan 127.0.0.1");
    let key = metadata("hoist-host-key");
    assert!(offered.contains(&key) && !offered.contains(&exposed), "{offered}");
    key
}

fn look_alike_is_refused(lab: &Lab, key: &str) {
    let create = "server create --image debian-12 --flavor m1.tiny --network app --tag hoist-pool=trial --wait \
                  --property hoist-pool=trial --property hoist-group=web --property hoist-host=web-2 trial-web-2";
    let key = format!("--property=hoist-host-key={key}");
    lab.cloud
        .openstack(&create.split(' ').chain([key.as_str()]).collect::<Vec<_>>());
    let before = lab.cloud.inventory();
    assert_eq!(count(&before, "servers"), 2);
    for command in [&["up"][..], &["--adopt", "up"], &["down", "--hosts"]] {
        assert!(lab.fail(command).contains("has no port of the pool"));
    }
    assert_eq!(lab.cloud.inventory(), before);
    lab.cloud.openstack(&["server", "delete", "--wait", "trial-web-2"]);
}
