//! Changes the published port of a site with each command that can, and asks from outside.

use crate::shared::lab::Lab;
use crate::shared::lab::page;

fn file(service: &str, port: u16) -> String {
    format!(
        "x-hosts: {{web: {{openstack: {{}}}}}}
services:
  {service}:
    image: busybox
    init: true
    command: [sh, -c, 'echo {service} >/tmp/index.html; exec httpd -f -p 8000 -h /tmp']
    ports: [{{target: 8000, published: {port}, mode: host}}]
"
    )
}

#[test]
fn rules_follow_upgrade_and_rollback() {
    let lab = Lab::with(&file("old", 8001));
    lab.succeed(&["up"]);
    let addresses = lab.cloud.ask(&["floating", "ip", "list"]);
    let address = addresses[0]["Floating IP Address"].as_str().unwrap();
    let assert_only_port = |port: u16, service: &str| {
        assert_eq!(page(&format!("{address}:{port}")).trim(), service);
        let rules = lab
            .cloud
            .openstack(&["security", "group", "rule", "list", "hoist-trial"]);
        let open = (8001..=8003).filter(|port| rules.contains(&format!("{port}:{port}")));
        assert_eq!(Vec::from_iter(open), [port], "{rules}");
    };

    lab.write(&file("new", 8002));
    lab.succeed(&["upgrade", "old", "new", "--cleanup"]);
    assert_only_port(8002, "new");

    lab.write(&file("new", 8003));
    let plan = lab.succeed(&["plan"]);
    assert!(plan.contains("8003/tcp") && plan.contains("8002/tcp"), "{plan}");
    lab.succeed(&["up", "--upgrade"]);
    assert_only_port(8003, "new");
    lab.succeed(&["rollback"]);
    assert_only_port(8002, "new");

    lab.succeed(&["rollback", "--to", "1"]);
    assert_only_port(8001, "old");
    lab.write(&file("old", 8001));
    for words in [&["down", "old"][..], &["rm", "--stop", "--force"]] {
        lab.succeed(&["up"]);
        assert_only_port(8001, "old");
        lab.succeed(words);
        let rules = lab
            .cloud
            .openstack(&["security", "group", "rule", "list", "hoist-trial"]);
        assert!(!rules.contains("8001:8001"), "{words:?}: {rules}");
    }
    lab.remove_all();
}
