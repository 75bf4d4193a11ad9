//! Saves a pool of local hosts, and restores it in the cloud.

use age::secrecy::ExposeSecret;
use hoist_test_support::Project;

use crate::shared::lab::Lab;

const COMPOSE: &str = "
x-hosts: {lab: {local: {image: hoist-test-host}}}
services:
  web:
    image: busybox
    init: true
    command: [httpd, -f, -p, '8000', -h, /data]
    ports: [{target: 8000, published: 8000, mode: host}]
    volumes: ['data:/data']
    secrets: [token]
volumes: {data: {}}
secrets: {token: {file: token.txt}}
";
const FILL: &str = "head -c 3000000 /dev/urandom >/data/large";
const CHECKSUMS: &str = "sha256sum /data/large /run/secrets/token";

#[test]
fn backup_of_local_hosts_is_restored_onto_a_server() {
    let lab = Lab::with("x-hosts: {web: {openstack: {}}}\n");
    let key = age::pq::Identity::generate();
    lab.write_file("project/backup.key", key.to_string().expose_secret());
    let file = lab.home().join("pool.age");
    let file = file.to_str().unwrap();

    let old = Project::new(env!("CARGO_BIN_EXE_hoist"), "to-cloud").removed_at_end();
    old.compose(COMPOSE);
    old.write("token.txt", "secret");
    old.hoist(&["up"]);
    let checksums = old.hoist(&["exec", "web", "sh", "-c", &format!("{FILL} && {CHECKSUMS}")]);
    old.hoist(&["save", file, "--recipient", &key.to_public().to_string()]);
    old.hoist(&["hosts", "down", "--force"]);

    lab.succeed(&["restore", file, "--identity", "backup.key", "--file", "compose.yaml"]);
    let addresses = lab.cloud.ask(&["floating", "ip", "list"]);
    let server = addresses[0]["Floating IP Address"].as_str().unwrap();
    let script = format!("sudo docker exec $(sudo docker ps --quiet) {CHECKSUMS}");
    assert_eq!(lab.on(server, &script), checksums);
    let rules = lab.cloud.ask(&["security", "group", "rule", "list"]).to_string();
    assert!(rules.contains("8000:8000"), "{rules}");
    lab.succeed(&["hosts", "down", "--force"]);
    assert!(lab.cloud.is_empty(), "{:#}", lab.cloud.inventory());
}
