//! Runs commands that need another pool or another order of commands than the scenarios have.

use std::path::Path;
use std::time::Duration;

use hoist::deploy::commands::{doctor, manage_hosts, read_state};
use hoist::deploy::state::known_projects;
use hoist::plan::diagnosis::{Check, Finding, Severity};
use hoist_simulated_engine::{Fault, Faults, PlannedFault, Snapshot, VirtualPool};
use tokio::time::sleep;

use super::aged_pool::{label_as_bootstrapped_with, prepare, run_all, run_all_in, state_directory, without_shop};
use super::commands::{self, Command, Ending, Invocation};
use super::files::{File, HOSTS, WEB};
use super::observed;
use super::recorded_versions::{Objects, Recording};

/// Runs `work` with a pool that has `blog` and `shop`, the file of `shop` and a state directory.
pub fn on_pool(work: impl AsyncFnOnce(&VirtualPool, File, &Path)) {
    // This is faster than deploying all revisions.
    let recording = Recording::all().pop().unwrap();
    let (file, state) = (recording.file(), state_directory());
    prepare(&recording.pool(), async |pool| work(pool, file, state.path()).await);
}

pub fn inject(pool: &VirtualPool, faults: &[(&'static str, Fault)]) {
    let planned = faults
        .iter()
        .map(|&(call, fault)| PlannedFault { call, skip: 0, fault });
    pool.inject(Faults {
        planned: planned.collect(),
        ..Faults::default()
    });
}

#[test]
fn only_manager_is_asked_again_after_a_broken_answer() {
    let file = File::Text(
        "x-hosts: {lab: {ssh: [{host: 192.0.2.1, private_address: 192.0.2.1}]}}
x-pool: {name: lab, encrypt: false, firewall: false, docker: {api: insecure-tcp}}
services: {web: {image: nginx}}",
    );
    prepare(&Snapshot::of_new_cluster(&HOSTS[..1]), async |pool| {
        label_as_bootstrapped_with(pool, file).await;
        let faults = [
            ("GET /nodes", Fault::Truncated),
            ("GET /services", Fault::Truncated),
            ("GET /secrets", Fault::CutBefore),
            ("POST /configs/create", Fault::CutAfter),
        ];
        inject(pool, &faults);
        run_all(pool, &[(file, Command::Up)]).await;
        assert_eq!(pool.injected().len(), faults.len());
    });
}

#[test]
fn rollback_remembers_the_hosts_of_the_current_file() {
    on_pool(async |pool, file, state| {
        let text = file
            .text()
            .replace("managers: 3,", "managers: 3, host_updates: {delay: 7s},");
        let current = File::Text(text.leak());
        run_all_in(pool, state, &[(current, Command::RollbackTo(10))]).await;
        let known = known_projects::recall(state, "shop").unwrap().compose;
        assert_eq!(known, commands::project(current).hosts_part);
        assert_ne!(known, commands::project(file).hosts_part);
    });
}

/// Returns the finding of `hoist doctor` about a paused container or update.
async fn paused_finding(pool: &VirtualPool, file: File, state: &Path, check: Check) -> Option<Finding> {
    let (project, operator) = (commands::project(file), commands::operator(state));
    let diagnosis = pool.client("doctor").run(doctor::diagnose(&project, &operator)).await;
    let mut findings = diagnosis.unwrap().unwrap().findings.into_iter();
    findings.find(|finding| finding.check == check && finding.cause.contains("paused"))
}

#[test]
fn up_resumes_what_a_killed_save_has_paused() {
    on_pool(async |pool, file, state| {
        let before = pool.with(Objects::of).running;
        inject(pool, &[("GET /containers/*/archive", Fault::Kill)]);
        let save = Invocation {
            user: "saver".to_owned(),
            file,
            command: Command::Save,
            waits_for_lock: false,
        };
        assert_eq!(save.run(pool, state).await.ending, Ending::Killed);
        observed::settle(pool).await;

        let finding = paused_finding(pool, file, state, Check::Orphan).await.unwrap();
        assert_eq!((finding.severity, &*finding.command), (Severity::Warning, "hoist up"));
        run_all_in(pool, state, &[(file, Command::Up)]).await;
        assert_eq!(pool.with(Objects::of).running, before);
        assert_eq!(paused_finding(pool, file, state, Check::Orphan).await, None);
    });
}

#[test]
fn list_of_hosts_shows_a_silent_host_before_the_cluster_does() {
    on_pool(async |pool, file, state| {
        let (project, operator) = (commands::project(file), commands::operator(state));
        pool.kill_host(HOSTS[2]);
        let listing = Box::pin(read_state::hosts(&project, &operator));
        let hosts = pool.client("reader").run(listing).await.unwrap().unwrap();
        let states: Vec<&str> = hosts.iter().map(|host| host.state.as_str()).collect();
        assert_eq!(states, ["ready", "ready", "no answer"]);
    });
}

#[test]
fn interrupted_drain_keeps_the_host_active_and_all_replicas() {
    on_pool(async |pool, file, state| {
        let (project, operator) = (commands::project(file), commands::operator(state));
        pool.with(|state| state.reset_lowest_ready());
        let interrupt = operator.interrupt.clone();
        pool.observe(move |_, change| {
            if change.call.starts_with("POST /services/") && change.is_done {
                interrupt.cancel();
            }
        });
        let hosts = [HOSTS[1].to_owned()];
        let draining = manage_hosts::drain(&project, &operator, &hosts);
        pool.client("ann").run(draining).await.unwrap().unwrap_err();
        observed::settle(pool).await;
        let node = pool.with(|state| observed::of_cluster(state, &format!("/nodes/{}", HOSTS[1])));
        assert_eq!(node.unwrap()["Spec"]["Availability"], "active");
        let ready = pool.with(|state| (state.lowest_ready("shop_web"), state.ready("shop_web")));
        assert_eq!(ready, (WEB, WEB));
    });
}

/// Lets the host of a replica fail during its update, and return later. Swarm restarts the tasks
/// that it wanted there, and pauses the update. Returns the file of the update.
async fn lose_host_during_update(pool: &VirtualPool, state: &Path, order: &str) -> File {
    let [old, new] = [1, 2].map(|version| {
        let services = format!(
            "services:
  web:
    image: nginx:1.{version}
    healthcheck: {{test: [CMD, 'true'], interval: 10s}}
    deploy: {{update_config: {{order: {order}}}, placement: {{constraints: [node.hostname == lab-3]}}}}"
        );
        File::Services(services.leak())
    });
    run_all_in(pool, state, &[(old, Command::Up)]).await;
    let update = Invocation {
        user: "ann".to_owned(),
        file: new,
        command: Command::Up,
        waits_for_lock: false,
    };
    let outage = async {
        while !(pool.with(|state| observed::running(state, "shop"))).contains_key("web of nginx:1.2") {
            sleep(Duration::from_millis(200)).await;
        }
        pool.kill_host("lab-3");
        observed::settle(pool).await;
        pool.repair();
    };
    tokio::join!(update.run(pool, state), outage);
    observed::settle(pool).await;
    let web = pool.with(|state| observed::of_cluster(state, "/services/shop_web"));
    assert_eq!(web.unwrap()["UpdateStatus"]["State"], "paused");
    new
}

#[test]
fn up_removes_the_surplus_task_of_a_paused_update() {
    without_shop(async |pool, state| {
        let file = lose_host_during_update(pool, state, "start-first").await;
        assert_eq!(pool.with(|state| state.ready("shop_web")), 2);
        let finding = paused_finding(pool, file, state, Check::Task).await;
        assert_eq!(finding.unwrap().command, "hoist up");

        pool.with(|state| state.reset_lowest_ready());
        run_all_in(pool, state, &[(file, Command::Up)]).await;
        let ready = pool.with(|state| (state.lowest_ready("shop_web"), state.ready("shop_web")));
        assert_eq!(ready, (1, 1));
        assert_eq!(paused_finding(pool, file, state, Check::Task).await, None);
    });
}

#[test]
fn doctor_ignores_a_paused_update_that_is_complete() {
    without_shop(async |pool, state| {
        let file = lose_host_during_update(pool, state, "stop-first").await;
        assert_eq!(pool.with(|state| state.ready("shop_web")), 1);
        assert_eq!(paused_finding(pool, file, state, Check::Task).await, None);
    });
}
