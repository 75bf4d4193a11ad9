//! Says where a plan ends the backups, or starts without the data that they have.

use crate::data;
use crate::plan_builder::PlanBuilder;
use crate::running_service::RunningService;
use crate::swarm::stopped;
use crate::{Action, Note, Plan, Step};
use hoist_compose::model::{Project, Service};
use hoist_engine::Observation;
use hoist_engine::jobs::{BACKUP, BackupDefinition, Definition, JobState, backup_age};

/// Returns the settings of the backups, if the pool makes any.
pub fn scheduled(observed: &Observation) -> Option<BackupDefinition> {
    let found = RunningService::of(observed, BACKUP).service?;
    Definition::of(found).filter(|_| !stopped::is_stopped(found))?.backup
}

/// Returns whether a step removes the job of the backups.
pub fn ends_backups(step: &Step) -> bool {
    matches!(&step.action, Action::RemoveService { service, .. } if service == BACKUP)
}

/// Adds a note if the plan ends the backups.
pub(crate) fn note_end(plan: &mut Plan, observed: &Observation) {
    if plan.steps.iter().any(ends_backups) && scheduled(observed).is_some() {
        let message = "the backups end, and their snapshots stay; `hoist up` with `x-backup` starts them again";
        plan.notes.push(Note::of(message.to_owned()));
    }
}

/// Returns whether the file has a dump of a service that the scheduled backups lack.
pub fn lacks_dump(project: &Project, observed: &Observation, service: &str) -> bool {
    super::definition(project).is_some_and(|own| dumps(&own, service))
        && scheduled(observed).is_some_and(|own| !dumps(&own, service))
}

/// Returns a note if the file has no dump for the service that replaces one with a dump.
pub fn dump_left_behind(project: &Project, observed: &Observation, old: &str, new: &str) -> Option<Note> {
    let ends = dumps(&scheduled(observed)?, old) && !super::definition(project).is_some_and(|own| dumps(&own, new));
    ends.then(|| {
        Note::of(format!(
            "the dumps of `{old}` end; move its `x-backup` to `{new}`, and run `hoist up {BACKUP}`"
        ))
    })
}

fn dumps(backup: &BackupDefinition, service: &str) -> bool {
    backup.dumps.iter().any(|dump| dump.service == service)
}

/// Adds a volume or path to [`Plan::starting_empty`], also if the file has no backups at present.
pub fn start_empty(plan: &mut Plan, project: &Project, observed: &Observation, key: &str) {
    let state = JobState::of_backups(&observed.unattended.states, &project.name);
    if plan.starting_empty.insert(key.to_owned())
        && let saved @ Some(_) = state.and_then(|state| state.ever_saved(key))
    {
        plan.notes.push(Note::of(format!(
            "volume `{key}` starts empty, although {}; `hoist backup ls` shows the snapshots, which stay",
            backup_age(saved, observed.unattended.now),
        )));
    }
}

/// Completes a plan after all of `chosen` have their steps.
pub(crate) fn add(builder: &mut PlanBuilder<'_>, chosen: &[&Service]) {
    let (project, observed, intent) = (builder.project(), builder.observed(), builder.intent());
    if !observed.target().is_cluster() {
        return;
    }
    let starts = |service: &&Service| {
        builder.steps_of(&service.name).is_some_and(|steps| !steps.is_empty())
            || intent.one_off().is_some_and(|own| own.service == service.name)
    };
    let used = project
        .services
        .values()
        .filter(starts)
        .flat_map(|own| data::of_service(project, own));
    for source in Vec::from_iter(used.filter(|source| data::starts_new(builder, source))) {
        start_empty(builder.details_mut(), project, observed, &source.key);
    }
    let has_data = chosen.iter().any(|own| !super::of_service(project, own).is_empty());
    if has_data && scheduled(observed).is_none() && chosen.iter().all(|own| own.name != BACKUP) {
        builder.note(
            "no backups are scheduled; `hoist up` of the whole project starts them".to_owned(),
            None,
        );
    }
}
