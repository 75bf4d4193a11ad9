//! Determines the labels of a host's node: its pool and group, the group's own labels, and the
//! bootstrap digest.

use std::collections::BTreeSet;

use crate::{BootstrapError, ReadyHost};
use hoist_base::difference::{Consequence, Difference};
use hoist_engine::labels;
use hoist_engine::nodes::NodeChange;
use hoist_engine::observation::ObservedNode;
use hoist_hosts::Host;
use hoist_hosts::ssh::KnownMachine;

/// Lists the group labels that Hoist set on a node, so that Hoist can remove those that the group
/// no longer has.
const GROUP_LABELS: &str = "dev.hoist.group-labels";

/// Compares the labels of a host's group with its node. Labels that an operator has added do not
/// count.
pub fn label_differences(host: &Host, node: &ObservedNode) -> Vec<Difference> {
    let before = node.labels.get(GROUP_LABELS).map(String::as_str).unwrap_or_default();
    let names: BTreeSet<&str> = before
        .split(',')
        .chain(host.labels.keys().map(String::as_str))
        .collect();
    let differences = names.into_iter().filter_map(|name| {
        let [old, new] = [&node.labels, &host.labels].map(|labels| match labels.get(name).map(String::as_str) {
            Some("") => "\"\"",
            value => value.unwrap_or_default(),
        });
        Difference::between(&format!("labels.{name}"), old, new, Consequence::ChangedInPlace)
    });
    differences.collect()
}

/// Fails if the cluster knows the host's machine by another name.
///
/// Services with local volumes are pinned to the name of their host. If a machine took the name of
/// another one, they would start there without their data.
///
/// # Errors
///
/// [`BootstrapError::OtherName`].
pub fn check_name(host: &Host, node: &ObservedNode) -> Result<(), BootstrapError> {
    match node.labels.get(labels::HOST) {
        Some(name) if *name != host.name => Err(BootstrapError::OtherName {
            host: host.name.clone(),
            address: host.login.address.clone(),
            name: name.clone(),
        }),
        _ => Ok(()),
    }
}

/// Returns the labels to set on the host's node and to remove from it.
pub(super) fn label_change(host: &ReadyHost, node: &ObservedNode) -> NodeChange {
    let group_labels: Vec<&str> = host.host.labels.keys().map(String::as_str).collect();
    let mut wanted = host.host.labels.clone();
    wanted.extend(host.bootstrap_labels.clone());
    wanted.extend(KnownMachine::of_host(&host.host).map(|machine| (labels::MACHINE.to_owned(), machine.label())));
    wanted.extend(host.cluster_mtu().map(|mtu| (labels::MTU.to_owned(), mtu.to_string())));
    for (name, value) in [
        (labels::POOL, host.host.pool.as_str()),
        (labels::GROUP, host.host.group.as_str()),
        (labels::HOST, host.host.name.as_str()),
        (labels::IPVS, if host.facts.ipvs { "true" } else { "false" }),
        (labels::ESP, if host.facts.esp { "true" } else { "false" }),
        (GROUP_LABELS, &group_labels.join(",")),
    ] {
        wanted.insert(name.to_string(), value.to_string());
    }
    let before = node.labels.get(GROUP_LABELS).map(String::as_str).unwrap_or_default();
    NodeChange {
        remove_labels: before
            .split(',')
            .chain([labels::LEAVING])
            .filter(|name| !wanted.contains_key(*name) && node.labels.contains_key(*name))
            .map(str::to_string)
            .collect(),
        set_labels: wanted
            .into_iter()
            .filter(|(name, value)| node.labels.get(name) != Some(value))
            .collect(),
        ..NodeChange::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{test_node, test_ready_host};

    #[test]
    fn node_cannot_change_its_host_name() {
        let host = test_ready_host().host;
        let mut node = test_node();
        node.labels.remove(labels::HOST);
        assert!(check_name(&host, &node).is_ok());
        node.labels.insert(labels::HOST.to_owned(), host.name.clone());
        assert!(check_name(&host, &node).is_ok());
        node.labels.insert(labels::HOST.to_owned(), "web-9".to_owned());
        let error = check_name(&host, &node).unwrap_err();
        assert!(error.to_string().contains("is host `web-9` of the cluster"), "{error}");
    }

    #[test]
    fn host_labels_are_applied_once() {
        let mut host = test_ready_host();
        host.host.labels.insert("tier".to_string(), "web".to_string());
        let mut node = test_node();
        let change = label_change(&host, &node);
        assert_eq!(change.set_labels["tier"], "web");
        assert_eq!(change.set_labels[labels::HOST], "web-1");
        node.labels.extend(change.set_labels);
        assert_eq!(label_differences(&host.host, &node), []);
        assert_eq!(label_change(&host, &node), NodeChange::default());
    }

    #[test]
    fn removed_group_label_is_deleted_and_others_are_kept() {
        let mut host = test_ready_host();
        host.host.labels.insert("tier".to_string(), "web".to_string());
        let mut node = test_node();
        node.labels = label_change(&host, &node).set_labels;
        node.labels.insert("custom".to_string(), "value".to_string());
        host.host.labels.clear();
        let change = label_change(&host, &node);
        assert_eq!(
            label_differences(&host.host, &node)[0].to_string(),
            "labels.tier: web → (not set)"
        );
        assert_eq!(change.remove_labels, ["tier"]);
        assert_eq!(change.set_labels[GROUP_LABELS], "");
    }
}
