//! Reports which published addresses of a project answer this machine.

use super::Session;
use crate::event::Event;
use crate::wait::address_probe::{self, NO_ANSWER, ProbeOutcome};
use crate::wait::published;
use hoist_engine::Observation;

impl Session {
    pub(crate) async fn probe_addresses(&self, observed: &Observation) -> Vec<(String, ProbeOutcome)> {
        address_probe::run(published::addresses(&self.project, observed, &self.pool.hosts)).await
    }

    /// Reports the addresses that answer, and warns about the others.
    pub(crate) fn report_addresses(&self, outcomes: Vec<(String, ProbeOutcome)>) {
        for (service, outcome) in outcomes {
            for (reason, addresses) in &outcome.silent {
                self.operator.events.emit(Event::Warning {
                    message: format!("`{service}` does not answer on {}: {reason}", addresses.join(", ")),
                    hint: Some(self.likely_cause(&service, reason)),
                });
            }
            self.report_answering(vec![(service, outcome)]);
        }
    }

    /// Reports only the addresses that answer.
    pub(crate) fn report_answering(&self, outcomes: Vec<(String, ProbeOutcome)>) {
        for (service, ProbeOutcome { answering, .. }) in outcomes {
            if !answering.is_empty() {
                let addresses = answering;
                self.operator.events.emit(Event::Published { service, addresses });
            }
        }
    }

    fn likely_cause(&self, service: &str, reason: &str) -> String {
        let defined = self.project.services.get(service);
        if reason == NO_ANSWER && !self.pool.hosts.is_empty() {
            "a firewall may block this machine: check `publish_to`, and the firewall of the hosts' provider".to_owned()
        } else if defined.is_some_and(|found| found.healthcheck.is_some()) {
            format!("see `hoist ps {service}` and `hoist logs {service}`")
        } else {
            format!("see `hoist logs {service}`; add a `healthcheck`, so that `up` waits until the service is ready")
        }
    }
}
