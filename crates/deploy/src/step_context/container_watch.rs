//! Wakes steps that wait for a container when its engine reports an event, so that they need not
//! inspect it many times a second.
//!
//! Events only shorten pauses. The steps still read the state from the engine, so a lost event or a
//! broken connection delays them at most.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::{Stream, StreamExt};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;

use hoist_engine::activity::ContainerEvent;
use hoist_engine::{Engine, EngineError, labels};

/// The pause between two checks of a container if its engine sends no events.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The longest pause if it does.
const LONGEST_PAUSE: Duration = Duration::from_secs(1);

/// The events of a project's containers. Each engine is asked once, when a step first needs it.
pub(crate) struct ContainerWatch {
    label: String,
    hosts: Mutex<BTreeMap<String, Subscription>>,
}

struct Subscription {
    changes: watch::Receiver<Changes>,
    _reader: AbortOnDropHandle<()>,
}

/// The number of events by container id. Empty until the engine has sent one, and after the
/// connection has ended.
type Changes = BTreeMap<String, u64>;

/// The events of one container.
pub(crate) struct ContainerChanges {
    id: String,
    changes: watch::Receiver<Changes>,
    seen: u64,
}

impl ContainerWatch {
    pub(crate) fn new(project: &str) -> Arc<Self> {
        Arc::new(ContainerWatch {
            label: format!("{}={project}", labels::PROJECT),
            hosts: Mutex::default(),
        })
    }

    /// Begins to follow a container. Call it before the first check.
    pub(crate) fn follow(&self, engine: &Engine, id: &str) -> ContainerChanges {
        let mut hosts = self.hosts.lock();
        let subscribe = || Subscription::to(engine.events_with_label(&self.label, None, None));
        hosts.entry(engine.name.clone()).or_insert_with(subscribe).of(id)
    }
}

impl Subscription {
    fn to(mut events: impl Stream<Item = Result<ContainerEvent, EngineError>> + Send + Unpin + 'static) -> Self {
        let (sender, changes) = watch::channel(Changes::new());
        let reader = tokio::spawn(async move {
            while let Some(Ok(event)) = events.next().await {
                // Each probe of a healthcheck causes three such events.
                let is_change = !event.action.starts_with("exec_");
                sender.send_modify(|changes| *changes.entry(event.id).or_default() += u64::from(is_change));
            }
            sender.send_modify(Changes::clear);
        });
        let _reader = AbortOnDropHandle::new(reader);
        Subscription { changes, _reader }
    }

    fn of(&self, id: &str) -> ContainerChanges {
        ContainerChanges {
            id: id.to_owned(),
            seen: count(&self.changes.borrow(), id),
            changes: self.changes.clone(),
        }
    }
}

impl ContainerChanges {
    /// Waits until the container should be checked again.
    pub(crate) async fn next(&mut self) {
        let ContainerChanges { id, changes, seen } = self;
        if changes.borrow().is_empty() {
            tokio::time::sleep(POLL_INTERVAL).await;
        } else {
            let changed = changes.wait_for(|changes| changes.is_empty() || count(changes, id) != *seen);
            let _at_the_limit = tokio::time::timeout(LONGEST_PAUSE, changed).await;
        }
        *seen = count(&changes.borrow(), id);
    }
}

fn count(changes: &Changes, id: &str) -> u64 {
    changes.get(id).copied().unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use tokio::time::Instant;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn pause_ends_at_an_event_and_is_short_without_events() {
        let (sender, mut events) = tokio::sync::mpsc::unbounded_channel();
        let subscription = Subscription::to(futures_util::stream::poll_fn(move |context| events.poll_recv(context)));
        let mut changes = subscription.of("own");
        let mut pause = async || {
            tokio::task::yield_now().await;
            let started = Instant::now();
            changes.next().await;
            started.elapsed()
        };
        let send = |id: &str, action: &str| {
            let event = ContainerEvent {
                at: jiff::Timestamp::UNIX_EPOCH,
                host: "lab-1".to_owned(),
                id: id.to_owned(),
                action: action.to_owned(),
                attributes: BTreeMap::new(),
            };
            sender.send(Ok(event)).unwrap();
        };
        assert_eq!(pause().await, POLL_INTERVAL);
        send("other", "die");
        send("own", "exec_start: true");
        assert_eq!(pause().await, LONGEST_PAUSE);
        send("own", "health_status: healthy");
        assert_eq!(pause().await, Duration::ZERO);
        assert_eq!(pause().await, LONGEST_PAUSE);
        drop(sender);
        assert_eq!(pause().await, POLL_INTERVAL);
    }
}
