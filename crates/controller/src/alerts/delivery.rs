//! Sends the messages to a webhook in their order, and calls the heartbeat URL.

use std::time::Duration;

use futures_util::StreamExt;
use tokio::sync::Notify;
use tokio::time::{Instant, MissedTickBehavior};

use super::formats;
use crate::INTERVAL;
use crate::jobs::container_of;
use crate::outside::{Outside, Request};
use hoist_base::difference::confidential::SecretValues;
use hoist_engine::alerts::{Alerts, Delivery, Message, Webhook};
use hoist_engine::error::Logged;
use hoist_engine::health::{self, Facts};
use hoist_engine::observation::TaskState;
use hoist_engine::{Engine, EngineError, LogOptions, labels};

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
    // The lines for the message with this number.
    let mut log = (0, Vec::new());
    engine.remove_secret_reader(&reader(webhook)).await.logged();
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
        if log.0 != message.number {
            log = (
                message.number,
                excerpt(engine, message, webhook).await.unwrap_or_default(),
            );
        }
        let mut answer = outside.send(formats::request(webhook, pool, message, &log.1)).await;
        if !log.1.is_empty() && answer.as_ref().is_ok_and(|status| REFUSALS.contains(status)) {
            answer = outside.send(formats::request(webhook, pool, message, &[])).await;
        }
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

/// Returns the owner of the service that reads secrets. Webhooks are served at the same time.
fn reader(webhook: &Webhook) -> String {
    format!(
        "for-{}",
        webhook.name.replace(|own: char| !own.is_ascii_alphanumeric(), "")
    )
}

async fn last_lines(engine: &Engine, task: &str) -> Vec<String> {
    let options = LogOptions {
        tail: Some(LOG_LINES),
        ..LogOptions::default()
    };
    engine
        .task_logs(task, &options)
        .take_until(tokio::time::sleep(LOG_LIMIT))
        .filter_map(async |line| Some(line.ok()?.text))
        .collect()
        .await
}

/// Returns the last lines of the message's task. `None` if its project's secrets cannot be hidden in them.
async fn excerpt(engine: &Engine, message: &Message, webhook: &Webhook) -> Option<Vec<String>> {
    let mut lines = last_lines(engine, message.task.as_deref()?).await;
    let subject = message.subjects.first()?;
    let (project, service) = subject.split_once('/').unwrap_or((subject, ""));
    if lines.is_empty() && message.event == "service" {
        // Swarm keeps few tasks of a replica, so those of one that keeps crashing soon go.
        let of_service = [
            format!("{}={project}", labels::PROJECT),
            format!("{}={service}", labels::SERVICE),
        ];
        let tasks = engine.tasks(&[&of_service[0], &of_service[1]]).await.logged()?;
        let newest = tasks.iter().find(|task| task.state == TaskState::Failed)?;
        lines = last_lines(engine, &newest.id).await;
    }
    if lines.is_empty() {
        return None;
    }
    let services = engine
        .services(&[&format!("{}={project}", labels::PROJECT)])
        .await
        .logged()?;
    let used = Vec::from_iter(
        services
            .iter()
            .filter_map(|own| container_of(own)?.secrets.as_ref())
            .flatten(),
    );
    let (mut secrets, reader) = (engine.secrets(&[]).await.logged()?, reader(webhook));
    secrets.retain(|found| used.iter().any(|own| own.secret_id.as_ref() == Some(&found.id)));
    let values = SecretValues::of(
        &engine
            .secret_contents(engine, &reader, &Vec::from_iter(&secrets))
            .await
            .logged()?,
    );
    Some(lines.iter().map(|line| values.hide(line)).collect())
}

/// Returns whether the controller keeps crashing.
async fn crashes(engine: &Engine, now: i64) -> Result<bool, EngineError> {
    let Some(own) = engine.service(crate::NAME).await? else {
        return Ok(false);
    };
    let tasks = &engine.tasks_of(&[&own.id]).await?;
    Ok(health::judge(
        &own,
        Facts {
            tasks,
            now,
            ..Facts::default()
        },
    )
    .crashed()
    .is_some())
}

/// Calls the URL every minute in which one of the `rounds` ends, the cluster has a leader, and the
/// controller is not crashing. Never ends.
pub(crate) async fn heartbeat(engine: &Engine, url: &str, rounds: &Notify, outside: &impl Outside) {
    let mut minutes = tokio::time::interval(Duration::from_secs(60));
    minutes.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        minutes.tick().await;
        rounds.notified().await;
        while !matches!(crashes(engine, outside.now()).await, Ok(false)) {
            rounds.notified().await;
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
