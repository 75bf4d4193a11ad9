//! Finds the values of a valid output that no pool can run as they were meant.

use hoist_compose::Loaded;
use hoist_compose::model::{Project, Service, VolumesSource};
use hoist_compose::source::Diagnostic;
use hoist_compose::support::{Implementer, Support};
use hoist_compose::tree::Node;

/// Returns an error at each value to leave out.
pub(super) fn errors(loaded: &Loaded, output: &Node) -> Vec<Diagnostic> {
    let project = &loaded.project;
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
            && (group.len() > 1 || needs_containers(loaded, &service.name, output))
        {
            let message = "routes need a Swarm service, but this one runs as containers";
            errors.push(Diagnostic::error(message, Some(routes.key.clone())).hint("publish its `ports` instead"));
        }
        let is_shared = |other: &&Service| many(other).is_some() && group.iter().any(|user| uses(user, other));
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
fn needs_containers(loaded: &Loaded, service: &str, output: &Node) -> bool {
    let prefix = format!("services.{service}.");
    let placed = (loaded.support.iter()).filter(|used| matches!(used.support, Support::Honoured(Implementer::Placed)));
    let mut values = placed.filter_map(|used| {
        output
            .get("services")?
            .get(service)?
            .get(used.path.strip_prefix(&prefix)?)
    });
    values.any(|value| match value.scalar_text() {
        Some(text) => !["", "false", "0"].contains(&text.as_str()) && !text.starts_with('$'),
        None => value.as_list().is_none_or(|items| !items.is_empty()),
    })
}

/// Returns whether a service has the volumes or a namespace of another one.
fn uses(user: &Service, other: &Service) -> bool {
    let mut modes = [&user.network_mode, &user.pid, &user.ipc].into_iter().flatten();
    modes.any(|mode| mode.strip_prefix("service:") == Some(other.name.as_str()))
        || (user.volumes_from.iter())
            .any(|from| matches!(&from.source, VolumesSource::Service(name) if *name == other.name))
}

/// Returns a service and all that are tied to it, also through others.
fn group<'a>(project: &'a Project, service: &'a Service) -> Vec<&'a Service> {
    let mut group = vec![service];
    while let Some(next) = project.services.values().find(|other| {
        group.iter().all(|member| member.name != other.name)
            && group.iter().any(|member| uses(member, other) || uses(other, member))
    }) {
        group.push(next);
    }
    group
}
