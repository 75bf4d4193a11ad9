//! Counts the running replicas of a service on all hosts.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use hoist_test_support::LocalHost;

/// Returns the number of running replicas of a service.
pub fn running(hosts: &[LocalHost], service: &str) -> usize {
    hosts.iter().map(|host| host.running(service).len()).sum()
}

/// Returns the lowest number of running replicas of a service during an action.
pub fn fewest_running(hosts: &[LocalHost], service: &'static str, action: impl FnOnce()) -> usize {
    let done = Arc::new(AtomicBool::new(false));
    let (observed, stop) = (hosts.to_vec(), Arc::clone(&done));
    let watch = std::thread::spawn(move || {
        let mut fewest = usize::MAX;
        while !stop.load(Ordering::Relaxed) {
            fewest = fewest.min(running(&observed, service));
            // Leave processor time for the hosts.
            std::thread::sleep(Duration::from_millis(50));
        }
        fewest
    });
    action();
    done.store(true, Ordering::Relaxed);
    watch.join().unwrap()
}
