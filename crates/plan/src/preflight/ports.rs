//! Checks published ports that a Swarm service of another project holds, an orphan of this one, or the
//! service itself.
//!
//! `ingress::check` does the same for the ports of ingress routes.

use super::PreflightError;
use crate::UpOptions;
use crate::placement;
use crate::plan_builder::PlanBuilder;
use crate::running_service::{RunningService, is_orphan};
use crate::swarm::service_changes::is_global;
use crate::swarm::service_spec;
use hoist_compose::model::{Port, PortMode, Service};
use hoist_engine::labels;
use hoist_engine::observation::{ObservedContainer, ObservedNode};

const ANY: &str = "0.0.0.0";

pub(super) fn check(builder: &PlanBuilder<'_>, service: &Service, as_containers: bool) -> Vec<PreflightError> {
    let observed = builder.observed();
    let nodes = observed.nodes();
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
    let of_orphans = service.ports.iter().enumerate().filter_map(|(index, port)| {
        let on_every_host = observed.target().is_cluster()
            && !as_containers
            && service_spec::port_mode(service, port, ipvs) == PortMode::Ingress;
        Some(PreflightError::PortOfOrphan {
            orphan: orphan_on(builder, service, port, on_every_host)?,
            service: service.name.clone(),
            index,
            port: port.published?,
        })
    });
    let is_on_host = |port: &Port| !as_containers && service_spec::port_mode(service, port, ipvs) == PortMode::Host;
    // The engine keeps one binding for each port of a task (*moby, `daemon/cluster/executor`*: `portBindings`).
    let doubled = service.ports.iter().enumerate().filter_map(|(index, port)| {
        let is_dropped = |earlier: &Port| {
            (earlier.target, earlier.protocol) == (port.target, port.protocol) && earlier.published != port.published
        };
        let mut earlier = service.ports[..index].iter().filter(|earlier| is_on_host(earlier));
        (is_on_host(port) && earlier.any(is_dropped)).then(|| PreflightError::TargetTwice {
            service: service.name.clone(),
            index,
            target: port.target,
        })
    });
    ports.chain(of_orphans).chain(doubled).collect()
}

/// Returns an orphan that stays, and leaves a service too few hosts with a free port.
fn orphan_on(builder: &PlanBuilder<'_>, service: &Service, port: &Port, on_every_host: bool) -> Option<String> {
    let (project, observed) = (builder.project(), builder.observed());
    // An upgrade has rules of its own.
    let starts = |options: &UpOptions| !options.remove_orphans && !options.no_start && options.one_off.is_none();
    let number = port
        .published
        .filter(|_| builder.intent().has(starts) && port.last_published.is_none())?;
    let protocol = port.protocol.as_str();
    let in_mesh = observed
        .services
        .iter()
        .filter(|found| is_orphan(project, &found.labels))
        .find(|found| {
            let mut held = observed
                .ingress
                .published
                .iter()
                .filter(|held| held.service == found.name);
            held.any(|held| {
                (held.published, &*held.protocol) == (number, protocol) && (held.on_every_host || on_every_host)
            })
        });
    if let Some(found) = in_mesh {
        return found.labels.get(labels::SERVICE).cloned();
    }
    let overlaps = |held: Option<&str>| {
        let (held, own) = (held.unwrap_or(ANY), port.host_ip.as_deref().unwrap_or(ANY));
        held == own || ([held, own].contains(&ANY) && !held.contains(':') && !own.contains(':'))
    };
    let mut holders: Vec<&ObservedContainer> = observed.containers.iter().chain(&observed.replicas).collect();
    holders.retain(|found| {
        let mut same = found
            .ports
            .iter()
            .filter(|held| (held.published, &*held.protocol) == (number, protocol));
        is_orphan(project, &found.labels) && same.any(|held| overlaps(held.host_ip.as_deref()))
    });
    let holder = holders.first()?.service().to_owned();
    let running = RunningService::of(observed, &service.name).replicas();
    let (free, all) = match &observed.cluster {
        Some(cluster) => {
            let fitting = placement::fitting(service, &cluster.nodes).ok()?;
            let is_free = |node: &&&ObservedNode| holders.iter().all(|found| found.host != node.host_name());
            (fitting.iter().filter(is_free).count() as u64, fitting.len() as u64)
        }
        None => (0, 1),
    };
    let wanted = if is_global(service) {
        all
    } else {
        builder.replicas(service, Some(running))
    };
    (!on_every_host && wanted > free).then_some(holder)
}
