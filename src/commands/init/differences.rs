//! Says what a project does differently on a pool. The loader and the planner have the rules.

use indexmap::IndexSet;

use super::compose_file::Content;
use crate::ui::diagnostics;
use crate::ui::output::Output;
use hoist_compose::model::{MountKind, PortMode};
use hoist_compose::{Diagnostic, Project, Service, Severity};
use hoist_engine::Observation;
use hoist_plan::data::Ties;
use hoist_plan::data::disposable::is_disposable;
use hoist_plan::hazard::shown_file;
use hoist_plan::resources::project_files;
use hoist_plan::swarm::runtime::{self, Runtime};
use hoist_plan::swarm::service_spec::port_mode;

/// Prints the differences, and the findings that would stop `up`: that of `production`, if there is one.
pub fn report(before: &Content, after: &Content, production: Option<&Project>, output: &Output) {
    let loaded = match &after.loaded {
        Ok(loaded) => loaded,
        Err(errors) => return report_obstacles(errors, output),
    };
    let project = &loaded.project;
    let ties = Ties::current(project, &Observation::default());
    let mut notes: IndexSet<String> = IndexSet::new();
    if let Some(file) = &project.unread_override {
        notes.insert(format!(
            "`{}` stays for `docker compose`, and is not read",
            shown_file(project, file)
        ));
    }
    if production.is_some() {
        notes.insert("`--env production` keeps the secrets of this machine off the pool".to_owned());
    }
    for service in project.services.values() {
        let own = of_service(project, service, &ties).into_iter();
        notes.extend(own.map(|note| format!("`{}` {note}", service.name)));
    }
    for warning in &loaded.warnings {
        let mut former = before.loaded.iter().flat_map(|loaded| &loaded.warnings);
        if former.all(|known| known.message != warning.message) {
            notes.insert(warning.message.clone());
        }
    }
    if !notes.is_empty() {
        output.remark("\nOn a pool:");
    }
    for note in notes {
        output.remark(&format!("- {note}"));
    }
    let hazards = crate::cli::project::first_hazards(production.unwrap_or(project));
    report_obstacles(&[loaded.refused.clone(), hazards].concat(), output);
}

fn report_obstacles(errors: &[Diagnostic], output: &Output) {
    if errors.is_empty() {
        return;
    }
    let as_warning = |error: &Diagnostic| Diagnostic {
        severity: Severity::Warning,
        ..error.clone()
    };
    diagnostics::report(output, &Vec::from_iter(errors.iter().map(as_warning)));
    output.remark("Correct this first. `hoist plan` then shows what happens on the pool.");
}

/// Returns sentences whose subject is the service.
fn of_service(project: &Project, service: &Service, ties: &Ties) -> Vec<String> {
    let mut notes = Vec::new();
    let runtime = runtime::of(project, service);
    match &runtime {
        Ok(Runtime::Service) => {}
        Ok(Runtime::Container { because }) => {
            let reason = because
                .as_ref()
                .map(|attribute| format!(" (`{attribute}`)"))
                .unwrap_or_default();
            notes.push(format!("runs as containers{reason}, which do not leave a failed host"));
        }
        Err(error) => notes.push(format!("cannot run: {error}")),
    }
    if service.build.is_some() {
        notes.push("gets its built image as a copy".to_owned());
    }
    for source in ties.sources(&service.name) {
        notes.push(format!("is pinned to the host that has the data of `{}`", source.key));
    }
    if project.hosts.values().map(|group| group.count).sum::<u32>() > 1 {
        notes.extend(ties.cost(service));
    }
    for mount in &service.mounts {
        if matches!(mount.kind, MountKind::Volume { volume: None, .. }) && !is_disposable(&mount.target) {
            notes.push(format!(
                "keeps the data of `{}` on one host, and so has one replica",
                mount.target
            ));
        }
        if let Some(source) = project_files::copied(project, mount) {
            notes.push(format!(
                "mounts a copy of `{}`, not your own files",
                project_files::shown(&source)
            ));
        } else if let MountKind::Bind { source, .. } = &mount.kind {
            notes.push(format!("mounts `{source}` of its host, not of this machine"));
        }
    }
    for port in &service.ports {
        let has_mesh = matches!(runtime, Ok(Runtime::Service)) && port_mode(service, port, true) == PortMode::Ingress;
        let hosts = if has_mesh {
            "on all hosts, or without IPVS on those that run it"
        } else {
            "only on the hosts that run it"
        };
        notes.push(format!("publishes ports {hosts}"));
    }
    for route in &service.ingress {
        notes.push(format!("answers on port {} of every host", route.listen));
    }
    notes
}
