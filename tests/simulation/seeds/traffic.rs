//! Lets the routers count requests, for releases, the controller's history, and its alerts.

use std::cell::{Cell, RefCell};
use std::path::Path;
use std::time::Duration;

use hoist::deploy::commands::summary::summary;
use hoist::deploy::hosts::pool::reached;
use hoist_controller::outside::{Outside, Request};
use hoist_engine::alerts::{Receivers, Webhook};
use hoist_engine::traffic::{Counts, DAY, Figures, Route};
use hoist_simulated_engine::{Simulation, VirtualPool};
use tokio::time::sleep;

use super::aged_pool::{run_all_in, without_shop};
use super::commands::{self, Command, Ending, Invocation, Outcome};
use super::files::File;
use super::observed;

fn file(version: u64) -> File {
    let update = "{update_config: {failure_action: rollback, monitor: 30s}}";
    File::Services(
        format!("services: {{web: {{image: 'nginx:1.{version}', x-ingress: {{port: 80}}, deploy: {update}}}}}").leak(),
    )
}

fn route() -> Route {
    Route::new("shop", "web", &serde_json::json!({"listen": 80}))
}

fn running(pool: &VirtualPool) -> Vec<String> {
    pool.with(|state| observed::running(state, "shop"))
        .into_keys()
        .collect()
}

/// Sends 20 requests through each router every two seconds during `work`. Returns their number. Many errors
/// also fill the disks.
async fn visiting(pool: &VirtualPool, share: impl Fn() -> f64, work: impl Future<Output = ()>) -> u64 {
    let (mut random, mut sent, key) = (fastrand::Rng::with_seed(1), 0, route().key);
    let visits = async {
        loop {
            let share = share();
            let disk = if share > 0.25 { 8500 } else { 900 };
            let words = || {
                sent += 20;
                format!(
                    "{key}:20,0,{} host:50,2,900,90,9000,{disk}",
                    (0..20).filter(|_| random.f64() < share).count()
                )
            };
            pool.with(|state| state.write_samples(words));
            sleep(Duration::from_secs(2)).await;
        }
    };
    tokio::select! {
        () = visits => {}
        () = Box::pin(work) => {}
    }
    sent
}

async fn release(pool: &VirtualPool, state: &Path, version: u64) -> Outcome {
    sleep(Duration::from_secs(30)).await;
    let invocation = Invocation {
        user: "ann".to_owned(),
        file: file(version),
        command: Command::Up,
        waits_for_lock: false,
    };
    invocation.run(pool, state).await
}

/// `RELEASES` sets the number of the equal ones.
#[test]
fn only_a_version_that_fails_more_requests_is_rolled_back() {
    without_shop(async |pool, state| {
        run_all_in(pool, state, &[(file(2), Command::Up)]).await;
        let quiet = release(pool, state, 1).await;
        assert!(quiet.ending == Ending::Succeeded && quiet.warnings.concat().contains("too few requests"));
        let share = || {
            // A trial replica gets no requests.
            let service = pool.with(|state| observed::of_cluster(state, "/services/shop_web"));
            if service.unwrap()["Spec"].to_string().contains("nginx:1.3") && running(pool).concat().contains("1.3") {
                0.2
            } else {
                0.02
            }
        };
        visiting(pool, share, async {
            for _ in 0..2 {
                let Outcome { ending, warnings, .. } = release(pool, state, 3).await;
                assert!(
                    matches!(&ending, Ending::Failed(text) if text.contains("with 5xx")),
                    "{ending:?}: {warnings:?}"
                );
                assert_eq!(running(pool), ["web of nginx:1.1"]);
                assert_eq!(pool.with(observed::revisions).len(), 2);
            }
            for number in 0..std::env::var("RELEASES").map_or(2, |own| own.parse().unwrap()) {
                let Outcome { ending, warnings, .. } = release(pool, state, 2 - number % 2).await;
                assert!(
                    ending == Ending::Succeeded && !warnings.concat().contains("too few"),
                    "{number}: {ending:?} {warnings:?}"
                );
            }
        })
        .await;
    });
}

#[test]
fn restored_version_that_a_migration_has_broken_is_named() {
    let migrating = |version| {
        let File::Services(text) = file(version) else {
            unreachable!()
        };
        File::Services(
            text.replace("x-ingress", "pre_start: [{command: ['true']}], x-ingress")
                .leak(),
        )
    };
    without_shop(async |pool, state| {
        run_all_in(pool, state, &[(migrating(1), Command::Up)]).await;
        let is_migrated = Cell::new(false);
        let share = || match running(pool).concat() {
            all if all.contains("1.2") => {
                is_migrated.set(true);
                0.32
            }
            _ => f64::from(u8::from(is_migrated.get())),
        };
        visiting(pool, share, async {
            sleep(Duration::from_secs(30)).await;
            let invocation = Invocation {
                user: "ann".to_owned(),
                file: migrating(2),
                command: Command::Up,
                waits_for_lock: false,
            };
            let Outcome { ending, warnings, .. } = invocation.run(pool, state).await;
            assert!(
                matches!(&ending, Ending::Failed(text) if text.contains("fails too") && text.contains("(100.0 %)")),
                "{ending:?}"
            );
            assert!(
                pool.trace()
                    .concat()
                    .contains("are not undone: `pre_start[0]` of `web`"),
                "{warnings:?}"
            );
        })
        .await;
    });
}

struct World<'a>(&'a VirtualPool, RefCell<Vec<String>>);

impl Outside for World<'_> {
    fn now(&self) -> i64 {
        self.0.now().as_second()
    }

    async fn send(&self, request: Request) -> Result<u16, String> {
        self.1.borrow_mut().extend(
            request
                .body
                .filter(|own| own.contains("route `") || own.contains("the disk of")),
        );
        Ok(200)
    }
}

#[test]
fn controllers_that_overlap_and_end_count_and_alert_once() {
    without_shop(async |pool, state| {
        run_all_in(pool, state, &[(file(1), Command::Up)]).await;
        let (project, operator) = (commands::project(file(1)), commands::operator(state));
        let webhook = Webhook {
            name: "chat".to_owned(),
            url: String::new(),
            format: "json".to_owned(),
        };
        let receivers = [Receivers {
            webhooks: vec![webhook],
            ..Receivers::default()
        }];
        let (world, share) = (World(pool, RefCell::default()), Cell::new(0.0));
        let work = async {
            let engines = reached(&project, &operator).await.unwrap().engines;
            let manager = engines.manager.as_ref().unwrap();
            let controller = async |receivers, seconds| {
                let running = Box::pin(hoist_controller::watch::run(manager, receivers, &[], &world));
                tokio::time::timeout(Duration::from_secs(seconds), running)
                    .await
                    .unwrap_err();
            };
            let sent = visiting(pool, || share.get(), async {
                tokio::join!(controller(&[], 340), controller(&[], 340));
                for (failing, messages) in [(0.3, 2), (0.3, 2), (0.0, 4)] {
                    share.set(failing);
                    controller(&receivers, 190).await;
                    let problems = summary(&project, &operator).await.unwrap().problems;
                    assert_eq!(
                        problems.iter().any(|own| own.cause.contains("5xx")),
                        failing > 0.0,
                        "{problems:?}"
                    );
                    assert_eq!(
                        problems.iter().any(|own| own.cause.contains("nearly full")),
                        failing > 0.0
                    );
                    assert_eq!(world.1.borrow().len(), messages, "{:?}", world.1);
                }
            })
            .await;
            assert_eq!(
                Figures::read(&engines, DAY)
                    .await
                    .unwrap()
                    .history
                    .sum([&route()], 0..i64::MAX)
                    .requests(),
                sent
            );
            let writes = manager
                .traffic_pages()
                .await
                .unwrap()
                .next_back()
                .unwrap()
                .unwrap()
                .writes;
            assert!((3..=4).contains(&writes), "{writes} writes in a quarter of an hour");
        };
        pool.client("controller").run(Box::pin(work)).await.unwrap();
    });
}

#[tokio::test]
async fn recorded_page_of_format_1_opens_and_a_damaged_one_is_named() {
    let simulation = Simulation::cluster(&["lab-1"]).await;
    let manager = simulation.engines().manager.unwrap();
    let own = [(
        "dev.hoist.traffic-1".to_owned(),
        include_str!("traffic-page-1.txt").trim().to_owned(),
    )];
    manager
        .create_config("hoist-traffic-0", &own.into(), b"-")
        .await
        .unwrap();
    let page = manager.traffic_pages().await.unwrap().next().unwrap().unwrap();
    let sum: Counts = page.history.routes.values().flat_map(|own| own.values()).sum();
    assert_eq!([sum.requests(), sum.refused(), sum.failed()], [10604, 321, 926]);
    assert_eq!((page.history.hosts.len(), page.cursors.len()), (3, 9));

    let damaged = [("dev.hoist.traffic-1".to_owned(), "cut".to_owned())];
    let id = manager
        .create_config("hoist-traffic-1", &damaged.into(), b"-")
        .await
        .unwrap();
    let found = Figures::read(&simulation.engines(), DAY).await.unwrap().damaged;
    assert!(found.len() == 1 && found[0].contains(&id), "{found:?}");
}
