//! Tests that removals, restarts and replacements pass the checks of the pipeline.

use std::sync::Arc;

use hoist::deploy::commands::{down, history, in_service, lifecycle, manage_hosts, rolling_upgrade, up};
use hoist::plan::UpOptions;
use hoist::plan::operations::in_service::Decision;
use serde_json::json;

use super::session::{Session, Step};
use super::status::{deployed, read};
use crate::deploy::load_as;
use crate::seeds::commands::{Command, Ending, all_services, web_to_next};
use crate::seeds::hosts::scenarios::removed_hosts;
use crate::seeds::observed;

const ON_THIRD: &str = "a: {image: a, deploy: {placement: {constraints: [node.labels.dev.hoist.host == lab-3]}}}";

#[test]
fn dry_run_of_down_names_surplus_and_dead_hosts() {
    deployed("a: {image: a}", async |session| {
        let project = load_as("shop", &session.file(Some("lab-3")));
        session.power_off("lab-2").await;
        let options = down::DownOptions {
            hosts: true,
            force: true,
            ..Default::default()
        };
        let plan = read(session, async |_, operator| {
            down::plan(&project, operator, &options).await.unwrap()
        })
        .await;
        assert_eq!(Vec::from_iter(removed_hosts(&plan)), ["lab-1", "lab-2", "lab-3"]);
    });
}

#[test]
fn removal_of_a_host_announces_its_outage() {
    for step in [Step::Remove("lab-3"), Step::UpWithout("lab-3")] {
        deployed(ON_THIRD, async |session| {
            session.services = "a: {image: a}".to_owned();
            session.succeed(&[step]).await;
            let trace = session.machines.pool.trace();
            let warned = trace
                .iter()
                .position(|line| line.contains("op2 warns") && line.contains("shop_a is interrupted"));
            let changed = trace
                .iter()
                .position(|line| line.contains("op2") && line.contains("POST /nodes/"));
            assert!(warned.is_some() && warned < changed, "{step:?}: {:?}", session.warnings);
        });
    }
}

#[test]
fn up_keeps_a_host_if_the_plan_of_the_services_fails() {
    deployed("a: {image: a}", async |session| {
        session.services = ON_THIRD.to_owned();
        assert!(matches!(session.run(Step::UpWithout("lab-3")).await, Ending::Failed(_)));
        assert_eq!(session.machines.pool.with(|state| state.managers().len()), 3);
    });
}

#[test]
fn start_and_restart_return_when_the_route_answers() {
    deployed(
        "web: {image: web, command: [sh, -c, 'sleep 20; httpd'], x-ingress: {port: 80}}",
        async |session| {
            let (all, pool) = (&all_services(session.project()), session.machines.pool.clone());
            let ending = session.command("restart", async |operator| {
                lifecycle::restart(all, operator, &Default::default()).await?;
                assert_eq!(pool.with(observed::broken_route), None);
                lifecycle::stop(all, operator, &Default::default()).await?;
                lifecycle::start(all, operator, false).await?;
                assert_eq!(pool.with(observed::broken_route), None);
                Ok(())
            });
            assert_eq!(ending.await, Ending::Succeeded);
        },
    );
}

#[test]
fn upgrade_never_has_two_writers_on_a_volume() {
    deployed("web: {<<: *all, volumes: ['data:/data']}", async |session| {
        for (program, survivor) in [("false", "shop_web"), ("httpd", "shop_next")] {
            session.services = format!("next: {{<<: *all, volumes: ['data:/data'], command: ['{program}']}}");
            let (project, pool, request) = (
                session.project(),
                session.machines.pool.clone(),
                web_to_next(Command::Upgrade),
            );
            let watching = async {
                while pool
                    .with(|state| observed::containers(state, "shop"))
                    .iter()
                    .filter(|own| own.is_running)
                    .count()
                    < 2
                {
                    tokio::time::sleep(std::time::Duration::from_millis(200)).await;
                }
            };
            let upgrading = session.command("upgrade", async |operator| {
                tokio::select! {
                    () = watching => panic!("both run"),
                    outcome = rolling_upgrade::rolling_upgrade(Arc::clone(&project), operator, &request) => outcome,
                }
            });
            assert_eq!(upgrading.await == Ending::Succeeded, program == "httpd");
            assert_eq!(pool.with(|state| state.ready(survivor)), 1);
        }
    });
}

#[test]
fn upgrade_keeps_containers_that_could_not_return() {
    deployed(
        "web: {<<: *all, x-runtime: container, volumes: ['data:/data']}",
        async |session| {
            session.services = session.services.replace("web", "next");
            let (project, request) = (session.project(), web_to_next(Command::Upgrade));
            let upgrading = session.command("upgrade", async |operator| {
                rolling_upgrade::rolling_upgrade(project, operator, &request).await
            });
            let ending = upgrading.await;
            assert!(
                matches!(&ending, Ending::Failed(error) if error.contains("could not return")),
                "{ending:?}"
            );
            assert_eq!(session.machines.pool.with(|state| state.ready("shop_web")), 1);
        },
    );
}

#[test]
fn each_rollback_names_the_hooks_that_stay() {
    let web = "web: {<<: *all, pre_start: [{command: ['true']}]}, other: {image: a, pre_start: [{command: ['true']}]}";
    deployed(web, async |session| {
        let named = "have run since: `pre_start[0]` of `web`;";
        session.succeed(&[Step::Up]).await;
        let project = session.project();
        let back = session.command("rollback", async |operator| {
            history::roll_back_to(project.clone(), operator, 1.into()).await
        });
        assert_eq!(back.await, Ending::Succeeded);
        assert!(session.warnings.concat().contains(named), "{:?}", session.warnings);

        let upgrading = session.command("upgrade", async |operator| {
            let in_service = Some(Default::default());
            up::up(
                project.clone(),
                operator,
                &UpOptions {
                    in_service,
                    ..UpOptions::default()
                },
            )
            .await?;
            in_service::decide(project.clone(), operator, Decision::RollBack, &[]).await
        });
        assert_eq!(upgrading.await, Ending::Succeeded);
        assert!(session.warnings.concat().contains(named), "{:?}", session.warnings);
    });
}

/// Creates and starts a container of another project on the third host.
fn start_foreign(session: &Session, network: &str) {
    let labels = json!({"com.docker.compose.project": "blog"});
    let container = json!({"Image": "a", "Labels": labels, "HostConfig": {"NetworkMode": network}});
    for (path, body) in [
        ("/images/create?fromImage=a", json!(null)),
        ("/containers/create?name=foreign", container),
        ("/containers/foreign/start", json!(null)),
    ] {
        (session
            .machines
            .pool
            .with(|state| state.send("lab-3", "POST", path, &body)))
        .unwrap();
    }
}

#[test]
fn host_that_lists_no_containers_is_not_removed() {
    deployed("a: {image: a}", async |session| {
        session.succeed(&[Step::Down]).await;
        start_foreign(session, "bridge");
        let refusal = hoist_simulated_engine::Refusal {
            status: 500,
            message: "busy".to_owned(),
        };
        let (project, pool) = (session.project(), session.machines.pool.clone());
        pool.with(|state| state.answer_instead("lab-3", "GET /containers/*", 1, Err(refusal)));
        let removal = session.command("down", async |operator| {
            manage_hosts::down(
                &project,
                operator,
                manage_hosts::HostRemoval::Alone {
                    volumes: false,
                    force: false,
                },
            )
            .await
        });
        let ending = removal.await;
        assert!(
            matches!(&ending, Ending::Failed(text) if text.contains("lab-3") && text.contains("busy")),
            "{ending:?}"
        );
    });
}

#[test]
fn down_leaves_a_network_that_a_container_holds() {
    deployed("a: {image: a}", async |session| {
        start_foreign(session, "shop_default");
        session.succeed(&[Step::Down]).await;
    });
}

#[test]
fn down_leaves_a_network_that_a_silent_host_holds() {
    deployed("a: {image: a}", async |session| {
        session.succeed(&[Step::Drain("lab-3")]).await;
        start_foreign(session, "shop_default");
        session.power_off("lab-3").await;
        session.succeed(&[Step::Down]).await;
    });
}

#[test]
fn drain_counts_a_replica_without_a_host_as_an_outage() {
    deployed(
        "a: {image: a, deploy: {replicas: 3, placement: {max_replicas_per_node: 1}}}",
        async |session| {
            let planned = read(session, async |project, operator| {
                manage_hosts::planned_drain(&project, operator, &["lab-2".to_owned()])
                    .await
                    .unwrap()
            });
            assert!(
                planned
                    .await
                    .outages
                    .concat()
                    .contains("service shop_a runs 2 of 3 replicas")
            );
        },
    );
}
