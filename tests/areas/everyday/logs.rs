//! Tests the options of `logs`, and the order and completeness of merged logs.

use std::collections::BTreeMap;

use hoist_test_support::{Running, docker, run};

use crate::everyday::pool::{self, Pool};

/// Checks that the output of `logs -t` is in the order of its times.
fn assert_ordered(log: &str) {
    let lines = Vec::from_iter(log.lines());
    let time = |line: &str| line.split_whitespace().nth(2).map(str::to_owned);
    for two in lines.windows(2) {
        assert!(time(two[0]) <= time(two[1]), "`{}` follows `{}`", two[1], two[0]);
    }
}

/// Checks the output of `logs -t` of replicas that count from 1. Returns the last number of each.
fn counted(log: &str) -> BTreeMap<&str, usize> {
    let mut last = BTreeMap::new();
    for line in log.lines() {
        let words: Vec<&str> = line.split_whitespace().collect();
        let [name, "|", _, number] = words[..] else {
            panic!("unexpected line: {line}")
        };
        let expected = last.entry(name).or_insert(0_usize);
        *expected += 1;
        assert_eq!(
            number,
            expected.to_string(),
            "a line is lost or repeated before `{line}`"
        );
    }
    last
}

#[test]
fn long_logs_are_merged_and_selected() {
    let project = crate::shared::one_engine::project(
        "logs",
        "services:\n  web: {image: busybox, network_mode: none, scale: 2, \
         command: [sh, -c, 'exec >&2; seq 3000; sleep 2; seq 3001 6000']}\n",
    );
    project.hoist(&["up", "-d"]);
    docker(&[
        "wait",
        &format!("{}-web-1", project.name),
        &format!("{}-web-2", project.name),
    ]);
    let logs = |words: &[&str]| run(project.command(&["logs"]).args(words)).succeeds().stdout.clone();
    let all = logs(&["-t"]);
    assert_eq!(counted(&all), [("web-1", 6000), ("web-2", 6000)].into());
    let followed = logs(&["-ft"]);
    assert_eq!(counted(&followed), counted(&all));
    assert_ordered(&all);
    assert_ordered(&followed);
    assert_eq!(logs(&["--index", "2", "-n", "1", "web"]), "web-2  | 6000\n");
    let line = all.lines().nth(7000).unwrap();
    let time = line.split_whitespace().nth(2).unwrap();
    assert_eq!(logs(&["-t", "--since", time, "--until", time]).trim_end(), line);
    assert_eq!(logs(&["--until", "1h"]), "");
    project.run(&["logs", "--since", "soon"]).exits(2);
}

#[test]
fn following_ends_at_until() {
    let project = crate::shared::one_engine::project(
        "until",
        "services:\n  web: {image: busybox, init: true, network_mode: none, command: [sh, -c, 'echo once; sleep 6000']}\n",
    );
    project.hoist(&["up", "-d"]);
    let until = (jiff::Timestamp::now().as_second() + 3).to_string();
    assert_eq!(
        project.hoist(&["logs", "-f", "--no-log-prefix", "--until", &until]),
        "once\n"
    );
}

/// Follows replicas of both runtimes that write four lines per second. Two start later. Returns the
/// peak of the resident memory in kB, without the much larger code of a debug build.
#[expect(clippy::print_stdout, reason = "the test prints its measurements")]
fn follow(pool: &Pool, replicas: usize, seconds: usize) -> u64 {
    let lines = 4 * seconds;
    let counts = format!(
        "image: busybox, init: true, command: [sh, -c, 'for n in $$(seq {lines}); do echo $$n; sleep 0.25; done; sleep 6000']"
    );
    let first = replicas - 2;
    let project = pool.project(
        "follow",
        &format!("services:\n  web: {{{counts}, scale: {first}}}\n  late: {{{counts}, devices: ['/dev/null:/dev/extra'], scale: 2}}\n"),
    );
    project.hoist(&["up", "web"]);
    let mut follower = Running::reading_stdout(&mut project.command(&["logs", "-f", "-t"]));
    assert!(follower.read_until(|_| true));
    project.hoist(&["up"]);
    let end = format!(" {lines}");
    let (process, mut read, mut data) = (follower.id(), 0, 0);
    let kilobytes = |field: &str| -> u64 {
        let status = std::fs::read_to_string(format!("/proc/{process}/status")).unwrap();
        let value = status.split_once(field).unwrap().1.split_whitespace().next();
        value.unwrap().parse().unwrap()
    };
    for _ in 0..replicas {
        assert!(follower.read_until(|line| {
            // The kernel drops pages of code at any time, so they cannot be subtracted from the peak.
            if read % 100 == 0 {
                data = kilobytes("RssAnon:").max(data);
            }
            read += 1;
            line.ends_with(&end)
        }));
    }
    let peak = kilobytes("VmHWM:");
    follower.signal("-INT");
    let stored = run(&mut project.command(&["logs", "-t"]));
    println!(
        "{replicas} replicas, {} lines, at most {peak} kB, and {data} kB without code",
        replicas * lines
    );
    // A followed line that a busy host delivers late is printed late. The simulation checks their order.
    assert_ordered(&stored.stdout);
    for result in [follower.wait(), stored] {
        let last: Vec<usize> = counted(&result.succeeds().stdout).into_values().collect();
        assert_eq!(last, vec![lines; replicas]);
    }
    let host = project.ps(&["web"])[0]["Host"].as_str().unwrap().to_owned();
    let on_host = project.hoist(&["logs", "-n", "1", "--host", &host]);
    assert_eq!(on_host.lines().count(), project.ps(&["--host", &host]).len());
    if cfg!(debug_assertions) { data } else { peak }
}

pub fn on_pool(pool: &Pool) {
    follow(pool, 5, 6);
}

#[test]
#[ignore = "soak: five minutes on a real clock"]
fn fifty_replicas_are_followed_for_five_minutes() {
    pool::run(&[("logs", |pool| assert!(follow(pool, 50, 300) * 1024 < 60_000_000))]);
}
