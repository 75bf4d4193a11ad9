//! Runs `drill`: deploys the twin of a project on local hosts, causes faults under load, and removes
//! the twin again.
//!
//! The twin has a state directory of its own, so it has no key or record of a real pool.

mod faults;
mod load;
mod markers;
mod replicas;
pub mod schedule;
mod trial;
pub mod twin;
pub mod verdict;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

pub use self::faults::{FaultAction, FaultInjector};
use self::schedule::Fault;
pub use self::trial::run_faults;
use self::twin::Twin;
use self::verdict::Verdict;
use crate::commands::up;
use crate::error::DeployError;
use crate::lock;
use crate::operator::Operator;
use crate::pool;
use futures_util::future::BoxFuture;
use hoist_engine::error::{cause_chain, unless_missing};
use hoist_engine::{Engine, SwarmState};
use hoist_hosts::openstack::CloudInputs;
use hoist_hosts::{HostError, LocalProvider, Provider};

/// Options of `drill`.
#[derive(Debug, Clone, Copy)]
pub struct DrillOptions {
    pub seed: u64,
    /// Leave the twin running at the end.
    pub keep: bool,
    /// How long the fault of a host lasts.
    pub fault_duration: Duration,
    /// How long the twin may take to recover by itself after a fault has ended.
    pub recovery_timeout: Duration,
}

/// The result of a drill.
#[derive(Debug, Clone)]
pub struct DrillReport {
    pub seed: u64,
    pub faults: Vec<FaultReport>,
    pub verdicts: Vec<Verdict>,
}

impl DrillReport {
    /// Returns what did not recover by itself or lost data. Empty if the drill is passed.
    pub fn failures(&self) -> Vec<String> {
        let failed = self.verdicts.iter().filter(|verdict| !verdict.passes());
        let mut failures: Vec<String> = failed.map(|verdict| format!("service `{}`", verdict.service)).collect();
        let recovered = |fault: &FaultReport| matches!(fault.recovery, FaultRecovery::After(_));
        if failures.is_empty() && !self.faults.iter().all(recovered) {
            failures.push("the cluster".to_owned());
        }
        failures
    }
}

/// The result of one fault.
#[derive(Debug, Clone)]
pub struct FaultReport {
    pub fault: Fault,
    pub recovery: FaultRecovery,
}

/// How the twin recovered from a fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FaultRecovery {
    /// By itself, this long after the end of the fault.
    After(Duration),
    WithUp,
    Never,
    /// The fault was left out, because the twin had not recovered from an earlier one.
    Skipped,
}

/// Runs a drill. Removes the twin of an earlier drill first, and its own at the end, also after a
/// failure or an interruption. Calls `creating` before it creates the first host.
///
/// # Errors
///
/// Another drill of the project runs, the twin cannot be deployed or removed, or a fault cannot be
/// caused. A service that does not recover is not an error, but a verdict.
pub async fn drill(
    twin: &Twin,
    operator: &Operator,
    options: DrillOptions,
    creating: impl FnOnce(),
) -> Result<DrillReport, DeployError> {
    let name = &twin.project.name;
    lock::while_holding(name, operator, "drill", async |lock, operator| {
        let engine = own_engine(operator).await?;
        lock.take(&pool::without_hosts(engine.clone())).await?;
        remove_twin(name, &engine, operator).await?;
        creating();
        let (project, isolated) = (Arc::new(twin.project.clone()), isolated(name, operator));
        let outcome = async {
            up::up(Arc::clone(&project), &isolated, &twin::up_options()).await?;
            let hosts = faults::LocalHosts(&engine);
            let trial = run_faults(twin, &project, &hosts, &isolated, options);
            operator.unless_interrupted("the drill", Box::pin(trial)).await?
        };
        let outcome = Box::pin(outcome).await;
        let removed = match options.keep {
            true => Ok(()),
            false => remove_twin(name, &engine, operator).await,
        };
        if let Err(error) = &removed {
            operator.events.warn_with(
                format!("the twin `{name}` is not removed: {}", cause_chain(error)),
                "run `hoist drill --remove`",
            );
        }
        outcome
    })
    .await
}

/// Removes the twin with this name, if there is one.
///
/// # Errors
///
/// A drill uses the twin, or the engine fails.
pub fn remove<'a>(name: &'a str, operator: &'a Operator) -> BoxFuture<'a, Result<(), DeployError>> {
    Box::pin(async move {
        lock::while_holding(name, operator, "drill --remove", async |lock, operator| {
            let engine = operator.local_engine()?;
            lock.take(&pool::without_hosts(engine.clone())).await?;
            remove_twin(name, &engine, operator).await
        })
        .await
    })
}

/// Returns the engine for the twin's hosts, unless it may be a host of a real pool.
async fn own_engine(operator: &Operator) -> Result<Engine, DeployError> {
    let engine = operator.local_engine()?;
    match engine.swarm_state().await? {
        SwarmState::Inactive => Ok(engine),
        _ => Err(DeployError::DrillOnCluster { engine: engine.name }),
    }
}

fn state_folder(name: &str, operator: &Operator) -> PathBuf {
    operator.state.join("drills").join(name)
}

/// Returns the operator of the twin, who has no access to a cloud or to the state of real pools.
fn isolated(name: &str, operator: &Operator) -> Operator {
    let state = state_folder(name, operator);
    Operator {
        clouds: CloudInputs {
            variables: Default::default(),
            directory: state.clone(),
            ask_password: None,
        },
        state,
        adopt: false,
        ca_access: Default::default(),
        audit: Default::default(),
        ..operator.clone()
    }
}

/// Removes the twin's hosts, built images and state. The hosts need not answer.
async fn remove_twin(name: &str, engine: &Engine, operator: &Operator) -> Result<(), DeployError> {
    let folder = state_folder(name, operator);
    let existed = folder.exists();
    let provider = LocalProvider::new(engine.clone(), folder.clone());
    let removed = provider.remove_shared(name, &|_| {}).await;
    removed.map_err(DeployError::Provider)?;
    let is_built = |tag: &String| tag.strip_prefix(name).is_some_and(|rest| rest.starts_with(['-', '_']));
    for tag in engine
        .all_images()
        .await?
        .into_iter()
        .flat_map(|image| image.tags)
        .filter(is_built)
    {
        unless_missing(engine.remove_image(&tag, false).await)?;
    }
    if existed {
        std::fs::remove_dir_all(&folder).map_err(|source| {
            DeployError::Provider(HostError::State {
                action: "removing",
                path: folder,
                source,
            })
        })?;
        operator.events.note(format!("removed the twin `{name}`"));
    }
    Ok(())
}
