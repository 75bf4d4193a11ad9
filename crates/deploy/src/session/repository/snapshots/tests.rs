//! Tests which snapshot a restore takes.

use hoist_engine::observation::ObservedNode;
use serde_json::json;

use super::*;

/// Each snapshot is `TAGS` or `TAGS BYTES`, and has its index as its id and as its time.
fn choice(snapshots: &[&str], ids: &[&str]) -> String {
    let nodes = vec![ObservedNode {
        id: "own".to_owned(),
        ..ObservedNode::default()
    }];
    let cluster = Cluster {
        id: "own".to_owned(),
        nodes,
    };
    let all = snapshots.iter().enumerate().filter_map(|(index, text)| {
        let (tags, bytes) = text.split_once(' ').unwrap_or((text, "100"));
        let listed = json!({
            "id": index.to_string(), "time": format!("2026-01-01T00:00:0{index}Z"), "hostname": "lab-1",
            "paths": ["/backup/data"], "summary": {"total_bytes_processed": bytes.parse::<u64>().unwrap()},
            "tags": Vec::from_iter(tags.split(',').chain(["project=shop", "volume=data"])),
        });
        Snapshot::read(&listed, &cluster)
    });
    let ids = ids.iter().map(|&id| id.to_owned()).collect();
    match (SnapshotChoice { at: None, ids }).among(&Vec::from_iter(all), &["data"]) {
        Ok((chosen, warnings)) => chosen[0].id.clone() + &" warned".repeat(warnings.len()),
        Err(UnattendedError::UnclearSnapshot { .. }) => "unclear".to_owned(),
        Err(error) => error.to_string(),
    }
}

#[test]
fn restore_takes_no_other_data_in_silence() {
    for (snapshots, expected) in [
        (&["cluster=own", "cluster=staging"][..], "0"),
        (&["cluster=staging", "cluster=own 1", "cluster=staging"], "1"),
        (&["cluster=lost"], "0 warned"),
        (&["cluster=lost", "cluster=staging"], "unclear"),
        (&["cluster=lost", "cluster=own 0"], "unclear"),
        (&["cluster=own", "cluster=own,generation=1 9"], "unclear"),
        (
            &[
                "cluster=own",
                "cluster=own,generation=1 0",
                "cluster=own,generation=2 0",
            ],
            "unclear",
        ),
        (&["cluster=own", "cluster=own,generation=1 90"], "1 warned"),
        (&["cluster=own", "cluster=own,partial"], "0"),
    ] {
        assert_eq!(choice(snapshots, &[]), expected, "{snapshots:?}");
    }
}

#[test]
fn snapshots_without_a_pool_stay_restorable() {
    for (snapshots, expected) in [
        (&["node=own", "node=lost"][..], "1"),
        (&["node=own", "cluster=own"], "1"),
        (&["node=own", "cluster=staging"], "0"),
        (&["node=lost", "cluster=lost"], "1 warned"),
        (&["cluster=own", "node=staging"], "0"),
        (&["node=own", "cluster=own,generation=1 0"], "unclear"),
    ] {
        assert_eq!(choice(snapshots, &[]), expected, "{snapshots:?}");
    }
}

#[test]
fn id_names_any_one_snapshot_of_the_volume() {
    let all = ["cluster=staging", "cluster=own", "volume=other"];
    assert_eq!(choice(&all, &["0"]), "0");
    assert_eq!(choice(&all, &["0", "1"]), "unclear");
    for id in ["", "2", "3"] {
        assert!(choice(&all, &[id]).contains("is not the id"));
    }
}

/// A pool has made the first in storage format 3, and the others in 5, before and after `down --volumes`.
#[test]
fn recorded_snapshots_open_whole() {
    let listed: Vec<Value> = serde_json::from_str(include_str!("recorded.json")).unwrap();
    let cluster = Cluster {
        id: "new".to_owned(),
        nodes: Vec::new(),
    };
    let all = Vec::from_iter(listed.iter().filter_map(|one| Snapshot::read(one, &cluster)));
    assert!(
        all.iter()
            .all(|one| one.volume == "data" && one.has_dump && one.bytes > Some(0))
    );
    assert_eq!(
        Vec::from_iter(
            all.iter()
                .map(|one| (one.pool.as_deref(), one.is_foreign(), one.generation))
        ),
        [(None, false, 0), (Some("shop"), true, 0), (Some("shop"), true, 1)]
    );
}
