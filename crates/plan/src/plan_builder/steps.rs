//! Adds steps to a plan, and knows which steps a new one has to wait for.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use super::PlanBuilder;
use crate::containers::container_changes;
use crate::ingress::IngressPlan;
use crate::operations::orphans;
use crate::preflight::placeholders;
use crate::resources::images;
use crate::running_service::RunningService;
use crate::{Action, NetworkPlan, Plan, Reason, Step, order};
use hoist_compose::model::Service;
use hoist_engine::ImageName;
use hoist_engine::observation::ObservedContainer;

/// A step that is in the plan. A step can therefore wait only for earlier ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct StepId(usize);

type ByService = BTreeMap<String, Vec<StepId>>;

/// The steps so far, and those that later steps refer to.
#[derive(Default)]
pub(super) struct Steps {
    all: Vec<Step>,
    /// By network key.
    networks: HashMap<String, StepId>,
    images: HashMap<ImageName, StepId>,
    before_all: Vec<StepId>,
    before_one: ByService,
    services: ByService,
    removals: ByService,
    /// The reason why a service stops before its other steps, and its removal from Swarm.
    stopped: BTreeMap<String, (String, Option<StepId>)>,
    removed_containers: BTreeSet<String>,
    ingress: Option<StepId>,
}

impl PlanBuilder<'_> {
    pub(crate) fn finish(self) -> Plan {
        let steps = self.steps.all;
        Plan { steps, ..self.details }
    }

    pub(crate) fn steps(&self) -> impl Iterator<Item = &Step> {
        self.steps.all.iter()
    }

    pub(crate) fn steps_with_ids(&self) -> impl Iterator<Item = (StepId, &Step)> {
        (0..).map(StepId).zip(self.steps())
    }

    pub(crate) fn action(&self, step: StepId) -> &Action {
        &self.steps.all[step.0].action
    }

    /// Adds a step that runs after these steps.
    pub(crate) fn push(&mut self, mut action: Action, after: Vec<StepId>, reason: impl Into<Reason>) -> StepId {
        if let Some(timeout) = self.intent.up().and_then(|options| options.stop_timeout) {
            match &mut action {
                Action::RemoveContainer { grace, .. } | Action::SetAsideContainer { grace, .. } => {
                    *grace = Some(timeout)
                }
                Action::ReplaceContainers { replacements, .. } => {
                    replacements
                        .iter_mut()
                        .for_each(|replacement| replacement.grace = Some(timeout));
                }
                _ => {}
            }
        }
        self.steps.all.push(Step {
            action,
            after: after.into_iter().map(|step| step.0).collect(),
            reason: reason.into(),
        });
        StepId(self.steps.all.len() - 1)
    }

    /// Makes the steps of a service wait until these hosts have an image. All services with that image
    /// share one step.
    pub(crate) fn provide_image(&mut self, service: &Service, image: ImageName, hosts: Vec<String>, reason: &str) {
        let name = images::name(self.project, service);
        for (index, step) in self.steps.all.iter_mut().enumerate() {
            if let Action::ProvideImage {
                image: same,
                hosts: all,
                ..
            } = &mut step.action
                && *same == image
            {
                let missing: Vec<String> = hosts.into_iter().filter(|host| !all.contains(host)).collect();
                all.extend(missing);
                self.steps.images.insert(name, StepId(index));
                return;
            }
        }
        let (after, of) = if image == name {
            (
                self.steps.images.get(&name).copied(),
                images::source(self.project, service),
            )
        } else {
            (None, service)
        };
        let service = of.name.clone();
        let step = self.push(
            Action::ProvideImage { image, service, hosts },
            Vec::from_iter(after),
            reason,
        );
        self.steps.images.insert(name, step);
    }

    /// Returns the steps that must finish before the steps of a service.
    pub(crate) fn prerequisites(&self, service: &Service) -> Vec<StepId> {
        let networks = service
            .networks
            .keys()
            .filter_map(|key| self.steps.networks.get(key))
            .copied();
        let ingress = self
            .steps
            .networks
            .get(&crate::ingress::network_of(&self.project.name))
            .filter(|_| !service.ingress.is_empty());
        let image = self.steps.images.get(&images::name(self.project, service)).copied();
        let dependencies = order::dependencies(service)
            .into_iter()
            .filter_map(|name| self.steps.services.get(name))
            .flatten()
            .copied();
        let mut all: Vec<StepId> = networks
            .chain(image)
            .chain(ingress.copied())
            .chain(self.steps.before_all.iter().copied())
            .chain(dependencies)
            .chain(self.steps.before_one.get(&service.name).into_iter().flatten().copied())
            .collect();
        all.sort_unstable();
        all.dedup();
        all
    }

    pub(crate) fn build_image(&mut self, service: &Service, reason: &str) {
        let name = images::name(self.project, service);
        let (image, service) = (name.clone(), service.name.clone());
        let step = self.push(Action::BuildImage { image, service }, Vec::new(), reason);
        self.steps.images.insert(name, step);
    }

    pub(crate) fn has_image_step(&self, image: &ImageName) -> bool {
        self.steps.images.contains_key(image)
    }

    pub(crate) fn create_network(&mut self, key: &str, plan: NetworkPlan, after: Vec<StepId>, reason: &str) -> StepId {
        let network = Box::new(plan);
        let step = self.push(Action::CreateNetwork { network }, after, reason);
        self.steps.networks.insert(key.to_owned(), step);
        step
    }

    pub(crate) fn network_step(&self, key: &str) -> Option<StepId> {
        self.steps.networks.get(key).copied()
    }

    /// Makes all services that are planned from now on wait for a step.
    pub(crate) fn before_all_services(&mut self, step: StepId) {
        self.steps.before_all.push(step);
    }

    /// Makes a service wait for steps that free a port, volume or name for it.
    pub(crate) fn before_service(&mut self, service: &str, steps: &[StepId]) {
        let before = self.steps.before_one.entry(service.to_owned());
        before.or_default().extend(steps);
    }

    /// Makes some of the steps that were added after `first` wait for it.
    pub(crate) fn before_later_steps(&mut self, first: StepId, waits: impl Fn(&Action) -> bool) {
        let later = self.steps.all[first.0 + 1..].iter_mut();
        for step in later.filter(|step| waits(&step.action)) {
            step.after.push(first.0);
        }
    }

    /// Records the steps that start a service. Its dependents wait for them.
    pub(crate) fn set_steps_of(&mut self, service: &Service, steps: Vec<StepId>) {
        self.steps.services.insert(service.name.clone(), steps);
    }

    pub(crate) fn steps_of(&self, service: &str) -> Option<&[StepId]> {
        self.steps.services.get(service).map(Vec::as_slice)
    }

    /// Returns the steps after which all services are up.
    pub(crate) fn after_services(&self) -> Vec<StepId> {
        self.steps.services.values().flatten().copied().collect()
    }

    /// Returns the steps after which their routes work too.
    pub(crate) fn after_routes(&self) -> Vec<StepId> {
        self.after_services().into_iter().chain(self.steps.ingress).collect()
    }

    /// Returns the steps after which, in addition, the replicas of [`Self::push_removals`] are gone.
    pub(crate) fn after_removals(&self) -> Vec<StepId> {
        let of_services = self.steps.services.values().chain(self.steps.removals.values());
        of_services.flatten().copied().chain(self.steps.ingress).collect()
    }

    /// Adds the steps that remove an orphan, or the replicas of a service on its former runtime.
    pub(crate) fn push_removals(
        &mut self,
        service: &str,
        actions: impl Iterator<Item = Action>,
        after: &[StepId],
        reason: &str,
    ) -> Vec<StepId> {
        let steps = Vec::from_iter(actions.map(|action| self.push(action, after.to_vec(), reason)));
        let removals = self.steps.removals.entry(service.to_owned());
        removals.or_default().extend(&steps);
        steps
    }

    pub(crate) fn has_removals(&self, service: &str) -> bool {
        self.steps.removals.get(service).is_some_and(|steps| !steps.is_empty())
    }

    /// Adds the removal of a container, unless the plan has it.
    pub(crate) fn remove_container(&mut self, found: &ObservedContainer, reason: &str) -> Option<StepId> {
        let is_first = self.steps.removed_containers.insert(found.id.clone());
        is_first.then(|| self.push(container_changes::removal(found, None), Vec::new(), reason))
    }

    /// Returns whether a step deletes a volume.
    pub(crate) fn deletes(&self, source: &crate::data::DataSource) -> bool {
        let is_meant = |name: &str| name == source.name || placeholders::expands_to(&source.name, name);
        self.steps()
            .any(|step| matches!(&step.action, Action::RemoveVolume { name, .. } if is_meant(name)))
    }

    pub(crate) fn removes_container(&self, id: &str) -> bool {
        self.steps.removed_containers.contains(id)
    }

    /// Plans the removal of a Swarm service, once. Containers can be disconnected from a network, so
    /// they stay until later steps replace them.
    pub(crate) fn stop_swarm_service(&mut self, service: &str, because: &str) -> Vec<StepId> {
        if self.why_stopped(service).is_none() {
            let running = RunningService::of(self.observed(), service).service;
            let step = running.map(|found| self.push(orphans::service_removal(found), Vec::new(), because));
            (self.steps.stopped).insert(service.to_owned(), (because.to_owned(), step));
        }
        Vec::from_iter(self.steps.stopped[service].1)
    }

    pub(crate) fn why_stopped(&self, service: &str) -> Option<&str> {
        self.steps.stopped.get(service).map(|(because, _)| because.as_str())
    }

    /// Updates the ingress after all changes of services so far.
    pub(crate) fn settle_ingress(&mut self, ingress: IngressPlan, reason: String) {
        self.steps.ingress = Some(self.push(Action::SettleIngress { ingress }, self.after_removals(), reason));
    }

    pub(crate) fn settles_ingress(&self) -> bool {
        self.steps.ingress.is_some()
    }
}
