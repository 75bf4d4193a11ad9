//! Finds releases that would run what nobody has meant: an older commit, or a service without its password.

use super::{Acceptance, Hazard};
use crate::plan_builder::PlanBuilder;
use crate::running_service::RunningService;
use hoist_base::difference::confidential::is_confidential;
use hoist_compose::model::Service;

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
