//! Runs the rounds in which the controller finds problems and starts jobs.

use std::collections::BTreeSet;

use futures_util::future::join_all;

use crate::alerts::{Detector, delivery};
use crate::outside::Outside;
use crate::{CALL_LIMIT, INTERVAL, jobs, metrics, previews, reporters, traffic};
use hoist_engine::Engine;
use hoist_engine::acme::Wanted;
use hoist_engine::alerts::Receivers;
use hoist_engine::error::cause_chain;

/// Does all work of the controller apart from certificates and DNS, and never ends.
pub async fn run(engine: &Engine, receivers: &[Receivers], wanted: &[Wanted], outside: &impl Outside) {
    let engine = &engine.with_timeout(CALL_LIMIT);
    let mut webhooks = Vec::from_iter(receivers.iter().flat_map(|one| &one.webhooks));
    webhooks.sort_by_key(|one| &one.name);
    webhooks.dedup_by_key(|one| &one.name);
    // The projects of a pool often share one `x-pool`.
    let mut urls = BTreeSet::new();
    webhooks.retain(|one| urls.insert(&one.url));
    let ended = tokio::sync::Notify::new();
    let recorded = &parking_lot::Mutex::default();
    let tokens = receivers.iter().flat_map(|one| &one.metrics).collect();
    let metrics = metrics::Endpoint {
        engine,
        tokens,
        wanted,
        recorded,
        view: Default::default(),
    };
    let rounds = async {
        let mut detector = Detector::new(engine, wanted, webhooks.iter().map(|one| one.name.clone()).collect());
        loop {
            // Alerts come first, so that they see each state of a job before it changes again.
            let detected = if webhooks.is_empty() {
                Ok(())
            } else {
                detector.round(recorded, outside.now()).await
            };
            for error in [detected.err(), jobs::round(engine, outside.now()).await.err()]
                .into_iter()
                .flatten()
            {
                tracing::warn!("{}", cause_chain(&error));
            }
            ended.notify_waiters();
            tokio::time::sleep(INTERVAL).await;
        }
    };
    let expiries = async {
        loop {
            if let Err(error) = previews::round(engine, outside.now()).await {
                tracing::warn!("{}", cause_chain(&error));
            }
            tokio::time::sleep(previews::INTERVAL).await;
        }
    };
    let reporting = async {
        loop {
            if let Err(error) = reporters::settle(engine, !webhooks.is_empty()).await {
                tracing::warn!("{}", cause_chain(&error));
            }
            if webhooks.is_empty() {
                break;
            }
            tokio::time::sleep(reporters::INTERVAL).await;
        }
    };
    let deliveries = webhooks
        .iter()
        .map(|one| delivery::run(engine, &receivers[0].pool, one, outside));
    let heartbeats = BTreeSet::from_iter(receivers.iter().flat_map(|one| &one.heartbeat));
    let heartbeats = heartbeats
        .into_iter()
        .map(|url| delivery::heartbeat(engine, url, &ended, outside));
    tokio::join!(
        rounds,
        expiries,
        reporting,
        join_all(deliveries),
        join_all(heartbeats),
        Box::pin(traffic::run(engine, recorded, outside)),
        metrics.serve()
    );
}
