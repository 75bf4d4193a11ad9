//! Tests the test container: a host is ready only after its engine has run one.

use std::sync::Mutex;
use std::time::Instant;

use hoist::bootstrap::{BootstrapError, BootstrapProgress, BootstrapSettings, ReadyHost, bootstrap};
use hoist::hosts::Host;
use hoist_test_support::inside;

use super::test_pool::TestPool;

/// Lists remaining containers and images with the host's own client.
const LEFT: &str = "docker ps --all --quiet; docker images --quiet";

async fn bootstrap_with_events(
    pool: &TestPool,
    host: &Host,
    settings: &BootstrapSettings,
) -> (Result<ReadyHost, BootstrapError>, Vec<BootstrapProgress>) {
    let events = Mutex::new(Vec::new());
    let certificate_store = pool.certificate_store();
    let progress = |progress| events.lock().unwrap().push(progress);
    let ended = bootstrap(host, settings, &certificate_store, pool.runtime(), &progress).await;
    (ended, events.into_inner().unwrap())
}

/// The test container runs once and is removed. If it fails, the error has the host and the
/// engine's message.
#[tokio::test(flavor = "multi_thread")]
async fn host_is_ready_only_after_test_container_ran() {
    let pool = TestPool::new("first");
    let hosts = pool.create_hosts(&[("lab-1", "hoist-test-host")]).await;
    let (host, settings) = (&hosts[0], pool.settings());
    let starts = |events: &[BootstrapProgress]| {
        let starting = |progress: &&BootstrapProgress| **progress == BootstrapProgress::StartingFirstContainer;
        events.iter().filter(starting).count()
    };

    let (ready, progress) = bootstrap_with_events(&pool, host, &settings).await;
    ready.unwrap();
    assert_eq!(starts(&progress), 1);
    assert_eq!(inside(&host.id, LEFT), "");
    let (ready, progress) = bootstrap_with_events(&pool, host, &settings).await;
    assert!(!ready.unwrap().changed);
    assert_eq!(starts(&progress), 0, "the test container must run only once");

    // The engine answers API calls, but cannot start containers.
    let runtime = inside(&host.id, "command -v runc");
    inside(
        &host.id,
        &format!("rm /etc/hoist/first-container; mv {runtime} {runtime}.away"),
    );
    let (refused, _) = bootstrap_with_events(&pool, host, &settings).await;
    let error = refused.unwrap_err();
    assert!(
        matches!(&error, BootstrapError::FirstContainer { host, reason } if host == "lab-1" && reason.contains("runc")),
        "{error:?}"
    );
    assert!(error.hint().unwrap().contains("hoist hosts ssh lab-1"));
    assert_eq!(inside(&host.id, LEFT), "");

    // After the repair, the next run removes the container and image that an interrupted run left.
    inside(&host.id, &format!("mv {runtime}.away {runtime}"));
    inside(
        &host.id,
        "tar --create --files-from /dev/null | docker import - hoist-first-container:check; \
         docker create --name hoist-first-container hoist-first-container:check /exit",
    );
    let began = Instant::now();
    let (ready, progress) = bootstrap_with_events(&pool, host, &settings).await;
    println!("a ready host with its first container: {:.2?}", began.elapsed());
    assert!(!ready.unwrap().changed);
    assert_eq!(starts(&progress), 1);
    assert_eq!(inside(&host.id, LEFT), "");
}
