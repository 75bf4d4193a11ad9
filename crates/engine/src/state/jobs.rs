//! Defines what a cluster stores for jobs and backups, in storage format 3. Format 4 adds
//! [`Definition::concurrency`], format 5 [`JobState::generations`], and format 13 [`BackupDefinition::pause`].
//! All times are seconds since 1970.
//!
//! | object | label | written by |
//! |---|---|---|
//! | the job's Swarm service, without replicas | [`labels::JOB`]: [`Definition`] | `hoist up` |
//! | config `hoist-job-DIGEST` | [`labels::JOB_STATE`]: [`JobState`] | the controller |
//! | a service `hoist-run-…` for each [`Step`] of the current and the last run | [`labels::RUN`] | the controller |

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::acme::digest;
use super::backups::Generation;
use super::observation::ObservedService;
use super::{labels, shared};
use crate::api::objects::VersionedConfig;
use crate::error::{EngineError, unless_missing};
use crate::transport::connection::Engine;
pub use hoist_compose::jobs::BACKUP;
pub use hoist_compose::model::Concurrency;
pub use hoist_compose::model::cinder::label as cinder_label;
pub use hoist_compose::schedule::Schedule;

/// The only command whose lock holds back backups, but no other jobs.
pub const VERIFY: &str = "backup verify";

/// The storage format of a pool in which a job has [`Definition::concurrency`].
pub const WITH_CONCURRENCY: u32 = 4;

/// When and how a job runs.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Definition {
    /// A cron expression. Without one, the controller ignores the job.
    pub schedule: Option<String>,
    /// The zone of the expression.
    pub timezone: String,
    /// The seconds after which a run is stopped; in a backup, each of its steps.
    pub timeout: Option<u64>,
    /// Whether one run makes up for the missed ones.
    pub catch_up: bool,
    /// `None`: a run waits for the one before as for any other obstacle. The label then is that of
    /// format 3.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub concurrency: Option<Concurrency>,
    /// `x-pool.controller.image`
    pub controller_image: Option<String>,
    /// Only for the job [`BACKUP`].
    pub backup: Option<BackupDefinition>,
}

/// What a backup copies. Data has the name of its volume, or its path on the hosts.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct BackupDefinition {
    /// As restic names it.
    pub repository: String,
    /// The name of the pool.
    pub pool: String,
    /// The numbers of snapshots to keep, by period.
    pub keep: BTreeMap<String, u64>,
    /// The keys of the file's data, by name. Other data of the project is copied while it exists.
    pub sources: BTreeMap<String, String>,
    /// The volumes that are the same on every host that mounts them.
    pub remote: BTreeSet<String>,
    /// The data that is not copied.
    pub skipped: BTreeSet<String>,
    /// The volumes that only an image asks for, and that it may never use.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub may_be_empty: BTreeSet<String>,
    /// The commands that come first.
    pub dumps: Vec<Dump>,
    /// Whether files are saved as they are at one [`Moment`]. The script of an earlier format cannot do that.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub pause: bool,
}

/// A command that runs in a container of a service before its data is copied.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Dump {
    /// The service's name in the file.
    pub service: String,
    /// The name of the data.
    pub volume: String,
    /// The variable of the job that has the command.
    pub variable: String,
    /// Whether a restore uses its output, and not the files.
    pub is_loaded: bool,
}

/// What the controller knows about a scheduled job.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct JobState {
    /// The project's name.
    pub project: String,
    /// The job's name in the file.
    pub job: String,
    /// The expression and the zone that [`Self::handled`] is for.
    pub schedule: String,
    /// No time up to this one becomes due again.
    pub handled: i64,
    /// The time of a run that has not started yet.
    pub due: Option<i64>,
    /// Whether an operator waits for a run to start.
    pub requested: bool,
    /// The run in progress.
    pub current: Option<Run>,
    /// The last run that has ended.
    pub last: Option<Run>,
    /// The missed runs that no success has followed.
    pub missed: Option<Missed>,
    /// The repository that [`Self::saved`] is about.
    pub repository: String,
    /// The start of the last complete backup of each volume, by key.
    pub saved: BTreeMap<String, i64>,
    /// Whether a backup has succeeded that [`Self::saved`] may no longer list.
    pub had_repository: bool,
    /// Those of the volumes that have started empty, by key.
    pub generations: BTreeMap<String, Generation>,
    /// The newest storage format that the controller knows. 0 for one that knows only 3.
    pub format: u32,
}

/// Runs that have not started in time.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Missed {
    /// Their number.
    pub count: u64,
    /// When the last one was due.
    pub due: i64,
    /// What kept it from starting.
    pub reason: String,
}

/// One run of a job.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Run {
    /// Later than that of any run before.
    pub started: i64,
    /// `None` while it runs.
    pub ended: Option<i64>,
    /// Whether an operator has asked for it while the job was stopped.
    pub ignores_stop: bool,
    /// Whether an operator has asked for it. Such a backup forgets no snapshot.
    pub by_hand: bool,
    /// They run one after another.
    pub steps: Vec<Step>,
}

/// One container of a run.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Step {
    /// In a backup: the data that it is for.
    pub copy: Option<DataCopy>,
    /// Whether it writes the dump that a later step saves.
    pub dumps: bool,
    /// In place of `copy`: the data whose moment it fixes for later steps.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub captures: Vec<DataCopy>,
    /// The same in all steps for that data.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub moment: Option<Moment>,
    /// The ids of the nodes that have rejected it, for example because they lack its image.
    pub rejected_by: Vec<String>,
    /// When its service was created.
    pub created: Option<i64>,
    /// The id of its task.
    pub task: Option<String>,
    /// Its host and the id of its container, once that has started.
    pub container: Option<(String, String)>,
    /// That of the container.
    pub exit_code: Option<i64>,
    /// Why it has failed, or is being stopped.
    pub error: Option<String>,
    /// Whether the next step may start.
    pub has_ended: bool,
}

/// One attempt to save volumes that belong together as they are at one instant.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Moment {
    /// The position of the step with [`Step::captures`] in its run.
    pub capture: usize,
    /// From 1.
    pub attempt: u32,
}

/// A volume or path on one host.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct DataCopy {
    /// Its key in the file.
    pub key: String,
    /// The name of the volume, or the path.
    pub name: String,
    /// The name of the host.
    pub host: String,
    /// The id of its node. A new machine with that name has none of the data.
    pub node: String,
    /// Whether other hosts have their own.
    pub is_one_of_several: bool,
    /// The command that comes first.
    pub dump: Option<Dump>,
}

/// Returns a tag of restic's snapshots. A comma would end it.
pub fn tag(name: &str, value: &str) -> String {
    format!("{name}={}", value.replace('%', "%25").replace(',', "%2C"))
}

/// Returns the value of the [`tag`] with this name.
pub fn tag_value(tags: &[String], name: &str) -> Option<String> {
    let value = tags.iter().find_map(|tag| tag.strip_prefix(name)?.strip_prefix('='))?;
    Some(value.replace("%2C", ",").replace("%25", "%"))
}

/// Returns the process of a `dump` or `load`. `pg_dump | gzip` must fail if its first part does, which
/// not every `sh` can.
pub fn shell_command(script: &str) -> crate::models::ExecConfig {
    let strictly = r#"if command -v bash >/dev/null; then exec bash -eo pipefail -c "$1"; fi
        if (set -o pipefail) 2>/dev/null; then set -o pipefail; fi; eval "$1""#;
    crate::models::ExecConfig {
        cmd: Some(["sh", "-ec", strictly, "sh", script].map(str::to_owned).into()),
        ..Default::default()
    }
}

/// Returns a time in RFC 3339.
pub fn time_text(time: i64) -> String {
    jiff::Timestamp::from_second(time).unwrap_or_default().to_string()
}

/// Returns `job` with its name, or `the backup`.
pub fn title(job: &str) -> String {
    if job == BACKUP {
        "the backup".to_owned()
    } else {
        format!("job `{job}`")
    }
}

/// Returns the error of a run that has ended by itself.
pub fn exit_text(code: i64) -> String {
    format!("exited with code {code}")
}

/// Says how old a backup is.
pub fn backup_age(saved: Option<i64>, now: i64) -> String {
    let age = |time: i64| hoist_base::age::of(now.saturating_sub(time).max(0).unsigned_abs()).to_lowercase();
    saved.map_or_else(
        || "no backup is known".to_owned(),
        |time| format!("the last backup is {} old", age(time)),
    )
}

impl Definition {
    /// Reads the value of the label, if it has a schedule.
    pub fn scheduled(label: Option<&String>) -> Option<Definition> {
        serde_json::from_str(label?)
            .ok()
            .filter(|own: &Definition| own.schedule.is_some())
    }

    /// Returns the definition of a scheduled job.
    pub fn of(service: &ObservedService) -> Option<Definition> {
        Definition::scheduled(service.labels.get(labels::JOB))
    }

    /// Returns the value of [`JobState::schedule`].
    #[doc(hidden)]
    pub fn description(&self) -> String {
        format!("{} {}", self.schedule.as_deref().unwrap_or_default(), self.timezone)
    }

    /// Returns its times.
    pub fn times(&self) -> Option<Schedule> {
        Schedule::parse(self.schedule.as_ref()?, &self.timezone).ok()
    }
}

impl Run {
    /// Returns why it has failed.
    pub fn error(&self) -> Option<String> {
        let errors = self.steps.iter().filter_map(|step| {
            let part = if step.dumps { "the dump of volume" } else { "volume" };
            let subject = step.copy.as_ref().map(|copy| format!("{part} `{}`: ", copy.key));
            Some(subject.unwrap_or_default() + step.error.as_ref()?)
        });
        errors.reduce(|all, next| format!("{all}; {next}"))
    }
}

/// The stored reasons, or their starts, that need more than another run.
#[doc(hidden)]
impl Missed {
    pub const OVERLAP: &str = "the run before had not ended";
    pub const MOVING: &str = "`hoist volumes move` of its data has not finished";
    pub const NO_HOST: &str = "the host of its data";
}

impl std::fmt::Display for Missed {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let runs = if self.count == 1 {
            "its run of".to_owned()
        } else {
            format!("{} runs up to", self.count)
        };
        write!(f, "has missed {runs} {}: {}", time_text(self.due), self.reason)
    }
}

fn identity(project: &str, job: &str) -> String {
    digest(&format!("{project} {job}"))
}

fn config_name(project: &str, job: &str) -> String {
    format!("hoist-job-{}", identity(project, job))
}

impl JobState {
    /// Reads the state from its config.
    pub fn of(config: &VersionedConfig) -> Option<JobState> {
        shared::value(&config.labels, labels::JOB_STATE)
    }

    /// Returns whether it belongs to this Swarm service.
    pub fn is_of(&self, job: &ObservedService) -> bool {
        [labels::PROJECT, labels::SERVICE].map(|label| job.labels.get(label)) == [Some(&self.project), Some(&self.job)]
    }

    /// Returns the name of a step's service. Swarm refuses a second one, so no step starts twice.
    pub fn service_of(&self, run: &Run, step: usize) -> String {
        format!(
            "hoist-run-{:.10}-{}-{step}",
            identity(&self.project, &self.job),
            run.started
        )
    }

    /// Returns the start of the oldest of the last backups of these volumes, if each has one.
    pub fn last_backup<'a>(all: &[JobState], project: &str, keys: impl IntoIterator<Item = &'a String>) -> Option<i64> {
        let own = JobState::of_backups(all, project)?;
        keys.into_iter().map(|key| own.saved.get(key).copied()).min()?
    }
}

impl Engine {
    /// Returns whether the controller runs, or may still start.
    #[doc(hidden)]
    pub async fn has_controller(&self) -> Result<bool, EngineError> {
        let own = format!("{}={}", labels::SYSTEM, labels::SYSTEM_CONTROLLER);
        let has_host = self.nodes().await?.iter().any(|node| node.manager && node.active);
        Ok(has_host
            && self
                .services(&[&own])
                .await?
                .iter()
                .any(|found| found.replicas != Some(0)))
    }

    /// Lists the states of the jobs of all projects.
    pub async fn job_states(&self) -> Result<Vec<(JobState, VersionedConfig)>, EngineError> {
        let configs = self.versioned_configs(&[labels::JOB_STATE]).await?.into_iter();
        Ok(configs
            .filter_map(|config| Some((JobState::of(&config)?, config)))
            .collect())
    }

    /// Replaces a state unless it has changed since `read`, and returns its new version.
    pub async fn store_job_state(
        &self,
        state: &JobState,
        read: Option<&VersionedConfig>,
    ) -> Result<VersionedConfig, EngineError> {
        self.store_shared(&config_name(&state.project, &state.job), labels::JOB_STATE, state, read)
            .await
    }

    /// Changes the newest state of a job, which is empty if it has none. `change` may get its own result.
    pub async fn change_job_state(
        &self,
        project: &str,
        job: &str,
        change: impl FnMut(&mut JobState),
    ) -> Result<JobState, EngineError> {
        self.change_shared(&config_name(project, job), labels::JOB_STATE, change)
            .await
    }

    /// Removes old runs, and the runs and states of jobs that are gone or have no schedule any more.
    /// Keeps [`JobState::without_job`].
    pub async fn remove_old_runs(&self) -> Result<(), EngineError> {
        // They are written in the other order, so nothing new can seem to be left over.
        let (runs, states) = (self.services(&[labels::RUN]).await?, self.job_states().await?);
        if runs.is_empty() && states.is_empty() {
            return Ok(());
        }
        let (jobs, mut kept) = (self.services(&[labels::JOB]).await?, BTreeSet::new());
        for (state, config) in states {
            if !jobs.iter().any(|job| state.is_of(job) && Definition::of(job).is_some()) {
                match state.without_job() {
                    Some(rest) if rest == state => {}
                    Some(_) => {
                        let reduce = |own: &mut JobState| *own = own.without_job().unwrap_or_default();
                        self.change_job_state(&state.project, &state.job, reduce).await?;
                    }
                    None => unless_missing(self.remove_config(&config.id).await)?,
                }
                continue;
            }
            for run in state.current.iter().chain(&state.last) {
                kept.extend((0..run.steps.len()).map(|step| state.service_of(run, step)));
            }
        }
        for run in runs.iter().filter(|run| !kept.contains(&run.name)) {
            unless_missing(self.remove_service(&run.id).await)?;
        }
        Ok(())
    }
}
