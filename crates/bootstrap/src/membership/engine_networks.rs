//! Gives the networks that engines create for a cluster the MTU of the hosts: `docker_gwbridge` on
//! each host, and the `ingress` network of the routing mesh.
//!
//! Engines create both with 1500 bytes and cannot change them. So Hoist acts only before anything
//! uses them.

use std::collections::HashMap;
use std::time::Duration;

use crate::ReadyHost;
use hoist_engine::error::unless_missing;
use hoist_engine::models::NetworkCreateRequest;
use hoist_engine::networks::{DEFAULT_MTU, GATEWAY_BRIDGE, MTU_OPTION};
use hoist_engine::observation::{ObservedNetwork, ObservedNode};
use hoist_engine::{Engine, EngineError, RetryPolicy, labels, retry};

/// An engine removes its own copy of the ingress network in the background. Until then, the name is
/// taken.
const NAME_TAKEN: RetryPolicy = RetryPolicy {
    first: Duration::from_millis(100),
    longest: Duration::from_millis(500),
    attempts: 150,
    limit: Duration::from_secs(60),
};

/// Creates the bridge through which containers of overlay networks reach the outside, if the
/// engine's default does not fit. An engine that joins a cluster uses an existing one.
pub(super) async fn create_gateway_bridge(host: &ReadyHost) -> Result<(), EngineError> {
    let mtu = host.cluster_mtu().into_iter().chain(host.facts.outbound_mtu()).min();
    let Some(mtu) = mtu.filter(|mtu| *mtu < DEFAULT_MTU) else {
        return Ok(());
    };
    let existing = host.engine.networks(&[]).await?;
    if existing.iter().any(|found| found.name == GATEWAY_BRIDGE) {
        return Ok(());
    }
    // Apart from the MTU, these are the engine's own options (*libnetwork*: `createGWNetwork`).
    // Without `enable_icc=false`, containers of different networks would reach each other.
    let options = [
        ("com.docker.network.bridge.name", GATEWAY_BRIDGE),
        ("com.docker.network.bridge.enable_icc", "false"),
        ("com.docker.network.bridge.enable_ip_masquerade", "true"),
        (MTU_OPTION, &mtu.to_string()),
    ];
    let request = NetworkCreateRequest {
        name: GATEWAY_BRIDGE.to_owned(),
        driver: Some("bridge".to_owned()),
        enable_ipv6: Some(false),
        options: Some(options.map(|(key, value)| (key.to_owned(), value.to_owned())).into()),
        ..NetworkCreateRequest::default()
    };
    host.engine.create_network(request).await.map(drop)
}

/// Replaces the ingress network of a new cluster if it needs another MTU: `wanted`, or the least one
/// of the hosts.
///
/// A cluster is new while it has one node, which Hoist has not labelled yet, and no services. Hosts
/// join and get their labels only after this step, so the next run completes an interrupted one.
pub(super) async fn fit_ingress_network(
    manager: &Engine,
    nodes: &[ObservedNode],
    hosts: &[ReadyHost],
    wanted: Option<u32>,
) -> Result<(), EngineError> {
    let least = || (hosts.iter().filter_map(ReadyHost::cluster_mtu)).fold(DEFAULT_MTU, u32::min);
    let mtu = wanted.unwrap_or_else(least);
    let is_new = matches!(nodes, [only] if !only.labels.contains_key(labels::HOST));
    if mtu == DEFAULT_MTU || !is_new || !manager.services(&[]).await?.is_empty() {
        return Ok(());
    }
    let mut networks = manager.networks(&[]).await?;
    networks.retain(ObservedNetwork::is_ingress);
    // One with an MTU was created by an operator, or by an earlier run.
    if networks.iter().any(|found| found.mtu().is_some()) {
        return Ok(());
    }
    for found in &networks {
        // After an interruption, the list may still have the engine's copy of a removed network.
        unless_missing(manager.remove_network(&found.id).await)?;
    }
    let request = NetworkCreateRequest {
        name: "ingress".to_owned(),
        driver: Some("overlay".to_owned()),
        ingress: Some(true),
        options: Some(HashMap::from([(MTU_OPTION.to_owned(), mtu.to_string())])),
        ..NetworkCreateRequest::default()
    };
    let create = || manager.create_network(request.clone());
    retry(NAME_TAKEN, EngineError::is_conflict, create).await.map(drop)
}
