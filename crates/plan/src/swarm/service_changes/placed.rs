//! Decides what does not depend on the source of a definition: hosts, reasons, notes and the step.

use std::collections::BTreeMap;

use super::{is_global, replicas_wanted};
use crate::operations::rebalance;
use crate::plan_builder::{PlanBuilder, StepId, readiness};
use crate::preflight::engine_versions;
use crate::resources::{host_paths, images};
use crate::swarm::release::{Release, log_limit, network_defaults, quick_checks};
use crate::swarm::replicas::{self, Replicas};
use crate::swarm::{endpoint_mode, pin, runtime, stopped, update_order};
use crate::swarm::{service_spec, spec_parts};
use crate::{
    Action, Consequence, Difference, PlanError, Readiness, Reason, ServicePlan, comparison, data, ingress, placement,
    pre_start,
};
use hoist_compose::model::cinder;
use hoist_compose::model::{DeployMode, Service};
use hoist_engine::observation::{Cluster, ObservedNode, ObservedService};
use hoist_engine::{ImageName, labels, models};

/// A Swarm service whose hosts and number of replicas are decided.
pub(super) struct PlacedService<'a> {
    pub service: &'a Service,
    pub running: Option<&'a ObservedService>,
    pub replicas: u64,
    pub fitting: Vec<&'a ObservedNode>,
    pub ipvs: bool,
    pub has_data: bool,
    pub has_ended: bool,
    /// Why a new replica cannot start before its old one stops.
    pub overlap_blocker: Option<String>,
    pub kept_labels: BTreeMap<String, String>,
    /// The command does not change the service if it runs.
    pub must_stay: bool,
    pinned_to: Vec<String>,
    /// Why the replicas are replaced even if nothing differs.
    forced: Option<String>,
}

impl<'a> PlacedService<'a> {
    pub(super) fn new(
        builder: &mut PlanBuilder<'_>,
        cluster: &'a Cluster,
        service: &'a Service,
        running: Option<&'a ObservedService>,
    ) -> Result<Self, PlanError> {
        let (project, observed) = (builder.project(), builder.observed());
        let ipvs = placement::every_kernel_has(&cluster.nodes, labels::IPVS);
        let pinned_to = builder.pin(service, &cluster.nodes)?;
        builder.note_kept_replicas(service, running.and_then(replicas_wanted));
        let replicas = builder.replicas(service, running.and_then(replicas_wanted));
        let explained = |error| builder.missing_host(service).unwrap_or(error);
        let mut fitting = placement::fitting(service, &cluster.nodes).map_err(explained)?;
        fitting.retain(|node| pinned_to.is_empty() || pinned_to.iter().any(|host| host == node.host_name()));
        let stays_with_data = !pinned_to.is_empty() || cinder::of_service(service).next().is_some();
        let mut sources = data::exclusive(project, service);
        sources.retain(|_| stays_with_data);
        let capacity = update_order::Capacity {
            volume: sources
                .iter()
                .find(|source| !data::has_several_writers(project, source))
                .map(|source| source.key.clone()),
            host_port: service_spec::host_port(service, ipvs),
            replicas,
            hosts: fitting.len() as u64,
        };
        if service.deploy.mode == DeployMode::Replicated {
            placement::check_hosts_for_port(service, capacity.host_port, replicas, fitting.len()).map_err(explained)?;
        }
        Ok(PlacedService {
            service,
            running,
            replicas,
            fitting,
            ipvs,
            has_data: !sources.is_empty(),
            has_ended: running.is_some_and(|running| {
                let own = observed.tasks.iter().filter(|task| task.service_id == running.id);
                Replicas::of(&running.spec, own).have_ended()
            }),
            overlap_blocker: update_order::blocker(service, &capacity),
            kept_labels: builder.standing(service, running.map(|running| &running.labels)),
            must_stay: false,
            pinned_to,
            forced: running.and_then(|running| builder.why_force_replace(&service.name, &running.labels)),
        })
    }

    /// Returns the number of replicas; `None` for a global service.
    pub(super) fn count(&self) -> Option<u64> {
        (!is_global(self.service)).then_some(self.replicas)
    }

    /// Completes the claim of the service's routes, and plans their certificates.
    pub(super) fn claim(&self, builder: &mut PlanBuilder<'_>, claim: Option<ingress::Claim>) -> Option<ingress::Claim> {
        let replaces = self.kept_labels.get(labels::REPLACES).cloned();
        let mut claim = ingress::Claim { replaces, ..claim? };
        if let Some(running) = self.running {
            ingress::redirects::keep_plain(&mut claim, &ingress::ClaimedRoute::of_spec(&running.spec));
        }
        ingress::missing_certificates(builder, &claim);
        Some(claim)
    }

    /// Keeps the replicas on the hosts of their data. Returns whether that changes their hosts.
    pub(super) fn pin(&self, builder: &PlanBuilder<'_>, spec: &mut models::ServiceSpec) -> bool {
        let nodes = builder.observed().nodes();
        pin::update(spec, builder.project(), self.service, &self.pinned_to, nodes)
    }

    pub(super) fn service_plan(
        &self,
        builder: &PlanBuilder<'_>,
        mut spec: models::ServiceSpec,
        exact_image: Option<ImageName>,
        runs_again: bool,
    ) -> ServicePlan {
        let force = runs_again || self.forced.is_some();
        spec.labels.get_or_insert_default().extend(self.kept_labels.clone());
        // A service that is removed first starts again from the beginning.
        if builder.why_stopped(&self.service.name).is_none() {
            count_replacements(&mut spec, self.running, force);
        }
        if let Some(running) = self.running {
            log_limit::keep(&mut spec, &running.spec);
            network_defaults::keep(&mut spec, &running.spec);
            if endpoint_mode::preferred(builder.project(), self.service, self.ipvs).is_some() {
                endpoint_mode::set(&mut spec, endpoint_mode::of(&running.spec));
            }
        }
        let previous = (self.running).filter(|running| replicas::can_roll_back(&running.spec, &spec));
        ServicePlan {
            service: self.service.name.clone(),
            image: images::name(builder.project(), self.service),
            replicas: self.count(),
            must_be: readiness(builder.project(), self.service),
            in_service: previous.and(builder.intent().in_service().cloned()),
            release: Release::default(),
            force,
            exact_image,
            spec,
        }
    }

    /// Tells the rest of the plan about the planned version. Returns false if the service must stay.
    pub(super) fn accept(
        &self,
        builder: &mut PlanBuilder<'_>,
        planned: &ServicePlan,
        claim: Option<ingress::Claim>,
        differences: &[Difference],
    ) -> bool {
        let (service, name) = (self.service, &self.service.name);
        if let Some(running) = self.running
            && self.must_stay
        {
            if planned.force || !differences.is_empty() || running.replicas != planned.replicas {
                let message = format!("service `{name}` runs and stays as it is; `hoist up` changes it");
                builder.note_differences(message, format!("services.{name}"), differences.to_vec());
            }
            return false;
        }
        builder.define(service, planned.spec.labels.as_ref());
        builder.claim(service, claim);
        if self.running.is_some() && (planned.force || comparison::replaces_replicas(differences)) {
            builder.mark_replaced(service);
        }
        true
    }

    /// Returns why the service needs a change.
    pub(super) fn change(&self, planned: &ServicePlan, differences: Vec<Difference>) -> Option<Reason> {
        match (self.running, self.forced.clone()) {
            (None, _) => Some("new".into()),
            (_, Some(text)) => Some(Reason { text, differences }),
            (Some(running), None) => what_changed(running, planned, differences, self.has_ended),
        }
    }

    /// Provides an exact image.
    ///
    /// Each host pulls an image with a registry digest itself. An image without one must be on every
    /// host that fits: `deploy` copies it there from the operator's engine, if that still has it.
    pub(super) fn provide_exact(&self, builder: &mut PlanBuilder<'_>, exact: &ImageName) {
        if !images::is_in_no_registry(exact) {
            return;
        }
        let hosts = self.fitting.iter().map(|node| node.host_name().to_owned());
        let hosts = images::hosts_without_image(builder.observed(), exact, exact.as_str(), hosts);
        if !hosts.is_empty() {
            builder.provide_image(self.service, exact.clone(), hosts, builder.origin_of(exact));
        }
    }

    /// Swarm does not create missing folders for bind mounts. Paths with `create_host_path` are added
    /// even for an unchanged service: a replica may move to a new host.
    pub(super) fn provide_paths(&self, builder: &mut PlanBuilder<'_>, changes: bool) {
        let hosts: Vec<String> = self.fitting.iter().map(|node| node.host_name().to_owned()).collect();
        host_paths::add(builder, self.service, &hosts, |is_created| is_created || changes);
    }

    /// Adds the step that creates, updates or awaits the service, if it needs one.
    pub(super) fn push(&self, builder: &mut PlanBuilder<'_>, mut planned: ServicePlan, change: Option<Reason>) {
        if change.is_some() {
            self.note_limits(builder, &planned);
        }
        let mut before = builder.prerequisites(self.service);
        if let Some(reason) = &change {
            data::carry_over::push(builder, self.service, &mut before);
            if self.running.is_none() || planned.force || comparison::replaces_replicas(&reason.differences) {
                crate::swarm::service_spec::drop_image_check(builder.project(), self.service, &mut planned.spec);
                planned.release.replaces = true;
                if self.running.is_none() || !builder.intent().keeps_definitions() {
                    self.add_network_defaults(builder, &mut planned.spec);
                }
                planned.release.limits_log = self.service.logging.is_none() && log_limit::may_set(&planned.spec);
                planned.release.quick_checks = quick_checks::are_wanted(self.service)
                    && engine_versions::know_start_interval(builder, self.service);
            } else if let Some(running) = self.running {
                quick_checks::keep(&mut planned.spec, &running.spec);
            }
            self.pre_start(builder, &mut planned, reason, &mut before);
        }
        let no_start = builder.intent().has(|options| options.no_start);
        if no_start {
            planned.spec = stopped::without_replicas(planned.spec);
            planned.must_be = Readiness::Created;
        }
        let (service, tasks) = (Box::new(planned), &builder.observed().tasks);
        let (action, reason) = match (self.running, change) {
            (None, _) => (Action::CreateService { service }, "new".into()),
            (Some(running), Some(reason)) => {
                let (id, version) = (running.id.clone(), running.version);
                (Action::UpdateService { service, id, version }, reason)
            }
            (Some(running), None)
                if !no_start && !replicas::is_settled(running, tasks, &service, self.fitting.len()) =>
            {
                let id = running.id.clone();
                (Action::AwaitService { service, id }, "not all replicas run".into())
            }
            (Some(_), None) => return builder.details_mut().unchanged.push(service.service),
        };
        let step = builder.push(action, before, reason);
        builder.set_steps_of(self.service, vec![step]);
    }

    fn add_network_defaults(&self, builder: &PlanBuilder<'_>, spec: &mut models::ServiceSpec) {
        let project = builder.project();
        network_defaults::add(spec, project, self.service, self.count(), self.ipvs);
        // The options of an upgrade can let replicas overlap, and it must be able to go back.
        let is_upgrade = self.running.is_some() && builder.intent().in_service().is_some();
        if !is_upgrade && let Some(mode) = endpoint_mode::preferred(project, self.service, self.ipvs) {
            endpoint_mode::prefer(spec, mode, self.running.map(|running| &running.spec));
        }
    }

    /// Adds the steps of the hooks that are due, and labels a version whose hooks have run.
    fn pre_start(
        &self,
        builder: &mut PlanBuilder<'_>,
        planned: &mut ServicePlan,
        reason: &Reason,
        before: &mut Vec<StepId>,
    ) {
        let Some(digest) = pre_start::digest(self.service) else {
            return;
        };
        let (project, intent) = (builder.project(), builder.intent());
        let done = self.running.and_then(|running| running.labels.get(labels::PRE_START));
        let has_started = self
            .running
            .is_some_and(|running| done.is_some() || running.replicas != Some(0));
        if intent.keeps_definitions() && has_started {
            return;
        }
        if done != Some(&digest) || comparison::replaces_replicas(&reason.differences) {
            if self.count() == Some(0) {
                return;
            }
            let hosts: Vec<String> = self.fitting.iter().map(|node| node.host_name().to_owned()).collect();
            pre_start::push(builder, self.service, &hosts, before, |entry| {
                pre_start::as_service(project, self.service, planned, entry)
            });
            if intent.has(|options| options.no_start) {
                return;
            }
        }
        (planned.spec.labels.get_or_insert_default()).insert(labels::PRE_START.to_owned(), digest);
    }

    fn note_limits(&self, builder: &mut PlanBuilder<'_>, planned: &ServicePlan) {
        let (service, name) = (self.service, &self.service.name);
        note_host_limitations(builder, service, self.ipvs);
        if builder.intent().in_service().is_some() && self.running.is_some() && planned.in_service.is_none() {
            let message = format!(
                "service `{name}` cannot be rolled back on its own: Hoist keeps no previous version of a job or after a change of mode"
            );
            builder.note(message, Some(format!("services.{name}.deploy.mode")));
        }
        if let Some(blocker) = &self.overlap_blocker
            && update_order::starts_first(service)
            && service.job.is_none()
        {
            let (message, path) = update_order::note(name, blocker);
            builder.standing_note(message, path);
        }
    }
}

/// Sets the specification's `ForceUpdate` counter. Swarm replaces the replicas of a service when
/// the counter changes, so it increases only if `asked` is true.
fn count_replacements(spec: &mut models::ServiceSpec, running: Option<&ObservedService>, asked: bool) {
    let before = running
        .and_then(|running| running.spec.task_template.as_ref())
        .and_then(|template| template.force_update)
        .unwrap_or(0);
    if let (Some(_), Some(template)) = (running, spec.task_template.as_mut()) {
        template.force_update = Some(before + u64::from(asked));
    }
}

/// Returns why a running service needs a change.
fn what_changed(
    running: &ObservedService,
    planned: &ServicePlan,
    mut differences: Vec<Difference>,
    ended: bool,
) -> Option<Reason> {
    if rebalance::excludes_node(&running.spec) {
        return Some("left by an interrupted run".into());
    }
    if stopped::is_stopped(running) {
        let text = "stopped".to_owned();
        return Some(Reason { text, differences });
    }
    if let (Some(from), Some(to)) = (running.replicas, planned.replicas)
        && from != to
    {
        let (from, to) = (from.to_string(), to.to_string());
        let replicas = Difference::of("deploy.replicas", &from, &to, Consequence::ChangedInPlace);
        differences.push(replicas);
    }
    if !differences.is_empty() {
        return Some(differences.into());
    }
    let pinned = spec_parts::label(&planned.spec, labels::PINNED_TO);
    // The new constraint would run a completed service again. Its next run starts on the right host
    // anyway.
    if running.labels.get(labels::PINNED_TO) != pinned && !ended {
        return Some(match (running.labels.get(labels::PINNED_TO), pinned) {
            (None, _) => "pinned to the host of its data".into(),
            (_, None) => "no longer pinned".into(),
            _ => "volumes are on another host".into(),
        });
    }
    None
}

/// Adds notes where the hosts' capabilities lead to a different result than the file suggests.
fn note_host_limitations(builder: &mut PlanBuilder<'_>, service: &Service, ipvs: bool) {
    for attribute in runtime::ignored_attributes(service) {
        builder.standing_note(
            format!(
                "service `{}`: `{attribute}` has no effect on Swarm services; use `x-runtime: container` to apply it",
                service.name
            ),
            Some(format!("services.{}.{attribute}", service.name)),
        );
    }
    let is_first_deployment = builder.observed().services.is_empty();
    if !ipvs && service.deploy.endpoint_mode.is_none() && is_first_deployment {
        builder.note(crate::standing_notes::NO_IPVS.to_owned(), None);
    }
}
