//! Plans `up` for a viewer, who cannot read the definitions of the services.
//!
//! The differences between the file and the last revision stand for them. Nothing executes such a plan.

use std::collections::BTreeSet;

use super::revision::{self, DiffSection, Revision};
use super::{orphans, rolling};
use crate::resources::images;
use crate::running_service::RunningService;
use crate::swarm::service_changes::{is_global, replicas_wanted};
use crate::{Action, Consequence, Difference, Intent, Note, Plan, Reason, ServicePlan, Step};
use hoist_base::difference::Values;
use hoist_compose::{Project, Service};
use hoist_engine::Observation;
use hoist_engine::viewers::{HIDDEN, hidden_attributes};
use hoist_hosts::{ResourceAction, ResourceChange};

/// The attributes that by themselves change no service, or whose running value is compared.
const SKIPPED: [&str; 6] = [
    "build",
    "depends_on",
    "profiles",
    "pull_policy",
    "scale",
    "deploy.replicas",
];
const IN_PLACE: [&str; 5] = [
    "x-ingress",
    "triggers",
    "x-time",
    "deploy.update_config",
    "deploy.rollback_config",
];

/// `sections` are the differences from `last` to the file.
pub fn plan(
    project: &Project,
    observed: &Observation,
    intent: &Intent,
    last: Option<&Revision>,
    sections: &[DiffSection],
) -> Plan {
    let mut plan = Plan::default();
    let drifted = revision::changed_since(last, observed);
    for section in sections {
        let kind = match section.kind.as_str() {
            "networks" => "network",
            "volumes" => "volume",
            "configs" => "config",
            "secrets" => "secret",
            _ => continue,
        };
        // `up` leaves what the file no longer has.
        let has_name = |added| {
            section
                .changes
                .iter()
                .any(|own| own.attribute == "name" && own.added == added)
        };
        let (change, why) = match (has_name(false), has_name(true)) {
            (true, false) => continue,
            (false, true) => (ResourceAction::Create, "new".into()),
            _ => (ResourceAction::Change, differences(section).into()),
        };
        let name = section.name.clone();
        plan.steps.push(
            ResourceChange {
                kind,
                name,
                change,
                why,
            }
            .into(),
        );
    }
    for service in project.services.values().filter(|own| intent.selects(project, own)) {
        let is_its = |own: &&DiffSection| ["services", "jobs"].contains(&&*own.kind) && own.name == service.name;
        let found = sections.iter().find(is_its).map(differences).unwrap_or_default();
        match step(
            project,
            observed,
            intent,
            service,
            found,
            drifted.contains(&service.name),
        ) {
            Some(step) => plan.steps.push(step),
            None => plan.unchanged.push(service.name.clone()),
        }
    }
    plan.notes.extend(orphans::note(project, observed).map(Note::of));
    let names = hidden_attributes(&project.canonical.loadable_yaml())
        .into_iter()
        .map(|own| format!("`{own}`"));
    plan.notes.push(Note::of(format!(
        "not compared, because this access only reads: hosts, the contents of images, secrets, configs and mounted \
         files, the routes and ports of other projects, and the values of {}",
        Vec::from_iter(names).join(", ")
    )));
    plan
}

fn step(
    project: &Project,
    observed: &Observation,
    intent: &Intent,
    service: &Service,
    mut found: Vec<Difference>,
    has_drifted: bool,
) -> Option<Step> {
    let running = RunningService::of(observed, &service.name);
    let before = running
        .service
        .map_or(Some(running.replicas()), replicas_wanted)
        .filter(|_| running.exists());
    let replicas = (!is_global(service)).then(|| intent.replicas_after(service, before, observed));
    let image = images::name(project, service);
    let planned = Box::new(ServicePlan::new(
        &service.name,
        image.as_str(),
        Default::default(),
        replicas,
    ));
    if !running.exists() {
        let is_idle = replicas == Some(0) || rolling::replaced_by(project, observed, intent, &service.name).is_some();
        return (!is_idle || !found.is_empty()).then(|| Step::new(Action::CreateService { service: planned }, "new"));
    }
    let [now, then] = [running.replicas(), replicas.unwrap_or(running.replicas())].map(|own| own.to_string());
    found.extend(Difference::between(
        "deploy.replicas",
        &now,
        &then,
        Consequence::ChangedInPlace,
    ));
    let reason = match (found.is_empty(), has_drifted) {
        (false, _) => Reason::from(found),
        (true, true) => "it differs from the last revision".into(),
        (true, false) => return None,
    };
    let (id, version) = running
        .service
        .map(|own| (own.id.clone(), own.version))
        .unwrap_or_default();
    Some(Step::new(
        Action::UpdateService {
            service: planned,
            id,
            version,
        },
        reason,
    ))
}

fn differences(section: &DiffSection) -> Vec<Difference> {
    let paths = BTreeSet::from_iter(section.changes.iter().map(|own| own.attribute.as_str()));
    let difference = |path: &str| {
        let [old, new] = [false, true].map(|added| {
            let own = section
                .changes
                .iter()
                .filter(|own| own.attribute == path && own.added == added);
            Vec::from_iter(own.map(|own| own.value.as_str())).join("; ")
        });
        let consequence = match section.kind.as_str() {
            _ if IN_PLACE.iter().any(|own| path.starts_with(own)) => Consequence::ChangedInPlace,
            "services" | "jobs" => Consequence::ReplicasReplaced,
            _ => Consequence::Recreated,
        };
        let mut own = Difference::between(path, &old, &new, consequence)?;
        own.values = match (&*old, &*new) {
            ("", HIDDEN) => Values::Added,
            (HIDDEN, "") => Values::Removed,
            // An object with only skipped or hidden attributes.
            ("" | "{}", "" | "{}") => return None,
            _ => own.values,
        };
        Some(own)
    };
    let compared = paths
        .into_iter()
        .filter(|path| SKIPPED.iter().all(|own| !path.starts_with(own)));
    compared.filter_map(difference).collect()
}
