//! Locks a project, so that only one command changes it at a time.
//!
//! In a cluster, the lock is a Swarm config: Raft lets only one command create its name
//! (`cluster`). On a single engine, it is a file that the operating system locks (`file`).
//! [`holder`] describes who holds it. A command that loses its lock stops before its next step, as
//! after Ctrl-C. A lock of the same kind protects the hosts of a pool (`pool_lock`).

mod all_projects;
mod cluster;
mod file;
pub(crate) mod held;
mod pool_lock;
mod queue;

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tracing::Instrument;

pub use crate::holder::{self, Holder, locked_subject};
pub use all_projects::{projects_in_cluster, while_holding_all};
pub use pool_lock::while_holding_pool;

use self::cluster::ClusterLock;
use self::file::FileLock;
use self::held::Held;
use self::queue::Queue;
use crate::error::DeployError;
use crate::operator::Operator;
use crate::polling::interruptible;
use crate::pool::{self, Pool, PoolSurvey};
use crate::state::revisions::{self, Revisions};
use crate::state::{audit, format};
use hoist_bootstrap::Tunnel;
use hoist_compose::Project;
use hoist_engine::error::{Logged, cause_chain};
use hoist_engine::{Engines, labels};
use hoist_plan::operations::revision::going_back::Return;
use hoist_plan::operations::revision::{FailedChange, FailedResult};

/// Interval at which the holder checks its lock and others check whether it is free.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Time limit for recording a failed change.
const KEEP_LIMIT: Duration = Duration::from_secs(5);

/// Runs `work`, a command that changes a project, with the project's lock.
///
/// `work` takes the lock with [`Lock::reach`] or [`Lock::take`]. It
/// does so as soon as it knows the engines and before it changes the project. The [`Operator`] that
/// it receives is interrupted if the lock is lost. The lock is released in any case. The command
/// gets audit records if it takes the lock or fails.
///
/// # Errors
///
/// The errors of `work`; [`DeployError::LockLost`] if it stopped because the lock was lost.
pub async fn while_holding<T>(
    project: &str,
    operator: &Operator,
    command: &str,
    work: impl AsyncFnOnce(&Lock, &Operator) -> Result<T, DeployError>,
) -> Result<T, DeployError> {
    let lock = Lock::new(project, operator, command);
    let stopped_with_the_lock = Operator {
        interrupt: lock.stop.clone(),
        ..operator.clone()
    };
    let work = Box::pin(work(&lock, &stopped_with_the_lock));
    let outcome = audit::recorded_if_changing(project, operator, command, work).await;
    if let Err(error) = &outcome {
        lock.keep_failure(error, None).await;
    }
    lock.release_if_held().await;
    lock.explain_interruption(outcome)
}

/// The lock and objects that [`unlock`] has removed.
#[derive(Debug)]
pub struct Unlocked {
    /// The holder of the lock, if any.
    pub holder: Option<Holder>,
    /// Descriptions of the objects without a valid MAC.
    pub forged: Vec<String>,
}

/// Removes the project's lock, and objects without a valid MAC. The holder of the lock stops before
/// its next step.
///
/// # Errors
///
/// No engine answers, or the lock cannot be removed.
pub async fn unlock(project: &Project, operator: &Operator) -> Result<Unlocked, DeployError> {
    remove(&project.name, "unlock", project, operator).await
}

/// Does the same as [`unlock`] for the lock of the project's pool.
///
/// # Errors
///
/// The same as [`unlock`], or the project has no pool.
pub async fn unlock_pool(project: &Project, operator: &Operator) -> Result<Unlocked, DeployError> {
    if project.hosts.is_empty() {
        let project = project.name.clone();
        return Err(DeployError::NoGroups { project });
    }
    remove(labels::LOCK_OF_POOL, "unlock --pool", project, operator).await
}

async fn remove(name: &str, command: &str, project: &Project, operator: &Operator) -> Result<Unlocked, DeployError> {
    let work = async {
        let pool = pool::reached(project, operator).await?;
        match &pool.engines.manager {
            Some(manager) => Ok(cluster::remove(manager, name).await?),
            None => Ok(Unlocked {
                holder: file::remove(&file::path(operator, name))?,
                forged: Vec::new(),
            }),
        }
    };
    audit::recorded(&project.name, operator, command, work).await
}

/// How the lock was taken.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Acquisition {
    AtOnce,
    /// Another command held the lock first, so earlier observations may be outdated.
    AfterWaiting,
}

/// The result of one attempt to take a lock.
pub(crate) enum Attempt {
    /// The lock is taken. `from` is its previous holder if that process ended without releasing it.
    Taken {
        from: Option<Holder>,
    },
    HeldBy(Holder),
    /// This command has waited for it longer.
    Behind(Holder),
    /// The lease seems to have expired. Later attempts show whether its holder still renews it.
    Overdue(Holder),
}

/// The result of checking a lock that this process holds.
pub(crate) enum LockCheck {
    Ours,
    /// The lock is lost. Contains the new holder, if any.
    Lost(Option<Holder>),
}

/// A lock, which may not be taken yet.
pub struct Lock {
    /// The name of the project, or [`labels::LOCK_OF_POOL`].
    project: String,
    operator: Operator,
    holder: Holder,
    /// Cancelled when the operator interrupts or the lock is lost.
    stop: CancellationToken,
    loss: Arc<OnceLock<Option<Holder>>>,
    held: tokio::sync::Mutex<Option<HeldLock>>,
    /// Set if the hosts of the cluster are being removed, and the lock with them.
    goes_with_cluster: AtomicBool,
    /// Set once the command's failure has its record.
    has_kept_failure: AtomicBool,
}

struct HeldLock {
    store: LockStore,
    engines: Engines,
    watch: JoinHandle<()>,
    /// Connections to the engines, kept open until the lock is released.
    _tunnels: Vec<Arc<Tunnel>>,
}

#[derive(Clone)]
enum LockStore {
    Cluster(Arc<ClusterLock>),
    File(Arc<FileLock>),
}

impl Lock {
    pub(crate) fn new(project: &str, operator: &Operator, command: &str) -> Lock {
        Lock {
            project: project.to_owned(),
            holder: Holder::this_process(&operator.user, &operator.machine, command),
            operator: operator.clone(),
            stop: operator.interrupt.child_token(),
            loss: Arc::default(),
            held: tokio::sync::Mutex::default(),
            goes_with_cluster: AtomicBool::new(false),
            has_kept_failure: AtomicBool::new(false),
        }
    }

    pub(crate) fn is_of_pool(&self) -> bool {
        self.project == labels::LOCK_OF_POOL
    }

    pub(crate) async fn is_held(&self) -> bool {
        self.held.lock().await.is_some()
    }

    /// Connects to the project's engines like [`pool::reached`], and takes the lock.
    ///
    /// # Errors
    ///
    /// The same as [`pool::reached`] and [`Lock::take`].
    pub async fn reach(&self, project: &Project, operator: &Operator) -> Result<Pool, DeployError> {
        loop {
            let pool = pool::reached(project, operator).await?;
            // The previous holder may have changed the hosts.
            if self.take(&pool).await? == Acquisition::AtOnce {
                return Ok(pool);
            }
        }
    }

    /// Takes the lock if a manager answers. Returns a new survey if another command has held it first.
    pub(crate) async fn take_with_survey(
        &self,
        survey: PoolSurvey,
        project: &Project,
        operator: &Operator,
    ) -> Result<(&Held, PoolSurvey), DeployError> {
        if let (held, Acquisition::AtOnce) = self.take_if_led(&survey.engines, &survey.tunnels).await? {
            return Ok((held, survey));
        }
        let survey = pool::survey(project, operator).await?;
        Ok((self.take_if_led(&survey.engines, &survey.tunnels).await?.0, survey))
    }

    /// Takes the lock like [`Lock::take`], if the engines have a manager.
    pub(crate) async fn take_if_led(
        &self,
        engines: &Engines,
        tunnels: &[Arc<Tunnel>],
    ) -> Result<(&Held, Acquisition), DeployError> {
        match engines.manager {
            Some(_) => Ok((&Held(()), self.take_with_engines(engines, tunnels).await?)),
            None => Ok((&Held(()), Acquisition::AtOnce)),
        }
    }

    /// Does the same for the pool of a project, or for its only engine.
    pub(crate) async fn take_for(&self, project: &Project, pool: &Pool) -> Result<(&Held, Acquisition), DeployError> {
        if project.hosts.is_empty() {
            return Ok((&Held(()), self.take(pool).await?));
        }
        self.take_if_led(&pool.engines, &pool.tunnels).await
    }

    /// Takes the lock. If this process holds it already, switches to the engines of this pool.
    ///
    /// # Errors
    ///
    /// [`DeployError::Locked`] if another command holds the lock and the operator does not wait;
    /// [`DeployError::NewerFormat`].
    pub async fn take(&self, pool: &Pool) -> Result<Acquisition, DeployError> {
        self.take_with_engines(&pool.engines, &pool.tunnels).await
    }

    async fn take_with_engines(&self, engines: &Engines, tunnels: &[Arc<Tunnel>]) -> Result<Acquisition, DeployError> {
        // Changes must rely only on what is read with the lock.
        self.operator.read_ahead.end();
        let mut held = self.held.lock().await;
        if let Some(held) = &mut *held {
            held._tunnels.extend(tunnels.iter().cloned());
            held.engines = engines.clone();
            if let LockStore::Cluster(lock) = &held.store {
                lock.use_engines(engines);
            }
            return Ok(Acquisition::AtOnce);
        }
        let store = match engines.manager {
            Some(_) => {
                let lock = ClusterLock::new(&self.project, self.holder.clone(), engines);
                LockStore::Cluster(Arc::new(lock))
            }
            None => LockStore::File(Arc::new(FileLock::new(
                file::path(&self.operator, &self.project),
                self.holder.clone(),
            ))),
        };
        let mut queue = match &engines.manager {
            Some(manager) if self.operator.wait_for_lock => Some(Queue::new(manager, &self.project, &self.holder)),
            _ => None,
        };
        let acquisition = self.acquire(&store, engines, queue.as_mut()).await;
        if let Some(queue) = queue {
            queue.leave().await;
        }
        let acquisition = acquisition?;
        let watch = tokio::spawn(watch(store.clone(), self.stop.clone(), Arc::clone(&self.loss)).in_current_span());
        *held = Some(HeldLock {
            store,
            engines: engines.clone(),
            watch,
            _tunnels: tunnels.to_vec(),
        });
        audit::begin(&self.operator).await;
        Ok(acquisition)
    }

    /// Tries to take the lock until that succeeds, if the operator waits.
    async fn acquire(
        &self,
        store: &LockStore,
        engines: &Engines,
        mut queue: Option<&mut Queue<'_>>,
    ) -> Result<Acquisition, DeployError> {
        let mut last_note: Option<String> = None;
        loop {
            // The holder may be a newer version that changes the format while this command waits.
            format::check(&self.operator.state, engines).await?;
            let earlier = match &mut queue {
                Some(queue) => queue.earlier_command().await?,
                None => None,
            };
            let attempt = match (earlier, store) {
                (Some(earlier), _) => Attempt::Behind(earlier),
                (None, LockStore::Cluster(lock)) => lock.try_to_take().await?,
                (None, LockStore::File(lock)) => lock.try_to_take()?,
            };
            let subject = locked_subject(&self.project);
            let note = match attempt {
                Attempt::Taken { from } => {
                    // A pool has no history, and the lock of the project tells of the same command.
                    if let Some(from) = from.filter(|_| !self.is_of_pool()) {
                        let note = format!("took over the lock of {from}: that command no longer runs");
                        self.operator.events.note(note);
                        let reason = "its process ended before the change was complete".to_owned();
                        self.keep(engines, failure_of(&from, FailedResult::Interrupted, reason))
                            .await;
                    }
                    return Ok(last_note.map_or(Acquisition::AtOnce, |_| Acquisition::AfterWaiting));
                }
                Attempt::HeldBy(holder) if !self.operator.wait_for_lock => {
                    return Err(DeployError::Locked {
                        project: self.project.clone(),
                        holder: Box::new(holder),
                    });
                }
                Attempt::HeldBy(holder) => format!("{subject} is locked by {holder}; waiting for the lock"),
                Attempt::Behind(earlier) => format!("waiting for the lock of {subject} after {earlier}"),
                Attempt::Overdue(holder) => format!(
                    "{subject} has an expired lock of {holder}; waiting up to {} s in case that command still runs",
                    cluster::RENEWAL_LIMIT.as_secs()
                ),
            };
            if let Some(queue) = &mut queue {
                queue.join().await?;
            }
            if last_note.as_ref() != Some(&note) {
                self.operator.events.note(note.clone());
            }
            last_note = Some(note);
            self.pause().await?;
        }
    }

    /// Stops watching the lock, because the hosts of its cluster are about to be removed.
    pub(crate) async fn leave_to_the_cluster(&self) {
        self.goes_with_cluster.store(true, Ordering::Relaxed);
        if let Some(held) = &*self.held.lock().await {
            held.watch.abort();
        }
    }

    /// Saves the release, because that cluster is gone.
    pub(crate) async fn forget(&self) {
        self.held.lock().await.take();
    }

    /// Records a failed command for `hoist history`, once, if it may have changed something. `goes_back`: what it is
    /// about to restore.
    pub(crate) async fn keep_failure(&self, error: &DeployError, goes_back: Option<Return>) {
        let engines = self.held.lock().await.as_ref().map(|held| held.engines.clone());
        let of_return = goes_back.as_ref().map(|_| (FailedResult::Failed, cause_chain(error)));
        let (Some(engines), Some((result, reason))) = (engines, revisions::result_of(error).or(of_return)) else {
            return;
        };
        if !self.goes_with_cluster.load(Ordering::Relaxed) && !self.has_kept_failure.swap(true, Ordering::Relaxed) {
            let change = FailedChange {
                at: jiff::Timestamp::now().strftime("%Y-%m-%dT%H:%M:%SZ").to_string(),
                goes_back,
                ..failure_of(&self.holder, result, reason)
            };
            self.keep(&engines, change).await;
        }
    }

    async fn keep(&self, engines: &Engines, change: FailedChange) {
        let revisions = Revisions::of(&self.project, &self.operator, engines);
        // If the cluster does not answer, the command's own error reports it.
        let storing = tokio::time::timeout(KEEP_LIMIT, revisions.add_failed(&change));
        storing.await.logged().map(Logged::logged);
    }

    async fn release_if_held(&self) {
        let Some(held) = self.held.lock().await.take() else {
            return;
        };
        held.watch.abort();
        let release_if_held = match &held.store {
            LockStore::Cluster(lock) => lock.release_if_held().await.map_err(|error| cause_chain(&error)),
            LockStore::File(lock) => lock.release_if_held().map_err(|error| cause_chain(&error)),
        };
        if let (Err(reason), false) = (release_if_held, self.goes_with_cluster.load(Ordering::Relaxed)) {
            let option = if self.is_of_pool() { " --pool" } else { "" };
            self.operator.events.warn_with(
                format!(
                    "the lock of {} could not be removed: {reason}",
                    locked_subject(&self.project)
                ),
                format!("run `hoist unlock{option}` to remove it, or wait until it expires"),
            );
        }
    }

    /// Names the loss of this lock if that has interrupted the command.
    fn explain_interruption<T>(&self, outcome: Result<T, DeployError>) -> Result<T, DeployError> {
        match (outcome, self.loss.get()) {
            (Err(DeployError::Interrupted { unfinished }), Some(loss)) => Err(DeployError::LockLost {
                project: self.project.clone(),
                to: loss.clone().map(Box::new),
                unfinished,
            }),
            (outcome, _) => outcome,
        }
    }

    async fn pause(&self) -> Result<(), DeployError> {
        let subject = format!("waiting for the lock of {}", locked_subject(&self.project));
        let pause = interruptible(&self.stop, tokio::time::sleep(POLL_INTERVAL));
        pause.await.map_err(|stop| stop.during(&subject))
    }
}

/// Returns the record of a command's failure, at the time of its start.
fn failure_of(who: &Holder, result: FailedResult, reason: String) -> FailedChange {
    FailedChange {
        at: who.since.clone(),
        user: who.user.clone(),
        machine: who.machine.clone(),
        command: who.command.clone(),
        result,
        reason,
        goes_back: None,
    }
}

/// Returns who holds the lock with this name, and whether that command still runs.
#[doc(hidden)]
pub async fn peek(name: &str, operator: &Operator, engines: &Engines) -> Result<Option<(Holder, bool)>, DeployError> {
    match &engines.manager {
        Some(manager) => Ok(cluster::peek(manager, name).await?),
        None => file::peek(&file::path(operator, name)),
    }
}

/// Renews the lock, and stops the command if the lock is lost.
///
/// A cluster that does not answer does not count as a lost lock. The steps themselves fail then.
async fn watch(store: LockStore, stop: CancellationToken, loss: Arc<OnceLock<Option<Holder>>>) {
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        let check = match &store {
            LockStore::Cluster(lock) => lock.keep().await,
            LockStore::File(lock) => lock.check(),
        };
        if let LockCheck::Lost(to) = check {
            // No other code sets it.
            let _ = loss.set(to);
            stop.cancel();
            return;
        }
    }
}
