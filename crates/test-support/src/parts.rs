//! Runs the parts of a test that share a pool.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Instant;

/// A part of a test, with its name.
pub type Part<Pool> = (&'static str, fn(&Pool));

/// Runs all parts, also after one has failed. `PARTS=exec,logs` runs only these.
#[expect(clippy::print_stdout, reason = "the test prints the time of each part")]
pub fn run_parts<Pool>(pool: &Pool, parts: &[Part<Pool>]) {
    let named = |name: &str| {
        let part = parts.iter().find(|part| part.0 == name);
        part.expect("`PARTS` names existing parts")
    };
    let chosen: Vec<&Part<Pool>> = match std::env::var("PARTS") {
        Ok(names) => names.split(',').map(named).collect(),
        Err(_) => parts.iter().collect(),
    };
    let mut failed = Vec::new();
    for (name, part) in chosen {
        let started = Instant::now();
        if catch_unwind(AssertUnwindSafe(|| part(pool))).is_err() {
            failed.push(name);
        }
        println!("part {name} took {:.0?}", started.elapsed());
    }
    assert!(failed.is_empty(), "failed parts: {failed:?}");
}
