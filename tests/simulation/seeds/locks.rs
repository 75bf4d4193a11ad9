//! Tests the locks of projects and of the pool in virtual time.

use std::time::Duration;

use hoist::deploy::DeployError;
use hoist::deploy::commands::patch_hosts;
use hoist::deploy::state::lock;
use hoist::plan::operations::host_patches::PatchRequest;
use hoist_engine::labels;
use hoist_simulated_engine::{Fault, Refusal, Snapshot, State};
use serde_json::Value;
use tokio::time::{Instant, sleep};

use super::aged_pool::{prepare, state_directory};
use super::commands::{self, Command, Ending, Invocation};
use super::files::{File, HOSTS, Shop};
use super::observed;
use super::pool_commands::{inject, on_pool};

fn new_version() -> Shop {
    Shop {
        version: 1,
        ..Shop::default()
    }
}

fn up(user: &str, shop: Shop) -> Invocation {
    Invocation {
        user: user.to_owned(),
        file: File::Shop(shop),
        command: Command::Up,
        waits_for_lock: false,
    }
}

fn skew_clocks(state: &mut State, seconds: i64) {
    for host in HOSTS {
        state.skew_clock(host, seconds);
    }
}

#[test]
fn hosts_patch_needs_the_locks_of_all_projects() {
    on_pool(async |pool, _, state| {
        let deployment = up("other", new_version());
        let patching = async {
            sleep(Duration::from_secs(10)).await;
            let (project, operator) = (commands::project(File::Blog), commands::operator(state));
            let request = PatchRequest {
                reboot: true,
                ..PatchRequest::default()
            };
            let patch = patch_hosts::patch(&project, &operator, &[], &request);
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
        let patch = patch_hosts::patch(&project, &operator, &[], &request);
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

#[test]
fn up_stops_if_its_lock_is_removed() {
    on_pool(async |pool, _, state| {
        pool.observe(|state, change| {
            if change.call.starts_with("POST /services/") && change.is_done {
                // Only the first change of a service finds the lock.
                let _ = state.send(HOSTS[0], "DELETE", "/configs/hoist-lock-shop", &Value::Null);
            }
        });
        let ending = up("ann", new_version()).run(pool, state).await.ending;
        assert_eq!(ending, Ending::Failed("the lock was lost".to_owned()));
        assert!(pool.with(lock_of_shop).is_null());
    });
}

fn lock_of_shop(state: &mut State) -> Value {
    observed::of_cluster(state, "/configs/hoist-lock-shop").unwrap()
}

#[test]
fn former_lock_in_the_log_of_a_new_leader_is_no_loss() {
    on_pool(async |pool, _, state| {
        inject(pool, &[("POST /services/*/update", Fault::Kill)]);
        assert_eq!(up("ann", new_version()).run(pool, state).await.ending, Ending::Killed);
        let former = pool.with(lock_of_shop);
        observed::settle(pool).await;
        pool.observe(move |state, change| {
            if change.call.starts_with("POST /services/") && change.is_done {
                for host in HOSTS {
                    state.answer_instead(host, "GET /configs/*", 2, Ok(former.clone()));
                }
            }
        });
        let third = Shop {
            version: 2,
            ..Shop::default()
        };
        assert_eq!(up("eve", third).run(pool, state).await.ending, Ending::Succeeded);
    });
}

#[test]
fn lock_that_a_new_leader_does_not_show_yet_is_no_loss() {
    on_pool(async |pool, _, state| {
        let catching_up = async {
            while pool.with(lock_of_shop).is_null() {
                sleep(Duration::from_millis(50)).await;
            }
            // By then, the command has created its other configs.
            sleep(Duration::from_secs(15)).await;
            let lock = pool.with(lock_of_shop);
            // Reads miss the lock. A change waits for the whole log, and then finds the name taken.
            pool.with(|state| {
                (state.send(HOSTS[0], "DELETE", "/configs/hoist-lock-shop", &Value::Null)).unwrap();
                for host in HOSTS {
                    let message = "name conflicts with an existing object".to_owned();
                    state.answer_instead(host, "POST /configs/*", 9, Err(Refusal { status: 409, message }));
                }
            });
            sleep(Duration::from_secs(6)).await;
            // These calls also use up the prepared answers.
            for host in HOSTS.repeat(10) {
                let _ = pool.with(|state| state.send(host, "POST", "/configs/create", &lock["Spec"]));
            }
        };
        let deployment = up("ann", new_version());
        let (deployed, ()) = tokio::join!(deployment.run(pool, state), catching_up);
        assert_eq!(deployed.ending, Ending::Succeeded);
        let trace = pool.trace().join("\n");
        assert!(trace.contains("create hoist-lock-shop: name conflicts"), "{trace}");
    });
}

#[test]
fn locked_file_counts_before_its_holder_has_written_it() {
    let shop = Shop {
        on_one_engine: true,
        ..Shop::default()
    };
    prepare(&Snapshot::of_new_engine(HOSTS[0]), async |pool| {
        let state = state_directory();
        let second = async {
            let file = loop {
                sleep(Duration::from_millis(50)).await;
                if let Some(file) = std::fs::read_dir(state.path().join("locks"))
                    .into_iter()
                    .flatten()
                    .next()
                {
                    break file.unwrap().path();
                }
            };
            std::fs::write(file, "").unwrap();
            up("bob", shop).run(pool, state.path()).await
        };
        let first = up("ann", shop);
        let (first, second) = tokio::join!(first.run(pool, state.path()), second);
        assert_eq!((first.ending, second.ending), (Ending::Succeeded, Ending::Locked));
    });
}

#[test]
fn running_command_keeps_its_lock_if_clocks_jump_ahead() {
    on_pool(async |pool, _, state| {
        pool.observe(|state, change| {
            if change.name == "hoist-lock-shop" && change.is_done {
                skew_clocks(state, 600);
            }
        });
        let second = async {
            sleep(Duration::from_secs(3)).await;
            up("bob", new_version()).run(pool, state).await
        };
        let first = up("ann", new_version());
        let (first, second) = tokio::join!(first.run(pool, state), second);
        assert_eq!((first.ending, second.ending), (Ending::Succeeded, Ending::Locked));
    });
}

#[test]
fn lock_of_a_killed_command_expires_if_clocks_jump_back() {
    on_pool(async |pool, _, state| {
        pool.with(|state| skew_clocks(state, 600));
        inject(pool, &[("POST /services/*/update", Fault::Kill)]);
        assert_eq!(up("ann", new_version()).run(pool, state).await.ending, Ending::Killed);
        pool.with(|state| skew_clocks(state, 0));
        let waiting = Invocation {
            waits_for_lock: true,
            ..up("bob", new_version())
        };
        let started = Instant::now();
        assert_eq!(waiting.run(pool, state).await.ending, Ending::Succeeded);
        let took = started.elapsed().as_secs();
        assert!((60..180).contains(&took), "{took} s");
    });
}

#[test]
fn expired_lock_is_taken_over_without_wait_lock() {
    on_pool(async |pool, _, state| {
        let ending_of = async |user| up(user, new_version()).run(pool, state).await.ending;
        inject(pool, &[("POST /services/*/update", Fault::Kill)]);
        assert_eq!(ending_of("ann").await, Ending::Killed);
        assert_eq!(ending_of("bob").await, Ending::Locked);
        observed::settle(pool).await;
        assert_eq!(ending_of("eve").await, Ending::Succeeded);
    });
}
