//! Runs commands that need another pool or another order of commands than the scenarios have.

use std::path::Path;
use std::time::Duration;

use hoist::deploy::DeployError;
use hoist::deploy::commands::{doctor, patch_hosts};
use hoist::deploy::state::{known_projects, lock};
use hoist::plan::diagnosis::{Check, Finding, Severity};
use hoist::plan::operations::host_patches::PatchRequest;
use hoist_engine::labels;
use hoist_simulated_engine::{Fault, Faults, PlannedFault, Snapshot, VirtualPool};
use tokio::time::sleep;

use super::aged_pool::{label_as_bootstrapped_with, prepare, run_all, run_all_in, state_directory};
use super::commands::{self, Command, Ending, Invocation};
use super::files::{File, HOSTS, Shop};
use super::observed;
use super::recorded_versions::{Objects, Recording};

/// Runs `work` with a pool that has `blog` and `shop`, the file of `shop` and a state directory.
fn on_pool(work: impl AsyncFnOnce(&VirtualPool, File, &Path)) {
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
x-pool: {name: lab, encrypt: false, docker: {api: insecure-tcp}}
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

/// Returns the finding of `hoist doctor` about a paused container.
async fn paused_finding(pool: &VirtualPool, file: File, state: &Path) -> Option<Finding> {
    let (project, operator) = (commands::project(file), commands::operator(state));
    let diagnosis = pool
        .client("doctor")
        .run(Box::pin(doctor::diagnose(&project, &operator)))
        .await;
    let mut findings = diagnosis.unwrap().unwrap().findings.into_iter();
    findings.find(|finding| finding.check == Check::Orphan && finding.cause.contains("paused"))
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

        let finding = paused_finding(pool, file, state).await.unwrap();
        assert_eq!((finding.severity, &*finding.command), (Severity::Warning, "hoist up"));
        run_all_in(pool, state, &[(file, Command::Up)]).await;
        assert_eq!(pool.with(Objects::of).running, before);
        assert_eq!(paused_finding(pool, file, state).await, None);
    });
}

#[test]
fn hosts_patch_needs_the_locks_of_all_projects() {
    on_pool(async |pool, _, state| {
        let deployment = Invocation {
            user: "other".to_owned(),
            file: File::Shop(Shop {
                version: 1,
                ..Shop::default()
            }),
            command: Command::Up,
            waits_for_lock: false,
        };
        let patching = async {
            sleep(Duration::from_secs(10)).await;
            let (project, operator) = (commands::project(File::Blog), commands::operator(state));
            let request = PatchRequest {
                reboot: true,
                ..PatchRequest::default()
            };
            let patch = Box::pin(patch_hosts::patch(&project, &operator, &[], &request));
            pool.client("patcher").run(patch).await.unwrap()
        };
        let (deployed, patched) = tokio::join!(deployment.run(pool, state), patching);
        assert_eq!(deployed.ending, Ending::Succeeded);
        let is_locked = matches!(&patched, Err(DeployError::Locked { project, .. }) if project == "shop");
        assert!(is_locked, "{patched:?}");
        let own = pool.with(|state| observed::of_cluster(state, "/configs/hoist-lock-blog"));
        assert!(own.unwrap().is_null());
    });
}

#[test]
fn unlock_of_the_pool_leaves_the_locks_of_projects() {
    on_pool(async |pool, file, state| {
        let (project, operator) = (commands::project(file), commands::operator(state));
        let is_locked = |name: &str| {
            let target = format!("/configs/hoist-lock-{name}");
            !pool
                .with(|state| observed::of_cluster(state, &target))
                .unwrap()
                .is_null()
        };
        let request = PatchRequest {
            reboot: true,
            ..PatchRequest::default()
        };
        let patch = Box::pin(patch_hosts::patch(&project, &operator, &[], &request));
        let until_locked = async {
            tokio::select! {
                ended = patch => panic!("{ended:?}"),
                () = async { while !is_locked(labels::LOCK_OF_POOL) { sleep(Duration::from_millis(50)).await } } => {}
            }
        };
        // This kills the command.
        pool.client("patcher").run(until_locked).await;

        let unlocking = Box::pin(lock::unlock_pool(&project, &operator));
        let unlocked = pool.client("colleague").run(unlocking).await.unwrap().unwrap();
        assert!(unlocked.holder.unwrap().command.starts_with("hosts patch"));
        assert!(!is_locked(labels::LOCK_OF_POOL) && is_locked("shop"));
    });
}
