//! Runs commands on a pool that a newer version of Hoist has changed. These tests store what
//! docs/reference/install.md allows such a version to store.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use hoist::deploy::state::lock;
use hoist_engine::{Endpoint, Engine, Signer, labels};
use hoist_simulated_engine::VirtualPool;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use super::aged_pool::{prepare, run_all_in};
use super::commands::{self, Command, Ending, Invocation, Outcome};
use super::files::{File, Shop};
use super::observed;
use super::recorded_versions::{Objects, Recording, audit_faults, read_history};

const UNKNOWN: &str = "dev.hoist.later";

/// Runs `work` with a pool whose containers have an unknown label, its file and a state directory.
fn on_pool(work: impl AsyncFnOnce(&VirtualPool, File, &Path)) {
    let mut recording = Recording::all().pop().unwrap();
    for call in &mut recording.deployments {
        if call["target"].as_str().unwrap().contains("/containers/create") {
            call["body"]["Labels"][UNKNOWN] = json!("1");
        }
    }
    let (file, state) = (recording.file(), recording.state_directory());
    prepare(&recording.pool(), async |pool| work(pool, file, state.path()).await);
}

/// Runs `work` with a manager that signs as Hoist does.
async fn as_hoist<T>(pool: &VirtualPool, state: &Path, work: impl AsyncFnOnce(&Engine) -> T) -> T {
    let key = hoist::bootstrap::pki::pool_key(state, "lab").unwrap().unwrap();
    let signed = async {
        let address = VirtualPool::address(0);
        let manager = Engine::new("lab-1", &Endpoint::Tcp { address, port: 2375 }).unwrap();
        manager.sign_with(&Signer::new(&key, |object| panic!("{object} is not signed")));
        work(&manager).await
    };
    pool.client("newer").run(signed).await.unwrap()
}

async fn store(manager: &Engine, name: &str, labels: &[(&str, &str)], content: &[u8]) {
    let labels = labels.iter().map(|&(key, value)| (key.to_owned(), value.to_owned()));
    manager.create_config(name, &labels.collect(), content).await.unwrap();
}

async fn store_lock(manager: &Engine) {
    let labels = [(labels::LOCK, "shop"), (labels::LOCK_USER, "newer"), (UNKNOWN, "1")];
    store(manager, "hoist-lock-shop", &labels, b"-").await;
}

async fn raise_format(manager: &Engine) {
    store(manager, "hoist-format", &[(labels::FORMAT, "99")], b"-").await;
}

async fn run(pool: &VirtualPool, state: &Path, file: File, command: Command, waits_for_lock: bool) -> Outcome {
    let invocation = Invocation {
        user: "older".to_owned(),
        file,
        command,
        waits_for_lock,
    };
    invocation.run(pool, state).await
}

fn is_refused(outcome: &Outcome) -> bool {
    matches!(&outcome.ending, Ending::Failed(error) if error.contains("to storage format 99"))
}

fn changed_file() -> File {
    File::Shop(Shop {
        version: 1,
        ..Shop::default()
    })
}

#[test]
fn unknown_labels_and_objects_of_a_newer_version_stay() {
    on_pool(async |pool, file, state| {
        // The recorded pool lacks the record of its volume.
        run_all_in(pool, state, &[(file, Command::Up)]).await;
        as_hoist(pool, state, async |manager| {
            let own = [(labels::PROJECT, "shop"), (UNKNOWN, "1")];
            store(manager, "hoist-later-shop", &own, b"-").await;
            let labelled = manager.modify_service("shop_web", |found| {
                let mut spec = found.spec.clone();
                spec.labels.as_mut()?.insert(UNKNOWN.to_owned(), "1".to_owned());
                Some(spec)
            });
            labelled.await.unwrap();
        })
        .await;
        let (changes, before) = (pool.changes(), pool.with(Objects::of));
        run_all_in(pool, state, &[(file, Command::Up)]).await;
        assert_eq!(pool.changes(), changes, "{}", pool.trace().join("\n"));

        run_all_in(pool, state, &[(file, Command::Scale(4, 3))]).await;
        let running = pool.with(Objects::of).running;
        assert!(before.running.keys().all(|id| running.contains_key(id)));
        let label =
            |target| pool.with(|state| observed::of_cluster(state, target)).unwrap()["Spec"]["Labels"][UNKNOWN].take();
        assert_eq!(label("/services/shop_web"), "1");
        run_all_in(pool, state, &[(changed_file(), Command::Up)]).await;
        assert_eq!(label("/configs/hoist-later-shop"), "1");
    });
}

#[test]
fn records_with_unknown_fields_are_read_and_continued() {
    on_pool(async |pool, file, state| {
        let mut revision = observed::content(&pool.with(observed::revisions)[&11]);
        (
            revision["number"],
            revision["later"],
            revision["services"]["web"]["later"],
        ) = (12.into(), 1.into(), 1.into());
        as_hoist(pool, state, async |manager| {
            let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
            serde_json::to_writer(&mut encoder, &revision).unwrap();
            let own = [(labels::REVISION, "shop"), (labels::REVISION_NUMBER, "12")];
            store(manager, "hoist-revision-shop-12", &own, &encoder.finish().unwrap()).await;
            let failed = json!({"at": "", "user": "", "machine": "", "command": "", "result": "later", "reason": ""});
            let own = [(labels::FAILED_CHANGE, "shop")];
            store(manager, "hoist-failed-shop-1", &own, failed.to_string().as_bytes()).await;
            append_audit_record(manager).await;
        })
        .await;
        let commands = [(changed_file(), Command::Up), (file, Command::RollbackTo(12))];
        run_all_in(pool, state, &commands).await;
        assert_eq!(observed::content(&pool.with(observed::revisions)[&12]), revision);
        let history = read_history(pool, file, state).await;
        assert_eq!(
            (history.revisions.last().unwrap().number, history.failed.len()),
            (14, 1)
        );
        assert_eq!(audit_faults(pool, file, state).await, [""; 0]);
    });
}

/// Appends a record with an unknown field.
async fn append_audit_record(manager: &Engine) {
    let end = manager.versioned_config("hoist-audit-last").await.unwrap().unwrap();
    let link: Value = serde_json::from_str(&end.labels[labels::AUDIT_LAST]).unwrap();
    let last = manager.config_content(&format!("hoist-audit-{}", link["number"])).await;
    let mut record: Value = serde_json::from_slice(&last.unwrap().unwrap()).unwrap();
    let number = link["number"].as_u64().unwrap() + 1;
    (record["number"], record["previous"], record["later"]) = (number.into(), link["hash"].clone(), 1.into());
    let (name, content) = (format!("hoist-audit-{number}"), record.to_string());
    store(
        manager,
        &name,
        &[(labels::AUDIT, &number.to_string())],
        content.as_bytes(),
    )
    .await;
    let link = json!({"number": number, "hash": hoist::plan::digest::hexadecimal(&Sha256::digest(&content))});
    let own = BTreeMap::from([(labels::AUDIT_LAST.to_owned(), link.to_string())]);
    manager.relabel_config(&end, &own).await.unwrap();
}

#[test]
fn no_command_changes_a_pool_with_a_newer_format() {
    on_pool(async |pool, file, state| {
        // The recorded pool lacks the record of its volume.
        run_all_in(pool, state, &[(file, Command::Up)]).await;
        as_hoist(pool, state, async |manager| {
            // A killed command has left its lock, and has not stored its revision.
            store_lock(manager).await;
            raise_format(manager).await;
            for number in 3..=11 {
                manager
                    .remove_config(&format!("hoist-revision-shop-{number}"))
                    .await
                    .unwrap();
            }
        })
        .await;
        observed::settle(pool).await;
        let changes = pool.changes();
        for command in [
            Command::Up,
            Command::Scale(1, 1),
            Command::RollbackTo(11),
            Command::Drain("lab-1"),
            Command::Rebalance,
            Command::MoveVolume("lab-1"),
            Command::Down,
        ] {
            let outcome = run(pool, state, changed_file(), command, true).await;
            assert!(is_refused(&outcome), "{command:?}: {outcome:?}");
        }
        let (project, operator) = (commands::project(file), commands::operator(state));
        let unlocked = pool.client("older").run(lock::unlock(&project, &operator)).await;
        unlocked.unwrap().unwrap_err();
        let Outcome { ending, warnings, .. } = run(pool, state, file, Command::Up, false).await;
        assert!(ending == Ending::Succeeded && warnings[0].contains("to storage format 99"));
        assert_eq!(pool.changes(), changes, "{}", pool.trace().join("\n"));
    });
}

#[test]
fn format_can_change_while_a_command_waits_for_the_lock() {
    on_pool(async |pool, _, state| {
        as_hoist(pool, state, store_lock).await;
        let at_once = run(pool, state, changed_file(), Command::Up, false).await;
        assert_eq!(at_once.ending, Ending::Locked);
        let newer = as_hoist(pool, state, async |manager| {
            tokio::time::sleep(Duration::from_secs(20)).await;
            raise_format(manager).await;
            manager.remove_config("hoist-lock-shop").await.unwrap();
        });
        let (waiting, ()) = tokio::join!(run(pool, state, changed_file(), Command::Up, true), newer);
        assert!(is_refused(&waiting), "{waiting:?}");
    });
}

#[test]
fn state_directory_with_a_newer_format_is_refused() {
    on_pool(async |pool, _, state| {
        std::fs::write(state.join("format"), "99\n").unwrap();
        let outcome = run(pool, state, changed_file(), Command::Up, false).await;
        assert!(is_refused(&outcome), "{outcome:?}");
        assert_eq!(pool.changes(), 0);
    });
}
