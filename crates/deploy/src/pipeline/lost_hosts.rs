//! Names the hosts that the cluster loses while a command changes services. The steps only see the effects:
//! replicas that start elsewhere, or calls that take long.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::time::Duration;

use crate::event::Events;
use crate::session::Session;
use hoist_engine::error::Logged;
use hoist_engine::observation::ObservedNode;
use hoist_engine::{Engine, Observation};

/// The cluster needs about 15 s to notice a silent host, so a quick command asks nothing.
const FIRST_QUESTION: Duration = Duration::from_secs(12);
const PAUSE: Duration = Duration::from_secs(3);

/// Runs `work`, and warns of each host that was ready in `before` and is down now.
pub(super) async fn named_during<T>(session: &Session, before: &Observation, work: impl Future<Output = T>) -> T {
    let Some(manager) = &session.pool.engines.manager else {
        return work.await;
    };
    tokio::select! {
        biased;
        done = work => done,
        never = watch(manager, before.nodes(), &session.operator.events) => match never {},
    }
}

async fn watch(manager: &Engine, before: &[ObservedNode], events: &Events) -> Infallible {
    let mut ready: BTreeSet<&String> = before.iter().filter(|node| node.ready).map(|node| &node.id).collect();
    tokio::time::sleep(FIRST_QUESTION).await;
    loop {
        // A new leader knows nothing of its nodes at first.
        let nodes = manager.nodes().await.logged().unwrap_or_default();
        for node in nodes.iter().filter(|node| !node.ready && !node.unknown) {
            if ready.remove(&node.id) {
                events.warn_with(
                    format!(
                        "host `{}` has stopped answering the cluster; its replicas start elsewhere, unless they have data",
                        node.host_name()
                    ),
                    "run `hoist doctor` after this command",
                );
            }
        }
        tokio::time::sleep(PAUSE).await;
    }
}
