//! Runs `watch` while calls fail and a host is off. The watched files are real.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use hoist::deploy::Operator;
use hoist::deploy::commands::watch::ProjectWatch;
use hoist::deploy::event::{Event, Events};
use hoist::plan::UpOptions;
use hoist_simulated_engine::{Fault, State, VirtualPool};
use serde_json::Value;
use tokio::time::sleep;

use super::aged_pool::{run_all_in, without_shop};
use super::commands::{self, Command};
use super::files::{File, HOSTS};
use super::observed;
use super::pool_commands::inject;

/// Returns the number of running replicas that have a file.
fn copies(state: &mut State, name: &str) -> usize {
    let mut all = observed::containers(state, "shop");
    all.retain(|found| {
        let target = format!("/containers/{}/archive?path=/app/{name}", found.id);
        found.is_running && state.send(found.host, "GET", &target, &Value::Null).is_ok()
    });
    all.len()
}

async fn until_copied(pool: &VirtualPool, name: &str, replicas: usize) {
    // The events of files arrive in real time.
    let started = std::time::Instant::now();
    while pool.with(|state| copies(state, name)) < replicas {
        assert!(started.elapsed().as_secs() < 30, "`{name}` is missing");
        sleep(Duration::from_secs(1)).await;
    }
}

#[test]
fn replicas_get_the_changes_that_they_have_missed() {
    without_shop(async |pool, state| {
        let folder = tempfile::tempdir().unwrap();
        let write = |name| std::fs::write(folder.path().join(name), "text").unwrap();
        let rule = format!("{{path: {:?}, action: sync, target: /app}}", folder.path());
        let web = format!("{{image: nginx, deploy: {{mode: global}}, develop: {{watch: [{rule}]}}}}");
        let file = File::Services(format!("services: {{web: {web}}}").leak());
        run_all_in(pool, state, &[(file, Command::Up)]).await;

        let warnings = Arc::new(Mutex::new(Vec::new()));
        let heard = Arc::clone(&warnings);
        let operator = Operator {
            events: Events::new(move |event| {
                if let Event::Warning { message, .. } = event {
                    heard.lock().unwrap().push(message);
                }
            }),
            ..commands::operator(state)
        };
        let watch = ProjectWatch::open(&commands::project(file), &UpOptions::default());
        let watching = Box::pin(
            watch
                .unwrap()
                .unwrap()
                .run(false, &operator, &|error| panic!("{error}")),
        );
        let changes = async {
            inject(pool, &[("PUT /containers/*/archive", Fault::CutBefore)]);
            write("first");
            until_copied(pool, "first", 3).await;
            assert_eq!(pool.injected(), [Fault::CutBefore]);

            pool.kill_host(HOSTS[2]);
            write("second");
            until_copied(pool, "second", 2).await;
            sleep(Duration::from_secs(10)).await;
            let warned = warnings.lock().unwrap().clone();
            assert!(warned.last().unwrap().contains(HOSTS[2]), "{warned:?}");
            sleep(Duration::from_secs(30)).await;
            assert_eq!(*warnings.lock().unwrap(), warned);

            // The host gets a new container, which lacks both files.
            pool.repair();
            until_copied(pool, "first", 3).await;
            until_copied(pool, "second", 3).await;
            operator.interrupt.cancel();
        };
        let client = pool.client("developer");
        tokio::join!(client.run(watching), changes).0.unwrap().unwrap();
    });
}
