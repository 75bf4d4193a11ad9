//! Finds the image that a service of a pool runs after a command, and the engines that can tell its settings.

use super::images;
use crate::data::location::hosts_of;
use crate::running_service::RunningService;
use crate::swarm::runtime::{self, Runtime};
use crate::{Intent, Situation, placement};
use hoist_compose::model::{Project, Service};
use hoist_engine::ImageName;

/// The image of a service after a command.
#[derive(Debug, Clone)]
pub struct NextImage {
    /// As exact as it is known.
    pub image: ImageName,
    /// A replica of the service runs with it.
    pub runs_already: bool,
    /// It is new to the service, and hosts get it from a registry.
    pub is_pulled: bool,
    /// The service gets what its tag stands for in the registry, whatever the hosts have under that name.
    pub follows_its_tag: bool,
    /// The engines that may have it, each with its name there. The most likely one comes first.
    pub copies: Vec<(String, ImageName)>,
    /// The hosts that can run the service, each with its processor.
    pub hosts: Vec<(String, String)>,
    /// The service is on the first of these.
    pub has_a_host: bool,
}

impl NextImage {
    pub fn of(project: &Project, service: &Service, situation: Situation<'_>, intent: &Intent) -> NextImage {
        let observed = situation.observed;
        let running = RunningService::of(observed, &service.name);
        let name = images::name(project, service);
        let in_swarm = matches!(runtime::of(project, service), Ok(Runtime::Service));
        let container = running.first_container();
        let deployed = match running.service {
            Some(found) => images::image_of(found),
            None => container.map(|found| ImageName::parse(&found.image_id)),
        };
        let exact = if intent.redefines(project, service, observed) {
            let chosen = intent.exact_image(&service.name).or(observed.promoted.get(&name));
            let local = || images::local_image_id(observed, situation.builder, service, &name);
            let on_its_host = || {
                let found = observed.images.get(&container?.host)?.get(&name)?;
                (!in_swarm).then(|| ImageName::parse(&found.id))
            };
            (chosen.or(observed.pulled.get(&name)).cloned())
                .or_else(|| local().as_deref().map(ImageName::parse))
                .or_else(|| images::running_reference(running.service, &name))
                .or_else(on_its_host)
        } else {
            deployed.clone()
        };
        let mut replicas = observed.replicas.iter().chain(observed.replica_containers());
        let replica = replicas.find(|found| found.service() == service.name && found.is_running());
        let is_new = exact.is_none() || exact != deployed;
        let replica = if is_new { None } else { replica };
        let image = exact.clone().unwrap_or_else(|| name.clone());

        let mut copies = Vec::new();
        for (engine, listed) in &observed.images {
            // A build has another id in each image store, so a host knows it by its name.
            let is_build = observed.builds.get(&name).is_some_and(|build| build.exact == exact);
            let found = listed
                .get(&image)
                .or_else(|| listed.get(&name).filter(|found| is_build || found.id == image.as_str()));
            copies.extend(found.map(|found| (engine.clone(), ImageName::parse(&found.id))));
        }
        copies.sort_by_key(|(engine, _)| Some(engine.as_str()) != situation.builder);
        // During an update, a replica may still have the former image.
        let is_settled = running.service.is_none_or(|found| {
            found
                .update_state
                .as_deref()
                .is_none_or(|state| state.ends_with("completed"))
        });
        if is_settled {
            copies.extend(replica.map(|found| (found.host.clone(), ImageName::parse(&found.image_id))));
        }
        let present = hosts_of(&running, observed);
        let mut nodes = placement::fitting(service, observed.nodes()).unwrap_or_default();
        nodes.retain(|node| observed.images.contains_key(node.host_name()));
        nodes.sort_by_key(|node| (!present.contains(&node.host_name()), node.host_name()));
        if exact.is_some() {
            copies.extend(nodes.iter().map(|node| (node.host_name().to_owned(), image.clone())));
        }
        let is_built = images::source(project, service).build.is_some() && !intent.images().no_build;
        NextImage {
            runs_already: replica.is_some(),
            is_pulled: is_new && !is_built && !images::is_in_no_registry(&image) && service.glance_image().is_none(),
            follows_its_tag: exact.is_none() && in_swarm,
            has_a_host: nodes.first().is_some_and(|node| present.contains(&node.host_name())),
            hosts: nodes
                .iter()
                .map(|node| (node.host_name().to_owned(), node.architecture.clone()))
                .collect(),
            copies,
            image,
        }
    }
}
