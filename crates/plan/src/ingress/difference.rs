//! Compares the running ingress with the routes that services claim, and plans the change.

use std::collections::{BTreeMap, BTreeSet};

use super::claims::Claim;
use super::error::IngressError;
use super::networks::{self, network_of};
use super::system::{System, system_on};
use super::validate::{self, valid_claims};
use super::{clash, notes, redirects};
use crate::controller::Duties;
use crate::plan_builder::PlanBuilder;
use crate::resources::kept_images;
use crate::running_service::{RunningService, is_orphan};
use crate::{Action, PlanError, controller};
use hoist_compose::model::{Protocol, Service};
use hoist_engine::Observation;
use hoist_engine::observation::{Cluster, ObservedIngress, ObservedService, TaskState};

/// The planned change of the ingress. When the step runs, it derives the configuration from the
/// claims at that time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IngressPlan {
    pub change: IngressChange,
    /// The ports that the ingress will listen on, on every host.
    pub ports: Vec<u16>,
    /// The project's routes: `https://shop.example.org/cart → web:8000`.
    pub routes: Vec<String>,
    /// Services that are removed after this step, by their names in the cluster.
    pub leaving: BTreeSet<String>,
    pub refresh: ImageRefresh,
    /// Whether the step creates the controller from the program of this installation.
    pub needs_program: bool,
    /// The interruptions to announce before the change.
    pub outages: Vec<String>,
}

/// The services that get the latest HAProxy image.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ImageRefresh {
    None,
    /// `up --pull`. No request fails.
    Routers,
    /// `up --pull --force-recreate`. Listeners close their ports for a moment.
    All,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum IngressChange {
    Create,
    Change,
    Remove,
}

/// Checks the routes of the project's services for conflicts with all others, before anything
/// changes.
pub(crate) fn check(builder: &PlanBuilder<'_>, cluster: &Cluster) -> Result<(), Vec<PlanError>> {
    let observed = builder.observed();
    let mut own = builder.claims().values().flatten();
    let applies_file = builder.intent().up().is_some() && !builder.intent().keeps_definitions();
    let check = |claim| {
        validate::check(claim).and(if applies_file {
            validate::check_paths(claim).and(validate::check_wildcards(claim, builder.project()))
        } else {
            Ok(())
        })
    };
    let valid = networks::check(builder.project()).and_then(|()| own.try_for_each(check));
    let outcome = valid.map_err(|error| vec![error]).and_then(|()| {
        let mut claims = after(builder);
        claims.retain(|claim| !claim.leaves);
        let explained = |errors: Vec<_>| {
            errors
                .into_iter()
                .map(|error| explain(error, &claims, builder))
                .collect::<Vec<_>>()
        };
        system_on(&claims, &cluster.nodes, &observed.ingress.system).map_err(explained)?;
        let published = published(&claims, &observed.ingress, builder);
        if published.is_empty() { Ok(()) } else { Err(published) }
    });
    outcome.map_err(|errors| errors.into_iter().map(PlanError::Ingress).collect())
}

/// Recognizes a conflict that an upgrade from one service of the file to another resolves.
fn explain(error: IngressError, claims: &[Claim], builder: &PlanBuilder<'_>) -> IngressError {
    let (IngressError::Clash { what, one, other } | IngressError::RedirectClash { what, one, other }) = &error else {
        return error;
    };
    let own = |claim: &&Claim| {
        claim.project == builder.project().name && builder.project().services.contains_key(&claim.service)
    };
    let both = claims
        .iter()
        .filter(own)
        .filter(|claim| [one, other].contains(&&clash::named(claim)));
    let runs = |claim: &&Claim| RunningService::of(builder.observed(), &claim.service).replicas() > 0;
    let (old, new): (Vec<&Claim>, Vec<&Claim>) = both.partition(runs);
    match (&old[..], &new[..]) {
        ([old], [new]) => IngressError::Successor {
            what: what.clone(),
            old: old.service.clone(),
            new: new.service.clone(),
        },
        _ => error,
    }
}

/// Adds the step that updates the ingress to the planned services, if it differs. Called a second
/// time after the plan has removed services with routes.
pub(crate) fn settle(builder: &mut PlanBuilder<'_>, cluster: &Cluster) {
    let ingress = &builder.observed().ingress;
    for error in valid_claims(&ingress.services, &ingress.secrets).1 {
        builder.note(error.skipped(), None);
    }
    let claims = after(builder);
    // `check` has already reported conflicts.
    let Ok(mut wanted) = system_on(&claims, &cluster.nodes, &ingress.system) else {
        return;
    };
    if taken_ports(ingress, builder).contains_key(&redirects::PORT) {
        wanted.iter_mut().for_each(System::drop_redirects);
    }
    let refresh = refresh(builder);
    let requested =
        (refresh != ImageRefresh::None).then(|| (IngressChange::Change, "latest image requested".to_owned()));
    let changed_before = builder
        .settles_ingress()
        .then(|| (IngressChange::Change, "routes changed".to_owned()));
    let Some((change, reason)) = difference(wanted.as_ref(), &claims, builder.observed(), cluster)
        .filter(|_| !super::is_their_change(&builder.project().name, &claims, builder.observed()))
        .or(changed_before)
        .or(requested)
    else {
        return;
    };
    if let Some(wanted) = &wanted {
        for note in notes::of_connections(wanted, ingress, refresh != ImageRefresh::None) {
            builder.note(note, None);
        }
        notes::of_https(builder, &claims, wanted);
    }
    let controller = controller::service(&claims, &Duties::observed(builder.observed()), &cluster.nodes);
    let routes = claims
        .iter()
        .filter(|claim| claim.project == builder.project().name)
        .flat_map(|claim| claim.routes.iter().map(move |route| described(claim, route)))
        .collect();
    let ingress = IngressPlan {
        routes,
        refresh,
        needs_program: ingress.controller.is_none() && controller.is_some_and(|own| own.exact_image.is_none()),
        leaving: claims
            .iter()
            .filter(|claim| claim.leaves)
            .map(|claim| claim.name.clone())
            .collect(),
        ..plan_for(wanted.as_ref(), change, &claims, ingress)
    };
    builder.settle_ingress(ingress, reason);
}

/// Returns which services get the latest image: once in a plan, and only for a project with routes.
fn refresh(builder: &PlanBuilder<'_>) -> ImageRefresh {
    let applies = !builder.settles_ingress() && builder.claims().values().any(Option::is_some);
    match builder.intent().up().filter(|options| applies && options.images.pull) {
        Some(options) if options.force_recreate => ImageRefresh::All,
        Some(_) => ImageRefresh::Routers,
        None => ImageRefresh::None,
    }
}

/// Adds a step that connects the routers to the project's network before its routed services move
/// there. Earlier versions of Hoist put those of all projects on the network of the listeners.
pub(crate) fn connect_routers_first(builder: &mut PlanBuilder<'_>) {
    let observed = builder.observed();
    let Some(shared) = observed.networks.iter().find(|network| network.name == super::NAME) else {
        return;
    };
    let (claims, _) = valid_claims(&observed.ingress.services, &observed.ingress.secrets);
    let moves = |service: &ObservedService| {
        service.networks().any(|network| network == shared.id) && claims.iter().any(|claim| claim.name == service.name)
    };
    if !observed.services.iter().any(moves) {
        return;
    }
    let Some((ingress, _)) = settle_without(&BTreeSet::new(), observed) else {
        return;
    };
    let network = network_of(&builder.project().name);
    let after = Vec::from_iter(builder.network_step(&network));
    let step = builder.push(Action::SettleIngress { ingress }, after, "joins the project's network");
    // All services wait for this step, because their changes can update nodes: see
    // `System::connector`.
    builder.before_all_services(step);
}

/// Adds a step that ends the redirects before a service of the file publishes their port.
pub(crate) fn release_port(builder: &mut PlanBuilder<'_>) {
    let (observed, listener) = (builder.observed(), format!("{}-{}", super::NAME, redirects::PORT));
    let is_held = observed.ingress.system.iter().any(|found| found.name == listener);
    if let Some(service) = redirects::publisher_in(builder.project()).filter(|_| is_held)
        && let Some((ingress, ..)) = of_running(&BTreeSet::new(), observed, true)
        && !ingress.ports.contains(&redirects::PORT)
    {
        builder.note(
            format!("`http://` no longer redirects to HTTPS: service `{service}` gets port 80"),
            None,
        );
        let step = builder.push(Action::SettleIngress { ingress }, Vec::new(), "releases port 80");
        builder.before_all_services(step);
    }
}

/// Returns the change of the ingress when services are removed. `gone`: their names in the cluster.
fn settle_without(gone: &BTreeSet<&str>, observed: &Observation) -> Option<(IngressPlan, String)> {
    settle_with_notes(gone, observed).map(|(plan, reason, _)| (plan, reason))
}

/// Does the same as [`settle_without`], and also returns the notes about the change.
pub(crate) fn settle_with_notes(
    gone: &BTreeSet<&str>,
    observed: &Observation,
) -> Option<(IngressPlan, String, Vec<String>)> {
    let publisher = redirects::publisher(&observed.ingress);
    of_running(
        gone,
        observed,
        publisher.is_some_and(|name| !gone.contains(name.as_str())),
    )
}

fn of_running(
    gone: &BTreeSet<&str>,
    observed: &Observation,
    drops_redirects: bool,
) -> Option<(IngressPlan, String, Vec<String>)> {
    let cluster = observed.cluster.as_ref()?;
    let (mut rest, _) = valid_claims(&observed.ingress.services, &observed.ingress.secrets);
    rest.retain(|claim| !gone.contains(claim.name.as_str()));
    let mut wanted = system_on(&rest, &cluster.nodes, &observed.ingress.system).ok()?;
    if drops_redirects {
        wanted.iter_mut().for_each(System::drop_redirects);
    }
    let (change, reason) = difference(wanted.as_ref(), &rest, observed, cluster)?;
    let notes = Vec::from_iter(
        wanted
            .iter()
            .flat_map(|wanted| notes::of_connections(wanted, &observed.ingress, false)),
    );
    let plan = plan_for(wanted.as_ref(), change, &rest, &observed.ingress);
    Some((plan, reason, notes))
}

/// Returns the plan that leads to `wanted`, without the parts that depend on a project.
fn plan_for(
    wanted: Option<&System>,
    change: IngressChange,
    claims: &[Claim],
    ingress: &ObservedIngress,
) -> IngressPlan {
    IngressPlan {
        outages: wanted.map_or_else(Vec::new, |system| notes::outages(system, claims, ingress)),
        change,
        ports: wanted.map_or_else(Vec::new, |system| system.listeners.keys().copied().collect()),
        routes: Vec::new(),
        refresh: ImageRefresh::None,
        leaving: BTreeSet::new(),
        needs_program: false,
    }
}

/// Returns whether the ingress differs from the routes of the existing services.
pub fn is_outdated(observed: &Observation) -> bool {
    settle_without(&BTreeSet::new(), observed).is_some()
}

/// Returns the step that gives the ingress the routes of the existing services, if it has others.
pub fn repair(observed: &Observation) -> Option<crate::Step> {
    let (ingress, reason) = settle_without(&BTreeSet::new(), observed)?;
    Some(crate::Step::new(Action::SettleIngress { ingress }, reason))
}

/// Returns the names of the secrets that routes use after the plan has been carried out.
pub(crate) fn certificates(builder: &PlanBuilder<'_>) -> BTreeSet<String> {
    let routes = after(builder).into_iter().flat_map(|claim| claim.routes);
    routes
        .flat_map(|route| Vec::from_iter(route.secrets().map(|(_, name)| name.clone())))
        .collect()
}

/// Returns the claims after the current steps of the plan. Marks the claims of orphans that are
/// removed later.
pub(crate) fn after(builder: &PlanBuilder<'_>) -> Vec<Claim> {
    let observed = builder.observed();
    let (running, _) = valid_claims(&observed.ingress.services, &observed.ingress.secrets);
    let mut all: BTreeMap<String, Claim> = running.into_iter().map(|claim| (claim.name.clone(), claim)).collect();
    for (service, claim) in builder.claims() {
        let name = crate::swarm::service_spec::name(&builder.project().name, service);
        match claim {
            Some(claim) => drop(all.insert(name, claim.clone())),
            None => drop(all.remove(&name)),
        }
    }
    let gone = |service: &ObservedService| {
        builder
            .steps()
            .any(|step| matches!(&step.action, Action::RemoveService { id, .. } if *id == service.id))
    };
    for service in observed.services.iter().filter(|service| gone(service)) {
        all.remove(&service.name);
    }
    if builder.intent().removes_orphans() {
        let orphans = observed
            .services
            .iter()
            .filter(|service| is_orphan(builder.project(), &service.labels));
        for orphan in orphans {
            if let Some(claim) = all.get_mut(&orphan.name) {
                claim.leaves = true;
            }
        }
    }
    all.into_values().collect()
}

/// Returns the services that publish TCP ports after the plan, by port.
fn taken_ports(ingress: &ObservedIngress, builder: &PlanBuilder<'_>) -> BTreeMap<u16, String> {
    let project = builder.project();
    let own = |service: &Service| crate::swarm::service_spec::name(&project.name, &service.name);
    let tcp = ingress.published.iter().filter(|port| port.protocol == "tcp");
    let mut taken: BTreeMap<u16, String> = tcp.map(|port| (port.published, port.service.clone())).collect();
    taken.retain(|_, by| !project.services.values().any(|service| own(service) == *by));
    for service in project.services.values() {
        for port in service.ports.iter().filter(|port| port.protocol == Protocol::Tcp) {
            if let Some(number) = port.published {
                taken.insert(number, own(service));
            }
        }
    }
    taken
}

/// Returns an error for each claimed port that a service publishes itself.
fn published(claims: &[Claim], ingress: &ObservedIngress, builder: &PlanBuilder<'_>) -> Vec<IngressError> {
    let (project, taken) = (builder.project(), taken_ports(ingress, builder));
    let own = |service: &Service| crate::swarm::service_spec::name(&project.name, &service.name);
    let routes = claims
        .iter()
        .flat_map(|claim| claim.routes.iter().map(move |route| (claim, route)));
    // Conflicts between other projects are not reported here.
    let own_by = |by: &String| project.services.values().any(|service| own(service) == *by);
    let concerns = |claim: &Claim, by: &String| claim.project == project.name || own_by(by);
    routes
        .filter_map(|(claim, route)| {
            let holder = |port| Some((port, taken.get(&port).filter(|by| concerns(claim, by))?.clone()));
            let ((port, by), service) = (route.required_ports().find_map(holder)?, claim.name.clone());
            Some(match port == route.listen {
                true => IngressError::PortPublished { port, service, by },
                false => IngressError::ChallengePort { service, by },
            })
        })
        .collect()
}

fn described(claim: &Claim, route: &super::ClaimedRoute) -> String {
    let hosts = match route.hosts.is_empty() {
        true => route.url("*"),
        false => route
            .hosts
            .iter()
            .map(|host| route.url(host))
            .collect::<Vec<_>>()
            .join(", "),
    };
    format!("{hosts} → {}:{}", claim.service, route.port)
}

/// Returns the required change and its reason. `None` if the ingress is up to date.
fn difference(
    wanted: Option<&System>,
    claims: &[Claim],
    observed: &Observation,
    cluster: &Cluster,
) -> Option<(IngressChange, String)> {
    let ingress = &observed.ingress;
    let Some(wanted) = wanted else {
        let gone = ingress.system.is_empty() && ingress.unused_configs.is_empty();
        return (!gone).then(|| (IngressChange::Remove, "no routes left".to_owned()));
    };
    if ingress.system.is_empty() {
        return Some((IngressChange::Create, "new".to_owned()));
    }
    let mut wanted = wanted.clone();
    let is_taken = wanted.only_redirects && ingress.unused_configs.iter().any(|name| name == redirects::PORT_TAKEN);
    if is_taken {
        wanted.drop_redirects();
    }
    let same = wanted.services().count() == ingress.system.len()
        && wanted
            .services()
            .all(|planned| ingress.system.iter().any(|running| planned.is_met_by(running)));
    if !same {
        return Some((IngressChange::Change, "routes changed".to_owned()));
    }
    let controller = controller::service(claims, &Duties::observed(observed), &cluster.nodes);
    if let Some(reason) = controller::difference(controller.as_ref(), observed) {
        return Some((IngressChange::Change, reason.to_owned()));
    }
    if ingress
        .system
        .iter()
        .any(|own| kept_images::missing(observed, own).is_some())
    {
        return Some((IngressChange::Change, "a host lacks its image".to_owned()));
    }
    if ingress.unused_configs.len() > usize::from(is_taken) {
        return Some((IngressChange::Change, "its last change is not complete".to_owned()));
    }
    let hosts = cluster.nodes.iter().filter(|node| node.ready && node.active).count();
    let everywhere = ingress.system.iter().all(|service| {
        let tasks = ingress.tasks.iter().filter(|task| task.service_id == service.id);
        let up = tasks.filter(|task| task.state == TaskState::Running && task.desired_state == TaskState::Running);
        up.count() >= hosts
    });
    (!everywhere).then(|| (IngressChange::Change, "not ready on every host".to_owned()))
}

#[cfg(test)]
mod tests;
