//! Follows a pool on a cloud through its life, and compares each command with its dry run.

use std::sync::Arc;
use std::time::Duration;

use hoist::deploy::commands::down::{self, DownOptions};
use hoist::deploy::commands::manage_hosts::{self, LabelChange, NodeRequest};
use hoist::deploy::commands::{plan_up, up};
use hoist::deploy::hosts::pool;
use hoist::deploy::{DeployError, HostOptions, Operator};
use hoist::plan::{Plan, UpOptions};
use hoist_compose::Project;
use hoist_controller::dns::{Answer, Provider, records};
use hoist_engine::dns::Record;
use hoist_simulated_engine::{Fault, Faults};
use tempfile::TempDir;

use super::cloud::{Cloud, ZONE};
use super::connections::run_as;
use super::data::EMPTY_POOL;
use super::machine::Machines;
use super::run::remove_locks;
use super::scenarios::FORCED;
use super::scenarios::{BARE, Start, run_command};
use crate::deploy::load_as;
use crate::seeds::aged_pool::in_virtual_time;
use crate::seeds::commands::{Ending, operator};
use crate::seeds::whole_change::{Calls, Printed};
use crate::seeds::{observed, variable};

const ON_CLOUD: &str = "
x-openstack: {image: debian, flavor: small, keypair: own, allow: [203.0.113.7/32],
  network: {name: app, cidr: 192.0.2.0/24, router: {external: public}}}
x-hosts: {lab: {count: 2, openstack: {}}}
x-pool: {name: lab, controller: {image: own}, dns: [{zone: shop.test, provider: designate}],
  address: {load_balancer: {floating_ip: public}}}
services:
  web: {image: 'nginx:1.0', stop_grace_period: 1s, x-ingress: [{port: 80, host: www.shop.test}]}
  db: {image: 'postgres:17', stop_grace_period: 1s, volumes: ['data:/data']}
volumes: {data: {driver: cinder, driver_opts: {size: 1}}}
";

const WITH_ZONE: &str = "
x-hosts: {lab: {ssh: [192.0.2.1, 192.0.2.2, 192.0.2.3]}}
x-pool: {name: lab, controller: {image: own}, dns: [{zone: shop.test, provider: cloudflare, secret: token}]}
secrets: {token: {environment: TOKEN}}
services:
  web: {image: 'nginx:1.0', stop_grace_period: 1s, x-ingress: [{port: 80, host: www.shop.test}]}
";

#[derive(Debug, Clone, Copy)]
enum Command {
    Up,
    HostsUp,
    Drain(&'static str),
    Activate(&'static str),
    Label(&'static str),
    Remove(&'static str),
    Down,
    HostsDown,
}

impl Command {
    async fn planned(self, project: &Project, operator: &Operator) -> Result<Plan, DeployError> {
        match self {
            Command::Up => plan_up::plan(project, operator, &(&UpOptions::default()).into(), |_| ()).await,
            Command::HostsUp => manage_hosts::planned_up(project, operator, &HostOptions::default()).await,
            Command::Drain(host) => Ok(manage_hosts::planned_drain(project, operator, &[host.to_owned()])
                .await?
                .plan),
            Command::Activate(host) => {
                NodeRequest::Activate(&[host.to_owned()])
                    .planned(project, operator)
                    .await
            }
            Command::Label(host) => NodeRequest::Label(host, &label()).planned(project, operator).await,
            Command::Remove(host) => manage_hosts::planned_removal(project, operator, &[host.to_owned()], false).await,
            Command::Down => down::plan(project, operator, &with_volumes()).await,
            Command::HostsDown => manage_hosts::planned_down(project, operator, FORCED).await,
        }
    }

    async fn run(self, project: &Arc<Project>, operator: &Operator) -> Result<(), DeployError> {
        match self {
            Command::Up => up::up(Arc::clone(project), operator, &UpOptions::default()).await,
            Command::HostsUp => manage_hosts::up(project, operator, HostOptions::default()).await,
            Command::Drain(host) => manage_hosts::drain(project, operator, &[host.to_owned()]).await,
            Command::Activate(host) => manage_hosts::activate(project, operator, &[host.to_owned()]).await,
            Command::Label(host) => manage_hosts::label(project, operator, host, &label()).await,
            Command::Remove(host) => manage_hosts::remove(project, operator, &[host.to_owned()], false).await,
            Command::Down => down::down(Arc::clone(project), operator, with_volumes()).await,
            Command::HostsDown => manage_hosts::down(project, operator, FORCED).await,
        }
    }
}

fn label() -> LabelChange {
    LabelChange {
        set: [("disk".into(), "ssd".into())].into(),
        remove: Vec::new(),
    }
}

fn with_volumes() -> DownOptions {
    let mut options = DownOptions::default();
    options.what.volumes = true;
    options
}

struct Life {
    machines: Machines,
    state: TempDir,
    file: String,
    commands: usize,
    problems: Vec<String>,
}

impl Life {
    fn new(start: &Start, file: &str, seed: u64) -> Life {
        Life {
            machines: Machines::new(&start.hosts, seed, 50..=150),
            state: start.state_directory(),
            file: file.to_owned(),
            commands: 0,
            problems: Vec::new(),
        }
    }

    fn edit(&mut self, old: &str, new: &str) {
        assert!(self.file.contains(old), "{old}");
        self.file = self.file.replace(old, new);
    }

    fn cloud<T>(&self, using: impl FnOnce(&mut Cloud) -> T) -> T {
        using(&mut self.machines.cloud.lock().unwrap())
    }

    async fn command(&mut self, name: &str, work: impl AsyncFnOnce(&Operator) -> Result<(), DeployError>) -> Ending {
        self.commands += 1;
        let user = format!("op{}", self.commands);
        Box::pin(run_command(&user, name, &self.machines, self.state.path(), work))
            .await
            .0
    }

    /// Runs the dry run, and then the command. Returns the plan as text.
    async fn run(&mut self, command: Command) -> String {
        let (project, pool) = (Arc::new(load_as("shop", &self.file)), self.machines.pool.clone());
        let (mut plan, calls) = (Plan::default(), Calls::of(&pool));
        let planning = async |operator: &Operator| {
            plan = command
                .planned(
                    &project,
                    &Operator {
                        read_only: true,
                        ..operator.clone()
                    },
                )
                .await?;
            Ok(())
        };
        let planned = self.command("a dry run", planning).await;
        let (in_dry_run, calls) = (calls.in_dry_run(), Calls::of(&pool));
        let ending = self
            .command(&format!("{command:?}"), async |operator| {
                command.run(&project, operator).await
            })
            .await;
        let trace = pool.trace();
        let end = trace[trace.len().saturating_sub(40)..].join("\n");
        assert!(
            [&planned, &ending] == [&Ending::Succeeded; 2],
            "{end}\n{command:?}: {planned:?}, {ending:?}"
        );
        let problems = [in_dry_run, calls.without_lock(), calls.outside(&Printed::of(&plan))];
        let number = self.commands;
        (self.problems).extend(
            problems
                .into_iter()
                .flatten()
                .map(|own| format!("op{number} {command:?}: {own}")),
        );
        hoist::ui::plan::render(&plan)
    }

    /// Kills the command after some changes, if it has as many.
    async fn kill(&mut self, command: Command, after: u64) {
        let (project, pool) = (Arc::new(load_as("shop", &self.file)), self.machines.pool.clone());
        pool.inject(Faults {
            kinds: vec![Fault::Kill],
            one_in: 1,
            after: pool.changes() + after,
            limit: pool.injected().len() + 1,
            ..Faults::default()
        });
        self.command(&format!("{command:?}"), async |operator| {
            command.run(&project, operator).await
        })
        .await;
        self.machines.repair();
        observed::settle(&pool).await;
        pool.with(remove_locks);
    }
}

async fn on_cloud(seed: u64) {
    let (mut life, mut random) = (Life::new(&BARE, ON_CLOUD, seed), fastrand::Rng::with_seed(seed));
    // The first seed has the whole plan of each command, the others what a killed one has left.
    let mut run = async |life: &mut Life, command| {
        if seed > 0 {
            life.kill(command, random.u64(..40)).await;
        }
        life.run(command).await
    };
    life.run(Command::Up).await;
    assert!(life.run(Command::Up).await.contains("nothing to do"));

    let route = "}, {port: 80, listen: 81, host: api.shop.test}], ports: ['8080:80']}";
    life.edit("www.shop.test}]}", &format!("www.shop.test{route}"));
    run(&mut life, Command::Up).await;
    for command in [Command::Up, Command::HostsUp] {
        let before = life.cloud(|cloud| {
            let before = ["recordsets", "security-group-rules"].map(|list| cloud.list(list).len());
            cloud
                .list("recordsets")
                .retain(|own| own["name"] != format!("api.{ZONE}."));
            cloud.list("security-group-rules").pop();
            cloud.list("members")[0]["admin_state_up"] = false.into();
            before
        });
        run(&mut life, command).await;
        life.cloud(|cloud| {
            assert_eq!(
                ["recordsets", "security-group-rules"].map(|list| cloud.list(list).len()),
                before
            );
            assert!(cloud.list("members").iter().all(|own| own["admin_state_up"] == true));
        });
    }
    life.edit(route, "}]}");
    life.edit("count: 2", "count: 3");
    run(&mut life, Command::Up).await;
    for command in [
        Command::Drain("lab-1"),
        Command::Activate("lab-1"),
        Command::Label("lab-1"),
    ] {
        run(&mut life, command).await;
    }
    life.run(Command::Remove("lab-3")).await;
    life.edit("count: 3", "count: 2");
    run(&mut life, Command::Down).await;
    life.run(Command::HostsDown).await;
    for list in [
        "servers",
        "ports",
        "loadbalancers",
        "floatingips",
        "recordsets",
        "volumes",
    ] {
        assert_eq!(
            life.cloud(|cloud| cloud.list(list).clone()),
            Vec::<serde_json::Value>::new()
        );
    }
    assert!(life.problems.is_empty(), "seed {seed}: {}", life.problems.join("\n"));
}

#[test]
fn plan_is_the_whole_change_of_a_cloud() {
    let first = variable("FIRST_SEED").unwrap_or(0);
    for seed in first..first + variable("CLOUD_SEEDS").unwrap_or(2) {
        in_virtual_time(Box::pin(on_cloud(seed)));
    }
}

/// A zone that only the controller can change.
#[derive(Default)]
struct Zone(std::sync::Mutex<Vec<Record>>);

impl Provider for Zone {
    fn read<'a>(&'a self, name: &'a str) -> Answer<'a, Vec<Record>> {
        let found = Vec::from_iter(self.0.lock().unwrap().iter().filter(|own| own.name == name).cloned());
        Box::pin(async { Ok(found) })
    }

    fn change<'a>(&'a self, add: &'a [Record], remove: &'a [Record]) -> Answer<'a, ()> {
        let mut all = self.0.lock().unwrap();
        all.extend_from_slice(add);
        all.retain(|own| !remove.contains(own));
        Box::pin(async { Ok(()) })
    }
}

/// Answers the questions of commands as the controller does.
async fn control(zone: &Zone, project: &Project, operator: &Operator) {
    let manager = pool::reached(project, operator).await.unwrap().engines.manager.unwrap();
    loop {
        tokio::time::sleep(Duration::from_secs(2)).await;
        let stored = manager.dns().await.unwrap();
        if stored.asked > stored.answered {
            let found = manager.dns_situation(0).await.unwrap();
            records::settle(&manager, &found, ZONE, Ok(zone), true).await.unwrap();
            manager
                .change_dns(|own| own.answered = found.stored.asked)
                .await
                .unwrap();
        }
    }
}

#[test]
fn repair_by_the_controller_is_a_step_under_the_lock() {
    let start = &*EMPTY_POOL;
    in_virtual_time(Box::pin(async {
        let (mut life, zone) = (Life::new(start, WITH_ZONE, 0), Zone::default());
        let (machines, state, project) = (
            life.machines.clone(),
            start.state_directory(),
            load_as("shop", WITH_ZONE),
        );
        let commands = async {
            life.run(Command::Up).await;
            for command in [Command::Up, Command::HostsUp] {
                let records = std::mem::take(&mut *zone.0.lock().unwrap());
                life.run(command).await;
                assert!(!records.is_empty() && records == *zone.0.lock().unwrap());
            }
        };
        let operator = operator(state.path());
        tokio::select! {
            () = commands => {}
            _ = run_as("controller", &machines, Box::pin(control(&zone, &project, &operator))) => {}
        }
        assert!(life.problems.is_empty(), "{}", life.problems.join("\n"));
    }));
}
