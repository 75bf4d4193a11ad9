//! Answers the questions of `provision/ingress/ask.sh`, as a router of the ingress would.
//!
//! A running replica answers every path on every port, with the status in its variable `STATUS` or
//! else 200. It begins to listen after the `sleep` commands of its script.

use super::ending::sleep_time;
use super::{RunState, SimulatedContainer};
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
            container.state == RunState::Running
                && container
                    .started
                    .is_some_and(|started| listens_from(started) <= self.now)
        })
    }
}

fn has_address(container: &SimulatedContainer, address: &str) -> bool {
    container
        .endpoints
        .values()
        .any(|endpoint| endpoint.text("IPAddress") == address)
}

fn status(container: &SimulatedContainer) -> &str {
    let mut variables = container.config.texts("Env");
    variables
        .find_map(|variable| variable.strip_prefix("STATUS="))
        .unwrap_or("200")
}
