//! Finds releases that would run what nobody has meant: an older commit, other files than before, or a service without
//! its password.

use std::path::Path;

use super::{Acceptance, Hazard, shown_file};
use crate::Intent;
use crate::plan_builder::PlanBuilder;
use crate::running_service::RunningService;
use crate::shell::word;
use hoist_base::difference::confidential::is_confidential;
use hoist_compose::model::Service;
use hoist_engine::labels;

/// Finds the change that would undo later commits, such as that of a repeated pipeline or of an outdated clone.
pub(super) fn of_older_commit(builder: &PlanBuilder<'_>) -> Option<Hazard> {
    let (older, running) = (
        builder.project().commit.as_ref()?,
        builder.observed().later_commit.as_ref()?,
    );
    let intent = builder.intent();
    let changes_services = builder.steps().any(|step| step.action.service().is_some());
    let is_unmeant = intent.deploys_sources() && !intent.has(|options| options.older_commit);
    (changes_services && is_unmeant).then(|| Hazard {
        path: "services".to_owned(),
        harm: format!("{older} would replace the later {running}"),
        remedy: "deploy the later commit, or go back with `hoist history` and `hoist rollback --to REVISION`"
            .to_owned(),
        acceptance: Some(Acceptance::Addition {
            purpose: "to deploy the older one".to_owned(),
            options: "--older-commit".to_owned(),
        }),
    })
}

/// Finds the passwords and keys that the file takes from the operator's environment, and that only the running
/// replicas have.
pub(super) fn of_lost_variables(builder: &PlanBuilder<'_>, service: &Service) -> Vec<Hazard> {
    if !builder.intent().deploys_sources() {
        return Vec::new();
    }
    let name = &service.name;
    let running = RunningService::of(builder.observed(), name);
    let entries = running.environment().iter().filter_map(|entry| entry.split_once('='));
    let lost = entries.filter(|&(variable, value)| {
        service.environment.get(variable) == Some(&None)
            && !value.is_empty()
            && is_confidential(variable, &[value.into()])
    });
    lost.map(|(variable, _)| Hazard {
        path: format!("services.{name}.environment.{variable}"),
        harm: format!("the variable `{variable}` is not set, so service `{name}` would lose it"),
        remedy: format!("set it, or write `{variable}=${{{variable}:-}}` if it may be empty"),
        acceptance: None,
    })
    .collect()
}

/// Finds the change that would take from a running project what its override file has given it.
pub(super) fn of_unread_override(builder: &PlanBuilder<'_>) -> Option<Hazard> {
    let (project, intent) = (builder.project(), builder.intent());
    let unread = project.unread_override.as_ref()?;
    let mut deployed = builder.observed().deployed_files.iter();
    let was_read = deployed.any(|file| Path::new(file).file_name() == unread.file_name());
    let applies_file = intent.deploys_sources() || matches!(intent, Intent::Replace { .. });
    let (file, unread) = (shown_file(project, project.files.first()?), shown_file(project, unread));
    (was_read && applies_file && builder.steps().next().is_some()).then(|| Hazard {
        path: "services".to_owned(),
        harm: format!("the last revision came from `{unread}` too, which a pool does not read"),
        remedy: format!("to keep its settings, add `COMPOSE_FILE={file}:{unread}` to `.env`"),
        acceptance: Some(Acceptance::Option {
            purpose: "to deploy without them from now on".to_owned(),
            command: format!("hoist -f {} up --remove-orphans", word(&file)),
        }),
    })
}

/// Finds the `up` without `--env production` that would start a second deployment, with the `.env` of a developer.
pub(super) fn of_forgotten_environment(builder: &PlanBuilder<'_>) -> Option<Hazard> {
    let (project, observed, intent) = (builder.project(), builder.observed(), builder.intent());
    let production = format!("{}-production", project.name);
    let mut others = observed.other_services.iter();
    let has_production = others.any(|service| service.labels.get(labels::PROJECT) == Some(&production));
    let is_first = observed.services.is_empty() && observed.deployed_files.is_empty();
    let is_unmeant = intent.has(|options| !options.is_second_project) && project.environment.name.is_none();
    (has_production && project.is_sibling(&production) && is_first && is_unmeant).then(|| Hazard {
        path: "name".to_owned(),
        harm: format!(
            "project `{}` would run next to its environment `production`, with the values of `.env`",
            project.name
        ),
        remedy: "add `--env production` before the command".to_owned(),
        acceptance: Some(Acceptance::Option {
            purpose: "to deploy the project itself".to_owned(),
            command: format!("hoist -p {} up", project.name),
        }),
    })
}
