//! Tests that the cluster accepts changes while managers leave and join. The Raft log is as long as
//! after months of use.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use hoist_test_support::{LocalHost, Project, Running};

use crate::shared::managers::{leading_host, lengthen_log};
use crate::shared::projects::project;

/// Time limit without an accepted change. An election takes up to 20 s. Without a majority, or while a
/// manager reads the long log, it takes 90 s or does not end.
const LONGEST_OUTAGE: Duration = Duration::from_secs(45);
/// A demoted manager holds a call for 8 s while it stops. The others accept changes meanwhile.
const CALL_LIMIT: Duration = Duration::from_secs(3);

/// Changes the cluster repeatedly, through any manager that accepts the change.
pub struct Writer {
    done: Arc<AtomicBool>,
    thread: JoinHandle<(usize, Duration)>,
}

impl Writer {
    pub fn start(project: &Project) -> Writer {
        let done = Arc::new(AtomicBool::new(false));
        let stop = Arc::clone(&done);
        let file = project.folder().join("compose.yaml").to_str().unwrap().to_owned();
        let hosts = project.hosts_later();
        let thread = std::thread::spawn(move || {
            let (mut accepted, mut longest, mut last) = (0, Duration::ZERO, Instant::now());
            while !stop.load(Ordering::Relaxed) {
                // If a removal failed, the config still exists, so each name is unique.
                let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
                let name = format!("change-{}", now.as_nanos());
                let accepting = hosts()
                    .into_iter()
                    .find(|host| accepts(host, &["config", "create", &name, &file]));
                if let Some(host) = accepting {
                    longest = longest.max(last.elapsed());
                    last = Instant::now();
                    accepted += 1;
                    accepts(&host, &["config", "rm", &name]);
                }
                std::thread::sleep(Duration::from_millis(200));
            }
            (accepted, longest.max(last.elapsed()))
        });
        Writer { done, thread }
    }

    /// Stops the changes. Returns how many the cluster accepted, and the longest time without an
    /// accepted one.
    pub fn stop(self) -> (usize, Duration) {
        self.done.store(true, Ordering::Relaxed);
        let (accepted, longest) = self.thread.join().unwrap();
        println!("{accepted} changes were accepted; the longest time without one was {longest:.1?}");
        (accepted, longest)
    }
}

fn accepts(host: &LocalHost, words: &[&str]) -> bool {
    let (mut call, began) = (Running::start(&mut host.command(words)), Instant::now());
    while call.is_running() && began.elapsed() < CALL_LIMIT {
        std::thread::sleep(Duration::from_millis(20));
    }
    if call.is_running() {
        call.signal("-KILL");
    }
    call.wait().code == Some(0)
}

/// Changes the hosts of a cluster with a long Raft log, while another client changes the cluster
/// all the time. Returns the longest time without an accepted change of that client.
fn outage_during(project: &Project, change: impl FnOnce(&LocalHost)) -> Duration {
    let hosts = project.hosts();
    let leader = leading_host(&hosts);
    lengthen_log(leader, project.folder());
    let writer = Writer::start(project);
    change(leader);
    let (accepted, outage) = writer.stop();
    assert!(accepted > 0);
    outage
}

/// Removes the host of the leader and creates it again.
pub fn leader_host_is_removed_and_recreated(project: &Project) {
    let outage = outage_during(project, |leader| {
        project.hoist(&["hosts", "rm", "--force", &leader.name]);
        project.hoist(&["hosts", "up"]);
    });
    assert!(outage < LONGEST_OUTAGE, "{outage:?}");
    let hosts = project.hosts();
    let managers = leading_host(&hosts).docker(&["node", "ls", "--format", "{{.ManagerStatus}}"]);
    let reachable = managers
        .lines()
        .filter(|status| ["Leader", "Reachable"].contains(status));
    assert_eq!((hosts.len(), reachable.count()), (3, 3), "{managers}");
}

/// Returns a Compose file with this number of hosts and managers.
fn compose(hosts: u32, managers: u32) -> String {
    format!(
        "
x-pool: {{managers: {managers}}}
x-hosts:
  lab: {{count: {hosts}, local: {{image: hoist-test-host}}}}
services:
  page:
    image: busybox:latest
    command: [sh, -c, \"trap 'exit 0' TERM; tail -f /dev/null & wait\"]
    stop_grace_period: 2s
    deploy: {{replicas: 2}}
"
    )
}

/// Runs a command, kills it at a random moment in the first 15 seconds, and runs it again until it
/// ends.
fn kill_and_repeat(project: &Project, words: &[&str]) {
    let mut running = Running::start(&mut project.command(words));
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
    let moment = Duration::from_millis(u64::from(now.subsec_nanos()) / 1000 % 15_000);
    let began = Instant::now();
    while began.elapsed() < moment && running.is_running() {
        std::thread::sleep(Duration::from_millis(10));
    }
    running.signal("-KILL");
    println!("killed: {}", running.wait());
    let again = project.run(words);
    // The first run may have removed the host already.
    let gone = again.stderr.contains("no host `");
    assert!(again.code == Some(0) || gone, "{again}");
}

/// Removes each host in turn, the leader first, and creates it again. Then changes the
/// number of hosts and managers. Each command is killed at a random moment and repeated.
#[test]
#[ignore = "soak: many kills"]
fn cluster_keeps_majority_while_hosts_change() {
    let number = |name: &str, default: u32| std::env::var(name).map_or(default, |number| number.parse().unwrap());
    let size = number("HOSTS", 3);
    let project = project("members", &compose(size, size));
    project.hoist(&["up"]);
    let mut outages = Vec::new();
    let mut due: Vec<String> = Vec::new();
    for _ in 0..number("ROUNDS", 1) {
        if due.is_empty() {
            due = project.hosts().into_iter().map(|host| host.name).collect();
        }
        let mut change = String::new();
        let outage = outage_during(&project, |leader| {
            let host = due.remove(due.iter().position(|host| *host == leader.name).unwrap_or(0));
            change = format!("{host} removed and recreated, while {} was the leader", leader.name);
            kill_and_repeat(&project, &["hosts", "rm", "--force", &host]);
            kill_and_repeat(&project, &["up"]);
        });
        outages.push((change, outage));
    }
    for (hosts, managers) in [(5, 1), (5, 3), (5, 5), (5, 3), (1, 1), (3, 3)] {
        let outage = outage_during(&project, |_| {
            project.compose(&compose(hosts, managers));
            kill_and_repeat(&project, &["up"]);
        });
        outages.push((format!("{hosts} hosts, {managers} managers"), outage));
    }
    for (change, outage) in &outages {
        println!("{change}: no change was accepted for {outage:.1?}");
    }
    let longest = outages.iter().map(|(_, outage)| *outage).max().unwrap();
    assert!(longest < LONGEST_OUTAGE, "{longest:?}");
    project.hoist(&["down", "-v", "--hosts"]);
}
