//! Defines the networks of the ingress: one between listeners and routers, and one for each project
//! between the routers and its replicas. Replicas of different projects share none.

use std::collections::HashMap;

use super::NAME;
use super::error::IngressError;
use super::system::system_labels;
use crate::resources::mtu;
use crate::{NetworkPlan, digest};
use hoist_compose::Project;
use hoist_engine::models;

/// Returns the name of the network on which the routers reach the replicas of a project.
pub fn network_of(project: &str) -> String {
    // Swarm allows 63 characters. The digest distinguishes truncated names.
    let stem: String = project.chars().take(32).collect();
    let digest: String = digest::of(&project).chars().take(16).collect();
    format!("{NAME}_{stem}_{digest}")
}

/// Returns a network of the ingress. Only Swarm services can join it. `mtu`: the MTU between the
/// hosts.
pub fn network(name: &str, encrypt: bool, mtu: u32) -> NetworkPlan {
    let mut request = models::NetworkCreateRequest {
        name: name.to_owned(),
        driver: Some("overlay".to_owned()),
        options: encrypt.then(|| HashMap::from([("encrypted".to_owned(), String::new())])),
        labels: Some(system_labels()),
        ..Default::default()
    };
    mtu::apply(&mut request, mtu);
    NetworkPlan {
        name: name.to_owned(),
        host: None,
        request,
        replaces: None,
    }
}

/// Checks that the file neither joins nor creates a network of the ingress.
pub(super) fn check(project: &Project) -> Result<(), IngressError> {
    for (key, network) in &project.networks {
        // Swarm ignores the case of names.
        let name = network.name.to_lowercase();
        if name == NAME || name.starts_with(&format!("{NAME}_")) {
            return Err(IngressError::ReservedNetwork {
                key: key.clone(),
                name: network.name.clone(),
            });
        }
    }
    Ok(())
}
