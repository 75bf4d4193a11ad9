//! Runs the faults, the load and the waits of `drill` on simulated hosts.

use std::time::Duration;

use futures_util::future::BoxFuture;
use hoist::deploy::DeployError;
use hoist::deploy::commands::drill::{self, DrillOptions, DrillReport, FaultAction, FaultInjector, FaultRecovery};
use hoist::hosts::Host;
use hoist::plan::drill::schedule::HostFault;
use hoist::plan::drill::twin::Twin;
use hoist::plan::drill::verdict::{Availability, Data};
use hoist_simulated_engine::VirtualPool;

use super::aged_pool::{run_all_in, without_shop};
use super::commands::{self, Command};
use super::files::File;

struct SimulatedHosts<'a> {
    pool: &'a VirtualPool,
    /// Whether a host stays off after it was killed.
    loses_hosts: bool,
}

impl FaultInjector for SimulatedHosts<'_> {
    fn apply<'a>(&'a self, host: &'a Host, action: FaultAction<'a>) -> BoxFuture<'a, Result<(), DeployError>> {
        let host = host.name.as_str();
        self.pool.with(|state| match action {
            FaultAction::Begin(HostFault::Kill) => state.stop_host(host),
            FaultAction::Begin(HostFault::RestartEngine) => state.stop_engine(host),
            FaultAction::Begin(HostFault::CutOff) => state.isolate_host(host, true),
            FaultAction::End(HostFault::Kill) if self.loses_hosts => {}
            FaultAction::End(HostFault::Kill) => state.start_host(host),
            FaultAction::End(HostFault::RestartEngine) => state.start_engine(host),
            FaultAction::End(HostFault::CutOff) => state.isolate_host(host, false),
            FaultAction::Kill { container, .. } => state.kill_process(host, container).unwrap(),
        });
        Box::pin(async { Ok(()) })
    }
}

fn drill(services: &'static str, loses_hosts: bool) -> DrillReport {
    let mut report = None;
    without_shop(async |pool, state| {
        let file = File::Services(services);
        run_all_in(pool, state, &[(file, Command::Up)]).await;
        let (project, operator) = (commands::project(file), commands::operator(state));
        let twin = Twin {
            project: (*project).clone(),
            changes: Vec::new(),
        };
        let options = DrillOptions {
            seed: 7,
            keep: false,
            fault_duration: Duration::from_secs(20),
            recovery_timeout: Duration::from_secs(60),
        };
        let hosts = SimulatedHosts { pool, loses_hosts };
        let running = drill::run_faults(&twin, &project, &hosts, &operator, options);
        report = Some(pool.client("driller").run(running).await.unwrap().unwrap());
    });
    report.unwrap()
}

fn verdicts(report: &DrillReport) -> Vec<(&str, Availability, Data)> {
    let all = report.verdicts.iter();
    all.map(|one| (one.service.as_str(), one.availability, one.data))
        .collect()
}

#[test]
fn drill_tells_replicated_from_pinned_services() {
    let services = "services:
  web: {image: nginx, ports: [{target: 80, published: 8080, mode: host}], deploy: {mode: global}}
  db: {image: postgres, volumes: ['data:/data']}
volumes: {data: {}}";
    let report = drill(services, false);
    let expected = [
        ("db", Availability::Interrupted, Data::Kept),
        ("web", Availability::Available, Data::None),
    ];
    assert_eq!(verdicts(&report), expected, "{report:?}");
    assert_eq!((report.faults.len(), report.failures()), (5, Vec::new()), "{report:?}");
    let [db, web] = &report.verdicts[..] else {
        unreachable!()
    };
    assert!(db.longest_outage >= Duration::from_secs(20), "{db:?}");
    assert!(web.requests > 600 && web.lost_requests == 0, "{web:?}");
    assert_eq!(drill(services, false).verdicts, report.verdicts);
}

#[test]
fn drill_names_a_container_that_needs_up() {
    let report = drill(
        "services: {job: {image: tools, x-runtime: container, restart: 'no'}}",
        false,
    );
    assert_eq!(
        verdicts(&report),
        [("job", Availability::NeedsUp, Data::None)],
        "{report:?}"
    );
    assert_eq!(report.failures(), ["service `job`"]);
}

#[test]
fn drill_skips_further_faults_if_a_host_stays_off() {
    let report = drill("services: {web: {image: nginx, deploy: {mode: global}}}", true);
    assert_eq!(
        verdicts(&report),
        [("web", Availability::Broken, Data::None)],
        "{report:?}"
    );
    let recoveries = report.faults.iter().map(|fault| fault.recovery);
    let later: Vec<_> = recoveries
        .skip_while(|one| *one != FaultRecovery::Never)
        .skip(1)
        .collect();
    assert!(!later.is_empty(), "{report:?}");
    assert!(later.iter().all(|one| *one == FaultRecovery::Skipped), "{report:?}");
}

#[test]
fn drill_does_not_wait_for_a_port_that_never_answered() {
    let services = "services:
  web: {image: nginx, deploy: {mode: global}}
  idle: {image: nginx, ports: [{target: 80, published: 8080, mode: host}], deploy: {replicas: 0}}";
    let report = drill(services, false);
    assert_eq!(
        verdicts(&report),
        [("web", Availability::Available, Data::None)],
        "{report:?}"
    );
    assert_eq!(report.failures(), [""; 0]);
}
