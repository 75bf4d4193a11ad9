//! Checks that commands take no busy host for a silent one.

use hoist_engine::{Endpoint, Engine, Engines, observe, observe_reachable};
use hoist_simulated_engine::{Snapshot, VirtualPool};

use super::aged_pool::in_virtual_time;
use super::files::HOSTS;

/// Returns the engines of the simulated pool, without asking them.
pub fn engines() -> Engines {
    let engine = |(index, name): (usize, &str)| {
        let (address, port) = (VirtualPool::address(index), 2375);
        (
            name.to_owned(),
            Engine::new(name, &Endpoint::Tcp { address, port }).unwrap(),
        )
    };
    let mut engines = Engines {
        manager: None,
        hosts: HOSTS.into_iter().enumerate().map(engine).collect(),
    };
    engines.manager = Some(engines.hosts[0].clone());
    engines
}

#[test]
fn host_may_answer_as_late_as_the_manager() {
    let cluster = Snapshot::of_new_cluster(&HOSTS);
    for seed in 0..100 {
        let silent = in_virtual_time(async {
            let client = VirtualPool::new(&cluster, seed, 1..=2000).client("ann");
            let observing = async { observe_reachable(&engines(), "shop").await.unwrap().1 };
            client.run(observing).await.unwrap()
        });
        assert!(silent.is_empty(), "seed {seed}: {silent:?}");
    }
}

#[test]
fn change_waits_for_a_busy_host_whose_node_is_ready() {
    let observed = in_virtual_time(async {
        let client = VirtualPool::new(&Snapshot::of_new_cluster(&HOSTS), 0, 5500..=5500).client("ann");
        let observing = async { observe(&engines(), "shop", &[], None).await };
        client.run(observing).await.unwrap()
    });
    assert_eq!(Vec::from_iter(observed.unwrap().images.keys()), HOSTS);
}
