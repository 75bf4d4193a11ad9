//! Chooses the next single step towards the desired cluster. No step can cost the cluster its
//! majority.
//!
//! Pure: callers describe engines and nodes as [`Member`]s. The caller only starts a step, and then
//! calls [`next_step`] again with the new state of the engines. Interrupted runs continue likewise.

/// A host of the pool or another node of its cluster, as seen by its own engine and by the
/// managers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Member {
    pub engine: EngineState,
    /// The managers' view of the node; `None` if it has no node or no manager answers.
    pub node: Option<NodeState>,
    /// Whether it is a host of the pool. Other nodes count for the majority, but are never changed.
    pub own: bool,
    /// Whether it must leave the cluster.
    pub leaves: bool,
    /// Whether it has just joined. Hosts that have run for longer are promoted first.
    pub joined_now: bool,
    /// Equal for the hosts of one availability zone. Zones with fewer managers get the next one.
    pub zone: Option<usize>,
}

/// An engine's view of its own cluster membership (Engine API: *SwarmInfo*, `LocalNodeState`).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum EngineState {
    /// The engine does not answer.
    Silent,
    /// The engine is in no cluster.
    Inactive,
    /// The engine is joining, starting or searching for its managers.
    Pending,
    Worker,
    Manager,
    /// The engine failed to join its cluster, and retries.
    Error,
    /// A manager that waits for its unlock key.
    Locked,
    /// The engine should leave its cluster: all managers that it knows have left, or it has tried
    /// to join for too long.
    Orphaned,
}

/// The managers' view of a node (Engine API: *NodeSpec*, `Role`, and *ManagerStatus*).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum NodeState {
    Worker {
        ready: bool,
    },
    /// Promoted to manager, but not yet a member of the Raft group.
    Promoted,
    Manager {
        reachable: bool,
        leader: bool,
    },
    /// Demoted to worker, but still a member of the Raft group.
    Demoted {
        reachable: bool,
    },
}

/// The next action. Numbers are indexes into the slice of members.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MembershipStep {
    /// No host is in a cluster: create one on this host.
    CreateCluster(usize),
    /// Join these hosts as workers, which changes no majority.
    Join(Vec<usize>),
    /// Make this engine leave a cluster that does not count it as a member.
    Reset(usize),
    Promote(usize),
    Demote(usize),
    /// Remove this host, a worker, from the cluster.
    Leave(usize),
    /// Wait for a running operation to finish.
    Wait(Pending),
    Refuse(MembershipBlocker),
    Done,
}

/// A running operation to wait for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Pending {
    /// The managers elect a leader.
    Leader,
    /// This member joins, or changes its role.
    Member(usize),
}

/// Why the remaining changes are not possible.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MembershipBlocker {
    /// This engine waits for its unlock key.
    Locked(usize),
    /// This host does not answer and may belong to the pool's cluster, so no new cluster may be
    /// created.
    MayKnowCluster(usize),
    /// Without this manager, too few of the others would answer.
    MajorityNeeds(usize),
    /// This host is the last manager, and no other host can replace it.
    LastManager(usize),
}

impl Member {
    /// Returns whether it is a member of the Raft group and so counts for the majority.
    fn votes(&self) -> bool {
        matches!(self.node, Some(NodeState::Manager { .. } | NodeState::Demoted { .. }))
    }

    fn reachable(&self) -> bool {
        matches!(
            self.node,
            Some(NodeState::Manager { reachable: true, .. } | NodeState::Demoted { reachable: true })
        )
    }

    fn leads(&self) -> bool {
        matches!(self.node, Some(NodeState::Manager { leader: true, .. }))
    }

    fn stays(&self) -> bool {
        self.own && !self.leaves
    }

    /// Returns whether it is a healthy worker that can be promoted.
    fn can_manage(&self) -> bool {
        self.stays() && self.engine == EngineState::Worker && self.node == Some(NodeState::Worker { ready: true })
    }
}

/// Returns the size of a majority of `voters` members.
pub fn majority(voters: usize) -> usize {
    voters / 2 + 1
}

/// Returns the number of managers for a pool with this many hosts. If there are fewer than `wanted`
/// hosts, the number is odd. An even number tolerates no more failures than the odd number below
/// it, and loses its majority more easily.
pub fn possible_managers(wanted: usize, hosts: usize) -> usize {
    match hosts {
        0 => 1,
        hosts if wanted <= hosts => wanted.max(1),
        hosts => hosts - (hosts + 1) % 2,
    }
}

/// Returns the next step towards a cluster of all staying members with this number of `managers`.
pub fn next_step(members: &[Member], managers: usize) -> MembershipStep {
    if let Some(locked) = members.iter().position(|member| member.engine == EngineState::Locked) {
        return MembershipStep::Refuse(MembershipBlocker::Locked(locked));
    }
    if let Some(orphaned) =
        (members.iter()).position(|member| member.engine == EngineState::Orphaned && !member.votes())
    {
        return MembershipStep::Reset(orphaned);
    }
    if !members.iter().any(Member::leads) {
        return without_leader(members);
    }
    next_entry(members)
        .or_else(|| next_role(members, managers))
        .or_else(|| next_departure(members))
        .unwrap_or(MembershipStep::Done)
}

fn without_leader(members: &[Member]) -> MembershipStep {
    use EngineState::{Inactive, Silent};
    if members.iter().any(|member| !matches!(member.engine, Silent | Inactive)) {
        return MembershipStep::Wait(Pending::Leader);
    }
    if let Some(silent) = members.iter().position(|member| member.engine == Silent) {
        return MembershipStep::Refuse(MembershipBlocker::MayKnowCluster(silent));
    }
    match members.iter().position(Member::stays) {
        Some(first) => MembershipStep::CreateCluster(first),
        // No engine answers, which does not mean that the cluster no longer exists.
        None => MembershipStep::Wait(Pending::Leader),
    }
}

/// Returns the next step for hosts that are not fully in the cluster.
fn next_entry(members: &[Member]) -> Option<MembershipStep> {
    let mut outside = Vec::new();
    for (index, member) in members.iter().enumerate().filter(|(_, member)| member.stays()) {
        match (member.engine, member.node) {
            // The engine has lost its state, but the managers still count it as one of them. Demote
            // it first.
            (EngineState::Inactive | EngineState::Orphaned, _) if member.votes() => {
                return Some(demote(members, index));
            }
            (EngineState::Inactive, _) => outside.push(index),
            (EngineState::Pending | EngineState::Error, _) | (EngineState::Worker | EngineState::Manager, None) => {
                return Some(MembershipStep::Wait(Pending::Member(index)));
            }
            // The engine and the managers report different states, so one of them is not up to date
            // yet.
            (EngineState::Worker, Some(node)) if !matches!(node, NodeState::Worker { ready: true }) => {
                return Some(MembershipStep::Wait(Pending::Member(index)));
            }
            (EngineState::Manager, Some(node)) if !matches!(node, NodeState::Manager { reachable: true, .. }) => {
                return Some(MembershipStep::Wait(Pending::Member(index)));
            }
            _ => {}
        }
    }
    (!outside.is_empty()).then_some(MembershipStep::Join(outside))
}

/// Returns the next promotion or demotion. Promotes before it demotes, changes one manager at a
/// time, and demotes the leader last.
fn next_role(members: &[Member], managers: usize) -> Option<MembershipStep> {
    let staying = |member: &&Member| member.stays() && member.votes();
    let capable = members.iter().filter(|member| staying(member) || member.can_manage());
    let wanted = possible_managers(managers, capable.count());
    let working = members
        .iter()
        .filter(staying)
        .filter(|member| member.reachable())
        .count();
    if working < wanted
        && let Some(step) = next_promotion(members)
    {
        return Some(step);
    }
    if working == 0
        && let Some(last) = members.iter().position(|member| member.leads() && member.leaves)
    {
        return Some(MembershipStep::Refuse(MembershipBlocker::LastManager(last)));
    }
    let surplus = members.iter().filter(staying).count() > wanted;
    let goes = |member: &Member| member.own && member.votes() && (member.leaves || surplus);
    // Hoist may have no connection to the leader, as to a surplus host. It then needs another manager for its calls.
    let answers = |member: &Member| member.stays() && member.reachable() && member.engine == EngineState::Manager;
    let is_needed = |member: &Member| answers(member) && members.iter().filter(|other| answers(other)).count() == 1;
    // Demote unreachable managers first, then those that leave the cluster. Among equals, choose
    // the last.
    let able = members.iter().enumerate().rev().filter(|(_, member)| goes(member));
    let (first, _) =
        able.min_by_key(|(_, member)| (is_needed(member), member.leads(), member.reachable(), !member.leaves))?;
    let step = demote(members, first);
    match silent_manager(members) {
        // Demote the unreachable manager first. The majority then no longer depends on it.
        Some(silent) if matches!(step, MembershipStep::Refuse(MembershipBlocker::MajorityNeeds(_))) => {
            Some(demote(members, silent))
        }
        _ => Some(step),
    }
}

/// Returns the next promotion, if a worker can be promoted.
fn next_promotion(members: &[Member]) -> Option<MembershipStep> {
    let able = members.iter().enumerate().filter(|(_, member)| member.can_manage());
    let managers_in = |zone: Option<usize>| {
        let working = members.iter().filter(|other| other.stays() && other.reachable());
        working.filter(|other| other.zone == zone).count()
    };
    let (able, _) = able.min_by_key(|(_, member)| (managers_in(member.zone), member.joined_now))?;
    // Demote a silent manager first. With both counted, the majority would need one more reachable
    // manager.
    if let Some(silent) = silent_manager(members) {
        return Some(demote(members, silent));
    }
    let voters = members.iter().filter(|member| member.votes()).count();
    let reachable = members.iter().filter(|member| member.reachable()).count();
    // Once a second manager joins, the majority needs both. This is safe, because the cluster adds
    // a member only once it answers.
    (voters == 1 || reachable >= majority(voters + 1)).then_some(MembershipStep::Promote(able))
}

fn silent_manager(members: &[Member]) -> Option<usize> {
    members
        .iter()
        .position(|member| member.own && member.votes() && !member.reachable())
}

fn demote(members: &[Member], index: usize) -> MembershipStep {
    if matches!(members[index].node, Some(NodeState::Demoted { .. })) {
        return MembershipStep::Wait(Pending::Member(index));
    }
    let voters = members.iter().filter(|member| member.votes()).count();
    let others = members
        .iter()
        .enumerate()
        .filter(|(other, member)| *other != index && member.reachable());
    match others.count() {
        0 => MembershipStep::Refuse(MembershipBlocker::LastManager(index)),
        left if left >= majority(voters - 1) => MembershipStep::Demote(index),
        _ => MembershipStep::Refuse(MembershipBlocker::MajorityNeeds(index)),
    }
}

fn next_departure(members: &[Member]) -> Option<MembershipStep> {
    let leaves = |member: &Member| member.own && member.leaves && member.node.is_some() && !member.votes();
    members.iter().position(leaves).map(MembershipStep::Leave)
}

#[cfg(test)]
mod tests;
