//! Tests the stages of a volume move and the errors.

use std::collections::BTreeMap;

use super::*;
use hoist_engine::observation::{Cluster, ObservedNode};
use hoist_test_support::compose_text::loaded;

const SHOP: &str = "
name: shop
services:
  db: {image: 'db:1', volumes: ['data:/data', 'log:/log'], depends_on: [keeper]}
  keeper: {image: 'keeper:1', volumes: ['log:/log']}
  web: {image: 'web:1', volumes: ['pages:/pages'], deploy: {placement: {constraints: [node.labels.tier == web]}}}
  agent: {image: 'agent:1', volumes: ['everywhere:/x'], deploy: {mode: global}}
volumes: {data: {}, log: {}, pages: {}, everywhere: {}}
";

fn node(name: &str) -> ObservedNode {
    ObservedNode {
        id: format!("id-{name}"),
        name: name.into(),
        labels: BTreeMap::from([(labels::HOST.to_owned(), name.to_owned())]),
        manager: true,
        ready: true,
        active: true,
        version: 1,
        ..ObservedNode::default()
    }
}

/// Parses volumes: `NAME@HOST`, or `NAME@HOST<HOST` for a copy from the second host. A `!` at the
/// end means that the volume was created later.
fn observation(volumes: &[&str]) -> Observation {
    let volume = |text: &&str| {
        let (text, created) = text.strip_suffix('!').map_or((*text, "once"), |text| (text, "since"));
        let (name, at) = text.split_once('@').unwrap();
        let (host, from) = at.split_once('<').map_or((at, None), |(host, from)| (host, Some(from)));
        ObservedVolume {
            name: format!("shop_{name}"),
            host: host.into(),
            driver: "local".into(),
            labels: from.map_or_else(BTreeMap::new, |from| {
                let all = [(labels::COPIED_FROM, from), (labels::COPIED_FROM_CREATED, "once")];
                all.map(|(label, value)| (label.to_owned(), value.to_owned())).into()
            }),
            created: created.into(),
            options: BTreeMap::new(),
        }
    };
    Observation {
        cluster: Some(Cluster {
            id: "c".into(),
            nodes: vec![node("a"), node("b"), node("c")],
        }),
        volumes: volumes.iter().map(volume).collect(),
        ..Observation::default()
    }
}

/// Parses a mark: `NAME:FROM>TO`.
fn mark(text: &str) -> ObservedObject {
    let (name, hosts) = text.split_once(':').unwrap();
    let (from, to) = hosts.split_once('>').unwrap();
    let all = [
        (labels::MOVED_VOLUME, format!("shop_{name}")),
        (labels::MOVED_FROM, from.to_owned()),
        (labels::MOVED_TO, to.to_owned()),
    ];
    ObservedObject {
        id: text.into(),
        name: text.into(),
        labels: all
            .into_iter()
            .map(|(label, value)| (label.to_owned(), value))
            .collect(),
    }
}

fn moved(observed: &Observation, marks: &[&str], volume: &str, to: &str) -> Result<VolumeMove, VolumeMoveError> {
    let marks: Vec<ObservedObject> = marks.iter().map(|text| mark(text)).collect();
    volume_move(&loaded(SHOP).project, observed, &marks, volume, to)
}

fn refusal(volumes: &[&str], volume: &str, to: &str) -> String {
    moved(&observation(volumes), &[], volume, to).unwrap_err().to_string()
}

#[test]
fn volumes_move_together_and_dependencies_start_first() {
    let found = moved(&observation(&["data@a", "log@a"]), &[], "data", "b").unwrap();
    let copy = |key: &str| MovingVolume {
        key: key.into(),
        name: format!("shop_{key}"),
        stage: Stage::Copy {
            from: "a".into(),
            discard: false,
        },
    };
    assert_eq!(found.volumes, [copy("data"), copy("log")]);
    assert_eq!(found.services, ["keeper", "db"]);
    assert_eq!(
        moved(&observation(&["data@a", "log@a"]), &[], "shop_data", "b").unwrap(),
        found
    );
}

#[test]
fn volume_with_driver_options_keeps_its_services_on_their_host() {
    let text = "
services: {db: {image: 'db:1', volumes: ['data:/data', 'conf:/conf']}}
volumes: {data: {}, conf: {driver_opts: {type: none, o: bind, device: /srv/conf}}}
";
    let found = volume_move(&loaded(text).project, &observation(&[]), &[], "data", "b");
    let volume = "conf".to_owned();
    assert_eq!(found, Err(VolumeMoveError::NotLocal { volume }));
}

#[test]
fn interrupted_move_continues_from_its_last_stage() {
    let stage = |volumes: &[&str], marks: &[&str], to: &str| {
        let mut all = vec!["log@b"];
        all.extend(volumes);
        let mut found = moved(&observation(&all), marks, "data", to).unwrap();
        (found.volumes.remove(0).stage, found.stale_marks)
    };
    let copy = |from: &str, discard| Stage::Copy {
        from: from.into(),
        discard,
    };
    let none = Vec::<String>::new;
    // Without a mark the original has the data, whatever the new host has.
    assert_eq!(stage(&["data@a", "data@b<a"], &[], "b"), (copy("a", true), none()));
    let copied = Stage::Copied { from: "a".into() };
    assert_eq!(stage(&["data@a", "data@b<a"], &["data:a>b"], "b"), (copied, none()));
    assert_eq!(stage(&["data@b<a"], &[], "b"), (Stage::OnTarget, none()));
    // Normally a mark is removed after its move. A left-over one does not apply to later moves.
    let stale = |mark: &str| vec![mark.to_owned()];
    assert_eq!(
        stage(&["data@b<a"], &["data:a>b"], "b"),
        (Stage::OnTarget, stale("data:a>b"))
    );
    assert_eq!(
        stage(&["data@a"], &["data:a>b"], "b"),
        (copy("a", false), stale("data:a>b"))
    );
    assert_eq!(stage(&["data@a<b", "data@b"], &["data:a>b"], "b").1, stale("data:a>b"));
}

#[test]
fn reverse_move_uses_the_copy_with_the_data() {
    let back = |marks: &[&str]| {
        let mut found = moved(&observation(&["data@a", "data@b<a", "log@a"]), marks, "data", "a").unwrap();
        found.volumes.remove(0).stage
    };
    assert_eq!(back(&[]), Stage::Return { unfinished: "b".into() });
    let copy_from_b = Stage::Copy {
        from: "b".into(),
        discard: true,
    };
    assert_eq!(back(&["data:a>b"]), copy_from_b);
}

#[test]
fn impossible_move_is_rejected_with_a_reason() {
    let cases = [
        (
            refusal(&["pages@a"], "nothing", "b"),
            "no volume `nothing` in project `shop`",
        ),
        (refusal(&["pages@a"], "pages", "z"), "no host `z` in the cluster"),
        (refusal(&[], "data", "b"), "volume `data` is not on any host yet"),
        (
            refusal(&["pages@a"], "pages", "b"),
            "service `web` cannot run on `b`: `node.labels.tier == web` is not met",
        ),
        (
            refusal(&["everywhere@a"], "everywhere", "b"),
            "service `agent` runs on every host, with a volume `everywhere` on each",
        ),
        (
            refusal(&["data@a", "data@b", "log@a"], "data", "b"),
            "host `b` already has another volume `data` with its own data",
        ),
        // A new volume on the source host of an earlier move is not a left-over, whatever the
        // direction of the next move.
        (
            refusal(&["data@a!", "data@b<a", "log@b"], "data", "a"),
            "host `a` already has another volume `data` with its own data",
        ),
        (
            refusal(&["data@a!", "data@b<a", "log@b"], "data", "b"),
            "host `b` already has another volume `data` with its own data",
        ),
        (
            refusal(&["data@a", "data@b", "log@a"], "data", "c"),
            "volume `data` is on several hosts: a, b",
        ),
    ];
    for (refused, expected) in cases {
        assert_eq!(refused, expected);
    }
    let alone = Observation::default();
    assert_eq!(
        moved(&alone, &[], "data", "b").unwrap_err().to_string(),
        "project `shop` runs on one engine: its volumes cannot move to another host"
    );
    let mut drained = observation(&["data@a", "log@a"]);
    drained.cluster.as_mut().unwrap().nodes[1].active = false;
    assert!(matches!(
        moved(&drained, &[], "data", "b"),
        Err(VolumeMoveError::HostUnfit { .. })
    ));
}

#[test]
fn move_is_rejected_if_a_silent_host_may_have_the_data() {
    let mut observed = observation(&["data@b<a", "log@b"]);
    observed.unreachable = vec![("a".into(), "no route".into())];
    assert_eq!(
        moved(&observed, &[], "data", "b").unwrap_err().to_string(),
        "host `a` does not answer, and volume `data` may be there"
    );
}

#[test]
fn moved_service_starts_with_constraints_from_the_file() {
    let placed = |constraints: &[&str]| models::ServiceSpec {
        task_template: Some(models::TaskSpec {
            placement: Some(models::TaskSpecPlacement {
                constraints: Some(constraints.iter().map(ToString::to_string).collect()),
                ..models::TaskSpecPlacement::default()
            }),
            ..models::TaskSpec::default()
        }),
        ..models::ServiceSpec::default()
    };
    let rules = |spec: models::ServiceSpec| spec.task_template.unwrap().placement.unwrap().constraints.unwrap();
    let service = ObservedService {
        spec: placed(&["node.hostname == a", "node.labels.dev.hoist.host == a"]),
        ..ObservedService::default()
    };
    let of_file = ["node.hostname == b".to_owned()];
    assert_eq!(
        rules(started(&service, Some(&of_file), "b")),
        ["node.hostname == b", "node.labels.dev.hoist.host == b"]
    );
    assert_eq!(
        rules(started(&service, None, "a")),
        ["node.hostname == a", "node.labels.dev.hoist.host == a"]
    );
}
