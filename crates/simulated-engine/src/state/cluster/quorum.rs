//! The leader of the managers, and the heartbeats of nodes (SwarmKit: `manager/state/raft`,
//! `manager/dispatcher`).

use std::ops::RangeInclusive;

use jiff::SignedDuration;

use super::nodes::{NodeStatus, Session};
use crate::fields::Fields;
use crate::state::State;
use crate::state::timeline::DueChange;

/// Followers wait for 10 to 20 ticks of a second before they replace a silent leader.
const ELECTION_TIMEOUT: RangeInclusive<i64> = 10_000..=20_000;
/// An election that a manager begins at once, in milliseconds.
const PROMPT_ELECTION: RangeInclusive<i64> = 500..=4000;
/// How long a node takes to register with the leader, in milliseconds.
const REGISTRATION: RangeInclusive<i64> = 50..=1500;
/// How long a demoted node waits for its own manager before it asks another one, in milliseconds.
const STALL: RangeInclusive<i64> = 5100..=5700;
const HEARTBEAT_PERIOD: SignedDuration = SignedDuration::from_secs(5);

pub(super) const NO_LEADER: &str = "The swarm does not have a leader. It's possible that too few managers are online. \
                                    Make sure more than half of the managers are online.";

#[derive(Debug, Clone)]
pub(super) struct Leadership {
    /// The host that leads.
    pub leader: Option<usize>,
    /// The number of elections that have begun.
    term: u64,
    is_electing: bool,
}

impl Leadership {
    pub(super) fn of(host: usize) -> Leadership {
        Leadership {
            leader: Some(host),
            term: 0,
            is_electing: false,
        }
    }
}

impl State {
    /// Returns the host that leads the cluster.
    pub fn leader(&self) -> Option<&str> {
        let (name, _) = self.hosts.get_index(self.leading_host()?)?;
        Some(name)
    }

    /// Begins an election. The cluster has no leader for up to 4 seconds. Then this host leads, or
    /// another one if this one is no manager that reaches a majority.
    pub fn elect_leader(&mut self, host: &str) {
        self.lose_leader();
        self.begin_election(PROMPT_ELECTION, self.hosts.get_index_of(host));
        self.note_change();
    }

    pub(in crate::state) fn leading_host(&self) -> Option<usize> {
        self.cluster.as_ref()?.leadership.leader
    }

    pub(super) fn reaches_leader(&self, host: usize) -> bool {
        self.leading_host().is_some_and(|leader| self.reaches(host, leader))
    }

    /// Returns the hosts of the managers that reach more than half of the managers.
    fn candidates(&self) -> Vec<usize> {
        let nodes = self.cluster.iter().flat_map(|cluster| cluster.nodes.values());
        let managers: Vec<_> = nodes.filter(|node| node.is_manager()).collect();
        let members = || managers.iter().filter(|node| !node.has_left).map(|node| node.host);
        let reached = |host: usize| members().filter(|other| self.reaches(host, *other)).count();
        members().filter(|host| 2 * reached(*host) > managers.len()).collect()
    }

    /// Draws the consequences after hosts, their connections or the set of managers have changed.
    pub(in crate::state) fn check_connections(&mut self) {
        let candidates = self.candidates();
        if self.leading_host().is_some_and(|leader| !candidates.contains(&leader)) {
            self.lose_leader();
        }
        let Some(cluster) = &self.cluster else {
            return;
        };
        match cluster.leadership.leader {
            Some(_) => self.watch_nodes(1),
            None if cluster.leadership.is_electing || candidates.is_empty() => {}
            None if cluster.nodes.values().filter(|node| node.is_manager()).count() == 1 => {
                self.begin_election(PROMPT_ELECTION, None);
            }
            None => self.begin_election(ELECTION_TIMEOUT, None),
        }
    }

    /// Begins or ends the time in which a demoted node sends no heartbeat. A real one has it only sometimes.
    pub(in crate::state) fn stall(&mut self, id: &str, is_stalled: bool) {
        let Some(node) = self.cluster.as_mut().and_then(|cluster| cluster.nodes.get_mut(id)) else {
            return;
        };
        node.is_stalled = is_stalled;
        if is_stalled {
            let delay = self.duration(STALL);
            self.schedule(delay, DueChange::EndOfStall(id.to_owned()));
        }
        self.check_connections();
    }

    /// Ends the work that exists only in the memory of the leader.
    fn lose_leader(&mut self) {
        let Some(cluster) = &mut self.cluster else {
            return;
        };
        cluster.leadership.leader = None;
        for node in cluster.nodes.values_mut() {
            node.session = Session::None;
        }
        for service in cluster.services.values_mut() {
            service.rollout = None;
        }
    }

    fn begin_election(&mut self, milliseconds: RangeInclusive<i64>, favourite: Option<usize>) {
        let Some(cluster) = &mut self.cluster else {
            return;
        };
        cluster.leadership.term += 1;
        cluster.leadership.is_electing = true;
        let term = cluster.leadership.term;
        let delay = self.duration(milliseconds);
        self.schedule(delay, DueChange::Election { term, favourite });
    }

    pub(in crate::state) fn end_election(&mut self, term: u64, favourite: Option<usize>) {
        let candidates = self.candidates();
        let by_chance = candidates.get(self.choice(candidates.len())).copied();
        let is_timed = self.is_timed();
        let Some(cluster) = self.cluster.as_mut().filter(|cluster| cluster.leadership.term == term) else {
            return;
        };
        cluster.leadership.is_electing = false;
        cluster.leadership.leader = favourite.filter(|host| candidates.contains(host)).or(by_chance);
        if cluster.leadership.leader.is_none() {
            return;
        }
        let ready = cluster
            .nodes
            .iter()
            .filter(|(_, node)| node.status == NodeStatus::Ready);
        let ready: Vec<String> = ready.map(|(id, _)| id.clone()).collect();
        for id in ready.iter().filter(|_| is_timed) {
            self.set_node_status(id, NodeStatus::Unknown);
        }
        // A new leader gives the nodes twice the usual time to find it.
        self.watch_nodes(2);
        self.nodes_changed();
    }

    /// Lets nodes that reach the leader register, and starts the timers of those that do not.
    fn watch_nodes(&mut self, factor: i32) {
        let Some(cluster) = &self.cluster else {
            return;
        };
        let period = cluster.spec["Dispatcher"].duration("HeartbeatPeriod");
        let period = period.unwrap_or(HEARTBEAT_PERIOD);
        let changing = cluster.nodes.iter().filter_map(|(id, node)| {
            let is_connected = !node.has_left && !node.is_stalled && self.reaches_leader(node.host);
            let stays = match node.session {
                Session::Open | Session::Opening(_) => is_connected,
                Session::Expiring(_) => !is_connected,
                Session::None => !is_connected && node.status == NodeStatus::Down,
            };
            (!stays).then(|| (id.clone(), is_connected))
        });
        let mut changing: Vec<(String, bool)> = changing.collect();
        // Without a timeline, tasks must find the connected nodes when the others go down.
        changing.sort_by_key(|(_, is_connected)| !is_connected);
        for (node, is_connected) in changing {
            let timer = self.next_version();
            let (session, delay) = match is_connected {
                true => (Session::Opening(timer), self.duration(REGISTRATION)),
                // Three periods after the last heartbeat, which was up to one period ago.
                false => {
                    let jitter = self.duration(0..=i64::try_from(period.as_millis()).unwrap_or_default());
                    (Session::Expiring(timer), (period * 2 + jitter) * factor)
                }
            };
            self.formed_mut().nodes[&node].session = session;
            self.schedule(delay, DueChange::Heartbeat { node, timer });
        }
    }

    pub(in crate::state) fn check_heartbeat(&mut self, id: &str, timer: u64) {
        let Some(node) = self.cluster.as_mut().and_then(|cluster| cluster.nodes.get_mut(id)) else {
            return;
        };
        if node.session == Session::Opening(timer) {
            node.session = Session::Open;
            self.set_node_status(id, NodeStatus::Ready);
            self.resume_tasks(id);
        } else if node.session == Session::Expiring(timer) {
            node.session = Session::None;
            self.set_node_status(id, NodeStatus::Down);
        } else {
            return;
        }
        self.nodes_changed();
    }
}
