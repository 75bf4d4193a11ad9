//! Builds a plan: holds the input, the steps so far, and the decisions that later steps depend on.
//!
//! Independent of the runtime: `service_changes` and `containers` add the steps, and `up` calls
//! them in order.

mod restarts;
mod steps;

use std::collections::{BTreeMap, BTreeSet};

pub(super) use self::steps::StepId;
use super::data::Pins;
use super::ingress::Claim;
use super::intent::Intent;
use super::placement::{PlacementFailure, PlacementRequest, Placer, Reservation};
use super::{Difference, Note, Plan, PlanError, Readiness};
use crate::running_service::node_of;
use crate::swarm::runtime::{self, Runtime};
use hoist_compose::model::{DependencyCondition, DeployMode, Project, Service};
use hoist_engine::observation::{ObservedNode, ObservedService, Target, TaskState};
use hoist_engine::{Observation, labels};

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

/// A plan under construction.
pub(super) struct PlanBuilder<'a> {
    project: &'a Project,
    situation: Situation<'a>,
    intent: &'a Intent,
    steps: steps::Steps,
    /// The plan without its steps.
    details: Plan,
    pins: Pins,
    /// Chooses hosts for containers.
    placer: Placer<'a>,
    container_hosts: BTreeMap<String, Vec<String>>,
    claims: BTreeMap<String, Option<Claim>>,
    /// Running services whose replicas the plan replaces.
    replaced: BTreeSet<String>,
    /// Digests of the definitions of the planned services, by name.
    definitions: BTreeMap<String, String>,
}

impl<'a> PlanBuilder<'a> {
    pub(super) fn new(project: &'a Project, situation: Situation<'a>, intent: &'a Intent) -> Self {
        PlanBuilder {
            project,
            situation,
            intent,
            steps: steps::Steps::default(),
            details: Plan::default(),
            pins: Pins::new(project, situation.observed, intent),
            placer: occupied(project, situation.observed, intent),
            container_hosts: BTreeMap::new(),
            claims: BTreeMap::new(),
            replaced: BTreeSet::new(),
            definitions: BTreeMap::new(),
        }
    }

    pub(super) fn project(&self) -> &'a Project {
        self.project
    }

    pub(super) fn situation(&self) -> Situation<'a> {
        self.situation
    }

    pub(super) fn observed(&self) -> &'a Observation {
        self.situation.observed
    }

    pub(super) fn target(&self) -> Target<'a> {
        self.observed().target()
    }

    /// Returns the image that a service must run whatever its name stands for: that of a revision, a promoted one, or
    /// the one that `--no-build` keeps.
    pub(super) fn exact_image(&self, service: &str) -> Option<&'a hoist_engine::ImageName> {
        let (project, observed) = (self.project(), self.observed());
        let by_name = || {
            let name = project.services.get(service)?.image_name(&project.name);
            observed.promoted.get(&*name).or(observed.kept_builds.get(&*name))
        };
        self.intent.exact_image(service).or_else(by_name)
    }

    /// Returns the reason of the step that brings such an image to hosts.
    pub(super) fn origin_of(&self, exact: &hoist_engine::ImageName) -> &'static str {
        if self.observed().promoted.values().any(|own| own == exact) {
            "promoted"
        } else {
            "previous version"
        }
    }

    pub(super) fn intent(&self) -> &'a Intent {
        self.intent
    }

    /// Returns the plan so far, without its steps.
    pub(super) fn details(&self) -> &Plan {
        &self.details
    }

    pub(super) fn details_mut(&mut self) -> &mut Plan {
        &mut self.details
    }

    pub(super) fn pins(&self) -> &Pins {
        &self.pins
    }

    /// Returns the hosts that data pins a service to. New data goes to one of `nodes`.
    pub(super) fn pin(&mut self, service: &Service, nodes: &[ObservedNode]) -> Result<Vec<String>, PlanError> {
        self.pins.choose(self.project, service, self.situation.observed, nodes)
    }

    /// Chooses hosts of the cluster for containers, and reserves what they need there.
    pub(super) fn place(&mut self, request: &PlacementRequest<'_>) -> Result<Vec<String>, PlacementFailure> {
        self.placer.place(request)
    }

    /// Returns the host of each replica of a planned service that runs as containers.
    pub(super) fn container_hosts(&self, service: &str) -> Option<&Vec<String>> {
        self.container_hosts.get(service)
    }

    pub(super) fn set_container_hosts(&mut self, service: &Service, hosts: Vec<String>) {
        self.container_hosts.insert(service.name.clone(), hosts);
    }

    /// Returns the ingress claim of each planned service, by name. `None`: it has no route.
    pub(super) fn claims(&self) -> &BTreeMap<String, Option<Claim>> {
        &self.claims
    }

    pub(super) fn claim(&mut self, service: &Service, claim: Option<Claim>) {
        self.claims.insert(service.name.clone(), claim);
    }

    /// Returns whether the plan is for one engine and does not wait until services are up.
    pub(super) fn detaches(&self) -> bool {
        self.intent.detaches(self.situation.observed)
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
        if !self.details.notes.contains(&note) {
            self.details.notes.push(note);
        }
    }

    /// Adds a note about a service that stays true until its definition changes.
    pub(super) fn standing_note(&mut self, message: String, path: Option<String>) {
        self.details.standing_notes.insert(message.clone());
        self.note(message, path);
    }

    /// Adds a note about an object that differs from the file and stays as it is.
    pub(super) fn note_differences(&mut self, message: String, path: String, differences: Vec<Difference>) {
        let place = self.project.places.nearest(&path).cloned();
        self.details.notes.push(Note {
            message,
            path: Some(path),
            place,
            differences,
        });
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
                self.standing_note(message, Some(format!("services.{}.deploy.replicas", service.name)));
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
    /// wait for a host that is down.
    pub(super) fn pin_containers(
        &mut self,
        service: &Service,
        nodes: &[ObservedNode],
    ) -> Result<Vec<String>, PlanError> {
        let hosts = self.pin(service, nodes)?;
        self.missing_host(service).map_or(Ok(hosts), Err)
    }

    /// Returns the error of a service whose data is on a host that is down or drained.
    pub(super) fn missing_host(&self, service: &Service) -> Option<PlanError> {
        let waiting = self.pins.waiting.iter().find(|waiting| waiting.service == service.name);
        waiting.cloned().map(PlanError::DataLost)
    }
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

/// Returns the cluster's hosts with the reservations and ports of the project's Swarm services. One that becomes
/// containers leaves them to these.
fn occupied<'a>(project: &Project, observed: &'a Observation, intent: &Intent) -> Placer<'a> {
    let becomes_containers = |found: &ObservedService| {
        let defined = found
            .labels
            .get(labels::SERVICE)
            .and_then(|name| project.services.get(name));
        defined.is_some_and(|service| {
            intent.redefines(project, service, observed)
                && matches!(runtime::of(project, service), Ok(Runtime::Container { .. }))
        })
    };
    let mut placer = Placer::new(observed.nodes());
    let placed = observed
        .tasks
        .iter()
        .filter(|task| task.desired_state <= TaskState::Running);
    for task in placed {
        let node = node_of(observed.nodes(), task);
        let service = observed.services.iter().find(|service| service.id == task.service_id);
        let (Some(node), Some(service)) = (node, service) else {
            continue;
        };
        if becomes_containers(service) {
            continue;
        }
        let template = service.spec.task_template.as_ref();
        let reserved = template.map(Reservation::of_task).unwrap_or_default();
        let ports = task.ports.iter().map(|port| (port.published, port.protocol.clone()));
        placer.occupy(node.host_name(), &reserved, &ports.collect::<Vec<_>>());
    }
    placer
}
