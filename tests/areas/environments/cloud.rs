//! Runs staging on the server of production.

use crate::shared::lab::Lab;
use crate::shared::lab::page;

const FILE: &str = "
x-hosts: {web: {openstack: {}}}
services:
  site:
    image: busybox
    init: true
    command: [sh, -c, 'echo $PORT >>/data/index.html; exec httpd -f -p 8000 -h /data']
    ports: [{target: 8000, published: $PORT, mode: host}]
    volumes: ['data:/data']
volumes:
  data: {driver: cinder, driver_opts: {size: 1}}
";

#[test]
fn staging_has_its_own_rules_and_volumes() {
    let lab = Lab::with(FILE);
    lab.write_file("project/.env", "PORT=8001");
    lab.write_file("project/.env.staging", "PORT=8002");
    lab.succeed(&["up"]);
    let addresses = lab.cloud.ask(&["floating", "ip", "list"]);
    let address = addresses[0]["Floating IP Address"].as_str().unwrap();
    let serves = |ports: &[u16]| {
        let rules = lab
            .cloud
            .openstack(&["security", "group", "rule", "list", "hoist-trial"]);
        let open = (8001..=8002).filter(|port| rules.contains(&format!("{port}:{port}")));
        assert_eq!(Vec::from_iter(open), ports, "{rules}");
        for port in ports {
            assert_eq!(page(&format!("{address}:{port}")).trim(), port.to_string());
        }
        assert_eq!(lab.cloud.inventory()["volumes"].as_array().unwrap().len(), ports.len());
    };

    let by_id = format!("id: {}", lab.cloud.inventory()["volumes"][0]["id"]);
    lab.edit("size: 1", &by_id);
    assert!(lab.hoist(&["--env", "staging", "plan"]).error().contains("trial_data"));
    lab.edit(&by_id, "size: 1");

    lab.succeed(&["--env", "staging", "up"]);
    lab.says(&["up"], &["nothing to change"]);
    serves(&[8001, 8002]);
    lab.succeed(&["--env", "staging", "down", "--volumes", "--hosts"]);
    serves(&[8001]);
    lab.succeed(&["down", "--volumes"]);
    lab.remove_all();
}
