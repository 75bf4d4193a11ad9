//! Runs `notify test`. The controller sends the message, so it takes the way of a real alert.

use std::time::Duration;

use super::manage_hosts::needs_groups;
use crate::error::{DeployError, UnattendedError};
use crate::operator::Operator;
use crate::pool;
use hoist_compose::Project;
use hoist_engine::alerts::{Alerts, Delivery, Message};
use hoist_engine::jobs::time_text;
use hoist_engine::labels;

const LIMIT: Duration = Duration::from_secs(60);

/// Sends a message to all webhooks of the pool, and returns their names.
///
/// # Errors
///
/// The pool has no webhooks, or one of them has not taken the message.
pub async fn test(project: &Project, operator: &Operator) -> Result<Vec<String>, DeployError> {
    needs_groups(project)?;
    let pool = pool::reached(project, operator).await?;
    let not_set_up = || UnattendedError::NotSetUp {
        project: project.name.clone(),
        key: "x-pool.notify",
    };
    let manager = pool.engines.manager.as_ref().ok_or_else(not_set_up)?;
    // A controller that has just started has not listed its webhooks yet.
    let is_coming = !project.notify.webhooks.is_empty() && !manager.secrets(&[labels::NOTIFY]).await?.is_empty();
    let message = Message {
        time: time_text(jiff::Timestamp::now().as_second()),
        event: "test".to_owned(),
        state: "test".to_owned(),
        text: format!("test message from {}@{}", operator.user, operator.machine),
        ..Message::default()
    };
    let (wait, mut number) = (
        operator.wait_for("the controller to send the message", LIMIT, Duration::from_millis(500)),
        None,
    );
    loop {
        let add = |alerts: &mut Alerts| {
            if number.is_none() && !alerts.deliveries.is_empty() {
                alerts.push(message.clone());
            }
        };
        let Alerts { deliveries, last, .. } = manager.change_alerts(add).await?;
        if !deliveries.is_empty() {
            let number = *number.get_or_insert(last);
            if deliveries
                .values()
                .all(|own| own.done >= number || (own.tried >= number && own.error.is_some()))
            {
                let failure = |(name, own): (&String, &Delivery)| Some(format!("{name}: {}", own.error.as_ref()?));
                return match Vec::from_iter(deliveries.iter().filter_map(failure)) {
                    failures if failures.is_empty() => Ok(deliveries.into_keys().collect()),
                    failures => Err(UnattendedError::NotDelivered { failures }.into()),
                };
            }
        } else if !is_coming {
            return Err(not_set_up().into());
        }
        if !manager.has_controller().await? {
            return Err(UnattendedError::NoController.into());
        }
        if !wait.again().await.map_err(|stop| stop.during("the message"))? {
            return Err(UnattendedError::NoAnswer {
                what: "sent the message".to_owned(),
            }
            .into());
        }
    }
}
