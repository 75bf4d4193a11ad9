//! Checks that a release is whole: it works, or the command fails and the former version runs.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use hoist::deploy::DeployError;
use hoist::deploy::commands::history::{self, Destination};
use hoist::deploy::commands::{plan_up, up};
use hoist::plan::{Plan, UpOptions};
use hoist_simulated_engine::{Fault, Faults, VirtualPool};
use serde_json::Value;
use tokio::time::{Instant, sleep};

use super::aged_pool::{prepare, run_all_in, state_directory, without_shop};
use super::commands::{self, Command, Ending, Invocation};
use super::files::File;
use super::observed;

/// A team's application without tuning. The arguments are further attributes of its services.
fn team(version: u32, web: &str, worker: &str) -> File {
    let services = format!(
        "services:
  db: {{image: 'postgres:17', init: true, volumes: ['data:/var/lib/postgresql']}}
  web: {{image: 'app:{version}', init: true, scale: 2, x-ingress: {{port: 80}}, {web}}}
  worker: {{image: 'app:{version}', init: true, {worker}}}
jobs:
  nightly: {{image: 'app:{version}', triggers: {{schedule: ['0 3 * * *']}}}}
volumes: {{data: {{}}}}"
    );
    let text = File::Services(services.leak()).text();
    File::Text(
        text.replace("name: lab,", "name: lab, controller: {image: own},")
            .leak(),
    )
}

const DIES: &str = "command: [sh, -c, 'sleep 2; exit 1']";

/// The attributes of `web` and of `worker` in versions that do not work.
const BROKEN: [(&str, &str); 5] = [
    ("command: ['false']", ""),
    (DIES, ""),
    ("environment: {STATUS: 500}", ""),
    ("pre_start: [{command: ['false']}]", ""),
    ("", DIES),
];

async fn run(pool: &VirtualPool, state: &Path, user: &str, file: File, command: Command) -> Ending {
    let invocation = Invocation {
        user: user.to_owned(),
        file,
        command,
        waits_for_lock: false,
    };
    invocation.run(pool, state).await.ending
}

async fn plan(pool: &VirtualPool, state: &Path, file: File) -> Result<Plan, DeployError> {
    let (project, operator) = (commands::project(file), commands::operator(state));
    let intent = Command::Up.intent().unwrap();
    let planning = Box::pin(plan_up::plan(&project, &operator, &intent, |_| {}));
    pool.client("planner").run(planning).await.unwrap()
}

fn has_failed(ending: &Ending) -> bool {
    matches!(ending, Ending::Failed(_) | Ending::RouteFailed)
}

fn container_spec(pool: &VirtualPool, service: &str) -> Value {
    let found = pool.with(|state| observed::of_cluster(state, &format!("/services/shop_{service}")));
    found.unwrap()["Spec"]["TaskTemplate"]["ContainerSpec"].take()
}

fn running(pool: &VirtualPool) -> BTreeMap<String, usize> {
    pool.with(|state| observed::running(state, "shop"))
}

/// The invariant: all services run the first version, and the revisions know no other.
async fn assert_first_version(pool: &VirtualPool, case: &str) {
    observed::settle(pool).await;
    let expected = [("db of postgres:17", 1), ("web of app:1", 2), ("worker of app:1", 1)];
    assert_eq!(
        running(pool),
        expected.map(|(name, count)| (name.to_owned(), count)).into(),
        "{case}"
    );
    let job = container_spec(pool, "nightly")["Image"].to_string();
    assert!(job.contains("app:1"), "{case}: {job}");
    assert_eq!(pool.with(observed::revisions).len(), 1, "{case}");
}

/// Runs `work`, and fails if `web` has no answering replica at some moment.
async fn while_serving<T>(pool: &VirtualPool, case: &str, work: impl Future<Output = T>) -> T {
    let watching = async {
        while pool.with(|state| state.answering("shop_web")) > 0 {
            sleep(Duration::from_millis(250)).await;
        }
    };
    tokio::select! {
        outcome = work => outcome,
        () = watching => panic!("{case}: `web` does not answer"),
    }
}

#[test]
fn broken_release_leaves_the_former_version_also_if_killed() {
    let mut deployed = None;
    without_shop(async |pool, state| {
        run_all_in(pool, state, &[(team(1, "", ""), Command::Up)]).await;
        deployed = Some(pool.snapshot());
    });
    let deployed = deployed.unwrap();
    // `EVERY_CALL=1` kills the command after each of its changes.
    let stride = if std::env::var_os("EVERY_CALL").is_some() { 1 } else { 7 };
    for (number, (web, worker)) in BROKEN.into_iter().enumerate() {
        let (broken, changes) = (team(2, web, worker), Cell::new(0));
        prepare(&deployed, async |pool| {
            let (state, case) = (state_directory(), format!("{web}{worker}"));
            let ending = while_serving(pool, &case, run(pool, state.path(), "ann", broken, Command::Up)).await;
            assert!(has_failed(&ending), "{case}: {ending:?}");
            changes.set(pool.changes());
            assert_first_version(pool, &case).await;
            // `hoist up || hoist rollback`
            assert_eq!(
                run(pool, state.path(), "bob", broken, Command::Rollback).await,
                Ending::Succeeded
            );
            assert_first_version(pool, &case).await;
        });
        for after in (number as u64 % stride..changes.get()).step_by(stride as usize) {
            prepare(&deployed, async |pool| {
                let (state, case) = (
                    state_directory(),
                    format!("{web}{worker}, killed after {after} changes"),
                );
                pool.inject(Faults {
                    kinds: vec![Fault::Kill],
                    one_in: 1,
                    limit: 1,
                    after,
                    ..Faults::default()
                });
                let twice = async {
                    let first = run(pool, state.path(), "ann", broken, Command::Up).await;
                    assert_ne!(first, Ending::Succeeded, "{case}");
                    pool.repair();
                    observed::settle(pool).await;
                    run(pool, state.path(), "bob", broken, Command::Up).await
                };
                let ending = while_serving(pool, &case, twice).await;
                assert!(has_failed(&ending), "{case}: {ending:?}");
                assert_first_version(pool, &case).await;
            });
        }
    }
}

#[test]
fn worker_and_job_wait_for_the_trial_replica() {
    without_shop(async |pool, state| {
        run_all_in(pool, state, &[(team(1, "", ""), Command::Up)]).await;
        let versions = || {
            let version = |name| pool.with(|state| observed::of_cluster(state, name).unwrap()["Version"].take());
            ["/services/shop_worker", "/services/shop_nightly"].map(version)
        };
        let before = versions();
        assert!(has_failed(
            &run(pool, state, "ann", team(2, DIES, ""), Command::Up).await
        ));
        assert_eq!(versions(), before);
    });
}

#[test]
fn next_command_completes_a_return_that_was_killed() {
    without_shop(async |pool, state| {
        run_all_in(pool, state, &[(team(1, "", ""), Command::Up)]).await;
        let killing = async {
            let has_record = || {
                let configs = pool.with(|state| observed::of_cluster(state, "/configs")).unwrap();
                configs.to_string().contains("hoist-failed-shop")
            };
            while !has_record() {
                sleep(Duration::from_millis(5)).await;
            }
            super::pool_commands::inject(pool, &[("POST /services/*/update", Fault::Kill)]);
        };
        let (ending, ()) = tokio::join!(run(pool, state, "ann", team(2, "", DIES), Command::Up), killing);
        assert_eq!(ending, Ending::Killed);
        observed::settle(pool).await;
        assert!(running(pool).contains_key("web of app:2"));
        let scaled = run(pool, state, "bob", team(2, "", DIES), Command::Scale(2, 1)).await;
        assert_eq!(scaled, Ending::Succeeded);
        assert_first_version(pool, "scale").await;
    });
}

#[test]
fn failure_action_pause_keeps_the_new_version() {
    let paused = format!("{DIES}, deploy: {{update_config: {{failure_action: pause}}}}");
    without_shop(async |pool, state| {
        run_all_in(pool, state, &[(team(1, "", ""), Command::Up)]).await;
        assert!(has_failed(
            &run(pool, state, "ann", team(2, "", &paused), Command::Up).await
        ));
        assert!(container_spec(pool, "worker")["Image"].to_string().contains("app:2"));
        assert!(running(pool).contains_key("web of app:2"));
    });
}

fn services(text: String) -> File {
    File::Services(text.leak())
}

#[test]
fn database_and_migration_are_not_taken_back() {
    let file = |version: u32, worker: &str| {
        services(format!(
            "services:
  db: {{image: 'mysql:8.{version}', init: true, volumes: ['data:/var/lib/mysql']}}
  migrate: {{image: 'app:{version}', command: ['true']}}
  worker: {{image: 'app:{version}', init: true, depends_on: {{migrate: {{condition: service_completed_successfully}}}}, {worker}}}
volumes: {{data: {{}}}}"
        ))
    };
    without_shop(async |pool, state| {
        run_all_in(pool, state, &[(file(1, ""), Command::Up)]).await;
        for (user, command) in [("ann", Command::FailedUp), ("bob", Command::Rollback)] {
            assert_eq!(run(pool, state, user, file(2, DIES), command).await, Ending::Succeeded);
            observed::settle(pool).await;
            assert_eq!(
                running(pool).into_keys().collect::<Vec<_>>(),
                ["db of mysql:8.2", "worker of app:1"]
            );
            assert!(container_spec(pool, "migrate")["Image"].to_string().contains("app:2"));
        }
    });
}

#[test]
fn failed_release_undoes_new_and_removed_services() {
    let file = |second: &str| services(format!("services: {{web: {{image: 'app:1', init: true}}, {second}}}"));
    let first = file("mail: {image: 'mail:1', init: true}");
    let second = file(&format!("queue: {{image: 'queue:1', init: true, {DIES}}}"));
    without_shop(async |pool, state| {
        run_all_in(pool, state, &[(first, Command::Up), (second, Command::FailedUp)]).await;
        observed::settle(pool).await;
        assert_eq!(
            running(pool).into_keys().collect::<Vec<_>>(),
            ["mail of mail:1", "web of app:1"]
        );
    });
}

#[test]
fn services_share_the_time_that_new_replicas_must_live() {
    let file = |attributes: &str| {
        let services = ["a", "b", "c"].map(|name| format!("{name}: {{image: 'app:1', {attributes}}}"));
        format!(
            "services: {{{}, d: {{image: 'app:1', x-runtime: container, {attributes}}}}}",
            services.join(", ")
        )
    };
    let [watched, unwatched] = ["", "deploy: {update_config: {monitor: 0s}}"].map(|attributes| {
        let mut took = Duration::ZERO;
        without_shop(async |pool, state| {
            let started = Instant::now();
            run_all_in(pool, state, &[(services(file(attributes)), Command::Up)]).await;
            took = started.elapsed();
        });
        took
    });
    assert!(
        (2..=5).contains(&(watched - unwatched).as_secs()),
        "{watched:?} {unwatched:?}"
    );
}

/// A busy host reports an end so late that the first replica seems to have lived long enough.
#[test]
fn successor_of_a_replica_that_ends_late_must_live_too() {
    let file = |version: u32| {
        services(format!(
            "services:
  worker: {{image: 'app:{version}'}}
  slow: {{image: 'other:{version}', healthcheck: {{test: 'true', interval: 30s, start_interval: 30s}}}}"
        ))
    };
    for (lives_after_first, works) in [(2, false), (600, true)] {
        without_shop(async |pool, state| {
            run_all_in(pool, state, &[(file(1), Command::Up)]).await;
            let killing = async {
                let mut lives = 7;
                loop {
                    let all = pool.with(|state| observed::containers(state, "shop"));
                    let mut new = all.iter().filter(|found| found.tagged_image.starts_with("app:2"));
                    if let Some(found) = new.find(|found| found.is_running) {
                        sleep(Duration::from_secs(lives)).await;
                        // The command may have replaced it meanwhile.
                        let _gone = pool.with(|state| state.kill_process(found.host, &found.id));
                        lives = lives_after_first;
                    }
                    sleep(Duration::from_millis(100)).await;
                }
            };
            let ending = tokio::select! {
                ending = run(pool, state, "ann", file(2), Command::Up) => ending,
                () = killing => unreachable!(),
            };
            assert_eq!(ending == Ending::Succeeded, works, "{ending:?}");
        });
    }
}

#[test]
fn container_that_dies_goes_back_and_the_former_one_restarts() {
    let file = |version: u32, rest: &str| {
        services(format!(
            "services: {{agent: {{image: 'app:{version}', init: true, x-runtime: container, {rest}}}}}"
        ))
    };
    without_shop(async |pool, state| {
        run_all_in(
            pool,
            state,
            &[(file(1, ""), Command::Up), (file(2, DIES), Command::FailedUp)],
        )
        .await;
        let agent = pool.with(|state| observed::containers(state, "shop")).remove(0);
        let target = format!("/containers/{}/json", agent.id);
        let found = pool
            .with(|state| state.send(agent.host, "GET", &target, &Value::Null))
            .unwrap();
        assert!(agent.is_running && found["Config"]["Cmd"] != serde_json::json!(["sh", "-c", "sleep 2; exit 1"]));
        assert_eq!(found["HostConfig"]["RestartPolicy"]["Name"], "unless-stopped");
    });
}

#[test]
fn container_gets_the_default_restarts_while_it_runs() {
    let file = |rest: &str| {
        services(format!(
            "services: {{agent: {{image: 'app:1', x-runtime: container, {rest}}}}}"
        ))
    };
    without_shop(async |pool, state| {
        let agent = || pool.with(|state| observed::containers(state, "shop")).remove(0);
        run_all_in(pool, state, &[(file("restart: 'no'"), Command::Up)]).await;
        let before = agent();
        run_all_in(pool, state, &[(file(""), Command::Up)]).await;
        let target = format!("/containers/{}/json", before.id);
        let found = pool
            .with(|state| state.send(before.host, "GET", &target, &Value::Null))
            .unwrap();
        assert_eq!(found["HostConfig"]["RestartPolicy"]["Name"], "unless-stopped");
        assert!(plan(pool, state, file("")).await.unwrap().is_empty());
    });
}

#[test]
fn path_that_has_always_failed_stops_no_release() {
    without_shop(async |pool, state| {
        let file = |version| team(version, "environment: {STATUS: 500}", "");
        run_all_in(pool, state, &[(file(1), Command::Up), (file(2), Command::Up)]).await;
    });
}

#[test]
fn port_moves_to_the_loopback_address() {
    let file = |port: &str| {
        services(format!(
            "services: {{db: {{image: 'app:1', init: true, ports: [{port}], volumes: ['data:/d']}}}}\nvolumes: {{data: {{}}}}"
        ))
    };
    let files = ["'0.0.0.0:5432:5432'", "'127.0.0.1:5432:5432'"].map(file);
    without_shop(async |pool, state| {
        run_all_in(pool, state, &files.map(|file| (file, Command::Up))).await;
        let all = pool.with(|state| observed::of_cluster(state, "/services")).unwrap();
        assert!(!all.to_string().contains("shop_db"));
        assert_eq!(running(pool).len(), 1);
    });
}

#[test]
fn rollback_keeps_the_present_passwords() {
    let file = |version: u32| {
        services(format!(
            "services:
  web: {{image: 'app:1', init: true, secrets: [db], environment: {{VERSION: {version}, URL: 'pg://app:pw{version}@db'}}}}
secrets: {{db: {{environment: DB}}}}"
        ))
    };
    without_shop(async |pool, state| {
        let (operator, options) = (commands::operator(state), UpOptions::default());
        let project = |version| {
            let mut project = (*commands::project(file(version))).clone();
            if let hoist_compose::model::FileSource::Environment { value, .. } = &mut project.secrets["db"].source {
                *value = Some(format!("password {version}"));
            }
            Arc::new(project)
        };
        let state_of_web = || {
            let spec = container_spec(pool, "web");
            let variables = BTreeSet::from_iter(observed::items(spec["Env"].clone()).iter().map(observed::text));
            (variables, spec["Secrets"][0]["SecretName"].clone())
        };
        let mut states = Vec::new();
        for version in [1, 2] {
            let deploying = up::up(project(version), &operator, &options);
            pool.client("ann").run(deploying).await.unwrap().unwrap();
            states.push(state_of_web());
        }
        let planning = history::planned(Box::leak(Box::new(project(2))), &operator, 1.into());
        let notes = pool.client("ann").run(planning).await.unwrap().unwrap().notes;
        assert!(
            notes
                .iter()
                .any(|note| note.message.contains("secret `db`, `URL` of `web`")),
            "{notes:?}"
        );
        let roll_back = async |destination| {
            let work = history::roll_back_to(project(2), &operator, destination);
            pool.client("ann").run(work).await.unwrap().unwrap();
            state_of_web()
        };
        let kept = ["URL=pg://app:pw2@db", "VERSION=1"].map(str::to_owned);
        assert_eq!(roll_back(1.into()).await, (kept.into(), states[1].1.clone()));
        let whole = Destination {
            former_secrets: true,
            ..1.into()
        };
        assert_eq!(roll_back(whole).await, states[0]);
    });
}

#[test]
fn password_that_is_no_longer_set_is_refused() {
    let file = |entries: &str| {
        services(format!(
            "services: {{web: {{image: 'app:1', environment: [{entries}]}}}}"
        ))
    };
    without_shop(async |pool, state| {
        run_all_in(pool, state, &[(file("SECRET_KEY=abc, DEBUG=1"), Command::Up)]).await;
        let Err(DeployError::Plan(errors)) = plan(pool, state, file("SECRET_KEY, DEBUG")).await else {
            panic!("it is not refused");
        };
        let errors: Vec<_> = errors.iter().map(|located| located.error.to_string()).collect();
        assert_eq!(
            errors,
            ["the variable `SECRET_KEY` is not set, so service `web` would lose it"]
        );
    });
}

#[test]
fn note_returns_only_when_its_service_changes() {
    let file = |version: u32, rest: &str| {
        services(format!(
            "services: {{db: {{image: 'app:{version}', init: true, volumes: ['data:/d'], {rest}}}}}\nvolumes: {{data: {{}}}}"
        ))
    };
    without_shop(async |pool, state| {
        let has_note = async |file| {
            let notes = plan(pool, state, file).await.unwrap().notes;
            notes.iter().any(|note| note.message.contains("runs only on"))
        };
        assert!(has_note(file(1, "")).await);
        run_all_in(pool, state, &[(file(1, ""), Command::Up)]).await;
        assert!(!has_note(file(2, "")).await);
        assert!(has_note(file(2, "user: app")).await);
    });
}

#[test]
fn commands_that_wait_for_the_lock_keep_their_order() {
    without_shop(async |pool, state| {
        let ups = (1..=5).map(async |version: u64| {
            sleep(Duration::from_millis(1100 * version)).await;
            let invocation = Invocation {
                user: format!("pipeline-{version}"),
                file: services(format!("services: {{web: {{image: 'app:{version}', init: true}}}}")),
                command: Command::Up,
                waits_for_lock: true,
            };
            assert_eq!(invocation.run(pool, state).await.ending, Ending::Succeeded);
        });
        futures_util::future::join_all(ups).await;
        let revisions = pool.with(observed::revisions);
        let users = revisions
            .values()
            .map(|revision| observed::text(&observed::content(revision)["user"]));
        assert_eq!(
            users.collect::<Vec<_>>(),
            [1, 2, 3, 4, 5].map(|number| format!("pipeline-{number}"))
        );
        let configs = pool.with(|state| observed::of_cluster(state, "/configs")).unwrap();
        assert!(!configs.to_string().contains("hoist-queue"));
    });
}
