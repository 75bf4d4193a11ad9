//! Kills commands that change services at random moments. The next command completes or reverts the
//! change, and no temporary resources remain.

use std::collections::hash_map::RandomState;
use std::hash::{BuildHasher, Hasher};
use std::process::Command;
use std::time::Duration;

use hoist_test_support::{Project, Running, run, wait_for};

use super::{COMPOSE, finish_without_failed_requests};
use crate::shared::projects::project;

/// Number of runs to kill before one runs to its end.
const KILLS_PER_ROUND: usize = 28;
/// Range of the random delays, in milliseconds. Most runs are changing services within this time.
const MAX_DELAY: usize = 2000;

struct Run {
    words: Vec<String>,
    version: usize,
}

impl Run {
    fn new(version: usize, words: &str) -> Run {
        Run {
            words: words.split(' ').map(str::to_owned).collect(),
            version,
        }
    }

    fn command(&self, project: &Project) -> Command {
        let words: Vec<&str> = self.words.iter().map(String::as_str).collect();
        let mut command = project.command(&words);
        command.env("VERSION", self.version.to_string());
        command
    }

    /// Runs the command, kills it after a random delay, and returns whether it was still running.
    fn kill_after_delay(&self, project: &Project) -> bool {
        let delay = Duration::from_millis((RandomState::new().build_hasher().finish() % MAX_DELAY as u64) + 50);
        let running = Running::start(&mut self.command(project));
        std::thread::sleep(delay);
        let was_running = running.kill();
        println!("{:?} killed after {delay:.1?}; was running: {was_running}", self.words);
        was_running
    }

    fn done(&self, project: &Project) {
        let result = run(&mut self.command(project));
        println!("{result}");
        result.succeeds();
    }
}

#[test]
#[ignore = "soak: many kills"]
fn killed_commands_are_completed_or_reverted() {
    let project = project("killed", COMPOSE);
    project.hoist(&["up", "--scale", "blue=2"]);
    let (mut old, mut new) = ("blue", "green");
    // `make test-killed-upgrades` sets more.
    let rounds: usize = std::env::var("ROUNDS").map_or(1, |rounds| rounds.parse().unwrap());
    let mut kills = 0;
    let mut version = 10;
    for _ in 0..rounds {
        let upgrade = format!("--profile next upgrade {old} {new} --scale 2 --batch-size 1 --interval 0s");
        for number in 0..KILLS_PER_ROUND {
            version += 1;
            let run = match number % 5 {
                0 => Run::new(version, "up site visitor"),
                1 => Run::new(version, &format!("scale site={}", 2 + number / 2 % 3)),
                2 => Run::new(version, "up --upgrade site"),
                3 => Run::new(version, "rollback"),
                _ => Run::new(version, &upgrade),
            };
            kills += usize::from(run.kill_after_delay(&project));
        }
        Run::new(version, &upgrade).done(&project);
        Run::new(version, "up").done(&project);
        assert_no_temporary_resources(&project, version);
        (old, new) = (new, old);
    }
    println!("{kills} kills");
    finish_without_failed_requests(&project, &["caller", "visitor"]);
}

#[test]
fn scale_during_an_update_keeps_a_healthy_replica() {
    let compose = "
x-hosts: {lab: {count: 1, local: {image: hoist-test-host}}}
services:
  site:
    image: busybox:latest
    init: true
    command: [sleep, '999']
    healthcheck: {test: [CMD, 'true'], interval: 4s}
    deploy: {update_config: {order: start-first, monitor: 500ms}}
";
    let project = project("rescaled", compose);
    project.hoist(&["up"]);
    let (host, service) = (&project.hosts()[0], format!("{}_site", project.name));
    let states = || {
        host.docker(&[
            "service",
            "ps",
            &service,
            "--format",
            "{{.DesiredState}} {{.CurrentState}}",
        ])
    };
    host.docker(&["service", "update", "--detach", "--env-add", "VERSION=2", &service]);
    wait_for("the successor", Duration::from_secs(30), || match states() {
        states if states.contains("Running Starting") => Ok(()),
        states => Err(states),
    });
    let mut scale = Running::start(&mut project.command(&["scale", "site=2"]));
    while scale.is_running() {
        let states = states();
        assert!(states.contains("Running Running"), "{states}");
        std::thread::sleep(Duration::from_millis(300));
    }
    scale.wait().succeeds();
}

fn assert_no_temporary_resources(project: &Project, version: usize) {
    let plan = run(&mut Run::new(version, "plan").command(project));
    assert!(plan.stdout.contains("nothing to do"), "{plan}");
    let wanted = version.to_string();
    // Replicas that an interrupted run replaced may still be stopping.
    wait_for(
        "only replicas of the last version",
        Duration::from_secs(30),
        || match super::in_service::versions(project) {
            versions if versions == [&*wanted, &*wanted, &*wanted] => Ok(()),
            versions => Err(format!("{versions:?}")),
        },
    );
    let hosts = project.hosts();
    let configs = hosts[0].docker(&["config", "ls", "--format", "{{.Name}}"]);
    let unfinished = |name: &&str| name.starts_with("hoist-before-") || name.starts_with("hoist-lock-");
    assert_eq!(
        configs.lines().filter(unfinished).collect::<Vec<_>>(),
        Vec::<&str>::new()
    );
    let services = hosts[0].docker(&["service", "ls", "--quiet"]);
    for host in &hosts {
        let service = "{{.Label \"com.docker.swarm.service.id\"}} {{.Names}}";
        for container in host.docker(&["ps", "--all", "--format", service]).lines() {
            let (service, name) = container.split_once(' ').unwrap();
            assert!(
                services.lines().any(|known| service.starts_with(known)),
                "{name} on {}",
                host.name
            );
        }
        let networks = host.docker(&["network", "ls", "--filter", "driver=overlay", "--format", "{{.Name}}"]);
        let own = |name: &str| name == "ingress" || name == format!("{}_default", project.name);
        assert!(networks.lines().all(own), "{networks}");
    }
}
