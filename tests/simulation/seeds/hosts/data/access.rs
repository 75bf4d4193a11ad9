//! Tests how `exec` finds its container.

use hoist::deploy::hosts::pool::without_hosts;
use hoist_simulated_engine::VirtualPool;

use super::status::{all_of, deployed};
use crate::seeds::slow_answers::engines;

#[test]
fn only_replica_is_found_on_the_slowest_host() {
    deployed("web: {image: web}", async |session| {
        let (selection, running) = (all_of(&session.project()), session.machines.pool.snapshot());
        let mut missed_by_lists = 0;
        for (seed, is_list) in (0..50).flat_map(|seed| [(seed, true), (seed, false)]) {
            let client = VirtualPool::new(&running, seed, 1..=2000).client("ann");
            let finding = async {
                let mut pool = without_hosts(engines().hosts[0].clone());
                pool.engines = engines();
                if is_list {
                    missed_by_lists += usize::from(selection.find(&pool).await.unwrap().replicas.is_empty());
                } else {
                    assert!(selection.first_running(&pool).await.is_ok(), "seed {seed}");
                }
            };
            client.run(Box::pin(finding)).await.unwrap();
        }
        assert!(missed_by_lists > 0, "no host is slow enough");
    });
}
