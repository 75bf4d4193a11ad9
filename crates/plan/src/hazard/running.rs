//! Reports the hazards that a pool runs already. They block no repair, so `status` and `doctor` name them.

use super::exposure;
use super::replicas::{exclusive_files, is_one_copy};
use crate::data::{self, implicit};
use crate::problem::{Problem, Severity};
use crate::resources::anonymous_volumes;
use crate::running_service::RunningService;
use crate::shell::word;
use hoist_compose::model::{Project, Service};
use hoist_engine::Observation;

/// Returns a warning for each loss, damage or leak of data that a running service risks.
pub fn problems(project: &Project, observed: &Observation) -> Vec<Problem> {
    if !observed.target().is_cluster() {
        return Vec::new();
    }
    let services = project.services.values();
    services
        .flat_map(|service| of_service(project, service, observed))
        .collect()
}

fn of_service(project: &Project, service: &Service, observed: &Observation) -> Vec<Problem> {
    let name = &service.name;
    let running = RunningService::of(observed, name);
    let replicas = running.replicas();
    let to_one_replica = format!("hoist scale {}=1", word(name));
    let mut problems = Vec::new();
    let mut warn = |cause: String, command: &str| problems.push(Problem::new(Severity::Warning, name, cause, command));
    let mut paths = anonymous_volumes::of_service(observed, name);
    paths.retain(|path| !service.shared_mounts.iter().any(|target| data::contains(target, path)));
    if let Some(paths) = anonymous_volumes::list(&paths)
        && running.service.is_some()
        && !implicit::ends(project, service)
    {
        let cause = format!("each crash deletes its data at {paths}, which is in an anonymous volume");
        if replicas > 1 {
            warn(
                format!("{cause}; mount a named volume there, or set `x-shared: true` on the mount"),
                &to_one_replica,
            );
        } else {
            warn(cause, "hoist up");
        }
    }
    if data::is_spread(project, service, observed) {
        let sources = data::of_service(project, service);
        let cause = format!(
            "each host has other files in {}; add `:ro` or `x-shared: true` to the mount, or gather the replicas",
            data::listed(sources.iter().map(|source| &source.key))
        );
        warn(cause, &to_one_replica);
    }
    for (cause, port) in exposure::open_ports(project, service, observed) {
        let instead = format!("`hoist forward {} {port}` still reaches it", word(name));
        warn(format!("{cause}; remove it from `ports`: {instead}"), "hoist up");
    }
    for (source, _) in exclusive_files(project, service, observed) {
        if replicas > 1 && running.writes_to(&source) && is_one_copy(project, service, &source) {
            let cause = format!("{replicas} servers write to the same files in `{}`", source.key);
            warn(cause, &to_one_replica);
        }
    }
    problems
}
