//! Runs the steps of one operator on a project with data, and checks the markers after each.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use hoist::deploy::commands::down::{DownOptions, down};
use hoist::deploy::commands::{manage_hosts, move_volume, rebalance, up};
use hoist::deploy::{DeployError, HostOptions, Operator};
use hoist::plan::{Intent, UpOptions};
use hoist_compose::Project;
use hoist_engine::labels;
use hoist_simulated_engine::VirtualPool;
use serde_json::Value;
use tempfile::TempDir;

use super::DataScenario;
use super::markers::Markers;
use crate::deploy;
use crate::seeds::aged_pool::in_virtual_time;
use crate::seeds::commands::Ending;
use crate::seeds::files::HOSTS;
use crate::seeds::hosts::machine::Machines;
use crate::seeds::hosts::run::remove_locks;
use crate::seeds::hosts::scenarios::{BARE, Start, run_command};
use crate::seeds::{backups, observed};

pub static EMPTY_POOL: LazyLock<Start> = LazyLock::new(|| Session::after(&BARE, DataScenario::Chain, &[Step::HostsUp]));

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    HostsUp,
    /// `up` with new images.
    Up,
    /// The same with a file that lacks a host.
    UpWithout(&'static str),
    /// `up --start-empty` for all volumes.
    StartEmpty,
    Scale(u64),
    Drain(&'static str),
    Activate(&'static str),
    /// `hosts rm`.
    Remove(&'static str),
    Rebalance,
    /// `volumes move`.
    Move(&'static str, &'static str),
    Down,
    DownWithVolumes,
    Save,
    /// `restore --volume` for all volumes.
    Restore,
    /// No command: a host gets an empty disk, if the cluster survives that and none has before.
    Erase(&'static str),
}

pub struct Session {
    pub scenario: DataScenario,
    /// The entries of `services` in the file.
    pub services: String,
    pub machines: Machines,
    pub state: TempDir,
    pub markers: Markers,
    pub has_erased: bool,
    /// Those of the last command, with their hints.
    pub warnings: Vec<String>,
    version: usize,
    commands: usize,
}

impl Session {
    pub fn new(start: &Start, scenario: DataScenario, seed: u64) -> Session {
        Session::with_latency(start, scenario, seed, 200..=500)
    }

    /// `latency`: the milliseconds of a call in each direction.
    pub fn with_latency(
        start: &Start,
        scenario: DataScenario,
        seed: u64,
        latency: std::ops::RangeInclusive<u64>,
    ) -> Session {
        let machines = Machines::new(&start.hosts, seed, latency);
        let copies = 1 + usize::from(scenario == DataScenario::VolumeOnEachHost);
        Session {
            scenario,
            services: scenario.services().to_owned(),
            state: start.state_directory(),
            markers: machines.pool.with(|state| Markers::new(copies, state.marker_reads())),
            has_erased: false,
            warnings: Vec::new(),
            version: machines.pool.with(|state| state.marker_reads().len().min(1)),
            commands: 0,
            machines,
        }
    }

    /// Returns the state after steps that must succeed.
    pub fn after(start: &Start, scenario: DataScenario, steps: &[Step]) -> Start {
        in_virtual_time(async {
            let mut session = Session::new(start, scenario, 0);
            session.succeed(steps).await;
            Start::of(&session.machines, session.state.path())
        })
    }

    pub async fn succeed(&mut self, steps: &[Step]) {
        for step in steps {
            let ending = self.run(*step).await;
            assert!(ending == Ending::Succeeded, "{}", self.machines.pool.trace().join("\n"));
        }
    }

    pub fn file(&self, without: Option<&str>) -> String {
        let hosts = (0..HOSTS.len()).filter(|index| Some(HOSTS[*index]) != without);
        let hosts = hosts.map(|index| format!("{{host: {}, number: {}}}", VirtualPool::address(index), index + 1));
        format!(
            "x-hosts: {{lab: {{ssh: [{}]}}}}
x-pool: {{name: lab}}
x-all: &all {{image: 'db:{}', stop_grace_period: 1s, labels: [simulation.markers=on]}}
services: {{{}}}
volumes: {{data: {{}}}}",
            hosts.collect::<Vec<_>>().join(", "),
            self.version,
            self.services
        )
    }

    pub fn project(&self) -> Arc<Project> {
        Arc::new(deploy::load_as("shop", &self.file(None)))
    }

    /// Returns the host on which `db` has started last.
    pub fn host_of_db(&self) -> &'static str {
        self.machines.pool.with(|state| {
            let last = state.marker_reads().iter().rfind(|read| read.service == "shop_db");
            HOSTS.into_iter().find(|host| last.unwrap().host == *host).unwrap()
        })
    }

    pub fn is_drained(&self, host: &str) -> bool {
        let nodes = self
            .machines
            .pool
            .with(|state| observed::of_cluster(state, "/nodes"))
            .unwrap_or_default();
        let mut specs = nodes.as_array().into_iter().flatten().map(|node| &node["Spec"]);
        specs.any(|spec| spec["Labels"][labels::HOST] == host && spec["Availability"] != "active")
    }

    /// Turns a host off until the end of the next command.
    pub async fn power_off(&self, host: &str) {
        self.machines.pool.kill_host(host);
        observed::settle(&self.machines.pool).await;
    }

    pub async fn run(&mut self, step: Step) -> Ending {
        match step {
            Step::Erase(host) => self.erase(host).await,
            Step::Move(_, host) => {
                self.markers.may_move_to(host);
                // Simulated engines cannot load an image from another one.
                let pull = format!("/images/create?fromImage=db&tag={}", self.version);
                let _may_be_off = self
                    .machines
                    .pool
                    .with(|state| state.send(host, "POST", &pull, &Value::Null));
            }
            Step::Restore | Step::StartEmpty => {
                // These commands also give up the data of a host that is only down.
                for host in HOSTS {
                    if !self.machines.pool.with(|state| state.is_running(host)) {
                        self.markers.erase(host);
                    }
                }
                self.markers.give_up_erased(step == Step::Restore);
            }
            Step::DownWithVolumes => {
                self.markers.give_up_erased(false);
                self.markers.delete("/two");
            }
            _ => {}
        }
        self.version += usize::from(matches!(step, Step::Up | Step::UpWithout(_)));
        let without = if let Step::UpWithout(host) = step {
            Some(host)
        } else {
            None
        };
        let (project, volumes) = (
            Arc::new(deploy::load_as("shop", &self.file(without))),
            self.scenario.volumes(),
        );
        self.command(&format!("{step:?}"), async |operator| {
            step.call(project, operator, volumes).await
        })
        .await
    }

    /// Runs any command, and ends the faults after it.
    pub async fn command(
        &mut self,
        name: &str,
        work: impl AsyncFnOnce(&Operator) -> Result<(), DeployError>,
    ) -> Ending {
        self.commands += 1;
        let user = format!("op{}", self.commands);
        let (ending, warnings) = Box::pin(run_command(&user, name, &self.machines, self.state.path(), work)).await;
        self.warnings = warnings;
        self.machines.repair();
        observed::settle(&self.machines.pool).await;
        self.machines.pool.with(|state| {
            remove_locks(state);
            self.markers.check(state.marker_reads());
        });
        ending
    }

    async fn erase(&mut self, host: &str) {
        self.machines.repair();
        observed::settle(&self.machines.pool).await;
        self.machines.pool.with(|state| {
            self.markers.check(state.marker_reads());
            if state.managers().len() == HOSTS.len() && !self.has_erased {
                state.erase_host(host);
                self.markers.erase(host);
                self.has_erased = true;
            }
        });
    }
}

impl Step {
    async fn call(self, project: Arc<Project>, operator: &Operator, volumes: &[&str]) -> Result<(), DeployError> {
        let volumes: Vec<String> = volumes.iter().map(|&volume| volume.to_owned()).collect();
        match self {
            Step::HostsUp => manage_hosts::up(&project, operator, HostOptions::default()).await,
            Step::Up | Step::UpWithout(_) => up::up(project, operator, &UpOptions::default()).await,
            Step::StartEmpty => {
                let options = UpOptions {
                    start_empty: volumes,
                    ..UpOptions::default()
                };
                up::up(project, operator, &options).await
            }
            Step::Scale(count) => {
                let replicas = BTreeMap::from([("db".to_owned(), count)]);
                let intent = Intent::Scale {
                    replicas: replicas.clone(),
                    no_deps: false,
                };
                up::scale(project, operator, &replicas, &intent).await
            }
            Step::Drain(host) => manage_hosts::drain(&project, operator, &[host.to_owned()]).await,
            Step::Activate(host) => manage_hosts::activate(&project, operator, &[host.to_owned()]).await,
            Step::Remove(host) => manage_hosts::remove(&project, operator, &[host.to_owned()], false).await,
            Step::Rebalance => rebalance::rebalance(project, operator, &[]).await,
            Step::Move(volume, host) => move_volume::move_volume(project, operator, volume, host).await,
            Step::Down | Step::DownWithVolumes => {
                let mut options = DownOptions::default();
                options.what.volumes = self == Step::DownWithVolumes;
                down(project, operator, options).await
            }
            Step::Save => backups::save(&project, operator).await,
            Step::Restore => backups::restore_volumes(&project, operator, &volumes).await,
            Step::Erase(_) => Ok(()),
        }
    }
}
