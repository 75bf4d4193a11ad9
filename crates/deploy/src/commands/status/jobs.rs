//! Sums up the jobs, backups and alerts of a project.

use std::collections::BTreeSet;

use jiff::Timestamp;
use serde_json::{Value, json};

use super::problems::with_command;
use hoist_compose::Project;
use hoist_engine::error::Logged;
use hoist_engine::jobs::{self, BACKUP, Definition, JobState, Missed, time_text};
use hoist_engine::observation::ObservedService;
use hoist_engine::{Engines, Observation, labels};
use hoist_plan::problem::{Problem, Severity};
use hoist_plan::{backups, controller};

/// One job of the file or of the cluster. Times are seconds since 1970.
#[derive(Debug, Clone, Default)]
pub struct JobSummary {
    pub name: String,
    /// The expression and its zone, if the pool has them.
    pub schedule: Option<(String, String)>,
    /// `scheduled`, `running`, `waiting`, `stopped`, `manual` or `not deployed`.
    pub state: &'static str,
    pub last: Option<EndedRun>,
    pub missed: Option<Missed>,
    pub next: Option<i64>,
}

#[derive(Debug, Clone)]
pub struct EndedRun {
    pub started: i64,
    pub seconds: u64,
    pub error: Option<String>,
}

/// A volume or path that `x-backup` covers.
#[derive(Debug, Clone)]
pub struct BackupSummary {
    pub volume: String,
    /// The start of its last complete backup that the pool knows of.
    pub saved: Option<i64>,
}

impl BackupSummary {
    pub fn json(&self) -> Value {
        json!({"volume": self.volume, "time": self.saved.map(time_text)})
    }
}

impl JobSummary {
    /// Returns the object that `docs/reference/schemas/status.json` describes.
    pub fn json(&self) -> Value {
        let (schedule, timezone) = self.schedule.clone().unzip();
        let last = self
            .last
            .as_ref()
            .map(|own| json!({"started": time_text(own.started), "seconds": own.seconds, "error": own.error}));
        let missed = self
            .missed
            .as_ref()
            .map(|own| json!({"count": own.count, "due": time_text(own.due), "reason": own.reason}));
        json!({
            "name": self.name, "schedule": schedule, "timezone": timezone, "state": self.state,
            "result": self.result(), "last": last, "missed": missed, "next": self.next.map(time_text),
        })
    }

    /// Returns what has become of the last run: `succeeded`, `failed` or `missed`.
    pub fn result(&self) -> Option<&'static str> {
        if self.missed.as_ref().map(|own| own.due) > self.last.as_ref().map(|own| own.started) {
            return Some("missed");
        }
        self.last
            .as_ref()
            .map(|last| if last.error.is_some() { "failed" } else { "succeeded" })
    }

    fn scheduled(name: &str, found: &ObservedService, observed: &Observation) -> Option<JobSummary> {
        let (definition, own) = (Definition::of(found)?, &observed.unattended);
        let state = own
            .states
            .iter()
            .find(|state| state.is_of(found))
            .cloned()
            .unwrap_or_default();
        let is_stopped = found.labels.contains_key(labels::STOPPED);
        Some(JobSummary {
            name: name.to_owned(),
            state: match () {
                () if state.current.is_some() => "running",
                () if is_stopped => "stopped",
                () if state.due.is_some() => "waiting",
                () => "scheduled",
            },
            last: state.last.and_then(|run| {
                Some(EndedRun {
                    started: run.started,
                    seconds: run.ended?.abs_diff(run.started),
                    error: run.error(),
                })
            }),
            missed: state.missed,
            next: state
                .due
                .or_else(|| definition.times()?.next_after(own.now))
                .filter(|_| !is_stopped),
            schedule: definition.schedule.zip(Some(definition.timezone)),
        })
    }

    /// Only its containers know the runs of such a job.
    async fn manual(name: &str, project: &Project, observed: &Observation, engines: &Engines) -> JobSummary {
        let own = || {
            observed
                .containers
                .iter()
                .filter(|found| found.service() == name && found.is_one_off())
        };
        let ended = own()
            .filter(|found| found.state == "exited")
            .max_by_key(|found| found.created);
        let last = async {
            let state = engines
                .hosts
                .get(&ended?.host)?
                .inspect_container(&ended?.id)
                .await
                .logged()?
                .state?;
            let [started, ended] =
                [state.started_at, state.finished_at].map(|time| Some(time?.parse::<Timestamp>().ok()?.as_second()));
            let error = state.exit_code.filter(|code| *code != 0).map(jobs::exit_text);
            Some(EndedRun {
                started: started?,
                seconds: ended?.abs_diff(started?),
                error,
            })
        };
        let schedule = project
            .services
            .get(name)
            .and_then(|own| own.job.as_ref()?.schedule.as_ref());
        let state = match schedule {
            _ if own().any(|found| found.is_running()) => "running",
            Some(_) if observed.target().is_cluster() => "not deployed",
            _ => "manual",
        };
        JobSummary {
            name: name.to_owned(),
            state,
            last: last.await,
            ..JobSummary::default()
        }
    }

    fn problem(&self, project: &Project) -> Option<Problem> {
        let error = self
            .last
            .as_ref()
            .and_then(|last| last.error.as_ref())
            .filter(|_| self.schedule.is_some());
        let job = project.services.get(&self.name).and_then(|own| own.job.as_ref());
        let is_only_scheduled = job.is_some_and(|job| job.is_only_scheduled);
        let (cause, command) = match (self.state, error, &self.missed) {
            ("not deployed", ..) => ("has no schedule in the pool".to_owned(), "up"),
            ("stopped", ..) => ("is stopped".to_owned(), "start"),
            (_, Some(error), _) => (format!("has failed: {error}"), "logs --tail 20"),
            (_, _, missed) => return Some(controller::of_missed(&self.name, missed.as_ref()?, is_only_scheduled)),
        };
        let cause = format!("{} {cause}", jobs::title(&self.name));
        Some(with_command(Severity::Warning, &self.name, cause, command))
    }
}

pub(super) async fn all(project: &Project, observed: &Observation, engines: &Engines) -> Vec<JobSummary> {
    let deployed = observed
        .services
        .iter()
        .filter_map(|found| found.labels.get(labels::SERVICE));
    let mut names = BTreeSet::from_iter(project.services.keys().chain(deployed));
    names.retain(|name| hoist_plan::jobs::is_job(project, observed, name));
    let mut all = Vec::new();
    for name in names {
        let found = observed.service(name);
        all.push(
            match found.and_then(|found| JobSummary::scheduled(name, found, observed)) {
                Some(scheduled) => scheduled,
                None => JobSummary::manual(name, project, observed, engines).await,
            },
        );
    }
    all
}

pub(super) fn backups(project: &Project, observed: &Observation) -> Vec<BackupSummary> {
    let deployed = observed
        .services
        .iter()
        .filter_map(|found| Definition::of(found)?.backup);
    let in_file = backups::sources(project)
        .into_iter()
        .map(|source| source.key)
        .filter(|_| project.services.contains_key(BACKUP));
    let keys = BTreeSet::from_iter(deployed.flat_map(|own| own.sources.into_values()).chain(in_file));
    let summary = |volume| BackupSummary {
        saved: JobState::last_backup(&observed.unattended.states, &project.name, [&volume]),
        volume,
    };
    keys.into_iter().map(summary).collect()
}

pub(super) fn problems(project: &Project, jobs: &[JobSummary], observed: &Observation) -> Vec<Problem> {
    let mut all = controller::problems(project, observed);
    all.extend(jobs.iter().filter_map(|job| job.problem(project)));
    all
}
