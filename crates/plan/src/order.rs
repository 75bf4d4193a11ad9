//! Sorts services by dependency: `depends_on` and the attributes that imply it.

use std::collections::{BTreeMap, BTreeSet};

use indexmap::IndexMap;

use super::error::PlanError;
use hoist_compose::model::{Project, Service};

/// Returns the names of the services that a service waits for: `depends_on`, and `service:NAME` in
/// `network_mode`, `pid` and `ipc`, which implies it.
pub fn dependencies(service: &Service) -> Vec<&str> {
    let mut names: Vec<&str> = service.depends_on.keys().map(String::as_str).collect();
    let shared = [&service.network_mode, &service.pid, &service.ipc];
    for name in shared
        .into_iter()
        .flatten()
        .filter_map(|mode| mode.strip_prefix("service:"))
    {
        if !names.contains(&name) {
            names.push(name);
        }
    }
    names
}

/// Returns the project's services, each after its dependencies, otherwise in file order.
///
/// # Errors
///
/// [`PlanError::DependencyCycle`] with the whole cycle.
pub fn in_dependency_order(project: &Project) -> Result<Vec<&Service>, PlanError> {
    const NONE: &BTreeMap<String, BTreeSet<String>> = &BTreeMap::new();
    in_order(project, NONE)
}

/// Returns the project's services, each after its dependencies and after those in `before`.
///
/// # Errors
///
/// [`PlanError::DependencyCycle`] with the whole cycle.
pub(super) fn in_order<'a>(
    project: &'a Project,
    before: &'a BTreeMap<String, BTreeSet<String>>,
) -> Result<Vec<&'a Service>, PlanError> {
    let mut state: IndexMap<&str, bool> = IndexMap::new();
    let mut ordered = Vec::new();
    for name in project.services.keys() {
        let mut path = Vec::new();
        visit(project, before, name, &mut state, &mut path, &mut ordered)?;
    }
    Ok(ordered)
}

/// `state`: absent = not visited, false = on the current path, true = in `ordered`.
fn visit<'a>(
    project: &'a Project,
    before: &'a BTreeMap<String, BTreeSet<String>>,
    name: &'a str,
    state: &mut IndexMap<&'a str, bool>,
    path: &mut Vec<&'a str>,
    ordered: &mut Vec<&'a Service>,
) -> Result<(), PlanError> {
    match state.get(name) {
        Some(true) => return Ok(()),
        Some(false) => {
            let start = path.iter().position(|on_path| *on_path == name).unwrap_or(0);
            let mut circle: Vec<String> = path[start..].iter().map(|name| (*name).to_owned()).collect();
            circle.push(name.to_owned());
            return Err(PlanError::DependencyCycle { path: circle });
        }
        None => {}
    }
    // A dependency with `required: false` may be absent. The loader rejects other missing ones.
    let Some((name, service)) = project.services.get_key_value(name) else {
        return Ok(());
    };
    state.insert(name, false);
    path.push(name);
    let others = before.get(name).into_iter().flatten().map(String::as_str);
    for earlier in dependencies(service).into_iter().chain(others) {
        visit(project, before, earlier, state, path, ordered)?;
    }
    path.pop();
    state.insert(name, true);
    ordered.push(service);
    Ok(())
}

/// Returns the named services and all that are reachable through `next`. Each service comes after
/// those that `next` returns for it. Ignores unknown names and cycles.
pub fn reachable<'a>(
    project: &'a Project,
    names: &[&str],
    next: &dyn Fn(&'a Service) -> Vec<&'a str>,
) -> Vec<&'a Service> {
    let mut seen = BTreeSet::new();
    let mut ordered = Vec::new();
    let mut stack: Vec<(&str, bool)> = names.iter().rev().map(|name| (*name, false)).collect();
    while let Some((name, is_complete)) = stack.pop() {
        let Some(service) = project.services.get(name) else {
            continue;
        };
        if is_complete {
            ordered.push(service);
        } else if seen.insert(name) {
            stack.push((name, true));
            for other in next(service) {
                stack.push((other, false));
            }
        }
    }
    ordered
}
