//! Tests a project that several people deploy: its lock and its revisions, which are stored in the
//! cluster.

use std::time::Duration;

use hoist_test_support::{CommandResult, LocalHost, Project, Running, pool_resources, wait_for};

use crate::services::{bind_mounts, revisions, two_files};
use crate::shared::projects::project;

/// `slow` becomes healthy when the test creates `/go`. Until then, `up` waits.
const COMPOSE: &str = "
x-hosts: {lab: {count: 1, local: {image: hoist-test-host}}}
services:
  page:
    image: busybox:latest
    init: true
    command: [sleep, '1000']
  slow:
    image: busybox:latest
    init: true
    command: [sleep, '1000']
    environment: {TURN: '${TURN:-1}'}
    healthcheck: {test: [CMD, test, -e, /go], interval: 1s, start_period: 10m}
";

const LIMIT: Duration = Duration::from_secs(60);

struct Shared {
    project: Project,
    host: LocalHost,
}

impl Shared {
    fn start(&self, turn: &str, words: &[&str]) -> Running {
        Running::start(self.project.command(words).env("USER", "ann").env("TURN", turn))
    }

    fn run(&self, turn: &str, words: &[&str]) -> CommandResult {
        self.start(turn, words).wait()
    }

    /// Starts an `up` and returns it as soon as its new replica runs. The replica is not healthy
    /// yet.
    fn start_blocked_up(&self, turn: &str) -> Running {
        let running = self.start(turn, &["up"]);
        wait_for("the replica", LIMIT, || {
            self.replica(turn).ok_or_else(|| "no replica runs".to_owned())
        });
        running
    }

    fn replica(&self, turn: &str) -> Option<String> {
        let turn = format!("TURN={turn}");
        let replicas = self.host.containers("slow").into_iter();
        let mut of_turn = replicas.filter(|replica| replica["Config"]["Env"].to_string().contains(&turn));
        Some(of_turn.next()?["Id"].as_str()?.to_owned())
    }

    fn make_healthy(&self, turn: &str) {
        let replica = self.replica(turn).expect("a replica");
        self.host.docker(&["exec", &replica, "touch", "/go"]);
    }

    fn locks(&self) -> String {
        self.host
            .docker(&["config", "ls", "--quiet", "--filter", "label=dev.hoist.lock"])
    }

    fn updated_at(&self, lock: &str) -> String {
        self.host
            .docker(&["config", "inspect", "--format", "{{.UpdatedAt}}", lock])
    }
}

#[test]
fn concurrent_deployments_wait_for_project_lock() {
    let project = project("turns", COMPOSE);
    project.hoist(&["up", "page"]);
    let host = project.hosts().remove(0);
    let shared = Shared { project, host };
    assert_eq!(shared.locks(), "");

    let first = shared.start_blocked_up("1");
    let refused = shared.run("1", &["up"]);
    let messages = &refused.exits(17).stderr;
    let holder = "is locked by ann@";
    assert!(messages.contains(holder), "{messages}");
    assert!(
        messages.contains(&format!("(`hoist up`, process {}, since 20", first.id())),
        "{messages}"
    );
    assert!(
        messages.contains("--wait-lock") && messages.contains("hoist unlock"),
        "{messages}"
    );
    shared.run("1", &["down"]).exits(17);
    shared.run("1", &["ps"]).succeeds();
    shared.run("1", &["plan"]).succeeds();

    // The holder renews its lock before the lease expires.
    let lock = shared.locks();
    let created_at = shared.updated_at(&lock);
    wait_for("the renewal", LIMIT, || match shared.updated_at(&lock) == created_at {
        true => Err("not renewed".to_owned()),
        false => Ok(()),
    });

    let second = shared.start("1", &["up", "--wait-lock"]);
    shared.make_healthy("1");
    first.wait().succeeds();
    let second = second.wait();
    assert!(second.succeeds().stderr.contains("nothing to change"), "{second}");
    assert_eq!(shared.locks(), "");

    // If the holder was killed on the same machine, the next command takes over at once. It creates
    // a new lock, which a delayed request of the killed process cannot remove.
    shared.start_blocked_up("2").kill();
    let left = shared.locks();
    assert_ne!(left, "");
    let next = shared.start("2", &["up"]);
    wait_for("a new lock", LIMIT, || match shared.locks() {
        lock if lock == left || lock.is_empty() => Err(lock),
        _ => Ok(()),
    });
    shared.make_healthy("2");
    let next = next.wait();
    assert!(next.succeeds().stderr.contains("took over the lock of ann@"), "{next}");
    assert_eq!(shared.locks(), "");

    // If another user removes the lock, the command stops.
    let stopped = shared.start_blocked_up("3");
    let id = stopped.id();
    let unlocked = shared.run("3", &["unlock"]);
    let messages = &unlocked.succeeds().stderr;
    assert!(
        messages.contains("it was held by ann@") && messages.contains(&format!("process {id}")),
        "{messages}"
    );
    let stopped = stopped.wait();
    let lost = "was removed; unfinished: service `slow`";
    assert!(stopped.exits(18).stderr.contains(lost), "{stopped}");
    let none = shared.run("3", &["unlock"]);
    assert!(none.succeeds().stderr.contains("is not locked"), "{none}");

    let project = &shared.project;
    revisions::check_on_pool(project, &shared.host);
    two_files::check_on_pool(project, &shared.host);
    bind_mounts::check_on_pool(project, &shared.host);
    project.hoist(&["down", "--hosts", "-v"]);
    assert_eq!(pool_resources(&project.name), [""; 0]);
}
