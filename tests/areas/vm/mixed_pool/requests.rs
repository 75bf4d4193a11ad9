//! Compares three ways to the replicas under load: the routing mesh, the virtual IP of the service,
//! and an ingress route. `docs/internals/measurements.md` has the results.

use std::time::Duration;

use hoist_test_support::{get, wait_for};

use super::{Pool, RELAYED, Web};
use crate::shared::load::{Load, Tally};
use crate::vm::{PUBLISHED, ROUTED, WAIT_LIMIT};

/// More requests would leave the emulated processors no time for the engines.
const PAUSE: Duration = Duration::from_millis(500);

/// Sends requests on all three ways during a change, and prints a row of the results.
fn measure(pool: &Pool, name: &str, change: impl FnOnce()) -> [Tally; 3] {
    let entry = &pool.machines.all[0].address;
    let loads =
        [PUBLISHED, RELAYED, ROUTED].map(|port| Load::with_pause(&[format!("{entry}:{port}")], "web", "/", PAUSE));
    std::thread::sleep(Duration::from_secs(3));
    change();
    std::thread::sleep(Duration::from_secs(10));
    let tallies = loads.map(Load::end);
    let cells = tallies.each_ref().map(|tally| {
        assert!(tally.requests > tally.failures, "{:#?}", tally.reasons);
        let (kept, all) = (tally.failures_of_kept, tally.requests);
        format!("{} + {kept} of {all}", tally.failures - kept)
    });
    println!("| {name} | {} |", cells.join(" | "));
    let reasons = tallies.iter().flat_map(|tally| tally.reasons.iter().take(5));
    reasons.for_each(|reason| println!("{reason}"));
    tallies
}

pub fn only_routes_pass_on_the_client_address(pool: &Pool) {
    let [operator, _] = pool.machines.own_addresses();
    let seen = |port| get(&format!("{}:{port}", pool.machines.all[0].address), "/client").unwrap();
    assert_eq!(seen(ROUTED), operator);
    assert_ne!(seen(PUBLISHED), operator);
}

pub fn rolling_updates_under_load(pool: &Pool) {
    let update = |web, version| {
        pool.write(web, version);
        pool.up().succeeds();
    };
    let careless = Web {
        has_healthcheck: false,
        drains: false,
    };
    // The old version decides how replicas stop, and the new one whether they have a healthcheck.
    let [mesh, virtual_ip, route] = measure(pool, "update without a healthcheck", || update(careless, "second"));
    let without_healthcheck = (mesh.failures > 0, virtual_ip.failures > 0, route.failures);
    let [.., route] = measure(pool, "update, old replicas exit at once", || {
        update(Web::CAREFUL, "third")
    });
    let careful = measure(pool, "update, old replicas drain", || update(Web::CAREFUL, "first"));
    assert_eq!(careful.each_ref().map(|tally| tally.failures), [0; 3]);
    assert!(careful.iter().all(|tally| tally.answers.len() >= 3), "{careful:#?}");
    assert_eq!(route.failures, 0);
    assert_eq!(without_healthcheck, (true, true, 0));
}

pub fn routes_hide_a_crashed_replica(pool: &Pool) {
    let (machine, id) = pool.replicas().pop().unwrap();
    let [.., route] = measure(pool, "a replica is killed", || {
        machine.root(&format!(
            "kill -KILL $(docker inspect --format '{{{{.State.Pid}}}}' {id})"
        ));
        wait_for("a new replica", WAIT_LIMIT, || {
            let replicas = pool.replicas();
            let is_replaced = replicas.len() == 2 && replicas.iter().all(|(_, other)| *other != id);
            is_replaced.then_some(()).ok_or("none runs".to_owned())
        });
    });
    pool.wait_until_healthy();
    assert_eq!(route.failures, 0);
}
