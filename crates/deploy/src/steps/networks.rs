//! Creates networks, and connects containers to those of a cluster.
//!
//! Each host has its own copy of a cluster network while it has containers in it. The host removes
//! this copy in the background, some time after the last of them.

use std::collections::HashMap;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::Instant;

use crate::error::StepError;
use crate::step_context::StepContext;
use hoist_engine::error::Logged;
use hoist_engine::{Engine, EngineError, Engines, RetryPolicy, labels, models, retry};
use hoist_plan::NetworkPlan;

/// Interval between two queries.
const PAUSE: Duration = Duration::from_millis(100);
/// How long the cluster may take to set up a network, and a host to remove its copy.
const LIMIT: Duration = Duration::from_secs(30);
/// Time limit for a host, which may be down.
const ANSWER: Duration = Duration::from_secs(5);
/// How long a container waits for its host to remove an unused copy of a network.
const UNUSED_COPY: Duration = Duration::from_secs(5);
/// Retries for a container that starts while its host removes the copy of a network. An attachment
/// that times out costs 20 s and two attempts: the engine remembers it, and answers the next start
/// with "network not found".
const COPY_REMOVED: RetryPolicy = RetryPolicy {
    first: Duration::from_millis(500),
    longest: Duration::from_secs(2),
    attempts: 6,
    limit: Duration::from_secs(90),
};

/// The settings of a container for each of its networks, by name.
type Endpoints = HashMap<String, models::EndpointSettings>;

/// Creates a network and waits until containers can use it.
pub(crate) async fn create(context: &StepContext, network: &NetworkPlan) -> Result<(), StepError> {
    let engine = match &network.host {
        Some(host) => context.engine(host)?,
        None => context.manager()?,
    };
    if let (Some(former), None) = (&network.replaces, &network.host) {
        wait_until_removed(context, &network.name, former).await?;
    }
    match engine.create_network(network.request.clone()).await {
        // The cluster accepts any `ipam`, and checks it afterwards.
        Ok(id) if network.host.is_none() && network.request.ipam.is_some() => {
            wait_until_allocated(context, &network.name, &id).await
        }
        Ok(_) => Ok(()),
        // Another process created it in the meantime, which is fine.
        Err(error) if error.is_conflict() => Ok(()),
        Err(error) => Err(error.into()),
    }
}

/// Waits until no host has a copy of a removed network, which would still have its name.
async fn wait_until_removed(context: &StepContext, name: &str, id: &str) -> Result<(), StepError> {
    let wait = context.wait("the hosts to apply the change of a network", LIMIT, PAUSE);
    loop {
        let queries = context.engines.hosts.iter().map(|(host, engine)| async move {
            let found = engine.with_timeout(ANSWER).inspect_network(id).await;
            found.is_ok().then(|| host.clone())
        });
        let Some(host) = join_all(queries).await.into_iter().flatten().next() else {
            return Ok(());
        };
        if !wait.again().await? {
            let network = name.to_owned();
            return Err(StepError::NetworkKept { network, host });
        }
    }
}

/// Waits until the cluster has assigned the subnets of a network. Until then, it reports no driver.
async fn wait_until_allocated(context: &StepContext, name: &str, id: &str) -> Result<(), StepError> {
    let wait = context.wait("the hosts to apply the change of a network", LIMIT, PAUSE);
    let manager = context.manager()?;
    // Later steps report a manager that does not answer.
    while let Ok(found) = manager.inspect_network(id).await
        && found.driver.unwrap_or_default().is_empty()
    {
        if !wait.again().await? {
            let network = name.to_owned();
            return Err(StepError::NetworkNotAllocated { network });
        }
    }
    Ok(())
}

/// Starts a container. Tries again if its host removes the copy of a network at the same time, as
/// after the removal of the container that it replaces.
pub(crate) async fn start_container(engines: &Engines, engine: &Engine, id: &str) -> Result<(), EngineError> {
    let Some(manager) = &engines.manager else {
        return engine.start_container(id).await;
    };
    let endpoints = endpoints_of(engine, id).await?;
    wait_for_unused_copies(manager, engine, &endpoints).await;
    let start = || async {
        let outcome = engine.start_container(id).await;
        if outcome.as_ref().is_err_and(lacks_network) {
            reset_new_endpoints(engine, id, &endpoints).await?;
        }
        outcome
    };
    retry(COPY_REMOVED, lacks_network, start).await
}

async fn endpoints_of(engine: &Engine, container: &str) -> Result<Endpoints, EngineError> {
    let settings = engine.inspect_container(container).await?.network_settings;
    Ok(settings.and_then(|settings| settings.networks).unwrap_or_default())
}

/// Undoes what a failed first start has stored in the endpoints: the network's id and an address.
///
/// The engine knows the attachment of that start by the network's name. With the id, it would never
/// release it, and each later start would wait in vain for its address. Connecting a stopped
/// container replaces the settings of its endpoint.
async fn reset_new_endpoints(engine: &Engine, container: &str, before: &Endpoints) -> Result<(), EngineError> {
    let after = endpoints_of(engine, container).await?;
    for (network, endpoint) in before {
        if needs_reset(endpoint, after.get(network)) {
            engine.connect_network(network, container, endpoint.clone()).await?;
        }
    }
    Ok(())
}

/// Whether to connect an endpoint again. From Docker 25 until API 1.54, that drops its MAC address. So
/// an endpoint with one is left alone if the failed start has stored nothing in it.
fn needs_reset(before: &models::EndpointSettings, after: Option<&models::EndpointSettings>) -> bool {
    let is_new = |endpoint: &models::EndpointSettings| endpoint.network_id.as_deref().is_none_or(str::is_empty);
    let has_mac_address = before.mac_address.as_deref().is_some_and(|address| !address.is_empty());
    is_new(before) && !(has_mac_address && after.is_some_and(is_new))
}

/// Whether a container has failed to start because its host lacks one of its networks.
pub(crate) fn lacks_network(error: &EngineError) -> bool {
    let is_gone = message_contains(error, "network ") && message_contains(error, " not found");
    // The engine may report this instead, after 20 seconds.
    is_gone || message_contains(error, "attaching to network failed")
}

/// Waits until the host has removed its unused copies of a container's networks, because a start
/// during the removal fails.
async fn wait_for_unused_copies(manager: &Engine, engine: &Engine, endpoints: &Endpoints) {
    let started = Instant::now();
    for network in endpoints.keys() {
        while started.elapsed() < UNUSED_COPY && awaits_removal(manager, engine, network).await.logged() == Some(true) {
            tokio::time::sleep(PAUSE).await;
        }
    }
}

/// Whether the host is about to remove its copy of a network, or the one that a start would make.
async fn awaits_removal(manager: &Engine, engine: &Engine, network: &str) -> Result<bool, EngineError> {
    let found = engine.inspect_network(network).await.logged().unwrap_or_default();
    let endpoints = found.containers.unwrap_or_default();
    // A copy has an endpoint for the host's load balancer, which goes first, and knows its peers.
    if !endpoints.is_empty() || found.peers.is_some_and(|peers| !peers.is_empty()) {
        return Ok(endpoints.keys().all(|name| name.starts_with("lb-")));
    }
    // The host also tries it two seconds after a service is removed, such as the old run of a job.
    for task in engine.containers(&[labels::TASK_SERVICE]).await? {
        if let Some(service) = task.labels.get(labels::TASK_SERVICE)
            && task.networks.contains_key(network)
            && manager.service(service).await?.is_none()
        {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Disconnects a container. A stopped one is not connected to the networks of a cluster.
pub(crate) async fn disconnect(engine: &Engine, network: &str, container: &str) -> Result<(), EngineError> {
    match engine.disconnect_network(network, container, true).await {
        Err(error) if error.is_not_found() || message_contains(&error, "is not connected") => Ok(()),
        other => other,
    }
}

fn message_contains(error: &EngineError, words: &str) -> bool {
    matches!(error, EngineError::Call { message, .. } if message.contains(words))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn endpoint_with_a_mac_address_is_reset_only_if_changed() {
        let endpoint = |id: &str, mac_address: &str| models::EndpointSettings {
            network_id: Some(id.to_owned()),
            mac_address: Some(mac_address.to_owned()),
            ..Default::default()
        };
        let (addressed, unchanged) = (endpoint("", "02:42:ac:11:00:05"), endpoint("", ""));
        assert!(!needs_reset(&addressed, Some(&unchanged)));
        assert!(needs_reset(&addressed, Some(&endpoint("qi5mzu", ""))));
        assert!(needs_reset(&addressed, None));
        assert!(needs_reset(&unchanged, Some(&unchanged)));
    }

    #[tokio::test(start_paused = true)]
    async fn start_outlasts_two_attachments_that_time_out() {
        let (timeout, stale) = ((20, Err("attaching to network failed")), (1, Err("network not found")));
        let mut answers = [timeout, stale, timeout, stale, (1, Ok(()))].into_iter();
        let start = || {
            let (seconds, answer) = answers.next().unwrap();
            async move {
                tokio::time::sleep(Duration::from_secs(seconds)).await;
                answer
            }
        };
        assert_eq!(retry(COPY_REMOVED, |_| true, start).await, Ok(()));
    }
}
