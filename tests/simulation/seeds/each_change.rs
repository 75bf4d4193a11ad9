//! Checks the invariants that must hold at each change.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use hoist_engine::labels;
use hoist_simulated_engine::{Change, State, VirtualPool};

use super::commands::Command;
use super::observed;

/// What the changes of a run have shown so far.
#[derive(Debug, Default)]
pub struct Watched {
    /// The first change that a command sent while it did not hold the lock.
    pub without_lock: Option<String>,
    /// The fewest ready replicas of `web` and `next` together, at any change.
    pub fewest_with_next: Option<u64>,
    /// The users who stored each revision, by its name.
    pub revisions: BTreeMap<String, Vec<String>>,
    /// The number of checks of the lock.
    pub checks: u64,
}

/// Starts to watch the changes that operators send to a pool.
pub fn watch(pool: &VirtualPool, command: Command) -> Arc<Mutex<Watched>> {
    let watched = Arc::<Mutex<Watched>>::default();
    let own = Arc::clone(&watched);
    // Hosts belong to all projects.
    let lock = match command {
        Command::Drain(_) | Command::Activate(_) => labels::LOCK_OF_POOL,
        _ => "shop",
    };
    pool.observe(move |state, change| {
        let mut own = own.lock().unwrap();
        let changes_replicas = [" /services/", " /containers/"]
            .iter()
            .any(|part| change.call.contains(part));
        let changes_data = [" /networks/", " /volumes/", " /secrets/"]
            .iter()
            .any(|part| change.call.contains(part));
        // A command without the lock may ask a router.
        let only_asks = change.call.ends_with("/exec")
            && !(observed::containers(state, "shop").iter()).any(|found| change.call.contains(&found.id));
        own.count_replicas(state);
        match change.is_done {
            false if !only_asks && (changes_replicas || changes_data) => own.check_lock(state, lock, change),
            true if change.name.starts_with("hoist-revision-") => {
                let users = own.revisions.entry(change.name.to_owned()).or_default();
                users.push(change.client.to_owned());
            }
            _ => {}
        }
    });
    watched
}

impl Watched {
    fn check_lock(&mut self, state: &mut State, name: &str, change: Change<'_>) {
        // Without a leader, the lock cannot change hands.
        let Some(lock) =
            observed::of_cluster(state, &format!("/configs/hoist-lock-{name}")).filter(|_| state.leader().is_some())
        else {
            return;
        };
        self.checks += 1;
        let holder = lock["Spec"]["Labels"][labels::LOCK_USER].as_str().unwrap_or("no one");
        if holder != change.client {
            let Change { client, call, .. } = change;
            (self.without_lock).get_or_insert(format!("{client} sent `{call}` while {holder} held the lock"));
        }
    }

    fn count_replicas(&mut self, state: &State) {
        let now = state.ready("shop_web") + state.ready("shop_next");
        self.fewest_with_next = Some(self.fewest_with_next.map_or(now, |before| before.min(now)));
    }
}
