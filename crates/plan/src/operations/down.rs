//! Plans `down`: removes what the Compose file defines, dependents before their dependencies.
//!
//! Several files can have the same project name, so `down` removes only the resources of this file.
//! Other services keep running with everything that they use, unless `--remove-orphans` removes
//! them. Volumes are kept by default.

use std::collections::{BTreeMap, BTreeSet};

use super::left_running::LeftRunning;
use crate::backups::continuity;
use crate::containers::container_changes;
use crate::data::carry_over;
use crate::dependencies::Dependencies;
use crate::operations::orphans;
use crate::resources::{anonymous_volumes, networks, objects, volumes};
use crate::running_service::is_orphan;
use crate::{Action, Note, ObjectKind, Plan, Step};
use hoist_compose::model::{Project, Service};
use hoist_engine::{Observation, backups, jobs, labels};

/// Options of `down`.
#[derive(Debug, Clone, Default)]
pub struct DownPlanOptions {
    /// Only these services. Empty: all services.
    pub services: Vec<String>,
    /// `-v`: also remove volumes.
    pub volumes: bool,
    /// Also remove services that the file does not define. Their volumes are kept.
    pub remove_orphans: bool,
    /// Remove everything that has the project's name, because the operator gave no Compose file.
    pub whole: bool,
    /// Replaces the `stop_grace_period` of the services.
    pub timeout: Option<std::time::Duration>,
    /// Remove only services and their ingress routes.
    pub keep_resources: bool,
}

impl DownPlanOptions {
    /// Returns whether a service is selected. If the command names no service, all are selected.
    pub fn is_chosen(&self, service: &str) -> bool {
        self.services.is_empty() || self.services.iter().any(|chosen| chosen == service)
    }

    /// Returns whether to remove a service or container, by its labels.
    fn takes(&self, project: &Project, own: &BTreeMap<String, String>) -> bool {
        // What a killed restore has left would keep its volumes in use.
        if own.contains_key(labels::SCRATCH) {
            return self.volumes || self.services.is_empty();
        }
        let defined = own.get(labels::SERVICE).and_then(|name| project.services.get(name));
        if labels::is_one_off(own) && defined.is_none_or(|service| service.job.is_none()) {
            // A user may be working in a container of `docker compose run`.
            let chosen = own.get(labels::SERVICE).is_none_or(|name| self.is_chosen(name));
            return self.remove_orphans && (chosen || !self.whole && is_orphan(project, own));
        }
        let name = own.get(labels::SERVICE);
        let of_file = name.is_some_and(|name| project.services.contains_key(name));
        let chosen = name.map_or(self.services.is_empty(), |name| self.is_chosen(name));
        // Without a file, no service is an orphan.
        chosen && (self.whole || of_file) || self.remove_orphans && !self.whole && is_orphan(project, own)
    }

    /// Returns whether to remove a network or volume, by its name and labels. `named`: the names in
    /// the file.
    fn takes_resource(
        &self,
        project: &Project,
        name: &str,
        own: &BTreeMap<String, String>,
        named: &BTreeSet<&str>,
    ) -> bool {
        let all = self.whole && self.services.is_empty();
        own.get(labels::PROJECT) == Some(&project.name) && (all || named.contains(name))
    }

    /// Returns whether only the selected services use a resource.
    fn is_exclusive(&self, project: &Project, uses: impl Fn(&Service) -> bool) -> bool {
        let mut users = project.services.values().filter(|service| uses(service));
        self.services.is_empty() || users.all(|service| self.is_chosen(&service.name))
    }

    /// Returns the names of the networks that the file defines for the selected services.
    fn networks<'a>(&self, project: &'a Project) -> BTreeSet<&'a str> {
        let own = project.networks.iter().filter(|(key, network)| {
            !network.external && self.is_exclusive(project, |service| service.networks.contains_key(*key))
        });
        own.map(|(_, network)| network.name.as_str()).collect()
    }

    /// Returns the names of the volumes that the file defines for the selected services.
    fn volumes<'a>(&self, project: &Project, observed: &'a Observation) -> BTreeSet<&'a str> {
        let own = project.volumes.iter().filter(|(key, volume)| {
            let mounts_it = |service: &Service| volumes::mounted(service).contains(&key.as_str());
            !volume.external && self.is_exclusive(project, mounts_it)
        });
        let found = own.flat_map(|(key, _)| volumes::instances(project, key, observed));
        let implicit = observed.volumes.iter().filter(|volume| {
            let is_declared = project.volumes.values().any(|declared| declared.name == volume.name);
            let owner = crate::data::implicit::owner(volume);
            !is_declared
                && owner.is_some_and(|service| project.services.contains_key(service) && self.is_chosen(service))
        });
        found.chain(implicit).map(|volume| volume.name.as_str()).collect()
    }
}

/// Returns the names of the services that keep running after `down`.
pub fn left_running<'a>(project: &Project, observed: &'a Observation, options: &DownPlanOptions) -> BTreeSet<&'a str> {
    LeftRunning::of(observed, |own| !options.takes(project, own)).names()
}

/// Plans `down`. The file also determines the order and the stop grace periods.
pub fn down(project: &Project, observed: &Observation, options: &DownPlanOptions) -> Plan {
    let left = LeftRunning::of(observed, |own| !options.takes(project, own));
    let mut plan = Plan {
        steps: crate::swarm::trial::removals(observed),
        ..Plan::default()
    };
    services(&mut plan, project, observed, options);
    if !options.volumes {
        let removed = plan.steps.iter().filter_map(|step| step.action.service());
        let removed = removed.map(str::to_owned).collect();
        carry_over::keep_through_stop(&mut plan, project, observed, &removed);
    }
    continuity::note_end(&mut plan, observed);
    let workloads: Vec<usize> = (0..plan.steps.len()).collect();
    if options.keep_resources {
        settle_ingress(&mut plan, project, observed, &workloads);
        settle_controller(&mut plan, observed);
        return plan;
    }
    note_left_running(&mut plan, project, &left);
    let named = options.networks(project);
    for network in &observed.networks {
        if !options.takes_resource(project, &network.name, &network.labels, &named) {
            continue;
        }
        let action = networks::removal(network, Vec::new());
        remove_unless_used(
            &mut plan,
            "network",
            &network.name,
            left.on_network(network),
            action,
            &workloads,
        );
    }
    let after = [
        workloads.clone(),
        settle_ingress(&mut plan, project, observed, &workloads),
    ]
    .concat();
    settle_controller(&mut plan, observed);
    remove_objects(&mut plan, observed, &left, &after);
    if options.volumes {
        let named = options.volumes(project, observed);
        let dumps = (!left.names().contains(jobs::BACKUP)).then(|| backups::dump_volume(&project.name));
        for volume in &observed.volumes {
            if !options.takes_resource(project, &volume.name, &volume.labels, &named)
                && dumps.as_ref() != Some(&volume.name)
            {
                continue;
            }
            let action = Action::RemoveVolume {
                name: volume.name.clone(),
                host: volume.host.clone(),
            };
            remove_unless_used(
                &mut plan,
                "volume",
                &volume.name,
                left.with_volume(volume),
                action,
                &workloads,
            );
        }
        remove_anonymous_volumes(&mut plan, project, observed, options);
    }
    plan
}

/// Plans `rm` for these Swarm services.
#[doc(hidden)]
pub fn of_swarm_services(project: &Project, observed: &Observation, services: Vec<String>) -> Plan {
    if services.is_empty() {
        return Plan::default();
    }
    let observed = Observation {
        containers: Vec::new(),
        set_aside: Vec::new(),
        ..observed.clone()
    };
    down(
        project,
        &observed,
        &DownPlanOptions {
            services,
            whole: true,
            keep_resources: true,
            ..DownPlanOptions::default()
        },
    )
}

/// Adds the steps for the controller and for the images of its jobs.
fn settle_controller(plan: &mut Plan, observed: &Observation) {
    let steps = &mut plan.steps;
    steps.extend(crate::controller::after_removals(observed, steps));
    steps.extend(crate::resources::kept_images::after_removals(observed, steps));
}

/// Adds the removal of a network or volume. If a service that keeps running uses it, adds a note
/// instead.
fn remove_unless_used(plan: &mut Plan, kind: &str, name: &str, user: Option<&str>, action: Action, after: &[usize]) {
    match user {
        Some(user) => note(plan, format!("{kind} `{name}` is kept: service `{user}` uses it")),
        None => {
            push(plan, action, after.to_vec());
        }
    }
}

/// Adds the steps that remove services, each after those of its dependents.
fn services(plan: &mut Plan, project: &Project, observed: &Observation, options: &DownPlanOptions) {
    let mut by_service: BTreeMap<String, Vec<usize>> = BTreeMap::new();
    for service in observed
        .services
        .iter()
        .filter(|found| options.takes(project, &found.labels))
    {
        let name = service.labels.get(labels::SERVICE).unwrap_or(&service.name).clone();
        let action = orphans::service_removal(service);
        by_service.entry(name).or_default().push(push(plan, action, Vec::new()));
    }
    let found = observed.containers.iter().chain(&observed.set_aside);
    for container in found.filter(|found| options.takes(project, &found.labels)) {
        let name = container.labels.get(labels::SERVICE).cloned().unwrap_or_default();
        let service = project.services.get(&name);
        let grace = options
            .timeout
            .or(service.and_then(|service| service.stop_grace_period));
        let action = container_changes::removal(container, grace);
        by_service.entry(name).or_default().push(push(plan, action, Vec::new()));
    }
    let dependencies = Dependencies::new(project, &observed.containers);
    for (service, dependents) in &by_service {
        for (dependency, _) in dependencies.of(service) {
            for index in by_service.get(dependency).into_iter().flatten() {
                plan.steps[*index].after.extend(dependents);
            }
        }
    }
}

/// Adds the step that reduces the ingress to the routes of the remaining services, if that is a
/// change.
fn settle_ingress(plan: &mut Plan, project: &Project, observed: &Observation, workloads: &[usize]) -> Vec<usize> {
    let gone = plan.steps.iter().filter_map(|step| match &step.action {
        Action::RemoveService { name, .. } => Some(name.as_str()),
        _ => None,
    });
    let gone = BTreeSet::from_iter(gone);
    let (claims, _) = crate::ingress::valid_claims(&observed.ingress.services, &observed.ingress.secrets);
    let keeps_routes = claims.iter().all(|claim| !gone.contains(claim.name.as_str()));
    if keeps_routes && crate::ingress::is_their_change(&project.name, &claims, observed) {
        return Vec::new();
    }
    let Some((ingress, reason, notes)) = crate::ingress::settle_with_notes(&gone, observed) else {
        return Vec::new();
    };
    plan.notes
        .extend(notes.into_iter().chain(ingress.outages.clone()).map(crate::Note::of));
    plan.steps.push(Step {
        action: Action::SettleIngress { ingress },
        after: workloads.to_vec(),
        reason: reason.into(),
    });
    vec![plan.steps.len() - 1]
}

/// Adds the steps that remove configs and secrets.
///
/// Certificates are removed after the ingress has stopped using them. Revisions and the objects
/// that they need are kept as long as anything of the project runs.
fn remove_objects(plan: &mut Plan, observed: &Observation, left: &LeftRunning<'_>, after: &[usize]) {
    let kept = match left.is_empty() {
        true => BTreeSet::new(),
        false => objects::of_revisions(observed),
    };
    let configs = observed.configs.iter().map(|found| (ObjectKind::Config, found));
    let secrets = observed.secrets.iter().map(|found| (ObjectKind::Secret, found));
    for (kind, found) in configs.chain(secrets) {
        if kept.contains(found.name.as_str()) || left.needs(found) {
            continue;
        }
        let action = Action::RemoveObject {
            kind,
            name: found.name.clone(),
            id: found.id.clone(),
        };
        push(plan, action, after.to_vec());
    }
}

/// Adds notes about services that keep running because the file does not define them or their
/// profile is inactive.
fn note_left_running(plan: &mut Plan, project: &Project, left: &LeftRunning<'_>) {
    let mut names = left.names();
    names.retain(|name| !project.services.contains_key(*name));
    let (of_file, others): (Vec<&str>, Vec<&str>) = names
        .into_iter()
        .partition(|name| project.disabled.iter().any(|disabled| disabled == name));
    let list = |names: &[&str]| {
        let names: Vec<String> = names.iter().map(|name| format!("`{name}`")).collect();
        names.join(", ")
    };
    if !others.is_empty() {
        let message = "still running and not in the file";
        note(
            plan,
            format!("{message}: {} (`--remove-orphans` removes them)", list(&others)),
        );
    }
    if !of_file.is_empty() {
        let message = "still running, in inactive profiles";
        note(
            plan,
            format!("{message}: {} (`--profile` includes them)", list(&of_file)),
        );
    }
}

fn note(plan: &mut Plan, message: String) {
    plan.notes.push(Note::of(message));
}

fn push(plan: &mut Plan, action: Action, after: Vec<usize>) -> usize {
    plan.steps.push(Step {
        action,
        after,
        reason: "requested".into(),
    });
    plan.steps.len() - 1
}

/// Adds the removal of the anonymous volumes of the containers that the plan removes.
///
/// Those of services that the file does not define are kept, as in `docker compose`. The cluster
/// itself removes the anonymous volumes of its replicas.
fn remove_anonymous_volumes(plan: &mut Plan, project: &Project, observed: &Observation, options: &DownPlanOptions) {
    let (mut removals, mut ids) = (Vec::new(), BTreeSet::new());
    for (index, step) in plan.steps.iter().enumerate() {
        if let Action::RemoveContainer { id, service, .. } = &step.action {
            removals.push(index);
            if options.whole || project.services.contains_key(service) {
                ids.insert(id.clone());
            }
        }
    }
    let containers = observed.containers.iter().chain(&observed.set_aside);
    let going = containers.filter(|container| ids.contains(&container.id));
    for action in anonymous_volumes::removals(project, going) {
        push(plan, action, removals.clone());
    }
}
