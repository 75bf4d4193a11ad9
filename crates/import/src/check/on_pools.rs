//! Finds the values of a valid output that no pool can run as they were meant.

use hoist_compose::model::runtime::{group, unsupported_by_swarm, users};
use hoist_compose::model::{Project, Service};
use hoist_compose::source::Diagnostic;
use hoist_compose::tree::Node;

/// Returns an error at each value to leave out.
pub(super) fn errors(project: &Project, output: &Node) -> Vec<Diagnostic> {
    let node = |service: &Service| output.get("services")?.get(&service.name);
    // A variable may stand for any number.
    let many = |service: &Service| {
        let replicas = node(service)?.get("deploy")?.get("replicas")?;
        (!["0", "1"].contains(&replicas.scalar_text()?.as_str())).then_some(replicas)
    };
    let mut errors = Vec::new();
    for service in project.services.values() {
        let group = group(project, service);
        if let Some(routes) = node(service).and_then(|node| node.as_map()?.get("x-ingress"))
            && (group.len() > 1 || needs_containers(service, node(service)))
        {
            let message = "routes need a Swarm service, but this one runs as containers";
            errors.push(Diagnostic::error(message, Some(routes.key.clone())).hint("publish its `ports` instead"));
        }
        let is_shared = |other: &&Service| many(other).is_some() && users(project, other).next().is_some();
        if let Some(replicas) = many(service)
            && let Some(shared) = group.iter().copied().find(is_shared)
        {
            let message = format!(
                "all replicas would share the volumes or network of one `{}`",
                shared.name
            );
            let hint = "copy these services for each further replica";
            errors.push(Diagnostic::error(message, Some(replicas.place.clone())).hint(hint));
        }
    }
    errors
}

/// A variable may switch an attribute off, so it does not count.
fn needs_containers(service: &Service, written: Option<&Node>) -> bool {
    let text = |attribute| written?.get(attribute)?.as_text();
    unsupported_by_swarm(service).any(|attribute| !text(attribute).is_some_and(|text| text.starts_with('$')))
}
