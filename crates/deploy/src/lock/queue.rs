//! Gives a lock of a cluster to the commands that wait for it in the order of their arrival, so that the last one
//! deploys last.
//!
//! Each has a ticket: a config with the next number. A ticket that is no longer renewed is removed by those behind it.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

use crate::holder::Holder;
use hoist_engine::error::{Logged, unless_missing};
use hoist_engine::objects::{VersionedConfig, object_name};
use hoist_engine::{Engine, EngineError, labels};

const RENEWAL: Duration = Duration::from_secs(5);
/// A ticket that has not changed for this long belongs to a killed command.
const ABANDONED: Duration = Duration::from_secs(20);
/// Time limit for the removal of the own ticket.
const LAST_CALL: Duration = Duration::from_secs(5);

/// The place of one command among those that wait for a lock.
pub(super) struct Queue<'a> {
    manager: &'a Engine,
    project: &'a str,
    waiter: &'a Holder,
    /// The name of the command's ticket, and its last renewal.
    ticket: Option<(String, Instant)>,
    /// The ticket at the front, and since when it is unchanged.
    first: Option<(VersionedConfig, Instant)>,
}

fn number(ticket: &VersionedConfig) -> u64 {
    let label = ticket.labels.get(labels::LOCK_QUEUE_NUMBER);
    label.and_then(|number| number.parse().ok()).unwrap_or(0)
}

impl<'a> Queue<'a> {
    pub fn new(manager: &'a Engine, project: &'a str, waiter: &'a Holder) -> Self {
        Queue {
            manager,
            project,
            waiter,
            ticket: None,
            first: None,
        }
    }

    /// Returns a command that has waited longer. Keeps the own ticket valid.
    pub async fn earlier_command(&mut self) -> Result<Option<Holder>, EngineError> {
        let tickets = self.tickets().await?;
        let position = tickets
            .iter()
            .position(|ticket| Holder::of_labels(&ticket.labels) == *self.waiter);
        match (position, &mut self.ticket) {
            (Some(position), Some((_, renewed))) if renewed.elapsed() >= RENEWAL => {
                *renewed = Instant::now();
                self.manager
                    .relabel_config(&tickets[position], &tickets[position].labels)
                    .await
                    .logged();
            }
            (Some(_), _) => {}
            // This machine has slept, for example.
            (None, _) => self.ticket = None,
        }
        for ticket in &tickets[..position.unwrap_or(tickets.len())] {
            self.first.take_if(|(seen, _)| seen != ticket);
            let (_, since) = self.first.get_or_insert_with(|| (ticket.clone(), Instant::now()));
            let earlier = Holder::of_labels(&ticket.labels);
            if !earlier.is_gone() && since.elapsed() <= ABANDONED {
                return Ok(Some(earlier));
            }
            unless_missing(self.manager.remove_config(&ticket.id).await)?;
        }
        Ok(None)
    }

    /// Takes a ticket, unless the command has one.
    pub async fn join(&mut self) -> Result<(), EngineError> {
        if self.ticket.is_some() {
            return Ok(());
        }
        let mut next = self
            .tickets()
            .await?
            .last()
            .map_or(1, |last| number(last).saturating_add(1));
        while self.ticket.is_none() {
            let name = object_name(&format!("hoist-queue-{}-{next}", self.project));
            let mut ticket_labels: BTreeMap<String, String> = self.waiter.labels();
            ticket_labels.insert(labels::LOCK_QUEUE.to_owned(), self.project.to_owned());
            ticket_labels.insert(labels::LOCK_QUEUE_NUMBER.to_owned(), next.to_string());
            let is_taken = match self
                .manager
                .create_config(&name, &ticket_labels, b"See the labels.\n")
                .await
            {
                Ok(_) => true,
                // The answer to a first attempt may have been lost.
                Err(error) if error.is_conflict() => {
                    let found = self.manager.versioned_config(&name).await?;
                    found.is_some_and(|found| Holder::of_labels(&found.labels) == *self.waiter)
                }
                Err(error) => return Err(error),
            };
            self.ticket = is_taken.then(|| (name, Instant::now()));
            next = next.saturating_add(1);
        }
        Ok(())
    }

    /// Removes the ticket. If that fails, the next command in the queue does it.
    pub async fn leave(self) {
        if let Some((name, _)) = &self.ticket {
            self.manager.with_timeout(LAST_CALL).remove_config(name).await.logged();
        }
    }

    async fn tickets(&self) -> Result<Vec<VersionedConfig>, EngineError> {
        let label = format!("{}={}", labels::LOCK_QUEUE, self.project);
        let mut tickets = self.manager.versioned_configs(&[&label]).await?;
        tickets.sort_by_key(number);
        Ok(tickets)
    }
}
