//! Lists the new requirements of a plan on the hosts: ports, subnets and images.
//!
//! Hosts are queried only for these, so a plan that needs nothing new causes no further calls.

use std::collections::BTreeSet;
use std::net::IpAddr;

use super::replicas::Workload;
use crate::plan_builder::PlanBuilder;
use crate::resources::{images, platforms};
use crate::running_service::RunningService;
use crate::swarm::service_spec;
use crate::{Action, Intent, placement};
use hoist_compose::model::{Cidr, PortMode};
use hoist_engine::{ImageName, Observation, labels};

/// The new requirements of a plan on the hosts.
#[derive(Debug, Clone, Default)]
pub struct Requirements {
    pub ports: Vec<RequiredPort>,
    pub subnets: Vec<RequiredSubnet>,
    pub images: Vec<RequiredImage>,
}

impl Requirements {
    /// Returns the hosts that must be queried.
    pub fn hosts(&self) -> BTreeSet<&String> {
        let ports = self.ports.iter().flat_map(|port| &port.hosts);
        let subnets = self.subnets.iter().flat_map(|subnet| &subnet.hosts);
        let images = self.images.iter().flat_map(|image| &image.hosts);
        ports.chain(subnets).chain(images).collect()
    }
}

/// A port that the project does not publish on these hosts yet.
#[derive(Debug, Clone)]
pub struct RequiredPort {
    pub service: String,
    /// The attribute path in the file.
    pub path: String,
    pub port: u16,
    pub protocol: &'static str,
    /// `None`: all addresses of the host.
    pub address: Option<IpAddr>,
    /// Whether the routing mesh publishes the port.
    pub routing_mesh: bool,
    pub hosts: Vec<String>,
    /// Number of hosts that may fail this requirement while the service still fits.
    pub spare_hosts: usize,
}

/// Addresses for new overlay networks.
#[derive(Debug, Clone)]
pub struct RequiredSubnet {
    /// The key of the network; `None` for the cluster's address range.
    pub key: Option<String>,
    /// The attribute path in the file.
    pub path: String,
    pub subnet: Cidr,
    pub hosts: Vec<String>,
}

/// An image that these hosts of a cluster do not have yet.
#[derive(Debug, Clone)]
pub struct RequiredImage {
    pub service: String,
    pub image: ImageName,
    /// Whether the image is copied from the operator's engine. Otherwise the hosts pull it.
    pub copied: bool,
    pub hosts: Vec<String>,
    /// Number of hosts that may fail this requirement while the service still fits.
    pub spare_hosts: usize,
}

/// Returns the ports and images. `subnets` adds the subnets.
pub(super) fn of(builder: &PlanBuilder<'_>, workloads: &[Workload<'_>]) -> Requirements {
    let mut required = Requirements::default();
    // A volume move plans only after it has stopped services, when it is too late to refuse.
    if matches!(builder.intent(), Intent::Move { .. }) {
        return required;
    }
    for workload in workloads.iter().filter(|workload| workload.changes) {
        if workload.as_containers || !super::keeps_definition(builder, workload.service) {
            required.ports.extend(ports(builder, workload));
            required.images.extend(image(builder, workload));
        }
    }
    // A new host gets the local images of unchanged services too.
    let unchanged = workloads
        .iter()
        .filter(|workload| !workload.changes && !workload.as_containers);
    let unchanged = unchanged.filter(|workload| !super::keeps_definition(builder, workload.service));
    let images = unchanged.filter_map(|workload| image(builder, workload));
    required.images.extend(images.filter(|image| image.copied));
    required
}

fn ports(builder: &PlanBuilder<'_>, workload: &Workload<'_>) -> Vec<RequiredPort> {
    let (service, observed) = (workload.service, builder.observed());
    let nodes = observed.nodes();
    let ipvs = placement::every_kernel_has(nodes, labels::IPVS);
    let active = nodes.iter().filter(|node| node.ready && node.active);
    let on_every_host = |attribute: &str, port, protocol| RequiredPort {
        service: service.name.clone(),
        path: format!("services.{}.{attribute}", service.name),
        port,
        protocol,
        address: None,
        routing_mesh: false,
        hosts: active.clone().map(|node| node.host_name().to_owned()).collect(),
        spare_hosts: 0,
    };
    let routes = crate::ingress::routes(builder.project(), service);
    let listeners: BTreeSet<u16> = routes.iter().flat_map(|route| route.required_ports()).collect();
    let mut all: Vec<RequiredPort> = listeners
        .into_iter()
        .map(|port| on_every_host("x-ingress", port, "tcp"))
        .collect();
    for (index, port) in service.ports.iter().enumerate() {
        let Some(published) = port.published else { continue };
        // The engine skips the ports of a range that are in use.
        if port.last_published.is_some() && !observed.target().is_cluster() {
            continue;
        }
        let mut required = on_every_host(&format!("ports.{index}"), published, port.protocol.as_str());
        required.routing_mesh =
            !workload.as_containers && service_spec::port_mode(service, port, ipvs) == PortMode::Ingress;
        if !required.routing_mesh {
            required.address = port.host_ip.as_ref().and_then(|address| address.parse().ok());
            required.hosts.clone_from(&workload.hosts);
            required.spare_hosts = workload.hosts.len().saturating_sub(workload.replicas);
        }
        all.push(required);
    }
    for required in &mut all {
        required.hosts.retain(|host| !is_own(observed, required.port, host));
        required.hosts.sort();
    }
    all.retain(|required| !required.hosts.is_empty());
    all
}

/// Returns whether the project or the ingress publishes a port already. The order of the steps then
/// decides who gets it.
fn is_own(observed: &Observation, port: u16, host: &str) -> bool {
    let services = observed.services.iter().chain(&observed.ingress.system);
    let mut of_services = services
        .filter_map(|found| found.spec.endpoint_spec.as_ref()?.ports.as_ref())
        .flatten();
    let containers = observed.containers.iter().chain(&observed.replicas);
    let mut of_containers = containers
        .filter(|found| found.host == host)
        .flat_map(|found| &found.ports);
    of_services.any(|own| own.published_port == Some(port.into())) || of_containers.any(|own| own.published == port)
}

fn image(builder: &PlanBuilder<'_>, workload: &Workload<'_>) -> Option<RequiredImage> {
    let (service, observed) = (workload.service, builder.observed());
    let is_mixed = platforms::are_mixed(&observed.cluster.as_ref()?.nodes);
    let image = images::name(builder.project(), service);
    let mut steps = builder.steps();
    let unbuilt = steps.any(|step| matches!(&step.action, Action::BuildImage { image: built, .. } if *built == image));
    if unbuilt || service.glance_image().is_some() || builder.exact_image(&service.name).is_some() {
        return None;
    }
    let id = images::local_image_id(observed, builder.situation().builder, service, &image);
    let running = RunningService::of(observed, &service.name).service;
    let lacks = |host: &String| observed.images.get(host).is_some_and(|own| !own.contains_key(&image));
    let hosts = workload.hosts.iter().cloned();
    let hosts: Vec<String> = match &id {
        Some(id) => images::hosts_without_image(observed, &image, id, hosts),
        // A host of another platform may have joined since the image was checked.
        None if !is_mixed && running.is_some_and(|running| images::has_name(running, &image)) => return None,
        None => hosts.filter(lacks).collect(),
    };
    (!hosts.is_empty()).then(|| RequiredImage {
        service: service.name.clone(),
        image,
        copied: id.is_some(),
        hosts,
        spare_hosts: if workload.needs_all_hosts() {
            0
        } else {
            workload.hosts.len() - 1
        },
    })
}
