//! The scenarios that change hosts: their files, their commands, and their results without faults.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::{Arc, LazyLock, Mutex, OnceLock};
use std::time::Duration;

use hoist::deploy::commands::{manage_hosts, patch_hosts, plan_up, up};
use hoist::deploy::event::{Event, Events};
use hoist::deploy::{DeployError, HostOptions, Operator};
use hoist::plan::operations::host_patches::PatchRequest;
use hoist::plan::{Action, Plan, Step, UpOptions};
use hoist_compose::Project;
use hoist_engine::error::cause_chain;
use hoist_engine::labels;
use hoist_simulated_engine::VirtualPool;
use serde_json::json;
use tempfile::TempDir;

use super::connections::run_as;
use super::machine::{CA, CERTIFICATE, HostsSnapshot, KEY, Machine, Machines, OPERATORS, POOL_KEY, RECORD};
use crate::deploy::{self, Failure};
use crate::seeds::aged_pool::in_virtual_time;
use crate::seeds::commands::{Ending, operator};
use crate::seeds::files::AGENT;
use crate::seeds::observed::{self, Summary};

pub const FORCED: manage_hosts::HostRemoval = manage_hosts::HostRemoval::Alone {
    volumes: false,
    force: true,
};

/// A command that runs longer than this, in virtual time, counts as one that never ends.
const LONGEST: Duration = Duration::from_secs(1800);
/// A setting that engines cannot reload.
const RESTARTING: &str = "daemon: {log-level: warn}";
/// The services that can move, with their replicas.
pub const MOVABLE: [(&str, u64); 2] = [("shop_web", 3), ("shop_api", 1)];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HostScenario {
    /// Three bare machines, and an operator who has no keys yet.
    FirstHosts,
    /// A third host, so that one manager becomes three.
    AddHost,
    RestartEngines,
    ReloadEngines,
    /// Three managers become one.
    RemoveHost,
    Reboot,
    /// The engines of a worker and of the only manager restart.
    RestartOnlyManager,
    /// The Docker API gets another port.
    ChangePort,
    RemoveAllHosts,
    /// The engines restart, while another operator restarts or reboots them too.
    TwoHostOperators,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HostCommand {
    Up,
    /// `hosts up`.
    HostsUp,
    /// `hosts down --force`.
    HostsDown,
    /// `hosts patch --reboot`.
    Reboot,
}

/// The machines, and the state directory of their operator.
#[derive(Clone)]
pub struct Start {
    pub hosts: HostsSnapshot,
    files: BTreeMap<PathBuf, Vec<u8>>,
}

/// A scenario, and what it does without faults.
pub struct Prepared {
    pub before: &'static Start,
    pub project: Arc<Project>,
    pub after: Summary,
    /// The number of logins, scripts and calls that are no queries.
    pub changes: u64,
}

pub static BARE: LazyLock<Start> = LazyLock::new(|| Start {
    hosts: HostsSnapshot::bare(),
    files: BTreeMap::new(),
});
static TWO_HOSTS: LazyLock<Start> = LazyLock::new(|| without_faults(&BARE, &project(2, ""), HostCommand::Up).0);
static THREE_HOSTS: LazyLock<Start> = LazyLock::new(|| without_faults(&BARE, &project(3, ""), HostCommand::Up).0);

impl HostScenario {
    const ALL: [HostScenario; 10] = [
        HostScenario::FirstHosts,
        HostScenario::AddHost,
        HostScenario::RestartEngines,
        HostScenario::ReloadEngines,
        HostScenario::RemoveHost,
        HostScenario::Reboot,
        HostScenario::RestartOnlyManager,
        HostScenario::ChangePort,
        HostScenario::RemoveAllHosts,
        HostScenario::TwoHostOperators,
    ];

    pub fn of(seed: u64) -> HostScenario {
        Self::ALL[usize::try_from(seed).unwrap() % Self::ALL.len()]
    }

    /// Returns the commands that give the same result.
    pub fn commands(self) -> &'static [HostCommand] {
        match self {
            HostScenario::FirstHosts => &[HostCommand::Up],
            HostScenario::Reboot => &[HostCommand::Reboot],
            HostScenario::RemoveAllHosts => &[HostCommand::HostsDown],
            _ => &[HostCommand::Up, HostCommand::HostsUp],
        }
    }

    /// Runs the scenario without faults, once for all seeds.
    pub fn prepared(self) -> &'static Prepared {
        static ALL: [OnceLock<Prepared>; HostScenario::ALL.len()] = [const { OnceLock::new() }; _];
        ALL[self as usize].get_or_init(|| {
            let (before, project): (&Start, _) = match self {
                HostScenario::FirstHosts => (&BARE, project(3, "")),
                HostScenario::AddHost => (&TWO_HOSTS, project(3, "")),
                HostScenario::RestartEngines | HostScenario::TwoHostOperators => (&THREE_HOSTS, project(3, RESTARTING)),
                HostScenario::ReloadEngines => (&THREE_HOSTS, project(3, "daemon: {max-concurrent-downloads: 5}")),
                HostScenario::RemoveHost => (&THREE_HOSTS, project(2, "")),
                HostScenario::Reboot | HostScenario::RemoveAllHosts => (&THREE_HOSTS, project(3, "")),
                HostScenario::RestartOnlyManager => (&TWO_HOSTS, project(2, RESTARTING)),
                HostScenario::ChangePort => (&THREE_HOSTS, project(3, "port: 2400")),
            };
            let (_, after, changes) = without_faults(before, &project, self.commands()[0]);
            Prepared {
                before,
                project,
                after,
                changes,
            }
        })
    }
}

/// Returns the project `shop` on the first hosts, with these settings under `x-pool.docker`.
fn project(hosts: usize, docker: &str) -> Arc<Project> {
    let addresses: Vec<String> = (0..hosts).map(VirtualPool::address).collect();
    let [(_, web), (_, api)] = MOVABLE;
    let file = format!(
        "x-hosts: {{lab: {{ssh: [{}]}}}}
x-pool: {{name: lab, docker: {{{docker}}}}}
services:{AGENT}
  web: {{image: 'nginx:1.0', stop_grace_period: 1s, deploy: {{replicas: {web}}}}}
  api: {{image: 'api:1.0', stop_grace_period: 1s, deploy: {{replicas: {api}}}}}
  db: {{image: 'postgres:17', stop_grace_period: 1s, volumes: ['data:/data']}}
volumes: {{data: {{}}}}
",
        addresses.join(", ")
    );
    Arc::new(deploy::load_as("shop", &file))
}

fn without_faults(from: &Start, project: &Arc<Project>, command: HostCommand) -> (Start, Summary, u64) {
    in_virtual_time(async {
        let (machines, state) = (Machines::new(&from.hosts, 0, 200..=400), from.state_directory());
        let (ending, _) = command.run("earlier", project, &machines, state.path()).await;
        assert!(ending == Ending::Succeeded, "{}", machines.pool.trace().join("\n"));
        observed::settle(&machines.pool).await;
        (
            Start::of(&machines, state.path()),
            summary(&machines),
            machines.pool.changes(),
        )
    })
}

impl Start {
    pub fn of(machines: &Machines, state: &Path) -> Start {
        let (hosts, mut files) = (machines.snapshot(), BTreeMap::new());
        read_files(state, Path::new(""), &mut files);
        Start { hosts, files }
    }

    pub fn state_directory(&self) -> TempDir {
        // Hoist waits until each file is on the disk, which takes no time in memory.
        let state = TempDir::new_in("/dev/shm").or_else(|_| TempDir::new()).unwrap();
        for (path, content) in &self.files {
            let path = state.path().join(path);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, content).unwrap();
        }
        state
    }
}

fn read_files(root: &Path, folder: &Path, files: &mut BTreeMap<PathBuf, Vec<u8>>) {
    for entry in std::fs::read_dir(root.join(folder)).unwrap().map(Result::unwrap) {
        let path = folder.join(entry.file_name());
        match entry.file_type().unwrap().is_dir() {
            true => read_files(root, &path, files),
            false => drop(files.insert(path, std::fs::read(entry.path()).unwrap())),
        }
    }
}

impl HostCommand {
    /// Runs the command as `user`, with the state directory `state`. Also returns its warnings and hints.
    pub async fn run(
        self,
        user: &str,
        project: &Arc<Project>,
        machines: &Machines,
        state: &Path,
    ) -> (Ending, Vec<String>) {
        let work = async |operator: &Operator| self.call(project, operator).await;
        run_command(user, &format!("{self:?}"), machines, state, work).await
    }

    /// Returns the plan of the command's dry run.
    pub async fn planned(self, project: &Arc<Project>, machines: &Machines, state: &Path) -> Result<Plan, Ending> {
        let mut plan = Plan::default();
        let work = async |operator: &Operator| {
            let operator = &Operator {
                read_only: true,
                ..operator.clone()
            };
            plan = match self {
                HostCommand::Up => plan_up::plan(project, operator, &(&UpOptions::default()).into(), |_| ()).await?,
                HostCommand::HostsUp => manage_hosts::planned_up(project, operator, &HostOptions::default()).await?,
                HostCommand::HostsDown => manage_hosts::planned_down(project, operator, FORCED).await?,
                HostCommand::Reboot => {
                    let due = patch_hosts::planned(project, operator, &[], &reboot()).await?;
                    let step = |host| Step::new(Action::BootstrapHost { host }, "patched");
                    Plan {
                        steps: due.into_iter().map(step).collect(),
                        ..Plan::default()
                    }
                }
            };
            Ok(())
        };
        match run_command("planner", "a dry run", machines, state, work).await.0 {
            Ending::Succeeded => Ok(plan),
            other => Err(other),
        }
    }

    async fn call(self, project: &Arc<Project>, operator: &Operator) -> Result<(), DeployError> {
        match self {
            HostCommand::Up => up::up(Arc::clone(project), operator, &UpOptions::default()).await,
            HostCommand::HostsUp => manage_hosts::up(project, operator, HostOptions::default()).await,
            HostCommand::HostsDown => manage_hosts::down(project, operator, FORCED).await,
            HostCommand::Reboot => patch_hosts::patch(project, operator, &[], &reboot()).await,
        }
    }
}

fn reboot() -> PatchRequest {
    PatchRequest {
        reboot: true,
        ..PatchRequest::default()
    }
}

pub fn removed_hosts(plan: &Plan) -> BTreeSet<String> {
    let hosts = plan.steps.iter().filter_map(|step| match &step.action {
        Action::RemoveHost { host } => Some(host.clone()),
        _ => None,
    });
    hosts.collect()
}

/// Does the same as [`HostCommand::run`] for any command.
pub async fn run_command(
    user: &str,
    command: &str,
    machines: &Machines,
    state: &Path,
    work: impl AsyncFnOnce(&Operator) -> Result<(), DeployError>,
) -> (Ending, Vec<String>) {
    let warnings = Arc::new(Mutex::new(Vec::new()));
    let heard = Arc::clone(&warnings);
    let (pool, name) = (machines.pool.clone(), user.to_owned());
    // Its name depends on which folders other tests have, so it must stay out of the trace.
    let folder = state.display().to_string();
    let operator = Operator {
        user: user.to_owned(),
        wait_for_lock: true,
        service_timeout: Duration::from_secs(120),
        events: Events::new(move |event| {
            if let Event::Note { message, .. } = &event {
                pool.note(format_args!("{name} notes: {}", message.replace(&folder, "STATE")));
            }
            if let Event::Warning { message, hint } = event {
                let warning = format!("{message}; {}", hint.unwrap_or_default());
                pool.note(format_args!("{name} warns: {warning}"));
                heard.lock().unwrap().push(warning);
            }
        }),
        ..operator(state)
    };
    machines.pool.note(format_args!("{user} starts {command}"));
    let work = tokio::time::timeout(LONGEST, Box::pin(work(&operator)));
    let ending = match run_as(user, machines, work).await {
        None => Ending::Killed,
        Some(Err(_)) => Ending::Hung,
        Some(Ok(Ok(()))) => Ending::Succeeded,
        // Its message contains the real time.
        Some(Ok(Err(DeployError::LockLost { .. }))) => Ending::Failed("the lock was lost".to_owned()),
        Some(Ok(Err(DeployError::Hosts { failed, then, .. }))) => {
            let causes: Vec<String> = (failed.iter().map(|host| cause_chain(&host.error)))
                .chain(then.map(|error| Failure::Execute(*error).to_string()))
                .collect();
            Ending::Failed(causes.join("; "))
        }
        Some(Ok(Err(error))) => Ending::Failed(Failure::Execute(error).to_string()),
    };
    machines.pool.note(format_args!("{user} ends: {ending:?}"));
    // The tasks of a killed command reach no host. This only keeps them from using the processor.
    operator.interrupt.cancel();
    let warnings = warnings.lock().unwrap().clone();
    (ending, warnings)
}

/// Describes the machines and everything on them, except for what may differ between correct runs.
pub fn summary(machines: &Machines) -> Summary {
    let mut all = machine_summary(machines);
    if machines.pool.with(|state| state.leader().is_none()) {
        return all;
    }
    all.extend(machines.pool.with(observed::summary));
    // Any host may be a manager, and the keys are random.
    all.retain(|title, _| !title.ends_with(" Role") && !title.ends_with(labels::TRUST));
    all.insert(
        "managers".to_owned(),
        machines.pool.with(|state| state.managers().len()).into(),
    );
    all
}

/// Describes the files, packages and engines of the machines.
pub fn machine_summary(machines: &Machines) -> Summary {
    let (list, mut all) = (machines.list(), Summary::new());
    for machine in &list {
        let name = machine.name;
        for (path, file) in &machine.files {
            let first_with_it = || list.iter().find(|other| other.read(path) == Some(&file.text));
            let content = match path.as_str() {
                RECORD | POOL_KEY | CA => format!("as on {}", first_with_it().unwrap().name),
                CERTIFICATE | KEY | OPERATORS => "random".to_owned(),
                _ => file.text.clone(),
            };
            all.insert(format!("{name} {path}"), json!([file.mode, content]));
        }
        all.insert(format!("{name} units"), json!(machine.enabled_units));
        all.insert(format!("{name} engine"), engine_state(machines, machine).into());
    }
    all
}

fn engine_state(machines: &Machines, machine: &Machine) -> &'static str {
    machines.pool.with(|state| match state.cluster_of(machine.name) {
        _ if !state.is_running(machine.name) => "stopped",
        _ if !machine.runs_with_its_files() => "runs with former files",
        Some(_) => "in the cluster",
        None => "in no cluster",
    })
}
