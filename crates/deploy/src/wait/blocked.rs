//! Recognises replicas that cannot start, however long Hoist waits.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

use super::condition::is_alive;
use super::published::port_conflict;
use hoist_engine::observation::{ObservedTask, TaskState};
use hoist_engine::rate_limit;

/// How long the cluster may take to assign addresses. Usually it needs milliseconds.
const ALLOCATION: Duration = Duration::from_secs(10);
/// How long Hoist waits for the next attempt, which may succeed on another host. It is longer than
/// Swarm's default `restart_policy.delay` of 5 s.
const NEXT_ATTEMPT: Duration = Duration::from_secs(7);

/// Parts of messages about an image that is missing, is for another platform, or cannot be pulled.
const UNUSABLE_IMAGE: [&str; 8] = [
    "no such image",
    "pull access denied",
    "no matching manifest",
    // The containerd image store.
    "failed to resolve reference",
    "error from registry",
    "httpreadseeker",
    // The classic store.
    "manifest unknown",
    "error pulling image",
];
/// Starts of the classic store's messages about a request to a registry. Further on in a message,
/// they are about a plugin or a log driver.
const FAILED_REQUEST: [&str; 2] = ["get \"http", "head \"http"];
/// Parts of messages about a full subnet.
const NO_ADDRESS: [&str; 2] = ["addresses may be exhausted", "could not find an available ip"];
/// The kernel's error for a program of another platform. It is only in the container's log.
pub(super) const WRONG_PLATFORM: &str = "exec format error";

/// Returns whether an engine's message reports that it cannot pull the image.
pub(super) fn lacks_image(message: &str) -> bool {
    let message = message.to_lowercase();
    UNUSABLE_IMAGE.iter().any(|part| message.contains(part))
        || FAILED_REQUEST.iter().any(|start| message.starts_with(start))
        || rate_limit::is_reported(&message)
}

/// Returns the image that a host did not have when it rejected a task. Engine 29.7 reports the error
/// of the pull, and older ones `No such image`.
pub(super) fn missing_image(task: &ObservedTask) -> Option<&str> {
    let message = task.error.as_deref().filter(|_| task.state == TaskState::Rejected)?;
    let named = message.strip_prefix("No such image: ");
    named.or_else(|| lacks_image(message).then_some(&task.image))
}

/// Returns whether an engine's message reports that a subnet is full.
pub(super) fn lacks_address(message: &str) -> bool {
    NO_ADDRESS.iter().any(|part| message.to_lowercase().contains(part))
}

/// Returns whether the next attempt of a replica would fail with the same message.
pub(super) fn is_permanent(message: &str) -> bool {
    lacks_image(message)
        || lacks_address(message)
        || port_conflict(message).is_some()
        || message.contains(WRONG_PLATFORM)
}

/// Measures how long the tasks of one service make no progress.
#[derive(Default)]
pub(super) struct StallTimer {
    /// When each task without addresses was first seen, by id.
    unallocated: BTreeMap<String, Instant>,
    /// When each ended task was first seen, by id. `None` once it was returned.
    ended: BTreeMap<String, Option<Instant>>,
}

impl StallTimer {
    /// Returns whether a replica has had no addresses for too long. Swarm reports no error for it:
    /// the task stays `new` (*swarmkit, allocator*). `tasks` are those of the whole project.
    pub(super) fn gets_no_address(&mut self, tasks: &[ObservedTask], service: &str, now: Instant) -> bool {
        let is_wanted = |task: &ObservedTask| task.desired_state < TaskState::Shutdown;
        // A stopping replica releases its address.
        if tasks.iter().any(|task| is_alive(task) && !is_wanted(task)) {
            self.unallocated.clear();
        }
        let own = tasks.iter().filter(|task| task.service_id == service);
        let mut waiting = own.filter(|task| task.state == TaskState::New && is_wanted(task));
        waiting.any(|task| now - *self.unallocated.entry(task.id.clone()).or_insert(now) > ALLOCATION)
    }

    /// Returns one of the `ended` tasks whose successor has waited too long to start. Returns each
    /// task only once.
    pub(super) fn delayed<'a>(
        &mut self,
        tasks: &[ObservedTask],
        ended: &'a [ObservedTask],
        now: Instant,
    ) -> Option<&'a ObservedTask> {
        ended.iter().find(|task| {
            let waits = |next: &ObservedTask| {
                (&next.service_id, next.slot) == (&task.service_id, task.slot) && next.desired_state == TaskState::Ready
                    // A host that still pulls the image may succeed.
                    && next.state != TaskState::Preparing
            };
            let seen = self.ended.entry(task.id.clone()).or_insert(Some(now));
            seen.take_if(|seen| now - *seen > NEXT_ATTEMPT && tasks.iter().any(waits))
                .is_some()
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn task(id: &str, state: TaskState, desired_state: TaskState) -> ObservedTask {
        ObservedTask {
            id: id.to_owned(),
            service_id: "web".to_owned(),
            node_id: Some("node".to_owned()),
            state,
            desired_state,
            ..ObservedTask::default()
        }
    }

    #[test]
    fn replica_waits_for_an_address_only_while_another_one_stops() {
        let tasks = [
            task("new", TaskState::New, TaskState::Running),
            task("old", TaskState::Running, TaskState::Shutdown),
        ];
        let (mut watch, start) = (StallTimer::default(), Instant::now());
        for (seconds, number, fails) in [(0, 2, false), (60, 2, false), (65, 1, false), (71, 1, true)] {
            let now = start + Duration::from_secs(seconds);
            assert_eq!(watch.gets_no_address(&tasks[..number], "web", now), fails, "{seconds}");
        }
    }

    #[test]
    fn failed_replica_is_returned_once_if_its_restart_is_delayed() {
        let ended = [task("first", TaskState::Failed, TaskState::Shutdown)];
        for (state, delayed) in [(TaskState::Ready, true), (TaskState::Running, false)] {
            let (mut watch, start) = (StallTimer::default(), Instant::now());
            let next = [task("next", state, state)];
            let found = [0, 8, 9].map(|seconds| {
                watch
                    .delayed(&next, &ended, start + Duration::from_secs(seconds))
                    .is_some()
            });
            assert_eq!(found, [false, delayed, false]);
        }
    }

    #[test]
    fn only_rejected_tasks_name_a_missing_image() {
        for (state, error, image) in [
            (TaskState::Rejected, "No such image: sha256:15", Some("sha256:15")),
            (TaskState::Rejected, r#"create data: Get "http://plugin/": EOF"#, None),
            (TaskState::Failed, "No such image: sha256:15", None),
        ] {
            let mut ended = task("first", state, TaskState::Shutdown);
            ended.error = Some(error.to_owned());
            assert_eq!(missing_image(&ended), image, "{error}");
        }
    }

    #[test]
    fn failed_pulls_of_engine_29_name_the_image_of_the_task() {
        for error in [
            r#"failed to resolve reference "r.example/web:1": r.example/web:1: not found"#,
            r#"Get "https://r.example/v2/": dial tcp: lookup r.example: no such host"#,
            r#"Head "https://r.example/v2/web/manifests/1": no basic auth credentials"#,
            "manifest for r.example/web:1 not found: manifest unknown: manifest unknown",
            "no matching manifest for linux/arm64 in the manifest list entries",
            "toomanyrequests: You have reached your pull rate limit.",
        ] {
            let mut ended = task("first", TaskState::Rejected, TaskState::Shutdown);
            (ended.image, ended.error) = ("r.example/web:1".to_owned(), Some(error.to_owned()));
            assert_eq!(missing_image(&ended), Some("r.example/web:1"), "{error}");
            assert!(is_permanent(error), "{error}");
        }
    }

    #[test]
    fn exits_of_the_program_are_not_permanent() {
        assert!(is_permanent("No such image: web:1"));
        assert!(is_permanent("Bind for 0.0.0.0:80 failed: port is already allocated"));
        assert!(is_permanent(
            "node is missing network attachments, ip addresses may be exhausted"
        ));
        assert!(!is_permanent("task: non-zero exit (1)"));
    }
}
