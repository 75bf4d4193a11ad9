//! Builds a plan: holds the input, the steps so far, and indices that later steps refer to.
//!
//! Independent of the runtime: `service_changes` and `containers` add the steps, and `up` calls
//! them in order.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use super::containers::shared_host;
use super::data::Pins;
use super::ingress::Claim;
use super::intent::Intent;
use super::replacement;
use super::resources::{images, project_files};
use super::{Action, Difference, Note, Plan, PlanError, Readiness, Reason, Step, order};
use hoist_compose::model::{DependencyCondition, DeployMode, Project, Service};
use hoist_engine::observation::{ObservedContainer, ObservedNode};
use hoist_engine::{ImageName, Observation, labels};

/// The observed state and the digests that the plan is computed from.
#[derive(Debug, Clone, Copy)]
pub struct Situation<'a> {
    pub observed: &'a Observation,
    /// Name of the operator's own engine in [`Observation::images`], if there is one.
    pub builder: Option<&'a str>,
    /// Keyed digests of the contents of configs, by key. `secrets` has the same for secrets.
    pub configs: &'a BTreeMap<String, String>,
    pub secrets: &'a BTreeMap<String, String>,
}

/// A plan under construction, with indices that later steps refer to.
pub(super) struct PlanBuilder<'a> {
    pub project: &'a Project,
    pub situation: Situation<'a>,
    pub intent: &'a Intent,
    pub plan: Plan,
    /// Network key to the step that creates it.
    pub networks: HashMap<String, usize>,
    /// The step that builds or provides each image, by image name.
    pub images: HashMap<ImageName, usize>,
    /// Steps that create configs, secrets and volumes.
    pub objects: Vec<usize>,
    /// Service name to the steps that start it.
    pub services: HashMap<String, Vec<usize>>,
    pub pins: Pins,
    /// The hosts of the replicas of each service that runs as containers, by service name.
    pub container_hosts: BTreeMap<String, Vec<String>>,
    /// Ingress claim of each planned service, by name. `None`: the service has no route.
    pub claims: BTreeMap<String, Option<Claim>>,
    /// Running services whose replicas the plan replaces.
    pub replaced: BTreeSet<String>,
    /// Running services that stop because a network or volume is recreated.
    pub stopped: BTreeMap<String, StoppedService>,
    /// Ids of containers that earlier steps remove.
    pub removed_containers: BTreeSet<String>,
    /// Digests of the definitions of the planned services, by name.
    pub definitions: BTreeMap<String, String>,
    /// The step that updates the ingress.
    pub ingress: Option<usize>,
    /// The steps that remove each orphan service, by service name.
    pub orphans: BTreeMap<String, Vec<usize>>,
    /// The steps that free a port, volume or name that a service needs to start, by service name.
    pub freeing_steps: BTreeMap<String, Vec<usize>>,
    /// Chooses hosts for containers. `None` without a cluster.
    pub placer: Option<super::placement::Placer<'a>>,
}

/// A running service that stops before its other steps.
pub(super) struct StoppedService {
    pub because: String,
    /// The steps that remove it.
    pub steps: Vec<usize>,
}

impl PlanBuilder<'_> {
    /// Returns whether the plan is for one engine and does not wait until services are up.
    pub(super) fn detaches(&self) -> bool {
        self.intent.detaches(self.situation.observed)
    }

    /// Adds a step and returns its index.
    pub(super) fn push(&mut self, mut action: Action, after: Vec<usize>, reason: impl Into<Reason>) -> usize {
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
        self.plan.steps.push(Step {
            action,
            after,
            reason: reason.into(),
        });
        self.plan.steps.len() - 1
    }

    /// Makes the steps of a service wait until these hosts have an image. All services with that image
    /// share one step.
    pub(super) fn provide_image(&mut self, service: &Service, image: ImageName, hosts: Vec<String>, reason: &str) {
        let name = images::name(self.project, service);
        for (index, step) in self.plan.steps.iter_mut().enumerate() {
            if let Action::ProvideImage {
                image: same,
                hosts: all,
                ..
            } = &mut step.action
                && *same == image
            {
                let missing: Vec<String> = hosts.into_iter().filter(|host| !all.contains(host)).collect();
                all.extend(missing);
                self.images.insert(name, index);
                return;
            }
        }
        let (after, of) = if image == name {
            (self.images.get(&name).copied(), images::source(self.project, service))
        } else {
            (None, service)
        };
        let service = of.name.clone();
        let index = self.push(
            Action::ProvideImage { image, service, hosts },
            Vec::from_iter(after),
            reason,
        );
        self.images.insert(name, index);
    }

    /// Returns the steps that must finish before the steps of a service.
    pub(super) fn prerequisites(&self, service: &Service) -> Vec<usize> {
        let networks = service
            .networks
            .keys()
            .filter_map(|key| self.networks.get(key))
            .copied();
        let ingress = self
            .networks
            .get(&super::ingress::network_of(&self.project.name))
            .filter(|_| !service.ingress.is_empty());
        let image = self.images.get(&images::name(self.project, service)).copied();
        let dependencies = order::dependencies(service)
            .into_iter()
            .filter_map(|name| self.services.get(name))
            .flatten()
            .copied();
        let mut all: Vec<usize> = networks
            .chain(image)
            .chain(ingress.copied())
            .chain(self.objects.iter().copied())
            .chain(dependencies)
            .chain(self.freeing_steps.get(&service.name).into_iter().flatten().copied())
            .collect();
        all.sort_unstable();
        all.dedup();
        all
    }

    /// Returns why the replicas of a service are to be replaced even if their definition is
    /// unchanged.
    ///
    /// Either the operator asks for it, or a dependency with `restart: true` was replaced, by this
    /// plan or by an earlier run that was interrupted. `running`: the labels of the running
    /// service.
    pub(super) fn why_force_replace(&self, service: &str, running: &BTreeMap<String, String>) -> Option<String> {
        if let Some(stopped) = self.stopped.get(service) {
            return Some(stopped.because.clone());
        }
        if self.intent.replaces_all(service) {
            return Some("requested".to_owned());
        }
        let service = self.project.services.get(service)?;
        let partner = shared_host::partners(service).find(|partner| shared_host::gets_new_container(self, partner));
        if let Some(partner) = partner {
            return Some(format!("shares namespaces or volumes with `{partner}`"));
        }
        if self
            .single_files(service)
            .is_some_and(|now| running.get(labels::MOUNTED_FILES) != Some(&now))
        {
            return Some("a mounted file changed".to_owned());
        }
        if self.restarts_in_place(service) {
            return None;
        }
        let before = running.get(labels::RESTARTS_WITH);
        let before = before.map(|before| before.split(',').collect::<BTreeSet<_>>());
        let with = restarts_with(service).find(|name| {
            let now = self.definitions.get(*name).map(|digest| format!("{name}={digest}"));
            let other = before
                .as_ref()
                .zip(now)
                .is_some_and(|(before, now)| !before.contains(now.as_str()));
            self.replaced.contains(*name) || (other && !self.intent.keeps_definitions())
        })?;
        Some(format!("restarts with `{with}`"))
    }

    /// Returns whether `depends_on.*.restart` restarts the existing containers, as in Docker
    /// Compose, instead of replacing them. Rolling updates and rollbacks need new containers.
    fn restarts_in_place(&self, service: &Service) -> bool {
        self.situation.observed.cluster.is_none()
            && service.deploy.update.is_none()
            && self.intent.in_service().is_none()
    }

    /// Returns why a container must restart: a dependency was replaced after its start, in this
    /// plan or by a run that was interrupted.
    pub(super) fn why_restart(&self, service: &Service, container: &ObservedContainer) -> Option<String> {
        let started = container.definition.as_ref().and_then(|definition| definition.started);
        let is_newer = |other: &ObservedContainer| {
            other.labels.contains_key(labels::REPLACED_CONTAINER)
                && started.is_some_and(|started| started < other.created)
        };
        let with = restarts_with(service)
            .filter(|_| self.restarts_in_place(service))
            .find(|name| {
                let mut all = self.situation.observed.containers.iter();
                let missed = all.any(|other| other.service() == *name && is_newer(other));
                self.replaced.contains(*name) || (missed && !self.intent.keeps_definitions())
            })?;
        Some(format!("restarts with `{with}`"))
    }

    fn single_files(&self, service: &Service) -> Option<String> {
        project_files::single_files(self.project, service, self.situation.observed)
            .filter(|_| !self.intent.keeps_definitions())
    }

    /// Returns the label with the definitions of the dependencies that a service restarts with:
    /// from this plan, or else as on the running service.
    fn restarts_with(&self, service: &Service, running: Option<&BTreeMap<String, String>>) -> Option<(String, String)> {
        let planned: Option<Vec<String>> = restarts_with(service)
            .map(|name| Some(format!("{name}={}", self.definitions.get(name)?)))
            .collect();
        let value = match planned.filter(|planned| !planned.is_empty() && !self.intent.keeps_definitions()) {
            Some(planned) => planned.join(","),
            None => running?.get(labels::RESTARTS_WITH)?.clone(),
        };
        Some((labels::RESTARTS_WITH.to_owned(), value))
    }

    /// Records the digest of a service's planned definition for dependents that restart with it.
    pub(super) fn define(&mut self, service: &Service, planned: Option<&HashMap<String, String>>) {
        let digest = planned.and_then(|planned| labels::digest(|label| planned.get(label)));
        if let Some(digest) = digest.filter(|_| !self.intent.keeps_definitions()) {
            self.definitions.insert(service.name.clone(), digest.clone());
        }
    }

    /// Adds a note, unless the plan already has it.
    pub(super) fn note(&mut self, message: String, path: Option<String>) {
        let place = path
            .as_deref()
            .and_then(|path| self.project.places.nearest(path))
            .cloned();
        let note = Note {
            message,
            path,
            place,
            differences: Vec::new(),
        };
        if !self.plan.notes.contains(&note) {
            self.plan.notes.push(note);
        }
    }

    /// Adds a note about an object that differs from the file and stays as it is.
    pub(super) fn note_differences(&mut self, message: String, path: String, differences: Vec<Difference>) {
        let place = self.project.places.nearest(&path).cloned();
        self.plan.notes.push(Note {
            message,
            path: Some(path),
            place,
            differences,
        });
    }

    /// Returns labels that do not come from the Compose file: those of a service that replaced
    /// another, and the label of [`Self::restarts_with`].
    pub(super) fn standing(
        &self,
        service: &Service,
        running: Option<&BTreeMap<String, String>>,
    ) -> BTreeMap<String, String> {
        let mut all = match self.intent {
            Intent::Replace { replacement, .. } if replacement.new == service.name => replacement.labels(),
            _ => running.map(replacement::kept_labels).unwrap_or_default(),
        };
        all.extend(self.restarts_with(service, running));
        let files = self
            .single_files(service)
            .or_else(|| running?.get(labels::MOUNTED_FILES).cloned());
        all.extend(files.map(|digest| (labels::MOUNTED_FILES.to_owned(), digest)));
        all
    }

    /// Adds a note if a service keeps a number of replicas that was set by hand, because the file
    /// has none.
    pub(super) fn note_kept_replicas(&mut self, service: &Service, running: Option<u64>) {
        let is_specified = service.deploy.replicas.is_some() || self.intent.replicas(&service.name).is_some();
        let replicated = service.deploy.mode == DeployMode::Replicated;
        match running.filter(|_| !self.detaches()) {
            Some(kept) if kept > 1 && replicated && !is_specified && !self.intent.keeps_definitions() => {
                let message = format!(
                    "service `{}` keeps the {kept} replicas that it was scaled to: the file does not set a number",
                    service.name
                );
                self.note(message, Some(format!("services.{}.deploy.replicas", service.name)));
            }
            _ => {}
        }
    }

    /// Returns the desired number of replicas of a service. `running`: the number that it is set to
    /// now.
    pub(super) fn replicas(&self, service: &Service, running: Option<u64>) -> u64 {
        if self.detaches() {
            return self
                .intent
                .replicas(&service.name)
                .or(service.deploy.replicas)
                .unwrap_or(1);
        }
        self.intent.replicas_after(service, running, self.situation.observed)
    }

    /// Returns the hosts that data pins the containers of a service to. Unlike Swarm, Hoist cannot
    /// wait for a host that is down. New data goes to one of `nodes`.
    pub(super) fn pin_containers(
        &mut self,
        service: &Service,
        nodes: &[ObservedNode],
    ) -> Result<Vec<String>, PlanError> {
        let hosts = self
            .pins
            .choose(self.project, service, self.situation.observed, nodes)?;
        self.missing_host(service).map_or(Ok(hosts), Err)
    }

    /// Returns the error of a service whose data is on a host that is down or drained.
    pub(super) fn missing_host(&self, service: &Service) -> Option<PlanError> {
        let waiting = self.pins.waiting.iter().find(|waiting| waiting.service == service.name);
        waiting.cloned().map(PlanError::DataLost)
    }
}

/// Returns the dependencies that a service restarts with (`depends_on.*.restart`).
fn restarts_with(service: &Service) -> impl Iterator<Item = &String> {
    let restarting = service.depends_on.iter().filter(|(_, dependency)| dependency.restart);
    restarting.map(|(name, _)| name)
}

/// Returns the state that a service must reach before its dependents start and `up` returns. Jobs
/// must complete, and so must services with a `service_completed_successfully` dependent.
pub(super) fn readiness(project: &Project, service: &Service) -> Readiness {
    let completes = project.services.values().any(|other| {
        other
            .depends_on
            .get(&service.name)
            .is_some_and(|dependency| dependency.condition == DependencyCondition::CompletedSuccessfully)
    });
    if completes || service.deploy.mode.is_job() {
        Readiness::Completed
    } else {
        Readiness::Running
    }
}
