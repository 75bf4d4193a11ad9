//! Finds and burdens the managers of a cluster.

use std::path::PathBuf;

use hoist_test_support::{LocalHost, run};

/// Creates and removes 60 large configs, like revisions do. This adds about 6 MB to the Raft log.
pub fn lengthen_log(manager: &LocalHost, folder: PathBuf) {
    let file = folder.join("large-config");
    std::fs::write(&file, "0123456789abcdef".repeat(6_000)).unwrap();
    let names: Vec<String> = (0..60).map(|number| format!("large-{number}")).collect();
    for name in &names {
        manager.docker(&["config", "create", name, file.to_str().unwrap()]);
    }
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    manager.docker(&[&["config", "rm"], &names[..]].concat());
}

/// Returns the host whose node is the leader of the cluster.
pub fn leading_host(hosts: &[LocalHost]) -> &LocalHost {
    let leads = |host: &&LocalHost| {
        let words = ["node", "inspect", "self", "--format", "{{.ManagerStatus.Leader}}"];
        run(&mut host.command(&words)).stdout.trim() == "true"
    };
    hosts.iter().find(leads).expect("the cluster has a leader")
}
