//! Repeats the faults with which seeds have found bugs in changes of hosts.

use std::time::Duration;

use hoist_simulated_engine::{Fault, PlannedFault};

use super::machine::{Machines, RULES};
use super::run::{Planned, run_scenario};
use super::scenarios::{HostCommand, HostScenario};
use crate::seeds::aged_pool::in_virtual_time;
use crate::seeds::commands::Ending;
use crate::seeds::files::HOSTS;

/// Checks that all faults happen and all invariants hold. Returns the end of the command that has
/// met the faults, and the trace until then.
fn check(
    scenario: HostScenario,
    faults: &[(&'static str, usize, Fault)],
    dying_host: Option<&'static str>,
) -> (Ending, String) {
    let planned = Planned {
        command: *scenario.commands().last().unwrap(),
        faults: (faults.iter())
            .map(|&(call, skip, fault)| PlannedFault { call, skip, fault })
            .collect(),
        dying_host,
        repeats_at_once: false,
    };
    let (report, ending) = run_scenario(0, scenario, Some(planned));
    let trace = report.trace.join("\n");
    // The test harness shows this only if the test fails.
    println!("{trace}");
    let planned = faults.len() + usize::from(dying_host.is_some());
    assert_eq!(report.faults.len(), planned, "the call of a fault was not sent");
    assert_eq!(report.violations, []);
    (ending, trace.split("again starts").next().unwrap().to_owned())
}

#[test]
fn first_up_logs_in_once_and_closes_ports_before_the_cluster() {
    let (ending, trace) = check(HostScenario::FirstHosts, &[], None);
    assert_eq!(ending, Ending::Succeeded);
    let (before_cluster, _) = trace.split_once("POST /swarm/init").unwrap();
    for host in HOSTS {
        assert_eq!(trace.matches(&format!("op1 > {host} SSH /login")).count(), 1, "{host}");
        // They admit, check and store.
        assert_eq!(
            before_cluster.matches(&format!("> {host} SSH /firewall")).count(),
            3,
            "{host}"
        );
    }
}

#[test]
fn no_engine_stops_if_a_manager_dies_during_the_drain() {
    let (ending, trace) = check(HostScenario::RestartEngines, &[], Some("lab-3"));
    let names_the_reason = matches!(&ending, Ending::Failed(error) if error.contains("lose the majority"));
    assert!(names_the_reason, "{ending:?}");
    assert!(!trace.contains("the engine stops"));
}

#[test]
fn demoted_hosts_keep_their_replicas() {
    for seed in 0..4 {
        let planned = Planned {
            command: HostCommand::Up,
            faults: Vec::new(),
            dying_host: None,
            repeats_at_once: false,
        };
        let (report, _) = run_scenario(seed, HostScenario::RemoveHost, Some(planned));
        assert_eq!(report.violations, [], "{}", report.trace.join("\n"));
    }
}

#[test]
fn removal_continues_after_the_engine_has_left() {
    // The managers are asked to rotate the join tokens between the leave and the node's removal.
    let faults = [("POST /swarm/update", 2, Fault::Kill)];
    let (_, trace) = check(HostScenario::RemoveHost, &faults, None);
    assert!(trace.contains("POST /swarm/leave : ok") && !trace.contains("DELETE /nodes/"));
}

#[test]
fn pool_key_is_deleted_before_the_node_is_removed() {
    let (_, trace) = check(HostScenario::RemoveHost, &[("POST /swarm/leave", 1, Fault::Kill)], None);
    assert!(trace.contains("DELETE /nodes/"));
}

#[test]
fn removal_of_a_dead_host_warns_about_the_pool_key() {
    let (_, trace) = check(HostScenario::RemoveHost, &[], Some("lab-3"));
    assert!(trace.contains("delete /etc/hoist/pool-key on the machine"));
}

#[test]
fn host_is_drained_although_its_api_has_failed_once() {
    let faults = [("GET /version", 0, Fault::Error)];
    let (ending, _) = check(HostScenario::RestartOnlyManager, &faults, None);
    assert_eq!(ending, Ending::Succeeded);
}

#[test]
fn join_survives_a_restart_that_cuts_the_list_of_containers() {
    let faults = [("GET /containers/json", 0, Fault::CutBefore)];
    let (ending, trace) = check(HostScenario::FirstHosts, &faults, None);
    assert_eq!(ending, Ending::Succeeded);
    let (before, _) = trace.split_once("<== CutBefore").unwrap();
    let is_after_join = before.contains("POST /swarm/join") && !before.contains("POST /nodes/");
    assert!(is_after_join, "adjust the number of calls before the fault");
}

#[test]
fn drain_counts_on_other_hosts_just_after_an_election() {
    let faults = [("GET /services", 23, Fault::LeaderChange)];
    let (ending, trace) = check(HostScenario::RestartOnlyManager, &faults, None);
    assert_eq!(ending, Ending::Succeeded);
    // The plan of a drain lists the containers of its host.
    let (_, later) = trace.split_once("<== LeaderChange").unwrap();
    let until_next_change = later.split(" POST ").next().unwrap();
    let is_before_plan = until_next_change.contains("lab-1 GET /containers/json");
    assert!(is_before_plan, "adjust the number of calls before the election");
}

#[test]
fn removal_continues_after_the_answer_to_the_leave_is_lost() {
    let (ending, _) = check(
        HostScenario::RemoveHost,
        &[("POST /swarm/leave", 0, Fault::CutAfter)],
        None,
    );
    assert!(matches!(ending, Ending::Failed(_)), "{ending:?}");
}

#[test]
fn second_operator_changes_no_host_until_the_first_is_done() {
    let (_, trace) = check(HostScenario::TwoHostOperators, &[], None);
    let (meanwhile, _) = trace.split_once("op1 ends").unwrap();
    let of_second = || meanwhile.lines().filter(|line| line.contains("op2 > "));
    assert!(of_second().any(|line| line.contains("hoist-lock-_pool already exists")));
    let changes_host = |line: &str| line.contains(" SSH ") && !line.ends_with("/login") && !line.ends_with("/rules");
    assert!(!of_second().any(|line| line.contains("POST /nodes/") || changes_host(line)));
}

#[test]
fn lost_rules_are_restored_after_waiting_for_the_lock() {
    let prepared = HostScenario::Reboot.prepared();
    in_virtual_time(async {
        let machines = Machines::new(&prepared.before.hosts, 0, 200..=400);
        machines.with(2, |machine, _| machine.files.remove(RULES));
        let run = async |command: HostCommand, user, name: &str, delay| {
            let (mut project, state) = ((*prepared.project).clone(), prepared.before.state_directory());
            project.name = name.to_owned();
            tokio::time::sleep(Duration::from_secs(delay)).await;
            command.run(user, &project.into(), &machines, state.path()).await.0
        };
        // After a wait for the lock of its own project, a command starts from the beginning.
        let endings = tokio::join!(
            run(HostCommand::Reboot, "op1", "shop", 0),
            run(HostCommand::HostsUp, "op2", "blog", 20)
        );
        let trace = machines.pool.trace().join("\n");
        assert_eq!(endings, (Ending::Succeeded, Ending::Succeeded), "{trace}");
        assert!(trace.contains("hoist-lock-_pool already exists"), "{trace}");
        assert!(machines.with(2, |machine, _| machine.read(RULES).is_some()), "{trace}");
    });
}

#[test]
fn repeated_patch_waits_for_the_host_that_still_boots() {
    let (call, skip, fault) = ("SSH /boot", 3, Fault::Kill);
    let planned = Planned {
        command: HostCommand::Reboot,
        faults: vec![PlannedFault { call, skip, fault }],
        dying_host: None,
        repeats_at_once: true,
    };
    let (report, ending) = run_scenario(0, HostScenario::Reboot, Some(planned));
    let trace = report.trace.join("\n");
    assert_eq!((ending, report.violations), (Ending::Killed, Vec::new()), "{trace}");
    let (before, _) = trace.split_once("again starts").unwrap();
    let (_, since_stop) = before.split_once("the engine stops").unwrap();
    let is_booting = !since_stop.contains("POST /nodes/");
    assert!(is_booting, "adjust the number of calls before the fault: {trace}");
}
