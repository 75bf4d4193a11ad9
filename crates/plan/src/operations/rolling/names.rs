//! Determines the DNS names that the new service takes over from the old one.

use crate::running_service::RunningService;
use hoist_compose::model::{Project, Service};

/// Returns the names that the new service takes over: the old service's own name, its aliases and
/// its additional names. Leaves out the new service's own name.
pub(super) fn of(project: &Project, old: &RunningService<'_>, old_name: &str, new_name: &str) -> Vec<String> {
    let template = old.service.and_then(|service| service.spec.task_template.as_ref());
    let of_cluster = template
        .and_then(|template| template.networks.as_ref())
        .into_iter()
        .flatten()
        .flat_map(|attachment| attachment.aliases.iter().flatten())
        .cloned();
    let of_file = project
        .services
        .get(old_name)
        .into_iter()
        .flat_map(|service| service.networks.values())
        .flat_map(|attachment| &attachment.aliases)
        .cloned();
    let mut names = vec![old_name.to_owned()];
    for name in of_cluster.chain(of_file).chain(old.answers_for()) {
        if name != new_name && !names.contains(&name) {
            names.push(name);
        }
    }
    names
}

/// Returns a note about networks of the old service that the new one does not join, because other
/// services cannot reach it there.
///
/// Returns `None` if the old service is no longer in the file: the keys of its networks are then
/// unknown.
pub(super) fn out_of_reach(project: &Project, new: &Service, old: &str, names: &[String]) -> Option<String> {
    let before = project.services.get(old)?;
    let missing: Vec<String> = before
        .networks
        .keys()
        .filter(|key| !new.networks.contains_key(*key))
        .map(|key| format!("`{key}`"))
        .collect();
    if missing.is_empty() || names.is_empty() {
        return None;
    }
    let list = missing.join(", ");
    Some(format!(
        "`{}` does not join all networks of `{old}`: services on {list} cannot reach it as `{old}`",
        new.name
    ))
}
