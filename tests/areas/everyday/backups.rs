//! Predicts the loss of a volume, saves it and restores it. `make test-survive` and
//! `make test-backups` are the long forms.

use age::secrecy::ExposeSecret;
use hoist_test_support::{inside, json};

use crate::everyday::pool::Pool;

const COMPOSE: &str = "
services:
  db: {image: busybox, init: true, command: sleep 600, volumes: ['data:/data']}
  worker: {image: busybox, init: true, command: sleep 600, x-runtime: container, scale: 3}
volumes: {data: {}}";

pub fn on_pool(pool: &Pool) {
    let project = pool.project("backup", COMPOSE);
    project.hoist(&["up", "-d"]);
    project.hoist(&["exec", "db", "sh", "-c", "echo order >/data/1"]);
    let hosts = project.hosts();
    let (with_data, others): (Vec<_>, Vec<_>) = hosts.iter().partition(|host| !host.running("db").is_empty());
    let survival = json(&project.run(&["hosts", "survive", "--format", "json"]).exits(45).stdout);
    let failures = survival["failures"].as_array().unwrap().iter();
    let loses_data = failures.filter(|failure| failure["effects"].to_string().contains("_data"));
    let lost_hosts: Vec<_> = loses_data.map(|failure| failure["failure"].clone()).collect();
    assert_eq!(lost_hosts, [with_data[0].name.as_str()]);

    let key = age::pq::Identity::generate();
    project.write("backup.key", key.to_string().expose_secret());
    let recipient = key.to_public().to_string();
    let save = ["save", "pool.age", "--live", "-r", &recipient, "--format", "json"];
    // The cluster still reports this host as ready.
    let (silent, rule) = (others[0], "INPUT -p tcp --dport 2376 -j REJECT --reject-with tcp-reset");
    assert_eq!(silent.running("worker").len(), 1);
    inside(&silent.id, &format!("iptables -I {rule}"));
    let refused = project.run(&save);
    let saved = project.run(&[&save[..], &["--skip-unreachable"]].concat());
    inside(&silent.id, &format!("iptables -D {rule}"));
    assert!(
        refused.code != Some(0) && refused.stderr.contains("--skip-unreachable"),
        "{refused}"
    );
    let not_saved = json(&saved.succeeds().stdout)["not_saved"].to_string();
    assert!(not_saved.contains(&silent.name), "{saved}");
    let events = with_data[0].docker(&["events", "--since=10m", "--until=0s", "--filter=event=pause"]);
    assert!(!events.contains(&project.name), "{events}");

    project.hoist(&["down", "--volumes"]);
    project.hoist(&["restore", "pool.age", "--identity", "backup.key"]);
    assert_eq!(project.hoist(&["exec", "db", "cat", "/data/1"]), "order\n");
    assert_eq!(hosts.iter().flat_map(|host| host.running("worker")).count(), 3);
}
