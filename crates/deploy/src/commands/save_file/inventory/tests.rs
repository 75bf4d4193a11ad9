//! Tests the checks of an inventory, and the new hosts of volumes.

use serde_json::json;

use super::*;
use hoist_engine::observation::{ObservedNode, ObservedVolume};
use hoist_test_support::compose_text::loaded;

fn volume(stream: usize, key: &str, host: &str) -> SavedVolume {
    SavedVolume {
        name: format!("app_{key}"),
        host: host.to_owned(),
        labels: BTreeMap::new(),
        options: BTreeMap::new(),
        archive: SavedArchive {
            stream,
            ..SavedArchive::default()
        },
    }
}

/// Returns the new hosts, with `-` for none.
fn placed(
    services: &str,
    saved: &[SavedVolume],
    hosts: &[&str],
    restored: &[ObservedVolume],
) -> Result<String, BackupError> {
    let project = loaded(&format!(
        "services: {{{services}}}\nvolumes: {{data: {{}}, logs: {{}}, mail: {{}}}}"
    ))
    .project;
    let node = |name: &&str| ObservedNode {
        id: (*name).to_owned(),
        name: (*name).to_owned(),
        ready: true,
        active: true,
        ..ObservedNode::default()
    };
    let nodes: Vec<ObservedNode> = hosts.iter().map(node).collect();
    let chosen = placement::hosts(&[&project], saved, &nodes, restored)?;
    let names: Vec<&str> = chosen.iter().map(|host| host.as_deref().unwrap_or("-")).collect();
    Ok(names.join(" "))
}

#[test]
fn shared_volumes_stay_together_on_a_host_that_fits() {
    let saved = [
        volume(0, "data", "old"),
        volume(1, "logs", "old"),
        volume(2, "mail", "old"),
    ];
    let services = |rule: &str| {
        format!(
            "one: {{image: i, volumes: ['data:/data', 'logs:/logs'], deploy: {{placement: {{constraints: ['node.hostname != x']}}}}}}, \
             two: {{image: i, volumes: ['logs:/logs'], deploy: {{placement: {{constraints: ['{rule}']}}}}}}, \
             three: {{image: i, volumes: ['mail:/mail']}}"
        )
    };
    let hosts = ["x", "y", "z"];
    assert_eq!(
        placed(&services("node.hostname != y"), &saved, &hosts, &[]).unwrap(),
        "z z x"
    );
    let impossible = placed(&services("node.hostname == x"), &saved, &hosts, &[]);
    assert!(matches!(impossible, Err(BackupError::NoHost { .. })));
}

#[test]
fn volume_returns_to_its_begun_copy_or_former_host() {
    let (services, saved) = ("one: {image: i, volumes: ['data:/data']}", [volume(0, "data", "y")]);
    assert_eq!(placed(services, &saved, &["x", "y", "z"], &[]).unwrap(), "y");
    let begun = ObservedVolume {
        name: "app_data".to_owned(),
        host: "z".to_owned(),
        labels: [(labels::RESTORED_FROM.to_owned(), placement::origin("id", &saved[0]))].into(),
        ..ObservedVolume::default()
    };
    assert_eq!(placed(services, &saved, &["x", "y", "z"], &[begun]).unwrap(), "z");
}

#[test]
fn volumes_of_a_global_service_get_one_host_each() {
    let services = "one: {image: i, volumes: ['data:/data'], deploy: {mode: global}}";
    let saved = [volume(0, "data", "p"), volume(1, "data", "q"), volume(2, "data", "x")];
    assert_eq!(placed(services, &saved, &["x", "y"], &[]).unwrap(), "y - x");
}

#[test]
fn inventory_with_unsafe_names_or_paths_is_refused() {
    let archive = |stream| json!({"stream": stream, "checksum": "", "entries": 0, "bytes": 0});
    let valid = json!({
        "format": 1, "id": "0123456789abcdef", "pool": "", "at": "", "user": "", "machine": "", "live": false,
        "projects": [{
            "name": "shop", "revisions": [], "failed": [], "certificates": {}, "secrets": [],
            "current": {
                "number": 1, "at": "", "user": "", "machine": "", "command": "", "files": [], "directory": "",
                "changed": [], "project": "", "services": {}, "configs": {}, "secrets": {},
            },
            "configs": [{"name": "a", "labels": {}, "external": true, "content": ""}],
            "files": [{"path": "", "host": "", "entries": {"site/a": {}}, "archive": archive(0)}],
        }],
        "volumes": [{"name": "shop_data", "host": "", "labels": {}, "archive": archive(1)}],
        "images": [], "not_saved": [], "streams": [{"bytes": 0, "sha256": ""}, {"bytes": 0, "sha256": ""}],
    });
    let check = |all: Value| serde_json::from_value::<Inventory>(all).unwrap().check();
    assert_eq!(check(valid.clone()), Ok(()));
    for (pointer, value) in [
        ("/id", json!("../../../../etc/x")),
        ("/projects/0/name", json!("../etc")),
        ("/projects/0/configs/0/labels", json!({"dev.hoist.lock": "blog"})),
        ("/projects/0/files/0/path", json!("site/../..")),
        ("/projects/0/files/0/entries", json!({"/etc/shadow": {}})),
        ("/volumes/0/name", json!("/etc")),
        ("/volumes/0/archive/stream", json!(0)),
    ] {
        let mut changed = valid.clone();
        *changed.pointer_mut(pointer).unwrap() = value;
        assert!(check(changed).is_err(), "{pointer}");
    }
}

#[test]
fn revision_gets_the_hosts_and_name_of_the_new_pool() {
    let target = loaded("x-hosts: {spare: {count: 1, local: {}}}").project;
    let text = "name: shop\nx-hosts: {lab: {}}\nx-openstack: {cloud: old}\nservices: {a: {command: $$HOME}}";
    let moved = plain_yaml("moved", &on_hosts_of(&target, text).unwrap()).unwrap();
    assert_eq!(moved["x-pool"]["name"], "app");
    assert!(moved["x-hosts"].get("spare").is_some() && moved["x-hosts"].get("lab").is_none());
    assert_eq!(
        (moved.get("x-openstack"), &moved["services"]["a"]["command"]),
        (None, &json!("$$HOME"))
    );
}
