//! Runs Hoist's commands on a simulated pool, in virtual time and with faults from a seed. See
//! docs/internals/simulation.md.
//!
//! `SEEDS`, `HOST_SEEDS`, `DATA_SEEDS`, `EDIT_SEEDS`, `FIRST_SEED` and `SCENARIO` choose the seeds.
//! `TRACE=1` prints the trace of each one.

#![expect(
    clippy::print_stdout,
    reason = "the figures and traces are the result of these tests"
)]

mod aged_pool;
mod backups;
mod commands;
mod drills;
mod dry_runs;
mod each_change;
mod edits;
mod files;
mod hosts;
mod invariants;
mod locks;
mod newer_version;
mod observed;
mod pool_commands;
mod recorded_versions;
mod regressions;
mod released_planners;
mod releases;
mod round_trips;
mod run;
mod scenarios;
mod slow_answers;
mod stalled;
mod streams;
mod traffic;
mod ui;
mod verdicts;
mod watched_files;
mod whole_change;
mod whole_releases;

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::panic::catch_unwind;
use std::sync::{Mutex, mpsc};

use run::{Report, run};
use scenarios::Scenario;

/// The number of seeds without `SEEDS`.
const SEEDS: u64 = 140;
/// Without `HOST_SEEDS` and `DATA_SEEDS`, their scenarios get one seed for this many of the others.
const SEEDS_PER_HOST_SEED: u64 = 16;
/// The same for sequences of edits, without `EDIT_SEEDS`.
const SEEDS_PER_EDIT_SEED: u64 = 32;
/// The number of tests that share the seeds.
const PARTS: u64 = 4;

fn variable(name: &str) -> Option<u64> {
    let value = std::env::var(name).ok().filter(|value| !value.is_empty())?;
    Some(value.parse().unwrap_or_else(|_| panic!("{name} must be a number")))
}

/// Runs seeds, and fails with the trace of the first one that violates an invariant.
fn check<S: Copy + Debug + Send>(seeds: impl Iterator<Item = u64> + Send, run: fn(u64) -> Report<S>) {
    // Without `SEEDS`, other tests use the other processors.
    let processors = variable("SEEDS").and(std::thread::available_parallelism().ok());
    let (seeds, (sender, reports)) = (Mutex::new(seeds), mpsc::channel());
    let next = || seeds.lock().unwrap().next();
    let run = move |seed| catch_unwind(|| run(seed)).unwrap_or_else(|_| panic!("seed {seed} has panicked"));
    std::thread::scope(|scope| {
        for sender in vec![sender; processors.map_or(1, usize::from)] {
            scope.spawn(move || std::iter::from_fn(next).all(|seed| sender.send(run(seed)).is_ok()));
        }
        summarize(reports.into_iter());
    });
}

fn summarize<S: Copy + Debug>(reports: impl Iterator<Item = Report<S>>) {
    let (mut count, mut calls, mut checks, mut faults) = (0, 0, 0, BTreeMap::new());
    let (mut first, mut failed) = (None, 0);
    for report in reports {
        let Report { seed, scenario, .. } = report;
        (count, calls, checks) = (count + 1, calls + report.calls, checks + report.checks);
        for fault in &report.faults {
            *faults.entry(*fault).or_insert(0) += 1;
        }
        if variable("TRACE").is_some() {
            println!("{}", report.trace.join("\n"));
        }
        for (invariant, problem) in &report.violations {
            let faults = &report.faults;
            println!("seed {seed} with {faults:?}: {scenario:?} violates {invariant:?}: {problem}");
        }
        if !report.violations.is_empty() {
            failed += 1;
            first.get_or_insert(report);
        }
    }
    println!("{count} seeds, {failed} failed, {calls} calls, {checks} checks");
    println!("faults: {faults:?}");
    if let Some(Report { seed, trace, .. }) = first {
        panic!(
            "{}\nrepeat it with: make simulate FIRST_SEED={seed} SEEDS=1",
            trace.join("\n")
        );
    }
}

fn check_part(part: u64) {
    let first = variable("FIRST_SEED").unwrap_or(0);
    let only = std::env::var("SCENARIO").unwrap_or_default();
    let is_chosen = |seed: &u64| only.is_empty() || format!("{:?}", Scenario::of(*seed)) == only;
    check(
        (first..first + variable("SEEDS").unwrap_or(SEEDS))
            .filter(|seed| seed % PARTS == part)
            .filter(is_chosen),
        run,
    );
}

#[test]
fn invariants_hold_for_up_and_scale() {
    check_part(0);
}

#[test]
fn invariants_hold_for_confirm_and_rollback() {
    check_part(1);
}

#[test]
fn invariants_hold_for_moves_between_hosts() {
    check_part(2);
}

#[test]
fn invariants_hold_for_upgrade_down_and_many_operators() {
    check_part(3);
}

fn check_hosts(part: usize) {
    let first = variable("FIRST_SEED").unwrap_or(0);
    let only = std::env::var("SCENARIO").unwrap_or_default();
    let is_chosen = |seed: &u64| {
        let scenario = hosts::HostScenario::of(*seed);
        scenario as usize % 2 == part && (only.is_empty() || format!("{scenario:?}") == only)
    };
    let share = variable("SEEDS").unwrap_or(SEEDS).div_ceil(SEEDS_PER_HOST_SEED);
    let seeds = first..first + variable("HOST_SEEDS").unwrap_or(share);
    check(seeds.filter(is_chosen), hosts::run);
}

#[test]
fn invariants_hold_for_bootstrap_restart_and_removal() {
    check_hosts(0);
}

#[test]
fn invariants_hold_for_new_host_reload_and_reboot() {
    check_hosts(1);
}

#[test]
fn invariants_hold_for_sequences_with_data() {
    let first = variable("FIRST_SEED").unwrap_or(0);
    let only = std::env::var("SCENARIO").unwrap_or_default();
    let is_chosen = |seed: &u64| only.is_empty() || format!("{:?}", hosts::data::DataScenario::of(*seed)) == only;
    let share = variable("SEEDS").unwrap_or(SEEDS).div_ceil(SEEDS_PER_HOST_SEED);
    check(
        (first..first + variable("DATA_SEEDS").unwrap_or(share)).filter(is_chosen),
        hosts::data::run,
    );
}

#[test]
fn invariants_hold_for_sequences_of_edits() {
    let first = variable("FIRST_SEED").unwrap_or(0);
    let only = std::env::var("SCENARIO").unwrap_or_default();
    let is_chosen = |seed: &u64| only.is_empty() || format!("{:?}", edits::Storage::of(*seed)) == only;
    let share = variable("SEEDS").unwrap_or(SEEDS).div_ceil(SEEDS_PER_EDIT_SEED);
    let seeds = first..first + variable("EDIT_SEEDS").unwrap_or(share);
    check(seeds.filter(is_chosen), edits::run);
}

#[test]
fn same_seed_gives_the_same_trace_of_hosts() {
    let first = variable("FIRST_SEED").unwrap_or(0);
    for seed in first..first + variable("HOST_SEEDS").unwrap_or(1) {
        let (one, other) = (hosts::run(seed).trace, hosts::run(seed).trace);
        let differing = one.iter().zip(&other).find(|(one, other)| one != other);
        assert_eq!(differing, None, "seed {seed}");
        assert_eq!(one.len(), other.len(), "seed {seed}");
    }
}

#[test]
fn same_seed_gives_the_same_trace() {
    let first = variable("FIRST_SEED").unwrap_or(16);
    for seed in first..first + 16 {
        let (one, other) = (run(seed).trace, run(seed).trace);
        let differing = one.iter().zip(&other).find(|(one, other)| one != other);
        assert_eq!(differing, None, "seed {seed}");
        assert_eq!(one.len(), other.len(), "seed {seed}");
    }
}
