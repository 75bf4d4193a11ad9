//! Tests `upgrade OLD NEW`: the number of replicas of both services at each step.

use std::io::{BufRead, BufReader};
use std::process::{Child, Stdio};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use hoist_test_support::{LocalHost, Project, json, wait_for};
use serde_json::Value;

use super::{COMPOSE, finish_without_failed_requests};
use crate::shared::projects::project;
use crate::shared::replicas::running;

/// The desired number of replicas of the old and the new service.
type Step = (u64, u64);

/// Records the steps of an upgrade from the event stream of a manager. Unlike polling, this misses
/// no step on a busy machine.
struct Trace {
    manager: LocalHost,
    services: [String; 2],
    events: Child,
    reader: JoinHandle<()>,
    steps: Arc<Mutex<Vec<Step>>>,
}

impl Trace {
    fn of(project: &Project, old: &str, new: &str) -> Trace {
        let manager = project.hosts().remove(0);
        let services = [old, new].map(|service| format!("{}_{service}", project.name));
        // With `--since`, the engine also sends the events between this moment and the start of the
        // stream.
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
        let since = format!("{}.{:09}", now.as_secs(), now.subsec_nanos());
        let filter = ["--filter", "type=service", "--format", "{{json .Actor}}"];
        let words = [&["events", "--since", &since][..], &filter].concat();
        let mut events = manager.command(&words).stdout(Stdio::piped()).spawn().unwrap();
        let lines = BufReader::new(events.stdout.take().unwrap()).lines();
        let steps = Arc::new(Mutex::new(vec![desired_replicas(&manager, &services)]));
        let reader = {
            let (steps, services) = (Arc::clone(&steps), services.clone());
            std::thread::spawn(move || {
                for line in lines {
                    let mut steps = steps.lock().unwrap();
                    let before = *steps.last().unwrap();
                    let after = step_after(before, &json(&line.unwrap())["Attributes"], &services);
                    if after != before {
                        steps.push(after);
                    }
                }
            })
        };
        Trace {
            manager,
            services,
            events,
            reader,
            steps,
        }
    }

    fn ended(mut self) -> Vec<Step> {
        let desired_replicas = desired_replicas(&self.manager, &self.services);
        wait_for("the event of the last step", Duration::from_secs(20), || {
            match *self.steps.lock().unwrap().last().unwrap() {
                last if last == desired_replicas => Ok(()),
                last => Err(format!("{last:?}, and the desired numbers are {desired_replicas:?}")),
            }
        });
        self.events.kill().unwrap();
        self.events.wait().unwrap();
        self.reader.join().unwrap();
        let steps = self.steps.lock().unwrap();
        steps.clone()
    }
}

/// Returns the numbers of replicas after a service event. Events without a number of replicas
/// change nothing.
fn step_after((old, new): Step, attributes: &Value, services: &[String; 2]) -> Step {
    let replicas = attributes["replicas.new"]
        .as_str()
        .map(|number| number.parse().unwrap());
    match (attributes["name"].as_str(), replicas) {
        (Some(name), Some(replicas)) if name == services[0] => (replicas, new),
        (Some(name), Some(replicas)) if name == services[1] => (old, replicas),
        _ => (old, new),
    }
}

/// Returns the current desired numbers of replicas. A missing service has none.
fn desired_replicas(manager: &LocalHost, services: &[String; 2]) -> Step {
    let listed = manager.docker(&["service", "ls", "--format", "{{.Name}} {{.Replicas}}"]);
    let [old, new] = services.each_ref().map(|service| {
        let replicas = listed
            .lines()
            .find_map(|line| line.strip_prefix(service)?.strip_prefix(' '));
        replicas
            .and_then(|replicas| replicas.split_once('/')?.1.split(' ').next()?.parse().ok())
            .unwrap_or(0)
    });
    (old, new)
}

#[test]
fn rolling_upgrade_loses_no_request() {
    let project = project("rolling", COMPOSE);
    project.hoist(&["up", "--scale", "blue=2", "caller"]);
    let (old, new) = upgrades_follow_expected_steps(&project);
    unhealthy_upgrade_is_reverted(&project, old);
    old_service_is_kept_until_cleanup(&project, old, new);
    up_starts_services_of_active_profiles(&project);
    drain_moves_all_replicas(&project);
    finish_without_failed_requests(&project, &["caller"]);
}

/// Upgrades in both directions with several batch sizes. Returns the service that runs at the end, and
/// the one that it replaced.
fn upgrades_follow_expected_steps(project: &Project) -> (&'static str, &'static str) {
    // Replicas of the old service, replicas of the new service, batch size, and expected steps. The
    // unit tests of `plan::operations::rolling::scales` have more cases.
    type Case = (u64, u64, u64, &'static [Step]);
    let cases: [Case; 2] = [
        (2, 5, 2, &[(2, 0), (2, 2), (2, 4), (1, 4), (1, 5), (0, 5)]),
        (1, 3, 2, &[(1, 0), (1, 2), (1, 3), (0, 3)]),
    ];
    let (mut old, mut new) = ("blue", "green");
    for (from, to, batch, steps) in cases {
        let (from, to, batch) = (format!("{old}={from}"), to.to_string(), batch.to_string());
        project.hoist(&["--profile", "next", "scale", &from]);
        let trace = Trace::of(project, old, new);
        let words = [
            "--profile",
            "next",
            "upgrade",
            old,
            new,
            "--scale",
            &to,
            "--batch-size",
            &batch,
        ];
        project.hoist(&[&words[..], &["--interval", "500ms"]].concat());
        assert_eq!(trace.ended(), steps, "{from} to {to} by {batch}");
        (old, new) = (new, old);
    }
    (old, new)
}

fn unhealthy_upgrade_is_reverted(project: &Project, old: &str) {
    let words = ["--profile", "next", "upgrade", old, "ill", "--timeout", "15s"];
    let messages = project.stderr_of(40, &words);
    assert!(
        messages.contains(&format!("replicas: 3 of `{old}`, 0 of `ill`")),
        "{messages}"
    );
    assert!(messages.contains("healthcheck"), "{messages}");
}

fn old_service_is_kept_until_cleanup(project: &Project, old: &str, new: &str) {
    let services = || project.hosts()[0].docker(&["service", "ls", "--format", "{{.Name}}"]);
    let old_service = format!("{}_{new}", project.name);
    assert!(services().contains(&old_service), "{}", services());
    project.hoist(&[
        "--profile",
        "next",
        "upgrade",
        old,
        new,
        "--cleanup",
        "--interval",
        "0s",
    ]);
    let replaced = format!("{}_{old}", project.name);
    assert!(!services().contains(&replaced), "{}", services());
}

/// `green` runs, but it has an inactive profile. `up` starts `blue` again.
fn up_starts_services_of_active_profiles(project: &Project) {
    project.hoist(&["up", "caller"]);
    assert!(running(&project.hosts(), "blue") > 0);
}

fn drain_moves_all_replicas(project: &Project) {
    let replicas = || {
        let hosts = project.hosts();
        let of = |host: &LocalHost| ["blue", "green"].map(|service| host.running(service).len());
        hosts
            .iter()
            .map(|host| of(host).into_iter().sum())
            .collect::<Vec<usize>>()
    };
    let all: usize = replicas().iter().sum();
    project.hoist(&["hosts", "drain", "lab-2"]);
    let now = replicas();
    assert_eq!((now[1], now.iter().sum()), (0, all), "{now:?}");
    project.hoist(&["hosts", "activate", "lab-2"]);
}
