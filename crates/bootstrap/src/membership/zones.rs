//! Finds the availability zones of a cluster's members.

use indexmap::IndexSet;

use super::observe::Membership;
use crate::ReadyHost;
use hoist_compose::model::ZONE_LABEL;
use hoist_engine::observation::ObservedNode;

impl Membership {
    /// Takes the zones from the nodes, or from `hosts`, whose new nodes have no labels yet.
    pub(super) fn with_zones(mut self, hosts: &[ReadyHost]) -> Membership {
        let mut zones = IndexSet::new();
        for (member, identity) in self.members.iter_mut().zip(&self.identities) {
            let of_host = hosts
                .iter()
                .find(|ready| ready.host.name == identity.name)
                .map(|ready| &ready.host.labels);
            let labels = of_host.or(ObservedNode::of_host(&self.nodes, &identity.name).map(|node| &node.labels));
            member.zone = labels.and_then(|labels| Some(zones.insert_full(labels.get(ZONE_LABEL)?.clone()).0));
        }
        self
    }
}
