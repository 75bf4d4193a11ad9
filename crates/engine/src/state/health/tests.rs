use super::*;
use TaskState::{Complete, Failed, Running, Shutdown, Starting};

const NOW: i64 = 10_000;

/// Judges two replicas. Each task has its slot, its state and its age in seconds.
fn said(change: fn(&mut ObservedService), tasks: &[(u64, TaskState, i64)]) -> Option<String> {
    let mut service = ObservedService {
        replicas: Some(2),
        ..ObservedService::default()
    };
    change(&mut service);
    let tasks = &Vec::from_iter(tasks.iter().map(|&(slot, state, age)| ObservedTask {
        slot: Some(slot),
        state,
        desired_state: if state > Running { Shutdown } else { Running },
        since: (NOW - age) as f64,
        ..ObservedTask::default()
    }));
    let verdict = judge(
        &service,
        Facts {
            tasks,
            now: NOW,
            ..Facts::default()
        },
    );
    verdict.faults.first().map(|_| verdict.to_string())
}

#[test]
fn update_is_no_fault_while_it_serves_and_advances() {
    let updating = |service: &mut ObservedService| service.update_state = Some("updating".to_owned());
    assert_eq!(said(updating, &[(1, Starting, 5), (2, Running, 99)]), None);
    assert_eq!(
        said(|_| (), &[(1, Starting, 5), (2, Running, 99)]).unwrap(),
        "has 1 of 2 replicas"
    );
    assert!(said(updating, &[(1, Starting, 700), (2, Running, 999)]).is_some());
    assert!(said(updating, &[(1, Starting, 5), (2, Starting, 5)]).is_some());
}

#[test]
fn routed_replica_never_completes() {
    let tasks = [(1, Complete, 5), (2, Running, 99)];
    let routed = |service: &mut ObservedService| drop(service.labels.insert(labels::INGRESS.to_owned(), String::new()));
    assert_eq!(said(|_| (), &tasks), None);
    assert_eq!(
        said(routed, &tasks).unwrap(),
        "has 1 of 2 replicas: a replica has exited with code 0"
    );
}

#[test]
fn slow_crashes_count_and_early_ones_are_forgotten() {
    let after = |last, before| {
        said(
            |_| (),
            &[
                (1, Running, last),
                (1, Failed, last),
                (1, Failed, before),
                (2, Running, 999),
            ],
        )
    };
    assert_eq!(after(80, 170).unwrap(), "keeps crashing");
    assert_eq!(after(10, 15).unwrap(), "keeps crashing");
    assert_eq!(after(50, 55), None);
}
