//! Plans what a preview adds to `up`: its record, its first data, and the removal of those that have expired.

use std::collections::{BTreeMap, BTreeSet};

use crate::data::DataSource;
use crate::data::location::Location;
use crate::swarm::runtime::{self, Runtime};
use crate::{Action, Note, Plan, Step, backups, ingress};
use hoist_base::age;
use hoist_compose::model::{PreviewSettings, Project};
use hoist_engine::data_records::DataRecord;
use hoist_engine::previews::Preview;
use hoist_engine::{Observation, labels};

/// A message and its hint.
pub type Refusal = (String, String);

/// Fails if a command would turn a project that exists into a preview, which then would expire with its data.
///
/// # Errors
///
/// Also if the preview is one too many.
pub fn check_new(project: &Project, settings: &PreviewSettings, observed: &Observation) -> Result<(), Refusal> {
    let (name, now, own) = (
        &project.name,
        observed.unattended.now,
        observed.unattended.preview(&project.name),
    );
    let exists = !observed.services.is_empty()
        || !observed.containers.is_empty()
        || !observed.data_records.is_empty()
        || observed
            .volumes
            .iter()
            .any(|found| found.labels.get(labels::PROJECT) == Some(name));
    if own.is_none() && exists {
        let hint = "use another name, or remove that project with its data: `hoist down --volumes`";
        return Err((format!("project `{name}` exists, and is no preview"), hint.to_owned()));
    }
    let is_live = |one: &&Preview| one.of == project.environment.base && !one.has_expired(now);
    let live = Vec::from_iter(observed.unattended.previews.iter().filter(is_live));
    let is_full = live.len() >= settings.limit && own.filter(is_live).is_none();
    match live.iter().min_by_key(|one| one.created).filter(|_| is_full) {
        None => Ok(()),
        Some(oldest @ Preview { environment, .. }) => Err((
            format!(
                "the limit of {} previews is reached; the oldest is `{environment}`, from {} ago",
                settings.limit,
                oldest.ages(now)[0]
            ),
            format!("remove it with `hoist --env {environment} down --volumes`, or raise `x-preview.limit`"),
        )),
    }
}

/// Gives a plan the record with a new expiry, and says what a preview does without.
pub fn renew(plan: &mut Plan, project: &Project, settings: &PreviewSettings, observed: &Observation) {
    let (now, former) = (observed.unattended.now, observed.unattended.preview(&project.name));
    let routes = project.services.values().flat_map(|own| ingress::routes(project, own));
    let urls = routes.filter_map(|route| Some(route.url(route.hosts.first()?)));
    plan.preview = Some(Preview {
        project: project.name.clone(),
        environment: project.environment.name.clone().unwrap_or_default(),
        of: project.environment.base.clone(),
        addresses: indexmap::IndexSet::<_>::from_iter(urls).into_iter().collect(),
        created: former.map_or(now, |own| own.created),
        expires: now.saturating_add_unsigned(settings.expires.as_secs()),
        is_stopped: false,
    });
    let lifetime = age::of(settings.expires.as_secs()).to_lowercase();
    let note = format!("the preview expires {lifetime} after its last `up`, and starts no schedule, backup or alert");
    plan.notes.push(Note::of(note));
    for service in project.services.values().filter(|own| own.job.is_none()) {
        if matches!(runtime::of(project, service), Ok(Runtime::Container { .. })) {
            let name = &service.name;
            plan.notes.push(Note::of(format!(
                "the containers of service `{name}` run until the expired preview is removed"
            )));
        }
    }
}

/// Adds a last step for each expired preview of the pool, apart from the one that the plan renews.
pub fn remove_expired(plan: &mut Plan, observed: &Observation, is_required: bool) {
    for preview in observed
        .unattended
        .previews
        .iter()
        .filter(|own| own.has_expired(observed.unattended.now))
    {
        if plan.preview.as_ref().is_none_or(|own| own.project != preview.project) {
            let preview = preview.clone();
            plan.put_last([Action::RemovePreview { preview, is_required }]);
            plan.steps
                .last_mut()
                .into_iter()
                .for_each(|step| step.reason = "expired".into());
        }
    }
}

/// The data that a preview takes from another environment.
pub struct FirstData<'a> {
    source: &'a Project,
    /// The names of the data whose restore was interrupted.
    interrupted: BTreeSet<String>,
    /// Has such data as if it were whole. The planner refuses it otherwise, as it does for all other commands.
    pub observed: Observation,
}

impl<'a> FirstData<'a> {
    pub fn of(source: &'a Project, observed: &Observation) -> Self {
        let mut observed = observed.clone();
        let mut interrupted = BTreeSet::new();
        for record in observed
            .data_records
            .iter_mut()
            .filter(|record| is_saved(source, &record.key))
        {
            for holder in record.holders.values_mut().filter(|own| own.incomplete) {
                holder.incomplete = false;
                interrupted.insert(record.name.clone());
            }
        }
        FirstData {
            source,
            interrupted,
            observed,
        }
    }

    /// Adds the first step to a plan for [`Self::observed`], if that places new data.
    pub fn add_to(&self, plan: &mut Plan, project: &Project) {
        let all = self.observed.data_records.iter().chain(&plan.data_records);
        let is_new = |record: &DataRecord| {
            let source = DataSource::of_record(record);
            let location = Location::of(project, &source, &self.observed);
            location.holders().is_empty() && location.hosts_with_files().is_empty()
        };
        let mut records = BTreeMap::from_iter(all.map(|own| (own.name.clone(), own.clone())));
        records.retain(|name, own| {
            is_saved(self.source, &own.key)
                && !own.holders.is_empty()
                && (self.interrupted.contains(name) || is_new(own))
        });
        // Until the step has ended, no other command starts a service on them.
        plan.data_records.retain(|own| !records.contains_key(&own.name));
        plan.data_records.extend(records.values().cloned().map(|mut own| {
            own.holders.values_mut().for_each(|holder| holder.incomplete = true);
            own
        }));
        if !records.is_empty() {
            let (from, records) = (self.source.name.clone(), records.into_values().collect());
            let reason = if self.interrupted.is_empty() {
                "new"
            } else {
                "left by an interrupted run"
            };
            plan.put_first(vec![Step::new(Action::RestoreData { from, records }, reason)]);
        }
    }
}

fn is_saved(source: &Project, key: &str) -> bool {
    let is_implicit = source.backup.is_some() && crate::data::implicit::is_key(source, key);
    is_implicit || backups::sources(source).iter().any(|saved| saved.key == key)
}
