//! Refuses to start a service on a new volume whose data is in the repository of `x-backup`, as after the loss of a
//! whole pool. Only the repository can tell that, and it is asked only about volumes that this cluster has never saved.

use std::collections::BTreeSet;

use crate::error::{DeployError, LocatedError, UnattendedError};
use crate::session::Session;
use crate::session::repository::{self, snapshots::Snapshot};
use hoist_compose::Project;
use hoist_engine::Observation;
use hoist_engine::jobs::{BACKUP, JobState};
use hoist_plan::data::location::Location;
use hoist_plan::data::{DataSource, Ties};
use hoist_plan::hazard::{Acceptance, Hazard};
use hoist_plan::{Intent, Plan, backups, shell};

/// # Errors
///
/// A hazard for each such volume, or the repository does not answer.
pub(super) async fn check(
    session: &Session,
    observed: &Observation,
    intent: &Intent,
    plan: &Plan,
) -> Result<(), DeployError> {
    let project = &*session.project;
    let mut new = unexplained(project, observed, intent, plan);
    // A dry run may have no host yet that could ask.
    if new.is_empty() || session.pool.engines.manager.is_none() {
        return Ok(());
    }
    let all = match Box::pin(repository::list_on_spare_host(session)).await {
        Err(DeployError::Unattended(UnattendedError::NoRepository { is_expected: false, .. })) => return Ok(()),
        Err(error @ DeployError::Engine(_)) => return Err(error),
        Err(error) => {
            let command = start_empty_command(&new);
            let hint = format!("the repository may have the data of new volumes; to start without it, run `{command}`");
            session.operator.events.add_to_error(hint);
            return Err(error);
        }
        Ok(all) => all,
    };
    let newest = |source: &DataSource| {
        all.iter()
            .rfind(|snapshot| snapshot.volume == source.key && !snapshot.is_replaced && snapshot.bytes != Some(0))
    };
    new.retain(|source| newest(source).is_some());
    if new.is_empty() {
        return Ok(());
    }
    let hazards = new
        .iter()
        .filter_map(|source| Some(hazard(project, observed, source, newest(source)?, &new).into()));
    Err(LocatedError::all(project, hazards.collect()))
}

/// Returns the data with backups that the plan creates, unless the cluster or the operator knows why it is new.
fn unexplained(project: &Project, observed: &Observation, intent: &Intent, plan: &Plan) -> BTreeSet<DataSource> {
    let Some(options) = intent.up() else {
        return BTreeSet::new();
    };
    if plan.starting_empty.is_empty() || !project.services.contains_key(BACKUP) {
        return BTreeSet::new();
    }
    let state = JobState::of_backups(&observed.unattended.states, &project.name);
    let mut sources = backups::sources(project);
    sources.retain(|source| {
        let is_new = Location::of(project, source, observed).hosts_with_files().is_empty();
        let is_known = state.is_some_and(|state| state.ever_saved(&source.key).is_some());
        let is_accepted = options.start_empty.iter().any(|word| source.is_called(word));
        // A restore needs the empty volume.
        let is_prepared = options.no_start && is_in_cloud(project, source);
        plan.starting_empty.contains(&source.key) && is_new && !is_known && !is_accepted && !is_prepared
    });
    sources
}

fn is_in_cloud(project: &Project, source: &DataSource) -> bool {
    (project.volumes.get(&source.key)).is_some_and(|volume| volume.cinder.is_some())
}

/// `all`: the data of all hazards. A service starts only with all of its data, so the commands name it together.
fn hazard(
    project: &Project,
    observed: &Observation,
    source: &DataSource,
    snapshot: &Snapshot,
    all: &BTreeSet<DataSource>,
) -> Hazard {
    let ties = Ties::current(project, observed);
    let is_pinned = |source: &DataSource| project.services.keys().any(|name| ties.sources(name).contains(source));
    let key = shell::word(&source.key);
    let remedy = if is_in_cloud(project, source) {
        format!("run `hoist up --no-start`, and then `hoist backup restore {key} --replace`")
    } else if is_pinned(source) {
        let pinned = all.iter().filter(|other| is_pinned(other));
        let keys: Vec<_> = pinned.map(|other| shell::word(&other.key)).collect();
        format!("run `hoist backup restore {}` first", keys.join(" "))
    } else {
        format!("once its services run without it, `hoist backup restore {key} --replace` brings it back")
    };
    let mut users = project.services.values();
    let path = match users.find(|service| backups::of_service(project, service).contains(source)) {
        Some(service) if source.is_path() => format!("services.{}.volumes", service.name),
        _ => format!("volumes.{}", source.key),
    };
    Hazard {
        path,
        harm: format!(
            "volume `{}` would start empty, although its data is in {snapshot}",
            source.key
        ),
        remedy,
        acceptance: Some(Acceptance::Option {
            purpose: "to start without the data".to_owned(),
            command: start_empty_command(all),
        }),
    }
}

fn start_empty_command(sources: &BTreeSet<DataSource>) -> String {
    let options = sources
        .iter()
        .map(|source| format!(" --start-empty {}", shell::word(&source.key)));
    format!("hoist up{}", options.collect::<String>())
}
