//! Turns the beginnings and ends of problems into messages.
//!
//! A problem and its message are stored in one write, so a new controller neither repeats nor loses one.

pub(crate) mod delivery;
mod formats;
pub(crate) mod problems;

use std::collections::BTreeMap;
use std::path::Path;

use self::problems::{Finding, Health, View};
use crate::traffic::Recorded;
use hoist_engine::acme::Wanted;
use hoist_engine::alerts::{Alerts, Delivery, Message};
use hoist_engine::audit::{AuditChain, AuditRecord};
use hoist_engine::jobs::time_text;
use hoist_engine::{Engine, EngineError};

const DEPLOYMENTS: [&str; 9] = [
    "promote",
    "up",
    "scale",
    "upgrade",
    "rollback",
    "resume",
    "down",
    "restore",
    "backup restore",
];
/// The most lines of a message.
const MOST_LINES: usize = 20;

pub(crate) struct Detector<'a> {
    engine: &'a Engine,
    wanted: &'a [Wanted],
    webhooks: Vec<String>,
    view: View,
    /// The health of each subject, and since when it has that.
    seen: BTreeMap<(&'static str, String), (Health, i64)>,
}

impl<'a> Detector<'a> {
    pub(crate) fn new(engine: &'a Engine, wanted: &'a [Wanted], webhooks: Vec<String>) -> Self {
        Detector {
            engine,
            wanted,
            webhooks,
            view: View::default(),
            seen: BTreeMap::new(),
        }
    }

    pub(crate) async fn round(&mut self, recorded: &parking_lot::Mutex<Recorded>, now: i64) -> Result<(), EngineError> {
        self.view.update(self.engine, now).await?;
        let (mut findings, former) = (
            self.view.findings(
                self.wanted,
                recorded.lock().history().unwrap_or(&Default::default()),
                now,
            ),
            std::mem::take(&mut self.seen),
        );
        for one in &mut findings {
            let key = (one.event, one.subject.clone());
            let since = former
                .get(&key)
                .filter(|(health, _)| *health == one.health)
                .map_or(now, |(_, since)| *since);
            self.seen.insert(key, (one.health, since));
            if now - since < one.delay {
                one.health = Health::Unknown;
            }
        }
        let chain = AuditChain::new(self.engine.clone(), Path::new(""), "");
        let records = chain.after(self.engine.alerts().await?.audit).await?;
        let change = |alerts: &mut Alerts| {
            alerts.deliveries.retain(|name, _| self.webhooks.contains(name));
            for name in &self.webhooks {
                alerts.deliveries.entry(name.clone()).or_insert(Delivery {
                    done: alerts.last,
                    ..Delivery::default()
                });
            }
            let done = alerts.deliveries.values().map(|one| one.done).min();
            alerts.queue.retain(|message| Some(message.number) > done);
            announce(alerts, &findings, self.view.reports.are_incomplete, now);
            records.iter().for_each(|record| announce_deployment(alerts, record));
        };
        self.engine.change_alerts(change).await.map(drop)
    }
}

/// Adds one message for all problems of a kind that begin, and one for those that end. `lacks_services`: one without a
/// finding may still exist.
fn announce(alerts: &mut Alerts, findings: &[Finding], lacks_services: bool, now: i64) {
    for event in problems::EVENTS {
        let mut open = alerts.open.remove(event).unwrap_or_default();
        let mut own = Vec::from_iter(findings.iter().filter(|one| one.event == event).cloned());
        let is_complete = !(lacks_services && event == "service");
        let gone = open
            .iter()
            .filter(|subject| is_complete && own.iter().all(|one| one.subject != **subject));
        own.extend(Vec::from_iter(gone.map(|subject| {
            Finding::new(event, subject, Health::Good, format!("`{subject}` was removed"))
        })));
        let begun = Vec::from_iter(
            own.iter()
                .filter(|one| one.health == Health::Bad && !open.contains(&one.subject)),
        );
        let ended = Vec::from_iter(
            own.iter()
                .filter(|one| one.health == Health::Good && open.contains(&one.subject)),
        );
        open.retain(|subject| ended.iter().all(|one| one.subject != *subject));
        open.extend(begun.iter().map(|one| one.subject.clone()));
        alerts.open.extend((!open.is_empty()).then(|| (event.to_owned(), open)));
        for (state, all) in [("problem", begun), ("resolved", ended)]
            .into_iter()
            .filter(|(_, all)| !all.is_empty())
        {
            let (shown, more) = all.split_at(all.len().min(MOST_LINES));
            let mut lines = Vec::from_iter(
                shown
                    .iter()
                    .map(|one| format!("{:.800}", hoist_base::visible::line(&one.text))),
            );
            lines.extend((!more.is_empty()).then(|| format!("and {} more", more.len())));
            alerts.push(Message {
                number: 0,
                time: time_text(now),
                event: event.to_owned(),
                state: state.to_owned(),
                subjects: all.iter().map(|one| one.subject.clone()).collect(),
                text: format!("{:.2000}", lines.join("\n")),
                task: all[0].task.clone().filter(|_| all.len() == 1),
            });
        }
    }
}

fn announce_deployment(alerts: &mut Alerts, record: &AuditRecord) {
    if Some(record.number) <= alerts.audit {
        return;
    }
    alerts.audit = Some(record.number);
    let AuditRecord {
        command,
        project,
        identity,
        result,
        ..
    } = record;
    if result != "started"
        && !record.of_preview
        && DEPLOYMENTS
            .iter()
            .any(|name| format!("{command} ").starts_with(&format!("{name} ")))
    {
        alerts.push(Message {
            time: record.at.clone(),
            event: "deployment".to_owned(),
            state: result.clone(),
            subjects: vec![project.clone()],
            text: hoist_base::visible::line(&format!(
                "`hoist {command:.300}` of project `{project}` by {identity}{}: {result}{}",
                record
                    .commit
                    .as_ref()
                    .map(|commit| format!(" at {commit:.300}"))
                    .unwrap_or_default(),
                String::from_iter(record.reason.iter().map(|own| format!(": {own:.800}")))
            )),
            ..Message::default()
        });
    }
}
