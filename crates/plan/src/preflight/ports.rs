//! Checks published ports that a Swarm service of another project holds.
//!
//! `ingress::check` does the same for the ports of ingress routes.

use super::PreflightError;
use crate::placement;
use crate::plan_builder::PlanBuilder;
use crate::swarm::service_spec;
use hoist_compose::model::{PortMode, Service};
use hoist_engine::labels;

pub(super) fn check(builder: &PlanBuilder<'_>, service: &Service, as_containers: bool) -> Vec<PreflightError> {
    let observed = builder.situation.observed;
    let nodes = observed.cluster.as_ref().map_or(&[][..], |cluster| &cluster.nodes);
    let ipvs = placement::every_kernel_has(nodes, labels::IPVS);
    let is_own = |name: &str| observed.services.iter().any(|own| own.name == name);
    let ports = service.ports.iter().enumerate().filter_map(|(index, port)| {
        let published = port.published?;
        let on_every_host = !as_containers && service_spec::port_mode(service, port, ipvs) == PortMode::Ingress;
        let holder = observed.ingress.published.iter().find(|held| {
            let same = held.published == published && held.protocol == port.protocol.as_str();
            // If neither is on every host, the replicas can run on different hosts.
            same && (held.on_every_host || on_every_host) && !is_own(&held.service)
        })?;
        Some(PreflightError::PortPublished {
            service: service.name.clone(),
            index,
            port: published,
            protocol: port.protocol.as_str(),
            by: holder.service.clone(),
        })
    });
    ports.collect()
}
