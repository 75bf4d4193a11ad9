//! Tests that `status` and the alerts notice what visitors notice, and nothing else.

use hoist::deploy::commands::{doctor, read_state, summary, up};
use hoist::plan::UpOptions;
use hoist_simulated_engine::{Fault, Faults, PlannedFault};

use super::{Lab, STAYS, deployed, pass};
use crate::seeds::commands::{Ending, all_services};
use crate::seeds::hosts::data::status::{problems, status};

pub const TICK: &str = "jobs: {tick: {image: tools, command: ['true'], triggers: {schedule: '* * * * *'}}}";

impl Lab {
    async fn assert_problem(&mut self, words: &str) {
        let found = self.problems().await;
        assert!(found.contains(words), "{found}");
    }
}

#[test]
fn program_that_stops_listening_is_an_outage() {
    deployed(
        1,
        "web: {image: web, environment: [LISTENS_FOR=80], x-ingress: {port: 3000}}",
        "",
        async |lab| {
            lab.assert_problem("passes the check of its route to port 3000").await;
            lab.control(80).await;
            lab.assert_sent(&["service: problem: service `shop/web` has no replica that passes"]);
        },
    );
}

#[test]
fn routers_without_a_report_are_not_taken_for_healthy() {
    deployed(1, "web: {image: web, x-ingress: {port: 80}}", "", async |lab| {
        let failure = |skip| PlannedFault {
            call: "GET /containers/*/json",
            skip,
            fault: Fault::Error,
        };
        let faults = Faults {
            planned: (0..200).map(failure).collect(),
            ..Faults::default()
        };
        lab.world.pool.inject(faults.clone());
        let cause = "cannot check whether the routes answer";
        lab.assert_problem(cause).await;
        lab.world.pool.inject(faults);
        let examining = lab.session.command("doctor", async |operator| {
            let findings = doctor::diagnose(&lab.project, operator).await?.findings;
            assert!(findings.iter().any(|own| own.cause.starts_with(cause)), "{findings:?}");
            Ok(())
        });
        assert_eq!(examining.await, Ending::Succeeded);
    });
}

#[test]
fn routed_replica_that_exits_with_0_is_an_alert() {
    deployed(
        1,
        "web: {image: web, restart: on-failure, x-ingress: {port: 80}}",
        "",
        async |lab| {
            lab.set_command("shop_web", "true");
            lab.control(120).await;
            lab.assert_sent(&[
                "service: problem: service `shop/web` has 0 of 1 replicas: a replica has exited with code 0",
            ]);
        },
    );
}

#[test]
fn up_that_has_failed_halfway_is_a_problem_until_undone() {
    let good = "a: {image: 'a:1'}, b: {image: b, depends_on: [a], x-ingress: {port: 80, health: /}}";
    deployed(1, good, "", async |lab| {
        lab.write(
            &good
                .replace("a:1", "a:2")
                .replace("image: b", &format!("image: b, environment: [STATUS=500], {STAYS}")),
            "",
        );
        assert!(matches!(lab.up(UpOptions::default()).await, Ending::Failed(_)));
        lab.write(good, "");
        lab.assert_problem("`hoist up` has stopped halfway, after it changed a")
            .await;
        assert_eq!(lab.up(UpOptions::default()).await, Ending::Succeeded);
        assert_eq!(problems(&status(&mut lab.session).await), [""; 0]);
    });
}

#[test]
fn controller_that_hangs_is_a_problem() {
    deployed(1, "a: {image: a}", TICK, async |lab| {
        lab.control(70).await;
        assert!(!lab.problems().await.contains("controller"));
        pass(150).await;
        lab.assert_problem("the controller hangs").await;
    });
}

#[test]
fn controller_that_crashes_alerts_and_sends_no_heartbeat() {
    deployed(1, "a: {image: a}", TICK, async |lab| {
        lab.set_command("hoist-controller", "false");
        pass(60).await;
        for _ in 0..3 {
            lab.control(5).await;
        }
        lab.assert_sent(&["service: problem: service `hoist-controller` keeps crashing"]);
        assert_eq!(lab.world.beats.get(), 0);
        lab.assert_problem("the controller keeps crashing").await;
    });
}

#[test]
fn rolling_update_is_no_problem_and_shows_both_images() {
    let web = "web: {image: 'web:1', deploy: {replicas: 3, update_config: {order: stop-first}}}";
    deployed(1, web, "", async |lab| {
        lab.write(&web.replace("web:1", "web:2"), "");
        let (project, options, mut was_mixed) = (&lab.project, UpOptions::default(), false);
        let updating = lab.session.command("up", async |operator| {
            let watching = async {
                loop {
                    pass(1).await;
                    assert_eq!(problems(&summary::summary(project, operator).await?), [""; 0]);
                    let (rows, _) = read_state::replicas(&all_services(project.clone()), operator).await?;
                    let runs = |image| {
                        rows.iter()
                            .any(|row| row.container.state == "running" && row.container.image == image)
                    };
                    was_mixed |= runs("web:1") && runs("web:2");
                }
            };
            tokio::select! {
                outcome = Box::pin(watching) => outcome,
                outcome = up::up(project.clone(), operator, &options) => outcome,
            }
        });
        assert_eq!(updating.await, Ending::Succeeded);
        assert!(was_mixed);
    });
}

#[test]
fn dead_host_of_a_volume_is_named_with_the_way_out() {
    deployed(1, "db: {<<: *all, volumes: ['data:/data']}", "", async |lab| {
        let host = lab.session.host_of_db();
        lab.session.power_off(host).await;
        let reason = status(&mut lab.session).await.services.remove(0).reason.unwrap();
        assert!(
            reason.contains(&format!(
                "`shop_data` is on host `{host}`, which is down; start the host"
            )),
            "{reason}"
        );
    });
}
