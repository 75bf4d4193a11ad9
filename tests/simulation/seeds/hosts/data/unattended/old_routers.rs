//! Tests that changes of routes disturb neither open connections nor other projects.

use std::sync::Arc;

use hoist::deploy::commands::{down, up};
use hoist::plan::UpOptions;
use hoist_simulated_engine::State;

use super::{Lab, deployed, pass};
use crate::deploy::load_as;
use crate::seeds::commands::Ending;
use crate::seeds::hosts::data::session::Step;
use crate::seeds::observed;

const ROUTERS: &str = "hoist-ingress";
const DB: &str = "db: {<<: *all, x-ingress: {port: 80, host: shop.test}}";

impl Lab {
    fn blog(&self) -> Arc<hoist_compose::Project> {
        Arc::new(load_as(
            "blog",
            &self.session.file(None).replace("shop.test", "blog.test"),
        ))
    }

    async fn route(&mut self, number: usize) {
        self.write(&DB.replace("shop", &format!("shop{number}")), "");
        assert_eq!(self.up(UpOptions::default()).await, Ending::Succeeded);
    }

    fn has_network_of_blog(&self) -> bool {
        self.world
            .pool
            .with(|state| observed::of_cluster(state, "/networks"))
            .unwrap()
            .to_string()
            .contains("hoist-ingress_blog")
    }
}

#[test]
fn up_waits_for_each_router_and_names_a_blind_one() {
    deployed(1, DB, "", async |lab| {
        let (pool, mut usual) = (lab.world.pool.clone(), 0);
        // The first update shows how long one takes.
        for (longer, warnings) in [(0, 0), (5, 0), (60, 1)] {
            let changed = DB.replace("x-ingress", &format!("environment: [V={longer}], x-ingress"));
            lab.write(&changed, "");
            pool.with(|state| state.blind_router(Some("lab-2")));
            let (project, mut took) = (Arc::clone(&lab.project), 0);
            let sees = async {
                pass(usual + longer).await;
                pool.with(|state| state.blind_router(None));
            };
            let up = lab.session.command("up", async |operator| {
                let began = tokio::time::Instant::now();
                let result = up::up(project, operator, &UpOptions::default()).await;
                took = began.elapsed().as_secs();
                result
            });
            let ending = tokio::join!(sees, up).1;
            assert_eq!((ending, took >= usual + longer), (Ending::Succeeded, warnings == 0));
            let warns = |line: &&String| line.contains("the router on lab-2 reaches no replica");
            assert_eq!(pool.trace().iter().filter(warns).count(), warnings);
            usual = if longer == 0 { took } else { usual };
        }
    });
}

#[test]
fn old_routers_are_bounded_and_delay_no_command() {
    deployed(1, DB, "", async |lab| {
        lab.world.pool.with(State::open_streams);
        let first = lab.tasks(ROUTERS);
        for number in 1..=13 {
            lab.route(number).await;
            let now = lab.tasks(ROUTERS);
            assert_eq!(
                (now.len(), now.is_superset(&first)),
                (3 + 3 * number.min(12), number <= 12)
            );
        }
        lab.session.succeed(&[Step::Drain("lab-2")]).await;
        assert_eq!(lab.tasks(ROUTERS).len(), 2 * 13);
        lab.session.succeed(&[Step::Down]).await;
        assert!(
            !lab.world
                .pool
                .with(observed::summary)
                .keys()
                .any(|own| own.contains("running task"))
        );
    });
}

#[test]
fn scale_replaces_no_router() {
    deployed(1, DB, "", async |lab| {
        let first = lab.tasks(ROUTERS);
        lab.session.succeed(&[Step::Scale(0), Step::Scale(20)]).await;
        assert_eq!(lab.tasks(ROUTERS), first);
    });
}

#[test]
fn down_of_another_project_cuts_no_connection() {
    deployed(1, DB, "", async |lab| {
        lab.world.pool.with(State::open_streams);
        let blog = lab.blog();
        let both = lab.session.command("blog", async |operator| {
            up::up(blog.clone(), operator, &UpOptions::default()).await?;
            down::down(blog, operator, Default::default()).await
        });
        assert_eq!(both.await, Ending::Succeeded);
        assert_eq!((lab.tasks(ROUTERS).len(), lab.has_network_of_blog()), (9, true));
        pass(3600).await;
        lab.route(1).await;
        assert!(!lab.has_network_of_blog());
    });
}

#[test]
fn routes_of_another_project_are_left_to_it() {
    deployed(1, DB, "", async |lab| {
        let (blog, options, pool) = (lab.blog(), UpOptions::default(), lab.world.pool.clone());
        let has_begun = async {
            while pool.with(|state| observed::containers(state, "blog")).is_empty() {
                tokio::time::sleep(std::time::Duration::from_millis(20)).await;
            }
        };
        let halfway = lab.session.command("blog", async |operator| {
            tokio::select! {
                () = has_begun => Ok(()),
                outcome = up::up(blog.clone(), operator, &options) => panic!("{outcome:?}"),
            }
        });
        halfway.await;
        let shop = lab.project.clone();
        lab.write("a: {image: a}", "");
        let plain = Arc::new(load_as("plain", &lab.session.file(None)));
        for (project, settles) in [(shop, false), (plain, false), (blog, true)] {
            lab.project = project;
            let mut steps = lab.planned().await.steps.into_iter();
            assert_eq!(
                steps.any(|step| matches!(step.action, hoist::plan::Action::SettleIngress { .. })),
                settles,
                "{}",
                lab.project.name
            );
        }
    });
}
