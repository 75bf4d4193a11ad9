//! Runs Hoist's commands as an operator of a simulated pool.

use std::collections::BTreeMap;
use std::num::NonZeroU64;
use std::path::Path;
use std::sync::{Arc, LazyLock, Mutex, OnceLock};
use std::time::Duration;

use hoist::deploy::commands::down::{DownOptions, RemovedImages, down};
use hoist::deploy::commands::rolling_upgrade::{RollingUpgrade, rolling_upgrade};
use hoist::deploy::commands::selection::Selection;
use hoist::deploy::commands::{history, in_service, lifecycle, manage_hosts, move_volume, rebalance, up};
use hoist::deploy::error::StepError;
use hoist::deploy::event::{Event, Events, ServiceProgress};
use hoist::deploy::state::audit;
use hoist::deploy::{DeployError, Operator};
use hoist::hosts::openstack::CloudInputs;
use hoist::plan::operations::in_service::{Decision, InService};
use hoist::plan::operations::rolling::UpgradeRequest;
use hoist::plan::{DownPlanOptions, Intent, UpOptions};
use hoist_compose::Project;
use hoist_engine::{Endpoint, EngineError};
use hoist_simulated_engine::VirtualPool;

use super::files::{Addition, File, HOSTS};
use super::{backups, observed};
use crate::deploy::{self, Failure};

/// A command that runs longer than this, in virtual time, counts as one that never ends.
const LONGEST: Duration = Duration::from_secs(1800);
/// The pause between the replicas of an upgrade that is to be stopped.
const INTERVAL: Duration = Duration::from_secs(60);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Command {
    Up,
    /// `up`, which must fail.
    FailedUp,
    /// `up --detach`.
    UpDetached,
    /// `stop --timeout 2`.
    Stop,
    Start,
    Restart,
    /// `rm --force`.
    Remove,
    /// The replicas of `web` and of `worker`.
    Scale(u64, u64),
    /// `upgrade web next`.
    Upgrade,
    /// The same with `--cleanup`.
    UpgradeAndCleanUp,
    /// `up --upgrade`.
    UpUpgrade,
    /// `up --upgrade web`, which a `cancel` stops after the first replica.
    CancelledUpgrade,
    /// `up --upgrade web`, which must pause.
    PausedUpgrade,
    Resume,
    Confirm,
    Rollback,
    RollbackTo(u64),
    Drain(&'static str),
    Activate(&'static str),
    Rebalance,
    /// `volumes move data HOST`.
    MoveVolume(&'static str),
    /// `down --volumes`.
    Down,
    /// `down --volumes --rmi all`.
    DownWithImages,
    Save,
    Restore,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Ending {
    Succeeded,
    /// Each failed update was rolled back, and nothing else has failed.
    RolledBack,
    /// Each new version has failed the check of a route, and nothing else has failed.
    RouteFailed,
    /// Another command held the lock.
    Locked,
    Failed(String),
    Killed,
    Hung,
}

impl Ending {
    /// Returns how a command with this file ends without faults.
    pub fn expected(file: File) -> Ending {
        match file {
            File::Shop(shop) if shop.addition == Addition::FailingRoute => Ending::RouteFailed,
            _ if file.is_never_healthy() => Ending::RolledBack,
            _ => Ending::Succeeded,
        }
    }
}

/// How a command ended, and its warnings.
#[derive(Debug, Clone)]
pub struct Outcome {
    pub ending: Ending,
    pub warnings: Vec<String>,
    /// The first report of a running service that had too few replicas at that moment.
    pub early_report: Option<String>,
}

/// One start of Hoist.
#[derive(Debug, Clone)]
pub struct Invocation {
    /// The user, who is another one for each start. All starts share one process, so the holders of
    /// locks would be equal otherwise.
    pub user: String,
    pub file: File,
    pub command: Command,
    pub waits_for_lock: bool,
}

impl Invocation {
    pub fn operator(&self, state: &Path) -> Operator {
        let mut operator = Operator {
            user: self.user.clone(),
            wait_for_lock: self.waits_for_lock,
            ..operator(state)
        };
        if self.file.is_on_one_engine() {
            let address = VirtualPool::address(0);
            operator.context = Ok((HOSTS[0].to_owned(), Endpoint::Tcp { address, port: 2375 }));
        }
        operator
    }

    /// Runs the command with the state directory `state`.
    pub async fn run(&self, pool: &VirtualPool, state: &Path) -> Outcome {
        let Invocation { user, command, .. } = self;
        let warnings = Arc::new(Mutex::new(Vec::new()));
        let (heard, trace, name) = (Arc::clone(&warnings), pool.clone(), user.clone());
        let early_report = Arc::new(OnceLock::new());
        let early = Arc::clone(&early_report);
        let events = Events::new(move |event| match event {
            Event::Warning { message, .. } => {
                trace.note(format_args!("{name} warns: {message}"));
                heard.lock().unwrap().push(message);
            }
            Event::Note { message, .. } if message.contains("of revision") => {
                trace.note(format_args!("{name} notes: {message}"));
            }
            Event::Service {
                service,
                progress: ServiceProgress::Running { replicas, .. },
            } => {
                // `restore` deploys both projects.
                let project = if service == "blog" { "blog" } else { "shop" };
                let all = trace.with(|state| observed::containers(state, project));
                let own = all.iter().filter(|found| found.is_running && found.service == service);
                // The services of the ingress belong to no project, and have their full names here.
                let running = own.count() as u64 + trace.with(|state| state.ready(&service));
                if running < replicas {
                    early.get_or_init(|| {
                        format!("`{service}` was reported with {replicas} replicas, but {running} ran")
                    });
                }
            }
            _ => {}
        });
        let operator = Operator {
            events,
            ..self.operator(state)
        };
        pool.note(format_args!("{user} starts {command:?}"));
        let work = Box::pin(command.run(project(self.file), &operator));
        let ending = match pool.client(user).run(tokio::time::timeout(LONGEST, work)).await {
            None => Ending::Killed,
            Some(Err(_)) => Ending::Hung,
            Some(Ok(Ok(()))) => Ending::Succeeded,
            Some(Ok(Err(DeployError::Locked { .. }))) => Ending::Locked,
            Some(Ok(Err(DeployError::Steps { failed, .. })))
                if (failed.iter()).all(|step| matches!(step.error, StepError::RolledBack { .. })) =>
            {
                Ending::RolledBack
            }
            Some(Ok(Err(DeployError::Steps { failed, .. })))
                if (failed.iter()).all(|step| matches!(step.error, StepError::RouteFailed { .. })) =>
            {
                Ending::RouteFailed
            }
            // Its message contains the real time.
            Some(Ok(Err(DeployError::LockLost { .. }))) => Ending::Failed("the lock was lost".to_owned()),
            Some(Ok(Err(error))) => Ending::Failed(Failure::Execute(error).to_string()),
        };
        pool.note(format_args!("{user} ends: {ending:?}"));
        // The tasks of a killed command reach no host. This only keeps them from using the processor.
        operator.interrupt.cancel();
        if ending == Ending::Killed {
            release_file_locks(state);
        }
        let warnings = warnings.lock().unwrap().clone();
        Outcome {
            ending,
            warnings,
            early_report: early_report.get().cloned(),
        }
    }
}

impl Command {
    /// Returns the intent of `up` and `scale`.
    pub fn intent(self) -> Option<Intent> {
        match self {
            Command::Up | Command::UpDetached | Command::UpUpgrade => Some((&self.up_options()).into()),
            Command::Scale(web, worker) => Some(Intent::Scale {
                replicas: replicas(web, worker),
                no_deps: false,
            }),
            _ => None,
        }
    }

    fn up_options(self) -> UpOptions {
        UpOptions {
            detach: self == Command::UpDetached,
            in_service: (self == Command::UpUpgrade).then(InService::default),
            ..UpOptions::default()
        }
    }

    pub fn down_options(self) -> DownOptions {
        DownOptions {
            what: DownPlanOptions {
                volumes: true,
                ..DownPlanOptions::default()
            },
            images: (self == Command::DownWithImages).then_some(RemovedImages::All),
            ..DownOptions::default()
        }
    }

    async fn run(self, project: Arc<Project>, operator: &Operator) -> Result<(), DeployError> {
        match self {
            Command::Up | Command::UpDetached | Command::UpUpgrade => {
                up::up(project, operator, &self.up_options()).await
            }
            Command::FailedUp => {
                let outcome = up::up(project, operator, &UpOptions::default()).await;
                assert!(matches!(outcome, Err(DeployError::Steps { .. })), "{outcome:?}");
                Ok(())
            }
            Command::Stop => {
                let options = lifecycle::StopOptions {
                    timeout: Some(Duration::from_secs(2)),
                    dry_run: false,
                };
                lifecycle::stop(&all_services(project), operator, &options).await
            }
            Command::Start => lifecycle::start(&all_services(project), operator, false).await,
            Command::Restart => {
                let options = lifecycle::RestartOptions::default();
                lifecycle::restart(&all_services(project), operator, &options).await
            }
            Command::Remove => {
                let (selection, options) = (all_services(project), lifecycle::RemoveOptions::default());
                let stopped = lifecycle::removable(&selection, operator, &options).await?;
                lifecycle::remove(&selection, operator, &stopped, &options).await
            }
            Command::Scale(web, worker) => {
                up::scale(project, operator, &replicas(web, worker), &self.intent().unwrap()).await
            }
            Command::Upgrade | Command::UpgradeAndCleanUp => {
                rolling_upgrade(project, operator, &web_to_next(self)).await
            }
            Command::CancelledUpgrade => {
                let cancel = async {
                    tokio::time::sleep(INTERVAL / 2).await;
                    let (project, web) = (Arc::clone(&project), ["web".to_owned()]);
                    in_service::decide(project, operator, Decision::Cancel, &web).await
                };
                let (error, cancelled) = tokio::join!(stopped_upgrade(&project, operator), cancel);
                assert!(matches!(error, StepError::Cancelled { .. }), "{error:?}");
                cancelled
            }
            Command::PausedUpgrade => {
                let error = stopped_upgrade(&project, operator).await;
                assert!(matches!(error, StepError::UpdateStopped { .. }), "{error:?}");
                Ok(())
            }
            Command::Resume => in_service::decide(project, operator, Decision::Resume, &[]).await,
            Command::Confirm => in_service::decide(project, operator, Decision::Confirm, &[]).await,
            Command::Rollback => in_service::decide(project, operator, Decision::RollBack, &[]).await,
            Command::RollbackTo(number) => history::roll_back_to(project, operator, number.into()).await,
            Command::Drain(host) => {
                let hosts = [host.to_owned()];
                let work = manage_hosts::drain(&project, operator, &hosts);
                audit::recorded(&project.name, operator, "hosts drain", work).await
            }
            Command::Activate(host) => {
                let hosts = [host.to_owned()];
                let work = manage_hosts::activate(&project, operator, &hosts);
                audit::recorded(&project.name, operator, "hosts activate", work).await
            }
            Command::Save => backups::save(&project, operator).await,
            Command::Restore => backups::restore(&project, operator).await,
            Command::Rebalance => rebalance::rebalance(project, operator, &[]).await,
            Command::MoveVolume(host) => move_volume::move_volume(project, operator, "data", host).await,
            Command::Down | Command::DownWithImages => down(project, operator, self.down_options()).await,
        }
    }
}

fn replicas(web: u64, worker: u64) -> BTreeMap<String, u64> {
    BTreeMap::from([("web".to_owned(), web), ("worker".to_owned(), worker)])
}

/// Runs `up --upgrade web` with [`INTERVAL`], and returns the error that stops it.
async fn stopped_upgrade(project: &Arc<Project>, operator: &Operator) -> StepError {
    let options = UpOptions {
        services: vec!["web".to_owned()],
        in_service: Some(InService {
            interval: Some(INTERVAL),
            ..InService::default()
        }),
        ..UpOptions::default()
    };
    match up::up(Arc::clone(project), operator, &options).await {
        Err(DeployError::Steps { mut failed, .. }) => failed.remove(0).error,
        other => panic!("the upgrade did not stop: {other:?}"),
    }
}

/// Does what the kernel does when a process ends. Its tasks still have the files open, so each file
/// is replaced with a copy.
fn release_file_locks(state: &Path) {
    for file in std::fs::read_dir(state.join("locks")).into_iter().flatten() {
        let path = file.unwrap().path();
        let content = std::fs::read(&path).unwrap();
        std::fs::remove_file(&path).unwrap();
        std::fs::write(&path, content).unwrap();
    }
}

pub fn all_services(project: Arc<Project>) -> Selection {
    Selection {
        project,
        by_labels: false,
        services: Vec::new(),
        hosts: Vec::new(),
        index: None,
        one_offs: false,
    }
}

pub fn web_to_next(command: Command) -> RollingUpgrade {
    RollingUpgrade {
        upgrade: UpgradeRequest {
            old: "web".to_owned(),
            new: "next".to_owned(),
            batch: NonZeroU64::MIN,
            scale: None,
            update_links: true,
        },
        interval: Duration::ZERO,
        pull: false,
        cleanup: command == Command::UpgradeAndCleanUp,
    }
}

/// Returns an operator whose machine has no engine and cannot start `ssh`.
pub fn operator(state: &Path) -> Operator {
    let no_engine = EngineError::Context {
        context: "default".to_owned(),
        reason: "this machine has no engine".to_owned(),
    };
    let login = [
        ("OS_AUTH_URL", "https://cloud.test/identity/v3"),
        ("OS_TOKEN", "token"),
        ("OS_PROJECT_ID", "demo"),
    ];
    Operator {
        state: state.to_owned(),
        // Not even root can create the folder for the sockets of SSH here.
        runtime: "/dev/null/hoist".into(),
        context: Err(Arc::new(no_engine)),
        clouds: CloudInputs {
            variables: login.map(|(name, value)| (name.to_owned(), value.to_owned())).into(),
            directory: state.to_owned(),
            ask_password: None,
        },
        ..deploy::operator()
    }
}

/// Loads a file, once for all seeds.
pub fn project(file: File) -> Arc<Project> {
    static LOADED: LazyLock<Mutex<BTreeMap<File, Arc<Project>>>> = LazyLock::new(Mutex::default);
    let load = || Arc::new(deploy::load_as(file.project(), &file.text()));
    Arc::clone(LOADED.lock().unwrap().entry(file).or_insert_with(load))
}
