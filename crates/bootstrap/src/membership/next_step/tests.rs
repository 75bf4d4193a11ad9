use super::*;

const ENGINES: [EngineState; 8] = [
    EngineState::Silent,
    EngineState::Inactive,
    EngineState::Pending,
    EngineState::Worker,
    EngineState::Manager,
    EngineState::Error,
    EngineState::Locked,
    EngineState::Orphaned,
];

/// The states of all nodes but the leader, in a cluster that has one.
const FOLLOWERS: [Option<NodeState>; 8] = [
    None,
    Some(NodeState::Worker { ready: true }),
    Some(NodeState::Worker { ready: false }),
    Some(NodeState::Promoted),
    Some(NodeState::Manager {
        reachable: true,
        leader: false,
    }),
    Some(NodeState::Manager {
        reachable: false,
        leader: false,
    }),
    Some(NodeState::Demoted { reachable: true }),
    Some(NodeState::Demoted { reachable: false }),
];

const LEADER: NodeState = NodeState::Manager {
    reachable: true,
    leader: true,
};

fn member(engine: EngineState, node: Option<NodeState>) -> Member {
    Member {
        engine,
        node,
        own: true,
        leaves: false,
        joined_now: false,
        zone: None,
    }
}

fn leader() -> Member {
    member(EngineState::Manager, Some(LEADER))
}

fn manager() -> Member {
    let node = NodeState::Manager {
        reachable: true,
        leader: false,
    };
    member(EngineState::Manager, Some(node))
}

fn worker() -> Member {
    member(EngineState::Worker, Some(NodeState::Worker { ready: true }))
}

fn outside() -> Member {
    member(EngineState::Inactive, None)
}

fn silent_manager() -> Member {
    let node = NodeState::Manager {
        reachable: false,
        leader: false,
    };
    member(EngineState::Silent, Some(node))
}

fn leaving(member: Member) -> Member {
    Member { leaves: true, ..member }
}

/// Returns every combination of an engine's own state and the managers' view of it.
fn members(nodes: &[Option<NodeState>]) -> Vec<Member> {
    let pairs = nodes
        .iter()
        .flat_map(|node| ENGINES.iter().map(|engine| member(*engine, *node)));
    pairs.collect()
}

/// Calls `check` with every combination of `count` more members of these kinds, in any order.
fn each_choice(kinds: &[Member], count: usize, chosen: &mut Vec<Member>, check: &mut impl FnMut(&[Member])) {
    if count == 0 {
        return check(chosen);
    }
    for (first, kind) in kinds.iter().enumerate() {
        chosen.push(*kind);
        each_choice(&kinds[first..], count - 1, chosen, check);
        chosen.pop();
    }
}

fn voters(members: &[Member]) -> (usize, usize) {
    let voters = members.iter().filter(|member| member.votes());
    (
        voters.clone().count(),
        voters.filter(|member| member.reachable()).count(),
    )
}

/// Checks that the next step keeps the majority, even if the affected host fails during the step.
fn check_safety(members: &[Member], managers: usize) {
    let (voters, reachable) = voters(members);
    let led = members.iter().any(Member::leads);
    if led && reachable < majority(voters) {
        // Without a majority, a cluster has no leader.
        return;
    }
    let step = next_step(members, managers);
    let safe = match &step {
        MembershipStep::CreateCluster(_) => members.iter().all(|member| *member == outside()),
        MembershipStep::Join(joining) => {
            (joining.iter()).all(|index| !members[*index].votes() && members[*index].engine == EngineState::Inactive)
        }
        MembershipStep::Reset(index) => {
            !members[*index].votes() && (led || members[*index].engine == EngineState::Orphaned)
        }
        MembershipStep::Leave(index) => !members[*index].votes() && led,
        MembershipStep::Promote(index) => {
            members[*index].can_manage() && (voters == 1 || reachable >= majority(voters + 1))
        }
        MembershipStep::Demote(index) => {
            let left = reachable - usize::from(members[*index].reachable());
            voters > 1 && left >= majority(voters - 1)
        }
        MembershipStep::Wait(_) | MembershipStep::Refuse(_) => true,
        MembershipStep::Done => !members.iter().any(|member| member.leaves && member.node.is_some()),
    };
    assert!(safe, "{step:?} for {managers} managers of {members:#?}");
}

#[test]
fn cluster_without_answers_waits_for_a_leader() {
    assert_eq!(next_step(&[], 3), MembershipStep::Wait(Pending::Leader));
    assert_eq!(
        next_step(&[leaving(outside())], 3),
        MembershipStep::Wait(Pending::Leader)
    );
}

#[test]
fn steps_keep_the_majority_of_up_to_five_hosts() {
    let followers = members(&FOLLOWERS);
    for hosts in 1..=5 {
        let managers = [1, 3, 5][hosts % 3];
        // Without a leader, the managers' view of the nodes is unknown.
        each_choice(&members(&[None]), hosts, &mut Vec::new(), &mut |members| {
            check_safety(members, managers)
        });
        for leader in members(&[Some(LEADER)]) {
            each_choice(&followers, hosts - 1, &mut vec![leader], &mut |members| {
                check_safety(members, managers)
            });
        }
    }
}

#[test]
fn steps_keep_the_majority_while_hosts_leave() {
    let both = |kinds: Vec<Member>| {
        kinds
            .into_iter()
            .flat_map(|kind| [kind, leaving(kind)])
            .collect::<Vec<_>>()
    };
    let followers = both(members(&FOLLOWERS));
    for hosts in 1..=3 {
        for leader in both(members(&[Some(LEADER)])) {
            for managers in [1, 3] {
                each_choice(&followers, hosts - 1, &mut vec![leader], &mut |members| {
                    check_safety(members, managers)
                });
            }
        }
    }
}

/// Applies a step in which nothing fails. If the leader is demoted, the first reachable manager
/// becomes the new one.
fn carry_out(members: &mut [Member], step: &MembershipStep) {
    match step {
        MembershipStep::CreateCluster(index) => members[*index] = leader(),
        MembershipStep::Join(joining) => joining.iter().for_each(|index| members[*index] = worker()),
        MembershipStep::Reset(index) => members[*index] = outside(),
        MembershipStep::Leave(index) => members[*index] = leaving(outside()),
        MembershipStep::Promote(index) => members[*index] = manager(),
        MembershipStep::Demote(index) => {
            let before = members[*index];
            members[*index] = Member {
                engine: match before.engine {
                    EngineState::Manager => EngineState::Worker,
                    other => other,
                },
                node: Some(NodeState::Worker {
                    ready: before.reachable(),
                }),
                ..before
            };
            if before.leads() {
                let next = members.iter_mut().find(|member| member.reachable()).unwrap();
                next.node = Some(LEADER);
            }
        }
        MembershipStep::Wait(_) | MembershipStep::Refuse(_) | MembershipStep::Done => unreachable!("{step:?}"),
    }
}

/// Returns all steps from these members on, and the final members.
fn steps(mut members: Vec<Member>, managers: usize) -> (Vec<MembershipStep>, Vec<Member>) {
    let mut steps = Vec::new();
    while steps.len() < 30 {
        let step = next_step(&members, managers);
        if step == MembershipStep::Done {
            return (steps, members);
        }
        carry_out(&mut members, &step);
        steps.push(step);
    }
    panic!("no end after {steps:?}");
}

#[test]
fn every_pool_reaches_its_number_of_managers() {
    let kinds = [
        outside(),
        worker(),
        manager(),
        silent_manager(),
        leaving(worker()),
        leaving(manager()),
    ];
    for hosts in 1..=5 {
        for managers in 1..=5 {
            for first in [leader(), leaving(leader())] {
                each_choice(&kinds, hosts - 1, &mut vec![first], &mut |members| {
                    let (all, reachable) = voters(members);
                    let stay = members
                        .iter()
                        .filter(|member| member.stays() && **member != silent_manager())
                        .count();
                    if reachable < majority(all) || stay == 0 || (reachable == 1 && first.leaves) {
                        return;
                    }
                    let (_, settled) = steps(members.to_vec(), managers);
                    let (voters, reachable) = voters(&settled);
                    assert!(reachable >= majority(voters), "{members:?}");
                    assert!(
                        voters <= managers.max(1),
                        "{voters} managers, not {managers}, of {members:?}"
                    );
                    assert!(
                        reachable >= possible_managers(managers, stay).min(stay) || voters > reachable,
                        "{members:?}"
                    );
                });
            }
        }
    }
}

#[test]
fn new_pool_adds_one_manager_at_a_time() {
    let (steps, _) = steps(vec![outside(); 3], 3);
    assert_eq!(
        steps,
        [
            MembershipStep::CreateCluster(0),
            MembershipStep::Join(vec![1, 2]),
            MembershipStep::Promote(1),
            MembershipStep::Promote(2)
        ]
    );
}

#[test]
fn existing_worker_is_promoted_before_a_new_one() {
    let new = Member {
        joined_now: true,
        ..worker()
    };
    assert_eq!(next_step(&[leader(), new, worker()], 3), MembershipStep::Promote(2));
}

#[test]
fn leaving_manager_without_replacement_reduces_three_to_one() {
    let (steps, _) = steps(vec![manager(), leaving(leader()), manager()], 3);
    assert_eq!(
        steps,
        [
            MembershipStep::Demote(2),
            MembershipStep::Demote(1),
            MembershipStep::Leave(1)
        ]
    );
}

#[test]
fn last_manager_is_one_that_hoist_reaches() {
    let unreached = member(EngineState::Silent, Some(LEADER));
    let (steps, _) = steps(vec![manager(), manager(), unreached], 1);
    assert_eq!(steps, [MembershipStep::Demote(1), MembershipStep::Demote(2)]);
}

#[test]
fn spare_worker_is_promoted_before_a_manager_leaves() {
    let (steps, _) = steps(vec![leaving(leader()), manager(), manager(), worker()], 3);
    assert_eq!(
        steps,
        [
            MembershipStep::Promote(3),
            MembershipStep::Demote(0),
            MembershipStep::Leave(0)
        ]
    );
}

#[test]
fn silent_manager_is_demoted_only_if_replaceable() {
    assert_eq!(
        next_step(&[leader(), manager(), silent_manager()], 3),
        MembershipStep::Done
    );
    let (steps, _) = steps(vec![leader(), manager(), silent_manager(), worker()], 3);
    assert_eq!(steps, [MembershipStep::Demote(2), MembershipStep::Promote(3)]);
}

#[test]
fn no_cluster_is_created_if_a_silent_host_may_have_one() {
    let silent = member(EngineState::Silent, None);
    assert_eq!(
        next_step(&[outside(), silent], 1),
        MembershipStep::Refuse(MembershipBlocker::MayKnowCluster(1))
    );
    let lost = member(EngineState::Error, None);
    assert_eq!(next_step(&[outside(), lost], 1), MembershipStep::Wait(Pending::Leader));
}

#[test]
fn last_manager_cannot_leave() {
    let silent = member(EngineState::Silent, Some(NodeState::Worker { ready: false }));
    assert_eq!(
        next_step(&[leaving(leader()), silent], 1),
        MembershipStep::Refuse(MembershipBlocker::LastManager(0))
    );
}

#[test]
fn nodes_outside_the_pool_count_for_the_majority() {
    let foreign = Member {
        own: false,
        ..silent_manager()
    };
    // The group has three members and one is silent, so both remaining managers are needed.
    let step = next_step(&[leader(), manager(), foreign], 1);
    assert_eq!(step, MembershipStep::Refuse(MembershipBlocker::MajorityNeeds(1)));
}

#[test]
fn manager_count_is_odd_if_hosts_are_missing() {
    let possible = |wanted| [1, 2, 3, 4, 5].map(|hosts| possible_managers(wanted, hosts));
    assert_eq!(possible(1), [1; 5]);
    assert_eq!(possible(2), [1, 2, 2, 2, 2]);
    assert_eq!(possible(3), [1, 1, 3, 3, 3]);
    assert_eq!(possible(5), [1, 1, 3, 3, 5]);
}

#[test]
fn next_manager_is_in_the_zone_with_the_fewest() {
    let members = [(leader(), 0), (worker(), 0), (manager(), 1), (worker(), 2)];
    let members = members.map(|(member, zone)| Member {
        zone: Some(zone),
        ..member
    });
    assert_eq!(next_step(&members, 3), MembershipStep::Promote(3));
}
