//! Decides about members that can return to the cluster only by leaving it and joining it again.
//!
//! Leaving stops the replicas of a host and deletes its node, so the operator has to ask for it. A
//! join or promotion that Hoist itself has begun needs no consent to be repeated.

use super::next_step::{EngineState, NodeState};
use super::observe::{Membership, Participant};
use crate::BootstrapError;
use hoist_engine::cluster::SwarmState;
use hoist_engine::labels;

/// Marks the hosts that have to join again, if that is `allowed`.
///
/// # Errors
///
/// [`BootstrapError::MustRejoin`] if it is not.
pub(super) fn decide(
    membership: &mut Membership,
    hosts: &[Participant<'_>],
    allowed: bool,
) -> Result<(), BootstrapError> {
    // Without a leader, no nodes are known. The only host of a cluster needs no address.
    if membership.nodes.len() < 2 {
        return Ok(());
    }
    for (member, identity) in membership.members.iter_mut().zip(&membership.identities) {
        let host = hosts.iter().find(|host| host.name == identity.name);
        let node = membership
            .nodes
            .iter()
            .find(|node| identity.node.as_ref() == Some(&node.id));
        let (Some(host), Some(node), Some(state)) = (host, node, &identity.state) else {
            continue;
        };
        if member.joined_now || member.node == Some(NodeState::Promoted) || !node.labels.contains_key(labels::HOST) {
            continue;
        }
        match blocker(state, host.address, member.engine == EngineState::Orphaned) {
            None => {}
            Some(_) if allowed => member.engine = EngineState::Orphaned,
            Some((reason, alternative)) => {
                return Err(BootstrapError::MustRejoin {
                    host: host.name.to_owned(),
                    reason,
                    alternative,
                });
            }
        }
    }
    Ok(())
}

/// Returns why an engine cannot take part in its cluster, and an alternative remedy. `given_up`
/// means that waiting has not helped.
fn blocker(state: &SwarmState, address: &str, given_up: bool) -> Option<(String, Option<String>)> {
    if let Some(old) = state.former_address(address) {
        let alternative = format!(
            "give the machine the address {old} again, or set it as `private_address` if the machine still has it"
        );
        return Some((
            format!("its address has changed from {old} to {address}"),
            Some(alternative),
        ));
    }
    match state {
        _ if state.certificate_expired() => Some(("its cluster certificate has expired".to_owned(), None)),
        SwarmState::Degraded { state, reason, .. } if given_up => {
            let reason = if reason.is_empty() {
                "it finds no manager"
            } else {
                reason
            };
            let alternative = "check that the host reaches port 2377 of the managers".to_owned();
            Some((format!("its engine is in state `{state}`: {reason}"), Some(alternative)))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_lasting_obstacles_need_a_new_join() {
        for (state, message, address, given_up, expected) in [
            ("pending", "", "10.0.0.5", false, None),
            ("pending", "", "db.example.org", false, None),
            (
                "pending",
                "",
                "10.0.0.5",
                true,
                Some("its engine is in state `pending`: it finds no manager"),
            ),
            (
                "error",
                "no space",
                "10.0.0.5",
                true,
                Some("its engine is in state `error`: no space"),
            ),
            (
                "error",
                "x509: certificate has expired",
                "10.0.0.5",
                false,
                Some("its cluster certificate has expired"),
            ),
            (
                "pending",
                "",
                "10.0.0.6",
                false,
                Some("its address has changed from 10.0.0.5 to 10.0.0.6"),
            ),
        ] {
            let state = SwarmState::Degraded {
                state: state.into(),
                reason: message.into(),
                node_id: "n1".into(),
                node_address: "10.0.0.5".into(),
                managers: Vec::new(),
            };
            assert_eq!(
                blocker(&state, address, given_up).map(|found| found.0).as_deref(),
                expected
            );
        }
    }
}
