//! Changes services whose replicas need longer to stop than the minute that Swarm waits.

use std::time::Duration;

use hoist::deploy::commands::{down, history, in_service, lifecycle, manage_hosts, rolling_upgrade, up};
use hoist::deploy::{DeployError, Operator};
use hoist::plan::UpOptions;
use hoist::plan::operations::in_service::{Decision, InService};

use super::session::{Session, Step};
use super::status::{deployed, status};
use crate::seeds::commands::{Command, Ending, all_services, web_to_next};
use crate::seeds::observed;

/// Its program ignores the signal. The commands of these tests have a time limit of 120 s.
fn slow(seconds: u64, more: &str) -> String {
    format!("web: {{image: 'web:1', stop_grace_period: {seconds}s, volumes: ['data:/data'], {more}}}")
}

#[track_caller]
fn runs_alone(session: &Session, expected: &[&str]) {
    let pool = &session.machines.pool;
    assert_eq!(
        pool.with(|state| state.second_writers()),
        [""; 0],
        "{}",
        pool.trace().join("\n")
    );
    let all = pool.with(|state| observed::containers(state, "shop"));
    let running = all.iter().filter(|own| own.is_running);
    assert_eq!(Vec::from_iter(running.map(|own| &own.image[..5])), expected);
}

async fn change(session: &mut Session, name: &str) -> Ending {
    let project = session.project();
    let work = async |operator: &Operator| -> Result<(), DeployError> {
        let all = all_services(project.clone());
        let in_service = (name == "up --upgrade").then(InService::default);
        match name {
            "restart" => lifecycle::restart(&all, operator, &Default::default()).await,
            "rollback" => in_service::decide(project, operator, Decision::RollBack, &[]).await,
            "rollback --to 1" => history::roll_back_to(project, operator, 1.into()).await,
            "upgrade" => rolling_upgrade::rolling_upgrade(project, operator, &web_to_next(Command::Upgrade)).await,
            _ => {
                up::up(
                    project,
                    operator,
                    &UpOptions {
                        in_service,
                        ..UpOptions::default()
                    },
                )
                .await
            }
        }
    };
    session.command(name, work).await
}

/// Drops a command after 28 s, as a kill does.
async fn killed(session: &mut Session, work: impl AsyncFnOnce(&Operator) -> Result<(), DeployError>) {
    let cut = session.command("killed", async |operator| {
        assert!(
            tokio::time::timeout(Duration::from_secs(28), work(operator))
                .await
                .is_err()
        );
        Ok(())
    });
    cut.await;
}

#[test]
fn successor_starts_after_the_end_of_a_slow_replica() {
    deployed(&slow(150, ""), async |session| {
        for (version, command, runs) in [
            (2, "up", "web:2"),
            (2, "restart", "web:2"),
            (3, "up --upgrade", "web:3"),
            (3, "rollback", "web:2"),
            (3, "rollback --to 1", "web:1"),
        ] {
            session.services = slow(150, "").replace("web:1", &format!("web:{version}"));
            assert_eq!(change(session, command).await, Ending::Succeeded, "{command}");
            runs_alone(session, &[runs]);
        }
    });
}

#[test]
fn only_a_change_that_replaces_a_slow_replica_stops_it() {
    deployed(&slow(70, "environment: [A=1]"), async |session| {
        for (more, stays) in [
            (
                "environment: [A=1], deploy: {labels: [a=b], update_config: {delay: 1s}}",
                true,
            ),
            ("environment: [A=1], scale: 2", true),
            ("scale: 2", false),
        ] {
            session.machines.pool.with(|state| state.reset_lowest_ready());
            session.services = slow(70, more);
            session.succeed(&[Step::Up]).await;
            let (lowest, writers) =
                (session.machines.pool).with(|state| (state.lowest_ready("shop_web"), state.second_writers()));
            assert_eq!((lowest > 0, writers), (stays, Vec::new()), "{more}");
        }
    });
}

#[test]
fn slow_replicas_with_a_volume_each_stop_together() {
    for (more, count) in [
        ("deploy: {mode: global}", 3),
        ("deploy: {replicas: 2, placement: {max_replicas_per_node: 1}}", 2),
    ] {
        deployed(&slow(70, more), async |session| {
            session.services = session.services.replace("web:1", "web:2");
            session.succeed(&[Step::Up]).await;
            runs_alone(session, &vec!["web:2"; count]);
            assert!(session.warnings.concat().contains("all replicas of `web` stop"));

            session.machines.pool.with(|state| state.reset_lowest_ready());
            assert_eq!(change(session, "restart").await, Ending::Succeeded);
            runs_alone(session, &vec!["web:2"; count]);
            assert_eq!(
                session.machines.pool.with(|state| state.lowest_ready("shop_web")),
                count as u64 - 1
            );
        });
    }
}

#[test]
fn command_after_a_killed_one_waits_for_the_old_replica() {
    for first in ["up", "stop", "down", "drain", "upgrade"] {
        deployed(&slow(200, ""), async |session| {
            session.services = slow(200, "").replace("web:1", "web:2");
            if first == "upgrade" {
                session.services = session.services.replacen("web", "next", 1);
            }
            let (project, pool) = (session.project(), session.machines.pool.clone());
            let old = pool.with(|state| observed::containers(state, "shop")).remove(0);
            killed(session, async |operator| match first {
                "up" => up::up(project, operator, &UpOptions::default()).await,
                "stop" => lifecycle::stop(&all_services(project), operator, &Default::default()).await,
                "down" => down::down(project, operator, Default::default()).await,
                "drain" => manage_hosts::drain(&project, operator, &[old.host.to_owned()]).await,
                _ => rolling_upgrade::rolling_upgrade(project, operator, &web_to_next(Command::Upgrade)).await,
            })
            .await;
            let has_ended = || {
                pool.with(|state| observed::containers(state, "shop"))
                    .iter()
                    .all(|own| own.id != old.id || !own.is_running)
            };
            let watching = async {
                while !has_ended() {
                    let running = pool.with(|state| observed::containers(state, "shop"));
                    assert_eq!(running.iter().filter(|own| own.is_running).count(), 1, "{first}");
                    tokio::time::sleep(Duration::from_secs(1)).await;
                }
            };
            assert!(!has_ended());
            let next = async {
                if first == "drain" {
                    session.succeed(&[Step::Activate(old.host)]).await;
                }
                change(session, if first == "upgrade" { first } else { "up" }).await
            };
            assert_eq!(tokio::join!(watching, next).1, Ending::Succeeded, "{first}");
            runs_alone(session, &["web:2"]);
        });
    }
}

#[test]
fn service_that_a_killed_update_has_stopped_is_a_problem() {
    deployed(&slow(70, ""), async |session| {
        session.services = session.services.replace("web:1", "web:2");
        let project = session.project();
        killed(session, async |operator| {
            up::up(project, operator, &UpOptions::default()).await
        })
        .await;
        let problems = status(session).await.problems;
        let problem = problems.iter().find(|own| own.cause.contains("stopped for an update"));
        assert_eq!(problem.unwrap().command, "hoist up --wait web");
        assert_eq!(change(session, "up --upgrade").await, Ending::Succeeded);
        assert_eq!(change(session, "rollback").await, Ending::Succeeded);
        runs_alone(session, &["web:1"]);
    });
}

#[test]
fn failure_action_applies_after_a_slow_stop() {
    for (action, words, runs) in [
        ("rollback", "runs again: 1 of 1", 1),
        ("pause", "the update was stopped", 0),
    ] {
        let more = format!("deploy: {{update_config: {{failure_action: {action}}}}}");
        deployed(&slow(70, &more), async |session| {
            session.services = slow(70, &format!("{more}, command: ['false']")).replace("web:1", "web:2");
            let ending = change(session, "up").await;
            assert!(
                matches!(&ending, Ending::Failed(text) if text.contains(words)),
                "{ending:?}"
            );
            runs_alone(session, &vec!["web:1"; runs]);
        });
    }
}

#[test]
fn start_first_succeeds_while_an_old_replica_stops() {
    let worker = "web: {image: 'web:1', stop_grace_period: 1h, deploy: {update_config: {order: start-first}}}";
    deployed(worker, async |session| {
        session.services = worker.replace("web:1", "web:2");
        session.succeed(&[Step::Up]).await;
        let trace = session.machines.pool.trace();
        assert!(
            trace
                .iter()
                .any(|line| line.contains("is updated; an old replica is still stopping"))
        );
    });
}
