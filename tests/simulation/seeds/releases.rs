//! Releases versions that fail or conflict, and goes back.

use std::path::Path;
use std::time::Duration;

use hoist::deploy::DeployError;
use hoist::deploy::commands::{history, plan_up, rolling_upgrade};
use hoist::plan::{Plan, PlanError};
use hoist_simulated_engine::VirtualPool;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::aged_pool::{run_all_in, without_shop};
use super::commands::{self, Command, Ending, Invocation, web_to_next};
use super::files::File;
use super::observed;

const WORKING: File = File::Services("services: {web: {image: 'nginx:1.1', x-ingress: {port: 80, health: /healthz}}}");

async fn run(pool: &VirtualPool, state: &Path, file: File, command: Command) -> Ending {
    let invocation = Invocation {
        user: "ann".to_owned(),
        file,
        command,
        waits_for_lock: false,
    };
    invocation.run(pool, state).await.ending
}

async fn plan(pool: &VirtualPool, state: &Path, file: File) -> Result<Plan, DeployError> {
    let (project, operator, intent) = (
        commands::project(file),
        commands::operator(state),
        Command::Up.intent().unwrap(),
    );
    let planning = Box::pin(plan_up::plan(&project, &operator, &intent, |_| {}));
    pool.client("planner").run(planning).await.unwrap()
}

async fn refusal(pool: &VirtualPool, state: &Path, file: File) -> PlanError {
    match plan(pool, state, file).await {
        Err(DeployError::Plan(mut all)) => all.remove(0).error,
        other => panic!("{other:?}"),
    }
}

fn running(pool: &VirtualPool) -> Vec<String> {
    pool.with(|state| observed::running(state, "shop"))
        .into_keys()
        .collect()
}

#[test]
fn version_that_fails_its_route_replaces_nothing() {
    let broken =
        "services: {web: {image: 'nginx:1.2', environment: {STATUS: 404}, x-ingress: {port: 80, health: /healthz}}}";
    without_shop(async |pool, state| {
        run_all_in(pool, state, &[(WORKING, Command::Up)]).await;
        let before = pool.with(|state| observed::containers(state, "shop")).remove(0).id;
        assert_eq!(
            run(pool, state, File::Services(broken), Command::Up).await,
            Ending::RouteFailed
        );
        observed::settle(pool).await;
        let after = pool.with(|state| observed::containers(state, "shop"));
        assert_eq!(after.into_iter().map(|found| found.id).collect::<Vec<_>>(), [before]);
        assert_eq!(pool.with(observed::revisions).len(), 1);
    });
}

#[test]
fn version_whose_trial_is_lost_replaces_nothing() {
    let broken = "services:
  web:
    image: nginx:1.2
    command: [sh, -c, 'sleep 60; nginx']
    environment: {STATUS: 404}
    x-ingress: {port: 80, health: /healthz}";
    without_shop(async |pool, state| {
        run_all_in(pool, state, &[(WORKING, Command::Up)]).await;
        let outage = async {
            loop {
                sleep(Duration::from_secs(1)).await;
                let mut all = pool.with(|state| observed::containers(state, "shop")).into_iter();
                if let Some(trial) = all.find(|found| found.image.starts_with("nginx:1.2")) {
                    pool.kill_host(trial.host);
                    observed::settle(pool).await;
                    return pool.repair();
                }
            }
        };
        let (ending, ()) = tokio::join!(run(pool, state, File::Services(broken), Command::Up), outage);
        assert_ne!(ending, Ending::Succeeded);
        observed::settle(pool).await;
        assert_eq!(running(pool), ["web of nginx:1.1"]);
    });
}

#[test]
fn repeated_up_fails_as_long_as_the_route_does() {
    let broken = "services: {web: {image: nginx, environment: {STATUS: 500}, x-ingress: {port: 80, health: /healthz}}}";
    without_shop(async |pool, state| {
        for _ in 0..2 {
            assert_eq!(
                run(pool, state, File::Services(broken), Command::Up).await,
                Ending::RouteFailed
            );
            assert_eq!(pool.with(observed::revisions).len(), 0);
        }
    });
}

#[test]
fn rollback_undoes_a_version_that_could_not_be_tried_first() {
    let [working, broken] = [(1, 200), (2, 500)].map(|(version, status)| {
        let services = format!(
            "services:
  web:
    image: nginx:1.{version}
    environment: {{STATUS: {status}}}
    deploy: {{update_config: {{order: stop-first}}}}
    x-ingress: {{port: 80, health: /healthz}}"
        );
        File::Services(services.leak())
    });
    without_shop(async |pool, state| {
        run_all_in(pool, state, &[(working, Command::Up)]).await;
        let notes = plan(pool, state, broken).await.unwrap().notes;
        assert!(
            notes.iter().any(|note| note.message.contains("do not answer during")),
            "{notes:?}"
        );
        assert_eq!(run(pool, state, broken, Command::Up).await, Ending::RouteFailed);
        assert_eq!(run(pool, state, broken, Command::Rollback).await, Ending::Succeeded);
        assert_eq!(pool.with(observed::broken_route), None);
        assert_eq!(running(pool), ["web of nginx:1.1"]);

        let (project, operator) = (commands::project(broken), commands::operator(state));
        let history = pool.client("reader").run(history::history(&project, &operator)).await;
        assert_eq!(history.unwrap().unwrap().failed.len(), 1);
        for revision in pool.with(observed::revisions).values() {
            assert!(!observed::content(revision).to_string().contains("nginx:1.2"));
        }
    });
}

#[test]
fn upgrade_can_be_planned_with_both_services_in_the_file() {
    let both = File::Services(
        "services:
  web: {image: 'nginx:1.1', x-ingress: {port: 80, health: /healthz}}
  next: {image: 'nginx:1.2', x-ingress: {port: 80, health: /healthz}}",
    );
    without_shop(async |pool, state| {
        run_all_in(pool, state, &[(WORKING, Command::Up)]).await;
        let hint = refusal(pool, state, both).await.hint();
        assert!(hint.contains("`hoist upgrade web next --dry-run`"), "{hint}");
        let (project, operator) = (commands::project(both), commands::operator(state));
        let request = web_to_next(Command::Upgrade);
        let planning = rolling_upgrade::planned(&project, &operator, &request);
        let planned = pool.client("planner").run(planning).await.unwrap().unwrap();
        assert_eq!(Vec::from_iter(planned.touched()), ["next", "web"]);
    });
}

#[test]
fn plan_names_the_orphan_that_holds_a_port() {
    let [old, new] = ["web", "site"].map(|name| {
        let service = "{image: nginx, ports: [{target: 80, published: 8080, mode: host}], deploy: {mode: global}}";
        File::Services(format!("services: {{{name}: {service}}}").leak())
    });
    without_shop(async |pool, state| {
        run_all_in(pool, state, &[(old, Command::Up)]).await;
        let error = refusal(pool, state, new).await;
        assert!(error.to_string().contains("`web`"), "{error}");
        assert!(error.hint().contains("--remove-orphans"));
    });
}

#[test]
fn successor_waits_for_the_port_of_a_replica_that_stops_slowly() {
    let rest =
        "command: [sleep, '3600'], stop_grace_period: 40s, deploy: {replicas: 3, update_config: {parallelism: 0}},
        ports: [{target: 80, published: 81, mode: host}]";
    let file = |version| File::Services(format!("services: {{web: {{image: 'nginx:1.{version}', {rest}}}}}").leak());
    without_shop(async |pool, state| {
        for version in [1, 2] {
            assert_eq!(run(pool, state, file(version), Command::Up).await, Ending::Succeeded);
        }
    });
}

fn slow_to_stop(name: &str, version: u32, replicas: u32, grace: &str) -> File {
    let rest = format!("command: [sleep, '36000'], stop_grace_period: {grace}, scale: {replicas}");
    let service = format!("{{image: 'nginx:1.{version}', volumes: ['data:/data'], {rest}}}");
    File::Services(format!("services: {{{name}: {service}}}\nvolumes: {{data: {{}}}}").leak())
}

/// Scales from two replicas to one, and runs a command. Returns how many of the two run when it changes the service.
async fn left_at_next_change(pool: &VirtualPool, state: &Path, grace: &str, file: File, command: Command) -> usize {
    let running = || {
        let all = pool.with(|state| observed::containers(state, "shop")).into_iter();
        all.filter(|found| found.is_running)
    };
    run_all_in(pool, state, &[(slow_to_stop("web", 1, 2, grace), Command::Up)]).await;
    let old = Vec::from_iter(running());
    let scaled = run(pool, state, slow_to_stop("web", 1, 1, grace), Command::Up).await;
    assert_eq!((scaled, running().count()), (Ending::Succeeded, 2));
    let command = match command {
        Command::MoveVolume(host) if host == old[0].host => Command::MoveVolume("lab-2"),
        other => other,
    };
    let spec = || pool.with(|state| observed::of_cluster(state, "/services/shop_web").unwrap()["Spec"].take());
    let before = spec();
    let watching = tokio::time::timeout(Duration::from_secs(600), async {
        while spec() == before {
            sleep(Duration::from_millis(50)).await;
        }
        running()
            .filter(|found| old.iter().any(|own| own.id == found.id))
            .count()
    });
    let (ending, left) = tokio::join!(run(pool, state, file, command), watching);
    assert_eq!(ending, Ending::Succeeded, "{command:?}");
    left.unwrap()
}

#[test]
fn change_waits_for_the_replicas_that_scaling_has_removed() {
    let mut left = Vec::new();
    for (name, version, replicas, command) in [
        ("web", 1, 2, Command::Up),
        ("web", 2, 1, Command::Up),
        ("web", 1, 1, Command::Stop),
        ("web", 1, 1, Command::MoveVolume("lab-1")),
        ("next", 2, 1, Command::Upgrade),
    ] {
        let file = slow_to_stop(name, version, replicas, "40s");
        without_shop(async |pool, state| left.push(left_at_next_change(pool, state, "40s", file, command).await));
    }
    assert_eq!(left, [1; 5]);
}

#[test]
fn removed_replica_that_never_stops_blocks_only_with_data() {
    for (volumes, is_blocked) in [("", false), ("data:/data", true)] {
        let file = |replicas| {
            let service = format!("image: nginx, volumes: [{volumes}], stop_grace_period: 5h, scale: {replicas}");
            File::Services(format!("services: {{web: {{{service}}}}}\nvolumes: {{data: {{}}}}").leak())
        };
        without_shop(async |pool, state| {
            run_all_in(pool, state, &[(file(2), Command::Up), (file(1), Command::Up)]).await;
            match run(pool, state, file(2), Command::Up).await {
                Ending::Failed(text) => assert!(is_blocked && text.contains("still stopping"), "{text}"),
                ending => assert_eq!((ending, is_blocked), (Ending::Succeeded, false)),
            }
        });
    }
}

#[test]
fn move_waits_for_a_replica_whose_task_is_deleted() {
    without_shop(async |pool, state| {
        let file = slow_to_stop("web", 1, 1, "1s");
        run_all_in(pool, state, &[(file, Command::Up)]).await;
        let replica = pool.with(|state| observed::containers(state, "shop")).remove(0);
        let to = if replica.host == "lab-1" { "lab-2" } else { "lab-1" };
        let send = |method, target: &str, body: &Value| {
            pool.with(|state| state.send(replica.host, method, target, body))
                .unwrap()
        };
        let mut config = send("GET", &format!("/containers/{}/json", replica.id), &Value::Null)["Config"].take();
        config["Labels"]["com.docker.swarm.task.id"] = json!("deleted");
        config["HostConfig"] = json!({"Binds": ["shop_data:/data"]});
        send("POST", "/containers/create?name=late", &config);
        send("POST", "/containers/late/start", &Value::Null);
        let ending_late = async {
            sleep(Duration::from_secs(45)).await;
            assert_eq!(pool.with(|state| state.volume_files(to, "shop_data")), None);
            send("DELETE", "/containers/late?force=true", &Value::Null);
        };
        let (ending, ()) = tokio::join!(run(pool, state, file, Command::MoveVolume(to)), ending_late);
        assert_eq!(ending, Ending::Succeeded);
    });
}
