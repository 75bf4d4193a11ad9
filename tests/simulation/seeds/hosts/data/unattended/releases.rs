//! Tests the defaults of a release, and what waits for a migration. Times are virtual.

use std::collections::BTreeSet;

use hoist::deploy::commands::{plan_up, rebalance, up};
use hoist::plan::{Plan, UpOptions};
use serde_json::Value;

use super::{Lab, deployed};
use crate::seeds::commands::{Ending, all_services};
use crate::seeds::hosts::data::session::Step;
use crate::seeds::observed;

const WEB: &str = "web: {image: 'web:1', healthcheck: {test: 'true'}, deploy: {replicas: 6}, x-ingress: {port: 80}}";

impl Lab {
    /// Applies the file. Returns the number of its containers that run when `up` returns.
    async fn release(&mut self) -> usize {
        let mut running = 0;
        let releasing = self.session.command("up", async |operator| {
            up::up(self.project.clone(), operator, &UpOptions::default()).await?;
            let (all, pool) = (all_services(self.project.clone()), &self.world.pool);
            running = pool
                .with(|state| observed::containers(state, "shop"))
                .iter()
                .filter(|own| own.is_running)
                .count();
            // That is where `exec` goes.
            let first = all.first_running(&all.connect(operator).await?).await?.container;
            observed::settle(pool).await;
            assert!(
                pool.with(|state| observed::containers(state, "shop"))
                    .iter()
                    .any(|own| own.is_running && own.id == first.id)
            );
            Ok(())
        });
        assert_eq!(releasing.await, Ending::Succeeded);
        running
    }

    pub async fn planned(&mut self) -> Plan {
        let mut plan = Plan::default();
        let planning = self.session.command("plan", async |operator| {
            plan = plan_up::plan(&self.project, operator, &(&UpOptions::default()).into(), |_| ()).await?;
            Ok(())
        });
        assert_eq!(planning.await, Ending::Succeeded);
        plan
    }

    fn in_spec(&self, service: &str, pointer: &str) -> Value {
        let found = self
            .world
            .pool
            .with(|state| observed::of_cluster(state, &format!("/services/shop_{service}")));
        found.unwrap()["Spec"].pointer(pointer).cloned().unwrap_or_default()
    }

    fn start_interval(&self, service: &str) -> Value {
        self.in_spec(service, "/TaskTemplate/ContainerSpec/Healthcheck/StartInterval")
    }

    /// Returns the ids of the running tasks of a Swarm service.
    pub fn tasks(&self, service: &str) -> BTreeSet<String> {
        let path = format!(r#"/tasks?filters={{"service":["{service}"]}}"#);
        let all = self
            .world
            .pool
            .with(|state| observed::of_cluster(state, &path))
            .unwrap();
        let running = all
            .as_array()
            .unwrap()
            .iter()
            .filter(|task| task["Status"]["State"] == "running");
        running.map(|task| task["ID"].to_string()).collect()
    }

    fn fail_starts(&self, message: &str, times: usize) {
        let refusal = hoist_simulated_engine::Refusal {
            status: 500,
            message: message.to_owned(),
        };
        self.world
            .pool
            .with(|state| state.answer_instead("lab-1", "task", times, Err(refusal)));
    }

    fn set_engines(&self, api: &str) {
        for host in crate::seeds::files::HOSTS {
            self.world.pool.with(|state| state.set_api_version(host, api)).unwrap();
        }
    }
}

#[test]
fn full_disk_gets_its_own_hint() {
    deployed(1, "a: {image: a}", "", async |lab| {
        lab.fail_starts("mkdir /var/lib/docker/overlay2/1: no space left on device", 9);
        let service = "b: {image: b, deploy: {placement: {constraints: [node.labels.dev.hoist.host == lab-1]}}}";
        lab.write(service, "");
        let failing = lab.session.command("up", async |operator| {
            match up::up(lab.project.clone(), operator, &UpOptions::default()).await {
                Err(hoist::deploy::DeployError::Steps { failed, .. }) => {
                    assert!(
                        failed[0].error.hint().unwrap().starts_with("a disk is full"),
                        "{failed:?}"
                    );
                }
                other => panic!("{other:?}"),
            }
            Ok(())
        });
        failing.await;
    });
}

#[test]
fn ordinary_release_waits_for_no_timer() {
    deployed(1, WEB, "", async |lab| {
        let next = WEB.replace("web:1", "web:2");
        lab.write(&next, "");
        assert_eq!(lab.release().await, 6 + 1 + 6);
        assert!(lab.has_noted("`web`: the new version serves all requests") && !lab.has_noted("waited"));
        assert!(lab.planned().await.is_empty());

        let before = lab.tasks("shop_web");
        lab.write(&next.replace("replicas: 6", "replicas: 7"), "");
        lab.release().await;
        assert!(lab.tasks("shop_web").is_superset(&before));
        assert_eq!(lab.in_spec("web", "/UpdateConfig/Parallelism"), 1);
    });
}

#[test]
fn version_that_answers_but_is_unhealthy_replaces_nothing() {
    deployed(1, WEB, "", async |lab| {
        let before = lab.tasks("shop_web");
        lab.write(&WEB.replace("'true'", "'false', interval: 5s"), "");
        for _ in 0..2 {
            let ending = lab.up(UpOptions::default()).await;
            assert!(
                matches!(&ending, Ending::Failed(error) if error.contains("healthcheck fails")),
                "{ending:?}"
            );
            assert_eq!(lab.tasks("shop_web"), before);
        }
    });
}

#[test]
fn rebalance_works_while_old_replicas_stop() {
    deployed(1, WEB, "", async |lab| {
        lab.session
            .succeed(&[Step::Drain("lab-2"), Step::Activate("lab-2")])
            .await;
        lab.write(&WEB.replace("web:1", "web:2"), "");
        let both = lab.session.command("both", async |operator| {
            up::up(lab.project.clone(), operator, &UpOptions::default()).await?;
            rebalance::rebalance(lab.project.clone(), operator, &[]).await
        });
        assert_eq!(both.await, Ending::Succeeded);
    });
}

#[test]
fn file_and_memory_limit_the_pace() {
    let large = WEB.replace("image", "environment: [MEMORY=500000000], image");
    for (file, batch) in [
        (WEB.replace("6}", "6, update_config: {parallelism: 3}}"), 3),
        (large, 2),
        // Together, both could land on the third host.
        (WEB.replace("6}", "2}"), 1),
    ] {
        deployed(1, &file, "", async |lab| {
            lab.write(&file.replace("web:1", "web:2"), "");
            assert_eq!(lab.release().await == 6, batch == 2);
            assert_eq!(lab.in_spec("web", "/UpdateConfig/Parallelism"), batch);
            assert_eq!(lab.has_noted("no memory for more"), batch == 2);
            assert!(lab.planned().await.is_empty());
        });
    }
}

#[test]
fn quick_checks_arrive_with_the_next_change() {
    deployed(1, "a: {image: a}", "", async |lab| {
        lab.set_engines("1.41");
        for image in ["web:1", "web:2"] {
            lab.write(&WEB.replace("web:1", image), "");
            lab.release().await;
        }
        assert!(lab.has_noted("cannot check sooner, so upgrade it to 25, or set `interval: 3s`"));
        lab.set_engines("1.51");
        assert!(lab.planned().await.is_empty() && lab.start_interval("web").is_null());
        lab.write(WEB, "");
        lab.release().await;
        assert_eq!(lab.start_interval("web"), 250_000_000);
    });
}

#[test]
fn service_without_a_route_gets_advice_instead() {
    let db = "db: {image: 'db:1', healthcheck: {test: 'true'}}";
    deployed(1, db, "", async |lab| {
        lab.write(&db.replace("db:1", "db:2"), "");
        lab.release().await;
        assert!(lab.start_interval("db").is_null());
        assert!(lab.has_noted("set `start_interval: 1s` and `start_period: 90s`") && lab.has_noted("add `init: true`"));
        lab.write(
            &db.replace("'true'}", "'true', start_interval: 1s, start_period: 90s}, init: true"),
            "",
        );
        lab.release().await;
        assert_eq!(
            lab.world
                .pool
                .trace()
                .iter()
                .filter(|line| line.contains("`db` waited for"))
                .count(),
            2
        );
    });
}

#[test]
fn shared_volume_gets_the_trial_and_starts_first() {
    let web = "web: {image: 'web:1', volumes: ['data:/data'], x-ingress: {port: 80}}";
    deployed(1, web, "", async |lab| {
        for (image, shared, running) in [
            ("web:2", false, 1),
            ("web:2", true, 1),
            ("web:3", true, 3),
            ("web:4", false, 1),
        ] {
            lab.write(&web.replace("web:1", image), "");
            std::sync::Arc::make_mut(&mut lab.project).volumes["data"].shared = shared;
            assert_eq!(lab.release().await, running, "{image} {shared}");
            assert!(lab.planned().await.is_empty());
        }
    });
}

#[test]
fn failed_migration_holds_back_what_shares_its_image() {
    let services = "worker: {image: 'app:1', pre_start: [{command: [echo]}]},
  other: {image: 'other:1'}, queue: {image: 'app:1'}, mailer: {image: 'app:1', x-runtime: container},
  web: {image: 'app:1', depends_on: [queue], pre_start: [{command: ['true']}]}";
    let job = "jobs: {tick: {image: 'app:1', command: [echo], triggers: {schedule: '0 3 * * *'}}}";
    deployed(1, services, job, async |lab| {
        lab.write(
            &(services.replace(":1", ":2").replace("'true'", "'false'"))
                .replace("depends_on", &format!("{}, depends_on", super::STAYS)),
            &job.replace(":1", ":2"),
        );
        let plan = lab.planned().await;
        assert!(
            plan.steps
                .iter()
                .enumerate()
                .all(|(index, step)| step.after.iter().all(|before| *before < index))
        );
        assert!(matches!(lab.up(UpOptions::default()).await, Ending::Failed(_)));
        let running = Vec::from_iter(
            lab.world
                .pool
                .with(|state| observed::running(state, "shop"))
                .into_keys(),
        );
        assert_eq!(
            running,
            [
                "mailer of app:1",
                "other of other:2",
                "queue of app:2",
                "web of app:1",
                "worker of app:1"
            ]
        );
        assert!(
            lab.in_spec("tick", "/TaskTemplate/ContainerSpec/Image")
                .to_string()
                .contains("app:1")
        );
    });
}

#[test]
fn release_says_that_it_could_not_measure_the_memory() {
    deployed(1, WEB, "", async |lab| {
        for host in ["lab-1", "lab-2", "lab-3"] {
            let pool = &lab.world.pool;
            pool.with(|state| {
                state.answer_instead(
                    host,
                    "GET /containers/*/stats",
                    9,
                    Err(hoist_simulated_engine::Refusal {
                        status: 500,
                        message: "busy".into(),
                    }),
                )
            });
        }
        lab.write(&WEB.replace("web:1", "web:2"), "");
        lab.release().await;
        assert!(lab.has_noted("replaces 1 of 6 replicas at a time: the hosts did not report"));
    });
}

#[test]
fn hook_starts_again_if_the_engine_fails_to_mount_secrets() {
    let web = "web: {image: 'app:1', pre_start: [{command: ['true']}], deploy: {placement: {constraints: [node.hostname == lab-1]}}}";
    deployed(1, web, "", async |lab| {
        let busy = "unable to remount dir as readonly: device or resource busy";
        for (message, times, succeeds) in [("no such file", 1, false), (busy, 3, false), (busy, 2, true)] {
            lab.fail_starts(message, times);
            lab.write(&web.replace(":1", ":2"), "");
            let ending = lab.up(UpOptions::default()).await;
            assert_eq!(ending == Ending::Succeeded, succeeds, "{ending:?}");
        }
    });
}

#[test]
fn update_continues_after_the_engine_aborts_a_start() {
    let aborted = "Canceled: context canceled";
    let no_network = "node is missing network attachments, ip addresses may be exhausted";
    for (replicas, pace, errors, failure) in [
        (1, "", &[aborted][..], None),
        (3, "", &[aborted], None),
        (3, "", &[no_network], None),
        (3, "parallelism: 0", &[no_network; 3], None),
        (3, "", &[no_network; 2], Some("may be exhausted; 2 of 3 replicas")),
        (3, "delay: 20s", &[aborted], None),
        (3, "parallelism: 0", &[aborted; 3], None),
        (3, "", &[aborted, "no such file"], Some("no such file; 2 of 3 replicas")),
        (3, "failure_action: rollback", &[aborted], Some("rolled back")),
    ] {
        let place = "placement: {constraints: [node.hostname == lab-1]}";
        let web =
            format!("web: {{image: 'app:1', deploy: {{replicas: {replicas}, update_config: {{{pace}}}, {place}}}}}");
        deployed(1, &web, "", async |lab| {
            let before = lab.tasks("shop_web");
            for error in errors {
                lab.fail_starts(error, 1);
            }
            lab.write(&web.replace(":1", ":2"), "");
            match (lab.up(UpOptions::default()).await, failure) {
                (Ending::Succeeded, None) => {
                    assert_eq!(lab.tasks("shop_web").difference(&before).count(), replicas);
                    assert!(lab.has_noted("the update continues") && lab.planned().await.is_empty());
                }
                (Ending::Failed(error), Some(part)) if error.contains(part) => {}
                other => panic!("{web}: {other:?}"),
            }
        });
    }
}
