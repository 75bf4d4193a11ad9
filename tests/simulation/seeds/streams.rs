//! Runs the commands that follow containers, while connections break and hosts die.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use hoist::deploy::commands::attach::AttachedProcess;
use hoist::deploy::commands::attached_up::{ContainerReport, Phases, Runs};
use hoist::deploy::commands::logs::Logs;
use hoist::deploy::commands::selection::Selection;
use hoist::deploy::commands::{events, lifecycle};
use hoist::deploy::{DeployError, Operator};
use hoist_engine::{Endpoint, Engine, LogOptions};
use hoist_simulated_engine::{Fault, Faults, PlannedFault, VirtualPool};
use serde_json::Value;
use tokio::time::{Instant, sleep, timeout};

use super::aged_pool::{run_all_in, without_shop};
use super::commands::{self, Command};
use super::files::{File, HOSTS};
use super::observed;
use super::pool_commands::inject;

/// One container on each host, which ends after 200 s. About half of that time passes in [`deploy`].
const BATCH: File = File::Services(
    "services:
  batch:
    image: tools
    command: [sh, -c, 'echo one; echo two; sleep 200; exit 3']
    x-runtime: container
    restart: 'no'
    deploy: {replicas: 3}",
);

async fn deploy(pool: &VirtualPool, state: &Path) -> (Selection, Operator) {
    run_all_in(pool, state, &[(BATCH, Command::Up)]).await;
    assert_eq!(pool.with(|state| state.ready("shop_batch")), 3);
    let selection = commands::all_services(commands::project(BATCH));
    (selection, commands::operator(state))
}

/// Runs a command that must end by itself.
async fn until_it_ends<T>(pool: &VirtualPool, command: impl Future<Output = T>) -> T {
    let limited = timeout(Duration::from_secs(600), Box::pin(command));
    pool.client("reader").run(limited).await.unwrap().unwrap()
}

/// Returns the lines of `logs --follow`.
async fn followed_lines(selection: &Selection, operator: &Operator) -> Result<Vec<String>, DeployError> {
    let options = LogOptions {
        follow: true,
        ..LogOptions::default()
    };
    let (mut logs, mut lines) = (Logs::open(selection, operator, &options).await?, Vec::new());
    while let Some(line) = logs.next().await.transpose()? {
        lines.push(format!("{} {}", line.host, line.text));
    }
    Ok(lines)
}

fn on_each_host(texts: &[&str]) -> Vec<String> {
    let on_host = |host| texts.iter().map(move |text| format!("{host} {text}"));
    HOSTS.into_iter().flat_map(on_host).collect()
}

/// Kills the container of a host, and starts it again.
fn restart_on(pool: &VirtualPool, host: &str) {
    pool.with(|state| {
        let mut all = observed::containers(state, "shop").into_iter();
        let id = all.find(|found| found.host == host).unwrap().id;
        for action in ["kill", "start"] {
            let target = format!("/containers/{id}/{action}");
            state.send(host, "POST", &target, &Value::Null).unwrap();
        }
    });
}

#[test]
fn wait_ends_with_the_last_container() {
    without_shop(async |pool, state| {
        let (selection, operator) = deploy(pool, state).await;
        let codes = RefCell::new(Vec::new());
        let waiting = lifecycle::wait(&selection, &operator, |_, code| codes.borrow_mut().push(code));
        assert_eq!(until_it_ends(pool, waiting).await.unwrap(), 3);
        assert_eq!(codes.take(), [3, 3, 3]);
    });
}

#[test]
fn wait_fails_if_it_misses_the_end_of_a_container() {
    without_shop(async |pool, state| {
        let (selection, operator) = deploy(pool, state).await;
        inject(pool, &[("POST /containers/*/wait", Fault::CutBefore)]);
        let waiting = lifecycle::wait(&selection, &operator, |_, _| ());
        until_it_ends(pool, waiting).await.unwrap_err();
    });
}

#[test]
fn followed_logs_have_each_line_once_after_broken_answers() {
    for fault in [Fault::CutBefore, Fault::CutAfter, Fault::Truncated] {
        without_shop(async move |pool, state| {
            let (selection, operator) = deploy(pool, state).await;
            // The first three calls only ask for the last line.
            let (call, skip) = ("GET /containers/*/logs", 5);
            pool.inject(Faults {
                planned: vec![PlannedFault { call, skip, fault }],
                ..Faults::default()
            });
            let mut lines = until_it_ends(pool, followed_lines(&selection, &operator))
                .await
                .unwrap();
            lines.sort();
            assert_eq!(pool.injected(), [fault]);
            assert_eq!(lines, on_each_host(&["one", "two"]), "{fault:?}");
        });
    }
}

#[test]
fn logs_that_begin_later_are_merged_in_order() {
    without_shop(async |pool, state| {
        let (selection, operator) = deploy(pool, state).await;
        let restarts = async {
            sleep(Duration::from_secs(10)).await;
            for host in HOSTS {
                restart_on(pool, host);
                sleep(Duration::from_millis(5)).await;
            }
        };
        let (lines, ()) = tokio::join!(until_it_ends(pool, followed_lines(&selection, &operator)), restarts);
        assert_eq!(lines.unwrap()[6..], on_each_host(&["one", "two"]));
    });
}

#[test]
fn followed_logs_fail_after_two_minutes_without_a_host() {
    without_shop(async |pool, state| {
        let (selection, operator) = deploy(pool, state).await;
        let outage = async {
            sleep(Duration::from_secs(10)).await;
            HOSTS.iter().for_each(|host| pool.kill_host(host));
            Instant::now()
        };
        let (lines, began) = tokio::join!(until_it_ends(pool, followed_lines(&selection, &operator)), outage);
        lines.unwrap_err();
        assert!((115..180).contains(&began.elapsed().as_secs()), "{:?}", began.elapsed());
    });
}

#[test]
fn events_arrive_once_after_a_broken_stream() {
    for fault in [Fault::CutBefore, Fault::Truncated, Fault::ClientOffline] {
        without_shop(async move |pool, state| {
            let (selection, operator) = deploy(pool, state).await;
            inject(pool, &[("GET /events", fault)]);
            let (seen, since) = (RefCell::new(Vec::new()), pool.with(|state| state.now()));
            let reading = events::read(&selection, &operator, Some(since), None, |event| {
                seen.borrow_mut().push(format!("{} {}", event.host, event.action));
            });
            let restarts = async {
                for _ in 0..3 {
                    sleep(Duration::from_secs(10)).await;
                    HOSTS.iter().for_each(|host| restart_on(pool, host));
                }
            };
            let reading = until_it_ends(pool, timeout(Duration::from_secs(180), reading));
            tokio::join!(reading, restarts).0.unwrap_err();
            let mut seen = seen.take();
            seen.retain(|line| !line.ends_with("kill"));
            seen.sort_by(|one, other| one.split(' ').next().cmp(&other.split(' ').next()));
            assert_eq!(pool.injected(), [fault]);
            assert_eq!(seen, on_each_host(&["die", "start"].repeat(3)), "{fault:?}");
        });
    }
}

#[test]
fn attached_up_reports_each_exit_after_its_lines() {
    without_shop(async |pool, state| {
        let (selection, operator) = deploy(pool, state).await;
        let (services, phases) = (BTreeSet::from(["batch".to_owned()]), Phases::default());
        phases.started.cancel();
        let mut reports = Vec::new();
        let following = async {
            let runs = Runs::open(&selection, (&services, &services), Duration::from_secs(200), &operator).await?;
            let (_, hooks) = tokio::sync::mpsc::unbounded_channel();
            let following = runs.follow(&phases, hooks, |container, report| {
                let text = match report {
                    ContainerReport::Line(line) => line.text,
                    ContainerReport::Hook(text) => text,
                    ContainerReport::Exited(code) => format!("exit {code}"),
                };
                reports.push((container.host.clone(), text));
            });
            following.await
        };
        until_it_ends(pool, following).await.unwrap();
        reports.sort_by(|one, other| one.0.cmp(&other.0));
        let reports: Vec<String> = reports.iter().map(|(host, text)| format!("{host} {text}")).collect();
        assert_eq!(reports, on_each_host(&["one", "two", "exit 3"]));
    });
}

#[test]
fn attach_tells_a_detached_user_from_a_restarted_container() {
    let services = "services: {shell: {image: tools, x-runtime: container, stdin_open: true, tty: true}}";
    without_shop(async |pool, state| {
        run_all_in(pool, state, &[(File::Services(services), Command::Up)]).await;
        let shell = pool.with(|state| observed::containers(state, "shop")).remove(0);
        let address = VirtualPool::address(HOSTS.iter().position(|host| *host == shell.host).unwrap());
        let attaching = async {
            let engine = Engine::new(shell.host, &Endpoint::Tcp { address, port: 2375 }).unwrap();
            let details = engine.inspect_container(&shell.id).await.unwrap();
            for (restarts, code) in [(false, 0), (true, 137)] {
                let attached = AttachedProcess::open(&engine, &details, true, None).await.unwrap();
                if restarts {
                    for action in ["kill", "start"] {
                        let target = format!("/containers/{}/{action}", shell.id);
                        pool.with(|state| state.send(shell.host, "POST", &target, &Value::Null))
                            .unwrap();
                        sleep(Duration::from_secs(1)).await;
                    }
                }
                assert_eq!(attached.exit.code().await.unwrap(), code);
            }
        };
        until_it_ends(pool, attaching).await;
    });
}
