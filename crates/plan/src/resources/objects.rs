//! Plans the configs and secrets of the cluster: creates missing ones and removes unused ones.
//!
//! Contents appear only as keyed digests.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use crate::operations::left_running::LeftRunning;
use crate::plan_builder::PlanBuilder;
use crate::running_service::is_orphan;
use crate::{Action, ObjectKind, ObjectPlan, comparison};
use hoist_compose::model::{FileObject, Project};
use hoist_engine::observation::ObservedObject;
use hoist_engine::{Observation, labels};

/// Names of configs and secrets in the cluster, by key.
#[derive(Debug, Clone, Default)]
pub(crate) struct Objects {
    pub configs: HashMap<String, String>,
    pub secrets: HashMap<String, String>,
}

/// Plans the missing configs and secrets, and returns the names of all.
///
/// Swarm cannot change their content. So the name contains a digest of the content, and changed
/// content becomes a new object.
pub(crate) fn missing(builder: &mut PlanBuilder<'_>) -> Objects {
    let (project, situation) = (builder.project(), builder.situation());
    create_or_relabel(
        builder,
        ObjectKind::Config,
        &project.configs,
        situation.configs,
        &situation.observed.configs,
    );
    create_or_relabel(
        builder,
        ObjectKind::Secret,
        &project.secrets,
        situation.secrets,
        &situation.observed.secrets,
    );
    names(project, situation.configs, situation.secrets)
}

fn create_or_relabel(
    builder: &mut PlanBuilder<'_>,
    kind: ObjectKind,
    wanted: &indexmap::IndexMap<String, FileObject>,
    digests: &BTreeMap<String, String>,
    observed: &[ObservedObject],
) {
    for (key, object) in wanted {
        if !is_used(builder.project(), kind, key) {
            continue;
        }
        let (false, Some(digest)) = (object.external, digests.get(key)) else {
            continue;
        };
        let (stem, name) = name_of(object, digest);
        let existing = observed.iter().find(|found| found.name == name);
        let differences = match existing {
            Some(found) if !builder.intent().keeps_definitions() => comparison::object::differences(found, object),
            _ => Vec::new(),
        };
        if existing.is_none() || !differences.is_empty() {
            let mut all: BTreeMap<String, String> = object.labels.clone().into_iter().collect();
            all.extend([
                (labels::PROJECT.to_owned(), builder.project().name.clone()),
                (labels::STACK_NAMESPACE.to_owned(), builder.project().name.clone()),
                (labels::CONTENT_DIGEST.to_owned(), digest.clone()),
            ]);
            let object = ObjectPlan {
                kind,
                key: key.clone(),
                name,
                labels: all,
            };
            let index = match existing {
                Some(found) => {
                    let id = found.id.clone();
                    builder.push(Action::RelabelObject { object, id }, Vec::new(), differences)
                }
                None => {
                    let is_changed = observed.iter().any(|found| found.name.starts_with(&stem));
                    let reason = if is_changed { "content changed" } else { "new" };
                    builder.push(Action::CreateObject { object }, Vec::new(), reason)
                }
            };
            builder.before_all_services(index);
        }
    }
}

/// Returns the names of the configs and secrets that services use, by key. The objects need not
/// exist.
pub(crate) fn names(
    project: &Project,
    configs: &BTreeMap<String, String>,
    secrets: &BTreeMap<String, String>,
) -> Objects {
    let names = |kind, all: &indexmap::IndexMap<String, FileObject>, digests: &BTreeMap<String, String>| {
        let used = all.iter().filter(|(key, _)| is_used(project, kind, key));
        used.map(|(key, object)| {
            let name = match (object.external, digests.get(key)) {
                (false, Some(digest)) => name_of(object, digest).1,
                _ => object.name.clone(),
            };
            (key.clone(), name)
        })
        .collect()
    };
    Objects {
        configs: names(ObjectKind::Config, &project.configs, configs),
        secrets: names(ObjectKind::Secret, &project.secrets, secrets),
    }
}

fn is_used(project: &Project, kind: ObjectKind, key: &str) -> bool {
    project.services.values().any(|service| {
        let references = match kind {
            ObjectKind::Config => &service.configs,
            ObjectKind::Secret => &service.secrets,
        };
        references.iter().any(|reference| reference.source == key)
    })
}

/// Returns the prefix of an object's name, and the full name with the digest of its content. Swarm
/// allows 64 characters.
fn name_of(object: &FileObject, digest: &str) -> (String, String) {
    let stem: String = object.name.chars().take(51).collect();
    let name = format!("{stem}_{}", digest.chars().take(12).collect::<String>());
    (stem, name)
}

/// Returns the names of the objects that the project's revisions need. They must be kept as long as
/// the revisions.
pub(crate) fn of_revisions(observed: &Observation) -> BTreeSet<&str> {
    let revisions = observed.revisions.iter();
    let needed = revisions.filter_map(|revision| revision.labels.get(labels::REVISION_OBJECTS));
    needed.flat_map(|names| names.split(',')).collect()
}

/// Removes objects of the project that nothing uses any more, after every service has been updated.
///
/// If only some services are selected, removes only objects that were kept to roll back those
/// services. This run confirms their upgrades.
pub(crate) fn remove_stale(builder: &mut PlanBuilder<'_>, objects: &Objects) {
    let intent = builder.intent();
    // A rollback may need any of them.
    let keeps = intent.in_service().is_some() || intent.keeps_definitions() || intent.has(|options| options.no_start);
    if !builder.target().is_cluster() || keeps {
        return;
    }
    let in_reach = |found: &ObservedObject| {
        let kept_for = found.labels.get(labels::KEPT);
        intent.named().is_empty() || kept_for.is_some_and(|service| builder.steps_of(service).is_some())
    };
    let observed = builder.observed();
    let configs = observed
        .configs
        .iter()
        .map(|found| (ObjectKind::Config, found, &objects.configs));
    let secrets = observed
        .secrets
        .iter()
        .map(|found| (ObjectKind::Secret, found, &objects.secrets));
    let certificates = crate::ingress::certificates(builder);
    let kept = of_revisions(observed);
    // Another Compose file of the same project may have created them.
    let left = LeftRunning::of(observed, |own| {
        let of_file = own
            .get(labels::SERVICE)
            .is_some_and(|name| builder.project().services.contains_key(name));
        !(of_file || intent.removes_orphans() && is_orphan(builder.project(), own))
    });
    let stays = |found: &ObservedObject| {
        let is_needed = certificates.contains(&found.name) || kept.contains(found.name.as_str()) || left.needs(found);
        is_needed || is_of_unknown_kind(found)
    };
    let stale: Vec<_> = configs
        .chain(secrets)
        .filter(|(_, found, _)| found.labels.get(labels::PROJECT) == Some(&builder.project().name))
        .filter(|(_, found, _)| in_reach(found) && !stays(found))
        .filter(|(_, found, wanted)| !wanted.values().any(|name| *name == found.name))
        .map(|(kind, found, _)| Action::RemoveObject {
            kind,
            name: found.name.clone(),
            id: found.id.clone(),
        })
        .collect();
    let after = builder.after_removals();
    for action in stale {
        builder.push(action, after.clone(), "no longer used");
    }
}

/// Returns whether a newer version of Hoist has stored an object for a purpose that this one does not
/// know.
fn is_of_unknown_kind(found: &ObservedObject) -> bool {
    let kinds = [
        labels::CONTENT_DIGEST,
        labels::KEPT,
        labels::MOVED_VOLUME,
        labels::RESTORING_VOLUME,
    ];
    let mut own = found.labels.keys().filter(|label| *label != labels::MAC);
    own.any(|label| label.starts_with(labels::OWN)) && !kinds.iter().any(|kind| found.labels.contains_key(*kind))
}
