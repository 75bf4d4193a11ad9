//! Runs the parts of a test that share a pool.

use std::io::Write;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Instant;

/// A part of a test, with its name.
pub type Part<Pool> = (&'static str, fn(&Pool));

/// Runs all parts, also after one has failed. `PARTS=exec,logs` runs only these.
pub fn run_parts<Pool>(pool: &Pool, parts: &[Part<Pool>]) {
    let names: Vec<&str> = parts.iter().map(|part| part.0).collect();
    let wanted = std::env::var("PARTS").unwrap_or_else(|_| names.join(","));
    let wanted: Vec<&str> = wanted.split(',').collect();
    for name in &wanted {
        assert!(names.contains(name), "`PARTS` names `{name}`; this test has {names:?}");
    }
    let mut failed = Vec::new();
    // In the order of the list, because a late part may remove what an early one needs.
    for (name, part) in parts.iter().filter(|part| wanted.contains(&part.0)) {
        let started = Instant::now();
        let passed = catch_unwind(AssertUnwindSafe(|| part(pool))).is_ok();
        if !passed {
            failed.push(name);
        }
        let result = if passed { "passed" } else { "FAILED" };
        report(&format!("part {name}: {result} in {:.1?}\n", started.elapsed()));
    }
    assert!(failed.is_empty(), "failed parts: {failed:?}");
}

/// Test runners hide the output of a test that passes, so the line also goes to the file that
/// `setup/run-tests` names in `PARTS_REPORT`.
#[expect(clippy::print_stdout, reason = "the test harness collects this output")]
fn report(line: &str) {
    print!("{line}");
    if let Some(path) = std::env::var_os("PARTS_REPORT") {
        let mut file = std::fs::File::options().append(true).open(path).unwrap();
        file.write_all(line.as_bytes()).unwrap();
    }
}
