//! Interrupts the first `up` of a project at many different moments. The next run continues.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use hoist_test_support::{CommandResult, Project, Running, json, pool_resources};
use serde_json::Value;

use crate::shared::projects::project;

const COMPOSE: &str = "
x-hosts:
  lab:
    count: 2
    local: {bare: true}
x-tiny: &tiny
  image: busybox:latest
  command: [sh, -c, \"trap 'exit 0' TERM; tail -f /dev/null & wait\"]
services:
  store:
    <<: *tiny
    volumes: [data:/data]
  page:
    <<: *tiny
    depends_on: [store]
    deploy: {mode: global}
volumes:
  data:
";

/// Events of `up` in their order, each with kind and state.
const STAGES: [Stage; 12] = [
    ("host", "preparing"),
    ("host", "creating"),
    ("host", "booting"),
    ("host", "reading_facts"),
    ("host", "installing_docker"),
    ("host", "writing_files"),
    ("host", "starting_docker"),
    ("host", "proving_api"),
    ("host", "joining"),
    ("network", "creating"),
    ("service", "creating"),
    ("service", "converging"),
];

type Stage = (&'static str, &'static str);

#[derive(Debug, Clone, Copy)]
enum Signal {
    Interrupt,
    Kill,
}

/// Runs `up` and sends a signal after the event `place` or a later one. Returns `None` if `up`
/// succeeded before the signal took effect.
fn interrupt_up(project: &Project, stage: Stage, delay: Duration, signal: Signal) -> Option<CommandResult> {
    let mut running = Running::start(&mut project.command(&["--progress", "json", "up"]));
    let wanted = STAGES.iter().position(|known| *known == stage).unwrap();
    if !running.read_until(|line| has_reached(line, wanted)) {
        running.wait().succeeds();
        return None;
    }
    std::thread::sleep(delay);
    running.signal(match signal {
        Signal::Interrupt => "-INT",
        Signal::Kill => "-KILL",
    });
    let result = running.wait();
    println!("{signal:?} {delay:?} after {stage:?}: exit code {:?}", result.code);
    (result.code != Some(0)).then_some(result)
}

fn has_reached(line: &str, wanted: usize) -> bool {
    let Ok(event) = serde_json::from_str::<Value>(line) else {
        return false;
    };
    let found = (STAGES.iter()).position(|(kind, state)| event["kind"] == *kind && event["state"] == *state);
    found.is_some_and(|found| found >= wanted)
}

#[test]
fn interrupted_up_is_completed_by_next_up() {
    let project = project("cut", COMPOSE);

    // `down --hosts` also removes the resources of a killed run.
    assert!(interrupt_up(&project, ("host", "booting"), Duration::from_millis(300), Signal::Kill).is_some());
    assert_ne!(pool_resources(&project.name), [""; 0]);
    project.hoist(&["down", "-v", "--hosts"]);
    assert_eq!(pool_resources(&project.name), [""; 0]);

    let moments = [
        (("host", "creating"), Signal::Kill),
        (("host", "booting"), Signal::Interrupt),
        (("host", "reading_facts"), Signal::Kill),
        (("host", "installing_docker"), Signal::Interrupt),
        (("host", "installing_docker"), Signal::Kill),
        (("host", "writing_files"), Signal::Kill),
        (("host", "starting_docker"), Signal::Interrupt),
        (("host", "joining"), Signal::Kill),
        (("network", "creating"), Signal::Interrupt),
        (("service", "creating"), Signal::Kill),
        (("service", "converging"), Signal::Interrupt),
    ];
    let mut interrupted = 0;
    for (number, (stage, signal)) in moments.into_iter().enumerate() {
        let Some(result) = interrupt_up(&project, stage, varying_delay(number), signal) else {
            continue;
        };
        interrupted += 1;
        if let Signal::Interrupt = signal {
            result.exits(130);
        }
    }
    assert!(interrupted >= 6, "only {interrupted} runs were interrupted");

    project.hoist(&["up"]);
    let hosts = project.hosts();
    assert_eq!(hosts.len(), 2);
    let count = |service: &str| hosts.iter().map(|host| host.running(service).len()).sum::<usize>();
    assert_eq!((count("store"), count("page")), (1, 2));
    let nodes = hosts[0].docker(&["node", "ls", "--format", "{{.Hostname}} {{.Status}}"]);
    let mut nodes: Vec<&str> = nodes.lines().collect();
    nodes.sort_unstable();
    assert_eq!(nodes, ["lab-1 Ready", "lab-2 Ready"]);
    assert_eq!(hosts[0].docker(&["service", "ls", "--quiet"]).lines().count(), 2);
    for host in &hosts {
        // All hosts accept the same client certificate, so there is only one CA.
        assert_eq!(
            json(&host.docker(&["info", "--format", "{{json .Swarm.LocalNodeState}}"])),
            "active"
        );
    }
    assert!(project.hoist(&["plan"]).contains("nothing to do"));

    project.hoist(&["down", "-v", "--hosts"]);
    assert_eq!(pool_resources(&project.name), [""; 0]);
}

/// Returns a different delay of less than 500 ms each time. The test prints it with the result.
fn varying_delay(number: usize) -> Duration {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
    Duration::from_millis((u64::from(now.subsec_nanos()) / 1000 + number as u64 * 173) % 500)
}
