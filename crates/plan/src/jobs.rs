//! Plans what distinguishes a job from a service without replicas: the label that the controller
//! reads, and the conditions of `hoist run`.

use crate::plan_builder::PlanBuilder;
use crate::running_service::RunningService;
use crate::swarm::runtime::{self, Runtime};
use crate::swarm::stopped;
use crate::{PlanError, backups, order};
use hoist_compose::model::{Project, Service};
use hoist_engine::jobs::{self, BACKUP, Definition};
use hoist_engine::observation::ObservedContainer;
use hoist_engine::{Observation, labels};

/// Returns the value of [`labels::JOB`].
pub(crate) fn label(project: &Project, service: &Service) -> Option<String> {
    let job = service.job.as_ref()?;
    let definition = Definition {
        schedule: job.schedule.clone(),
        timezone: job.timezone.clone(),
        timeout: job.timeout.map(|limit| limit.as_secs()),
        catch_up: job.catch_up,
        concurrency: job.concurrency,
        controller_image: project.pool.ingress.controller_image.clone(),
        backup: backups::definition(project).filter(|_| service.name == BACKUP),
    };
    Some(serde_json::json!(definition).to_string())
}

/// Returns whether the file or the cluster has a job with this name.
pub fn is_job(project: &Project, observed: &Observation, name: &str) -> bool {
    match observed.service(name) {
        Some(found) => found.labels.contains_key(labels::JOB),
        None => project.services.get(name).is_some_and(|own| own.job.is_some()),
    }
}

fn is_scheduled(service: &Service) -> bool {
    service.job.as_ref().is_some_and(|job| job.schedule.is_some())
}

/// Returns why a job cannot be deployed.
pub(crate) fn check(builder: &PlanBuilder<'_>, job: &Service) -> Option<PlanError> {
    let service = job.job.as_ref().map(|_| job.name.clone())?;
    if builder.intent().replicas(&service) > Some(0) {
        return Some(PlanError::JobWithReplicas { service });
    }
    let Ok(Runtime::Container { because }) = runtime::of(builder.project(), job) else {
        return None;
    };
    let attribute = because.unwrap_or_else(|| "x-runtime".to_owned());
    (is_scheduled(job) && builder.target().is_cluster()).then_some(PlanError::JobBeyondSwarm { service, attribute })
}

/// Returns the jobs that `hoist run` runs before the service or job `name`, each after its own.
///
/// # Errors
///
/// [`PlanError::JobOnlyScheduled`] if it or one of them has `manual: false`.
pub fn before_run<'a>(project: &'a Project, name: &str, no_deps: bool) -> Result<Vec<&'a Service>, PlanError> {
    let mut jobs = order::reachable(project, &[name], &|service| {
        let mut names = if no_deps {
            Vec::new()
        } else {
            order::dependencies(service)
        };
        // The last name is visited first. Printing sorts `depends_on`, so its order cannot count.
        names.sort_unstable_by(|one, other| other.cmp(one));
        names
    });
    let is_refused = |service: &&&Service| service.job.as_ref().is_some_and(|job| job.is_only_scheduled);
    if let Some(refused) = jobs.iter().rfind(is_refused) {
        return Err(PlanError::JobOnlyScheduled {
            service: refused.name.clone(),
            dependent: (refused.name != name).then(|| name.to_owned()),
        });
    }
    jobs.retain(|service| service.job.is_some() && service.name != name);
    Ok(jobs)
}

/// Returns an error if a container of `hoist run` runs this job. restic has its own locks.
pub fn running_by_hand(containers: &[ObservedContainer], job: &str) -> Option<PlanError> {
    let found = containers
        .iter()
        .find(|found| job != BACKUP && found.service() == job && found.is_one_off() && found.is_running())?;
    Some(PlanError::JobRunning {
        service: job.to_owned(),
        run: format!("container `{}`", found.name),
    })
}

/// Returns an error if a container of `hoist run` could overlap another run of its job.
pub(crate) fn check_overlap(observed: &Observation, job: &Service) -> Option<PlanError> {
    let service = job
        .job
        .as_ref()
        .map(|_| job.name.clone())
        .filter(|name| name != BACKUP)?;
    let may_run = RunningService::of(observed, &service).service.is_some_and(|found| {
        let mut states = observed.unattended.states.iter();
        Definition::of(found).is_some()
            && (!stopped::is_stopped(found) || states.any(|own| own.is_of(found) && own.current.is_some()))
    });
    running_by_hand(&observed.containers, &service).or(may_run.then_some(PlanError::JobScheduled { service }))
}

/// Says what does not happen although the file asks for it.
pub(crate) fn add_notes(builder: &mut PlanBuilder<'_>, chosen: &[&Service]) {
    let project = builder.project();
    if builder.intent().up().is_none() || builder.intent().one_off().is_some() {
        return;
    }
    if builder.target().is_cluster() {
        return backups::add_notes(builder, chosen);
    }
    for Service { name, .. } in chosen.iter().filter(|service| is_scheduled(service)) {
        let message = format!(
            "{} does not run by itself: schedules need a pool (`x-hosts`); `hoist run {name}` starts it",
            jobs::title(name)
        );
        builder.note(message, Some(format!("services.{name}.triggers")));
    }
    if project.backup.is_some() {
        builder.note(
            "nothing is backed up: `x-backup` needs a pool (`x-hosts`)".to_owned(),
            Some("x-backup".to_owned()),
        );
    }
    if !project.notify.zones.is_empty() {
        builder.note("no DNS records are made: they need a pool (`x-hosts`)".to_owned(), None);
    }
    if project.notify.metrics.is_some() {
        builder.note("no metrics are served: they need a pool (`x-hosts`)".to_owned(), None);
    }
    if !project.notify.webhooks.is_empty() || project.notify.heartbeat.is_some() {
        builder.note("no alerts are sent: they need a pool (`x-hosts`)".to_owned(), None);
    }
}
