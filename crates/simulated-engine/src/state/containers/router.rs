//! Answers the questions of `provision/ingress/ask.sh`, as a router of the ingress would.
//!
//! A running replica answers every path on every port, with the status in its variable `STATUS` or
//! else 200. It begins to listen after the `sleep` commands of its script, and ends that after the
//! seconds in `LISTENS_FOR`.

use super::ending::sleep_time;
use super::{RunState, SimulatedContainer};
use crate::call::{ApiResult, SimulatedResponse};
use crate::fields::Fields;
use crate::state::State;

impl State {
    /// Returns the output for the arguments of the script.
    pub(super) fn answer_questions(&self, arguments: &[&str]) -> Vec<u8> {
        let lines = arguments.chunks(4).enumerate().map(|(number, question)| {
            let status = match question[0].strip_prefix("tasks.") {
                Some(listener) => (self.ready(listener) > 0).then_some("200"),
                None => self
                    .listening()
                    .find(|found| has_address(found, question[0]))
                    .map(status),
            };
            let answer = status.map(|status| if question[2].is_empty() { "open" } else { status });
            format!("{number} {}\n", answer.unwrap_or("closed"))
        });
        lines.collect::<String>().into_bytes()
    }

    /// Gives each router and listener that stops from now on a connection that never ends.
    pub fn open_streams(&mut self) {
        self.has_streams = true;
    }

    /// Lets the router of a host report that it knows no replica, or ends that.
    pub fn blind_router(&mut self, host: Option<&str>) {
        self.blind_router = host.map(str::to_owned);
    }

    /// Returns the addresses of `tasks.SERVICE` or `tasks.SERVICE.NETWORK`.
    pub(super) fn resolve(&self, name: &str) -> String {
        let all = self.hosts.values().flat_map(|host| host.containers.values());
        let own = all.filter(|found| found.is_ready() && name.split('.').nth(1) == Some(&found.service));
        own.flat_map(|found| found.endpoints.values())
            .map(|own| own.text("IPAddress").to_owned() + "\n")
            .collect()
    }

    /// Reports the bytes in the variable `MEMORY`, or else 10 MB.
    pub(in crate::state) fn measure_container(&self, host: usize, wanted: &str) -> ApiResult {
        let bytes = variable(self.container(host, wanted)?, "MEMORY=").and_then(|own| own.parse::<u64>().ok());
        SimulatedResponse::ok(serde_json::json!({"memory_stats": {"usage": bytes.unwrap_or(10_000_000)}}))
    }

    /// Returns the output of `provision/ingress/watch.sh`.
    pub(super) fn unserved(&self, host: usize) -> String {
        let is_blind = self.blind_router.as_ref().and_then(|own| self.hosts.get_index_of(own)) == Some(host);
        let entries = self.routed_services().into_iter().filter_map(|(name, routes)| {
            let mut own = self
                .listening()
                .filter(|found| found.is_ready() && found.service == name);
            let passes = own.any(|found| status(found) == "200" || !routes.contains("\"health\""));
            let port = routes.split("\"port\":").nth(1)?.split([',', '}']).next()?;
            (!passes || is_blind).then(|| format!(" {name}={port}"))
        });
        format!("unserved:{}\n", String::from_iter(entries))
    }

    /// Returns the number of ready replicas of a service that answer with status 200.
    pub fn answering(&self, service: &str) -> usize {
        let own = self
            .listening()
            .filter(|container| container.is_ready() && container.service == service);
        own.filter(|container| status(container) == "200").count()
    }

    fn listening(&self) -> impl Iterator<Item = &SimulatedContainer> {
        let all = self.hosts.values().flat_map(|host| host.containers.values());
        all.map(|container| &**container).filter(|container| {
            let listens_from = |started| started + sleep_time(container.config.texts("Cmd"));
            let seconds = variable(container, "LISTENS_FOR=").and_then(|own| own.parse::<i64>().ok());
            let has_ended = |started| seconds.is_some_and(|own| self.now.duration_since(started).as_secs() > own);
            container.state == RunState::Running
                && container
                    .started
                    .is_some_and(|started| listens_from(started) <= self.now && !has_ended(started))
        })
    }
}

fn has_address(container: &SimulatedContainer, address: &str) -> bool {
    container
        .endpoints
        .values()
        .any(|endpoint| endpoint.text("IPAddress") == address)
}

fn variable<'a>(container: &'a SimulatedContainer, start: &str) -> Option<&'a str> {
    container.config.texts("Env").find_map(|own| own.strip_prefix(start))
}

fn status(container: &SimulatedContainer) -> &str {
    variable(container, "STATUS=").unwrap_or("200")
}
