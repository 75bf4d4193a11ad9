//! Runs `watch` while calls fail and a host is off. The watched files are real.

use std::path::Path;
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

async fn until(what: &str, is_done: impl Fn() -> bool) {
    // The events of files arrive in real time.
    let started = std::time::Instant::now();
    while !is_done() {
        assert!(started.elapsed().as_secs() < 30, "waited in vain until {what}");
        sleep(Duration::from_secs(1)).await;
    }
}

async fn until_copied(pool: &VirtualPool, name: &str, replicas: usize) {
    let is_copied = || pool.with(|state| copies(state, name)) >= replicas;
    until(&format!("`{name}` is copied"), is_copied).await;
}

/// Returns an operator, and the notes and warnings that it gets.
fn listening(state: &Path) -> (Operator, Arc<Mutex<Vec<String>>>) {
    let messages = Arc::new(Mutex::new(Vec::new()));
    let heard = Arc::clone(&messages);
    let events = Events::new(move |event| match event {
        Event::Warning { message, .. } => heard.lock().unwrap().push(format!("warning: {message}")),
        Event::Note { message, .. } => heard.lock().unwrap().push(message),
        _ => {}
    });
    let operator = Operator {
        events,
        ..commands::operator(state)
    };
    (operator, messages)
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

        let (operator, messages) = listening(state);
        let warnings = || {
            let mut all = messages.lock().unwrap().clone();
            all.retain(|message| message.starts_with("warning: "));
            all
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
            let warned = warnings();
            assert!(warned.last().unwrap().contains(HOSTS[2]), "{warned:?}");
            sleep(Duration::from_secs(30)).await;
            assert_eq!(warnings(), warned);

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

#[test]
fn change_runs_the_command_and_restarts_the_replica() {
    without_shop(async |pool, state| {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path();
        let rules = format!(
            "[{{path: {path:?}, action: sync+exec, target: /app, exec: {{command: ['false']}}}}, \
              {{path: {path:?}, action: restart}}]"
        );
        let web = format!("{{image: nginx, x-runtime: container, develop: {{watch: {rules}}}}}");
        let file = File::Services(format!("services: {{web: {web}}}").leak());
        run_all_in(pool, state, &[(file, Command::Up)]).await;

        let (operator, messages) = listening(state);
        let watch = ProjectWatch::open(&commands::project(file), &UpOptions::default());
        let watch = watch.unwrap().unwrap();
        let watching = Box::pin(watch.run(false, &operator, &|error| panic!("{error}")));
        let has_said = |text: &str| messages.lock().unwrap().iter().any(|message| message.contains(text));
        let change = async {
            until("the watch is enabled", || has_said("Watch enabled")).await;
            std::fs::write(path.join("first"), "text").unwrap();
            until("the replica restarts", || has_said("service `web` restarted")).await;
            assert!(has_said("exited with code 1"), "{messages:?}");
            assert_eq!(pool.with(|state| copies(state, "first")), 1);
            operator.interrupt.cancel();
        };
        let client = pool.client("developer");
        tokio::join!(client.run(watching), change).0.unwrap().unwrap();
    });
}
