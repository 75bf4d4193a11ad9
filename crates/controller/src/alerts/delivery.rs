//! Sends the messages to a webhook in their order, and calls the heartbeat URL.

use std::time::Duration;

use futures_util::StreamExt;
use tokio::time::{Instant, MissedTickBehavior};

use super::formats;
use crate::INTERVAL;
use crate::outside::{Outside, Request};
use hoist_engine::alerts::{Alerts, Delivery, Webhook};
use hoist_engine::{Engine, LogOptions};

const LONGEST_PAUSE: Duration = Duration::from_secs(30);
const LOG_LIMIT: Duration = Duration::from_secs(3);
const LOG_LINES: u64 = 10;
/// These answers are about one message, which must not hold up all later ones.
const REFUSALS: [u16; 3] = [400, 413, 422];

fn error_of(answer: Result<u16, String>) -> Option<String> {
    answer.map_or_else(Some, |status| {
        (status / 100 != 2).then(|| format!("it answers with status {status}"))
    })
}

/// Never ends. The rounds of the detector log the errors of the engine.
pub(crate) async fn run(engine: &Engine, pool: &str, webhook: &Webhook, outside: &impl Outside) {
    let (mut unstored, mut pause, mut next_attempt) = (None::<Delivery>, INTERVAL, Instant::now());
    loop {
        if unstored.is_none() {
            tokio::time::sleep(INTERVAL).await;
        }
        let store = |alerts: &mut Alerts| {
            if let Some((stored, new)) = alerts.deliveries.get_mut(&webhook.name).zip(unstored.as_ref())
                && new.done >= stored.done
            {
                stored.clone_from(new);
            }
        };
        let Ok(alerts) = engine.change_alerts(store).await else {
            tokio::time::sleep(INTERVAL).await;
            continue;
        };
        unstored = None;
        let Some(own) = alerts.deliveries.get(&webhook.name) else {
            continue;
        };
        let Some(message) = alerts.queue.iter().find(|message| message.number > own.done) else {
            continue;
        };
        // A new message may be a test, for which an operator waits.
        if Instant::now() < next_attempt && own.tried == alerts.last {
            continue;
        }
        let log = excerpt(engine, message.task.as_deref()).await;
        let answer = outside.send(formats::request(webhook, pool, message, &log)).await;
        let is_done = answer
            .as_ref()
            .is_ok_and(|status| status / 100 == 2 || REFUSALS.contains(status));
        let error = error_of(answer);
        tracing::info!(
            "message {} to {}: {}",
            message.number,
            webhook.name,
            error.as_deref().unwrap_or("sent")
        );
        pause = if is_done {
            INTERVAL / 2
        } else {
            (pause * 2).min(LONGEST_PAUSE)
        };
        next_attempt = Instant::now() + pause;
        unstored = Some(Delivery {
            done: if is_done { message.number } else { own.done },
            tried: alerts.last,
            error,
        });
    }
}

async fn excerpt(engine: &Engine, task: Option<&str>) -> Vec<String> {
    let Some(task) = task else { return Vec::new() };
    let lines = engine.task_logs(
        task,
        &LogOptions {
            tail: Some(LOG_LINES),
            ..LogOptions::default()
        },
    );
    lines
        .take_until(tokio::time::sleep(LOG_LIMIT))
        .filter_map(async |line| Some(line.ok()?.text))
        .collect()
        .await
}

/// Calls the URL every minute in which the cluster has a leader. Never ends.
pub(crate) async fn heartbeat(engine: &Engine, url: &str, outside: &impl Outside) {
    let mut minutes = tokio::time::interval(Duration::from_secs(60));
    minutes.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        minutes.tick().await;
        while engine.nodes().await.is_err() {
            tokio::time::sleep(INTERVAL).await;
        }
        if let Some(error) = error_of(
            outside
                .send(Request {
                    url: url.to_owned(),
                    headers: Vec::new(),
                    body: None,
                })
                .await,
        ) {
            tracing::warn!("heartbeat: {error}");
        }
    }
}
