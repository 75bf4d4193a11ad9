//! Tests that no command waits in silence, or for what nothing brings about.

use std::sync::Arc;
use std::time::Duration;

use hoist::deploy::commands::{in_service, notify, up};
use hoist::plan::UpOptions;
use hoist::plan::operations::in_service::Decision;
use tokio::time::Instant;

use super::health::TICK;
use super::{Lab, STAYS, deployed};
use crate::deploy::load_as;
use crate::seeds::commands::Ending;
use crate::seeds::hosts::data::session::Step;

const NOTIFY: &str = "#notify: [{url: 'https://a.test'}]";

impl Lab {
    pub fn has_noted(&self, words: &str) -> bool {
        self.world
            .pool
            .trace()
            .iter()
            .any(|line| line.contains(" notes: ") && line.contains(words))
    }
}

#[test]
fn failed_service_leaves_the_others_ingress_and_controller() {
    deployed(1, "a: {image: a}", "", async |lab| {
        let db = format!("db: {{image: db, command: ['false'], x-ingress: {{port: 80, path: /db}}, {STAYS}}}");
        lab.write(&format!("a: {{image: a, x-ingress: {{port: 80}}}}, {db}"), TICK);
        assert!(matches!(lab.up(UpOptions::default()).await, Ending::Failed(_)));
        let all = lab.objects().await;
        assert!(
            all.starts_with("hoist-controller hoist-ingress hoist-ingress-80"),
            "{all}"
        );
    });
}

#[test]
fn wait_for_the_controller_is_named_and_ends_without_one() {
    deployed(1, "a: {image: a}", NOTIFY, async |lab| {
        for error in ["in time", "the pool has no controller"] {
            let testing = lab.session.command("test", async |operator| {
                notify::test(&lab.project, operator).await.map(drop)
            });
            let ending = testing.await;
            assert!(
                matches!(&ending, Ending::Failed(text) if text.contains(error)),
                "{ending:?}"
            );
            lab.connected(async |engine| engine.remove_service("hoist-controller").await)
                .await;
        }
        assert!(lab.has_noted("waiting for the controller to send the message"));
    });
}

#[test]
fn two_projects_drop_their_receivers_at_once() {
    for (seed, delay) in [(1, 0), (2, 150), (3, 900)] {
        deployed(seed, "a: {image: a}", NOTIFY, async |lab| {
            let blog = |entry: &str| {
                let pool = format!("name: lab, controller: {{image: own}}, {entry}");
                Arc::new(load_as("blog", &lab.session.file(None).replace("name: lab", &pool)))
            };
            let (with, without, options) = (blog(&NOTIFY[1..]), blog(""), &UpOptions::default());
            lab.write("a: {image: a}", "");
            let both = lab.session.command("up", async |operator| {
                up::up(with, operator, options).await?;
                let (started, other) = (Instant::now(), crate::seeds::commands::operator(&operator.state));
                let later = async {
                    tokio::time::sleep(Duration::from_millis(delay)).await;
                    up::up(without, &other, options).await
                };
                tokio::try_join!(up::up(lab.project.clone(), operator, options), later)?;
                assert!(started.elapsed() < operator.service_timeout);
                Ok(())
            });
            assert_eq!(both.await, Ending::Succeeded);
            assert_eq!(lab.objects().await, "blog_a shop_a [0, 0, 0]");
        });
    }
}

#[test]
fn rollback_with_nothing_to_undo_names_the_revision_before() {
    deployed(1, "a: {image: 'a:1'}", "", async |lab| {
        lab.write("a: {image: 'a:2'}", "");
        lab.up(UpOptions::default()).await;
        let work =
            async |operator: &_| in_service::decide(lab.project.clone(), operator, Decision::RollBack, &[]).await;
        assert_eq!(lab.session.command("rollback", work).await, Ending::Succeeded);
        assert!(lab.has_noted("`hoist rollback --to 1`"));
    });
}

#[test]
fn drain_repeats_a_scale_down_that_the_leader_has_lost() {
    deployed(1, "a: {image: a, deploy: {replicas: 3}}", "", async |lab| {
        lab.world.pool.with(|state| state.lose_next_scale_down());
        lab.session.succeed(&[Step::Drain("lab-2")]).await;
        assert_eq!(lab.tasks("shop_a").len(), 3);
        assert!(lab.has_noted("4 of 3 replicas run"));
    });
}
