//! Plans the order of host updates that restart the engine, and describes their effect on services.

use super::draining::{Draining, draining};
use crate::Note;
use hoist_compose::model::{HostOrder, HostUpdates};
use hoist_engine::Observation;
use hoist_engine::observation::ObservedNode;

/// Returns the hosts in groups, which are updated one after another. `hosts`: in the order of the
/// file.
///
/// Workers are updated in groups of `parallelism`, managers one at a time, and the leader last. So
/// three or more managers keep their majority during an update.
pub fn turns<'a>(hosts: &[&'a str], nodes: &[ObservedNode], pace: &HostUpdates) -> Vec<Vec<&'a str>> {
    let node = |host: &str| ObservedNode::of_host(nodes, host);
    let manages = |host: &str| node(host).is_some_and(|node| node.manager);
    let rank = |host: &&str| match node(host) {
        Some(node) if node.leader => 2,
        Some(node) if node.manager && pace.order == HostOrder::WorkersFirst => 1,
        _ => 0,
    };
    let mut sorted = hosts.to_vec();
    sorted.sort_by_key(rank);
    let most = pace.max_unavailable.unwrap_or(pace.parallelism).min(pace.parallelism);
    let most = usize::try_from(most).unwrap_or(usize::MAX).max(1);
    let mut turns: Vec<Vec<&str>> = Vec::new();
    for host in sorted {
        match turns.last_mut() {
            Some(turn) if turn.len() < most && !manages(host) && !turn.iter().any(|other| manages(other)) => {
                turn.push(host)
            }
            _ => turns.push(vec![host]),
        }
    }
    turns
}

/// Returns why the engines of the group `turn` must not stop now. `None` if they can.
pub fn blocker(turn: &[&str], nodes: &[ObservedNode], pace: &HostUpdates) -> Option<String> {
    let stops = |node: &&ObservedNode| turn.contains(&node.host_name());
    let down: Vec<&ObservedNode> = nodes.iter().filter(|node| !node.ready && !stops(node)).collect();
    let names: Vec<String> = down.iter().map(|node| format!("`{}`", node.host_name())).collect();
    let silent = match &names[..] {
        [name] => format!("host {name} does not answer"),
        _ => format!("hosts {} do not answer", names.join(", ")),
    };
    let managers = nodes.iter().filter(|node| node.manager).count();
    let left = nodes.iter().filter(|node| node.manager && node.ready && !stops(node));
    // A single manager has no majority to lose: the cluster waits until it is back.
    if managers > 1 && !down.is_empty() && left.count() <= managers / 2 {
        return Some(format!(
            "{silent}, and if this host stopped too, the cluster would lose the majority of its managers"
        ));
    }
    let most = usize::try_from(pace.max_unavailable.unwrap_or(pace.parallelism)).unwrap_or(usize::MAX);
    (!down.is_empty() && down.len() + turn.len() > most).then(|| {
        format!(
            "{silent}, and at most {most} {} may be unavailable at the same time (`x-pool.host_updates.max_unavailable`)",
            if most == 1 { "host" } else { "hosts" }
        )
    })
}

/// Returns the plan's notes about hosts whose engine may have to restart. `hosts`: in the order of
/// the file.
pub fn notes(hosts: &[&str], observed: &Observation, pace: &HostUpdates, all_at_once: bool) -> Vec<Note> {
    let Some(cluster) = observed.cluster.as_ref() else {
        return Vec::new();
    };
    let members: Vec<&str> = (hosts.iter().copied())
        .filter(|host| cluster.nodes.iter().any(|node| node.host_name() == *host))
        .collect();
    if members.is_empty() {
        return Vec::new();
    }
    if all_at_once {
        let names = members.join(", ");
        return vec![Note::of(format!(
            "these engines may restart at the same time, which stops everything on them: {names}"
        ))];
    }
    let turns = turns(&members, &cluster.nodes, pace);
    let order: Vec<String> = turns.iter().map(|turn| turn.join(" and ")).collect();
    let mut notes = Vec::new();
    if turns.len() > 1 {
        notes.push(Note::of(format!(
            "if engines have to restart, they restart in this order, each after the previous one serves again: {}",
            order.join(", ")
        )));
    }
    for host in turns.into_iter().flatten() {
        let found = draining(host, &cluster.nodes, &observed.services, &observed.tasks, &[]);
        notes.extend(
            effect(&found, pace.drain).map(|effect| Note::of(format!("if the engine of `{host}` restarts, {effect}"))),
        );
    }
    notes
}

/// Returns the effect of a restart on the replicas of a host, as the end of a sentence. `None` if
/// there are no replicas.
fn effect(found: &Draining, drain: bool) -> Option<String> {
    let moves = found.moves.iter().filter(|one| drain && one.overlap.is_ok());
    let moves = moves.map(|one| match one.here {
        1 => format!("1 replica of {} moves to another host first", one.service),
        here => format!("{here} replicas of {} move to other hosts first", one.service),
    });
    let gaps = found.moves.iter().filter(|one| !drain || one.overlap.is_err());
    let gaps = gaps.map(|one| match one.running.saturating_sub(one.here) {
        0 => format!("service {} is briefly unavailable", one.service),
        left => format!("{left} of {} replicas of {} keep running", one.running, one.service),
    });
    let stays = (found.stays.iter().filter(|stay| stay.stops))
        .map(|stay| format!("{} is briefly unavailable ({})", stay.what, stay.why));
    let all: Vec<String> = moves.chain(gaps).chain(stays).collect();
    (!all.is_empty()).then(|| all.join("; "))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Parses nodes: `a*` is the leader, `b+` a manager and `c` a worker. A `!` at the end means
    /// that the node is down.
    fn nodes(text: &str) -> Vec<ObservedNode> {
        let node = |word: &str| ObservedNode {
            name: word.trim_end_matches(['*', '+', '!']).to_owned(),
            leader: word.contains('*'),
            manager: word.contains(['*', '+']),
            ready: !word.contains('!'),
            active: true,
            ..ObservedNode::default()
        };
        text.split(' ').map(node).collect()
    }

    fn pace(order: HostOrder, parallelism: u32) -> HostUpdates {
        HostUpdates {
            order,
            parallelism,
            ..HostUpdates::default()
        }
    }

    #[test]
    fn workers_are_updated_first_and_the_leader_last() {
        let nodes = nodes("a* b+ c d+ e");
        let hosts = ["a", "b", "c", "d", "e"];
        let order = |order, parallelism| {
            let turns = turns(&hosts, &nodes, &pace(order, parallelism));
            turns.iter().map(|turn| turn.join("+")).collect::<Vec<_>>().join(" ")
        };
        assert_eq!(order(HostOrder::WorkersFirst, 1), "c e b d a");
        assert_eq!(order(HostOrder::AsListed, 1), "b c d e a");
        // Managers are updated one at a time, regardless of `parallelism`.
        assert_eq!(order(HostOrder::WorkersFirst, 3), "c+e b d a");
        assert_eq!(order(HostOrder::AsListed, 3), "b c d e a");
        let few = HostUpdates {
            max_unavailable: Some(1),
            ..pace(HostOrder::WorkersFirst, 3)
        };
        assert_eq!(turns(&hosts, &nodes, &few).len(), 5);
    }

    #[test]
    fn host_update_is_refused_while_another_host_is_down() {
        let allowed = |text: &str, turn: &str, most| {
            let pace = HostUpdates {
                max_unavailable: most,
                ..HostUpdates::default()
            };
            blocker(&[turn], &nodes(text), &pace).is_none()
        };
        assert!(allowed("a* b+ c+", "b", None));
        assert!(allowed("a*", "a", None));
        assert!(!allowed("a* b+ c+ d!", "b", None));
        assert!(allowed("a* b+ c+ d!", "b", Some(2)));
        // No setting allows the loss of the majority.
        assert!(!allowed("a* b+ c+!", "b", Some(3)));
        // The previous run stopped the engine of this host, so the host is next.
        assert!(allowed("a* b+! c+", "b", None));
    }
}
