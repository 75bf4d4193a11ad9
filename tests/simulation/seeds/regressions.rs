//! Repeats the faults with which seeds have found bugs. Each test names its faults, because a change
//! of Hoist's calls gives a seed other ones.

use hoist_simulated_engine::{Fault, PlannedFault};

use super::commands::{Command, Ending, Outcome};
use super::files::{File, Shop};
use super::run::{DeadHost, Report, Script, run_scenario};
use super::scenarios::Scenario;

/// Checks that all faults happen and all invariants hold.
fn check(scenario: Scenario, script: Script) -> Report {
    let faults = script.faults.len() + usize::from(script.dead_host.is_some());
    let report = run_scenario(0, scenario, Some(script));
    let trace = report.trace.join("\n");
    // The test harness shows this only if the test fails.
    println!("{trace}");
    assert_eq!(report.faults.len(), faults, "the call of a fault was not sent");
    assert_eq!(report.violations, []);
    report
}

/// Does the same as [`check`], and returns the result of the command.
fn outcome(scenario: Scenario, script: Script) -> Outcome {
    check(scenario, script).outcomes.remove(0)
}

fn fault_at(call: &'static str, skip: usize, fault: Fault) -> Script {
    Script {
        faults: vec![PlannedFault { call, skip, fault }],
        ..Script::default()
    }
}

fn dead_host(dead_host: DeadHost) -> Script {
    Script {
        dead_host: Some(dead_host),
        ..Script::default()
    }
}

fn names_a_host(outcome: &Outcome) -> bool {
    matches!(&outcome.ending, Ending::Failed(error) if error.contains("(lab-"))
}

#[test]
fn rollback_continues_with_the_renamed_container() {
    // After the first one, the next replica must not stop. After the last one, none is set aside.
    for replica in 0..2 {
        check(
            Scenario::Rollback,
            fault_at("POST /containers/*/rename", replica, Fault::CutAfter),
        );
    }
}

#[test]
fn repeated_rollback_knows_an_upgrade_from_a_failed_change() {
    // The config with the former version goes last, before the revision.
    check(
        Scenario::RollbackCancelled,
        fault_at("DELETE /configs/*", 0, Fault::Kill),
    );
}

#[test]
fn repeated_rollback_after_a_failure_completes_it() {
    check(Scenario::RollbackAfterFailure, Script::default());
    check(
        Scenario::RollbackAfterFailure,
        fault_at("POST /containers/*/start", 0, Fault::Error),
    );
}

#[test]
fn repeated_restart_begins_with_the_stopped_container() {
    check(Scenario::Restart, fault_at("POST /containers/*/start", 1, Fault::Error));
}

#[test]
fn confirm_and_rollback_fail_for_a_host_that_is_down() {
    for scenario in [Scenario::Confirm, Scenario::Rollback] {
        let ended = outcome(scenario, dead_host(DeadHost::Down));
        assert!(names_a_host(&ended), "{ended:?}");
    }
}

#[test]
fn down_waits_until_a_host_is_down_and_names_it() {
    for state in [DeadHost::Unknown, DeadHost::Down] {
        let Outcome { ending, .. } = outcome(Scenario::Down, dead_host(state));
        let refusal = "cannot check what would be deleted on host `lab-";
        assert!(
            matches!(&ending, Ending::Failed(error) if error.contains(refusal)),
            "{ending:?}"
        );
    }
}

#[test]
fn drain_starts_replicas_first_after_an_election() {
    // Hoist first asks all three managers for the nodes.
    let report = check(Scenario::Drain, fault_at("GET /nodes", 3, Fault::LeaderChange));
    // `EnoughReplicas` allows one replica less for the election, so it would not notice.
    let moves_replicas = |line: &String| line.contains(" op1 > ") && line.contains(" POST /services/");
    assert!(report.trace.iter().any(moves_replicas));
}

#[test]
fn up_replaces_the_stopped_container_first() {
    let another_version = Shop {
        version: 2,
        ..Shop::default()
    };
    // Whichever command comes first leaves its second replica stopped.
    let script = Script {
        rivals: vec![(File::Shop(another_version), Command::Up)],
        ..fault_at("DELETE /containers/*", 1, Fault::CutBefore)
    };
    check(Scenario::TwoOperators, script);
}

#[test]
fn up_survives_truncated_answers_of_managers() {
    let calls = ["GET /tasks", "POST /configs/create", "POST /services/*/update"];
    let fault = Fault::Truncated;
    let script = Script {
        faults: calls.map(|call| PlannedFault { call, skip: 0, fault }).into(),
        ..Script::default()
    };
    assert_eq!(outcome(Scenario::UpStartFirst, script).ending, Ending::Succeeded);
}

#[test]
fn wait_for_containers_polls_after_its_events_are_cut() {
    let count = |report: &Report, text| report.trace.iter().filter(|line| line.contains(text)).count();
    let followed = check(Scenario::OneEngineUp, Script::default());
    let cut = check(Scenario::OneEngineUp, fault_at("GET /events", 0, Fault::Truncated));
    assert_eq!(cut.outcomes[0].ending, Ending::Succeeded);
    assert!(count(&followed, "op1 < lab-1 events") > 5);
    assert_eq!(count(&cut, "op1 < lab-1 events"), 2);
    let inspections = |report| count(report, "op1 > lab-1 GET /containers/");
    assert!(inspections(&followed) < inspections(&cut));
}

#[test]
fn interrupted_update_of_containers_is_still_rolled_back() {
    // The first new container has taken the name of the old one, which is stopped.
    let script = fault_at("POST /containers/*/start", 0, Fault::Kill);
    assert_eq!(outcome(Scenario::UpUnhealthy, script).ending, Ending::Killed);
}

#[test]
fn up_begins_with_the_replica_of_an_interrupted_rollback() {
    // The new container is gone, and the old one does not get its name back.
    check(
        Scenario::UpUnhealthy,
        fault_at("POST /containers/*/rename", 2, Fault::Error),
    );
}

#[test]
fn stop_waits_for_a_host_that_is_slower_than_the_others() {
    let script = fault_at("GET /containers/json", 0, Fault::Delay);
    assert_eq!(outcome(Scenario::Stop, script).ending, Ending::Succeeded);
}

#[test]
fn lost_answer_keeps_the_version_that_swarm_rolls_back_to() {
    for fault in [Fault::Truncated, Fault::CutAfter] {
        let script = fault_at("POST /services/*/update", 0, fault);
        assert_eq!(outcome(Scenario::UpUnhealthy, script).ending, Ending::RolledBack);
    }
}

#[test]
fn rollback_starts_a_container_that_was_only_stopped() {
    // The first call is for a container that an interrupted run may have left.
    let script = fault_at("POST /containers/*/stop", 1, Fault::Truncated);
    assert_eq!(outcome(Scenario::UpUnhealthy, script).ending, Ending::RolledBack);
}

#[test]
fn rollback_starts_containers_that_a_reboot_has_stopped() {
    let script = fault_at("POST /containers/create", 2, Fault::HostDeath);
    check(Scenario::OneEngineUnhealthy, script);
}

#[test]
fn interrupted_rollback_keeps_its_number_on_one_engine() {
    // Two services rename two containers each before the first rollback.
    let script = fault_at("POST /containers/*/rename", 4, Fault::CutBefore);
    check(Scenario::OneEngineUnhealthy, script);
}

#[test]
fn revision_does_not_miss_the_containers_of_a_lost_host() {
    // `up` lists the volumes of each host again after its changes. The call decides which host dies.
    let warns = |skip: &usize| {
        let warnings = outcome(Scenario::FirstUp, fault_at("GET /volumes", *skip, Fault::HostDeath)).warnings;
        warnings.iter().any(|text| text.contains("cannot be counted"))
    };
    assert_ne!((3..9).filter(warns).count(), 0);
}

#[test]
fn repeated_down_removes_the_images_of_removed_services() {
    check(Scenario::DownWithImages, fault_at("DELETE /networks/*", 0, Fault::Kill));
}

#[test]
fn repeated_rollback_restores_the_routes() {
    // Hoist asks for the subnet of the listeners just before it changes the routers.
    check(
        Scenario::RollbackOfRoutes,
        fault_at("GET /networks/hoist-ingress", 0, Fault::Kill),
    );
}

#[test]
fn repeated_cleanup_removes_the_routes_of_the_old_service() {
    check(
        Scenario::UpgradeWithRoute,
        fault_at("GET /networks/hoist-ingress", 1, Fault::Kill),
    );
}

#[test]
fn interrupted_change_of_routes_is_cleaned_up_and_recorded() {
    // The old config of the routers goes first. The observation for the revision follows.
    for script in [
        fault_at("DELETE /configs/*", 0, Fault::Error),
        fault_at("GET /volumes", 6, Fault::Kill),
    ] {
        check(Scenario::ChangedRoutes, script);
    }
}

#[test]
fn rollback_begins_with_the_replica_that_does_not_serve() {
    // The first replica is replaced. The second one is only stopped, or its successor does not start.
    for (call, skip) in [("POST /containers/*/rename", 2), ("POST /containers/*/start", 1)] {
        let script = fault_at(call, skip, Fault::Error);
        assert_eq!(outcome(Scenario::UpHealthy, script).ending, Ending::RolledBack);
    }
}

#[test]
fn rebalance_waits_for_the_nodes_after_an_election() {
    let report = check(Scenario::Rebalance, fault_at("GET /services/*", 0, Fault::LeaderChange));
    // `EnoughReplicas` allows fewer replicas after an election, so it would not notice.
    let later = report
        .trace
        .iter()
        .skip_while(|line| !line.contains("<== LeaderChange"));
    let mut before_the_move = later.take_while(|line| !line.contains(" POST /services/"));
    assert!(before_the_move.any(|line| line.contains("GET /nodes : ok")));
}

#[test]
fn save_leaves_no_container_paused() {
    for (call, fault) in [
        ("POST /containers/*/unpause", Fault::CutBefore),
        ("POST /containers/*/unpause", Fault::Error),
        ("POST /containers/*/pause", Fault::CutAfter),
        ("GET /containers/*/archive", Fault::ClientOffline),
    ] {
        check(Scenario::Save, fault_at(call, 0, fault));
    }
}

#[test]
fn save_never_stores_a_part_of_a_secret() {
    check(Scenario::Save, fault_at("POST /exec/*/start", 0, Fault::Truncated));
}

#[test]
fn save_recognises_its_own_objects_after_a_lost_answer() {
    // Two locks, the audit records and the list of paused containers.
    let configs = (0..4).map(|skip| ("POST /configs/create", skip));
    for (call, skip) in configs.chain([("POST /services/create", 0)]) {
        let ended = outcome(Scenario::Save, fault_at(call, skip, Fault::CutAfter));
        assert_eq!(ended.ending, Ending::Succeeded);
    }
}

#[test]
fn repeated_restore_drops_the_oldest_revision() {
    check(Scenario::Restore, fault_at("DELETE /configs/*", 1, Fault::Kill));
}

#[test]
fn doctor_names_the_service_that_a_killed_move_has_stopped() {
    let mut script = fault_at("POST /volumes/create", 0, Fault::Kill);
    script.compares_verdicts = true;
    check(Scenario::MoveVolume, script);
}

#[test]
fn election_hides_no_network_of_the_last_route() {
    for (call, skip) in [("GET /networks", 8), ("DELETE /networks/*", 1)] {
        check(Scenario::RemovedRoute, fault_at(call, skip, Fault::LeaderChange));
    }
}
