//! Small checks and waits.

use std::time::Duration;

use hoist_test_support::{LocalHost, wait_for};

#[track_caller]
pub fn assert_has(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "`{part}` is missing in:\n{text}");
    }
}

#[track_caller]
pub fn until(what: &str, seconds: u64, holds: impl Fn() -> bool) {
    wait_for(what, Duration::from_secs(seconds), || {
        holds().then_some(()).ok_or_else(String::new)
    });
}

pub fn controller_on(host: &LocalHost) -> String {
    host.docker(&["ps", "--quiet", "--filter", "label=dev.hoist.system=controller"])
}
