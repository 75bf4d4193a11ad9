//! Tests the pages of `hoist ui` on a large pool, and the calls that tabs cause.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::LocalBoxFuture;
use hoist::deploy::commands::history::RevisionComparison;
use hoist::deploy::commands::up::scale;
use hoist::plan::Intent;
use hoist_compose::Project;
use hoist_simulated_engine::{Snapshot, VirtualPool};
use hoist_web::{Action, Answer, Board, Commands, Page, Transcript, feed, render};
use tokio::time::sleep;

use super::aged_pool::{WITH_SHOP, in_virtual_time, label_as_bootstrapped_with, state_directory};
use super::commands::{operator, project};
use super::files::{File, Shop};

/// The overview needs only the file.
struct OnlyFile(Arc<Project>);

impl Commands for OnlyFile {
    fn project(&self) -> Result<Arc<Project>, String> {
        Ok(Arc::clone(&self.0))
    }
    fn start(&self) -> String {
        "hoist".to_owned()
    }
    fn plan(&self) -> Answer<'_, String> {
        unreachable!()
    }
    fn difference(&self, _: &RevisionComparison) -> String {
        unreachable!()
    }
    fn losses(&self) -> Answer<'_, BTreeMap<String, Vec<String>>> {
        unreachable!()
    }
    fn words(&self, _: &Action) -> String {
        unreachable!()
    }
    fn preview<'a>(&'a self, _: &'a Action) -> Answer<'a, String> {
        unreachable!()
    }
    fn run<'a>(&'a self, _: &'a Action, _: Transcript) -> LocalBoxFuture<'a, bool> {
        unreachable!()
    }
}

async fn with_feed<T>(pool: &VirtualPool, file: File, tabs: impl AsyncFnOnce(&Board) -> T) -> T {
    let (state, board, commands) = (state_directory(), Board::new(true), OnlyFile(project(file)));
    let mut operator = operator(state.path());
    operator.read_only = true;
    let both = async {
        tokio::select! {
            biased;
            () = feed(&board, project(file), &operator, &commands) => unreachable!(),
            result = tabs(&board) => result,
        }
    };
    pool.client("ui").run(both).await.unwrap()
}

fn overview(board: &Board) -> String {
    render(board, &Page::new("overview", BTreeMap::new()).unwrap()).unwrap()
}

/// Shows the overview until it has a text.
async fn until(board: &Board, text: &str) -> String {
    for _ in 0..300 {
        let page = overview(board);
        if page.contains(text) {
            return page;
        }
        sleep(Duration::from_millis(400)).await;
    }
    panic!("`{text}` is missing in {}", overview(board));
}

#[test]
fn five_tabs_cause_the_calls_of_one_and_no_tab_causes_none() {
    let snapshot = &*WITH_SHOP;
    let [none, one, five] = [0, 1, 5].map(|tabs| {
        in_virtual_time(async {
            let pool = VirtualPool::new(snapshot, 0, 10..=10);
            let count = async |board: &Board| {
                until(board, ">blog</a>").await;
                sleep(Duration::from_secs(10)).await;
                let before = pool.calls();
                for _ in 0..30 {
                    (0..tabs).for_each(|_| drop(overview(board)));
                    sleep(Duration::from_millis(400)).await;
                }
                pool.calls() - before
            };
            with_feed(&pool, File::Shop(Shop::default()), count).await
        })
    });
    assert!(none == 0 && one > 100 && five == one, "{none} {one} {five}");
}

#[test]
fn pool_without_a_leader_is_stale_and_then_a_problem() {
    let snapshot = &*WITH_SHOP;
    in_virtual_time(async {
        let pool = VirtualPool::new(snapshot, 0, 10..=10);
        let watch = async |board: &Board| {
            until(board, ">healthy<").await;
            pool.kill_host("lab-2");
            pool.kill_host("lab-3");
            assert!(!until(board, "This data is stale").await.contains(">healthy<"));
            until(board, "no leader of the cluster answers").await;
        };
        with_feed(&pool, File::Shop(Shop::default()), watch).await;
    });
}

fn demote(pool: &VirtualPool, host: &str) {
    pool.with(|state| {
        let mut node = state
            .send("lab-1", "GET", &format!("/nodes/{host}"), &serde_json::Value::Null)
            .unwrap();
        node["Spec"]["Role"] = "worker".into();
        let path = format!("/nodes/{host}/update?version={}", node["Version"]["Index"]);
        state.send("lab-1", "POST", &path, &node["Spec"]).unwrap();
    });
}

#[test]
#[expect(clippy::print_stdout, reason = "the test shows what it measures")]
fn overview_has_a_thousand_replicas_on_fifty_hosts() {
    let names = Vec::from_iter((1..=50).map(|number| &*format!("lab-{number}").leak()));
    let addresses =
        Vec::from_iter((0..50).map(|host| format!("{{host: {0}, private_address: {0}}}", VirtualPool::address(host))))
            .join(", ");
    let replicas = BTreeMap::from_iter((0..20).map(|number| (format!("s{number}"), 50)));
    let services = String::from_iter(replicas.keys().map(|name| format!("{name}: {{image: web}},")));
    let intent = Intent::Scale {
        replicas: replicas.clone(),
        no_deps: false,
    };
    let settings = "x-pool: {name: lab, managers: 3, encrypt: false, firewall: false, docker: {api: insecure-tcp}}
networks: {default: {ipam: {config: [{subnet: 172.30.0.0/20}]}}}";
    let file =
        File::Text(format!("x-hosts: {{lab: {{ssh: [{addresses}]}}}}\n{settings}\nservices: {{{services}}}").leak());
    in_virtual_time(async {
        let (pool, state) = (
            VirtualPool::new(&Snapshot::of_new_cluster(&names), 0, 10..=10),
            state_directory(),
        );
        for name in &names[3..] {
            demote(&pool, name);
        }
        sleep(Duration::from_secs(300)).await;
        label_as_bootstrapped_with(&pool, file).await;
        pool.client("ann")
            .run(scale(project(file), &operator(state.path()), &replicas, &intent))
            .await
            .unwrap()
            .unwrap();
        let show = async |board: &Board| {
            until(board, "50 hosts").await;
            let started = Instant::now();
            let page = overview(board);
            println!(
                "the overview has {} kB and renders in {:?}",
                page.len() / 1000,
                started.elapsed()
            );
            assert_eq!(page.matches("<li><a class=\"ready\"").count(), 1000);
        };
        with_feed(&pool, file, show).await;
    });
}
