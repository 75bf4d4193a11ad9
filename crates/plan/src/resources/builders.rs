//! Decides which engines may build an image, and for which platforms.

use std::collections::BTreeMap;

use super::{images, platforms};
use crate::{order, placement};
use hoist_compose::{Project, Service};
use hoist_engine::labels;
use hoist_engine::observation::ObservedNode;

/// The meaning of a value of `x-build.on`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Builder<'a> {
    /// The engine of the current Docker context.
    Local,
    Host(&'a str),
    Group(&'a str),
    /// Any host.
    Pool,
    /// Another Docker context.
    Context(&'a str),
}

impl<'a> Builder<'a> {
    /// Interprets a name. Uses only the file, so a host that is down never counts as a context.
    pub fn named(project: &Project, name: &'a str) -> Self {
        let is_host = name
            .rsplit_once('-')
            .is_some_and(|(group, number)| project.hosts.contains_key(group) && number.parse::<u32>().is_ok());
        match name {
            "local" => Builder::Local,
            _ if project.hosts.contains_key(name) => Builder::Group(name),
            _ if is_host => Builder::Host(name),
            _ if !project.hosts.is_empty() && name == project.pool.name => Builder::Pool,
            _ => Builder::Context(name),
        }
    }

    /// Returns the hosts that may build for a platform, by name: those of that platform, or else
    /// all that the builder stands for.
    pub fn hosts<'n>(self, nodes: &'n [ObservedNode], platform: &str) -> Vec<&'n str> {
        let is_named = |node: &&ObservedNode| match self {
            Builder::Host(host) => node.host_name() == host,
            Builder::Group(group) => node.labels.get(labels::GROUP).is_some_and(|own| own == group),
            Builder::Pool => true,
            Builder::Local | Builder::Context(_) => false,
        };
        let mut named: Vec<&ObservedNode> = nodes.iter().filter(|node| node.ready).filter(is_named).collect();
        let is_native = |node: &&ObservedNode| platforms::of_node(node) == platforms::without_variant(platform);
        if named.iter().any(is_native) {
            named.retain(is_native);
        }
        let mut names: Vec<&str> = named.into_iter().map(ObservedNode::host_name).collect();
        names.sort_unstable();
        names
    }
}

/// Returns the value of `x-build.on` that applies to a service. Without one of its own, a service
/// is built where the images of its `additional_contexts` are.
pub fn name_of<'a>(project: &'a Project, service: &'a Service) -> Option<&'a str> {
    service.build.as_ref()?;
    let inherited = || {
        let contexts = order::reachable(project, &images::context_services(service), &images::context_services);
        contexts.into_iter().find_map(|other| other.build_on.as_deref())
    };
    let name = service.build_on.as_deref().or_else(inherited)?;
    // Without a pool, the current engine builds for itself anyway.
    (name != "local" || !project.hosts.is_empty()).then_some(name)
}

/// Returns whether `x-build` applies to the image of a service. Several services can build it.
pub fn has_builder(project: &Project, service: &Service) -> bool {
    let image = service.image_name(&project.name);
    let mut others = project
        .services
        .values()
        .filter(|other| name_of(project, other).is_some());
    others.any(|other| other.image_name(&project.name) == image)
}

/// Returns whether a service without `x-build` needs a build for another platform than `own`, which is
/// that of the operator's engine. So does each service that starts from such a build.
#[doc(hidden)]
pub fn is_foreign(project: &Project, service: &Service, nodes: &[ObservedNode], own: &str) -> bool {
    let cannot_run = |node: &&ObservedNode| {
        let runnable = platforms::runnable(&node.operating_system, &node.architecture);
        !runnable.is_empty() && !runnable.iter().any(|platform| platform == own)
    };
    let needs_other = |service: &&Service| {
        named_platforms(service).is_empty()
            && match &project.default_platform {
                Some(default) => platforms::without_variant(default) != own,
                None => eligible(project, service, nodes).iter().any(cannot_run),
            }
    };
    let is_free = |service: &&Service| service.build.is_some() && !has_builder(project, service);
    let involved = order::reachable(project, &[service.name.as_str()], &images::context_services);
    !project.hosts.is_empty() && is_free(&service) && involved.into_iter().filter(is_free).any(|one| needs_other(&one))
}

/// Returns the platforms to which the file limits the builds of a service.
fn named_platforms(service: &Service) -> Vec<&String> {
    match &service.platform {
        Some(platform) => vec![platform],
        None => service.build.iter().flat_map(|build| &build.platforms).collect(),
    }
}

/// Returns the hosts that may run the image of a service, or all if none may.
fn eligible<'a>(project: &Project, service: &Service, nodes: &'a [ObservedNode]) -> Vec<&'a ObservedNode> {
    let image = images::name(project, service);
    let users = project.services.values();
    let users: Vec<&Service> = users.filter(|user| images::name(project, user) == image).collect();
    // Drained hosts count, because a change of the platforms replaces all replicas.
    let ready: Vec<&ObservedNode> = nodes.iter().filter(|node| node.ready).collect();
    let mut eligible = ready.clone();
    eligible.retain(|node| (users.iter()).any(|user| placement::broken(&user.deploy.constraints, node).is_none()));
    if eligible.is_empty() { ready } else { eligible }
}

/// Returns the platforms to build a service's image for, each with the hosts that get this build.
///
/// These are the platforms of the hosts that may run the image, as far as `platform` and
/// `build.platforms` allow them, or without `x-build` also `DOCKER_DEFAULT_PLATFORM`. The preflight
/// checks report the hosts that remain.
pub fn needed_platforms(project: &Project, service: &Service, nodes: &[ObservedNode]) -> BTreeMap<String, Vec<String>> {
    let mut allowed = named_platforms(service);
    if allowed.is_empty() && !has_builder(project, service) {
        allowed.extend(&project.default_platform);
    }
    let mut needed: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for node in eligible(project, service, nodes) {
        let runnable = platforms::runnable(&node.operating_system, &node.architecture);
        let allowed_as = |own: &String| allowed.iter().find(|one| platforms::without_variant(one) == *own);
        let platform = match allowed.is_empty() {
            true => Some(platforms::of_node(node)),
            false => runnable.iter().find_map(allowed_as).map(|one| (*one).clone()),
        };
        if let Some(platform) = platform {
            needed.entry(platform).or_default().push(node.host_name().to_owned());
        }
    }
    if needed.is_empty() {
        // The hosts may have an emulator.
        needed.extend(allowed.first().map(|platform| ((*platform).clone(), Vec::new())));
    }
    needed
}
