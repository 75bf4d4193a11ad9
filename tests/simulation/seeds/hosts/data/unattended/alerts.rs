//! Tests that each problem gives one message at its beginning and one at its end.

use hoist::plan::UpOptions;
use hoist_engine::acme::Attempts;
use hoist_simulated_engine::{Fault, Faults, PlannedFault};

use super::STAYS;
use super::deployed;
use crate::seeds::commands::Ending;
use crate::seeds::hosts::data::session::Step;

#[test]
fn host_with_50_replicas_gives_one_message_each_way() {
    let service = |number| {
        format!(
            "s{number}: {{image: web, deploy: {{replicas: 5, placement: {{constraints: [node.labels.dev.hoist.host == lab-3]}}}}}},"
        )
    };
    let services = String::from_iter((0..10).map(service)) + "agent: {image: agent, deploy: {mode: global}}";
    deployed(1, &services, "", async |lab| {
        let kill = async {
            super::pass(5).await;
            lab.world.pool.kill_host("lab-3");
        };
        tokio::join!(lab.control(95), kill);
        lab.assert_sent(&["host: problem: host `lab-3` is down; it ran shop/agent, shop/s0"]);
        lab.control(90).await;
        lab.session.machines.repair();
        lab.world.status.set(503);
        lab.control(100).await;
        lab.assert_sent(&[]);
        lab.world.status.set(200);
        lab.control(10).await;
        lab.assert_sent(&["host: resolved: host `lab-3` is back"]);
        assert_eq!(lab.world.beats.get(), 7);
    });
}

#[test]
fn late_message_has_the_log_of_a_later_crash() {
    deployed(1, "a: {image: a}", "", async |lab| {
        lab.control(5).await;
        lab.write(
            &format!("a: {{image: a}}, c: {{image: c, command: [sh, -c, 'echo broken; exit 1'], {STAYS}}}"),
            "",
        );
        assert!(matches!(lab.up(UpOptions::default()).await, Ending::Failed(_)));
        lab.world.status.set(503);
        lab.control(200).await;
        lab.world.status.set(200);
        lab.control(20).await;
        let last = lab.world.messages.take().pop().unwrap();
        assert_eq!([&last["event"], &last["log"][0]], ["service", "broken"]);
    });
}

#[test]
fn services_and_certificates_are_reported_after_a_minute() {
    let good = "a: {image: a}, b: {image: b}, once: {image: c, command: ['true'], restart: 'no'}";
    deployed(1, good, "", async |lab| {
        lab.control(5).await;
        lab.write(
            &format!(
                "{good}, c: {{image: c, command: ['false'], {STAYS}}}, d: {{image: d, command: ['false'], restart: 'no'}}"
            ),
            "",
        );
        assert!(matches!(lab.up(UpOptions::default()).await, Ending::Failed(_)));
        let attempt = async |lab: &super::Lab, error: Option<&str>| {
            let attempts = Attempts {
                name: "shop.test".to_owned(),
                error: error.map(str::to_owned),
                ..Attempts::default()
            };
            lab.connected(async |engine| {
                let version = engine.acme_store().await.unwrap().version("shop.test");
                engine.store_attempts(&attempts, version.as_ref()).await.unwrap();
            })
            .await;
        };
        attempt(lab, Some("no")).await;
        lab.control(50).await;
        assert_eq!(
            Vec::from_iter(lab.world.messages.take().iter().map(|one| one["state"].clone())),
            ["succeeded", "failed"]
        );
        lab.control(150).await;
        let text = lab.world.messages.borrow()[0]["text"].to_string();
        assert!(
            text.contains("`shop/c` keeps crashing") && text.contains("`shop/d` has 0 of 1 replicas"),
            "{text}"
        );
        lab.assert_sent(&[
            "service: problem",
            "certificate: problem: the certificate of shop.test cannot be renewed: no",
        ]);

        lab.write(&format!("{good}, c: {{image: c}}"), "");
        assert_eq!(
            lab.up(UpOptions {
                remove_orphans: true,
                ..UpOptions::default()
            })
            .await,
            Ending::Succeeded
        );
        attempt(lab, None).await;
        lab.control(80).await;
        lab.assert_sent(&[
            "service: resolved: `shop/d` was removed",
            "service: resolved: service `shop/c` has all",
            "certificate: resolved",
        ]);
    });
}

#[test]
fn refused_message_holds_up_no_other_one() {
    deployed(1, "a: {image: a}", "", async |lab| {
        lab.world.status.set(400);
        lab.control(10).await;
        let alerts = lab
            .connected(async |engine| engine.alerts().await.unwrap())
            .await
            .unwrap();
        assert!(alerts.queue.is_empty());
        assert_eq!(
            alerts.deliveries["chat"].error.as_deref(),
            Some("it answers with status 400")
        );
    });
}

#[test]
fn crash_every_90_seconds_is_one_problem() {
    deployed(
        1,
        "a: {image: a, command: [sh, -c, 'sleep 85; false']}",
        "",
        async |lab| {
            lab.control(400).await;
            lab.assert_sent(&["service: problem: service `shop/a` keeps crashing"]);
        },
    );
}

#[test]
fn replaced_host_hides_no_loss_of_data() {
    // The killed command leaves the former node in the cluster.
    for (replicas, is_killed) in [(1, true), (0, false)] {
        deployed(1, "db: {<<: *all, volumes: ['data:/two']}", "", async |lab| {
            let host = lab.session.host_of_db();
            lab.session.succeed(&[Step::Scale(replicas), Step::Erase(host)]).await;
            lab.world.pool.inject(Faults {
                planned: Vec::from_iter(is_killed.then_some(PlannedFault {
                    call: "POST /swarm/update",
                    skip: 0,
                    fault: Fault::Kill,
                })),
                ..Faults::default()
            });
            assert_eq!(lab.session.run(Step::HostsUp).await == Ending::Killed, is_killed);
            lab.control(70).await;
            lab.assert_sent(&[&format!(
                "service: problem: service `shop/db` lacks its data: `data` was on host `{host}`"
            )]);
            lab.session.succeed(&[Step::StartEmpty]).await;
            lab.control(70).await;
            lab.assert_sent(&["service: resolved"]);
        });
    }
}
