//! Events of containers (Engine API: *SystemEvents*).

use std::collections::VecDeque;
use std::sync::Arc;

use jiff::Timestamp;
use serde_json::{Value, json};

use super::State;
use crate::call::{ApiCall, ApiResult, Refusal, SimulatedResponse};
use crate::fields::has_labels;

/// The number of events that an engine remembers.
const KEPT: usize = 256;

pub(super) type Events = VecDeque<Event>;

#[derive(Debug, Clone)]
pub(super) struct Event {
    at: Timestamp,
    /// Counts the events of its engine, from 0.
    number: u64,
    action: &'static str,
    id: String,
    name: String,
    exit_code: i64,
    /// The labels and the image of the container.
    attributes: Arc<Value>,
}

impl Event {
    fn report(&self) -> Value {
        let mut attributes = Value::clone(&self.attributes);
        attributes["name"] = json!(self.name);
        if self.action == "die" {
            attributes["exitCode"] = json!(self.exit_code.to_string());
        }
        json!({
            "Type": "container", "Action": self.action, "Actor": {"ID": self.id, "Attributes": attributes},
            "scope": "local", "time": self.at.as_second(),
            "timeNano": i64::try_from(self.at.as_nanosecond()).unwrap_or_default(),
        })
    }
}

/// Reads a parameter of the form `SECONDS.NANOSECONDS`.
pub(super) fn time_parameter(call: &ApiCall, name: &str) -> Option<Timestamp> {
    let text = call.parameter(name);
    let (seconds, nanoseconds) = text.split_once('.').unwrap_or((text, "0"));
    Timestamp::new(seconds.parse().ok()?, format!("{nanoseconds:0<9}").parse().ok()?).ok()
}

impl State {
    pub(super) fn record_event(&mut self, host: usize, id: &str, action: &'static str) {
        let (at, number) = (self.clock(host), self.next_event(host));
        let host = &mut self.hosts[host];
        let container = &host.containers[id];
        if host.events.len() == KEPT {
            host.events.pop_front();
        }
        host.events.push_back(Event {
            at,
            number,
            action,
            id: id.to_owned(),
            name: container.name.clone(),
            exit_code: container.exit_code,
            attributes: Arc::clone(&container.attributes),
        });
    }

    fn next_event(&self, host: usize) -> u64 {
        self.hosts[host].events.back().map_or(0, |last| last.number + 1)
    }

    /// Returns the events between `since` and `until`. Without `until`, the answer stays open.
    pub(super) fn list_events(&self, host: usize, call: &ApiCall) -> ApiResult {
        let filters = call.filters()?;
        let is_known = |name: &&String| ["type", "label", "container"].contains(&name.as_str());
        if let Some(other) = filters.keys().find(|name| !is_known(name)) {
            return Err(Refusal::not_simulated(format!("the filter `{other}` for events")));
        }
        if filters.get("type").is_none_or(|types| *types != ["container"]) {
            return Err(Refusal::not_simulated("events of other objects than containers"));
        }
        let (since, until) = (time_parameter(call, "since"), time_parameter(call, "until"));
        let next = self.next_event(host);
        let is_past_wanted = |event: &Event| since.map_or(until.is_some(), |since| event.at >= since);
        let wanted = self.hosts[host].events.iter().filter(|event| {
            let names = |name: &String| *name == event.id || *name == event.name;
            (call.next_event).map_or_else(|| is_past_wanted(event), |first| event.number >= first)
                && until.is_none_or(|until| event.at <= until)
                && has_labels(Some(&event.attributes), filters.get("label"))
                && filters.get("container").is_none_or(|wanted| wanted.iter().any(names))
        });
        let lines: String = wanted.map(|event| format!("{}\n", event.report())).collect();
        let lines = lines.into_bytes();
        Ok(match until {
            Some(_) => SimulatedResponse::Stream(lines),
            None if lines.is_empty() && call.next_event.is_some() => SimulatedResponse::Later,
            None => SimulatedResponse::Events { lines, next },
        })
    }
}
