//! Reports which published addresses of a project answer this machine.

use futures_util::future::join_all;

use super::Session;
use crate::event::Event;
use crate::wait::address_probe::{self, NO_ANSWER, ProbeOutcome};
use crate::wait::published;
use hoist_engine::Observation;
use hoist_hosts::ProviderKind;
use hoist_plan::standing_notes;

impl Session {
    pub(crate) async fn probe_addresses(&self, observed: &Observation) -> Vec<(String, ProbeOutcome)> {
        let mut hosts = self.pool.hosts.clone();
        let of_ssh = hosts.iter_mut().filter(|host| host.provider == ProviderKind::Ssh);
        let indirect = join_all(of_ssh.map(async |host| {
            let route = hoist_bootstrap::route(host).await;
            host.login.address.clone_from(&route.address);
            route.is_indirect.then_some(route.address)
        }));
        let mut indirect: Vec<String> = indirect.await.into_iter().flatten().collect();
        let behind_bastion = hosts.iter().filter(|host| host.login.jump.is_some());
        indirect.extend(behind_bastion.filter_map(|host| host.private_address.clone()));
        let mut services = published::addresses(&self.project, observed, &hosts);
        for address in services.iter_mut().flat_map(|(_, addresses)| addresses) {
            // Behind a jump host, silence towards this machine says nothing.
            address.probe.take_if(|probe| indirect.contains(&probe.host));
        }
        address_probe::run(services).await
    }

    /// Reports the addresses that answer, and warns about the others.
    pub(crate) fn report_addresses(&self, outcomes: Vec<(String, ProbeOutcome)>) {
        for (service, outcome) in outcomes {
            for (reason, addresses) in &outcome.silent {
                self.operator.events.warn_with(
                    format!("`{service}` does not answer on {}: {reason}", addresses.join(", ")),
                    self.likely_cause(&service, reason),
                );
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
        } else if reason != address_probe::REFUSED
            && let Some(hint) = standing_notes::stale_address(&self.project, service, &self.pool.nodes)
        {
            hint
        } else if defined.is_some_and(|found| found.healthcheck.is_some()) {
            format!("see `hoist ps {service}` and `hoist logs {service}`")
        } else {
            format!("see `hoist logs {service}`; add a `healthcheck`, so that `up` waits until the service is ready")
        }
    }
}
