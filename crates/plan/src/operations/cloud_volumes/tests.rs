use serde_json::json;

use super::*;
use hoist_hosts::{Host, HostKey, Login, ProviderKind};

/// Hosts `a-1` and `a-2` in zone `a`, and `b-1` in zone `b`. `a-1` has the volumes `data` and `logs`.
fn pool() -> (VolumeSurvey, Vec<ObservedNode>) {
    let names = ["a-1", "a-2", "b-1"];
    let host = |name: &str| Host {
        name: name.into(),
        group: name[..1].into(),
        pool: "p".into(),
        provider: ProviderKind::Openstack,
        id: name.into(),
        login: Login {
            address: name.into(),
            port: None,
            user: None,
            identity_file: None,
            host_key: HostKey::KnownHosts,
            jump: None,
        },
        private_address: None,
        labels: [].into(),
        creation_settings: [].into(),
        running: true,
    };
    let volume = |name: &str| {
        let described = json!({
            "id": name, "name": name, "size": 5, "availability_zone": "a", "attachments": [{"server_id": "a-1"}],
            "metadata": {"hoist-pool": "p", "hoist-volume": name},
        });
        serde_json::from_value(described).unwrap()
    };
    let survey = VolumeSurvey {
        pool: "p".into(),
        volumes: ["data", "logs"].map(volume).into(),
        hosts: names.map(host).into(),
        zones: names.map(|name| (name.into(), name[..1].into())).into(),
    };
    let mut nodes = names.map(|name| ObservedNode {
        name: name.into(),
        ready: true,
        active: true,
        ..ObservedNode::default()
    });
    nodes[0].labels = ["data", "logs"]
        .map(|name| (cinder::label(name), cinder::ATTACHED.into()))
        .into();
    (survey, nodes.into())
}

fn changes(survey: &VolumeSurvey, nodes: &[ObservedNode], size: u64) -> String {
    let mut planner = VolumePlanner::new(survey, nodes, &[]);
    planner.users = vec![["data", "logs"].map(cinder::constraint).into()];
    let wanted = planner.want(
        "data",
        CinderVolume {
            size: Some(size),
            ..CinderVolume::default()
        },
    );
    match wanted.and_then(|_| planner.place("data", |_| true)) {
        Ok(all) => Vec::from_iter(
            all.iter()
                .map(|one| format!("{}: {}", one.name, one.shown().why.in_full())),
        )
        .join("; "),
        Err(error) => error.to_string(),
    }
}

#[test]
fn volumes_of_a_service_move_together_within_their_zone() {
    let (survey, mut nodes) = pool();
    assert_eq!(changes(&survey, &nodes, 5), "");
    nodes[0].ready = false;
    assert_eq!(changes(&survey, &nodes, 5), "data: a-1 → a-2; logs: a-1 → a-2");
    nodes[1].active = false;
    assert_eq!(
        changes(&survey, &nodes, 5),
        "no host can take volume `data`; a-1 is down; a-2 is drained; b-1 is not in zone `a`"
    );
}

#[test]
fn election_moves_nothing_and_a_volume_never_shrinks() {
    let (survey, mut nodes) = pool();
    (nodes[0].ready, nodes[0].unknown) = (false, true);
    assert_eq!(changes(&survey, &nodes, 3), "");
    assert_eq!(changes(&survey, &nodes, 8), "data: 5 → 8 GiB, on a-1");
}

#[test]
fn change_without_its_label_is_completed() {
    let (survey, mut nodes) = pool();
    nodes[0].labels.remove(&cinder::label("logs"));
    assert_eq!(changes(&survey, &nodes, 5), "logs: on a-1");
}

#[test]
fn volume_of_another_server_or_pool_is_refused() {
    let (mut survey, nodes) = pool();
    survey.hosts.remove(0);
    assert!(changes(&survey, &nodes, 5).ends_with("which is no host of the pool"));
    survey.pool = "other".into();
    assert_eq!(
        changes(&survey, &nodes, 5),
        "volume `data` is used by pool `p` as `data`"
    );
}
