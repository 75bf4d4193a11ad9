//! Executes the steps that bring a pool's hosts into the desired cluster.
//!
//! After each step, Hoist polls the engines instead of waiting for the call. An engine that takes
//! long to join or to change its role continues in any case. Cancelling such a change could cost
//! the cluster its majority.

mod networks;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::{join_all, try_join_all};
use tokio::time::Instant;

use super::leave::{ask_to_leave, leave};
use super::next_step::{EngineState, MembershipBlocker, MembershipStep, NodeState, Pending, next_step};
use super::observe::{AbsentHosts, Membership, Participant, observe, observe_known};
use super::stored_state::stored_state_of;
use super::{OnHostProgress, listen, slow_heartbeat};
use crate::docker::restart::restart_unused_engine;
use crate::{BootstrapError, BootstrapProgress, ReadyHost};
use hoist_compose::model::PoolNetworks;
use hoist_engine::cluster::{ClusterSettings, LogSettings};
use hoist_engine::error::{Logged, cause_chain, unless_missing};
use hoist_engine::nodes::NodeChange;
use hoist_engine::{Engine, EngineError, labels};

const INTERVAL: Duration = Duration::from_millis(200);
/// Time limit for the election of a leader. An election takes seconds. A leader that waits for a
/// new manager to read a long log may not answer for 30 s, and then resigns (*swarmkit, raft*:
/// `WedgeTimeout`).
const LEADER_LIMIT: Duration = Duration::from_secs(45);
/// Time limit for one step. A node that missed the message about its new role asks for it after 16
/// s, and again after longer pauses (*swarmkit, node*).
const STEP_LIMIT: Duration = Duration::from_secs(120);
/// Time limit for a joining engine to get a node; after it, the engine leaves and joins again. For
/// an engine that returns to its cluster, the longer `RETURN_LIMIT` applies.
const JOIN_LIMIT: Duration = Duration::from_secs(40);
const RETURN_LIMIT: Duration = Duration::from_secs(100);
/// Time limit for an engine that fails after its promotion. Such an engine keeps contacting an
/// address that has no manager, and cannot learn another address.
const PROMOTION_LIMIT: Duration = Duration::from_secs(10);
const REPORT_AFTER: Duration = Duration::from_secs(3);
const JOIN_ATTEMPTS: usize = 5;

/// A pool's hosts and the desired change of their cluster.
pub(super) struct MembershipChange<'a> {
    pub pool: &'a str,
    pub hosts: Vec<Participant<'a>>,
    pub source: HostScope<'a>,
    /// Names of the hosts that must leave the cluster.
    pub leaving: BTreeSet<&'a str>,
    pub progress: OnHostProgress<'a>,
}

/// The hosts that a change covers.
pub(super) enum HostScope<'a> {
    /// Ready hosts: those that are in no cluster join the pool's cluster.
    ReadyHosts {
        ready: &'a [ReadyHost],
        absent: AbsentHosts<'a>,
        rejoin: bool,
        networks: PoolNetworks,
    },
    /// The members of the cluster with this id: no host joins.
    Cluster(String),
}

/// The progress of a change, and the problems so far.
#[derive(Default)]
struct ChangeState {
    joined: BTreeSet<String>,
    told: BTreeSet<String>,
    /// Hosts whose engines have been joining for too long.
    overdue: BTreeSet<String>,
    reconnecting: BTreeSet<String>,
    restarted: BTreeSet<String>,
    attempts: BTreeMap<String, usize>,
    resets: BTreeMap<String, usize>,
    /// The manager to call to restore the usual log settings. Set while the cluster keeps a
    /// shortened log.
    short_log: Option<Engine>,
    /// The last failed call.
    trouble: Option<String>,
}

impl MembershipChange<'_> {
    /// Executes steps until `managers` of the hosts are managers and every host has its desired
    /// role.
    ///
    /// # Errors
    ///
    /// [`BootstrapError::Cluster`] with the reason why the change cannot continue. Completed steps
    /// stay, and the next run continues from there.
    pub async fn run(&self, managers: usize) -> Result<Membership, BootstrapError> {
        let mut state = ChangeState::default();
        let changed = self.take_steps(managers, &mut state).await;
        if changed.is_err()
            && let Some(manager) = &state.short_log
        {
            // If this call fails too, the next membership change restores the settings.
            manager.tune_cluster(&log(LogSettings::USUAL)).await.logged();
        }
        changed
    }

    async fn take_steps(&self, managers: usize, state: &mut ChangeState) -> Result<Membership, BootstrapError> {
        let mut last = (MembershipStep::Done, Instant::now());
        loop {
            let membership = self.observe(state).await?;
            if self.restart_engines(&membership, state).await? {
                continue;
            }
            let step = next_step(&membership.members, managers);
            if state.short_log.is_some()
                && !matches!(step, MembershipStep::Wait(_) | MembershipStep::Promote(_))
                && let Some(manager) = &membership.manager
            {
                match manager.tune_cluster(&log(LogSettings::USUAL)).await {
                    Ok(_) => state.short_log = None,
                    Err(error) => state.trouble = Some(cause_chain(&error)),
                }
            }
            if step == MembershipStep::Done {
                return Ok(membership);
            }
            let is_new = step != last.0;
            if is_new {
                tracing::debug!(?step, "next step of the cluster");
                last = (step.clone(), Instant::now());
            } else if last.1.elapsed() > limit(&step) {
                return Err(self.stalled(&membership, &step, state));
            }
            if let MembershipStep::Wait(Pending::Member(index)) = &step {
                self.note_delay(&membership, *index, last.1.elapsed(), state);
            }
            match self.start(&membership, &step, state).await {
                // The engine answers this call only when it leads the new cluster.
                Ok(()) if is_new && matches!(step, MembershipStep::CreateCluster(_)) => continue,
                Ok(()) => {}
                Err(StepStartError::Engine(error)) => state.trouble = Some(cause_chain(&error)),
                Err(StepStartError::Final(error)) => return Err(error),
            }
            tokio::time::sleep(INTERVAL).await;
        }
    }

    /// Reports a host that delays the change, and marks it as overdue after its time limit.
    fn note_delay(&self, membership: &Membership, index: usize, waited: Duration, state: &mut ChangeState) {
        let (member, name) = (membership.members[index], &membership.identities[index].name);
        let timeout = match (member.engine, member.node) {
            (_, None) => JOIN_LIMIT,
            // No replicas run there yet, so leaving and joining again costs nothing.
            _ if member.joined_now => JOIN_LIMIT,
            (EngineState::Error, Some(NodeState::Promoted)) => PROMOTION_LIMIT,
            _ => RETURN_LIMIT,
        };
        if waited > timeout {
            state.overdue.insert(name.clone());
        }
        let reconnects = !member.joined_now && matches!(member.engine, EngineState::Pending | EngineState::Error);
        if reconnects && waited > REPORT_AFTER && state.reconnecting.insert(name.clone()) {
            (self.progress)(name, BootstrapProgress::Reconnecting);
        }
    }

    async fn observe(&self, state: &mut ChangeState) -> Result<Membership, BootstrapError> {
        let mut membership = match &self.source {
            HostScope::ReadyHosts { absent, ready, .. } => {
                observe(self.pool, &self.hosts, *absent).await?.with_zones(ready)
            }
            HostScope::Cluster(id) => observe_known(self.pool, id, &self.hosts, &self.leaving)
                .await
                .with_zones(&[]),
        };
        for (member, identity) in membership.members.iter_mut().zip(&membership.identities) {
            member.leaves |= self.leaving.contains(identity.name.as_str());
            member.joined_now = state.joined.contains(&identity.name);
            let is_in = matches!(member.engine, EngineState::Worker | EngineState::Manager) && member.node.is_some();
            if is_in {
                state.overdue.remove(&identity.name);
            }
            let never_came = member.joined_now && !state.told.contains(&identity.name);
            // Reset an engine only while the cluster has a leader, because only then its node list
            // is known. A silent engine, or one of another cluster, may hold the only copy of a
            // cluster's state.
            if membership.manager.is_some()
                && state.overdue.contains(&identity.name)
                && (identity.belongs || never_came)
            {
                member.engine = EngineState::Orphaned;
            }
            let is_back = is_in && state.reconnecting.remove(&identity.name);
            if (is_in && member.joined_now && state.told.insert(identity.name.clone())) || is_back {
                (self.progress)(&identity.name, BootstrapProgress::Joined);
            }
        }
        if let HostScope::ReadyHosts { rejoin, .. } = self.source {
            super::rejoin::decide(&mut membership, &self.hosts, rejoin)?;
        }
        Ok(membership)
    }

    /// Restarts engines that have just joined, unless this would stop containers that already ran
    /// before. Returns whether one was restarted.
    ///
    /// An engine remembers the address through which it joined. When it later becomes a manager, it
    /// searches for the other managers only there. If that host no longer exists, the engine fails
    /// permanently (*swarmkit, node*: `JoinAddr`). A restart clears the address.
    async fn restart_engines(&self, membership: &Membership, state: &mut ChangeState) -> Result<bool, BootstrapError> {
        let HostScope::ReadyHosts { ready, .. } = &self.source else {
            return Ok(false);
        };
        let is_new = |host: &&ReadyHost| {
            let index = membership
                .identities
                .iter()
                .position(|identity| identity.name == host.host.name);
            let works = index.is_some_and(|index| membership.members[index].engine == EngineState::Worker);
            let node = membership.node_of(&host.host.name);
            works && node.is_some_and(|node| !node.labels.contains_key(labels::HOST))
        };
        let due: Vec<&ReadyHost> = (ready.iter().filter(is_new))
            .filter(|host| state.restarted.insert(host.host.name.clone()))
            .collect();
        let joined = |host: &ReadyHost| state.joined.contains(&host.host.name);
        let restarting = due.into_iter().map(|host| restart_unused_engine(host, joined(host)));
        let restarted = try_join_all(restarting).await?;
        Ok(restarted.contains(&true))
    }

    async fn start(
        &self,
        membership: &Membership,
        step: &MembershipStep,
        state: &mut ChangeState,
    ) -> Result<(), StepStartError> {
        let name = |index: usize| membership.identities[index].name.as_str();
        let manager = || {
            membership
                .manager
                .as_ref()
                .ok_or_else(|| StepStartError::Final(self.failed("no manager answers")))
        };
        match step {
            MembershipStep::CreateCluster(index) => self.create_cluster(name(*index), state).await,
            MembershipStep::Join(indexes) => {
                let names: Vec<&str> = indexes.iter().map(|index| name(*index)).collect();
                self.join(membership, &names, state).await
            }
            MembershipStep::Reset(index) => {
                state.overdue.remove(name(*index));
                let resets = state.resets.entry(name(*index).to_owned()).or_default();
                *resets += 1;
                if *resets > JOIN_ATTEMPTS {
                    let reason = format!("host `{}` did not join after {JOIN_ATTEMPTS} attempts", name(*index));
                    return Err(StepStartError::Final(self.failed(reason)));
                }
                // The engine will join through an address again, so it needs another restart.
                state.restarted.remove(name(*index));
                let Some(engine) = &membership.identities[*index].engine else {
                    return Ok(());
                };
                self.leave(name(*index), engine).await.map_err(StepStartError::Final)
            }
            MembershipStep::Promote(index) | MembershipStep::Demote(index) => {
                let manages = matches!(step, MembershipStep::Promote(_));
                let Some(node) = &membership.identities[*index].node else {
                    return Ok(());
                };
                let change = NodeChange {
                    manager: Some(manages),
                    ..NodeChange::default()
                };
                if manages {
                    // Shorten the log first, so that the new manager receives a snapshot as a
                    // whole. Otherwise it receives the log in pieces of 64 kB, one per second. A
                    // cluster of two cannot change anything until the new manager has the whole log
                    // (*etcd, raft*: `MsgHeartbeatResp`).
                    //
                    // The snapshot must be created after the new manager joined the Raft group.
                    // Newer engines refuse a snapshot that does not list them (*etcd, raft*:
                    // `restore`).
                    let manager = manager()?;
                    state.short_log = Some(manager.clone());
                    manager.tune_cluster(&log(LogSettings::SHORT)).await?;
                } else {
                    slow_heartbeat(manager()?).await?;
                }
                manager()?.change_node(node, &change).await?;
                Ok(())
            }
            MembershipStep::Leave(index) => {
                let identity = &membership.identities[*index];
                if let Some(engine) = &identity.engine
                    && membership.members[*index].engine != EngineState::Silent
                {
                    self.leave(&identity.name, engine)
                        .await
                        .map_err(StepStartError::Final)?;
                }
                let Some(node) = &identity.node else { return Ok(()) };
                // Rotate the join tokens first, because the removed host knows them. After an
                // interruption, the next run still finds the node and repeats this.
                manager()?.rotate_join_tokens().await?;
                Ok(unless_missing(manager()?.remove_node(node, true).await)?)
            }
            MembershipStep::Refuse(refusal) => Err(StepStartError::Final(self.refused(membership, *refusal))),
            MembershipStep::Wait(_) | MembershipStep::Done => Ok(()),
        }
    }

    /// Makes an engine leave the cluster, if necessary and possible over SSH.
    async fn leave(&self, name: &str, engine: &Engine) -> Result<(), BootstrapError> {
        if let HostScope::ReadyHosts { ready, .. } = &self.source
            && let Some(host) = ready.iter().find(|host| host.host.name == name)
        {
            return leave(&host.host, engine, &host.runtime_directory).await;
        }
        ask_to_leave(self.pool, name, engine).await
    }

    async fn create_cluster(&self, name: &str, state: &mut ChangeState) -> Result<(), StepStartError> {
        let Some(host) = self.hosts.iter().find(|host| host.name == name) else {
            return Ok(());
        };
        self.check_no_state_is_left().await.map_err(StepStartError::Final)?;
        let networks = self.prepare_first_host(name).await?;
        (self.progress)(name, BootstrapProgress::Joining);
        state.joined.insert(name.to_owned());
        let networks = networks.as_ref().map(|(range, size)| (range.as_str(), *size));
        (host.engine.init_cluster(host.address, &listen(host.address), networks)).await?;
        Ok(())
    }

    /// Ensures that no host has stored cluster state. An engine whose recovery was interrupted
    /// reports that it is in no cluster, but may hold the only copy of a cluster's state. Joining
    /// or creating a cluster would delete that state.
    async fn check_no_state_is_left(&self) -> Result<(), BootstrapError> {
        let HostScope::ReadyHosts { ready, .. } = &self.source else {
            return Ok(());
        };
        let queries = ready.iter().map(stored_state_of);
        let found = try_join_all(queries).await?;
        match ready.iter().zip(found).find(|(_, stored)| stored.is_some()) {
            None => Ok(()),
            Some((host, _)) => Err(self.failed(format!(
                "host `{}` is in no cluster, but has the state of one that it managed: run `hoist recover` to restore it",
                host.host.name
            ))),
        }
    }

    /// Joins all hosts in parallel. Hosts that fail still count as outside the cluster, so a later
    /// step tries them again.
    async fn join(
        &self,
        membership: &Membership,
        names: &[&str],
        state: &mut ChangeState,
    ) -> Result<(), StepStartError> {
        let Some(manager) = &membership.manager else {
            return Ok(());
        };
        self.prepare_joining_hosts(membership, manager, names).await?;
        let token = manager.join_tokens().await?.worker;
        let hosts: Vec<&Participant<'_>> = self.hosts.iter().filter(|host| names.contains(&host.name)).collect();
        for host in &hosts {
            if state.joined.insert(host.name.to_owned()) {
                (self.progress)(host.name, BootstrapProgress::Joining);
            }
        }
        let joining = hosts.iter().map(|host| {
            let listen = listen(host.address);
            let token = &token;
            async move {
                host.engine
                    .join_cluster(&membership.managers, token, host.address, &listen)
                    .await
            }
        });
        let mut failures = Vec::new();
        for (host, outcome) in hosts.iter().zip(join_all(joining).await) {
            let Err(error) = outcome else { continue };
            let attempts = state.attempts.entry(host.name.to_owned()).or_default();
            *attempts += 1;
            state.trouble = Some(cause_chain(&error));
            if *attempts >= JOIN_ATTEMPTS {
                failures.push(cause_chain(&error));
            }
        }
        match failures.is_empty() {
            true => Ok(()),
            false => Err(StepStartError::Final(self.failed(failures.join("; ")))),
        }
    }

    fn refused(&self, membership: &Membership, refusal: MembershipBlocker) -> BootstrapError {
        let name = |index: usize| &membership.identities[index].name;
        let reason = match refusal {
            MembershipBlocker::Locked(index) => format!(
                "host `{}` is locked: run `docker swarm unlock` on it, with the key that `docker swarm unlock-key` prints \
                 on another manager",
                name(index)
            ),
            MembershipBlocker::MayKnowCluster(index) => format!(
                "host `{}` does not answer, and it may have the only copy of the cluster's state: start it, or, if it \
                 is permanently lost, remove it from `x-hosts` or with the provider's own tools",
                name(index)
            ),
            MembershipBlocker::MajorityNeeds(index) => format!(
                "host `{}` must stay a manager: too few of the other managers answer; start them first",
                name(index)
            ),
            MembershipBlocker::LastManager(index) => format!(
                "host `{}` is the last manager, and no other host that answers can replace it",
                name(index)
            ),
        };
        self.failed(reason)
    }

    /// Returns an error that names the host that blocks the step, with its engine's own reason.
    fn stalled(&self, membership: &Membership, step: &MembershipStep, state: &ChangeState) -> BootstrapError {
        let seconds = limit(step).as_secs();
        let late = |index: usize| {
            let identity = &membership.identities[index];
            let did_not = match membership.members[index].node {
                None => "did not join the cluster",
                Some(NodeState::Worker { .. } | NodeState::Manager { reachable: true, .. }) => "did not become ready",
                Some(NodeState::Manager { .. }) => "was not reachable by the other managers",
                Some(NodeState::Promoted) => "did not become a manager",
                Some(NodeState::Demoted { .. }) => "did not become a worker",
            };
            let cause = identity.error_message.clone().or_else(|| state.trouble.clone());
            let cause = cause.map_or_else(String::new, |cause| format!(": {cause}"));
            format!("host `{}` {did_not} within {seconds} s{cause}", identity.name)
        };
        self.failed(match step {
            MembershipStep::Wait(Pending::Leader) => membership.without_leader(),
            MembershipStep::Wait(Pending::Member(index))
            | MembershipStep::Promote(index)
            | MembershipStep::Demote(index)
            | MembershipStep::Leave(index) => late(*index),
            _ => {
                let cause = state.trouble.as_deref().unwrap_or("the hosts did not join");
                format!("no progress within {seconds} s: {cause}")
            }
        })
    }

    fn failed(&self, reason: impl Into<String>) -> BootstrapError {
        BootstrapError::Cluster {
            pool: self.pool.to_owned(),
            reason: reason.into(),
        }
    }
}

/// Why a step could not start.
enum StepStartError {
    /// A temporary failure. The next observation decides how to continue.
    Engine(EngineError),
    Final(BootstrapError),
}

impl From<EngineError> for StepStartError {
    fn from(error: EngineError) -> StepStartError {
        StepStartError::Engine(error)
    }
}

fn log(log: LogSettings) -> ClusterSettings {
    ClusterSettings {
        log: Some(log),
        ..ClusterSettings::default()
    }
}

fn limit(step: &MembershipStep) -> Duration {
    match step {
        MembershipStep::Wait(Pending::Leader) => LEADER_LIMIT,
        _ => STEP_LIMIT,
    }
}
