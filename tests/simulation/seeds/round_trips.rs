//! Counts the round trips of `status`, and of `up` with nothing to do, by their duration in virtual time.

use hoist::deploy::commands::summary::summary;
use hoist_simulated_engine::VirtualPool;
use tokio::time::Instant;

use super::aged_pool::{WITH_SHOP, in_virtual_time, state_directory};
use super::commands::{Command, Ending, Invocation, operator, project};
use super::files::{File, Shop};

/// Milliseconds in each direction.
const LATENCY: u64 = 100;

#[test]
fn repeated_up_needs_one_round_trip() {
    let snapshot = &*WITH_SHOP;
    in_virtual_time(async {
        let (pool, state) = (VirtualPool::new(snapshot, 0, LATENCY..=LATENCY), state_directory());
        let round_trips = async |user: &str| {
            let invocation = Invocation {
                user: user.to_owned(),
                file: File::Shop(Shop::default()),
                command: Command::Up,
                waits_for_lock: false,
            };
            let (started, calls) = (Instant::now(), pool.calls());
            assert_eq!(invocation.run(&pool, state.path()).await.ending, Ending::Succeeded);
            let took = started.elapsed().as_millis() as f64 / (2 * LATENCY) as f64;
            (took, pool.calls() - calls)
        };
        // The first one also finds out which machine is which host.
        assert!(round_trips("first").await.0 >= 3.0);
        let (_, calls) = round_trips("second").await;
        let third = round_trips("third").await;
        assert!(
            third.0 < 1.5 && third.1 <= calls,
            "{third:?}\n{}",
            pool.trace().join("\n")
        );
    });
}

#[test]
fn repeated_status_needs_one_round_trip() {
    let snapshot = &*WITH_SHOP;
    in_virtual_time(async {
        let (pool, state) = (VirtualPool::new(snapshot, 0, LATENCY..=LATENCY), state_directory());
        let (project, mut operator) = (project(File::Shop(Shop::default())), operator(state.path()));
        operator.read_only = true;
        let mut took = Vec::new();
        for user in ["first", "second", "third"] {
            let started = Instant::now();
            pool.client(user)
                .run(summary(&project, &operator))
                .await
                .unwrap()
                .unwrap();
            took.push(started.elapsed().as_millis() as f64 / (2 * LATENCY) as f64);
        }
        assert!(took[2] < 1.5, "{took:?}");
    });
}
